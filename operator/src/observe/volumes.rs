//! Members' volume claims: how large they are, whether they grow, of which class they are, and whether the node is gone on whose disk one lives.

use k8s_openapi::api::core::v1::{Node, PersistentVolume, PersistentVolumeClaim};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use kube::api::ListParams;
use kube::{Api, Client, ResourceExt};

use crate::crd::cluster::RepairMode;
use crate::crd::status::VolumeStatus;
use crate::spec::ValidatedCluster;

/// The label that every node has.
const HOST: &str = "kubernetes.io/hostname";
/// Labels of nodes by which drivers say that a volume lives on one node's disk. Those of zones and regions are none: a disk there outlives
/// all its nodes.
const NODE_KEYS: [&str; 4] =
    ["kubernetes.io/hostname", "openebs.io/nodename", "topology.topolvm.io/node", "topology.hostpath.csi/node"];
/// The annotation of a claim that names the node for whose pod the volume was made.
const SELECTED: &str = "volume.kubernetes.io/selected-node";

/// How much a volume claim asks for.
fn requested(claim: &PersistentVolumeClaim) -> Option<&Quantity> {
    claim.spec.as_ref()?.resources.as_ref()?.requests.as_ref()?.get("storage")
}

/// How much there is, or will be once there is something.
pub fn held(claim: &PersistentVolumeClaim) -> Option<&Quantity> {
    let there = claim.status.as_ref().and_then(|status| status.capacity.as_ref()?.get("storage"));
    there.or_else(|| requested(claim))
}

fn bytes(size: Option<&Quantity>) -> u128 {
    size.and_then(|size| crate::quantity(&size.0)).unwrap_or(0)
}

/// The claim is to ask for this size. A growth that could not be is taken back as far as Kubernetes lets it: to more than there is.
pub(crate) fn wants_size(claim: &PersistentVolumeClaim, wished: &str) -> bool {
    let (asked, wished) = (bytes(requested(claim)), crate::quantity(wished).unwrap_or(0));
    asked > 0 && (asked < wished || (asked > wished && wished > bytes(held(claim))))
}

/// Returns the claim's storage class.
pub fn class_of(claim: &PersistentVolumeClaim) -> Option<&String> {
    claim.spec.as_ref()?.storage_class_name.as_ref()
}

/// Returns the driver that provisioned the claim's volume.
pub fn driver_of(claim: &PersistentVolumeClaim) -> Option<&String> {
    claim.annotations().get("volume.kubernetes.io/storage-provisioner")
}

/// Returns true if the claim never had a volume and is not being restored from anything.
pub fn is_unused(claim: &PersistentVolumeClaim) -> bool {
    let is_pending = claim.status.as_ref().is_some_and(|status| status.phase.as_deref() == Some("Pending"));
    is_pending
        && claim
            .spec
            .as_ref()
            .is_some_and(|spec| spec.volume_name.is_none() && spec.data_source.is_none() && spec.data_source_ref.is_none())
}

/// The claim is of another storage class than the one that is wished for.
pub fn is_outdated(claim: &PersistentVolumeClaim, cluster: &ValidatedCluster) -> bool {
    cluster.spec.storage.storage_class_name.as_ref().is_some_and(|wished| class_of(claim) != Some(wished))
}

/// Why a member is not replaced that would have to be for another storage class.
pub fn stays(claim: &PersistentVolumeClaim, cluster: &ValidatedCluster) -> Option<String> {
    let what = match (cluster.replicas(), cluster.spec.repair.mode) {
        _ if !is_outdated(claim, cluster) || is_unused(claim) => return None,
        (1, _) => "its member is the only one: set spec.replicas to 3, and back to 1 once all are ready",
        (_, RepairMode::Manual) => "members are not replaced while spec.repair.mode is Manual: set it to Auto",
        _ => return None,
    };
    let wished = cluster.spec.storage.storage_class_name.as_deref().unwrap_or_default();
    Some(format!("volume claim {} does not move to storage class {wished}: {what}", claim.name_any()))
}

/// Why a claim does not grow to this size, when its storage has said that it cannot.
pub fn refusal(claim: &PersistentVolumeClaim, wished: &str) -> Option<String> {
    let status = claim.status.as_ref()?;
    let state = status.allocated_resource_statuses.as_ref()?.get("storage").filter(|state| state.ends_with("Infeasible"))?;
    let held = held(claim)?;
    if crate::quantity(wished)? <= bytes(Some(held)) {
        return None;
    }
    let told = status.conditions.iter().flatten().find(|condition| condition.type_.ends_with("ResizeError"));
    let why = told.and_then(|condition| condition.message.as_ref()).unwrap_or(state);
    Some(format!(
        "volume claim {} stays at {} and cannot grow to {wished}: {why}; free space in the storage, or lower spec.storage.size, but not \
            below status.volumeSize",
        claim.name_any(),
        held.0
    ))
}

/// Where the node stands on whose disk a volume is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum VolumeNode {
    /// It may be there: the volume names none, or one exists, or nobody may look.
    Possible,
    /// It does not exist any more, and the disk went with it.
    Gone,
    /// No node has the label that the volume asks for, and it cannot be told whether that means one node.
    Untold(String),
}

/// Looks for the node of a volume whose pod cannot be placed. `labels` are those of [`NODE_KEYS`]' kind that people have named.
pub async fn node_of(client: &Client, claim: &PersistentVolumeClaim, labels: &[String]) -> VolumeNode {
    let Some(name) = claim.spec.as_ref().and_then(|spec| spec.volume_name.as_ref()) else { return VolumeNode::Possible };
    let Ok(volume) = Api::<PersistentVolume>::all(client.clone()).get(name).await else { return VolumeNode::Possible };
    let terms = volume.spec.and_then(|spec| spec.node_affinity).and_then(|affinity| affinity.required);
    let expressions =
        terms.into_iter().flat_map(|terms| terms.node_selector_terms).flat_map(|term| term.match_expressions.unwrap_or_default());
    let named = expressions
        .filter(|expression| expression.operator == "In")
        .map(|expression| (expression.key, expression.values.unwrap_or_default()))
        .filter(|(key, values)| !values.is_empty() && !key.ends_with("/zone") && !key.ends_with("/region"));
    let known = |key: &str| NODE_KEYS.contains(&key) || labels.iter().any(|label| label == key);
    let (named, strange): (Vec<_>, Vec<_>) = named.partition(|(key, _)| known(key));
    let nodes: Api<Node> = Api::all(client.clone());
    // Only those are asked for: all nodes of a large cluster are more than the operator may have memory for.
    let none = async |which: ListParams| nodes.list_metadata(&which.limit(1)).await.is_ok_and(|nodes| nodes.items.is_empty());
    let asked = if named.is_empty() { &strange } else { &named };
    for (key, values) in asked {
        if !none(ListParams::default().labels(&format!("{key} in ({})", values.join(",")))).await {
            return VolumeNode::Possible;
        }
    }
    if named.iter().any(|(key, _)| key == HOST) {
        return VolumeNode::Gone;
    }
    // A driver that was taken away takes its labels off nodes that are still there.
    let Some(node) = claim.annotations().get(SELECTED) else { return VolumeNode::Possible };
    let Some((key, values)) = asked.first() else { return VolumeNode::Possible };
    if !none(ListParams::default().fields(&format!("metadata.name={node}"))).await {
        return VolumeNode::Possible;
    }
    if named.is_empty() { VolumeNode::Untold(format!("{key}={}", values.join(","))) } else { VolumeNode::Gone }
}

/// What people read of a member whose volume asks for a node that cannot be told to be gone for good.
pub fn untold(claim: &str, pod: &str, asked: &str) -> String {
    let label = asked.split('=').next().unwrap_or_default();
    format!(
        "pod {pod} cannot be scheduled: its volume needs a node with {asked}, and there is none. If that node and its disk are \
            permanently lost, add {label} to volumeNodeLabels of the operator's chart, or delete the volume claim {claim} and the pod: \
            the member is then replaced"
    )
}

/// Returns the names of the PersistentVolumes in `written` that are not known to be deleted.
/// One that exists may hold data even if its pod finds it empty, because its disk may have failed to mount.
pub async fn remaining(client: &Client, written: &[VolumeStatus]) -> Vec<String> {
    let api: Api<PersistentVolume> = Api::all(client.clone());
    let mut names = Vec::new();
    for known in written {
        match &known.volume {
            Some(name) if matches!(api.get_opt(name).await, Ok(None)) => (),
            name => names.push(name.as_deref().unwrap_or("unknown").into()),
        }
    }
    names
}

/// Returns true if the claim's PersistentVolume is known to have the reclaim policy Retain.
pub async fn is_retained(client: &Client, claim: &PersistentVolumeClaim) -> bool {
    let Some(name) = claim.spec.as_ref().and_then(|spec| spec.volume_name.as_ref()) else { return false };
    let volume = Api::<PersistentVolume>::all(client.clone()).get(name).await.ok();
    volume.and_then(|volume| volume.spec?.persistent_volume_reclaim_policy).is_some_and(|policy| policy == "Retain")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kubernetes::fake::Fake;
    use serde_json::{Value, json};

    fn claim(asked: &str, held: Option<&str>, state: Option<&str>) -> PersistentVolumeClaim {
        let mut claim =
            json!({"metadata": {"name": "data-kv-0"}, "spec": {"resources": {"requests": {"storage": asked}}}, "status": {}});
        if let Some(held) = held {
            claim["status"]["capacity"] = json!({"storage": held});
        }
        if let Some(state) = state {
            let told = json!({"type": "ControllerResizeError", "status": "True", "message": "the pool is full"});
            claim["status"]["allocatedResourceStatuses"] = json!({"storage": state});
            claim["status"]["conditions"] = json!([told]);
        }
        serde_json::from_value(claim).unwrap()
    }

    #[tokio::test]
    async fn volume_counts_as_deleted_only_if_the_api_server_says_so() {
        let fake = Fake::default();
        let client = fake.client().await;
        fake.put("/api/v1/persistentvolumes/bound", json!({"metadata": {"name": "bound"}}));
        fake.fail_reads("unreadable");
        let written = |name: Option<&str>| VolumeStatus { volume: name.map(Into::into), ..VolumeStatus::default() };
        let all = [Some("gone"), Some("bound"), Some("unreadable"), None].map(written);
        assert_eq!(remaining(&client, &all).await, ["bound", "unreadable", "unknown"]);
    }

    /// A growth that the storage cannot do is told, is no size of the volume, and can be taken back.
    #[test]
    fn growth_that_cannot_be() {
        let stuck = claim("200Gi", Some("10Gi"), Some("ControllerResizeInfeasible"));
        assert_eq!(held(&stuck).unwrap().0, "10Gi");
        assert!(refusal(&stuck, "200Gi").unwrap().contains("stays at 10Gi and cannot grow to 200Gi: the pool is full"));
        assert_eq!(refusal(&stuck, "10Gi"), None);
        assert_eq!(refusal(&claim("200Gi", Some("10Gi"), Some("ControllerResizeInProgress")), "200Gi"), None);
        // Kubernetes refuses a request that is not above what there is.
        assert_eq!(["10Gi", "50Gi", "200Gi", "300Gi"].map(|wished| wants_size(&stuck, wished)), [false, true, false, true]);
        assert!(!wants_size(&claim("10Gi", Some("12Gi"), None), "10Gi") && held(&claim("10Gi", None, None)).unwrap().0 == "10Gi");
    }

    /// A volume is lost with the node whose disk it is on, whichever driver made it; not with the nodes of its zone, nor when a driver
    /// takes its labels away.
    #[tokio::test]
    async fn disks_of_nodes() {
        let look = async |key: &str, selected: Option<&str>, nodes: Vec<Value>, labels: &[String]| {
            let fake = Fake::default();
            let affinity = json!({"required": {"nodeSelectorTerms": [{"matchExpressions": [{"key": key, "operator": "In", "values": ["a"]}]}]}});
            fake.put("/api/v1/persistentvolumes/v", json!({"metadata": {"name": "v"}, "spec": {"nodeAffinity": affinity}}));
            fake.put("/api/v1/nodes", json!({"apiVersion": "v1", "kind": "NodeList", "metadata": {}, "items": nodes}));
            let mut claim = claim("1Gi", None, None);
            claim.spec.as_mut().unwrap().volume_name = Some("v".into());
            claim.metadata.annotations = selected.map(|node| [(SELECTED.to_string(), node.to_string())].into());
            node_of(&fake.client().await, &claim, labels).await
        };
        let is_gone = async |key: &str, selected, nodes| look(key, selected, nodes, &[]).await == VolumeNode::Gone;
        for key in NODE_KEYS {
            assert!(is_gone(key, Some("a"), Vec::new()).await, "{key}");
            assert!(!is_gone(key, Some("a"), vec![json!({"metadata": {"name": "a"}})]).await, "{key}");
        }
        assert!(is_gone(HOST, None, Vec::new()).await && !is_gone(NODE_KEYS[1], None, Vec::new()).await);
        for zone in ["topology.kubernetes.io/zone", "topology.ebs.csi.aws.com/zone"] {
            assert_eq!(look(zone, Some("a"), Vec::new(), &[]).await, VolumeNode::Possible);
        }
        // A driver that nobody has heard of: people are asked, once they named its label it is like the others.
        let strange = "disks.example.com/node";
        assert_eq!(look(strange, Some("a"), Vec::new(), &[]).await, VolumeNode::Untold(format!("{strange}=a")));
        assert_eq!(look(strange, Some("a"), Vec::new(), &[strange.into()]).await, VolumeNode::Gone);
        assert_eq!(look(strange, None, Vec::new(), &[]).await, VolumeNode::Possible);
        assert_eq!(look(strange, Some("a"), vec![json!({"metadata": {"name": "a"}})], &[]).await, VolumeNode::Possible);
    }
}
