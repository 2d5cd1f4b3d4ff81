use serde_json::{Value, json};

use super::pods::is_server_ready;
use super::*;
use crate::build::{self, STAMP_LABEL};
use crate::crd::status::VolumeStatus;
use crate::kubernetes::fake::Fake;
use crate::spec::tests::sample;
use crate::spec::validate;

fn pod(slot: Ordinal, uid: &str, image: &str, ready: bool) -> Value {
    json!({
        "metadata": {"name": format!("kv-{slot}"), "namespace": "ns", "labels": {UID_LABEL: uid}},
        "spec": {"containers": [{"name": "quorate", "image": image}]},
        "status": {"podIP": format!("10.0.0.{slot}"), "conditions": [{"type": "Ready", "status": if ready { "True" } else { "False" }}],
            "containerStatuses": [{"name": "quorate", "image": image, "imageID": "", "ready": ready, "restartCount": 0,
                "state": {"running": {"startedAt": "2026-01-01T00:00:00Z"}}}]},
    })
}

async fn read(pods: Vec<Value>, set: Option<Value>) -> ObservedObjects {
    read_beside(pods, set, Vec::new()).await
}

async fn read_beside(pods: Vec<Value>, set: Option<Value>, nodes: Vec<Value>) -> ObservedObjects {
    let (fake, cluster) = (Fake::default(), validate(&sample(), Some("q:1")).unwrap());
    let client = fake.client().await;
    let list = |kind: &str, items: Vec<Value>| json!({"apiVersion": "v1", "kind": kind, "metadata": {}, "items": items});
    fake.put("/api/v1/nodes", list("NodeList", nodes));
    fake.put("/api/v1/namespaces/ns/pods", list("PodList", pods));
    fake.put("/api/v1/namespaces/ns/persistentvolumeclaims", list("PersistentVolumeClaimList", Vec::new()));
    if let Some(set) = set {
        fake.put("/apis/apps/v1/namespaces/ns/statefulsets/kv", set);
    }
    ObservedObjects::read(&client, &cluster, &[]).await.unwrap()
}

/// Pods and the StatefulSet of a cluster of the same name, deleted a moment ago, are not this one's: their store's id would be taken
/// for its own, and it could never form.
#[tokio::test]
async fn a_former_cluster_is_not_seen() {
    let set = |uid: &str| json!({"metadata": {"name": "kv", "namespace": "ns", "labels": {UID_LABEL: uid}}});
    let cluster = validate(&sample(), Some("q:1")).unwrap();
    let seen = read(vec![pod(0, "before", "q:1", true), pod(1, &cluster.uid, "q:1", true)], Some(set("before"))).await;
    assert_eq!(seen.targets(&cluster).iter().map(|target| target.slot).collect::<Vec<_>>(), [1]);
    assert!(seen.set.is_none());
    assert!(read(Vec::new(), Some(set(&cluster.uid))).await.set.is_some());
}

/// A node is off when nothing is heard of it, which is not the same as one that says it is not ready. A pod that somebody deletes
/// there gets its time from then on.
#[tokio::test]
async fn a_node_that_is_not_heard_of() {
    let cluster = validate(&sample(), Some("q:1")).unwrap();
    let off_since = async |ends: Option<&str>, ready: &str| {
        let mut pod = pod(0, &cluster.uid, "q:1", false);
        pod["spec"]["nodeName"] = json!("a");
        if let Some(at) = ends {
            pod["metadata"]["deletionTimestamp"] = json!(at);
        }
        let condition = json!({"type": "Ready", "status": ready, "lastTransitionTime": "1970-01-01T00:01:40Z"});
        let node = json!({"metadata": {"name": "a"}, "status": {"conditions": [{"type": "DiskPressure", "status": "Unknown"}, condition]}});
        read_beside(vec![pod], None, vec![node]).await.nodes_off.get(&0).copied()
    };
    assert_eq!((off_since(None, "Unknown").await, off_since(None, "False").await), (Some(100), None));
    assert_eq!(off_since(Some("1970-01-01T00:00:30Z"), "Unknown").await, Some(100));
    assert_eq!(off_since(Some("1970-01-01T01:00:00Z"), "Unknown").await, Some(3600));
}

/// A volume that a member wrote on is there whatever became of its labels; another one in its place is another one.
#[tokio::test]
async fn a_volume_without_its_labels_is_not_lost() {
    let (fake, cluster) = (Fake::default(), validate(&sample(), Some("q:1")).unwrap());
    let client = fake.client().await;
    let list = |kind: &str| json!({"apiVersion": "v1", "kind": kind, "metadata": {}, "items": []});
    fake.put("/api/v1/namespaces/ns/pods", list("PodList"));
    fake.put("/api/v1/namespaces/ns/persistentvolumeclaims", list("PersistentVolumeClaimList"));
    for slot in [1, 2] {
        let claim = json!({"metadata": {"name": format!("data-kv-{slot}"), "namespace": "ns", "uid": format!("c{slot}")}});
        fake.put(&format!("/api/v1/namespaces/ns/persistentvolumeclaims/data-kv-{slot}"), claim);
    }
    let known = |slot: i32, uid: &str| VolumeStatus { slot, uid: uid.into(), member: "1".into(), volume: None };
    let seen = ObservedObjects::read(&client, &cluster, &[known(0, "c0"), known(1, "c1"), known(2, "before")]).await.unwrap();
    assert_eq!(seen.claims.keys().copied().collect::<Vec<_>>(), [1]);
}

/// The volumes of a deleted namesake are another's until it is on record that this cluster goes on with them; then all its members
/// are wanted back.
#[test]
fn volumes_of_a_deleted_namesake() {
    let claim = |slot: Ordinal, uid: &str| {
        let text = json!({"metadata": {"name": format!("data-kv-{slot}"), "uid": format!("c{slot}"), "labels": {UID_LABEL: uid}}});
        (slot, serde_json::from_value::<PersistentVolumeClaim>(text).unwrap())
    };
    let objects = |claims: &[(Ordinal, &str)]| ObservedObjects {
        set: None,
        pods: BTreeMap::new(),
        claims: claims.iter().map(|(slot, uid)| claim(*slot, uid)).collect(),
        ticket: None,
        is_ticket_current: true,
        nodes_lost: Vec::new(),
        node_untold: None,
        nodes_off: BTreeMap::new(),
        retained: Vec::new(),
        relabeled: Vec::new(),
        abandoned: BTreeMap::new(),
        schedules: Vec::new(),
        backups: Vec::new(),
    };
    let mut wished = sample();
    wished.spec.bootstrap = Some(serde_json::from_value(json!({"fromVolumes": true})).unwrap());
    let cluster = validate(&wished, Some("q:1")).unwrap();
    let kept = objects(&[(0, "before"), (1, "before"), (2, "before"), (3, "before"), (4, "before")]);
    assert_eq!(kept.origin(&cluster).as_deref(), Ok("before"));
    assert!(objects(&[]).origin(&cluster).unwrap_err().contains("data-kv-0"));
    assert!(objects(&[(0, &cluster.uid)]).origin(&cluster).is_err(), "its own");
    assert!(objects(&[(0, "before"), (1, "long before")]).origin(&cluster).unwrap_err().contains("different"));
    let missing = objects(&[(0, "before"), (3, "before")]).origin(&cluster).unwrap_err();
    assert!(missing.contains("data-kv-1, data-kv-2 are missing"), "{missing}");
    // Taken up before: the labels are the next cluster's, the disks are as they were.
    let mut again = objects(&[(0, "middle"), (1, "middle"), (2, "middle")]);
    for claim in again.claims.values_mut() {
        claim.labels_mut().insert(STAMP_LABEL.into(), "before".into());
    }
    assert_eq!(again.origin(&cluster).as_deref(), Ok("before"));
    let owner = json!({"apiVersion": "quorate.io/v1alpha1", "kind": "QuorateCluster", "name": "kv", "uid": "middle"});
    again.claims.get_mut(&1).unwrap().owner_references_mut().push(serde_json::from_value(owner).unwrap());
    assert!(again.origin(&cluster).unwrap_err().contains("data-kv-1 will be deleted"));
    // Its own ticket says it when the status is lost.
    let mut wiped = objects(&[(0, &cluster.uid)]);
    wiped.ticket = Some(build::BootstrapConfig { cluster: "before".into(), ..build::ticket(&cluster, false, 0..1) });
    assert_eq!(wiped.origin(&cluster).as_deref(), Ok("before"));

    let look = |cluster: &ValidatedCluster, status: &ClusterStatus| {
        let (survey, asked) = (ClusterProbe::default(), PendingRequests::default());
        observed(&ObserveInput {
            cluster,
            objects: &kept,
            survey: &survey,
            status,
            asked: &asked,
            outside: None,
            template: "",
            now: 0,
        })
    };
    assert!(look(&cluster, &ClusterStatus::default()).slots.values().all(|place| !place.volume.as_ref().unwrap().ours));
    let status = ClusterStatus { origin: Some("before".into()), ..ClusterStatus::default() };
    wished.status = Some(status.clone());
    let cluster = validate(&wished, Some("q:1")).unwrap();
    let seen = look(&cluster, &status);
    assert!(seen.slots.values().all(|place| place.volume.as_ref().unwrap().ours));
    assert_eq!((seen.founders, build::ticket(&cluster, false, 0..5).cluster.as_str()), (5, "before"));
}

/// A cluster that sleeps has no pods to tell its version; the status remembers it.
#[test]
fn sleep_hides_no_version() {
    let nothing = ObservedObjects {
        set: None,
        pods: BTreeMap::new(),
        claims: BTreeMap::new(),
        ticket: None,
        is_ticket_current: true,
        nodes_lost: Vec::new(),
        node_untold: None,
        nodes_off: BTreeMap::new(),
        retained: Vec::new(),
        relabeled: Vec::new(),
        abandoned: BTreeMap::new(),
        schedules: Vec::new(),
        backups: Vec::new(),
    };
    let mut status = ClusterStatus { version: Some("0.1.0".into()), ..ClusterStatus::default() };
    assert!(nothing.versions(&status).is_empty(), "what was never formed has none");
    status.cluster_id = Some("1".into());
    let step = |to: &str| crate::spec::step(nothing.versions(&status).iter().map(String::as_str), to);
    assert!(step("q:0.2.0").is_ok() && step("q:0.3.0").is_err());
}

/// An image is strange while others have another one and none that works has it.
#[tokio::test]
async fn strange_images() {
    let strange = async |images: [(&str, bool); 3]| {
        let pods = images.iter().zip(0..).map(|((image, ready), slot)| pod(slot, &sample().metadata.uid.unwrap(), image, *ready));
        let seen = read(pods.collect(), None).await;
        (0..3).filter(|slot| seen.is_strange(*slot)).collect::<Vec<_>>()
    };
    assert_eq!(strange([("a", true), ("a", true), ("a", false)]).await, [0; 0]);
    assert_eq!(strange([("a", true), ("a", true), ("b", false)]).await, [2]);
    assert_eq!(strange([("a", true), ("b", true), ("b", false)]).await, [0; 0]);
    assert_eq!(strange([("a", true), ("b", false), ("b", false)]).await, [1, 2]);
    assert_eq!(strange([("a", false), ("a", false), ("a", false)]).await, [0; 0]);
}

#[test]
fn member_without_space_needs_an_empty_volume_only_if_it_has_data() {
    let cluster = validate(&sample(), Some("q:1")).unwrap();
    let observe = |db_size, error: &str| {
        let status = StatusResponse {
            header: Some(Default::default()),
            leader: 7,
            db_size,
            errors: vec![error.into()],
            ..Default::default()
        };
        let survey = ClusterProbe { answers: [(0, status)].into(), ..Default::default() };
        let member = members_view(&cluster, &[Default::default()], &survey).remove(0);
        (member.healthy, member.needs_empty_volume, member.needs_larger_volume)
    };
    assert_eq!(observe(5000, "SnapshotDoesNotFit: text"), (false, true, false));
    assert_eq!(observe(1, "SnapshotDoesNotFit: text"), (false, false, true));
    // This member can still store entries, so a repair or a rollout must count it towards the quorum.
    assert_eq!(observe(5000, "NotServing: its database is corrupt"), (true, false, false));
    assert_eq!(observe(5000, "memberID:7 alarm:NOSPACE"), (true, false, false));
}

#[test]
fn server_is_ready_in_an_unready_pod_only_if_a_sidecar_explains_it() {
    let is_ready_beside = |sidecar_is_ready: bool| {
        let mut pod = pod(0, "u", "q:1", true);
        pod["status"]["conditions"][0]["status"] = json!("False");
        let sidecar = json!({"name": "proxy", "image": "p", "imageID": "", "ready": sidecar_is_ready, "restartCount": 0});
        pod["status"]["containerStatuses"].as_array_mut().unwrap().insert(0, sidecar);
        is_server_ready(&serde_json::from_value(pod).unwrap())
    };
    assert!(is_ready_beside(false));
    assert!(!is_ready_beside(true), "the node has stopped reporting");
}
