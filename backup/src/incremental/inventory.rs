//! Checks hourly that the files of the running chain still exist. Uploads continue meanwhile.

use std::convert::Infallible;
use std::time::Duration;

use tokio::sync::{mpsc, watch};

use crate::catalog::Segment;
use crate::store::Store;
use crate::{Error, now_ms};

const INTERVAL: Duration = Duration::from_secs(3600);

/// The last file that the agent wrote.
#[derive(Clone, Copy, Debug)]
pub(super) struct Tip {
    pub cluster: u64,
    /// The revision at which the agent expects the chain to start.
    pub since: i64,
    pub file: Segment,
}

/// The state of the chain that ends at `tip`.
#[derive(Debug)]
pub(super) struct Inventory {
    pub tip: Tip,
    /// The revision at which the chain starts. `None` if its last file is missing.
    pub since: Option<i64>,
    /// The start of the listing, if it found no full backup for the chain.
    pub no_full_backup_ms: Option<i64>,
}

pub(super) async fn take(store: &Store, directory: &str, tip: Tip) -> Result<Inventory, Error> {
    let (started_ms, id) = (now_ms(), format!("{:016x}", tip.cluster));
    let mut histories = store.catalog(directory).await?.histories.into_iter();
    let history = histories.find(|history| history.directory == directory && history.cluster_id == id).unwrap_or_default();
    let since = history.graph.ancestors(tip.file).last().map(|first| first.after);
    let mut usable = history.fulls.iter().filter(|full| !full.is_missing && history.abandoned_ms(full).is_none());
    let has_base = usable.any(|full| full.manifest.revision >= since.unwrap_or(tip.file.revision));
    Ok(Inventory { tip, since, no_full_backup_ms: (!has_base).then_some(started_ms) })
}

/// Sends an inventory after the first upload, and then every hour. Runs until it is dropped.
pub(super) async fn run(
    store: &Store,
    directory: &str,
    mut tips: watch::Receiver<Option<Tip>>,
    results: mpsc::Sender<Inventory>,
) -> Infallible {
    loop {
        let tip = tips.wait_for(Option::is_some).await.ok().and_then(|tip| *tip);
        if let Some(tip) = tip {
            match take(store, directory, tip).await {
                Ok(inventory) => drop(results.send(inventory).await),
                Err(error) => tracing::warn!(%error, "cannot list the files in the backup store"),
            }
        }
        tokio::time::sleep(INTERVAL).await;
    }
}
