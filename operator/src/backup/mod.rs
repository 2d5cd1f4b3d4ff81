//! Backups: a Job for each and one that proves it, schedules that make them, the long-lived agent that keeps what changes in between,
//! and what they share with restores.

mod account;
pub mod incremental;
pub mod listing;
pub mod reconcile;
pub mod retention;
pub mod schedule;
mod schedule_plan;
pub mod store;
pub mod verify;
mod volume_snapshot;

pub(crate) use crate::act::event::record;
use crate::spec::ValidatedCluster;
use crate::view::coverage;

pub use crate::backup_state::SCHEDULE_LABEL;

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

fn folder(store: &crate::crd::backup::QuorateBackupStoreSpec, cluster: &ValidatedCluster) -> String {
    quorate_api::store::cluster_directory(store, &cluster.namespace, &cluster.name, &cluster.uid)
}
