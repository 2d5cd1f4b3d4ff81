//! Net threads: where connections live.
//!
//! In: connections, as futures to be run. Out: nothing; a connection's requests and answers stay on the thread it was given to.
//! Each thread is a current-thread tokio runtime. Plain `tokio::spawn` from a handler stays on its thread.
//! On a small machine the first thread can have other work beside ([`NetThreads::share`]), which decides whether it takes connections. The last
//! one never has: there plain connections are accepted.

use std::cell::Cell;
use std::future::Future;
use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::thread::JoinHandle;

use tokio::runtime::{Builder, Handle};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio_util::sync::CancellationToken;

use crate::env::{memory, scheduling};

/// Connections beside other work: it waits until each that has something to do has had its turn.
const MOST_BESIDE: usize = 32;
/// So many stay beside it before the other thread gets any: to wake that one for each write costs a tenth of a put, or of a watch's event.
const FIRST_BESIDE: usize = 16;
/// Threads of a machine that is small: there a change of threads costs more than they do side by side.
const FEW: usize = 2;

/// The threads of all blocking pools together that have an allocator cache, of about 1 MiB each.
const CACHING_BULK_THREADS: usize = 4;

/// The pool. Dropping it stops the threads and whatever still runs on them.
pub struct NetThreads {
    threads: Vec<NetThread>,
    stop: CancellationToken,
    /// Whether the other work on the first thread has time for connections.
    has_time: OnceLock<HasTime>,
}

type HasTime = Box<dyn Fn() -> bool + Send + Sync>;

struct NetThread {
    handle: Handle,
    open: Arc<AtomicUsize>,
    join: Option<JoinHandle<()>>,
}

/// A connection's place on a thread; the thread counts as lighter again when it is dropped.
pub(super) struct ConnectionGuard(Arc<AtomicUsize>);

/// How many net threads a machine with `cores` cores gets: all cores up to 4, then half of them, never fewer than 4 or more than 32; but two at
/// least.
fn net_threads_for(cores: usize) -> usize {
    if cores <= 4 { cores.max(FEW) } else { (cores / 2).clamp(4, 32) }
}

impl NetThreads {
    /// Starts as many for clients' connections as this machine has use for.
    pub fn for_clients() -> io::Result<Self> {
        let cores = std::thread::available_parallelism().map_or(1, |n| n.get());
        Self::start("net", net_threads_for(cores))
    }

    /// Starts `count` threads named `NAME-0`, `NAME-1`, ...
    pub fn start(name: &str, count: usize) -> io::Result<Self> {
        let (stop, caches) = (CancellationToken::new(), Arc::new(Semaphore::new(CACHING_BULK_THREADS)));
        let threads = (0..count.max(1))
            .map(|i| NetThread::start(format!("{name}-{i}"), stop.clone(), caches.clone()))
            .collect::<io::Result<_>>()?;
        Ok(Self { threads, stop, has_time: OnceLock::new() })
    }

    /// The first thread, for other work that connections may live beside once [`NetThreads::share`] was called; `None` where the machine has threads
    /// enough.
    pub fn first(&self) -> Option<Self> {
        let first = self.threads.first().filter(|_| self.threads.len() == FEW)?;
        let threads = vec![NetThread { handle: first.handle.clone(), open: first.open.clone(), join: None }];
        Some(Self { threads, stop: CancellationToken::new(), has_time: OnceLock::new() })
    }

    /// From here on the first thread takes connections only while `has_time` says so, and few.
    pub fn share(&self, has_time: impl Fn() -> bool + Send + Sync + 'static) {
        let _ = self.has_time.set(Box::new(has_time));
    }

    /// A thread without other work.
    pub fn last(&self) -> Handle {
        self.threads.last().expect("a pool has a thread").handle.clone()
    }

    /// One runtime handle per thread, in order: for work that should live beside the connections.
    pub fn handles(&self) -> Vec<Handle> {
        self.threads.iter().map(|t| t.handle.clone()).collect()
    }

    /// Connections open now, thread by thread.
    #[cfg(test)]
    pub fn open(&self) -> Vec<usize> {
        self.threads.iter().map(|t| t.open.load(Ordering::Relaxed)).collect()
    }

    /// Runs `work` on the thread with the fewest open connections.
    pub(super) fn run<F>(&self, work: impl FnOnce(ConnectionGuard) -> F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let open = |thread: &&NetThread| thread.open.load(Ordering::Relaxed);
        let thread = match (self.threads.as_slice(), self.has_time.get()) {
            ([first, others @ ..], Some(has_time)) => {
                let other = others.iter().min_by_key(open);
                let is_light = open(&first) < FIRST_BESIDE || other.is_none_or(|other| open(&first) <= open(&other));
                if is_light && open(&first) < MOST_BESIDE && has_time() { Some(first) } else { other }
            }
            (threads, _) => threads.iter().min_by_key(open),
        };
        let Some(thread) = thread else { return };
        thread.open.fetch_add(1, Ordering::Relaxed);
        thread.handle.spawn(work(ConnectionGuard(thread.open.clone())));
    }
}

impl NetThread {
    fn start(name: String, stop: CancellationToken, caches: Arc<Semaphore>) -> io::Result<Self> {
        // Name and hook are for the threads of its blocking pool, which do the long reads.
        let set_up = move || set_up_bulk_thread(&caches);
        let runtime = Builder::new_current_thread().enable_all().thread_name("bulk").on_thread_start(set_up).build()?;
        let handle = runtime.handle().clone();
        let join = std::thread::Builder::new().name(name).spawn(move || runtime.block_on(stop.cancelled()))?;
        Ok(Self { handle, open: Arc::default(), join: Some(join) })
    }
}

/// Prepares a thread of a blocking pool.
///
/// A pool can have many more threads than admitted reads, because tokio starts another whenever
/// none is idle, and a preempted thread is not idle yet. Their allocator caches could exceed the
/// memory limit, so a thread keeps its cache only with a permit of `caches`. A smaller pool would
/// let slow DNS lookups and file operations block the reads.
fn set_up_bulk_thread(caches: &Arc<Semaphore>) {
    thread_local! {
        static CACHE_PERMIT: Cell<Option<OwnedSemaphorePermit>> = const { Cell::new(None) };
    }
    scheduling::run_as_batch();
    match caches.clone().try_acquire_owned() {
        Ok(permit) => CACHE_PERMIT.set(Some(permit)),
        Err(_) => _ = memory::disable_thread_cache(),
    }
}

impl Drop for NetThreads {
    fn drop(&mut self) {
        self.stop.cancel();
        let here = std::thread::current().id();
        for thread in &mut self.threads {
            if let Some(join) = thread.join.take()
                && join.thread().id() != here
            {
                let _ = join.join();
            }
        }
    }
}

impl Drop for ConnectionGuard {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::AtomicBool;

    /// The number of threads follows the cores.
    #[test]
    fn thread_counts() {
        assert_eq!([0, 1, 2, 4, 6, 8, 16, 200].map(net_threads_for), [2, 2, 2, 4, 4, 4, 8, 32]);
    }

    #[tokio::test]
    async fn few_bulk_threads_have_an_allocator_cache() {
        let (net, all_started) = (NetThreads::start("t", 1).expect("threads"), Arc::new(std::sync::Barrier::new(6)));
        let has_cache = (0..6).map(|_| {
            let all_started = all_started.clone();
            net.last().spawn_blocking(move || (all_started.wait(), memory::disable_thread_cache()).1)
        });
        let has_cache = futures::future::try_join_all(has_cache).await.expect("bulk threads");
        assert_eq!(has_cache.into_iter().filter(|has| *has).count(), CACHING_BULK_THREADS);
        assert!(net.last().spawn(async { memory::disable_thread_cache() }).await.expect("a network thread"));
    }

    /// Work goes to the least loaded thread, and a dropped guard makes its thread light again.
    #[test]
    fn connections_spread_by_load() {
        let net = NetThreads::start("t", 2).expect("threads");
        let guards = Arc::new(parking_lot::Mutex::new(Vec::new()));
        let keep = |guard: ConnectionGuard| {
            guards.lock().push(guard);
            std::future::ready(())
        };
        (0..4).for_each(|_| net.run(keep));
        assert_eq!(net.open(), [2, 2]);
        guards.lock().remove(0);
        assert_eq!(net.open(), [1, 2]);
        net.run(keep);
        assert_eq!(net.open(), [2, 2]);
    }

    /// Where the first thread has other work, it takes the first connections, few in all, and none while that has no time for them.
    #[test]
    fn few_connections_beside_other_work() {
        let net = NetThreads::start("t", 2).expect("threads");
        assert!(NetThreads::start("t", 3).expect("threads").first().is_none());
        let beside = net.first().expect("a small machine");
        let has_time = Arc::new(AtomicBool::new(true));
        let asked = has_time.clone();
        net.share(move || asked.load(Ordering::Relaxed));
        let guards = Arc::new(parking_lot::Mutex::new(Vec::new()));
        let keep = |guard: ConnectionGuard| {
            guards.lock().push(guard);
            std::future::ready(())
        };
        (0..2).for_each(|_| net.run(keep));
        assert_eq!((net.open(), beside.open()), (vec![2, 0], vec![2]));
        has_time.store(false, Ordering::Relaxed);
        (0..3).for_each(|_| net.run(keep));
        assert_eq!(net.open(), [2, 3]);
        has_time.store(true, Ordering::Relaxed);
        (2..FIRST_BESIDE + 5).for_each(|_| net.run(keep));
        assert_eq!(net.open(), [FIRST_BESIDE, 8]);
        (0..100).for_each(|_| net.run(keep));
        assert_eq!(net.open(), [MOST_BESIDE, FIRST_BESIDE + 108 - MOST_BESIDE]);
    }
}
