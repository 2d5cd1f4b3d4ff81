//! Decides how many pods a drain must leave running.
//!
//! Kubernetes counts ready pods, but the quorum needs healthy voters. The budget corrects for the
//! difference in both directions.

use super::{final_backup, last_copy};
use crate::view::{ClusterView, Ordinal};

/// The desired PodDisruptionBudget.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Budget {
    /// The number of pods that must stay ready.
    pub min_available: usize,
    /// The budget also applies to unready pods, because they may hold a healthy member or a last copy.
    pub protects_unready_pods: bool,
}

/// Returns the budget for the members that exist. A single member has none, so that a drain can move it.
pub fn budget(observed: &ClusterView) -> Option<Budget> {
    if last_copy::endangered_slots(observed).next().is_some() {
        return Some(Budget { min_available: observed.slots.len(), protects_unready_pods: true });
    }
    let members = || observed.members.iter().flatten();
    // The next reconcile may promote a healthy learner.
    let voters = observed.voter_count() + usize::from(members().any(|member| member.learner && member.healthy));
    if (observed.wish.replicas == 0 && final_backup::has_stopped(observed)) || voters < 2 {
        return None;
    }
    let is_ready = |slot: &&Ordinal| observed.pod(**slot).is_some_and(|pod| pod.ready && !pod.terminating);
    let is_healthy =
        |slot: Ordinal| observed.members.is_none() || members().any(|member| member.slot == Some(slot) && member.healthy);
    let miscounted = observed.slots.keys().filter(is_ready).filter(|slot| !is_healthy(**slot)).count();
    // A sidecar can become unready at any time, so the budget must not wait until that is observed.
    let has_sidecars = observed.slots.values().filter_map(|slot| slot.pod.as_ref()).any(|pod| pod.has_sidecars);
    let has_quorum = observed.members.is_some() || observed.serves_unheard().is_some();
    Some(Budget { min_available: voters / 2 + 1 + miscounted, protects_unready_pods: has_sidecars && has_quorum })
}
