//! Checks that the running chain's files still exist and continue a full backup, and merges the older ones.
//! Uploads go on meanwhile.

use std::cell::Cell;
use std::convert::Infallible;
use std::time::Duration;

use tokio::sync::{Notify, mpsc, watch};

use super::Settings;
use crate::catalog::{FullBackup, History, Segment, segment_directory};
use crate::full_backup::read_header;
use crate::store::Store;
use crate::{Error, now_ms};

const INTERVAL: Duration = Duration::from_secs(3600);
const RETRY_INTERVAL: Duration = Duration::from_secs(30);
/// Inventories are this much more frequent while a restore would fail, so that the report clears soon.
const OBSTACLE_SPEEDUP: u32 = 12;
/// The files of the last ten minutes stay loose, so that a new agent resumes without reading a pack.
const LOOSE_FILES: usize = 120;
/// Each further this many objects add one [`INTERVAL`], up to a day. That limits the cost of files that cannot be merged.
const OBJECTS_PER_INTERVAL: usize = 5000;

/// The last file that the agent wrote.
#[derive(Clone, Copy, Debug)]
pub(super) struct Tip {
    pub cluster: u64,
    /// The revision at which the agent expects the chain to start.
    pub since: i64,
    pub file: Segment,
    /// When the chain got the agent's key, or 0.
    pub key_since_ms: i64,
}

/// The state of the chain that ends at `tip`.
#[derive(Debug)]
pub(super) struct Inventory {
    pub tip: Tip,
    /// The revision at which the chain starts. `None` if its last file is missing.
    pub since: Option<i64>,
    pub started_ms: i64,
    /// When the newest full backup that the chain continues was taken. It counts only if its header is readable,
    /// and the current key decrypts it and the files after it.
    pub full_backup_ms: Option<i64>,
    /// See [`crate::catalog::Catalog::restore_obstacle`].
    pub obstacle: Option<String>,
}

pub(super) async fn take(store: &Store, directory: &str, tip: Tip) -> Result<Inventory, Error> {
    let (started_ms, id) = (now_ms(), format!("{:016x}", tip.cluster));
    let mut catalog = store.catalog(directory).await?;
    // This fails only if the directory has no backups, which the inventory then reports.
    drop(catalog.retain_cluster(directory));
    // The agent may have renewed its record since the listing, which would look like lost files.
    catalog.histories.iter_mut().filter(|history| history.cluster_id == id).for_each(|history| history.coverage = None);
    let none = History::default();
    let history =
        catalog.histories.iter().find(|history| history.directory == directory && history.cluster_id == id).unwrap_or(&none);
    let first = history.graph.ancestors(tip.file).last();
    let is_base =
        |full: &&FullBackup| full.is_usable() && first.is_some_and(|first| catalog.will_continue(history, full, first, &tip.file));
    let bases = history.fulls.iter().filter(is_base);
    let newest = bases.max_by_key(|FullBackup { manifest, .. }| (manifest.revision, manifest.position(), manifest.sequence));
    let mut newest = newest.filter(|full| full.manifest.key == store.key_id() && full.manifest.seen_ms() >= tip.key_since_ms);
    let mut unreadable = None;
    if let Some(full) = newest
        && let Err(error) = read_header(store, &full.name).await
    {
        tracing::warn!(object = full.name, %error, "cannot read the newest full backup, so a new one is needed");
        (newest, unreadable) = (None, Some(format!("cannot read {}: {error}", full.name)));
    }
    let obstacle = newest.and_then(|_| catalog.restore_obstacle(tip.file.position)).or(unreadable);
    Ok(Inventory {
        tip,
        since: first.map(|first| first.after),
        started_ms,
        full_backup_ms: newest.map(|full| full.manifest.seen_ms()),
        obstacle,
    })
}

/// Sends inventories and merges files until it is dropped.
pub(super) async fn run(
    store: &Store,
    directory: &str,
    settings: &Settings,
    tips: watch::Receiver<Option<Tip>>,
    refresh: &Notify,
    results: mpsc::Sender<Inventory>,
) -> Infallible {
    let interval = Cell::new(INTERVAL);
    tokio::select! {
        never = merge_files(store, directory, settings, tips.clone(), &interval) => never,
        never = send_inventories(store, directory, tips, refresh, results, &interval) => never,
    }
}

/// Merges the running history's files after the first upload, and after each `interval`, which it adjusts.
async fn merge_files(
    store: &Store,
    directory: &str,
    settings: &Settings,
    mut tips: watch::Receiver<Option<Tip>>,
    interval: &Cell<Duration>,
) -> Infallible {
    if let Some(mut may_merge) = settings.may_merge.clone()
        && may_merge.wait_for(|may_merge| *may_merge).await.is_err()
    {
        std::future::pending::<()>().await;
    }
    loop {
        let tip = tips.wait_for(Option::is_some).await.ok().and_then(|tip| *tip);
        if let Some(tip) = tip {
            let merge = async {
                if let Some(guard) = &settings.guard {
                    guard.check(store).await?;
                }
                store.merge(&segment_directory(directory, &format!("{:016x}", tip.cluster)), LOOSE_FILES).await
            };
            match merge.await {
                Ok(objects) => interval.set(INTERVAL * objects.div_ceil(OBJECTS_PER_INTERVAL).clamp(1, 24) as u32),
                Err(error) => tracing::warn!(%error, "cannot merge incremental files"),
            }
        }
        tokio::time::sleep(interval.get()).await;
    }
}

/// Sends an inventory after the first upload of each chain and epoch, on `refresh`, and after each `interval`.
async fn send_inventories(
    store: &Store,
    directory: &str,
    mut tips: watch::Receiver<Option<Tip>>,
    refresh: &Notify,
    results: mpsc::Sender<Inventory>,
    interval: &Cell<Duration>,
) -> Infallible {
    let chain = |tip: &Option<Tip>| tip.map(|tip| (tip.cluster, tip.since, tip.file.position.epoch));
    loop {
        let (tip, mut pause) = (*tips.borrow(), interval.get());
        if let Some(tip) = tip {
            match take(store, directory, tip).await {
                Ok(inventory) => {
                    if inventory.obstacle.is_some() {
                        pause /= OBSTACLE_SPEEDUP;
                    }
                    drop(results.send(inventory).await);
                }
                Err(error) => {
                    tracing::warn!(%error, "cannot list the files in the backup store");
                    pause = RETRY_INTERVAL;
                }
            }
        }
        tokio::select! {
            () = tokio::time::sleep(pause) => {}
            () = refresh.notified() => {}
            true = async { tips.wait_for(|newest| chain(newest) != chain(&tip)).await.is_ok() } => {}
        }
    }
}
