//! The objects that a schedule's reconcile reads from the API server. An idle schedule reuses them.

use std::net::SocketAddr;

use crate::crd::{QuorateBackup, QuorateBackupSchedule, QuorateCluster};
use crate::names::Reason;

pub struct ScheduleInputs {
    pub schedule: QuorateBackupSchedule,
    pub backups: Vec<QuorateBackup>,
    pub cluster: Option<QuorateCluster>,
    pub has_store: bool,
    /// `None` without incremental backups.
    pub agent: Option<Agent>,
}

/// The agent for incremental backups.
pub struct Agent {
    /// The directory that it writes to and the address of its status page, or why it does not run.
    pub location: Result<(String, SocketAddr), (Reason, String)>,
    /// Why its Deployment could not be applied.
    pub rejection: Option<String>,
}
