//! Support code for the tests in `tests/system/`. It starts members with the `harness` crate.

pub mod backup;
pub mod crash;
pub mod discovery;
