//! Reads and creates the objects of one StatefulSet.

use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::api::{Patch, PatchParams};
use kube::{Api, Client, Resource};
use serde_json::{Value, json};

use crate::kubernetes::message;
use crate::kubernetes::write::{Object, Write};

/// A namespaced kind of Kubernetes.
pub trait Kind: Resource<Scope = NamespaceResourceScope, DynamicType = ()> + Object {}

impl<K: Resource<Scope = NamespaceResourceScope, DynamicType = ()> + Object> Kind for K {}

/// The objects of one StatefulSet, in the client's namespace.
pub struct Objects {
    client: Client,
    statefulset: String,
}

impl Objects {
    pub fn new(client: Client, statefulset: &str) -> Self {
        Self { client, statefulset: statefulset.into() }
    }

    /// Returns `STATEFULSET-SUFFIX`.
    pub fn name(&self, suffix: &str) -> String {
        format!("{}-{suffix}", self.statefulset)
    }

    pub fn namespace(&self) -> &str {
        self.client.default_namespace()
    }

    pub async fn get<K: Kind>(&self, name: &str) -> Result<Option<K>, String> {
        self.api().get_opt(name).await.map_err(|error| format!("cannot read the {} {name}: {}", K::kind(&()), message(&error)))
    }

    /// Returns the object, after creating it from `fields` if it is missing. The first of several
    /// concurrent callers wins, provided that their `fields` differ.
    pub async fn get_or_create<K: Kind>(&self, name: &str, mut fields: Value) -> Result<K, String> {
        if let Some(object) = self.get(name).await? {
            return Ok(object);
        }
        // With the label app.kubernetes.io/instance, Argo CD would prune the object.
        fields["metadata"]["labels"] = json!({"app.kubernetes.io/name": self.statefulset});
        self.add_fields::<K>(name, fields).await?;
        self.get(name).await?.ok_or_else(|| format!("the {} {name} was deleted while this pod started", K::kind(&())))
    }

    /// Keeps Argo CD from deleting a claim, unless the claim has sync options of its own. The chart
    /// cannot add the annotation to an existing claim template, which is immutable.
    pub async fn protect_claim(&self, name: &str) -> Result<(), String> {
        let annotations = json!({"argocd.argoproj.io/sync-options": "Prune=false,Delete=false"});
        let claim: Option<PersistentVolumeClaim> = self.get(name).await?;
        if claim.and_then(|claim| claim.metadata.annotations).is_some_and(|set| set.contains_key("argocd.argoproj.io/sync-options"))
        {
            return Ok(());
        }
        self.add_fields::<PersistentVolumeClaim>(name, json!({"metadata": {"annotations": annotations}})).await
    }

    /// Applies `fields`, or does nothing if one of them has another value. A new field manager turns
    /// every overwrite into a conflict. RBAC can limit an apply to one name, which a POST cannot have.
    async fn add_fields<K: Kind>(&self, name: &str, mut fields: Value) -> Result<(), String> {
        fields["apiVersion"] = json!(K::api_version(&()));
        fields["kind"] = json!(K::kind(&()));
        fields["metadata"]["name"] = json!(name);
        let manager = PatchParams::apply(&format!("quorate-{:016x}", rand::random::<u64>()));
        match self.api::<K>().send_patch(name, &manager, &Patch::Apply(fields)).await {
            Err(kube::Error::Api(status)) if status.code == 409 => Ok(()),
            result => result.map(drop).map_err(|error| format!("cannot write the {} {name}: {}", K::kind(&()), message(&error))),
        }
    }

    fn api<K: Kind>(&self) -> Api<K> {
        Api::default_namespaced(self.client.clone())
    }
}
