//! The messages of Quorate: etcd's v3 services under etcd's names, and Quorate's own for the log, the rows and the peers.
//!
//! Everything but [`RawKv`], [`mvccpb::KeyValue`] and the form of a file of deltas ([`segment`]) is generated from the files under
//! `proto/` at build time. [`descent`] compares log positions. Every `bytes` field is a [`bytes::Bytes`], so a decoded message shares the buffer it came from.
//!
//! Invariant: wherever another message holds a stored pair, the generated type holds a [`RawKv`], the pair as encoded bytes.
//! A pair is encoded once, when it is written, and spliced into every answer after that.

pub mod descent;
pub mod methods;
mod raw_kv;
pub mod segment;

pub use raw_kv::RawKv;

/// The encoded `FileDescriptorSet` of all packages, with the field names exactly as in the .proto files and no comments.
pub const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));

/// Starts the entry in `StatusResponse.errors` of a member that needs a snapshot and has no space for it.
pub const SNAPSHOT_DOES_NOT_FIT: &str = "SnapshotDoesNotFit";

/// Starts the entry in `StatusResponse.errors` of a member that cannot write because its disk is full.
pub const DISK_FULL: &str = "DiskFull";

/// Starts the entry in `StatusResponse.errors` that gives the age of a leaderless member's data.
pub const LAST_CHANGE: &str = "last change ";

/// Names the line of `quorate --check-config` that lists the peers, which `quoratectl migrate` reads.
pub const OTHER_MEMBERS: &str = "other members";

/// The `errorCode` of `quoratectl migrate` when the source has compacted revisions that were not copied.
pub const SOURCE_COMPACTED: &str = "SourceCompacted";

/// Starts the entry in `StatusResponse.errors` that names a peer with a different history.
pub const HISTORY_CONFLICT: &str = "HistoryConflict";

/// Starts the entry in `StatusResponse.errors` of a member that sends its clients to other members.
pub const NOT_SERVING: &str = "NotServing";

/// The message of the `Unavailable` status with which such a member rejects a call that it has not executed.
pub const NOT_SERVING_MESSAGE: &str = "there is no connection available";

/// The metadata key by which a client announces that it retries such calls on another member.
pub const FAILOVER_HEADER: &str = "quorate-failover";

/// The metadata key that marks the writes of `quoratectl migrate`. A standby rejects all others.
pub const MIGRATION_HEADER: &str = "quorate-migration";

/// Returns the member ID of a CORRUPT alarm with which `quoratectl migrate` blocks a source. Its upper
/// half is a marker, and its lower half is `number`.
pub const fn cutover_alarm(number: u32) -> u64 {
    u64::from_be_bytes(*b"\0mig\0\0\0\0") | number as u64
}

/// Returns true if `member_id` is that of any [`cutover_alarm`].
pub fn is_cutover_alarm(member_id: u64) -> bool {
    member_id == cutover_alarm(member_id as u32)
}

/// Starts the error with which a standby rejects a client's write.
pub const STANDBY: &str = "quorate: this cluster is a standby and rejects writes";

/// Returns the message with which a standby that has `defect` refuses to take over.
pub fn unverified_copy(defect: &str) -> String {
    format!(
        "the copy may differ from its source, because {defect}. Run `quoratectl migrate` while the source is reachable, or accept that \
         with --accept-unverified-copy (importFrom.acceptUnverifiedCopy) and then check the users"
    )
}

/// etcd's client services: KV, Watch, Lease, Cluster, Maintenance, Auth.
#[allow(clippy::all, missing_docs, rustdoc::all)]
pub mod etcdserverpb {
    tonic::include_proto!("etcdserverpb");
}

/// Stored pairs and events.
#[allow(clippy::all, missing_docs, rustdoc::all)]
pub mod mvccpb {
    pub use crate::raw_kv::KeyValue;
    tonic::include_proto!("mvccpb");
}

/// Users, roles, permissions.
#[allow(clippy::all, missing_docs, rustdoc::all)]
pub mod authpb {
    tonic::include_proto!("authpb");
}

/// The lock service.
#[allow(clippy::all, missing_docs, rustdoc::all)]
pub mod v3lockpb {
    tonic::include_proto!("v3lockpb");
}

/// The election service.
#[allow(clippy::all, missing_docs, rustdoc::all)]
pub mod v3electionpb {
    tonic::include_proto!("v3electionpb");
}

/// gRPC's standard health service.
#[allow(clippy::all, missing_docs, rustdoc::all)]
pub mod health {
    tonic::include_proto!("grpc.health.v1");
}

/// Generated code names messages of other packages by their place in this tree; users take the short names below.
#[allow(clippy::all, missing_docs, rustdoc::all)]
mod quorate {
    pub mod entry {
        pub mod v1 {
            tonic::include_proto!("quorate.entry.v1");
        }
    }
    pub mod state {
        pub mod v1 {
            tonic::include_proto!("quorate.state.v1");
        }
    }
    pub mod peer {
        pub mod v1 {
            tonic::include_proto!("quorate.peer.v1");
        }
    }
    pub mod backup {
        pub mod v1 {
            tonic::include_proto!("quorate.backup.v1");
        }
    }
    pub mod migration {
        pub mod v1 {
            tonic::include_proto!("quorate.migration.v1");
        }
    }
    pub mod insight {
        pub mod v1 {
            tonic::include_proto!("quorate.insight.v1");
        }
    }
}

/// What backup agents ask, and the files they keep.
pub use quorate::backup::v1 as backup;
/// What raft replicates.
pub use quorate::entry::v1 as entry;
/// What fills a member's store, and who writes to it.
pub use quorate::insight::v1 as insight;
/// How a cluster takes the place of another one.
pub use quorate::migration::v1 as migration;
/// How members talk.
pub use quorate::peer::v1 as peer;
/// Rows beside the key space.
pub use quorate::state::v1 as state;

#[cfg(test)]
mod tests {
    use super::DESCRIPTORS;

    /// The descriptors keep etcd's spelling, which the JSON gateway shows, though the Rust fields read `peer_urls`.
    #[test]
    fn descriptors_keep_the_wire_names() {
        let holds = |name: &str| DESCRIPTORS.windows(name.len()).any(|window| window == name.as_bytes());
        for name in ["peerURLs", "clientURLs", "etcdserverpb", "RangeStream", "grpc.health.v1", "quorate.entry.v1"] {
            assert!(holds(name), "{name}");
        }
        assert!(!super::state::Member::default().learner);
    }
}
