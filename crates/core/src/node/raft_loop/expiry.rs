//! Paces the leader's expiry commands.
//!
//! Only one is unapplied at a time, so a write waits for at most one. The leader does not know a lease's keys. It
//! therefore sizes each command by the keys that the previous one has deleted.

/// The keys that one command should delete, which takes about 0.1 s.
const TARGET_KEYS: u64 = 8192;
/// The leases in the first command of a series. kube-apiserver attaches up to 1,000 keys to a lease.
const FIRST_LEASES: u64 = 8;
const MAX_LEASES: u64 = 1024;

pub(super) struct Expiry {
    /// The entry of the last command, or `None` while that command waits for one.
    pub index: Option<u64>,
    /// Leases may be due, so the next command does not wait for a tick.
    pub has_more: bool,
    /// The leases in the last command, or 0 if it took all that were due.
    leases: u64,
    /// The value of `Shared::revoked_keys` before that command.
    revoked_keys: u64,
}

impl Expiry {
    pub const IDLE: Self = Self { index: Some(0), has_more: false, leases: 0, revoked_keys: 0 };

    /// Returns the most leases for the next command. The previous one must be applied.
    pub fn next_size(&mut self, revoked_keys: u64) -> usize {
        let keys = revoked_keys - std::mem::replace(&mut self.revoked_keys, revoked_keys);
        self.leases = match self.leases {
            0 => FIRST_LEASES,
            leases => (leases * TARGET_KEYS / keys.max(1)).clamp(1, MAX_LEASES.min(4 * leases)),
        };
        self.leases as usize
    }

    /// Records whether as many leases were due as [`Expiry::next_size`] allowed.
    pub fn selected(&mut self, is_full: bool) {
        self.has_more = is_full;
        if !is_full {
            self.leases = 0;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sizes(keys_per_lease: [u64; 6]) -> [usize; 6] {
        let (mut expiry, mut revoked_keys) = (Expiry::IDLE, 77);
        keys_per_lease.map(|keys| {
            let size = expiry.next_size(revoked_keys);
            expiry.selected(true);
            revoked_keys += size as u64 * keys;
            size
        })
    }

    #[test]
    fn commands_grow_only_while_leases_have_few_keys() {
        assert_eq!(sizes([0; 6]), [8, 32, 128, 512, 1024, 1024]);
        assert_eq!(sizes([1000; 6]), [8; 6]);
        assert_eq!(sizes([1, 1, 1000, 100_000, 1, 1]), [8, 32, 128, 8, 1, 4]);
    }
}
