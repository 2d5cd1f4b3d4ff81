//! Schema rules that hold for every field of a given name, in all definitions.

use serde_json::{Value, json};

/// Applies the conventions to the schema of a kind.
pub(super) fn apply(schema: &mut Value) {
    visit(schema);
    // kstatus takes an object without a status for one that is up to date.
    schema["properties"]["status"]["default"] = json!({"observedGeneration": -1});
}

fn visit(schema: &mut Value) {
    if let Some(items) = schema.get_mut("items") {
        visit(items);
    }
    if schema.get("properties").is_some() {
        super::renamed::retire(schema, "deltas", "incremental");
        super::renamed::retire(schema, "fullStore", "quotaExceeded");
    }
    for (name, field) in schema.get_mut("properties").and_then(Value::as_object_mut).into_iter().flatten() {
        match name.as_str() {
            "podTemplate" => continue,
            "conditions" => {
                field["x-kubernetes-list-type"] = json!("map");
                field["x-kubernetes-list-map-keys"] = json!(["type"]);
            }
            "clusterRef" | "storeRef" | "backupRef" => field["properties"]["name"]["minLength"] = json!(1),
            "endpoint" => require(field, "self.matches('(?i)^(https?://|$)')", "an endpoint begins with https:// or http://"),
            "keepFor" | "duration" | "interval" => require(
                field,
                "self.matches('^(0[smhd])*[1-9][0-9]*([.][0-9]+)?[smhd]([0-9]+([.][0-9]+)?[smhd])*$')",
                "use a duration such as 30s, 1h30m or 7d",
            ),
            "schedule" => require(
                field,
                &cron_rule(),
                "a schedule is five fields as in crontab, such as 0 3 * * *, or a macro such as @daily",
            ),
            // The operator ignores case and the API server does not, so only names in the usual form are checked.
            "timeZone" => require(
                field,
                "!self.matches('^[A-Z][a-z]+/[A-Z][a-z]+(_[A-Z][a-z]+)?$') || timestamp('2000-01-01T00:00:00Z').getHours(self) >= 0",
                "use a time zone such as Europe/Berlin",
            ),
            // A set would reject manifests that repeat an entry.
            _ if field["type"] == "array" && field.get("x-kubernetes-list-type").is_none() => {
                field["x-kubernetes-list-type"] = json!("atomic")
            }
            _ => {}
        }
        visit(field);
    }
}

fn require(field: &mut Value, rule: &str, message: &str) {
    field["x-kubernetes-validations"] = json!([{"rule": rule, "message": message}]);
}

/// Returns the rule for crontab's syntax, so that the API server rejects a typo.
fn cron_rule() -> String {
    let months = "[1-9]|1[0-2]|jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec";
    let fields =
        ["[0-5]?[0-9]", "1?[0-9]|2[0-3]", "[1-9]|[12][0-9]|3[01]", months, "[0-7]|sun|mon|tue|wed|thu|fri|sat"].map(|value| {
            let item = format!("([*]|0*({value})(-0*({value}))?)(/0*[1-9][0-9]*)?");
            format!("{item}(,{item})*")
        });
    let macros = "@(yearly|annually|monthly|weekly|daily|midnight|hourly)";
    format!("self.matches('(?i)^[[:space:]]*({macros}|{})[[:space:]]*$')", fields.join("[[:space:]]+"))
}
