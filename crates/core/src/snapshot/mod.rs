//! Snapshots: the whole durable state as of one applied position, as rows, apart from how the rows are kept on disk.
//!
//! [`pinned`] pins the durable rows at a moment and cuts them into chunks; [`rows`] is the form of a chunk; [`receive`] builds new durable
//! rows from chunks that arrive; [`data_dirs`] knows which folder of rows a member uses and switches it in one step. `quorate-offline`
//! has the snapshot files.
//!
//! How a follower that is too far behind gets one: raft asks its log for a snapshot and is told what a pinned view holds; the peer
//! module sends the view's rows; the receiver writes them into a folder of their own, checks everything, marks the folder as complete
//! and only then hands raft the message; raft's mark goes into the log and is synced; then the folder becomes the member's rows. A
//! crash before the mark leaves the old rows in use and the new folder is removed at the next start; a crash after it finds the
//! complete folder by the mark's index and takes it up.

pub mod data_dirs;
#[cfg(feature = "simulation")]
pub mod data_dirs_mem;
pub mod kept_databases;
pub mod pinned;
pub mod receive;
pub mod rows;

pub use pinned::{Chunk, PinnedSnapshot};
pub use receive::{Receiver, Staging};
pub use rows::ReadCursor;

use crate::engine::EngineError;
use std::io::ErrorKind;

/// Starts the text of [`SnapshotError::Damaged`].
pub const DAMAGED: &str = "damaged snapshot: ";

/// Why a snapshot could not be read, taken in or written.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotError {
    #[error("{0}")]
    Base(#[from] EngineError),
    #[error("{path}: {error}")]
    Io { path: std::path::PathBuf, error: std::io::Error },
    /// What arrived is not what was sent, or not in order.
    #[error("{DAMAGED}{0}")]
    Damaged(String),
    /// A newer transfer took over, or a snapshot is being installed.
    #[error("{0}")]
    Refused(String),
}

impl SnapshotError {
    pub fn is_no_space(&self) -> bool {
        match self {
            Self::Io { error, .. } => matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded),
            other => matches!(other, Self::Base(EngineError::NoSpace(_))),
        }
    }
}

/// What kept rows from being taken up, as a fault of theirs.
impl From<SnapshotError> for EngineError {
    fn from(e: SnapshotError) -> Self {
        match e {
            SnapshotError::Base(e) => e,
            e if e.is_no_space() => Self::NoSpace(e.to_string()),
            e => Self::Io(e.to_string()),
        }
    }
}
