//! The loop: one task that feeds the driver and carries out its effects, on the thread on which the peers' messages come and go.
//!
//! Order of effects, each with its why: log groups first (their write is the slowest step), then a leader's messages (they travel
//! while its disk writes), then committed entries to the apply thread, then read rounds. A follower's answers leave from the log's
//! own callback, after the sync that covers them.
//! What the loop does for snapshots, proposals and reads has a file each below this one.

mod catch_up;
mod elections;
mod failover;
mod forward;
mod health;
mod history;
mod leadership;
mod leases;
mod log;
mod proposals;
mod reads;
mod snapshots;
mod timer;

pub(super) use self::log::Log;
use self::timer::LoopTimer;
use super::apply::ApplyTasks;
use super::corruption::CorruptionMonitor;
use super::driver::{DriverEffects, RaftDriver};
use super::entry_room::entry_bytes;
use super::forwarding::{AcceptedBatches, InFlight};
use super::handle::{Inner, ProposeError, Reply};
use super::inbox::{ApplyTask, CheckedChange, LoopEvent, PERSISTED, PROPOSAL, READ, READ_REQUEST, SnapshotConsumer};
use crate::data_dir::raft_types::conf_state;
use crate::env::abort;
use crate::env::failpoint::{self, Failpoint};
use crate::env::mutation::{self, Mutation};
use crate::queue::{Classes, Receiver};
use crate::snapshot::PinnedSnapshot;
use crate::state::{ApplyError, ApplyResponse};
use crate::types::MemberId;
use crate::wal::{Group, SnapshotMark, WalError, WalTask, WalWriter};
use bytes::{BufMut, Bytes, BytesMut};
use crossbeam_channel::RecvError;
use proposals::{EntryPace, Proposals};
use prost::Message as _;
use prost::encoding::{WireType, encode_key, encode_varint};
use quorate_proto::entry::{self, Command, Proposal, command::Op};
use quorate_proto::peer::BatchId;
use quorate_proto::state::{MemberChange, MemberChangeKind};
use raft::eraftpb::{ConfChangeSingle, ConfChangeType, ConfChangeV2, ConfState, Entry, Message, MessageType, Snapshot};
use reads::{LocalReadState, ReadIndexRequest};
use snapshots::{SnapshotInstall, SnapshotUsage};
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::Poll;
use std::time::Duration;
use tokio::runtime::Handle;

/// Raft messages to one peer.
pub struct PeerMessage {
    pub to: MemberId,
    pub message: Message,
}

/// The state of the connections to one peer.
#[derive(Clone, Copy, Debug, Default)]
pub struct PeerLink {
    /// Identifies the open connection for proposals. While it lasts, no forwarded proposal is lost.
    pub session: Option<u64>,
    /// The peer's limit for this member's uncommitted proposals, if it has stated one.
    pub max_forwarded_bytes: Option<u64>,
    /// The size of the proposals that wait for that connection.
    pub queued_bytes: usize,
    /// The last attempt to connect was refused, so the peer's process has probably ended.
    pub is_refused: bool,
    /// Increases while a large message from the peer is arriving.
    pub partial_reads: u64,
}

/// The way to the peers. Calls never block: what cannot be queued is dropped and reported as unreachable.
pub trait PeerSink: Send + Sync {
    fn send(&self, messages: Vec<Message>);
    /// Hands encoded proposals of our clients to the leader. Called only if its link has a session.
    fn forward(&self, _leader: MemberId, _id: BatchId, _proposals: Vec<Bytes>) {}
    fn link(&self, _peer: MemberId) -> PeerLink {
        PeerLink::default()
    }
    /// Where the peers' connections live: the loop runs beside them, so that no message changes threads. `None` gives it a thread of its own.
    fn home(&self) -> Option<Handle> {
        None
    }
}

/// A lone member has nobody to talk to.
impl PeerSink for () {
    fn send(&self, _: Vec<Message>) {}
}

/// Time between two ticks of a leader without followers while no lease is about to end: less than any lease lives.
const LONE_TICK: Duration = Duration::from_millis(500);
/// Inputs taken at once.
const MAX_INPUTS: usize = 1024;

pub(super) struct RaftLoop {
    pub driver: RaftDriver,
    pub inner: Arc<Inner>,
    pub inbox: Receiver<LoopEvent>,
    pub wal: Box<dyn Log>,
    pub apply: ApplyTasks,
    pub peers: Arc<dyn PeerSink>,
    pub tick: Duration,
    /// Entries kept for followers that lag, before the durable applied position.
    pub catch_up_entries: u64,
    pub no_sync: bool,
    /// Set only by the simulator: Raft's own timers alone decide who leads.
    pub is_plain_raft: bool,
    waiting: Proposals,
    in_flight: InFlight,
    accepted: AcceptedBatches,
    /// Lost proposals were queued again after this turn's proposals.
    has_requeued: bool,
    health: health::Health,
    failover: failover::Failover,
    elections: elections::Elections,
    history: history::HistoryReports,
    pace_of_entries: EntryPace,
    /// Followers whose clients made some of those that wait.
    forwarders: Vec<MemberId>,
    /// Proposals that this member makes as the leader. They count only while it leads: they are never forwarded.
    own: VecDeque<Bytes>,
    /// Readers for the next round, and when each came.
    readers: Vec<(Duration, u64)>,
    round: Option<ReadIndexRequest>,
    next_context: u64,
    /// Rounds that are answered and wait for the machine: index and readers.
    answered: Vec<(u64, Vec<u64>)>,
    transfer: Option<(MemberId, u64)>,
    changes: VecDeque<CheckedChange>,
    fresh: LocalReadState,
    /// As `fresh`, of any leader: when its machine has what the leaders before it left.
    caught_up: LocalReadState,
    /// The leases' clock runs here.
    keeps_time: bool,
    /// The log's last index at the previous tick.
    last_index_at_tick: u64,
    expiry: leases::Expiry,
    /// A view was asked for and has not come.
    view_asked: bool,
    /// How the view for followers is getting on.
    view_use: SnapshotUsage,
    catch_ups: catch_up::CatchUps,
    installing: Option<SnapshotInstall>,
    /// The durable rows reach this entry: the log up to it is kept for followers alone.
    durable: u64,
    /// The store's size at the last checkpoint. The loop does not ask RocksDB, because that takes RocksDB's mutex.
    store_bytes: u64,
    /// The log is durable up to here, by a write of this thread; the driver is to be told.
    written: Option<u64>,
    /// When this thread may write the log again by itself.
    writes_from: Duration,
    integrity: CorruptionMonitor,
}

/// The next input once one of `classes` is there, or what there is when `wake` comes first.
async fn next(
    inbox: &Receiver<LoopEvent>,
    classes: Classes,
    alarm: &mut LoopTimer,
    wake: Duration,
) -> Result<Option<LoopEvent>, RecvError> {
    alarm.set(wake);
    std::future::poll_fn(|cx| match inbox.poll_some(classes, cx) {
        Poll::Ready(input) => Poll::Ready(input.map(Some)),
        Poll::Pending => alarm.poll(cx).map(|()| {
            inbox.stop_waiting();
            Ok(inbox.try_recv().ok())
        }),
    })
    .await
}

impl RaftLoop {
    #[allow(clippy::too_many_arguments)]
    pub fn new(
        driver: RaftDriver,
        inner: Arc<Inner>,
        inbox: Receiver<LoopEvent>,
        wal: Box<dyn Log>,
        apply: ApplyTasks,
        peers: Arc<dyn PeerSink>,
        tick: Duration,
        catch_up_entries: u64,
        no_sync: bool,
        life: u32,
        integrity: CorruptionMonitor,
    ) -> Self {
        // Contexts of an earlier life may still be answered: those of two lives differ.
        let next_context = u64::from(life) << 32;
        let (durable, health) = (driver.applied_index(), health::Health::new(inner.limits));
        Self {
            in_flight: InFlight::new(inner.member_id, life),
            accepted: AcceptedBatches::default(),
            has_requeued: false,
            failover: failover::Failover::new(health.timeout, tick),
            health,
            elections: elections::Elections::default(),
            history: history::HistoryReports::default(),
            store_bytes: inner.store.compressed_bytes(),
            driver,
            inner,
            inbox,
            wal,
            apply,
            peers,
            tick,
            catch_up_entries,
            no_sync,
            is_plain_raft: false,
            waiting: Proposals::default(),
            pace_of_entries: EntryPace::default(),
            forwarders: Vec::new(),
            own: VecDeque::new(),
            readers: Vec::new(),
            round: None,
            next_context,
            answered: Vec::new(),
            transfer: None,
            changes: VecDeque::new(),
            fresh: LocalReadState::default(),
            caught_up: LocalReadState::default(),
            keeps_time: false,
            last_index_at_tick: 0,
            expiry: leases::Expiry::IDLE,
            view_asked: false,
            view_use: SnapshotUsage::default(),
            catch_ups: catch_up::CatchUps::default(),
            installing: None,
            durable,
            written: None,
            writes_from: Duration::ZERO,
            integrity,
        }
    }

    /// Runs until told to stop.
    pub async fn run(mut self) {
        self.begin();
        let mut next_tick = self.inner.time.now() + self.tick;
        let mut alarm = LoopTimer::new(&self.inner.time);
        'run: loop {
            self.work();
            if !self.inbox.is_empty() {
                // What there is to say leaves first, and what the peers say meanwhile comes in.
                tokio::task::yield_now().await;
            }
            // Apply looks at the wish after it moved the index, and the index is looked at after the wish was spoken: one sees the other.
            let waits = self.waits_for_apply();
            self.inner.applied_wanted.store(waits, Ordering::SeqCst);
            std::sync::atomic::fence(Ordering::SeqCst);
            let moved = waits && self.installing.is_none() && self.inner.shared.applied_index() > self.driver.applied_index();
            // Whoever joins a lone member is spoken to soon.
            next_tick = next_tick.min(self.driver.time() + self.pace());
            let gathered = self.pace_of_entries.gathers(self.driver.time());
            let wake = self.driver.due().into_iter().chain(gathered).fold(next_tick, Duration::min);
            let mut taken = 0;
            let mut input = match moved {
                true => self.inbox.try_recv().ok(),
                false => {
                    let due = wake.max(self.inner.time.now());
                    let Ok(input) = next(&self.inbox, self.wakes_for(), &mut alarm, wake).await else { break };
                    self.record_wake_delay(self.inner.time.now().saturating_sub(due));
                    input
                }
            };
            while let Some(i) = input {
                if matches!(i, LoopEvent::Stop) {
                    break 'run;
                }
                self.take(i);
                taken += 1;
                input = if taken < MAX_INPUTS { self.inbox.try_recv().ok() } else { None };
            }
            let now = self.inner.time.now();
            if now >= next_tick {
                if self.driver.is_leader() && now.saturating_sub(next_tick) >= self.tick {
                    self.inner.meter.late_heartbeat();
                }
                self.tick(now);
                // Time lost to a pause is not made up for by a burst of ticks.
                next_tick = (next_tick + self.pace()).max(now);
            }
        }
        self.inner.store.close();
        // A view holds its rows' files; nobody is sent it any more.
        *self.inner.view.lock() = None;
        self.apply.send(ApplyTask::Stop);
        if let Err(e) = self.wal.close() {
            tracing::error!(error = %e, "the log did not close cleanly");
        }
    }

    /// Time between two ticks. A leader without followers has no heartbeats to send and no votes to ask for: what is left to time are leases.
    fn pace(&self) -> Duration {
        let is_alone = self.driver.is_leader() && self.driver.alone();
        let rests = is_alone && self.inner.clock.lock().is_quiet(self.driver.time() + LONE_TICK);
        if rests { self.tick.max(LONE_TICK) } else { self.tick }
    }

    /// What the loop has a use for at once.
    fn wakes_for(&self) -> Classes {
        // While a round is under way readers only gather for the next.
        let classes = Classes::URGENT
            .and(PERSISTED, self.driver.waits_for_log())
            .and(READ, self.round.is_none())
            .and(READ_REQUEST, !self.driver.confirms_reads());
        if self.pace_of_entries.gathers(self.driver.time()).is_some() {
            return classes;
        }
        // While the log writes all that it may, more proposals would only be put aside: they can wait for it too.
        let proposals = !self.driver.is_leader() || !self.driver.is_replicating();
        let waits = !self.waiting.is_empty() || !self.own.is_empty();
        classes.and(PROPOSAL, proposals).and(PERSISTED, waits).and_both(PROPOSAL, PERSISTED)
    }

    /// Makes a lone voter lead at once. It is called before the first input, and again after a replay.
    pub fn begin(&mut self) {
        if self.driver.lone_voter() {
            self.driver.campaign();
        }
    }

    /// One tick of raft's clock, and all that waits for time to pass.
    pub fn tick(&mut self, now: Duration) {
        self.driver.set_time(now);
        if self.is_plain_raft {
            self.driver.tick();
            self.check_health();
        } else {
            self.tick_raft(now);
            self.check_health();
            self.tick_leadership();
        }
        self.tick_history();
        self.forget_the_late(now);
        self.retry_reads(now);
        self.tick_leases(now);
        self.drop_old_view(now);
        self.enfranchise();
        if let Some(index) = self.integrity.database_to_keep(&self.inner, now) {
            self.apply.send(ApplyTask::KeepDatabase(index));
        }
        for op in self.integrity.tick(&mut self.driver, &self.inner, &self.health.peers, now) {
            self.propose_own(op);
        }
    }

    /// Lets go of what nobody waits for any more: while there is no leader it would pile up, and be carried out long after its client
    /// was told that it timed out.
    fn forget_the_late(&mut self, now: Duration) {
        let timeout = self.inner.limits.timeout;
        self.waiting.forget(now, timeout);
        self.in_flight.expire(now, timeout);
        self.readers.retain(|(came, _)| now.saturating_sub(*came) < timeout);
    }

    pub fn take(&mut self, input: LoopEvent) {
        // After a pause, the previous time would make a new request look expired.
        self.driver.set_time(self.inner.time.now());
        match input {
            LoopEvent::Propose(bytes, claim) => self.enqueue(self.driver.time(), bytes, claim),
            LoopEvent::Forwarded(from, id, proposals) => self.accept_forwarded(from, id, proposals),
            LoopEvent::ChangeMembers(change) => self.take_change(change),
            LoopEvent::Read(sequence) => self.readers.push((self.driver.time(), sequence)),
            LoopEvent::ClearLeaseRecords => self.clear_lease_records(),
            LoopEvent::Transfer { to, sequence } => self.start_transfer(to, sequence),
            LoopEvent::Heirs(answer) => drop(answer.send(self.transfer_candidates())),
            LoopEvent::Peer(messages) => {
                self.inner.entry_room.dequeue(entry_bytes(&messages));
                for mut message in messages {
                    if !self.admit(&message) {
                        continue;
                    }
                    if let Some(standing) = self.integrity.hear(&mut message, &self.inner) {
                        self.failover.evidence.record_preference(message.from, standing.preference, standing.newest.0);
                    }
                    // A snapshot counts only with its rows, and those come another way.
                    if message.get_msg_type() != MessageType::MsgSnapshot {
                        self.step_message(message);
                    }
                }
            }
            LoopEvent::Persisted(number) => self.persisted(number),
            LoopEvent::ViewReady(view) => self.view_ready(view),
            LoopEvent::Pin(answer) => self.apply.send(ApplyTask::View(SnapshotConsumer::Reader(answer))),
            LoopEvent::Snapshot { message, complete, answer } => drop(answer.send(self.take_snapshot(message, complete))),
            LoopEvent::Applied(index) => self.applied(index),
            LoopEvent::DatabaseKept(index) => self.integrity.kept_for = index,
            LoopEvent::Installed(ancestry) => {
                let index = ancestry.position().last_index;
                self.driver.histories.log.inherit(ancestry);
                self.installed(index);
                self.applied(index);
            }
            LoopEvent::ApplyChange { change, reply } => {
                let _ = reply.send(self.reconfigure(&change));
            }
            LoopEvent::Checkpointed { index, store_bytes } => {
                (self.durable, self.store_bytes) = (index, store_bytes);
                self.trim_log();
            }
            LoopEvent::DiskFull => self.trim_log(),
            LoopEvent::Unreachable(id) => self.driver.report_unreachable(id),
            LoopEvent::SnapshotStatus { id, ok } => self.view_sent(id, ok),
            LoopEvent::Stop => {}
        }
    }

    /// Makes a committed change of the configuration effective and gives the new one.
    pub fn reconfigure(&mut self, change: &ConfChangeV2) -> ConfState {
        // A view from before the change does not know the members it brought, and they would refuse it.
        self.drop_view();
        match self.driver.apply_change(change) {
            Ok(conf) => conf,
            Err(e) => {
                tracing::error!(error = %e, "raft rejected a configuration change");
                self.driver.conf_state()
            }
        }
    }

    /// Moves everything that can move.
    pub fn work(&mut self) {
        self.driver.store().begin_turn();
        loop {
            self.advance();
            // What was carried out may call for more at once: a write that is done already, the round after one that was answered.
            match self.written.take() {
                Some(number) => self.persisted(number),
                None if std::mem::take(&mut self.has_requeued) || self.driver.has_ready() => {}
                None => break,
            }
        }
        self.publish();
        self.inner.entry_room.publish(self.driver.entry_room());
    }

    fn advance(&mut self) {
        self.driver.set_time(self.inner.time.now());
        self.look_at_applied();
        self.track_catch_up();
        self.continue_expiry();
        self.propose();
        self.start_round();
        let effects = self.driver.ready();
        self.carry_out(effects);
        let fenced = self.inner.is_fenced();
        if fenced {
            // Rows that are not to be trusted must not become another member's.
            self.drop_view();
        }
        if !self.view_asked && !fenced && std::mem::take(&mut self.driver.store().snapshot_state().wanted) {
            self.view_asked = true;
            self.apply.send(ApplyTask::View(SnapshotConsumer::Followers));
        }
    }

    fn persisted(&mut self, number: u64) {
        self.elections.unsynced_for = Duration::ZERO;
        self.driver.persisted(number);
        self.install(number);
    }

    /// Takes note of what was applied since the last turn. Apply sends no word of it while nobody waits for it: see
    /// [`RaftLoop::waits_for_apply`].
    fn look_at_applied(&mut self) {
        self.applied(self.inner.shared.applied_index());
    }

    fn applied(&mut self, index: u64) {
        // While a snapshot is taken up only its own end counts: entries before it may end at the very same index.
        if self.installing.is_some() {
            return;
        }
        let was_replaying = self.driver.is_replaying();
        self.driver.applied(index);
        if was_replaying && !self.driver.is_replaying() {
            self.begin();
        }
        self.release_reads(index);
    }

    /// Whether something is to happen as soon as apply goes on.
    fn waits_for_apply(&self) -> bool {
        let g = &self.inner.gauges;
        let becoming =
            self.driver.is_leader() && !(self.keeps_time && (g.reads_are_fresh.load(Ordering::Relaxed) || !self.driver.alone()));
        let needs_room = !self.driver.has_caught_up() || self.driver.is_replaying() || self.expiry.has_more;
        becoming || needs_room || !self.answered.is_empty() || self.installing.is_some()
    }

    // === effects ===

    fn carry_out(&mut self, mut effects: DriverEffects) {
        // Known here before a follower can know it.
        self.inner.gauges.committed.store(self.driver.committed(), Ordering::Release);
        self.inner.gauges.confirming.store(self.driver.confirms_reads(), Ordering::Release);
        if self.driver.transferring() {
            // Before the word that hands leadership over is on its way.
            self.inner.gauges.sure_until.store(0, Ordering::Release);
        }
        self.requeue_lost(&effects);
        if let Some(snapshot) = effects.snapshot {
            let index = snapshot.get_metadata().index;
            let number = effects.log.iter().filter(|w| w.group.snapshot.is_some()).map(|w| w.group.number).max().unwrap_or(0);
            self.installing = Some(SnapshotInstall { number, snapshot: Some(snapshot), index, held: Vec::new() });
        }
        for mut write in std::mem::take(&mut effects.log) {
            if self.no_sync {
                write.group.must_sync = false;
            }
            self.attach_digest(&mut write.after);
            self.driver.stamp(&mut write.after);
            self.log(write.group, write.after);
        }
        if !effects.send.is_empty() {
            self.attach_digest(&mut effects.send);
            self.attach_reports(&mut effects.send);
            self.send(effects.send);
        }
        if let Some(last) = effects.committed.last() {
            if self.inner.timeline.is_on() {
                self.inner.timeline.committed(last.index, self.inner.time.now());
            }
            match &mut self.installing {
                Some(installing) => installing.held.extend(effects.committed),
                None => {
                    // Alone there are no heartbeats to send meanwhile; with more to write, apply and log work side by side.
                    let is_free = self.driver.alone() && self.inbox.is_empty() && self.waiting.is_empty();
                    self.apply.entries(effects.committed, is_free && !self.inner.store.has_slow_reads());
                }
            }
        }
        if !effects.reads.is_empty() {
            self.answer_rounds(effects.reads);
        }
    }
}
