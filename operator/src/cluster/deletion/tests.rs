//! Reconciles of a cluster with `whenDeleted: Delete`, against the fake API server.

use serde_json::{Value, json};

use super::*;
use crate::kubernetes::fake::Fake;

const API: &str = "/apis/quorate.io/v1alpha1/namespaces/ns/quorate";
const CLAIMS: &str = "/api/v1/namespaces/ns/persistentvolumeclaims";
const STOP: &str = "2018-01-01T00:00:00Z";
const SET: &str = "/apis/apps/v1/namespaces/ns/statefulsets/kv";

/// The objects of a deleted cluster that hibernated at revision 7, whose backup was verified after the deletion.
fn world() -> Value {
    let labels = json!({build::UID_LABEL: "u"});
    let owners = json!([{"apiVersion": "quorate.io/v1alpha1", "kind": "QuorateCluster", "name": "kv", "uid": "u"}]);
    let spec = json!({"clusterRef": {"name": "kv"}, "storeRef": {"name": "s"}, "schedule": "@daily"});
    json!({
        "cluster": {
            "apiVersion": "quorate.io/v1alpha1", "kind": "QuorateCluster",
            "metadata": {"name": "kv", "namespace": "ns", "uid": "u", "finalizers": [FINALIZER], "deletionTimestamp": crate::now()},
            "spec": {"replicas": 0, "tls": {"mode": "Disabled"}, "storage": {"whenDeleted": "Delete"}},
            "status": {"clusterID": "1", "finalRevision": 7, "stopRequestedAt": STOP},
        },
        "set": {"metadata": {"name": "kv", "labels": labels, "ownerReferences": owners}, "spec": {"replicas": 0}},
        "claim": {"metadata": {"name": "data-kv-0", "labels": labels}},
        "schedule": {"metadata": {"name": "n"}, "spec": spec},
        "backup": {"metadata": {"name": "b"}, "spec": spec, "status": {"phase": "Succeeded", "clusterID": "1", "revision": 7, "startedAt": STOP, "verifiedAt": crate::now()}},
    })
}

/// Reconciles [`world`] after `change`. Returns whether the cluster has the finalizer, and whether it owns its claim.
async fn after(change: &Value) -> (bool, bool) {
    let (fake, mut world) = (Fake::default(), world());
    build::merge(&mut world, change);
    let list = |name: &str| json!({"metadata": {}, "items": Vec::from_iter(world.get(name))});
    let (cluster, claim) = (format!("{API}clusters/kv"), format!("{CLAIMS}/data-kv-0"));
    fake.put(&cluster, world["cluster"].clone());
    fake.put(&claim, world["claim"].clone());
    fake.put(SET, world["set"].clone());
    fake.put(CLAIMS, json!({"metadata": {}, "items": [fake.get(&claim)]}));
    fake.put("/api/v1/namespaces/ns/pods", list("pod"));
    fake.put(&format!("{API}backupschedules"), list("schedule"));
    fake.put(&format!("{API}backups"), list("backup"));
    fake.reject("/events", 403);
    super::super::reconcile(&fake.context().await, "kv", "ns").await.unwrap();
    let has = |path: &str, field: &str, text: &str| fake.get(path).unwrap()["metadata"][field].to_string().contains(text);
    (has(&cluster, "finalizers", FINALIZER), has(&claim, "ownerReferences", "QuorateCluster"))
}

#[tokio::test]
async fn volumes_are_deleted_only_if_the_backups_reach_the_last_revision() {
    assert_eq!(after(&json!({})).await, (false, true));
    let owners = &world()["set"]["metadata"]["ownerReferences"];
    let missed = json!({"type": "BackedUp", "status": "False", "reason": "WritesNotBackedUp", "message": "", "lastTransitionTime": crate::now()});
    for mut change in [
        json!({"backup": {"status": {"revision": 6}}}),
        json!({"backup": {"status": {"startedAt": "2017-01-01T00:00:00Z"}}}),
        json!({"backup": {"status": {"verifiedAt": "2019-01-01T00:00:00Z"}}}),
        json!({"backup": null, "claim": {"metadata": {"ownerReferences": owners}}}),
    ] {
        assert_eq!(after(&change).await, (true, false), "{change}");
        change["cluster"] = json!({"metadata": {"deletionTimestamp": "2020-01-01T00:00:00Z"}});
        assert_eq!(after(&change).await, (false, false), "{change}");
    }
    for change in [
        json!({"cluster": {"status": {"conditions": [missed]}}}),
        json!({"schedule": null}),
        json!({"cluster": {"status": {"finalRevision": null}}}),
        json!({"cluster": {"spec": {"storage": {"whenDeleted": "Retain"}}}}),
        json!({"cluster": {"metadata": {"finalizers": [FINALIZER, "orphan"]}}}),
        json!({"set": {"metadata": {"ownerReferences": null}}}),
    ] {
        assert_eq!(after(&change).await, (false, false), "{change}");
    }
}

#[tokio::test]
async fn recorded_revision_counts_only_if_no_member_has_served_since() {
    let journal = |replicas: i32, kind: &str, step: &str, set: Value| {
        let operation =
            json!({"type": kind, "step": "", "stepID": step, "startedAt": crate::now(), "stepAt": crate::now(), "attempt": 1});
        json!({"cluster": {"status": {"replicas": replicas, "operation": operation}}, "set": set})
    };
    let no_set = json!({"metadata": {"labels": null}});
    assert_eq!(after(&journal(1, "Hibernate", "StopMembers", json!({}))).await, (true, false), "the stop is recorded first");
    assert_eq!(after(&journal(0, "Hibernate", "StopMembers", json!({}))).await, (false, true));
    for change in [
        journal(1, "Hibernate", "StopMembers", no_set.clone()),
        journal(1, "Hibernate", "WaitForBackups", json!({})),
        journal(0, "Wake", "StartMembers", no_set),
    ] {
        assert_eq!(after(&change).await, (false, false), "{change}");
    }
}

#[tokio::test]
async fn running_members_wait_until_the_deadline_unless_kubernetes_stops_them() {
    let running = |metadata: Value| json!({"set": {"spec": {"replicas": 1}}, "cluster": {"metadata": metadata}});
    assert_eq!(after(&running(json!({}))).await, (true, false));
    assert_eq!(after(&running(json!({"deletionTimestamp": "2020-01-01T00:00:00Z"}))).await, (false, false));
    assert_eq!(after(&running(json!({"finalizers": [FINALIZER, "foregroundDeletion"]}))).await, (false, false));
}

#[tokio::test]
async fn active_schedule_replaces_the_ownership_of_the_claims_with_the_finalizer() {
    let live = |is_suspended: bool, finalizers: Value| {
        json!({
            "cluster": {"metadata": {"deletionTimestamp": null, "finalizers": finalizers}},
            "schedule": {"spec": {"suspend": is_suspended}},
        })
    };
    assert_eq!(after(&live(false, json!([]))).await, (true, false));
    assert_eq!(after(&live(true, json!([FINALIZER]))).await, (true, false), "the finalizer outlasts the schedule");
    assert_eq!(after(&live(true, json!([]))).await, (false, true));
    let mut paused = live(false, json!([]));
    build::merge(
        &mut paused,
        &json!({"cluster": {"spec": {"paused": true}}, "claim": {"metadata": {"ownerReferences": world()["set"]["metadata"]["ownerReferences"]}}}),
    );
    assert_eq!(after(&paused).await, (true, false));
}
