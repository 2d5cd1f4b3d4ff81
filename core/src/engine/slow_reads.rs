//! Detects that reads wait for the disk, so that event loops can pass their reads to other threads.
//!
//! A read from the page cache is cheaper than a thread switch, and RocksDB cannot tell in advance
//! whether a block is there.

use std::cell::Cell;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

const MIN_SLOW_READ: Duration = Duration::from_micros(500);
/// How long reads count as slow after the last slow one.
const SLOW_PERIOD: Duration = Duration::from_secs(5);
/// A long read may only have been preempted. Telling the difference costs a system call before the
/// read, so a thread does that only for this many reads after a long one.
const EXAMINED_READS: u16 = 256;

thread_local! {
    static READS_TO_EXAMINE: Cell<u16> = const { Cell::new(EXAMINED_READS) };
}

pub(super) struct SlowReads {
    origin: Instant,
    /// In milliseconds since `origin`.
    slow_until: AtomicU64,
}

impl SlowReads {
    pub fn new() -> Self {
        Self { origin: Instant::now(), slow_until: AtomicU64::new(0) }
    }

    /// Runs `read`, and records whether it waited for the disk.
    pub fn observe<T>(&self, read: impl FnOnce() -> T) -> T {
        let remaining = READS_TO_EXAMINE.replace(READS_TO_EXAMINE.get().saturating_sub(1));
        let (sleeps_before, began) = ((remaining > 0).then(thread_sleeps), Instant::now());
        let result = read();
        if began.elapsed() >= MIN_SLOW_READ {
            READS_TO_EXAMINE.set(EXAMINED_READS);
            if sleeps_before.is_some_and(|before| thread_sleeps() > before) {
                self.slow_until.store((self.origin.elapsed() + SLOW_PERIOD).as_millis() as u64, Relaxed);
            }
        }
        result
    }

    pub fn is_slow(&self, now: Instant) -> bool {
        now - self.origin < Duration::from_millis(self.slow_until.load(Relaxed))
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
    fn reads_are_slow_for_a_period_after_one_has_slept() {
        let (reads, began) = (SlowReads::new(), Instant::now());
        READS_TO_EXAMINE.set(0);
        let is_slow_after_sleep = || {
            reads.observe(|| std::thread::sleep(20 * MIN_SLOW_READ));
            reads.is_slow(began)
        };
        assert_eq!([is_slow_after_sleep(), is_slow_after_sleep()], [false, true]);
        assert!(!reads.is_slow(Instant::now() + SLOW_PERIOD));
    }

    #[test]
    fn long_read_that_does_not_sleep_is_not_slow() {
        // A page fault can put any attempt to sleep.
        assert!((0..10).any(|_| {
            let (reads, began) = (SlowReads::new(), Instant::now());
            reads.observe(|| while began.elapsed() < 4 * MIN_SLOW_READ {});
            !reads.is_slow(began)
        }));
    }
}
