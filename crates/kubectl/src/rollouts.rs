//! `kubectl quorate rollouts`: shows which clusters are up to date, and what the others wait for.

use kube::ResourceExt;
use quorate_api::crd::QuorateCluster;
use quorate_api::crd::status::RolloutState;

use super::{Failure, Place, say, status};

/// The states that get a row, in their order.
const STATES: [&str; 4] = ["Failed", "Running", "Waiting", "Pending"];

pub async fn show(place: &Place, all_namespaces: bool) -> Result<(), Failure> {
    Ok(say(table(&status::list(place, all_namespaces).await?))?)
}

/// Returns the cluster's state and its explanation.
fn describe(cluster: &QuorateCluster) -> (&'static str, String) {
    let status = cluster.status.clone().unwrap_or_default();
    let condition = |kind: &str| status.conditions.iter().find(|condition| condition.type_ == kind);
    let message = |kind: &str| condition(kind).map(|condition| condition.message.clone()).unwrap_or_default();
    let is = |kind: &str| condition(kind).is_some_and(|condition| condition.status == "True");
    match status.rollout.as_ref().map(|rollout| (rollout.state, rollout.message.clone())) {
        Some((RolloutState::Failed, _)) => ("Failed", message("Ready")),
        Some((RolloutState::Running, _)) => ("Running", message("Progressing")),
        Some((RolloutState::Waiting, why)) => ("Waiting", why.unwrap_or_default()),
        None if status.observed_generation != cluster.metadata.generation => {
            ("Pending", "the operator has not read the spec yet".into())
        }
        None if is("Paused") => ("Pending", message("Paused")),
        None if is("Stalled") => ("Pending", message("Stalled")),
        None if is("UpToDate") => ("UpToDate", String::new()),
        None => ("Pending", message(if is("Progressing") { "Progressing" } else { "UpToDate" })),
    }
}

fn table(clusters: &[QuorateCluster]) -> String {
    let name = |cluster: &QuorateCluster| format!("{}/{}", cluster.namespace().unwrap_or_default(), cluster.name_any());
    let rows: Vec<_> = clusters.iter().map(|cluster| (name(cluster), describe(cluster))).collect();
    let in_state = |state| rows.iter().filter(move |(_, (own, _))| *own == state);
    let width = rows.iter().map(|(name, _)| name.len()).max().unwrap_or(0);
    let mut text = format!("{} of {} clusters are up to date", in_state("UpToDate").count(), rows.len());
    for (name, (state, why)) in STATES.into_iter().flat_map(in_state) {
        text += &format!("\n{name:width$}  {state:7}  {why}");
    }
    text
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn failures_come_first_and_finished_clusters_are_only_counted() {
        let cluster = |name: &str, rollout, [kind, status, message]: [&str; 3]| {
            let condition = json!({"type": kind, "status": status, "reason": "R", "message": message, "lastTransitionTime": "2026-12-01T10:00:00Z"});
            let status = json!({"rollout": rollout, "conditions": [condition]});
            let object = json!({"apiVersion": "quorate.io/v1alpha1", "kind": "QuorateCluster", "metadata": {"name": "kv", "namespace": name}, "spec": {}, "status": status});
            serde_json::from_value(object).unwrap()
        };
        let clusters = [
            cluster("a", json!(null), ["UpToDate", "True", ""]),
            cluster("b", json!(null), ["UpToDate", "False", "the window is closed"]),
            cluster("c", json!({"state": "Waiting", "message": "halted"}), ["UpToDate", "False", ""]),
            cluster("dd", json!({"state": "Failed"}), ["Ready", "False", "no image"]),
        ];
        let rows = "dd/kv  Failed   no image\nc/kv   Waiting  halted\nb/kv   Pending  the window is closed";
        assert_eq!(table(&clusters), format!("1 of 4 clusters are up to date\n{rows}"));
    }
}
