//! Threads that work in bulk give way to those that answer requests.
//!
//! The kernel takes a processor from a busy thread at its tick, which may be 4 or 10 ms away, and a put waits for one several times. So bulk
//! threads yield at the end of each slice. On a busy machine that costs them a little of their share; a lower priority would starve them,
//! and with them whoever waits for a lock that they hold.

use std::cell::Cell;
use std::future::poll_fn;
use std::io;
use std::pin::pin;
use std::time::{Duration, Instant};

/// From Linux 6.12 on, of two threads that want a processor the one with the shorter slice is first. This is the shortest.
const PROMPT_SLICE: Duration = Duration::from_micros(100);
/// A thread that yields may lose the rest of its slice, so this is also the time between two yields.
const BATCH_SLICE: Duration = Duration::from_micros(500);
/// Rows between two looks at the clock.
const ROWS: u8 = 32;

/// When a thread gives way next.
#[derive(Clone, Copy)]
enum Turn {
    /// Its policy is not looked at yet: it may be inherited.
    Unknown,
    Never,
    At(Instant),
}

thread_local! {
    static TURN: Cell<Turn> = const { Cell::new(Turn::Unknown) };
    static ROWS_LEFT: Cell<u8> = const { Cell::new(0) };
}

/// Gives the calling thread, and those that it starts, a short slice: they are next when they wake for a request.
pub fn run_promptly() {
    schedule(libc::SCHED_OTHER, PROMPT_SLICE);
}

/// Makes the calling thread, and those that it starts, `SCHED_BATCH`.
pub fn run_as_batch() {
    schedule(libc::SCHED_BATCH, BATCH_SLICE);
}

/// On a batch thread whose slice is over, lets those run that wait for its processor. Nothing on other threads.
pub fn give_way() {
    match TURN.get() {
        Turn::Never => return,
        Turn::At(end) if Instant::now() < end => return,
        Turn::At(_) => std::thread::yield_now(),
        Turn::Unknown if attributes().is_ok_and(|now| now.sched_policy.cast_signed() == libc::SCHED_BATCH) => {}
        Turn::Unknown => return TURN.set(Turn::Never),
    }
    TURN.set(Turn::At(Instant::now() + BATCH_SLICE));
}

/// As [`give_way`], for steps that take about as long as a look at the clock.
#[inline]
pub fn give_way_between_rows() {
    let left = ROWS_LEFT.get();
    ROWS_LEFT.set(left.checked_sub(1).unwrap_or(ROWS));
    if left == 0 {
        give_way();
    }
}

/// A future that gives way after each of its steps.
pub async fn giving_way<F: Future>(work: F) -> F::Output {
    let mut work = pin!(work);
    poll_fn(|cx| {
        let step = work.as_mut().poll(cx);
        give_way();
        step
    })
    .await
}

/// A nice value, or a policy other than the default, that the process was given stays.
fn schedule(policy: i32, slice: Duration) {
    let (sched_policy, sched_runtime) = (policy.cast_unsigned(), slice.as_nanos() as u64);
    let changed = attributes().and_then(|now| match now.sched_policy.cast_signed() {
        libc::SCHED_OTHER => set(&libc::sched_attr { sched_policy, sched_runtime, ..now }),
        _ => Ok(()),
    });
    TURN.set(Turn::Unknown);
    if let Err(error) = changed {
        tracing::debug!(%error, "cannot set a thread's scheduling policy; it runs like the others");
    }
}

#[expect(unsafe_code, reason = "a system call that no library of ours wraps")]
fn attributes() -> io::Result<libc::sched_attr> {
    // SAFETY: the structure is numbers alone, and the kernel writes no more than the size that it is told.
    let (result, found) = unsafe {
        let mut found: libc::sched_attr = std::mem::zeroed();
        (libc::syscall(libc::SYS_sched_getattr, 0, &raw mut found, size_of::<libc::sched_attr>(), 0), found)
    };
    if result == 0 { Ok(found) } else { Err(io::Error::last_os_error()) }
}

#[expect(unsafe_code, reason = "as above")]
fn set(attributes: &libc::sched_attr) -> io::Result<()> {
    let sized = libc::sched_attr { size: size_of::<libc::sched_attr>() as u32, ..*attributes };
    // SAFETY: the kernel reads as many bytes as the structure says it has.
    let result = unsafe { libc::syscall(libc::SYS_sched_setattr, 0, &raw const sized, 0) };
    if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Only the calling thread changes, and what an administrator has chosen stays.
    #[test]
    fn policy_and_nice_value() {
        let after = |policy: i32| {
            let thread = std::thread::spawn(move || {
                set(&libc::sched_attr { sched_policy: policy.cast_unsigned(), sched_nice: 19, ..attributes().unwrap() }).unwrap();
                run_promptly();
                run_as_batch();
                attributes().unwrap()
            });
            thread.join().unwrap()
        };
        let own = attributes().unwrap().sched_policy;
        let usual = after(libc::SCHED_OTHER);
        assert_eq!((usual.sched_policy.cast_signed(), usual.sched_nice), (libc::SCHED_BATCH, 19));
        assert_eq!(after(libc::SCHED_IDLE).sched_policy.cast_signed(), libc::SCHED_IDLE);
        assert_eq!(attributes().unwrap().sched_policy, own);
    }

    /// Batch threads give way, also those that only inherit the policy, as RocksDB's do; a thread that answers requests never does.
    #[test]
    fn who_gives_way() {
        fn gives_way() -> bool {
            (0..=ROWS).for_each(|_| give_way_between_rows());
            matches!(TURN.get(), Turn::At(_))
        }
        let thread = std::thread::spawn(|| {
            set(&libc::sched_attr { sched_policy: libc::SCHED_OTHER.cast_unsigned(), ..attributes().unwrap() }).unwrap();
            run_promptly();
            let before = gives_way();
            run_as_batch();
            [before, gives_way(), std::thread::spawn(gives_way).join().unwrap()]
        });
        assert_eq!(thread.join().unwrap(), [false, true, true]);
    }
}
