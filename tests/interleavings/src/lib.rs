//! Compiles source files of `quorate-core` unchanged against shuttle's primitives.
//!
//! The files are included with `#[path]`. In them, `std` resolves to the `interleavings-std` crate
//! and `parking_lot` resolves to this crate. All other core modules are re-exported, so an item
//! that an included file uses from them must be `pub`.
//!
//! Scheduling points in the included files:
//! - every operation on a mutex, read-write lock, condition variable or atomic
//! - spawning, joining and `sleep`, which does not move the clock
//! - a task that returns `Pending`
//! - every read or write of a [`ScheduledEngine`]
//!
//! `Arc`, `ArcSwap`, `OnceLock`, tokio's primitives and the re-exported modules have no scheduling
//! points. Shuttle treats every atomic as `SeqCst`, so it cannot find an ordering that is too weak.
//! Time is virtual; see `std::time`. A timed wait on `std`'s `Condvar` never times out.

// The included files have unit tests, which must not run outside a shuttle execution.
#![cfg(not(test))]
#![allow(dead_code, reason = "the callers of many included functions are not included")]

extern crate self as parking_lot;

mod condvar;
mod scheduled_engine;

pub use condvar::Condvar;
pub use quorate_core::*;
pub use scheduled_engine::ScheduledEngine;
pub use shuttle_parking_lot::{Mutex, MutexGuard, RwLock, RwLockReadGuard, RwLockWriteGuard};

#[path = "../../../crates/core/src/lease/mod.rs"]
pub mod lease;
#[path = "../../../crates/core/src/mvcc/mod.rs"]
pub mod mvcc;
#[path = "../../../crates/core/src/queue.rs"]
pub mod queue;
#[path = "../../../crates/core/src/state/mod.rs"]
pub mod state;
#[path = "../../../crates/core/src/watch/mod.rs"]
pub mod watch;

#[path = "../../../crates/core/src/env"]
pub mod env {
    // Included because its interface contains an atomic.
    pub mod in_progress;
    pub use quorate_core::env::*;
}

#[path = "../../../crates/core/src/snapshot"]
pub mod snapshot {
    pub mod receive;
    pub use quorate_core::snapshot::*;
    pub use receive::{Receiver, Staging};
}
