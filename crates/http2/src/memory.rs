//! The memory account of a set of ports.
//!
//! Every buffer that a client can make the server hold has a [`Charge`], which counts towards its
//! request, its connection and the account. A charge covers bytes that exist or are being read,
//! never bytes that a client has only announced, and nothing ever waits for a charge to be released.
//!
//! | Charged | Effect |
//! |---|---|
//! | above 25% of the limit | The streamed responses of a connection take turns. |
//! | above half of the limit | Large uploads are paced, and lists are read while they are sent. |
//! | above the limit | Requests that have stalled for [`STALL_TIMEOUT`] are rejected. |
//! | above the limit, and the process is full | The heaviest connections lose requests at once. |
//!
//! The last rule also checks the size of the process, because watchers share their events and each
//! of them is charged in full.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, OnceLock, Weak};
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};

use bytes::Bytes;
use parking_lot::Mutex;
use tonic::Status;

use crate::gates::{ConnectionGates, SharedGates};

/// A transfer has stalled if it moves less than [`MIN_PROGRESS`] bytes in this time.
pub const STALL_TIMEOUT: Duration = Duration::from_secs(2);
pub const MIN_PROGRESS: usize = 16 << 10;
/// Smaller buffers are covered by the fixed charge of their request.
const MIN_CHARGED_BYTES: usize = 4 << 10;
/// Growth between two checks of the size of the process.
const CHECK_INTERVAL_BYTES: usize = 1 << 20;
const WARNING_INTERVAL: Duration = Duration::from_secs(10);

tokio::task_local! {
    /// The request whose handler is being polled.
    static CURRENT: Arc<RequestAccount>;
}

/// The memory of all connections.
pub struct MemoryAccount {
    limit: AtomicUsize,
    limit_source: OnceLock<Box<dyn Fn() -> usize + Send + Sync>>,
    used: AtomicUsize,
    growth: AtomicUsize,
    is_process_full: Box<dyn Fn() -> bool + Send + Sync>,
    /// By ID, so the oldest comes first.
    connections: Mutex<BTreeMap<u64, Weak<ConnectionAccount>>>,
    next_id: AtomicU64,
    /// Counts the calls of [`MemoryAccount::shed`].
    sheddings: AtomicU64,
    rejections: AtomicU64,
    last_warning: Mutex<Option<Instant>>,
    pub(crate) gates: SharedGates,
}

impl MemoryAccount {
    /// Creates an account of `limit` bytes. While the account is busy, it calls `is_process_full`
    /// once for each MiB that is charged.
    pub fn new(limit: usize, is_process_full: impl Fn() -> bool + Send + Sync + 'static) -> Arc<Self> {
        Arc::new(Self {
            limit: AtomicUsize::new(limit),
            limit_source: OnceLock::new(),
            used: AtomicUsize::new(0),
            growth: AtomicUsize::new(0),
            is_process_full: Box::new(is_process_full),
            connections: Mutex::default(),
            next_id: AtomicU64::new(0),
            sheddings: AtomicU64::new(0),
            rejections: AtomicU64::new(0),
            last_warning: Mutex::default(),
            gates: SharedGates::new(limit),
        })
    }

    pub fn limit(&self) -> usize {
        self.limit.load(Relaxed)
    }

    /// Takes the limit from `source`, which the account calls whenever it checks the size of the process.
    pub fn follow_limit(&self, source: impl Fn() -> usize + Send + Sync + 'static) {
        self.limit_source.get_or_init(|| Box::new(source));
        self.update_limit();
    }

    /// Reads the limit from its source, and returns it.
    pub fn update_limit(&self) -> usize {
        if let Some(source) = self.limit_source.get() {
            self.limit.store(source(), Relaxed);
        }
        self.limit()
    }

    pub fn used(&self) -> usize {
        self.used.load(Relaxed)
    }

    /// Returns the number of requests and connections that were rejected to free memory.
    pub fn rejections(&self) -> u64 {
        self.rejections.load(Relaxed)
    }

    pub fn is_under_pressure(&self) -> bool {
        self.used() > self.limit() / 2
    }

    pub fn is_exhausted(&self) -> bool {
        self.used() > self.limit()
    }

    /// Registers a connection. `remote` is only logged.
    pub fn open(self: &Arc<Self>, remote: Option<SocketAddr>) -> Arc<ConnectionAccount> {
        let connection = Arc::new(ConnectionAccount {
            total: self.clone(),
            id: self.next_id.fetch_add(1, Relaxed),
            remote,
            used: AtomicUsize::new(0),
            excess: AtomicUsize::new(0),
            waker: Mutex::default(),
            gates: ConnectionGates::default(),
        });
        self.connections.lock().insert(connection.id, Arc::downgrade(&connection));
        connection
    }

    fn add(&self, bytes: usize) {
        let used = self.used.fetch_add(bytes, Relaxed) + bytes;
        let is_check_due =
            used > self.limit() / 8 && self.growth.fetch_add(bytes, Relaxed) % CHECK_INTERVAL_BYTES + bytes >= CHECK_INTERVAL_BYTES;
        if !is_check_due {
            return;
        }
        let limit = self.update_limit();
        if (self.is_process_full)() && used > limit {
            // More than can be charged until the next check, so the total falls.
            self.shed(bytes + 2 * CHECK_INTERVAL_BYTES + limit / 8);
        }
    }

    /// Makes the heaviest connections free `bytes` together. Among equals, the oldest is first.
    /// Skips connections within an equal share of the limit: together they cannot exhaust it.
    fn shed(&self, mut bytes: usize) {
        // The lock is released first, because dropping a connection takes it.
        let mut connections: Vec<_> = self.connections.lock().values().filter_map(Weak::upgrade).collect();
        let equal_share = self.limit() / connections.len().max(1);
        connections.retain(|connection| connection.used() > equal_share);
        // Bytes that a connection must free already are not demanded again.
        let retained = |connection: &ConnectionAccount| connection.used().saturating_sub(connection.excess.load(Relaxed));
        connections.sort_by_cached_key(|connection| Reverse(retained(connection)));
        self.sheddings.fetch_add(1, Relaxed);
        for connection in connections {
            let share = retained(&connection).min(bytes);
            if share == 0 {
                break;
            }
            bytes -= share;
            connection.excess.fetch_add(share, Relaxed);
            connection.waker.lock().iter().for_each(Waker::wake_by_ref);
        }
    }
}

/// The memory of one connection.
pub struct ConnectionAccount {
    total: Arc<MemoryAccount>,
    id: u64,
    remote: Option<SocketAddr>,
    used: AtomicUsize,
    /// Bytes that the connection must free. Set before `waker` is locked, so no wake-up is missed.
    excess: AtomicUsize,
    waker: Mutex<Option<Waker>>,
    pub(crate) gates: ConnectionGates,
}

impl ConnectionAccount {
    pub fn total(&self) -> &Arc<MemoryAccount> {
        &self.total
    }

    pub fn used(&self) -> usize {
        self.used.load(Relaxed)
    }

    /// Opens the account of a request and charges `overhead` bytes until that account is dropped.
    pub fn request(self: &Arc<Self>, overhead: usize) -> Arc<RequestAccount> {
        let request = Arc::new(RequestAccount { connection: self.clone(), used: AtomicUsize::new(0) });
        request.add(overhead);
        request
    }

    pub(crate) fn has_excess(&self) -> bool {
        self.excess.load(Relaxed) > 0
    }

    /// Returns the bytes that the connection must free now, and clears the demand.
    pub(crate) fn take_excess(&self) -> usize {
        if self.has_excess() { self.excess.swap(0, Relaxed) } else { 0 }
    }

    pub(crate) fn wake_on_excess(&self, waker: &Waker) {
        *self.waker.lock() = Some(waker.clone());
    }

    /// Completes when the connection must free memory.
    pub fn poll_excess(&self, cx: &Context<'_>) -> Poll<()> {
        self.wake_on_excess(cx.waker());
        if self.take_excess() > 0 { Poll::Ready(()) } else { Poll::Pending }
    }

    /// Runs the connection's `task`. After the account has demanded memory from other connections, the
    /// task yields once, so that they free it before this one takes more.
    pub async fn run<F: Future>(&self, task: F) -> F::Output {
        // A new task counts as having missed the last demand: thousands can start before one is served.
        let (mut task, mut seen) = (pin!(task), self.total.sheddings.load(Relaxed).wrapping_sub(self.total.is_exhausted().into()));
        poll_fn(|cx| {
            let sheddings = self.total.sheddings.load(Relaxed);
            if std::mem::replace(&mut seen, sheddings) != sheddings && !self.has_excess() {
                cx.waker().wake_by_ref();
                return Poll::Pending;
            }
            task.as_mut().poll(cx)
        })
        .await
    }

    /// Counts and logs a rejection, and returns its status.
    pub fn reject(&self) -> Status {
        let rejections = self.total.rejections.fetch_add(1, Relaxed) + 1;
        let mut last_warning = self.total.last_warning.lock();
        if last_warning.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
            *last_warning = Some(Instant::now());
            tracing::warn!(
                "remote-addr" = self.remote.map(tracing::field::display),
                connection_bytes = self.used(),
                limit_bytes = self.total.limit(),
                rejections,
                "request memory is exhausted; rejecting stalled and heavy clients. Raise --memory-limit if this load is expected"
            );
        }
        Status::unavailable("the server is short of memory, and this client was stalled or among the heaviest; retry later")
    }
}

impl Drop for ConnectionAccount {
    fn drop(&mut self) {
        self.total.connections.lock().remove(&self.id);
    }
}

/// The memory of one HTTP/2 stream, or of the sequential requests of one HTTP/1 connection.
pub struct RequestAccount {
    connection: Arc<ConnectionAccount>,
    used: AtomicUsize,
}

impl RequestAccount {
    /// Returns the account of the calling handler. A task that a handler spawns has none.
    pub fn current() -> Option<Arc<Self>> {
        CURRENT.try_with(Arc::clone).ok()
    }

    /// Makes this account the current one while `handler` is polled.
    pub fn scope<F: Future>(self: &Arc<Self>, handler: F) -> impl Future<Output = F::Output> + use<F> {
        CURRENT.scope(self.clone(), handler)
    }

    pub(crate) fn enter<T>(self: &Arc<Self>, poll: impl FnOnce() -> T) -> T {
        CURRENT.sync_scope(self.clone(), poll)
    }

    pub fn connection(&self) -> &Arc<ConnectionAccount> {
        &self.connection
    }

    pub(crate) fn used(&self) -> usize {
        self.used.load(Relaxed)
    }

    /// Returns an empty charge.
    pub fn charge(self: &Arc<Self>) -> Charge {
        Charge { request: Some(self.clone()), bytes: 0 }
    }

    /// Charges `data` until its last slice is dropped.
    pub fn charged(self: &Arc<Self>, data: Bytes) -> Bytes {
        if data.len() < MIN_CHARGED_BYTES {
            return data;
        }
        let mut charge = self.charge();
        charge.set(data.len());
        Bytes::from_owner(ChargedBytes { data, _charge: charge })
    }

    pub(crate) fn add(&self, bytes: usize) {
        self.used.fetch_add(bytes, Relaxed);
        self.connection.used.fetch_add(bytes, Relaxed);
        self.connection.total.add(bytes);
    }

    fn release(&self, bytes: usize) {
        self.used.fetch_sub(bytes, Relaxed);
        self.connection.used.fetch_sub(bytes, Relaxed);
        self.connection.total.used.fetch_sub(bytes, Relaxed);
    }
}

impl Drop for RequestAccount {
    fn drop(&mut self) {
        self.release(self.used());
    }
}

/// Bytes that are charged to a request until this value is dropped.
pub struct Charge {
    request: Option<Arc<RequestAccount>>,
    bytes: usize,
}

impl Charge {
    /// Returns an empty charge of the calling handler's request. Outside a handler, the charge counts
    /// towards no account.
    pub fn current() -> Self {
        Self { request: RequestAccount::current(), bytes: 0 }
    }

    pub fn connection(&self) -> Option<&Arc<ConnectionAccount>> {
        self.request.as_ref().map(|request| &request.connection)
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }

    pub fn set(&mut self, bytes: usize) {
        let before = std::mem::replace(&mut self.bytes, bytes);
        match &self.request {
            Some(request) if bytes > before => request.add(bytes - before),
            Some(request) if bytes < before => request.release(before - bytes),
            _ => {}
        }
    }

    /// Adds `bytes` that the caller could do without. Returns false, and adds nothing, if they would
    /// put the account under pressure.
    pub fn try_add(&mut self, bytes: usize) -> bool {
        let fits = self.connection().is_none_or(|connection| connection.total.used() + bytes <= connection.total.limit() / 2);
        if fits {
            self.set(self.bytes + bytes);
        }
        fits
    }

    /// Leaves the bytes charged until the request's account is dropped.
    pub fn keep(&mut self) {
        self.bytes = 0;
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.set(0);
    }
}

struct ChargedBytes {
    data: Bytes,
    _charge: Charge,
}

impl AsRef<[u8]> for ChargedBytes {
    fn as_ref(&self) -> &[u8] {
        &self.data
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1 << 20;

    #[test]
    fn busy_account_follows_a_falling_limit() {
        let (account, limit) = (MemoryAccount::new(16 * MIB, || false), Arc::new(AtomicUsize::new(16 * MIB)));
        let source = limit.clone();
        account.follow_limit(move || source.load(Relaxed));
        limit.store(4 * MIB, Relaxed);
        let _request = account.open(None).request(5 * MIB);
        assert!(account.is_exhausted());
    }

    #[test]
    fn charges_are_released_with_their_last_owner() {
        let account = MemoryAccount::new(8 * MIB, || false);
        let request = account.open(None).request(100);
        let slice = request.charged(vec![0; MIB].into()).slice(..1);
        let (mut dropped, mut kept) = (request.charge(), request.charge());
        dropped.set(50);
        kept.set(7);
        kept.keep();
        assert_eq!(account.used(), MIB + 157);
        drop((dropped, kept, request));
        assert_eq!(account.used(), MIB + 107);
        drop(slice);
        assert_eq!(account.used(), 0);
        assert!(account.connections.lock().is_empty());
    }

    #[test]
    fn optional_bytes_may_fill_half_of_the_account() {
        let account = MemoryAccount::new(100, || false);
        let mut charge = account.open(None).request(10).charge();
        assert!(charge.try_add(40) && !charge.try_add(1));
        assert_eq!(account.used(), 50);
    }

    #[test]
    fn light_connection_is_spared_while_heavy_ones_have_not_freed_their_memory_yet() {
        let account = MemoryAccount::new(16 * MIB, || true);
        let light = account.open(None).request(MIB / 16);
        let heavy: Vec<_> = (0..40).map(|_| account.open(None).request(MIB)).collect();
        assert!(heavy[0].connection.has_excess() && !light.connection.has_excess());
    }

    #[test]
    fn new_task_yields_to_connections_that_must_free_memory() {
        let account = MemoryAccount::new(16 * MIB, || true);
        let first_poll = || pin!(account.open(None).run(async {})).poll(&mut Context::from_waker(Waker::noop()));
        assert!(first_poll().is_ready());
        let _heavy = account.open(None).request(20 * MIB);
        assert!(first_poll().is_pending());
    }

    #[test]
    fn heaviest_connection_must_free_memory_only_if_the_process_is_full() {
        for is_full in [false, true] {
            let account = MemoryAccount::new(16 * MIB, move || is_full);
            let requests = [MIB, 14 * MIB, 2 * MIB].map(|bytes| account.open(None).request(bytes));
            assert!(account.is_exhausted());
            assert_eq!(requests.each_ref().map(|request| request.connection.take_excess() > 0), [false, is_full, false]);
        }
    }
}
