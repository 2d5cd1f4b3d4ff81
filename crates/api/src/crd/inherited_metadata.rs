//! `spec.inheritedMetadata` of a QuorateCluster, and the check of its keys and values.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Keys that the operator or a Kubernetes controller uses to select or to manage objects.
const RESERVED_KEYS: [&str; 9] = [
    "app.kubernetes.io/instance",
    "app.kubernetes.io/managed-by",
    "app.kubernetes.io/name",
    "controller-revision-hash",
    "controller-uid",
    "job-name",
    "kubectl.kubernetes.io/last-applied-configuration",
    "kubectl.kubernetes.io/restartedAt",
    "pod-template-hash",
];
/// Prefixes of further such keys.
const RESERVED_PREFIXES: [&str; 8] = [
    "apps.kubernetes.io",
    "batch.kubernetes.io",
    "deployment.kubernetes.io",
    "pv.kubernetes.io",
    "quorate.io",
    "statefulset.kubernetes.io",
    "volume.beta.kubernetes.io",
    "volume.kubernetes.io",
];
/// With the cluster's UID, this label selects the import's pod. Members must not match.
const IMPORT_LABEL: (&str, &str) = ("app.kubernetes.io/component", "import");

/// Labels and annotations of all objects that the operator creates for a cluster.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
pub struct InheritedMetadata {
    /// Labels. Keys that the operator or Kubernetes manages, such as `app.kubernetes.io/name` and
    /// `quorate.io/*`, are rejected. Default: none.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
    /// Annotations, with the same reserved keys. Default: none.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub annotations: BTreeMap<String, String>,
}

impl InheritedMetadata {
    /// Returns true if there is no label and no annotation.
    pub fn is_empty(&self) -> bool {
        self.labels.is_empty() && self.annotations.is_empty()
    }

    /// Returns the labels and the annotations, each with the name of its field in an object's metadata.
    pub fn fields(&self) -> [(&'static str, &BTreeMap<String, String>); 2] {
        [("labels", &self.labels), ("annotations", &self.annotations)]
    }

    /// Describes the first entry that is reserved or that Kubernetes would reject.
    pub fn problem(&self) -> Option<String> {
        let mut entries = self.fields().into_iter().flat_map(|(field, map)| map.iter().map(move |entry| (field, entry)));
        entries.find_map(|(field, (key, value))| Some(format!("{field}: {key:?} {}", entry_problem(field, key, value)?)))
    }
}

fn entry_problem(field: &str, key: &str, value: &str) -> Option<&'static str> {
    let (prefix, name) = key.split_once('/').map_or((None, key), |(prefix, name)| (Some(prefix), name));
    if !is_name(name) || !prefix.is_none_or(is_dns_subdomain) {
        return Some("is not a valid key: use an optional DNS prefix and a slash, then up to 63 letters, digits, '-', '_' or '.'");
    }
    if RESERVED_KEYS.contains(&key) || prefix.is_some_and(|prefix| RESERVED_PREFIXES.contains(&prefix)) {
        return Some("is reserved for the operator or Kubernetes: remove it");
    }
    match field {
        "labels" if (key, value) == IMPORT_LABEL => Some("has a value that is reserved for the operator: use another value"),
        "labels" if !value.is_empty() && !is_name(value) => {
            Some("has an invalid value: use up to 63 letters, digits, '-', '_' or '.', with a letter or digit at both ends")
        }
        _ => None,
    }
}

fn is_name(text: &str) -> bool {
    text.len() <= 63 && is_word(text, |c| c.is_ascii_alphanumeric(), "-_.")
}

fn is_dns_subdomain(text: &str) -> bool {
    text.len() <= 253 && text.split('.').all(|part| is_word(part, |c| c.is_ascii_lowercase() || c.is_ascii_digit(), "-"))
}

/// Returns true if `text` consists of letters, with `punctuation` only between them.
fn is_word(text: &str, is_letter: fn(char) -> bool, punctuation: &str) -> bool {
    text.starts_with(is_letter) && text.ends_with(is_letter) && text.chars().all(|c| is_letter(c) || punctuation.contains(c))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn problem(field: &str, key: &str, value: &str) -> String {
        let metadata: InheritedMetadata = serde_json::from_value(serde_json::json!({field: {key: value}})).unwrap();
        metadata.problem().unwrap_or_default()
    }

    #[test]
    fn reserved_and_invalid_entries_are_named() {
        for field in ["labels", "annotations"] {
            for key in ["quorate.io/role", "app.kubernetes.io/name", "controller-revision-hash", "pv.kubernetes.io/bind-completed"]
            {
                assert!(problem(field, key, "a").starts_with(&format!("{field}: {key:?} is reserved")), "{key}");
            }
            for key in ["", "a b", "-a", "a/b/c", "/a", "a/", "Example.com/a", "a..b/c", "é", &"a".repeat(64)] {
                assert!(problem(field, key, "a").contains("is not a valid key"), "{key}");
            }
            for key in ["team", "app.kubernetes.io/part-of", "app.kubernetes.io/component", "example.com/Cost_center.1"] {
                assert_eq!(problem(field, key, "a") + &problem(field, key, ""), "");
            }
        }
        assert!(problem("labels", "owner", "a@example.com").contains("invalid value"));
        assert_eq!(problem("annotations", "owner", "a@example.com"), "");
        assert!(problem("labels", IMPORT_LABEL.0, IMPORT_LABEL.1).contains("reserved"));
    }
}
