//! The look at a restore's source before anything changes: a Job reads everything that the restore will read, and checks it.
//! What is not there, cannot be reached, decrypted or is damaged is told in a sentence, and nothing was changed to the cluster.

use k8s_openapi::api::batch::v1::Job;
use kube::{Api, Client, ResourceExt};
use serde_json::{Map, Value};

use crate::act::restore::Located;
use crate::agent::job::pod::AgentJob;
use crate::agent::job::{self, Progress, follow, forget, job_of, references, trying};
use crate::context::ReconcileContext;
use crate::error::Error;
use crate::kubernetes::volume_snapshot::{self, SnapshotState};
use crate::spec::ValidatedCluster;
use quorate_backup::Restored;

/// Tries before a source counts as bad; each asks a store that fails again and again for minutes.
const TRIES: u32 = 1;

/// The Job that checks a source.
pub struct Preflight<'a> {
    /// Its name.
    pub job: &'a str,
    /// Its owner reference.
    pub owner: Value,
    /// Its labels.
    pub labels: Map<String, Value>,
    /// The agent's flags that select the state.
    pub arguments: Vec<String>,
}

/// How a source is.
pub enum PreflightResult {
    /// It is looked at, or cannot be yet; why.
    Waits(String),
    /// The check cannot start until the user acts; why.
    Blocked(String),
    /// All of it was read and is well.
    Good(Box<Restored>),
    /// It cannot be restored; why.
    Bad(String),
}

/// Looks at a volume snapshot: the provider says whether volumes can be made from it.
async fn look_at_snapshot(client: &Client, namespace: &str, name: &str) -> Result<PreflightResult, Error> {
    Ok(match volume_snapshot::find(client, namespace, name).await? {
        None => PreflightResult::Bad(format!("VolumeSnapshot {name} does not exist")),
        Some(SnapshotState::Pending(why)) => {
            PreflightResult::Waits(trying(&format!("waiting for VolumeSnapshot {name}"), why.as_deref()))
        }
        Some(SnapshotState::Ready(ready)) => PreflightResult::Good(Box::new(Restored {
            revision: ready.revision.unwrap_or_default(),
            full: name.into(),
            ..Restored::default()
        })),
    })
}

/// Does what is next.
///
/// # Errors
/// When the API server fails.
pub async fn run(
    context: &ReconcileContext,
    cluster: &ValidatedCluster,
    source: &Located,
    Preflight { job: job_name, owner, labels, arguments }: Preflight<'_>,
) -> Result<PreflightResult, Error> {
    let client = &context.client;
    let namespace = cluster.namespace.clone();
    if source.store.volume_snapshot.is_some() {
        return look_at_snapshot(client, &namespace, &source.location).await;
    }
    let jobs: Api<Job> = Api::namespaced(client.clone(), &namespace);
    let reads = format!("job {job_name} checks that the backup can be restored");
    if let Some(found) = jobs.get_opt(job_name).await? {
        if !found.owner_references().iter().any(|known| owner["uid"] == known.uid) {
            return Ok(PreflightResult::Waits(format!(
                "job {job_name} is not managed by this restore: delete it, or use another name for this restore"
            )));
        }
        return Ok(match follow(client, &found).await? {
            Progress::Running(failed) => PreflightResult::Waits(trying(&reads, failed.as_deref())),
            Progress::Held(why) => PreflightResult::Waits(format!("{reads}; {why}")),
            Progress::Unheard | Progress::Dark(_) => {
                forget(client, &found).await?;
                PreflightResult::Waits(reads)
            }
            Progress::Failed(why) | Progress::Refuted(why) => PreflightResult::Bad(why),
            Progress::Done(words) => match serde_json::from_str::<Box<Restored>>(&words) {
                Ok(mut restored) => {
                    restored.plan.iter_mut().for_each(|plan| plan.store = Some(source.store_name.clone()));
                    PreflightResult::Good(restored)
                }
                Err(_) => PreflightResult::Bad(format!("cannot parse the result of the backup pod: {words:?}")),
            },
        });
    }
    let inputs = references::read(client, &namespace, &source.store, None).await?;
    if let Some(missing) = &inputs.missing {
        return Ok(PreflightResult::Blocked(missing.clone()));
    }
    let arguments = std::iter::once("preflight".to_string()).chain(arguments).collect();
    let worker = AgentJob {
        labels,
        image: context.default_image.as_deref(),
        object: Some(&source.location),
        ..AgentJob::new(job_name, owner, cluster, (&source.store, &inputs), arguments)
    };
    Ok(job::create(client, &namespace, &job_of(&worker, TRIES))
        .await?
        .map_or(PreflightResult::Waits(reads), PreflightResult::Blocked))
}
