//! Detects that reads wait for the disk, so that event loops can pass their reads to other threads.
//!
//! A read from the page cache is cheaper than a thread switch, and RocksDB cannot tell in advance
//! whether a block is there.

use std::cell::Cell;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

const MIN_SLOW_READ: Duration = Duration::from_micros(500);
/// Each slow read adds this to a backlog that drains in real time, or ten times its duration if that is more.
const BACKLOG_PER_READ: Duration = Duration::from_millis(250);
/// Reads count as slow above this backlog. An occasional wait does not justify the thread switches.
const SLOW_BACKLOG: Duration = Duration::from_secs(1);
const MAX_BACKLOG: Duration = Duration::from_secs(3);
/// A long read may only have been preempted. Telling the difference costs a system call before the
/// read, so a thread does that only for this many reads after a long one.
const EXAMINED_READS: u16 = 256;

thread_local! {
    static READS_TO_EXAMINE: Cell<u16> = const { Cell::new(EXAMINED_READS) };
}

pub(super) struct SlowReads {
    origin: Instant,
    /// When the backlog is empty, in milliseconds since `origin`.
    drained_at: AtomicU64,
}

impl SlowReads {
    pub fn new() -> Self {
        Self { origin: Instant::now(), drained_at: AtomicU64::new(0) }
    }

    /// Runs `read`, and records whether it waited for the disk.
    pub fn observe<T>(&self, read: impl FnOnce() -> T) -> T {
        let remaining = READS_TO_EXAMINE.replace(READS_TO_EXAMINE.get().saturating_sub(1));
        let (sleeps_before, began) = ((remaining > 0).then(thread_sleeps), Instant::now());
        let result = read();
        if began.elapsed() >= MIN_SLOW_READ {
            READS_TO_EXAMINE.set(EXAMINED_READS);
            if sleeps_before.is_some_and(|before| thread_sleeps() > before) {
                self.record_wait(began.elapsed(), Instant::now());
            }
        }
        result
    }

    /// Concurrent waits may count as one.
    fn record_wait(&self, wait: Duration, now: Instant) {
        let backlog = MAX_BACKLOG.min(self.backlog(now) + BACKLOG_PER_READ.max(10 * wait));
        self.drained_at.fetch_max((now - self.origin + backlog).as_millis() as u64, Relaxed);
    }

    fn backlog(&self, now: Instant) -> Duration {
        Duration::from_millis(self.drained_at.load(Relaxed)).saturating_sub(now - self.origin)
    }

    pub fn is_slow(&self, now: Instant) -> bool {
        self.backlog(now) > SLOW_BACKLOG
    }
}

/// Returns the voluntary context switches of the calling thread.
#[expect(unsafe_code, reason = "rustix does not wrap getrusage")]
fn thread_sleeps() -> libc::c_long {
    // SAFETY: all-zero bytes are a valid `rusage`, and the kernel writes only to that structure.
    unsafe {
        let mut usage: libc::rusage = std::mem::zeroed();
        libc::getrusage(libc::RUSAGE_THREAD, &raw mut usage);
        usage.ru_nvcsw
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn read_that_sleeps_counts_after_a_long_one() {
        let (reads, began) = (SlowReads::new(), Instant::now());
        READS_TO_EXAMINE.set(0);
        let is_counted = || {
            reads.observe(|| std::thread::sleep(20 * MIN_SLOW_READ));
            !reads.backlog(began).is_zero()
        };
        assert_eq!([is_counted(), is_counted()], [false, true]);
    }

    #[test]
    fn only_frequent_or_long_waits_make_reads_slow() {
        for (count, wait_ms, interval_ms, is_slow) in
            [(100, 2, 300, false), (4, 2, 2, false), (5, 2, 2, true), (100, 2, 200, true), (1, 900, 0, true)]
        {
            let reads = SlowReads::new();
            let at = |read: u64| reads.origin + Duration::from_millis(read * interval_ms);
            (1..=count).for_each(|read| reads.record_wait(Duration::from_millis(wait_ms), at(read)));
            assert_eq!(reads.is_slow(at(count)), is_slow, "{count} waits, {interval_ms} ms apart");
            assert!(!reads.is_slow(at(count) + MAX_BACKLOG - SLOW_BACKLOG));
        }
    }

    #[test]
    fn long_read_that_does_not_sleep_is_not_slow() {
        // A page fault can put any attempt to sleep.
        assert!((0..10).any(|_| {
            let (reads, began) = (SlowReads::new(), Instant::now());
            reads.observe(|| while began.elapsed() < 4 * MIN_SLOW_READ {});
            reads.backlog(began).is_zero()
        }));
    }
}
