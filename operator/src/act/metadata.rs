//! Updates the labels and annotations of objects that the operator does not apply.
//!
//! Volume claims are updated with their other fields, in `volumes.rs`.

use std::collections::BTreeMap;

use k8s_openapi::api::apps::v1::{ControllerRevision, StatefulSet};
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{Pod, Secret};
use kube::api::{DeleteParams, ListParams, ObjectMeta};
use kube::{Api, Client, ResourceExt};
use serde_json::{Value, json};

use crate::build::{self, DEFAULT_CONTAINER, UID_LABEL, inherited};
use crate::context::ReconcileContext;
use crate::crd::QuorateCluster;
use crate::kubernetes;
use crate::kubernetes::write::{Write, gone};
use crate::names::Reason;
use crate::observe::{ObservedObjects, resize};
use crate::pki::secrets;
use crate::spec::ValidatedCluster;

/// cert-manager sets this annotation on the Secrets whose metadata it copies from a Certificate.
const CERT_MANAGER_ANNOTATION: &str = "cert-manager.io/certificate-name";

/// Updates pods, Secrets and Jobs. Returns the first rejection of `spec.inheritedMetadata`.
///
/// Call this before any other write to a pod, because a policy may reject every write until the pod has a label.
pub(crate) async fn update(
    context: &ReconcileContext,
    cluster: &ValidatedCluster,
    objects: &ObservedObjects,
) -> Option<(Reason, String)> {
    let client = &context.client;
    // A later reconcile must follow up, although no watched object may change.
    let retry = || context.idle_clusters.wake(&cluster.namespace, &cluster.name);
    let wanted = build::member_template(cluster)["metadata"].take();
    let mut results = Vec::new();
    for pod in objects.pods.values().filter(|pod| pod.metadata.deletion_timestamp.is_none()) {
        results.push((format!("pod {}", pod.name_any()), patch_pod(client, pod, inherited::changes(&pod.metadata, &wanted)).await));
        let mut marks = Value::Null;
        if !pod.annotations().contains_key(DEFAULT_CONTAINER) {
            marks["annotations"][DEFAULT_CONTAINER] = wanted["annotations"][DEFAULT_CONTAINER].clone();
        }
        if let Some(revision) = objects.set.as_ref().and_then(|set| resize::missing_revision(pod, set)) {
            marks["labels"][resize::REVISION_LABEL] = revision.into();
        }
        // The cluster works without these, so their rejection is not reported.
        if let Err(error) = patch_pod(client, pod, marks.is_object().then_some(marks)).await {
            tracing::warn!(pod = pod.name_any(), namespace = %cluster.namespace, %error, "cannot label the pod");
            if !kubernetes::is_rejection(&error) {
                retry();
            }
        }
    }
    if let Some(set) = objects.set.as_ref().filter(|_| !objects.has_claim_template(cluster)) {
        results.push((format!("StatefulSet {}", cluster.name), prepare_release(client, cluster, set).await));
    }
    results.push(("the Secrets".into(), update_secrets(client, cluster).await));
    match delete_outdated_jobs(client, cluster).await {
        // Its owner may create the Job again before the status has the new spec.
        Ok(true) => retry(),
        Ok(false) => (),
        Err(error) => results.push(("the Jobs".into(), Err(error))),
    }
    let mut rejection = None;
    for (object, error) in results.into_iter().filter_map(|(object, result)| Some((object, result.err()?))) {
        if kubernetes::is_rejection(&error) {
            let message = format!("cannot apply spec.inheritedMetadata to {object}: {}", kubernetes::message(&error));
            rejection.get_or_insert((Reason::Refused, message));
        } else {
            tracing::debug!(cluster = %cluster.name, object, %error, "cannot update labels and annotations");
            retry();
        }
    }
    rejection
}

/// Adds the inherited entries of the cluster's spec in effect to a new QuorateBackup's `metadata`.
pub fn add_to_backup(cluster: &QuorateCluster, metadata: &mut ObjectMeta) {
    let valid = crate::spec::last_valid(cluster);
    let inherited = &valid.as_ref().unwrap_or(cluster).spec.inherited_metadata;
    if inherited.problem().is_none() {
        let mut value = json!(metadata);
        inherited::add(inherited, &mut value);
        *metadata = serde_json::from_value(value).expect("only strings were added");
    }
}

async fn patch_pod(client: &Client, pod: &Pod, metadata: Option<Value>) -> kube::Result<()> {
    let Some(mut metadata) = metadata else { return Ok(()) };
    metadata["uid"] = json!(pod.uid());
    let api: Api<Pod> = Api::namespaced(client.clone(), &pod.namespace().unwrap_or_default());
    match api.merge(&pod.name_any(), &json!({"metadata": metadata})).await {
        // The UID is immutable, so the patch is invalid for a pod that has replaced this one.
        Err(kube::Error::Api(status)) if status.is_invalid() && status.message.contains("metadata.uid") => Ok(()),
        result => gone(result),
    }
}

/// Adds the inherited entries to a StatefulSet that is about to be replaced, and to its revisions.
/// The garbage collector updates all of them to orphan the pods, and would wait forever if a policy rejected that.
async fn prepare_release(client: &Client, cluster: &ValidatedCluster, set: &StatefulSet) -> kube::Result<()> {
    let inherited = &cluster.spec.inherited_metadata;
    if inherited.is_empty() {
        return Ok(());
    }
    let add = async |kind: &str, metadata: &ObjectMeta| {
        let existing = json!(metadata);
        let has = |(field, entries): (&str, &BTreeMap<_, _>)| {
            entries.iter().all(|(key, value): (&String, &String)| existing[field][key] == *value)
        };
        if inherited.fields().into_iter().all(has) {
            return Ok(());
        }
        let (api, name) =
            (kubernetes::dynamic(client, &cluster.namespace, "apps/v1", kind), metadata.name.clone().unwrap_or_default());
        gone(api.merge(&name, &json!({"metadata": inherited})).await)
    };
    add("StatefulSet", &set.metadata).await?;
    let revisions: Api<ControllerRevision> = Api::namespaced(client.clone(), &cluster.namespace);
    for revision in revisions.list_metadata(&ListParams::default().labels(&format!("{UID_LABEL}={}", cluster.uid))).await? {
        add("ControllerRevision", &revision.metadata).await?;
    }
    Ok(())
}

/// Updates the Secrets of the cluster and its users. Tries all of them, and returns the first error.
async fn update_secrets(client: &Client, cluster: &ValidatedCluster) -> kube::Result<()> {
    let api: Api<Secret> = Api::namespaced(client.clone(), &cluster.namespace);
    let wanted = json!(secrets::secret(cluster, "", "", Default::default(), Default::default()).metadata);
    // The API server's cache is sufficient, because every change of such a Secret causes a reconcile.
    let listed = api.list_metadata(&ListParams::default().labels(&format!("{UID_LABEL}={}", cluster.uid)).match_any()).await?;
    let mut result = Ok(());
    for listed in listed.iter().filter(|secret| !secret.annotations().contains_key(CERT_MANAGER_ANNOTATION)) {
        if inherited::changes(&listed.metadata, &wanted).is_some() {
            result = result.and(update_secret(&api, &listed.name_any(), &wanted).await);
        }
    }
    result
}

/// Replaces the Secret, because the operator's role cannot patch Secrets.
async fn update_secret(api: &Api<Secret>, name: &str, wanted: &Value) -> kube::Result<()> {
    let Some(mut secret) = api.get_opt(name).await? else { return Ok(()) };
    let Some(changes) = inherited::changes(&secret.metadata, wanted) else { return Ok(()) };
    let mut metadata = json!(secret.metadata);
    build::merge(&mut metadata, &changes);
    secret.metadata = serde_json::from_value(metadata).map_err(kube::Error::SerdeError)?;
    gone(api.update(name, &secret).await)
}

/// Deletes the Jobs with outdated metadata that never had a pod, so that their owners create them again.
/// A Job's template is immutable, and a policy may reject its pods. Returns true if there was such a Job.
async fn delete_outdated_jobs(client: &Client, cluster: &ValidatedCluster) -> kube::Result<bool> {
    let api: Api<Job> = Api::namespaced(client.clone(), &cluster.namespace);
    let unfinished = ListParams::default().labels("app.kubernetes.io/name=quorate-agent").fields("status.successful=0");
    let (wanted, own) = (inherited::job_mark(cluster), format!("{}/", cluster.uid));
    let mut has_deleted = false;
    for job in api.list(&unfinished.match_any()).await? {
        let mark = job.annotations().get(inherited::JOB_ANNOTATION);
        if mark.is_some_and(|mark| mark.starts_with(&own) && *mark != wanted) && !has_started(&job) {
            api.remove_unchanged(&job, DeleteParams::foreground()).await?;
            has_deleted = true;
        }
    }
    Ok(has_deleted)
}

fn has_started(job: &Job) -> bool {
    job.status.as_ref().is_some_and(|status| {
        let uncounted = status.uncounted_terminated_pods.iter().flat_map(|pods| pods.failed.iter().chain(&pods.succeeded));
        [status.active, status.terminating, status.failed, status.succeeded].iter().flatten().any(|count| *count > 0)
            || uncounted.flatten().next().is_some()
            || status.conditions.iter().flatten().next().is_some()
    })
}

#[cfg(test)]
mod tests {
    use kube::runtime::events::Recorder;

    use super::*;
    use crate::build::tests::with_spec;
    use crate::kubernetes::fake::Fake;

    const CORE: &str = "/api/v1/namespaces/ns";
    const JOBS: &str = "/apis/batch/v1/namespaces/ns/jobs";

    fn team(name: &str) -> ValidatedCluster {
        with_spec(json!({"inheritedMetadata": {"labels": {"team": name}}}))
    }

    /// Lists the stored objects, and runs `update` for `cluster`.
    async fn reconcile(fake: &Fake, cluster: &ValidatedCluster) {
        let list = |path: &str, names: &[&str]| {
            let items: Vec<_> = names.iter().filter_map(|name| fake.get(&format!("{path}/{name}"))).collect();
            fake.put(path, json!({"metadata": {}, "items": items}));
        };
        list(&format!("{CORE}/pods"), &["kv-0"]);
        list(&format!("{CORE}/persistentvolumeclaims"), &["data-kv-0"]);
        list(&format!("{CORE}/secrets"), &["kv-ca"]);
        list(JOBS, &["rejected", "running", "current", "foreign"]);
        let client = fake.client().await;
        let context = ReconcileContext::new(client.clone(), None, Recorder::new(client.clone(), "test".into()), Default::default());
        let objects = ObservedObjects::read(&client, cluster, &[]).await.unwrap();
        assert_eq!(update(&context, cluster, &objects).await, None);
        for claim in objects.claims.values() {
            super::super::claims::tend(&client, cluster, claim, false, false).await.unwrap();
        }
    }

    #[tokio::test]
    async fn existing_pods_claims_and_secrets_follow_the_spec() {
        let (fake, plain) = (Fake::default(), with_spec(json!({})));
        let paths = ["pods/kv-0", "persistentvolumeclaims/data-kv-0", "secrets/kv-ca"].map(|path| format!("{CORE}/{path}"));
        fake.put(&paths[0], json!({"metadata": {"name": "kv-0", "namespace": "ns", "labels": build::labels(&plain)}}));
        fake.put(&paths[1], build::claim(&plain, "data-kv-0", "8Gi"));
        fake.put(&paths[2], json!(secrets::secret(&plain, "kv-ca", "Opaque", [("k".into(), vec![1])].into(), Default::default())));
        for (cluster, label) in [(team("a"), json!("a")), (team("b"), json!("b")), (plain, Value::Null)] {
            reconcile(&fake, &cluster).await;
            for path in &paths {
                let labels = fake.get(path).unwrap()["metadata"]["labels"].take();
                assert_eq!((&labels["team"], &labels[UID_LABEL]), (&label, &json!(cluster.uid)), "{path}");
            }
            let writes = fake.writes().len();
            reconcile(&fake, &cluster).await;
            assert_eq!(fake.writes().len(), writes, "the second reconcile writes nothing");
        }
        assert_eq!(fake.get(&paths[0]).unwrap()["metadata"]["annotations"], json!({DEFAULT_CONTAINER: "quorate"}));
        assert_eq!(fake.get(&paths[2]).unwrap()["data"]["k"], "AQ==");
    }

    #[tokio::test]
    async fn stateful_set_and_its_revisions_are_labelled_before_they_are_released() {
        let fake = Fake::default();
        let paths = ["statefulsets/kv", "controllerrevisions/kv-1"].map(|path| format!("/apis/apps/v1/namespaces/ns/{path}"));
        fake.put(&paths[0], build::stateful_set(&with_spec(json!({})), 3, "8Gi").0);
        fake.put(&paths[1], json!({"metadata": {"name": "kv-1"}}));
        fake.put(paths[1].trim_end_matches("/kv-1"), json!({"metadata": {}, "items": [fake.get(&paths[1])]}));
        reconcile(&fake, &team("a")).await;
        assert_eq!(paths.map(|path| fake.get(&path).unwrap()["metadata"]["labels"]["team"].take()), ["a", "a"]);
    }

    #[tokio::test]
    async fn only_an_outdated_job_without_pods_is_deleted() {
        let fake = Fake::default();
        let foreign = ValidatedCluster { uid: "other".into(), ..team("a") };
        for (name, cluster, active) in
            [("rejected", team("a"), 0), ("running", team("a"), 1), ("current", team("b"), 0), ("foreign", foreign, 0)]
        {
            let job = json!({"kind": "Job", "metadata": {"name": name}, "status": {"active": active}});
            fake.put(&format!("{JOBS}/{name}"), inherited::workload(&cluster, job));
        }
        reconcile(&fake, &team("b")).await;
        assert_eq!(fake.writes(), [format!("DELETE {JOBS}/rejected")]);
    }
}
