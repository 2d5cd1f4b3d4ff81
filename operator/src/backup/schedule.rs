//! Reconciles one QuorateBackupSchedule: reads its objects, and carries out the plan of `schedule_plan`.

use std::time::Duration;

use kube::api::ListParams;
use kube::{Api, ResourceExt};
use serde_json::json;
use tokio::sync::Mutex;

use super::schedule_plan::{Observed, PACE, Plan, plan};
use super::{SCHEDULE_LABEL, coverage, incremental, record, verify};
use crate::act::metadata;
use crate::conditions;
use crate::context::ReconcileContext;
use crate::crd::backup::ScheduleStatus;
use crate::crd::{QuorateBackup, QuorateBackupSchedule, QuorateBackupStore, QuorateCluster};
use crate::error::Error;
use crate::idle::schedule::ScheduleInputs;
use crate::kubernetes::write::Write;
use crate::kubernetes::{self, list_readable};
use crate::names::Reason;

/// Runs one reconcile. `neighbors` returns the cluster's schedules from the watch, because a list for each schedule is quadratic.
pub async fn reconcile(
    context: &ReconcileContext,
    name: &str,
    namespace: &str,
    neighbors: impl FnOnce() -> Vec<QuorateBackupSchedule>,
) -> Result<Duration, Error> {
    let client = || context.client.clone();
    let api: Api<QuorateBackupSchedule> = Api::namespaced(client(), namespace);
    if let Some(idle) = context.idle_schedules.get(namespace, name)
        && let Some(pace) = follow_agent(context, &api, &idle).await
    {
        return Ok(pace);
    }
    let token = context.idle_schedules.begin(namespace, name);
    let Some(schedule) = api.get_opt(name).await?.filter(|schedule| schedule.metadata.deletion_timestamp.is_none()) else {
        context.metrics.without_schedule(namespace, name);
        return Ok(PACE);
    };
    let schedule = crate::migration::apply(&api, schedule).await?;
    let own = ListParams::default().labels(&format!("{SCHEDULE_LABEL}={name}"));
    let all: Vec<QuorateBackup> = list_readable(Api::namespaced(client(), namespace), &own).await?;
    let cluster = Api::<QuorateCluster>::namespaced(client(), namespace).get_opt(&schedule.spec.cluster_ref.name).await?;
    let has_store =
        Api::<QuorateBackupStore>::namespaced(client(), namespace).get_opt(&schedule.spec.store_ref.name).await?.is_some();
    // A failure to run the incremental agent must not stop the full backups.
    let (agent, failure) = match incremental::deploy(context, &schedule, &neighbors()).await {
        Ok(agent) => (agent, None),
        Err(error) => (None, Some(error)),
    };
    let inputs = ScheduleInputs { schedule, backups: all, cluster, has_store, agent };
    let (plan, status) = decide(context, &inputs, failure.is_none()).await;
    let (ScheduleInputs { schedule, cluster, .. }, requeue) = (&inputs, plan.requeue);
    let is_accepted = inputs.agent.as_ref().is_none_or(|agent| agent.rejection.is_none());
    let is_idle = plan.is_idle() && failure.is_none() && is_accepted && incremental::is_settled(&status);

    let backups: Api<QuorateBackup> = Api::namespaced(client(), namespace);
    let report = async |action: &str, backup: &QuorateBackup, error: &kube::Error| {
        let message = format!("cannot {action} QuorateBackup {}: {}", backup.name_any(), kubernetes::message(error));
        record(context, schedule, true, Reason::Refused.as_str(), &message).await;
    };
    if let Some(mut backup) = plan.create {
        if let Some(cluster) = cluster {
            metadata::add_to_backup(cluster, &mut backup.metadata);
        }
        // The status is not written after an error, so the backup stays due.
        if let Err(error) = backups.ensure(&backup).await {
            report("create", &backup, &error).await;
            return Err(error.into());
        }
    }
    if let Some((backup, due)) = plan.verify {
        let patch = json!({"metadata": {"uid": backup.uid(), "annotations": verify::asking(&due.as_second().to_string())}});
        match backups.merge(&backup.name_any(), &patch).await {
            Err(error) if kubernetes::is_rejection(&error) => report("request the verification of", backup, &error).await,
            result => drop(result?),
        }
    }
    for backup in plan.delete {
        if let Err(error) = backups.discard(backup).await {
            report("delete", backup, &error).await;
        }
    }
    for (reason, message) in &plan.warnings {
        record(context, schedule, true, reason, message).await;
    }
    let written = conditions::write(&api, schedule, status).await?;
    if is_idle {
        let mut inputs = ScheduleInputs { schedule: written.unwrap_or(inputs.schedule), ..inputs };
        inputs.backups.iter_mut().for_each(|backup| backup.metadata.managed_fields = None);
        inputs.cluster.iter_mut().for_each(|cluster| cluster.metadata.managed_fields = None);
        context.idle_schedules.mark_idle(namespace, name, token, Mutex::new(inputs), Duration::MAX);
    }
    failure.map_or(Ok(requeue), Err)
}

/// Reads the agent's page if `knows_agent`, and returns the plan with the status after it.
async fn decide<'a>(context: &ReconcileContext, inputs: &'a ScheduleInputs, knows_agent: bool) -> (Plan<'a>, ScheduleStatus) {
    let ScheduleInputs { schedule, backups, cluster, has_store, agent } = inputs;
    let (namespace, name, cluster) = (schedule.namespace().unwrap_or_default(), schedule.name_any(), cluster.as_ref());
    let mut status = schedule.status.clone().unwrap_or_default();
    // Operators up to 0.4.0 stored this duplicate of ContinuousBackup, which nothing updates now.
    status.conditions.retain(|condition| condition.type_ != "Flowing");
    let is_awaited = cluster.and_then(coverage::waiting_since).is_some();
    let needs_full =
        knows_agent && incremental::observe(context, (schedule, agent.as_ref()), backups, is_awaited, &mut status).await;
    let (offset, now) = (crate::cron::offset(&namespace, &name), crate::now().0);
    let plan = plan(&Observed { schedule, backups, cluster, has_store: *has_store, needs_full, offset, now }, &mut status);
    context.metrics.backup_due(&namespace, &name, plan.backup_due);
    (plan, status)
}

/// Records the progress of an idle schedule. Returns `None` if it needs a full reconcile.
async fn follow_agent(
    context: &ReconcileContext,
    api: &Api<QuorateBackupSchedule>,
    idle: &Mutex<ScheduleInputs>,
) -> Option<Duration> {
    let mut inputs = idle.lock().await;
    let (plan, status) = decide(context, &inputs, true).await;
    if !plan.is_idle() || status.conditions != inputs.schedule.status.as_ref()?.conditions {
        return None;
    }
    let requeue = plan.requeue;
    if let Some(written) = conditions::write(api, &inputs.schedule, status).await.ok()? {
        inputs.schedule = written;
    }
    Some(requeue)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kubernetes::fake::Fake;

    #[tokio::test]
    async fn idle_schedule_reads_nothing_until_it_is_woken() {
        let fake = Fake::default();
        let path = |rest: &str| format!("/apis/quorate.io/v1alpha1/namespaces/ns/quorate{rest}");
        let put = |kind: &str, rest: &str, spec| {
            let metadata =
                json!({"name": rest.rsplit('/').next(), "namespace": "ns", "uid": "u", "creationTimestamp": crate::now()});
            fake.put(&path(rest), json!({"apiVersion": "quorate.io/v1alpha1", "kind": kind, "metadata": metadata, "spec": spec}));
        };
        put("QuorateCluster", "clusters/kv", json!({"tls": {"mode": "Disabled"}}));
        put("QuorateBackupStore", "backupstores/s", json!({"s3": {"bucket": "b"}}));
        let spec = json!({"clusterRef": {"name": "kv"}, "storeRef": {"name": "s"}, "schedule": "@yearly", "suspend": true});
        put("QuorateBackupSchedule", "backupschedules/n", spec);
        fake.put(&path("backups"), json!({"metadata": {}, "items": []}));
        let context = fake.context().await;
        reconcile(&context, "n", "ns", Vec::new).await.unwrap();
        let writes = fake.writes();
        fake.fail_reads("/");
        reconcile(&context, "n", "ns", Vec::new).await.unwrap();
        assert_eq!(fake.writes(), writes);
        context.idle_schedules.wake("ns", "n");
        assert!(reconcile(&context, "n", "ns", Vec::new).await.is_err());
    }

    #[tokio::test]
    async fn rejected_deployment_is_reported_and_full_backups_continue() {
        let fake = Fake::default();
        let path = |rest: &str| format!("/apis/quorate.io/v1alpha1/namespaces/ns/quorate{rest}");
        let put = |kind: &str, rest: &str, spec| {
            let name = rest.rsplit('/').next();
            let metadata = json!({"name": name, "namespace": "ns", "uid": "u", "creationTimestamp": "2020-01-01T00:00:00Z"});
            fake.put(&path(rest), json!({"apiVersion": "quorate.io/v1alpha1", "kind": kind, "metadata": metadata, "spec": spec}));
        };
        put("QuorateCluster", "clusters/kv", json!({"tls": {"mode": "Disabled"}}));
        put("QuorateBackupStore", "backupstores/s", json!({"s3": {"bucket": "b"}}));
        let spec = json!({"clusterRef": {"name": "kv"}, "storeRef": {"name": "s"}, "schedule": "0 3 1 1 *", "incremental": {}});
        put("QuorateBackupSchedule", "backupschedules/n", spec);
        for list in [path("backups"), "/api/v1/namespaces/ns/pods".into()] {
            fake.put(&list, json!({"metadata": {}, "items": []}));
        }
        fake.reject("/deployments", 403);
        fake.reject("/events", 403);
        reconcile(&fake.context().await, "n", "ns", Vec::new).await.unwrap();
        assert!(fake.writes().contains(&format!("POST {}", path("backups"))));
        let status = fake.get(&path("backupschedules/n")).unwrap()["status"].to_string();
        assert!(status.contains("cannot apply deployment n-deltas: denied by a policy"), "{status}");
    }
}
