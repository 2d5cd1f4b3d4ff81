//! What this member knows about the backups.

use std::sync::Arc;
use std::time::{Duration, Instant};

use jiff::Timestamp;
use parking_lot::Mutex;
use quorate_backup::Report;
use serde_json::{Value, json};

use super::redact;
use crate::telemetry::Metrics;

/// The agent's latest report and the start of the leadership. Empty on a member that is not the leader.
#[derive(Default)]
pub struct BackupState(Mutex<Option<(Report, Instant)>>);

/// The backups at one moment, on a member that has `--backup-url`.
#[derive(Clone, Debug)]
pub enum BackupStatus {
    /// The leader takes the backups.
    Standby,
    Leading(LeaderBackups),
}

/// The state of the backups that this member takes.
#[derive(Clone, Debug, Default)]
pub struct LeaderBackups {
    /// Every write that was acknowledged before this time can be restored.
    pub covered: Option<Timestamp>,
    /// The time since `covered`, or else since the leadership began.
    pub age: Duration,
    pub revision: i64,
    pub full_backup: Option<Timestamp>,
    pub error: Option<String>,
    pub clock_error: Option<String>,
}

impl BackupState {
    pub(super) fn begin_leadership(&self) {
        *self.0.lock() = Some((Report::default(), Instant::now()));
    }

    pub(super) fn end_leadership(&self) {
        *self.0.lock() = None;
    }

    pub(super) fn record(&self, mut report: Report) {
        let Some((known, _)) = &mut *self.0.lock() else { return };
        // A restarted agent does not know yet what its predecessor stored.
        if report.covered_ms == 0 {
            (report.covered_ms, report.revision) = (known.covered_ms, known.revision);
        }
        *known = report;
    }

    pub(super) fn record_error(&self, error: String) {
        if let Some((known, _)) = &mut *self.0.lock() {
            known.error = Some(error);
        }
    }

    pub fn status(&self) -> BackupStatus {
        let Some((report, leading_since)) = self.0.lock().clone() else { return BackupStatus::Standby };
        let time = |ms| Timestamp::from_millisecond(ms).ok().filter(|_| ms > 0);
        let covered = time(report.covered_ms);
        let since = |covered| Timestamp::now().duration_since(covered).try_into().unwrap_or_default();
        BackupStatus::Leading(LeaderBackups {
            covered,
            age: covered.map_or_else(|| leading_since.elapsed(), since),
            revision: report.revision,
            full_backup: time(report.full_backup_ms),
            error: report.error.as_deref().map(redact),
            clock_error: report.clock_error.as_deref().map(redact),
        })
    }

    /// Adds the backup metrics to every metrics page.
    pub fn export(self: Arc<Self>, metrics: &Metrics) {
        metrics.sample_with(move |m| {
            m.backup_age.clear();
            let backups = match self.status() {
                BackupStatus::Standby => LeaderBackups::default(),
                BackupStatus::Leading(backups) => {
                    m.backup_age.with(&[]).set(backups.age.as_secs_f64());
                    backups
                }
            };
            let seconds = |time: Option<Timestamp>| time.map_or(0.0, |time| time.as_millisecond() as f64 / 1000.0);
            m.backup_covered.with(&[]).set(seconds(backups.covered));
            m.backup_full.with(&[]).set(seconds(backups.full_backup));
            m.backup_failing.with(&[]).set(f64::from(backups.error.is_some()));
            m.backup_clock_error.with(&[]).set(f64::from(backups.clock_error.is_some()));
        });
    }
}

impl BackupStatus {
    /// Returns the `backup` field of `/debug/quorate`.
    pub fn to_json(&self) -> Value {
        let Self::Leading(backups) = self else { return json!({"active": false}) };
        json!({
            "active": true,
            "covered_until": backups.covered.map(|time| time.to_string()),
            "age_seconds": backups.age.as_secs_f64(),
            "revision": backups.revision,
            "last_full_backup": backups.full_backup.map(|time| time.to_string()),
            "error": backups.error,
            "clock_error": backups.clock_error,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn coverage_outlives_an_agent_but_not_the_leadership() {
        let (state, metrics) = (Arc::new(BackupState::default()), Metrics::new(false));
        let has = |sample: &str| metrics.render().contains(&format!("\nquorate_backup_{sample}"));
        assert!(!has(""));
        state.clone().export(&metrics);
        state.begin_leadership();
        assert!(has("covered_timestamp_seconds 0\n") && has("age_seconds "));
        state.record(Report { covered_ms: 5500, ..Report::default() });
        state.record(Report { error: Some("denied".into()), ..Report::default() });
        assert!(has("covered_timestamp_seconds 5.5\n") && has("failing 1\n"));
        assert!(state.status().to_json()["age_seconds"].as_f64() > Some(1e9));
        state.end_leadership();
        assert!(has("covered_timestamp_seconds 0\n") && has("failing 0\n") && !has("age_seconds "));
    }
}
