//! VolumeSnapshots, as a storage provider (CSI) keeps them: what one says of itself, and how a volume begins with one.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::api::{ApiResource, DynamicObject, GroupVersionKind};
use kube::{Api, Client, ResourceExt};
use serde_json::{Value, json};

/// The API group.
const GROUP: &str = "snapshot.storage.k8s.io";
/// The annotation with the revision that the volume had reached at least.
pub const REVISION: &str = "quorate.io/revision";
/// The annotation with the driver of the volume. Only that driver can restore the snapshot.
pub const DRIVER: &str = "quorate.io/storage-provisioner";

/// The VolumeSnapshots of a namespace. Where their definition is not installed there are none, and none can be made.
pub fn api(client: &Client, namespace: &str) -> Api<DynamicObject> {
    Api::namespaced_with(client.clone(), namespace, &resource())
}

/// Their kind.
pub fn resource() -> ApiResource {
    ApiResource::from_gvk(&GroupVersionKind::gvk(GROUP, "v1", "VolumeSnapshot"))
}

/// How one is.
#[derive(Clone, Debug, PartialEq)]
pub enum SnapshotState {
    /// Volumes can be made from it.
    Ready(ReadySnapshot),
    /// The provider is at it; what it said of its last try, if that failed.
    Pending(Option<String>),
}

/// What a complete one says.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ReadySnapshot {
    /// The least that a volume made from it must have, as a quantity.
    pub size: Option<String>,
    /// When it was taken.
    pub taken_at: Option<Time>,
    /// The revision that the volume had reached at least.
    pub revision: Option<i64>,
    /// The driver of the volume, if it was recorded.
    pub driver: Option<String>,
}

/// How the one of this name is; none when there is none.
///
/// # Errors
/// When the API server does not answer.
pub async fn find(client: &Client, namespace: &str, name: &str) -> kube::Result<Option<SnapshotState>> {
    Ok(api(client, namespace).get_opt(name).await?.as_ref().map(state))
}

/// Reads one's status.
pub fn state(snapshot: &DynamicObject) -> SnapshotState {
    let status = &snapshot.data["status"];
    if status["readyToUse"] != json!(true) {
        return SnapshotState::Pending(status["error"]["message"].as_str().map(str::to_string));
    }
    SnapshotState::Ready(ReadySnapshot {
        size: status["restoreSize"].as_str().map(str::to_string),
        taken_at: serde_json::from_value(status["creationTime"].clone()).ok(),
        revision: snapshot.annotations().get(REVISION).and_then(|revision| revision.parse().ok()),
        driver: snapshot.annotations().get(DRIVER).cloned(),
    })
}

/// Makes a claim begin with what a snapshot holds, as large as that wants it.
pub fn begin_with(claim: &mut Value, name: &str, snapshot: &ReadySnapshot) {
    claim["dataSource"] = json!({"apiGroup": GROUP, "kind": "VolumeSnapshot", "name": name});
    let storage = &mut claim["resources"]["requests"]["storage"];
    let size = |text: Option<&str>| text.and_then(crate::quantity);
    if size(snapshot.size.as_deref()) > size(storage.as_str()) {
        *storage = json!(snapshot.size);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn snapshot(status: Value) -> DynamicObject {
        let metadata = json!({"name": "s", "annotations": {REVISION: "17"}});
        serde_json::from_value(
            json!({"apiVersion": "snapshot.storage.k8s.io/v1", "kind": "VolumeSnapshot", "metadata": metadata, "status": status}),
        )
        .unwrap()
    }

    /// One counts once the provider says that volumes can be made from it.
    #[test]
    fn states() {
        assert_eq!(state(&snapshot(Value::Null)), SnapshotState::Pending(None));
        let failing = json!({"readyToUse": false, "error": {"message": "quota", "time": "2026-12-22T10:00:00Z"}});
        assert_eq!(state(&snapshot(failing)), SnapshotState::Pending(Some("quota".into())));
        let ready = state(&snapshot(json!({"readyToUse": true, "restoreSize": "8Gi", "creationTime": "2026-12-22T10:00:00Z"})));
        let SnapshotState::Ready(ready) = ready else { panic!("{ready:?}") };
        assert_eq!((ready.size.as_deref(), ready.revision, ready.taken_at.is_some()), (Some("8Gi"), Some(17), true));
    }

    /// A claim is never smaller than the snapshot wants it, nor than was asked for.
    #[test]
    fn sizes() {
        let claimed = |wanted: &str, least: Option<&str>| {
            let mut claim = json!({"resources": {"requests": {"storage": wanted}}});
            begin_with(&mut claim, "s", &ReadySnapshot { size: least.map(str::to_string), ..ReadySnapshot::default() });
            assert_eq!(claim["dataSource"]["name"], "s");
            claim["resources"]["requests"]["storage"].as_str().unwrap().to_string()
        };
        assert_eq!(
            (claimed("8Gi", Some("10Gi")), claimed("8Gi", Some("8589934592")), claimed("8Gi", None)),
            ("10Gi".into(), "8Gi".into(), "8Gi".into())
        );
    }
}
