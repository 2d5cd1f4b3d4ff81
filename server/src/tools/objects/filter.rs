//! Decides which objects of a namespace or prefix `restore-object` leaves out, and the order of the others.

use serde_json::Value;

/// Kinds whose content an owner cannot recreate.
const DATA_KINDS: &[&str] = &["ConfigMap", "PersistentVolume", "PersistentVolumeClaim", "Secret", "VolumeSnapshot"];
/// Kinds that other objects depend on, in the order in which they must be created.
const FIRST_KINDS: &[&str] = &["Namespace", "CustomResourceDefinition", "PriorityClass", "ServiceAccount", "PersistentVolume"];
const SLICE_CONTROLLERS: &[&str] = &["endpointslice-controller.k8s.io", "endpointslicemirroring-controller.k8s.io"];

/// Returns why `object` is left out, if it is. `has_selector` says whether the Service of the same name
/// has a selector.
pub(super) fn reason_to_skip(object: &Value, has_selector: impl FnOnce() -> bool) -> Option<String> {
    let (metadata, kind) = (&object["metadata"], object["kind"].as_str().unwrap_or_default());
    let manager = metadata["labels"]["endpointslice.kubernetes.io/managed-by"].as_str().unwrap_or_default();
    match (object["apiVersion"].as_str().unwrap_or_default(), kind) {
        ("v1" | "events.k8s.io/v1", "Event") => return Some("it records a past event".into()),
        ("coordination.k8s.io/v1", "Lease") => return Some("its holder recreates it".into()),
        ("v1", "Endpoints") => return has_selector().then(|| "its Service's selector recreates it".into()),
        (_, "EndpointSlice") if SLICE_CONTROLLERS.contains(&manager) => return Some(format!("{manager} recreates it")),
        _ if DATA_KINDS.contains(&kind) => return None,
        _ => {}
    }
    let owner = metadata["ownerReferences"].as_array()?.iter().find(|owner| owner["controller"] == true)?;
    Some(format!("it is controlled by {} {}", owner["kind"].as_str()?, owner["name"].as_str()?))
}

/// Returns the key by which objects are sorted for creation.
pub(super) fn creation_order(object: &Value) -> usize {
    FIRST_KINDS.iter().position(|kind| object["kind"] == *kind).unwrap_or(FIRST_KINDS.len())
}
