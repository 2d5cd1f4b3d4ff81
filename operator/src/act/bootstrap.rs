//! Provides the initial data of a cluster, as `spec.bootstrap` requests.
//!
//! A preflight Job resolves the source before any volume claim exists. The status records its result
//! together with a hash of the request, so that a corrected request starts again.

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::{Api, ResourceExt};
use serde_json::json;

use super::preflight::{self, Preflight, PreflightResult};
use super::restore::{self, NotLocated, RestoreStage, VolumeRestore};
use super::volume_retention;
use crate::build;
use crate::context::ReconcileContext;
use crate::crd::cluster::{BootstrapSpec, RestoreSource};
use crate::crd::status::{BootstrapStatus, ClusterStatus};
use crate::error::Error;
use crate::kubernetes::apply;
use crate::observe::ObservedObjects;
use crate::spec::ValidatedCluster;
use quorate_backup::restore::revision_bump;

/// Returns a hash of the requested backup source, or `None` if the spec requests none.
fn request_hash(spec: &BootstrapSpec) -> Option<String> {
    // `auto.acceptDataLoss` can change at any time, and applies to the recorded plan.
    let auto = spec.auto.as_ref().map(|auto| json!({"auto": {"storeRef": auto.store_ref}}));
    let request = auto.or(spec.restore.as_ref().map(|source| json!(source)))?;
    // JSON omits fractions of a second.
    let time = spec.restore.as_ref().and_then(|source| source.time.as_ref()).map(|time| time.0.as_millisecond());
    Some(crate::short_hash(json!([request, time]).to_string().as_bytes()))
}

/// Expands `auto` into `fromVolumes`, `restore` or neither. `has_old_volumes`: a deleted cluster left volume claims.
pub(crate) fn expand_auto(spec: &mut BootstrapSpec, status: &ClusterStatus, has_old_volumes: bool) {
    let Some(auto) = spec.auto.clone() else { return };
    let record = status.bootstrap.as_ref().filter(|record| Some(&record.request) == request_hash(spec).as_ref());
    if has_old_volumes || status.origin.is_some() {
        spec.from_volumes = true;
    } else if !record.is_some_and(|record| record.no_backups) {
        let (store_ref, accept_data_loss) = (Some(auto.store_ref), auto.accept_data_loss);
        spec.restore = Some(RestoreSource { store_ref, accept_data_loss, ..RestoreSource::default() });
    }
}

/// What exists of a cluster that has not formed.
#[derive(Clone, Copy, Default)]
struct Observed {
    wants_restore: bool,
    /// The status records another request.
    is_changed: bool,
    /// The StatefulSet exists, or has left pods behind.
    has_set: bool,
    has_pods_or_claims: bool,
    /// The bootstrap configuration lets empty members form a cluster.
    may_start_empty: bool,
}

#[derive(Debug, PartialEq)]
enum Action {
    StartMembers,
    Restore,
    /// Deletes the Jobs, StatefulSet and volume claim of the earlier request. No member has used them.
    Reset,
    RejectChange,
}

fn decide(observed: Observed) -> Action {
    let is_outdated = observed.is_changed || (observed.wants_restore && observed.has_set && observed.may_start_empty);
    match observed {
        Observed { has_set: true, has_pods_or_claims: true, wants_restore: true, .. } if is_outdated => Action::RejectChange,
        Observed { has_set: true, has_pods_or_claims: true, .. } => Action::StartMembers,
        _ if is_outdated => Action::Reset,
        Observed { has_set: false, wants_restore: true, .. } => Action::Restore,
        _ => Action::StartMembers,
    }
}

/// Takes the next step for a cluster that has not formed, and updates `record`.
pub(crate) async fn advance(
    context: &ReconcileContext,
    cluster: &ValidatedCluster,
    objects: &ObservedObjects,
    record: &mut Option<BootstrapStatus>,
) -> Result<RestoreStage, Error> {
    let spec = cluster.spec.bootstrap.as_ref();
    let (source, request) = (spec.and_then(|spec| spec.restore.as_ref()), spec.and_then(request_hash));
    if cluster.stamp != cluster.uid {
        *record = None;
        let why = "spec.bootstrap.restore: this cluster already adopted the volumes of a deleted one; use another name";
        return Ok(source.map_or(RestoreStage::Filled, |_| RestoreStage::Failed(why.into())));
    }
    let action = decide(Observed {
        wants_restore: source.is_some(),
        is_changed: record.as_ref().is_some_and(|record| Some(&record.request) != request.as_ref()),
        has_set: objects.set.is_some() || !objects.pods.is_empty(),
        has_pods_or_claims: objects.has_pods_or_claims(cluster),
        may_start_empty: objects.ticket.as_ref().is_some_and(|ticket| ticket.form),
    });
    match (action, source.zip(request)) {
        (Action::RejectChange, _) => {
            Ok(RestoreStage::Failed("spec.bootstrap changed after the members were created: revert the change".into()))
        }
        (Action::Reset, _) => {
            if reset(context, cluster, objects).await? {
                *record = None;
            }
            Ok(RestoreStage::Busy("spec.bootstrap changed: start again".into()))
        }
        (Action::Restore, Some((source, request))) => {
            fill(context, cluster, source, record.get_or_insert(BootstrapStatus { request, ..BootstrapStatus::default() })).await
        }
        _ => Ok(RestoreStage::Filled),
    }
}

/// Returns true once the earlier request's StatefulSet and volume claim are gone.
async fn reset(context: &ReconcileContext, cluster: &ValidatedCluster, objects: &ObservedObjects) -> Result<bool, Error> {
    let (client, namespace) = (&context.client, &cluster.namespace);
    volume_retention::sweep_jobs(client, cluster, None).await?;
    if let Some(set) = &objects.set {
        apply::delete::<StatefulSet>(client, namespace, &set.name_any(), &set.uid().unwrap_or_default()).await?;
    }
    let claim = objects.claims.get(&0).filter(|claim| claim.labels().get(build::UID_LABEL) == Some(&cluster.uid));
    if let Some(claim) = claim {
        apply::delete::<PersistentVolumeClaim>(client, namespace, &claim.name_any(), &claim.uid().unwrap_or_default()).await?;
    }
    Ok(objects.set.is_none() && claim.is_none())
}

async fn fill(
    context: &ReconcileContext,
    cluster: &ValidatedCluster,
    source: &RestoreSource,
    record: &mut BootstrapStatus,
) -> Result<RestoreStage, Error> {
    let job = cluster.named(&format!("restore-{}", crate::cut(&record.request, 8)));
    let jobs: Api<Job> = Api::namespaced(context.client.clone(), &cluster.namespace);
    if jobs.get_opt(&job).await?.is_none() && jobs.get_opt(&cluster.named("restore")).await?.is_none() {
        record.plan = None;
    }
    if record.plan.is_none() {
        let located = match restore::locate(&context.client, (&cluster.namespace, &cluster.name), source, None).await? {
            Ok(located) => located,
            Err(NotLocated::Yet(why)) => return Ok(RestoreStage::Busy(why)),
            Err(NotLocated::Missing(why) | NotLocated::Never(why)) => return Ok(RestoreStage::Failed(why)),
        };
        let allows_empty = cluster.spec.bootstrap.as_ref().is_some_and(|spec| spec.auto.is_some());
        let arguments = source.arguments().into_iter().chain(allows_empty.then(|| "--allow-empty".into())).collect();
        let check = Preflight { job: &job, owner: build::owner(cluster, true), labels: restore::job_labels(cluster), arguments };
        match preflight::run(context, cluster, &located, check).await? {
            PreflightResult::Waits(what) => return Ok(RestoreStage::Busy(what)),
            PreflightResult::Blocked(why) => return Ok(RestoreStage::Failed(why)),
            PreflightResult::Bad(why) if located.store.volume_snapshot.is_some() => return Ok(RestoreStage::Failed(why)),
            PreflightResult::Bad(why) => {
                let advice = format!("correct spec.bootstrap, or fix the cause and delete job {job} to try again");
                return Ok(RestoreStage::Failed(format!("cannot restore the backup: {why}; {advice}")));
            }
            PreflightResult::Good(found) if found.is_empty => {
                record.no_backups = true;
                return Ok(RestoreStage::Busy(format!("the backup store has nothing in {}: start empty", located.location)));
            }
            PreflightResult::Good(found) => record.plan = found.plan,
        }
    }
    let plan = record.plan.as_ref();
    if let Some(loss) = restore::unaccepted_loss(plan, source) {
        let advice = format!("set acceptDataLoss in spec.bootstrap, or fix the cause and delete job {job} to try again");
        return Ok(RestoreStage::Failed(format!("cannot restore the requested state exactly: {loss}; {advice}")));
    }
    let bump = plan.map(|plan| revision_bump(plan, 0));
    let filling = VolumeRestore { source, plan, job: cluster.named("restore"), token: &cluster.uid, bump };
    Ok(match restore::advance(context, cluster, &filling).await? {
        RestoreStage::Failed(why) if plan.is_some() => {
            RestoreStage::Failed(format!("{why}. To select the backup again, first delete job {job}"))
        }
        stage => stage,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn auto_adopts_volumes_or_restores_until_this_store_is_known_to_be_empty() {
        let auto = |store: &str| serde_json::from_value::<BootstrapSpec>(json!({"auto": {"storeRef": {"name": store}}})).unwrap();
        let expand = |checked_store: &str, no_backups: bool, has_old_volumes: bool| {
            let record = BootstrapStatus { request: request_hash(&auto(checked_store)).unwrap(), no_backups, plan: None };
            let mut spec = auto("s");
            expand_auto(&mut spec, &ClusterStatus { bootstrap: Some(record), ..ClusterStatus::default() }, has_old_volumes);
            assert_eq!(request_hash(&spec), request_hash(&auto("s")));
            (spec.from_volumes, spec.restore.is_some())
        };
        assert_eq!([expand("s", true, true), expand("s", true, false)], [(true, false), (false, false)]);
        assert_eq!([expand("s", false, false), expand("other", true, false)], [(false, true); 2]);
    }

    #[test]
    fn shortfall_is_rejected_until_auto_accepts_it() {
        let plan = crate::crd::restore_plan::RestorePlan { shortfall: Some("a file is missing".into()), ..Default::default() };
        let [strict, lenient] = [false, true].map(|accepts| {
            let mut spec = serde_json::from_value(json!({"auto": {"storeRef": {"name": "s"}, "acceptDataLoss": accepts}})).unwrap();
            expand_auto(&mut spec, &ClusterStatus::default(), false);
            (restore::unaccepted_loss(Some(&plan), spec.restore.as_ref().unwrap()), request_hash(&spec))
        });
        assert_eq!((strict.0, lenient.0), (Some("a file is missing"), None));
        assert_eq!(strict.1, lenient.1, "taking the acceptance back must not stall members that have started");
    }

    #[test]
    fn changed_request_starts_again_only_before_members_exist() {
        let restoring = Observed { wants_restore: true, has_pods_or_claims: true, ..Observed::default() };
        assert_eq!(decide(restoring), Action::Restore);
        assert_eq!(decide(Observed { is_changed: true, ..restoring }), Action::Reset);
        let started = Observed { has_set: true, ..restoring };
        assert_eq!(decide(started), Action::StartMembers);
        assert_eq!(decide(Observed { is_changed: true, ..started }), Action::RejectChange);
        assert_eq!(decide(Observed { may_start_empty: true, has_pods_or_claims: false, ..started }), Action::Reset);
    }
}
