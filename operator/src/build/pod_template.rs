//! Splits `spec.podTemplate` into the patch for members and the patch for agent pods.

use serde_json::{Value, json};

pub use crate::container::SERVER;
use crate::spec::ValidatedCluster;

/// The container of backup, restore and import pods.
const AGENT: &str = "agent";
/// Fields of the pod that also apply to agent pods. Their placement is derived from the members'.
const SHARED_FIELDS: [&str; 8] = [
    "automountServiceAccountToken",
    "dnsConfig",
    "dnsPolicy",
    "hostAliases",
    "hostUsers",
    "imagePullSecrets",
    "securityContext",
    "serviceAccountName",
];

/// Returns the template without the agent's container and the volumes that only the agent mounts.
pub fn for_members(cluster: &ValidatedCluster) -> Value {
    let mut template = json!(cluster.spec.pod_template);
    let original = template["spec"].clone();
    let containers = || items(&original["containers"]).chain(items(&original["initContainers"]));
    let is_mounted =
        |volume: &Value, by_agent: bool| containers().any(|one| (one["name"] == AGENT) == by_agent && mounts(one, volume));
    if let Some(spec) = template.get_mut("spec").and_then(Value::as_object_mut) {
        let mut keep = |field: &str, wanted: &dyn Fn(&Value) -> bool| {
            let kept: Vec<_> = items(&original[field]).filter(|item| wanted(item)).collect();
            if kept.is_empty() {
                spec.remove(field)
            } else {
                spec.insert(field.into(), json!(kept))
            };
        };
        keep("containers", &|container| container["name"] != AGENT);
        keep("volumes", &|volume| is_mounted(volume, false) || !is_mounted(volume, true));
    }
    template
}

/// Returns the metadata, the shared fields, the agent's container and the volumes that it mounts.
/// Sidecars are left out, because they would keep a Job from completing.
pub fn for_agents(cluster: &ValidatedCluster) -> Value {
    let template = json!(cluster.spec.pod_template);
    let spec = &template["spec"];
    let mut patch: Value = SHARED_FIELDS.iter().filter_map(|field| Some((*field, spec.get(field)?.clone()))).collect();
    if let Some(agent) = items(&spec["containers"]).find(|container| container["name"] == AGENT) {
        patch["containers"] = json!([agent]);
        patch["volumes"] = items(&spec["volumes"]).filter(|volume| mounts(agent, volume)).cloned().collect();
    }
    json!({"metadata": template["metadata"], "spec": patch})
}

/// Returns the pod's security context. OpenShift assigns the IDs itself and rejects others.
pub fn security_context(cluster: &ValidatedCluster) -> Value {
    let mut context =
        json!({"runAsNonRoot": true, "fsGroupChangePolicy": "OnRootMismatch", "seccompProfile": {"type": "RuntimeDefault"}});
    if !cluster.has_assigned_user_ids {
        for field in ["runAsUser", "runAsGroup", "fsGroup"] {
            context[field] = json!(65532);
        }
    }
    context
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn mounts(container: &Value, volume: &Value) -> bool {
    items(&container["volumeMounts"]).any(|mount| mount["name"] == volume["name"])
}
