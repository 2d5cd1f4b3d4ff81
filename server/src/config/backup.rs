//! The flags of continuous backups.

use std::path::PathBuf;
use std::time::Duration;

use super::discovery::Secret;
use super::error::ConfigError;
use super::settings::Settings;

/// A shorter period is a mistake. In a configuration file, a plain number means nanoseconds.
const MIN_PERIOD: Duration = Duration::from_secs(1);

/// The settings of continuous backups.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BackupSettings {
    /// Its query may hold credentials.
    pub url: Secret,
    /// A key file or a directory of key files. `None` disables encryption.
    pub keys: Option<PathBuf>,
    pub retention: Duration,
    pub full_interval: Duration,
}

/// Returns the settings, or `None` if backups are off.
pub(super) fn settings(s: &Settings) -> Result<Option<BackupSettings>, ConfigError> {
    let url = s.text("backup-url");
    if url.is_empty() {
        let orphan = ["backup-keys", "backup-retention", "backup-full-interval"].into_iter().find(|name| s.differs(name));
        return orphan.map_or(Ok(None), |name| Err(ConfigError::refused(name, "requires --backup-url")));
    }
    check_url(url).map_err(|reason| ConfigError::refused("backup-url", reason))?;
    let period = |name| match s.duration(name)? {
        period if period < MIN_PERIOD => Err(ConfigError::refused(name, "must be at least 1s; give a unit, as in 24h")),
        period => Ok(period),
    };
    Ok(Some(BackupSettings {
        url: Secret(url.to_owned()),
        keys: s.path("backup-keys"),
        retention: period("backup-retention")?,
        full_interval: period("backup-full-interval")?,
    }))
}

/// Checks the syntax. The error does not quote the URL.
fn check_url(url: &str) -> Result<(), &'static str> {
    match url.split_once("://") {
        Some(("s3" | "gs" | "az", rest)) if rest.starts_with(|c: char| c.is_ascii_alphanumeric()) => Ok(()),
        Some(("file", rest)) if rest.starts_with('/') => Ok(()),
        None if !["s3:", "gs:", "az:"].iter().any(|scheme| url.starts_with(scheme)) => Ok(()),
        _ => Err("expected s3://BUCKET/PREFIX, gs://BUCKET/PREFIX, az://CONTAINER/PREFIX or a directory"),
    }
}
