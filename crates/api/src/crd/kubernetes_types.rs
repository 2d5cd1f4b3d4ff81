//! Schemas of Kubernetes' own types, for fields that the operator passes on as JSON.
//!
//! The descriptions are omitted: with them the definition would exceed the size that `kubectl apply`
//! can record.

use k8s_openapi::api::core::v1::PodSpec;
use schemars::generate::SchemaSettings;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde_json::{Map, Value, json};

use super::rules::QUANTITY;

/// Returns the structural schema of `T`.
pub(super) fn of<T: JsonSchema>(_: &mut SchemaGenerator) -> Schema {
    let generator = SchemaSettings::draft07().with(|settings| settings.inline_subschemas = true).into_generator();
    structural(generator.into_root_schema_for::<T>().as_value()).into()
}

/// Returns the schema of a pod template that has only labels, annotations and optional containers.
pub(super) fn pod_template(generator: &mut SchemaGenerator) -> Schema {
    let mut spec = of::<PodSpec>(generator);
    spec.remove("required");
    let strings = json!({"type": "object", "additionalProperties": {"type": "string"}});
    json_schema!({"type": "object", "properties": {
        "metadata": {"type": "object", "properties": {"labels": strings, "annotations": strings}},
        "spec": spec,
    }})
}

fn structural(schema: &Value) -> Map<String, Value> {
    let mut result = Map::new();
    let is_quantity = schema["description"].as_str().is_some_and(|text| text.starts_with("Quantity is"));
    if is_quantity || !schema["type"].is_string() || schema["format"] == "int-or-string" {
        result.insert("x-kubernetes-int-or-string".into(), json!(true));
        result.extend(is_quantity.then(|| ("pattern".to_string(), json!(QUANTITY))));
        return result;
    }
    for (key, value) in schema.as_object().into_iter().flatten() {
        let value = match key.as_str() {
            "type" | "format" | "required" => value.clone(),
            "items" | "additionalProperties" => structural(value).into(),
            "properties" => {
                value.as_object().into_iter().flatten().map(|(name, field)| (name.clone(), structural(field))).collect()
            }
            _ => continue,
        };
        result.insert(key.clone(), value);
    }
    result
}
