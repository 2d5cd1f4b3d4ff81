//! Merges a user's patch into a pod.

use serde_json::Value;

/// The fields of a probe, of which exactly one may be set.
const PROBE_HANDLERS: [&str; 4] = ["exec", "grpc", "httpGet", "tcpSocket"];

/// Applies a JSON merge patch: objects merge, null removes, and everything else replaces.
///
/// As in Kubernetes, containers, volumes, variables, mounts and ports are matched by their key, and
/// an item with `$patch: delete` removes its match.
pub fn merge(target: &mut Value, patch: &Value) {
    let Some(changes) = patch.as_object() else {
        *target = patch.clone();
        return;
    };
    let mut object = if let Value::Object(object) = target.take() { object } else { serde_json::Map::new() };
    if PROBE_HANDLERS.iter().any(|handler| patch[*handler].is_object()) {
        object.retain(|field, _| changes.contains_key(field) || !PROBE_HANDLERS.contains(&field.as_str()));
    }
    for (field, change) in changes {
        if change.is_null() {
            object.remove(field);
            continue;
        }
        match (object.entry(field.clone()).or_insert(Value::Null), change, merge_key(field)) {
            (Value::Array(items), Value::Array(changes), Some(key)) => merge_list(items, changes, key, field == "containers"),
            (value, ..) => merge(value, change),
        }
    }
    *target = object.into();
}

/// Merges the `metadata` and `spec` that `patch` has into a pod template.
pub fn merge_template(template: &mut Value, patch: &Value) {
    for part in ["metadata", "spec"].into_iter().filter(|part| patch[*part].is_object()) {
        merge(&mut template[part], &patch[part]);
    }
}

fn merge_key(field: &str) -> Option<&'static str> {
    match field {
        "containers" | "initContainers" | "volumes" | "env" => Some("name"),
        "volumeMounts" => Some("mountPath"),
        "ports" => Some("containerPort"),
        _ => None,
    }
}

/// Only containers are merged field by field. A volume or a variable has one source, so it is replaced.
fn merge_list(items: &mut Vec<Value>, changes: &[Value], key: &str, is_deep: bool) {
    for change in changes {
        let known = items.iter().position(|item| item[key] == change[key]);
        match (known, change["$patch"] == "delete") {
            (Some(at), true) => drop(items.remove(at)),
            (Some(at), false) if is_deep => merge(&mut items[at], change),
            (Some(at), false) => items[at] = change.clone(),
            (None, true) => {}
            (None, false) => items.push(change.clone()),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn lists_merge_by_their_key() {
        let mut pod = json!({
            "containers": [{"name": "a", "args": ["1"], "env": [{"name": "X", "valueFrom": {}}], "livenessProbe": {"httpGet": {}, "periodSeconds": 1}}],
            "volumes": [{"name": "tmp", "emptyDir": {}}, {"name": "old"}],
            "hostname": "h",
        });
        let patch = json!({
            "containers": [{"name": "b"}, {"name": "a", "args": ["2"], "env": [{"name": "X", "value": "x"}], "livenessProbe": {"exec": {}}}],
            "volumes": [{"name": "tmp", "hostPath": {}}, {"name": "old", "$patch": "delete"}],
            "hostname": null,
        });
        merge(&mut pod, &patch);
        let first = json!({"name": "a", "args": ["2"], "env": [{"name": "X", "value": "x"}], "livenessProbe": {"exec": {}, "periodSeconds": 1}});
        assert_eq!(pod, json!({"containers": [first, {"name": "b"}], "volumes": [{"name": "tmp", "hostPath": {}}]}));
    }
}
