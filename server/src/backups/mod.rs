//! Continuous backups for `--backup-url`.
//!
//! The backup agent is a child process, so a failing store cannot block the member. The leader runs
//! it, and a follower does if the leader's uploads fail (`turns.rs`). [`Supervisor`] starts and stops that process, [`agent`] is its entry point,
//! and [`BackupState`] holds its latest report for the metrics and the status page.
//!
//! ```text
//! member -- stdin: one line with the settings --> agent
//!        -- further lines: orders ------------->
//!        -- the end of stdin: finish and exit -->
//!        <- stdout: a report every second -------
//!        <- stderr: log lines -------------------
//!        <- a private socket: gRPC as root ------
//! ```

pub mod agent;
mod gossip;
mod output;
mod state;
mod supervisor;
mod turns;

pub use output::redact;
pub use state::{ActiveBackups, BackupState, BackupStatus};
pub use supervisor::{LastUpload, Supervisor};

use quorate_backup::continuous::Settings;

use crate::config::BackupSettings;

fn agent_settings(settings: &BackupSettings) -> Settings {
    let BackupSettings { url, keys, retention, full_interval } = settings.clone();
    Settings { url: url.0, keys, retention, full_interval }
}

/// Returns the location in one spelling, without credentials.
fn url(settings: &BackupSettings) -> String {
    agent_settings(settings).canonical_url().unwrap_or_else(|_| redact(&settings.url.0))
}

/// Checks the URL, the store's variables and the keys. Does not contact the store.
pub fn check(settings: &BackupSettings) -> Result<(), String> {
    agent_settings(settings).check().map_err(|error| redact(&error.to_string()))
}

/// Returns why a new, empty cluster must not form, if the location holds backups. Fails if the store does.
pub async fn objection_to_forming(settings: &BackupSettings) -> Result<Option<String>, String> {
    let (url, keys) = (url(settings), settings.keys.as_ref().map(|keys| format!(" --keys {}", keys.display())).unwrap_or_default());
    let has_backups = agent_settings(settings).has_backups().await;
    let has_backups =
        has_backups.map_err(|error| format!("cannot tell whether {url} holds backups: {}", redact(&error.to_string())))?;
    Ok(has_backups.then(|| {
        format!(
            "this member has no data, but {url} holds backups, so no empty cluster is formed. `quorate backups list` shows \
             their directory. If they are this cluster's, restore them with `quorate backups restore '{url}'{keys} --data-dir \
             DIR`. To start empty instead, set --backup-url to an unused prefix"
        )
    }))
}
