//! The node: the one consensus loop, and the threads and queues beside it.
//!
//! [`driver`] wraps raft as a plain state machine: inputs and time in, effects out. [`raft_loop`] feeds it and carries out the effects in
//! order: log, peers, apply; [`backlog`] bounds what it hands over, [`commit_broadcast`] says when followers hear of a commit. [`apply`]
//! runs the state machine and answers; [`checkpointer`] writes checkpoints and sweeps; [`inbox`] has what these threads are told.
//! [`handle`] is what the API layer holds, [`observer`] how the threads tell of their work, [`timeline`] what they did for a
//! proposal that is followed.
//!
//! [`start`] puts them together over a member's folder, which [`open`] reads; [`bootstrap`], [`restore`], [`recover`],
//! [`defragment`] and [`force_new_cluster`] make or change such a folder. [`sim`] puts them together without threads, for simulation.
//! [`corruption`] finds members whose data cannot be trusted, by the [`digest_report`]s that [`hasher`] computes.
//! [`leadership`] decides when a leader gives up leadership, and [`outage`] when a member sends its clients away.

mod apply;
mod backlog;
mod bootstrap;
mod checkpointer;
mod commit_broadcast;
mod corruption;
mod defragment;
mod digest_report;
#[cfg(test)]
mod disk_stall_tests;
mod drain;
mod driver;
mod force_new_cluster;
mod forwarding;
mod handle;
mod hasher;
mod identity;
mod inbox;
mod leadership;
mod log_store;
mod member_rows;
mod neighbours;
mod observer;
mod open;
mod outage;
mod peer_notices;
mod peer_reports;
mod proposal_claim;
mod raft_loop;
mod read_index;
mod recover;
mod restore;
mod salvage;
mod settings;
pub mod sim;
mod start;
mod start_check;
mod start_error;
mod timeline;
mod wait;

pub use crate::mvcc::EventSink;
pub use bootstrap::BootstrapPlan;
pub use checkpointer::CompactionThrottle;
pub use corruption::CorruptionSettings;
pub use defragment::{Defragmented, defragment};
pub use force_new_cluster::stand_alone;
pub use handle::{LeaderLeaseState, NodeHandle, ProposeError, Renewal, Status};
pub use identity::{VolumeOwner, holds_etcd_data, read_identity, read_stamped};
pub use member_rows::is_member;
pub use neighbours::refuse_foreign;
pub use observer::NodeObserver;
pub use outage::{Outage, OutageCause, OutageStage};
pub use raft_loop::{PeerLink, PeerMessage, PeerSink};
pub use recover::{MemberDiskState, OfflineMember, RecoveryOptions, open_still, recover, recovered_cluster, survey};
pub use restore::{open_damaged_snapshot, open_snapshot, restore, verify_snapshot};
pub use salvage::{SalvagedMember, salvage_member};
pub use settings::NodeSettings;
pub use start::{Node, NodeBuilder};
pub use start_check::{check_member, check_new_wal, check_wal_location};
pub use start_error::{REPLACEMENT_ADVICE, StartError};
pub use timeline::Phase;
