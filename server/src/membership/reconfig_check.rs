//! Rules of reconfiguration: whether a change leaves the cluster able to work. Pure; etcd's rules of `--strict-reconfig-check`.
//!
//! A change must leave a connected quorum of Raft's voters. As in etcd, most of the listed voters must
//! also have started, which means that they have published their names. The list includes new voters
//! that Raft does not count until they have caught up.

use crate::types::MemberId;
use quorate_proto::state::{Member, MemberChange, MemberChangeKind};
use std::collections::BTreeSet;
use std::time::Duration;

/// How long a member must have been connected without a break to count; etcd's bound.
pub const HEALTH_INTERVAL: Duration = Duration::from_secs(5);

/// Why a change is refused.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RejectReason {
    /// Too few of the voters after the change would be started.
    NotEnoughStarted,
    /// Too few of the voters are connected.
    Unhealthy,
    /// The learner is not connected, and the quorum would need its vote.
    LearnerNotReady,
}

/// The cluster as the judging member sees it.
pub struct ClusterView<'a> {
    pub own: MemberId,
    pub members: &'a [Member],
    /// The voters of Raft's configuration.
    pub voters: &'a BTreeSet<MemberId>,
    /// Others that are connected at this moment.
    pub connected: &'a BTreeSet<MemberId>,
    /// Others that have been connected for [`HEALTH_INTERVAL`].
    pub steady: &'a BTreeSet<MemberId>,
}

fn quorum(voters: usize) -> usize {
    voters / 2 + 1
}

fn is_started(member: &Member) -> bool {
    !member.name.is_empty()
}

impl ClusterView<'_> {
    fn listed_voters(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(|m| !m.learner)
    }

    fn steady_voters(&self) -> usize {
        self.voters.iter().filter(|id| **id == self.own || self.steady.contains(id)).count()
    }

    /// Judges a change, whatever it is.
    ///
    /// # Errors
    /// The reason against it.
    pub fn judge(&self, change: &MemberChange) -> Result<(), RejectReason> {
        match change.kind() {
            MemberChangeKind::Add => self.may_add(false),
            MemberChangeKind::AddLearner => self.may_add(true),
            MemberChangeKind::Remove => self.may_remove(change.member.as_ref().map_or(0, |m| m.id)),
            MemberChangeKind::Promote => self.may_promote(change.member.as_ref().map_or(0, |m| m.id)),
            MemberChangeKind::Update => Ok(()),
        }
    }

    /// Adding a member: it counts as not yet working.
    ///
    /// # Errors
    /// When the cluster could lose its quorum by it.
    pub fn may_add(&self, learner: bool) -> Result<(), RejectReason> {
        let voters = self.listed_voters().count();
        let started = self.listed_voters().filter(|m| is_started(m)).count();
        // A lone member grows to two without a rule: there is no other way to a cluster of more.
        let grows_from_one = voters == 1 && started == 1;
        if !learner && !grows_from_one && started < quorum(voters + 1) {
            return Err(RejectReason::NotEnoughStarted);
        }
        if self.voters.len() > 1 && self.steady_voters() < quorum(self.voters.len() + 1) {
            return Err(RejectReason::Unhealthy);
        }
        Ok(())
    }

    /// Removing a member.
    ///
    /// # Errors
    /// When those that stay could not work on.
    pub fn may_remove(&self, id: MemberId) -> Result<(), RejectReason> {
        if !self.voters.contains(&id) {
            return Ok(());
        }
        let staying = self.listed_voters().filter(|m| m.id != id);
        let (mut voters, mut started) = (0, 0);
        for member in staying {
            voters += 1;
            started += usize::from(is_started(member));
        }
        if started < quorum(voters) {
            return Err(RejectReason::NotEnoughStarted);
        }
        // One that is down takes no part in the quorum that works now.
        if id != self.own && !self.connected.contains(&id) {
            return Ok(());
        }
        if self.steady_voters().saturating_sub(1) < quorum(self.voters.len() - 1) {
            return Err(RejectReason::Unhealthy);
        }
        Ok(())
    }

    /// Making a learner a voter; it counts as started.
    ///
    /// # Errors
    /// When too few voters have started, or the new quorum would need a learner that is not connected.
    pub fn may_promote(&self, id: MemberId) -> Result<(), RejectReason> {
        let voters = self.listed_voters().count() + 1;
        let started = self.listed_voters().filter(|m| is_started(m)).count() + 1;
        if started < quorum(voters) {
            return Err(RejectReason::NotEnoughStarted);
        }
        let is_connected = |id: &MemberId| *id == self.own || self.connected.contains(id);
        let is_absent_learner = !is_connected(&id) && self.members.iter().any(|m| m.id == id && m.learner);
        let is_needed = self.voters.iter().filter(|id| is_connected(id)).count() < quorum(self.voters.len() + 1);
        if is_absent_learner && is_needed { Err(RejectReason::LearnerNotReady) } else { Ok(()) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Members 1.. of which those in `started` have told their names.
    fn members(count: u64, started: &[u64]) -> Vec<Member> {
        let name = |id| if started.contains(&id) { format!("m{id}") } else { String::new() };
        (1..=count).map(|id| Member { id, name: name(id), ..Default::default() }).collect()
    }

    fn judge<T>(members: &[Member], connected: &[u64], steady: &[u64], ask: impl FnOnce(&ClusterView<'_>) -> T) -> T {
        let (connected, steady) = (connected.iter().copied().collect(), steady.iter().copied().collect());
        let voters = members.iter().filter(|m| !m.learner).map(|m| m.id).collect();
        ask(&ClusterView { own: 1, members, voters: &voters, connected: &connected, steady: &steady })
    }

    /// A lone member grows freely; a larger cluster only when a quorum with the newcomer has started and is connected.
    #[test]
    fn adding() {
        assert_eq!(judge(&members(1, &[1]), &[], &[], |s| s.may_add(false)), Ok(()));
        let two = members(2, &[1]);
        assert_eq!(judge(&two, &[], &[], |s| s.may_add(false)), Err(RejectReason::NotEnoughStarted));
        assert_eq!(judge(&two, &[], &[], |s| s.may_add(true)), Err(RejectReason::Unhealthy));
        let three = members(3, &[1, 2, 3]);
        assert_eq!(judge(&three, &[2, 3], &[2, 3], |s| s.may_add(false)), Ok(()));
        assert_eq!(judge(&three, &[2, 3], &[2], |s| s.may_add(false)), Err(RejectReason::Unhealthy), "one is down");
        assert_eq!(judge(&three, &[2, 3], &[2], |s| s.may_add(true)), Err(RejectReason::Unhealthy));
        let four = members(4, &[1, 2, 3, 4]);
        assert_eq!(judge(&four, &[2, 3], &[2, 3], |s| s.may_add(true)), Ok(()), "one of four is down");
        let five = members(5, &[1, 2, 3, 4, 5]);
        assert_eq!(judge(&five, &[2, 3], &[2, 3], |s| s.may_add(true)), Err(RejectReason::Unhealthy), "two of five are down");
    }

    /// A member that is down may go when the others have a quorum; one that works only when enough others do.
    #[test]
    fn removing() {
        assert_eq!(judge(&members(1, &[1]), &[], &[], |s| s.may_remove(1)), Err(RejectReason::NotEnoughStarted));
        let three = members(3, &[1, 2, 3]);
        assert_eq!(judge(&three, &[2, 3], &[2, 3], |s| s.may_remove(3)), Ok(()));
        assert_eq!(judge(&three, &[2, 3], &[2], |s| s.may_remove(3)), Err(RejectReason::Unhealthy));
        assert_eq!(judge(&three, &[2], &[2], |s| s.may_remove(3)), Ok(()), "it is down");
        assert_eq!(judge(&three, &[2], &[2], |s| s.may_remove(2)), Err(RejectReason::Unhealthy), "the other one is down");
        let unstarted = members(3, &[1, 2]);
        assert_eq!(judge(&unstarted, &[2], &[2], |s| s.may_remove(2)), Err(RejectReason::NotEnoughStarted));
        let mut learner = members(3, &[1, 2]);
        learner[2].learner = true;
        assert_eq!(judge(&learner, &[], &[], |s| s.may_remove(3)), Ok(()), "a learner has no part in the quorum");
    }

    #[test]
    fn promoting() {
        assert_eq!(judge(&members(1, &[1]), &[], &[], |s| s.may_promote(9)), Ok(()));
        assert_eq!(judge(&members(3, &[1]), &[], &[], |s| s.may_promote(9)), Err(RejectReason::NotEnoughStarted));
        assert_eq!(judge(&members(3, &[1, 2]), &[], &[], |s| s.may_promote(9)), Ok(()));
    }

    #[test]
    fn listed_voter_that_is_a_learner_in_raft_completes_no_quorum() {
        let (members, connected) = (members(4, &[1, 2, 3, 4]), [2, 4].into());
        let view = ClusterView { own: 1, members: &members, voters: &[1, 2, 3].into(), connected: &connected, steady: &connected };
        let rejected = Err(RejectReason::Unhealthy);
        assert_eq!([1, 2, 3, 4].map(|id| view.may_remove(id)), [rejected, rejected, Ok(()), Ok(())]);
        assert_eq!(view.may_add(false), rejected);
    }

    #[test]
    fn disconnected_learner_is_not_promoted_if_the_quorum_would_need_it() {
        let mut members = members(4, &[1, 2, 3, 4]);
        members[3].learner = true;
        for (connected, result) in [(&[2][..], Err(RejectReason::LearnerNotReady)), (&[2, 4], Ok(())), (&[2, 3], Ok(()))] {
            assert_eq!(judge(&members, connected, &[], |view| view.may_promote(4)), result);
        }
    }
}
