//! Generates docs/reference/crds.md from the schemas of the CRDs.

use serde_json::Value;

use super::{cell, table};

const INTRODUCTION: &str = "# Custom resources

All kinds are namespaced and have the API version `quorate.io/v1alpha1`. `kubectl explain` shows the same descriptions. For \
`status.conditions`, see [Conditions and events](conditions.md).

In a path, `[]` stands for each item of a list. A required field is required only if its parent is set. The Default column shows the \
value that the API server fills in; the description gives the default that the operator applies otherwise.
";

/// Fields that hold a Kubernetes type, with the name of that type. The page does not expand them.
const KUBERNETES_TYPES: [(&str, &str); 9] = [
    ("spec.networkPolicy.clientPeers", "list of NetworkPolicyPeer"),
    ("spec.networkPolicy.metricsPeers", "list of NetworkPolicyPeer"),
    ("spec.podTemplate", "PodTemplateSpec"),
    ("spec.pods.env", "list of EnvVar"),
    ("spec.scheduling.affinity", "Affinity"),
    ("spec.scheduling.spread", "list of TopologySpreadConstraint"),
    ("spec.scheduling.tolerations", "list of Toleration"),
    ("spec.storage.selector", "LabelSelector"),
    ("status.conditions", "list of Condition"),
];

pub(super) fn page() -> String {
    let mut kinds = Vec::new();
    let mut sections = String::new();
    for (_, yaml) in crate::crd::definitions() {
        let crd: Value = serde_yaml_ng::from_str(&yaml).unwrap();
        let names = &crd["spec"]["names"];
        let kind = text(&names["kind"]);
        let schema = &crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"];
        kinds.push(vec![format!("[{kind}](#{})", kind.to_lowercase()), code(&names["plural"]), code(&names["shortNames"][0])]);
        sections += &format!("\n## {kind}\n\n{}\n", cell(text(&schema["description"])));
        for part in ["spec", "status"] {
            let mut rows = Vec::new();
            add_fields(&mut rows, part, &schema["properties"][part]);
            sections += &format!("\n### {kind} {part}\n");
            sections += &table(&["Field", "Type", "Default", "Required", "Description"], &rows);
        }
    }
    format!("{INTRODUCTION}{}{sections}", table(&["Kind", "Resource", "Short name"], &kinds))
}

/// Appends a row for each field below `schema`, whose own path is `parent`.
fn add_fields(rows: &mut Vec<Vec<String>>, parent: &str, schema: &Value) {
    if let Some(items) = schema.get("items") {
        add_fields(rows, &format!("{parent}[]"), items);
    }
    let mut fields: Vec<(&String, &Value)> = schema["properties"].as_object().into_iter().flatten().collect();
    // The order of a JSON map depends on the features that other crates enable in serde_json.
    fields.sort_by_key(|field| field.0);
    for (name, field) in fields {
        let path = format!("{parent}.{name}");
        let description = text(&field["description"]);
        assert!(!description.is_empty(), "{path} has no description");
        let kubernetes_type = KUBERNETES_TYPES.iter().find(|known| known.0 == path.as_str()).map(|known| known.1.to_string());
        let is_expanded = kubernetes_type.is_none() && !description.starts_with("Renamed");
        let is_required = schema["required"].as_array().into_iter().flatten().any(|required| text(required) == name.as_str());
        rows.push(vec![
            format!("`{path}`"),
            kubernetes_type.unwrap_or_else(|| type_name(field)),
            code(&field["default"]),
            String::from(if is_required { "yes" } else { "no" }),
            description.to_string(),
        ]);
        if is_expanded {
            add_fields(rows, &path, field);
        }
    }
}

fn type_name(schema: &Value) -> String {
    if let Some(values) = schema["enum"].as_array() {
        let values: Vec<String> = values.iter().filter(|value| !value.is_null()).map(code).collect();
        return format!("string ({})", values.join(", "));
    }
    match text(&schema["type"]) {
        "" if schema.get("x-kubernetes-int-or-string").is_some() => "quantity".to_string(),
        "string" if text(&schema["format"]) == "date-time" => "time".to_string(),
        "array" => format!("list of {}", type_name(&schema["items"])),
        "object" if schema["additionalProperties"].is_object() => format!("map of {}", type_name(&schema["additionalProperties"])),
        other => other.to_string(),
    }
}

/// Formats a scalar as a code span. Returns an empty string for other values, because the fields of
/// an object have their own rows.
fn code(value: &Value) -> String {
    match value {
        Value::String(string) if !string.is_empty() => format!("`{string}`"),
        Value::Bool(_) | Value::Number(_) => format!("`{value}`"),
        _ => String::new(),
    }
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}
