//! Other resources for a pod that runs: Kubernetes changes them in place, and nobody is restarted.

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use serde_json::{Value, json};

use crate::build::{self, SHAPE_ANNOTATION, TEMPLATE_ANNOTATION};
use crate::spec::ValidatedCluster;

/// The label by which a StatefulSet counts its updated pods.
pub const REVISION_LABEL: &str = "controller-revision-hash";
/// The annotation of a pod with the resources that the operator last gave it in place, as JSON.
pub(crate) const RESIZED_ANNOTATION: &str = "quorate.io/resized-to";

/// The pod was made for what is wished now but for its resources, and can get these while it runs. A member sizes its caches for its memory limit
/// when it starts, so another limit takes a restart. So does the removal of a request or a limit, which a resize cannot do.
pub fn is_possible(pod: &Pod, cluster: &ValidatedCluster) -> bool {
    let marked = |name: &str, hash: &str| pod.annotations().get(name).map(String::as_str) == Some(hash);
    let (whole, shape) = build::hashes(cluster);
    let container = pod.spec.iter().flat_map(|spec| &spec.containers).find(|container| container.name == "quorate");
    let has = container.and_then(|container| container.resources.as_ref()?.limits.as_ref()?.get("memory"));
    let wished = &build::resources(cluster)["limits"]["memory"];
    let bytes = |amount: &str| crate::quantity(amount);
    let same_limit = has.and_then(|amount| bytes(&amount.0)) == wished.as_str().and_then(bytes);
    let (old, new) = (json!(container.and_then(|container| container.resources.as_ref())), build::resources(cluster));
    let names = |kind: &str| old[kind].as_object().into_iter().flat_map(|amounts| amounts.keys());
    let keeps_all = ["requests", "limits"].iter().all(|kind| names(kind).all(|name| !new[*kind][name].is_null()));
    marked(SHAPE_ANNOTATION, &shape) && !marked(TEMPLATE_ANNOTATION, &whole) && same_limit && keeps_all
}

/// Returns true if the node defers or rejects a resize by the operator. An autoscaler's resize does not count.
pub fn is_refused(pod: &Pod) -> bool {
    let Some(status) = &pod.status else { return false };
    let mut conditions = status.conditions.iter().flatten();
    if !conditions.any(|condition| condition.type_ == "PodResizePending" && condition.status == "True") {
        return false;
    }
    let own: Value = pod.annotations().get(RESIZED_ANNOTATION).and_then(|text| text.parse().ok()).unwrap_or_default();
    let server = pod.spec.iter().flat_map(|spec| &spec.containers).find(|container| container.name == "quorate");
    let running = status.container_statuses.iter().flatten().find(|container| container.name == "quorate");
    let desired = json!(server.and_then(|container| container.resources.as_ref()));
    let actual = json!(running.and_then(|container| container.resources.as_ref()));
    let amount = |value: &Value| value.as_str().and_then(crate::quantity);
    ["requests", "limits"].into_iter().any(|kind| {
        let mut amounts = own[kind].as_object().into_iter().flatten();
        amounts.any(|(name, own)| amount(&desired[kind][name]) == amount(own) && amount(&actual[kind][name]) != amount(own))
    })
}

/// Returns the StatefulSet's update revision if the pod matches that template but has another revision label.
///
/// This follows a resize, a change of inherited metadata, or an operator upgrade. None of them
/// replaces the pod, so the StatefulSet would report an unfinished rollout forever.
pub fn missing_revision<'a>(pod: &Pod, set: &'a StatefulSet) -> Option<&'a str> {
    let status = set.status.as_ref().filter(|status| status.observed_generation == set.metadata.generation)?;
    let template = set.spec.as_ref()?.template.metadata.as_ref()?.annotations.as_ref()?;
    let matches = |key: &str| template.get(key).is_none_or(|value| pod.annotations().get(key) == Some(value));
    let is_updated = template.contains_key(TEMPLATE_ANNOTATION)
        && matches(TEMPLATE_ANNOTATION)
        && matches("kubectl.kubernetes.io/restartedAt")
        && !is_refused(pod);
    status
        .update_revision
        .as_ref()
        .filter(|revision| is_updated && pod.labels().get(REVISION_LABEL) != Some(revision))
        .map(|revision| &**revision)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kubernetes::fake::Fake;
    use crate::spec::tests::sample;
    use crate::spec::validate;

    const POD: &str = "/api/v1/namespaces/ns/pods/kv-0";

    fn cluster(resources: Value) -> ValidatedCluster {
        let mut object = sample();
        object.spec.resources = serde_json::from_value(resources).unwrap();
        validate(&object, Some("q:1")).unwrap()
    }

    fn pod(cluster: &ValidatedCluster) -> Pod {
        let mut pod = build::stateful_set(cluster, 1, "1Gi").0["spec"]["template"].take();
        pod["metadata"]["name"] = json!("kv-0");
        pod["metadata"]["uid"] = json!("p0");
        serde_json::from_value(pod).unwrap()
    }

    /// Other processors and another request are given in place; another limit of memory, or anything else, is not.
    #[test]
    fn what_needs_no_restart() {
        let of = |cpu: &str, memory: &str, limit: &str| {
            cluster(json!({"requests": {"cpu": cpu, "memory": memory}, "limits": {"memory": limit}}))
        };
        let now = pod(&of("100m", "256Mi", "1Gi"));
        let possible = |wished: &ValidatedCluster| is_possible(&now, wished);
        assert!(!possible(&of("100m", "256Mi", "1Gi")), "nothing is to be changed");
        assert!(possible(&of("2", "512Mi", "1024Mi")) && !possible(&of("100m", "256Mi", "2Gi")));
        assert!(!possible(&cluster(json!({"requests": {"cpu": "1"}}))), "the limit goes");
        let limited = pod(&cluster(json!({"requests": {"cpu": "100m"}, "limits": {"cpu": "500m"}})));
        assert!(!is_possible(&limited, &cluster(json!({"requests": {"cpu": "100m"}}))), "a resize cannot remove a limit");
        let mut other = of("2", "256Mi", "1Gi");
        other.image = "q:2".into();
        assert!(!possible(&other));
    }

    #[test]
    fn only_the_operators_pending_resize_is_refused() {
        let is_refused_with = |own: Option<&str>, desired: Value, actual: Value| {
            let own = own.map(|cpu| json!({RESIZED_ANNOTATION: json!({"requests": {"cpu": cpu}}).to_string()}));
            let pod = json!({
                "metadata": {"annotations": own}, "spec": {"containers": [{"name": "quorate", "resources": {"requests": desired}}]},
                "status": {
                    "conditions": [{"type": "PodResizePending", "status": "True"}],
                    "containerStatuses": [{"name": "quorate", "resources": {"requests": actual}}],
                },
            });
            is_refused(&serde_json::from_value(pod).unwrap())
        };
        let cpu = |amount: &str| json!({"cpu": amount});
        assert!(is_refused_with(Some("2000m"), cpu("2"), cpu("1")));
        assert!(!is_refused_with(None, cpu("2"), cpu("1")), "the operator never resized the pod");
        assert!(!is_refused_with(Some("2"), cpu("3"), cpu("2")), "an autoscaler resized it later");
        assert!(!is_refused_with(Some("2"), json!({"cpu": "2", "memory": "1Gi"}), cpu("2")), "only the memory is pending");
    }

    #[test]
    fn pod_gets_the_update_revision_only_if_that_is_its_template() {
        let (old, new) = (cluster(json!({"requests": {"cpu": "1"}})), cluster(json!({"requests": {"cpu": "2"}})));
        let set = |cluster: &ValidatedCluster, patch: Value| {
            let mut set = build::stateful_set(cluster, 1, "1Gi").0;
            let status = json!({"replicas": 1, "observedGeneration": 2, "updateRevision": "kv-new"});
            build::merge(&mut set, &json!({"metadata": {"generation": 2}, "status": status}));
            build::merge(&mut set, &patch);
            serde_json::from_value::<StatefulSet>(set).unwrap()
        };
        let mut resized = pod(&new);
        assert_eq!(missing_revision(&resized, &set(&new, json!({}))), Some("kv-new"));
        assert_eq!(missing_revision(&resized, &set(&old, json!({}))), None);
        assert_eq!(missing_revision(&resized, &set(&new, json!({"metadata": {"generation": 3}}))), None);
        let restarted = json!({"metadata": {"annotations": {"kubectl.kubernetes.io/restartedAt": "now"}}});
        assert_eq!(missing_revision(&resized, &set(&new, json!({"spec": {"template": restarted}}))), None);
        resized.labels_mut().insert(REVISION_LABEL.into(), "kv-new".into());
        assert_eq!(missing_revision(&resized, &set(&new, json!({}))), None);
    }

    /// The pod gets its resources and the mark of what is wished; one of an older operator has no mark to go by.
    #[tokio::test]
    async fn a_pod_is_resized() {
        let (fake, wished) = (Fake::default(), cluster(json!({"requests": {"cpu": "2"}})));
        let before = pod(&cluster(json!({"requests": {"cpu": "1"}})));
        fake.put(POD, serde_json::to_value(&before).unwrap());
        fake.put(&format!("{POD}/resize"), serde_json::to_value(&before).unwrap());
        crate::act::resizing::resize(&fake.client().await, &wished, "kv-0", "p0").await.unwrap();
        assert_eq!(fake.get(&format!("{POD}/resize")).unwrap()["spec"]["containers"][0]["resources"]["requests"]["cpu"], "2");
        assert_eq!(fake.get(POD).unwrap()["metadata"]["annotations"][TEMPLATE_ANNOTATION], json!(build::hashes(&wished).0));
        let mut older = before;
        older.annotations_mut().remove(SHAPE_ANNOTATION);
        assert!(!is_possible(&older, &wished));
    }
}
