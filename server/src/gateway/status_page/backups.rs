//! The status page's findings and section about continuous backups.

use std::time::Duration;

use maud::{Html, html};
use quorate_cli::scalar::show_duration;

use super::ClusterView;
use super::finding::{Finding, Severity, finding, format_time};
use crate::backups::BackupStatus;

/// The page warns above this age, like the alert QuorateBackupStale.
const MAX_AGE: Duration = Duration::from_secs(300);

fn show(age: Duration) -> String {
    show_duration(Duration::from_secs(age.as_secs()))
}

pub(super) fn findings(view: &ClusterView) -> Vec<Finding> {
    let Some(BackupStatus::Active(backups)) = &view.backups else { return Vec::new() };
    let warning = |what: String, to_do| finding(Severity::Warning, what, to_do);
    let stale = backups.age.is_none_or(|age| age > MAX_AGE).then(|| {
        warning(
            backups.age.map_or_else(
                || "No backup has been confirmed yet.".into(),
                |age| format!("The writes of the last {} are not backed up.", show(age)),
            ),
            "Read the backup agent's lines in this member's log, and check that this member can reach the store.",
        )
    });
    let failing = backups.error.as_ref().map(|error| {
        warning(
            format!("Backups are failing: {error}"),
            "Check --backup-url, --backup-keys and the store's credentials. The member keeps retrying.",
        )
    });
    let clock = backups.clock_error.as_ref().map(|error| {
        warning(
            format!("Recent writes cannot be restored by time: {error}"),
            "Synchronize the clocks of all members. A restore to a revision or to the newest state still works.",
        )
    });
    [failing, stale, clock].into_iter().flatten().collect()
}

pub(super) fn section(view: &ClusterView) -> Html {
    let Some(status) = &view.backups else { return html! {} };
    html! {
        section aria-labelledby="backups" {
            h2 id="backups" { "Backups" }
            @match status {
                BackupStatus::Standby => { p { "The leader takes the backups. Its status page shows their state." } }
                BackupStatus::Active(backups) => {
                    p {
                        @if let Some((covered, age)) = backups.covered.zip(backups.age) {
                            "Writes are backed up until " (format_time(covered)) " (" (show(age)) " ago)."
                        } @else {
                            "No backup has been confirmed yet."
                        }
                        @if let Some(full) = backups.full_backup { " The newest full backup is from " (format_time(full)) "." }
                    }
                }
            }
        }
    }
}
