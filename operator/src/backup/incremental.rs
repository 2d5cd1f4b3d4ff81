//! The Deployment of a schedule that keeps deltas: one pod, which follows the cluster for as long as the schedule is there. Building it
//! and judging its report is pure.
//!
//! The agent has no rights in Kubernetes: the operator reads its page.

use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use k8s_openapi::jiff::Timestamp;
use kube::api::{Patch, PatchParams};
use kube::{Api, ResourceExt};
use serde_json::{Value, json};

use super::retention::{RunningChain, verdict};
use super::{SCHEDULE_LABEL, folder};
use crate::address::every_address_here;
use crate::agent::job::deployment::{self, PORT};
use crate::agent::job::pod::AgentJob;
use crate::agent::job::references::{ReferencedObjects, Sharing};
use crate::agent::job::{image, labels, references};
use crate::conditions::set_condition;
use crate::context::ReconcileContext;
use crate::crd::backup::{IncrementalSpec, IncrementalStatus, QuorateBackupStoreSpec, ScheduleStatus};
use crate::crd::{QuorateBackup, QuorateBackupSchedule, QuorateBackupStore, QuorateCluster};
use crate::error::Error;
use crate::idle::schedule::Agent;
use crate::kubernetes::write::{MANAGER, Write};
use crate::names::Reason;
use crate::spec::{ValidatedCluster, check_supported, in_effect};
use crate::{kubernetes, now};
use quorate_backup::Report;

/// The condition that says whether changes are kept as they should be.
const CONDITION: &str = "ContinuousBackup";
/// The annotation of the agent's pod that tells what Secrets held when it was made.
const INPUTS: &str = "quorate.io/inputs";
/// The status tells how far deltas reach in steps of so many seconds.
const STEP: i64 = 30;
/// Deltas may lag behind by so many intervals, and at least so many seconds, before that is called trouble.
const LAG: (u64, u64) = (3, 60);

/// The Deployment's name.
fn name(schedule: &str) -> String {
    format!("{schedule}-deltas")
}

/// Keeps the Deployment as the schedule wants it, and finds its agent. `None` without incremental backups.
pub(super) async fn deploy(
    context: &ReconcileContext,
    schedule: &QuorateBackupSchedule,
    neighbors: &[QuorateBackupSchedule],
) -> Result<Option<Agent>, Error> {
    let (namespace, own) = (schedule.namespace().unwrap_or_default(), schedule.name_any());
    let deployments: Api<Deployment> = Api::namespaced(context.client.clone(), &namespace);
    let Some(spec) = schedule.spec.incremental() else {
        let has_run = |status: &ScheduleStatus| status.incremental.is_some() || condition(status).is_some();
        if schedule.status.as_ref().is_some_and(has_run) {
            stop(&deployments, schedule).await?;
        }
        return Ok(None);
    };
    let (cluster, store, inputs) = match prepare(context, schedule, neighbors, &namespace).await? {
        Ok(prepared) => prepared,
        Err(obstacle) => {
            if obstacle.0 == Reason::KeptByAnother {
                // The other one's agent would write beside this one's.
                stop(&deployments, schedule).await?;
            }
            return Ok(Some(Agent { location: Err(obstacle), rejection: None }));
        }
    };
    let object = deployment(schedule, spec, &cluster, &store, &inputs, context.default_image.as_deref());
    let rejection = match deployments.send_patch(&name(&own), &PatchParams::apply(MANAGER).force(), &Patch::Apply(&object)).await {
        Err(error) if kubernetes::is_denial(&error) => {
            Some(format!("cannot apply deployment {}: {}", name(&own), kubernetes::message(&error)))
        }
        result => result.map(|_| None)?,
    };
    let location = if object["spec"]["replicas"] == json!(1) {
        let address = deployment::address(&context.client, &namespace, &name(&own), &selector(&own)).await?;
        address.map(|address| (folder(&store, &cluster), address)).map_err(|why| (Reason::Unreachable, why.to_string()))
    } else {
        Err((Reason::Suspended, "the schedule is suspended, or the cluster is hibernated".into()))
    };
    Ok(Some(Agent { location, rejection }))
}

fn condition(status: &ScheduleStatus) -> Option<&Condition> {
    status.conditions.iter().find(|condition| condition.type_ == CONDITION)
}

/// Returns true if the agent works or is not meant to, so that its Deployment needs no attention.
pub(super) fn is_settled(status: &ScheduleStatus) -> bool {
    condition(status).is_none_or(|condition| condition.status == "True" || condition.reason == Reason::Suspended.as_str())
}

/// Records how far the agent is, without the API server. Returns true if its files need a new full backup.
/// `backups` are those of the schedule. `is_awaited`: a cluster waits for its exact revision.
pub(super) async fn observe(
    context: &ReconcileContext,
    (schedule, agent): (&QuorateBackupSchedule, Option<&Agent>),
    backups: &[QuorateBackup],
    is_awaited: bool,
    status: &mut ScheduleStatus,
) -> bool {
    let (namespace, own) = (schedule.namespace().unwrap_or_default(), schedule.name_any());
    let Some((spec, Agent { location, rejection })) = schedule.spec.incremental().zip(agent) else {
        // The gauge may belong to a deleted schedule with the same name.
        context.metrics.covered(&namespace, &own, None);
        status.incremental = None;
        status.conditions.retain(|condition| condition.type_ != CONDITION);
        return false;
    };
    let mut needs_full = false;
    let (flowing, reason, message, report) = match location {
        Err((reason, why)) => (false, *reason, why.clone(), None),
        Ok((directory, address)) => match deployment::report::<Report>(*address).await {
            Err(why) => (false, Reason::Unreachable, why, None),
            Ok(report) => {
                let chain = RunningChain { store: &schedule.spec.store_ref.name, directory, report: &report };
                needs_full = !report.cluster_id.is_empty() && chain.needs_full(backups, Timestamp::now());
                let has_base = backups.iter().any(|backup| chain.continues(backup) && verdict(backup) != Some(false));
                match judge(&report, spec, Timestamp::now()) {
                    (true, ..) if !has_base => {
                        (false, Reason::NoFullBackup, format!("{directory} has no full backup that the changes continue"), None)
                    }
                    (flowing, reason, message) => (flowing, reason, message, has_base.then_some(report)),
                }
            }
        },
    };
    if reason == Reason::KeptByAnother {
        status.incremental = None;
    }
    if let Some(report) = report.as_ref().filter(|report| report.covered_ms > 0) {
        // Once the stream stops, the revision must be exact: a quorum recovery compares the survivor with it.
        let mut kept = status.incremental.as_ref().filter(|_| flowing && !is_awaited).cloned();
        tell(&mut kept, report);
        status.incremental = kept;
        context.metrics.covered(&namespace, &own, Some(report.covered_ms as f64 / 1000.0));
    } else if matches!(reason, Reason::KeptByAnother | Reason::Suspended) {
        // For a hibernated cluster, its condition BackedUp raises the alert instead.
        context.metrics.covered(&namespace, &own, None);
    } else {
        // Who is to be alarmed by a store that lags must be by one that nothing reaches.
        context.metrics.covered(&namespace, &own, reached(schedule, status.incremental.as_ref()));
    }
    // An agent from before the rejection may still run, so its report counts.
    let (reason, message) = match rejection {
        Some(rejection) => (if flowing { reason } else { Reason::Refused }, format!("{message}; {rejection}")),
        None => (reason, message),
    };
    set_condition(&mut status.conditions, CONDITION, flowing, reason.as_str(), &message, schedule.metadata.generation, now());
    needs_full
}

/// Up to when the store is known to hold everything, seconds since 1970, while the agent itself tells nothing.
fn reached(schedule: &QuorateBackupSchedule, told: Option<&IncrementalStatus>) -> Option<f64> {
    let told = told.and_then(|told| told.covered_until.clone());
    told.or_else(|| schedule.creation_timestamp()).map(|at| at.0.as_second() as f64)
}

/// The cluster and the store, or what is waited for.
async fn prepare(
    context: &ReconcileContext,
    schedule: &QuorateBackupSchedule,
    neighbors: &[QuorateBackupSchedule],
    namespace: &str,
) -> Result<Result<(ValidatedCluster, QuorateBackupStoreSpec, ReferencedObjects), (Reason, String)>, Error> {
    if let Some(rival) = rival(schedule, neighbors) {
        return Ok(Err((
            Reason::KeptByAnother,
            format!("QuorateBackupSchedule {rival} already keeps incremental backups of this cluster in this store"),
        )));
    }
    let deployments: Api<Deployment> = Api::namespaced(context.client.clone(), namespace);
    let name = name(&schedule.name_any());
    if deployments.get_opt(&name).await?.is_some_and(|known| !belongs(&known, schedule)) {
        return Ok(Err((
            Reason::Waiting,
            format!("deployment {name} is not managed by this schedule: delete it, or use another name"),
        )));
    }
    let clusters: Api<QuorateCluster> = Api::namespaced(context.client.clone(), namespace);
    let stores: Api<QuorateBackupStore> = Api::namespaced(context.client.clone(), namespace);
    let (cluster, store) = (&schedule.spec.cluster_ref.name, &schedule.spec.store_ref.name);
    let Some(object) = clusters.get_opt(cluster).await? else {
        return Ok(Err((Reason::Waiting, format!("QuorateCluster {cluster} does not exist"))));
    };
    let Some(store_object) = stores.get_opt(store).await? else {
        return Ok(Err((Reason::Waiting, format!("QuorateBackupStore {store} does not exist"))));
    };
    if store_object.spec.volume_snapshot.is_some() {
        let why = "a store of volume snapshots does not support incremental backups: use another type of store, or remove \
            spec.incremental";
        return Ok(Err((Reason::VolumeSnapshots, why.into())));
    }
    let cluster = match in_effect(&object, context.default_image.as_deref()) {
        Ok(cluster) => image::with_proven(&context.client, cluster).await?,
        Err(why) => return Ok(Err((Reason::Waiting, format!("QuorateCluster {cluster}: {why}")))),
    };
    // Full backups also work with an unsupported server, and help to upgrade it safely.
    let running = object.status.as_ref().filter(|_| !schedule.spec.suspend && cluster.replicas() > 0);
    if let Some(Err(why)) = running.and_then(|status| status.version.as_deref()).map(check_supported) {
        return Ok(Err((Reason::Waiting, format!("QuorateCluster {}: {why}", cluster.name))));
    }
    let (_, _, operator_secret) = cluster.secrets();
    let tls = cluster.tls().then_some(operator_secret.as_str());
    let inputs = references::read(&context.client, namespace, &store_object.spec, tls).await?;
    // An agent that runs goes on with what it was given; only a new one would wait in vain.
    if let Some(missing) = &inputs.missing {
        return Ok(Err((Reason::Waiting, missing.clone())));
    }
    if inputs.sharing == Sharing::OnePod {
        let why = "the store's volume is ReadWriteOncePod: the pod for incremental backups would block all other backups; use a volume \
            with another access mode";
        return Ok(Err((Reason::VolumeForOnePod, why.into())));
    }
    Ok(Ok((cluster, store_object.spec, inputs)))
}

/// Puts the report into the status, in steps: each change of it is written, and read by everybody who watches.
fn tell(known: &mut Option<IncrementalStatus>, report: &Report) {
    let covered_until = Timestamp::from_second(report.covered_ms / 1000).ok().map(Time);
    let new = IncrementalStatus {
        cluster_id: Some(report.cluster_id.clone()),
        since_revision: Some(report.since),
        revision: Some(report.revision),
        covered_until,
    };
    let second = |status: &IncrementalStatus| status.covered_until.as_ref().map_or(0, |until| until.0.as_second());
    let near = known.as_ref().is_some_and(|known| {
        (&known.cluster_id, known.since_revision) == (&new.cluster_id, new.since_revision)
            && (second(known)..second(known) + STEP).contains(&second(&new))
    });
    if !near {
        *known = Some(new);
    }
}

/// The schedule that keeps the same deltas already: of those that want to, the oldest does.
fn rival(schedule: &QuorateBackupSchedule, all: &[QuorateBackupSchedule]) -> Option<String> {
    let place = |of: &QuorateBackupSchedule| (of.spec.cluster_ref.name.clone(), of.spec.store_ref.name.clone());
    let age = |of: &QuorateBackupSchedule| (of.metadata.creation_timestamp.clone(), of.name_any());
    let same = all.iter().filter(|other| {
        let lives = other.metadata.deletion_timestamp.is_none() && other.spec.incremental().is_some();
        lives && other.uid() != schedule.uid() && place(other) == place(schedule) && age(other) < age(schedule)
    });
    same.min_by_key(|other| age(other)).map(|other| other.name_any())
}

/// The Deployment is this schedule's.
fn belongs(deployment: &Deployment, schedule: &QuorateBackupSchedule) -> bool {
    deployment.owner_references().iter().any(|owner| Some(&owner.uid) == schedule.metadata.uid.as_ref())
}

/// Takes the schedule's own Deployment away, if there is one.
async fn stop(deployments: &Api<Deployment>, schedule: &QuorateBackupSchedule) -> kube::Result<()> {
    let name = name(&schedule.name_any());
    let Some(known) = deployments.get_opt(&name).await?.filter(|known| belongs(known, schedule)) else { return Ok(()) };
    if known.metadata.deletion_timestamp.is_some() {
        return Ok(());
    }
    deployments.discard(&known).await
}

/// What the report means: whether all is well, why not, in words.
fn judge(report: &Report, deltas: &IncrementalSpec, now: Timestamp) -> (bool, Reason, String) {
    if let Some(error) = &report.error {
        return (false, Reason::AgentFails, error.clone());
    }
    if let Some(error) = &report.clock_error {
        return (false, Reason::ClockSkew, format!("{error}: the newest writes can be restored only by revision"));
    }
    if report.covered_ms == 0 {
        return (false, Reason::Starting, "the store has no backup yet".into());
    }
    let lag = u64::try_from(now.as_millisecond() - report.covered_ms).unwrap_or(0) / 1000;
    if lag > (LAG.0 * deltas.seconds()).max(LAG.1) {
        let covered = Timestamp::from_second(report.covered_ms / 1000).unwrap_or(Timestamp::UNIX_EPOCH);
        return (false, Reason::Behind, format!("the store may lack changes since {covered}"));
    }
    (true, Reason::UpToDate, "changes are copied to the store continuously".into())
}

/// The name under which members hold history back: another one for each place, though the folder in it be the same.
fn holder(store: &QuorateBackupStoreSpec, cluster: &ValidatedCluster) -> String {
    let part = |text: &Option<String>| text.clone().unwrap_or_default();
    let place = match (&store.s3, &store.gcs, &store.azure, &store.volume) {
        (Some(s3), ..) => ["s3".into(), part(&s3.endpoint), part(&s3.region), s3.bucket.clone()],
        (_, Some(gcs), ..) => ["gcs".into(), part(&gcs.endpoint), String::new(), gcs.bucket.clone()],
        (_, _, Some(azure), _) => ["azure".into(), part(&azure.endpoint), azure.account.clone(), azure.container.clone()],
        (.., volume) => {
            ["volume".into(), String::new(), String::new(), volume.as_ref().map_or(String::new(), |v| v.claim_name.clone())]
        }
    };
    format!("agent-{}", crate::short_hash(json!([place, folder(store, cluster)]).to_string().as_bytes()))
}

fn deployment(
    schedule: &QuorateBackupSchedule,
    deltas: &IncrementalSpec,
    cluster: &ValidatedCluster,
    store: &QuorateBackupStoreSpec,
    inputs: &ReferencedObjects,
    default_image: Option<&str>,
) -> Value {
    let own = schedule.name_any();
    let name = name(&own);
    let mut labels = labels();
    labels.insert(SCHEDULE_LABEL.into(), own.clone().into());
    labels.insert("app.kubernetes.io/component".into(), "deltas".into());
    let mut arguments = vec![
        "incremental".to_string(),
        format!("--prefix={}", folder(store, cluster)),
        format!("--gc-hold={}", holder(store, cluster)),
        format!("--interval={}", deltas.seconds()),
        format!("--listen={}:{PORT}", every_address_here()),
    ];
    let members = (0..cluster.replicas()).map(|slot| cluster.host(&cluster.pod(slot)));
    arguments.extend(members.map(|host| format!("--endpoint={}://{host}:2379", cluster.scheme())));
    let owner = json!({
        "apiVersion": "quorate.io/v1alpha1", "kind": "QuorateBackupSchedule", "name": own,
        "uid": schedule.uid().unwrap_or_default(), "controller": true, "blockOwnerDeletion": true,
    });
    let worker = AgentJob {
        labels,
        image: default_image,
        members: true,
        ..AgentJob::new(&name, owner, cluster, (store, inputs), arguments)
    };
    let wanted = i32::from(!schedule.spec.suspend && cluster.replicas() > 0);
    let selector = json!({SCHEDULE_LABEL: own, "app.kubernetes.io/component": "deltas"});
    let mut object = deployment::deployment(&worker, &selector, wanted);
    // It reads credentials and keys when it starts.
    object["spec"]["template"]["metadata"]["annotations"][INPUTS] = json!(inputs.hash);
    object
}

/// Selects the agent's pods.
fn selector(schedule: &str) -> String {
    format!("{SCHEDULE_LABEL}={schedule},app.kubernetes.io/component=deltas")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::build::tests::is_known;
    use crate::crd::backup::VolumeStore;
    use crate::spec::tests::sample;

    fn schedule(spec: Value) -> QuorateBackupSchedule {
        let mut schedule = QuorateBackupSchedule::new("nightly", serde_json::from_value(spec).unwrap());
        schedule.metadata.namespace = Some("ns".into());
        schedule.metadata.uid = Some("77".into());
        schedule
    }

    /// An agent that never told anything is as far behind as its schedule is old; one that did, as far as it last told.
    #[test]
    fn silence_is_behind() {
        let mut one =
            schedule(json!({"clusterRef": {"name": "kv"}, "storeRef": {"name": "s"}, "schedule": "0 3 * * *", "incremental": {}}));
        assert_eq!(reached(&one, None), None);
        one.metadata.creation_timestamp = Some(Time(Timestamp::from_second(1000).unwrap()));
        assert_eq!(reached(&one, None), Some(1000.0));
        let mut told = IncrementalStatus::default();
        assert_eq!(reached(&one, Some(&told)), Some(1000.0));
        told.covered_until = Some(Time(Timestamp::from_second(2000).unwrap()));
        assert_eq!(reached(&one, Some(&told)), Some(2000.0));
    }

    /// The Deployment is known to Kubernetes, asks every member, and stops with the schedule or the cluster.
    #[test]
    fn the_deployment() {
        let wished = json!({"clusterRef": {"name": "kv"}, "storeRef": {"name": "s"}, "schedule": "0 3 * * *", "incremental": {"interval": "1m"}});
        let (mut schedule, mut cluster) = (schedule(wished), in_effect(&sample(), Some("q:1")).unwrap());
        let store = QuorateBackupStoreSpec {
            volume: Some(VolumeStore { claim_name: "c".into(), prefix: Some("lab".into()) }),
            ..Default::default()
        };
        let build = |schedule: &QuorateBackupSchedule, cluster: &ValidatedCluster| {
            deployment(
                schedule,
                schedule.spec.incremental().unwrap(),
                cluster,
                &store,
                &ReferencedObjects { hash: "h1".into(), ..ReferencedObjects::default() },
                None,
            )
        };
        let object = build(&schedule, &cluster);
        is_known::<Deployment>(&object);
        assert_eq!(object["spec"]["replicas"], 1);
        assert_eq!(object["spec"]["template"]["metadata"]["annotations"]["quorate.io/inputs"], "h1");
        let text = object.to_string();
        for word in [
            "--prefix=lab/ns/kv/6f0c/",
            "--interval=60",
            "https://kv-2.kv-peer.ns.svc:2379",
            "kv-operator-tls",
            "runAsNonRoot",
            "tolerationSeconds",
        ] {
            assert!(text.contains(word), "{word}: {text}");
        }
        schedule.spec.suspend = true;
        assert_eq!(build(&schedule, &cluster)["spec"]["replicas"], 0);
        schedule.spec.suspend = false;
        cluster.spec.replicas = 0;
        assert_eq!(build(&schedule, &cluster)["spec"]["replicas"], 0);
        let mut object = sample();
        object.spec.replicas = 0;
        object.status = serde_json::from_value(json!({"replicas": 3})).unwrap();
        assert_eq!(build(&schedule, &in_effect(&object, Some("q:1")).unwrap())["spec"]["replicas"], 1, "the members still run");
    }

    /// Two places hold history back under two names, though the folder be the same; credentials make no other place.
    #[test]
    fn holders() {
        let cluster = in_effect(&sample(), Some("q:1")).unwrap();
        let name = |store: Value| holder(&serde_json::from_value(store).unwrap(), &cluster);
        let places = [
            json!({"s3": {"bucket": "b"}}),
            json!({"s3": {"bucket": "c"}}),
            json!({"s3": {"bucket": "b", "endpoint": "http://x"}}),
            json!({"s3": {"bucket": "b", "prefix": "p"}}),
            json!({"gcs": {"bucket": "b"}}),
            json!({"azure": {"account": "a", "container": "b"}}),
            json!({"azure": {"account": "b", "container": "b"}}),
            json!({"volume": {"claimName": "b"}}),
            json!({"volume": {"claimName": "c"}}),
        ];
        let names: std::collections::BTreeSet<String> = places.iter().map(|place| name(place.clone())).collect();
        assert_eq!(names.len(), places.len());
        assert_eq!(name(json!({"s3": {"bucket": "b", "credentialsSecretRef": {"name": "k"}}})), name(places[0].clone()));
    }

    /// Of schedules that want the same deltas the oldest keeps them; another store, a schedule without deltas and one that goes are none.
    #[test]
    fn one_keeper() {
        let one = |name: &str, store: &str, made: i64, deltas: bool| {
            let mut spec = json!({"clusterRef": {"name": "kv"}, "storeRef": {"name": store}, "schedule": "0 3 * * *"});
            if deltas {
                spec["deltas"] = json!({});
            }
            let mut schedule = QuorateBackupSchedule::new(name, serde_json::from_value(spec).unwrap());
            schedule.metadata.uid = Some(name.into());
            schedule.metadata.creation_timestamp = Some(Time(Timestamp::from_second(made).unwrap()));
            schedule
        };
        let mut all = vec![one("b", "s", 5, true), one("a", "s", 5, true), one("c", "s", 1, false), one("d", "t", 1, true)];
        let rivals = |all: &[QuorateBackupSchedule]| all.iter().map(|schedule| rival(schedule, all)).collect::<Vec<_>>();
        assert_eq!(rivals(&all), [Some("a".to_string()), None, None, None]);
        all[1].metadata.deletion_timestamp = Some(Time(Timestamp::UNIX_EPOCH));
        assert_eq!(rival(&all[0], &all), None);
    }

    /// What the page says is called by its name.
    #[test]
    fn reports() {
        let now = Timestamp::from_second(1000).unwrap();
        let report = Report { covered_ms: 990_000, since: 4, revision: 9, ..Report::default() };
        let deltas = IncrementalSpec::default();
        assert!(judge(&report, &deltas, now).0);
        assert_eq!(judge(&Report { covered_ms: 900_000, ..report.clone() }, &deltas, now).1, Reason::Behind);
        assert_eq!(judge(&Report { covered_ms: 0, ..report.clone() }, &deltas, now).1, Reason::Starting);
        assert_eq!(judge(&Report { clock_error: Some("x".into()), ..report.clone() }, &deltas, now).1, Reason::ClockSkew);
        assert_eq!(judge(&Report { error: Some("x".into()), ..report }, &deltas, now).1, Reason::AgentFails);
        assert_eq!(IncrementalSpec { interval: "2m".into(), keep_for: None }.seconds(), 120);
    }

    /// Reports that differ by a few seconds leave the status as it is, and the words of one that does not move stay the same.
    #[test]
    fn steps() {
        let report = |since, revision, second: i64| Report { since, revision, covered_ms: second * 1000 + 7, ..Report::default() };
        let mut status = None;
        let mut told = |report: &Report| {
            tell(&mut status, report);
            let known = status.clone().unwrap();
            (known.revision.unwrap(), known.covered_until.unwrap().0.as_second())
        };
        assert_eq!(told(&report(1, 5, 100)), (5, 100));
        assert_eq!((told(&report(1, 6, 110)), told(&report(1, 7, 129))), ((5, 100), (5, 100)));
        assert_eq!((told(&report(1, 8, 130)), told(&report(9, 9, 131))), ((8, 130), (9, 131)));
        assert_eq!(told(&report(9, 9, 120)), (9, 120));
        let words = |now| judge(&report(1, 5, 100), &IncrementalSpec::default(), Timestamp::from_second(now).unwrap());
        assert_eq!((words(500), words(500).1), (words(900), Reason::Behind));
    }
}
