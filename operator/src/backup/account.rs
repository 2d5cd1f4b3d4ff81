//! Chooses the ServiceAccount of the pods that take and verify backups.

use k8s_openapi::api::core::v1::ServiceAccount;
use kube::{Api, Client};

use crate::crd::QuorateCluster;
use crate::kubernetes::has_finalizer;
use crate::spec::ValidatedCluster;

/// Returns `cluster` with the account `default` if its generated one is missing or about to be deleted.
/// Kubernetes rejects a pod without its account, and the generated one has no permissions to lose.
pub(super) async fn with_usable(
    client: &Client,
    object: &QuorateCluster,
    mut cluster: ValidatedCluster,
) -> kube::Result<ValidatedCluster> {
    let accounts: Api<ServiceAccount> = Api::namespaced(client.clone(), &cluster.namespace);
    if cluster.spec.pod.service_account_name.is_none()
        && (has_finalizer(object, "foregroundDeletion") || accounts.get_opt(&cluster.name).await?.is_none())
    {
        cluster.spec.pod.service_account_name = Some("default".into());
    }
    Ok(cluster)
}
