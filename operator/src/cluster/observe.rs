//! One look at Kubernetes and at the members, turned into a [`ClusterView`]. Everything is read afresh from the API server: decisions that
//! destroy must not rest on what a cache remembers.

use std::collections::BTreeMap;

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{ConfigMap, Node, PersistentVolumeClaim, PersistentVolumeClaimSpec, Pod};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::api::ListParams;
use kube::{Api, Client, ResourceExt};
use quorate_client::proto::etcdserverpb::StatusResponse;
use serde_json::json;

use super::abandoned_claims::{self, Contents};
use super::build::{self, BootstrapConfig, STAMP_LABEL, TEMPLATE_ANNOTATION, UID_LABEL};
use super::container;
use super::coverage;
use super::import_state;
use super::maintenance::{self, MaintenancePlan, Sizes};
use super::requests::PendingRequests;
use super::resize;
use super::step_id::StepId;
use super::task::{ActiveTask, ExternalStep, ReplacedVolume, TaskPurpose, TaskStage};
use super::validate::{ValidatedCluster, version_of};
use super::view::{
    self, ClusterView, DesiredState, Kind, Member, MemberResources, Operation, Ordinal, Seconds, Volume, VolumeOwner,
};
use super::volume_retention;
use super::volumes::{self, VolumeNode};
use crate::crd::cluster::{BootstrapSpec, RepairMode, UpdateStrategy, VolumePolicy};
use crate::crd::status::{ClusterStatus, VolumeStatus};
use crate::crd::{QuorateBackup, QuorateBackupSchedule};
use crate::cron::Cron;
use crate::kubernetes::list_readable;
use crate::member_client::{ClusterProbe, MemberAddress};
use crate::names::MemberRole;

/// How far a member may be behind the furthest and still count as up to date, log entries.
const LAG: u64 = 5000;

/// What Kubernetes holds of a cluster.
#[derive(Default)]
pub struct ObservedObjects {
    /// The StatefulSet.
    pub set: Option<StatefulSet>,
    /// Pods by slot.
    pub pods: BTreeMap<Ordinal, Pod>,
    /// Volume claims by slot.
    pub claims: BTreeMap<Ordinal, PersistentVolumeClaim>,
    /// The boot ticket as it stands.
    pub ticket: Option<BootstrapConfig>,
    /// Slots whose pod cannot be placed since the node of its volume is missing.
    pub nodes_lost: Vec<Ordinal>,
    /// Why it cannot be told of one whether its volume's node is gone.
    pub node_untold: Option<String>,
    /// Slots whose pod is not ready, or being deleted, on a node that does not answer; and since when that is so, and the pod should be
    /// gone.
    pub nodes_off: BTreeMap<Ordinal, Seconds>,
    /// Slots whose claim is being deleted, and whose PersistentVolume has the reclaim policy Retain.
    pub retained: Vec<Ordinal>,
    /// The claims that an earlier installation left without any cluster's data.
    pub abandoned: BTreeMap<Ordinal, Contents>,
    /// The active backup schedules. Read only if the cluster stops, or deletes its volumes with it.
    pub schedules: Vec<QuorateBackupSchedule>,
    /// The backups in the namespace. Read only if the cluster stops and has a schedule.
    pub backups: Vec<QuorateBackup>,
}

impl ObservedObjects {
    /// Reads them. `known` says which volumes hold members' data.
    pub async fn read(client: &Client, cluster: &ValidatedCluster, known: &[VolumeStatus]) -> kube::Result<Self> {
        let namespace = cluster.namespace.as_str();
        let sets: Api<StatefulSet> = Api::namespaced(client.clone(), namespace);
        let pods: Api<Pod> = Api::namespaced(client.clone(), namespace);
        let claims_api: Api<PersistentVolumeClaim> = Api::namespaced(client.clone(), namespace);
        let maps: Api<ConfigMap> = Api::namespaced(client.clone(), namespace);
        let all = ListParams::default().labels(&build::selector_text(cluster));
        let boot = cluster.named("boot");
        let (set, pods, claims, boot) =
            futures::try_join!(sets.get_opt(&cluster.name), pods.list(&all), claims_api.list(&all), maps.get_opt(&boot))?;
        // A namesake that was deleted a moment ago leaves pods that still serve its store, and a StatefulSet that is about to go. They
        // tell nothing of this cluster.
        let ours = |labels: &BTreeMap<String, String>| labels.get(UID_LABEL) == Some(&cluster.uid);
        let set = set.filter(|set| ours(set.labels()));
        let pods = pods.items.into_iter().filter(|pod| ours(pod.labels()));
        let pods: BTreeMap<Ordinal, Pod> = pods.filter_map(|pod| Some((cluster.slot_of_pod(&pod.name_any())?, pod))).collect();
        let mut claims: BTreeMap<Ordinal, PersistentVolumeClaim> = claims
            .items
            .into_iter()
            .filter_map(|claim| Some((cluster.slot_of_pod(claim.name_any().strip_prefix("data-")?)?, claim)))
            .collect();
        // That a volume is gone costs its member the place in the store, so its labels, which anybody may have edited, do not decide.
        for missing in known {
            let Some(slot) = u32::try_from(missing.slot).ok().filter(|slot| !claims.contains_key(slot)) else { continue };
            let found = claims_api.get_opt(&cluster.claim(slot)).await?;
            if let Some(claim) = found.filter(|claim| claim.uid().as_deref() == Some(&missing.uid)) {
                claims.insert(slot, claim);
            }
        }
        let ticket = boot
            .filter(|map| map.labels().get(UID_LABEL) == Some(&cluster.uid))
            .and_then(|map| serde_json::from_str(map.data?.get("ticket.json")?).ok())
            // One without members was made for a cluster that began asleep, and binds nobody.
            .filter(|ticket: &BootstrapConfig| !ticket.members.is_empty());
        let (mut nodes_lost, mut node_untold) = (Vec::new(), None);
        for (slot, pod) in pods.iter().filter(|(_, pod)| unschedulable(pod)) {
            tracing::debug!(slot, pod = pod.name_any(), "pod cannot be placed");
            let Some(claim) = claims.get(slot) else { continue };
            match volumes::node_of(client, claim, &cluster.volume_node_labels).await {
                VolumeNode::Possible => (),
                VolumeNode::Gone => nodes_lost.push(*slot),
                VolumeNode::Untold(asked) => node_untold = Some(volumes::untold(&claim.name_any(), &pod.name_any(), &asked)),
            }
        }
        let mut nodes_off = BTreeMap::new();
        for (slot, pod) in pods.iter().filter(|(_, pod)| pod.metadata.deletion_timestamp.is_some() || !is_ready(pod)) {
            if let Some(since) = node_off_since(client, pod).await {
                nodes_off.insert(*slot, since);
            }
        }
        let mut retained = Vec::new();
        for (slot, claim) in claims.iter().filter(|(_, claim)| claim.metadata.deletion_timestamp.is_some()) {
            retained.extend(volume_retention::is_retained(client, claim).await.then_some(*slot));
        }
        let abandoned = abandoned_claims::find(cluster, &claims);
        let (mut schedules, mut backups, any) = (Vec::new(), Vec::new(), ListParams::default());
        if cluster.replicas() == 0 || cluster.spec.storage.when_deleted == VolumePolicy::Delete {
            schedules = list_readable(Api::namespaced(client.clone(), namespace), &any).await?;
            schedules.retain(|schedule| coverage::is_active(schedule, &cluster.name));
        }
        if cluster.replicas() == 0 && !schedules.is_empty() {
            backups = list_readable(Api::namespaced(client.clone(), namespace), &any).await?;
        }
        Ok(Self { set, pods, claims, ticket, nodes_lost, node_untold, nodes_off, retained, abandoned, schedules, backups })
    }

    /// What the disks of these volume claims are stamped with, for a cluster that is to go on with those of a deleted namesake.
    ///
    /// # Errors
    /// Why there are none, or none that go together.
    pub fn origin(&self, cluster: &ValidatedCluster) -> Result<String, String> {
        let told = |why: String| Err(format!("spec.bootstrap.fromVolumes: {why}"));
        if let Some(ticket) = self.ticket.as_ref().filter(|ticket| ticket.cluster != cluster.uid) {
            return Ok(ticket.cluster.clone());
        }
        if self.abandoned.values().any(|contents| *contents == Contents::Incomplete) {
            return told(
                "the volume claims hold a restore or import that never completed: repeat that instead. If the copy is complete, \
                remove the claims' annotation quorate.io/contents"
                    .into(),
            );
        }
        if let Some(claim) = self.claims.values().find(|claim| abandoned_claims::is_leaving(cluster, claim)) {
            return told(format!("volume claim {} will be deleted together with the cluster it was created for", claim.name_any()));
        }
        let mut found: Vec<&str> = self.claims.values().map(stamp_of).collect();
        found.sort_unstable();
        found.dedup();
        let origin = match found.as_slice() {
            [one] if *one != cluster.uid && !one.is_empty() => (*one).to_string(),
            [] | [_] => {
                let name = &cluster.name;
                return told(format!(
                    "there are no volume claims of a deleted cluster {name} (data-{name}-0 and so on, with their original labels)"
                ));
            }
            several => {
                return told(format!(
                    "the volume claims belong to different clusters (labels {STAMP_LABEL} and {UID_LABEL}): {}. Keep those of one cluster \
                        and delete the others",
                    several.join(", ")
                ));
            }
        };
        // One that comes later would find an empty one in its place.
        let size = self.claims.keys().max().map_or(0, |slot| slot + 1).max(cluster.replicas());
        let missing: Vec<String> =
            (0..size).filter(|slot| !self.claims.contains_key(slot)).map(|slot| cluster.claim(slot)).collect();
        if !missing.is_empty() {
            return told(format!(
                "volume claims {} are missing: restore them, or set spec.replicas to the number of existing claims; replace a lost one by \
                    an empty claim with the labels of the others",
                missing.join(", ")
            ));
        }
        Ok(origin)
    }

    /// The claims are labelled as another cluster's.
    pub fn claims_are_anothers(&self, cluster: &ValidatedCluster) -> bool {
        self.claims.values().any(|claim| claim.labels().get(UID_LABEL) != Some(&cluster.uid))
    }

    /// Returns true if a claim holds the data of a deleted cluster. Those of an unfinished installation do not.
    pub fn has_earlier_data(&self, cluster: &ValidatedCluster) -> bool {
        self.claims.iter().filter(|(slot, _)| !self.abandoned.contains_key(slot)).any(|(_, claim)| {
            let has = |key: &str| claim.annotations().contains_key(key);
            stamp_of(claim) != cluster.uid && (!has(build::RESTORE_ANNOTATION) || has(build::IMAGE_ANNOTATION))
        })
    }

    /// Returns true if a pod or a volume claim of this very cluster exists.
    pub fn has_pods_or_claims(&self, cluster: &ValidatedCluster) -> bool {
        !self.pods.is_empty() || self.claims.values().any(|claim| claim.labels().get(UID_LABEL) == Some(&cluster.uid))
    }

    /// The image that new pods get.
    pub fn image(&self) -> Option<String> {
        let template = self.set.as_ref()?.spec.as_ref()?.template.spec.as_ref()?;
        template.containers.iter().find(|container| container.name == "quorate")?.image.clone()
    }

    /// Returns how far each schedule has backed up the cluster for its stop.
    pub fn schedule_progress(&self, status: &ClusterStatus, since: coverage::Since) -> Vec<super::view::ScheduleProgress> {
        self.schedules
            .iter()
            .map(|schedule| coverage::progress(schedule, &self.backups, status.cluster_id.as_deref(), since))
            .collect()
    }

    /// Returns the quota in the arguments of the members' pods, or of the StatefulSet without them.
    pub fn quota(&self) -> Option<i64> {
        let template = self.set.as_ref().and_then(|set| set.spec.as_ref()?.template.spec.as_ref());
        let pod = self.pods.values().find_map(|pod| pod.spec.as_ref()).or(template)?;
        let arguments = pod.containers.iter().find(|container| container.name == "quorate")?.args.as_ref()?;
        arguments.iter().find_map(|argument| argument.strip_prefix("--quota-backend-bytes=")?.parse().ok())
    }

    /// What new volume claims are made from.
    pub fn claim_template(&self) -> Option<&PersistentVolumeClaimSpec> {
        self.set.as_ref()?.spec.as_ref()?.volume_claim_templates.as_ref()?.first()?.spec.as_ref()
    }

    /// The size in the claim template. It is fixed once a claim has a volume; the claims themselves then grow.
    pub fn claim_size(&self, cluster: &ValidatedCluster) -> String {
        let size = self.claim_template().and_then(|claim| claim.resources.as_ref()?.requests.as_ref()?.get("storage"));
        let is_fixed = !self.claims.values().all(volumes::is_unused);
        let is_kept = |size: &&Quantity| is_fixed || crate::quantity(&size.0) == crate::quantity(&cluster.spec.storage.size);
        size.filter(is_kept).map_or_else(|| cluster.spec.storage.size.clone(), |size| size.0.clone())
    }

    /// Returns false if the StatefulSet exists with another claim template than the spec asks for.
    pub fn has_claim_template(&self, cluster: &ValidatedCluster) -> bool {
        let (Some(set), Some(existing)) = (&self.set, self.claim_template()) else { return true };
        let size = existing.resources.as_ref().and_then(|resources| resources.requests.as_ref()?.get("storage"));
        // The API server normalizes the template, so it cannot be compared itself. An older operator set only its class.
        let legacy = || build::legacy_claim_hash(existing.storage_class_name.clone());
        let hash = set.annotations().get(build::CLAIM_ANNOTATION).cloned().unwrap_or_else(legacy);
        hash == build::claim_hash(cluster) && size.is_some_and(|size| size.0 == self.claim_size(cluster))
    }

    /// Returns the StatefulSet as it can be applied now: an existing one keeps its claim template, which is immutable.
    pub fn applicable_set(&self, cluster: &ValidatedCluster, replicas: u32) -> (serde_json::Value, String) {
        let (mut set, hash) = build::stateful_set(cluster, replicas, &self.claim_size(cluster));
        if let Some(existing) = self.set.as_ref().filter(|_| self.claim_template().is_some()) {
            set["spec"]["volumeClaimTemplates"] = json!(existing.spec)["volumeClaimTemplates"].take();
        }
        if let Some(existing) = self.set.as_ref().filter(|_| !self.has_claim_template(cluster)) {
            let annotation = json!({build::CLAIM_ANNOTATION: existing.annotations().get(build::CLAIM_ANNOTATION)});
            build::merge(&mut set["metadata"]["annotations"], &annotation);
        }
        (set, hash)
    }

    /// Returns false if the pod predates a `kubectl rollout restart` of the StatefulSet.
    fn was_restarted(&self, pod: &Pod) -> bool {
        const RESTARTED_AT: &str = "kubectl.kubernetes.io/restartedAt";
        let annotations = self.set.as_ref().and_then(|set| set.spec.as_ref()?.template.metadata.as_ref()?.annotations.as_ref());
        annotations.and_then(|all| all.get(RESTARTED_AT)).is_none_or(|at| pod.annotations().get(RESTARTED_AT) == Some(at))
    }

    /// The images of the pods that are there.
    pub fn images(&self) -> impl Iterator<Item = &str> {
        self.pods.values().filter_map(image_of)
    }

    /// The images that a change of version is judged by: those of pods, or what the last of them had when they were stopped.
    pub fn versions(&self, status: &ClusterStatus) -> Vec<String> {
        match &status.version {
            Some(last) if self.pods.is_empty() && status.cluster_id.is_some() => vec![format!(":{last}")],
            _ => self.images().map(str::to_string).collect(),
        }
    }

    /// Others have another image than this pod, and none that is ready has the same.
    fn is_strange(&self, slot: Ordinal) -> bool {
        let Some(image) = self.pods.get(&slot).and_then(image_of) else { return false };
        let proven = self.pods.values().any(|pod| is_server_ready(pod) && image_of(pod) == Some(image));
        !proven && self.images().any(|other| other != image)
    }

    /// Where members can be asked.
    pub fn targets(&self, cluster: &ValidatedCluster) -> Vec<MemberAddress> {
        self.pods.iter().filter_map(|(slot, pod)| target(cluster, *slot, pod)).collect()
    }
}

fn target(cluster: &ValidatedCluster, slot: Ordinal, pod: &Pod) -> Option<MemberAddress> {
    let ip = pod.status.as_ref()?.pod_ip.as_ref()?.parse().ok()?;
    running(pod).then(|| MemberAddress { slot, ip, host: cluster.host(&pod.name_any()) })
}

/// Where the members of a cluster can be asked, for who wants to know nothing else of it.
///
/// # Errors
/// When the API server does not answer.
pub async fn targets(client: &Client, cluster: &ValidatedCluster) -> kube::Result<Vec<MemberAddress>> {
    let pods: Api<Pod> = Api::namespaced(client.clone(), &cluster.namespace);
    let pods = pods.list(&ListParams::default().labels(&build::selector_text(cluster))).await?;
    let ours = pods.items.iter().filter(|pod| pod.labels().get(UID_LABEL) == Some(&cluster.uid));
    Ok(ours.filter_map(|pod| target(cluster, cluster.slot_of_pod(&pod.name_any())?, pod)).collect())
}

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
        step_id: known.step_id.as_deref().map_or_else(|| StepId::from_words(&known.step), StepId::parse),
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
            update_deadline: spec.update.deadline_seconds,
            automatic_repair: spec.repair.mode == RepairMode::Auto,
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
        task: status.active_task().and_then(task),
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
        let schedule = Cron::parse(&window.schedule, spec.time_zone.as_deref()).ok()?;
        let (due, _) = maintenance::due(&schedule, at(&done.last_compaction_at)?, now);
        let marks: Vec<_> = done.marks.iter().map(|mark| (seconds(&mark.at), mark.revision)).collect();
        let to = match &window.keep_for {
            Some(age) => maintenance::older_than(&marks, now, maintenance::duration(age)?),
            None => Some(revision - window.keep_revisions.unwrap_or(0)),
        };
        Some(maintenance::Compaction { due: due?, to })
    });
    let reclaim = spec.reclaim.as_ref().and_then(|window| {
        let schedule = Cron::parse(&window.schedule, spec.time_zone.as_deref()).ok()?;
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

fn pod_view(pod: &Pod, template: &str) -> view::Pod {
    let status = pod.status.clone().unwrap_or_default();
    let ready = ready_condition(pod);
    let container = status.container_statuses.iter().flatten().find(|container| container.name == "quorate");
    let ended = container.and_then(|container| {
        let last =
            |state: &Option<k8s_openapi::api::core::v1::ContainerState>| Some(state.as_ref()?.terminated.as_ref()?.exit_code);
        last(&container.state).or_else(|| last(&container.last_state))
    });
    let made = pod.metadata.creation_timestamp.as_ref();
    let since = ready.and_then(|condition| condition.last_transition_time.as_ref()).or(made);
    view::Pod {
        uid: pod.uid().unwrap_or_default(),
        ready: is_ready(pod),
        is_server_ready: is_server_ready(pod),
        has_sidecars: has_sidecars(pod),
        since: since.map_or(0, seconds),
        terminating: pod.metadata.deletion_timestamp.is_some(),
        current: pod.annotations().get(TEMPLATE_ANNOTATION).map(String::as_str) == Some(template)
            && !resize::is_refused(pod)
            && image_of(pod).is_some(),
        resizable: false,
        running: running(pod),
        at_gate: false,
        up_since: container
            .and_then(|container| container.state.as_ref()?.running.as_ref()?.started_at.as_ref())
            .map_or(0, seconds),
        exit_code: ended,
        restarts: container.map_or(0, |container| u32::try_from(container.restart_count).unwrap_or(0)),
        is_unschedulable: unschedulable(pod),
        node_lost: false,
        node_off: None,
        version: image_of(pod).map(version_of).unwrap_or_default(),
        strange_image: false,
    }
}

fn ready_condition(pod: &Pod) -> Option<&k8s_openapi::api::core::v1::PodCondition> {
    pod.status.as_ref()?.conditions.iter().flatten().find(|condition| condition.type_ == "Ready")
}

/// A pod without the server's container does not count, even if Kubernetes calls it ready.
pub fn is_ready(pod: &Pod) -> bool {
    image_of(pod).is_some() && ready_condition(pod).is_some_and(|condition| condition.status == "True")
}

/// Returns true if the server passes its readiness probe. When a node stops reporting, Kubernetes
/// resets only the pod's condition, so the container's status counts only if a sidecar or a
/// readiness gate explains the unready pod.
fn is_server_ready(pod: &Pod) -> bool {
    let (Some(spec), Some(status)) = (&pod.spec, &pod.status) else { return false };
    let containers = || container::statuses(pod);
    let is_met = |gate: &str| status.conditions.iter().flatten().any(|known| known.type_ == gate && known.status == "True");
    let is_held_back = containers().any(|container| !container.ready)
        || spec.readiness_gates.iter().flatten().any(|gate| !is_met(&gate.condition_type));
    is_ready(pod) || (is_held_back && containers().any(|container| container.name == "quorate" && container.ready))
}

fn has_sidecars(pod: &Pod) -> bool {
    pod.spec.as_ref().is_some_and(|spec| {
        spec.containers.len() > 1
            || spec.init_containers.iter().flatten().any(|container| container.restart_policy.as_deref() == Some("Always"))
            || spec.readiness_gates.as_ref().is_some_and(|gates| !gates.is_empty())
    })
}

fn image_of(pod: &Pod) -> Option<&str> {
    pod.spec.as_ref()?.containers.iter().find(|container| container.name == "quorate")?.image.as_deref()
}

/// What the disk of a claim is stamped with, if anything.
fn stamp_of(claim: &PersistentVolumeClaim) -> &str {
    let label = |name: &str| claim.labels().get(name).map(String::as_str);
    label(STAMP_LABEL).or(label(UID_LABEL)).unwrap_or_default()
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

/// The container runs.
fn running(pod: &Pod) -> bool {
    container::is_running(pod, build::pod_template::SERVER)
}

fn unschedulable(pod: &Pod) -> bool {
    let conditions = pod.status.as_ref().and_then(|status| status.conditions.as_ref());
    let mut placed = conditions.into_iter().flatten().filter(|condition| condition.type_ == "PodScheduled");
    placed.any(|condition| condition.status == "False" && condition.reason.as_deref() == Some("Unschedulable"))
}

/// Since when the node of a pod has not been heard of (its condition Ready is Unknown). None while it answers, and without the right to
/// list nodes.
pub async fn node_off_since(client: &Client, pod: &Pod) -> Option<Seconds> {
    let name = pod.spec.as_ref()?.node_name.as_ref()?;
    let named = ListParams::default().fields(&format!("metadata.name={name}")).limit(1);
    let node = Api::<Node>::all(client.clone()).list(&named).await.ok()?.items.pop()?;
    let ready = node.status?.conditions?.into_iter().find(|condition| condition.type_ == "Ready")?;
    let since = ready.last_transition_time.as_ref().filter(|_| ready.status == "Unknown").map(seconds)?;
    // Whoever has been waiting for the node does not give it up in the moment in which somebody deletes the pod.
    Some(pod.metadata.deletion_timestamp.as_ref().map_or(since, |at| since.max(seconds(at))))
}

/// Kubernetes' time in seconds.
pub fn seconds(time: &Time) -> Seconds {
    time.0.as_second()
}

#[cfg(test)]
mod tests;
