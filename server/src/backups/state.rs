//! What this member knows about the backups.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use parking_lot::Mutex;
use quorate_backup::continuous::{Binding, Status};
use quorate_backup::now_ms;
use serde_json::{Value, json};
use tokio::sync::watch;

use super::redact;
use super::turns::{Announcement, Peer};
use crate::config::BackupSettings;
use crate::telemetry::{Family, Metrics};
use crate::types::MemberId;

/// An agent uploads every 5 s. One that lags by more than this no longer counts as uploading.
const MAX_UPLOAD_LAG_MS: i64 = 15_000;

/// What this member's agent and the other members have reported.
pub struct BackupState {
    /// This member's `--backup-url`, without credentials.
    url: String,
    /// The memory that an agent may take.
    pub(super) agent_bytes: usize,
    binding: watch::Sender<Option<Binding>>,
    /// Every other voter is known to run a release after 0.4.0.
    are_peers_current: watch::Sender<bool>,
    known: Mutex<Known>,
}

#[derive(Default)]
struct Known {
    /// The last status of this member's agent. `None` unless it is this member's turn.
    agent: Option<Status>,
    /// The newest coverage that any agent has reported, and the revision if that was this member's.
    covered_ms: i64,
    revision: i64,
    /// The last response of each other voter that has responded.
    peers: BTreeMap<MemberId, Peer>,
}

impl Known {
    /// Keeps the later time. A time in the future comes from a wrong clock, and proves nothing.
    fn cover(&mut self, covered_ms: i64) {
        let now_ms = now_ms();
        self.covered_ms = [self.covered_ms, covered_ms].into_iter().filter(|time_ms| *time_ms <= now_ms).max().unwrap_or(0);
    }
}

/// The backups at one moment, on a member that has `--backup-url`.
#[derive(Clone, Debug)]
pub enum BackupStatus {
    /// Another member takes the backups.
    Standby,
    Active(ActiveBackups),
}

/// The state of the backups, on a member that runs an agent.
#[derive(Clone, Debug, Default)]
pub struct ActiveBackups {
    /// Every write that was acknowledged before this time can be restored.
    pub covered: Option<Timestamp>,
    /// The time since `covered`.
    pub age: Option<Duration>,
    pub revision: i64,
    pub full_backup: Option<Timestamp>,
    pub error: Option<String>,
    pub clock_error: Option<String>,
}

impl BackupState {
    pub fn new(settings: &BackupSettings, agent_bytes: usize) -> Self {
        Self { agent_bytes, ..Self::at(super::url(settings)) }
    }

    fn at(url: String) -> Self {
        Self {
            url,
            agent_bytes: 0,
            binding: watch::Sender::default(),
            are_peers_current: watch::Sender::default(),
            known: Mutex::default(),
        }
    }

    pub(super) fn url(&self) -> &str {
        &self.url
    }

    pub(super) fn peer_urls(&self) -> Vec<String> {
        let url = |peer: &Peer| if let Peer::Announces(announcement) = peer { Some(announcement.url.clone()) } else { None };
        self.known.lock().peers.values().filter_map(url).collect()
    }

    pub(super) fn are_peers_current(&self) -> watch::Receiver<bool> {
        self.are_peers_current.subscribe()
    }

    /// Returns a receiver of the binding, which counts the present one as new.
    pub(super) fn bindings(&self) -> watch::Receiver<Option<Binding>> {
        let mut bindings = self.binding.subscribe();
        bindings.mark_changed();
        bindings
    }

    /// Takes `binding` if it is greater than the known one. The coverage of another location no longer counts.
    pub(super) fn learn(&self, binding: Option<&Binding>) {
        self.binding.send_if_modified(|known| {
            let is_greater = binding > known.as_ref();
            if is_greater && known.replace(binding.cloned().expect("it is greater")).is_some() {
                self.known.lock().covered_ms = 0;
            }
            is_greater
        });
    }

    pub(super) fn begin_turn(&self) {
        self.known.lock().agent = Some(Status::default());
    }

    pub(super) fn end_turn(&self) {
        self.known.lock().agent = None;
    }

    pub(super) fn record(&self, mut status: Status) {
        self.learn(status.binding.as_ref());
        let known = &mut *self.known.lock();
        // A restarted agent does not know yet what its predecessor stored.
        if status.report.covered_ms > 0 {
            known.cover(status.report.covered_ms);
            known.revision = status.report.revision;
        }
        if let Some(agent) = &mut known.agent {
            // An error outlasts its agent until the next one has uploaded something.
            if status.uploaded_ms == 0 {
                status.report.error = status.report.error.or(agent.report.error.take());
            }
            *agent = status;
        }
    }

    pub(super) fn record_error(&self, error: String) {
        if let Some(agent) = &mut self.known.lock().agent {
            agent.report.error = Some(error);
        }
    }

    pub(super) fn announcement(&self) -> Announcement {
        let (binding, known) = (self.binding.borrow().clone(), self.known.lock());
        let is_uploading = known.agent.as_ref().is_some_and(|agent| now_ms() - agent.uploaded_ms <= MAX_UPLOAD_LAG_MS);
        Announcement { url: self.url.clone(), binding, is_uploading, covered_ms: known.covered_ms }
    }

    /// Takes the responses of all other voters.
    pub(super) fn hear(&self, peers: &BTreeMap<MemberId, Peer>) {
        for peer in peers.values() {
            let Peer::Announces(Announcement { binding, covered_ms, .. }) = peer else { continue };
            self.learn(binding.as_ref());
            let is_same_location = *binding == *self.binding.borrow();
            if is_same_location {
                self.known.lock().cover(*covered_ms);
            }
        }
        let known = &mut self.known.lock().peers;
        known.retain(|id, _| peers.contains_key(id));
        known.extend(peers.clone().into_iter().filter(|(_, peer)| !matches!(peer, Peer::Unreachable)));
        self.are_peers_current.send_replace(known.len() == peers.len() && !known.values().any(|peer| matches!(peer, Peer::Older)));
    }

    pub fn status(&self) -> BackupStatus {
        let known = self.known.lock();
        let Some(Status { report, .. }) = &known.agent else { return BackupStatus::Standby };
        let time = |ms| Timestamp::from_millisecond(ms).ok().filter(|_| ms > 0);
        let covered = time(known.covered_ms);
        BackupStatus::Active(ActiveBackups {
            covered,
            age: covered.and_then(|covered| Timestamp::now().duration_since(covered).try_into().ok()),
            revision: known.revision,
            full_backup: time(report.full_backup_ms),
            error: report.error.as_deref().map(redact),
            clock_error: report.clock_error.as_deref().map(redact),
        })
    }

    /// Adds the backup metrics to every metrics page.
    pub fn export(self: Arc<Self>, metrics: &Metrics) {
        metrics.sample_with(move |m| {
            m.backup_age.reset();
            let backups = match self.status() {
                BackupStatus::Standby => ActiveBackups::default(),
                BackupStatus::Active(backups) => {
                    m.backup_age.of(&[]).set(backups.age.map_or(f64::INFINITY, |age| age.as_secs_f64()));
                    backups
                }
            };
            let seconds = |time: Option<Timestamp>| time.map_or(0.0, |time| time.as_millisecond() as f64 / 1000.0);
            m.backup_covered.of(&[]).set(seconds(backups.covered));
            m.backup_full.of(&[]).set(seconds(backups.full_backup));
            m.backup_failing.of(&[]).set(f64::from(backups.error.is_some()));
            m.backup_clock_error.of(&[]).set(f64::from(backups.clock_error.is_some()));
        });
    }
}

impl BackupStatus {
    /// Returns the `backup` field of `/debug/quorate`.
    pub fn to_json(&self) -> Value {
        let Self::Active(backups) = self else { return json!({"active": false, "error": null}) };
        json!({
            "active": true,
            "covered_until": backups.covered.map(|time| time.to_string()),
            "age_seconds": backups.age.map(|age| age.as_secs_f64()),
            "revision": backups.revision,
            "last_full_backup": backups.full_backup.map(|time| time.to_string()),
            "error": backups.error,
            "clock_error": backups.clock_error,
        })
    }
}

#[cfg(test)]
mod tests {
    use quorate_backup::Report;

    use super::*;

    #[test]
    fn age_is_infinite_until_an_agent_of_any_member_reports_coverage() {
        let (state, metrics) = (Arc::new(BackupState::at(String::new())), Metrics::new(false));
        let has = |sample: &str| metrics.render().contains(&format!("\nquorate_backup_{sample}"));
        let record = |report| state.record(Status { report, ..Status::default() });
        let hear = |covered_ms| state.hear(&[(2, Peer::Announces(Announcement { covered_ms, ..Announcement::default() }))].into());
        assert!(!has(""));
        state.clone().export(&metrics);
        state.begin_turn();
        hear(now_ms() + 60_000);
        assert!(has("covered_timestamp_seconds 0\n") && has("age_seconds inf\n"));
        hear(2500);
        assert!(has("covered_timestamp_seconds 2.5\n"));
        record(Report { covered_ms: 5500, ..Report::default() });
        record(Report { error: Some("denied".into()), ..Report::default() });
        record(Report::default());
        assert!(has("covered_timestamp_seconds 5.5\n") && has("failing 1\n"));
        assert!(state.status().to_json()["age_seconds"].as_f64() > Some(1e9));
        state.end_turn();
        assert!(has("covered_timestamp_seconds 0\n") && has("failing 0\n") && !has("age_seconds "));
    }

    #[test]
    fn peers_are_current_once_each_has_last_responded_as_such() {
        let state = BackupState::at(String::new());
        for (second, expected) in [
            (Peer::Unreachable, false),
            (Peer::Older, false),
            (Peer::Unreachable, false),
            (Peer::WithoutBackups, true),
            (Peer::Unreachable, true),
        ] {
            state.hear(&[(1, Peer::Announces(Announcement::default())), (2, second)].into());
            assert_eq!(*state.are_peers_current().borrow(), expected);
        }
    }
}
