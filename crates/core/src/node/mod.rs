//! The node: the one consensus loop, and the threads and queues beside it.
//!
//! [`driver`] wraps raft as a plain state machine: inputs and time in, effects out. [`raft_loop`] feeds it and carries out the effects in
//! order: log, peers, apply; [`backlog`] bounds what it hands over, [`commit_broadcast`] says when followers hear of a commit. [`apply`]
//! runs the state machine and answers; [`checkpointer`] writes checkpoints and sweeps; [`inbox`] has what these threads are told.
//! [`handle`] is what the API layer holds, [`observer`] how the threads tell of their work, [`timeline`] what they did for a
//! proposal that is followed.
//!
//! [`start`] puts them together over a member that [`crate::data_dir`] has opened. [`sim`] puts them together without threads.
//! [`corruption`] finds members whose data cannot be trusted, by the [`digest_report`]s that [`hasher`] computes.
//! [`leadership`] decides when a leader gives up leadership, and [`outage`] when a member sends its clients away.
//! [`peer_histories`] keeps members with different histories apart.

mod apply;
mod checkpointer;
mod commit_broadcast;
mod corruption;
mod digest_report;
#[cfg(test)]
mod disk_stall_tests;
mod drain;
mod driver;
mod entry_room;
mod forwarding;
mod handle;
mod hasher;
mod history_conflict;
mod inbox;
mod leadership;
mod log_store;
mod observer;
mod outage;
mod peer_histories;
mod peer_notices;
mod peer_reports;
mod proposal_claim;
mod raft_loop;
mod raft_memory;
mod read_index;
mod settings;
#[cfg(feature = "simulation")]
pub mod sim;
mod start;
mod timeline;
mod wait;

pub use crate::mvcc::EventSink;
pub use checkpointer::CompactionThrottle;
pub use corruption::CorruptionSettings;
pub use handle::{LeaderLeaseState, NodeHandle, ProposeError, Renewal, Status};
pub use history_conflict::{ConflictKind, HistoryConflict, MemberHistory};
pub use observer::NodeObserver;
pub use outage::{Outage, OutageCause, OutageStage};
pub use raft_loop::{PeerLink, PeerMessage, PeerSink};
pub use raft_memory::RaftMemory;
pub use settings::NodeSettings;
pub use start::{Node, NodeBuilder};
pub use timeline::Phase;
