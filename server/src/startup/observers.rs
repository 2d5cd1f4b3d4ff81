//! Opens the audit log and the prefix quotas.

use std::sync::Arc;

use crate::config::Config;
use crate::exit::ExitError;
use crate::space::{Space, quota_file};
use crate::telemetry::Metrics;
use crate::telemetry::audit_log::AuditLog;
use crate::telemetry::rotate::Rotation;
use quorate_cli::exit_code;

pub(super) fn open_audit_log(config: &Config, metrics: &Arc<Metrics>) -> Result<Option<Arc<AuditLog>>, ExitError> {
    let Some(audit) = &config.audit else { return Ok(None) };
    let rotation =
        Rotation { max_bytes: audit.max_bytes, max_age: None, max_backups: audit.max_backups, local_time: false, compress: false };
    let log = AuditLog::open(&audit.path, rotation, audit.excluded_users.clone(), metrics.clone());
    log.map(Some).map_err(|error| {
        ExitError::new(exit_code::FAILED, format!("--audit-log-path: cannot open {}: {error}", audit.path.display()))
    })
}

/// Returns the measurements with the rules of `--prefix-quota-file` in force.
pub(super) fn open_space(config: &Config) -> Result<Arc<Space>, ExitError> {
    let space = Arc::new(Space::new(config.quota_protection));
    space.quotas.set_rules(read_quota_file(config)?.0);
    Ok(space)
}

pub(super) fn read_quota_file(config: &Config) -> Result<(quota_file::Rules, Vec<String>), ExitError> {
    let read = config.prefix_quota_file.as_deref().map(quota_file::read).transpose();
    read.map(Option::unwrap_or_default).map_err(|error| ExitError::new(exit_code::FAILED, format!("--prefix-quota-file: {error}")))
}
