//! Changes and reads the data directories of stopped members.
//!
//! [`restore()`] creates a member from a backup, and [`conversion`] from etcd's data. [`recover()`] reduces a member's
//! cluster to that member, and [`salvage`] reads a damaged one. [`switch`] converts one member of a cluster while the
//! others do the same; [`preparation`] converts the bulk beforehand.

mod conversion;
mod defragment;
mod download;
mod etcd_copy;
mod exactness;
mod exchange;
mod has_data;
mod layout;
mod member_rows;
mod preparation;
mod raise;
mod recover;
mod restore;
mod salvage;
mod space;
mod switch;
mod take_up;

pub use conversion::{Converted, check_etcd_data, convert_from_etcd, convert_to_etcd};
pub use defragment::{Defragmented, defragment};
pub use exchange::{kept_originals, remove_kept};
pub use has_data::{is_whole_copy, no_data, require_etcd_data};
pub use layout::SWITCH_RECORD;
pub use member_rows::is_member;
pub use preparation::Preparation;
pub use quorate_core::data_dir::*;
pub use raise::raise_revision;
pub use recover::{
    MemberDiskState, Membership, OfflineMember, RecoveryOptions, open_still, recover, recovered_cluster, stand_alone, survey,
};
pub use restore::{
    RESTORED_ALONE, RestoreSource, check_v2_keys, load_snapshot, open_damaged_snapshot, open_snapshot, restore, verify_snapshot,
};
pub use salvage::{SalvagedMember, salvage_member};
pub use space::{check_for_etcd, min_etcd_quota};
pub use switch::{StoppedMember, Switch, check_switch};
pub use take_up::take_up;
