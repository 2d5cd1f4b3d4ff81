//! Support code for the tests in `tests/process/`. It starts members with the `harness` crate.

pub mod backup;
pub mod cgroup;
pub mod cluster;
pub mod crash;
pub mod discovery;
pub mod small_disk;
pub mod switch;

/// Returns a single-threaded Tokio runtime.
#[must_use]
pub fn runtime() -> tokio::runtime::Runtime {
    tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime")
}

/// Returns `path` as a command-line argument.
#[must_use]
pub fn text(path: &std::path::Path) -> &str {
    path.to_str().expect("the path is UTF-8")
}
