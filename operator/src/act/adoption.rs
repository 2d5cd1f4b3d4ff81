//! Pods that a deleted cluster of this name has left behind (`kubectl delete --cascade=orphan`), for one that goes on with its volumes: they
//! become this one's, and serve on meanwhile. Other objects are taken over as they are written (`apply::is_adopted`).

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::Pod;
use kube::api::ListParams;
use kube::{Api, Client, ResourceExt};
use serde_json::json;

use crate::build::{self, UID_LABEL};
use crate::kubernetes::apply::{self, is_adopted};
use crate::kubernetes::write::Write;
use crate::spec::ValidatedCluster;

/// Takes the pods over. Their StatefulSet goes, since what it makes volume claims from cannot be changed; the next one of its name has them.
///
/// # Errors
/// When the API server fails; the next reconcile goes on.
pub async fn adopt_pods(client: &Client, cluster: &ValidatedCluster) -> kube::Result<()> {
    let sets: Api<StatefulSet> = Api::namespaced(client.clone(), &cluster.namespace);
    let Some(set) = sets.get_opt(&cluster.name).await?.filter(|set| is_adopted(cluster, &set.metadata)) else { return Ok(()) };
    let pods: Api<Pod> = Api::namespaced(client.clone(), &cluster.namespace);
    let left = pods.list(&ListParams::default().labels(&build::selector_text(cluster))).await?;
    for pod in left.items.iter().filter(|pod| pod.labels().get(UID_LABEL) == set.labels().get(UID_LABEL)) {
        let patch = json!({"metadata": {"uid": pod.uid(), "labels": {UID_LABEL: cluster.uid}}});
        pods.merge(&pod.name_any(), &patch).await?;
    }
    apply::release_pods(client, cluster, &set).await
}
