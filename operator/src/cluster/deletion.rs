//! Deletes the volumes of a cluster with `whenDeleted: Delete` only after its backups reach the last revision.
//!
//! Once such a cluster has had an active schedule, it has a finalizer and does not own its claims. The
//! finalizer outlasts the schedule, which a tool may delete just before the cluster. If the backups reach
//! the last revision, the operator makes the cluster the claims' owner and then removes the finalizer.
//! Any other outcome keeps the volumes. That includes the foreground deletion of a running cluster,
//! which stops the members without regard to finalizers.

use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::{Api, ResourceExt};

use super::{BUSY, QUIET, write_status};
use crate::act::claims;
use crate::context::ReconcileContext;
use crate::crd::QuorateCluster;
use crate::crd::cluster::VolumePolicy;
use crate::error::{self, Error};
use crate::kubernetes::has_finalizer;
use crate::kubernetes::write::Write;
use crate::member_client::{ClusterProbe, Members};
use crate::names::EventReason;
use crate::observe::requests::PendingRequests;
use crate::observe::{self, ObserveInput, ObservedObjects};
use crate::pki::secrets;
use crate::plan::final_backup;
use crate::spec::ValidatedCluster;
use crate::view::coverage::Since;
use crate::view::{ClusterView, Seconds};
use crate::{build, status};

pub(super) const FINALIZER: &str = "quorate.io/final-backup";

/// Makes the cluster the owner of its claims, or ends that.
pub(super) async fn own_claims(
    context: &ReconcileContext,
    cluster: &ValidatedCluster,
    objects: &ObservedObjects,
    owns: bool,
) -> Result<(), Error> {
    let own = objects.claims.values().filter(|claim| claim.labels().get(build::UID_LABEL) == Some(&cluster.uid));
    for claim in own.filter(|claim| is_owner(cluster, claim.owner_references()) != owns) {
        claims::tend(&context.client, cluster, claim, owns, false).await?;
    }
    Ok(())
}

fn is_owner(cluster: &ValidatedCluster, owners: &[OwnerReference]) -> bool {
    owners.iter().any(|owner| owner.uid == cluster.uid)
}

#[derive(Debug, PartialEq)]
enum Action {
    Wait,
    DeleteVolumes,
    /// The volumes may hold writes without a backup.
    KeepVolumes,
    /// The user asked to keep the volumes.
    Release,
}

fn deleted_at(object: &QuorateCluster) -> Seconds {
    object.metadata.deletion_timestamp.as_ref().map_or(0, observe::seconds)
}

/// `is_orphaned`: the deletion leaves the cluster's objects behind.
fn decide(object: &QuorateCluster, observed: &ClusterView, is_orphaned: bool) -> Action {
    // A stopped cluster can only have its backups verified. A running one needs its members for a new backup.
    let can_succeed = match final_backup::has_stopped(observed) {
        true => final_backup::revision(observed).is_some() && !object.status.as_ref().is_some_and(status::backups::lacks_writes),
        false => !has_finalizer(object, "foregroundDeletion"),
    };
    if object.spec.storage.when_deleted != VolumePolicy::Delete || is_orphaned {
        Action::Release
    } else if !can_succeed || observed.schedules.is_empty() {
        Action::KeepVolumes
    } else if final_backup::is_pending(observed, deleted_at(object)) {
        Action::Wait
    } else if final_backup::lagging(observed).next().is_none() {
        Action::DeleteVolumes
    } else {
        Action::KeepVolumes
    }
}

/// Reconciles a cluster that is being deleted and has the finalizer. Returns the time until the next reconcile.
pub(super) async fn reconcile(
    context: &ReconcileContext,
    api: &Api<QuorateCluster>,
    object: &QuorateCluster,
    now: Seconds,
) -> Result<Duration, Error> {
    let action = match advance(context, api, object, now).await {
        Ok(Action::Wait) => return Ok(BUSY),
        // Deleting a namespace can also delete the operator's permissions in it.
        Err(failure) if error::reason_of(&failure).1 => Action::KeepVolumes,
        result => result?,
    };
    if action == Action::KeepVolumes {
        let note =
            "the volume claims are kept, because the backups may lack the last writes: delete them if you do not need the data";
        tracing::warn!(cluster = object.name_any(), namespace = object.namespace(), "{note}");
        crate::act::event::record(context, object, true, EventReason::VolumesKept.as_str(), note).await;
    }
    api.set_finalizer(object, FINALIZER, false).await?;
    Ok(QUIET)
}

async fn advance(
    context: &ReconcileContext,
    api: &Api<QuorateCluster>,
    object: &QuorateCluster,
    now: Seconds,
) -> Result<Action, Error> {
    let old = object.status.clone().unwrap_or_default();
    let mut cluster = crate::spec::in_effect(object, context.default_image.as_deref())?;
    (cluster.spec.replicas, cluster.spec.paused) = (0, false);
    let objects = ObservedObjects::read(&context.client, &cluster, &old.volumes).await?;
    let (survey, asked) = (probe(context, object, &cluster, &objects, now).await.unwrap_or_default(), PendingRequests::default());
    let input = ObserveInput {
        cluster: &cluster,
        objects: &objects,
        survey: &survey,
        status: &old,
        asked: &asked,
        outside: None,
        template: "",
        now,
    };
    let since = Since::new(&old, object.metadata.deletion_timestamp.as_ref(), now);
    let observed = ClusterView { schedules: objects.schedule_progress(&old, since), ..observe::observed(&input) };
    let is_orphaned =
        has_finalizer(object, "orphan") || objects.set.as_ref().is_some_and(|set| !is_owner(&cluster, set.owner_references()));
    let action = decide(object, &observed, is_orphaned);
    if action == Action::Wait {
        let mut new = old.clone();
        // By `replicas`, the schedules choose between taking a backup and verifying one.
        if final_backup::has_stopped(&observed) {
            // A terminating member can report a higher revision than the journal has.
            (new.replicas, new.final_revision) = (0, final_backup::revision(&observed));
        } else {
            new.replicas = new.replicas.max(1);
            status::backups::record(&mut new, &observed, true);
        }
        write_status(context, api, object, &old, new).await?;
    }
    own_claims(context, &cluster, &objects, action == Action::DeleteVolumes).await?;
    Ok(action)
}

/// Probes the members without creating a Secret, which would outlast a foreground deletion.
async fn probe(
    context: &ReconcileContext,
    object: &QuorateCluster,
    cluster: &ValidatedCluster,
    objects: &ObservedObjects,
    now: Seconds,
) -> Result<ClusterProbe, Error> {
    let mut paused = cluster.clone();
    paused.spec.paused = true;
    let identity = secrets::ensure(&context.client, (&context.applied, &context.secrets), object, &paused, now).await?.identity;
    let id = object.status.as_ref().and_then(|status| u64::from_str_radix(status.cluster_id.as_ref()?, 16).ok());
    let survey = Members::new(objects.targets(cluster), identity.as_ref(), cluster.extra_election_time())?.survey(id, false).await;
    // During a restore, the members serve other data than the backups describe.
    Ok(if survey.cluster_id == id { survey } else { ClusterProbe::default() })
}

#[cfg(test)]
mod tests;
