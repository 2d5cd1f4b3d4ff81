//! Restores and verifies the backups in a store: [`host`] is `quorate backups`, and [`pod`] is the command line of the
//! operator's pods.
//!
//! [`from_store`] passes the files that `quorate-backup` selects to [`crate::data_dir::restore`], and [`volume`] passes a
//! volume's data. [`verify`] inspects the result with a [`temporary_server`].
//!
//! [`object_search`] finds Kubernetes objects in the backups, and [`object_server`] passes them to the kubectl plugin.

mod from_store;
mod host;
mod member;
mod object_search;
mod object_server;
mod pod;
mod temporary_server;
mod verify;
mod volume;

pub(super) use host::{print_objects, run as run_on_host};
pub use pod::run as run_pod;
