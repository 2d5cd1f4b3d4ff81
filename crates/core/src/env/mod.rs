//! The outside world as values: what a module needs from the operating system, real and simulated side by side.
//!
//! Modules name these traits instead of `std::fs` and `std::time`, so the same code runs over a disk that can be crashed, filled and
//! corrupted by a seed, and over a clock that is moved by hand.

pub mod abort;
pub mod clock;
pub mod failpoint;
pub mod files;
#[cfg(feature = "simulation")]
pub mod files_sim;
pub mod host;
pub mod in_progress;
pub mod memory;
pub mod mutation;
pub mod paths;
pub mod real_path;
pub mod scheduling;
