//! The state with which an idle cluster is compared: its members' responses, its place in the fleet, and the nodes.

use std::time::Duration;

use quorate_client::proto::etcdserverpb::Member;

use crate::member_client::{ClusterProbe, Identity, MemberAddress, Members};
use crate::observe::is_up_to_date;
use crate::status::lag;
use crate::types::Ordinal;

/// A cluster for which the last full reconcile found nothing to do.
pub struct IdleCluster {
    pub targets: Vec<MemberAddress>,
    pub identity: Option<Identity>,
    /// The cluster ID.
    pub store: Option<u64>,
    pub seen: MemberSummary,
    /// Why its rollout waits.
    pub waits_for_fleet: Option<String>,
    /// The hash of the schedulable nodes, if other nodes could let a voter move.
    pub nodes: Option<String>,
}

impl IdleCluster {
    /// Returns true if the members respond as before.
    pub async fn has_same_members(&self) -> bool {
        // A timeout only causes a full reconcile, which waits longer.
        let Ok(members) = Members::new(self.targets.clone(), self.identity.as_ref(), Duration::ZERO) else { return false };
        members.is_empty() || MemberSummary::of(&members.survey(self.store, false).await) == self.seen
    }

    /// Returns the time until the next comparison.
    pub fn pace(&self) -> Duration {
        Duration::from_secs(if self.waits_for_fleet.is_some() { 5 } else { 30 })
    }
}

/// The parts of the members' responses that affect the plan or the status.
#[derive(Clone, Debug, PartialEq)]
pub struct MemberSummary {
    /// The number of errors in each status. A full disk changes nothing in Kubernetes.
    errors: Vec<usize>,
    /// The lag that the status shows for each member.
    lags: Vec<Option<i64>>,
    members: Option<Vec<Member>>,
    /// Slots that answer, each with the leader it knows and whether it is up to date.
    answers: Vec<(Ordinal, u64, bool)>,
    alarms: Vec<String>,
    is_full: bool,
    /// The highest use of the quota, in percent.
    used: Option<i64>,
}

impl MemberSummary {
    pub fn of(survey: &ClusterProbe) -> Self {
        let answers = survey.answers.iter().map(|(slot, answer)| (*slot, answer.leader, is_up_to_date(answer, survey))).collect();
        let errors = survey.answers.values().map(|status| status.errors.len()).collect();
        let lags = survey.answers.values().map(|status| lag::of(status, survey)).collect();
        let used =
            survey.answers.values().filter_map(|status| status.db_size.saturating_mul(100).checked_div(status.db_size_quota)).max();
        Self {
            errors,
            lags,
            used,
            members: survey.members.clone(),
            answers,
            alarms: survey.alarms.clone(),
            is_full: survey.is_full,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_status_error_changes_the_summary() {
        let summary = |errors: Vec<String>| {
            let status = quorate_client::proto::etcdserverpb::StatusResponse { errors, ..Default::default() };
            MemberSummary::of(&ClusterProbe { answers: [(0, status)].into(), ..ClusterProbe::default() })
        };
        assert!(summary(Vec::new()) != summary(vec![quorate_client::proto::DISK_FULL.into()]));
    }

    #[test]
    fn lag_changes_the_summary_and_writes_do_not() {
        let summary = |applied: [u64; 2]| {
            let status = |index| quorate_client::proto::etcdserverpb::StatusResponse {
                leader: 1,
                raft_index: index,
                raft_applied_index: index,
                ..Default::default()
            };
            MemberSummary::of(&ClusterProbe {
                answers: (0..).zip(applied.map(status)).collect(),
                members: Some(Vec::new()),
                ..ClusterProbe::default()
            })
        };
        assert_eq!(summary([10, 10]), summary([9000, 8990]));
        assert_ne!(summary([10, 10]), summary([9000, 7000]));
    }

    /// A member that does not answer any more, or another leader, is a difference; another size is none.
    #[test]
    fn what_members_say() {
        use quorate_client::proto::etcdserverpb::StatusResponse;
        let survey = |leader: u64, size: i64, slots: u32| {
            let answer = StatusResponse { leader, db_size: size, ..StatusResponse::default() };
            MemberSummary::of(&ClusterProbe {
                answers: (0..slots).map(|slot| (slot, answer.clone())).collect(),
                ..ClusterProbe::default()
            })
        };
        assert_eq!(survey(1, 5, 3), survey(1, 9, 3));
        assert!(survey(1, 5, 3) != survey(2, 5, 3) && survey(1, 5, 3) != survey(1, 5, 2));
    }
}
