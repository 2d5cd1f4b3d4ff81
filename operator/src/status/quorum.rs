//! Whether the store serves, as the members say; and where no quorum of them answers, what their pods say.
//!
//! Silence is no proof of a loss: a certificate that members do not trust, a NetworkPolicy or a service mesh keeps the operator out of a
//! store that serves. Who is told that the quorum is lost may give up data to get it back.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use super::{ConditionUpdate, StatusInput, finding};
use crate::crd::status::{ClusterStatus, MemberStatus, QuorumStatus};
use crate::names::{MemberPhase, MemberRole, Reason};
use crate::plan::last_copy;
use crate::view::task::TaskPurpose;
use crate::view::{ClusterView, Kind, Seconds};

/// Writes down how many voters there are, and how many of them are healthy.
pub(super) fn record(status: &mut ClusterStatus, observed: &ClusterView) {
    let (voters, healthy) = match &observed.members {
        Some(members) => {
            let voters = members.iter().filter(|member| !member.learner);
            (voters.clone().count(), voters.filter(|member| member.healthy).count())
        }
        None => {
            let voters = status.members.iter().filter(|member| member.role != MemberRole::Learner.as_str());
            (voters.clone().count(), voters.filter(|member| member.phase == MemberPhase::Ready.as_str()).count())
        }
    };
    let number = |count: usize| i32::try_from(count).unwrap_or(i32::MAX);
    status.quorum = (voters > 0).then(|| QuorumStatus { healthy: number(healthy), needed: number(voters / 2 + 1) });
    status.summary = Some(format!("{healthy}/{voters}"));
}

/// Voters that are known not to be healthy.
pub(super) fn unhealthy(seen: &StatusInput<'_>) -> Vec<String> {
    let has_outage = |slot| seen.survey.outage(slot).is_some();
    let ill = seen
        .observed
        .members
        .iter()
        .flatten()
        .filter(|member| !member.learner && (!member.healthy || member.slot.is_some_and(has_outage)));
    let name = |slot: u32| {
        let node_off = seen.observed.pod(slot).and_then(|pod| pod.node_off).map(|_| "its node is not reporting");
        match node_off.or(seen.survey.outage(slot)) {
            Some(cause) => format!("{} ({cause})", seen.cluster.pod(slot)),
            None => seen.cluster.pod(slot),
        }
    };
    ill.map(|member| member.slot.map_or_else(|| "a member without a pod".into(), name)).collect()
}

/// No member is to run. Before the first ones have formed the cluster something else may come first: a volume that is being filled, or what
/// only a person can mend.
pub(super) fn is_asleep(seen: &StatusInput<'_>) -> bool {
    let only_stops = || seen.plan.operation.as_ref().is_none_or(|operation| operation.kind == Kind::Hibernate);
    let must_run = last_copy::endangered_slots(seen.observed).next().is_some() || super::backups::is_waiting(seen.plan);
    seen.observed.wish.replicas == 0 && !must_run && (seen.observed.formed || only_stops())
}

/// Returns `available`, unless it is true although the client Service has no endpoints.
pub(super) fn unless_unreachable(available: ConditionUpdate, observed: &ClusterView) -> ConditionUpdate {
    let message = match available.status {
        Some(true) if observed.lacks_client_service => {
            "a quorum serves, but the client Service does not exist: see the condition Stalled"
        }
        Some(true) if observed.lacks_endpoints() => {
            "a quorum serves, but no pod is ready, so the client Service has no endpoints: check the pods' sidecars and readiness gates"
        }
        _ => return available,
    };
    finding("Available", false, Reason::NoEndpoints, message)
}

/// The conditions Available, QuorumHealthy and Degraded.
pub(super) fn findings(status: &ClusterStatus, seen: &StatusInput<'_>, ill: &[String]) -> [ConditionUpdate; 3] {
    let (observed, plan) = (seen.observed, seen.plan);
    let all = |available: Option<bool>, quorum: Option<bool>, degraded: Option<bool>, reason: Reason, message: &str| {
        [("Available", available), ("QuorumHealthy", quorum), ("Degraded", degraded)]
            .map(|(kind, status)| finding(kind, status, reason, message))
    };
    if observed.members.is_some() {
        return serving(seen, ill);
    }
    let nothing_runs = finding("Degraded", false, Reason::NotRunning, "no members are running");
    let resting = |reason: Reason, message: &str| {
        let [available, quorum, _] = all(Some(false), None, None, reason, message);
        [available, quorum, nothing_runs.clone()]
    };
    if is_asleep(seen) {
        return resting(Reason::Hibernated, "the cluster is hibernated");
    }
    if let Some(task) = &plan.task {
        let (reason, message) = match task.purpose {
            TaskPurpose::Restore => (Reason::Restoring, "the data is being replaced by a backup"),
            TaskPurpose::RecoverQuorum => (Reason::Recovering, "recovering the cluster from one member"),
        };
        let [available, quorum, _] = all(Some(false), None, None, reason, message);
        return [available, quorum, finding("Degraded", true, Reason::NoQuorum, "no quorum of members is reachable")];
    }
    if let Some(ready) = observed.serves_unheard() {
        return all(Some(true), None, None, Reason::OperatorLockedOut, &locked_out_text(ready, seen));
    }
    if !observed.formed && status.cluster_id.is_none() {
        return resting(Reason::Forming, "the first members have not formed the cluster yet");
    }
    if plan.operation.as_ref().is_some_and(|operation| operation.kind == Kind::Wake) {
        return resting(Reason::Waking, "the members are starting again");
    }
    [
        finding("Available", false, Reason::NoQuorum, "no quorum of members is reachable"),
        finding(
            "QuorumHealthy",
            false,
            Reason::QuorumLost,
            observed.history_conflict.clone().unwrap_or_else(|| lost_text(status, seen)),
        ),
        finding("Degraded", true, Reason::NoQuorum, "no quorum of members is reachable"),
    ]
}

fn serving(seen: &StatusInput<'_>, ill: &[String]) -> [ConditionUpdate; 3] {
    let available = if seen.survey.stopped {
        let message = "members hold different data and no majority agrees, so all requests are refused: restore a backup, or see docs/troubleshooting.md#corruption-checks";
        finding("Available", false, Reason::MembersDiffer, message)
    } else if seen.survey.closed {
        finding("Available", false, Reason::HandedOver, "another cluster has taken over, so this one rejects writes")
    } else if let Some(unwritable) = super::space::unwritable(seen) {
        unwritable
    } else if seen.observed.upkeep.full || seen.observed.upkeep.rejects_objects {
        // Backups are taken of what is available, and this is.
        finding("Available", true, Reason::StoreFull, "reads work; writes that add data are refused: quota exceeded")
    } else {
        finding("Available", true, Reason::QuorumServes, "a quorum serves requests")
    };
    let (voters, wanted) =
        (seen.observed.members.iter().flatten().filter(|member| !member.learner).count(), seen.observed.wish.replicas);
    let [quorum, degraded] = match ill {
        [] if voters < wanted as usize => [
            finding("QuorumHealthy", true, Reason::AllHealthy, "all voters are healthy"),
            finding("Degraded", true, Reason::MembersMissing, format!("{voters} of {wanted} members vote")),
        ],
        [] => [
            finding("QuorumHealthy", true, Reason::AllHealthy, "all voters are healthy"),
            finding("Degraded", false, Reason::AllHealthy, "all voters are healthy"),
        ],
        ill => [
            finding(
                "QuorumHealthy",
                true,
                Reason::SomeUnhealthy,
                format!("there is a quorum, but these members are unhealthy: {}", ill.join(", ")),
            ),
            finding("Degraded", true, Reason::MembersUnhealthy, format!("unhealthy: {}", ill.join(", "))),
        ],
    };
    [available, quorum, degraded]
}

/// For how long the store has served without the operator being heard, as far as the status remembers; seconds.
pub(super) fn locked_out_for(status: &ClusterStatus, seen: &StatusInput<'_>) -> Seconds {
    if seen.observed.serves_unheard().is_none() {
        return 0;
    }
    // One of these two changed its status when it began, whatever was before.
    let began = |known: &&Condition| {
        matches!(known.type_.as_str(), "Available" | "QuorumHealthy") && known.reason == Reason::OperatorLockedOut.as_str()
    };
    let known = status.conditions.iter().filter(began);
    let since = known.map(|known| known.last_transition_time.0.as_second()).max();
    since.map_or(0, |since| seen.observed.now - since)
}

/// Returns for how many seconds the quorum has been lost. `quorum` is the new condition QuorumHealthy.
pub(super) fn lost_for(status: &ClusterStatus, seen: &StatusInput<'_>, quorum: &ConditionUpdate) -> Seconds {
    let known = status.conditions.iter().find(|known| known.type_ == quorum.kind && known.status == "False");
    known.filter(|_| quorum.status == Some(false)).map_or(0, |known| seen.observed.now - known.last_transition_time.0.as_second())
}

fn locked_out_text(ready: usize, seen: &StatusInput<'_>) -> String {
    let why = seen.survey.failures.iter().next();
    let why = why.map_or_else(|| "unknown reason".into(), |(slot, why)| format!("{}: {why}", seen.cluster.pod(*slot)));
    format!(
        "{ready} members pass their readiness probes, so the cluster works, but no quorum answers the operator ({why}). Nothing is lost and no recovery is \
            needed: check that the operator can reach ports 2379 and 2381 of the members (NetworkPolicies, a service mesh), and that both \
            sides trust each other's certificates"
    )
}

/// Names who could bring the data back: of those that answer the one whose log reaches furthest, as a recovery would choose, and of the
/// others the one that was seen furthest. What was seen of those is rough.
fn lost_text(status: &ClusterStatus, seen: &StatusInput<'_>) -> String {
    let remaining = seen.observed.remaining_volumes.as_ref().filter(|_| seen.observed.wish.automatic_restore);
    if let Some(names) = remaining.filter(|names| !names.is_empty()) {
        return format!(
            "all members are empty, but no backup is restored automatically while these PersistentVolumes may exist: {}. \
                If one is still Bound, repair its mount and keep its claim. If it is Released, bind it again: see \
                docs/troubleshooting.md#volume-claims-are-being-deleted. If their data is lost, restore a backup with a QuorateRestore",
            names.join(", ")
        );
    }
    let positions = &seen.observed.positions;
    let needed = status.quorum.as_ref().map_or(0, |quorum| quorum.needed);
    let answering = seen.survey.answers.len();
    let best = positions.iter().max_by_key(|(slot, position)| (**position, u32::MAX - **slot));
    let reach = best.map_or(String::new(), |(slot, (_, index))| {
        format!("; of these, {} has the longest log, up to entry {index}", seen.cluster.pod(*slot))
    });
    let silent = |member: &&MemberStatus| {
        let slot = member.slot.and_then(|slot| u32::try_from(slot).ok());
        member.role != MemberRole::Learner.as_str() && slot.is_none_or(|slot| !positions.contains_key(&slot))
    };
    let other = status.members.iter().filter(silent).max_by_key(|member| member.applied_index);
    let other = other.map_or(String::new(), |member| {
        format!(
            "; of the others, {} was the furthest when last seen, at entry {} or later",
            member.name,
            member.applied_index.unwrap_or(0)
        )
    });
    let alone = best.map_or_else(|| "one member".into(), |(slot, _)| seen.cluster.pod(*slot));
    let voters = || status.members.iter().filter(|member| member.role != MemberRole::Learner.as_str());
    let has_lost_volume = |member: &&MemberStatus| {
        let mut written = seen.observed.volumes.iter().filter(|written| format!("{:016x}", written.member) == member.id);
        written.any(|written| seen.observed.volume(written.slot).is_none_or(|volume| volume.lost || volume.uid != written.volume))
    };
    let lost: Vec<_> = voters().filter(has_lost_volume).map(|member| member.name.as_str()).collect();
    if !lost.is_empty() && voters().count() - lost.len() <= voters().count() / 2 {
        let recover = if lost.len() < voters().count() {
            format!(", or continue with {alone} by a QuorateTask of type RecoverQuorum")
        } else {
            String::new()
        };
        return format!(
            "a quorum needs {needed} members, and {answering} responded{reach}. The volumes of {} are gone, so the quorum cannot recover automatically: \
                restore a backup with a QuorateRestore{recover}. If their PersistentVolumes were retained, bind them again instead: see \
                docs/troubleshooting.md#volume-claims-are-being-deleted",
            lost.join(", ")
        );
    }
    format!(
        "a quorum needs {needed} members, and {answering} responded{reach}{other}. No volume is deleted: bring members back, and nothing is lost. If \
            their data is permanently lost, a QuorateTask of type RecoverQuorum continues with {alone} and loses the writes that only the \
            others have; a QuorateRestore loses everything after its backup"
    )
}
