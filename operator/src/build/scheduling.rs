//! Combines the placement rules of `spec.scheduling` with those of `spec.podTemplate` and `spec.pod.overrides`.
//!
//! A merge replaces lists, which would silently drop a rule that another field of the spec asks for.
//! Existing pods are not restarted for a rule that they lack: the scheduler checks the rule of each new pod.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use kube::core::{Selector, SelectorExt};
use serde_json::{Value, json};

use super::{merge, selector};
use crate::crd::cluster::AntiAffinity;
use crate::spec::ValidatedCluster;

const REQUIRED: &str = "requiredDuringSchedulingIgnoredDuringExecution";
const PREFERRED: &str = "preferredDuringSchedulingIgnoredDuringExecution";

/// Sets the fields of a pod's spec that come from `spec.scheduling`.
pub(super) fn set_fields(cluster: &ValidatedCluster, pod: &mut Value) {
    let scheduling = &cluster.spec.scheduling;
    let affinity = match (&scheduling.affinity, rule(cluster)) {
        (Some(affinity), _) => Some(json!(affinity)),
        (None, rule) => rule.map(|(list, term)| json!({"podAntiAffinity": {list: [term]}})),
    };
    let fields = [
        ("affinity", affinity),
        ("topologySpreadConstraints", Some(spread(cluster)).filter(|spread| *spread != json!([]))),
        ("nodeSelector", (!scheduling.node_selector.is_empty()).then(|| json!(scheduling.node_selector))),
        ("tolerations", (!scheduling.tolerations.is_empty()).then(|| json!(scheduling.tolerations))),
        ("priorityClassName", scheduling.priority_class_name.as_ref().map(|name| json!(name))),
    ];
    for (name, value) in fields {
        if let Some(value) = value {
            pod[name] = value;
        }
    }
}

/// Restores the items of `spec.scheduling` in the lists that `spec.podTemplate` has replaced.
///
/// Required node affinity terms are alternatives, so adding one would weaken the template's rule.
pub(super) fn restore_lists(cluster: &ValidatedCluster, pod: &mut Value) {
    let scheduling = &cluster.spec.scheduling;
    let own = json!({"affinity": scheduling.affinity, "tolerations": scheduling.tolerations});
    let mut paths = vec!["/tolerations".to_string(), format!("/affinity/nodeAffinity/{PREFERRED}")];
    for kind in ["podAffinity", "podAntiAffinity"] {
        paths.extend([REQUIRED, PREFERRED].map(|list| format!("/affinity/{kind}/{list}")));
    }
    for path in paths {
        add_missing(pod.pointer_mut(&path), own.pointer(&path), |one, other| one == other);
    }
    let has_same_key = |one: &Value, other: &Value| one["topologyKey"] == other["topologyKey"];
    add_missing(pod.get_mut("topologySpreadConstraints"), Some(&spread(cluster)), has_same_key);
}

/// Appends the `items` without a match to `list`. An empty list stays empty, because it asks for none.
fn add_missing(list: Option<&mut Value>, items: Option<&Value>, is_match: impl Fn(&Value, &Value) -> bool) {
    let (Some(Value::Array(list)), Some(Value::Array(items))) = (list, items) else { return };
    if !list.is_empty() {
        let missing: Vec<_> = items.iter().filter(|item| !list.iter().any(|known| is_match(known, item))).cloned().collect();
        list.extend(missing);
    }
}

/// Adds the rule of `antiAffinity` to a finished pod template that lacks it.
///
/// `Preferred` is the default, so it yields to the user's own anti-affinity between the members, and to a null in the overrides.
pub(super) fn add_anti_affinity(cluster: &ValidatedCluster, template: &mut Value) {
    let Some((list, term)) = rule(cluster) else { return };
    let existing = &template["spec"]["affinity"]["podAntiAffinity"];
    let terms = |list: &str| existing[list].as_array().cloned().unwrap_or_default();
    let mut merged = terms(list);
    let mut own =
        terms(REQUIRED).into_iter().chain(terms(PREFERRED).into_iter().map(|weighted| weighted["podAffinityTerm"].clone()));
    let overrides = json!(cluster.spec.pod.overrides);
    let is_removed = ["/affinity".into(), "/affinity/podAntiAffinity".into(), format!("/affinity/podAntiAffinity/{PREFERRED}")]
        .iter()
        .any(|path: &String| overrides.pointer(path).is_some_and(Value::is_null));
    if merged.contains(&term)
        || (list == PREFERRED && (is_removed || own.any(|own| selects(&own, &template["metadata"]["labels"]))))
    {
        return;
    }
    merged.push(term);
    merge(&mut template["spec"], &json!({"affinity": {"podAntiAffinity": {list: merged}}}));
}

/// Returns true if the pod affinity `term` selects a pod with `labels`.
fn selects(term: &Value, labels: &Value) -> bool {
    let selector = serde_json::from_value::<LabelSelector>(term["labelSelector"].clone()).ok();
    let selector = selector.and_then(|selector| Selector::try_from(selector).ok());
    selector.zip(serde_json::from_value(labels.clone()).ok()).is_some_and(|(selector, labels)| selector.matches(&labels))
}

/// Returns the term that `antiAffinity` generates, and the name of its list.
fn rule(cluster: &ValidatedCluster) -> Option<(&'static str, Value)> {
    let scheduling = &cluster.spec.scheduling;
    let key = scheduling.topology_key.as_deref().unwrap_or("kubernetes.io/hostname");
    let term = json!({"topologyKey": key, "labelSelector": {"matchLabels": selector(cluster)}});
    match scheduling.anti_affinity {
        AntiAffinity::None => None,
        AntiAffinity::Required => Some((REQUIRED, term)),
        AntiAffinity::Preferred => Some((PREFERRED, json!({"weight": 100, "podAffinityTerm": term}))),
    }
}

fn spread(cluster: &ValidatedCluster) -> Value {
    let zones = json!([{
        "maxSkew": 1, "topologyKey": "topology.kubernetes.io/zone", "whenUnsatisfiable": "ScheduleAnyway",
        "labelSelector": {"matchLabels": selector(cluster)},
    }]);
    cluster.spec.scheduling.spread.as_ref().map_or(zones, |spread| json!(spread))
}

#[cfg(test)]
mod tests {
    use super::super::member_template;
    use super::super::tests::with_spec;
    use super::*;

    const HOST: &str = "kubernetes.io/hostname";

    fn pod(spec: Value) -> Value {
        member_template(&with_spec(spec))["spec"].take()
    }

    /// Returns the topology keys of the items of `list`.
    fn keys(list: &Value) -> Vec<&str> {
        let items = list.as_array().into_iter().flatten();
        items.map(|item| item.get("podAffinityTerm").unwrap_or(item)["topologyKey"].as_str().unwrap()).collect()
    }

    fn avoid(list: &str, app: &str) -> Value {
        let term = json!({"topologyKey": "rack", "labelSelector": {"matchLabels": {"app.kubernetes.io/name": app}}});
        json!({"podAntiAffinity": {list: [if list == REQUIRED { term } else { json!({"weight": 1, "podAffinityTerm": term}) }]}})
    }

    /// Returns a spec for each field that can set the affinity.
    fn specs(mode: &str, affinity: &Value) -> [Value; 3] {
        [
            json!({"scheduling": {"antiAffinity": mode, "affinity": affinity}}),
            json!({"scheduling": {"antiAffinity": mode}, "podTemplate": {"spec": {"affinity": affinity}}}),
            json!({"scheduling": {"antiAffinity": mode}, "pod": {"overrides": {"affinity": affinity}}}),
        ]
    }

    #[test]
    fn anti_affinity_is_merged_with_an_affinity_from_any_field() {
        let nodes = json!({"nodeAffinity": {REQUIRED: {"nodeSelectorTerms": []}}});
        for (mode, list) in [("Required", REQUIRED), ("Preferred", PREFERRED)] {
            for spec in specs(mode, &nodes) {
                let affinity = pod(spec)["affinity"].take();
                assert_eq!(
                    (keys(&affinity["podAntiAffinity"][list]), &affinity["nodeAffinity"]),
                    (vec![HOST], &nodes["nodeAffinity"])
                );
            }
            for spec in specs(mode, &avoid(list, "kafka")) {
                assert_eq!(keys(&pod(spec)["affinity"]["podAntiAffinity"][list]), ["rack", HOST]);
            }
        }
        for spec in specs("None", &nodes) {
            assert_eq!(pod(spec)["affinity"], nodes);
        }
    }

    #[test]
    fn own_rule_between_members_replaces_only_the_preferred_rule() {
        for spec in specs("Preferred", &avoid(PREFERRED, "quorate")) {
            assert_eq!(pod(spec)["affinity"], avoid(PREFERRED, "quorate"));
        }
        for spec in specs("Required", &avoid(REQUIRED, "quorate")) {
            assert_eq!(keys(&pod(spec)["affinity"]["podAntiAffinity"][REQUIRED]), ["rack", HOST]);
        }
        let removed = |mode| pod(json!({"scheduling": {"antiAffinity": mode}, "pod": {"overrides": {"affinity": null}}}));
        assert_eq!(removed("Preferred").get("affinity"), None);
        assert_eq!(keys(&removed("Required")["affinity"]["podAntiAffinity"][REQUIRED]), [HOST]);
    }

    #[test]
    fn pod_template_adds_to_the_lists_of_scheduling() {
        let spread = |list: Value| {
            pod(json!({"podTemplate": {"spec": {"topologySpreadConstraints": list}}}))["topologySpreadConstraints"].take()
        };
        let zone = "topology.kubernetes.io/zone";
        assert_eq!(keys(&spread(json!([{"topologyKey": HOST}]))), [HOST, zone]);
        assert_eq!(spread(json!([{"topologyKey": zone, "maxSkew": 2}])), json!([{"topologyKey": zone, "maxSkew": 2}]));
        assert_eq!(spread(json!([])), json!([]));
        let both = pod(json!({
            "scheduling": {"antiAffinity": "None", "affinity": avoid(REQUIRED, "a"), "tolerations": [{"key": "a"}]},
            "podTemplate": {"spec": {"affinity": avoid(REQUIRED, "b"), "tolerations": [{"key": "b"}]}},
        }));
        assert_eq!(keys(&both["affinity"]["podAntiAffinity"][REQUIRED]).len(), 2);
        assert_eq!(both["tolerations"], json!([{"key": "b"}, {"key": "a"}]));
    }
}
