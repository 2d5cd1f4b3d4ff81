//! What the commands do: a file per verb, or per noun where a noun has several verbs.
//!
//! Each takes a [`crate::context::Context`]. Words are checked before anything is opened or sent.

pub mod alarm;
pub mod auth;
pub mod check;
pub mod compaction;
pub mod completion;
pub mod decode;
pub mod defrag;
pub mod del;
pub mod downgrade;
pub mod du;
pub mod elect;
pub mod endpoint;
pub mod get;
pub mod history;
pub mod lease;
pub mod lock;
pub mod make_mirror;
pub mod member;
pub mod migrate;
pub mod move_leader;
pub mod offline;
pub mod put;
pub mod role;
pub mod snapshot;
pub mod switch;
pub mod top;
pub mod txn;
pub mod user;
pub mod version;
pub mod watch;
