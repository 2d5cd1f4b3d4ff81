//! How clusters are, in words and a table. Pure but for the reading.

use std::fmt::Write;

use k8s_openapi::api::core::v1::Pod;
use kube::api::ListParams;
use kube::core::DeserializeGuard;
use kube::{Api, ResourceExt};
use quorate_api::crd::{QuorateBackupSchedule, QuorateCluster};
use serde::de::DeserializeOwned;
use serde_json::json;

use super::{Failure, Place, member_table, problems, say};

/// A format for programs.
#[derive(Clone, Copy, Debug, clap::ValueEnum)]
pub enum Format {
    Json,
    Yaml,
}

/// Lists a kind. An object that cannot be read is reported and left out.
pub async fn list<K>(place: &Place, all: bool) -> kube::Result<Vec<K>>
where
    K: kube::Resource<Scope = k8s_openapi::NamespaceResourceScope, DynamicType = ()> + DeserializeOwned + Clone + std::fmt::Debug,
{
    let client = place.client.clone();
    let api: Api<DeserializeGuard<K>> = if all { Api::all(client) } else { Api::namespaced(client, &place.namespace) };
    let readable = |object: DeserializeGuard<K>| {
        let name = object.name_any();
        object.0.inspect_err(|invalid| eprintln!("warning: cannot read {} {name}: {}", K::kind(&()), invalid.error)).ok()
    };
    Ok(api.list(&ListParams::default()).await?.into_iter().filter_map(readable).collect())
}

/// Prints it.
pub async fn show(place: &Place, name: Option<&str>, all: bool, format: Option<Format>) -> Result<(), Failure> {
    let found: Vec<QuorateCluster> = match name {
        Some(name) => vec![Api::namespaced(place.client.clone(), &place.namespace).get(name).await?],
        None => list(place, all).await?,
    };
    let mut schedules: Vec<QuorateBackupSchedule> = list(place, all).await?;
    if let Some(format) = format {
        schedules.retain(|schedule| name.is_none_or(|name| schedule.spec.cluster_ref.name == name));
        let items: Vec<_> = found.iter().map(|one| json!(one)).chain(schedules.iter().map(|one| json!(one))).collect();
        let list = json!({"apiVersion": "v1", "kind": "List", "items": items});
        let text = match format {
            Format::Json => format!("{list:#}"),
            Format::Yaml => serde_yaml_ng::to_string(&list)?,
        };
        return Ok(say(text.trim_end())?);
    }
    if found.is_empty() {
        say(format_args!("no QuorateCluster{}", if all { "".into() } else { format!(" in namespace {}", place.namespace) }))?;
        return Ok(());
    }
    let pods = member_pods(place, all).await;
    let told: Vec<String> = found.iter().map(|cluster| describe(cluster, &schedules, pods.as_deref())).collect();
    Ok(say(told.join("\n").trim_end())?)
}

/// Lists the pods of all members. Returns `None` on an error, because the status is useful without them.
async fn member_pods(place: &Place, all: bool) -> Option<Vec<Pod>> {
    let client = place.client.clone();
    let api: Api<Pod> = if all { Api::all(client) } else { Api::namespaced(client, &place.namespace) };
    let members = ListParams::default().labels("app.kubernetes.io/name=quorate,app.kubernetes.io/managed-by=quorate-operator");
    let listed = api
        .list(&members)
        .await
        .inspect_err(|error| eprintln!("warning: cannot list pods: {}", quorate_api::kubernetes::message(error)));
    Some(listed.ok()?.items)
}

fn describe(cluster: &QuorateCluster, schedules: &[QuorateBackupSchedule], pods: Option<&[Pod]>) -> String {
    let (name, namespace) = (cluster.name_any(), cluster.namespace().unwrap_or_default());
    let status = cluster.status.clone().unwrap_or_default();
    let phase = status.phase.as_deref().unwrap_or("no operator has reconciled it yet");
    let mut out = format!("{namespace}/{name}: {phase}");
    let is_behind = status.observed_generation < cluster.metadata.generation;
    let is_stale =
        is_behind || status.conditions.iter().any(|condition| condition.type_ == "Available" && condition.status == "Unknown");
    let facts = [
        status.summary.as_ref().filter(|_| !is_stale).map(|summary| format!("{summary} members healthy")),
        status.version.as_ref().map(|version| format!("version {version}")),
        status.db_size.as_ref().map(|size| format!("{size} of data")),
        status
            .quota_used_percent
            .zip(status.quota_bytes)
            .map(|(used, quota)| format!("{used}% of the quota of {} MiB", quota >> 20)),
    ];
    facts.into_iter().flatten().for_each(|fact| write!(out, ", {fact}").expect("text takes text"));
    out.push('\n');
    let is_own =
        |pod: &&Pod| pod.namespace() == cluster.namespace() && pod.labels().get("app.kubernetes.io/instance") == Some(&name);
    let pods: Option<Vec<&Pod>> = pods.map(|pods| pods.iter().filter(is_own).collect());
    out += &member_table::lines(&status.members, pods.as_deref(), is_stale);
    if is_behind && status.phase.is_some() {
        out += "  ! this status predates the current spec: if that persists, check that the operator runs\n";
    }
    if let Some(operation) = &status.operation {
        writeln!(out, "  now: {}, since {}", operation.step, operation.step_at.0).expect("text takes text");
    }
    out += &problems::lines(status.conditions.iter(), status.operation.as_ref().map(|operation| operation.step.as_str()));
    for pod in pods.iter().flatten() {
        out += &member_table::last_oom_kill(pod, &out).unwrap_or_default();
    }
    let own =
        schedules.iter().filter(|schedule| schedule.spec.cluster_ref.name == name && schedule.namespace() == cluster.namespace());
    let mut backed_up = false;
    for schedule in own {
        backed_up = true;
        let known = schedule.status.clone().unwrap_or_default();
        let last = known.last_success_at.as_ref().map_or("none yet".to_string(), |at| at.0.to_string());
        let covered = known
            .incremental
            .as_ref()
            .and_then(|kept| kept.covered_until.clone())
            .map(|until| format!(", every change until {}", until.0));
        writeln!(out, "  backups by {}: last {last}{}", schedule.name_any(), covered.unwrap_or_default()).expect("text takes text");
        if let Some(window) = known.windows.last() {
            writeln!(out, "  restorable from {} to {}", window.from, window.until).expect("text takes text");
        }
        // These repeat ContinuousBackup and Ready.
        let conditions = known.conditions.iter().filter(|condition| !["Valid", "Stalled"].contains(&condition.type_.as_str()));
        out += &problems::lines(conditions, None);
    }
    if !backed_up {
        out.push_str("  no QuorateBackupSchedule backs it up\n");
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    fn condition(kind: &str, status: &str, reason: &str, message: &str) -> serde_json::Value {
        json!({"type": kind, "status": status, "reason": reason, "message": message, "lastTransitionTime": "2026-12-01T10:00:00Z"})
    }

    #[test]
    fn member_is_not_ready_in_a_stale_status() {
        for (generation, available, is_ready) in [(1, "True", true), (2, "True", false), (1, "Unknown", false)] {
            let cluster = json!({
                "metadata": {"name": "kv", "generation": generation}, "spec": {},
                "status": {
                    "observedGeneration": 1, "phase": "Stalled", "summary": "1/1", "conditions": [condition("Available", available, "Refused", "")],
                    "members": [{"name": "kv-0", "id": "1", "role": "Voter", "phase": "Ready"}],
                },
            });
            let text = describe(&serde_json::from_value(cluster).unwrap(), &[], None);
            assert_eq!((text.contains("Ready"), text.contains("healthy")), (is_ready, is_ready), "{text}");
        }
    }

    /// What is wrong is told once, with what to do; what is well takes no line.
    #[test]
    fn what_is_told() {
        let lost = "no quorum answers: bring members back";
        let cluster: QuorateCluster = serde_json::from_value(json!({
            "apiVersion": "quorate.io/v1alpha1", "kind": "QuorateCluster", "metadata": {"name": "kv", "namespace": "demo"},
            "spec": {"storage": {"size": "1Gi"}},
            "status": {
                "phase": "QuorumLost", "summary": "1/3", "version": "0.1.0", "replicas": 3, "readyReplicas": 1,
                "quotaBytes": 1 << 28, "quotaUsedPercent": 7,
                "members": [{"name": "kv-0", "id": "1", "role": "Voter", "phase": "Ready"}],
                "conditions": [
                    condition("Ready", "False", "QuorumLost", lost), condition("QuorumHealthy", "False", "QuorumLost", lost),
                    condition("Stalled", "False", "NotStalled", "no manual action is needed"),
                    condition("CertificatesReady", "True", "Steady", "certificates are valid"),
                ],
            },
        }))
        .unwrap();
        let schedule: QuorateBackupSchedule = serde_json::from_value(json!({
            "apiVersion": "quorate.io/v1alpha1", "kind": "QuorateBackupSchedule", "metadata": {"name": "nightly", "namespace": "demo"},
            "spec": {"clusterRef": {"name": "kv"}, "storeRef": {"name": "s"}, "schedule": "0 3 * * *"},
            "status": {"conditions": [condition("Pruned", "False", "DeletionRefused", "the store grows")]},
        }))
        .unwrap();
        assert_eq!(
            describe(&cluster, &[schedule], None),
            "demo/kv: QuorumLost, 1/3 members healthy, version 0.1.0, 7% of the quota of 256 MiB\n  MEMBER  ROLE      STATE  NODE  ZONE  RESTARTS  LAG\n  \
             kv-0    Voter     Ready  -     -     -         -\n  ! Ready=False (QuorumLost): no quorum answers: bring members back\n  backups by nightly: last none yet\n  \
             ! Pruned=False (DeletionRefused): the store grows\n"
        );
        assert!(describe(&cluster, &[], None).ends_with("no QuorateBackupSchedule backs it up\n"));
    }
}
