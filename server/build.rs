//! Links RocksDB statically into an optimised server, even if `make setup` chose the published build.
//!
//! The published build is a shared library in the user's cache. A server from `cargo install` or
//! `cargo build --release` must keep working after that cache is deleted.

use std::env;
use std::process::{Command, Stdio};

fn main() {
    println!("cargo::rerun-if-env-changed=ROCKSDB_PUBLISHED");
    println!("cargo::rerun-if-env-changed=ROCKSDB_STATIC");
    let is_published = env::var_os("ROCKSDB_PUBLISHED").is_some() && env::var_os("ROCKSDB_STATIC").is_none();
    if !is_published || env::var("PROFILE").is_ok_and(|profile| profile == "debug") {
        return;
    }
    let build = Command::new("../scripts/rocksdb.sh").stderr(Stdio::inherit()).output().expect("cannot run scripts/rocksdb.sh");
    assert!(build.status.success(), "scripts/rocksdb.sh could not build RocksDB");
    println!("cargo::rustc-link-search=native={}", String::from_utf8_lossy(&build.stdout).trim());
    // The archive precedes the shared library and defines all its symbols, so the linker drops the latter.
    println!("cargo::rustc-link-lib=static:+whole-archive=rocksdb");
}
