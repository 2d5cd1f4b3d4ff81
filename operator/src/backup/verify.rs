//! The proof of one QuorateBackup: a Job that restores it into a server of its own, and what came of that.
//!
//! Invariant: only what was found in the store refutes a backup. A proof that could not be made, since the store was out of reach or the
//! pod had no room, is made again after a while, and leaves standing what was known before.

use std::collections::BTreeMap;

use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::jiff::Timestamp;
use kube::api::DeleteParams;
use kube::{Api, Client, ResourceExt};
use serde_json::json;

use super::{SCHEDULE_LABEL, record};
use crate::agent::job::pod::AgentJob;
use crate::agent::job::{self, Progress, failed_at, follow, forget, image, job, references};
use crate::conditions::set_condition_to;
use crate::context::ReconcileContext;
use crate::crd::backup::BackupStatus;
use crate::crd::{QuorateBackup, QuorateBackupSchedule, QuorateBackupStore, QuorateCluster};
use crate::error::Error;
use crate::kubernetes::volume_snapshot::{self, SnapshotState};
use crate::kubernetes::write::Write;
use crate::names::Reason;
use crate::now;
use crate::spec::in_effect;
use quorate_backup::Verified;
use quorate_backup::restore::ROOM;

use crate::backup_state::{VERIFY, asked};
pub use crate::backup_state::{is_open, is_running, is_settled};

/// Annotations that ask for one.
pub fn asking(value: &str) -> BTreeMap<&'static str, &str> {
    [(VERIFY, value)].into()
}

/// The name of the Job of a proof. A backup's name leaves room for ten letters.
fn job_name(backup: &str, asked: &str) -> String {
    match asked {
        "" => format!("{backup}-verify"),
        _ => format!("{backup}-v{}", &crate::short_hash(asked.as_bytes())[..8]),
    }
}

/// Before a proof that could not be made is made again, seconds.
const AGAIN: i64 = 600;

/// What came of a proof.
enum VerificationState {
    /// It shows what was recorded.
    Shown(Verified),
    /// It does not, or cannot; why.
    Refuted(String),
    /// Nobody knows; why.
    Open(String),
}

/// Does what is next; the status says what was found.
pub async fn advance(context: &ReconcileContext, backup: &QuorateBackup, status: &mut BackupStatus) -> Result<(), Error> {
    let (name, namespace) = (backup.name_any(), backup.namespace().unwrap_or_default());
    let jobs: Api<Job> = Api::namespaced(context.client.clone(), &namespace);
    let asked = asked(backup).unwrap_or_default();
    let job_name = job_name(&name, &asked);
    let proof = match jobs.get_opt(&job_name).await? {
        Some(found) if found.owner_references().iter().any(|owner| Some(&owner.uid) == backup.metadata.uid.as_ref()) => {
            match follow(&context.client, &found).await? {
                Progress::Running(_) => return Ok(()),
                Progress::Held(why) => VerificationState::Open(why),
                Progress::Unheard | Progress::Dark(_) => return Ok(forget(&context.client, &found).await?),
                Progress::Refuted(why) => VerificationState::Refuted(why),
                Progress::Failed(_) if is_due_again(&found, now().0) => return Ok(forget(&context.client, &found).await?),
                Progress::Failed(why) => VerificationState::Open(why),
                Progress::Done(words) => match serde_json::from_str::<Verified>(&words) {
                    Ok(verified) => VerificationState::Shown(verified),
                    Err(_) => VerificationState::Open(format!("cannot parse the result of the backup pod: {words:?}")),
                },
            }
        }
        Some(_) => VerificationState::Open(format!("job {job_name} is not managed by this backup: delete it")),
        None => match begin(context, backup, status, &job_name, &namespace).await? {
            None => return Ok(()),
            Some(proof) => proof,
        },
    };
    // The pods of the proof before have nothing more to tell.
    let former = self::job_name(&name, status.verification_request.as_deref().unwrap_or_default());
    if former != job_name {
        match jobs.remove(&former, None, DeleteParams::background()).await {
            Err(error) if crate::kubernetes::is_denial(&error) => tracing::warn!(job = former, %error, "cannot delete the Job"),
            other => other?,
        }
    }
    status.verification_request = (!asked.is_empty()).then_some(asked);
    let (value, reason, message) = tell(&proof, status);
    let said = |status: &mut BackupStatus| {
        set_condition_to(&mut status.conditions, "Verified", value, reason, &message, backup.metadata.generation, now())
    };
    match &proof {
        VerificationState::Shown(verified) => {
            learn(status, verified);
            status.verified_at = Some(now());
            said(status);
            context.metrics.verified(Some(true));
        }
        VerificationState::Refuted(_) => {
            // What an earlier one showed is so no more.
            status.verified_at = None;
            said(status);
            context.metrics.verified(Some(false));
        }
        // It may stay so for long, and is told once.
        VerificationState::Open(_) => match said(status) {
            true => context.metrics.verified(None),
            false => return Ok(()),
        },
    }
    record(context, backup, value != "True", reason, &message).await;
    Ok(())
}

/// Of a volume snapshot its revision, hash and keys are known only once a server has read it.
fn learn(status: &mut BackupStatus, verified: &Verified) {
    let Verified { hash, keys, revision: Some(revision), compacted, .. } = verified else { return };
    (status.revision, status.compact_revision) = (Some(*revision), *compacted);
    (status.hash_kv, status.keys) = (Some(i64::from(*hash)), Some(*keys));
}

/// The condition's status, reason and message.
fn tell(proof: &VerificationState, status: &BackupStatus) -> (&'static str, &'static str, String) {
    match proof {
        VerificationState::Shown(verified) => {
            let chain = verified.chain_revision.filter(|revision| Some(*revision) > status.revision);
            let chain = chain.map(|revision| format!("; incremental files reach revision {revision}"));
            let before = verified
                .led_from
                .as_ref()
                .map(|_| "; restoring the full backup before it with its incremental files gives the same data".to_string());
            let (revision, keys) = (verified.revision.or(status.revision).unwrap_or_default(), verified.keys);
            if verified.revision.is_some() {
                let same = if verified.is_same {
                    "same HashKV as a running member"
                } else {
                    "no running member had the same history to compare with"
                };
                let why = verified.not_compared.as_ref().map(|why| format!(" ({why})")).unwrap_or_default();
                return (
                    "True",
                    Reason::Verified.as_str(),
                    format!("a server read all of it: revision {revision}, {keys} keys; {same}{why}"),
                );
            }
            let further = chain.into_iter().chain(before).collect::<String>();
            (
                "True",
                Reason::Verified.as_str(),
                format!("restored and compared: revision {revision}, {keys} keys, same HashKV{further}"),
            )
        }
        VerificationState::Refuted(why) => ("False", Reason::VerificationFailed.as_str(), why.clone()),
        VerificationState::Open(why) => {
            let known = match &status.verified_at {
                Some(at) => format!("; last verified at {}", at.0),
                None => String::new(),
            };
            ("Unknown", Reason::NotProved.as_str(), format!("the verification could not run and is retried: {why}{known}"))
        }
    }
}

/// A proof that could not be made is worth another try.
fn is_due_again(job: &Job, now: Timestamp) -> bool {
    failed_at(job).is_none_or(|failed| now.as_second() - failed.as_second() >= AGAIN)
}

/// Makes the Job; returns what is known without it, if it cannot be made.
async fn begin(
    context: &ReconcileContext,
    backup: &QuorateBackup,
    status: &BackupStatus,
    job_name: &str,
    namespace: &str,
) -> Result<Option<VerificationState>, Error> {
    let client = &context.client;
    let stores: Api<QuorateBackupStore> = Api::namespaced(client.clone(), namespace);
    let clusters: Api<QuorateCluster> = Api::namespaced(client.clone(), namespace);
    let Some(store) = stores.get_opt(&backup.spec.store_ref.name).await? else {
        return Ok(Some(VerificationState::Open(format!("there is no QuorateBackupStore {}", backup.spec.store_ref.name))));
    };
    let Some(object) = clusters.get_opt(&backup.spec.cluster_ref.name).await? else {
        return Ok(Some(VerificationState::Open(format!("there is no QuorateCluster {}", backup.spec.cluster_ref.name))));
    };
    let cluster = match in_effect(&object, context.default_image.as_deref()) {
        Ok(cluster) => super::account::with_usable(client, &object, image::with_proven(client, cluster).await?).await?,
        Err(why) => return Ok(Some(VerificationState::Open(format!("QuorateCluster {}: {why}", object.name_any())))),
    };
    let inputs = references::read(client, namespace, &store.spec, None).await?;
    if let Some(missing) = &inputs.missing {
        return Ok(Some(VerificationState::Open(missing.clone())));
    }
    let (Some(location), Some(revision)) = (&status.location, status.revision) else { return Ok(Some(unrecorded())) };
    let owner = json!({
        "apiVersion": "quorate.io/v1alpha1", "kind": "QuorateBackup", "name": backup.name_any(),
        "uid": backup.uid().unwrap_or_default(), "controller": true, "blockOwnerDeletion": true,
    });
    let ready;
    let worker = if store.spec.volume_snapshot.is_some() {
        ready = match volume_snapshot::find(client, namespace, location).await? {
            None => return Ok(Some(VerificationState::Refuted(format!("VolumeSnapshot {location} does not exist")))),
            Some(SnapshotState::Pending(_)) => {
                return Ok(Some(VerificationState::Open(format!("VolumeSnapshot {location} is not ready to use"))));
            }
            Some(SnapshotState::Ready(ready)) => ready,
        };
        let arguments = vec![
            "verify-volume".to_string(),
            "--data-dir=/var/lib/quorate/data".into(),
            format!("--expect-revision={revision}"),
            format!("--endpoint={}://{}:2379", cluster.scheme(), cluster.host(&cluster.pod(0))),
        ];
        let new = AgentJob::new(job_name, owner, &cluster, (&store.spec, &inputs), arguments);
        AgentJob { image: context.default_image.as_deref(), copy_of: Some((location, &ready)), members: true, ..new }
    } else {
        let Some(hash) = status.hash_kv else { return Ok(Some(unrecorded())) };
        let mut arguments = vec![
            "verify".to_string(),
            format!("--expect-revision={revision}"),
            format!("--expect-hash={hash}"),
            format!("--expect-compacted={}", status.compact_revision.unwrap_or_default()),
            format!("--expect-keys={}", status.keys.unwrap_or_default()),
        ];
        if has_incremental(client, namespace, backup).await? {
            arguments.push("--with-incremental".into());
        }
        let size = u64::try_from(status.size.unwrap_or(0)).unwrap_or(0);
        let new = AgentJob::new(job_name, owner, &cluster, (&store.spec, &inputs), arguments);
        let (object, scratch) = (Some(location.as_str()), Some(size.saturating_mul(ROOM)));
        AgentJob { image: context.default_image.as_deref(), object, scratch, ..new }
    };
    Ok(job::create(client, namespace, &job(&worker)).await?.map(VerificationState::Open))
}

fn unrecorded() -> VerificationState {
    VerificationState::Refuted("the backup has no recorded values to compare with".into())
}

/// Whether the schedule that made it keeps incremental backups.
async fn has_incremental(client: &Client, namespace: &str, backup: &QuorateBackup) -> kube::Result<bool> {
    let Some(schedule) = backup.labels().get(SCHEDULE_LABEL) else { return Ok(false) };
    let schedules: Api<QuorateBackupSchedule> = Api::namespaced(client.clone(), namespace);
    Ok(schedules.get_opt(schedule).await?.is_some_and(|schedule| schedule.spec.incremental().is_some()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::crd::backup::QuorateBackupSpec;

    /// A proof is wanted by the spec once, and by each other value of the annotation once more; names of Jobs are never too long.
    #[test]
    fn what_asks_for_a_proof() {
        let mut backup = QuorateBackup::new("b", QuorateBackupSpec::default());
        let mut status = BackupStatus { phase: Some("Succeeded".into()), ..BackupStatus::default() };
        assert!(is_settled(&backup, &status));
        backup.spec.verify = true;
        assert!(!is_settled(&backup, &status));
        let set = |status: &mut BackupStatus, value| {
            set_condition_to(&mut status.conditions, "Verified", value, "x", "", None, now());
        };
        // One that could not be made is wanted as before.
        set(&mut status, "Unknown");
        assert!(!is_settled(&backup, &status) && is_open(&status));
        set(&mut status, "False");
        assert!(is_settled(&backup, &status) && !is_open(&status));
        set(&mut status, "True");
        assert!(is_settled(&backup, &status));
        backup.annotations_mut().extend(asking("1200").into_iter().map(|(name, value)| (name.to_string(), value.to_string())));
        assert!(!is_settled(&backup, &status));
        status.verification_request = Some("1200".into());
        assert!(is_settled(&backup, &status));
        let longest = "b".repeat(52);
        assert!(job_name(&longest, "1200").len() <= 63 && job_name(&longest, "").len() <= 63);
        assert_ne!(job_name("b", "1200"), job_name("b", "1800"));
    }

    /// A proof that could not be made says so, and what was known before; it is made again after a while.
    #[test]
    fn open_proofs() {
        let mut status = BackupStatus::default();
        let said = |proof: VerificationState, status: &BackupStatus| {
            let (value, _, message) = tell(&proof, status);
            (value, message)
        };
        assert_eq!(said(VerificationState::Refuted("x".into()), &status), ("False", "x".into()));
        assert_eq!(said(VerificationState::Open("no way".into()), &status).0, "Unknown");
        status.verified_at = Some(now());
        assert!(said(VerificationState::Open("no way".into()), &status).1.contains("last verified at"));
        let job = |failed: i64| -> Job {
            let at = Timestamp::from_second(failed).unwrap().to_string();
            let condition = json!({"type": "Failed", "status": "True", "lastTransitionTime": at});
            serde_json::from_value(json!({"metadata": {"name": "j"}, "status": {"conditions": [condition]}})).unwrap()
        };
        let now = Timestamp::from_second(10_000).unwrap();
        assert!(is_due_again(&job(9_400), now) && !is_due_again(&job(9_401), now));
    }
}
