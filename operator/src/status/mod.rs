//! From what was seen and decided to the status that users and programs read. Pure.
//!
//! Conditions follow Kubernetes' conventions: a time of transition changes only with the status, and every condition names the
//! generation it speaks of. Reasons are part of the interface: programs wait for them.

use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use k8s_openapi::jiff::Timestamp;

use crate::build;
use crate::crd::cluster::TlsMode;
use crate::crd::status::{ClusterStatus, MemberStatus, OperationStatus, RolloutState, SecretsStatus, VolumeStatus};
use crate::member_client::ClusterProbe;
use crate::names::{DataStep, EventReason, ImportPhase, MemberPhase, MemberRole, Reason};
use crate::observe::{start_failure::StartFailure, time};
use crate::pki::secrets::CertificateStatus;
use crate::plan::{self, Plan};
use crate::spec::ValidatedCluster;
use crate::view::task::TaskStage;
use crate::view::{ClusterView, DesiredState, Kind, Member, Seconds};

pub(crate) mod backups;
mod certificates;
pub(crate) mod fault_tolerance;
mod import;
pub(crate) mod lag;
mod maintenance;
mod quorum;
pub(crate) mod rollout;
mod space;
mod task;
#[cfg(test)]
mod tests;
mod volumes;

/// Until the next look while something is under way.
pub const BUSY: Duration = Duration::from_secs(2);
/// Until the next look at a quiet cluster, or at one where nothing has moved for long.
pub const QUIET: Duration = Duration::from_secs(15);

/// How long a step may take before people should look, seconds.
const SLOW_AFTER: Seconds = 1800;
/// How long members that serve may be silent towards the operator before people should look, seconds.
const LOCKED_OUT_AFTER: Seconds = 90;
/// How long the quorum may be missing before people should look, seconds.
const LOST_AFTER: Seconds = 90;
/// How long something may stand still before it is looked at less often, seconds.
const STILL_AFTER: Seconds = 300;

/// A condition before it is dated.
#[derive(Clone)]
struct ConditionUpdate {
    kind: &'static str,
    status: Option<bool>,
    reason: &'static str,
    message: String,
}

fn finding(
    kind: &'static str,
    status: impl Into<Option<bool>>,
    reason: impl Into<&'static str>,
    message: impl Into<String>,
) -> ConditionUpdate {
    ConditionUpdate { kind, status: status.into(), reason: reason.into(), message: message.into() }
}

/// All that a status is made from.
pub struct StatusInput<'a> {
    /// The cluster.
    pub cluster: &'a ValidatedCluster,
    /// What was looked at.
    pub observed: &'a ClusterView,
    /// What the members said.
    pub survey: &'a ClusterProbe,
    /// What will be done.
    pub plan: &'a Plan,
    /// How certificates stand.
    pub standing: Option<&'a CertificateStatus>,
    /// What goes wrong besides, in words.
    pub trouble: Vec<(Reason, String)>,
    /// Why a member's pod does not start.
    pub start_failure: Option<StartFailure>,
}

/// The next status, from the one that stands.
pub fn report(old: &ClusterStatus, generation: Option<i64>, seen: &StatusInput<'_>) -> ClusterStatus {
    let StatusInput { cluster, observed, survey, plan, standing, .. } = seen;
    let mut status = old.clone();
    status.observed_generation = generation;
    status.selector = Some(build::selector_text(cluster));
    status.replicas = i32::try_from(observed.replicas()).unwrap_or(i32::MAX);
    let ready = observed.slots.values().filter(|place| place.pod.as_ref().is_some_and(|pod| pod.ready)).count();
    status.ready_replicas = i32::try_from(ready).unwrap_or(i32::MAX);
    status.operation = plan.operation.as_ref().map(|operation| OperationStatus {
        kind: operation.kind.as_str().into(),
        slot: operation.slot.and_then(|slot| i32::try_from(slot).ok()),
        step: with_object_names(&operation.step, cluster),
        step_id: operation.step_id.map(|id| id.as_str().into()),
        step_slot: operation.step_slot.and_then(|slot| i32::try_from(slot).ok()),
        started_at: time(operation.started),
        step_at: time(operation.step_started),
        attempt: i32::try_from(operation.attempt).unwrap_or(i32::MAX),
        revision: operation.revision,
    });
    status.data_step = plan.data_step.map(|step| step.as_str().into());
    let another = plan.task.as_ref().is_some_and(|task| task.stage == TaskStage::Retiring && observed.members.is_some());
    if let Some(id) = survey.cluster_id.filter(|_| status.cluster_id.is_none() || another) {
        status.cluster_id = Some(format!("{id:016x}"));
    }
    task::record(&mut status, cluster, observed, plan);
    maintenance::record(&mut status, seen);
    if let Some(members) = observed.members.as_ref().filter(|_| !plan.may_go_back(observed)) {
        status.members = members.iter().map(|member| member_status(seen, member, &old.members)).collect();
        status.members.sort_by(|a, b| (a.slot, &a.id).cmp(&(b.slot, &b.id)));
        record_volumes(&mut status, observed, members);
        status.disposable_claims = plan::last_copy::disposable_claims(observed, members, &plan.step);
    } else {
        let unheard = observed.serves_unheard().is_some();
        for member in &mut status.members {
            let ready =
                |slot: i32| u32::try_from(slot).ok().and_then(|slot| observed.pod(slot)).is_some_and(|pod| pod.is_server_ready);
            member.phase = match member.slot {
                _ if observed.replicas() == 0 => MemberPhase::Stopped,
                Some(slot) if unheard && ready(slot) => MemberPhase::Ready,
                _ => MemberPhase::Unhealthy,
            }
            .as_str()
            .into();
            let applied = answer_of(survey, &member.id).and_then(|answer| i64::try_from(answer.raft_applied_index).ok());
            member.applied_index = applied.or(member.applied_index);
            if member.role == MemberRole::Leader.as_str() {
                member.role = MemberRole::Voter.as_str().into();
            }
        }
    }
    quorum::record(&mut status, observed);
    lag::record(&mut status, survey);
    let running =
        observed.slots.values().filter_map(|place| place.pod.as_ref()).filter(|pod| pod.running && !pod.version.is_empty());
    status.version = running.map(|pod| &pod.version).min_by_key(|version| numbers(version)).cloned().or(status.version);
    space::record(&mut status, survey);
    if observed.members.is_some() {
        status.alarms = survey.alarms.clone();
    }
    let sizes = observed.slots.values().filter_map(|place| place.volume.as_ref()).filter(|volume| volume.ours && !volume.unused);
    let sizes = sizes.filter_map(|volume| Some((crate::quantity(&volume.size)?, &volume.size)));
    status.volume_size = sizes.max().map(|(_, size)| size.clone()).or(status.volume_size);
    status.leader = leader(observed).map(|slot| cluster.pod(slot));
    (status.endpoints, status.external_endpoints) = (cluster.endpoints(), cluster.external_endpoints());
    status.secrets = matches!(cluster.spec.tls.mode, TlsMode::SelfSigned | TlsMode::CertManager)
        .then(|| SecretsStatus { client: cluster.named("client-tls") });
    status.tls = certificates::validity(*standing);
    let findings = findings(&status, seen);
    status.phase = Some(phase(&findings, seen).into());
    date(&mut status.conditions, findings, generation, observed.now);
    backups::record(&mut status, observed, backups::is_waiting(plan));
    status
}

/// Replaces the slot numbers in the planner's text with the names of the objects.
fn with_object_names(text: &str, cluster: &ValidatedCluster) -> String {
    let mut previous = "";
    let words = text.split(' ').map(|word| {
        let (number, rest) = word.split_at(word.find(|c: char| !c.is_ascii_digit()).unwrap_or(word.len()));
        match (std::mem::replace(&mut previous, word), number.parse()) {
            ("claim" | "volume", Ok(slot)) => cluster.claim(slot) + rest,
            ("pod" | "member" | "learner", Ok(slot)) => cluster.pod(slot) + rest,
            _ => word.to_string(),
        }
    });
    words.collect::<Vec<_>>().join(" ")
}

/// Returns true if no operation is in progress, and the cluster is as desired or only waits for a rollout permit.
pub fn is_settled(status: &ClusterStatus) -> bool {
    let is_queued = status.rollout_state() == Some(RolloutState::Waiting);
    let is_met = |known: &Condition| known.status == "True" || (is_queued && known.reason == Reason::UpdatePending.as_str());
    let unmet = |known: &Condition| known.type_ == "Ready" && !is_met(known);
    status.operation.is_none() && (status.rollout.is_none() || is_queued) && !status.conditions.iter().any(unmet)
}

/// Until the next look: soon while something moves or is not as wished, at leisure where that has been so for long. A change of pods
/// brings a look at once in any case.
pub fn pace(status: &ClusterStatus, now: Seconds) -> Duration {
    if is_settled(status) {
        return QUIET;
    }
    // Clients wait for every second of it.
    if status.import.as_ref().is_some_and(|import| import.phase == ImportPhase::CuttingOver.as_str()) {
        return BUSY;
    }
    let moved = status.conditions.iter().map(|known| known.last_transition_time.0.as_second());
    let step = status.operation.as_ref().map(|operation| operation.step_at.0.as_second());
    let last = moved.chain(step).max().unwrap_or(now);
    if now - last < STILL_AFTER { BUSY } else { QUIET }
}

/// The status of a cluster that cannot be worked on: a condition says why, and the members' health is unknown.
pub fn failed(
    old: &ClusterStatus,
    generation: Option<i64>,
    reason: Reason,
    message: &str,
    permanent: bool,
    now: Seconds,
) -> ClusterStatus {
    let mut status = old.clone();
    status.observed_generation = generation;
    let mut findings = vec![
        finding("Ready", false, reason, message),
        finding("Stalled", permanent, if permanent { reason } else { Reason::Retrying }, message),
    ];
    let not_observed = |kind| finding(kind, None, reason, "the members cannot be observed: see the condition Ready");
    findings.extend(["Available", "QuorumHealthy", "Degraded"].map(not_observed));
    findings.push(fault_tolerance::not_observed(&mut status));
    if matches!(reason, Reason::CertificatesFailed | Reason::CertificatesPending) {
        findings.push(finding("CertificatesReady", false, reason, message));
    }
    status.phase = Some(if permanent { "Stalled" } else { "Pending" }.into());
    (status.summary, status.leader) = (None, None);
    date(&mut status.conditions, findings, generation, now);
    status
}

fn member_status(seen: &StatusInput<'_>, member: &Member, old: &[MemberStatus]) -> MemberStatus {
    let observed = seen.observed;
    let id = format!("{:016x}", member.id);
    let answer = answer_of(seen.survey, &id);
    let applied = answer.and_then(|answer| i64::try_from(answer.raft_applied_index).ok());
    let before = old.iter().find(|old| old.id == id).and_then(|old| old.applied_index);
    // A status that changed with every write would never rest. While a member lags, a quorum recovery may need the exact index.
    let is_healthy = observed.members.iter().flatten().all(|member| member.healthy);
    let still = before.filter(|before| is_healthy && applied.is_some_and(|applied| (0..1000).contains(&(applied - before))));
    let listed = seen.survey.members.iter().flatten().find(|listed| listed.id == member.id);
    let url = listed.and_then(|listed| listed.peer_urls.first().cloned()).unwrap_or_default();
    let operation = seen.plan.operation.as_ref().filter(|operation| operation.slot.is_some() && operation.slot == member.slot);
    let pod = member.slot.and_then(|slot| observed.pod(slot));
    let phase = match operation.map(|operation| operation.kind) {
        Some(Kind::Replace) if !member.learner => MemberPhase::Replacing,
        Some(Kind::ScaleIn) => MemberPhase::Leaving,
        Some(Kind::Rollout) if !member.healthy => MemberPhase::Restarting,
        _ if member.learner => MemberPhase::Joining,
        _ if member.healthy => MemberPhase::Ready,
        _ if pod.is_some_and(|pod| pod.terminating) => MemberPhase::Restarting,
        _ => MemberPhase::Unhealthy,
    };
    let role = if member.learner {
        MemberRole::Learner
    } else if member.leader {
        MemberRole::Leader
    } else {
        MemberRole::Voter
    };
    MemberStatus {
        name: member.slot.map_or(url, |slot| seen.cluster.pod(slot)),
        id,
        slot: member.slot.and_then(|slot| i32::try_from(slot).ok()),
        role: role.as_str().into(),
        phase: phase.as_str().into(),
        version: pod.filter(|pod| !pod.version.is_empty()).map(|pod| pod.version.clone()),
        applied_index: still.or(applied).or(before),
        ..MemberStatus::default()
    }
}

fn answer_of<'a>(survey: &'a ClusterProbe, id: &str) -> Option<&'a quorate_client::proto::etcdserverpb::StatusResponse> {
    let id = u64::from_str_radix(id, 16).ok()?;
    survey.answers.values().find(|answer| answer.header.as_ref().is_some_and(|header| header.member_id == id))
}

/// Remembers the volume on which each member was last healthy; forgets volumes that are gone.
fn record_volumes(status: &mut ClusterStatus, observed: &ClusterView, members: &[Member]) {
    let mut kept: Vec<VolumeStatus> = Vec::new();
    for known in &status.volumes {
        let slot = u32::try_from(known.slot).unwrap_or(u32::MAX);
        let listed = members.iter().any(|member| format!("{:016x}", member.id) == known.member);
        let there = observed.volume(slot).is_some_and(|volume| volume.uid == known.uid);
        if listed || there {
            kept.push(known.clone());
        }
    }
    for member in members.iter().filter(|member| member.started && member.healthy) {
        let Some(slot) = member.slot else { continue };
        let id = format!("{:016x}", member.id);
        let Some(volume) = observed.volume(slot) else { continue };
        // A healthy member is the claim's only owner. It has no other claim, even if its volume was bound again.
        kept.retain(|known| known.uid != volume.uid && known.member != id);
        let (uid, volume) = (volume.uid.clone(), Some(volume.name.clone()).filter(|name| !name.is_empty()));
        kept.push(VolumeStatus { slot: i32::try_from(slot).unwrap_or(i32::MAX), uid, member: id, volume });
    }
    kept.sort_by(|a, b| (a.slot, &a.uid).cmp(&(b.slot, &b.uid)));
    status.volumes = kept;
}

fn leader(observed: &ClusterView) -> Option<u32> {
    observed.members.iter().flatten().find(|member| member.leader)?.slot
}

fn findings(status: &ClusterStatus, seen: &StatusInput<'_>) -> Vec<ConditionUpdate> {
    let (observed, plan) = (seen.observed, seen.plan);
    let asleep = quorum::is_asleep(seen);
    let unhealthy = quorum::unhealthy(seen);
    let [available, quorum, degraded] = quorum::findings(status, seen, &unhealthy);
    let available = import::not_yet(seen).unwrap_or_else(|| quorum::unless_unreachable(available, observed));
    let auth_change = match plan.data_step {
        Some(DataStep::EnableAuth) => Some("enable authentication"),
        Some(DataStep::DisableAuth) => Some("disable authentication"),
        Some(DataStep::DeleteRevoked) => Some("delete revoked users and roles"),
        _ if is_auth_unknown(seen) => Some("check that authentication is enabled"),
        _ => None,
    };
    let progressing = match &plan.operation {
        Some(operation) if !observed.wish.paused => {
            let failure = observed.step_failure.as_ref().map(|failure| format!(" (the last try failed: {failure})"));
            let message = format!("{}{}", with_object_names(&operation.step, seen.cluster), failure.unwrap_or_default());
            finding("Progressing", true, operation.kind, message)
        }
        _ => match auth_change {
            Some(change) => finding("Progressing", true, Reason::ApplyingAuth, change),
            None => finding("Progressing", false, Reason::Settled, "nothing is being changed"),
        },
    };
    let paused = match observed.wish.paused {
        true => finding("Paused", true, Reason::SpecPaused, "spec.paused is true: no changes are made"),
        false => finding("Paused", false, Reason::Running, "not paused"),
    };
    let stalled = stalled(status, seen, &quorum);
    let certificates = certificates::ready(seen);
    let unready = |member: &&Member| member.slot.is_some_and(|slot| observed.pod(slot).is_none_or(|pod| !pod.ready));
    let voters = observed.members.iter().flatten().filter(|member| !member.learner);
    let unready: Vec<String> = voters.filter(unready).filter_map(|member| Some(seen.cluster.pod(member.slot?))).collect();
    let up_to_date = up_to_date(seen);
    let is = |finding: &ConditionUpdate| finding.status == Some(true);
    let is_standby =
        observed.import.as_ref().is_some_and(|import| import.is_standby) && available.reason == Reason::Importing.as_str();
    let mut ready = if is(&stalled) && stalled.reason != Reason::QuorumLost.as_str() {
        finding("Ready", false, stalled.reason, stalled.message.clone())
    } else if asleep {
        let has_stopped = observed.slots.values().all(|place| place.pod.is_none());
        finding("Ready", has_stopped, Reason::Hibernated, "the cluster is hibernated")
    } else if !(is(&available) || is_standby) || observed.members.is_none() {
        finding("Ready", false, available.reason, available.message.clone())
    } else if is(&progressing) {
        finding("Ready", false, progressing.reason, progressing.message.clone())
    } else if is(&degraded) {
        finding("Ready", false, degraded.reason, degraded.message.clone())
    } else if observed.upkeep.full || observed.upkeep.rejects_objects {
        finding("Ready", false, available.reason, available.message.clone())
    } else if !unready.is_empty() {
        finding("Ready", false, Reason::PodsNotReady, format!("healthy, but not ready: {}", unready.join(", ")))
    } else if !is(&up_to_date) && !observed.wish.paused {
        // Waiting for the window is what the spec asks for.
        let waits =
            observed.wish.automatic_update && observed.wish.update_from.is_some_and(|from| Timestamp::from_second(from).is_ok());
        finding("Ready", waits, Reason::UpdatePending, up_to_date.message.clone())
    } else if is_standby {
        finding("Ready", true, available.reason, available.message.clone())
    } else {
        finding("Ready", true, Reason::AsWished, "the cluster matches its spec")
    };
    if let Some(failure) = seen.start_failure.as_ref().filter(|failure| !is(&ready) && !ready.message.contains(&failure.message)) {
        ready.message = format!("{}; {}", ready.message, failure.message);
    }
    let mut findings = vec![ready, available, progressing, degraded, quorum, certificates, paused, stalled, up_to_date];
    findings.extend(maintenance::maintained(status, seen));
    findings.extend(import::imported(seen));
    findings.extend(space::quota_fits(status, seen));
    let covered = status.bootstrap.as_ref().and_then(|bootstrap| bootstrap.plan.as_ref()).map(crate::conditions::target_covered);
    findings.extend(covered.map(|(is_covered, reason, message)| finding("TargetCovered", is_covered, reason, message)));
    findings
}

/// Returns true if the store should enforce authentication by now, but its state could not be read.
fn is_auth_unknown(seen: &StatusInput<'_>) -> bool {
    let (cluster, observed) = (seen.cluster, seen.observed);
    let is_due = cluster.spec.auth.is_some_and(|auth| auth.enabled) && !cluster.awaits_import && !observed.wish.paused;
    is_due && observed.members.is_some() && observed.data.auth.is_none()
}

/// Returns the condition Stalled. It is unknown while a pod waits for something that may pass by itself.
fn stalled(status: &ClusterStatus, seen: &StatusInput<'_>, quorum: &ConditionUpdate) -> ConditionUpdate {
    let failure = seen.start_failure.as_ref();
    let because = |reason: &'static str, text: &str| {
        let cause = failure.map(|failure| format!("; {}", failure.message)).unwrap_or_default();
        finding("Stalled", true, reason, format!("{text}{cause}"))
    };
    // The first problem gives the reason, and the message lists all of them.
    let blocked = seen.plan.blocked.iter().map(|blocked| (blocked.reason, with_object_names(&blocked.message, seen.cluster)));
    let full_disks = space::full_disks(seen).map(|message| (Reason::DiskFull, message));
    let deletions = volumes::being_deleted(seen).map(|message| (Reason::VolumesBeingDeleted, message));
    let auth = plan::auth_blocker(seen.observed).map(|blocked| (blocked.reason, blocked.message));
    let problems = deletions.into_iter().chain(blocked).chain(seen.trouble.iter().cloned()).chain(auth).chain(full_disks);
    let (reasons, messages): (Vec<Reason>, Vec<String>) = problems.unzip();
    match (reasons.first(), failure) {
        (Some(reason), _) => because((*reason).into(), &messages.join(". Also, ")),
        (_, Some(failure)) if failure.needs_action => finding("Stalled", true, Reason::MemberNotStarting, failure.message.clone()),
        _ if quorum::locked_out_for(status, seen) >= LOCKED_OUT_AFTER
            || quorum::lost_for(status, seen, quorum) >= LOST_AFTER + seen.observed.wish.extra_election_time =>
        {
            because(quorum.reason, &quorum.message)
        }
        _ if slow(seen) => because(
            Reason::OperationSlow.into(),
            "the operation has made no progress for half an hour: check its step and the pods",
        ),
        (.., Some(failure)) => finding("Stalled", None, Reason::MemberNotStarting, failure.message.clone()),
        _ => finding("Stalled", false, Reason::NotStalled, "no manual action is needed"),
    }
}

/// Returns the condition UpToDate, which compares the pods and the volumes with the spec.
fn up_to_date(seen: &StatusInput<'_>) -> ConditionUpdate {
    let (observed, wish) = (seen.observed, &seen.observed.wish);
    let any = |is_old: &dyn Fn(u32) -> bool| (0..observed.replicas()).any(is_old);
    let message = if observed.set.is_none() {
        "the StatefulSet does not exist yet".to_string()
    } else if any(&|slot| observed.pod(slot).is_some_and(|pod| !pod.current)) {
        pending_text(wish)
    } else if any(&|slot| observed.volume(slot).is_some_and(|volume| volume.outdated)) {
        let when = match wish.update_from {
            _ if !wish.automatic_update => "; set spec.update.strategy to Automatic to move them",
            Some(_) => "; they move when spec.update.window opens",
            None => "",
        };
        format!("some volumes are of another storage class{when}{}", fleet_text(wish))
    } else {
        return finding("UpToDate", true, Reason::AsWished, "the pods and volumes match the spec in effect");
    };
    finding("UpToDate", false, Reason::UpdatePending, message)
}

fn fleet_text(wish: &DesiredState) -> String {
    wish.waits_for_fleet.as_ref().map(|why| format!("; {why}")).unwrap_or_default()
}

/// Why pods keep their old form.
fn pending_text(wish: &DesiredState) -> String {
    const OLD: &str = "some pods run an old template";
    match wish.update_from {
        Some(from) if wish.automatic_update => match Timestamp::from_second(from) {
            Ok(from) => format!("{OLD}; they are restarted from {from} on, when spec.update.window opens, or when you delete them"),
            Err(_) => format!("{OLD}, and spec.update.window never opens: check its schedule, or delete the pods to update them"),
        },
        None if wish.automatic_update => format!("{OLD}{}", fleet_text(wish)),
        _ => format!("{OLD}; delete them to update (spec.update.strategy is Supervised)"),
    }
}

/// The running operation has stood at one step for long.
fn slow(seen: &StatusInput<'_>) -> bool {
    seen.plan.operation.as_ref().is_some_and(|operation| seen.observed.now - operation.step_started >= SLOW_AFTER)
}

fn phase(findings: &[ConditionUpdate], seen: &StatusInput<'_>) -> &'static str {
    let is = |kind: &str, status: bool| findings.iter().any(|finding| finding.kind == kind && finding.status == Some(status));
    let reason = |reason: Reason| findings.iter().any(|finding| finding.reason == reason.as_str());
    if seen.observed.wish.paused {
        "Paused"
    } else if reason(Reason::Hibernated) {
        "Hibernated"
    } else if reason(Reason::QuorumLost) {
        "QuorumLost"
    } else if reason(Reason::OperatorLockedOut) {
        "OperatorLockedOut"
    } else if is("Stalled", true) {
        "Stalled"
    } else if reason(Reason::Forming) && seen.plan.operation.as_ref().is_none_or(|operation| operation.kind == Kind::Form) {
        "Forming"
    } else if seen.plan.operation.is_none() && reason(Reason::Importing) {
        "Importing"
    } else {
        match &seen.plan.operation {
            Some(operation) => operation.kind.as_str(),
            None if reason(Reason::HandedOver) && seen.survey.closed => "HandedOver",
            None if is("Degraded", true) => "Degraded",
            None if is("Ready", true) && is("UpToDate", true) => "Ready",
            None => "Pending",
        }
    }
}

/// Dates findings: a transition is a change of status.
fn date(conditions: &mut Vec<Condition>, findings: Vec<ConditionUpdate>, generation: Option<i64>, now: Seconds) {
    for finding in findings {
        let status = match finding.status {
            Some(true) => "True",
            Some(false) => "False",
            None => "Unknown",
        };
        let known = conditions.iter().position(|condition| condition.type_ == finding.kind);
        let since = known.map(|at| &conditions[at]).filter(|condition| condition.status == status);
        let dated = Condition {
            type_: finding.kind.into(),
            status: status.into(),
            reason: finding.reason.into(),
            message: finding.message,
            observed_generation: generation,
            last_transition_time: since.map_or(time(now), |condition| condition.last_transition_time.clone()),
        };
        match known {
            Some(at) => conditions[at] = dated,
            None => conditions.push(dated),
        }
    }
}

/// The numbers of a version, to compare by: 0.10.0 is above 0.9.0.
fn numbers(version: &str) -> Vec<u64> {
    version.split(|c: char| !c.is_ascii_digit()).filter_map(|part| part.parse().ok()).collect()
}

fn size_text(bytes: i64) -> String {
    match bytes {
        ..1_048_576 => format!("{} KiB", bytes / 1024),
        1_048_576..1_073_741_824 => format!("{} MiB", bytes >> 20),
        _ => format!("{}.{} GiB", bytes >> 30, ((bytes % (1 << 30)) * 10) >> 30),
    }
}

/// The pod role that a member's place in the list gives.
pub fn role(member: &Member) -> &'static str {
    if member.learner { "learner" } else { "voter" }
}

/// What the change from one status to the next has to tell: whether it is a warning, the reason, and the words.
pub fn news(old: &ClusterStatus, new: &ClusterStatus) -> Vec<(bool, String, String)> {
    let mut news = Vec::new();
    let operation = |status: &ClusterStatus| status.operation.as_ref().map(|operation| (operation.kind.clone(), operation.slot));
    let step = |status: &ClusterStatus| status.operation.as_ref().map(|operation| operation.step.clone());
    match (operation(old), operation(new)) {
        (Some((kind, _)), None) => news.push((false, format!("{kind}Done"), format!("the operation {kind} has finished"))),
        _ if step(old) != step(new) => {
            if let Some(operation) = &new.operation {
                news.push((false, operation.kind.clone(), operation.step.clone()));
            }
        }
        _ => (),
    }
    if old.cluster_id.is_none()
        && let Some(id) = &new.cluster_id
    {
        news.push((false, EventReason::Formed.as_str().into(), format!("cluster formed with id {id}")));
    }
    if let Some(ended) = new.last_task.as_ref().filter(|ended| old.last_task.as_ref() != Some(ended)) {
        let reason = if ended.done { EventReason::TaskSucceeded } else { EventReason::TaskFailed };
        news.push((!ended.done, reason.as_str().into(), ended.message.clone()));
    }
    news.extend(import::news(old, new));
    news.extend(certificates::news(old, new));
    news.extend(fault_tolerance::news(old, new));
    let full = |status: &ClusterStatus| status.alarms.iter().any(|alarm| alarm == "NOSPACE");
    if full(old) && !full(new) {
        news.push((false, EventReason::SpaceHealed.as_str().into(), "quota no longer exceeded; writes are accepted again".into()));
    }
    // Members are expected to be missing while a cluster forms or a task replaces its data.
    let is_expected = |status: &ClusterStatus| status.cluster_id.is_none() || status.active_task.is_some();
    for condition in &new.conditions {
        let before = old.conditions.iter().find(|old| old.type_ == condition.type_);
        if before.is_some_and(|before| before.status == condition.status && before.reason == condition.reason) {
            continue;
        }
        let bad = match condition.type_.as_str() {
            "Available" | "QuorumHealthy" | "CertificatesReady" => condition.status == "False",
            "Degraded" => condition.status == "True" && !is_expected(old) && !is_expected(new),
            "Stalled" => condition.status != "False",
            "BackedUp" => condition.reason == Reason::WritesNotBackedUp.as_str(),
            "Maintained" => condition.status == "False",
            _ => continue,
        };
        let was_bad = before.is_some_and(|before| before.status != condition.status);
        let startup = matches!(
            Reason::parse(&condition.reason),
            Some(
                Reason::Forming
                    | Reason::Hibernated
                    | Reason::Waking
                    | Reason::Importing
                    | Reason::MembersMissing
                    | Reason::Restoring
                    | Reason::Recovering
            )
        );
        if (bad && !startup) || (was_bad && condition.type_ == "Available" && condition.status == "True") {
            news.push((bad, condition.reason.clone(), format!("{}: {}", condition.type_, condition.message)));
        }
    }
    news
}
