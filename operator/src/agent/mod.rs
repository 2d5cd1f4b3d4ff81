//! The command line of the backup, restore and import pods. `quorate_backup` does the work of the first two.
//!
//! A result goes to the pod's termination message and exit code. A long-running agent serves its state on a [`page`].

pub mod import;
pub mod page;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use quorate_backup::full_backup::{self, Tidied};
use quorate_backup::restore_plan::RestorePlan;
use quorate_backup::{BackupResult, Error, Source, StoreFlags, catalog, incremental, restore, store, verify, volume};
use quorate_backup::{io, stop_signal, told_to_stop, unless_stopped};
use serde::Serialize;
use tokio::sync::Notify;

/// Bytes of a pod's last words that Kubernetes keeps.
const KEPT_WORDS: usize = 4096;

/// Limits the older backups that one backup deletes, so that its result can name them.
const MAX_DELETED: usize = 16;

/// The operator sets `--fallback-endpoints` through this variable, because an older agent would reject the flag.
pub const FALLBACK_ENDPOINTS: &str = "QUORATE_FALLBACK_ENDPOINTS";

/// The operator sets `--plan` through this variable, because an older agent would reject the flag.
pub const RESTORE_PLAN: &str = "QUORATE_RESTORE_PLAN";

/// Sets `--safety`, for the same reason.
pub const SAFETY_BACKUP: &str = "QUORATE_SAFETY_BACKUP";

fn parse_plan(json: &str) -> serde_json::Result<Box<RestorePlan>> {
    serde_json::from_str(json)
}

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
    Incremental {
        /// The store and the members
        #[command(flatten)]
        settings: incremental::Settings,
        /// Address of the /status endpoint; an empty host listens on all addresses
        #[arg(long, default_value = ":8081", value_parser = crate::address::parse, value_name = "[HOST]:PORT")]
        listen: SocketAddr,
    },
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
    /// Amount to add to the revision before the clock raises it
    #[arg(long, default_value_t = 1, value_name = "N")]
    pub bump_revision: i64,
    /// Path of the server binary
    #[arg(long, default_value = "/usr/bin/quorate", value_name = "FILE")]
    pub server: PathBuf,
}

impl NewMember {
    fn member(&self) -> restore::Member<'_> {
        let Self { data_dir, name, peer_url, token, server, .. } = self;
        restore::Member { data_dir, name, peer_url, token, flags: &[], server }
    }
}

fn words(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("last words are plain data")
}

/// The words of a backup. Of deleted objects only so many are named as there is room for: who reads half of it understands nothing, and
/// what is not named is deleted once more by the next backup.
fn words_of_taken(mut taken: BackupResult) -> String {
    taken.manifest.keep_only_position();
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
    let stops_itself = matches!(work, AgentCommand::Incremental { .. } | AgentCommand::Import(_) | AgentCommand::Backup { .. });
    let work = std::pin::pin!(carry_out(work));
    if stops_itself { work.await } else { unless_stopped(work, told_to_stop()).await }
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
            let labels = quorate_backup::Manifest { schedule: schedule.clone(), safety: *safety, ..Default::default() };
            let manifest = full_backup::backup(&store, object, &endpoints, tls.as_deref(), labels).await?;
            // The earlier of the agent's and the cluster's clock counts, so that one wrong clock expires nothing.
            let now_ms = manifest.time_ms.min(quorate_backup::now_ms());
            let since_ms = keep_incremental_seconds.map(|seconds| now_ms - i64::from(seconds) * 1000);
            let delete = &delete[..delete.len().min(MAX_DELETED)];
            let tidy = full_backup::tidy(&store, object, delete, schedule.as_deref(), *prune_deltas, since_ms, None);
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
        AgentCommand::Incremental { settings, listen } => {
            let (store, report) = (store::Store::open(&settings.store)?, Arc::default());
            let serving = page::show(*listen, Arc::clone(&report)).await?;
            let result = incremental::keep(&store, settings, &report, &Notify::new(), stop_signal()?).await;
            serving.abort();
            result.map(|()| "stopped".to_string())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_backup::Manifest;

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
}
