//! Runs a server on restored data in order to measure that data.
//!
//! The server must not change the data by itself: it has no quota, inherits no settings, and its
//! leases do not expire.

use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use quorate_client::proto::etcdserverpb as pb;
use quorate_client::{Client, Code};
use tokio::process::Command;

use quorate_backup::full_backup::READ_ALL;
use quorate_backup::{Error, client, io};

use super::member::Member;
use quorate_cli::exit_code;

/// The server has no peers. A port chosen before the restore could be taken by the time it starts.
const PEER_URL: &str = "http://127.0.0.1:0";
/// Limits the startup and all measurements together.
const MAX_LIFETIME: Duration = Duration::from_secs(300 + READ_ALL.as_secs());
const RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// The state of a store at one revision.
#[derive(Clone, Copy)]
pub(super) struct Measured {
    pub revision: i64,
    pub hash: u32,
    pub compacted: i64,
    pub keys: i64,
}

/// Returns the member that a temporary server runs in `data_dir`.
pub(super) fn member_in(data_dir: &Path) -> Member {
    Member {
        data_dir: data_dir.into(),
        name: "verify".into(),
        peer_urls: PEER_URL.into(),
        token: "verify".into(),
        ..Member::default()
    }
}

/// Returns the path of this program, which is the default of `--server`.
pub(super) fn own_program() -> PathBuf {
    std::env::current_exe().unwrap_or_else(|_| "quorate".into())
}

/// A connection to the running server.
pub(super) struct TemporaryServer {
    client: Client,
    /// The restored revision.
    revision: i64,
}

impl TemporaryServer {
    /// Runs `member` with the program `server` until `inspect` returns. Writes the server's log into `log_dir`.
    pub(super) async fn run<T>(
        member: &Member,
        server: &Path,
        log_dir: &Path,
        inspect: impl AsyncFnOnce(&Self) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let (client_url, log_path) = (loopback()?.replace("http:", "https:"), log_dir.join("log"));
        let tls = root_certificate()?;
        let log = std::fs::File::create(&log_path).map_err(io("the server's log"))?;
        let mut child =
            command(member, server, &client_url, tls.path()).stderr(log).spawn().map_err(io(server.display().to_string()))?;
        let inspection = async { inspect(&Self::connect(client_url, tls.path()).await?).await };
        let result = tokio::select! {
            result = tokio::time::timeout(MAX_LIFETIME, inspection) => {
                result.unwrap_or_else(|_| Err(Error::Refused("the restored member did not become ready in time".into())))
            }
            status = child.wait() => {
                let log = std::fs::read_to_string(log_path).unwrap_or_default();
                let is_wrong_data = status.as_ref().is_ok_and(|status| status.code() == Some(exit_code::WRONG_DATA));
                let status = status.map_or_else(|error| error.to_string(), |status| status.to_string());
                let message = format!("the restored member ended ({status}): {}", log.lines().next_back().unwrap_or_default());
                Err(if is_wrong_data { Error::Refuted(message) } else { Error::Refused(message) })
            }
        };
        let _ = child.kill().await;
        result
    }

    /// Waits until the server leads. The caller limits the wait.
    async fn connect(url: String, tls: &Path) -> Result<Self, Error> {
        let client = client(&[url], Some(tls))?;
        let revision = loop {
            match client.range(pb::RangeRequest { key: vec![0].into(), count_only: true, ..Default::default() }).await {
                Ok(response) => break response.header.unwrap_or_default().revision,
                Err(error) if matches!(error.code(), Some(Code::Unavailable | Code::DeadlineExceeded)) => {
                    tokio::time::sleep(RETRY_INTERVAL).await;
                }
                Err(error) => return Err(error.into()),
            }
        };
        Ok(Self { client: client.timeout(Some(READ_ALL)), revision })
    }

    /// Counts and hashes the restored revision. HashKV depends on the compaction revision, so a
    /// store that is compacted below `compacted` is first compacted to that revision.
    pub(super) async fn measure(&self, compacted: i64) -> Result<Measured, Error> {
        let (revision, all) = (self.revision, || vec![0].into());
        let count = pb::RangeRequest { key: all(), range_end: all(), revision, count_only: true, ..Default::default() };
        let keys = self.client.range(count).await?.count;
        let mut hash = self.hash().await?;
        if compacted > hash.compact_revision {
            self.client.compact(pb::CompactionRequest { revision: compacted, physical: false }).await?;
            hash = self.hash().await?;
        }
        Ok(Measured { revision, hash: hash.hash, compacted: hash.compact_revision, keys })
    }

    async fn hash(&self) -> quorate_client::Result<pb::HashKvResponse> {
        // If a request names the revision of a compaction, the server may return the hash from before it.
        let newest = self.client.hash_kv(pb::HashKvRequest { revision: 0 }).await?;
        if newest.hash_revision == self.revision {
            return Ok(newest);
        }
        self.client.hash_kv(pb::HashKvRequest { revision: self.revision }).await
    }
}

fn command(Member { data_dir, name, peer_urls: peer_url, .. }: &Member, server: &Path, client_url: &str, tls: &Path) -> Command {
    let is_setting = |name: &str| name.starts_with("ETCD_") || name.starts_with("QUORATE_");
    let mut command = Command::new(server);
    command
        .env_clear()
        .envs(std::env::vars_os().filter(|(name, _)| !is_setting(&name.to_string_lossy())))
        .args([format!("--data-dir={}", data_dir.display()), format!("--name={name}")])
        .args([format!("--listen-client-urls={client_url}"), format!("--advertise-client-urls={client_url}")])
        .args([format!("--listen-peer-urls={peer_url}"), format!("--initial-advertise-peer-urls={peer_url}")])
        .arg(format!("--initial-cluster={name}={peer_url}"))
        .args(
            [("cert-file", "tls.crt"), ("key-file", "tls.key"), ("trusted-ca-file", "ca.crt")]
                .map(|(flag, file)| format!("--{flag}={}", tls.join(file).display())),
        )
        .arg("--client-cert-auth")
        // Without a quota, the server neither compacts to protect it nor raises NOSPACE.
        .arg("--quota-backend-bytes=-1")
        .arg("--suspend-lease-expiry")
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .kill_on_drop(true);
    command
}

/// Writes a CA and a certificate for both ends of the connection. The certificate authenticates the
/// user `root` if the data has authentication enabled, and keeps other local users out.
fn root_certificate() -> Result<tempfile::TempDir, Error> {
    let issue = || {
        let (ca_key, key) = (
            rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?,
            rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?,
        );
        let (mut ca, mut leaf) = (rcgen::CertificateParams::default(), rcgen::CertificateParams::new(["127.0.0.1".to_string()])?);
        ca.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
        leaf.distinguished_name.push(rcgen::DnType::CommonName, "root");
        let ca_pem = ca.self_signed(&ca_key)?.pem();
        let leaf_pem = leaf.signed_by(&key, &rcgen::Issuer::new(ca, ca_key))?.pem();
        Ok::<_, rcgen::Error>([("ca.crt", ca_pem), ("tls.crt", leaf_pem), ("tls.key", key.serialize_pem())])
    };
    let directory = quorate_cli::private::temp_dir().map_err(io("TMPDIR"))?;
    for (name, pem) in issue().map_err(|error| Error::Refused(format!("cannot create a certificate: {error}")))? {
        std::fs::write(directory.path().join(name), pem).map_err(io(name))?;
    }
    Ok(directory)
}

/// Returns a loopback URL whose port was just free.
fn loopback() -> Result<String, Error> {
    let address = TcpListener::bind("127.0.0.1:0").and_then(|listener| listener.local_addr()).map_err(io("loopback"))?;
    Ok(format!("http://{address}"))
}
