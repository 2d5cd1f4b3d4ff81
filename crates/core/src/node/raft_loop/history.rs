//! Screens the peers' messages by their history, and reports conflicts and lost entries.

use super::RaftLoop;
use crate::env::abort;
use crate::node::corruption::Replacement;
use crate::node::history_conflict::{ConflictKind, HistoryConflict};
use crate::node::inbox::ApplyTask;
use crate::node::peer_histories::LogEnd;
use crate::node::peer_notices::stamp_carrier;
use crate::state::ancestry::INITIAL_TERM;
use crate::types::MemberId;
use raft::eraftpb::{Message, MessageType};
use std::sync::Arc;
use std::time::Duration;

/// A freshly restored member exits after it has conflicted with a working quorum for this many election timeouts.
const EXCLUSION_TIMEOUTS: u32 = 10;

#[derive(Default)]
pub(super) struct HistoryReports {
    stored_target: Option<LogEnd>,
    /// The sender and time of the last heartbeat that this member dropped.
    foreign_leader: Option<(MemberId, Duration)>,
    /// A snapshot is replacing data of unknown descent. Until it is installed, the member has no leader: it would
    /// report the old data's digest, confirm reads of that data, and continue it with new entries after a crash.
    pub is_replacing: bool,
    excluded_for: Duration,
    is_waiting_for_peer: bool,
}

impl RaftLoop {
    /// Returns true if this member may act on `message`. Otherwise tells the sender where this member stands.
    pub(super) fn admit(&mut self, message: &Message) -> bool {
        let kind = message.get_msg_type();
        if self.driver.admit(message) {
            return !self.history.is_replacing;
        }
        let mut request = None;
        if kind == MessageType::MsgHeartbeat {
            self.history.foreign_leader = Some((message.from, self.health.now));
            // A learner has no election timeout, so it would keep a leader that is gone.
            if self.is_leader_silent() {
                self.driver.forget_leader();
            }
            request = self.is_replacement_from(message.from).then(|| self.driver.request_replacement(message)).flatten();
        }
        if kind != MessageType::MsgReadIndex && !message.history.is_empty() {
            self.send(vec![request.unwrap_or_else(|| stamp_carrier(self.inner.member_id, message.from))]);
        }
        false
    }

    /// Returns the snapshot that this member needs from `sender`, although it admits none of its messages.
    fn replacement(&self, sender: MemberId) -> Option<Replacement> {
        let index =
            self.driver.histories.replacement_index(sender).filter(|_| self.driver.leader() == 0 && self.installing.is_none())?;
        Some(Replacement { leader: sender, committed: self.driver.committed(), index })
    }

    /// Returns true if this member has kept a copy of its database, and still awaits the snapshot of `sender`.
    pub(super) fn is_replacement_from(&self, sender: MemberId) -> bool {
        let (kept, current) = (self.integrity.replacement, self.replacement(sender));
        self.driver.requested().is_some()
            && kept.zip(current).is_some_and(|(kept, current)| (kept.leader, kept.committed) == (sender, current.committed))
    }

    /// Attaches this member's digest to a response, unless it describes data of unknown descent.
    pub(super) fn attach_digest(&mut self, messages: &mut [Message]) {
        if !self.history.is_replacing {
            self.integrity.tell(messages, &self.inner, self.preference());
        }
    }

    /// Sends `messages` with this member's stamp.
    pub(super) fn send(&self, mut messages: Vec<Message>) {
        self.driver.stamp(&mut messages);
        self.peers.send(messages);
    }

    pub(super) fn tick_history(&mut self) {
        self.driver.histories.forget(|peer| self.inner.shared.is_removed(peer));
        // A leader without a quorum steps down.
        let foreign_leader =
            self.history.foreign_leader.filter(|(_, at)| self.health.now - *at < self.health.timeout).map(|(id, _)| id);
        self.integrity.replacement = foreign_leader.and_then(|leader| self.replacement(leader));
        let conflicts = self.driver.histories.conflicts(self.inner.member_id);
        self.exit_if_excluded(&conflicts, foreign_leader);
        let known = self.inner.history_conflicts.load();
        for conflict in
            conflicts.iter().filter(|new| known.iter().all(|old| (old.peer.member, old.kind) != (new.peer.member, new.kind)))
        {
            tracing::error!("{conflict}");
        }
        if **known != conflicts {
            self.inner.history_conflicts.store(Arc::new(conflicts));
        }
        let is_waiting = self.driver.leader() == 0 && !self.driver.has_complete_log();
        if is_waiting && !self.history.is_waiting_for_peer {
            tracing::warn!("a peer has committed entries that this member lacks; it votes only for a member that has them");
        }
        self.history.is_waiting_for_peer = is_waiting;
    }

    /// Has the catch-up target stored when it is set, and removed when the WAL has reached it.
    pub(super) fn track_catch_up(&mut self) {
        let durable = self.driver.histories.log.position_at(self.driver.durable_index());
        self.driver.histories.catch_up_target.take_if(|target| (durable.term, durable.last_index) >= *target);
        let target = self.driver.histories.catch_up_target;
        match (std::mem::replace(&mut self.history.stored_target, target), target) {
            (None, Some((term, index))) => {
                tracing::warn!(term, index, "this member has lost acknowledged entries, as after a disk rollback; catching up");
            }
            (Some(_), None) => tracing::info!("this member has regained the entries that it had lost"),
            (stored, target) if stored == target => return,
            _ => {}
        }
        self.apply.send(ApplyTask::StoreCatchUpTarget(target));
    }

    /// Exits if the cluster works without this member, which has nothing but the snapshot that it was restored from.
    fn exit_if_excluded(&mut self, conflicts: &[HistoryConflict], leader: Option<MemberId>) {
        let mut known = conflicts.iter().filter(|conflict| conflict.kind != ConflictKind::Unknown);
        let exclusion = known.find(|conflict| Some(conflict.peer.member) == leader && conflict.own.position.term == INITIAL_TERM);
        self.history.excluded_for = if exclusion.is_some() { self.history.excluded_for + self.tick } else { Duration::ZERO };
        if let Some(conflict) = exclusion.filter(|_| self.history.excluded_for > self.health.timeout * EXCLUSION_TIMEOUTS) {
            tracing::error!(
                "{} conflicts with {}. The other members have a quorum, so this member exits. Keep its snapshot. To join them, remove this member \
                 and add it again with a new data directory. To use its data instead, stop all members and restore that snapshot on each",
                conflict.own,
                conflict.peer
            );
            abort::excluded();
        }
    }
}
