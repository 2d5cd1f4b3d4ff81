//! Reads a cluster's objects from the API server, never from a cache.

use super::abandoned_claims::{self, Contents};
use super::pods::{image_of, is_ready, is_server_ready, running, unschedulable};
use super::volumes::{self, VolumeNode};
use crate::build::{self, BootstrapConfig, STAMP_LABEL, UID_LABEL};
use crate::crd::cluster::VolumePolicy;
use crate::crd::status::{ClusterStatus, VolumeStatus};
use crate::crd::{QuorateBackup, QuorateBackupSchedule};
use crate::kubernetes::list_readable;
use crate::member_client::MemberAddress;
use crate::spec::ValidatedCluster;
use crate::view::{Ordinal, Seconds, coverage};
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{ConfigMap, PersistentVolumeClaim, PersistentVolumeClaimSpec, Pod};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use kube::api::ListParams;
use kube::{Api, Client, ResourceExt};
use quorate_api::job::node_off_since;
use serde_json::json;
use std::collections::BTreeMap;

/// What Kubernetes holds of a cluster.
#[derive(Default)]
pub struct ObservedObjects {
    /// The StatefulSet.
    pub set: Option<StatefulSet>,
    /// Pods by slot.
    pub pods: BTreeMap<Ordinal, Pod>,
    /// Volume claims by slot.
    pub claims: BTreeMap<Ordinal, PersistentVolumeClaim>,
    /// Slots whose claim has lost the cluster's labels, and was found by its UID in the status.
    pub relabeled: Vec<Ordinal>,
    /// The boot ticket as it stands.
    pub ticket: Option<BootstrapConfig>,
    /// False if the stored text is not in the form that this operator writes. A server may refuse to start with it.
    pub is_ticket_current: bool,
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
        let mut relabeled = Vec::new();
        for missing in known {
            let Some(slot) = u32::try_from(missing.slot).ok().filter(|slot| !claims.contains_key(slot)) else { continue };
            let found = claims_api.get_opt(&cluster.claim(slot)).await?;
            if let Some(claim) = found.filter(|claim| claim.uid().as_deref() == Some(&missing.uid)) {
                claims.insert(slot, claim);
                relabeled.push(slot);
            }
        }
        let stored =
            boot.filter(|map| map.labels().get(UID_LABEL) == Some(&cluster.uid)).and_then(|map| map.data?.remove("ticket.json"));
        let ticket: Option<BootstrapConfig> = stored.as_ref().and_then(|text| serde_json::from_str(text).ok());
        let is_ticket_current = ticket.as_ref().and_then(|ticket| serde_json::to_string(ticket).ok()) == stored;
        let ticket = ticket
            // One without members was made for a cluster that began asleep, and binds nobody.
            .filter(|ticket| !ticket.members.is_empty());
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
            retained.extend(volumes::is_retained(client, claim).await.then_some(*slot));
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
        Ok(Self {
            set,
            pods,
            claims,
            relabeled,
            ticket,
            is_ticket_current,
            nodes_lost,
            node_untold,
            nodes_off,
            retained,
            abandoned,
            schedules,
            backups,
        })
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
        let is_accounted_for = |slot: &Ordinal| self.abandoned.contains_key(slot) || self.relabeled.contains(slot);
        self.claims.iter().filter(|(slot, _)| !is_accounted_for(slot)).any(|(_, claim)| {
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
    pub fn schedule_progress(&self, status: &ClusterStatus, since: coverage::Since) -> Vec<crate::view::ScheduleProgress> {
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
    pub(super) fn was_restarted(&self, pod: &Pod) -> bool {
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
    pub(super) fn is_strange(&self, slot: Ordinal) -> bool {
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

/// What the disk of a claim is stamped with, if anything.
pub(super) fn stamp_of(claim: &PersistentVolumeClaim) -> &str {
    let label = |name: &str| claim.labels().get(name).map(String::as_str);
    label(STAMP_LABEL).or(label(UID_LABEL)).unwrap_or_default()
}
