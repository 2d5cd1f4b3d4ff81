//! The command line of the backup and import pods. Pods that restore or verify run `quorate agent`.
//!
//! A result goes to the pod's termination message and exit code. A long-running agent serves its state on a [`page`].

pub mod import;
pub mod job;
pub mod page;

use std::ffi::OsString;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use quorate_backup::full_backup::{self, Tidied};
use quorate_backup::{BackupResult, Error, StoreFlags, catalog, incremental, io, stop_signal, store, told_to_stop, unless_stopped};
use serde::Serialize;
use tokio::sync::Notify;

/// Bytes of a pod's last words that Kubernetes keeps.
const KEPT_WORDS: usize = 4096;

/// Limits the older backups that one backup deletes, so that its result can name them.
const MAX_DELETED: usize = 16;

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
        #[arg(long, value_delimiter = ',', value_name = "URL")]
        fallback_endpoints: Vec<String>,
        /// Directory with tls.crt, tls.key and ca.crt
        #[arg(long, value_name = "DIR")]
        tls: Option<PathBuf>,
        /// Name of the schedule that the backup belongs to
        #[arg(long, value_name = "NAME")]
        schedule: Option<String>,
        /// Mark the backup as taken before a restore
        #[arg(long)]
        safety: bool,
        /// Also delete the expired incremental backups
        #[arg(long = "prune-incremental", requires = "schedule")]
        prune_deltas: bool,
        /// Keep only the incremental backups that are needed to restore any time of this period
        #[arg(long, value_name = "SECONDS", requires = "prune_deltas")]
        keep_incremental_seconds: Option<u32>,
        /// Objects to delete once this one is complete; may be repeated
        #[arg(long, value_name = "NAME")]
        delete: Vec<String>,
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
    /// Write incremental backups continuously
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
    /// A command of `quorate agent`, which needs the storage engine that this program does not link.
    #[command(external_subcommand)]
    InServer(Vec<OsString>),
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
        AgentCommand::Catalog { store, object } => {
            let summary = catalog::Summary::from(store::Store::open(store)?.catalog(object).await?);
            let mut listing = serde_json::json!(summary);
            // `kubectl quorate backups` prints this by default.
            listing["text"] = summary.to_string().into();
            Ok(words(&listing))
        }
        AgentCommand::InServer(arguments) => Err(crate::server_program::exec("agent", arguments)),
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
