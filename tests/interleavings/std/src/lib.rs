//! The standard library with shuttle's threads, locks and atomics and a virtual clock.
//!
//! The `interleavings` crate depends on this crate under the name `std`.

pub use std::*;

pub mod time;

/// `Arc`, `OnceLock` and `LazyLock` stay the standard ones and are not scheduling points.
pub mod sync {
    pub use shuttle::sync::{Barrier, Condvar, Mutex, MutexGuard, RwLock, RwLockReadGuard, RwLockWriteGuard, atomic, mpsc};
    pub use std::sync::*;
}

pub mod thread {
    pub use shuttle::thread::*;

    /// Lets the scheduler switch threads. Unlike `yield_now`, this keeps the thread's priority.
    pub fn scheduling_point() {
        sleep(std::time::Duration::ZERO);
    }
}
