//! Asks the API server whether it would accept an object, before a member is stopped to make room for it.

use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::Client;
use kube::api::PostParams;
use serde_json::{Value, json};

use crate::kubernetes::write::{self};
use crate::spec::ValidatedCluster;
use crate::{build, kubernetes};

/// What is deleted before the new object is created, so that its quota becomes free.
#[derive(Clone, Copy)]
pub enum Replaces<'a> {
    /// No object.
    Nothing,
    /// Pods.
    Pods(&'a [&'a Pod]),
    /// A volume claim.
    Claim(&'a PersistentVolumeClaim),
}

/// Submits the creation of `object` under a generated name. Passes if the spec opts out or the operator's role lacks the verb.
pub async fn create(client: &Client, cluster: &ValidatedCluster, mut object: Value, replaces: Replaces<'_>) -> kube::Result<()> {
    if cluster.spec.update.dry_run == Some(false) {
        return Ok(());
    }
    build::merge(&mut object["metadata"], &json!({"name": null, "generateName": cluster.named("dry-run-")}));
    match write::create(client, &cluster.namespace, &object, &PostParams { dry_run: true, field_manager: None }).await {
        Err(error) if kubernetes::is_rbac_denial(&error) => Ok(()),
        Err(kube::Error::Api(status)) if fits_quota(&status.message, replaces) == Some(true) => Ok(()),
        Err(kube::Error::Api(mut status)) => {
            // The generated name would make every message a new one.
            status.message = without_generated_name(&status.message, &cluster.named("dry-run-"));
            Err(kube::Error::Api(status))
        }
        other => other,
    }
}

/// Submits a pod of `template`. Policies often require an owner, so it gets one of this API version and kind.
pub async fn pod(
    client: &Client,
    cluster: &ValidatedCluster,
    mut template: Value,
    (api_version, kind): (&str, &str),
    replaces: &[&Pod],
) -> kube::Result<()> {
    (template["apiVersion"], template["kind"]) = (json!("v1"), json!("Pod"));
    template["metadata"]["ownerReferences"] =
        json!([{"apiVersion": api_version, "kind": kind, "name": cluster.name, "uid": cluster.uid, "controller": true}]);
    create(client, cluster, template, Replaces::Pods(replaces)).await
}

/// Submits a member's pod, as the StatefulSet would create it.
pub async fn member(client: &Client, cluster: &ValidatedCluster, replaces: Option<&Pod>) -> kube::Result<()> {
    let mut template = build::member_template(cluster);
    let data = json!({"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": cluster.claim(0)}}]});
    build::merge(&mut template["spec"], &data);
    template["metadata"]["labels"]["statefulset.kubernetes.io/pod-name"] = json!(cluster.pod(0));
    pod(client, cluster, template, ("apps/v1", "StatefulSet"), replaces.as_slice()).await
}

fn without_generated_name(message: &str, prefix: &str) -> String {
    let mut parts = message.split(prefix);
    let first = parts.next().unwrap_or_default().to_string();
    parts.fold(first, |text, part| text + prefix.trim_end_matches('-') + part.trim_start_matches(char::is_alphanumeric))
}

/// Returns whether the quota that `message` reports as exceeded suffices after the deletion.
fn fits_quota(message: &str, replaces: Replaces<'_>) -> Option<bool> {
    let (_, rest) = message.split_once("exceeded quota: ")?.1.split_once("requested: ")?;
    let (requested, rest) = rest.split_once(", used: ")?;
    let (used, limited) = rest.split_once(", limited: ")?;
    let amount =
        |list: &str, name: &str| list.split(',').find_map(|pair| crate::quantity(pair.strip_prefix(name)?.strip_prefix('=')?));
    for (name, _) in requested.split(',').filter_map(|pair| pair.split_once('=')) {
        if amount(requested, name)? + amount(used, name)? > amount(limited, name)? + freed(name, replaces) {
            return Some(false);
        }
    }
    Some(true)
}

/// Returns how much of the quota's `resource` the deletion frees, in thousandths.
fn freed(resource: &str, replaces: Replaces<'_>) -> u128 {
    let name = resource.rsplit('/').next().unwrap_or(resource);
    let (kind, name) = name.split_once('.').unwrap_or(("requests", name));
    let amount = |resources: &Value| resources[kind][name].as_str().and_then(crate::quantity).unwrap_or(0);
    match (replaces, name) {
        (Replaces::Nothing, _) => 0,
        (Replaces::Pods(pods), "pods") => 1000 * pods.len() as u128,
        (Replaces::Claim(_), "persistentvolumeclaims") => 1000,
        (Replaces::Claim(claim), _) => amount(&json!(claim.spec)["resources"]),
        (Replaces::Pods(pods), _) => {
            let containers = pods.iter().filter_map(|pod| pod.spec.as_ref()).flat_map(|spec| {
                let sidecars = spec.init_containers.iter().flatten().filter(|container| container.restart_policy.is_some());
                spec.containers.iter().chain(sidecars)
            });
            containers.map(|container| amount(&json!(container.resources))).sum()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quota_of_the_replaced_pod_counts_as_free() {
        let pod = json!({"spec": {"containers": [{"name": "quorate", "resources": {"limits": {"memory": "1Gi"}}}]}});
        let pod: Pod = serde_json::from_value(pod).unwrap();
        let message = |memory: &str| {
            format!(
                "pods \"x\" is forbidden: exceeded quota: q, requested: limits.memory={memory},pods=1, used: limits.memory=3Gi,pods=3, \
                 limited: limits.memory=3Gi,pods=3"
            )
        };
        assert_eq!(fits_quota(&message("1Gi"), Replaces::Pods(&[&pod])), Some(true));
        assert_eq!(fits_quota(&message("2Gi"), Replaces::Pods(&[&pod])), Some(false));
        assert_eq!(fits_quota(&message("1Gi"), Replaces::Nothing), Some(false));
        assert_eq!(fits_quota("failed quota: q: must specify limits.cpu", Replaces::Pods(&[&pod])), None);
    }

    #[test]
    fn generated_name_is_removed_from_messages() {
        assert_eq!(
            without_generated_name("pods \"kv-dry-run-x7k2p\" is forbidden", "kv-dry-run-"),
            "pods \"kv-dry-run\" is forbidden"
        );
    }
}
