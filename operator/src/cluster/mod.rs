//! One reconcile for one cluster: admit the spec, observe, prepare, plan, report, act.
//!
//! The order of effects: Secrets and surroundings first, so that pods find them; then the look at everything; then the status, with
//! the journal's entry, by compare-and-swap on the very object that was read; then the plan's steps. A step is therefore taken only by
//! who has just won the right to write the status, and a crash anywhere leaves either nothing or a step that the next reconcile finds
//! done.

pub mod admission;
mod deletion;
mod healing;
mod idle;

use std::time::Duration;

use kube::{Api, ResourceExt};

use crate::act::journal::write_status;
use crate::act::{self, claims, contents, metadata, restore, surroundings};
use crate::context::ReconcileContext;
use crate::crd::{ClusterStatus, QuorateCluster, QuorateClusterSpec};
use crate::error::Error;
use crate::idle::cluster::{IdleCluster, MemberSummary};
use crate::kubernetes::has_finalizer;
use crate::kubernetes::write::Write;
use crate::member_client::{ClusterProbe, Members};
use crate::names::Reason;
use crate::observe::{self, import, leader_zone, placement, requests, start_failure};
use crate::pki::secrets;
use crate::plan::Step;
use crate::spec::ValidatedCluster;
use crate::status::{BUSY, QUIET};
use crate::view::task::ExternalStep;
use crate::view::{self, Seconds, import_state, maintenance};
use crate::{build, error, plan, status};

pub use idle::check_idle;

/// How long pods on volumes that were taken up may be silent before the others' word is enough, seconds.
const HEARD_WITHIN: Seconds = 60;

/// Runs a full reconcile. Returns the time until the next one.
pub async fn reconcile(context: &ReconcileContext, name: &str, namespace: &str) -> Result<Duration, Error> {
    let token = context.idle_clusters.begin(namespace, name);
    let api: Api<QuorateCluster> = Api::namespaced(context.client.clone(), namespace);
    let Some(object) = api.get_opt(name).await? else {
        context.idle_clusters.forget(namespace, name);
        return Ok(QUIET);
    };
    let uid = object.uid().unwrap_or_default();
    let rollout = object.status.as_ref().and_then(ClusterStatus::rollout_state);
    if object.metadata.deletion_timestamp.is_some() {
        context.fleet.record(namespace, name, None);
    }
    if object.metadata.deletion_timestamp.is_some() && has_finalizer(&object, deletion::FINALIZER) {
        return deletion::reconcile(context, &api, &object, now()).await;
    }
    // Kubernetes deletes the cluster's objects by their owner references.
    if object.metadata.deletion_timestamp.is_some() {
        context.metrics.without_cluster(namespace, name);
        context.failures.lock().expect("no one panics in there").remove(&uid);
        context.data_failures.lock().expect("no one panics in there").remove(&uid);
        context.failing.over(&uid);
        context.partly_failing.over(&uid);
        context.admission_failing.over(&uid);
        return Ok(QUIET);
    }
    let (object, now) = (crate::migration::apply(&api, object).await?, now());
    let result = observe_plan_act(context, &api, &object, now).await;
    if result.is_err() {
        // A cluster that cannot be reconciled must not keep a permit that its status does not show. Pausing it always returns its permit.
        context.fleet.record(namespace, name, rollout.filter(|_| !object.spec.paused));
    }
    match result {
        Ok((next, idle)) => {
            context.failing.over(&uid);
            let Some((idle, limit)) = idle else { return Ok(next) };
            let pace = next.min(idle.pace());
            context.idle_clusters.mark_idle(namespace, name, token, idle, limit);
            Ok(pace)
        }
        Err(error) if error.is_conflict() => Err(error),
        Err(error) => {
            let old = object.status.clone().unwrap_or_default();
            let (reason, permanent) = error::reason_of(&error);
            if matches!(reason, Reason::KubernetesFailed | Reason::MemberFailed) && !context.failing.lasts(&uid, now) {
                return Err(error);
            }
            let status = status::failed(&old, object.metadata.generation, reason, &error.to_string(), permanent, now);
            write_status(context, &api, &object, &old, status).await?;
            // What goes by itself is gone in a moment.
            if reason == Reason::FormerCluster { Ok(BUSY) } else { Err(error) }
        }
    }
}

/// Looks whose volumes a cluster goes on with, and puts that on record.
fn take_up_volumes(
    cluster: &ValidatedCluster,
    objects: &observe::ObservedObjects,
    status: &mut ClusterStatus,
) -> restore::RestoreStage {
    match objects.origin(cluster) {
        Ok(origin) => {
            // A status that came back with the object speaks of the cluster that was deleted.
            if objects.claims_are_anothers(cluster) {
                *status = ClusterStatus { recovery: status.recovery.clone(), ..ClusterStatus::default() };
            }
            status.origin = Some(origin);
            restore::RestoreStage::Busy("adopt the volumes of the deleted cluster".into())
        }
        Err(why) if status.cluster_id.is_none() => restore::RestoreStage::Failed(why),
        // What was formed otherwise has its own.
        Err(_) => restore::RestoreStage::Filled,
    }
}

/// The status with the cluster's id, once members tell one.
fn with_cluster_id(
    old: &ClusterStatus,
    cluster: &ValidatedCluster,
    objects: &observe::ObservedObjects,
    survey: &mut ClusterProbe,
    now: Seconds,
) -> ClusterStatus {
    if old.cluster_id.is_none() && cluster.stamp != cluster.uid {
        // Volumes of one that was being recovered when it was deleted may hold two stores: all are heard, or waited for, before one counts.
        let waited = old.operation.as_ref().is_some_and(|known| now - observe::seconds(&known.step_at) >= HEARD_WITHIN);
        if survey.stores > 1 || (survey.answers.len() < objects.claims.len() && !waited) {
            survey.cluster_id = None;
        }
    }
    let told = || survey.cluster_id.map(|id| format!("{id:016x}"));
    ClusterStatus { cluster_id: old.cluster_id.clone().or_else(told), ..old.clone() }
}

/// The plan, once there are volumes to plan for.
fn plan_for(observed: &view::ClusterView, stage: restore::RestoreStage, from_volumes: bool) -> plan::Plan {
    match stage {
        restore::RestoreStage::Filled => plan::plan(observed),
        restore::RestoreStage::Busy(text) => plan::restoring(observed, text, None),
        restore::RestoreStage::Failed(text) => {
            plan::restoring(observed, text, Some(if from_volumes { Reason::NothingToTakeUp } else { Reason::RestoreFailed }))
        }
    }
}

/// Returns the problems to report for `errors`. Errors that may pass count only once they have lasted.
fn lasting_problems(context: &ReconcileContext, uid: &str, errors: &[Error], now: Seconds) -> Vec<(Reason, String)> {
    if errors.is_empty() {
        context.partly_failing.over(uid);
        return Vec::new();
    }
    let has_lasted = context.partly_failing.lasts(uid, now);
    let lasting = errors.iter().filter(|error| has_lasted || error::reason_of(error).1);
    lasting.map(|error| (error::reason_of(error).0, error.to_string())).collect()
}

async fn observe_plan_act(
    context: &ReconcileContext,
    api: &Api<QuorateCluster>,
    object: &QuorateCluster,
    now: Seconds,
) -> Result<(Duration, Option<(IdleCluster, Duration)>), Error> {
    let client = &context.client;
    let admission::Admitted { mut cluster, mut objects, rejection } = admission::admit(context, object, now).await?;
    let old = object.status.clone().unwrap_or_default();
    let paused = cluster.spec.paused;
    cluster.has_backup_finalizer = has_finalizer(object, deletion::FINALIZER);
    let needs_finalizer = claims::needs_finalizer(&cluster, &objects, &old);
    let (mut errors, mut updated) = (Vec::new(), None);
    if needs_finalizer != cluster.has_backup_finalizer {
        // A rejected finalizer must not block repairs. Without it, a deletion keeps the volumes.
        match api.set_finalizer(object, deletion::FINALIZER, needs_finalizer).await {
            Err(error) if crate::kubernetes::is_denial(&error) => errors.push(error.into()),
            result => updated = Some(result?),
        }
    }
    if paused && needs_finalizer {
        errors.extend(deletion::own_claims(context, &cluster, &objects, false).await.err());
    }
    let object = updated.as_ref().unwrap_or(object);
    let secrets::SecretState { identity, standing, problems } =
        secrets::ensure(client, (&context.applied, &context.secrets), object, &cluster, now).await?;

    let from_volumes = cluster.adopts_volumes();
    let (template, _) = build::hashes(&cluster);
    let members = Members::new(objects.targets(&cluster), identity.as_ref(), cluster.extra_election_time())?;
    let (asked, placement) = futures::join!(
        requests::read(client, (&cluster.namespace, &cluster.name), &old),
        placement::Placement::read(client, &objects.pods)
    );
    let asked = asked?;
    // The sizes cost a page of metrics from each member.
    let space = has_maintenance_windows(&cluster) || !old.alarms.is_empty() || asked.request.is_some();
    let known = old.cluster_id.as_ref().filter(|_| old.active_task.is_none()).and_then(|id| u64::from_str_radix(id, 16).ok());
    let mut survey = members.survey(known, space).await;
    let mut old_now = with_cluster_id(&old, &cluster, &objects, &mut survey, now);
    let importing = import::ImportView { cluster: &cluster, objects: &objects, survey: &survey, status: &old, now };
    let mut data = view::DataState::default();
    (old_now.import, data.import_agent) = import::observe(client, &importing).await?;
    errors.extend(contents::take_failure(context, &cluster, &mut old_now));
    cluster.awaits_import = crate::crd::import::is_open(old_now.import.as_ref());
    cluster.preferred_leaders = leader_zone::preferred_pods(&cluster, &objects, &placement);
    let cluster = cluster;
    let mut stage = match from_volumes && !paused && old.origin.is_none() {
        true => take_up_volumes(&cluster, &objects, &mut old_now),
        false => restore::RestoreStage::Filled,
    };
    let look = |objects: &observe::ObservedObjects, outside: Option<ExternalStep>| {
        let (cluster, survey, status, asked, template) = (&cluster, &survey, &old_now, &asked, template.as_str());
        observe::observed(&observe::ObserveInput { cluster, objects, survey, status, asked, outside, template, now })
    };
    let observed = look(&objects, None);

    let is_admitted = rejection.is_none();
    let lacks_secret = !problems.is_empty() && !surroundings::has_member_secrets(client, &cluster).await;
    let mut trouble = Vec::from_iter(rejection.into_iter().chain(problems));
    let mut bootstrap = old_now.bootstrap.clone();
    let (mut outside, mut failures) = (None, surroundings::Failures::default());
    // Nothing is made for volumes before it is on record whose they are.
    if !paused && matches!(stage, restore::RestoreStage::Filled) {
        trouble.extend(metadata::update(context, &cluster, &objects).await);
        let kept = surroundings::keep_up(context, &cluster, &objects, &observed, (&asked, &old_now)).await?;
        (stage, outside, bootstrap, failures) = (kept.stage, kept.outside, kept.bootstrap, kept.failures);
        trouble.extend(kept.trouble);
        if objects.set.is_none() {
            objects = observe::ObservedObjects::read(client, &cluster, &old.volumes).await?;
        }
    }
    let step_failure = context.failures.lock().expect("no one panics in there").get(&cluster.uid).cloned();
    let surroundings::Failures { is_bootstrap_config_stale, lacks_client_service, .. } = failures;
    let mut observed =
        view::ClusterView { step_failure, data, is_bootstrap_config_stale, lacks_client_service, ..look(&objects, outside) };
    if let Some(set) = &mut observed.set {
        set.observed &= !failures.lacks_pod_dependency && !lacks_secret;
    }
    old_now.bootstrap = bootstrap;
    errors.extend(failures.errors);
    let store = (&members, &survey, identity.as_ref());
    errors.extend(contents::observe_access(client, &cluster, store, (&mut old_now, &mut observed.data)).await);
    trouble.extend(lasting_problems(context, &cluster.uid, &errors, now));
    trouble.extend(record_settings(&mut old_now, &cluster, is_admitted.then_some(&object.spec), &survey));
    let crowding = healing::observe(context, &cluster, (&objects, &placement), &old, &mut observed).await;
    let (namespace, name) = (&cluster.namespace, &cluster.name);
    let permit = plan::pacing::claim(&mut observed, old.rollout_state(), || context.fleet.request(namespace, name));
    let plan = plan_for(&observed, stage, from_volumes);
    let seen = status::StatusInput {
        cluster: &cluster,
        observed: &observed,
        survey: &survey,
        plan: &plan,
        standing: standing.as_ref(),
        trouble,
        start_failure: start_failure::find(client, &cluster, &objects, &observed).await,
    };
    let mut status = status::report(&old_now, object.metadata.generation, &seen);
    status::fault_tolerance::record(&mut status, &observed, &placement);
    status::rollout::record(&mut status, &seen, permit);
    let nodes = healing::record(&mut status, crowding, &plan);
    let (pace, limit) = (status::pace(&status, now), idle::limit(&status, &observed, standing.as_ref()));
    let rollout = status.rollout_state();
    // The journal and the cluster id are on record before anything is done because of them.
    let settled = status::is_settled(&status) && objects.nodes_off.is_empty() && !placement.needs_retry();
    write_status(context, api, object, &old, status).await?;
    context.fleet.record(namespace, name, rollout);
    if let Some(step) = plan.data_step {
        contents::change(context, &cluster, (&members, &survey), &observed.data, step).await;
    }
    let done = act::act(context, &cluster, &objects, &members, &survey, &plan).await;
    note_failure(context, &cluster, &plan, done);
    let is_idle = plan.step == Step::Nothing && plan.data_step.is_none() && asked.request.is_none() && errors.is_empty();
    let idle = (settled && is_idle && idle::is_watched(&cluster, old_now.import.as_ref())).then(|| {
        let (targets, seen) = (objects.targets(&cluster), MemberSummary::of(&survey));
        (IdleCluster { targets, identity, store: known, seen, waits_for_fleet: observed.wish.waits_for_fleet, nodes }, limit)
    });
    Ok((pace, idle))
}

/// Records the settings in effect in `status`, and returns the problems that it and the spec show.
/// `spec` is the object's spec, unless that was rejected.
fn record_settings(
    status: &mut ClusterStatus,
    cluster: &ValidatedCluster,
    spec: Option<&QuorateClusterSpec>,
    survey: &ClusterProbe,
) -> Vec<(Reason, String)> {
    if let Some(spec) = spec.filter(|_| !cluster.spec.paused) {
        status.applied_spec = Some(serde_json::json!(spec));
    }
    if survey.members.is_some() && !cluster.awaits_import && !cluster.spec.auth.is_some_and(|auth| auth.enabled) {
        status.served_without_auth = Some(true);
    }
    status.default_quota_bytes = cluster.default_quota_bytes;
    status.preferred_leaders.clone_from(&cluster.preferred_leaders);
    status.assigned_user_ids = cluster.has_assigned_user_ids.then_some(true);
    import_state::trouble(status)
        .into_iter()
        .chain(cluster.spec.update.window.as_ref().and_then(maintenance::window_trouble))
        .collect()
}

fn has_maintenance_windows(cluster: &ValidatedCluster) -> bool {
    cluster.spec.maintenance.compaction.is_some() || cluster.spec.maintenance.reclaim.is_some()
}

/// A step that failed is decided anew; meanwhile the status tells why it did not happen.
fn note_failure(context: &ReconcileContext, cluster: &ValidatedCluster, plan: &plan::Plan, done: Result<(), Error>) {
    let mut failures = context.failures.lock().expect("no one panics in there");
    match done {
        Ok(()) => drop(failures.remove(&cluster.uid)),
        Err(error) => {
            tracing::warn!(cluster = %cluster.name, namespace = %cluster.namespace, step = ?plan.step, %error, "step failed");
            failures.insert(cluster.uid.clone(), error.to_string());
        }
    }
}

fn now() -> Seconds {
    k8s_openapi::jiff::Timestamp::now().as_second()
}
