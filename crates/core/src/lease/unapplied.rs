//! Tracks the grants and revocations that the leader has appended to its log and not yet applied.
//!
//! A follower can apply a command and respond to its client before the leader applies it. The
//! leader therefore cannot decide the renewal of an affected lease from its own table. Tracking
//! those leases lets it renew all others while apply lags, for example during a large deletion.

use crate::types::LeaseId;
use bytes::Bytes;
use prost::Message;
use quorate_proto::entry::{LeaseGrant, LeaseRevoke};
use std::collections::BTreeMap;

/// The lease-related fields of `entry::Proposal`. Decoding skips all other commands without
/// parsing them, which keeps the cost off the write path.
#[derive(Message)]
struct LeaseProposal {
    #[prost(message, optional, tag = "3")]
    command: Option<LeaseCommand>,
}

/// The lease-related fields of `entry::Command`.
#[derive(Message)]
struct LeaseCommand {
    #[prost(message, optional, tag = "5")]
    grant: Option<LeaseGrant>,
    #[prost(message, optional, tag = "6")]
    revoke: Option<LeaseRevoke>,
    #[prost(bytes = "bytes", optional, tag = "21")]
    import: Option<Bytes>,
}

/// The log index of the newest command of each kind. The methods that return an index return 0 if
/// there is no such command.
#[derive(Default)]
pub struct UnappliedLeaseChanges {
    grants: BTreeMap<LeaseId, u64>,
    revocations: BTreeMap<LeaseId, u64>,
    import: u64,
}

impl UnappliedLeaseChanges {
    /// Records the encoded `proposal`, which is part of the entry at `index`. The leader must call
    /// this before it sends the entry to a follower.
    pub fn record(&mut self, index: u64, proposal: &Bytes) {
        let Ok(LeaseProposal { command: Some(command) }) = LeaseProposal::decode(proposal.clone()) else { return };
        self.grants.extend(command.grant.map(|grant| (grant.id, index)));
        self.revocations.extend(command.revoke.into_iter().flat_map(|revoke| revoke.ids).map(|id| (id, index)));
        if command.import.is_some() {
            self.import = index;
        }
    }

    pub fn grant_index(&self, id: LeaseId) -> u64 {
        self.grants.get(&id).copied().unwrap_or(0)
    }

    pub fn revocation_index(&self, id: LeaseId) -> u64 {
        self.revocations.get(&id).copied().unwrap_or(0)
    }

    /// Returns the index of the newest import command, which can create any lease.
    pub fn import_index(&self) -> u64 {
        self.import
    }

    /// Drops the commands up to the index `applied`.
    pub fn prune(&mut self, applied: u64) {
        self.grants.retain(|_, index| *index > applied);
        self.revocations.retain(|_, index| *index > applied);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_proto::entry::{Command, Import, Proposal, Put, command::Op};

    /// Also checks that the field tags in this file match `entry.proto`.
    #[test]
    fn lease_commands_are_tracked_until_they_are_applied() {
        let ops = [
            Op::LeaseGrant(LeaseGrant { id: 7, ttl: 10 }),
            Op::LeaseRevoke(LeaseRevoke { ids: vec![7, 8] }),
            Op::Import(Import::default()),
            Op::Put(Put { key: "k".into(), lease: 9, ..Default::default() }),
        ];
        let mut changes = UnappliedLeaseChanges::default();
        for (index, op) in (1..).zip(ops) {
            let proposal = Proposal { origin: 1, sequence: index, command: Some(Command { op: Some(op) }), ..Default::default() };
            changes.record(index, &proposal.encode_to_vec().into());
        }
        assert_eq!([7, 8, 9].map(|id| changes.grant_index(id)), [1, 0, 0]);
        assert_eq!([7, 8, 9].map(|id| changes.revocation_index(id)), [2, 2, 0]);
        assert_eq!(changes.import_index(), 3);
        changes.prune(1);
        assert_eq!((changes.grant_index(7), changes.revocation_index(7)), (0, 2));
    }
}
