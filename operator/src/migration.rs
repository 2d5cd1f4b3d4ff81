//! Stores the values of renamed fields under their new names.

use kube::Api;
use kube::api::{Patch, PatchParams};
use serde_json::json;

use crate::crd::renamed::Renamed;
use crate::kubernetes::write::{Object, Write};
use crate::kubernetes::{is_denial, message};

const MANAGER: &str = "quorate-migration";

/// Returns `object` after its migration. A denied write is tried again at the next reconcile, and the old field applies until then.
pub async fn apply<K: Renamed + Object>(api: &Api<K>, object: K) -> kube::Result<K> {
    let Some(patch) = object.migration() else { return Ok(object) };
    let params = PatchParams { field_manager: Some(MANAGER.into()), ..PatchParams::default() };
    let moved = match api.send_patch(&object.name_any(), &params, &Patch::Merge(patch)).await {
        Err(error) if is_denial(&error) => {
            tracing::warn!(object = object.name_any(), error = message(&error), "cannot move a renamed field of the spec");
            return Ok(object);
        }
        result => result?,
    };
    // The values are the user's. With another owner, a server-side apply that changes them would conflict.
    let mut owners: Vec<_> =
        moved.managed_fields().iter().filter(|owner| owner.manager.as_deref() != Some(MANAGER)).cloned().collect();
    // The API server ignores an empty list, and takes one empty entry for it.
    owners.extend(owners.is_empty().then(Default::default));
    api.merge(&moved.name_any(), &json!({"metadata": {"resourceVersion": moved.resource_version(), "managedFields": owners}})).await
}
