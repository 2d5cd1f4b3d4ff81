//! Applies generated objects by server-side apply, and changes those that exist.
//!
//! Invariants: whatever cannot be taken back names the UID of what it was decided for, so that a namesake which came in between is
//! safe; the number of pods changes only from the StatefulSet that was looked at; what carries another cluster's mark, or none, is
//! never written over, since applying would make it ours and delete it with the cluster.

use std::collections::HashMap;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{Pod, Secret};
use kube::api::{DeleteParams, DynamicObject, ListParams, ObjectMeta, Patch, PatchParams};
use kube::{Api, Client, Resource, ResourceExt};
use serde_json::{Value, json};

use crate::kubernetes::write::{MANAGER, Object, Write, gone};
use crate::spec::ValidatedCluster;

/// How long an unwanted object is assumed to stay absent.
const TRUST: Duration = Duration::from_secs(60);

/// Why something was not written.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The API server refused or was not there.
    #[error("{}", crate::kubernetes::message(.0))]
    Kube(#[from] kube::Error),
    /// Somebody else's object has the name.
    #[error("{kind} {name} is not managed by this cluster: delete it, or use another cluster name")]
    Foreign {
        /// Its kind.
        kind: String,
        /// Its name.
        name: String,
    },
    /// A deleted cluster of the same name has left it, and nobody has said that this one should have it.
    #[error(
        "{kind} {name} was left behind by a deleted cluster of this name: set spec.bootstrap.fromVolumes to true to take it over with the \
         volumes, or delete it"
    )]
    Orphaned {
        /// Its kind.
        kind: String,
        /// Its name.
        name: String,
    },
    /// What a deleted cluster of the same name has left goes by itself.
    #[error("waiting for {kind} {name} of the previous cluster of this name to be deleted")]
    Former {
        /// Its kind.
        kind: String,
        /// Its name.
        name: String,
    },
    /// A finalizer holds the deleted object, so it cannot be created again.
    #[error("{kind} {name} is being deleted, but the finalizers [{finalizers}] hold it")]
    Held {
        /// Its kind.
        kind: String,
        /// Its name.
        name: String,
        /// Its finalizers, separated by commas.
        finalizers: String,
    },
    /// It is no longer as it was when it was looked at.
    #[error("{kind} {name} was modified concurrently; retrying")]
    Moved {
        /// Its kind.
        kind: String,
        /// Its name.
        name: String,
    },
}

impl Error {
    /// Somebody else wrote first; looking again is all that is needed.
    pub fn is_conflict(&self) -> bool {
        matches!(self, Self::Moved { .. }) || matches!(self, Self::Kube(kube::Error::Api(status)) if status.is_conflict())
    }
}

/// A deleted cluster of this name has left the object behind (`kubectl delete --cascade=orphan`), so that nothing will delete it.
fn is_orphan(cluster: &ValidatedCluster, meta: &ObjectMeta) -> bool {
    let label = |key: &str| meta.labels.as_ref().and_then(|labels| labels.get(key)).map(String::as_str);
    let made = label("app.kubernetes.io/managed-by") == Some(MANAGER) && label("app.kubernetes.io/instance") == Some(&cluster.name);
    made && label(crate::build::UID_LABEL).is_some_and(|uid| uid != cluster.uid)
        && meta.owner_references.as_ref().is_none_or(Vec::is_empty)
}

/// It is one, and this cluster goes on with what the deleted one has left.
pub fn is_adopted(cluster: &ValidatedCluster, meta: &ObjectMeta) -> bool {
    cluster.spec.bootstrap.as_ref().is_some_and(|bootstrap| bootstrap.from_volumes || bootstrap.auto.is_some())
        && is_orphan(cluster, meta)
}

/// Fails when an object that is there is not this cluster's.
pub fn is_ours(cluster: &ValidatedCluster, kind: &str, meta: &ObjectMeta) -> Result<(), Error> {
    let label = meta.labels.as_ref().and_then(|labels| labels.get(crate::build::UID_LABEL));
    if label == Some(&cluster.uid) || is_adopted(cluster, meta) {
        return Ok(());
    }
    let (kind, name) = (kind.to_string(), meta.name.clone().unwrap_or_default());
    if is_orphan(cluster, meta) {
        return Err(Error::Orphaned { kind, name });
    }
    let mut owners = meta.owner_references.iter().flatten();
    let former = owners.any(|owner| owner.kind == "QuorateCluster" && owner.name == cluster.name && owner.uid != cluster.uid);
    Err(if former { Error::Former { kind, name } } else { Error::Foreign { kind, name } })
}

/// What was applied last, so that quiet clusters cost nothing.
#[derive(Default)]
pub struct Applied(Mutex<HashMap<String, AppliedObject>>);

#[derive(Clone)]
struct AppliedObject {
    hash: String,
    /// The object's version since then.
    version: Option<String>,
    trusted_until: Instant,
}

impl Applied {
    fn get(&self, key: &str) -> Option<AppliedObject> {
        self.0.lock().expect("no one panics in there").get(key).cloned()
    }

    fn note(&self, key: String, hash: String, version: Option<String>) {
        let mut applied = self.0.lock().expect("no one panics in there");
        let now = Instant::now();
        applied.retain(|_, known| now < known.trusted_until + TRUST * 9);
        applied.insert(key, AppliedObject { hash, version, trusted_until: now + TRUST });
    }

    fn is_fresh(&self, key: &str) -> bool {
        self.get(key).is_some_and(|known| known.is_fresh())
    }

    /// Nothing was done under this key lately; it counts as done from now on.
    pub fn is_stale(&self, key: &str) -> bool {
        let stale = !self.is_fresh(key);
        if stale {
            self.note(key.to_string(), String::new(), None);
        }
        stale
    }
}

impl AppliedObject {
    fn is_fresh(&self) -> bool {
        Instant::now() < self.trusted_until
    }
}

/// Applies an object unless it is unchanged since it was last applied. Returns true when something was sent.
///
/// # Errors
/// When the name is somebody else's, when the number of pods is no longer the one that the object names, or when the API server fails.
pub async fn apply(client: &Client, cluster: &ValidatedCluster, applied: &Applied, object: &Value) -> Result<bool, Error> {
    let text = |field: &str| object[field].as_str().unwrap_or_default().to_string();
    let (version, kind) = (text("apiVersion"), text("kind"));
    let name = object["metadata"]["name"].as_str().unwrap_or_default();
    let key = format!("{}/{kind}/{}/{name}", cluster.uid, cluster.namespace);
    let hash = crate::short_hash(object.to_string().as_bytes());
    let known = applied.get(&key).filter(|known| known.hash == hash);
    let api = dynamic(client, cluster, &version, &kind);
    let mut object = object.clone();
    if let Some(there) = api.get_opt(name).await? {
        is_ours(cluster, &kind, &there.metadata)?;
        if there.metadata.deletion_timestamp.is_some() {
            return Err(Error::Held { kind, name: name.to_string(), finalizers: there.finalizers().join(", ") });
        }
        // Nobody has written to it since.
        let version = there.metadata.resource_version.clone();
        if version.is_some() && known.is_some_and(|known| known.version == version) {
            applied.note(key, hash, version);
            return Ok(false);
        }
        // Applying sets the number of pods as well. One that another operator has changed since must not be taken back.
        let replicas = &object["spec"]["replicas"];
        if !replicas.is_null() {
            if *replicas != there.data["spec"]["replicas"] {
                return Err(Error::Moved { kind, name: name.to_string() });
            }
            object["metadata"]["resourceVersion"] = json!(there.metadata.resource_version);
        }
    }
    let written = api.send_patch(name, &PatchParams::apply(MANAGER).force(), &Patch::Apply(&object)).await?;
    applied.note(key, hash, written.metadata.resource_version);
    Ok(true)
}

/// Returns the API version, the kind and the name of `object`.
fn identify(object: &Value) -> [&str; 3] {
    [&object["apiVersion"], &object["kind"], &object["metadata"]["name"]].map(|text| text.as_str().unwrap_or_default())
}

/// Returns whether `object` exists as this cluster's, or `None` if it cannot be read.
pub async fn exists(client: &Client, cluster: &ValidatedCluster, object: &Value) -> Option<bool> {
    let [version, kind, name] = identify(object);
    let existing = dynamic(client, cluster, version, kind).get_opt(name).await.ok()?;
    Some(existing.is_some_and(|existing| is_ours(cluster, kind, &existing.metadata).is_ok()))
}

/// Fails as [`apply`] would, and changes nothing.
pub async fn rehearse(client: &Client, cluster: &ValidatedCluster, object: &Value) -> Result<(), Error> {
    let [version, kind, name] = identify(object);
    let api = dynamic(client, cluster, version, kind);
    if let Some(existing) = api.get_opt(name).await? {
        is_ours(cluster, kind, &existing.metadata)?;
    }
    Ok(api.send_patch(name, &PatchParams::apply(MANAGER).force().dry_run(), &Patch::Apply(object)).await.map(drop)?)
}

/// Deletes an object of ours, if it is there.
pub async fn remove(
    client: &Client,
    cluster: &ValidatedCluster,
    applied: &Applied,
    version: &str,
    kind: &str,
    name: &str,
) -> kube::Result<()> {
    // The key is that of `apply`, so each call invalidates the other's record. An empty hash means absent.
    let key = format!("{}/{kind}/{}/{name}", cluster.uid, cluster.namespace);
    if applied.get(&key).is_some_and(|known| known.hash.is_empty() && known.is_fresh()) {
        return Ok(());
    }
    let api = dynamic(client, cluster, version, kind);
    if let Some(object) = api.get_opt(name).await?
        && object.labels().get(crate::build::UID_LABEL) == Some(&cluster.uid)
    {
        api.remove_unchanged(&object, DeleteParams::default()).await?;
    }
    applied.note(key, String::new(), None);
    Ok(())
}

fn dynamic(client: &Client, cluster: &ValidatedCluster, version: &str, kind: &str) -> Api<DynamicObject> {
    crate::kubernetes::dynamic(client, &cluster.namespace, version, kind)
}

/// Sets the number of pods, if the StatefulSet is still the one that was looked at.
pub async fn set_replicas(client: &Client, set: &StatefulSet, replicas: u32) -> kube::Result<()> {
    let api: Api<StatefulSet> = Api::namespaced(client.clone(), &set.namespace().unwrap_or_default());
    let patch = json!({
        "metadata": {"resourceVersion": set.resource_version(), "uid": set.uid()},
        "spec": {"replicas": replicas},
    });
    let params = PatchParams { field_manager: Some(MANAGER.into()), ..PatchParams::default() };
    api.send_patch(&set.name_any(), &params, &Patch::Merge(patch)).await.map(drop)
}

/// Deletes a StatefulSet and leaves its pods to the next one of its name.
pub async fn release_pods(client: &Client, cluster: &ValidatedCluster, set: &StatefulSet) -> kube::Result<()> {
    // Without another owner, the pods would outlive a cluster that is deleted before the next StatefulSet exists.
    let pods: Api<Pod> = Api::namespaced(client.clone(), &cluster.namespace);
    let listed = pods.list_metadata(&ListParams::default().labels(&crate::build::selector_text(cluster))).await?;
    for pod in listed.iter().filter(|pod| pod.owner_references().iter().any(|owner| Some(&owner.uid) == set.metadata.uid.as_ref()))
    {
        let patch = json!({"metadata": {"uid": pod.uid(), "ownerReferences": [crate::build::owner(cluster, false)]}});
        gone(pods.send_patch(&pod.name_any(), &PatchParams::default(), &Patch::Strategic(patch)).await)?;
    }
    let api: Api<StatefulSet> = Api::namespaced(client.clone(), &set.namespace().unwrap_or_default());
    api.remove(&set.name_any(), set.uid(), DeleteParams::orphan()).await
}

/// Deletes a pod or a volume claim, after one more look: only if it is still the one that was decided about.
pub async fn delete<K>(client: &Client, namespace: &str, name: &str, uid: &str) -> kube::Result<()>
where
    K: Resource<Scope = k8s_openapi::NamespaceResourceScope> + Object,
    K::DynamicType: Default,
{
    let api: Api<K> = Api::namespaced(client.clone(), namespace);
    match api.get_opt(name).await? {
        Some(object) if object.meta().uid.as_deref() == Some(uid) => {
            api.remove(name, Some(uid.to_string()), DeleteParams::default()).await
        }
        _ => Ok(()),
    }
}

/// Takes a pod out of the API server without its node's word that it has ended, if it still is the one with this UID.
pub async fn forget_pod(client: &Client, namespace: &str, name: &str, uid: &str) -> kube::Result<()> {
    let at_once = DeleteParams::default().grace_period(0);
    Api::<Pod>::namespaced(client.clone(), namespace).remove(name, Some(uid.into()), at_once).await
}

/// Labels a pod with its member's role, if it is labelled otherwise.
pub async fn label_role(client: &Client, pod: &Pod, role: &str) -> kube::Result<()> {
    if pod.labels().get(crate::build::ROLE_LABEL).map(String::as_str) == Some(role) || pod.metadata.deletion_timestamp.is_some() {
        return Ok(());
    }
    let api: Api<Pod> = Api::namespaced(client.clone(), &pod.namespace().unwrap_or_default());
    let patch = json!({"metadata": {"uid": pod.uid(), "labels": {crate::build::ROLE_LABEL: role}}});
    gone(api.merge(&pod.name_any(), &patch).await)
}

/// Writes a Secret with the content of which it was decided: a new one, or in place of the one that was read.
pub async fn put_secret(client: &Client, namespace: &str, known: Option<&Secret>, mut secret: Secret) -> kube::Result<()> {
    let api: Api<Secret> = Api::namespaced(client.clone(), namespace);
    match known {
        None => api.insert(&secret).await.map(drop),
        Some(known) => {
            secret.metadata.resource_version = known.resource_version();
            secret.metadata.uid = known.uid();
            api.update(&known.name_any(), &secret).await.map(drop)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::fake::Fake;
    use super::*;
    use crate::build;
    use crate::spec::tests::sample;
    use crate::spec::validate;

    const ACCOUNT: &str = "/api/v1/namespaces/ns/serviceaccounts/kv";
    const SET: &str = "/apis/apps/v1/namespaces/ns/statefulsets/kv";

    fn cluster() -> ValidatedCluster {
        validate(&sample(), Some("q:1")).unwrap()
    }

    fn account(cluster: &ValidatedCluster) -> Value {
        let ticket = build::ticket(cluster, true, 0..3);
        build::surroundings(cluster, &ticket, None).into_iter().find(|object| object["kind"] == "ServiceAccount").unwrap()
    }

    #[tokio::test]
    async fn object_can_be_applied_and_removed_in_quick_succession() {
        let (fake, cluster, applied) = (Fake::default(), cluster(), Applied::default());
        let client = fake.client().await;
        let api = dynamic(&client, &cluster, "v1", "ServiceAccount");
        for _ in 0..2 {
            apply(&client, &cluster, &applied, &account(&cluster)).await.unwrap();
            assert!(api.get_opt("kv").await.unwrap().is_some());
            remove(&client, &cluster, &applied, "v1", "ServiceAccount", "kv").await.unwrap();
            assert!(api.get_opt("kv").await.unwrap().is_none());
        }
    }

    /// What somebody else has under a name is left as it is, and named; what a deleted namesake has left is waited for; our own is
    /// applied anew.
    #[tokio::test]
    async fn nothing_foreign_is_taken_over() {
        let (fake, cluster, applied) = (Fake::default(), cluster(), Applied::default());
        let client = fake.client().await;
        let theirs = json!({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "kv", "namespace": "ns"}});
        fake.put(ACCOUNT, theirs);
        let error = apply(&client, &cluster, &applied, &account(&cluster)).await.unwrap_err();
        assert_eq!(error.to_string(), "ServiceAccount kv is not managed by this cluster: delete it, or use another cluster name");
        let other = ValidatedCluster { uid: "before".into(), ..cluster.clone() };
        fake.put(ACCOUNT, account(&other));
        let error = apply(&client, &cluster, &applied, &account(&cluster)).await.unwrap_err();
        assert!(matches!(error, Error::Former { .. }), "{error}");
        assert_eq!(fake.writes(), Vec::<String>::new());
        fake.put(ACCOUNT, account(&cluster));
        assert!(apply(&client, &cluster, &applied, &account(&cluster)).await.unwrap());
        assert!(!apply(&client, &cluster, &applied, &account(&cluster)).await.unwrap(), "once is enough");
    }

    /// What nobody has written to since is not written again; what somebody has edited is.
    #[tokio::test]
    async fn only_edits_are_written_over() {
        let (fake, cluster, applied) = (Fake::default(), cluster(), Applied::default());
        let client = fake.client().await;
        let object = account(&cluster);
        assert!(apply(&client, &cluster, &applied, &object).await.unwrap());
        assert!(!apply(&client, &cluster, &applied, &object).await.unwrap());
        let mut edited = fake.get(ACCOUNT).unwrap();
        edited["automountServiceAccountToken"] = json!(true);
        fake.put(ACCOUNT, edited);
        assert!(apply(&client, &cluster, &applied, &object).await.unwrap());
    }

    /// An operator that was slow does not take the number of pods back to what it once was.
    #[tokio::test]
    async fn the_number_of_pods_is_not_taken_back() {
        let (fake, cluster, applied) = (Fake::default(), cluster(), Applied::default());
        let client = fake.client().await;
        let set = |replicas| build::stateful_set(&cluster, replicas, "1Gi").0;
        assert!(apply(&client, &cluster, &applied, &set(3)).await.unwrap());
        fake.put(SET, set(0));
        let mut late = set(3);
        late["spec"]["template"]["metadata"]["annotations"]["x"] = json!("y");
        let error = apply(&client, &cluster, &applied, &late).await.unwrap_err();
        assert!(error.is_conflict(), "{error}");
        assert_eq!(fake.get(SET).unwrap()["spec"]["replicas"], 0);
        late["spec"]["replicas"] = json!(0);
        assert!(apply(&client, &cluster, &applied, &late).await.unwrap());
    }
}
