//! The replicated machine: a committed entry in, outcomes and events out; the same on every member.
//!
//! Deterministic: no clock (time is the entry's), no randomness, no order of hash maps. A refusal is an outcome like any other; a
//! failing disk is not, it stops the member. Events leave as values: this module does not know who watches.
//!
//! [`feature_level`] knows what entries and rows may hold, [`state_machine`] walks an entry's proposals, [`txn`] evaluates transactions,
//! [`host`] is who has it applied, [`members`] keeps the member list, [`fences`] the members set aside, [`digest`] is the running checksum,
//! [`ancestry`] records where the state came from, and [`shared`] is what other threads may read at any time.

pub mod ancestry;
pub mod backup_side;
mod brief;
mod digest;
mod feature_level;
pub mod fences;
mod host;
mod members;
mod outcome;
pub mod predecessors;
mod response_budget;
mod shared;
mod state_machine;
#[cfg(test)]
mod stress_tests;
pub mod time_marks;
mod txn;

pub use brief::brief;
pub use feature_level::{AUTH_LEVEL, BASE_LEVEL, FEATURE_LEVEL, STANDBY_LEVEL};
pub use fences::{Fence, Fences};
pub use host::ApplyHost;
pub use members::MemberRefusal;
pub use outcome::{AlarmEntry, ApplyError, ApplyResponse, ApplyResult, Deleted, TxnOpOutcome, TxnOutcome, op_name};
pub use shared::Shared;
pub use state_machine::{Applied, AppliedPosition, EntryResult, HistoryHashRequest, LeaseChange, StateMachine};
pub use txn::read_txn;
