//! What triggers reconciles: changes of clusters, of what they own, of their pods and volumes; and time.

mod cleanup;
mod queues;

use std::collections::HashMap;
use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use futures::{Stream, StreamExt, TryStreamExt};
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{ConfigMap, PersistentVolumeClaim, Pod, Secret, Service, ServiceAccount};
use k8s_openapi::api::networking::v1::NetworkPolicy;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::core::{DeserializeGuard, PartialObjectMeta};
use kube::runtime::controller::{Action, Config};
use kube::runtime::events::{Event, EventType};
use kube::runtime::reflector::ObjectRef;
use kube::runtime::{Controller, Predicate, WatchStreamExt, predicates, reflector, watcher};
use kube::{Api, Client, Resource, ResourceExt};
use quorate_cli::backoff::Backoff;
use tokio::sync::watch;
use tokio::time::timeout;

use crate::access::{self, StoreObject};
use crate::backup::{SCHEDULE_LABEL, reconcile, schedule, store};
use crate::context::ReconcileContext;
use crate::crd::{
    ClusterStatus, QuorateBackup, QuorateBackupSchedule, QuorateBackupStore, QuorateCluster, QuorateRestore, QuorateRole,
    QuorateTask, QuorateUser,
};
use crate::kubernetes::write::{self};
use crate::view::coverage;
use crate::{cluster, restore, task};
use cleanup::Cleanup;
use queues::Queues;

/// Objects of one kind that are reconciled at the same time. [`Queues`] limits the clusters instead.
const PARALLEL: u16 = 16;
/// Changes within this time make one reconcile.
const DEBOUNCE: Duration = Duration::from_millis(500);
/// The first and the last pause after reconciles that failed.
const BACKOFF: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(60));

/// As long as a reconcile may take: more than all its questions and steps together. What is cut short is taken up by the next.
const RECONCILE_TIMEOUT: Duration = Duration::from_secs(300);

/// An object that may not be readable: one that a newer definition let in, or a value that the API server takes and this program does
/// not. It alone is left out, instead of nobody being looked at.
type Guarded<K> = DeserializeGuard<K>;

/// Failures in a row, by cluster.
type Failures = Mutex<HashMap<String, Backoff>>;

struct Shared {
    context: ReconcileContext,
    failures: Failures,
    queues: Queues,
}

/// Runs until `stop` says so. `namespace` None means all.
pub async fn run(client: Client, context: ReconcileContext, namespaces: &[String], stop: watch::Receiver<bool>) {
    let shared = Arc::new(Shared { context, failures: Failures::default(), queues: Queues::default() });
    let scopes: Vec<Option<&str>> = match namespaces {
        [] => vec![None],
        some => some.iter().map(|namespace| Some(namespace.as_str())).collect(),
    };
    let all = scopes.into_iter().map(|scope| {
        let (client, shared, stop) = (&client, &shared, &stop);
        async move {
            futures::join!(
                run_in(client, scope, shared.clone(), stop.clone()),
                backups_in(client, scope, shared.clone(), stop.clone()),
                schedules_in(client, scope, shared.clone(), stop.clone()),
                stores_in(client, scope, shared.clone(), stop.clone()),
                tasks_in(client, scope, shared.clone(), stop.clone()),
                restores_in(client, scope, shared.clone(), stop.clone()),
                access_in::<QuorateRole>(client, scope, shared.clone(), stop.clone()),
                access_in::<QuorateUser>(client, scope, shared.clone(), stop.clone()),
            )
        }
    });
    futures::future::join_all(all).await;
}

async fn run_in(client: &Client, namespace: Option<&str>, shared: Arc<Shared>, stop: watch::Receiver<bool>) {
    let clusters: Api<Guarded<QuorateCluster>> = scoped(client, namespace);
    let (reader, writer) = reflector::store();
    let (gone, changed, listed) = (shared.clone(), shared.clone(), shared.clone());
    let mut is_listed = false;
    let cleanup = Cleanup::new(reader.clone(), move |namespace, name| {
        gone.context.metrics.without_cluster(namespace, name);
        gone.context.idle_clusters.forget(namespace, name);
        gone.context.fleet.record(namespace, name, None);
        gone.queues.forget(namespace, name);
    });
    let on_event = cleanup.clone();
    // Our own writes of the status are no reason for another reconcile.
    let changes = watcher(clusters, watcher::Config::default())
        .default_backoff()
        // The fleet must know the previous operator's rollouts before the first reconcile, which waits for the listing.
        .inspect_ok(move |event| match event {
            watcher::Event::InitApply(DeserializeGuard(Ok(cluster))) if !is_listed => {
                let state = cluster.status.as_ref().and_then(ClusterStatus::rollout_state);
                listed.context.fleet.record(&cluster.namespace().unwrap_or_default(), &cluster.name_any(), state);
            }
            watcher::Event::InitDone => is_listed = true,
            _ => (),
        })
        .modify(|object| object.meta_mut().managed_fields = None)
        .reflect(writer)
        .inspect(move |event| on_event.after_event(event))
        .applied_objects()
        .predicate_filter(predicates::generation.combine(predicates::annotations), Default::default())
        .inspect(move |cluster| {
            if let Ok(cluster) = cluster {
                changed.context.idle_clusters.wake(&cluster.namespace().unwrap_or_default(), &cluster.name_any());
            }
        });
    let ours = || watcher::Config::default().labels("app.kubernetes.io/managed-by=quorate-operator");
    let cached = shared.clone();
    let owner_of_secret = move |secret: &Secret| {
        cached.context.secrets.invalidate(secret);
        owner_of(secret)
    };
    // The status of a schedule changes all the time, and must not wake its cluster.
    let schedules = watcher(scoped::<Guarded<QuorateBackupSchedule>>(client, namespace), watcher::Config::default())
        .default_backoff()
        .try_filter(|event| std::future::ready(!matches!(event, watcher::Event::Apply(schedule) if is_observed(schedule))))
        .touched_objects();
    let of_schedule = |schedule: &Guarded<QuorateBackupSchedule>| Some(schedule.0.as_ref().ok()?.spec.cluster_ref.name.clone());
    let controller = Controller::for_stream(changes, reader)
        .with_config(Config::default().debounce(DEBOUNCE))
        .watches_stream(schedules, told(&shared, of_schedule))
        .watches(scoped::<StatefulSet>(client, namespace), ours(), told(&shared, owner_of))
        .watches(scoped::<Service>(client, namespace), ours(), told(&shared, owner_of))
        .watches(scoped::<Secret>(client, namespace), ours(), told(&shared, owner_of_secret))
        .watches(scoped::<ConfigMap>(client, namespace), ours(), told(&shared, owner_of))
        .watches(scoped::<Job>(client, namespace), ours(), told(&shared, owner_of))
        .watches(scoped::<PartialObjectMeta<ServiceAccount>>(client, namespace), ours(), told(&shared, owner_of))
        .watches(scoped::<PartialObjectMeta<PodDisruptionBudget>>(client, namespace), ours(), told(&shared, owner_of))
        .watches(scoped::<PartialObjectMeta<NetworkPolicy>>(client, namespace), ours(), told(&shared, owner_of))
        .watches(scoped::<Pod>(client, namespace), ours(), expedite(&shared))
        .watches(scoped::<PersistentVolumeClaim>(client, namespace), ours(), expedite(&shared))
        .watches(
            scoped::<Guarded<QuorateBackup>>(client, namespace),
            watcher::Config::default(),
            told(&shared, |backup: &Guarded<QuorateBackup>| Some(backup.0.as_ref().ok()?.spec.cluster_ref.name.clone())),
        )
        .watches(
            scoped::<Guarded<QuorateTask>>(client, namespace),
            watcher::Config::default(),
            told(&shared, |task: &Guarded<QuorateTask>| Some(task.0.as_ref().ok()?.spec.cluster_ref.name.clone())),
        )
        .watches(
            scoped::<Guarded<QuorateRestore>>(client, namespace),
            watcher::Config::default(),
            told(&shared, |restore: &Guarded<QuorateRestore>| Some(restore.0.as_ref().ok()?.spec.cluster_ref.name.clone())),
        )
        .graceful_shutdown_on(stopped(stop.clone()));
    let work = |object: Arc<Guarded<QuorateCluster>>, shared: Arc<Shared>| {
        let (cleanup, stop) = (cleanup.clone(), stop.clone());
        async move {
            let result = reconcile_cluster(&shared, &object, stop).await;
            cleanup.after_reconcile(&object);
            result
        }
    };
    drain(controller.run(work, again::<Guarded<QuorateCluster>>, shared)).await;
}

/// Checks an idle cluster, or waits for a permit and runs a full reconcile.
async fn reconcile_cluster(
    shared: &Shared,
    object: &Guarded<QuorateCluster>,
    stop: watch::Receiver<bool>,
) -> Result<Action, crate::error::Error> {
    let (name, namespace) = (object.name_any(), object.namespace().unwrap_or_default());
    // The boxes keep the future of a waiting cluster small.
    if let Some(pace) = Box::pin(cluster::check_idle(&shared.context, &namespace, &name)).await {
        return timed(shared, object, std::future::ready(Ok(pace))).await;
    }
    let status = object.0.as_ref().ok().and_then(|cluster| cluster.status.as_ref());
    // A cluster that is still marked idle has failed the check, so its status is outdated.
    let is_settled = status.is_none_or(crate::status::is_settled) && shared.context.idle_clusters.get(&namespace, &name).is_none();
    let _permit = tokio::select! {
        biased;
        () = stopped(stop) => return Ok(Action::await_change()),
        permit = shared.queues.acquire(&namespace, &name, is_settled) => permit,
    };
    timed(shared, object, Box::pin(cluster::reconcile(&shared.context, &name, &namespace))).await
}

fn is_observed(schedule: &Guarded<QuorateBackupSchedule>) -> bool {
    let status = schedule.0.as_ref().ok().and_then(|schedule| schedule.status.as_ref());
    status.is_some_and(|status| status.observed_generation == schedule.meta().generation)
}

async fn backups_in(client: &Client, namespace: Option<&str>, shared: Arc<Shared>, stop: watch::Receiver<bool>) {
    let ours = watcher::Config::default().labels("app.kubernetes.io/managed-by=quorate-operator");
    let controller = Controller::new(scoped::<Guarded<QuorateBackup>>(client, namespace), watcher::Config::default())
        .with_config(Config::default().debounce(DEBOUNCE).concurrency(PARALLEL))
        .owns(scoped::<Job>(client, namespace), ours)
        .graceful_shutdown_on(stopped(stop));
    let work = |backup: Arc<Guarded<QuorateBackup>>, shared: Arc<Shared>| async move {
        let (name, namespace) = (backup.name_any(), backup.namespace().unwrap_or_default());
        timed(&shared, &*backup, reconcile::reconcile(&shared.context, &name, &namespace)).await
    };
    drain(controller.run(work, again::<Guarded<QuorateBackup>>, shared)).await;
}

async fn schedules_in(client: &Client, namespace: Option<&str>, shared: Arc<Shared>, stop: watch::Receiver<bool>) {
    let (reader, writer) = reflector::store();
    let (gone, changed, of_backup, of_cluster, known) =
        (shared.clone(), shared.clone(), shared.clone(), shared.clone(), reader.clone());
    let cleanup = Cleanup::new(reader.clone(), move |namespace, name| {
        gone.context.metrics.without_schedule(namespace, name);
        gone.context.idle_schedules.forget(namespace, name);
    });
    let (on_event, relisted, listed) = (cleanup.clone(), shared.clone(), reader.clone());
    // What changes by itself is looked at in time; our own writes of it are no reason for another reconcile.
    let changes = watcher(scoped::<Guarded<QuorateBackupSchedule>>(client, namespace), watcher::Config::default())
        .default_backoff()
        .modify(|object| object.meta_mut().managed_fields = None)
        .reflect(writer)
        .inspect(move |event| on_event.after_event(event))
        // The store shows the changes of a new listing only at its end.
        .inspect_ok(move |event| {
            for schedule in matches!(event, watcher::Event::InitDone).then(|| listed.state()).into_iter().flatten() {
                relisted.context.idle_schedules.wake(&schedule.namespace().unwrap_or_default(), &schedule.name_any());
            }
        })
        .applied_objects()
        .predicate_filter(predicates::generation.combine(predicates::annotations), Default::default())
        // Another schedule may have to yield its incremental backups to this one.
        .inspect_ok(move |schedule| changed.context.idle_schedules.wake_all(&schedule.namespace().unwrap_or_default()));
    let controller = Controller::for_stream(changes, reader.clone())
        .with_config(Config::default().debounce(DEBOUNCE).concurrency(PARALLEL))
        .watches(scoped::<Guarded<QuorateBackup>>(client, namespace), watcher::Config::default(), move |backup| {
            let (namespace, name) = (backup.namespace()?, backup.labels().get(SCHEDULE_LABEL)?);
            of_backup.context.idle_schedules.wake(&namespace, name);
            Some(ObjectRef::new(name).within(&namespace))
        })
        .watches(scoped::<Guarded<QuorateCluster>>(client, namespace), watcher::Config::default(), move |cluster| {
            let (all, namespace, name) = (known.state(), cluster.namespace(), cluster.name_any());
            for own in matching(&all, namespace.clone(), |schedule| schedule.spec.cluster_ref.name == name) {
                of_cluster.context.idle_schedules.wake(&own.namespace.unwrap_or_default(), &own.name);
            }
            let is_waiting = cluster.0.is_ok_and(|cluster| coverage::waiting_since(&cluster).is_some());
            matching(&all, namespace, |schedule| is_waiting && coverage::is_active(schedule, &name))
        })
        .watches(scoped::<Guarded<QuorateBackupStore>>(client, namespace), watcher::Config::default(), wake_schedules(&shared))
        .watches(scoped::<PartialObjectMeta<Secret>>(client, namespace), without_helm_releases(), wake_schedules(&shared))
        .graceful_shutdown_on(stopped(stop));
    let work = |object: Arc<Guarded<QuorateBackupSchedule>>, shared: Arc<Shared>| {
        let (name, namespace, cleanup) = (object.name_any(), object.namespace().unwrap_or_default(), cleanup.clone());
        let reader = reader.clone();
        async move {
            let cluster_of = |schedule: &Guarded<QuorateBackupSchedule>| {
                schedule.0.as_ref().ok().map(|schedule| (schedule.namespace(), schedule.spec.cluster_ref.name.clone()))
            };
            let neighbors = || {
                let all = reader.state().into_iter().filter(|other| cluster_of(other) == cluster_of(&object));
                all.filter_map(|other| other.0.clone().ok()).collect()
            };
            let result = timed(&shared, &*object, schedule::reconcile(&shared.context, &name, &namespace, neighbors)).await;
            cleanup.after_reconcile(&object);
            result
        }
    };
    drain(controller.run(work, again::<Guarded<QuorateBackupSchedule>>, shared)).await;
}

async fn stores_in(client: &Client, namespace: Option<&str>, shared: Arc<Shared>, stop: watch::Receiver<bool>) {
    let controller = Controller::new(scoped::<Guarded<QuorateBackupStore>>(client, namespace), watcher::Config::default())
        .with_config(Config::default().debounce(DEBOUNCE).concurrency(PARALLEL))
        .graceful_shutdown_on(stopped(stop));
    let work = |object: Arc<Guarded<QuorateBackupStore>>, shared: Arc<Shared>| async move {
        let (name, namespace) = (object.name_any(), object.namespace().unwrap_or_default());
        timed(&shared, &*object, store::reconcile(&shared.context, &name, &namespace)).await
    };
    drain(controller.run(work, again::<Guarded<QuorateBackupStore>>, shared)).await;
}

async fn tasks_in(client: &Client, namespace: Option<&str>, shared: Arc<Shared>, stop: watch::Receiver<bool>) {
    let controller = Controller::new(scoped::<Guarded<QuorateTask>>(client, namespace), watcher::Config::default())
        .with_config(Config::default().debounce(DEBOUNCE).concurrency(PARALLEL))
        .graceful_shutdown_on(stopped(stop));
    let work = |object: Arc<Guarded<QuorateTask>>, shared: Arc<Shared>| async move {
        let (name, namespace) = (object.name_any(), object.namespace().unwrap_or_default());
        timed(&shared, &*object, task::reconcile(&shared.context, &name, &namespace)).await
    };
    drain(controller.run(work, again::<Guarded<QuorateTask>>, shared)).await;
}

async fn restores_in(client: &Client, namespace: Option<&str>, shared: Arc<Shared>, stop: watch::Receiver<bool>) {
    let controller = Controller::new(scoped::<Guarded<QuorateRestore>>(client, namespace), watcher::Config::default())
        .with_config(Config::default().debounce(DEBOUNCE).concurrency(PARALLEL))
        .graceful_shutdown_on(stopped(stop));
    let work = |object: Arc<Guarded<QuorateRestore>>, shared: Arc<Shared>| async move {
        let (name, namespace) = (object.name_any(), object.namespace().unwrap_or_default());
        timed(&shared, &*object, restore::reconcile(&shared.context, &name, &namespace)).await
    };
    drain(controller.run(work, again::<Guarded<QuorateRestore>>, shared)).await;
}

/// Roles or users. Those that wait for their cluster are looked at again when it is there.
async fn access_in<K: StoreObject>(client: &Client, namespace: Option<&str>, shared: Arc<Shared>, stop: watch::Receiver<bool>) {
    let (reader, writer) = reflector::store();
    let (known, of_role, of_secret) = (reader.clone(), reader.clone(), reader.clone());
    let changes = watcher(scoped::<Guarded<K>>(client, namespace), watcher::Config::default())
        .default_backoff()
        .modify(|object| object.meta_mut().managed_fields = None)
        .reflect(writer)
        .applied_objects()
        .predicate_filter(predicates::generation.combine(predicates::annotations), Default::default());
    let mut controller = Controller::for_stream(changes, reader)
        .with_config(Config::default().debounce(DEBOUNCE).concurrency(PARALLEL))
        .watches(scoped::<Guarded<QuorateCluster>>(client, namespace), watcher::Config::default(), move |cluster| {
            waiting_for(&cluster, &known.state())
        })
        .graceful_shutdown_on(stopped(stop));
    if K::HAS_SECRET {
        let ours = watcher::Config::default().labels("app.kubernetes.io/managed-by=quorate-operator");
        controller = controller
            .owns(scoped::<Secret>(client, namespace), ours)
            .watches(scoped::<Guarded<QuorateRole>>(client, namespace), watcher::Config::default(), move |role| {
                let uses = |user: &K| role.0.as_ref().is_ok_and(|role| user.uses_role(&role.stored_name()));
                matching(&of_role.state(), role.namespace(), uses)
            })
            // Only metadata, because these Secrets have no label to select them by.
            .watches(scoped::<PartialObjectMeta<Secret>>(client, namespace), without_helm_releases(), move |secret| {
                matching(&of_secret.state(), secret.namespace(), |user| user.uses_secret(&secret.name_any()))
            });
    }
    let work = |object: Arc<Guarded<K>>, shared: Arc<Shared>| async move {
        let (name, namespace) = (object.name_any(), object.namespace().unwrap_or_default());
        timed(&shared, &*object, access::reconcile::<K>(&shared.context, &name, &namespace)).await
    };
    drain(controller.run(work, again::<Guarded<K>>, shared)).await;
}

fn without_helm_releases() -> watcher::Config {
    watcher::Config::default().fields("type!=helm.sh/release.v1")
}

/// Wakes the schedules in a changed object's namespace. Their next periodic reconcile reads it.
fn wake_schedules<K: Resource>(shared: &Arc<Shared>) -> impl Fn(K) -> Option<ObjectRef<Guarded<QuorateBackupSchedule>>> + use<K> {
    let shared = shared.clone();
    move |object| {
        shared.context.idle_schedules.wake_all(&object.namespace()?);
        None
    }
}

/// Returns the objects in `namespace` for which `is_affected` holds.
fn matching<K: Resource<DynamicType = ()>>(
    known: &[Arc<Guarded<K>>],
    namespace: Option<String>,
    is_affected: impl Fn(&K) -> bool,
) -> Vec<ObjectRef<Guarded<K>>> {
    let matches = known.iter().filter(|object| object.namespace() == namespace && object.0.as_ref().is_ok_and(&is_affected));
    matches.map(|object| ObjectRef::from_obj(&**object)).collect()
}

/// Those of a cluster's roles or users that its store does not have yet, once it can be written to; and those that are being deleted, which may
/// wait for the cluster, or for its end.
fn waiting_for<K: StoreObject>(cluster: &Guarded<QuorateCluster>, known: &[Arc<Guarded<K>>]) -> Vec<ObjectRef<Guarded<K>>> {
    let Ok(cluster) = &cluster.0 else { return Vec::new() };
    let open = access::store_id(cluster).ok();
    let waits = |object: &&Arc<Guarded<K>>| {
        object.0.as_ref().is_ok_and(|object| {
            let stored = object.status().and_then(|status| status.cluster_id.as_ref());
            let going = object.meta().deletion_timestamp.is_some();
            let of_cluster = object.cluster() == cluster.name_any() && object.namespace() == cluster.namespace();
            of_cluster && (going || (open.is_some() && stored != open.as_ref()))
        })
    };
    known.iter().filter(waits).map(|object| ObjectRef::from_obj(&**object)).collect()
}

async fn stopped(mut stop: watch::Receiver<bool>) {
    let _ = stop.wait_for(|stop| *stop).await;
}

async fn drain<K>(outcomes: impl Stream<Item = Result<(ObjectRef<K>, Action), impl std::error::Error>>)
where
    K: Resource<DynamicType = ()>,
{
    let mut outcomes = pin!(outcomes);
    while let Some(outcome) = outcomes.next().await {
        if let Err(error) = outcome {
            tracing::debug!(%error, "cannot reconcile");
        }
    }
}

fn scoped<K>(client: &Client, namespace: Option<&str>) -> Api<K>
where
    K: Resource<Scope = k8s_openapi::NamespaceResourceScope>,
    K::DynamicType: Default,
{
    match namespace {
        Some(namespace) => Api::namespaced(client.clone(), namespace),
        None => Api::all(client.clone()),
    }
}

/// Maps a changed object to its cluster, and wakes that cluster.
fn told<K: Resource>(
    shared: &Arc<Shared>,
    cluster: impl Fn(&K) -> Option<String> + Send + Sync + 'static,
) -> impl Fn(K) -> Option<ObjectRef<Guarded<QuorateCluster>>> + Send + Sync + 'static {
    let shared = shared.clone();
    move |object| {
        let (namespace, name) = (object.namespace()?, cluster(&object)?);
        shared.context.idle_clusters.wake(&namespace, &name);
        Some(ObjectRef::new(&name).within(&namespace))
    }
}

/// The cluster that an object belongs to.
fn owner_of<K: Resource>(object: &K) -> Option<String> {
    let owner = object.owner_references().iter().find(|owner| owner.kind == "QuorateCluster")?;
    Some(owner.name.clone())
}

/// Works like [`told`] for a pod or claim. A change of a member's pod or claim may call for a repair, so it is urgent.
fn expedite<K: Resource + 'static>(
    shared: &Arc<Shared>,
) -> impl Fn(K) -> Option<ObjectRef<Guarded<QuorateCluster>>> + Send + Sync + 'static {
    let own = shared.clone();
    told(shared, move |object: &K| {
        let name = object.labels().get("app.kubernetes.io/instance")?;
        if object.labels().get("app.kubernetes.io/name").is_some_and(|program| program == "quorate") {
            own.queues.expedite(&object.namespace()?, name);
        }
        Some(name.clone())
    })
}

/// What the log and the failures know an object by.
fn key<K: Resource<DynamicType = ()>>(object: &K) -> String {
    format!("{} {}/{}", K::kind(&()), object.namespace().unwrap_or_default(), object.name_any())
}

/// Runs a reconcile and keeps account of it.
async fn timed<K, F>(shared: &Shared, object: &Guarded<K>, reconcile: F) -> Result<Action, crate::error::Error>
where
    K: Resource<DynamicType = ()>,
    F: Future<Output = Result<Duration, crate::error::Error>>,
{
    if let Err(invalid) = &object.0 {
        let note = Some(
            crate::cut(&format!("the operator cannot read this object: {}", invalid.error), crate::act::event::NOTE_LENGTH)
                .to_string(),
        );
        let event = Event { type_: EventType::Warning, reason: "InvalidSpec".into(), note, action: "Read".into(), secondary: None };
        write::publish(&shared.context.recorder, &event, &object.object_ref(&())).await?;
    }
    let began = Instant::now();
    let result = timeout(RECONCILE_TIMEOUT, reconcile).await.unwrap_or(Err(crate::error::Error::Slow(RECONCILE_TIMEOUT)));
    let outcome = match &result {
        Ok(_) => "success",
        Err(error) if error.is_conflict() => "conflict",
        Err(_) => "error",
    };
    shared.context.metrics.reconciled(outcome, began.elapsed());
    let next = result?;
    shared.failures.lock().expect("no one panics in there").remove(&key(object));
    // Many objects that were found at once should not be looked at at once for ever.
    Ok(Action::requeue(next.mul_f64(rand::random_range(0.9..1.1))))
}

fn again<K: Resource<DynamicType = ()>>(object: Arc<K>, error: &crate::error::Error, shared: Arc<Shared>) -> Action {
    let key = key(&*object);
    if error.is_conflict() {
        tracing::debug!(object = key, "somebody else wrote first");
        return Action::requeue(Duration::from_secs(1));
    }
    let mut failures = shared.failures.lock().expect("no one panics in there");
    let pause = failures.entry(key.clone()).or_insert_with(|| Backoff::new(BACKOFF.0, BACKOFF.1)).pause();
    tracing::warn!(object = key, %error, pause_seconds = pause.as_secs(), "cannot reconcile");
    Action::requeue(pause)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn user(name: &str, cluster: &str, stored: &Value, deleted: &Value) -> Arc<Guarded<QuorateUser>> {
        let object = json!({"apiVersion": "quorate.io/v1alpha1", "kind": "QuorateUser",
            "metadata": {"name": name, "namespace": "ns", "deletionTimestamp": deleted},
            "spec": {"clusterRef": {"name": cluster}}, "status": {"clusterID": stored}});
        Arc::new(serde_json::from_value(object).unwrap())
    }

    /// A cluster's news are for the users that its store lacks or that are to leave it, and for nobody else.
    #[test]
    fn who_waits_for_a_cluster() {
        let (none, going) = (Value::Null, json!("2026-01-01T00:00:00Z"));
        let known = [
            user("new", "kv", &none, &none),
            user("restored", "kv", &json!("1"), &none),
            user("there", "kv", &json!("2"), &none),
            user("going", "kv", &json!("2"), &going),
            user("elsewhere", "other", &none, &going),
        ];
        let told = |replicas: i32| {
            let cluster = json!({"apiVersion": "quorate.io/v1alpha1", "kind": "QuorateCluster", "metadata": {"name": "kv", "namespace": "ns"},
                "spec": {"replicas": replicas}, "status": {"clusterID": "2"}});
            let told = waiting_for(&serde_json::from_value(cluster).unwrap(), &known);
            told.into_iter().map(|object| object.name).collect::<Vec<_>>()
        };
        assert_eq!(told(3), ["new", "restored", "going"]);
        assert_eq!(told(0), ["going"]);
    }
}
