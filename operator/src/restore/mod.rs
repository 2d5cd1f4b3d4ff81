//! One QuorateRestore: checks what it names, takes the safety backup, hands it to its cluster's reconciles by admitting it, and tells how
//! far they are.
//!
//! Until it is admitted nothing has been done to the cluster; a source that cannot be restored, or a safety backup that fails, ends it
//! there.

mod rehearsal;
mod safety_backup;

use std::time::Duration;

use kube::{Api, Client, ResourceExt};

use crate::act::preflight::{self, Preflight, PreflightResult};
use crate::act::restore::{Located, NotLocated, locate, unaccepted_loss};
use crate::agent::job;
use crate::cluster::admission;
use crate::conditions::{self, LifecycleFields, PhaseUpdate, set_condition, target_covered};
use crate::context::ReconcileContext;
use crate::crd::restore::RestoreStatus;
use crate::crd::restore_plan::RestorePlan;
use crate::crd::status::ClusterStatus;
use crate::crd::{QuorateCluster, QuorateRestore};
use crate::error::Error;
use crate::names::{Phase, Reason};
use crate::observe::requests::backed_up_revision;
use crate::task::kept;
use crate::view::task::automatic_restore_name;
use crate::{expiry, once};

/// Until the next look at one that waits or runs.
const PACE: Duration = Duration::from_secs(3);
/// A finished one needs no more looks.
const DONE: Duration = Duration::from_secs(3600);

/// One reconcile.
pub async fn reconcile(context: &ReconcileContext, name: &str, namespace: &str) -> Result<Duration, Error> {
    let api: Api<QuorateRestore> = Api::namespaced(context.client.clone(), namespace);
    let Some(restore) = api.get_opt(name).await? else { return Ok(DONE) };
    let restore = once::mark(&api, restore).await?;
    let old = restore.status.clone().unwrap_or_default();
    if restore.metadata.deletion_timestamp.is_some() {
        return Ok(DONE);
    }
    if Phase::of(&old.phase).is_some_and(Phase::is_final) {
        let mut status = old;
        status.observed_generation = restore.metadata.generation;
        conditions::summarize(&mut status.conditions, None, crate::now());
        let finished_at = status.finished_at.clone();
        conditions::write(&api, &restore, status).await?;
        return Ok(expiry::expire(&api, &restore, finished_at, restore.spec.ttl_seconds_after_finished).await?.unwrap_or(DONE));
    }
    let clusters: Api<QuorateCluster> = Api::namespaced(context.client.clone(), namespace);
    let cluster = clusters.get_opt(&restore.spec.cluster_ref.name).await?;
    let mut status = old;
    let (phase, step) = match &cluster {
        _ if once::is_copy(&restore) => (Phase::Failed, once::NOT_RUN.into()),
        None => (Phase::Pending, format!("there is no QuorateCluster {}", restore.spec.cluster_ref.name)),
        Some(cluster) => match told(&restore, cluster, &mut status) {
            Some(told) => told,
            None => prepare(context, &restore, cluster, &mut status).await?,
        },
    };
    let step = match &status.plan {
        Some(plan) if matches!(phase, Phase::BackingUp | Phase::Admitted | Phase::Succeeded) => format!("{step} ({plan})"),
        _ => step,
    };
    status.step = Some(step.clone());
    let stamp = LifecycleFields {
        phase: &mut status.phase,
        started_at: &mut status.started_at,
        finished_at: &mut status.finished_at,
        conditions: &mut status.conditions,
    };
    stamp
        .set(&PhaseUpdate { phase, reason: phase.as_str(), message: &step, generation: restore.metadata.generation }, crate::now());
    status.observed_generation = restore.metadata.generation;
    conditions::summarize(&mut status.conditions, conditions::stall_of(cluster.as_ref(), restore.uid()), crate::now());
    conditions::write(&api, &restore, status).await?;
    Ok(PACE)
}

/// What the cluster's status says of it, once its reconciles have taken it up.
fn told(restore: &QuorateRestore, cluster: &QuorateCluster, status: &mut RestoreStatus) -> Option<(Phase, String)> {
    let uid = restore.uid().unwrap_or_default();
    let seen = cluster.status.clone().unwrap_or_default();
    if let Some(ended) = seen.last_task.as_ref().filter(|ended| ended.uid == uid) {
        status.kept_volumes = kept(&ended.kept);
        return Some(match ended.done {
            false => (Phase::Failed, ended.message.clone()),
            true => match whole(&seen, cluster.spec.desired_replicas()) {
                true => (Phase::Succeeded, "the backup is restored on all members".into()),
                false => (Phase::Rejoining, ended.message.clone()),
            },
        });
    }
    let running = seen.active_task.as_ref().is_some_and(|task| task.uid == uid);
    let step = || seen.operation.as_ref().map(|operation| operation.step.clone()).unwrap_or_default();
    match running {
        true => Some((Phase::Running, step())),
        // It was taken up, and something else ended since: this one ended before, and was not told in time.
        false if Phase::of(&status.phase) == Some(Phase::Rejoining) => {
            Some((Phase::Succeeded, "the backup is restored; other work on the cluster has started since".into()))
        }
        false => None,
    }
}

/// All members that are wished for are there and healthy.
fn whole(seen: &ClusterStatus, wished: i32) -> bool {
    let healthy = seen.quorum.as_ref().map_or(0, |quorum| quorum.healthy);
    wished == 0 || (healthy == wished && i32::try_from(seen.members.len()) == Ok(wished))
}

/// Runs the preflight and records its plan. Returns the phase and step unless the source is usable.
async fn check_source(
    context: &ReconcileContext,
    restore: &QuorateRestore,
    cluster: &QuorateCluster,
    source: &Located,
    status: &mut RestoreStatus,
) -> Result<Option<(Phase, String)>, Error> {
    // The preflight must use the image that the restore will use.
    let cluster = match admission::resolve(context, crate::spec::last_valid(cluster).as_ref().unwrap_or(cluster)).await {
        Ok((cluster, _)) => cluster,
        Err(Error::Invalid(why)) => return Ok(Some((Phase::Pending, format!("QuorateCluster {}: {why}", cluster.name_any())))),
        Err(error) => return Err(error),
    };
    let owner = serde_json::json!({
        "apiVersion": "quorate.io/v1alpha1", "kind": "QuorateRestore", "name": restore.name_any(), "uid": restore.uid(),
        "controller": true, "blockOwnerDeletion": true,
    });
    let job = format!("{}-look", restore.name_any());
    let check = Preflight { job: &job, owner, labels: job::labels(), arguments: restore.spec.source.arguments() };
    let result = preflight::run(context, &cluster, source, check).await?;
    let mut set = |kind: &str, (is_true, reason, message): (bool, Reason, String)| {
        set_condition(&mut status.conditions, kind, is_true, reason.as_str(), &message, restore.metadata.generation, crate::now());
    };
    Ok(match result {
        PreflightResult::Waits(why) | PreflightResult::Blocked(why) => Some((Phase::Pending, why)),
        PreflightResult::Bad(why) => {
            set("SourceUsable", (false, Reason::Unusable, why.clone()));
            Some((Phase::Failed, format!("cannot restore the source: {why}; nothing was changed")))
        }
        PreflightResult::Good(found) => {
            let mut message = format!("read and checked {} with {} incremental files", found.full, found.deltas);
            if !found.passed_over.is_empty() {
                message += &format!("; skipped unusable ones: {}", found.passed_over.join(", "));
            }
            set("SourceUsable", (true, Reason::Readable, message));
            if let Some(plan) = &found.plan {
                set("TargetCovered", target_covered(plan));
            }
            status.plan = found.plan;
            None
        }
    })
}

/// Returns why an automatic restore must not settle for `plan`.
async fn better_source(client: &Client, restore: &QuorateRestore, plan: Option<&RestorePlan>) -> kube::Result<Option<String>> {
    let id = &restore.spec.confirm;
    let Some(plan) = plan.filter(|plan| plan.cluster_id.as_ref() == Some(id)) else {
        return Ok(Some("the newest backup predates the cluster's last restore or recovery".into()));
    };
    let newest = backed_up_revision(client, &restore.namespace().unwrap_or_default(), id).await?;
    let newer = newest.filter(|(revision, _)| Some(*revision) > plan.revision);
    Ok(newer.map(|(revision, source)| format!("the source {source} reaches revision {revision}, and this one does not")))
}

/// What comes before: the source is there, the cluster is the one that was meant, and what it holds is safe.
async fn prepare(
    context: &ReconcileContext,
    restore: &QuorateRestore,
    cluster: &QuorateCluster,
    status: &mut RestoreStatus,
) -> Result<(Phase, String), Error> {
    let client = &context.client;
    let namespace = restore.namespace().unwrap_or_default();
    let seen = cluster.status.clone().unwrap_or_default();
    // What is backed up now should be what is replaced then, so what would come in between comes first.
    if cluster.spec.paused {
        return Ok((Phase::Pending, format!("cluster {} is paused", cluster.name_any())));
    }
    if let Some(other) = seen.active_task.as_ref() {
        return Ok((Phase::Pending, format!("waiting for {} {} to finish", other.kind, other.name)));
    }
    match &seen.cluster_id {
        None => return Ok((Phase::Pending, format!("cluster {} has no data yet", cluster.name_any()))),
        Some(id) if *id != restore.spec.confirm => {
            let step = format!("spec.confirm is not the id of cluster {}, which is {id}: nothing was changed", cluster.name_any());
            return Ok((Phase::Failed, step));
        }
        Some(_) => (),
    }
    let source = match locate(client, (&namespace, &cluster.name_any()), &restore.spec.source, status.plan.as_ref()).await? {
        Ok(source) => source,
        Err(NotLocated::Yet(why) | NotLocated::Missing(why)) => return Ok((Phase::Pending, why)),
        Err(NotLocated::Never(why)) => return Ok((Phase::Failed, format!("{why}: nothing was changed"))),
    };
    // A second preflight could select the safety backup.
    if status.plan.is_none()
        && let Some(outcome) = check_source(context, restore, cluster, &source, status).await?
    {
        return Ok(outcome);
    }
    if restore.name_any() == automatic_restore_name(&restore.spec.confirm)
        && let Some(why) = better_source(client, restore, status.plan.as_ref()).await?
    {
        return Ok((Phase::Failed, format!("{why}: choose a source in a QuorateRestore of your own")));
    }
    if let Some(loss) = unaccepted_loss(status.plan.as_ref(), &restore.spec.source) {
        let advice = "To accept that loss, create a restore with spec.source.acceptDataLoss (kubectl quorate: --accept-data-loss)";
        return Ok((Phase::Failed, format!("cannot restore the requested state exactly: {loss}; nothing was changed. {advice}")));
    }
    // Once is enough, and the safety backup's pod would count against the quota.
    if status.safety_backup.is_none()
        && let Some(why) = rehearsal::obstacle(context, restore, cluster, &source).await?
    {
        return Ok((
            Phase::Failed,
            format!("the restore could not finish after the members have stopped: {why}; nothing was changed"),
        ));
    }
    if !restore.spec.safety_backup.enabled {
        return Ok((Phase::Admitted, "waiting for the cluster; no safety backup (spec.safetyBackup)".into()));
    }
    safety_backup::ensure(client, restore, cluster, &source.store_name, status).await
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::crd::cluster::{NameReference, RestoreSource};
    use crate::crd::restore::{QuorateRestoreSpec, SafetyBackup};
    use crate::crd::task::OldVolumes;
    use crate::kubernetes::fake::Fake;
    use crate::observe::requests::keeps;
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
    use k8s_openapi::jiff::Timestamp;
    use serde_json::{Value, json};

    fn at(second: i64) -> Time {
        Time(Timestamp::from_second(second).unwrap())
    }

    /// Reconciles a restore whose preflight has found a shortfall. Returns its status, and the operator's other writes.
    async fn reconcile_shortfall(accepts_loss: bool) -> (Value, Vec<String>) {
        let fake = Fake::default();
        let path = |rest: &str| format!("/apis/quorate.io/v1alpha1/namespaces/ns/quorate{rest}");
        let put = |kind: &str, rest: &str, spec: Value, status: Value| {
            let metadata = json!({"name": rest.rsplit('/').next(), "namespace": "ns", "uid": "u"});
            let object =
                json!({"apiVersion": "quorate.io/v1alpha1", "kind": kind, "metadata": metadata, "spec": spec, "status": status});
            fake.put(&path(rest), object);
        };
        put("QuorateCluster", "clusters/kv", json!({"tls": {"mode": "Disabled"}}), json!({"clusterID": "1"}));
        put("QuorateBackupStore", "backupstores/s", json!({"s3": {"bucket": "b"}}), Value::Null);
        let source = json!({"storeRef": {"name": "s"}, "location": "ns/kv/", "acceptDataLoss": accepts_loss});
        let spec = json!({"clusterRef": {"name": "kv"}, "confirm": "1", "source": source, "safetyBackup": {"enabled": false}});
        put("QuorateRestore", "restores/r", spec, Value::Null);
        for list in ["persistentvolumeclaims", "pods"] {
            fake.put(&format!("/api/v1/namespaces/ns/{list}"), json!({"metadata": {}, "items": []}));
        }
        let context = fake.context().await;
        reconcile(&context, "r", "ns").await.unwrap();

        let job_path = "/apis/batch/v1/namespaces/ns/jobs/r-look";
        let mut job = fake.get(job_path).unwrap();
        job["metadata"]["uid"] = "j".into();
        job["status"] = json!({"succeeded": 1, "conditions": [{"type": "Complete", "status": "True"}]});
        fake.put(job_path, job);
        let plan = json!({"backup": "ns/kv/a.snapshot", "shortfall": "a file is missing"});
        let message = json!({"revision": 5, "full": "ns/kv/a.snapshot", "deltas": 0, "plan": plan}).to_string();
        let state = json!({"terminated": {"exitCode": 0, "message": message}});
        let agent = json!({"name": "agent", "ready": false, "restartCount": 0, "image": "", "imageID": "", "state": state});
        let pod = json!({"metadata": {"name": "r-look-0"}, "status": {"phase": "Succeeded", "containerStatuses": [agent]}});
        fake.put("/api/v1/namespaces/ns/pods", json!({"metadata": {}, "items": [pod]}));
        let earlier = fake.writes().len();
        reconcile(&context, "r", "ns").await.unwrap();
        let writes = fake.writes().into_iter().skip(earlier).filter(|write| !write.contains("quoraterestores/r"));
        (fake.get(&path("restores/r")).unwrap()["status"].take(), writes.collect())
    }

    #[tokio::test]
    async fn shortfall_stalls_a_restore_before_any_change_unless_it_is_accepted() {
        let condition = |status: &Value, kind: &str| {
            let conditions = status["conditions"].as_array().unwrap();
            conditions
                .iter()
                .find(|condition| condition["type"] == kind)
                .map_or(Value::Null, |condition| condition["status"].clone())
        };
        let (status, writes) = reconcile_shortfall(false).await;
        assert!(status["phase"] == "Failed" && status["step"].as_str().unwrap().contains("acceptDataLoss"), "{status}");
        assert!(condition(&status, "TargetCovered") == "False" && condition(&status, "Stalled") == "True", "{status}");
        assert_eq!(writes, [""; 0]);
        let (status, _) = reconcile_shortfall(true).await;
        assert!(status["phase"] == "Admitted" && condition(&status, "TargetCovered") == "False", "{status}");
    }

    /// Old volumes are deleted only where a safety backup of this moment holds what was on them, or none was wanted.
    #[test]
    fn what_is_kept() {
        let keeps = |old: OldVolumes, enabled: bool, taken: Option<i64>| {
            let spec = QuorateRestoreSpec {
                ttl_seconds_after_finished: None,
                cluster_ref: NameReference { name: "kv".into() },
                confirm: "1".into(),
                source: RestoreSource::default(),
                safety_backup: SafetyBackup { enabled, store_ref: None },
                old_volumes: old,
            };
            let mut restore = QuorateRestore::new("r", spec);
            restore.status = Some(RestoreStatus { safety_backup_at: taken.map(at), ..RestoreStatus::default() });
            keeps(&restore, at(1000).0)
        };
        assert!(keeps(OldVolumes::Keep, true, Some(999)) && keeps(OldVolumes::Keep, false, None));
        assert!(!keeps(OldVolumes::Delete, true, Some(401)) && !keeps(OldVolumes::Delete, false, None));
        assert!(keeps(OldVolumes::Delete, true, Some(400)) && keeps(OldVolumes::Delete, true, None));
    }
}
