//! This crate has no code. Its manifest enables the features that the whole workspace enables.
//!
//! Cargo resolves features for the selected packages only, so each `cargo test -p NAME` would
//! compile its own variant of many dependencies. The members have this crate as a dev-dependency,
//! which gives all of them the same variants and leaves the shipped programs unchanged.
