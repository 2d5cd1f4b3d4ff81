//! Starts the Job that prints a store's catalog for `kubectl quorate backups`.

use k8s_openapi::api::batch::v1::Job;
use kube::api::ListParams;
use kube::{Api, Resource, ResourceExt};
use serde_json::json;

use crate::agent::job;
use crate::agent::job::pod::AgentJob;
use crate::agent::job::references::ReferencedObjects;
use crate::context::ReconcileContext;
use crate::crd::backup::ListingStatus;
use crate::crd::{QuorateBackupStore, QuorateCluster};
use crate::error::Error;
use crate::kubernetes::list_readable;
use crate::spec::in_effect;

/// How long the Job's log stays available.
const TTL_SECONDS: u32 = 300;

/// Stops the listing's pod if it outlives the agent. Returns true until the Job has finished.
pub(super) async fn is_running(context: &ReconcileContext, namespace: &str, listing: &ListingStatus) -> Result<bool, Error> {
    let jobs: Api<Job> = Api::namespaced(context.client.clone(), namespace);
    let Some(name) = &listing.job else { return Ok(false) };
    let Some(job) = jobs.get_opt(name).await? else { return Ok(false) };
    // The Job has no retries. It must finish, and not be suspended, for its TTL to apply.
    job::progress::stop_sidecars(&context.client, &job::progress::pods(&context.client, &job).await?).await?;
    Ok(!job::progress::has_finished(&job))
}

/// Creates the Job for `request`.
pub(super) async fn start(
    context: &ReconcileContext,
    store: &QuorateBackupStore,
    inputs: &ReferencedObjects,
    request: &str,
) -> Result<ListingStatus, Error> {
    let (namespace, image) = (store.namespace().unwrap_or_default(), context.default_image.as_deref());
    let directory = request.split_once(':').unwrap_or_default().1;
    // The pod takes its placement and service account from a cluster. After a total loss there is none.
    let clusters: Vec<QuorateCluster> =
        list_readable(Api::namespaced(context.client.clone(), &namespace), &ListParams::default()).await?;
    let cluster =
        clusters.into_iter().min_by_key(|cluster| !directory.contains(&format!("/{}/", cluster.name_any()))).unwrap_or_else(|| {
            let spec =
                serde_json::from_value(json!({"pod": {"serviceAccountName": "default"}})).expect("the other fields have defaults");
            QuorateCluster { metadata: store.metadata.clone(), spec, status: None }
        });
    let job = format!("list-backups-{}", crate::short_hash(json!([store.uid(), request]).to_string().as_bytes()));
    let error = match (in_effect(&cluster, image), &inputs.missing) {
        _ if store.spec.volume_snapshot.is_some() => {
            Some("a store of volume snapshots has no catalog: list its QuorateBackups".into())
        }
        (_, Some(missing)) => Some(missing.clone()),
        (Err(invalid), _) => Some(invalid.to_string()),
        (Ok(cluster), None) => {
            let cluster = job::image::with_proven(&context.client, cluster).await?;
            let agent = AgentJob::new(
                &job,
                json!(store.controller_owner_ref(&())),
                &cluster,
                (&store.spec, inputs),
                vec!["catalog".into()],
            );
            let mut object = job::job_of(&AgentJob { image, object: Some(directory), ..agent }, 0);
            object["spec"]["ttlSecondsAfterFinished"] = TTL_SECONDS.into();
            job::create(&context.client, &namespace, &object).await?
        }
    };
    Ok(ListingStatus { request: request.into(), job: error.is_none().then_some(job), error })
}
