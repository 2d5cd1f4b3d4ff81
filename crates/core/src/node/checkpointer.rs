//! The checkpointer: the one thread that writes the durable rows. Checkpoints come first, and sweeps run in slices between them.
//! The space of swept rows is reclaimed in the remaining time, or before a checkpoint if there is too much garbage.

use super::handle::Inner;
use super::inbox::{ApplyTask, CheckpointTask, LoopEvent, SnapshotConsumer};
use super::observer::NodeObserver;
use crate::engine::schema::log;
use crate::engine::{ColumnFamilyId, Engine, EngineError, ReclaimScope, ReclaimStep};
use crate::env::abort;
use crate::env::clock::Clock;
use crate::env::mutation::{self, Mutation};
use crate::env::scheduling;
use crate::mvcc::{CompactionScan, Store};
use crate::queue::{Receiver, Sender};
use crate::snapshot::data_dirs::DataDirs;
use crate::snapshot::{PinnedSnapshot, SnapshotError};
use crate::state::AppliedPosition;
use crossbeam_channel::RecvTimeoutError;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Rows looked at in one slice of a sweep, and the pause after it: a sweep never takes more than a share of the disk.
#[derive(Clone, Copy, Debug)]
pub struct CompactionThrottle {
    pub rows: usize,
    pub pause: Duration,
}

pub(super) struct Checkpointer {
    store: Arc<Store>,
    tasks: Receiver<CheckpointTask>,
    apply: Sender<ApplyTask>,
    node: Sender<LoopEvent>,
    pace: CompactionThrottle,
    meter: Arc<dyn NodeObserver>,
    folders: Arc<dyn DataDirs>,
    time: Clock,
    /// Tasks met while the disk was full.
    held: VecDeque<CheckpointTask>,
    /// The last write found no space.
    full: bool,
    /// The next try is to wait for a while.
    pause: bool,
    /// Since when there has been space again, though writes still fail.
    roomy: Option<Instant>,
    /// The revision that the durable rows reach.
    durable: i64,
    /// The compaction mark that they hold.
    marked: i64,
    sweep: Option<CompactionScan>,
    /// When its first slice was done.
    sweep_begun: Option<Instant>,
    /// The next slice skips [`CompactionThrottle::pause`].
    slice_due: bool,
    /// Until this time, further tasks may run before the next slice.
    tasks_first_until: Duration,
    /// The mark moved again meanwhile.
    sweep_again: bool,
    /// When the next reclaim step is due.
    reclaim_at: Option<Instant>,
}

/// Why a snapshot is not given out yet.
const REPLAYS: &str = "this member is still replaying its log after a crash: try again later, or ask another member";
/// Pause before a sweep that waits for a backup or a reader checks again.
const HELD_PAUSE: Duration = Duration::from_millis(50);
/// Pause after a reclaim step that failed or waits for a view.
const RECLAIM_PAUSE: Duration = Duration::from_secs(2);
/// After this long, a checkpoint waits for no further reclaim step.
const MAX_RECLAIM_DELAY: Duration = Duration::from_secs(1);
/// After a slice of a sweep, tasks have priority for up to this multiple of its duration. A slice
/// that reads large values can take seconds, and one checkpoint per slice would then stall writes.
const MAX_TASK_TO_SLICE_RATIO: u32 = 3;
/// Pause before a full disk is tried again.
const FULL_PAUSE: Duration = Duration::from_secs(1);
/// Free bytes, beside those a checkpoint takes, at which a disk is no longer full.
const ROOM: u64 = 4 << 20;
/// How long RocksDB is given to take up writing again once there is space: it looks every five seconds, and then has to write what waits
/// in its memory.
const RESUMES: Duration = Duration::from_secs(20);

impl Checkpointer {
    pub fn new(
        member: &Inner,
        tasks: Receiver<CheckpointTask>,
        apply: Sender<ApplyTask>,
        pace: CompactionThrottle,
        folders: Arc<dyn DataDirs>,
    ) -> Self {
        let store = member.store.clone();
        let durable = store.revision_at_open();
        let mut checkpointer = Self {
            store,
            tasks,
            apply,
            node: member.inbox.clone(),
            pace,
            meter: member.meter.clone(),
            folders,
            time: member.time.clone(),
            held: VecDeque::new(),
            full: false,
            pause: false,
            roomy: None,
            durable,
            marked: -1,
            sweep: None,
            sweep_begun: None,
            slice_due: false,
            tasks_first_until: Duration::ZERO,
            sweep_again: false,
            reclaim_at: Some(Instant::now()),
        };
        // An earlier life may have ended between a compaction and the end of its sweep.
        checkpointer.read_mark();
        checkpointer.begin_sweep();
        checkpointer
    }

    /// Runs until told to stop.
    pub fn run(mut self) {
        scheduling::run_as_batch();
        while let Some(task) = self.next() {
            match task {
                Some(task) => {
                    if !self.step(task) {
                        return;
                    }
                }
                None => self.sweep_slice(),
            }
        }
    }

    /// Does a task; false when it is to stop.
    pub fn step(&mut self, task: CheckpointTask) -> bool {
        match task {
            CheckpointTask::Checkpoint(position) => self.checkpoint(position),
            CheckpointTask::Sweep if self.sweep.is_some() => self.sweep_again = true,
            CheckpointTask::Sweep => self.begin_sweep(),
            CheckpointTask::View(whom) => self.view(whom),
            CheckpointTask::Install { index, done } => self.install(index, done),
            CheckpointTask::KeepDatabase(index) => self.keep_database(index),
            CheckpointTask::StoreCatchUpTarget(target) => {
                if let Err(error) = self.folders.store_catch_up_target(target) {
                    tracing::warn!(%error, "cannot record how far this member must catch up");
                }
            }
            CheckpointTask::Stop => return false,
        }
        true
    }

    fn keep_database(&self, index: u64) {
        match self.folders.keep(self.store.base().as_ref(), index) {
            Ok(()) => drop(self.node.send(LoopEvent::DatabaseKept(index))),
            Err(error) => tracing::error!(%error, "this member takes no snapshot, because it cannot keep a copy of its database"),
        }
    }

    fn read_mark(&mut self) {
        match self.store.durable_mark() {
            Ok(mark) => self.marked = mark,
            Err(e) => Self::fail(&e),
        }
    }

    /// True when a slice of a sweep may be done: the sweep looks at durable rows alone, so those up to its target must be there, and
    /// so must the mark, or a crash would leave a member that lacks rows and does not know it.
    pub fn may_sweep(&self) -> bool {
        self.ready_target().is_some_and(|target| self.store.try_begin_sweep(target, self.time.now()))
    }

    /// Where a sweep goes whose rows and mark are durable.
    fn ready_target(&self) -> Option<i64> {
        let marked = |target| self.marked >= target || mutation::is(Mutation::SweepBeforeMark);
        self.sweep.as_ref().map(CompactionScan::target).filter(|target| self.durable >= *target && marked(*target))
    }

    fn fail(e: &EngineError) -> ! {
        tracing::error!(error = %e, "cannot write a checkpoint to the database; stopping this member. Keep its files: the next start needs the write-ahead log");
        give_up(e)
    }

    /// True when a task waits.
    #[cfg(feature = "simulation")]
    pub fn has_task(&self) -> bool {
        !self.held.is_empty() || !self.tasks.is_empty()
    }

    /// The next task, if one waits.
    #[cfg(feature = "simulation")]
    pub fn next_task(&mut self) -> Option<CheckpointTask> {
        self.held.pop_front().or_else(|| self.tasks.try_recv().ok())
    }

    /// The next task, `Some(None)` when the next thing to do is a slice of a sweep, `None` when there will be no more tasks.
    fn next(&mut self) -> Option<Option<CheckpointTask>> {
        if std::mem::take(&mut self.pause) && !self.rest() {
            return None;
        }
        if let Some(task) = self.held.pop_front() {
            return Some(Some(task));
        }
        while !self.may_sweep() {
            // A backup or a reader may hold the sweep back. Neither signals when it is done.
            let check_at = self.ready_target().map(|_| Instant::now() + HELD_PAUSE);
            let Some(deadline) = check_at.into_iter().chain(self.reclaim_at).min() else {
                return self.tasks.recv().ok().map(Some);
            };
            match self.tasks.recv_deadline(deadline) {
                Ok(task) => return Some(Some(task)),
                Err(RecvTimeoutError::Timeout) if self.reclaim_at == Some(deadline) => self.reclaim(),
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return None,
            }
        }
        // Between two slices of a sweep there is a pause, or at least one task.
        if self.slice_due {
            let task = self.priority_task();
            self.slice_due = task.is_some();
            return Some(task);
        }
        match self.tasks.recv_timeout(self.pace.pause) {
            Ok(task) => {
                self.slice_due = true;
                Some(Some(task))
            }
            Err(RecvTimeoutError::Timeout) => Some(None),
            Err(RecvTimeoutError::Disconnected) => None,
        }
    }

    /// Returns a further task to run before the next slice.
    fn priority_task(&self) -> Option<CheckpointTask> {
        let left = self.tasks_first_until.saturating_sub(self.time.now());
        // Near the quota, writes must not outrun the sweep that makes room for them.
        if left.is_zero() || self.store.is_nearly_full() {
            return None;
        }
        // The apply thread needs time to fill the next memtable from its backlog. Without a
        // backlog, the wait is wasted, so it takes only a small part of the remaining time.
        self.tasks.recv_timeout(left / 10).ok()
    }

    /// Takes note that a task found no space: it is to be tried again after a pause. False when the checkpointer is to stop and the task is given
    /// up, which loses nothing: the log has what is not in the rows.
    ///
    /// RocksDB takes up writing by itself after a full disk, and never after a user's quota was exceeded, until it is opened anew. So when
    /// it still refuses long after there is space again, the member ends itself and whoever watches over it starts it again.
    fn wait_for_space(&mut self, e: &EngineError) -> bool {
        self.full = true;
        self.store.disk_is_full(true);
        let _ = self.node.send(LoopEvent::DiskFull);
        // Tasks before the last one may be waited for by who gives it.
        if self.store.is_closing() || self.held.iter().any(|task| matches!(task, CheckpointTask::Stop)) {
            return false;
        }
        let free = self.folders.free();
        if free > ROOM + 3 * self.store.policy().freeze_bytes as u64 {
            if self.roomy.get_or_insert_with(Instant::now).elapsed() > RESUMES {
                let text = format!("{e}; {free} bytes are free again, but the database must be reopened: restart this member");
                Self::fail(&EngineError::Io(text));
            }
            tracing::info!(free, "disk space is available again; checkpoints resume within seconds");
        } else {
            self.roomy = None;
            tracing::error!(error = %e, "the disk is full; checkpoints wait for free space");
        }
        self.pause = true;
        true
    }

    /// Takes in tasks until the pause of a full disk is over, or there is a reason not to wait; false when nobody gives tasks any more.
    fn rest(&mut self) -> bool {
        let until = Instant::now() + FULL_PAUSE;
        while !self.store.is_closing() {
            match self.tasks.recv_deadline(until) {
                Ok(task) => {
                    let stop = matches!(task, CheckpointTask::Stop);
                    self.held.push_back(task);
                    if stop {
                        break;
                    }
                }
                Err(RecvTimeoutError::Timeout) => break,
                Err(RecvTimeoutError::Disconnected) => return false,
            }
        }
        true
    }

    /// A write went well: the disk is no longer full if what waits in RocksDB's memory can be written, too.
    fn wrote(&mut self) {
        if self.full && self.store.base().flush().is_ok() {
            (self.full, self.roomy) = (false, None);
            self.store.disk_is_full(false);
            tracing::info!("checkpoints resumed after the disk was full");
        }
    }

    fn reclaim(&mut self) {
        self.reclaim_at = match self.store.reclaim_step(ReclaimScope::All) {
            ReclaimStep::Progress { .. } => Some(Instant::now()),
            ReclaimStep::Postponed => Some(Instant::now() + RECLAIM_PAUSE),
            ReclaimStep::Idle => None,
        };
    }

    /// Frees as much excess garbage as a checkpoint can add, so that writers cannot outrun the reclaiming.
    fn reclaim_excess(&self) {
        let (began, mut freed) = (Instant::now(), 0);
        while freed < self.store.policy().freeze_bytes as u64 && began.elapsed() < MAX_RECLAIM_DELAY && !self.store.is_closing() {
            let ReclaimStep::Progress { freed_bytes } = self.store.reclaim_step(ReclaimScope::Excess) else { return };
            freed += freed_bytes;
        }
    }

    fn checkpoint(&mut self, position: Option<AppliedPosition>) {
        self.reclaim_excess();
        let started = Instant::now();
        match self.store.checkpoint_timed(position.is_some(), &mut |took| self.meter.committed(took)) {
            Ok(Some(revision)) => {
                if position.is_some() {
                    self.durable = revision;
                }
                self.wrote();
                self.meter.checkpoint(started.elapsed());
            }
            Ok(None) => return,
            Err(e @ EngineError::NoSpace(_)) => {
                // Rows that were written already are written again, the same.
                if self.wait_for_space(&e) {
                    self.held.push_front(CheckpointTask::Checkpoint(position));
                }
                return;
            }
            Err(e) => Self::fail(&e),
        }
        if let Some(position) = position {
            self.read_mark();
            let _ = self.node.send(LoopEvent::Checkpointed { index: position.index, store_bytes: self.store.compressed_bytes() });
        }
    }

    fn view(&self, whom: SnapshotConsumer) {
        let base = self.store.base();
        let view = PinnedSnapshot::open(base.clone());
        match whom {
            SnapshotConsumer::Followers => match view {
                Ok(view) => drop(self.node.send(LoopEvent::ViewReady(Some(view)))),
                Err(e) => {
                    tracing::warn!(error = %e, "cannot pin the database for a snapshot");
                    let _ = self.node.send(LoopEvent::ViewReady(None));
                }
            },
            SnapshotConsumer::Reader(answer) => {
                let view = match self.rows_run_ahead(base.as_ref()) {
                    Ok(false) => view,
                    Ok(true) => view.and(Err(SnapshotError::Refused(REPLAYS.into()))),
                    Err(e) => Err(e.into()),
                };
                drop(answer.send(view));
            }
        }
    }

    /// Rows are there that are newer than the position they are said to have: a crash cut a checkpoint short, and the log has not been
    /// replayed that far yet. They are right in this member's future and in no other: a copy must not have them.
    fn rows_run_ahead(&self, base: &dyn Engine) -> Result<bool, EngineError> {
        let next = log::lower(self.durable + 1);
        Ok(base.cursor(ColumnFamilyId::Log, &next, None)?.row().is_some())
    }

    /// The log says already that the rows are those of the snapshot: there is no way back, and a crash here is made good at start.
    fn install(&mut self, index: u64, done: Sender<()>) {
        let taken_up = self.folders.take_up(index).and_then(|base| Ok(self.store.replace(base)?));
        match taken_up.map_err(EngineError::from) {
            Ok(()) => {}
            Err(e @ EngineError::NoSpace(_)) => {
                if self.wait_for_space(&e) {
                    self.held.push_front(CheckpointTask::Install { index, done });
                }
                return;
            }
            Err(e) => Self::fail(&e),
        }
        self.wrote();
        self.durable = self.store.revision_at_open();
        self.read_mark();
        // The rows under a sweep are gone; the apply thread asks for a new one.
        (self.sweep, self.sweep_begun, self.sweep_again) = (None, None, false);
        self.reclaim_at = Some(Instant::now());
        let _ = done.send(());
    }

    fn begin_sweep(&mut self) {
        self.sweep = self.store.next_sweep();
        (self.sweep_begun, self.slice_due, self.sweep_again) = (None, true, false);
        if self.sweep.is_some() && self.ready_target().is_none() {
            let _ = self.apply.send(ApplyTask::Freeze);
        }
    }

    /// One slice of the sweep under way.
    pub fn sweep_slice(&mut self) {
        let Some(mut sweep) = self.sweep.take() else { return };
        let begun = *self.sweep_begun.get_or_insert_with(Instant::now);
        let step = self.time.now();
        let swept = self.store.sweep(&mut sweep, self.pace.rows);
        let took = self.time.now().saturating_sub(step);
        self.meter.sweep_step(took);
        self.tasks_first_until = step + took + took * MAX_TASK_TO_SLICE_RATIO;
        if swept.is_ok() {
            self.wrote();
        }
        match swept {
            Ok(true) => {
                self.meter.swept(begun.elapsed());
                self.reclaim_at = Some(Instant::now());
                tracing::info!(compact_revision = sweep.target(), took = ?begun.elapsed(), "finished scheduled compaction");
                if self.sweep_again {
                    self.begin_sweep();
                }
            }
            Ok(false) => self.sweep = Some(sweep),
            Err(e @ EngineError::NoSpace(_)) => {
                // The sweep starts over from its durable mark.
                if self.wait_for_space(&e) {
                    self.held.push_back(CheckpointTask::Sweep);
                }
            }
            Err(e) => Self::fail(&e),
        }
    }
}

/// Ends the member for what its rows gave; the caller has logged it.
pub(super) fn give_up(e: &EngineError) -> ! {
    match e {
        EngineError::Corrupt(_) => {
            tracing::error!("its data is damaged: {}", crate::data_dir::REPLACEMENT_ADVICE);
            abort::damaged()
        }
        _ => abort::process(),
    }
}

#[cfg(test)]
mod tests;
