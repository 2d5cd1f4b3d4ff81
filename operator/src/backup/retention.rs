//! Which backups of a schedule are superseded, which are to be proved, and whether one is missing. Pure.

use k8s_openapi::jiff::Timestamp;
use k8s_openapi::jiff::tz::TimeZone;
use kube::ResourceExt;
use quorate_backup::retention::{Candidate, Keep};

use super::verify;
use crate::backup_state::phase;
pub use crate::backup_state::{succeeded, verdict};
use crate::crd::backup::QuorateBackupScheduleSpec;
use crate::crd::{QuorateBackup, QuorateCluster};
use crate::names::Phase;
use crate::once::is_copy;
use quorate_backup::schedule::Attempt;
use quorate_backup::{Report, catalog};
use quorate_cli::scalar::parse_seconds;
use std::time::Duration;

/// How many backups that failed are kept, so that somebody can see why.
const FAILURES: usize = 5;

/// Returns the retention rules of a schedule, or `None` if it keeps all backups.
pub fn keep_of(spec: &QuorateBackupScheduleSpec, now: Timestamp) -> Option<Keep> {
    let age = spec.keep_for.as_deref().and_then(parse_seconds);
    let periods = [spec.keep_daily, spec.keep_weekly, spec.keep_monthly];
    let has_more = age.is_some() || periods.iter().any(Option::is_some);
    let count = |count: i32| usize::try_from(count).unwrap_or(usize::MAX);
    let [daily, weekly, monthly] = periods.map(|kept| kept.map_or(0, count));
    Some(Keep {
        // However old it is, there is always one.
        last: count(spec.keep_last.or(has_more.then_some(1))?),
        since: age.and_then(|age| Timestamp::from_second(now.as_second() - age).ok()),
        daily,
        weekly,
        monthly,
        zone: spec.time_zone.as_deref().and_then(|zone| TimeZone::get(zone).ok()),
    })
}

/// One that is waited for: it will be taken, or fail, without anybody's doing.
pub fn under_way(backups: &[QuorateBackup]) -> Option<&QuorateBackup> {
    backups.iter().find(|backup| !phase(backup).is_some_and(Phase::is_final) && backup.metadata.deletion_timestamp.is_none())
}

/// Backups that failed, but the newest few: nothing of them is in the store, and their Jobs and pods stay as long as they do.
pub fn failures(backups: &[QuorateBackup]) -> Vec<&QuorateBackup> {
    newest_first(backups.iter().filter(|backup| phase(backup) == Some(Phase::Failed))).into_iter().skip(FAILURES).collect()
}

fn newest_first<'a>(backups: impl Iterator<Item = &'a QuorateBackup>) -> Vec<&'a QuorateBackup> {
    let mut sorted: Vec<_> = backups.collect();
    sorted.sort_by_key(|backup| std::cmp::Reverse((backup.creation_timestamp(), backup.name_any())));
    sorted
}

/// Returns true if `backup` was taken of `cluster`, and not of an earlier cluster with the same name.
/// Returns false if that is unknown, as it is for a recreated object.
pub fn is_of(backup: &QuorateBackup, cluster: &QuorateCluster) -> bool {
    let Some(status) = backup.status.as_ref().filter(|_| backup.spec.cluster_ref.name == cluster.name_any() && !is_copy(backup))
    else {
        return false;
    };
    match status.location.as_deref().and_then(|location| location.rsplit('/').nth(1)) {
        Some(folder) => cluster.metadata.uid.as_deref() == Some(folder),
        // A volume snapshot has no folder. The backup's own creation time is not enough, because a tool
        // that restores Kubernetes objects resets it.
        None => cluster.creation_timestamp().is_some_and(|created| {
            [&backup.metadata.creation_timestamp, &status.started_at]
                .iter()
                .all(|time| time.as_ref().is_some_and(|t| t.0 >= created.0))
        }),
    }
}

/// Returns the successful backups of `cluster` in `store` that are not kept, newest first. The newest
/// verified backup is always kept, and so is one that is being verified. A backup that failed verification does not count as kept, and is
/// superseded once enough newer ones exist.
pub fn superseded<'a>(backups: &'a [QuorateBackup], keep: &Keep, store: &str, cluster: &QuorateCluster) -> Vec<&'a QuorateBackup> {
    let is_candidate = |backup: &&QuorateBackup| succeeded(backup) && backup.spec.store_ref.name == store && is_of(backup, cluster);
    let good = newest_first(backups.iter().filter(is_candidate));
    let proved = good.iter().find(|backup| verdict(backup) == Some(true)).map(|backup| backup.name_any());
    let describe = |backup: &QuorateBackup| Candidate {
        taken: backup.creation_timestamp().map(|made| made.0),
        is_sound: verdict(backup) != Some(false),
        is_pinned: Some(backup.name_any()) == proved || verify::is_running(backup),
    };
    keep.superseded(&good, describe)
}

/// Whether the next backup is to be proved, when every so many-th is. It is not while another one is being
/// verified, so that slow verifications cannot pile up.
pub fn proves_next(backups: &[QuorateBackup], every: i32) -> bool {
    if backups.iter().any(verify::is_running) {
        return false;
    }
    let since = newest_first(backups.iter()).into_iter().take_while(|backup| !backup.spec.verify).count();
    since + 1 >= usize::try_from(every).unwrap_or(1) || backups.iter().all(|backup| !backup.spec.verify)
}

/// The files that the incremental agent is writing.
pub struct RunningChain<'a> {
    /// The name of the QuorateBackupStore.
    pub store: &'a str,
    /// The directory in that store.
    pub directory: &'a str,
    /// The agent's report.
    pub report: &'a Report,
}

impl RunningChain<'_> {
    /// Returns true if the files continue `backup`, and the agent has not found that backup missing.
    pub fn continues(&self, backup: &QuorateBackup) -> bool {
        let Some(status) = backup.status.as_ref().filter(|_| succeeded(backup)) else { return false };
        let is_here =
            backup.spec.store_ref.name == self.store && status.location.as_deref().map(catalog::folder) == Some(self.directory);
        let is_missing = status.finished_at.as_ref().map(|at| at.0.as_second()) < self.report.no_full_backup_ms.map(|ms| ms / 1000);
        is_here
            && !is_missing
            && status.cluster_id.as_ref() == Some(&self.report.cluster_id)
            && status.revision >= Some(self.report.since)
    }

    /// Returns true if the files have no full backup to start from, and none is under way or has just failed.
    pub fn needs_full(&self, backups: &[QuorateBackup], now: Timestamp) -> bool {
        !backups.iter().any(|backup| attempt(backup, self.continues(backup), now).postpones_next())
    }
}

/// Returns true if `backup` is unfinished or has just failed, so that no unscheduled backup should start.
pub fn postpones_next(backup: &QuorateBackup, now: Timestamp) -> bool {
    attempt(backup, false, now).postpones_next()
}

fn attempt(backup: &QuorateBackup, is_base: bool, now: Timestamp) -> Attempt {
    let age = backup.creation_timestamp().map_or(Duration::MAX, |made| now.duration_since(made.0).try_into().unwrap_or_default());
    match phase(backup) {
        Some(Phase::Succeeded) if is_base => Attempt::Base { is_refuted: verdict(backup) == Some(false), age },
        Some(Phase::Failed) if !is_copy(backup) => Attempt::Failed { age },
        Some(Phase::Succeeded | Phase::Failed) => Attempt::Unrelated,
        _ => Attempt::Unfinished,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::crd::backup::{BackupStatus, QuorateBackupSpec};
    use crate::crd::cluster::NameReference;
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
    use serde_json::{Value, json};

    /// Backups from old to new: S succeeded, V verified, R refuted, F failed, P pending; a small letter is in another store.
    fn backups(kinds: &str) -> Vec<QuorateBackup> {
        let one = |(at, kind): (usize, char)| {
            let store = if kind.is_lowercase() { "there" } else { "here" };
            let spec = QuorateBackupSpec {
                cluster_ref: NameReference { name: "kv".into() },
                store_ref: NameReference { name: store.into() },
                verify: "VR".contains(kind),
            };
            let mut backup = QuorateBackup::new(&at.to_string(), spec);
            backup.metadata.creation_timestamp = Some(Time(Timestamp::from_second(at as i64 * 1000).unwrap()));
            let mut status = BackupStatus { revision: Some(at as i64), cluster_id: Some("c".into()), ..Default::default() };
            let phase = match kind.to_ascii_uppercase() {
                'F' => "Failed",
                'P' => "Running",
                _ => "Succeeded",
            };
            status.phase = Some(phase.into());
            status.location = Some(format!("prefix/ns/kv/uid/{at}.snapshot"));
            if "VR".contains(kind) {
                let now = Time(Timestamp::UNIX_EPOCH);
                crate::conditions::set_condition(&mut status.conditions, "Verified", kind == 'V', "x", "", None, now);
            }
            backup.status = Some(status);
            backup
        };
        kinds.chars().enumerate().map(one).collect()
    }

    fn cluster(uid: &str, created: i64) -> QuorateCluster {
        let mut cluster = crate::spec::tests::sample();
        cluster.metadata.uid = Some(uid.into());
        cluster.metadata.creation_timestamp = Some(Time(Timestamp::from_second(created).unwrap()));
        cluster
    }

    /// Returns the names of the backups of `cluster` that `keepLast: 1` supersedes.
    fn superseded_by_the_last(backups: &[QuorateBackup], cluster: &QuorateCluster) -> String {
        let keep = Keep { last: 1, ..Keep::default() };
        superseded(backups, &keep, "here", cluster).iter().map(|backup| backup.name_any()).collect()
    }

    #[test]
    fn backups_of_a_deleted_cluster_are_kept() {
        let mut all = backups("SSSSS");
        for backup in &mut all[2..] {
            backup.status.as_mut().unwrap().location = Some("ns/kv/recreated/name.snapshot".into());
        }
        assert_eq!(superseded_by_the_last(&all, &cluster("recreated", 0)), "32");
    }

    #[test]
    fn volume_snapshots_of_another_cluster_are_kept() {
        let mut all = backups("SSSSSS");
        for backup in &mut all {
            let status = backup.status.as_mut().unwrap();
            (status.location, status.started_at) = (Some("snapshot".into()), backup.metadata.creation_timestamp.clone());
        }
        // The object of backup 1 was restored later, and backup 3 was taken with another clusterRef.
        all[1].metadata.creation_timestamp = all[4].metadata.creation_timestamp.clone();
        all[3].spec.cluster_ref.name = "other".into();
        assert_eq!(superseded_by_the_last(&all, &cluster("uid", 1500)), "42");
    }

    #[track_caller]
    fn check(kinds: &str, keep: usize, gone: &str) {
        let backups = backups(kinds);
        let keep = Keep { last: keep, ..Keep::default() };
        let found: String =
            superseded(&backups, &keep, "here", &cluster("uid", 0)).iter().map(|backup| backup.name_any()).collect();
        assert_eq!(found, gone, "{kinds}, {keep:?}");
    }

    /// Enough successful ones stay, the newest verified one always, and what failed or was refuted takes nobody's place.
    #[test]
    fn retention() {
        check("SSSS", 2, "10");
        check("SFSPS", 2, "0");
        check("VSSS", 2, "1");
        check("VVSS", 1, "20");
        check("SSVR", 1, "10");
        check("SRSS", 2, "10");
        check("RR", 1, "");
        check("sSsS", 1, "1");
        check("SS", 0, "10");
        check("VS", 0, "1");
    }

    /// What is young stays, and of what is old as many as are wanted, but one at least.
    #[test]
    fn retention_by_age() {
        let gone = |kinds: &str, keep: Value| {
            let mut spec = json!({"clusterRef": {"name": "kv"}, "storeRef": {"name": "here"}, "schedule": "0 3 * * *"});
            spec.as_object_mut().unwrap().extend(keep.as_object().cloned().unwrap());
            // A backup each thousand seconds, the last one a moment ago.
            let now = Timestamp::from_second((kinds.len() as i64 - 1) * 1000 + 1).unwrap();
            let keep = keep_of(&serde_json::from_value(spec).unwrap(), now)?;
            Some(
                superseded(&backups(kinds), &keep, "here", &cluster("uid", 0))
                    .iter()
                    .map(|backup| backup.name_any())
                    .collect::<String>(),
            )
        };
        assert_eq!(gone("SSSSS", json!({})), None);
        assert_eq!(gone("SSSSS", json!({"keepFor": "40m"})).as_deref(), Some("10"));
        assert_eq!(gone("SSSSS", json!({"keepFor": "40m", "keepLast": 4})).as_deref(), Some("0"));
        assert_eq!(gone("SSSSS", json!({"keepFor": "1m"})).as_deref(), Some("3210"));
        assert_eq!(gone("SFFFF", json!({"keepFor": "1m"})).as_deref(), Some(""));
    }

    /// Of each day, week and month the newest one stays, for as many of them as are wanted, by the schedule's own time.
    #[test]
    fn retention_by_calendar() {
        let left = |times: &[&str], keep: Value| {
            let mut spec = json!({"clusterRef": {"name": "kv"}, "storeRef": {"name": "here"}, "schedule": "0 3 * * *"});
            spec.as_object_mut().unwrap().extend(keep.as_object().cloned().unwrap());
            let mut all = backups(&"S".repeat(times.len()));
            for (backup, time) in all.iter_mut().zip(times) {
                backup.metadata.creation_timestamp = Some(Time(format!("{time}:00Z").parse().unwrap()));
            }
            let keep = keep_of(&serde_json::from_value(spec).unwrap(), Timestamp::UNIX_EPOCH).unwrap();
            let gone: Vec<_> = superseded(&all, &keep, "here", &cluster("uid", 0)).iter().map(|backup| backup.name_any()).collect();
            (0..times.len()).map(|at| at.to_string()).filter(|name| !gone.contains(name)).collect::<Vec<_>>().join(" ")
        };
        // Tuesday, Wednesday twice, Sunday, Monday, and the month after.
        let times = [
            "2026-11-24T03:00",
            "2026-11-25T03:00",
            "2026-11-25T23:30",
            "2026-11-29T03:00",
            "2026-11-30T03:00",
            "2026-12-01T03:00",
        ];
        assert_eq!(left(&times, json!({"keepDaily": 4})), "2 3 4 5");
        assert_eq!(left(&times, json!({"keepDaily": 9})), "0 2 3 4 5");
        assert_eq!(left(&times, json!({"keepWeekly": 9})), "3 5");
        assert_eq!(left(&times, json!({"keepMonthly": 9})), "4 5");
        assert_eq!(left(&times, json!({"keepLast": 2, "keepWeekly": 2})), "3 4 5");
        // In Tokyo the third one is of the next day.
        assert_eq!(left(&times, json!({"keepDaily": 9, "timeZone": "Asia/Tokyo"})), "0 1 2 3 4 5");
    }

    /// The first is proved, then every so many-th; every one when that is wanted.
    #[test]
    fn proofs() {
        assert!(proves_next(&backups(""), 3) && proves_next(&backups("SS"), 5));
        assert!(!proves_next(&backups("VS"), 3) && proves_next(&backups("VSS"), 3));
        assert!(proves_next(&backups("V"), 1));
    }

    /// Deltas without a full backup at or after their begin want one, unless one is under way or has just failed.
    #[test]
    fn missing_fulls() {
        let lacks = |kinds: &str, cluster: &str, since: i64, now: i64| {
            let report = Report { cluster_id: cluster.into(), since, ..Report::default() };
            RunningChain { store: "here", directory: "prefix/ns/kv/uid/", report: &report }
                .needs_full(&backups(kinds), Timestamp::from_second(now).unwrap())
        };
        for (directory, no_full_backup_ms) in [("moved/ns/kv/uid/", None), ("prefix/ns/kv/uid/", Some(9000))] {
            let report = Report { cluster_id: "c".into(), no_full_backup_ms, ..Report::default() };
            assert!(RunningChain { store: "here", directory, report: &report }.needs_full(&backups("S"), Timestamp::UNIX_EPOCH));
        }
        assert!(lacks("", "c", 5, 0));
        assert!(lacks("SSS", "c", 3, 9000) && !lacks("SSS", "c", 2, 9000));
        assert!(lacks("SSS", "other", 0, 9000));
        assert!(!lacks("SP", "c", 9, 9000));
        assert!(!lacks("SF", "c", 9, 1100) && lacks("SF", "c", 9, 1300));
        // One in another store, or that cannot be restored, is none to lead on from.
        assert!(lacks("sss", "c", 0, 9000));
        assert!(lacks("SR", "c", 1, 9000) && !lacks("SR", "c", 0, 9000) && !lacks("SR", "c", 1, 4000));
    }

    #[test]
    fn running_verification_keeps_its_backup_and_postpones_the_next() {
        let mut all = backups("SSS");
        all[0].spec.verify = true;
        let mut cluster = QuorateCluster::new("kv", serde_json::from_value(json!({})).unwrap());
        cluster.metadata.uid = Some("uid".into());
        let keep = keep_of(&QuorateBackupScheduleSpec { keep_last: Some(1), ..Default::default() }, Timestamp::UNIX_EPOCH).unwrap();
        assert_eq!(superseded(&all, &keep, "here", &cluster), [&all[1]]);
        assert!(!proves_next(&all, 1) && proves_next(&all[1..], 1));
    }

    /// A proof that could not be made leaves the verdict as it was.
    #[test]
    fn undecided_proofs() {
        let mut all = backups("V");
        let status = all[0].status.as_mut().unwrap();
        let now = Time(Timestamp::UNIX_EPOCH);
        crate::conditions::set_condition_to(&mut status.conditions, "Verified", "Unknown", "x", "", None, now.clone());
        assert_eq!(verdict(&all[0]), None);
        all[0].status.as_mut().unwrap().verified_at = Some(now);
        assert_eq!(verdict(&all[0]), Some(true));
    }

    /// One is taken at a time, and of those that failed a few are kept.
    #[test]
    fn what_piles_up() {
        let names = |found: Vec<&QuorateBackup>| found.iter().map(|backup| backup.name_any()).collect::<String>();
        assert_eq!(names(failures(&backups("FFSFFPFF"))), "0");
        assert_eq!(names(failures(&backups("FSFFF"))), "");
        assert_eq!(under_way(&backups("SFPS")).map(|backup| backup.name_any()).as_deref(), Some("2"));
        assert!(under_way(&backups("SFVR")).is_none());
    }
}
