//! The end of the process, for what must not go on: a disk that fails, rows that cannot be trusted.
//!
//! A real member ends at once, with exit code 5, or 4 for damage, and without any clean-up, so that no thread acknowledges anything more. A simulated
//! member shares its process with the others: on a thread that said so with [`unwind_here`] the end is a panic that carries
//! [`Aborted`], which the simulation takes as the death of that one member.

use quorate_cli::exit_code;
use std::cell::Cell;

/// The log target of a line with the level `fatal`, which `tracing` lacks. Use it only if the member needs
/// a new data directory, because Bitnami's start script deletes the directory after such a line.
pub const FATAL: &str = "quorate::fatal";

/// What the panic carries that stands for the end of a simulated member's process.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Aborted;

thread_local! {
    static UNWINDS: Cell<bool> = const { Cell::new(false) };
}

/// From now on the end of a process unwinds the calling thread instead of ending the program.
#[cfg(feature = "simulation")]
pub fn unwind_here() {
    UNWINDS.set(true);
}

/// Ends the process; the caller has logged why.
pub fn process() -> ! {
    end(exit_code::DISK, false)
}

/// Ends the process for damage to its data: whoever watches over the member replaces it instead of starting it again and again.
pub fn damaged() -> ! {
    end(exit_code::WRONG_DATA, true)
}

/// Works like [`damaged`], for a member whose data is intact but cannot be used in its cluster.
pub fn excluded() -> ! {
    end(exit_code::WRONG_DATA, false)
}

fn end(code: i32, is_fatal: bool) -> ! {
    if UNWINDS.get() {
        // Not `panic!`: the hook that prints a panic's place is not for this one.
        std::panic::resume_unwind(Box::new(Aborted));
    }
    const TEXT: &str = "this member cannot continue; see the error above";
    if is_fatal {
        tracing::error!(target: FATAL, exit_code = code, "{TEXT}");
    } else {
        tracing::error!(exit_code = code, "{TEXT}");
    }
    exit(code)
}

/// As when the process is killed: nothing is flushed, no destructor of any thread runs, and none of the program's statics.
#[expect(unsafe_code, reason = "one system call that does not return")]
pub fn exit(code: i32) -> ! {
    // The instrumented build of `scripts/pgo.sh` would write its profile from an exit handler.
    #[cfg(pgo_training)]
    {
        unsafe extern "C" {
            safe fn __llvm_profile_write_file() -> i32;
        }
        __llvm_profile_write_file();
    }
    unsafe { libc::_exit(code) }
}
