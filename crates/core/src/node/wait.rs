//! Answer slots: who waits for which proposal, sorted by the thread that waits.
//!
//! Each net thread has a port. The apply thread hands a port all its answers at once and wakes it once; a task on that thread
//! completes the waiters, so that a burst of answers costs one wake-up across threads. The same task tells those whose time is over,
//! by one timer for all: a timer for each, set on a thread that is about to sleep, wakes it once more. Threads without a port of their
//! own share port 0, whose waiters are completed directly and look at the time themselves.

use parking_lot::Mutex;
use std::cell::Cell;
use std::collections::HashMap;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::{Notify, oneshot};
use tokio::time::{Instant, sleep_until};

/// Low bits of a sequence that name its port.
const PORT_BITS: u32 = 6;
const MAX_PORTS: usize = 1 << PORT_BITS;

thread_local! {
    static PORT: Cell<usize> = const { Cell::new(0) };
}

/// A waiter is registered before its proposal is sent, and removing it from `waiters` is the only
/// way to complete it. It therefore gets at most one response. A producer notifies `wake` after it
/// has pushed to `done`, and `Notify` stores that notification until the port's task waits again.
struct WaitShard<T> {
    waiters: Mutex<Waiters<T>>,
    done: Mutex<Vec<(u64, T)>>,
    wake: Arc<Notify>,
}

struct Waiters<T> {
    /// By sequence: until when each waits, and where its answer goes.
    all: HashMap<u64, (Instant, oneshot::Sender<T>)>,
    /// When the port's task looks for those whose time is over: not after the first such time; `None` while nobody waits.
    looks_at: Option<Instant>,
}

impl<T> Waiters<T> {
    fn take(&mut self, sequence: u64) -> Option<oneshot::Sender<T>> {
        self.all.remove(&sequence).map(|(_, sender)| sender)
    }

    /// Gives up those whose time is over.
    fn expire(&mut self, now: Instant) {
        self.all.retain(|_, (until, _)| *until > now);
        self.looks_at = self.all.values().map(|(until, _)| *until).min();
    }
}

/// All ports of a member.
pub(super) struct WaitTable<T> {
    ports: Mutex<Vec<Arc<WaitShard<T>>>>,
    next: AtomicU64,
}

/// A waiting place; leaving it early gives it up.
pub(super) struct PendingResponse<T> {
    pub sequence: u64,
    until: Instant,
    port: Arc<WaitShard<T>>,
    /// Its port's task looks at the time.
    is_kept: bool,
    receiver: oneshot::Receiver<T>,
}

/// Why no answer came.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum WaitError {
    /// Not in time; what was asked for may happen yet.
    Late,
    /// The member stopped.
    Stopped,
}

impl<T> Drop for PendingResponse<T> {
    fn drop(&mut self) {
        self.port.waiters.lock().take(self.sequence);
    }
}

impl<T> PendingResponse<T> {
    /// The answer if it has come.
    #[cfg(feature = "simulation")]
    pub fn try_answer(&mut self) -> Option<T> {
        self.receiver.try_recv().ok()
    }

    /// The answer.
    pub async fn answer(&mut self) -> Result<T, WaitError> {
        let answer = match self.is_kept {
            true => (&mut self.receiver).await,
            false => tokio::time::timeout_at(self.until, &mut self.receiver).await.map_err(|_| WaitError::Late)?,
        };
        answer.map_err(|_| if Instant::now() >= self.until { WaitError::Late } else { WaitError::Stopped })
    }
}

impl<T: Send + 'static> WaitTable<T> {
    /// `first` seeds the sequences: it differs between lives of a member, so that an old entry never answers a new request.
    pub fn new(first: u64) -> Self {
        Self { ports: Mutex::new(vec![Self::port()]), next: AtomicU64::new(first << PORT_BITS) }
    }

    fn port() -> Arc<WaitShard<T>> {
        let waiters = Waiters { all: HashMap::new(), looks_at: None };
        Arc::new(WaitShard { waiters: Mutex::new(waiters), done: Mutex::default(), wake: Arc::default() })
    }

    /// Gives the calling thread a port of its own and returns the task that completes its waiters; spawn it on this thread.
    pub fn attach(&self) -> impl Future<Output = ()> + Send + use<T> {
        let port = Self::port();
        let mut ports = self.ports.lock();
        if ports.len() < MAX_PORTS {
            PORT.set(ports.len());
            ports.push(port.clone());
        }
        async move {
            let mut alarm = pin!(sleep_until(Instant::now()));
            let mut looks_at = None;
            loop {
                let is_late = tokio::select! {
                    () = port.wake.notified() => false,
                    () = &mut alarm, if looks_at.is_some() => true,
                };
                let done = std::mem::take(&mut *port.done.lock());
                let mut waiters = port.waiters.lock();
                for (sequence, answer) in done {
                    if let Some(waiter) = waiters.take(sequence) {
                        // A waiter that has gone lost interest.
                        let _ = waiter.send(answer);
                    }
                }
                if is_late {
                    waiters.expire(Instant::now());
                }
                if waiters.looks_at != looks_at {
                    looks_at = waiters.looks_at;
                    if let Some(at) = looks_at {
                        alarm.as_mut().reset(at);
                    }
                }
            }
        }
    }

    /// A place for an answer that is of use for so long.
    pub fn open(&self, patience: Duration) -> PendingResponse<T> {
        let index = PORT.get();
        let (port, index) = {
            let ports = self.ports.lock();
            let index = if index < ports.len() { index } else { 0 };
            (ports[index].clone(), index)
        };
        let sequence = self.next.fetch_add(1 << PORT_BITS, Ordering::Relaxed) & !(MAX_PORTS as u64 - 1) | index as u64;
        let (sender, receiver) = oneshot::channel();
        let until = Instant::now() + patience;
        let mut waiters = port.waiters.lock();
        waiters.all.insert(sequence, (until, sender));
        let is_kept = index != 0;
        if is_kept && waiters.looks_at.is_none_or(|at| until < at) {
            waiters.looks_at = Some(until);
            port.wake.notify_one();
        }
        drop(waiters);
        PendingResponse { sequence, until, port, is_kept, receiver }
    }

    /// True while somebody waits for this sequence.
    pub fn is_awaited(&self, sequence: u64) -> bool {
        let port = self.ports.lock().get((sequence & (MAX_PORTS as u64 - 1)) as usize).cloned();
        port.is_some_and(|port| port.waiters.lock().all.contains_key(&sequence))
    }

    /// Answers several sequences; those nobody waits for are passed over.
    pub fn answer(&self, answers: impl IntoIterator<Item = (u64, T)>) {
        let ports = self.ports.lock().clone();
        let mut woken = [false; MAX_PORTS];
        for (sequence, answer) in answers {
            let index = (sequence & (MAX_PORTS as u64 - 1)) as usize;
            let Some(port) = ports.get(index) else { continue };
            if index == 0 {
                if let Some(waiter) = port.waiters.lock().take(sequence) {
                    let _ = waiter.send(answer);
                }
                continue;
            }
            port.done.lock().push((sequence, answer));
            woken[index] = true;
        }
        for (index, port) in ports.iter().enumerate() {
            if woken[index] {
                port.wake.notify_one();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LONG: Duration = Duration::from_secs(600);
    const SHORT: Duration = Duration::from_millis(20);

    /// On a thread with a port as on one without, an answer in time arrives, a late one does not, and each waits for its own time only.
    #[tokio::test]
    async fn answers_come_in_time_or_not() {
        for attached in [false, true] {
            let ports: WaitTable<u8> = WaitTable::new(1);
            PORT.set(0);
            if attached {
                drop(tokio::spawn(ports.attach()));
            }
            let mut patient = ports.open(LONG);
            assert!(ports.is_awaited(patient.sequence) && !ports.is_awaited(patient.sequence + 64));
            for _ in 0..2 {
                let began = Instant::now();
                assert_eq!(ports.open(SHORT).answer().await, Err(WaitError::Late));
                assert!(began.elapsed() >= SHORT);
            }
            assert_eq!(patient.port.waiters.lock().all.len(), 1);
            ports.answer([(patient.sequence, 2)]);
            assert_eq!(patient.answer().await, Ok(2));
            assert!(patient.port.waiters.lock().all.is_empty());
        }
        PORT.set(0);
    }

    /// One network thread has its own port and the other uses port 0.
    #[test]
    fn responses_from_another_thread_reach_their_own_waiters() {
        let table: WaitTable<u64> = WaitTable::new(1);
        let (proposals, proposed) = crate::queue::unbounded();
        std::thread::scope(|threads| {
            for has_port in [false, true] {
                let (table, proposals) = (&table, proposals.clone());
                let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
                let client = async move {
                    if has_port {
                        drop(tokio::spawn(table.attach()));
                    }
                    for batch_size in [1, 1, 3].repeat(500) {
                        let batch: Vec<_> = (0..batch_size).map(|_| table.open(LONG)).collect();
                        batch.iter().for_each(|pending| proposals.send(pending.sequence).unwrap());
                        for mut pending in batch {
                            let response = tokio::time::timeout(Duration::from_secs(30), pending.answer()).await;
                            assert_eq!(response, Ok(Ok(pending.sequence)));
                        }
                    }
                };
                threads.spawn(move || runtime.block_on(client));
            }
            drop(proposals);
            while let Ok(sequence) = proposed.recv() {
                table.answer([(sequence, sequence)]);
            }
        });
    }
}
