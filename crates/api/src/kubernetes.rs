//! Reads from the API server, and the interpretation of its errors.

use std::fmt::Debug;

use kube::api::{DynamicObject, ListParams};
use kube::core::{ApiResource, DeserializeGuard, GroupVersionKind};
use kube::{Api, Client, Resource, ResourceExt};
use serde::de::DeserializeOwned;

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

/// Returns the API of a kind that is given by name.
pub fn dynamic(client: &Client, namespace: &str, api_version: &str, kind: &str) -> Api<DynamicObject> {
    let (group, version) = api_version.split_once('/').unwrap_or(("", api_version));
    let resource = ApiResource::from_gvk(&GroupVersionKind::gvk(group, version, kind));
    Api::namespaced_with(client.clone(), namespace, &resource)
}

/// Lists the objects that can be deserialized, so that one unreadable object affects no other.
pub async fn list_readable<K>(api: Api<DeserializeGuard<K>>, params: &ListParams) -> kube::Result<Vec<K>>
where
    K: Resource + DeserializeOwned + Clone + Debug,
{
    Ok(api.list(params).await?.into_iter().filter_map(|object| object.0.ok()).collect())
}
