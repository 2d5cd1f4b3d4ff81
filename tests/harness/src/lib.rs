//! Starts Quorate and etcd members for tests.
//!
//! Rust tests use [`Cluster`] and [`Member`]. Shell, Python and Go tests use the `member` binary, which builds the
//! server's flags with the same code.

mod certificates;
mod cluster;
mod member;
mod ports;
mod process;
pub mod sandbox;

use std::path::PathBuf;
use std::time::Duration;

pub use certificates::Authority;
pub use cluster::{Cluster, until};
pub use member::{Member, initial_cluster};
pub use ports::Port;
pub use process::Process;
pub use rustix::process::Signal;

/// The time limit for a process to start or to exit on a busy machine.
pub const TIMEOUT: Duration = Duration::from_secs(60);

/// Returns the path in the environment variable `variable`, or else the program `name` in the
/// target directory of the running test. Panics if the program does not exist.
#[must_use]
pub fn program(name: &str, variable: &str) -> PathBuf {
    let beside = || std::env::current_exe().ok()?.ancestors().map(|dir| dir.join(name)).find(|path| path.is_file());
    let path = std::env::var_os(variable).map(PathBuf::from).or_else(beside).unwrap_or_else(|| name.into());
    assert!(path.is_file(), "{} does not exist: build it, or set {variable}", path.display());
    path
}

/// Returns the path of the Quorate server. `QUORATE_BIN` overrides it.
#[must_use]
pub fn quorate() -> PathBuf {
    program("quorate", "QUORATE_BIN")
}

/// Returns the path in the environment variable `variable`. Panics if the variable is not set, so
/// that a test cannot pass without its prerequisite.
#[must_use]
pub fn required_path(variable: &str) -> PathBuf {
    std::env::var_os(variable).unwrap_or_else(|| panic!("this test needs a path in {variable}")).into()
}
