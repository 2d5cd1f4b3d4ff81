//! Decides what a QuorateBackupSchedule does next, and computes its status. This module performs no I/O.
//!
//! A backup is named after its schedule and the minute it was due, so a restart creates none twice.
//! Missed times are skipped, and so is a time at which another backup is still running. A schedule
//! takes a final backup for a cluster that is about to stop, and then rests until the cluster wakes.

use std::collections::BTreeSet;
use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;

use super::retention::{failures, is_of, keep_of, postpones_next, proves_next, succeeded, superseded, under_way};
use super::{SCHEDULE_LABEL, coverage};
use crate::conditions::{set_condition, set_condition_to};
use crate::crd::backup::{QuorateBackupSpec, ScheduleStatus, Verify};
use crate::crd::restore_plan::RestoreWindow;
use crate::crd::{QuorateBackup, QuorateBackupSchedule, QuorateCluster};
use crate::cron::{Cron, last_due};
use crate::names::{EventReason, Phase, Reason};
use crate::once::is_copy;
use crate::spec::replicas_in_effect;
use crate::view::Kind;
use quorate_backup::catalog::format_time;

/// The longest time between two reconciles.
pub(super) const PACE: Duration = Duration::from_secs(60);
/// Replaces [`PACE`] with incremental backups, while a referenced object is missing, or while the cluster waits.
const FLOW_PACE: Duration = Duration::from_secs(10);
/// The most full backups for one stop. Each counts for retention, so more would displace older backups.
const MAX_FINAL_BACKUPS: usize = 2;

#[derive(Clone, Copy)]
pub(super) struct Observed<'a> {
    pub schedule: &'a QuorateBackupSchedule,
    pub backups: &'a [QuorateBackup],
    pub cluster: Option<&'a QuorateCluster>,
    pub has_store: bool,
    /// The incremental files need a full backup to start from.
    pub needs_full: bool,
    /// The delay of the schedule's runs, in seconds.
    pub offset: i64,
    /// A whole second.
    pub now: Timestamp,
}

#[derive(Default)]
pub(super) struct Plan<'a> {
    pub create: Option<QuorateBackup>,
    /// The backup to verify, and when that was due.
    pub verify: Option<(&'a QuorateBackup, Timestamp)>,
    pub delete: Vec<&'a QuorateBackup>,
    /// The reasons and messages of events.
    pub warnings: Vec<(&'static str, String)>,
    /// When the oldest missing full backup was or is due, in Unix seconds.
    pub backup_due: Option<f64>,
    pub requeue: Duration,
}

impl Plan<'_> {
    /// Returns true if there is nothing to do besides writing the status.
    pub fn is_idle(&self) -> bool {
        self.create.is_none() && self.verify.is_none() && self.delete.is_empty() && self.warnings.is_empty()
    }
}

/// Returns the actions to take, and updates `status` to the state after them.
pub(super) fn plan<'a>(observed: &Observed<'a>, status: &mut ScheduleStatus) -> Plan<'a> {
    let Observed { schedule, backups, cluster, has_store, needs_full, offset, now } = *observed;
    let (spec, generation, mut plan) = (&schedule.spec, schedule.metadata.generation, Plan::default());
    let results = [plan_backup(observed, status, &mut plan), plan_verification(observed, status, &mut plan)];
    let invalid = results.into_iter().filter_map(Result::err).collect::<Vec<_>>().join("; ");
    let (reason, message) =
        if invalid.is_empty() { (Reason::Readable, "the schedule is valid") } else { (Reason::Unreadable, &*invalid) };
    set_condition(&mut status.conditions, "Valid", invalid.is_empty(), reason.as_str(), message, generation, Time(now));
    if !is_resting(cluster) && (needs_full || starts_new_history(observed)) {
        plan.create.get_or_insert_with(|| new_backup(schedule, now, backups));
    }
    let newest = newest_successful(backups);
    if let Some((newest, result)) = newest.zip(newest.and_then(|newest| newest.status.clone())) {
        (status.last_success, status.last_success_at, status.windows) =
            (Some(newest.name_any()), result.finished_at, result.windows);
    }
    extend_last_window(status);
    let has_no_base = status.conditions.iter().any(|condition| condition.reason == Reason::NoFullBackup.as_str());
    if has_no_base || newest.is_none_or(|newest| newest.spec.store_ref != spec.store_ref) {
        status.windows.clear();
    }
    report_last_backup(observed, status);
    tell_proofs(schedule, backups, status, now);
    let foreign =
        backups.iter().filter(|backup| succeeded(backup) && cluster.is_none_or(|cluster| !is_of(backup, cluster))).count();
    plan.warnings.extend(tell_pruned(schedule, newest, foreign, status, now).map(|why| (Reason::DeletionRefused.as_str(), why)));
    let missing = match cluster {
        None => Some(format!("QuorateCluster {} does not exist", spec.cluster_ref.name)),
        Some(_) => (!has_store).then(|| format!("QuorateBackupStore {} does not exist", spec.store_ref.name)),
    };
    summarize(status, missing.as_deref(), generation, now);
    plan_final_backup(observed, status, &mut plan);
    plan.backup_due = wanting(schedule, newest, offset).filter(|_| !is_resting(cluster));
    if let Some((keep, cluster)) = keep_of(spec, now).zip(cluster) {
        // A backup whose object could not be deleted is still usable.
        let gone: BTreeSet<&String> =
            backups.iter().filter_map(|backup| backup.status.as_ref()).flat_map(|status| &status.deleted).collect();
        plan.delete = superseded(backups, &keep, &spec.store_ref.name, cluster);
        plan.delete.retain(|backup| {
            backup.status.as_ref().and_then(|status| status.location.as_ref()).is_some_and(|name| gone.contains(name))
        });
    }
    plan.delete.extend(failures(backups));
    let next = status.next_at.as_ref().and_then(|next| u64::try_from(next.0.as_second() - now.as_second()).ok());
    let is_awaited = cluster.and_then(coverage::waiting_since).is_some();
    let pace = if spec.incremental().is_some() || missing.is_some() || is_awaited { FLOW_PACE } else { PACE };
    Plan { requeue: next.map_or(pace, |seconds| Duration::from_secs(seconds + 1).min(pace)), ..plan }
}

/// Returns true if the cluster stops or has stopped.
fn is_resting(cluster: Option<&QuorateCluster>) -> bool {
    cluster.is_some_and(|cluster| {
        let operation = cluster.status.as_ref().and_then(|status| status.operation.as_ref());
        cluster.metadata.deletion_timestamp.is_some()
            || operation.is_some_and(|operation| operation.kind == Kind::Hibernate.as_str())
            || replicas_in_effect(cluster.spec.desired_replicas(), cluster) == 0
    })
}

/// Gives a waiting cluster the backup that it lacks: a new one, or a verification if its members have stopped.
fn plan_final_backup<'a>(
    &Observed { schedule, backups, cluster, now, .. }: &Observed<'a>,
    status: &ScheduleStatus,
    plan: &mut Plan<'a>,
) {
    let Some((since, stopping)) = cluster.and_then(|cluster| coverage::waiting_since(cluster).zip(cluster.status.as_ref())) else {
        return;
    };
    let deleted_at = cluster.and_then(|cluster| cluster.metadata.deletion_timestamp.as_ref());
    let counted = coverage::Since::new(stopping, deleted_at, since.0.as_second());
    let reached = stopping.cluster_id.as_ref().and_then(|id| coverage::revision(schedule, status, backups, id, counted));
    if schedule.spec.suspend || reached >= stopping.final_revision || backups.iter().any(coverage::is_running) {
        return;
    }
    let taken = backups.iter().filter(|backup| backup.metadata.creation_timestamp.as_ref() >= Some(since)).count();
    if stopping.replicas == 0 {
        plan.verify = newest_successful(backups).map(|backup| (backup, since.0));
    } else if taken < MAX_FINAL_BACKUPS && !backups.iter().any(|backup| postpones_next(backup, now)) {
        plan.create = Some(new_backup(schedule, now, backups));
    }
}

/// Returns true if a restore or recovery has changed the cluster's ID since the last backup. Until the
/// next one, the newest backup holds discarded data. With incremental backups, the agent's report shows this.
fn starts_new_history(&Observed { schedule, backups, cluster, now, .. }: &Observed<'_>) -> bool {
    if backups.iter().any(|backup| postpones_next(backup, now)) {
        return false;
    }
    let last = newest_successful(backups).filter(|last| cluster.is_some_and(|cluster| is_of(last, cluster)));
    let ids = last.and_then(|last| last.status.as_ref()?.cluster_id.as_ref().zip(cluster?.status.as_ref()?.cluster_id.as_ref()));
    !schedule.spec.suspend && schedule.spec.incremental().is_none() && ids.is_some_and(|(backed_up, live)| backed_up != live)
}

fn newest_successful(backups: &[QuorateBackup]) -> Option<&QuorateBackup> {
    backups.iter().filter(|backup| succeeded(backup)).max_by_key(|backup| age(backup))
}

/// Orders backups from old to new. A recreated object has a new creation time.
fn age(backup: &QuorateBackup) -> Option<Time> {
    if is_copy(backup) { backup.status.as_ref()?.started_at.clone() } else { backup.creation_timestamp() }
}

fn plan_backup(
    &Observed { schedule, backups, cluster, offset, now, .. }: &Observed<'_>,
    status: &mut ScheduleStatus,
    plan: &mut Plan<'_>,
) -> Result<(), String> {
    status.next_at = None;
    let cron = Cron::parse(&schedule.spec.schedule, schedule.spec.time_zone.as_deref())?.delayed(offset);
    if schedule.spec.suspend || is_resting(cluster) {
        return Ok(());
    }
    let from = status.last_scheduled_at.clone().or(schedule.creation_timestamp()).map_or(now, |from| from.0);
    status.next_at = cron.upcoming(from, now).map(Time);
    let Some(due) = last_due(&cron, from, now) else { return Ok(()) };
    status.last_scheduled_at = Some(Time(due));
    match under_way(backups) {
        Some(other) => {
            let message = format!("skipped the backup due at {due}: QuorateBackup {} is still running", other.name_any());
            plan.warnings.push((EventReason::BackupSkipped.as_str(), message));
        }
        None => plan.create = Some(new_backup(schedule, due, backups)),
    }
    Ok(())
}

/// A verification stays due until there is a backup, and no other verification is running. It also waits
/// for a running backup, which may be about to delete the newest one.
fn plan_verification<'a>(
    &Observed { schedule, backups, cluster, offset, now, .. }: &Observed<'a>,
    status: &mut ScheduleStatus,
    plan: &mut Plan<'a>,
) -> Result<(), String> {
    let Some(text) = schedule.spec.verify.as_ref().and_then(|verify| verify.schedule.as_ref()) else { return Ok(()) };
    let cron = Cron::parse(text, schedule.spec.time_zone.as_deref()).map_err(|why| format!("verify.schedule: {why}"))?;
    plan.verify = proof_due(schedule, &cron.delayed(offset), backups, status, now)
        .filter(|_| plan.create.is_none() && !is_resting(cluster) && !backups.iter().any(coverage::is_running));
    if let Some((_, due)) = plan.verify {
        status.last_verification_due_at = Some(Time(due));
    }
    Ok(())
}

fn new_backup(schedule: &QuorateBackupSchedule, due: Timestamp, backups: &[QuorateBackup]) -> QuorateBackup {
    let spec = QuorateBackupSpec {
        cluster_ref: schedule.spec.cluster_ref.clone(),
        store_ref: schedule.spec.store_ref.clone(),
        verify: schedule.spec.verify.as_ref().and_then(Verify::every).is_some_and(|every| proves_next(backups, every)),
    };
    let mut backup = QuorateBackup::new(&format!("{}-{}", schedule.name_any(), due.as_second() / 60), spec);
    backup.labels_mut().insert(SCHEDULE_LABEL.into(), schedule.name_any());
    backup
}

/// Extends the last window by the incremental files that were written since the catalog was read.
fn extend_last_window(status: &mut ScheduleStatus) {
    let Some(chain) = status.incremental.clone() else { return };
    let Some((until, revision)) = chain.covered_until.as_ref().zip(chain.revision) else { return };
    let continues = |window: &RestoreWindow| {
        chain.cluster_id.as_ref() == Some(&window.cluster_id)
            && (chain.since_revision..=chain.revision).contains(&Some(window.last_revision))
    };
    let Some(last) = status.windows.pop_if(|last| continues(last)) else { return };
    // The files may not have reached the last backup when it finished. The files of a single revision may be pruned.
    let earlier = status.windows.pop_if(|earlier| continues(earlier) && earlier.last_revision > earlier.first_revision);
    let until = format_time(until.0.as_millisecond()).max(last.until.clone());
    status.windows.push(RestoreWindow { until, last_revision: revision, ..earlier.unwrap_or(last) });
}

fn report_last_backup(&Observed { schedule, backups, now, .. }: &Observed<'_>, status: &mut ScheduleStatus) {
    let results = backups.iter().filter(|backup| !is_copy(*backup)).filter_map(|backup| Some((backup, backup.status.as_ref()?)));
    let finished = results.filter(|(_, result)| Phase::of(&result.phase).is_some_and(Phase::is_final));
    let Some((last, result)) = finished.max_by_key(|(backup, _)| age(backup)) else { return };
    let outcome =
        result.conditions.iter().find(|condition| condition.type_ == "Complete").map_or("", |condition| &condition.message);
    let reason = if succeeded(last) { Reason::BackupSucceeded } else { Reason::BackupFailed };
    let (message, generation) = (format!("QuorateBackup {}: {outcome}", last.name_any()), schedule.metadata.generation);
    set_condition(&mut status.conditions, "LastBackupSucceeded", succeeded(last), reason.as_str(), &message, generation, Time(now));
}

/// Sets Ready and Stalled, which kstatus reads. `missing` names a referenced object that does not exist.
fn summarize(status: &mut ScheduleStatus, missing: Option<&str>, generation: Option<i64>, now: Timestamp) {
    status.observed_generation = generation;
    let invalid = status.conditions.iter().find(|condition| condition.type_ == "Valid" && condition.status == "False").cloned();
    let (reason, message) = match (&invalid, missing) {
        (Some(invalid), _) => (invalid.reason.as_str(), invalid.message.as_str()),
        (None, Some(missing)) => (Reason::ReferenceMissing.as_str(), missing),
        (None, None) => (Reason::ReferencesResolved.as_str(), "the schedule is valid, and its cluster and store exist"),
    };
    set_condition(&mut status.conditions, "Ready", invalid.is_none() && missing.is_none(), reason, message, generation, Time(now));
    set_condition(&mut status.conditions, "Stalled", invalid.is_some(), reason, message, generation, Time(now));
}

/// When the first full backup after the newest one that is in the store was due, or is, seconds since 1970: in the past while one is
/// missing, however often later ones are skipped or fail. None while nothing is to be made.
fn wanting(schedule: &QuorateBackupSchedule, newest: Option<&QuorateBackup>, offset: i64) -> Option<f64> {
    let since = newest.and_then(age).or_else(|| schedule.creation_timestamp())?.0;
    // By a schedule that cannot be read none is ever made.
    let due = Cron::parse(&schedule.spec.schedule, schedule.spec.time_zone.as_deref())
        .map_or(Some(since), |cron| cron.delayed(offset).next(since))?;
    (!schedule.spec.suspend).then(|| due.as_second() as f64)
}

/// The backup that is to be proved now, and since when that is due.
fn proof_due<'a>(
    schedule: &QuorateBackupSchedule,
    cron: &Cron,
    all: &'a [QuorateBackup],
    status: &ScheduleStatus,
    now: Timestamp,
) -> Option<(&'a QuorateBackup, Timestamp)> {
    let made = schedule.metadata.creation_timestamp.as_ref().map_or(now, |made| made.0);
    let from = status.last_verification_due_at.as_ref().map_or(made, |last| last.0);
    let due = (!schedule.spec.suspend).then(|| last_due(cron, from, now)).flatten()?;
    Some((newest_successful(all)?, due))
}

/// What came of the newest backup that was to be proved.
fn tell_proofs(schedule: &QuorateBackupSchedule, all: &[QuorateBackup], status: &mut ScheduleStatus, now: Timestamp) {
    status.last_verified_at = all.iter().filter_map(|backup| backup.status.as_ref()?.verified_at.clone()).max_by_key(|time| time.0);
    let said = |backup: &QuorateBackup| {
        let conditions = &backup.status.as_ref()?.conditions;
        conditions.iter().find(|condition| condition.type_ == "Verified").map(|condition| condition.status.clone())
    };
    let newest = all.iter().filter(|backup| said(backup).is_some()).max_by_key(|backup| age(backup));
    match newest {
        Some(newest) if schedule.spec.verify.is_some() => {
            let value = said(newest).unwrap_or_default();
            let reason = match value.as_str() {
                "True" => Reason::Verified.as_str(),
                "False" => Reason::VerificationFailed.as_str(),
                _ => Reason::NotProved.as_str(),
            };
            let (message, generation) =
                (format!("verification result of QuorateBackup {}", newest.name_any()), schedule.metadata.generation);
            set_condition_to(&mut status.conditions, "Verified", &value, reason, &message, generation, Time(now));
        }
        _ => status.conditions.retain(|condition| condition.type_ != "Verified"),
    }
}

/// Sets the condition `Pruned`. `foreign` counts the schedule's backups of other clusters. Returns why
/// the newest backup could not delete the superseded ones, if that is new.
fn tell_pruned(
    schedule: &QuorateBackupSchedule,
    newest: Option<&QuorateBackup>,
    foreign: usize,
    status: &mut ScheduleStatus,
    now: Timestamp,
) -> Option<String> {
    let Some(newest) = newest.filter(|_| keep_of(&schedule.spec, now).is_some() || schedule.spec.incremental().is_some()) else {
        status.conditions.retain(|condition| condition.type_ != "Pruned");
        return None;
    };
    let left = newest.status.as_ref().and_then(|status| status.not_deleted.clone());
    let (reason, message) = match &left {
        Some(why) => {
            (Reason::DeletionRefused.as_str(), format!("old backups cannot be deleted, so the store keeps growing: {why}"))
        }
        None if foreign > 0 => (
            Reason::Deleted.as_str(),
            format!("old backups are deleted as configured; backups of earlier clusters are kept ({foreign})"),
        ),
        None => (Reason::Deleted.as_str(), "old backups are deleted as configured".to_string()),
    };
    let generation = schedule.metadata.generation;
    let news = set_condition(&mut status.conditions, "Pruned", left.is_none(), reason, &message, generation, Time(now));
    left.filter(|_| news).map(|_| message)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    /// A proof is due by its own schedule, of the newest backup that is in the store, once a time, and not while all rests.
    #[test]
    fn due_proofs() {
        let second = |second: i64| Timestamp::from_second(second).unwrap();
        let spec = json!({"clusterRef": {"name": "kv"}, "storeRef": {"name": "s"}, "schedule": "0 3 * * *", "verify": {"schedule": "*/10 * * * *"}});
        let mut schedule = QuorateBackupSchedule::new("nightly", serde_json::from_value(spec).unwrap());
        schedule.metadata.creation_timestamp = Some(Time(second(0)));
        let backup = |name: &str, made: i64, phase: &str| {
            let mut backup = QuorateBackup::new(name, QuorateBackupSpec::default());
            backup.metadata.creation_timestamp = Some(Time(second(made)));
            backup.status = Some(crate::crd::backup::BackupStatus { phase: Some(phase.into()), ..Default::default() });
            backup
        };
        let all = [backup("a", 10, "Succeeded"), backup("b", 20, "Succeeded"), backup("c", 30, "Failed")];
        let cron = Cron::parse("*/10 * * * *", None).unwrap();
        let mut status = ScheduleStatus::default();
        let due = |schedule: &QuorateBackupSchedule, all: &[QuorateBackup], status: &ScheduleStatus, now: i64| {
            proof_due(schedule, &cron, all, status, second(now)).map(|(backup, due)| (backup.name_any(), due.as_second()))
        };
        assert_eq!(due(&schedule, &all, &status, 599), None);
        assert_eq!(due(&schedule, &all, &status, 1300), Some(("b".into(), 1200)));
        assert_eq!(due(&schedule, &all[2..], &status, 1300), None);
        status.last_verification_due_at = Some(Time(second(1200)));
        assert_eq!((due(&schedule, &all, &status, 1300), due(&schedule, &all, &status, 1800)), (None, Some(("b".into(), 1800))));
        schedule.spec.suspend = true;
        assert_eq!(due(&schedule, &all, &status, 1800), None);
        let verify = |spec: serde_json::Value| serde_json::from_value::<Verify>(spec).unwrap().every();
        assert_eq!((verify(json!({})), verify(json!({"every": 7}))), (Some(1), Some(7)));
        assert_eq!(
            (verify(json!({"schedule": "0 3 * * *"})), verify(json!({"every": 2, "schedule": "0 3 * * *"}))),
            (None, Some(2))
        );
    }

    /// The schedule tells what became of the newest proof, also that it could not be made.
    #[test]
    fn told_proofs() {
        let spec = json!({"clusterRef": {"name": "kv"}, "storeRef": {"name": "s"}, "schedule": "0 3 * * *", "verify": {}});
        let schedule = QuorateBackupSchedule::new("nightly", serde_json::from_value(spec).unwrap());
        let backup = |made: i64, value: &str| {
            let mut backup = QuorateBackup::new("b", QuorateBackupSpec::default());
            backup.metadata.creation_timestamp = Some(Time(Timestamp::from_second(made).unwrap()));
            let status = backup.status.get_or_insert_default();
            set_condition_to(&mut status.conditions, "Verified", value, "x", "", None, crate::now());
            backup
        };
        let told = |all: &[QuorateBackup]| {
            let mut status = ScheduleStatus::default();
            tell_proofs(&schedule, all, &mut status, Timestamp::UNIX_EPOCH);
            status.conditions.first().map(|condition| (condition.status.clone(), condition.reason.clone()))
        };
        let words = |status: &str, reason: &str| Some((status.to_string(), reason.to_string()));
        assert_eq!(told(&[backup(1, "True"), backup(2, "Unknown")]), words("Unknown", "NotProved"));
        assert_eq!(told(&[backup(3, "False"), backup(2, "Unknown")]), words("False", "VerificationFailed"));
        assert_eq!(told(&[]), None);
    }

    /// A backup wants from the first time on at which one was due that is not in the store.
    #[test]
    fn wanting_backups() {
        let at = |second: i64| Some(Time(Timestamp::from_second(second).unwrap()));
        let spec = json!({"clusterRef": {"name": "kv"}, "storeRef": {"name": "s"}, "schedule": "0 * * * *"});
        let mut schedule = QuorateBackupSchedule::new("hourly", serde_json::from_value(spec).unwrap());
        schedule.metadata.creation_timestamp = at(60);
        assert_eq!(wanting(&schedule, None, 0), Some(3600.0));
        let mut backup = QuorateBackup::new("b", QuorateBackupSpec::default());
        backup.metadata.creation_timestamp = at(7200);
        assert_eq!(wanting(&schedule, Some(&backup), 0), Some(10800.0));
        schedule.spec.suspend = true;
        assert_eq!(wanting(&schedule, Some(&backup), 0), None);
        schedule.spec.suspend = false;
        schedule.spec.schedule = "never".into();
        assert_eq!(wanting(&schedule, None, 0), Some(60.0));
    }

    /// Of many missed times only the last counts, and none comes twice.
    #[test]
    fn due_times() {
        let cron = Cron::parse("0 * * * *", None).unwrap();
        let at = |text: &str| text.parse::<Timestamp>().unwrap();
        assert_eq!(last_due(&cron, at("2026-11-21T10:00:00Z"), at("2026-11-21T10:59:00Z")), None);
        assert_eq!(last_due(&cron, at("2026-11-21T10:00:00Z"), at("2026-11-21T15:01:00Z")), Some(at("2026-11-21T15:00:00Z")));
        let often = Cron::parse("* * * * *", None).unwrap();
        assert_eq!(last_due(&often, at("2020-01-01T00:00:00Z"), at("2026-11-21T15:01:30Z")), Some(at("2026-11-21T15:01:00Z")));
    }

    #[test]
    fn plan_creates_the_due_backup_and_reports_the_last_failure() {
        let at = |second: i64| Timestamp::from_second(second).unwrap();
        let spec = json!({"clusterRef": {"name": "kv"}, "storeRef": {"name": "s"}, "schedule": "0 * * * *"});
        let mut schedule = QuorateBackupSchedule::new("hourly", serde_json::from_value(spec).unwrap());
        schedule.metadata.creation_timestamp = Some(Time(at(0)));
        for (phase, created, succeeded) in
            [("Failed", Some("hourly-60"), Some("False")), ("Succeeded", Some("hourly-60"), Some("True")), ("Running", None, None)]
        {
            let status = serde_json::from_value(json!({"phase": phase})).ok();
            let backups = [QuorateBackup { status, ..QuorateBackup::new("a", QuorateBackupSpec::default()) }];
            let observed = Observed {
                schedule: &schedule,
                backups: &backups,
                cluster: None,
                has_store: true,
                needs_full: false,
                offset: 0,
                now: at(3700),
            };
            let mut status = ScheduleStatus::default();
            assert_eq!(plan(&observed, &mut status).create.map(|backup| backup.name_any()).as_deref(), created);
            let condition = status.conditions.iter().find(|condition| condition.type_ == "LastBackupSucceeded");
            assert_eq!(condition.map(|condition| condition.status.as_str()), succeeded);
        }
    }

    #[test]
    fn last_window_grows_only_with_incremental_files_that_continue_it() {
        let until = |id: &str, since: i64| {
            let window = json!({"clusterID": "c", "from": format_time(0), "until": format_time(1000), "firstRevision": 1, "lastRevision": 5});
            let incremental = json!({"clusterID": id, "sinceRevision": since, "revision": 9, "coveredUntil": format_time(8000)});
            let mut status: ScheduleStatus =
                serde_json::from_value(json!({"windows": [window], "incremental": incremental})).unwrap();
            extend_last_window(&mut status);
            status.windows.remove(0).until
        };
        let window = |first: i64, last: i64| json!({"clusterID": "c", "from": "", "until": "", "firstRevision": first, "lastRevision": last});
        let incremental = json!({"clusterID": "c", "sinceRevision": 1, "revision": 9, "coveredUntil": format_time(8000)});
        for (earlier, count) in [(window(1, 4), 1), (window(4, 4), 2)] {
            let mut status =
                serde_json::from_value(json!({"windows": [earlier, window(5, 5)], "incremental": incremental})).unwrap();
            extend_last_window(&mut status);
            assert_eq!(status.windows.len(), count);
        }
        assert_eq!([until("c", 5), until("c", 6), until("other", 5)], [8000, 1000, 1000].map(format_time));
    }

    /// Plans a schedule that is due, for a cluster that should hibernate. Returns the name of the new backup.
    fn created_for(cluster_status: &Value, backups: &[Value], status: Value) -> Option<String> {
        let spec = json!({"clusterRef": {"name": "kv"}, "storeRef": {"name": "s"}, "schedule": "0 * * * *"});
        let object = |second: i64, status: &Value| json!({"metadata": {"name": "n", "creationTimestamp": format_time(second * 1000)}, "spec": spec, "status": status});
        let backups: Vec<_> = backups.iter().map(|status| serde_json::from_value(object(3650, status)).unwrap()).collect();
        let cluster =
            serde_json::from_value(json!({"metadata": {}, "spec": {"hibernated": true}, "status": cluster_status})).unwrap();
        let (schedule, now) = (serde_json::from_value(object(0, &json!({}))).unwrap(), Timestamp::from_second(3700).unwrap());
        let observed = Observed {
            schedule: &schedule,
            backups: &backups,
            cluster: Some(&cluster),
            has_store: true,
            needs_full: false,
            offset: 0,
            now,
        };
        let plan = plan(&observed, &mut serde_json::from_value(status).unwrap());
        assert!(plan.warnings.is_empty() && plan.backup_due.is_none(), "{:?}", plan.warnings);
        plan.create.map(|backup| backup.name_any())
    }

    #[test]
    fn schedule_of_a_hibernated_cluster_rests() {
        let hibernated = json!({"clusterID": "c", "finalRevision": 9});
        assert_eq!(created_for(&hibernated, &[], json!({})), None);
        assert_eq!(created_for(&hibernated, &[json!({"phase": "Pending"})], json!({})), None);
    }

    #[test]
    fn waiting_cluster_gets_a_new_backup_and_two_at_most() {
        let at = format_time(3_640_000);
        let operation =
            json!({"type": "Hibernate", "step": "", "stepID": "WaitForBackups", "startedAt": at, "stepAt": at, "attempt": 0});
        let waiting = json!({"replicas": 1, "clusterID": "c", "finalRevision": 9, "operation": operation});
        let done = |revision: i64| json!({"phase": "Succeeded", "clusterID": "c", "revision": revision, "startedAt": at});
        let created = |backups: &[Value]| created_for(&waiting, backups, json!({}));
        assert_eq!([created(&[]), created(&[done(8)])], [Some("n-61".to_string()), Some("n-61".to_string())]);
        assert_eq!(
            [created(&[done(9)]), created(&[done(7), done(8)]), created(&[json!({"phase": "Running"})])],
            [None, None, None]
        );
        let earlier = json!({"phase": "Succeeded", "clusterID": "c", "revision": 9, "startedAt": format_time(1000)});
        assert!(created(&[earlier]).is_some(), "its files may be gone");
    }

    #[test]
    fn deletion_of_a_hibernated_cluster_verifies_its_newest_backup() {
        let spec = json!({"clusterRef": {"name": "kv"}, "storeRef": {"name": "s"}, "schedule": "@yearly"});
        let status = json!({"phase": "Succeeded", "clusterID": "c", "revision": 9, "startedAt": format_time(1000)});
        let backups = [serde_json::from_value(json!({"metadata": {"name": "b"}, "spec": spec, "status": status})).unwrap()];
        let schedule = serde_json::from_value(json!({"metadata": {"name": "n"}, "spec": spec})).unwrap();
        let cluster = json!({
            "metadata": {"deletionTimestamp": format_time(5000)}, "spec": {"hibernated": true},
            "status": {"clusterID": "c", "finalRevision": 9},
        });
        let (cluster, now) = (serde_json::from_value(cluster).unwrap(), Timestamp::from_second(6).unwrap());
        let observed = Observed {
            schedule: &schedule,
            backups: &backups,
            cluster: Some(&cluster),
            has_store: true,
            needs_full: false,
            offset: 0,
            now,
        };
        let plan = plan(&observed, &mut ScheduleStatus::default());
        assert!(plan.create.is_none());
        assert_eq!(plan.verify.map(|(backup, due)| (backup.name_any(), due.as_second())), Some(("b".into(), 5)));
    }
}
