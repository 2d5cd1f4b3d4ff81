//! Assembles an opened member's Raft loop, applier and checkpointer, and starts their threads.

use super::apply::{self, Applier, ApplyTasks, Reconfigure, ask_loop};
use super::checkpointer::Checkpointer;
use super::corruption::CorruptionMonitor;
use super::digest_report::LocalDigests;
use super::driver::{DriverSettings, RaftDriver};
use super::entry_room::EntryRoom;
use super::handle::{Gauges, Inner, NodeHandle, RequestLimits};
use super::hasher::HashWorker;
use super::inbox::{ApplyTask, LoopEvent, PERSISTED};
use super::log_store::{LogStore, weight};
use super::raft_loop::{Log, PeerSink, RaftLoop};
use super::settings::NodeSettings;
use super::timeline::Timeline;
use super::wait::WaitTable;
use crate::data_dir::open::refuse_lost;
use crate::data_dir::raft_types::{conf_state, from_log};
use crate::data_dir::{BootstrapPlan, OpenMember, Paths, StartError, ancestry_of, io, open_member};
use crate::env::abort;
use crate::env::clock::Clock;
use crate::env::failpoint::{self, Failpoint};
use crate::env::files::Files;
use crate::lease::LeaseClock;
use crate::mvcc::{EventSink, Store};
use crate::queue::{self, Sender, WakeClass};
use crate::snapshot::Receiver;
use crate::snapshot::data_dirs::{DataDirs, RocksDataDirs};
use crate::state::StateMachine;
use crate::wal::{Durable, Hooks, Identity, OnDiskFull, Replay, Wal, WalError, WalWriter};
use arc_swap::ArcSwap;
use parking_lot::Mutex;
use raft::eraftpb::{HardState, Message};
use std::collections::VecDeque;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

/// A running member's node. Drop does nothing; call [`Node::stop`].
pub struct Node {
    handle: NodeHandle,
    inbox: Sender<LoopEvent>,
    /// Closed when the loop has ended.
    ended: std::sync::mpsc::Receiver<()>,
    threads: Vec<JoinHandle<()>>,
}

/// Runs a part of the node to its end. A member that lost one would look alive and never answer again.
fn or_abort<T>(name: &str, part: impl FnOnce() -> T) -> T {
    std::panic::catch_unwind(std::panic::AssertUnwindSafe(part)).unwrap_or_else(|_| {
        tracing::error!(part = name, "a thread panicked; stopping this member. What it acknowledged is safe on disk");
        std::process::abort()
    })
}

struct LogDrain;

impl slog::Drain for LogDrain {
    type Ok = ();
    type Err = slog::Never;

    fn log(&self, record: &slog::Record, _: &slog::OwnedKVList) -> Result<(), slog::Never> {
        match record.level() {
            slog::Level::Critical | slog::Level::Error => tracing::error!(target: "raft", "{}", record.msg()),
            slog::Level::Warning => tracing::warn!(target: "raft", "{}", record.msg()),
            slog::Level::Info => tracing::debug!(target: "raft", "{}", record.msg()),
            _ => tracing::trace!(target: "raft", "{}", record.msg()),
        }
        Ok(())
    }
}

/// A member whose files are open and whose threads do not run yet.
pub struct NodeBuilder {
    settings: NodeSettings,
    identity: Identity,
    machine: StateMachine,
    store: Arc<Store>,
    wal: Wal,
    /// The committed entries that did not fit in memory.
    backlog: Option<Replay>,
    pub(super) driver: RaftDriver,
    lease_clock: LeaseClock,
}

impl NodeBuilder {
    /// Opens the member in the data folder, or founds it there.
    pub fn open(settings: NodeSettings, founding: Option<&BootstrapPlan>, files: Arc<dyn Files>) -> Result<Self, StartError> {
        let OpenMember { identity, wal, replay, store, machine } = open_member(&settings.disk, founding, &files)?;
        let opened = Self::assemble(settings, identity, (wal, replay), store, machine, None)?;
        failpoint::visit(Failpoint::Opened);
        Ok(opened)
    }

    /// Puts a member together from its log and its rows, both open. `seed` draws the election timeouts; raft's own chances when
    /// `None`.
    pub(super) fn assemble(
        settings: NodeSettings,
        identity: Identity,
        (wal, replay): (Wal, Replay),
        store: Arc<Store>,
        machine: StateMachine,
        seed: Option<u64>,
    ) -> Result<Self, StartError> {
        refuse_lost(machine.position().index, &replay)?;
        let mark = replay.snapshot.clone().unwrap_or_default();
        let position = machine.position();
        let conf = conf_state(machine.configuration()?.unwrap_or_default());
        let hs = replay.hard_state;
        let hard_state = HardState {
            term: hs.term,
            vote: hs.vote,
            // What was applied was committed, even if the log had not been told so.
            commit: hs.commit.max(position.index),
        };
        let mut ancestry = ancestry_of(&machine, identity.cluster);
        let (mut entries, mut bytes, mut replay_end) = (VecDeque::new(), 0, position.index);
        // Raft asks for the last entry that it takes for applied, and all after it. The applier reads older ones from the WAL.
        for entry in replay.entries_after(position.index.saturating_sub(1)) {
            let entry = from_log(entry?);
            ancestry.extend(entry.index, entry.term, &entry.context);
            bytes += weight(&entry);
            entries.push_back(entry);
            // The other half is for new entries, which this member must acknowledge during the replay.
            while bytes > settings.memory.entries / 2
                && entries.len() > 1
                && let Some(oldest) = entries.pop_front_if(|oldest| oldest.index < hard_state.commit)
            {
                (bytes, replay_end) = (bytes - weight(&oldest), oldest.index + 1);
            }
        }
        let backlog =
            entries.front().filter(|_| replay_end > position.index).map(|last| replay.clone().ending_at(last.term, last.index));
        let mut log = LogStore::new(hard_state, conf, (mark.index, mark.term), entries.into(), settings.memory.entry_cache);
        log.set_reader(wal.reader());
        let ticks = (settings.election.as_millis() / settings.heartbeat.as_millis().max(1)).max(3) as usize;
        let driver_settings = DriverSettings {
            id: identity.member,
            election_ticks: ticks,
            heartbeat_ticks: 1,
            pre_vote: settings.pre_vote,
            applied: position.index,
            replay_end,
            max_entry_bytes: settings.memory.entries,
            ancestry,
            seed,
        };
        let logger = slog::Logger::root(LogDrain, slog::o!());
        let driver = RaftDriver::new(&driver_settings, log, &logger).map_err(|e| StartError::Raft(e.to_string()))?;
        let lease_clock = LeaseClock::new(settings.lease_checkpoints);
        Ok(Self { settings, identity, machine, store, wal, backlog, driver, lease_clock })
    }

    /// Keeps this member from expiring leases. The setting is neither stored nor replicated.
    pub fn suspend_lease_expiry(&mut self) {
        self.lease_clock.suspend();
    }

    pub fn identity(&self) -> Identity {
        self.identity
    }

    pub fn store(&self) -> &Arc<Store> {
        &self.store
    }

    pub fn machine(&self) -> &StateMachine {
        &self.machine
    }

    /// Starts the threads.
    pub fn run(self, peers: Arc<dyn PeerSink>, sink: Box<dyn EventSink>) -> Result<Node, StartError> {
        let folders =
            Arc::new(RocksDataDirs { member: Paths::of(&self.settings.disk, "member").dir, rocks: self.settings.disk.rocks });
        let time = Clock::system();
        let hasher = HashWorker::Threads(Arc::default());
        let home = peers.home();
        let surroundings = NodeEnv { first_sequence: time.wall().as_micros() as u64, life: rand::random(), time, folders, hasher };
        let parts = self.parts(surroundings, peers, sink, ask_loop, |wal, hooks| {
            let writer = WalWriter::spawn(wal, hooks).map_err(io(Path::new("log thread")))?;
            Ok(Box::new(writer) as Box<dyn Log>)
        })?;
        let NodeParts { inner, main, applier, apply_tasks, checkpointer } = parts;
        let spawn = |name: &'static str, f: Box<dyn FnOnce() + Send>| {
            let run = move || or_abort(name, f);
            std::thread::Builder::new().name(name.into()).spawn(run).map_err(io(Path::new(name)))
        };
        let inbox = inner.inbox.clone();
        let mut threads = vec![
            spawn("apply", Box::new(move || apply::run(&applier, &apply_tasks)))?,
            spawn("keeper", Box::new(move || checkpointer.run()))?,
        ];
        let (end, ended) = std::sync::mpsc::channel::<()>();
        let mut main = Box::pin(async move {
            let _end = end;
            main.run().await;
        });
        let main = std::future::poll_fn(move |cx| or_abort("node", || main.as_mut().poll(cx)));
        match home {
            Some(home) => drop(home.spawn(main)),
            None => {
                let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(io(Path::new("node")))?;
                threads.push(spawn("node", Box::new(move || runtime.block_on(main)))?);
            }
        }
        Ok(Node { handle: NodeHandle(inner), inbox, ended, threads })
    }

    /// Puts the loop, apply and the checkpointer together, with the queues between them; nothing runs yet.
    pub(super) fn parts(
        mut self,
        surroundings: NodeEnv,
        peers: Arc<dyn PeerSink>,
        sink: Box<dyn EventSink>,
        reconfigure: impl FnOnce(Sender<LoopEvent>) -> Reconfigure,
        log: impl FnOnce(Wal, Hooks<Vec<Message>>) -> Result<Box<dyn Log>, StartError>,
    ) -> Result<NodeParts, StartError> {
        let settings = self.settings;
        let NodeEnv { time, folders, first_sequence, life, hasher } = surroundings;
        self.driver.histories.catch_up_target = folders.catch_up_target();
        let (inbox, inputs) = queue::bounded(INBOX);
        let min_lease_ttl = (settings.election.as_millis() as i64 * 3 / 2 + 999) / 1000;
        let limits = RequestLimits { timeout: settings.request_timeout, election: settings.election, min_lease_ttl };
        let standing = LocalDigests::default();
        standing.moved(self.machine.position());
        let is_fenced = self.machine.shared().fenced_at(self.identity.member).is_some();
        let inner = Arc::new(Inner {
            member_id: self.identity.member,
            cluster_id: self.identity.cluster,
            origin: self.driver.histories.log.origin.into(),
            history_conflicts: ArcSwap::default(),
            inbox: inbox.clone(),
            ports: WaitTable::new(first_sequence),
            gauges: Gauges::default(),
            store: self.store.clone(),
            shared: self.machine.shared(),
            applied_wanted: AtomicBool::new(true),
            clock: Mutex::new(self.lease_clock),
            unapplied_leases: Mutex::default(),
            time,
            leader_changes: tokio::sync::watch::Sender::new(0),
            leader_lost: ArcSwap::default(),
            view: Mutex::default(),
            receiver: Receiver::new(folders.clone()),
            limits,
            memory: settings.memory,
            entry_room: EntryRoom::default(),
            expiry_size: Mutex::default(),
            meter: settings.meter.clone(),
            standing,
            fenced: tokio::sync::watch::Sender::new(is_fenced),
            outage: tokio::sync::watch::Sender::new(None),
            rows_wanted: AtomicU64::new(0),
            timeline: Timeline::default(),
        });
        let wal = log(self.wal, wal_hooks(inner.clone(), peers.clone()))?;
        let (apply, apply_tasks) = queue::unbounded();
        if let Some(backlog) = self.backlog {
            let _ = apply.send(ApplyTask::Replay(backlog.into()));
        }
        let (checkpointer, keeper_tasks) = queue::unbounded();
        let keeper_thread = Checkpointer::new(&inner, keeper_tasks, apply.clone(), settings.sweep, folders);
        let applier = Applier {
            frozen_index: self.machine.position().index,
            machine: self.machine,
            inner: inner.clone(),
            checkpointer,
            tasks: apply.clone(),
            sink,
            reconfigure: reconfigure(inbox),
            ended: false,
            startup_term: Some(self.driver.term()),
            hasher,
        };
        let applier = Arc::new(Mutex::new(applier));
        let integrity = CorruptionMonitor::new(settings.checks, settings.election, settings.heartbeat, inner.time.now());
        let main = RaftLoop::new(
            self.driver,
            inner.clone(),
            inputs,
            wal,
            ApplyTasks { queue: apply, applier: applier.clone() },
            peers,
            settings.heartbeat,
            settings.catch_up_entries,
            settings.no_sync,
            life,
            integrity,
        );
        Ok(NodeParts { inner, main, applier, apply_tasks, checkpointer: keeper_thread })
    }
}

/// What a node takes from the world round it, beside its files.
pub(super) struct NodeEnv {
    pub time: Clock,
    pub folders: Arc<dyn DataDirs>,
    /// Seeds the sequences of requests; rises from life to life.
    pub first_sequence: u64,
    /// Differs from life to life.
    pub life: u32,
    pub hasher: HashWorker,
}

/// The parts of a node, before they run.
pub(super) struct NodeParts {
    pub inner: Arc<Inner>,
    pub main: RaftLoop,
    pub applier: Arc<Mutex<Applier>>,
    pub apply_tasks: queue::Receiver<ApplyTask>,
    pub checkpointer: Checkpointer,
}

/// Inputs that may wait for the loop; clients beyond it are told that there are too many requests.
const INBOX: usize = 16_384;

fn wal_hooks(inner: Arc<Inner>, peers: Arc<dyn PeerSink>) -> Hooks<Vec<Message>> {
    let (inbox, faulty, noted) = (inner.inbox.clone(), inner.clone(), inner.clone());
    Hooks {
        on_durable: Box::new(move |durable: Durable<Vec<Message>>| {
            if noted.timeline.is_on() {
                noted.timeline.durable(durable.number);
            }
            // The loop hears of it before anybody can answer what leaves now: raft takes no vote for a leader whose own log lags behind.
            // The log never waits for the loop, which may be waiting for the log: there is one such word for each batch it was given.
            let _ = inbox.send_over(LoopEvent::Persisted(durable.number), PERSISTED);
            let after: Vec<Message> = durable.tags.into_iter().flatten().collect();
            if !after.is_empty() {
                peers.send(after);
            }
        }),
        on_fault: Box::new(move |e: &WalError| {
            if e.is_no_space() {
                faulty.gauges.log_full.store(true, Ordering::Release);
                let _ = faulty.inbox.send_over(LoopEvent::DiskFull, WakeClass::URGENT);
                tracing::error!(error = %e, "the disk is full; writes wait for free space");
                return OnDiskFull::Retry(Duration::from_secs(1));
            }
            tracing::error!(error = %e, "cannot write the log; stopping this member. What it acknowledged is safe on disk");
            abort::process();
        }),
        on_written: Box::new(move |bytes, wrote, synced| {
            inner.gauges.log_full.store(false, Ordering::Release);
            inner.meter.log_written(bytes, wrote, synced);
            if inner.timeline.is_on() {
                inner.timeline.written(inner.time.now(), wrote, synced);
            }
        }),
    }
}

impl Node {
    pub fn handle(&self) -> &NodeHandle {
        &self.handle
    }

    /// Stops everything, leaving a checkpoint behind. Must not be called on the thread on which the loop runs.
    pub fn stop(self) {
        let _ = self.inbox.send_over(LoopEvent::Stop, WakeClass::URGENT);
        // It says nothing but that it has ended.
        let _ = self.ended.recv();
        for thread in self.threads {
            if thread.join().is_err() {
                tracing::error!("a thread of the node had panicked");
            }
        }
    }
}

#[cfg(test)]
pub(super) mod tests;
