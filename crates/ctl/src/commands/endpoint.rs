//! `endpoint`: health, status, hashkv; each endpoint is asked by itself.

use std::time::Instant;

use quorate_client::proto::etcdserverpb::{
    AlarmRequest, AlarmType, HashKvRequest, MemberListRequest, RangeRequest, ResponseHeader, StatusRequest,
};
use quorate_client::{Client, Config, Error, EtcdError};

use crate::context::{Context, client};
use crate::failure::{self, CommandResult};
use crate::flags::{Flag, Kind, flag};
use crate::go_format;
use crate::print::Health;

/// Asks all members.
pub const CLUSTER: Flag = flag("cluster", Kind::Bool, "use the endpoints of all members instead of --endpoints");
/// Flags of all three.
pub const FLAGS: &[Flag] = &[CLUSTER];
/// Flags of `hashkv`.
pub const HASH_FLAGS: &[Flag] = &[flag("rev", Kind::Int, "highest revision to hash (0: the latest revision)")];

/// A URL to ask.
pub struct Endpoint {
    pub url: String,
    /// The IDs of the cluster and of the member that advertises the URL. `None` if the user gave it.
    pub member: Option<(u64, u64)>,
}

impl Endpoint {
    /// Fails if `header` is from another member than the one that advertises the URL.
    pub fn check(&self, header: Option<&ResponseHeader>) -> Result<(), Error> {
        let found = header.map_or((0, 0), |header| (header.cluster_id, header.member_id));
        match self.member {
            Some(expected) if expected != found => Err(Error::Config(format!(
                "the member {:x} advertises {}, but the member {:x} of the cluster {:x} responds there",
                expected.1, self.url, found.1, found.0
            ))),
            _ => Ok(()),
        }
    }

    /// Runs [`Self::check`] on `client`'s connection, before a call whose response has no header.
    pub async fn identify(&self, client: &Client) -> Result<(), Error> {
        if self.member.is_some() { self.check(client.status(StatusRequest {}).await?.header.as_ref()) } else { Ok(()) }
    }
}

/// `endpoint health`: each endpoint must answer a read and have no alarm. All are asked at the same time. One that refuses whoever asks
/// is no less healthy for it, so that has an exit code of its own.
pub async fn health(mut cx: Context) -> CommandResult {
    let (config, printer) = cx.open()?;
    let mut checks = tokio::task::JoinSet::new();
    for endpoint in endpoints(&cx, &config).await? {
        checks.spawn(check(Config { endpoints: vec![endpoint.url.clone()], ..config.clone() }, endpoint));
    }
    let answers = checks.join_all().await;
    printer.endpoint_health(&answers)?;
    if answers.iter().any(|health| !health.error.is_empty() && !health.refused) {
        return Err(failure::error("unhealthy cluster"));
    }
    match answers.iter().any(|health| health.refused) {
        true => Err(failure::refused("cannot tell whether the cluster is healthy: sign in with --user")),
        false => Ok(()),
    }
}

/// What cannot be told of a member that refuses whoever asks; `None` for any other error.
fn refusal(error: &str) -> Option<String> {
    match EtcdError::parse(error)? {
        EtcdError::UserEmpty => Some(format!("cannot tell without signing in: {error}")),
        EtcdError::AuthFailed | EtcdError::InvalidAuthToken => Some(format!("cannot tell with this user: {error}")),
        _ => None,
    }
}

async fn check(config: Config, endpoint: Endpoint) -> Health {
    let judged = |Endpoint { url: endpoint, .. }, took, error: String| {
        let refusal = refusal(&error);
        Health { endpoint, healthy: error.is_empty(), took, refused: refusal.is_some(), error: refusal.unwrap_or(error) }
    };
    let client = match client(config).await {
        Ok(client) => client,
        Err(failure) => return judged(endpoint, String::new(), failure.message.unwrap_or_default()),
    };
    let start = Instant::now();
    let read = client.range(RangeRequest { key: "health".into(), ..RangeRequest::default() }).await;
    let took = go_format::duration(start.elapsed());
    let error = match read.and_then(|read| endpoint.check(read.header.as_ref())) {
        // Being refused by name is an answer from a working cluster too.
        Err(error) if error.etcd() != Some(EtcdError::PermissionDenied) => error.to_string(),
        _ => match client.alarm(AlarmRequest::default()).await {
            Ok(answer) if let Err(error) = endpoint.check(answer.header.as_ref()) => error.to_string(),
            Ok(answer) if answer.alarms.is_empty() => String::new(),
            Ok(answer) => answer.alarms.iter().fold("Active Alarm(s): ".to_string(), |text, alarm| {
                let kind = match AlarmType::try_from(alarm.alarm) {
                    Ok(kind @ (AlarmType::Nospace | AlarmType::Corrupt)) => kind.as_str_name(),
                    _ => "UNKNOWN",
                };
                format!("{text}{kind} ")
            }),
            Err(_) => "Unable to fetch the alarm list".to_string(),
        },
    };
    judged(endpoint, took, error)
}

/// `endpoint status`.
pub async fn status(mut cx: Context) -> CommandResult {
    let (config, printer) = cx.open()?;
    let mut answers = Vec::new();
    let mut failed = false;
    for endpoint in endpoints(&cx, &config).await? {
        let answer = ask(&config, &endpoint.url, async |client| client.status(StatusRequest {}).await).await?;
        let (answer, endpoint) = (answer.and_then(|answer| endpoint.check(answer.header.as_ref()).map(|()| answer)), endpoint.url);
        match answer {
            Ok(answer) => answers.push((endpoint, answer)),
            Err(error) => {
                eprintln!("Failed to get the status of endpoint {endpoint} ({error})");
                failed = true;
            }
        }
    }
    printer.endpoint_status(&answers)?;
    if failed { Err(failure::silent(1)) } else { Ok(()) }
}

/// `endpoint hashkv`.
pub async fn hash_kv(mut cx: Context) -> CommandResult {
    let (config, printer) = cx.open()?;
    let revision = cx.flags.int("rev");
    let mut answers = Vec::new();
    let mut failed = None;
    for endpoint in endpoints(&cx, &config).await? {
        let answer = ask(&config, &endpoint.url, async |client| client.hash_kv(HashKvRequest { revision }).await).await?;
        let (answer, endpoint) = (answer.and_then(|answer| endpoint.check(answer.header.as_ref()).map(|()| answer)), endpoint.url);
        match answer {
            Ok(answer) => answers.push((endpoint, answer)),
            Err(error) => {
                eprintln!("Failed to get the hash of endpoint {endpoint} ({error})");
                failed = Some(error);
            }
        }
    }
    printer.endpoint_hash_kv(&answers)?;
    failed.map_or(Ok(()), |error| Err(failure::error(error)))
}

/// Runs `call` against one endpoint. The inner error is that endpoint's, also if it did not respond to
/// the login. The outer one holds for all endpoints: wrong settings or credentials.
pub async fn ask<T>(
    config: &Config,
    endpoint: &str,
    call: impl AsyncFnOnce(Client) -> Result<T, Error>,
) -> CommandResult<Result<T, Error>> {
    let client = Client::new(Config { endpoints: vec![endpoint.to_owned()], ..config.clone() }).map_err(failure::bad_args)?;
    match tokio::time::timeout(config.dial_timeout, client.sign_in_first()).await.unwrap_or(Err(Error::Timeout)) {
        Ok(()) => Ok(call(client).await),
        Err(error) if error.is_transient() => Ok(Err(error)),
        Err(error) => Err(failure::bad_connection(error)),
    }
}

/// The endpoints to ask: as given, or with `--cluster` those that the members advertise.
pub async fn endpoints(cx: &Context, config: &Config) -> CommandResult<Vec<Endpoint>> {
    if !cx.flags.bool("cluster") {
        return Ok(config.endpoints.iter().map(|url| Endpoint { url: url.clone(), member: None }).collect());
    }
    let members = client(config.clone())
        .await?
        .member_list(MemberListRequest { linearizable: true })
        .await
        .map_err(|error| failure::error(format!("failed to fetch endpoints from etcd cluster member list: {error}")))?;
    let cluster_id = members.header.map_or(0, |header| header.cluster_id);
    // A proxy lists itself without an ID.
    let of_member = |id: u64| move |url| Endpoint { url, member: (id != 0).then_some((cluster_id, id)) };
    Ok(members.members.into_iter().flat_map(|member| member.client_urls.into_iter().map(of_member(member.id))).collect())
}
