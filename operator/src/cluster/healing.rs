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
    observed.has_no_detached_volume = observed.are_all_empty()
        && status.members.iter().all(|member| member.slot.is_some())
        && volumes::has_no_detached_volume(&context.client, &status.volumes, observed).await;
    let crowding = crowding::read((&context.client, &context.nodes), cluster, (objects, placement), observed).await;
    if let Crowding::Crowded(now, movable) = &crowding {
        // The scheduler may have put the last pod back, and would do so again.
        let is_recent = |last: &MoveStatus| observed.now - seconds(&last.at) < RETRY_AFTER;
        let is_same = |last: &MoveStatus| last.crowding <= now.crowding && (last.nodes == now.nodes || is_recent(last));
        let was_tried = status.last_move.as_ref().is_some_and(is_same);
        if !was_tried || is_move(observed.operation.as_ref()) {
            observed.movable.clone_from(movable);
        }
    }
    crowding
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
