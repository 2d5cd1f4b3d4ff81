//! The applier: runs the machine over committed entries, answers those who wait, tells the watchers.
//!
//! It has a thread, which takes its tasks in order. While nothing waits there, the loop may have an entry applied on its own thread:
//! see [`ApplyTasks::entries`].

use super::checkpointer::give_up;
use super::handle::{Inner, Reply};
use super::hasher::HashWorker;
use super::inbox::{ApplyTask, CheckpointTask, LoopEvent};
use crate::data_dir::ancestry_of;
use crate::data_dir::open::check_consistent;
use crate::data_dir::raft_types::{configuration, from_log};
use crate::engine::EngineError;
use crate::env::paths::{self, Path};
use crate::lease::ExpirySize;
use crate::mvcc::{EventSink, Store};
use crate::queue::{Receiver, Sender};
use crate::state::{Applied, ApplyHost, EntryResult, LeaseChange, StateMachine, brief};
use crate::wal::Replay;
use parking_lot::{Mutex, MutexGuard};
use prost::Message as _;
use quorate_proto::entry::Batch;
use quorate_proto::state::MemberChange;
use raft::eraftpb::{ConfChangeV2, ConfState, Entry, EntryType, Snapshot};
use std::cell::Cell;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// The leases that change under one hold of the clock's lock, which the Raft loop takes at every tick.
const LEASE_BATCH: usize = 1024;
/// The batches of a new leader's leases that delay the next entry, by about 1 ms each.
const INHERITED_BATCHES: usize = 8;
/// A checkpoint follows this many entries even if they wrote nothing, because the WAL's index grows with each.
const MAX_ENTRIES_PER_CHECKPOINT: u64 = 100_000;

/// The loop's way to the applier.
pub(super) struct ApplyTasks {
    pub queue: Sender<ApplyTask>,
    pub applier: Arc<Mutex<Applier>>,
}

impl ApplyTasks {
    /// Leaves a task to the applier's thread. There is none any more only when the member has stopped.
    pub fn send(&self, task: ApplyTask) {
        let _ = self.queue.send(task);
    }

    /// Has committed entries applied: at once if `is_free`, when the caller has nothing better to do and the machine is at rest.
    /// That spares two changes of threads.
    pub fn entries(&self, entries: Vec<Entry>, is_free: bool) {
        let back = match is_free.then(|| self.applier.try_lock()).flatten() {
            Some(mut applier) => applier.apply_now(entries),
            None => Err(entries),
        };
        match back {
            // To freeze may mean to wait for the disk.
            Ok(true) => self.send(ApplyTask::Freeze),
            Ok(false) => {}
            Err(entries) => self.send(ApplyTask::Entries(entries)),
        }
    }
}

pub(super) struct Applier {
    pub machine: StateMachine,
    pub inner: Arc<Inner>,
    pub checkpointer: Sender<CheckpointTask>,
    /// This thread's own queue.
    pub tasks: Sender<ApplyTask>,
    pub sink: Box<dyn EventSink>,
    /// Gives the loop a committed change of raft's configuration and waits for the new one; `None` when the loop has ended.
    pub reconfigure: Reconfigure,
    /// The loop ended while a change of the configuration waited for it: nothing more is applied.
    pub ended: bool,
    pub hasher: HashWorker,
    /// Raft's term at startup, until an entry of a later term is applied or a snapshot replaces the database.
    ///
    /// Rows that are ahead of the applied index come from entries that were committed by this term. The WAL
    /// may lack those entries, because a restarted leader's snapshot can have such rows too.
    pub startup_term: Option<u64>,
    /// The applied index at the last freeze.
    pub frozen_index: u64,
}

/// What an entry meets while it is applied.
struct Host<'a> {
    inner: &'a Inner,
    checkpointer: &'a Sender<CheckpointTask>,
    /// When the command before was done.
    last: Cell<Duration>,
}

impl ApplyHost for Host<'_> {
    fn awaits(&self, origin: u64, sequence: u64) -> bool {
        origin == self.inner.member_id && self.inner.ports.is_awaited(sequence)
    }

    fn ran(&self, op: &'static str, well: bool) {
        let now = self.inner.time.now();
        self.inner.meter.applied(op, well, now.saturating_sub(self.last.replace(now)));
    }

    fn make_room(&self, store: &Store) -> Result<(), EngineError> {
        if store.freeze_rows() {
            let _ = self.checkpointer.send(CheckpointTask::Checkpoint(None));
        }
        Ok(())
    }
}

pub(super) type Reconfigure = Box<dyn Fn(ConfChangeV2) -> Option<ConfState> + Send>;

/// Asks the loop's thread.
pub(super) fn ask_loop(inbox: Sender<LoopEvent>) -> Reconfigure {
    Box::new(move |change| {
        let (reply, conf) = crate::queue::bounded(1);
        let _ = inbox.send(LoopEvent::ApplyChange { change, reply });
        conf.recv().ok()
    })
}

/// Runs tasks until [`ApplyTask::Stop`], which leaves a checkpoint so that the next start has
/// nothing to replay.
pub(super) fn run(applier: &Mutex<Applier>, tasks: &Receiver<ApplyTask>) {
    while let Ok(task) = tasks.recv() {
        match task {
            ApplyTask::Install(snapshot) => {
                let is_done = applier.lock().ask_install(&snapshot);
                if is_done.recv().is_ok() {
                    applier.lock().installed(&snapshot);
                }
            }
            task => {
                if !applier.lock().step(task) {
                    return;
                }
            }
        }
    }
}

/// Going on would diverge from the other members.
fn cannot_apply(e: &EngineError) -> ! {
    tracing::error!(error = %e, "cannot apply an entry; stopping this member. Its data on disk is unchanged");
    give_up(e);
}

impl Applier {
    /// Does any task but an install, which waits for the checkpointer; false when it is to stop.
    pub fn step(&mut self, task: ApplyTask) -> bool {
        match task {
            ApplyTask::Entries(entries) => entries.into_iter().for_each(|entry| self.apply_queued(entry)),
            ApplyTask::Replay(replay) => self.replay(&replay),
            ApplyTask::Install(_) => unreachable!("an install is done in two halves"),
            ApplyTask::Freeze => self.settle(),
            ApplyTask::InheritLeases => self.inherit_leases(),
            ApplyTask::DropDeadlines(deadlines) => drop(deadlines),
            ApplyTask::KeepDatabase(index) => {
                self.settle();
                let _ = self.checkpointer.send(CheckpointTask::KeepDatabase(index));
            }
            ApplyTask::StoreCatchUpTarget(target) => drop(self.checkpointer.send(CheckpointTask::StoreCatchUpTarget(target))),
            ApplyTask::View(whom) => {
                self.settle();
                let _ = self.checkpointer.send(CheckpointTask::View(whom));
            }
            ApplyTask::Stop => {
                self.settle();
                let _ = self.checkpointer.send(CheckpointTask::Stop);
                return false;
            }
        }
        true
    }

    /// Applies one entry on this thread, and waits for a checkpoint if the memtables are full.
    fn apply_queued(&mut self, entry: Entry) {
        let (index, revoked_leases) = (entry.index, self.inner.shared.revoked_leases());
        if !self.apply(std::iter::once((entry, None))) {
            // The next start goes on with the entry that was not applied.
            return;
        }
        if self.inner.shared.revoked_leases() > revoked_leases {
            self.size_expiry(index);
        }
        // The index was moved before; see the loop's side.
        std::sync::atomic::fence(Ordering::SeqCst);
        if self.inner.applied_wanted.load(Ordering::SeqCst) {
            let _ = self.inner.inbox.send(LoopEvent::Applied(index));
        }
        let store = self.machine.store();
        if self.wants_freeze() && (store.policy().has_keeper || !store.freeze_waits()) {
            self.settle();
        }
    }

    /// Counts the keys of a leader's due leases, because its Raft loop must not read the database.
    fn size_expiry(&self, index: u64) {
        let due = {
            let clock = self.inner.clock.lock();
            if clock.is_held(self.inner.time.wall()) {
                Vec::new()
            } else {
                clock.due(self.inner.time.now(), ExpirySize::MAX_LEASES)
            }
        };
        // Without a size, the next tick proposes a small command, whose revocation reports the error.
        let size = ExpirySize::count(self.machine.store(), &due, ExpirySize::MAX_KEYS);
        *self.inner.expiry_size.lock() = size.ok().map(|size| (index, size));
    }

    fn wants_freeze(&self) -> bool {
        self.machine.store().wants_freeze() || self.machine.position().index >= self.frozen_index + MAX_ENTRIES_PER_CHECKPOINT
    }

    fn replay(&mut self, replay: &Replay) {
        paths::hit(Path::ReplayedFromDisk);
        for entry in replay.entries_after(self.machine.position().index) {
            match entry {
                Ok(entry) => self.apply_queued(from_log(entry)),
                // The next start checks the WAL, and reports any damage.
                Err(error) => cannot_apply(&EngineError::Io(error.to_string())),
            }
        }
    }

    /// Sets the deadlines of some of a new leader's leases. The rest queues behind the entries that commit meanwhile.
    fn inherit_leases(&self) {
        let mut clock = self.inner.clock.lock();
        for _ in 0..INHERITED_BATCHES {
            if !clock.inherit(|first| self.inner.shared.leases_from(first, LEASE_BATCH)) {
                return;
            }
            MutexGuard::bump(&mut clock);
        }
        let _ = self.tasks.send(ApplyTask::InheritLeases);
    }

    /// Applies entries on the loop's thread, if they are the next, none takes long, and no change of the configuration is among them, which would
    /// wait for that thread. True when the rows are to be frozen. What is not applied comes back.
    fn apply_now(&mut self, entries: Vec<Entry>) -> Result<bool, Vec<Entry>> {
        // The thread may have taken a task out of the queue and not begun it.
        let is_next = entries.first().is_some_and(|e| e.index == self.machine.position().index + 1);
        let is_normal = |e: &Entry| is_next && e.get_entry_type() == EntryType::EntryNormal;
        let may = |e: &Entry| if is_normal(e) { brief(&e.data) } else { None };
        let Some(batches) = entries.iter().map(may).collect::<Option<Vec<_>>>() else {
            return Err(entries);
        };
        paths::hit(Path::AppliedOnRaftThread);
        self.apply(entries.into_iter().zip(batches.into_iter().map(Some)));
        Ok(self.wants_freeze())
    }

    /// False when the loop ended in between.
    fn apply(&mut self, entries: impl Iterator<Item = (Entry, Option<Batch>)>) -> bool {
        match self.entries(entries) {
            Ok(true) => {
                self.stand();
                true
            }
            Ok(false) => false,
            Err(e) => cannot_apply(&e),
        }
    }

    fn settle(&mut self) {
        self.frozen_index = self.machine.position().index;
        if self.machine.settle(true) {
            let _ = self.checkpointer.send(CheckpointTask::Checkpoint(Some(self.machine.position())));
        }
    }

    /// Has the checkpointer take up a snapshot whose rows wait in their folder and whose mark the log holds.
    pub fn ask_install(&mut self, snapshot: &Snapshot) -> Receiver<()> {
        let (done, is_done) = crate::queue::bounded(1);
        self.inner.meter.installing(true);
        self.machine.begin_install();
        let _ = self.checkpointer.send(CheckpointTask::Install { index: snapshot.get_metadata().index, done });
        is_done
    }

    /// Goes on from a snapshot that the checkpointer has taken up.
    pub fn installed(&mut self, snapshot: &Snapshot) {
        let index = snapshot.get_metadata().index;
        (self.startup_term, self.frozen_index) = (None, index);
        if let Err(e) = self.machine.reload() {
            tracing::error!(error = %e, "cannot read a received snapshot; stopping this member");
            give_up(&e);
        }
        self.inner.standing.rebuilt(self.machine.position());
        self.stand();
        let found = self.machine.position().index;
        assert!(found == index, "a snapshot announced at entry {index} holds the data of entry {found}");
        let revision = self.machine.store().revision();
        paths::hit(Path::SnapshotInstalled);
        tracing::info!(index, revision, "installed a snapshot");
        self.inner.meter.installing(false);
        self.sink.reset(revision);
        let _ = self.checkpointer.send(CheckpointTask::Sweep);
        let ancestry = ancestry_of(&self.machine, self.inner.cluster_id);
        self.inner.origin.store(ancestry.origin, Ordering::Relaxed);
        let _ = self.inner.inbox.send(LoopEvent::Installed(ancestry));
    }

    /// Applies entries in order, each with what it holds where that is decoded already; false when the loop ended in between, and with it
    /// everything that follows.
    fn entries(&mut self, entries: impl Iterator<Item = (Entry, Option<Batch>)>) -> Result<bool, EngineError> {
        for (e, batch) in entries {
            if self.ended {
                return Ok(false);
            }
            if e.index <= self.machine.position().index {
                continue;
            }
            if self.startup_term.take_if(|term| e.term > *term).is_some() {
                check_consistent(&self.machine)?;
            }
            match e.get_entry_type() {
                EntryType::EntryNormal => {
                    let began = self.inner.time.now();
                    let host = Host { inner: &self.inner, checkpointer: &self.checkpointer, last: Cell::new(began) };
                    self.machine.begin_entry(e.index, e.term, &e.context);
                    let applied = match batch.filter(|_| !e.data.is_empty()) {
                        Some(batch) => self.machine.apply_batch(e.index, e.term, batch, &host)?,
                        None => self.machine.apply(e.index, e.term, e.data, &host)?,
                    };
                    if applied.digest_begun {
                        self.inner.standing.began(e.index);
                    }
                    if let Some(wanted) = applied.hash {
                        self.hasher.hash(&self.inner, e.index, wanted);
                    }
                    self.tell(e.index, began, applied);
                }
                EntryType::EntryConfChangeV2 | EntryType::EntryConfChange => self.change(e)?,
            }
            self.inner.standing.mark(self.machine.position());
        }
        Ok(!self.ended)
    }

    /// Says where this member stands after what it applied, and whether it is set aside.
    fn stand(&self) {
        self.inner.standing.moved(self.machine.position());
        let fenced = self.inner.is_fenced();
        let changed = self.inner.fenced.send_if_modified(|was| std::mem::replace(was, fenced) != fenced);
        match (changed, fenced) {
            (true, true) => {
                tracing::error!("data on this member differs from the majority; it refuses requests until it has been rebuilt")
            }
            (true, false) => tracing::info!("this member was rebuilt and its data compared; accepting requests again"),
            _ => {}
        }
    }

    /// Answers for what an entry did, whose application began at `began`, and tells the watches.
    fn tell(&self, index: u64, began: Duration, applied: Applied) {
        if self.inner.timeline.is_on() {
            let mine = applied.results.iter().filter(|r| r.origin == self.inner.member_id).map(|r| r.sequence);
            self.inner.timeline.applied(index, began, self.inner.time.now(), mine);
        }
        if !applied.leases.is_empty() {
            let mut clock = self.inner.clock.lock();
            let mut now = self.inner.time.now();
            for (count, change) in (1..).zip(applied.leases) {
                // A migration changes every lease, which must not block the Raft loop. Its hold ends with the last
                // change, so no lease expires meanwhile. An older `now` would shorten a renewal from the pause.
                if count % LEASE_BATCH == 0 {
                    MutexGuard::bump(&mut clock);
                    now = self.inner.time.now();
                }
                match change {
                    LeaseChange::Granted { id, ttl, has_record } => {
                        self.inner.meter.lease_granted(id, ttl);
                        clock.granted(id, ttl, has_record, now);
                    }
                    LeaseChange::Hold { until_ms } => clock.set_hold(until_ms),
                    LeaseChange::Unrecorded { id } => clock.record_gone(id),
                    LeaseChange::Revoked { id } => {
                        self.inner.meter.lease_revoked(id);
                        if clock.revoked(id) {
                            self.inner.meter.lease_expired();
                        }
                    }
                }
            }
        }
        let mut events = applied.events;
        for (revision, keys) in applied.without_events {
            let later = events.split_off(events.partition_point(|earlier| earlier.revision < revision));
            self.sink.publish(std::mem::replace(&mut events, later));
            self.sink.publish_without_events(revision, keys);
        }
        if !events.is_empty() {
            self.sink.publish(events);
        }
        if let Some(revision) = applied.imported {
            self.sink.reset(revision);
        }
        if let Some(rev) = applied.compacted {
            self.sink.compacted(rev);
            let _ = self.checkpointer.send(CheckpointTask::Sweep);
        }
        self.answer(applied.results);
    }

    fn answer(&self, results: Vec<EntryResult>) {
        // What was made from rows that differ is not to be told; whoever waits learns nothing of what happened, which is the truth.
        if self.inner.is_fenced() {
            return;
        }
        let mine = results.into_iter().filter(|r| r.origin == self.inner.member_id);
        self.inner.ports.answer(mine.map(|r| (r.sequence, Reply::Applied(r.answer))));
    }

    fn change(&mut self, e: Entry) -> Result<(), EngineError> {
        let corrupt = |e: prost::DecodeError| EngineError::Corrupt(format!("a configuration change: {e}"));
        let change = ConfChangeV2::decode(e.data).map_err(corrupt)?;
        let member =
            if change.context.is_empty() { None } else { Some(MemberChange::decode(change.context.clone()).map_err(corrupt)?) };
        let allowed = member.as_ref().is_none_or(|m| self.machine.check_change(m).is_ok());
        let steps = !change.get_changes().is_empty() || member.is_none();
        if allowed && steps {
            match (self.reconfigure)(change) {
                Some(conf) => self.machine.put_configuration(&configuration(&conf)),
                // The loop is gone. Members must not change without raft's configuration: both wait for the next start.
                None => {
                    self.ended = true;
                    return Ok(());
                }
            }
        }
        if let Some(result) = self.machine.apply_change(e.index, e.term, member)? {
            self.answer(vec![result]);
        }
        Ok(())
    }
}
