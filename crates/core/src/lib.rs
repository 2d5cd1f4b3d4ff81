//! What a member is without its network: consensus, the log, the replicated state machine, revisions, leases, users and watches.
//!
//! The simulation runs all of it in one thread, with files and clocks of its own. `tests/sources` checks the imports
//! between its modules.

pub mod auth;
pub mod data_dir;
pub mod engine;
pub mod env;
pub mod lease;
pub mod mvcc;
pub mod node;
pub mod queue;
pub mod request;
pub mod snapshot;
pub mod state;
pub mod types;
pub mod wal;
pub mod watch;
