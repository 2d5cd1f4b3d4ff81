//! Creates, opens and inspects data directories. Nothing here runs a member or parses a command line.
//!
//! [`bootstrap`] writes every new member, and [`open_member()`] prepares a member for its start.
//! `quorate-offline` builds restores, conversions and recoveries on the public modules.

pub mod apply_log;
pub mod bootstrap;
pub mod identity;
mod neighbours;
pub mod open;
mod open_member;
pub mod origin;
pub mod raft_types;
pub mod settings;
pub mod start_check;
pub mod start_error;

pub use bootstrap::BootstrapPlan;
pub(crate) use bootstrap::EMPTY_INDEX;
#[cfg(feature = "simulation")]
pub(crate) use bootstrap::found_in_place;
pub use identity::{VolumeOwner, holds_etcd_data, read_identity, read_stamped};
pub use neighbours::refuse_foreign;
pub use open_member::{OpenMember, open_member};
pub use origin::ancestry_of;
pub use settings::DiskSettings;
pub(crate) use settings::Paths;
pub use start_check::{StoredState, check_member, check_new_wal, check_wal_location, is_new_cluster};
pub(crate) use start_error::io;
pub use start_error::{REPLACEMENT_ADVICE, StartError};
