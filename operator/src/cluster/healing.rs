//! Gathers the facts for moving a voter and for an automatic restore, and records each move.

use crate::context::ReconcileContext;
use crate::crd::ClusterStatus;
use crate::crd::status::MoveStatus;
use crate::observe::crowding::{self, Crowding};
use crate::observe::placement::Placement;
use crate::observe::{ObservedObjects, seconds, volumes};
use crate::plan::Plan;
use crate::spec::ValidatedCluster;
use crate::view::step_id::StepId;
use crate::view::{ClusterView, Operation, Seconds};

/// Seconds before other nodes justify another attempt. An autoscaler changes the nodes all the time.
const RETRY_AFTER: Seconds = 3600;

fn is_move(operation: Option<&Operation>) -> bool {
    operation.is_some_and(|operation| operation.step_id == Some(StepId::MoveMember))
}

/// Completes `observed`. A healthy, spread cluster costs no request.
pub(super) async fn observe(
    context: &ReconcileContext,
    cluster: &ValidatedCluster,
    (objects, placement): (&ObservedObjects, &Placement),
    status: &ClusterStatus,
    observed: &mut ClusterView,
) -> Crowding {
    // A member that someone added outside Kubernetes may have the data.
    if observed.are_all_empty() && status.members.iter().all(|member| member.slot.is_some()) {
        observed.remaining_volumes = Some(volumes::remaining(&context.client, &status.volumes).await);
    }
    let crowding = crowding::read((&context.client, &context.nodes), cluster, (objects, placement), observed).await;
    if let Crowding::Crowded(now, movable) = &crowding
        && (is_move(observed.operation.as_ref()) || !status.last_move.as_ref().is_some_and(|last| would_repeat(last, now)))
    {
        observed.movable.clone_from(movable);
    }
    crowding
}

/// Returns true if the `last` move did not help, and too little has changed. The scheduler would put the pod back again.
fn would_repeat(last: &MoveStatus, now: &MoveStatus) -> bool {
    last.crowding <= now.crowding && (last.nodes == now.nodes || seconds(&now.at) - seconds(&last.at) < RETRY_AFTER)
}

/// Records the move in `plan`. Returns the hash of the nodes if a change of them could allow a move.
pub(super) fn record(status: &mut ClusterStatus, crowding: Crowding, plan: &Plan) -> Option<String> {
    match crowding {
        Crowding::Unknown => None,
        Crowding::Spread => {
            status.last_move = None;
            None
        }
        Crowding::Crowded(now, _) => {
            if is_move(plan.operation.as_ref()) {
                status.last_move = Some(now.clone());
            }
            Some(now.nodes)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn move_is_repeated_only_after_progress_or_with_other_nodes_after_an_hour() {
        let state = |crowding, nodes: &str, at| MoveStatus { crowding, nodes: nodes.into(), at: crate::observe::time(at) };
        let repeats = |crowding, nodes, at| would_repeat(&state(2, "a", 0), &state(crowding, nodes, at));
        assert!(repeats(2, "a", 10 * RETRY_AFTER) && repeats(3, "a", 1) && repeats(2, "b", RETRY_AFTER - 1));
        assert!(!repeats(1, "a", 1) && !repeats(2, "b", RETRY_AFTER));
    }
}
