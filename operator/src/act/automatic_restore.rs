//! Creates the QuorateRestore for a cluster that has lost all its data.

use kube::api::{ListParams, PostParams};
use kube::{Api, Client, ResourceExt};
use quorate_api::store::cluster_directory;
use serde_json::json;

use crate::build;
use crate::crd::{QuorateBackupStore, QuorateRestore};
use crate::error::Error;
use crate::kubernetes::list_readable;
use crate::kubernetes::write::{self, Write};
use crate::spec::ValidatedCluster;
use crate::view::task::automatic_restore_name;

/// Seconds for which a failed restore stays, so that people can read its cause.
const RETRY_AFTER: i64 = 600;

/// Does nothing while any restore of the cluster is unfinished.
pub(super) async fn request(client: &Client, cluster: &ValidatedCluster, cluster_id: &str) -> Result<(), Error> {
    let Some(auto) = cluster.spec.bootstrap.as_ref().and_then(|bootstrap| bootstrap.auto.as_ref()) else { return Ok(()) };
    let (api, name) = (Api::<QuorateRestore>::namespaced(client.clone(), &cluster.namespace), automatic_restore_name(cluster_id));
    let mut restores: Vec<QuorateRestore> =
        list_readable(Api::namespaced(client.clone(), &cluster.namespace), &ListParams::default()).await?;
    restores.retain(|restore| restore.spec.cluster_ref.name == cluster.name);
    let finished_at = |restore: &QuorateRestore| Some(restore.status.as_ref()?.finished_at.as_ref()?.0.as_second());
    if let Some(open) = restores.iter().find(|restore| finished_at(restore).is_none()).map(ResourceExt::name_any) {
        return if open == name { Ok(()) } else { Err(Error::OtherRestore(open)) };
    }
    if let Some(failed) = restores.iter().find(|restore| restore.name_any() == name) {
        let is_due = finished_at(failed) <= Some(crate::now().0.as_second() - RETRY_AFTER);
        return if is_due { Ok(api.discard(failed).await?) } else { Ok(()) };
    }
    let store = Api::<QuorateBackupStore>::namespaced(client.clone(), &cluster.namespace).get(&auto.store_ref.name).await?;
    // The directory of its name may also hold the backups of another cluster.
    let location = cluster_directory(&store.spec, &cluster.namespace, &cluster.name, &cluster.uid);
    let mut metadata = json!({"name": name, "labels": build::labels(cluster), "ownerReferences": [build::owner(cluster, false)]});
    build::inherited::add(&cluster.spec.inherited_metadata, &mut metadata);
    let source = json!({"storeRef": auto.store_ref, "location": location, "acceptDataLoss": auto.accept_data_loss});
    let restore = json!({
        "apiVersion": "quorate.io/v1alpha1", "kind": "QuorateRestore", "metadata": metadata,
        "spec": {"clusterRef": {"name": cluster.name}, "confirm": cluster_id, "source": source, "safetyBackup": {"enabled": false}},
    });
    Ok(write::create(client, &cluster.namespace, &restore, &PostParams::default()).await?)
}
