//! Starts the Jobs that read a store for `kubectl quorate backups` and `restore-object`.

use k8s_openapi::api::batch::v1::Job;
use kube::api::ListParams;
use kube::{Api, Resource, ResourceExt};
use quorate_api::store::{KEY_VOLUME, Request, cluster_directory, full_access_secret, object_name};
use serde_json::{Value, json};

use crate::access;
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
    let wanted = Request::decode(request);
    let clusters: Vec<QuorateCluster> =
        list_readable(Api::namespaced(context.client.clone(), &namespace), &ListParams::default()).await?;
    let (command, directory, cluster) = match wanted {
        Request::Catalog(directory) => {
            // The pod takes its placement and service account from a cluster. After a total loss there is none.
            let named = clusters.into_iter().min_by_key(|cluster| !directory.contains(&format!("/{}/", cluster.name_any())));
            let spec = serde_json::from_value(json!({"pod": {"serviceAccountName": "default"}})).expect("the rest has defaults");
            let stand_in = QuorateCluster { metadata: store.metadata.clone(), spec, status: None };
            ("catalog", directory.to_owned(), named.or(Some(stand_in)))
        }
        Request::Objects(name) | Request::EarlierObjects(name) => {
            let cluster = clusters.into_iter().find(|cluster| cluster.name_any() == name);
            let directory = match cluster.as_ref().and_then(ResourceExt::uid) {
                Some(uid) if wanted == Request::Objects(name) => cluster_directory(&store.spec, &namespace, name, &uid),
                _ => object_name(&store.spec, &format!("{namespace}/{name}/")),
            };
            ("serve-objects", directory, cluster)
        }
    };
    let job = format!("list-backups-{}", crate::short_hash(json!([store.uid(), request]).to_string().as_bytes()));
    let error = match (cluster.map(|cluster| in_effect(&cluster, image)), &inputs.missing) {
        _ if store.spec.volume_snapshot.is_some() => {
            Some("a store of volume snapshots has no catalog: list its QuorateBackups".into())
        }
        (_, Some(missing)) => Some(missing.clone()),
        (None, _) => Some("the QuorateCluster does not exist: run quoratectl restore-object with the backup URL".into()),
        (Some(Err(invalid)), _) => Some(invalid.to_string()),
        (Some(Ok(cluster)), None) => {
            let secret_with = |has_auth| full_access_secret(&cluster.name, &cluster.spec, has_auth);
            let (secret, is_open) = match wanted {
                Request::Catalog(_) => (None, true),
                Request::Objects(_) if access::is_auth_disabled(context, &cluster).await => (secret_with(false), true),
                // Nothing records whether an earlier cluster had authentication.
                Request::Objects(_) | Request::EarlierObjects(_) => (secret_with(true), false),
            };
            if !is_open && secret.is_none() {
                let error =
                    "the cluster has no TLS, and these backups may need a password: run quoratectl restore-object with their URL";
                return Ok(ListingStatus { request: request.into(), job: None, error: Some(error.into()) });
            }
            let cluster = job::image::with_proven(&context.client, cluster).await?;
            let owner = json!(store.controller_owner_ref(&()));
            let agent = AgentJob::new(&job, owner, &cluster, (&store.spec, inputs), vec![command.into()]);
            let mut object = job::job_of(&AgentJob { image, object: Some(&directory), ..agent }, 0);
            object["spec"]["ttlSecondsAfterFinished"] = TTL_SECONDS.into();
            if let Some(secret) = secret {
                require_key(&mut object["spec"]["template"]["spec"], &secret);
            }
            job::create(&context.client, &namespace, &object).await?
        }
    };
    Ok(ListingStatus { request: request.into(), job: error.is_none().then_some(job), error })
}

/// Makes the agent in `pod` serve only a caller that knows the key in `secret`.
fn require_key(pod: &mut Value, secret: &str) {
    const DIRECTORY: &str = "/etc/quorate/client";
    let push = |list: &mut Value, item: Value| list.as_array_mut().expect("an agent's pod has this list").push(item);
    push(&mut pod["volumes"], json!({"name": KEY_VOLUME, "secret": {"secretName": secret, "defaultMode": 0o440}}));
    let agent = &mut pod["containers"][0];
    push(&mut agent["volumeMounts"], json!({"name": KEY_VOLUME, "mountPath": DIRECTORY, "readOnly": true}));
    push(&mut agent["args"], format!("--client-key={DIRECTORY}/{}", quorate_api::objects::SECRET_KEY).into());
}
