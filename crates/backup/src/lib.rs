//! Backups and point-in-time restores, for the operator's agents and for `quorate` itself. `DESIGN.md` has the rules.
//!
//! [`bucket`] opens stores and [`store`] reads and writes their objects. [`catalog`] decides what the objects can
//! restore. [`full_backup`] and [`incremental`] write backups. [`plan`] selects the files of a restore and [`download`]
//! streams them; `quorate-offline` turns them into a member.
//!
//! Invariants: an object is in the store whole or not at all; its digest was checked while it was written; only
//! objects whose names were handed in, or that [`catalog`] reports as expired, are deleted.

pub mod bucket;
pub mod buffers;
pub mod catalog;
pub mod check;
mod compression;
pub mod continuous;
mod digest;
pub mod download;
pub mod encryption;
mod error;
pub mod full_backup;
pub mod incremental;
mod listing;
pub mod loose_files;
mod members;
pub mod patience;
pub mod plan;
pub mod pod;
mod proxy;
mod report;
pub mod restore;
pub use quorate_backup_types::{objects, restore_plan};
pub mod retention;
pub mod schedule;
mod signals;
mod source;
#[cfg(test)]
mod standin;
pub mod store;
mod terms;

pub use bucket::StoreFlags;
pub use catalog::Manifest;
use digest::DigestTrailer;
pub use error::{Error, io};
pub use full_backup::BackupResult;
pub use members::client;
pub use report::Report;
pub use restore::{Restored, Verified};
pub use signals::{stop_signal, told_to_stop, unless_stopped};
pub use source::Source;
pub use terms::use_operator_terms;

/// Returns the wall clock in Unix milliseconds.
pub fn now_ms() -> i64 {
    jiff::Timestamp::now().as_millisecond()
}

fn millis(duration: std::time::Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}
