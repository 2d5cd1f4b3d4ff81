//! The registry that members of a new cluster keep at another one, under etcd's keys:
//!
//! ```text
//! /_etcd/registry/TOKEN/_config/size          how many members there will be; put by whoever makes the token
//! /_etcd/registry/TOKEN/members/MEMBER_ID     name=url[,name=url]; put by each member
//! ```
//!
//! Who is in first is in: the revision at which a key was created counts. Invariant: a service that is away is waited for; whatever it
//! answers is looked at anew after each change, so nothing depends on a message that was missed.

use super::{DiscoveryError, texts};
use crate::config::cluster::parse_initial_cluster;
use crate::config::{DiscoveryService, InitialCluster, Url, member_id};
use bytes::Bytes;
use quorate_client::proto::etcdserverpb::{PutRequest, RangeRequest, WatchCreateRequest};
use quorate_client::proto::mvccpb::KeyValue;
use quorate_client::{Client, Code, Config, Credentials, Error, Pem, TlsConfig, prefix_end};
use std::fmt::Display;
use std::time::Duration;

/// The longest pause is this power of two, in seconds.
const MOST_RETRIES: u32 = 8;

/// One cluster's part of the registry.
struct Registry {
    client: Client,
    folder: String,
    /// Failed requests since the last that was answered.
    retries: u32,
}

/// What stands there at one moment.
struct Entries {
    size: usize,
    /// Keys and values, first come first.
    members: Vec<(String, String)>,
    revision: i64,
}

/// Registers this member and waits until all are there.
pub(super) async fn join(service: &DiscoveryService, name: &str, urls: &[Url]) -> Result<InitialCluster, DiscoveryError> {
    let mut registry = Registry { client: client(service)?, folder: folder(&service.token), retries: 0 };
    let mut urls = urls.to_vec();
    urls.sort_by_cached_key(ToString::to_string);
    let entry = urls.iter().map(|url| format!("{name}={url}")).collect::<Vec<_>>().join(",");
    let id = member_id(&urls.iter().map(ToString::to_string).collect::<Vec<_>>(), &service.token);
    let key = format!("{}/members/{id:x}", registry.folder);
    tracing::info!(endpoints = service.endpoints.join(","), key, "looking for the members at the discovery service");

    let before = registry.read().await?;
    before.admits(&key)?;
    // Among several members the others know whether the cluster is there; nobody else knows of a cluster of one.
    if before.size == 1 && before.members.iter().any(|(known, _)| *known == key) {
        return Err(DiscoveryError::Used);
    }
    registry.put(&key, &entry).await;
    loop {
        let entries = registry.read().await?;
        entries.admits(&key)?;
        if entries.members.len() >= entries.size {
            let members = entries.cluster()?;
            return if members.get(name) == Some(&urls) { Ok(members) } else { Err(DiscoveryError::Replaced(entry)) };
        }
        tracing::info!(found = entries.members.len(), size = entries.size, "waiting for peers from the discovery service");
        registry.change_after(entries.revision).await;
    }
}

impl Entries {
    /// A member that is not among the first comes too late.
    fn admits(&self, key: &str) -> Result<(), DiscoveryError> {
        let is_first = self.members.iter().take(self.size).any(|(known, _)| known == key);
        if is_first || self.members.len() < self.size { Ok(()) } else { Err(DiscoveryError::Full(self.size)) }
    }

    /// The list that the first entries make.
    fn cluster(&self) -> Result<InitialCluster, DiscoveryError> {
        let entries: Vec<&str> = self.members.iter().take(self.size).map(|(_, entry)| entry.as_str()).collect();
        let mut members = InitialCluster::new();
        for entry in &entries {
            for (name, urls) in parse_initial_cluster(entry)? {
                if let Some(other) = members.get(&name) {
                    return Err(DiscoveryError::SameName(texts(other), texts(&urls), name));
                }
                members.insert(name, urls);
            }
        }
        // Once more as a whole: no URL may stand there twice.
        parse_initial_cluster(&entries.join(","))?;
        Ok(members)
    }
}

impl Registry {
    /// Size and members. Only what the service says ends this; that it says nothing does not.
    async fn read(&mut self) -> Result<Entries, DiscoveryError> {
        let key = format!("{}/_config/size", self.folder);
        let (folder, range_end) = self.members();
        loop {
            let size = self.range(key.clone().into(), Bytes::new()).await;
            let members = self.range(folder.clone(), range_end.clone()).await;
            let (size, members, revision) = match (size, members) {
                (Ok((size, _)), Ok((members, revision))) => (size, members, revision),
                (Err(error), _) | (_, Err(error)) => {
                    self.pause("cluster status check", &error).await;
                    continue;
                }
            };
            self.retries = 0;
            let Some(value) = size.first().map(|kv| String::from_utf8_lossy(&kv.value).into_owned()) else {
                return Err(DiscoveryError::NoSize(key));
            };
            let size = value.parse().ok().filter(|size| *size > 0).ok_or(DiscoveryError::BadSize(key, value))?;
            return Ok(Entries { size, members: in_order(members), revision });
        }
    }

    /// Pairs, and the revision that they are of.
    async fn range(&self, key: Bytes, range_end: Bytes) -> Result<(Vec<KeyValue>, i64), Error> {
        let answer = self.client.range(RangeRequest { key, range_end, ..Default::default() }).await?;
        let pairs: Result<Vec<KeyValue>, _> = answer.kvs.iter().map(|kv| kv.decode()).collect();
        let pairs = pairs.map_err(|error| Error::Server { code: Code::DataLoss, message: error.to_string() })?;
        Ok((pairs, answer.header.map_or(0, |header| header.revision)))
    }

    async fn put(&mut self, key: &str, entry: &str) {
        let request = PutRequest { key: key.to_owned().into(), value: entry.to_owned().into(), ..Default::default() };
        while let Err(error) = self.client.put(request.clone()).await {
            self.pause("register member itself", &error).await;
        }
        self.retries = 0;
        tracing::info!(key, entry, "registered at the discovery service");
    }

    /// Waits until a member signs in after this revision, or until it is better to look again.
    async fn change_after(&mut self, revision: i64) {
        let (key, range_end) = self.members();
        let request = WatchCreateRequest { key, range_end, start_revision: revision + 1, ..Default::default() };
        let mut watcher = self.client.watcher(request);
        loop {
            match watcher.next().await {
                Ok(answer) if answer.canceled => return self.pause("waiting for peers", &answer.cancel_reason).await,
                Ok(answer) if answer.events.is_empty() => {}
                Ok(_) => return,
                Err(error) => return self.pause("waiting for peers", &error).await,
            }
        }
    }

    /// The keys of all members.
    fn members(&self) -> (Bytes, Bytes) {
        let prefix = format!("{}/members/", self.folder);
        (prefix.clone().into(), prefix_end(prefix.as_bytes()).into())
    }

    async fn pause(&mut self, step: &str, error: &dyn Display) {
        self.retries = (self.retries + 1).min(MOST_RETRIES);
        let backoff = Duration::from_secs(1 << self.retries);
        // Behind a time limit that is over there may be a reason.
        let connection = self.client.connect_error();
        tracing::warn!(reason = step, %error, connection, ?backoff, "retry connecting to discovery service");
        tokio::time::sleep(backoff).await;
    }
}

/// Keys and entries by the moment they were created; what is no entry is passed over.
fn in_order(mut kvs: Vec<KeyValue>) -> Vec<(String, String)> {
    kvs.sort_by_key(|kv| kv.create_revision);
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
    let (members, strange): (Vec<_>, Vec<_>) =
        kvs.iter().map(|kv| (text(&kv.key), text(&kv.value))).partition(|(_, entry)| entry.contains('='));
    for (key, entry) in strange {
        tracing::warn!(key, entry, "invalid peer info from the discovery service; passed over");
    }
    members
}

/// Where the keys of a token are. A token may hold slashes; as in etcd, they make folders, and points lead through them.
fn folder(token: &str) -> String {
    let mut parts = vec!["_etcd", "registry"];
    for part in token.split('/') {
        match part {
            "" | "." => {}
            ".." => drop(parts.pop()),
            part => parts.push(part),
        }
    }
    format!("/{}", parts.join("/"))
}

/// A client of the service.
pub(super) fn client(service: &DiscoveryService) -> Result<Client, Error> {
    let mut config = Config::new(service.endpoints.clone());
    config.dial_timeout = service.dial_timeout;
    config.timeout = Some(service.request_timeout);
    config.keep_alive = service.keepalive_time;
    config.keep_alive_timeout = service.keepalive_timeout;
    config.tls = service.tls.clone().map(|tls| TlsConfig {
        authorities: tls.trusted_ca.map(Pem::File),
        identity: tls.cert.map(|pair| (Pem::File(pair.cert), Pem::File(pair.key))),
        server_name: tls.server_name,
        insecure_skip_verify: tls.skip_verify,
    });
    config.credentials = match (&service.auth_token.0, &service.user) {
        (token, _) if !token.is_empty() => Some(Credentials::Token(token.clone())),
        (_, user) if !user.is_empty() => Some(Credentials::Password { user: user.clone(), password: service.password.0.clone() }),
        _ => None,
    };
    Client::new(config)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entries(size: usize, members: &[(&str, &str, i64)]) -> Entries {
        let kv = |(key, value, created): &(&str, &str, i64)| KeyValue {
            key: key.to_string().into(),
            value: value.to_string().into(),
            create_revision: *created,
            ..Default::default()
        };
        Entries { size, members: in_order(members.iter().map(kv).collect()), revision: 9 }
    }

    /// Who was first is in, and whoever comes to a full cluster is not.
    #[test]
    fn the_first_are_in() {
        let found =
            entries(2, &[("1", "a=http://a:1", 7), ("2", "b=http://b:1", 5), ("3", "nonsense", 1), ("4", "c=http://c:1", 6)]);
        assert_eq!(found.cluster().unwrap().into_keys().collect::<Vec<_>>(), ["b", "c"]);
        assert!(found.admits("2").is_ok() && found.admits("4").is_ok());
        assert!(matches!(found.admits("1"), Err(DiscoveryError::Full(2))));
        assert!(entries(2, &[("1", "a=http://a:1", 7)]).admits("new").is_ok());
    }

    /// Members that could not be told apart would each form a cluster alone.
    #[test]
    fn members_must_differ() {
        for (second, text) in
            [("a=http://b:1", "one name, \"a\""), ("b=http://a:1", "duplicate url"), ("b=nowhere", "member \"b\"")]
        {
            let error = entries(2, &[("1", "a=http://a:1", 1), ("2", second, 2)]).cluster().unwrap_err().to_string();
            assert!(error.contains(text), "{error}");
        }
    }

    #[test]
    fn folders_are_etcd_s() {
        for (token, path) in [("t", "t"), ("a//b/", "a/b"), ("./a/../b", "b"), ("https://x/y", "https:/x/y")] {
            assert_eq!(folder(token), format!("/_etcd/registry/{path}"));
        }
    }
}
