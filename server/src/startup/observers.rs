//! Opens the audit log and the prefix quotas, and exports the space measurements as metrics.

use std::sync::Arc;

use super::ExitError;
use crate::config::Config;
use crate::mvcc::Store;
use crate::space::{Forecast, Space, quota_file};
use crate::telemetry::Metrics;
use crate::telemetry::audit_log::AuditLog;
use crate::telemetry::rotate::Rotation;

pub(super) fn open_audit_log(config: &Config, metrics: &Arc<Metrics>) -> Result<Option<Arc<AuditLog>>, ExitError> {
    let Some(audit) = &config.audit else { return Ok(None) };
    let rotation =
        Rotation { max_bytes: audit.max_bytes, max_age: None, max_backups: audit.max_backups, local_time: false, compress: false };
    let log = AuditLog::open(&audit.path, rotation, audit.excluded_users.clone(), metrics.clone());
    log.map(Some).map_err(|error| ExitError::new(1, format!("--audit-log-path: cannot open {}: {error}", audit.path.display())))
}

/// Returns the measurements with the rules of `--prefix-quota-file` in force.
pub(super) fn open_space(config: &Config) -> Result<Arc<Space>, ExitError> {
    let space = Arc::new(Space::new(config.quota_protection));
    if let Some(path) = &config.prefix_quota_file {
        space.quotas.set_rules(quota_file::read(path).map_err(|error| ExitError::new(1, format!("--prefix-quota-file: {error}")))?);
    }
    Ok(space)
}

pub(super) fn forecast(space: &Space, store: &Store, quota: Option<u64>) -> Option<Forecast> {
    space.growth.lock().forecast(quota.map(|quota| quota.saturating_sub(store.quota_usage())))
}

pub(super) fn export_space(metrics: &Metrics, space: Arc<Space>, store: Arc<Store>, config: &Config) {
    let quota = config.quota_bytes;
    metrics.sample_with(move |m| {
        let state = space.state(&store);
        m.quota_protection.set(f64::from(state.is_protected));
        m.store_full.set(f64::from(state.is_full));
        m.reclaim_failing.set(f64::from(state.reclaim_error.is_some()));
        [&m.prefix_quota, &m.prefix_usage, &m.fastest_growth, &m.quota_exhaustion].iter().for_each(|family| family.clear());
        for quota in space.quotas.all() {
            let prefix = String::from_utf8_lossy(&quota.prefix);
            m.prefix_quota.with(&[&prefix]).set(quota.limit as f64);
            m.prefix_usage.with(&[&prefix]).set(quota.usage as f64);
            // The counter starts at 0, so that `increase` sees the first rejection.
            m.prefix_quota_rejections.with(&[&prefix]);
        }
        m.prefix_quota_file_broken.set(f64::from(u8::from(space.file_error.lock().is_some())));
        if let Some(forecast) = forecast(&space, &store, quota) {
            m.fastest_growth.with(&[&forecast.resource]).set(forecast.resource_bytes_per_second.round());
            forecast.until_full.inspect(|time| m.quota_exhaustion.with(&[&forecast.resource]).set(time.as_secs() as f64));
        }
    });
}
