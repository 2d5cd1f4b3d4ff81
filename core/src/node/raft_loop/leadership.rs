//! Who leads: a transfer that was asked for, and what the other threads see of it.

use super::*;

impl RaftLoop {
    pub(super) fn start_transfer(&mut self, to: MemberId, sequence: u64) {
        let refuse = |e| self.inner.ports.answer([(sequence, Reply::Transferred(Err(e)))]);
        if !self.driver.is_leader() {
            return refuse(ProposeError::NotLeader);
        }
        if !self.driver.conf_state().voters.contains(&to) {
            return refuse(ProposeError::BadTransferee);
        }
        self.integrity.placement.step_down(self.inner.time.now());
        self.driver.transfer(to);
        self.transfer = Some((to, sequence));
    }

    fn can_lead(&self, id: MemberId) -> bool {
        let is_stopped = self.peers.link(id).is_refused && !mutation::is(Mutation::TransferToStoppedVoter);
        !is_stopped && self.inner.shared.fenced_at(id).is_none()
    }

    /// Returns the targets of a transfer that can wait for a removal to end, with their match indexes.
    pub(super) fn eligible_leaders(&self) -> Vec<(MemberId, u64)> {
        let mut voters = self.driver.voters();
        voters.retain(|(id, _)| self.can_lead(*id) && !self.health.drain.is_leaving(*id));
        voters
    }

    /// Returns the voters that could take over at once, by priority and then by match index. A leaving voter is last.
    pub(in crate::node) fn transfer_candidates(&self) -> Vec<MemberId> {
        let mut candidates = self.driver.heirs();
        candidates.retain(|id| self.can_lead(*id));
        candidates
            .sort_by_key(|id| (self.health.drain.is_leaving(*id), std::cmp::Reverse(self.integrity.placement.priority_of(*id))));
        candidates
    }

    /// Makes the newest state visible to the other threads.
    pub(super) fn publish(&mut self) {
        if mutation::is(Mutation::EarlyLeaseClock)
            && self.driver.is_leader()
            && !self.inner.gauges.is_leader.load(Ordering::Acquire)
        {
            self.led(self.inner.time.now());
        }
        let g = &self.inner.gauges;
        let (leader, leading) = (self.driver.leader(), self.driver.is_leader());
        g.term.store(self.driver.term(), Ordering::Release);
        // A new voter without a vote is a voter to clients.
        let own = self.inner.member_id;
        let is_learner = || self.inner.shared.members().iter().find(|m| m.id == own).is_none_or(|m| m.learner);
        g.is_learner.store(!self.driver.is_voter() && is_learner(), Ordering::Release);
        let (index, term) = self.driver.last();
        g.last_index.store(index, Ordering::Release);
        g.last_term.store(term, Ordering::Release);
        g.log_read_failures.store(self.driver.store().read_failures(), Ordering::Relaxed);
        // With a learner beside it the member may be one of two voters without knowing: its apply may lag behind the learner's.
        let serves = self.driver.alone() && self.driver.may_serve_reads();
        let fresh = self.fresh.at(serves, self.driver.term(), self.driver.committed(), self.inner.shared.applied_index());
        g.reads_are_fresh.store(fresh, Ordering::Release);
        g.is_leader.store(leading, Ordering::Release);
        if !leading {
            g.sure_until.store(0, Ordering::Release);
        }
        // Entries of the leader before may still end leases: none is kept alive before they are applied.
        let serves = self.driver.may_serve_reads();
        let keeps_time = self.caught_up.at(serves, self.driver.term(), self.driver.committed(), self.inner.shared.applied_index())
            || (leading && mutation::is(Mutation::EarlyLeaseClock));
        if keeps_time != self.keeps_time {
            self.keeps_time = keeps_time;
            let mut clock = self.inner.clock.lock();
            if keeps_time {
                let grace = self.inner.limits.election;
                let shared = &self.inner.shared;
                clock.lead(shared.leases().into_iter(), shared.term_before(), self.inner.time.now(), grace);
                clock.set_hold(shared.lease_hold_ms());
            } else {
                clock.follow();
            }
        }
        let before = g.leader.swap(leader, Ordering::AcqRel);
        if before != leader {
            tracing::info!(
                from = format!("{before:016x}"),
                to = format!("{leader:016x}"),
                term = self.driver.term(),
                "the leader changed"
            );
            if before != 0 {
                self.inner.leader_lost.store(Arc::new(Some(self.inner.time.now())));
            }
            if leader != 0 {
                g.leader_changes.fetch_add(1, Ordering::Relaxed);
            }
            self.inner.leader_changes.send_replace(leader);
            // A round sent to the old leader may never be answered.
            if let Some(round) = self.round.take() {
                self.inner.meter.read_round_failed();
                self.readers.splice(0..0, round.readers);
            }
            if let Some((to, sequence)) = self.transfer
                && leader != 0
            {
                self.transfer = None;
                let result = if leader == to { Ok(()) } else { Err(ProposeError::LeaderChanged) };
                self.inner.ports.answer([(sequence, Reply::Transferred(result))]);
            }
        }
    }
}
