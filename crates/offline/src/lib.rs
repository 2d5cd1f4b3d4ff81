//! Works on snapshot files and on the data directories of stopped members, in Quorate's and etcd's formats.
//!
//! [`snapshot`] and [`data_dir`] extend the modules of `quorate-core` with the same names, and re-export them.
//! Nothing here runs a member or parses a command line.

pub mod bolt;
pub mod data_dir;
pub mod snapshot;

#[cfg(test)]
use quorate_core::{auth, lease};
use quorate_core::{engine, env, mvcc, request, state, types, wal};
