//! Submits, as a dry run, every object that an in-place restore creates after the members have stopped.

use crate::act::restore::{self, Located, VolumeRestore};
use crate::agent::job::references;
use crate::cluster::admission;
use crate::context::ReconcileContext;
use crate::crd::{QuorateCluster, QuorateRestore};
use crate::error::Error;
use crate::kubernetes;
use crate::kubernetes::dry_run::{self, Replaces};
use crate::kubernetes::volume_snapshot::{self, SnapshotState};
use crate::observe::volumes;

/// Returns why the restore could not finish, if that can be known in advance.
pub(super) async fn obstacle(
    context: &ReconcileContext,
    request: &QuorateRestore,
    object: &QuorateCluster,
    source: &Located,
) -> Result<Option<String>, Error> {
    let client = &context.client;
    let (cluster, objects) = admission::resolve(context, crate::spec::last_valid(object).as_ref().unwrap_or(object)).await?;
    let snapshot = match source.store.volume_snapshot {
        Some(_) => volume_snapshot::find(client, &cluster.namespace, &source.location).await?,
        None => None,
    };
    let snapshot = if let Some(SnapshotState::Ready(ready)) = &snapshot { Some(ready) } else { None };
    let claim = restore::claim(&cluster, &source.location, snapshot);

    // A dry run does not check a storage class. Without a quorum there is no availability to protect.
    let serves =
        object.status.iter().flat_map(|status| &status.conditions).any(|one| one.type_ == "Available" && one.status == "True");
    let has_worked = objects.claims.values().any(|claim| !volumes::is_unused(claim) && !volumes::is_outdated(claim, &cluster));
    if let Some(class) = cluster.spec.storage.storage_class_name.as_ref().filter(|_| serves && !has_worked) {
        return Ok(Some(format!("no member has a volume of storage class {class} yet: complete or revert that change first")));
    }

    let driver = objects.claims.values().filter(|claim| !volumes::is_outdated(claim, &cluster)).find_map(volumes::driver_of);
    if let Some((needed, driver)) =
        snapshot.and_then(|snapshot| snapshot.driver.as_ref()).zip(driver).filter(|(one, other)| one != other)
    {
        return Ok(Some(format!(
            "only the driver {needed} can restore this snapshot, and the cluster's storage class uses {driver}"
        )));
    }

    let inputs = references::read(client, &cluster.namespace, &source.store, None).await?;
    let filling =
        VolumeRestore { source: &request.spec.source, plan: None, job: cluster.named("restore"), token: &cluster.uid, bump: None };
    let job = restore::restore_job(context, &cluster, &filling, (&source.store, &inputs), &source.location);
    let member = objects.pods.values().next();
    let requests = async {
        dry_run::create(client, &cluster, claim, objects.claims.get(&0).map_or(Replaces::Nothing, Replaces::Claim)).await?;
        dry_run::create(client, &cluster, job.clone(), Replaces::Nothing).await?;
        dry_run::pod(
            client,
            &cluster,
            job["spec"]["template"].clone(),
            ("batch/v1", "Job"),
            &objects.pods.values().collect::<Vec<_>>(),
        )
        .await?;
        dry_run::member(client, &cluster, member).await
    };
    match requests.await {
        Err(error) if kubernetes::is_rejection(&error) => Ok(Some(kubernetes::message(&error))),
        other => Ok(other.map(|()| None)?),
    }
}
