//! Keeps a backup, restore or task from running again when a tool such as Velero recreates it.
//!
//! Such a tool keeps an object's name and annotations, but drops its UID and usually its status.

use crate::kubernetes::write::{Object, Write};
use kube::{Api, Resource, ResourceExt};
use serde_json::json;

/// Holds `NAME/UID` of the object that the operator accepted. A renamed copy is a new request.
const ORIGINAL: &str = "quorate.io/original";
/// Velero labels what it recreates. This identifies copies of objects from before [`ORIGINAL`].
const VELERO_RESTORE: &str = "velero.io/restore-name";

/// The status message of a copy.
pub const NOT_RUN: &str = "this object is a copy of an earlier one, so it was not run: to run it, create it with another name";

/// Returns true if `object` was recreated from a saved copy.
pub fn is_copy(object: &impl Resource) -> bool {
    match object.annotations().get(ORIGINAL).and_then(|original| original.split_once('/')) {
        Some((name, uid)) => name == object.name_any() && Some(uid) != object.meta().uid.as_deref(),
        None => object.labels().contains_key(VELERO_RESTORE),
    }
}

/// Marks `object` before the operator acts on it, and returns the updated object.
pub async fn mark<K: Object>(api: &Api<K>, object: K) -> kube::Result<K> {
    let uid = if is_copy(&object) { "copy".into() } else { object.uid().unwrap_or_default() };
    annotate(api, &object, ORIGINAL, &format!("{}/{uid}", object.name_any())).await
}

/// Sets an annotation and returns the updated object. Only logs a denial, such as by an admission
/// policy, because that must not block a backup.
pub async fn annotate<K>(api: &Api<K>, object: &K, key: &str, value: &str) -> kube::Result<K>
where
    K: Object,
{
    if object.annotations().get(key).is_some_and(|known| known == value) {
        return Ok(object.clone());
    }
    let patch = json!({"metadata": {"uid": object.uid(), "annotations": {key: value}}});
    match api.merge(&object.name_any(), &patch).await {
        Err(error) if crate::kubernetes::is_denial(&error) => {
            tracing::warn!(%error, "cannot annotate the object, so a recreated copy would run again");
            Ok(object.clone())
        }
        result => result,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::crd::QuorateBackup;

    #[test]
    fn copy_has_the_same_name_and_another_uid() {
        let check = |original: Option<&str>, is_from_velero: bool| {
            let mut backup = QuorateBackup::new("a", Default::default());
            backup.metadata.uid = Some("2".into());
            backup.annotations_mut().extend(original.map(|original| (ORIGINAL.into(), original.into())));
            backup.labels_mut().extend(is_from_velero.then(|| (VELERO_RESTORE.into(), "r".into())));
            is_copy(&backup)
        };
        assert!(check(Some("a/1"), false) && check(None, true));
        assert!(!check(None, false) && !check(Some("a/2"), true) && !check(Some("b/copy"), true));
    }
}
