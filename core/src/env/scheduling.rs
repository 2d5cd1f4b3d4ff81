//! Threads that work in bulk give way to those that answer requests.
//!
//! Their share of the processors stays what it is. A lower priority would starve them on a busy machine, and with them whoever waits for a
//! lock that they hold.

use std::io;

/// Longer than the usual slice, which is 3 ms at most: from Linux 6.12 on, a thread that wakes up preempts one with a longer slice.
const SLICE_NS: u64 = 4_000_000;

/// Makes the calling thread, and those that it starts, `SCHED_BATCH` with a long slice. A nice value, or a policy other than the default, that
/// the process was given stays.
pub fn run_as_batch() {
    let changed = attributes().and_then(|now| match now.sched_policy.cast_signed() {
        libc::SCHED_OTHER => {
            set(&libc::sched_attr { sched_policy: libc::SCHED_BATCH.cast_unsigned(), sched_runtime: SLICE_NS, ..now })
        }
        _ => Ok(()),
    });
    if let Err(error) = changed {
        tracing::debug!(%error, "cannot schedule a thread as SCHED_BATCH; it runs like the others");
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
}
