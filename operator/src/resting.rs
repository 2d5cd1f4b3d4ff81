//! Clusters at rest: between two whole reconciles their members are asked how they are, and the API server is asked nothing, until something of
//! the cluster changes. With a thousand clusters that is what an operator costs.
//!
//! In: what a whole reconcile saw, and word of every change of the cluster and its objects. Out: whether the next reconcile may be spared.

use std::collections::HashMap;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use quorate_client::proto::etcdserverpb::Member;

use crate::member_client::{ClusterProbe, Identity, MemberAddress, Members};
use crate::observe::is_up_to_date;
use crate::status::lag;
use crate::types::Ordinal;

/// Until the members are asked again.
pub const PACE: Duration = Duration::from_secs(30);
/// The longest time without a whole reconcile: what nobody tells of, such as an edited budget, is put right within it.
const LONGEST: Duration = Duration::from_secs(300);
/// The same where something may be due by the clock, which knows minutes.
const BY_THE_CLOCK: Duration = Duration::from_secs(60);

/// Namespace and name.
type Key = (String, String);

/// A cluster that a whole reconcile found as wished.
pub struct RestingCluster {
    /// Where its members are asked.
    pub targets: Vec<MemberAddress>,
    /// What they are shown.
    pub identity: Option<Identity>,
    /// The store that is meant.
    pub store: Option<u64>,
    /// What they said.
    pub survey: ClusterProbe,
    /// Something may be due by the clock.
    pub by_the_clock: bool,
}

/// What members say that makes a difference.
#[derive(Clone, Debug, PartialEq)]
struct Glance {
    /// The number of errors in each status. A full disk changes nothing in Kubernetes.
    errors: Vec<usize>,
    /// The lag that the status shows for each member.
    lags: Vec<Option<i64>>,
    members: Option<Vec<Member>>,
    /// Slots that answer, each with the leader it knows and whether it is up to date.
    answers: Vec<(Ordinal, u64, bool)>,
    alarms: Vec<String>,
    is_full: bool,
}

impl Glance {
    fn of(survey: &ClusterProbe) -> Self {
        let answers = survey.answers.iter().map(|(slot, answer)| (*slot, answer.leader, is_up_to_date(answer, survey))).collect();
        let errors = survey.answers.values().map(|status| status.errors.len()).collect();
        let lags = survey.answers.values().map(|status| lag::of(status, survey)).collect();
        Self { errors, lags, members: survey.members.clone(), answers, alarms: survey.alarms.clone(), is_full: survey.is_full }
    }
}

#[derive(Default)]
struct Entry {
    /// How many changes there have been.
    changes: u64,
    rest: Option<(Instant, RestingCluster, Glance)>,
}

/// All of them.
#[derive(Default)]
pub struct RestingClusters(Mutex<HashMap<Key, Entry>>);

impl RestingClusters {
    fn with<T>(&self, namespace: &str, name: &str, change: impl FnOnce(&mut Entry) -> T) -> T {
        let mut clusters = self.0.lock().expect("no one panics in there");
        change(clusters.entry((namespace.to_string(), name.to_string())).or_default())
    }

    /// Changes an existing entry. Events for a cluster's pods and volumes also arrive after its deletion.
    fn update(&self, namespace: &str, name: &str, change: impl FnOnce(&mut Entry)) {
        let mut clusters = self.0.lock().expect("no one panics in there");
        clusters.entry((namespace.to_string(), name.to_string())).and_modify(change);
    }

    /// Something of the cluster changed: the next reconcile looks at everything.
    pub fn disturb(&self, namespace: &str, name: &str) {
        self.update(namespace, name, |entry| {
            entry.changes += 1;
            entry.rest = None;
        });
    }

    /// The cluster is gone.
    pub fn forget(&self, namespace: &str, name: &str) {
        self.0.lock().expect("no one panics in there").remove(&(namespace.to_string(), name.to_string()));
    }

    /// How many changes there were before a reconcile begins to look.
    pub fn changes(&self, namespace: &str, name: &str) -> u64 {
        self.with(namespace, name, |entry| entry.changes)
    }

    /// A whole reconcile, which began after so many changes, found the cluster as wished; `None`: it did not.
    pub fn found(&self, namespace: &str, name: &str, changes: u64, rest: Option<RestingCluster>) {
        self.update(namespace, name, |entry| {
            let rest = rest.filter(|_| entry.changes == changes);
            entry.rest = rest.map(|rest| {
                let seen = Glance::of(&rest.survey);
                (Instant::now() + if rest.by_the_clock { BY_THE_CLOCK } else { LONGEST }, rest, seen)
            });
        });
    }

    /// Nothing has changed since, and the members say what they said: this reconcile may be spared.
    pub async fn lasts(&self, namespace: &str, name: &str) -> bool {
        let asked = self.with(namespace, name, |entry| {
            let (until, rest, seen) = entry.rest.as_ref()?;
            // A timeout only causes a full reconcile, which waits longer.
            let members = Members::new(rest.targets.clone(), rest.identity.as_ref(), Duration::ZERO).ok()?;
            (Instant::now() < *until).then(|| (members, rest.store, seen.clone(), entry.changes))
        });
        let Some((members, store, seen, changes)) = asked else { return false };
        let same = members.is_empty() || Glance::of(&members.survey(store, false).await) == seen;
        same && self.changes(namespace, name) == changes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn asleep() -> RestingCluster {
        let (targets, survey) = (Vec::new(), ClusterProbe::default());
        RestingCluster { targets, identity: None, store: None, survey, by_the_clock: false }
    }

    /// A reconcile is spared only where a whole one found all well and nothing has changed since it began to look.
    #[tokio::test]
    async fn what_disturbs() {
        let all = RestingClusters::default();
        assert!(!all.lasts("ns", "kv").await, "nobody has looked yet");
        let before = all.changes("ns", "kv");
        all.found("ns", "kv", before, Some(asleep()));
        assert!(all.lasts("ns", "kv").await && !all.lasts("other", "kv").await);
        all.disturb("ns", "kv");
        assert!(!all.lasts("ns", "kv").await);
        all.found("ns", "kv", before, Some(asleep()));
        assert!(!all.lasts("ns", "kv").await, "it changed while it was looked at");
        all.found("ns", "kv", all.changes("ns", "kv"), Some(asleep()));
        assert!(all.lasts("ns", "kv").await);
        all.found("ns", "kv", all.changes("ns", "kv"), None);
        assert!(!all.lasts("ns", "kv").await);
    }

    #[test]
    fn deleted_cluster_leaves_no_entry() {
        let all = RestingClusters::default();
        let before = all.changes("ns", "kv");
        all.forget("ns", "kv");
        all.disturb("ns", "kv");
        all.found("ns", "kv", before, Some(asleep()));
        assert!(all.0.lock().unwrap().is_empty());
    }

    #[test]
    fn new_status_error_ends_the_rest() {
        let glance = |errors: Vec<String>| {
            let status = quorate_client::proto::etcdserverpb::StatusResponse { errors, ..Default::default() };
            Glance::of(&ClusterProbe { answers: [(0, status)].into(), ..ClusterProbe::default() })
        };
        assert!(glance(Vec::new()) != glance(vec![quorate_client::proto::DISK_FULL.into()]));
    }

    #[test]
    fn lag_ends_the_rest_and_writes_do_not() {
        let glance = |applied: [u64; 2]| {
            let status = |index| quorate_client::proto::etcdserverpb::StatusResponse {
                leader: 1,
                raft_index: index,
                raft_applied_index: index,
                ..Default::default()
            };
            Glance::of(&ClusterProbe {
                answers: (0..).zip(applied.map(status)).collect(),
                members: Some(Vec::new()),
                ..ClusterProbe::default()
            })
        };
        assert_eq!(glance([10, 10]), glance([9000, 8990]));
        assert_ne!(glance([10, 10]), glance([9000, 7000]));
    }

    /// A member that does not answer any more, or another leader, is a difference; another size is none.
    #[test]
    fn what_members_say() {
        use quorate_client::proto::etcdserverpb::StatusResponse;
        let survey = |leader: u64, size: i64, slots: u32| {
            let answer = StatusResponse { leader, db_size: size, ..StatusResponse::default() };
            Glance::of(&ClusterProbe {
                answers: (0..slots).map(|slot| (slot, answer.clone())).collect(),
                ..ClusterProbe::default()
            })
        };
        assert_eq!(survey(1, 5, 3), survey(1, 9, 3));
        assert!(survey(1, 5, 3) != survey(2, 5, 3) && survey(1, 5, 3) != survey(1, 5, 2));
    }
}
