//! What changed between two versions of an object, and who changed it.

use std::collections::BTreeSet;

use serde_json::Value;

/// A place in an object whose value changed.
#[derive(Clone, Debug, PartialEq)]
pub struct Change {
    /// Such as `spec.containers[name=web].image`.
    pub path: String,
    /// `None`: it was not there.
    pub before: Option<Value>,
    /// `None`: it is not there any more.
    pub after: Option<Value>,
}

/// Fields that change with every write and say nothing of it.
const OF_THE_WRITE: &[&str] = &["metadata.resourceVersion", "metadata.managedFields"];
/// What items of a list are told apart by.
const NAMES: &[&str] = &["name", "type", "key", "uid", "ip", "containerPort", "port"];

/// The changes from one version to the next, in the order of their places.
pub fn between(before: &Value, after: &Value) -> Vec<Change> {
    let mut out = Vec::new();
    walk(String::new(), Some(before), Some(after), &mut out);
    out
}

fn walk(path: String, before: Option<&Value>, after: Option<&Value>, out: &mut Vec<Change>) {
    if before == after || OF_THE_WRITE.contains(&path.as_str()) {
        return;
    }
    match (before, after) {
        (Some(Value::Object(old)), Some(Value::Object(new))) => {
            for name in old.keys().chain(new.keys()).collect::<BTreeSet<_>>() {
                let dot = if path.is_empty() { "" } else { "." };
                let plain = name.chars().all(|c| c.is_alphanumeric() || c == '_' || c == '-');
                let step =
                    if plain { format!("{dot}{name}") } else { format!("[{}]", quorate_cli::go_format::quote(name.as_bytes())) };
                walk(format!("{path}{step}"), old.get(name), new.get(name), out);
            }
        }
        (Some(Value::Array(old)), Some(Value::Array(new))) => match NAMES.iter().find(|name| tells_apart(name, old, new)) {
            Some(name) => {
                let find = |list: &'_ [Value], id: &Value| list.iter().position(|item| item[*name] == *id);
                let added = new.iter().filter(|item| find(old, &item[*name]).is_none());
                for item in old.iter().chain(added) {
                    let id = &item[*name];
                    let text = id.as_str().map_or_else(|| id.to_string(), |text| crate::listing::shown(text.as_bytes()));
                    let (old, new) = (find(old, id).map(|at| &old[at]), find(new, id).map(|at| &new[at]));
                    walk(format!("{path}[{name}={text}]"), old, new, out);
                }
            }
            None => {
                for at in 0..old.len().max(new.len()) {
                    walk(format!("{path}[{at}]"), old.get(at), new.get(at), out);
                }
            }
        },
        _ => out.push(Change { path, before: before.cloned(), after: after.cloned() }),
    }
}

fn tells_apart(name: &str, old: &[Value], new: &[Value]) -> bool {
    [old, new].into_iter().all(|list| {
        let names: BTreeSet<String> = list.iter().filter(|item| !item[name].is_null()).map(|item| item[name].to_string()).collect();
        names.len() == list.len()
    })
}

/// Who wrote a version, as its managed fields tell.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Author {
    /// Such as `kubectl-client-side-apply`.
    pub manager: String,
    /// Such as `Update` or `Apply`.
    pub operation: String,
    /// Such as `status`; empty for the object itself.
    pub subresource: String,
    /// When.
    pub time: String,
}

/// The managers whose entries are new in a version, or newer than in the one before. One who writes the same fields again within a second
/// leaves no trace.
pub fn authors(before: Option<&Value>, after: &Value) -> Vec<Author> {
    let entries = |object: &Value| object["metadata"]["managedFields"].as_array().cloned().unwrap_or_default();
    let (old, mut new) = (before.map(entries).unwrap_or_default(), entries(after));
    new.retain(|entry| !old.contains(entry));
    let text = |entry: &Value, name: &str| entry[name].as_str().unwrap_or_default().to_string();
    let author = |entry: Value| Author {
        manager: text(&entry, "manager"),
        operation: text(&entry, "operation"),
        subresource: text(&entry, "subresource"),
        time: text(&entry, "time"),
    };
    let old: Vec<Author> = old.into_iter().map(author).collect();
    let all: Vec<Author> = new.into_iter().map(author).collect();
    // An entry that kept its time lost fields to another manager, unless there is no other.
    let fresh: Vec<Author> = all.iter().filter(|author| !old.contains(author)).cloned().collect();
    if fresh.is_empty() { all } else { fresh }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    /// Places are named so that a reader finds them, items of lists by their names, and what every write changes is left out.
    #[test]
    fn places() {
        let entry = |manager: &str, time: &str| json!({"manager": manager, "operation": "Update", "time": time});
        let mut lost = entry("a", "1");
        lost["fieldsV1"] = json!({});
        let old = json!({
            "metadata": {"resourceVersion": "1", "labels": {"app.io/a": "1"}, "managedFields": [entry("a", "1"), entry("b", "1")]},
            "spec": {"containers": [{"name": "web", "image": "x:1"}, {"name": "log"}], "args": ["a", "b"]},
        });
        let new = json!({
            "metadata": {"resourceVersion": "2", "labels": {"app.io/a": "2"}, "managedFields": [lost, entry("b", "2")]},
            "spec": {"containers": [{"name": "log"}, {"name": "web", "image": "x:2"}], "args": ["a"]},
            "status": {},
        });
        let found = between(&old, &new);
        let paths: Vec<&str> = found.iter().map(|change| change.path.as_str()).collect();
        assert_eq!(paths, [r#"metadata.labels["app.io/a"]"#, "spec.args[1]", "spec.containers[name=web].image", "status"]);
        assert_eq!((&found[2].before, &found[2].after), (&Some(json!("x:1")), &Some(json!("x:2"))));
        assert_eq!((&found[1].after, &found[3].before), (&None, &None));
        let authors = authors(Some(&old), &new);
        assert_eq!(authors.iter().map(|a| (a.manager.as_str(), a.time.as_str())).collect::<Vec<_>>(), [("b", "2")]);
    }
}
