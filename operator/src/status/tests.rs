//! What users read, from looks at a cluster of three.

use super::*;
use crate::crd::status::LastTask;
use crate::pki::certificates::Rotation;
use crate::pki::secrets::Flaw;
use crate::plan::Step;
use crate::spec::tests::sample;
use crate::spec::validate;
use crate::view::{MemberResources, Pod, StatefulSetState};

fn observed() -> ClusterView {
    let member = |slot: u32| Member {
        id: u64::from(slot) + 1,
        slot: Some(slot),
        started: true,
        leader: slot == 0,
        healthy: true,
        ..Member::default()
    };
    let place = |_| MemberResources {
        pod: Some(Pod { ready: true, is_server_ready: true, running: true, current: true, ..Pod::default() }),
        volume: None,
    };
    ClusterView {
        now: 1_800_000_000,
        formed: true,
        founders: 3,
        set: Some(StatefulSetState { replicas: 3, observed: true }),
        slots: (0..3).map(|slot| (slot, place(slot))).collect(),
        members: Some((0..3).map(member).collect()),
        ..ClusterView::default()
    }
}

fn plan() -> Plan {
    Plan::default()
}

fn told(old: &ClusterStatus, observed: &ClusterView, survey: &ClusterProbe, standing: Option<&CertificateStatus>) -> ClusterStatus {
    let cluster = validate(&sample(), Some("q:1")).unwrap();
    let plan = plan();
    report(
        old,
        Some(1),
        &StatusInput { cluster: &cluster, observed, survey, plan: &plan, standing, trouble: Vec::new(), start_failure: None },
    )
}

fn condition(status: &ClusterStatus, kind: &str) -> (String, String) {
    let known = status.conditions.iter().find(|known| known.type_ == kind).unwrap();
    (known.status.clone(), known.reason.clone())
}

fn is(status: &str, reason: &str) -> (String, String) {
    (status.into(), reason.into())
}

/// A cluster is ready when all its members' pods are and it takes writes; a store that has stopped since members differ is not available.
#[test]
fn readiness_is_true() {
    let survey = ClusterProbe::default();
    let mut seen = observed();
    assert_eq!(condition(&told(&ClusterStatus::default(), &seen, &survey, None), "Ready"), is("True", "AsWished"));
    seen.slots.get_mut(&2).unwrap().pod.as_mut().unwrap().ready = false;
    let status = told(&ClusterStatus::default(), &seen, &survey, None);
    assert_eq!(condition(&status, "Ready"), is("False", "PodsNotReady"));
    let mut full = observed();
    full.upkeep.full = true;
    let status = told(&ClusterStatus::default(), &full, &survey, None);
    assert_eq!((condition(&status, "Ready"), condition(&status, "Available")), (is("False", "StoreFull"), is("True", "StoreFull")));
    (full.upkeep.full, full.upkeep.rejects_objects) = (false, true);
    let status = told(&ClusterStatus::default(), &full, &survey, None);
    assert_eq!(["Ready", "Maintained"].map(|kind| condition(&status, kind)), [is("False", "StoreFull"), is("False", "StoreFull")]);
    let stopped = ClusterProbe { stopped: true, ..ClusterProbe::default() };
    let status = told(&ClusterStatus::default(), &observed(), &stopped, None);
    assert_eq!((condition(&status, "Ready").0, condition(&status, "Available")), ("False".into(), is("False", "MembersDiffer")));
}

/// A cluster that is made without members waits for nothing.
#[test]
fn one_that_begins_asleep_is_at_rest() {
    let set = StatefulSetState { replicas: 0, observed: true };
    let mut seen = ClusterView { formed: false, founders: 0, set: Some(set), members: None, ..ClusterView::default() };
    seen.wish.replicas = 0;
    assert_eq!(crate::plan::plan(&seen), plan());
    let status = told(&ClusterStatus::default(), &seen, &ClusterProbe::default(), None);
    assert_eq!((condition(&status, "Ready"), status.phase.as_deref()), (is("True", "Hibernated"), Some("Hibernated")));
    assert!(is_settled(&status));
    seen.wish.replicas = 3;
    seen.founders = 3;
    assert_eq!(crate::plan::plan(&seen).step, Step::SetReplicas(3));
}

/// While another store is imported clients are not let in; afterwards the cluster is as any other.
#[test]
fn imports() {
    let mut seen = observed();
    let mut look = |done| {
        seen.import = Some(crate::view::ImportState { done, is_standby: false, text: "3 revisions behind".into() });
        told(&ClusterStatus::default(), &seen, &ClusterProbe::default(), None)
    };
    let status = look(false);
    for kind in ["Ready", "Available", "Imported"] {
        assert_eq!(condition(&status, kind), is("False", "Importing"), "{kind}");
    }
    assert_eq!(status.phase.as_deref(), Some("Importing"));
    let status = look(true);
    assert_eq!((condition(&status, "Ready"), condition(&status, "Imported")), (is("True", "AsWished"), is("True", "HandedOver")));
}

/// The version is that of the members' own images, the lowest while they differ, by its numbers; it is remembered while none runs.
#[test]
fn versions() {
    let mut seen = observed();
    for (slot, version) in [(0, "0.10.0"), (1, "0.9.1"), (2, "0.10.2")] {
        seen.slots.get_mut(&slot).unwrap().pod.as_mut().unwrap().version = version.into();
    }
    let status = told(&ClusterStatus::default(), &seen, &ClusterProbe::default(), None);
    assert_eq!((status.version.as_deref(), status.members[2].version.as_deref()), (Some("0.9.1"), Some("0.10.2")));
    seen.slots.clear();
    assert_eq!(told(&status, &seen, &ClusterProbe::default(), None).version.as_deref(), Some("0.9.1"));
}

/// Without a quorum the message names who is furthest by the logs of those that answer; what was seen of the others earlier is rough,
/// and said to be.
#[test]
fn the_furthest_is_named() {
    let member = |slot: i32, applied: i64| MemberStatus {
        name: format!("kv-{slot}"),
        slot: Some(slot),
        role: "Voter".into(),
        applied_index: Some(applied),
        ..MemberStatus::default()
    };
    let old = ClusterStatus { members: vec![member(0, 5001), member(1, 5000), member(2, 4000)], ..ClusterStatus::default() };
    let mut lost = ClusterView { members: None, leaderless: true, ..observed() };
    lost.positions = [(0, (7, 5500)), (1, (7, 5990))].into();
    let status = told(&old, &lost, &ClusterProbe::default(), None);
    let message = &status.conditions.iter().find(|known| known.type_ == "QuorumHealthy").unwrap().message;
    assert!(message.contains("of these, kv-1 has the longest log, up to entry 5990"), "{message}");
    assert!(message.contains("of the others, kv-2 was the furthest when last seen, at entry 4000 or later"), "{message}");
}

#[test]
fn empty_cluster_names_the_volumes_that_prevent_its_restore() {
    let mut empty = ClusterView { members: None, leaderless: true, remaining_volumes: Some(vec!["pv-1".into()]), ..observed() };
    empty.wish.automatic_restore = true;
    let status = told(&ClusterStatus::default(), &empty, &ClusterProbe::default(), None);
    let message = &status.conditions.iter().find(|known| known.type_ == "QuorumHealthy").unwrap().message;
    assert!(message.contains("PersistentVolumes may exist: pv-1."), "{message}");
}

/// Pods that are ready read through a quorum. Where none answers the operator, that is what is told, with the reason, and not a loss;
/// backups are taken meanwhile, and after a while people are called.
#[test]
fn silence_is_no_loss() {
    let member =
        |slot: i32| MemberStatus { name: format!("kv-{slot}"), slot: Some(slot), role: "Voter".into(), ..MemberStatus::default() };
    let old = ClusterStatus { members: (0..3).map(member).collect(), cluster_id: Some("1".into()), ..ClusterStatus::default() };
    let mut unheard = ClusterView { members: None, ..observed() };
    let survey = ClusterProbe { failures: [(1, "unknown authority".to_string())].into(), ..ClusterProbe::default() };
    let status = told(&old, &unheard, &survey, None);
    assert_eq!(condition(&status, "Available"), is("True", "OperatorLockedOut"));
    assert_eq!(condition(&status, "QuorumHealthy"), is("Unknown", "OperatorLockedOut"));
    assert_eq!(condition(&status, "Degraded"), is("Unknown", "OperatorLockedOut"));
    assert_eq!(condition(&status, "Ready"), is("False", "OperatorLockedOut"));
    assert_eq!(condition(&status, "Stalled").0, "False");
    assert_eq!(status.phase.as_deref(), Some("OperatorLockedOut"));
    let message = &status.conditions.iter().find(|known| known.type_ == "QuorumHealthy").unwrap().message;
    assert!(message.contains("kv-1: unknown authority") && !message.contains("RecoverQuorum"), "{message}");
    unheard.now += LOCKED_OUT_AFTER;
    assert_eq!(condition(&told(&status, &unheard, &survey, None), "Stalled"), is("True", "OperatorLockedOut"));
    // One of three that is ready may be about to find out that the others are gone; so may two that say that nobody leads.
    for slot in [0, 2] {
        unheard.slots.get_mut(&slot).unwrap().pod.as_mut().unwrap().is_server_ready = false;
    }
    let lost = told(&status, &unheard, &survey, None);
    assert_eq!((condition(&lost, "QuorumHealthy"), condition(&lost, "Stalled").0), (is("False", "QuorumLost"), "False".into()));
    let leaderless = ClusterView { members: None, leaderless: true, ..observed() };
    assert_eq!(condition(&told(&old, &leaderless, &survey, None), "QuorumHealthy"), is("False", "QuorumLost"));
}

/// Certificates that nobody renews, since the cluster is paused, are told of while there is time.
#[test]
fn a_pause_does_not_hide_the_end_of_certificates() {
    let mut paused = observed();
    paused.wish.paused = true;
    let standing = |overdue| CertificateStatus::Made {
        switch_at: None,
        not_after: paused.now + 86_400,
        authority_not_after: paused.now + 864_000,
        rotation: Rotation::Steady,
        since: 0,
        overdue,
        flaw: None,
    };
    let tell = |overdue| told(&ClusterStatus::default(), &paused, &ClusterProbe::default(), Some(&standing(overdue)));
    assert_eq!(condition(&tell(false), "CertificatesReady"), is("True", "Steady"));
    let status = tell(true);
    assert_eq!(condition(&status, "CertificatesReady"), is("False", "RenewalPaused"));
    assert!(status.tls.is_some());
    assert!(news(&ClusterStatus::default(), &status).iter().any(|(warning, reason, _)| *warning && reason == "RenewalPaused"));
}

/// Certificates that somebody else renews: which one ends, and when, is told while there is time, and after that.
#[test]
fn given_certificates_that_end_are_told() {
    let mut cluster = sample();
    cluster.spec.tls.mode = crate::crd::cluster::TlsMode::Secret;
    cluster.spec.tls.secret_refs =
        serde_json::from_value(serde_json::json!({"server": {"name": "s"}, "peer": {"name": "p"}, "client": {"name": "o"}}))
            .unwrap();
    let (cluster, observed, plan) = (validate(&cluster, Some("q:1")).unwrap(), observed(), plan());
    let tell = |not_after, flaw| {
        let standing = CertificateStatus::Given { flaw, not_after, authority_not_after: not_after, handed: None };
        let survey = ClusterProbe::default();
        let seen = StatusInput {
            start_failure: None,
            cluster: &cluster,
            observed: &observed,
            survey: &survey,
            plan: &plan,
            standing: Some(&standing),
            trouble: Vec::new(),
        };
        report(&ClusterStatus::default(), Some(1), &seen)
    };
    let ends = |at, by_authority| Some(Flaw::Ends { secret: "p".into(), at, by_authority });
    assert_eq!(condition(&tell(observed.now + 86_400_000, None), "CertificatesReady"), is("True", "Provided"));
    let soon = observed.now + 86_400;
    for (flaw, reason, text) in [
        (ends(soon, false), "Expiring", "the certificate in secret p expires at"),
        (ends(soon, true), "Expiring", "the CA of the certificate in secret p expires at"),
        (ends(observed.now - 1, false), "Expired", "secret p expired at"),
        (Some(Flaw::Unknown { secret: "p".into(), reader: "s".into() }), "AuthorityUnknown", "rejected by pods that use secret s"),
        (Some(Flaw::Outlives { secret: "p".into(), at: soon }), "AuthorityEndsFirst", "before the certificate is renewed"),
    ] {
        let status = tell(soon, flaw);
        assert_eq!(condition(&status, "CertificatesReady"), is("False", reason));
        assert!(status.conditions.iter().any(|known| known.message.contains(text)), "{text}");
    }
}

#[test]
fn degraded_condition_names_the_cause_of_an_outage() {
    let seen = observed();
    let errors = vec!["NotServing: its disk is full".into()];
    let answer = quorate_client::proto::etcdserverpb::StatusResponse { errors, ..Default::default() };
    let status =
        told(&ClusterStatus::default(), &seen, &ClusterProbe { answers: [(1, answer)].into(), ..Default::default() }, None);
    let degraded = status.conditions.iter().find(|condition| condition.type_ == "Degraded").unwrap();
    assert!(degraded.status == "True" && degraded.message.contains("-1 (its disk is full)"), "{degraded:?}");
}

/// What moves is looked at often; what has stood still for minutes is not, however bad it is.
#[test]
fn the_pace() {
    let mut bad = observed();
    bad.members.as_mut().unwrap()[1].healthy = false;
    let first = told(&ClusterStatus::default(), &bad, &ClusterProbe::default(), None);
    assert_eq!((pace(&first, bad.now), pace(&first, bad.now + STILL_AFTER)), (BUSY, QUIET));
    let well = told(&ClusterStatus::default(), &observed(), &ClusterProbe::default(), None);
    assert_eq!(pace(&well, bad.now), QUIET);
}

/// The end of a task is told once under its reason, and once under that of before.
#[test]
fn the_end_of_a_task_is_told() {
    for (done, reason) in [(true, "TaskSucceeded"), (false, "TaskFailed")] {
        let mut ended = ClusterStatus::default();
        ended.last_task = Some(LastTask { uid: "u".into(), done, message: "m".into(), kept: Vec::new() });
        let told: Vec<_> =
            news(&ClusterStatus::default(), &ended).into_iter().map(|(warning, reason, _)| (warning, reason)).collect();
        assert_eq!(told, [(!done, reason.to_string())]);
        assert!(news(&ended, &ended).is_empty());
    }
}

#[test]
fn full_disks_are_reported_together_with_other_problems() {
    let full = quorate_client::proto::etcdserverpb::StatusResponse {
        errors: vec![quorate_client::proto::DISK_FULL.into()],
        db_size_quota: 2 << 30,
        ..Default::default()
    };
    let (cluster, plan, mut observed) = (validate(&sample(), Some("q:1")).unwrap(), plan(), observed());
    observed.slots.get_mut(&0).unwrap().volume = Some(crate::view::Volume { size: "1Gi".into(), ..Default::default() });
    for (members, available) in [(1, "QuorumServes"), (2, "DiskFull")] {
        let survey = ClusterProbe { answers: (0..members).map(|slot| (slot, full.clone())).collect(), ..ClusterProbe::default() };
        let trouble = vec![(Reason::InvalidSpec, "first".into()), (Reason::VolumeRefused, "second".into())];
        let seen = StatusInput {
            cluster: &cluster,
            observed: &observed,
            survey: &survey,
            plan: &plan,
            standing: None,
            trouble,
            start_failure: None,
        };
        let status = report(&ClusterStatus::default(), None, &seen);
        assert_eq!(condition(&status, "Available"), is("True", available));
        assert_eq!(condition(&status, "QuotaFits"), is("False", "QuotaExceedsVolume"));
        let stalled = status.conditions.iter().find(|known| known.type_ == "Stalled").unwrap();
        assert!(stalled.message.starts_with("first. Also, second. Also, the disk of kv-0"), "{stalled:?}");
    }
}

#[test]
fn cluster_is_not_ready_until_authentication_is_known_to_be_enabled() {
    let mut object = sample();
    object.spec.auth = Some(serde_json::from_value(serde_json::json!({"enabled": true})).unwrap());
    let (cluster, survey, plan) = (&validate(&object, Some("q:1")).unwrap(), &ClusterProbe::default(), &plan());
    let enabled = crate::view::AuthState { is_wanted: true, is_enabled: true, ..Default::default() };
    for (auth, ready) in [(None, is("False", "ApplyingAuth")), (Some(enabled), is("True", "AsWished"))] {
        let mut view = observed();
        view.data.auth = auth;
        let seen = StatusInput { cluster, observed: &view, survey, plan, standing: None, trouble: Vec::new(), start_failure: None };
        assert_eq!(condition(&report(&ClusterStatus::default(), Some(1), &seen), "Ready"), ready);
    }
}

#[test]
fn ca_rotation_gives_its_action_and_deadline_in_the_condition_an_event_and_a_metric() {
    let (now, survey) = (observed().now, ClusterProbe::default());
    let (not_after, authority_not_after, rotation, switch_at) = (now + 900, now + 900, Rotation::Announcing, Some(now + 600));
    let made =
        |flaw| CertificateStatus::Made { not_after, authority_not_after, rotation, since: now, switch_at, overdue: false, flaw };
    let issued = CertificateStatus::Given { not_after, authority_not_after, flaw: None, handed: Some((rotation, now, switch_at)) };
    let steady = told(&ClusterStatus::default(), &observed(), &survey, None);
    let lost = made(Some(Flaw::KeyLost { secret: "kv-ca".into() }));
    for (standing, expected) in
        [(made(None), is("True", "Announcing")), (issued, is("True", "Announcing")), (lost, is("False", "AuthorityLost"))]
    {
        let status = told(&steady, &observed(), &survey, Some(&standing));
        assert_eq!(condition(&status, "CertificatesReady"), expected);
        let (is_warning, _, note) = news(&steady, &status).into_iter().find(|(_, reason, _)| reason == "Announcing").unwrap();
        assert!(is_warning && note.contains("at 2027-01-15T08:10:00Z. Before then, restart the clients"), "{note}");
        assert!(news(&status, &told(&status, &observed(), &survey, Some(&standing))).is_empty());
        let metrics = crate::metrics::Metrics::default();
        metrics.cluster("ns", "kv", &status);
        assert!(metrics.text().contains(r#"ca_rotation_timestamp_seconds{namespace="ns",cluster="kv"} 1800000600"#));
        metrics.cluster("ns", "kv", &steady);
        assert!(!metrics.text().contains("ca_rotation_timestamp_seconds{"));
    }
}

#[test]
fn status_shows_the_quota_that_members_report_and_its_use() {
    let member = |db_size, db_size_quota| quorate_client::proto::etcdserverpb::StatusResponse {
        db_size,
        db_size_quota,
        ..Default::default()
    };
    let survey = ClusterProbe { answers: [(0, member(100, 1000)), (1, member(259, 4000))].into(), ..ClusterProbe::default() };
    let status = told(&ClusterStatus::default(), &observed(), &survey, None);
    assert_eq!((status.quota_bytes, status.quota_used_percent), (Some(1000), Some(25)));
    assert_eq!(told(&status, &observed(), &ClusterProbe::default(), None).quota_bytes, Some(1000));
}

#[test]
fn cluster_that_has_handed_over_is_not_pending() {
    let status = told(&ClusterStatus::default(), &observed(), &ClusterProbe { closed: true, ..ClusterProbe::default() }, None);
    assert_eq!(status.phase.as_deref(), Some("HandedOver"));
}
