//! What the rest of the member holds of the watches.
//!
//! In: batches, marks and installs from apply; opened streams. Out: woken receivers, counters. Apply only appends to the queue.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};

use super::History;
use super::core::{Limits, WatchShard};
use super::counters::Counters;
use super::shared::{CatchUpRound, Job, Shard, Shared, events};
use super::stream::{StreamHandle, StreamReceiver};
use crate::mvcc::{Event, EventSink, RevisionEvents};
use crate::types::KeyRange;

/// So many events are let go of at once where nobody watches.
const FEW_EVENTS: u64 = 10_000;

/// How a hub is built.
#[derive(Copy, Clone, Debug)]
pub struct HubOptions {
    /// Locks that streams are spread over: about the number of net threads.
    pub shards: usize,
    /// Time between the progress messages of a watch that wants them; up to a tenth is added for each.
    pub progress_interval: Duration,
    /// Feeds the spread of progress messages over time.
    pub seed: u64,
    /// Bytes of history read at once for lagging watchers; well below a stream's budget, so that a chunk mostly fits.
    pub chunk_bytes: usize,
    /// Bytes of events that may wait for the fan-out thread.
    pub queue_bytes: usize,
    /// Bytes of events and previous pairs from which a message ends at the next revision boundary.
    pub message_bytes: usize,
}

impl Default for HubOptions {
    fn default() -> Self {
        Self {
            shards: 4,
            progress_interval: Duration::from_secs(600),
            seed: 1,
            chunk_bytes: 256 << 10,
            queue_bytes: 32 << 20,
            message_bytes: 1 << 20,
        }
    }
}

/// Dropping it ends all streams and both threads.
pub struct WatchHub {
    pub(super) shared: Arc<Shared>,
    threads: Vec<JoinHandle<()>>,
}

impl WatchHub {
    /// Builds the hub over a store whose batches from its current revision on will be published here, and starts its threads.
    ///
    /// # Errors
    /// When the system refuses a thread.
    pub fn start(history: Arc<dyn History>, options: HubOptions) -> std::io::Result<Self> {
        let mut hub = Self::build(history, options, None);
        let shared = hub.shared.clone();
        hub.threads.push(std::thread::Builder::new().name("watch-fan-out".into()).spawn(move || shared.run_fan_out())?);
        let shared = hub.shared.clone();
        hub.threads.push(std::thread::Builder::new().name("watch-catch-up".into()).spawn(move || shared.run_catch_up())?);
        Ok(hub)
    }

    /// A hub that works only inside [`WatchHub::drive`] and [`WatchHub::tick`], for simulation.
    #[cfg(feature = "simulation")]
    pub fn without_threads(history: Arc<dyn History>, options: HubOptions) -> Self {
        Self::build(history, options, Some(AtomicU64::new(0)))
    }

    fn build(history: Arc<dyn History>, options: HubOptions, manual: Option<AtomicU64>) -> Self {
        let counters = Arc::new(Counters::default());
        let interval = u64::try_from(options.progress_interval.as_millis()).unwrap_or(u64::MAX / 4);
        let published = history.revision();
        let shard = |n: u64| {
            let core = WatchShard::new(
                published,
                interval,
                options.seed.wrapping_add(n).wrapping_mul(0x9e37_79b9_7f4a_7c15),
                options.message_bytes / 2,
                counters.clone(),
            );
            Mutex::new(Shard { core, receivers: Vec::new(), requesters: Vec::new(), closed: false })
        };
        let shared = Shared {
            history,
            chunk_bytes: options.chunk_bytes,
            queue_bytes: options.queue_bytes,
            message_bytes: options.message_bytes,
            shards: (0..options.shards.max(1) as u64).map(shard).collect(),
            next_shard: AtomicUsize::new(0),
            queue: Mutex::default(),
            queue_filled: Condvar::new(),
            catch_up: Mutex::default(),
            catch_up_wanted: Condvar::new(),
            created_at: 0.into(),
            counters,
            epoch: Instant::now(),
            manual,
        };
        Self { shared: Arc::new(shared), threads: Vec::new() }
    }

    /// Queues applied revisions, in order, after the store made them readable. Never blocks on a stream.
    pub fn publish(&self, revisions: Vec<RevisionEvents>) {
        if self.shared.counters.watchers() == 0
            && let Some(last) = revisions.last()
            && events(&revisions) <= FEW_EVENTS
        {
            // Who comes at this moment reads them from history. To let go of many would take a while.
            return self.shared.enqueue(Job::Jump { revision: last.revision, reset_mark: 0 }, 0, last.revision);
        }
        Counters::add(&self.shared.counters.pending, events(&revisions));
        let bytes = revisions.iter().flat_map(|r| &r.events).map(Event::memory_bytes).sum();
        if let Some(last) = revisions.last().map(|r| r.revision) {
            self.shared.enqueue(Job::Publish(revisions, bytes), bytes, last);
        }
    }

    /// Queues a revision whose events are only in the history. Watchers outside `keys` stay live.
    pub fn publish_without_events(&self, revision: i64, keys: KeyRange) {
        self.shared.enqueue(Job::WithoutEvents(revision, keys), 0, revision);
    }

    /// Reports a compaction whose sweep has not started. The sweep waits until every watcher has the
    /// events below `mark`, within the limits of a [`crate::mvcc::ReadHold`].
    pub fn compacted(&self, mark: i64) {
        self.shared.enqueue(Job::Compacted(mark, self.shared.history.hold(mark - 1)), 0, mark);
    }

    /// Reports that a snapshot, an import or a takeover moved the store to `revision`. Each watcher
    /// resumes from its own next revision, and is canceled if that revision is compacted.
    pub fn reset(&self, revision: i64) {
        self.shared.enqueue(Job::Jump { revision, reset_mark: self.shared.history.compact_revision() }, 0, revision);
    }

    /// Opens a stream. It ends when the receiver is dropped, when the handle closes it, or with the hub.
    pub fn open(&self, limits: Limits) -> (StreamHandle, StreamReceiver) {
        let shards = self.shared.shards.len();
        let shard = self.shared.next_shard.fetch_add(1, Ordering::Relaxed) % shards;
        let key = self.shared.with(shard, |core| core.open(limits));
        let handle = StreamHandle::new(self.shared.clone(), shard, key);
        (handle.clone(), StreamReceiver::new(handle, limits.fragment_bytes))
    }

    /// The ranges that are watched, each with the number of its watchers; one may come more than once.
    pub fn watched(&self) -> Vec<(KeyRange, usize)> {
        let shards = self.shared.shards.iter();
        shards
            .flat_map(|shard| shard.lock().core.watched().map(|(range, watchers)| (range.clone(), watchers)).collect::<Vec<_>>())
            .collect()
    }

    pub fn counters(&self) -> Arc<Counters> {
        self.shared.counters.clone()
    }

    /// Does all that waits: hands out batches and reads history until no watcher can go on.
    pub fn drive(&self) {
        loop {
            let job = self.shared.dequeue(&mut self.shared.queue.lock());
            let Some(job) = job else { break };
            self.shared.run(job);
        }
        let mut turns = super::turns::Turns::default();
        while self.shared.catch_up_round(&mut turns) == CatchUpRound::Done {}
    }

    /// Gives periodic progress as of `now`, milliseconds since the hub was built.
    pub fn tick(&self, now: u64) {
        if let Some(ticked) = &self.shared.manual {
            ticked.store(now, Ordering::Relaxed);
        }
        self.shared.tick(now);
    }

    /// Ends every stream; receivers get no more messages. Streams opened later end at once.
    pub fn close(&self) {
        for (at, _) in self.shared.shards.iter().enumerate() {
            self.shared.close_shard(at);
        }
    }
}

/// What the state machine applies is what watches are told.
impl EventSink for Arc<WatchHub> {
    fn publish(&self, events: Vec<RevisionEvents>) {
        WatchHub::publish(self, events);
    }

    fn publish_without_events(&self, revision: i64, keys: KeyRange) {
        WatchHub::publish_without_events(self, revision, keys);
    }

    fn compacted(&self, revision: i64) {
        WatchHub::compacted(self, revision);
    }

    fn reset(&self, revision: i64) {
        WatchHub::reset(self, revision);
    }
}

impl Drop for WatchHub {
    fn drop(&mut self) {
        self.shared.queue.lock().stop = true;
        self.shared.queue_filled.notify_all();
        self.shared.catch_up.lock().stop = true;
        self.shared.catch_up_wanted.notify_all();
        self.close();
        for thread in self.threads.drain(..) {
            if thread.join().is_err() {
                tracing::error!("a watch thread panicked");
            }
        }
    }
}
