//! Changes the resources of a running pod, which needs no restart.

use crate::build::{self, TEMPLATE_ANNOTATION};
use crate::kubernetes::write::{self, Write};
use crate::observe::resize::RESIZED_ANNOTATION;
use crate::spec::ValidatedCluster;
use k8s_openapi::api::core::v1::Pod;
use kube::{Api, Client};
use serde_json::{Value, json};

/// Gives a pod its new resources, if it still is the one with this UID, and marks it as what is wished.
///
/// # Errors
/// When the API server refuses, as one does that knows no such change, or to which the pod would belong to another class of service.
pub async fn resize(client: &Client, cluster: &ValidatedCluster, name: &str, uid: &str) -> kube::Result<()> {
    let pods: Api<Pod> = Api::namespaced(client.clone(), &cluster.namespace);
    let container = json!({"name": "quorate", "resources": build::resources(cluster)});
    let patch: Value = json!({"metadata": {"uid": uid}, "spec": {"containers": [container]}});
    write::resize(&pods, name, &patch).await?;
    let marks = json!({TEMPLATE_ANNOTATION: build::hashes(cluster).0, RESIZED_ANNOTATION: build::resources(cluster).to_string()});
    let mark = json!({"metadata": {"uid": uid, "annotations": marks}});
    pods.merge(name, &mark).await.map(drop)
}
