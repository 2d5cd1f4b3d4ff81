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
        self.failover.history.step_down();
        self.driver.transfer(to);
        self.transfer = Some((to, sequence));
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
                clock.lead(self.inner.shared.term_before(), self.inner.time.now(), self.inner.limits.election);
                clock.set_hold(self.inner.shared.lease_hold_ms());
                self.apply.send(ApplyTask::InheritLeases);
            } else {
                self.apply.send(ApplyTask::DropDeadlines(Box::new(clock.follow())));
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
            log_like_etcd(own, before, leader, self.driver.term());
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

/// Logs a change of the leader in the words of etcd's Raft library, which monitors parse. An ID of 0 is no leader.
fn log_like_etcd(own: u64, before: u64, leader: u64, term: u64) {
    if leader == own {
        tracing::info!("{own:x} became leader at term {term}");
    }
    match (before, leader) {
        (0, _) => tracing::info!("raft.node: {own:x} elected leader {leader:x} at term {term}"),
        (_, 0) => tracing::info!("raft.node: {own:x} lost leader {before:x} at term {term}"),
        _ => tracing::info!("raft.node: {own:x} changed leader from {before:x} to {leader:x} at term {term}"),
    }
}
