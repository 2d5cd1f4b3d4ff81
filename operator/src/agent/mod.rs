//! The worker in a pod of its own: takes a backup from a member to a store, puts one into a member's empty volume, proves one, and,
//! for as long as a schedule wants it, keeps what changes in between.
//!
//! In: flags and, for stores, the environment that the pod gives. Out: words in the file that Kubernetes keeps as the pod's last ones,
//! and the exit code; of the long-lived one, a page of its state.
//!
//! [`bucket`] opens stores, [`store`] keeps objects in them, [`upload`] writes large ones and [`patience`] asks again; [`encryption`]
//! encrypts, [`catalog`] knows what lies where; [`full_backup`], [`restore`], [`verify`], [`volume`], [`incremental`] and [`import`] do the
//! work.
//!
//! Invariants: an object is in the store whole or not at all; its digest was checked while it was written; a volume that holds a
//! member is not touched; only objects whose names were handed in, or that [`catalog`] reports as expired, are deleted.

pub mod bucket;
pub mod catalog;
mod compression;
pub mod encryption;
pub mod full_backup;
pub mod host;
pub mod import;
pub mod incremental;
mod listing;
pub mod page;
pub mod patience;
mod plan;
pub mod restore;
mod segment_pipes;
#[cfg(test)]
mod standin;
pub mod store;
mod store_tls;
mod temporary_server;
pub mod upload;
pub mod verify;
pub mod volume;

use std::path::{Path, PathBuf};
use std::time::Duration;

use aws_lc_rs::digest;
use quorate_client::{Client, Config, Pem, TlsConfig};
use serde::{Deserialize, Serialize};
use tokio::signal::unix::{SignalKind, signal};

use crate::crd::restore_plan::RestorePlan;
pub use bucket::StoreFlags;
pub use catalog::Manifest;
use catalog::RestoreTarget;
pub use full_backup::BackupResult;
use full_backup::Tidied;
pub use restore::{REVISION_BUMP, Restored};
pub use verify::Verified;

/// Bytes of the digest that ends a snapshot.
const DIGEST: usize = 32;

/// What the agent does.
#[derive(Clone, Debug, clap::Subcommand)]
pub enum AgentCommand {
    /// Take a full backup
    Backup {
        /// The store
        #[command(flatten)]
        store: StoreFlags,
        /// Name of the backup object
        #[arg(long, value_name = "NAME")]
        object: String,
        /// The member's client URL
        #[arg(long, value_name = "URL")]
        endpoint: String,
        /// Client URLs of the members to try if that one fails
        #[arg(long, env = FALLBACK_ENDPOINTS, value_delimiter = ',', value_name = "URL")]
        fallback_endpoints: Vec<String>,
        /// Directory with tls.crt, tls.key and ca.crt
        #[arg(long, value_name = "DIR")]
        tls: Option<PathBuf>,
        /// Name of the schedule that the backup belongs to
        #[arg(long, value_name = "NAME")]
        schedule: Option<String>,
        /// Mark the backup as taken before a restore
        #[arg(long, env = SAFETY_BACKUP)]
        safety: bool,
        /// Also delete the expired incremental backups
        #[arg(long = "prune-incremental", alias = "prune-deltas", requires = "schedule")]
        prune_deltas: bool,
        /// Keep only the incremental backups that are needed to restore any time of this period
        #[arg(long, value_name = "SECONDS", requires = "prune_deltas")]
        keep_incremental_seconds: Option<u32>,
        /// Objects to delete once this one is complete; may be repeated
        #[arg(long, value_name = "NAME")]
        delete: Vec<String>,
    },
    /// Restore a backup to an empty data directory
    Restore {
        /// The store
        #[command(flatten)]
        store: StoreFlags,
        /// What is restored
        #[command(flatten)]
        source: Source,
        /// The plan that `preflight` printed for the same source; default: resolve the source now
        #[arg(long, env = RESTORE_PLAN, value_name = "JSON", value_parser = parse_plan)]
        plan: Option<Box<RestorePlan>>,
        /// The member that is made
        #[command(flatten)]
        member: NewMember,
    },
    /// Check that a backup can be restored, without writing anything
    #[command(alias = "look")]
    Preflight {
        /// The store
        #[command(flatten)]
        store: StoreFlags,
        /// What would be restored
        #[command(flatten)]
        source: Source,
        /// Succeed without a plan if the directory holds no object
        #[arg(long)]
        allow_empty: bool,
    },
    /// Print the catalog of a directory as JSON
    Catalog {
        /// The store
        #[command(flatten)]
        store: StoreFlags,
        /// The directory, ending in a slash
        #[arg(long, value_name = "NAME")]
        object: String,
    },
    /// Verify a backup by restoring it to a temporary server
    Verify {
        /// The store
        #[command(flatten)]
        store: StoreFlags,
        /// Name of the backup object
        #[arg(long, value_name = "NAME")]
        object: String,
        /// Values recorded with the backup
        #[command(flatten)]
        expected: verify::Expected,
        /// Also replay the backup's chain of incremental files
        #[arg(long = "with-incremental", alias = "chain")]
        chain: bool,
        /// An empty scratch directory
        #[arg(long, default_value = "/scratch", value_name = "DIR")]
        scratch: PathBuf,
        /// Path of the server binary
        #[arg(long, default_value = "/usr/bin/quorate", value_name = "FILE")]
        server: PathBuf,
    },
    /// Initialize a member from a volume that was created from a VolumeSnapshot
    RestoreVolume(NewMember),
    /// Verify a snapshot of a member's volume by starting a temporary server on a volume created from it
    VerifyVolume {
        /// The data directory on that volume
        #[arg(long, value_name = "DIR")]
        data_dir: PathBuf,
        /// Minimum revision that the snapshot must contain
        #[arg(long, value_name = "N")]
        expect_revision: i64,
        /// Client URL of a running member to compare with
        #[arg(long, value_name = "URL")]
        endpoint: String,
        /// Directory with tls.crt, tls.key and ca.crt
        #[arg(long, value_name = "DIR")]
        tls: Option<PathBuf>,
        /// Path of the server binary
        #[arg(long, default_value = "/usr/bin/quorate", value_name = "FILE")]
        server: PathBuf,
    },
    /// Write incremental backups continuously
    #[command(alias = "deltas")]
    Incremental(incremental::Settings),
    /// Copy a running etcd into a new cluster, and replicate its writes until the cutover
    Import(import::Settings),
}

/// The first member of a new cluster.
#[derive(Clone, Debug, clap::Args)]
pub struct NewMember {
    /// The member's data directory
    #[arg(long, value_name = "DIR")]
    pub data_dir: PathBuf,
    /// The member's name
    #[arg(long, value_name = "NAME")]
    pub name: String,
    /// The member's peer URL
    #[arg(long, value_name = "URL")]
    pub peer_url: String,
    /// Token of the new cluster (--initial-cluster-token)
    #[arg(long, value_name = "TEXT")]
    pub token: String,
    /// Amount to add to the revision
    #[arg(long, default_value_t = REVISION_BUMP, value_name = "N")]
    pub bump_revision: i64,
    /// Path of the server binary
    #[arg(long, default_value = "/usr/bin/quorate", value_name = "FILE")]
    pub server: PathBuf,
}

impl NewMember {
    fn member(&self) -> restore::Member<'_> {
        let Self { data_dir, name, peer_url, token, server, .. } = self;
        restore::Member { data_dir, name, peer_url, token, server }
    }
}

/// What is restored.
#[derive(Clone, Debug, Default, clap::Args)]
pub struct Source {
    /// Name of the full backup, or a directory that ends in a slash to select its newest backup
    #[arg(long, value_name = "NAME")]
    pub object: String,
    /// Restore the state at this revision
    #[arg(long, conflicts_with = "time", value_name = "N")]
    pub revision: Option<i64>,
    /// Restore the state at this time
    #[arg(long, value_name = "RFC3339")]
    pub time: Option<jiff::Timestamp>,
}

impl Source {
    /// Returns the requested state, or `None` if it is the named backup itself.
    fn target(&self) -> Option<RestoreTarget> {
        let newest = (catalog::folder(&self.object) == self.object).then_some(RestoreTarget::Newest);
        self.revision.map(RestoreTarget::Revision).or(self.time.map(|time| RestoreTarget::Time(time.as_millisecond()))).or(newest)
    }
}

/// The operator sets `--plan` through this variable, because an older agent would reject the flag.
pub const RESTORE_PLAN: &str = "QUORATE_RESTORE_PLAN";

/// Sets `--safety`, for the same reason.
pub const SAFETY_BACKUP: &str = "QUORATE_SAFETY_BACKUP";

fn parse_plan(json: &str) -> serde_json::Result<Box<RestorePlan>> {
    serde_json::from_str(json)
}

fn now_ms() -> i64 {
    jiff::Timestamp::now().as_millisecond()
}

/// Why the work failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The flags do not name a store.
    #[error("choose a backup store with --folder, --bucket, --gcs-bucket or --azure-container")]
    NoStore,
    /// The store refused.
    #[error("store: {}", sentence(&.0.to_string()))]
    Store(#[from] object_store::Error),
    /// An object is not there, nor is anything else beside it: this may not be the place.
    #[error(
        "the backup store has no object {object}, nor anything else in its directory: check that the store's location is right ({})",
        sentence(&.error.to_string())
    )]
    Elsewhere {
        /// Its name.
        object: String,
        /// What the store said.
        error: object_store::Error,
    },
    /// An object's name cannot be one.
    #[error("object name: {0}")]
    Name(#[from] object_store::path::Error),
    /// An object could not be decrypted.
    #[error("{object}: {error}")]
    Sealed {
        /// Its name.
        object: String,
        /// Why.
        error: encryption::Error,
    },
    /// The keys cannot be used.
    #[error("{0}")]
    Keys(#[from] encryption::Error),
    /// The member refused.
    #[error("member: {0}")]
    Member(#[from] quorate_client::Error),
    /// The stream ended early or was altered on the way.
    #[error("the snapshot is damaged: {0}")]
    Damaged(String),
    /// A file or the program.
    #[error("{what}: {}", sentence(&.error.to_string()))]
    Io {
        /// Which.
        what: String,
        /// What the system said.
        error: std::io::Error,
    },
    /// Authorities that are to vouch for the store.
    #[error("cannot read the CA of the backup store (entry ca.crt of its Secret): {0}")]
    Authorities(String),
    /// The server's program refused, or what is wanted is not there.
    #[error("{0}")]
    Refused(String),
    /// A backup does not hold what it should, whoever looks at it.
    #[error("{0}")]
    Refuted(String),
}

impl Error {
    /// True when it says something of the backup itself, and not of the way to it: trying again would find the same.
    pub fn refutes(&self) -> bool {
        matches!(self, Self::Sealed { .. } | Self::Damaged(_) | Self::Refuted(_))
    }
}

/// The exit code of a proof whose backup does not hold what it should. Every other failure says nothing of the backup.
pub const REFUTED: u8 = 10;
/// Bytes of a pod's last words that Kubernetes keeps.
const KEPT_WORDS: usize = 4096;

/// The longest that a store's own words may be, letters.
const LONGEST: usize = 400;

/// A store's words for people: of an answer in XML what it says is wrong, of everything else one line.
fn sentence(words: &str) -> String {
    let tag = |name: &str| {
        let rest = words.split_once(&format!("<{name}>"))?.1;
        Some(rest.split_once(&format!("</{name}>"))?.0.trim())
    };
    if let (Some(code), message) = (tag("Code"), tag("Message")) {
        let rights = if code == "AccessDenied" { "; the permissions that backups need are in docs/backup.md" } else { "" };
        return format!("request rejected with {code}: {}{rights}", message.unwrap_or("no reason given"));
    }
    words.split_whitespace().collect::<Vec<_>>().join(" ").chars().take(LONGEST).collect()
}

/// Creates a temporary directory that only this user can read.
fn private_directory() -> Result<tempfile::TempDir, Error> {
    tempfile::Builder::new().permissions(std::os::unix::fs::PermissionsExt::from_mode(0o700)).tempdir().map_err(io("TMPDIR"))
}

fn io(what: impl Into<String>) -> impl FnOnce(std::io::Error) -> Error {
    let what = what.into();
    move |error| Error::Io { what, error }
}

fn words(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("last words are plain data")
}

/// The words of a backup. Of deleted objects only so many are named as there is room for: who reads half of it understands nothing, and
/// what is not named is deleted once more by the next backup.
fn words_of_taken(mut taken: BackupResult) -> String {
    loop {
        let words = words(&taken);
        if words.len() <= KEPT_WORDS || taken.deleted.pop().is_none() {
            return words;
        }
    }
}

/// Does the work; returns its last words.
///
/// # Errors
/// Why it could not be done.
pub async fn work(work: &AgentCommand) -> Result<String, Error> {
    // The library for object stores takes the process' provider; two in one place would each want to be it.
    let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
    // One that keeps deltas writes what it has read before it ends, and one that takes a backup leaves no parts of it behind.
    let stops_itself = matches!(work, AgentCommand::Incremental(_) | AgentCommand::Import(_) | AgentCommand::Backup { .. });
    let work = std::pin::pin!(carry_out(work));
    if stops_itself { work.await } else { unless_stopped(work, told_to_stop()).await }
}

/// Runs `work`, and fails if `stop` completes first.
async fn unless_stopped<T>(
    work: impl Future<Output = Result<T, Error>>,
    stop: impl Future<Output = Result<(), Error>>,
) -> Result<T, Error> {
    tokio::select! {
        result = work => result,
        signal = stop => signal.and(Err(Error::Refused("told to stop".into()))),
    }
}

async fn carry_out(work: &AgentCommand) -> Result<String, Error> {
    match work {
        AgentCommand::Backup {
            store,
            object,
            endpoint,
            fallback_endpoints,
            tls,
            schedule,
            safety,
            prune_deltas,
            keep_incremental_seconds,
            delete,
        } => {
            let store = store::Store::open(store)?;
            let endpoints = [std::slice::from_ref(endpoint), fallback_endpoints].concat();
            let manifest = full_backup::backup(&store, object, &endpoints, tls.as_deref(), schedule.clone(), *safety).await?;
            let since_ms = keep_incremental_seconds.map(|seconds| crate::now().0.as_millisecond() - i64::from(seconds) * 1000);
            let tidy = full_backup::tidy(&store, object, delete, schedule.as_deref(), *prune_deltas, since_ms);
            // The backup is safe; what is left is for the next one to delete.
            let Tidied { deleted, left, windows } =
                tokio::select! { tidied = tidy => tidied, _ = told_to_stop() => Tidied::default() };
            Ok(words_of_taken(BackupResult { manifest, deleted, left, windows }))
        }
        AgentCommand::Restore { store, source, plan, member } => {
            let store = store::Store::open(store)?;
            Ok(words(&restore::restore(&store, source, plan.as_deref(), &member.member(), member.bump_revision).await?))
        }
        AgentCommand::Preflight { store, source, allow_empty } => {
            Ok(words(&restore::look(&store::Store::open(store)?, source, *allow_empty).await?))
        }
        AgentCommand::Catalog { store, object } => {
            Ok(words(&catalog::Summary::from(store::Store::open(store)?.catalog(object).await?)))
        }
        AgentCommand::Verify { store, object, expected, chain, scratch, server } => {
            Ok(words(&verify::verify(&store::Store::open(store)?, object, expected, *chain, scratch, server).await?))
        }
        AgentCommand::RestoreVolume(new) => Ok(words(&volume::restore(&new.member(), new.bump_revision).await?)),
        AgentCommand::VerifyVolume { data_dir, expect_revision, endpoint, tls, server } => {
            Ok(words(&volume::verify(data_dir, *expect_revision, (endpoint, tls.as_deref()), server).await?))
        }
        AgentCommand::Import(settings) => import::run(settings).await.map(|()| "stopped".to_string()),
        AgentCommand::Incremental(settings) => incremental::run(settings).await.map(|()| "stopped".to_string()),
    }
}

/// Kubernetes wants the pod to end. The first process of a container ends by no signal that it does not handle.
///
/// # Errors
/// When signals cannot be heard.
pub async fn told_to_stop() -> Result<(), Error> {
    let mut terminate = signal(SignalKind::terminate()).map_err(io("SIGTERM"))?;
    let mut interrupt = signal(SignalKind::interrupt()).map_err(io("SIGINT"))?;
    tokio::select! { _ = terminate.recv() => (), _ = interrupt.recv() => () }
    Ok(())
}

/// The operator sets `--fallback-endpoints` through this variable, because an older agent would reject the flag.
pub const FALLBACK_ENDPOINTS: &str = "QUORATE_FALLBACK_ENDPOINTS";

/// A client of these members, with the certificate in the folder.
fn client(endpoints: &[String], tls: Option<&Path>) -> Result<Client, Error> {
    let mut config = Config::new(endpoints.iter().cloned());
    config.timeout = Some(Duration::from_secs(15));
    config.dial_timeout = Duration::from_secs(5);
    config.tls = tls.map(|folder| TlsConfig {
        authorities: Some(Pem::File(folder.join("ca.crt"))),
        identity: Some((Pem::File(folder.join("tls.crt")), Pem::File(folder.join("tls.key")))),
        ..TlsConfig::default()
    });
    Ok(Client::new(config)?)
}

/// Checks a stream whose last bytes are the digest of those before.
struct DigestTrailer {
    /// Faster than the `sha2` crate on CPUs without SHA instructions.
    digest: digest::Context,
    held: Vec<u8>,
}

impl Default for DigestTrailer {
    fn default() -> Self {
        Self { digest: digest::Context::new(&digest::SHA256), held: Vec::new() }
    }
}

impl DigestTrailer {
    fn take(&mut self, bytes: &[u8]) {
        self.held.extend_from_slice(bytes);
        let sure = self.held.len().saturating_sub(DIGEST);
        self.digest.update(&self.held[..sure]);
        self.held.drain(..sure);
    }

    fn verify(self) -> Result<String, Error> {
        if self.held.len() != DIGEST {
            return Err(Error::Damaged("it ended early".into()));
        }
        if self.digest.finish().as_ref() != self.held {
            return Err(Error::Damaged("its content does not match its digest".into()));
        }
        Ok(self.held.iter().map(|byte| format!("{byte:02x}")).collect())
    }
}

/// A page that the long-lived agent shows of itself.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Report {
    /// The store's cluster id, hexadecimal; empty before a member was reached.
    #[serde(rename = "clusterID")]
    pub cluster_id: String,
    /// The files of deltas in the store follow one another from this revision on.
    pub since: i64,
    /// Up to this one.
    pub revision: i64,
    /// Whatever was acknowledged before this moment is in the store, milliseconds since 1970 by the agent's clock; 0: nothing is yet.
    pub covered_ms: i64,
    /// When the last inventory started, if it found no full backup for these files.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub no_full_backup_ms: Option<i64>,
    /// Files written since the agent started.
    pub segments: u64,
    /// Their bytes.
    pub bytes: u64,
    /// What stands in the way.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

#[cfg(test)]
mod tests {
    use sha2::{Digest, Sha256};

    use super::*;

    fn snapshot(content: &[u8]) -> Vec<u8> {
        [content, &Sha256::digest(content)[..]].concat()
    }

    /// What a store says is told in one line, without the rest of its answer.
    #[test]
    fn sentences() {
        let answer = "Client error with status 403 Forbidden: <?xml version=\"1.0\"?>\n<Error><Code>SignatureDoesNotMatch</Code><Message>The \
            signature does not match.</Message><StringToSign>41 57</StringToSign></Error>";
        assert_eq!(sentence(answer), "request rejected with SignatureDoesNotMatch: The signature does not match.");
        assert_eq!(sentence("error sending\n  request"), "error sending request");
        // What is uploaded piece by piece fails as a file does.
        let upload = io("store")(std::io::Error::other(answer)).to_string();
        assert_eq!(upload, "store: request rejected with SignatureDoesNotMatch: The signature does not match.");
        assert_eq!(sentence(&"x".repeat(1000)).len(), LONGEST);
    }

    /// Last words are never longer than what Kubernetes keeps of them.
    #[test]
    fn words_that_are_kept() {
        let name = format!("{}.snapshot", "n".repeat(300));
        let manifest = Manifest { sha256: "0".repeat(64), schedule: Some("s".repeat(40)), ..Manifest::default() };
        let said =
            words_of_taken(BackupResult { manifest: manifest.clone(), deleted: vec![name.clone(); 16], ..BackupResult::default() });
        assert!(said.len() <= KEPT_WORDS);
        let heard: BackupResult = serde_json::from_str(&said).unwrap();
        assert!(heard.manifest == manifest && (8..16).contains(&heard.deleted.len()));
    }

    /// What is wrong with a backup is told from what is wrong with the way to it.
    #[test]
    fn verdicts() {
        let gone = object_store::Error::NotFound { path: "x".into(), source: "gone".into() };
        let busy = object_store::Error::Generic { store: "S3", source: "503".into() };
        assert!(!Error::from(gone).refutes() && Error::Damaged("x".into()).refutes() && Error::Refuted("x".into()).refutes());
        assert!(!Error::from(busy).refutes() && !Error::NoStore.refutes() && !Error::Refused("x".into()).refutes());
        assert!(!io("scratch")(std::io::ErrorKind::StorageFull.into()).refutes());
    }

    /// The digest is checked however the stream is cut, and damage anywhere is found.
    #[test]
    fn digests() {
        let whole = snapshot(b"content of a store");
        for cut in 1..whole.len() {
            let mut tail = DigestTrailer::default();
            whole.chunks(cut).for_each(|piece| tail.take(piece));
            assert_eq!(tail.verify().unwrap().len(), 64);
        }
        for at in 0..whole.len() {
            let mut bad = whole.clone();
            bad[at] ^= 1;
            let mut tail = DigestTrailer::default();
            tail.take(&bad);
            assert!(tail.verify().is_err());
        }
        let mut short = DigestTrailer::default();
        short.take(&whole[..DIGEST - 1]);
        assert!(matches!(short.verify(), Err(Error::Damaged(_))));
    }
}
