//! Decides when a full backup is due, for the members and for the operator. This module performs no I/O.

use std::time::Duration;

use crate::{Report, millis, now_ms};

/// How long a failed full backup postpones an unscheduled one.
const PAUSE_AFTER_FAILURE: Duration = Duration::from_mins(5);
/// The same for a backup that failed its verification. The next one may have the same fault, and is as large as the store.
const PAUSE_AFTER_REFUTATION: Duration = Duration::from_hours(1);

/// An attempt at a full backup.
#[derive(Clone, Copy, Debug)]
pub enum Attempt {
    Unfinished,
    Failed {
        age: Duration,
    },
    /// The incremental files continue it.
    Base {
        is_refuted: bool,
        age: Duration,
    },
    Unrelated,
}

impl Attempt {
    /// Returns true if no unscheduled backup should start because of this attempt.
    pub fn postpones_next(self) -> bool {
        match self {
            Self::Unfinished => true,
            Self::Failed { age } => age < PAUSE_AFTER_FAILURE,
            Self::Base { is_refuted, age } => !is_refuted || age < PAUSE_AFTER_REFUTATION,
            Self::Unrelated => false,
        }
    }
}

/// Returns true if the chain has no full backup, or the newest one is too old. A clock that went back makes it so too.
pub fn is_due(chain: &Report, interval: Duration) -> bool {
    let age_ms = now_ms().saturating_sub(chain.full_backup_ms).saturating_abs();
    chain.no_full_backup_ms.is_some() || (chain.full_backup_ms > 0 && age_ms >= millis(interval))
}
