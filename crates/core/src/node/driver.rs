//! Consensus as a plain state machine: inputs and time in, effects out. Raft's node, storage and readies stay in this module.
//!
//! The caller carries effects out in this order: `log` groups to the log's thread, whose `after` messages leave only when the group
//! is durable; `send` to the peers at once (a leader's appends travel while its own disk writes); `committed` to the apply thread;
//! `reads` to whoever waits. Between two calls nothing else touches raft.
//!
//! Rules for the published raft-rs 0.7: proposals are stepped only on a leader and never empty; a lone voter does not tick towards
//! an election while its log is being written (`become_leader` asserts that everything is durable); a member that takes up a snapshot
//! does not stand for election until the machine has it; raft-rs may not batch appends: it puts entries of any index into a message
//! that has none, and the follower then acknowledges entries it does not have; every read round has a context of its own.

mod history;
mod last_voter;
mod memory;
mod message_check;
mod reads;
mod state;
#[cfg(test)]
mod tests;

use super::commit_broadcast::CommitBroadcast;
use super::log_store::{LogStore, weight};
use super::peer_histories::PeerHistories;
use super::read_index::{self, ReadIndexQueue, last_heartbeats};
use crate::data_dir::raft_types::to_log;
use crate::env::mutation::{self, Mutation};
use crate::env::paths::{self, Path};
use crate::state::ancestry::Ancestry;
use crate::wal::{Group, HardState as LogHardState, SnapshotMark};
use bytes::Bytes;
use prost::Message as _;
use raft::eraftpb::{ConfChangeType, ConfChangeV2, ConfState, Entry, EntryType, Message, MessageType, Snapshot};
use raft::{ProgressState, RawNode, SnapshotStatus, StateRole, Storage};
use std::collections::VecDeque;
use std::time::Duration;

/// What raft is told at start.
#[derive(Clone, Debug)]
pub(super) struct DriverSettings {
    pub id: u64,
    pub election_ticks: usize,
    pub heartbeat_ticks: usize,
    pub pre_vote: bool,
    /// Index of the last entry the machine has applied durably.
    pub applied: u64,
    /// The applier reads the entries up to here from the WAL, and Raft hands out the later ones.
    pub replay_end: u64,
    /// See [`super::RaftMemory::entries`].
    pub max_entry_bytes: usize,
    /// The ancestry up to the end of the log.
    pub ancestry: Ancestry,
    /// Draws the election timeouts and the epochs' IDs, which are random when `None`.
    pub seed: Option<u64>,
}

/// Group for the log, and the messages that may leave once it is durable.
pub(super) struct LogWrite {
    pub group: Group,
    pub after: Vec<Message>,
}

/// What the caller must do.
#[derive(Default)]
pub(super) struct DriverEffects {
    pub log: Vec<LogWrite>,
    pub send: Vec<Message>,
    pub committed: Vec<Entry>,
    /// Read rounds that are answered: context and index.
    pub reads: Vec<(Vec<u8>, u64)>,
    /// A snapshot that raft accepted: install it before anything later is applied.
    pub snapshot: Option<Snapshot>,
}

/// Largest number of entry bytes in one append message.
const MAX_MESSAGE: u64 = 1 << 20;
/// The most append messages on their way to one follower, if the memory allows it.
const MAX_INFLIGHT: usize = 128;
/// Committed entry bytes handed out at once.
const MAX_COMMITTED: u64 = 16 << 20;
/// Groups the log may be behind by before nothing is taken from a leader: half of what its queue holds, since answers and votes must
/// still find room there.
const MAX_UNWRITTEN_GROUPS: usize = 512;

pub(super) struct RaftDriver {
    raw: RawNode<LogStore>,
    /// The numbers of the groups that the log is writing, rising.
    writing: VecDeque<u64>,
    max_entry_bytes: usize,
    replay_end: u64,
    /// Entry bytes taken from a leader since the last ready.
    taken: usize,
    durable: u64,
    handed: u64,
    /// The last ready of which something went to the log; later ones had nothing to write.
    logged: u64,
    /// The last ready whose hard state had another term or vote than the one before, and that hard state.
    sworn: (u64, (u64, u64)),
    /// A commit index that is newer than the log's; it rides on the next group.
    unwritten: Option<LogHardState>,
    applied: u64,
    /// Index of the last committed entry that was given out.
    given: u64,
    /// The newest answer to an append that left: term, leader and index.
    answered: (u64, u64, u64),
    /// What the followers are told to be committed.
    notice: CommitBroadcast,
    /// An append without entries told the leader's commit index to a member that had answered for this index already.
    told_commit: Option<u64>,
    chance: Option<u64>,
    /// Index of a snapshot that raft accepted and the machine has not taken up. Until then raft cannot read the entries between what
    /// is applied and the snapshot, and an election, which looks at them, would end the process.
    taking_up: Option<u64>,
    /// That entries are not taken for the time being was said.
    told_behind: bool,
    pub histories: PeerHistories,
    /// Draws the epochs' IDs. The simulator clears it to write the data of a release without epochs.
    pub epoch_seed: Option<u64>,
    rounds: ReadIndexQueue,
    /// Requests of members whose word completes the quorum; only a crowd's pause holds them.
    confirmed: ReadIndexQueue,
    now: Duration,
    /// Effects that wait until the log is durable. No later ones are produced meanwhile.
    held: Option<DriverEffects>,
}

impl RaftDriver {
    pub fn new(settings: &DriverSettings, mut store: LogStore, logger: &slog::Logger) -> raft::Result<Self> {
        let config = raft::Config {
            id: settings.id,
            election_tick: settings.election_ticks,
            heartbeat_tick: settings.heartbeat_ticks,
            applied: settings.replay_end,
            max_size_per_msg: MAX_MESSAGE,
            max_inflight_msgs: MAX_INFLIGHT,
            max_committed_size_per_ready: MAX_COMMITTED,
            check_quorum: true,
            pre_vote: settings.pre_vote,
            batch_append: mutation::is(Mutation::BatchedAppend),
            ..Default::default()
        };
        store.trim(settings.replay_end);
        let raw = RawNode::new(&config, store, logger)?;
        let histories = PeerHistories::new(settings.ancestry.clone(), raw.raft.raft_log.committed);
        let mut driver = Self {
            raw,
            writing: VecDeque::new(),
            max_entry_bytes: settings.max_entry_bytes,
            replay_end: settings.replay_end,
            taken: 0,
            durable: 0,
            handed: 0,
            logged: 0,
            sworn: (0, (0, 0)),
            unwritten: None,
            applied: settings.applied,
            given: settings.replay_end,
            answered: (0, 0, 0),
            notice: CommitBroadcast::default(),
            told_commit: None,
            chance: settings.seed,
            taking_up: None,
            told_behind: false,
            histories,
            epoch_seed: Some(settings.seed.unwrap_or_else(rand::random)),
            rounds: ReadIndexQueue::default(),
            confirmed: ReadIndexQueue::default(),
            now: Duration::ZERO,
            held: None,
        };
        driver.raw.skip_bcast_commit(true);
        driver.draw_timeout();
        Ok(driver)
    }

    // === inputs ===

    pub fn tick(&mut self) {
        if self.lacks_unapplied_entries() {
            // This member must not campaign, but it may vote once its leader has been silent for an election timeout.
            let raft = &mut self.raw.raft;
            raft.election_elapsed = raft.election_timeout().min(raft.election_elapsed + 1);
            return;
        }
        if self.lone_voter() && !self.is_leader() && !self.writing.is_empty() {
            return;
        }
        // A campaign that is withheld must not raise the term, or a complete member's term would never pass it.
        let pre_vote = self.raw.raft.pre_vote;
        self.raw.raft.pre_vote = pre_vote || !self.has_complete_log();
        self.raw.tick();
        self.raw.raft.pre_vote = pre_vote;
        self.draw_timeout();
    }

    /// With a seed, replaces the timeout that raft drew by chance. It draws one only when it sets its election clock to zero, and
    /// looks at it at a later tick, so none of raft's own is ever used.
    fn draw_timeout(&mut self) {
        let Some(chance) = &mut self.chance else { return };
        if self.raw.raft.election_elapsed == 0 {
            let ticks = self.raw.raft.election_timeout() as u64;
            // Xorshift.
            *chance ^= *chance << 13;
            *chance ^= *chance >> 7;
            *chance ^= *chance << 17;
            self.raw.raft.set_randomized_election_timeout((ticks + *chance % ticks) as usize);
        }
    }

    /// Lets a follower vote before its election timeout has passed.
    pub fn forget_leader(&mut self) {
        if !self.is_leader() {
            self.raw.raft.leader_id = raft::INVALID_ID;
        }
    }

    /// Gives up leadership, and drops the unsent heartbeats.
    pub fn step_down(&mut self) {
        let term = self.term();
        self.raw.raft.msgs.retain(|message| message.get_msg_type() != MessageType::MsgHeartbeat);
        self.raw.raft.become_follower(term, raft::INVALID_ID);
        self.draw_timeout();
    }

    /// Starts an election without waiting for the election timeout.
    pub fn campaign(&mut self) {
        if self.writing.is_empty() && !self.lacks_unapplied_entries() {
            let _ = self.raw.campaign();
            self.draw_timeout();
        }
    }

    /// Proposes one entry; false when raft takes none at the moment (no longer leader, transfer running).
    pub fn propose(&mut self, data: Bytes) -> bool {
        let entry = Entry { data, ..Default::default() };
        self.step_proposal(entry)
    }

    /// Proposes an entry without data, which every release applies as a no-op.
    pub fn propose_padding(&mut self, context: Bytes) {
        self.step_proposal(Entry { context, ..Default::default() });
    }

    /// True while a change of the configuration may be under way.
    pub fn is_changing(&self) -> bool {
        self.raw.raft.has_pending_conf()
    }

    /// Proposes a change of the configuration; false as for [`RaftDriver::propose`], and while another change is pending.
    pub fn propose_change(&mut self, change: &ConfChangeV2) -> bool {
        if self.is_changing() {
            return false;
        }
        let mut entry = Entry { data: change.encode_to_vec().into(), ..Default::default() };
        entry.set_entry_type(EntryType::EntryConfChangeV2);
        self.step_proposal(entry)
    }

    fn step_proposal(&mut self, entry: Entry) -> bool {
        if !self.is_leader() {
            return false;
        }
        let mut message = Message { from: self.raw.raft.id, ..Default::default() };
        message.set_msg_type(MessageType::MsgPropose);
        message.set_entries(vec![entry]);
        let taken = self.raw.step(message).is_ok();
        if taken {
            self.notice.record_entry(self.committed(), self.now);
        }
        taken
    }

    /// A client of the follower `by` waits for the newest entry: that it is committed is told there at once.
    pub fn is_awaited(&mut self, by: u64) {
        let last = self.last().0;
        self.notice.record_waiter(by, last);
    }

    /// Tells the followers what is committed, unless the next entries may do so in time.
    fn tell_committed(&mut self) {
        let committed = self.committed();
        if !self.is_leader() {
            return self.notice.mark_sent(committed);
        }
        let raft = &mut self.raw.raft;
        let followers = raft.prs().iter().map(|(id, _)| *id).filter(|id| *id != raft.id);
        for id in self.notice.take_due(followers, committed, self.now) {
            raft.send_append(id);
        }
    }

    /// Processes a peer's message that [`RaftDriver::admit`] has accepted.
    pub fn step(&mut self, mut message: Message) {
        match message.get_msg_type() {
            _ if !message_check::is_well_formed(&message, self.raw.raft.raft_log.last_index()) => {}
            MessageType::MsgRequestPreVote | MessageType::MsgRequestVote if self.is_from_leaving_voter(&message) => {}
            MessageType::MsgReadIndex if self.is_leader() => self.read(message),
            // The leader sends it again, as what the network lost; its heartbeats are answered meanwhile.
            MessageType::MsgAppend if self.is_behind() => {
                paths::hit(Path::EntriesRefused);
                if !std::mem::replace(&mut self.told_behind, true) {
                    tracing::warn!(
                        index = message.index,
                        "the log disk or applying entries is far behind; refusing new entries until it catches up"
                    );
                }
            }
            MessageType::MsgTimeoutNow if self.lacks_unapplied_entries() => {
                tracing::info!("ignored a leadership transfer: this member is still installing a snapshot or replaying its log");
            }
            _ => {
                if mutation::is(Mutation::VoteTwice) && message.get_msg_type() == MessageType::MsgRequestVote {
                    self.raw.raft.vote = raft::INVALID_ID;
                }
                self.forget_request(&message);
                self.reset_progress(&message);
                self.limit_in_flight(message.from, message.get_msg_type());
                self.withhold_entries(&mut message);
                self.reveal_term(&mut message);
                let needs_reset = self.distrust_commit(&mut message);
                let snapshot = message.snapshot.as_ref().map(|snapshot| snapshot.get_metadata().index);
                let message = self.misread(message);
                let tells_commit = message.get_msg_type() == MessageType::MsgAppend && message.entries.is_empty();
                self.taken += message.entries.iter().map(weight).sum::<usize>();
                self.told_behind &= !self.has_caught_up();
                let (from, committed) = (message.from, self.committed());
                if let Err(e) = self.raw.step(message) {
                    tracing::debug!(error = %e, "raft rejected a message");
                }
                if needs_reset {
                    self.request_progress_reset();
                }
                if let Some(index) = snapshot {
                    self.adopt_snapshot(from, index);
                }
                self.update_ancestry();
                let last = self.raw.raft.raft_log.last_index();
                if tells_commit && self.committed() > committed && self.answered == (self.term(), from, last) {
                    self.told_commit = Some(last);
                }
                self.draw_timeout();
            }
        }
    }

    /// A member that waits for a snapshot answers heartbeats with its wish. One that answers them as others do has given the wish up,
    /// and a leader that kept it would send it no entries.
    fn forget_request(&mut self, message: &Message) {
        if message.get_msg_type() == MessageType::MsgHeartbeatResponse
            && message.term == self.term()
            && let Some(progress) = self.raw.raft.mut_prs().get_mut(message.from)
            && progress.state != ProgressState::Snapshot
        {
            progress.pending_request_snapshot = raft::INVALID_INDEX;
        }
    }

    /// Takes a learner's word for a voter's, where that mistake is planted.
    fn misread(&self, mut message: Message) -> Message {
        if mutation::is(Mutation::LearnerAckCounts)
            && message.get_msg_type() == MessageType::MsgAppendResponse
            && !message.reject
            && self.conf_state().learners.contains(&message.from)
            && let Some(other) = self.conf_state().voters.into_iter().find(|id| *id != self.raw.raft.id)
        {
            message.from = other;
        }
        message
    }

    /// The time, by the member's clock; all that follows happens then.
    pub fn set_time(&mut self, now: Duration) {
        self.now = now;
    }

    pub fn time(&self) -> Duration {
        self.now
    }

    /// When something is to be done that waits for nothing but time: read requests that may go, a commit index to be told.
    pub fn due(&self) -> Option<Duration> {
        let due = [self.rounds.due(self.confirms_reads()), self.confirmed.due(false), self.notice.due];
        due.into_iter().flatten().min().filter(|_| self.held.is_none())
    }

    /// Asks the leader for a snapshot that takes the place of this member's rows, at or after the end of its log. Until it comes, or the
    /// wish is given up, this member takes no entries; what it has in its log stays, and its vote.
    pub fn request_snapshot(&mut self) -> bool {
        !self.lacks_unapplied_entries() && self.raw.request_snapshot().is_ok()
    }

    /// The least index of a snapshot that was asked for; `None` when none is awaited.
    pub fn requested(&self) -> Option<u64> {
        Some(self.raw.raft.pending_request_snapshot).filter(|index| *index != raft::INVALID_INDEX)
    }

    /// Takes entries again instead of waiting for a snapshot.
    pub fn give_up_request(&mut self) {
        self.raw.raft.pending_request_snapshot = raft::INVALID_INDEX;
    }

    pub fn transfer(&mut self, to: u64) {
        self.raw.transfer_leader(to);
    }

    /// Repeats the last message of a transfer. Raft sends it once and blocks writes until the transfer
    /// times out, but the target may have been disconnected or unable to campaign.
    ///
    /// The repeats end half an election timeout before the leader serves leases again.
    pub fn repeat_transfer(&mut self) {
        let raft = &mut self.raw.raft;
        if let Some(to) = raft.lead_transferee
            && raft.election_elapsed <= raft.election_timeout() / 2
            && raft.prs().get(to).is_some_and(|progress| progress.matched == raft.raft_log.last_index())
            && !mutation::is(Mutation::TransferSentOnce)
        {
            raft.send_timeout_now(to);
        }
    }

    pub fn report_unreachable(&mut self, id: u64) {
        self.raw.report_unreachable(id);
    }

    pub fn report_snapshot(&mut self, id: u64, ok: bool) {
        self.raw.report_snapshot(id, if ok { SnapshotStatus::Finish } else { SnapshotStatus::Failure });
    }

    /// The log has made every group up to `number` durable.
    pub fn persisted(&mut self, number: u64) {
        // Readies after the last logged one wait for nothing more than those before them.
        let number = if number >= self.logged { self.handed } else { number };
        if number > self.durable {
            self.durable = number;
            while self.writing.front().is_some_and(|first| *first <= number) {
                self.writing.pop_front();
            }
            self.raw.on_persist_ready(number);
        }
    }

    /// The machine has applied everything up to `index`.
    pub fn applied(&mut self, index: u64) {
        if index > self.applied {
            self.applied = index;
            let done = index.max(self.replay_end);
            self.raw.advance_apply_to(done);
            self.store().trim(done);
        }
        // A snapshot that replaces damaged rows may stand where the machine stands already.
        self.taking_up = self.taking_up.filter(|snapshot| *snapshot > index);
    }

    /// Makes a committed change of the configuration effective.
    pub fn apply_change(&mut self, change: &ConfChangeV2) -> raft::Result<ConfState> {
        let removes = change.get_changes().iter().any(|c| c.get_change_type() == ConfChangeType::RemoveNode);
        if mutation::is(Mutation::RemovedStillCounts) && removes {
            return Ok(self.conf_state());
        }
        let conf = self.raw.apply_conf_change(change)?;
        self.store().set_conf_state(conf.clone());
        self.draw_timeout();
        // Raft leaves a leader that is no voter any more in its place, and then asks for its own progress, which is gone.
        if self.is_leader() && !conf.voters.contains(&self.raw.raft.id) {
            let term = self.term();
            self.raw.raft.become_follower(term, raft::INVALID_ID);
            self.draw_timeout();
        }
        Ok(conf)
    }

    // === effects ===

    /// True when [`RaftDriver::ready`] has something to give.
    pub fn has_ready(&self) -> bool {
        if self.held.is_some() { self.writing.is_empty() } else { self.raw.has_ready() }
    }

    /// Everything there is to do since the last call.
    pub fn ready(&mut self) -> DriverEffects {
        if self.held.is_some() {
            return self.held.take_if(|_| self.writing.is_empty()).unwrap_or_default();
        }
        let mut out = DriverEffects::default();
        self.taken = 0;
        self.next_round();
        self.withhold_campaign();
        loop {
            self.update_ancestry();
            self.tell_committed();
            if !self.raw.has_ready() {
                break;
            }
            let mut ready = self.raw.ready();
            let mut messages = ready.take_messages();
            last_heartbeats(&mut messages);
            out.reads.extend(ready.take_read_states().into_iter().map(|r| (r.request_ctx, r.index)));
            let accepted = Some(ready.snapshot()).filter(|snapshot| !snapshot.is_empty());
            let mark = accepted.map(|snapshot| self.accept(snapshot));
            out.snapshot = accepted.cloned().or(out.snapshot);
            self.raw.mut_store().append(ready.entries());
            let hard_state = ready.hs().cloned();
            if let Some(hs) = &hard_state {
                self.raw.mut_store().set_hard_state(hs.clone());
            }
            let committed = ready.take_committed_entries();
            let changes_members = committed.iter().any(|e| e.get_entry_type() == EntryType::EntryConfChangeV2);
            out.committed.extend(committed);
            self.given = out.committed.last().map_or(self.given, |e| self.given.max(e.index));
            let hard_state = hard_state.map(|hs| LogHardState { term: hs.term, vote: hs.vote, commit: hs.commit });
            if let Some(hs) = &hard_state
                && self.sworn.1 != (hs.term, hs.vote)
            {
                self.sworn = (ready.number(), (hs.term, hs.vote));
            }
            let mut after = ready.take_persisted_messages();
            self.drop_echo(&mut after);
            // A lone voter leads before its term is on disk. After a crash, it would give that term another epoch ID.
            if self.sworn.0 > self.durable { &mut after } else { &mut out.send }.extend(messages);
            // A heartbeat is answered at once, and a read asked for: all they say is that this member is in that term, which its disk
            // knows already.
            if self.sworn.0 <= self.durable {
                let speaks_of_term =
                    |m: &mut Message| matches!(m.get_msg_type(), MessageType::MsgHeartbeatResponse | MessageType::MsgReadIndex);
                out.send.extend(after.extract_if(.., speaks_of_term));
            }
            // Each deferred message takes a group. On a stalled disk they would fill the log's queue and block the loop.
            if self.writing.len() >= MAX_UNWRITTEN_GROUPS && !ready.must_sync() {
                after.clear();
            }
            let settles = changes_members && (hard_state.is_some() || self.unwritten.is_some());
            let must_sync = ready.must_sync() || mark.is_some() || settles;
            self.handed = ready.number();
            // A commit index alone is not worth a write: a member that forgets it learns it again, from its leader or by leading. Not so
            // that of a change of members: who was removed is told and stops, and the others, back from a power cut and one short, would
            // count on it for a quorum.
            if !must_sync && ready.entries().is_empty() && after.is_empty() {
                self.unwritten = hard_state.or(self.unwritten.take());
                self.raw.advance_append_async(ready);
                if self.durable >= self.logged {
                    self.persisted(self.logged);
                }
                continue;
            }
            let group = Group {
                number: ready.number(),
                hard_state: hard_state.or(self.unwritten.take()),
                entries: ready.entries().iter().map(to_log).collect(),
                must_sync,
                snapshot: mark,
            };
            out.log.push(LogWrite { group, after });
            self.logged = self.handed;
            self.writing.push_back(self.handed);
            self.raw.advance_append_async(ready);
        }
        self.hold_removal(out)
    }
}

impl RaftDriver {
    /// Moves raft's storage on to a snapshot that raft accepted. Returns what the log is to note of it.
    fn accept(&mut self, snapshot: &Snapshot) -> SnapshotMark {
        let meta = snapshot.get_metadata();
        let conf = meta.get_conf_state().clone();
        let mark = SnapshotMark { index: meta.index, term: meta.term, conf: conf.encode_to_vec().into() };
        self.raw.mut_store().install(meta.index, meta.term, conf);
        self.given = self.given.max(meta.index);
        self.taking_up = Some(meta.index).filter(|_| !mutation::is(Mutation::ElectionDuringInstall));
        mark
    }

    /// Takes the answer to an append that only told the commit index out of what is to leave: the leader has had the same answer, and
    /// nothing it does depends on a second. At most one is left out for each commit index, so that a leader that lost the first one
    /// gets another with the next append.
    fn drop_echo(&mut self, after: &mut Vec<Message>) {
        let is_answer = |m: &Message| m.get_msg_type() == MessageType::MsgAppendResponse && !m.reject;
        if let Some(index) = self.told_commit.take()
            && let Some(at) = after.iter().rposition(|m| is_answer(m) && m.index == index)
        {
            after.remove(at);
        }
        if let Some(m) = after.iter().rfind(|m| is_answer(m)) {
            self.answered = (m.term, m.to, m.index);
        }
    }
}
