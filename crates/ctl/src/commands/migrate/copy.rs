//! The first copy: a snapshot of the source, passed on to a cluster of Quorate that holds nothing.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use quorate_cli::progress::{Done, Unit};
use quorate_client::proto::etcdserverpb::{AuthStatusRequest, LeaseLeasesRequest, SnapshotRequest, StatusRequest};
use quorate_client::proto::migration::{HoldRequest, ImportRequest};
use quorate_client::{Client, Code, Error, EtcdError, SnapshotFormat};
use tokio::sync::mpsc;
use tokio::time::{Instant, interval, interval_at, sleep};

use super::progress::Progress;
use super::{HOLD, REPORT, UPKEEP, cluster, hold};
use crate::failure::{self, CommandError, CommandResult};
use crate::go_format;

/// Pieces on their way at a time.
const QUEUE: usize = 64;

/// Pause before a member is asked again whether it shows the copy.
const PAUSE: Duration = Duration::from_millis(50);

/// What to do with a destination that takes no snapshot over the network.
pub const PREPARE: &str = "the destination is empty and cannot receive a copy over the network, which needs Quorate of this version or later. \
    Save a snapshot of the source with `quoratectl snapshot save`, start the destination from it (`etcdutl snapshot restore`), and run \
    this command again";

fn refused(error: Error) -> CommandError {
    match error.code() {
        Some(Code::Unimplemented) => failure::error(PREPARE),
        _ => failure::error(format!("the destination rejected the copy: {error}")),
    }
}

/// Fails if a destination without keys has leases, or has ever had users or roles. It would reject the copy.
pub async fn check_unused(to: &Client) -> CommandResult {
    let has_leases = !cluster::answered(async || to.lease_leases(LeaseLeasesRequest {}).await).await?.leases.is_empty();
    let auth = cluster::answered(async || to.auth_status(AuthStatusRequest {}).await).await.map_err(refused)?;
    if has_leases || auth.auth_revision > 1 {
        return Err(failure::error(format!(
            "the destination has leases, users or roles of its own, and the copy brings the source's: {}",
            super::START_AGAIN
        )));
    }
    Ok(())
}

/// Completes a copy whose rows have all arrived there before. So a destination is called that refuses to show what it holds: it may have taken up
/// a part of one.
pub async fn complete(to: &Client) -> CommandResult<i64> {
    let leader = cluster::leader(to).await?;
    if cluster::revision(&leader).await.is_err() {
        let (_, nothing) = mpsc::channel(1);
        leader.migration_import(nothing).await.map_err(refused)?;
    }
    shown(to).await
}

/// Waits until every member shows the copy; gives its revision.
async fn shown(to: &Client) -> CommandResult<i64> {
    let mut newest = 0;
    for member in to.endpoints().filter_map(|endpoint| to.only(endpoint)) {
        // Retries would wait a minute for a dead endpoint.
        if member.status(StatusRequest {}).await.is_err() && member.connect_error().is_some() {
            continue;
        }
        newest = loop {
            match cluster::revision(&member).await {
                Err(error) if error.etcd() == Some(EtcdError::Corrupt) => sleep(PAUSE).await,
                // One that is away shows nothing wrong.
                Err(error) if cluster::passes(&error) => break newest,
                revision => break revision?,
            }
        };
    }
    Ok(if newest > 0 { newest } else { cluster::revision(to).await? })
}

/// Copies everything; gives the revision up to which it is there.
pub async fn run(from: &Client, to: &Client, progress: &mut Progress) -> CommandResult<i64> {
    // The copied leases must not expire, even if this command is killed right after the copy.
    hold(to, HOLD).await?;
    let (leader, began) = (cluster::leader(to).await?, Instant::now());
    let mut renewal = interval_at(began + UPKEEP, UPKEEP);
    let (sender, pieces) = mpsc::channel(QUEUE);
    // What came, and what the source says is still to come.
    let bytes: Arc<[AtomicU64; 2]> = Arc::default();
    let read = bytes.clone();
    let source = from.clone();
    let reading = tokio::spawn(async move {
        let mut stream = source.snapshot_as(SnapshotFormat::Etcd, SnapshotRequest {}).await?;
        while let Some(piece) = stream.message().await? {
            read[0].fetch_add(piece.blob.len() as u64, Ordering::Relaxed);
            read[1].store(piece.remaining_bytes, Ordering::Relaxed);
            if sender.send(ImportRequest { blob: piece.blob }).await.is_err() {
                break;
            }
        }
        Ok::<(), Error>(())
    });
    let taking = leader.migration_import(pieces);
    tokio::pin!(taking);
    let mut report = interval(REPORT);
    let taken = loop {
        tokio::select! {
            taken = &mut taking => break taken,
            // A failed renewal is repeated long before the hold ends.
            _ = renewal.tick() => drop(leader.migration_hold(HoldRequest { seconds: HOLD, only_again: true }).await),
            _ = report.tick() => {
                let [copied, left] = [&bytes[0], &bytes[1]].map(|count| count.load(Ordering::Relaxed));
                progress.state("Copying", &[("copiedBytes", copied.cast_signed()), ("totalBytes", (copied + left).cast_signed())])?;
                progress.tell(&if reading.is_finished() {
                    format!("{} copied, the destination is loading it", go_format::size(copied))
                } else {
                    format!("copying: {}", Done { done: copied, of: Some(copied + left), unit: Unit::Bytes }.words(began.elapsed()))
                })?;
            }
        }
    };
    // A source that refuses or breaks off is why the destination found the file too short.
    if let Ok(Err(error)) = reading.await {
        return Err(failure::error(format!("cannot get a snapshot of the source: {error}")));
    }
    // The destination continues without this connection. Giving up would lose the buffered changes.
    if taken.as_ref().is_err_and(cluster::passes) {
        match cluster::revision(to).await {
            Err(error) if error.etcd() == Some(EtcdError::Corrupt) => return complete(to).await,
            Ok(2..) => return shown(to).await,
            _ => {}
        }
    }
    taken.map_err(refused)?;
    shown(to).await
}
