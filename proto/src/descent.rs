//! Decides whether one log position descends from another. `crates/core/src/state/ANCESTRY.md` defines epochs.

use crate::state::Epoch;

/// The term of a new or restored state. It has no leader, so the origin identifies it.
pub const INITIAL_TERM: u64 = 1;

/// Returns true if the epoch's leader, or the member that recorded it, stored no ID.
pub fn lacks_id(epoch: Epoch) -> bool {
    epoch.id == 0 && epoch.term > INITIAL_TERM
}

/// Returns whether two epochs have the same term and leader, or `None` if that is unknown.
pub fn is_same_epoch(one: Epoch, other: Epoch) -> Option<bool> {
    (one.term != other.term || !(lacks_id(one) || lacks_id(other))).then_some((one.term, one.id) == (other.term, other.id))
}

/// Returns whether `epoch` reaches `position`, or `None` if that is unknown.
pub fn covers(epoch: Epoch, position: Epoch) -> Option<bool> {
    if epoch.last_index < position.last_index { Some(false) } else { is_same_epoch(epoch, position) }
}
