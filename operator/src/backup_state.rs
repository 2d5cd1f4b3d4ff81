//! Interprets the status of a QuorateBackup, for its own controller and for a cluster that waits for it. Pure.

use kube::ResourceExt;

use crate::crd::QuorateBackup;
use crate::crd::backup::BackupStatus;
use crate::names::Phase;

/// The label of backups that names their schedule.
pub const SCHEDULE_LABEL: &str = "quorate.io/schedule";

/// A new value of this annotation requests another verification.
pub const VERIFY: &str = "quorate.io/verify";

pub fn phase(backup: &QuorateBackup) -> Option<Phase> {
    backup.status.as_ref().and_then(|status| Phase::of(&status.phase))
}

/// Returns true if the backup was written to its store.
pub fn succeeded(backup: &QuorateBackup) -> bool {
    phase(backup) == Some(Phase::Succeeded)
}

/// Returns the result of the last verification. One that could not run keeps an earlier success.
pub fn verdict(backup: &QuorateBackup) -> Option<bool> {
    let status = backup.status.as_ref()?;
    match status.conditions.iter().find(|condition| condition.type_ == "Verified")?.status.as_str() {
        "True" => Some(true),
        "False" => Some(false),
        _ => status.verified_at.is_some().then_some(true),
    }
}

/// Returns the request for a verification: the annotation's value, or an empty string for `spec.verify`.
pub fn asked(backup: &QuorateBackup) -> Option<String> {
    backup.annotations().get(VERIFY).cloned().or_else(|| backup.spec.verify.then(String::new))
}

/// Returns true unless a requested verification still lacks its result.
pub fn is_settled(backup: &QuorateBackup, status: &BackupStatus) -> bool {
    let Some(asked) = asked(backup).filter(|_| Phase::of(&status.phase) == Some(Phase::Succeeded)) else { return true };
    status.verification_request.as_deref().unwrap_or_default() == asked
        && status.conditions.iter().any(|c| c.type_ == "Verified" && c.status != "Unknown")
}

/// Returns true while a verification of `backup` is running or about to start.
pub fn is_running(backup: &QuorateBackup) -> bool {
    backup.status.as_ref().is_some_and(|status| !is_settled(backup, status) && !is_open(status))
}

/// Returns true while a verification that could not run waits for its retry.
pub fn is_open(status: &BackupStatus) -> bool {
    status.conditions.iter().any(|c| c.type_ == "Verified" && c.status == "Unknown")
}
