//! Schema: the names and small messages by which etcd keeps things in its database, as far as they matter here.
//!
//! Histories need none of their own: keys of the bucket `key` are those of [`crate::engine::schema::log`], values those of the history
//! here.

/// The history: revisions and what changed.
pub const KEY: &str = "key";
pub const LEASE: &str = "lease";
pub const ALARM: &str = "alarm";
pub const AUTH: &str = "auth";
pub const USERS: &str = "authUsers";
pub const ROLES: &str = "authRoles";
/// Single values, by the names below.
pub const META: &str = "meta";
/// What belongs to the cluster and not to its data. etcd's tools expect the buckets and fill them anew.
pub const OF_CLUSTER: [&str; 3] = [CLUSTER, MEMBERS, "members_removed"];
pub const CLUSTER: &str = "cluster";
pub const CLUSTER_VERSION: &str = "clusterVersion";
/// Members as JSON, by ID.
pub const MEMBERS: &str = "members";

/// Revisions, as in the history: the compaction that was asked for last, and the one up to which rows have gone.
pub const SCHEDULED: &str = "scheduledCompactRev";
pub const FINISHED: &str = "finishedCompactRev";
/// The newest entry of the log that the data include, and its term; eight bytes, big endian.
pub const INDEX: &str = "consistent_index";
pub const TERM: &str = "term";
/// Raft's configuration at that entry, as JSON.
pub const CONF_STATE: &str = "confState";
/// `3.7.0`: which version's rules the database follows.
pub const VERSION: &str = "storageVersion";
/// The newest version whose rules are known here, major and minor.
pub const NEWEST_VERSION: [u64; 2] = [3, 7];
/// Not etcd's, which passes over it: whose state this is, a `SnapshotHeader`.
pub const ORIGIN: &str = "quorate";
/// In `auth`: one byte, 1 when it is on.
pub const AUTH_ENABLED: &str = "authEnabled";
/// In `auth`: how often users and roles changed, eight bytes, big endian.
pub const AUTH_REVISION: &str = "authRevision";

/// A value of the bucket `lease`, whose keys are ids of eight bytes, big endian.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct Lease {
    #[prost(int64, tag = "1")]
    pub id: i64,
    #[prost(int64, tag = "2")]
    pub ttl: i64,
    #[prost(int64, tag = "3")]
    pub remaining_ttl: i64,
}

/// A key of the bucket `alarm`; its value is empty.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct Alarm {
    #[prost(uint64, tag = "1")]
    pub member: u64,
    /// Numbers as in [`quorate_proto::entry::AlarmKind`].
    #[prost(int32, tag = "2")]
    pub kind: i32,
}
