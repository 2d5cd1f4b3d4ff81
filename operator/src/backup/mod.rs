//! Backups: a Job for each and one that proves it, schedules that make them, the long-lived agent that keeps what changes in between,
//! and what they share with restores.

mod account;
pub(crate) mod coverage;
pub mod incremental;
pub mod listing;
pub mod reconcile;
pub mod retention;
pub mod schedule;
mod schedule_plan;
pub mod store;
pub mod verify;
mod volume_snapshot;

use kube::Resource;
use kube::runtime::events::{Event, EventType};

use crate::cluster::{NOTE_LENGTH, ReconcileContext, agent_job, validate::ValidatedCluster};

/// The label of backups that names their schedule.
pub const SCHEDULE_LABEL: &str = "quorate.io/schedule";

/// The annotation of a safety backup that names the UID of its restore.
pub const SAFETY_OF: &str = "quorate.io/safety-of";

/// How far a backup is.
enum Outcome {
    /// Something is not there yet; what.
    Waits(String),
    /// It is taken; why the try before failed, if one did.
    Runs(Option<String>),
    Done,
    Failed(String),
}

/// The cluster's folder in a store, with a slash at the end. It holds the cluster's UID, so that namesakes never meet.
fn folder(store: &crate::crd::backup::QuorateBackupStoreSpec, cluster: &ValidatedCluster) -> String {
    agent_job::pod::object_name(store, &format!("{}/{}/{}/", cluster.namespace, cluster.name, cluster.uid))
}

/// Tells of something in an event.
pub(crate) async fn record(
    context: &ReconcileContext,
    about: &impl Resource<DynamicType = ()>,
    warning: bool,
    reason: &str,
    note: &str,
) {
    let type_ = if warning { EventType::Warning } else { EventType::Normal };
    let note = Some(crate::cut(note, NOTE_LENGTH).to_string());
    let event = Event { type_, reason: reason.into(), note, action: reason.into(), secondary: None };
    if let Err(error) = context.recorder.publish(&event, &about.object_ref(&())).await {
        tracing::debug!(%error, "cannot record an event");
    }
}
