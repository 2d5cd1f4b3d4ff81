//! Prepares a stored object to be created again.

use serde_json::Value;

/// Metadata that belongs to the stored object. Under an owner that no longer exists, the garbage
/// collector would delete the new object.
const METADATA: &[&str] = &[
    "uid",
    "resourceVersion",
    "generation",
    "creationTimestamp",
    "managedFields",
    "selfLink",
    "deletionTimestamp",
    "deletionGracePeriodSeconds",
    "ownerReferences",
];
/// The finalizers by which the API server records the propagation policy of a deletion.
const DELETION_FINALIZERS: &[&str] = &["foregroundDeletion", "orphan"];
const JOB_LABELS: &[&str] = &["controller-uid", "batch.kubernetes.io/controller-uid"];

/// Removes the status, and the generated fields that the API server rejects or that refer to old UIDs.
pub fn make_anew(object: &mut Value) {
    if has_allocated_address(object) {
        remove(object, "/spec", &["clusterIP", "clusterIPs"]);
    }
    if let Some(finalizers) = object.pointer_mut("/metadata/finalizers").and_then(Value::as_array_mut) {
        finalizers.retain(|name| !DELETION_FINALIZERS.iter().any(|added| name == added));
    }
    remove(object, "", &["status"]);
    remove(object, "/metadata", METADATA);
    let text = |field: &str| object[field].as_str().unwrap_or_default().to_owned();
    match (text("apiVersion").as_str(), text("kind").as_str()) {
        ("batch/v1", "Job") if object["spec"]["manualSelector"] != true => {
            remove(object, "/spec", &["selector"]);
            remove(object, "/metadata/labels", JOB_LABELS);
            remove(object, "/spec/template/metadata/labels", JOB_LABELS);
        }
        ("v1", "Pod") => remove(object, "/spec", &["ephemeralContainers"]),
        // The volume stays reserved for a claim of the same name.
        ("v1", "PersistentVolume") => {
            remove(object, "/spec/claimRef", &["uid", "resourceVersion"]);
            remove(object, "/metadata/annotations", &["pv.kubernetes.io/bound-by-controller"]);
        }
        ("v1", "PersistentVolumeClaim") => {
            remove(object, "/metadata/annotations", &["pv.kubernetes.io/bind-completed", "pv.kubernetes.io/bound-by-controller"]);
        }
        // The token is bound to the old UID of its account. The token controller issues a new one.
        ("v1", "Secret") if object["type"] == "kubernetes.io/service-account-token" => {
            remove(object, "/metadata/annotations", &["kubernetes.io/service-account.uid"]);
            remove(object, "/data", &["token"]);
        }
        _ => {}
    }
}

/// Returns true for a Service whose address no client chose. Another Service may have that address by now.
fn has_allocated_address(object: &Value) -> bool {
    let sets_address =
        |manager: &Value| ["f:clusterIP", "f:clusterIPs"].iter().any(|field| manager["fieldsV1"]["f:spec"][field].is_object());
    object["apiVersion"] == "v1"
        && object["kind"] == "Service"
        && object["spec"]["clusterIP"] != "None"
        && object["metadata"]["managedFields"].as_array().is_some_and(|managers| !managers.iter().any(sets_address))
}

fn remove(object: &mut Value, pointer: &str, names: &[&str]) {
    if let Some(fields) = object.pointer_mut(pointer).and_then(Value::as_object_mut) {
        fields.retain(|name, _| !names.contains(&name.as_str()));
    }
}
