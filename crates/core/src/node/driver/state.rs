//! What raft knows: questions that change nothing.

use super::*;

impl RaftDriver {
    pub fn term(&self) -> u64 {
        self.raw.raft.term
    }

    /// The leader's id; 0 when there is none.
    pub fn leader(&self) -> u64 {
        self.raw.raft.leader_id
    }

    pub fn is_leader(&self) -> bool {
        self.raw.raft.state == StateRole::Leader
    }

    pub fn committed(&self) -> u64 {
        self.raw.raft.raft_log.committed
    }

    /// Index and term of the newest entry in the log, committed or not.
    pub fn last(&self) -> (u64, u64) {
        let log = &self.raw.raft.raft_log;
        let index = log.last_index();
        (index, log.term(index).unwrap_or(0))
    }

    /// Returns the index up to which the log is on disk.
    pub fn durable_index(&self) -> u64 {
        self.raw.raft.raft_log.persisted
    }

    /// A leader that has committed an entry of its own term knows everything that was committed before it.
    pub fn may_serve_reads(&self) -> bool {
        self.is_leader() && self.raw.raft.commit_to_current_term()
    }

    pub fn lone_voter(&self) -> bool {
        self.raw.raft.prs().is_singleton() && self.raw.raft.promotable()
    }

    /// True for a lone voter without learners: there is nobody to talk to.
    pub fn alone(&self) -> bool {
        self.lone_voter() && self.raw.raft.prs().iter().len() == 1
    }

    /// The newest index that raft knows to be applied.
    pub fn applied_index(&self) -> u64 {
        self.applied
    }

    pub fn conf_state(&self) -> ConfState {
        self.raw.raft.prs().conf().to_conf_state()
    }

    /// True when this member votes.
    pub fn is_voter(&self) -> bool {
        self.raw.raft.prs().conf().voters().contains(self.raw.raft.id)
    }

    /// How far a member's log is known to match ours, and how far ours is durable; `None` when it has no part in the
    /// configuration, or we do not lead.
    pub fn progress(&self, id: u64) -> Option<(u64, u64)> {
        if !self.is_leader() {
            return None;
        }
        let matched = |id| self.raw.raft.prs().get(id).map(|p| p.matched);
        Some((matched(id)?, matched(self.raw.raft.id)?))
    }

    pub fn transferring(&self) -> bool {
        self.raw.raft.lead_transferee.is_some()
    }

    /// Returns true until this member's term and vote are on disk.
    pub fn is_vote_unsynced(&self) -> bool {
        self.sworn.0 > self.durable
    }

    /// How far the other voters' logs are known to be durable; nothing when this member does not lead.
    pub fn voters(&self) -> Vec<(u64, u64)> {
        let own = self.raw.raft.id;
        let others = self.conf_state().voters.into_iter().filter(|id| *id != own);
        others.filter_map(|id| Some((id, self.progress(id)?.0))).collect()
    }

    /// Whether something is to happen as soon as the log has written what it was given. A follower's answers leave without the loop,
    /// and what it learns to be committed it mostly has on disk by then. A leader's own disk commits nothing before the others of a quorum
    /// have answered; their last answer finds it written.
    pub fn waits_for_log(&self) -> bool {
        let counts = match self.raw.raft.state {
            StateRole::Follower => false,
            StateRole::Leader => self.lacks_own_disk_alone(),
            StateRole::Candidate | StateRole::PreCandidate => true,
        };
        self.held.is_some()
            || counts
            || self.committed() > self.given
            || self.taking_up.is_some()
            || self.is_vote_unsynced()
            || !self.has_caught_up()
    }

    /// True when the others that have something uncommitted on disk would be a quorum with this member.
    pub(super) fn lacks_own_disk_alone(&self) -> bool {
        let (peers, own) = (self.raw.raft.prs(), self.raw.raft.id);
        let have = peers.iter().filter(|(id, p)| **id == own || p.matched > self.committed()).map(|(id, _)| *id);
        peers.has_quorum(&have.collect())
    }

    /// Returns true if the leader's last entry is neither synced here nor committed. Proposals then wait, to share the next entry.
    pub fn is_replicating(&self) -> bool {
        !self.writing.is_empty() && (self.committed() < self.raw.raft.raft_log.last_index() || self.alone())
    }

    /// Returns true if the voters that satisfy `counts` are a quorum.
    pub fn is_quorum(&self, counts: impl Fn(u64) -> bool) -> bool {
        let peers = self.raw.raft.prs();
        peers.has_quorum(&peers.iter().map(|(id, _)| *id).filter(|id| counts(*id)).collect())
    }

    pub fn has_pre_vote(&self) -> bool {
        self.raw.raft.pre_vote
    }

    /// How many groups the log is still writing.
    pub fn writing(&self) -> usize {
        self.writing.len()
    }

    /// Returns true while the applier reads from the WAL what a start has left there.
    pub fn is_replaying(&self) -> bool {
        self.applied < self.replay_end
    }

    /// Returns true while Raft cannot check all unapplied entries for membership changes, which an election requires.
    pub(super) fn lacks_unapplied_entries(&self) -> bool {
        self.taking_up.is_some() || self.is_replaying()
    }

    /// Number of the newest ready handed to the log.
    pub fn handed(&self) -> u64 {
        self.handed
    }

    pub fn store(&mut self) -> &mut LogStore {
        self.raw.mut_store()
    }

    pub fn term_of(&self, index: u64) -> Option<u64> {
        self.raw.store().term(index).ok()
    }
}
