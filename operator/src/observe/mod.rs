//! Turns the objects of a cluster and the responses of its members into a [`ClusterView`]. `objects` reads the former.

pub mod abandoned_claims;
pub mod crowding;
pub mod import;
pub mod inherit;
pub mod leader_zone;
pub mod nodes;
mod objects;
pub mod placement;
mod pods;
pub mod requests;
pub mod resize;
pub mod start_failure;
pub mod volumes;

use std::collections::BTreeMap;

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::ResourceExt;
use quorate_client::proto::etcdserverpb::StatusResponse;

use self::objects::stamp_of;
pub use self::objects::{ObservedObjects, targets};
pub use self::pods::is_ready;
use self::pods::pod_view;
use crate::build::{TEMPLATE_ANNOTATION, UID_LABEL};
use crate::crd::cluster::{BootstrapSpec, RepairMode, UpdateStrategy, VolumePolicy};
use crate::crd::status::ClusterStatus;
use crate::member_client::ClusterProbe;
use crate::names::MemberRole;
use crate::observe::abandoned_claims::Contents;
use crate::observe::requests::PendingRequests;
use crate::spec::ValidatedCluster;
use crate::view::maintenance::{self, MaintenancePlan, Sizes};
use crate::view::step_id::StepId;
use crate::view::task::{ActiveTask, ExternalStep, ReplacedVolume, TaskPurpose, TaskStage};
use crate::view::{
    self, ClusterView, DesiredState, Kind, Member, MemberResources, Operation, Ordinal, Seconds, Volume, VolumeOwner, coverage,
    import_state,
};

/// How far a member may be behind the furthest and still count as up to date, log entries.
const LAG: u64 = 5000;

/// What a look is put together from.
pub struct ObserveInput<'a> {
    /// The wish.
    pub cluster: &'a ValidatedCluster,
    /// What Kubernetes holds.
    pub objects: &'a ObservedObjects,
    /// What members said.
    pub survey: &'a ClusterProbe,
    /// What is on record.
    pub status: &'a ClusterStatus,
    /// What is asked for.
    pub asked: &'a PendingRequests,
    /// How far the task's outside part is.
    pub outside: Option<ExternalStep>,
    /// Hash of the wanted template.
    pub template: &'a str,
    /// When.
    pub now: Seconds,
}

fn operation(known: &crate::crd::status::OperationStatus) -> Option<Operation> {
    Some(Operation {
        kind: Kind::parse(&known.kind)?,
        slot: known.slot.and_then(|slot| u32::try_from(slot).ok()),
        started: seconds(&known.started_at),
        step_id: known.step_id.as_deref().and_then(StepId::parse),
        step_slot: known.step_slot.and_then(|slot| u32::try_from(slot).ok()),
        step: known.step.clone(),
        step_started: seconds(&known.step_at),
        attempt: u32::try_from(known.attempt).unwrap_or(0),
        revision: known.revision,
    })
}

/// Puts one look together.
pub fn observed(look: &ObserveInput<'_>) -> ClusterView {
    let ObserveInput { cluster, objects, survey, status, asked, outside, template, now } = look;
    let now = *now;
    let mut slots: BTreeMap<Ordinal, MemberResources> = BTreeMap::new();
    for (slot, pod) in &objects.pods {
        let resizable = resize::is_possible(pod, cluster);
        let was_restarted = objects.was_restarted(pod);
        let mut pod = pod_view(pod, template);
        pod.current &= was_restarted;
        pod.resizable = resizable;
        // Kubernetes keeps such a pod ready for reads. The planner must not count on it for writes.
        pod.ready &= !survey.is_disk_full(*slot);
        // The container's status is stale if the node does not report.
        pod.is_server_ready &= !survey.is_disk_full(*slot) && (pod.ready || !objects.nodes_off.contains_key(slot));
        pod.at_gate = survey.at_gate.contains(slot);
        pod.node_lost = objects.nodes_lost.contains(slot);
        pod.node_off = objects.nodes_off.get(slot).copied();
        pod.strange_image = objects.is_strange(*slot);
        slots.entry(*slot).or_default().pod = Some(pod);
    }
    let adopts = cluster.adopts_volumes();
    for (slot, claim) in &objects.claims {
        let mut volume = volume_view(claim, cluster);
        volume.ours |= status.volumes.iter().any(|known| known.uid == volume.uid);
        volume.is_retained = objects.retained.contains(slot);
        volume.is_disposable = status.disposable_claims.contains(&volume.uid);
        if let Some(contents) = objects.abandoned.get(slot).filter(|_| !volume.ours && !adopts) {
            let is_leaving = abandoned_claims::is_leaving(cluster, claim);
            // A restore creates the first claim itself, possibly from a volume snapshot.
            let is_replaced = *slot == 0 && cluster.spec.bootstrap.as_ref().is_some_and(|spec| spec.restore.is_some());
            let is_in_use = status.cluster_id.is_some() || objects.pods.contains_key(slot);
            volume.ours =
                *contents == Contents::Empty && !is_leaving && (is_in_use || !(is_replaced || volume.unused || volume.outdated));
            volume.is_abandoned = !volume.ours && status.cluster_id.is_none();
            volume.terminating |= is_leaving;
        }
        let is_older = |set: &StatefulSet| claim.creation_timestamp() < set.creation_timestamp();
        // An adopted claim may be waiting for a tool that restores its volume.
        let is_adopted = cluster.stamp != cluster.uid;
        let has_selector = claim.spec.as_ref().is_some_and(|spec| spec.selector.is_some());
        volume.stale = volume.unused
            && match is_adopted {
                true => volume.outdated && status.cluster_id.is_some() && !has_selector,
                false => volume.outdated || objects.set.as_ref().is_some_and(is_older),
            };
        slots.entry(*slot).or_default().volume = Some(volume);
    }
    let members = survey.members.as_ref().map(|members| members_view(cluster, members, survey));
    let formed = status.cluster_id.is_some();
    let claimed = objects.claims.keys().max().map_or(0, |slot| slot + 1);
    let founders = match formed {
        // All that were there come back.
        _ if cluster.stamp != cluster.uid && status.members.is_empty() => claimed,
        true => status
            .members
            .iter()
            .filter_map(|member| u32::try_from(member.slot?).ok())
            .max()
            .map_or(cluster.replicas(), |slot| slot + 1),
        // A backup's first member founds alone; the others join it.
        false if cluster.spec.bootstrap.as_ref().is_some_and(BootstrapSpec::fills_a_volume) => 1,
        false => {
            let ticket = objects.ticket.as_ref().filter(|ticket| ticket.form);
            ticket.map_or(cluster.replicas(), |ticket| u32::try_from(ticket.members.len()).unwrap_or(0))
        }
    };
    let written = |volume: &crate::crd::status::VolumeStatus| {
        let member = u64::from_str_radix(&volume.member, 16).ok()?;
        Some(VolumeOwner { slot: u32::try_from(volume.slot).ok()?, volume: volume.uid.clone(), member })
    };
    let spec = &cluster.spec;
    ClusterView {
        now,
        wish: DesiredState {
            replicas: cluster.replicas(),
            paused: spec.paused,
            automatic_update: spec.update.strategy == UpdateStrategy::Automatic,
            update_from: spec.update.window.as_ref().and_then(|window| maintenance::closed_until(window, now)),
            waits_for_fleet: None,
            update_deadline: spec.update.deadline_seconds,
            automatic_repair: spec.repair.mode == RepairMode::Auto,
            automatic_restore: spec.repair.mode == RepairMode::Auto
                && spec.bootstrap.as_ref().is_some_and(|bootstrap| bootstrap.auto.is_some()),
            repair_after: spec.repair.after_seconds,
            spare_member: spec.storage.spare_member != Some(false),
            extra_election_time: spec.config.extra_election_seconds(),
            delete_scaled_volumes: spec.storage.when_scaled == VolumePolicy::Delete,
        },
        formed,
        founders,
        last_voters: Some(status.members.iter().filter(|member| member.role != MemberRole::Learner.as_str()).count())
            .filter(|count| *count > 0),
        set: objects.set.as_ref().map(|set| set_view(set, template)),
        slots,
        members,
        volumes: status.volumes.iter().filter_map(written).collect(),
        operation: status.operation.as_ref().and_then(operation),
        cluster_id: status.cluster_id.clone(),
        revision: revision(survey, status),
        positions: survey.positions.clone(),
        applied: status
            .members
            .iter()
            .filter_map(|member| Some((u32::try_from(member.slot?).ok()?, u64::try_from(member.applied_index?).ok()?)))
            .collect(),
        revisions: survey.answers.iter().filter_map(|(slot, status)| Some((*slot, status.header.as_ref()?.revision))).collect(),
        backed_up_revision: asked.backed_up_revision.clone(),
        step_failure: None,
        task: status.active_task.as_ref().and_then(task),
        withdrawn: asked.withdrawn,
        outside: outside.clone(),
        request: asked.request.clone(),
        upkeep: upkeep(cluster, survey, status, now),
        stores: survey.stores,
        leaderless: survey.answers.values().any(|answer| answer.leader == 0),
        history_conflict: survey.history_conflict().map(str::to_owned),
        import: import_state::state(cluster, status),
        data: view::DataState::default(),
        can_form: objects.ticket.as_ref().is_none_or(|ticket| ticket.form),
        is_bootstrap_config_stale: false,
        lacks_client_service: false,
        schedules: objects.schedule_progress(status, coverage::Since::new(status, None, look.now)),
        final_revision: status.final_revision.filter(|_| was_stopped_as_planned(status, objects)),
        movable: Vec::new(),
        remaining_volumes: None,
    }
}

/// Returns true if the journal shows that no member has served since it recorded `finalRevision`.
fn was_stopped_as_planned(status: &ClusterStatus, objects: &ObservedObjects) -> bool {
    match status.operation.as_ref().and_then(operation) {
        // Only the StatefulSet shows whether this step was taken.
        Some(Operation { step_id: Some(StepId::StopMembers), kind: Kind::Hibernate, .. }) => objects.set.is_some(),
        operation => status.replicas == 0 && operation.is_none_or(|operation| operation.kind == Kind::Hibernate),
    }
}

/// The newest revision that is known of.
pub fn revision(survey: &ClusterProbe, status: &ClusterStatus) -> i64 {
    let told = survey.answers.values().filter_map(|answer| Some(answer.header.as_ref()?.revision)).max();
    told.unwrap_or(0).max(status.revision.unwrap_or(0))
}

/// The task on record.
pub fn task(known: &crate::crd::status::TaskProgress) -> Option<ActiveTask> {
    let slot = |slot: i32| u32::try_from(slot).ok();
    Some(ActiveTask {
        purpose: TaskPurpose::parse(&known.kind)?,
        name: known.name.clone(),
        uid: known.uid.clone(),
        slot: slot(known.slot)?,
        stage: TaskStage::parse(&known.stage)?,
        keep: known.keep,
        old: known
            .old
            .iter()
            .filter_map(|old| Some(ReplacedVolume { slot: slot(old.slot)?, claim: old.claim.clone(), volume: old.volume.clone() }))
            .collect(),
        revision: known.revision,
        note: known.note.clone(),
        started: seconds(&known.started_at),
    })
}

fn upkeep(cluster: &ValidatedCluster, survey: &ClusterProbe, status: &ClusterStatus, now: Seconds) -> MaintenancePlan {
    let spec = &cluster.spec.maintenance;
    let done = status.maintenance.clone().unwrap_or_default();
    let at = |time: &Option<Time>| time.as_ref().map(seconds);
    let revision = revision(survey, status);
    // A schedule that was just written is first due at its next minute; the mark is made when it is first seen.
    let compaction = spec.compaction.as_ref().and_then(|window| {
        let schedule = cluster.maintenance_schedule(&window.schedule).ok()?;
        let (due, _) = maintenance::due(&schedule, at(&done.last_compaction_at)?, now);
        let marks: Vec<_> = done.marks.iter().map(|mark| (seconds(&mark.at), mark.revision)).collect();
        let to = match &window.keep_for {
            Some(age) => maintenance::older_than(&marks, now, quorate_cli::scalar::parse_seconds(age)?),
            None => Some(revision - window.keep_revisions.unwrap_or(0)),
        };
        Some(maintenance::Compaction { due: due?, to })
    });
    let reclaim = spec.reclaim.as_ref().and_then(|window| {
        let schedule = cluster.maintenance_schedule(&window.schedule).ok()?;
        let (due, _) = maintenance::due(&schedule, at(&done.last_reclaim_at)?, now);
        let (min_free_percent, min_free_bytes) = (i64::from(window.min_free_percent), window.min_free_bytes);
        Some(maintenance::Reclaim { due: due?, min_free_percent, min_free_bytes })
    });
    let sizes = |slot: &Ordinal, answer: &quorate_client::proto::etcdserverpb::StatusResponse| {
        // Members of builds that do not tell of their disks tell of them here.
        let (on_disk, in_use) = survey.disks.get(slot).copied().unwrap_or((answer.db_size, answer.db_size_in_use));
        Sizes { on_disk, in_use, counted: survey.counted.get(slot).copied(), quota: answer.db_size_quota }
    };
    MaintenancePlan {
        full: survey.alarms.iter().any(|alarm| alarm == "NOSPACE"),
        rejects_objects: survey.is_full,
        failed_reclaims: survey.failed_reclaims.clone(),
        is_defragmenting: survey.is_defragmenting,
        heal_keeping: spec.revisions_kept_when_full(),
        healed: at(&done.healed_at),
        compacted: survey.compacted,
        sizes: survey.answers.iter().map(|(slot, answer)| (*slot, sizes(slot, answer))).collect(),
        compaction,
        reclaim,
    }
}

fn set_view(set: &StatefulSet, template: &str) -> view::StatefulSetState {
    let replicas = set.spec.as_ref().and_then(|spec| spec.replicas).and_then(|count| u32::try_from(count).ok()).unwrap_or(0);
    let seen = set.status.as_ref().and_then(|status| status.observed_generation);
    let annotations = set.spec.as_ref().and_then(|spec| spec.template.metadata.as_ref()?.annotations.as_ref());
    let is_current = annotations.and_then(|all| all.get(TEMPLATE_ANNOTATION)).is_some_and(|hash| hash == template);
    // The controller creates no pods for a StatefulSet that is being deleted.
    let is_active = set.metadata.deletion_timestamp.is_none();
    view::StatefulSetState { replicas, observed: is_current && is_active && seen.is_some() && seen >= set.metadata.generation }
}

fn volume_view(claim: &PersistentVolumeClaim, cluster: &ValidatedCluster) -> Volume {
    let phase = claim.status.as_ref().and_then(|status| status.phase.as_deref());
    Volume {
        uid: claim.uid().unwrap_or_default(),
        terminating: claim.metadata.deletion_timestamp.is_some(),
        lost: phase == Some("Lost"),
        ours: claim.labels().get(UID_LABEL) == Some(&cluster.uid) || stamp_of(claim) == cluster.stamp,
        name: claim.spec.as_ref().and_then(|spec| spec.volume_name.clone()).unwrap_or_default(),
        size: volumes::held(claim).map_or_else(String::new, |size| size.0.clone()),
        outdated: volumes::is_outdated(claim, cluster),
        unused: volumes::is_unused(claim),
        ..Volume::default()
    }
}

/// A member knows a leader and has applied nearly all that anybody has.
pub fn is_up_to_date(answer: &StatusResponse, survey: &ClusterProbe) -> bool {
    let furthest = survey.answers.values().map(|answer| answer.raft_index).max().unwrap_or(0);
    answer.leader != 0 && answer.raft_applied_index + LAG >= furthest && !lacks_space_for_snapshot(answer)
}

fn lacks_space_for_snapshot(status: &StatusResponse) -> bool {
    status.errors.iter().any(|error| error.starts_with(quorate_client::proto::SNAPSHOT_DOES_NOT_FIT))
}

fn members_view(
    cluster: &ValidatedCluster,
    members: &[quorate_client::proto::etcdserverpb::Member],
    survey: &ClusterProbe,
) -> Vec<Member> {
    let by_id: BTreeMap<u64, _> =
        survey.answers.values().filter_map(|answer| Some((answer.header.as_ref()?.member_id, answer))).collect();
    let leader = by_id.values().max_by_key(|answer| answer.raft_term).map_or(0, |answer| answer.leader);
    let view = |member: &quorate_client::proto::etcdserverpb::Member| {
        let answer = by_id.get(&member.id);
        Member {
            id: member.id,
            slot: member.peer_urls.iter().find_map(|url| cluster.slot_of_url(url)),
            started: !member.name.is_empty(),
            learner: member.is_learner,
            leader: member.id == leader,
            silent: answer.is_none(),
            healthy: answer.is_some_and(|answer| is_up_to_date(answer, survey)),
            is_fenced: answer.is_some_and(|status| status.errors.contains(&format!("memberID:{} alarm:CORRUPT", member.id))),
            // An empty store reports a size of 1. Replacing it would free nothing.
            needs_empty_volume: answer.is_some_and(|status| lacks_space_for_snapshot(status) && status.db_size > 1),
            needs_larger_volume: answer.is_some_and(|status| lacks_space_for_snapshot(status) && status.db_size <= 1),
        }
    };
    members.iter().map(view).collect()
}

/// Kubernetes' time in seconds.
pub fn seconds(time: &Time) -> Seconds {
    time.0.as_second()
}

/// Seconds as Kubernetes writes times.
pub fn time(seconds: Seconds) -> Time {
    Time(k8s_openapi::jiff::Timestamp::from_second(seconds).unwrap_or_default())
}

#[cfg(test)]
mod tests;
