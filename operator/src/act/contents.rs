//! Observes and changes the store's contents: an import, authentication and revoked users.
//! `plan/data.rs` decides which change is due.

use kube::Client;

use super::{authentication, import};
use crate::context::ReconcileContext;
use crate::crd::ClusterStatus;
use crate::crd::import::is_open;
use crate::error::{self, Error};
use crate::member_client::{ClusterProbe, Identity, Members};
use crate::names::DataStep;
use crate::spec::ValidatedCluster;
use crate::view::DataState;

/// Returns why the previous change failed. The rejection of an import's agent goes to `status.import` instead.
pub(crate) fn take_failure(context: &ReconcileContext, cluster: &ValidatedCluster, status: &mut ClusterStatus) -> Option<Error> {
    let failure = context.data_failures.lock().expect("the lock is never poisoned").remove(&cluster.uid)?;
    let is_rejection = error::reason_of(&failure).1;
    let Some(import) = status.import.as_mut().filter(|import| is_rejection && is_open(Some(import))) else { return Some(failure) };
    import.error = Some(failure.to_string());
    None
}

/// Reads the authentication state and the revoked names of a cluster that serves.
/// Revocations are checked once for each new set of data, because a restore may bring deleted users back.
pub(crate) async fn observe_access(
    client: &Client,
    cluster: &ValidatedCluster,
    (members, survey, identity): (&Members, &ClusterProbe, Option<&Identity>),
    (status, data): (&mut ClusterStatus, &mut DataState),
) -> Vec<Error> {
    let can_read = survey.members.is_some() && !cluster.awaits_import && !cluster.spec.paused;
    let Some(store) = members.leader(survey).ok().filter(|_| can_read) else { return Vec::new() };
    let mut errors = Vec::new();
    match authentication::observe(cluster, &store, survey, identity, status.served_without_auth == Some(true)).await {
        Ok(auth) => data.auth = auth,
        Err(error) => errors.push(error.into()),
    }
    let id = survey.cluster_id.map(|id| format!("{id:016x}"));
    if id != status.revocations_applied_to {
        match authentication::find_revoked(client, cluster, &store).await {
            Ok((users, roles)) if users.is_empty() && roles.is_empty() => status.revocations_applied_to = id,
            Ok(revoked) => (data.revoked_users, data.revoked_roles) = revoked,
            Err(error) => errors.push(error),
        }
    }
    errors
}

/// Makes the plan's change to the store's contents. The next reconcile reports a failure.
pub(crate) async fn change(
    context: &ReconcileContext,
    cluster: &ValidatedCluster,
    (members, survey): (&Members, &ClusterProbe),
    data: &DataState,
    step: DataStep,
) {
    let result = async {
        match step {
            DataStep::Import => import::run_agent(context, cluster, None).await,
            DataStep::CutOver => import::run_agent(context, cluster, Some("--cutover")).await,
            DataStep::FailOver => import::run_agent(context, cluster, Some("--failover")).await,
            DataStep::StopImport => import::stop_agent(context, cluster).await,
            DataStep::EnableAuth => Ok(authentication::enable(&members.leader(survey)?).await?),
            DataStep::DisableAuth => Ok(authentication::disable(&members.leader(survey)?).await?),
            DataStep::DeleteRevoked => Ok(authentication::delete_revoked(&members.leader(survey)?, data).await?),
        }
    };
    if let Err(error) = result.await {
        tracing::warn!(cluster = %cluster.name, namespace = %cluster.namespace, ?step, %error, "step failed");
        context.data_failures.lock().expect("the lock is never poisoned").insert(cluster.uid.clone(), error);
    }
}
