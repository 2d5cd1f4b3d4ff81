//! Stores the values of renamed fields under their new names.

use kube::Api;
use kube::api::{Patch, PatchParams};
use serde_json::json;

use crate::crd::renamed::Renamed;
use crate::kubernetes::write::{Object, Write};
use crate::kubernetes::{is_denial, message};

const MANAGER: &str = "quorate-migration";

/// Returns `object` after its migration. A denied write is tried again at the next reconcile, and the old field applies until then.
pub async fn apply<K: Renamed + Object>(api: &Api<K>, mut object: K) -> kube::Result<K> {
    match migrate(api, &mut object).await {
        Err(error) if is_denial(&error) => {
            tracing::warn!(object = object.name_any(), error = message(&error), "cannot complete the migration of a renamed field");
        }
        result => result?,
    }
    Ok(object)
}

async fn migrate<K: Renamed + Object>(api: &Api<K>, object: &mut K) -> kube::Result<()> {
    let name = object.name_any();
    if let Some(patch) = object.migration() {
        let params = PatchParams { field_manager: Some(MANAGER.into()), ..PatchParams::default() };
        *object = api.send_patch(&name, &params, &Patch::Merge(patch)).await?;
    }
    // The values are the user's. With another owner, a server-side apply that changes them would conflict.
    let mut owners = object.managed_fields().to_vec();
    if owners.extract_if(.., |owner| owner.manager.as_deref() == Some(MANAGER)).count() > 0 {
        // The API server ignores an empty list, and takes one empty entry for it.
        owners.extend(owners.is_empty().then(Default::default));
        let patch = json!({"metadata": {"resourceVersion": object.resource_version(), "managedFields": owners}});
        *object = api.merge(&name, &patch).await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::crd::QuorateCluster;
    use crate::kubernetes::fake::Fake;

    #[tokio::test]
    async fn denied_migration_keeps_the_old_field_and_is_repeated() {
        let (fake, mut cluster) = (Fake::default(), crate::spec::tests::sample());
        cluster.spec = serde_json::from_value(json!({"maintenance": {"fullStore": {"action": "Heal"}}})).unwrap();
        let api = Api::<QuorateCluster>::namespaced(fake.client().await, "ns");
        fake.put(&format!("{}/kv", api.resource_url()), json!(cluster));
        fake.reject("quorateclusters", 403);
        let cluster = apply(&api, cluster).await.unwrap();
        assert!(cluster.spec.maintenance.full_store.is_some());
        fake.accept_all();
        let maintenance = apply(&api, cluster).await.unwrap().spec.maintenance;
        assert!(maintenance.full_store.is_none() && maintenance.revisions_kept_when_full().is_some());
    }
}
