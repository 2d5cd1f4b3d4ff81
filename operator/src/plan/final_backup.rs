//! Decides whether a planned stop must wait for the backups.
//!
//! Nothing blocks writes meanwhile. The members stop once the backups reach the revision that a
//! quorum reports in the same reconcile, which a cluster with busy clients never does.

use crate::view::{ClusterView, ScheduleProgress, Seconds};

/// How long a stop waits for backups that are not running, in seconds.
pub const TIMEOUT: Seconds = 600;
/// How long a stop waits for a running backup, in seconds. Its Job has ended by then, even if its status is stuck.
const RUNNING_TIMEOUT: Seconds = TIMEOUT + 6 * 3600;

/// Returns the last revision of a cluster that stops or has stopped, for the journal. `None` means unknown.
pub fn revision(observed: &ClusterView) -> Option<i64> {
    let reported = observed.revisions.values().copied().max();
    if has_stopped(observed) {
        return observed.final_revision.map(|recorded| recorded.max(reported.unwrap_or(0)));
    }
    reported.filter(|_| observed.wish.replicas == 0 && !observed.wish.paused && observed.members.is_some())
}

/// Returns true if no member is meant to run. Their pods may still be terminating.
pub fn has_stopped(observed: &ClusterView) -> bool {
    let mut pods = observed.slots.values().filter_map(|place| place.pod.as_ref());
    observed.set.as_ref().map_or_else(|| pods.all(|pod| pod.terminating), |set| set.replicas == 0)
}

/// Returns the schedules that are not known to reach the last revision.
pub fn lagging(observed: &ClusterView) -> impl Iterator<Item = &ScheduleProgress> {
    let last = revision(observed);
    observed.schedules.iter().filter(move |schedule| observed.formed && (last.is_none() || schedule.revision < last))
}

/// Returns true if a stop that was requested at `since` must wait for the backups.
pub fn is_pending(observed: &ClusterView, since: Seconds) -> bool {
    let is_running = observed.schedules.iter().any(|schedule| schedule.is_running);
    (is_running && observed.now - since < RUNNING_TIMEOUT) || (lagging(observed).next().is_some() && observed.now - since < TIMEOUT)
}

/// Returns true if the members must keep running for a stop that was requested at `since`.
pub fn must_wait(observed: &ClusterView, since: Seconds) -> bool {
    !has_stopped(observed) && is_pending(observed, since)
}
