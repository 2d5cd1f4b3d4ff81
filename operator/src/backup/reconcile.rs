//! One QuorateBackup: waits for its cluster and its store, lets a Job take it, has it proved if that is wanted, and tells what came of
//! that.

use std::time::Duration;

use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::Timestamp;
use kube::api::ListParams;
use kube::core::DeserializeGuard;
use kube::{Api, ResourceExt};
use serde_json::json;

use super::retention::keep_of;
use super::{Outcome, SCHEDULE_LABEL, folder, retention, verify, volume_snapshot};
use crate::agent::job::pod::AgentJob;
use crate::agent::job::{self, Progress, forget, image, job, references, trying};
use crate::conditions::{self, LifecycleFields, PhaseUpdate};
use crate::context::ReconcileContext;
use crate::crd::backup::{BackupStatus, QuorateBackupStoreSpec};
use crate::crd::status::ClusterStatus;
use crate::crd::{QuorateBackup, QuorateBackupSchedule, QuorateBackupStore, QuorateCluster, QuorateRestore};
use crate::error::Error;
use crate::kubernetes::write::Write;
use crate::kubernetes::{self, list_readable, pages};
use crate::names::{MemberPhase, MemberRole, Phase, Reason};
use crate::spec::{ValidatedCluster, in_effect};
use crate::{now, once};
use quorate_backup::BackupResult;

/// Until the next look at a backup that waits or runs.
const PACE: Duration = Duration::from_secs(3);
/// The same, while a proof waits to be made again.
const SLOW: Duration = Duration::from_secs(30);
/// A restore that waits for something keeps old backups from being deleted for so long, seconds.
const NEEDED: i64 = 3600;
/// A finished backup needs no more looks.
const DONE: Duration = Duration::from_secs(3600);

/// The annotation that holds the final status, from which a recreated object gets it back.
const RESULT: &str = "quorate.io/result";

/// One reconcile.
pub async fn reconcile(context: &ReconcileContext, name: &str, namespace: &str) -> Result<Duration, Error> {
    let api: Api<QuorateBackup> = Api::namespaced(context.client.clone(), namespace);
    let Some(backup) = api.get_opt(name).await? else { return Ok(DONE) };
    let backup = once::mark(&api, backup).await?;
    let saved = || serde_json::from_str(backup.annotations().get(RESULT).filter(|_| once::is_copy(&backup))?).ok();
    // The API server gives every new object a default status.
    let old = backup.status.clone().unwrap_or_default();
    let old: BackupStatus = if old.phase.is_none() { saved().unwrap_or(old) } else { old };
    let ended = Phase::of(&old.phase).is_some_and(Phase::is_final);
    if backup.metadata.deletion_timestamp.is_some() {
        return Ok(DONE);
    }
    let mut status = old;
    if ended {
        if !verify::is_settled(&backup, &status) {
            verify::advance(context, &backup, &mut status).await?;
        }
        let settled = verify::is_settled(&backup, &status);
        let pace = if verify::is_open(&status) { SLOW } else { PACE };
        write(&api, &backup, status).await?;
        return Ok(if settled { DONE } else { pace });
    }
    let outcome =
        if once::is_copy(&backup) { Outcome::Failed(once::NOT_RUN.into()) } else { step(context, &backup, &mut status).await? };
    let (phase, reason, message) = match outcome {
        Outcome::Waits(message) => (Phase::Pending, Reason::Waiting.as_str(), message),
        Outcome::Runs(failed) => (Phase::Running, "Running", trying("copying the data", failed.as_deref())),
        Outcome::Done => (Phase::Succeeded, "Succeeded", "the backup is complete".to_string()),
        Outcome::Failed(message) => (Phase::Failed, "Failed", message),
    };
    let stamp = LifecycleFields {
        phase: &mut status.phase,
        started_at: &mut status.started_at,
        finished_at: &mut status.finished_at,
        conditions: &mut status.conditions,
    };
    stamp.set(&PhaseUpdate { phase, reason, message: &message, generation: backup.metadata.generation }, now());
    let done = phase == Phase::Failed || (phase == Phase::Succeeded && verify::is_settled(&backup, &status));
    write(&api, &backup, status).await?;
    Ok(if done { DONE } else { PACE })
}

async fn write(api: &Api<QuorateBackup>, backup: &QuorateBackup, mut status: BackupStatus) -> kube::Result<()> {
    let generation = backup.metadata.generation;
    status.observed_generation = generation;
    let before = status.conditions.clone();
    conditions::summarize(&mut status.conditions, None, now());
    if !verify::is_settled(backup, &status) && !verify::is_open(&status) {
        // Starting again from `before` keeps the time of the last transition.
        if before.iter().any(|condition| condition.type_ == "Ready") {
            status.conditions = before;
        }
        conditions::set_condition(
            &mut status.conditions,
            "Ready",
            false,
            Reason::Verifying.as_str(),
            "the backup is being verified",
            generation,
            now(),
        );
    }
    let result = Phase::of(&status.phase)
        .is_some_and(Phase::is_final)
        .then(|| json!(BackupStatus { deleted: Vec::new(), windows: Vec::new(), ..status.clone() }).to_string());
    // A renamed copy must not keep the result of its original.
    match result.or(backup.annotations().get(RESULT).map(|_| String::new())) {
        Some(result) => conditions::write(api, &once::annotate(api, backup, RESULT, &result).await?, status).await,
        None => conditions::write(api, backup, status).await,
    }
    .map(drop)
}

async fn step(context: &ReconcileContext, backup: &QuorateBackup, status: &mut BackupStatus) -> Result<Outcome, Error> {
    let namespace = backup.namespace().unwrap_or_default();
    let jobs: Api<Job> = Api::namespaced(context.client.clone(), &namespace);
    let job_name = format!("{}-backup", backup.name_any());
    match jobs.get_opt(&job_name).await? {
        Some(found) if found.owner_references().iter().any(|owner| Some(&owner.uid) == backup.metadata.uid.as_ref()) => {
            follow(context, backup, status, &found).await
        }
        Some(_) => Ok(Outcome::Waits(format!("job {job_name} is not managed by this backup: delete it, or use another name"))),
        None => match begin(context, backup, status, &job_name).await {
            Err(Error::Kube(error)) if kubernetes::is_denial(&error) => {
                Ok(Outcome::Waits(format!("cannot start the backup: {}", kubernetes::message(&error))))
            }
            outcome => outcome,
        },
    }
}

/// Looks at the Job that takes it.
async fn follow(
    context: &ReconcileContext,
    backup: &QuorateBackup,
    status: &mut BackupStatus,
    found: &Job,
) -> Result<Outcome, Error> {
    let client = &context.client;
    Ok(match job::follow(client, found).await? {
        Progress::Running(failed) => Outcome::Runs(failed),
        Progress::Held(why) => Outcome::Waits(format!("job {}: {why}", found.name_any())),
        Progress::Dark(node) => {
            // Its pod may still write, so the next one does under another name.
            let attempt = status.attempt.map_or(2, |attempt| attempt + 1);
            let api: Api<QuorateBackup> = Api::namespaced(client.clone(), &backup.namespace().unwrap_or_default());
            let patch = json!({"status": {"attempt": attempt}});
            api.merge_status(&backup.name_any(), &patch).await?;
            status.attempt = Some(attempt);
            forget(client, found).await?;
            Outcome::Runs(Some(format!("node {node} is not reporting")))
        }
        // The agent finds the backup in the store, and says once more what it is.
        Progress::Unheard => {
            forget(client, found).await?;
            Outcome::Runs(Some("the backup pod was deleted before its result was read".into()))
        }
        Progress::Failed(why) | Progress::Refuted(why) => Outcome::Failed(why),
        Progress::Done(words) => match serde_json::from_str::<BackupResult>(&words) {
            Ok(result) => {
                record(status, result);
                Outcome::Done
            }
            Err(_) => Outcome::Failed(format!("cannot parse the result of the backup pod: {words:?}")),
        },
    })
}

/// What the agent says of a backup that is in the store.
fn record(status: &mut BackupStatus, BackupResult { manifest, deleted, left, windows }: BackupResult) {
    status.revision = Some(manifest.revision);
    status.taken_at = Timestamp::from_second(manifest.time_ms / 1000).ok().map(Time);
    status.hash_kv = Some(i64::from(manifest.hash));
    status.compact_revision = Some(manifest.compacted);
    status.keys = Some(manifest.keys);
    status.cluster_id = Some(manifest.cluster_id);
    status.server_version = Some(manifest.version);
    status.size = Some(manifest.size);
    status.sha256 = Some(manifest.sha256);
    status.key_id = manifest.key;
    (status.deleted, status.not_deleted, status.windows) = (deleted, left, windows);
}

/// Begins, once there is all that it needs.
async fn begin(
    context: &ReconcileContext,
    backup: &QuorateBackup,
    status: &mut BackupStatus,
    job_name: &str,
) -> Result<Outcome, Error> {
    let client = &context.client;
    let namespace = backup.namespace().unwrap_or_default();
    let clusters: Api<QuorateCluster> = Api::namespaced(client.clone(), &namespace);
    let stores: Api<QuorateBackupStore> = Api::namespaced(client.clone(), &namespace);
    let Some(store) = stores.get_opt(&backup.spec.store_ref.name).await? else {
        return Ok(Outcome::Waits(format!("there is no QuorateBackupStore {}", backup.spec.store_ref.name)));
    };
    if store.spec.volume_snapshot.is_some()
        && let Some(outcome) = volume_snapshot::follow(context, backup, status).await?
    {
        if matches!(outcome, Outcome::Done) && !is_restored_from(context, &namespace).await? {
            let schedule = schedule(context, backup, &namespace).await?;
            let outdated = outdated(context, backup, schedule.as_ref(), &namespace).await?;
            volume_snapshot::prune(&crate::kubernetes::volume_snapshot::api(client, &namespace), &outdated, status).await;
        }
        return Ok(outcome);
    }
    let Some(object) = clusters.get_opt(&backup.spec.cluster_ref.name).await? else {
        return Ok(Outcome::Waits(format!("there is no QuorateCluster {}", backup.spec.cluster_ref.name)));
    };
    let cluster = match in_effect(&object, context.default_image.as_deref()) {
        Ok(cluster) => cluster,
        Err(why) => return Ok(Outcome::Waits(format!("QuorateCluster {}: {why}", object.name_any()))),
    };
    let seen = object.status.clone().unwrap_or_default();
    if crate::crd::import::is_open(seen.import.as_ref()) {
        return Ok(Outcome::Waits(format!("QuorateCluster {} is importing: back up its source until the cutover", cluster.name)));
    }
    // A follower, so that the leader's disk is left to writes; a learner knows less.
    let able = |role: MemberRole| {
        seen.members.iter().filter(move |member| {
            member.role == role.as_str() && member.phase == MemberPhase::Ready.as_str() && member.slot.is_some()
        })
    };
    let members: Vec<_> = able(MemberRole::Voter).chain(able(MemberRole::Leader)).collect();
    let Some(member) = members.first().filter(|_| may_serve(&seen)) else {
        return Ok(Outcome::Waits(format!("QuorateCluster {} has no healthy member to back up", cluster.name)));
    };
    if let (Some(snapshots), Some(slot)) = (&store.spec.volume_snapshot, member.slot.and_then(|slot| slot.try_into().ok())) {
        let subject = volume_snapshot::Subject { object: &object, cluster: &cluster, slot };
        return volume_snapshot::take(context, backup, snapshots, &subject).await;
    }
    let names: Vec<_> = members.iter().map(|member| member.name.as_str()).collect();
    let cluster = super::account::with_usable(client, &object, image::with_proven(client, cluster).await?).await?;
    make_job(context, backup, status, job_name, (&cluster, &store.spec), &names).await
}

/// Returns false if the cluster is known not to serve, or its data is being replaced. While the cluster's own
/// reconciles fail, its availability is unknown, and the agent tries the members that were last healthy.
fn may_serve(status: &ClusterStatus) -> bool {
    status.conditions.iter().filter(|condition| condition.type_ == "Available").any(|available| match available.status.as_str() {
        "True" => true,
        "False" => matches!(Reason::parse(&available.reason), Some(Reason::HandedOver | Reason::NoEndpoints)),
        _ => status.active_task.is_none(),
    })
}

/// Makes the Job that copies the data to the store, from the first of `members` that works.
async fn make_job(
    context: &ReconcileContext,
    backup: &QuorateBackup,
    status: &mut BackupStatus,
    job_name: &str,
    (cluster, store): (&ValidatedCluster, &QuorateBackupStoreSpec),
    members: &[&str],
) -> Result<Outcome, Error> {
    let client = &context.client;
    let (name, namespace) = (backup.name_any(), backup.namespace().unwrap_or_default());
    let (_, _, operator_secret) = cluster.secrets();
    let tls = cluster.tls().then_some(operator_secret.as_str());
    let inputs = references::read(client, &namespace, store, tls).await?;
    if let Some(missing) = &inputs.missing {
        return Ok(Outcome::Waits(missing.clone()));
    }
    let made =
        backup.metadata.creation_timestamp.as_ref().map(|time| time.0.strftime("%Y%m%dT%H%M%SZ").to_string()).unwrap_or_default();
    let uid = backup.uid().unwrap_or_default();
    let attempt = status.attempt.map_or(String::new(), |attempt| format!("-{attempt}"));
    let location = format!("{}{made}-{name}-{}{attempt}.snapshot", folder(store, cluster), &uid[..uid.len().min(8)]);
    let endpoints: Vec<_> = members.iter().map(|member| format!("{}://{}:2379", cluster.scheme(), cluster.host(member))).collect();
    let mut arguments = vec!["backup".to_string(), format!("--endpoint={}", endpoints[0])];
    arguments.extend(backup.labels().get(SCHEDULE_LABEL).map(|schedule| format!("--schedule={schedule}")));
    let schedule = schedule(context, backup, &namespace).await?;
    // What a restore is about to read stays; the next backup deletes it.
    if !is_restored_from(context, &namespace).await? {
        // Deltas belong to the schedule that keeps them: another one of the same cluster must not judge them.
        if let Some(incremental) = schedule.as_ref().and_then(|schedule| schedule.spec.incremental()) {
            arguments.push("--prune-incremental".into());
            let window = incremental.keep_for.as_deref().and_then(quorate_cli::scalar::parse_seconds);
            arguments.extend(window.map(|seconds| format!("--keep-incremental-seconds={seconds}")));
        }
        let outdated = outdated(context, backup, schedule.as_ref(), &namespace).await?;
        arguments.extend(outdated.iter().map(|location| format!("--delete={location}")));
    }
    let owner = json!({
        "apiVersion": "quorate.io/v1alpha1", "kind": "QuorateBackup", "name": name, "uid": uid,
        "controller": true, "blockOwnerDeletion": true,
    });
    let worker = AgentJob {
        image: context.default_image.as_deref(),
        object: Some(&location),
        members: true,
        is_safety_backup: backup.annotations().contains_key(super::SAFETY_OF),
        fallback_endpoints: endpoints[1..].to_vec(),
        ..AgentJob::new(job_name, owner, cluster, (store, &inputs), arguments)
    };
    status.location = Some(location.clone());
    // The name of the object is on record before anything is written under it.
    let api: Api<QuorateBackup> = Api::namespaced(client.clone(), &namespace);
    let early = json!({"status": {"location": location}});
    api.merge_status(&name, &early).await?;
    Ok(job::create(client, &namespace, &job(&worker)).await?.map_or(Outcome::Runs(None), Outcome::Waits))
}

/// The schedule that wants it, if there is one.
async fn schedule(
    context: &ReconcileContext,
    backup: &QuorateBackup,
    namespace: &str,
) -> Result<Option<QuorateBackupSchedule>, Error> {
    let Some(schedule) = backup.labels().get(SCHEDULE_LABEL) else { return Ok(None) };
    let schedules: Api<QuorateBackupSchedule> = Api::namespaced(context.client.clone(), namespace);
    Ok(schedules.get_opt(schedule).await?)
}

/// Whether a restore, or a cluster that begins with a backup, of this namespace may still read from a store. Which objects it will read
/// is known only to the agent that does, since a revision or time leads to others than the one that is named.
async fn is_restored_from(context: &ReconcileContext, namespace: &str) -> Result<bool, Error> {
    let clusters: Api<DeserializeGuard<QuorateCluster>> = Api::namespaced(context.client.clone(), namespace);
    // Pages bound the memory while many backups of one namespace start together.
    let params = ListParams::default().limit(20);
    if !pages::filter_map(&clusters, params, |cluster| cluster.0.is_ok_and(|cluster| begins(&cluster)).then_some(()))
        .await?
        .is_empty()
    {
        return Ok(true);
    }
    let now = now().0;
    match list_readable(Api::namespaced(context.client.clone(), namespace), &ListParams::default()).await {
        // Definitions older than this operator.
        Err(kube::Error::Api(status)) if status.is_not_found() => Ok(false),
        restores => Ok(restores?.iter().any(|restore| reads(restore, now))),
    }
}

/// The cluster begins with a backup, and has not begun.
fn begins(cluster: &QuorateCluster) -> bool {
    let formed = cluster.status.as_ref().is_some_and(|status| status.cluster_id.is_some());
    cluster.spec.bootstrap.is_some() && !formed && cluster.metadata.deletion_timestamp.is_none()
}

/// The restore is under way, or may soon be.
fn reads(restore: &QuorateRestore, now: Timestamp) -> bool {
    match restore.status.as_ref().and_then(|status| status.phase.as_deref()).map(Phase::parse) {
        None | Some(Some(Phase::Pending)) => {
            restore.creation_timestamp().is_some_and(|made| now.as_second() - made.0.as_second() < NEEDED)
        }
        Some(Some(Phase::Rejoining)) => false,
        Some(phase) => !phase.is_some_and(Phase::is_final),
    }
}

/// Returns the objects of the same schedule and cluster that `backup` supersedes once it succeeds.
async fn outdated(
    context: &ReconcileContext,
    backup: &QuorateBackup,
    schedule: Option<&QuorateBackupSchedule>,
    namespace: &str,
) -> Result<Vec<String>, Error> {
    let Some((schedule, keep)) = schedule.and_then(|known| Some((known.name_any(), keep_of(&known.spec, now().0)?))) else {
        return Ok(Vec::new());
    };
    let clusters: Api<QuorateCluster> = Api::namespaced(context.client.clone(), namespace);
    let Some(cluster) = clusters.get_opt(&backup.spec.cluster_ref.name).await? else { return Ok(Vec::new()) };
    let all = list_readable(
        Api::namespaced(context.client.clone(), namespace),
        &ListParams::default().labels(&format!("{SCHEDULE_LABEL}={schedule}")),
    )
    .await?;
    // This one will be among those that are kept.
    let old = retention::superseded(&all, &keep.beside_one(), &backup.spec.store_ref.name, &cluster);
    Ok(old.into_iter().filter_map(|old| old.status.as_ref()?.location.clone()).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::crd::restore::RestoreStatus;
    use crate::kubernetes::fake::Fake;

    #[tokio::test]
    async fn backup_starts_despite_a_failing_cluster_a_missing_account_and_a_rejected_annotation() {
        let fake = Fake::default();
        let path = |rest: &str| format!("/apis/quorate.io/v1alpha1/namespaces/ns/quorate{rest}");
        let object = |kind: &str, name: &str, spec| json!({"apiVersion": "quorate.io/v1alpha1", "kind": kind, "metadata": {"name": name, "namespace": "ns", "uid": "u"}, "spec": spec});
        let mut cluster = object("QuorateCluster", "kv", json!({"tls": {"mode": "Disabled"}}));
        cluster["status"] = json!({
            "members": [{"name": "kv-0", "id": "1", "slot": 0, "role": "Leader", "phase": "Ready"}],
            "conditions": [{"type": "Available", "status": "Unknown", "reason": "Refused", "message": "", "lastTransitionTime": now()}],
        });
        fake.put(&path("clusters/kv"), cluster);
        fake.put(&path("clusters"), json!({"metadata": {}, "items": []}));
        fake.put(&path("backupstores/s"), object("QuorateBackupStore", "s", json!({"s3": {"bucket": "b"}})));
        fake.put(
            &path("backups/b"),
            object("QuorateBackup", "b", json!({"clusterRef": {"name": "kv"}, "storeRef": {"name": "s"}})),
        );
        let context = fake.context().await;
        fake.reject("quoratebackups/b", 403);
        let backup: QuorateBackup = serde_json::from_value(fake.get(&path("backups/b")).unwrap()).unwrap();
        once::mark(&Api::namespaced(context.client.clone(), "ns"), backup.clone()).await.unwrap();
        fake.accept_all();
        fake.reject("/jobs", 500);
        let outcome = step(&context, &backup, &mut BackupStatus::default()).await.unwrap();
        assert!(matches!(outcome, Outcome::Waits(why) if why == "cannot start the backup: denied by a policy"));
        fake.accept_all();
        assert!(matches!(step(&context, &backup, &mut BackupStatus::default()).await.unwrap(), Outcome::Runs(None)));
        let job = fake.get("/apis/batch/v1/namespaces/ns/jobs/b-backup").unwrap();
        assert_eq!(job["spec"]["template"]["spec"]["serviceAccountName"], "default");
    }

    /// Nothing is deleted under a restore that is under way, or under a cluster that is about to begin with a backup; one that waits for
    /// ever keeps nothing for ever.
    #[test]
    fn what_is_still_read() {
        let at = |second: i64| Timestamp::from_second(second).unwrap();
        let restore = |phase: Option<&str>, made: i64| {
            let spec = json!({"clusterRef": {"name": "kv"}, "confirm": "1", "source": {"backupRef": {"name": "b"}}});
            let mut restore = QuorateRestore::new("r", serde_json::from_value(spec).unwrap());
            restore.metadata.creation_timestamp = Some(Time(at(made)));
            restore.status = phase.map(|phase| RestoreStatus { phase: Some(phase.into()), ..RestoreStatus::default() });
            reads(&restore, at(10_000))
        };
        assert!(restore(None, 9_999) && restore(Some("Pending"), 6_401) && !restore(Some("Pending"), 6_400));
        assert!(["BackingUp", "Admitted", "Running"].into_iter().all(|phase| restore(Some(phase), 0)));
        assert!(["Rejoining", "Succeeded", "Failed"].into_iter().all(|phase| !restore(Some(phase), 9_999)));
        let mut cluster = crate::spec::tests::sample();
        assert!(!begins(&cluster));
        cluster.spec.bootstrap = Some(serde_json::from_value(json!({"restore": {"backupRef": {"name": "b"}}})).unwrap());
        assert!(begins(&cluster));
        cluster.status.get_or_insert_default().cluster_id = Some("1".into());
        assert!(!begins(&cluster));
    }
}
