//! A client that reads key groups at the current revision and at explicit older revisions.
//!
//! A read below the revision of a running checkpoint must not change what later reads return. The
//! client therefore often follows a read at an older revision with a read of the current keys.

use crate::group_client::GroupClient;
use crate::key_groups::{GROUP_SIZE, PREFIX, PREFIX_END, PointRead, group_key};
use crate::large_deletions::MAX_GROUPS;
use crate::traffic::Shared;
use quorate_proto::entry::Range;
use quorate_proto::entry::command::Op;
use sim::ops::Response;
use sim::rng::Rng;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::sleep;

/// The client number of these operations in the history.
pub const CLIENT: usize = usize::MAX - 2;
const TIMEOUT: Duration = Duration::from_secs(3);

/// Sends reads until the run stops. Pauses only briefly while a large deletion is in progress.
pub async fn read_groups(shared: Arc<Shared>, rng: Rng) {
    let mut client = GroupClient::new(shared.clone(), CLIENT, rng);
    let mut reread = None;
    while !shared.stop.load(Ordering::Relaxed) {
        let rng = &mut client.rng;
        let mut range = reread.take().unwrap_or_else(|| Range { revision: choose_revision(&shared, rng), ..choose_keys(rng) });
        if range.revision > 0 && rng.chance(50) {
            reread = Some(Range { revision: 0, ..range.clone() });
        }
        // A linearizable read waits until the deletion is applied, so only a serializable read races with it.
        range.serializable = rng.chance(if shared.is_deleting.load(Ordering::Relaxed) { 95 } else { 10 });
        let point_read =
            if rng.chance(50) { PointRead::EveryKey } else { PointRead::OneKey(rng.below(GROUP_SIZE as u64) as usize) };
        let (_, response) = client.send(|_| Op::Range(range), point_read, TIMEOUT).await;
        let is_racing = shared.is_deleting.load(Ordering::Relaxed) && matches!(response, Response::Read(_));
        let pause_ms = if is_racing { client.rng.below(3) } else { client.rng.between(20, 130) };
        sleep(Duration::from_millis(pause_ms)).await;
    }
}

fn choose_keys(rng: &mut Rng) -> Range {
    let group = rng.below(MAX_GROUPS);
    match rng.below(100) {
        0..70 => Range { key: group_key(group), ..Default::default() },
        70..88 => Range { key: group_key(group), range_end: group_key(group + rng.between(1, 4)), ..Default::default() },
        // The count covers all groups, so it reveals a deletion that is only partly visible.
        _ => Range { key: PREFIX.into(), range_end: PREFIX_END.into(), limit: 1, ..Default::default() },
    }
}

/// Returns 0 for the current revision, or a revision between the last compaction and the newest
/// recorded revision. Sometimes returns the newest compacted revision, which must be rejected.
fn choose_revision(shared: &Shared, rng: &mut Rng) -> i64 {
    let (compacted, head) = shared.book.with(|pages| (pages.compact_asked, pages.history.head()));
    match rng.below(100) {
        0..35 => 0,
        35..38 => (compacted - 1).max(1),
        _ => (head - rng.below((head - compacted).max(0) as u64 + 1) as i64).max(1),
    }
}
