//! A node without threads: the same loop, apply, keeper and log writer, each advanced one step at a time by whoever holds it.
//!
//! In: a member's disk in memory, a clock that is moved by hand, seeds, and the order of the steps. Out: what the threads would do,
//! and answers that are polled. Nothing here waits, reads a clock of the system or draws by chance, so the same calls give the same
//! member, byte for byte. A step that cannot go on because the member must end (a failed disk, damaged rows) ends through
//! [`crate::env::end`].

use super::apply::Applier;
use super::checkpointer::{Checkpointer, CompactionThrottle};
use super::corruption::CorruptionSettings;
use super::handle::{NodeHandle, ProposeError, Reply};
use super::hasher::HashWorker;
use super::inbox::{ApplyTask, CheckedChange, LoopEvent};
use super::proposal_claim::WithdrawClaim;
use super::raft_loop::{Log, PeerSink, RaftLoop};
use super::raft_memory::RaftMemory;
use super::settings::NodeSettings;
use super::start::{NodeBuilder, NodeEnv, NodeParts};
use super::wait::PendingResponse;
use crate::data_dir::open::check_consistent;
use crate::data_dir::{BootstrapPlan, DiskSettings, StartError, found_in_place};
use crate::engine::{Batch, ColumnFamilyId, Engine, RocksOptions};
use crate::env::abort;
use crate::env::clock::Clock;
use crate::env::files_sim::SimFiles;
use crate::mvcc::{EventSink, FlushPolicy, Store, Thresholds};
use crate::queue::Receiver;
use crate::snapshot::data_dirs_mem::MemFolders;
use crate::snapshot::{Chunk, PinnedSnapshot, ReadCursor, Receiver as SnapshotReceiver, SnapshotError};
use crate::state::ancestry::Ancestry;
use crate::state::{ApplyResponse, StateMachine};
use crate::types::MemberId;
use crate::wal::{Identity, Options as WalOptions, SteppedQueue, SteppedWriter, Wal, WalError, WalTask};
use parking_lot::Mutex;
use quorate_proto::entry::{Command, Proposal};
use quorate_proto::state::MemberChange;
use raft::eraftpb::{Message, Snapshot};
use std::path::Path;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use tokio::sync::oneshot;

/// What outlives a member's process: its log's files and its folders of rows.
#[derive(Clone)]
pub struct MemDisk {
    pub files: SimFiles,
    pub folders: Arc<MemFolders>,
}

/// How a member is built; times are those of its own clock.
#[derive(Clone, Copy, Debug)]
pub struct SteppedSettings {
    pub heartbeat: Duration,
    pub election: Duration,
    pub pre_vote: bool,
    /// Entries kept behind a checkpoint for followers that lag.
    pub catch_up_entries: u64,
    /// Bytes of changes in memory at which they are frozen for a checkpoint.
    pub freeze_bytes: usize,
    pub memory: RaftMemory,
    /// Bytes of the log's first segments and of its largest.
    pub segments: (u64, u64),
    /// Rows looked at in one step of a sweep.
    pub sweep_rows: usize,
    /// Time between two comparisons of the members' histories.
    pub check_history: Option<Duration>,
    /// The `LeaseCheckpoint` feature gate.
    pub lease_checkpoints: bool,
    pub thresholds: Thresholds,
    /// The epochs that the member compares with its peers'.
    pub max_epochs: usize,
    /// If false, the member's epochs have no IDs, like those of a release up to 0.3.0.
    pub names_epochs: bool,
}

/// What differs between two lives of a member, and must.
#[derive(Clone, Copy, Debug)]
pub struct Incarnation {
    /// Counts the lives, from 1.
    pub number: u32,
    /// Draws the election timeouts.
    pub seed: u64,
}

const LOG_DIR: &str = "wal";

impl SteppedSettings {
    fn node(&self) -> NodeSettings {
        NodeSettings {
            disk: DiskSettings {
                data_dir: Path::new("").to_path_buf(),
                wal_dir: None,
                rocks: RocksOptions::default(),
                delta: self.delta(),
                is_fresh: false,
            },
            heartbeat: self.heartbeat,
            election: self.election,
            pre_vote: self.pre_vote,
            request_timeout: self.election * 5,
            lease_checkpoints: self.lease_checkpoints,
            catch_up_entries: self.catch_up_entries,
            no_sync: false,
            memory: self.memory,
            sweep: CompactionThrottle { rows: self.sweep_rows, pause: Duration::ZERO },
            meter: Arc::new(()),
            checks: CorruptionSettings { history: self.check_history, compactions: self.check_history },
        }
    }

    fn delta(&self) -> FlushPolicy {
        FlushPolicy { freeze_bytes: self.freeze_bytes, has_keeper: false }
    }

    fn wal(&self, salt: u64) -> WalOptions {
        WalOptions { segment_first: self.segments.0, segment_most: self.segments.1, salt }
    }
}

impl MemDisk {
    /// An empty disk whose chances come from `seed`.
    pub fn new(seed: u64) -> Self {
        Self { files: SimFiles::new(seed), folders: Arc::default() }
    }

    /// Takes injected faults away: it works, and has space.
    pub fn heal(&self) {
        self.files.heal();
        self.folders.limit(None);
    }

    /// Makes a member on an empty disk: a founding one, or one that joins.
    ///
    /// # Errors
    /// When the disk is not empty or refuses.
    pub fn found(&self, settings: &SteppedSettings, founding: &BootstrapPlan) -> Result<(), StartError> {
        let store = Arc::new(Store::open(Arc::new(self.folders.current()), settings.delta())?);
        found_in_place(founding, false, Path::new(LOG_DIR), self.files.shared(), settings.wal(founding.member_id), &store)
    }

    /// Returns an independent copy, as an atomic disk snapshot is. `seed` decides what it has of unsynced writes.
    pub fn image(&self, seed: u64) -> Self {
        Self { files: self.files.image(seed), folders: Arc::new(self.folders.image()) }
    }

    /// Returns how many copies of its database the member has kept before a snapshot.
    pub fn kept_databases(&self) -> usize {
        self.folders.kept_databases()
    }

    /// Copies the database of `source` to this empty disk, and returns the copy.
    ///
    /// # Errors
    /// When the disk refuses.
    pub fn copy_database(&self, source: &Self) -> Result<Arc<dyn Engine>, StartError> {
        let (from, to) = (source.folders.current(), self.folders.current());
        let mut batch = Batch::default();
        for family in ColumnFamilyId::ALL {
            from.durable_rows(family).into_iter().for_each(|(key, value)| batch.put(family, key, value));
        }
        to.write(batch)?;
        Ok(Arc::new(to))
    }

    /// Makes a member from the restored database on this disk.
    ///
    /// # Errors
    /// When the database is inconsistent, or the disk has a log or refuses.
    pub fn found_restored(&self, settings: &SteppedSettings, founding: &BootstrapPlan) -> Result<(), StartError> {
        let store = Arc::new(Store::open(Arc::new(self.folders.current()), settings.delta())?);
        check_consistent(&StateMachine::open(store.clone())?)?;
        found_in_place(founding, true, Path::new(LOG_DIR), self.files.shared(), settings.wal(founding.member_id), &store)
    }

    /// Opens the member on this disk as a start does: the log is replayed, a snapshot that was half put to use is finished.
    fn open(&self, settings: &SteppedSettings, identity: Identity, life: Incarnation) -> Result<NodeBuilder, StartError> {
        let salt = life.seed ^ u64::from(life.number);
        let (wal, replay) = Wal::open_with(Path::new(LOG_DIR), identity, self.files.shared(), settings.wal(salt))?;
        let mark = replay.snapshot.as_ref().map_or(0, |m| m.index);
        let open = || -> Result<(Arc<Store>, StateMachine), StartError> {
            let store = Arc::new(Store::open_with(Arc::new(self.folders.current()), settings.delta(), settings.thresholds)?);
            let machine = StateMachine::open(store.clone())?;
            Ok((store, machine))
        };
        let (mut store, mut machine) = open()?;
        if machine.position().index < mark && self.folders.switch_to(mark) {
            (store, machine) = open()?;
        }
        self.folders.clean();
        let mut builder = NodeBuilder::assemble(settings.node(), identity, (wal, replay), store, machine, Some(life.seed))?;
        let histories = &mut builder.driver.histories;
        histories.max_epochs = settings.max_epochs;
        histories.log.forget(settings.max_epochs, histories.position().last_index);
        builder.driver.epoch_seed.take_if(|_| !settings.names_epochs);
        Ok(builder)
    }
}

impl Log for SteppedQueue<Vec<Message>> {
    fn submit(&self, task: WalTask<Vec<Message>>) -> bool {
        SteppedQueue::submit(self, task)
    }

    fn purge(&self, index: u64) {
        SteppedQueue::purge(self, index);
    }

    fn close(self: Box<Self>) -> Result<(), WalError> {
        Ok(())
    }
}

/// What a step of the log came to.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum LogStep {
    /// A batch is written and waits for its sync, which is the next step. Until then a crash may lose or tear it.
    Written,
    Done,
    /// The disk is full; the same step is due again later.
    Full,
}

/// A member's node, advanced by hand.
pub struct SteppedNode {
    handle: NodeHandle,
    main: Arc<Mutex<RaftLoop>>,
    applier: Arc<Mutex<Applier>>,
    apply_tasks: Receiver<ApplyTask>,
    checkpointer: Checkpointer,
    writer: SteppedWriter<Vec<Message>>,
    /// The checkpointer takes this up; apply goes on once it has.
    installing: Option<(Snapshot, Receiver<()>)>,
    next_tick: Option<Duration>,
}

/// A request that waits for its answer. Dropping it gives the answer up.
pub struct Waiting(PendingResponse<Reply>, Option<WithdrawClaim>);

/// The answer to a request.
#[derive(Clone, Debug)]
pub enum Answered {
    Applied(ApplyResponse),
    /// The member's store shows everything that was acknowledged before the question.
    Fresh,
    Refused(ProposeError),
    Transferred,
}

impl Waiting {
    /// The answer if it has come.
    pub fn poll(&mut self) -> Option<Answered> {
        Some(match self.0.try_answer()? {
            Reply::Applied(answer) => Answered::Applied(answer),
            Reply::Read(Ok(())) => Answered::Fresh,
            Reply::Transferred(Ok(())) => Answered::Transferred,
            Reply::Read(Err(e)) | Reply::Transferred(Err(e)) | Reply::NotProposed(e) => Answered::Refused(e),
        })
    }
}

impl SteppedNode {
    /// Starts the member that lives on `disk`. `sink` is made once the store is open.
    ///
    /// # Errors
    /// As a real start: damage, lost data.
    pub fn start(
        disk: &MemDisk,
        settings: &SteppedSettings,
        identity: Identity,
        life: Incarnation,
        time: Clock,
        peers: Arc<dyn PeerSink>,
        sink: impl FnOnce(&Arc<Store>) -> Box<dyn EventSink>,
    ) -> Result<Self, StartError> {
        let opened = disk.open(settings, identity, life)?;
        // Only a store with a quota copies small values, so members differ in their copies.
        if life.seed.count_ones().is_multiple_of(2) {
            opened.store().set_quota(u64::MAX);
        }
        let sink = sink(opened.store());
        let surroundings = NodeEnv {
            time: time.clone(),
            folders: disk.folders.clone(),
            first_sequence: u64::from(life.number) << 32,
            // A real member draws this. Raft drops a read request whose context equals that of another member's.
            life: life.number ^ (identity.member as u32) << 16,
            hasher: HashWorker::Here,
        };
        // The loop holds the applier, so the applier must not hold the loop, or neither would ever go.
        let main: Arc<Mutex<Weak<Mutex<RaftLoop>>>> = Arc::default();
        let asked = main.clone();
        let mut writer = None;
        let parts = opened.parts(
            surroundings,
            peers,
            sink,
            |_| Box::new(move |change| Some(asked.lock().upgrade()?.lock().reconfigure(&change))),
            |wal, hooks| {
                let (stepped, queue) = SteppedWriter::new(wal, hooks, time);
                writer = Some(stepped);
                Ok(Box::new(queue))
            },
        )?;
        let NodeParts { inner, main: body, applier, apply_tasks, checkpointer } = parts;
        let body = Arc::new(Mutex::new(body));
        *main.lock() = Arc::downgrade(&body);
        body.lock().begin();
        let writer = writer.expect("the node took the log");
        Ok(Self {
            handle: NodeHandle(inner),
            main: body,
            applier,
            apply_tasks,
            checkpointer,
            writer,
            installing: None,
            next_tick: None,
        })
    }

    pub fn handle(&self) -> &NodeHandle {
        &self.handle
    }

    /// Turns off the leadership policy, the waits for votes and the outages, as a baseline for comparisons.
    pub fn use_plain_raft(&mut self) {
        self.handle.hide_outages();
        self.main.lock().is_plain_raft = true;
    }

    // === steps ===

    /// One tick of raft's clock; the effects come with the next step of the loop.
    pub fn tick(&mut self) {
        let now = self.handle.0.time.now();
        let mut main = self.main.lock();
        let delay = self.next_tick.replace(now + main.tick).map_or(Duration::ZERO, |due| now.saturating_sub(due));
        main.record_wake_delay(delay);
        main.tick(now);
    }

    /// True when an input waits for the loop.
    pub fn loop_has_work(&self) -> bool {
        !self.main.lock().inbox.is_empty()
    }

    /// Takes up to `max` inputs, then moves everything that can move.
    pub fn step_loop(&mut self, max: usize) {
        let mut main = self.main.lock();
        for _ in 0..max {
            let Ok(input) = main.inbox.try_recv() else { break };
            main.take(input);
        }
        main.work();
    }

    /// Returns the voters to which this leader would transfer its leadership before a shutdown.
    pub fn transfer_candidates(&self) -> Vec<MemberId> {
        self.main.lock().transfer_candidates()
    }

    /// Returns whether apply waits for the checkpointer to install a snapshot.
    pub fn is_installing(&self) -> bool {
        self.installing.is_some()
    }

    /// True when [`SteppedNode::step_apply`] can go on.
    pub fn apply_has_work(&self) -> bool {
        match &self.installing {
            Some((_, done)) => !done.is_empty(),
            None => !self.apply_tasks.is_empty() && !self.handle.0.store.freeze_waits(),
        }
    }

    /// Does the next task of apply.
    pub fn step_apply(&mut self) {
        if let Some((snapshot, done)) = self.installing.take() {
            match done.try_recv() {
                Ok(()) => self.applier.lock().installed(&snapshot),
                Err(_) => self.installing = Some((snapshot, done)),
            }
            return;
        }
        // A freeze would wait for the checkpointer, and the checkpointer for its next step.
        if self.handle.0.store.freeze_waits() {
            return;
        }
        match self.apply_tasks.try_recv() {
            Ok(ApplyTask::Install(snapshot)) => {
                let done = self.applier.lock().ask_install(&snapshot);
                self.installing = Some((snapshot, done));
            }
            Ok(task) => drop(self.applier.lock().step(task)),
            Err(_) => {}
        }
    }

    /// True when the checkpointer has a task, or a sweep to go on with.
    pub fn keeper_has_work(&self) -> bool {
        self.checkpointer.has_task() || self.checkpointer.may_sweep()
    }

    /// Does the checkpointer's next task, or the next slice of a sweep.
    pub fn step_keeper(&mut self) {
        match self.checkpointer.next_task() {
            Some(task) => drop(self.checkpointer.step(task)),
            None if self.checkpointer.may_sweep() => self.checkpointer.sweep_slice(),
            None => {}
        }
    }

    /// True when something waits to be written or synced.
    pub fn log_has_work(&self) -> bool {
        self.writer.has_work()
    }

    /// The log's next write or sync.
    pub fn step_log(&mut self) -> LogStep {
        match self.writer.step() {
            Ok(true) => LogStep::Written,
            Ok(false) => LogStep::Done,
            Err(e) if e.is_no_space() => LogStep::Full,
            Err(e) => {
                tracing::error!(error = %e, "cannot write the log; stopping this member. What it acknowledged is safe on disk");
                abort::process()
            }
        }
    }

    /// The running checksum of every change since the beginning.
    pub fn digest(&self) -> u128 {
        self.applier.lock().machine.position().digest
    }

    /// Returns the ancestry of the committed log.
    pub fn committed_ancestry(&self) -> Ancestry {
        let histories = &self.main.lock().driver.histories;
        let mut ancestry = histories.log.clone();
        ancestry.truncate(histories.position().last_index);
        ancestry
    }

    /// Returns true while the log has taken a snapshot that the database has not.
    pub fn has_pending_snapshot(&self) -> bool {
        self.main.lock().is_installing()
    }

    /// The term it is in and its newest entry, as its log has them.
    pub fn log_end(&self) -> (u64, u64) {
        let main = self.main.lock();
        (main.driver.term(), main.driver.last().0)
    }

    /// Raft's voters and learners, both ascending.
    pub fn configuration(&self) -> (Vec<MemberId>, Vec<MemberId>) {
        let mut conf = self.main.lock().driver.conf_state();
        conf.voters.sort_unstable();
        conf.learners.sort_unstable();
        (conf.voters, conf.learners)
    }

    /// Flips a bit of the running checksum, as if an entry had done something else here than on the other members.
    pub fn flip_digest(&mut self, bit: u32) {
        self.applier.lock().machine.flip_digest(bit);
    }

    // === requests ===

    /// Hands a command to the member.
    ///
    /// # Errors
    /// When it is refused at once.
    pub fn propose(&self, command: Command) -> Result<Waiting, ProposeError> {
        let (ticket, claim, _) = self.handle.enqueue(Proposal { command: Some(command), ..Default::default() }, false)?;
        Ok(Waiting(ticket, claim))
    }

    /// Ends `request` as its timeout does, and returns the error.
    pub fn expire(&self, request: Waiting) -> ProposeError {
        self.handle.expire_proposal(request.1)
    }

    /// Asks for the moment from which the member's store shows everything acknowledged so far; `None` when that is now.
    ///
    /// # Errors
    /// When it is refused at once.
    pub fn read(&self) -> Result<Option<Waiting>, ProposeError> {
        if self.handle.0.gauges.reads_are_fresh.load(std::sync::atomic::Ordering::Acquire) {
            return Ok(None);
        }
        let ticket = self.handle.0.ports.open(self.handle.0.limits.timeout);
        self.handle.send(LoopEvent::Read(ticket.sequence))?;
        Ok(Some(Waiting(ticket, None)))
    }

    /// Asks the leader to hand over to another voter.
    ///
    /// # Errors
    /// When it is refused at once.
    pub fn transfer(&self, to: MemberId) -> Result<Waiting, ProposeError> {
        let ticket = self.handle.0.ports.open(self.handle.0.limits.timeout);
        self.handle.send(LoopEvent::Transfer { to, sequence: ticket.sequence })?;
        Ok(Waiting(ticket, None))
    }

    /// Asks for a change of the members, of the leader alone. The change is valid for the current voters.
    ///
    /// # Errors
    /// When it is refused at once.
    pub fn change_members(&self, mut change: MemberChange) -> Result<Waiting, ProposeError> {
        let ticket = self.handle.0.ports.open(self.handle.0.limits.timeout);
        (change.origin, change.sequence) = (self.handle.0.member_id, ticket.sequence);
        self.handle.send(LoopEvent::ChangeMembers(CheckedChange { change, voters: Some(self.handle.shared().voters()) }))?;
        Ok(Waiting(ticket, None))
    }

    // === snapshots ===

    /// The view that was announced to a follower as a snapshot at this index, while it is kept.
    pub fn announced_view(&self, index: u64) -> Option<Arc<PinnedSnapshot>> {
        self.handle.announced_view(index)
    }

    /// Where a snapshot's rows are received.
    pub fn receiver(&self) -> &SnapshotReceiver {
        self.handle.receiver()
    }

    /// Hands raft a snapshot; the answer says whether it takes it. Without `complete` it has no rows, and raft only answers.
    ///
    /// # Errors
    /// When it is refused at once.
    pub fn offer_snapshot(&self, message: Message, complete: bool) -> Result<SnapshotAccepted, ProposeError> {
        let (answer, answered) = oneshot::channel();
        self.handle.send(LoopEvent::Snapshot { message, complete, answer })?;
        Ok(SnapshotAccepted(answered))
    }
}

/// Whether raft takes a snapshot that was handed to it.
pub struct SnapshotAccepted(oneshot::Receiver<bool>);

impl SnapshotAccepted {
    /// The answer if it has come; a member that stopped takes nothing.
    pub fn poll(&mut self) -> Option<bool> {
        match self.0.try_recv() {
            Ok(taken) => Some(taken),
            Err(oneshot::error::TryRecvError::Empty) => None,
            Err(oneshot::error::TryRecvError::Closed) => Some(false),
        }
    }
}

/// The next rows of a view that is held in memory, about `max` bytes of them.
///
/// # Errors
/// As [`PinnedSnapshot::chunk`]; and when the view is held by a thread, which a simulation cannot wait for.
pub fn chunk_now(view: &PinnedSnapshot, from: ReadCursor, max: usize) -> Result<Chunk, SnapshotError> {
    match std::pin::pin!(view.chunk(from, max)).as_mut().poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(chunk) => chunk,
        Poll::Pending => Err(SnapshotError::Refused("the view is held by a thread".into())),
    }
}

#[cfg(test)]
mod followers;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::env::clock::ManualClock;
    use crate::node::Renewal;
    use crate::state::ApplyResult;
    use quorate_proto::entry::{LeaseGrant, Put, command::Op};
    use quorate_proto::state::Member;

    pub(super) const SETTINGS: SteppedSettings = SteppedSettings {
        heartbeat: Duration::from_millis(100),
        election: Duration::from_secs(1),
        pre_vote: true,
        catch_up_entries: 10,
        freeze_bytes: 1024,
        memory: RaftMemory { entries: 64 << 20, entry_cache: 4096, proposals: 64 << 20 },
        segments: (16 << 10, 64 << 10),
        sweep_rows: 16,
        check_history: None,
        lease_checkpoints: false,
        thresholds: Thresholds::DEFAULT,
        max_epochs: crate::state::ancestry::MAX_EPOCHS,
        names_epochs: true,
    };

    fn start(disk: &MemDisk, number: u32) -> SteppedNode {
        let identity = Identity { cluster: 1, member: 7 };
        let life = Incarnation { number, seed: 5 };
        let time = Clock::manual(Arc::new(ManualClock::default()));
        SteppedNode::start(disk, &SETTINGS, identity, life, time, Arc::new(()), |_| Box::new(())).unwrap()
    }

    fn step_all(node: &mut SteppedNode, sync: bool) {
        for _ in 0..1000 {
            node.step_loop(100);
            node.step_apply();
            node.step_keeper();
            if node.log_has_work() && node.step_log() == LogStep::Written && !sync {
                return;
            }
        }
    }

    fn put(value: usize) -> Command {
        Command { op: Some(Op::Put(Put { key: "k".into(), value: value.to_string().into(), ..Default::default() })) }
    }

    fn found(disk: &MemDisk) {
        let members = vec![Member { id: 7, ..Default::default() }];
        disk.found(&SETTINGS, &BootstrapPlan { cluster_id: 1, member_id: 7, members, ..Default::default() }).unwrap();
    }

    /// The loop of a lone member applies a write itself when nothing else waits for it, and leaves it to apply otherwise.
    #[test]
    fn a_lone_write_changes_no_threads() {
        let disk = MemDisk::new(1);
        found(&disk);
        let mut node = start(&disk, 1);
        step_all(&mut node, true);
        let log = |node: &mut SteppedNode| {
            while node.log_has_work() {
                node.step_log();
            }
        };
        let mut waiting = node.propose(put(0)).unwrap();
        node.step_loop(1);
        log(&mut node);
        node.step_loop(1);
        assert!(matches!(waiting.poll(), Some(Answered::Applied(_))) && !node.apply_has_work());

        let mut first = node.propose(put(1)).unwrap();
        node.step_loop(1);
        log(&mut node);
        let _second = node.propose(put(2)).unwrap();
        node.step_loop(1);
        assert!(first.poll().is_none() && node.apply_has_work());
        node.step_apply();
        assert!(first.poll().is_some());
    }

    #[test]
    fn new_leader_inherits_leases_outside_its_loop_and_expires_all_but_the_renewed_one() {
        let disk = MemDisk::new(1);
        found(&disk);
        let mut node = start(&disk, 1);
        step_all(&mut node, true);
        for id in 1..=9000 {
            drop(node.propose(Command { op: Some(Op::LeaseGrant(LeaseGrant { id, ttl: 10 })) }).unwrap());
        }
        step_all(&mut node, true);
        drop(node);

        let (time, identity) = (Arc::new(ManualClock::default()), Identity { cluster: 1, member: 7 });
        let (life, clock) = (Incarnation { number: 2, seed: 5 }, Clock::manual(time.clone()));
        let mut node = SteppedNode::start(&disk, &SETTINGS, identity, life, clock, Arc::new(()), |_| Box::new(())).unwrap();
        let has_taken_over = (0..1000).any(|_| {
            node.step_apply();
            node.step_keeper();
            node.step_log();
            node.step_loop(100);
            node.handle().0.clock.lock().leading()
        });
        assert!(has_taken_over && node.handle().0.clock.lock().expired(Duration::MAX / 2, 1).is_empty());
        time.set(Duration::from_secs(5), Duration::from_secs(5));
        assert_eq!(node.handle().try_renew(&[2000]), Ok(Some(vec![Renewal::Full(10)])));
        time.set(Duration::from_secs(12), Duration::from_secs(12));
        step_all(&mut node, true);
        // While nothing is applied, the leader proposes one expiry command.
        let (end, applied) = (node.log_end(), node.handle().shared().applied_index());
        for _ in 0..40 {
            node.tick();
            node.step_log();
            node.step_loop(100);
        }
        assert!(node.log_end() != end && node.handle().shared().applied_index() == applied);
        node.step_apply();
        assert_eq!((node.handle().shared().applied_index(), node.handle().shared().lease_count()), (applied + 1, 9000 - 8));
        // The others follow without a tick.
        (0..4).for_each(|_| step_all(&mut node, true));
        assert_eq!(node.handle().shared().leases().iter().map(|lease| lease.id).collect::<Vec<_>>(), [2000]);
    }

    /// A lone member answers a write only after the sync that covers it; a crash before that may lose it, one after it may not, and
    /// checkpoints and purges on the way change nothing of that.
    #[test]
    fn a_write_is_answered_after_its_sync_and_survives() {
        let disk = MemDisk::new(1);
        found(&disk);
        let mut written = 0;
        for number in 1..=5 {
            let mut node = start(&disk, number);
            step_all(&mut node, true);
            assert!(node.handle().status().is_leader);
            assert_eq!(node.handle().store().revision(), written as i64 + 1, "all that was answered is there");
            for _ in 0..60 {
                let mut waiting = node.propose(put(written)).unwrap();
                step_all(&mut node, false);
                assert!(waiting.poll().is_none(), "not answered before its sync");
                step_all(&mut node, true);
                let Some(Answered::Applied(answer)) = waiting.poll() else { panic!("no answer") };
                assert_eq!(answer.result, Ok(ApplyResult::Put { prev: None, stored: None }));
                written += 1;
                assert_eq!(answer.revision, written as i64 + 1);
            }
            drop(node);
            disk.files.crash(u64::from(number));
            disk.folders.crash(|unflushed| unflushed / 2);
        }
    }
}
