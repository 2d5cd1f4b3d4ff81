//! Screens the peers' messages by their history, and reports conflicts and lost entries.

use super::RaftLoop;
use crate::data_dir::REPLACEMENT_ADVICE;
use crate::env::abort;
use crate::node::inbox::ApplyTask;
use crate::node::peer_histories::{HistoryConflict, LogEnd};
use crate::node::peer_notices::stamp_carrier;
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
    excluded_for: Duration,
    is_waiting_for_peer: bool,
}

impl RaftLoop {
    /// Returns true if this member may act on `message`. Otherwise tells the sender where this member stands.
    pub(super) fn admit(&mut self, message: &Message) -> bool {
        let is_admitted = self.driver.admit(message);
        if !is_admitted && message.get_msg_type() != MessageType::MsgReadIndex && !message.history.is_empty() {
            self.send(vec![stamp_carrier(self.inner.member_id, message.from)]);
        }
        if !is_admitted && message.get_msg_type() == MessageType::MsgHeartbeat {
            self.history.foreign_leader = Some((message.from, self.health.now));
        }
        is_admitted
    }

    /// Sends `messages` with this member's stamp.
    pub(super) fn send(&self, mut messages: Vec<Message>) {
        self.driver.stamp(&mut messages);
        self.peers.send(messages);
    }

    pub(super) fn tick_history(&mut self) {
        self.driver.histories.forget(|peer| self.inner.shared.is_removed(peer));
        let leader = self.driver.leader();
        self.integrity
            .unknown_descent
            .take_if(|(sender, _)| *sender != leader || !self.driver.histories.is_descent_unknown(leader));
        let conflicts = self.driver.histories.conflicts(self.inner.member_id);
        self.exit_if_excluded(&conflicts);
        let known = self.inner.history_conflicts.load();
        for conflict in conflicts.iter().filter(|new| known.iter().all(|old| old.peer.member != new.peer.member)) {
            tracing::error!("{conflict}. {}", HistoryConflict::REMEDY);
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
        if self.driver.cannot_catch_up {
            tracing::error!(
                "this member has lost acknowledged entries, as after a disk rollback, and the leader's release cannot send them again; \
                 upgrade the leader, or {REPLACEMENT_ADVICE}"
            );
            abort::damaged();
        }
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
    fn exit_if_excluded(&mut self, conflicts: &[HistoryConflict]) {
        // A leader without a quorum steps down, and every leader has a term of at least 2.
        let leader = self.history.foreign_leader.filter(|(_, at)| self.health.now - *at < self.health.timeout).map(|(id, _)| id);
        let exclusion = conflicts.iter().find(|conflict| Some(conflict.peer.member) == leader && conflict.own.position.term == 1);
        self.history.excluded_for = if exclusion.is_some() { self.history.excluded_for + self.tick } else { Duration::ZERO };
        if let Some(conflict) = exclusion.filter(|_| self.history.excluded_for > self.health.timeout * EXCLUSION_TIMEOUTS) {
            tracing::error!(
                "{conflict}. The other members have a quorum, so this member exits. Keep its snapshot. To join them, remove this member \
                 and add it again with a new data directory. To use its data instead, stop all members and restore that snapshot on each"
            );
            abort::damaged();
        }
    }
}
