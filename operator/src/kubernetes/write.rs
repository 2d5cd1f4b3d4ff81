//! The only module that writes to Kubernetes. The import test keeps the modules that observe and decide from using it.

use std::fmt::Debug;

use k8s_openapi::api::core::v1::{ObjectReference, Pod};
use kube::api::{DeleteParams, EvictParams, Patch, PatchParams, PostParams, Preconditions};
use kube::runtime::events::{Event, Recorder};
use kube::{Api, Client, Resource, ResourceExt};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

/// The operator's name in `managedFields`.
pub const MANAGER: &str = "quorate-operator";

/// A Kubernetes object.
pub trait Object: Resource + Clone + Debug + Serialize + DeserializeOwned {}

impl<K: Resource + Clone + Debug + Serialize + DeserializeOwned> Object for K {}

/// The writes to the objects of one kind.
pub(crate) trait Write<K: Object> {
    fn api(&self) -> &Api<K>;

    async fn insert(&self, object: &K) -> kube::Result<K> {
        self.api().create(&PostParams::default(), object).await
    }

    /// Creates the object, unless its name is taken.
    async fn ensure(&self, object: &K) -> kube::Result<()> {
        exists(self.insert(object).await)
    }

    /// Replaces the object. Fails if it has changed since it was read.
    async fn update(&self, name: &str, object: &K) -> kube::Result<K> {
        self.api().replace(name, &PostParams::default(), object).await
    }

    /// Works like [`Self::update`] for the status.
    async fn update_status(&self, name: &str, object: &K) -> kube::Result<K> {
        self.api().replace_status(name, &PostParams::default(), object).await
    }

    /// Sends a JSON merge patch.
    async fn merge(&self, name: &str, patch: &Value) -> kube::Result<K> {
        self.send_patch(name, &PatchParams::default(), &Patch::Merge(patch)).await
    }

    async fn merge_status(&self, name: &str, patch: &Value) -> kube::Result<K> {
        self.api().patch_status(name, &PatchParams::default(), &Patch::Merge(patch)).await
    }

    async fn send_patch(&self, name: &str, params: &PatchParams, patch: &Patch<impl Serialize + Debug>) -> kube::Result<K> {
        self.api().patch(name, params, patch).await
    }

    /// Deletes the object, unless it is gone. With a `uid`, fails if another object has taken the name.
    async fn remove(&self, name: &str, uid: Option<String>, mut params: DeleteParams) -> kube::Result<()> {
        if uid.is_some() {
            params.preconditions.get_or_insert_default().uid = uid;
        }
        gone(self.api().delete(name, &params).await)
    }

    /// Deletes `object` and, in the background, its dependents. Leaves another object of that name alone.
    async fn discard(&self, object: &K) -> kube::Result<()> {
        match self.remove(&object.name_any(), object.uid(), DeleteParams::background()).await {
            Err(kube::Error::Api(status)) if status.is_conflict() => Ok(()),
            other => other,
        }
    }

    /// Deletes `object`. Fails if it has changed since it was read.
    async fn remove_unchanged(&self, object: &K, params: DeleteParams) -> kube::Result<()> {
        let preconditions = Some(Preconditions { uid: None, resource_version: object.resource_version() });
        self.remove(&object.name_any(), object.uid(), DeleteParams { preconditions, ..params }).await
    }

    /// Adds or removes the finalizer `name`, and returns the updated object. Fails if `object` is outdated.
    async fn set_finalizer(&self, object: &K, name: &str, is_wanted: bool) -> kube::Result<K> {
        let others = object.finalizers().iter().map(String::as_str).filter(|finalizer| *finalizer != name);
        let finalizers: Vec<_> = others.chain(is_wanted.then_some(name)).collect();
        let patch = json!({"metadata": {"resourceVersion": object.resource_version(), "finalizers": finalizers}});
        self.merge(&object.name_any(), &patch).await
    }
}

impl<K: Object> Write<K> for Api<K> {
    fn api(&self) -> &Self {
        self
    }
}

/// Creates `object` unless its name is taken. Only the API server validates it, because it can
/// contain arbitrary fields from a spec.
pub async fn create(client: &Client, namespace: &str, object: &Value, params: &PostParams) -> kube::Result<()> {
    let text = |field: &str| object[field].as_str().unwrap_or_default();
    let api = quorate_api::kubernetes::dynamic(client, namespace, text("apiVersion"), text("kind"));
    exists(api.create(params, &serde_json::from_value(object.clone()).map_err(kube::Error::SerdeError)?).await)
}

fn exists<T>(created: kube::Result<T>) -> kube::Result<()> {
    match created {
        Err(kube::Error::Api(status)) if status.is_already_exists() => Ok(()),
        other => other.map(drop),
    }
}

/// Evicts the pod if it has this UID.
pub async fn evict(pods: &Api<Pod>, name: &str, uid: &str) -> kube::Result<()> {
    let preconditions = Some(Preconditions { uid: Some(uid.into()), resource_version: None });
    let delete_options = Some(DeleteParams { preconditions, ..DeleteParams::default() });
    pods.evict(name, &EvictParams { delete_options, ..EvictParams::default() }).await.map(drop)
}

/// Changes the resources of a running pod by a strategic merge patch.
pub async fn resize(pods: &Api<Pod>, name: &str, patch: &Value) -> kube::Result<()> {
    pods.patch_subresource("resize", name, &PatchParams::default(), &Patch::Strategic(patch)).await.map(drop)
}

pub async fn publish(recorder: &Recorder, event: &Event, about: &ObjectReference) -> kube::Result<()> {
    recorder.publish(event, about).await
}

/// Counts a write to an object that no longer exists as done.
pub fn gone<T>(result: kube::Result<T>) -> kube::Result<()> {
    match result {
        Err(kube::Error::Api(status)) if status.is_not_found() => Ok(()),
        other => other.map(drop),
    }
}
