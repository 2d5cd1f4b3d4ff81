use super::finding::{Finding, Severity};
use super::findings::findings;
use super::page::page;
use super::*;
use crate::backups::ActiveBackups;
use std::time::Duration;

fn at(text: &str) -> Timestamp {
    text.parse().expect("a time")
}

fn member(id: u64) -> MemberView {
    let usage = Usage { disk_free: 80 << 30, disk_size: 100 << 30, quota_usage: 1 << 20, ..Usage::default() };
    MemberView {
        id,
        name: format!("m{id}"),
        peer_urls: vec![format!("http://10.0.0.{id}:2380")],
        client_urls: vec![format!("http://10.0.0.{id}:2379")],
        is_learner: false,
        answer: Ok(MemberAnswer { applied: 100, build: "0.1.0".into(), usage: Some(usage) }),
    }
}

/// Three members that are well.
fn healthy() -> ClusterView {
    ClusterView {
        at: at("2026-12-21T12:00:00Z"),
        cluster_id: 0xab,
        own: 1,
        leader: 1,
        members: vec![member(1), member(2), member(3)],
        quota: Some(8 << 30),
        committed: 100,
        revision: 50,
        compacted: 20,
        ..Default::default()
    }
}

fn usage(member: &mut MemberView) -> &mut Usage {
    member.answer.as_mut().expect("it answers").usage.as_mut().expect("it tells")
}

/// What is said of a view that `change` made ill, each with its severity.
fn after(change: impl FnOnce(&mut ClusterView)) -> Vec<Finding> {
    let mut view = healthy();
    change(&mut view);
    findings(&view)
}

fn silent(view: &mut ClusterView, ids: &[u64]) {
    for member in view.members.iter_mut().filter(|member| ids.contains(&member.id)) {
        member.answer = Err("connection refused".into());
    }
}

/// Each state has its word, and its severity: clients are refused, will be, or something is unfinished.
#[test]
fn what_is_found() {
    use Severity::{Critical, Notice, Warning};
    assert_eq!(after(|_| {}), []);
    let cases: [(&str, Severity, &str, Vec<Finding>); 21] = [
        (
            "a lost quorum",
            Critical,
            "only 1 of 3 voting members are reachable",
            after(|v| {
                silent(v, &[2, 3]);
                v.leader = 0;
            }),
        ),
        ("an election", Critical, "although 3 of 3 voting members are reachable", after(|v| v.leader = 0)),
        ("one is away", Warning, "If one more fails", after(|v| silent(v, &[3]))),
        ("one is away", Warning, "m3 is unreachable at http://10.0.0.3:2380: connection refused", after(|v| silent(v, &[3]))),
        (
            "never started",
            Notice,
            "at http://10.0.0.4:2380 was added",
            after(|v| {
                let answer = Err("connection refused".into());
                v.members.push(MemberView { name: String::new(), is_learner: true, answer, ..member(4) });
            }),
        ),
        ("no space", Critical, "rejects writes", after(|v| v.alarms = vec![(Alarm::NoSpace, 1)])),
        ("one differs", Warning, "The data of m2 differs", after(|v| v.alarms = vec![(Alarm::Corrupt, 2)])),
        ("nobody agrees", Critical, "rejects client requests", after(|v| v.alarms = vec![(Alarm::Corrupt, 0)])),
        ("another history", Critical, "m2 has a peer", after(|v| usage(&mut v.members[1]).history_conflicts = vec!["why".into()])),
        ("a kept database", Notice, "database in /kept", after(|v| usage(&mut v.members[1]).kept_databases = vec!["/kept".into()])),
        ("an outage", Warning, "m2 cannot serve clients: why", after(|v| usage(&mut v.members[1]).outage = "why".into())),
        ("a full disk", Critical, "The disk of m2 is full", after(|v| usage(&mut v.members[1]).disk_full = true)),
        ("a disk that fills", Warning, "has only 5.4 GB of 107 GB left", after(|v| usage(&mut v.members[1]).disk_free = 5 << 30)),
        ("a failed reclaim", Warning, "cannot free the disk space", after(|v| v.space.reclaim_error = Some("no room".into()))),
        ("a full store", Critical, "rejects new objects", after(|v| v.space.is_full = true)),
        ("the quota", Warning, "of the space quota of 8.6 GB are used", after(|v| usage(&mut v.members[0]).quota_usage = 7 << 30)),
        (
            "it lags",
            Warning,
            "m3 is 20000 entries behind",
            after(|v| {
                v.committed = 20_100;
                for member in &mut v.members[..2] {
                    member.answer.as_mut().expect("it answers").applied = 20_100;
                }
            }),
        ),
        ("a learner", Notice, "m3 is a learner", after(|v| v.members[2].is_learner = true)),
        ("no compaction", Warning, "20000000 old revisions", after(|v| v.revision = 20_000_020)),
        (
            "an upgrade",
            Notice,
            "different versions: 0.1.0, 0.2.0",
            after(|v| {
                v.members[1].answer.as_mut().expect("it answers").build = "0.2.0".into();
            }),
        ),
        (
            "a certificate",
            Critical,
            "expired at 2026-12-21T11:00:00Z",
            after(|v| {
                v.certificates = vec![("client", Validity { from: at("2026-01-01T00:00:00Z"), until: at("2026-12-21T11:00:00Z") })];
            }),
        ),
    ];
    for (about, severity, text, found) in cases {
        assert!(found.iter().any(|finding| finding.severity == severity && finding.what.contains(text)), "{about}: {found:?}");
        assert!(found.is_sorted_by_key(|finding| finding.severity), "{about}: the worst comes first");
        assert!(found.iter().all(|finding| !finding.to_do.is_empty()), "{about}");
    }
}

/// A certificate is told of by the part of its time that is left: one made for a day is renewed within hours.
#[test]
fn certificates_by_their_own_measure() {
    let ends = |from: &str, until: &str| {
        let time = Validity { from: at(from), until: at(until) };
        after(|view| view.certificates = vec![("peer", time)]).len()
    };
    assert_eq!(ends("2026-12-21T00:00:00Z", "2026-12-22T00:00:00Z"), 0);
    assert_eq!(ends("2026-12-20T13:00:00Z", "2026-12-21T13:00:00Z"), 1);
    assert_eq!(ends("2025-12-25T00:00:00Z", "2026-12-25T00:00:00Z"), 1);
}

/// Names and errors come from others. They stay text, on the page and in the title.
#[test]
fn text_stays_text() {
    let mut view = healthy();
    view.members[1].name = "<script>alert(1)</script>".into();
    view.members[1].client_urls = vec!["\"><img src=x>".into()];
    view.members[1].answer = Err("<b>no</b>".into());
    let call = SlowCall { ended: view.at, method: "/a&b<c>".into(), took: Duration::from_millis(1500), failed: true };
    view.slow_calls = vec![call];
    let page = page(&view, Some(0));
    for bad in ["<script", "<img", "<b>", "<c>", "a&b"] {
        assert!(!page.contains(bad), "{bad}");
    }
    for good in ["&lt;script&gt;", "1.50 s", "http-equiv=\"refresh\" content=\"1\"", "The cluster is available, with 2 warnings"] {
        assert!(page.contains(good), "{good}: {page}");
    }
}

#[test]
fn backups_show_their_age_and_their_errors_as_text() {
    let show = |backups| page(&ClusterView { backups, ..healthy() }, None);
    let current =
        ActiveBackups { covered: Some(at("2026-12-21T11:59:57Z")), age: Some(Duration::from_secs(3)), ..Default::default() };
    assert!(!show(None).contains("Backups"));
    let html = show(Some(BackupStatus::Active(current.clone())));
    assert!(html.contains("is healthy") && html.contains("until 2026-12-21T11:59:57Z (3s ago)"), "{html}");
    let (error, clock_error) = (Some("<b>denied".into()), Some("<b>ahead".into()));
    let html =
        show(Some(BackupStatus::Active(ActiveBackups { age: Some(Duration::from_secs(301)), error, clock_error, ..current })));
    assert!(html.contains("with 3 warnings") && html.contains("&lt;b&gt;denied") && !html.contains("<b>"), "{html}");
}
