use serde_json::{Value, json};

use super::*;
use crate::crd::QuorateUser;
use crate::kubernetes::fake::Fake;

const PATH: &str = "/apis/quorate.io/v1alpha1/namespaces/ns/quorateusers/app";
const CLUSTER: &str = "/apis/quorate.io/v1alpha1/namespaces/ns/quorateclusters/kv";

fn cluster(spec: &Value, status: &Value) -> Value {
    json!({"apiVersion": "quorate.io/v1alpha1", "kind": "QuorateCluster", "metadata": {"name": "kv", "namespace": "ns", "uid": "c"},
        "spec": spec, "status": status})
}

fn reason(fake: &Fake) -> String {
    fake.get(PATH).unwrap()["status"]["conditions"][0]["reason"].as_str().unwrap().into()
}

/// A user of a cluster that is not there waits, and can be deleted. One whose store may still have it stays until that has let go.
#[tokio::test]
async fn deleted_users_leave_nothing_behind() {
    let fake = Fake::default();
    let context = fake.context().await;
    let user = json!({"apiVersion": "quorate.io/v1alpha1", "kind": "QuorateUser", "metadata": {"name": "app", "namespace": "ns", "uid": "u"},
        "spec": {"clusterRef": {"name": "kv"}}});
    fake.put(PATH.trim_end_matches("/app"), json!({"kind": "List", "apiVersion": "v1", "metadata": {}, "items": [user]}));
    fake.put(PATH, user);
    assert_eq!(reconcile::<QuorateUser>(&context, "app", "ns").await.unwrap(), PACE);
    assert_eq!(reason(&fake), "NoCluster");
    assert_eq!(fake.get(PATH).unwrap()["metadata"]["finalizers"], json!([FINALIZER]));
    let mut going = fake.get(PATH).unwrap();
    going["metadata"]["deletionTimestamp"] = json!("2026-01-01T00:00:00Z");
    fake.put(PATH, going);
    fake.put(CLUSTER, cluster(&json!({"replicas": 0}), &json!({"clusterID": "1"})));
    reconcile::<QuorateUser>(&context, "app", "ns").await.unwrap();
    assert_eq!(reason(&fake), "Hibernated");
    assert_eq!(fake.get(PATH).unwrap()["metadata"]["finalizers"], json!([FINALIZER]));
    let mut gone = cluster(&json!({}), &json!({"clusterID": "1"}));
    gone["metadata"]["deletionTimestamp"] = json!("2026-01-01T00:00:00Z");
    fake.put(CLUSTER, gone);
    reconcile::<QuorateUser>(&context, "app", "ns").await.unwrap();
    assert_eq!(fake.get(PATH).unwrap()["metadata"]["finalizers"], json!([]));
}

/// A store is written to only while it is its cluster's own, awake, and nobody else works on it.
#[test]
fn when_a_store_is_open() {
    let why = |spec: Value, status: Value| {
        let cluster: QuorateCluster = serde_json::from_value(cluster(&spec, &status)).unwrap();
        store_id(&cluster).map(|id| assert_eq!(id, "1")).err().map(|finding| finding.reason)
    };
    let id = || json!({"clusterID": "1"});
    assert_eq!(why(json!({}), json!({})), Some(Reason::Forming));
    assert_eq!(why(json!({}), id()), None);
    assert_eq!(why(json!({"paused": true}), id()), Some(Reason::SpecPaused));
    assert_eq!(why(json!({"replicas": 0}), id()), Some(Reason::Hibernated));
    assert_eq!(why(json!({}), json!({"clusterID": "1", "import": {"phase": "Following"}})), Some(Reason::Importing));
}
