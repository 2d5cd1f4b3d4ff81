//! Calls to the API server that every controller needs, and the interpretation of its errors.

use std::fmt::Debug;

use kube::api::{DynamicObject, ListParams, Patch, PatchParams, PostParams};
use kube::core::{ApiResource, DeserializeGuard, GroupVersionKind};
use kube::{Api, Client, Resource, ResourceExt};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

/// Returns the text of an error for people. kube's own text appends a debug dump of the response.
pub fn message(error: &kube::Error) -> String {
    match error {
        kube::Error::Api(status) => status.message.clone(),
        // The last cause says whether the connection, the proxy or the handshake failed.
        kube::Error::Service(cause) => match std::iter::successors(cause.source(), |cause| cause.source()).last() {
            Some(cause) => format!("{error}: {cause}"),
            None => error.to_string(),
        },
        other => other.to_string(),
    }
}

/// Returns true if the API server rejected an object, so that a retry cannot succeed.
pub fn is_rejection(error: &kube::Error) -> bool {
    // Server-side apply reports an unknown or mistyped field as an internal error.
    matches!(error, kube::Error::Api(status)
        if matches!(status.code, 400 | 403 | 422) || status.message.contains("failed to create typed patch"))
}

/// Returns true if the API server did not accept a write, for a reason other than a concurrent change.
/// Unlike [`is_rejection`], this includes causes that may pass, such as an unreachable admission webhook.
pub fn is_denial(error: &kube::Error) -> bool {
    matches!(error, kube::Error::Api(status) if !matches!(status.code, 404 | 409))
}

/// Returns true if RBAC denied the verb. Admission plugins and webhooks use the same status code.
pub fn is_rbac_denial(error: &kube::Error) -> bool {
    matches!(error, kube::Error::Api(status)
        if status.code == 403 && status.message.contains(" cannot ") && status.message.contains(" in API group "))
}

/// Returns true if `object` has the finalizer `name`.
pub fn has_finalizer(object: &impl ResourceExt, name: &str) -> bool {
    object.finalizers().iter().any(|finalizer| finalizer == name)
}

/// Adds or removes the finalizer `name`, and returns the updated object. Fails if `object` is outdated.
pub async fn set_finalizer<K>(api: &Api<K>, object: &K, name: &str, is_wanted: bool) -> kube::Result<K>
where
    K: Resource + Clone + Debug + DeserializeOwned,
{
    let others = object.finalizers().iter().map(String::as_str).filter(|finalizer| *finalizer != name);
    let finalizers: Vec<_> = others.chain(is_wanted.then_some(name)).collect();
    let patch = json!({"metadata": {"resourceVersion": object.resource_version(), "finalizers": finalizers}});
    api.patch(&object.name_any(), &PatchParams::default(), &Patch::Merge(patch)).await
}

/// Returns the API of a kind that is given by name.
pub fn dynamic(client: &Client, namespace: &str, api_version: &str, kind: &str) -> Api<DynamicObject> {
    let (group, version) = api_version.split_once('/').unwrap_or(("", api_version));
    let resource = ApiResource::from_gvk(&GroupVersionKind::gvk(group, version, kind));
    Api::namespaced_with(client.clone(), namespace, &resource)
}

/// Creates `object` unless its name is taken. Only the API server validates it, because it can
/// contain arbitrary fields from a spec.
pub async fn create(client: &Client, namespace: &str, object: &Value, params: &PostParams) -> kube::Result<()> {
    let text = |field: &str| object[field].as_str().unwrap_or_default();
    let api = dynamic(client, namespace, text("apiVersion"), text("kind"));
    match api.create(params, &serde_json::from_value(object.clone()).map_err(kube::Error::SerdeError)?).await {
        Err(kube::Error::Api(status)) if status.is_already_exists() => Ok(()),
        other => other.map(drop),
    }
}

/// Lists the objects that can be deserialized, so that one unreadable object affects no other.
pub async fn list_readable<K>(api: Api<DeserializeGuard<K>>, params: &ListParams) -> kube::Result<Vec<K>>
where
    K: Resource + DeserializeOwned + Clone + Debug,
{
    Ok(api.list(params).await?.into_iter().filter_map(|object| object.0.ok()).collect())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::cluster::fake::Fake;
    use crate::crd::QuorateCluster;

    fn error(code: u16, message: &str) -> kube::Error {
        kube::Error::Api(serde_json::from_value(json!({"code": code, "message": message})).unwrap())
    }

    #[test]
    fn admission_denial_is_not_an_rbac_denial() {
        let rbac = error(403, r#"pods "kv-0" is forbidden: User "u" cannot create resource "pods/eviction" in API group """#);
        let policy = error(403, r#"pods "kv-0" is forbidden: ValidatingAdmissionPolicy 'p' denied request: you cannot evict"#);
        assert!(is_rbac_denial(&rbac) && !is_rbac_denial(&policy));
        assert!(is_rejection(&policy) && !is_rejection(&error(503, "unavailable")));
    }

    #[test]
    fn message_has_no_debug_dump() {
        assert_eq!(crate::cluster::Error::from(error(422, "it is invalid")).to_string(), "kubernetes: it is invalid");
    }

    #[tokio::test]
    async fn list_skips_an_unreadable_object() {
        let fake = Fake::default();
        let item = |name: &str, replicas: Value| json!({"apiVersion": "quorate.io/v1alpha1", "kind": "QuorateCluster", "metadata": {"name": name}, "spec": {"replicas": replicas}});
        let list =
            json!({"kind": "List", "apiVersion": "v1", "metadata": {}, "items": [item("bad", json!("x")), item("good", json!(3))]});
        fake.put("/apis/quorate.io/v1alpha1/namespaces/ns/quorateclusters", list);
        let found: Vec<QuorateCluster> =
            list_readable(Api::namespaced(fake.client().await, "ns"), &ListParams::default()).await.unwrap();
        assert_eq!(found.iter().map(|cluster| cluster.metadata.name.as_deref()).collect::<Vec<_>>(), [Some("good")]);
    }
}
