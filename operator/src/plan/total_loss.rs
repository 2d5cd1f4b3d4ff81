//! Restores a cluster with `bootstrap.auto` that has lost all its data.
//!
//! A member that is silent, damaged or without a pod proves nothing, and neither does an empty member while the volume that it
//! wrote to exists.

use super::{Decision, Step};
use crate::view::step_id::StepId;
use crate::view::task::automatic_restore_name;
use crate::view::{ClusterView, Kind};

/// Returns true if the spec allows an automatic restore, and no copy of the data is left.
pub(super) fn allows_restore(observed: &ClusterView) -> bool {
    observed.wish.automatic_restore && observed.are_all_empty() && observed.remaining_volumes.as_ref().is_some_and(Vec::is_empty)
}

pub(super) fn request_restore(observed: &ClusterView) -> Option<Decision> {
    let cluster_id = observed.cluster_id.clone().filter(|_| allows_restore(observed))?;
    let text = format!("all data is lost: restore the newest backup; see QuorateRestore {}", automatic_restore_name(&cluster_id));
    Some(Decision::act(Kind::Restore, None, StepId::RequestRestore, Step::RequestRestore { cluster_id }, text))
}
