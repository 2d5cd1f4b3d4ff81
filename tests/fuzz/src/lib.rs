//! Fuzz harnesses for the parsers of external input.
//!
//! Each harness is a module with two functions. `run(data)` panics if the parser violates a
//! property, and `seeds()` returns valid inputs. `cargo test` runs a fixed sequence of mutations of
//! the seeds, and `make fuzz` runs libFuzzer.
//!
//! To add a harness:
//! 1. Write the module, with a test that calls [`mutation::check`].
//! 2. Copy a file in `libfuzzer/targets/` and list it in `libfuzzer/Cargo.toml`.

pub mod bbolt;
pub mod etcd_snapshot;
pub mod etcd_wal;
pub mod grpc_framing;
pub mod hpack;
pub mod http2_connection;
pub mod incremental_file;
pub mod json_request;
pub mod json_response;
pub mod jwt;
pub mod kubernetes;
pub mod peer_framing;
pub mod snapshot;

mod gateway;
mod input;
#[cfg(test)]
mod lease_memory;
mod memory;
pub mod mutation;
mod store;

use std::path::PathBuf;

/// Writes `seeds` into the directory that `FUZZ_SEED_DIR` names, if that variable is set.
pub fn write_seeds(seeds: fn() -> Vec<Vec<u8>>) {
    let Some(dir) = std::env::var_os("FUZZ_SEED_DIR").map(PathBuf::from) else { return };
    for (number, seed) in seeds().into_iter().enumerate() {
        std::fs::write(dir.join(format!("seed-{number}")), seed).expect("FUZZ_SEED_DIR must be a writable directory");
    }
}

/// Creates a temporary directory, in memory if possible.
fn temp_dir() -> tempfile::TempDir {
    tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap()
}

/// Runs `future` on a new single-threaded runtime and then drops the tasks that it spawned.
fn block_on<F: Future>(future: F) -> F::Output {
    tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap().block_on(future)
}

fn with_sha256(mut file: Vec<u8>) -> Vec<u8> {
    file.extend_from_slice(aws_lc_rs::digest::digest(&aws_lc_rs::digest::SHA256, &file).as_ref());
    file
}
