//! What a QuorateTask or a QuorateRestore asks of a cluster, as plain values: the request, the journal of one under way, its end.
//!
//! A task is an operation that goes against the rules of the others: it stops every member, and it replaces volumes of members.
//! Its journal therefore says more: which volumes hold the old data, which of them are kept, and how far it is. Stages only go
//! forward; each is on record before its first step is taken.
//!
//! ```text
//!   RecoverQuorum   Stopping → Starting → Retiring
//!   Restore         Stopping → Filling → Starting → Retiring
//!                                 └─────────┴→ GoingBack          when it is withdrawn before the restored data served
//! ```

use crate::names;
use crate::types::{Ordinal, Seconds};

names! {
    /// What for.
    TaskPurpose {
        /// One member's data becomes the whole cluster.
        RecoverQuorum,
        /// A backup takes the place of all data.
        Restore,
    }

    /// How far a task is.
    TaskStage {
        /// Every process of the old cluster ends.
        Stopping,
        /// The first volume gets the backup's data.
        Filling,
        /// The one member starts, alone.
        Starting,
        /// It serves; the others' old volumes make room for new ones.
        Retiring,
        /// The old data takes its place again.
        GoingBack,
    }
}

/// A volume that holds the data of before.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReplacedVolume {
    /// The pod's number.
    pub slot: Ordinal,
    /// UID of its claim.
    pub claim: String,
    /// The PersistentVolume; empty when there is none.
    pub volume: String,
}

/// One that is under way.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ActiveTask {
    /// What for.
    pub purpose: TaskPurpose,
    /// The resource that asks.
    pub name: String,
    /// Its UID, which is also the recovery's id in the boot ticket and the restored store's token.
    pub uid: String,
    /// The slot whose data the cluster goes on with.
    pub slot: Ordinal,
    /// How far it is.
    pub stage: TaskStage,
    /// Old volumes are kept in the end.
    pub keep: bool,
    /// The volumes that hold the old data.
    pub old: Vec<ReplacedVolume>,
    /// A revision that the store had reached.
    pub revision: i64,
    /// What may be lost by it, for people.
    pub note: String,
    /// When it began.
    pub started: Seconds,
}

impl ActiveTask {
    /// The claim holds old data.
    pub fn is_old(&self, claim: &str) -> bool {
        self.old.iter().any(|old| old.claim == claim)
    }

    /// The boot ticket has to name the recovery, from before the first pod starts. Once it is done the ticket names it for ever, by
    /// the status.
    pub fn in_ticket(&self) -> bool {
        self.purpose == TaskPurpose::RecoverQuorum && matches!(self.stage, TaskStage::Starting | TaskStage::Retiring)
    }
}

/// What is asked for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TaskRequest {
    /// The resource that asks.
    pub name: String,
    /// Its UID.
    pub uid: String,
    /// The store's cluster id that it was meant for. None: any.
    pub confirm: Option<String>,
    /// What.
    pub ask: PendingTask,
}

/// Returns the name of the QuorateRestore that the operator creates when the cluster with this ID has lost all its data.
pub fn automatic_restore_name(cluster_id: &str) -> String {
    format!("auto-{cluster_id}")
}

impl TaskRequest {
    /// Returns true if the operator made the request.
    pub fn is_automatic(&self) -> bool {
        matches!(self.ask, PendingTask::Restore { .. })
            && self.confirm.as_ref().is_some_and(|id| self.name == automatic_restore_name(id))
    }

    /// It is meant for the store with this cluster id.
    pub fn fits(&self, cluster_id: Option<&String>) -> bool {
        self.confirm.is_none() || self.confirm.as_ref() == cluster_id
    }
}

/// What is asked for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PendingTask {
    /// Recover the quorum from this slot, or from the furthest.
    Recover {
        /// The slot, if one is named.
        slot: Option<Ordinal>,
        /// Old volumes are kept.
        keep: bool,
    },
    /// Put a backup in place.
    Restore {
        /// Old volumes are kept.
        keep: bool,
    },
    /// Forget superseded revisions but the newest so many.
    Compact {
        /// How many stay.
        keep: i64,
    },
    /// Ask each member to give space back.
    Defragment,
    /// Let this slot's member lead.
    MoveLeader {
        /// The slot.
        slot: Ordinal,
    },
    /// Take over the store that is imported.
    Cutover {
        /// Also when it does not answer.
        failover: bool,
    },
}

/// How one ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TaskResult {
    /// The resource that asked.
    pub uid: String,
    /// It was done.
    pub done: bool,
    /// What came of it.
    pub message: String,
    /// Old volumes that were kept.
    pub kept: Vec<ReplacedVolume>,
}

/// How far the outside part of a stage is: filling a volume, or going back.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ExternalStep {
    /// What is done or waited for.
    Busy(String),
    /// It is done.
    Done,
    /// Only a person can help; why.
    Failed(String),
}
