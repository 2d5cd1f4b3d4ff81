//! The members' replication lag, in a form that does not change with every write.

use quorate_client::proto::etcdserverpb::StatusResponse;

use crate::crd::status::{ClusterStatus, MemberStatus};
use crate::member_client::ClusterProbe;
use crate::observe::is_up_to_date;

/// Returns how many committed entries a member has not applied, as [`MemberStatus::lag`] defines it.
pub fn of(answer: &StatusResponse, survey: &ClusterProbe) -> Option<i64> {
    // Without a quorum, a member that does not respond may have committed more.
    survey.members.as_ref()?;
    let committed = survey.answers.values().map(|answer| answer.raft_index).max()?;
    let lag = i64::try_from(committed.saturating_sub(answer.raft_applied_index)).ok()?;
    Some(if is_up_to_date(answer, survey) { lag - lag % MemberStatus::LAG_STEP } else { lag })
}

/// Sets the lag of each member, and clears it where it is unknown.
pub(super) fn record(status: &mut ClusterStatus, survey: &ClusterProbe) {
    for member in &mut status.members {
        member.lag = super::answer_of(survey, &member.id).and_then(|answer| of(answer, survey));
    }
}

#[cfg(test)]
mod tests {
    use quorate_client::proto::etcdserverpb::ResponseHeader;

    use super::*;

    #[test]
    fn lag_is_rounded_while_healthy_exact_while_unhealthy_and_never_stale() {
        let member = |id: u64| MemberStatus { id: format!("{id:016x}"), lag: Some(7), ..MemberStatus::default() };
        let mut status = ClusterStatus { members: (0..5).map(member).collect(), ..ClusterStatus::default() };
        let answer = |slot: u32, leader: u64, applied: u64| {
            let header = Some(ResponseHeader { member_id: slot.into(), ..ResponseHeader::default() });
            (slot, StatusResponse { header, leader, raft_index: applied, raft_applied_index: applied, ..StatusResponse::default() })
        };
        let answers = [answer(0, 1, 9000), answer(1, 1, 8990), answer(2, 1, 6500), answer(3, 0, 8990)].into();
        let mut survey = ClusterProbe { answers, members: Some(Vec::new()), ..ClusterProbe::default() };
        let mut lags = |survey: &ClusterProbe| {
            record(&mut status, survey);
            status.members.iter().map(|member| member.lag).collect::<Vec<_>>()
        };
        assert_eq!(lags(&survey), [Some(0), Some(0), Some(2000), Some(10), None]);
        survey.members = None;
        assert_eq!(lags(&survey), [None; 5]);
    }
}
