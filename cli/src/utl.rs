//! Flags of etcdutl's commands, for `quorate`, which carries them out, and `quoratectl`, which hands them on.

use crate::flags::{Flag, Kind, flag};

/// How long a command waits for a data directory that is in use.
pub const TIMEOUT: Flag =
    flag("timeout", Kind::Duration, "how long to wait for a data directory that is in use (0: no limit)").or("10s");

/// What every command of etcdutl takes.
pub const GLOBAL: &[Flag] =
    &[TIMEOUT, flag("write-out", Kind::Text, "output format: fields, json, protobuf, simple or table").or("simple").short('w')];

/// Of `defrag`.
pub const DATA_DIR: Flag = flag("data-dir", Kind::Text, "data directory of a member that does not run");

/// Of `hashkv`.
pub const REVISION: Flag = flag("rev", Kind::Int, "newest revision to hash (0: the newest there is)");

/// Of `snapshot usage`, and of the commands that tell the same of a running member.
pub const USAGE: &[Flag] = &[DEPTH, ETCD_PREFIX, LIMIT];

/// How finely keys are put together.
pub const DEPTH: Flag = flag(
    "depth",
    Kind::Uint,
    "parts of a key that name its group (0: resource and namespace of an API server's keys, the first part of others)",
);

/// What an API server's keys begin with.
pub const ETCD_PREFIX: Flag =
    flag("etcd-prefix", Kind::Text, "what an API server's keys begin with, as its own flag says").or("/registry");

/// How many groups are told of.
pub const LIMIT: Flag = flag("limit", Kind::Uint, "most groups and keys to show").or("20");

/// Of `snapshot objects`.
pub const OBJECTS: &[Flag] = &[
    flag("namespace", Kind::Text, "everything in this namespace, and the namespace").short('n'),
    flag("rev", Kind::Int, "revision to read the objects at (0: the newest)"),
    ETCD_PREFIX,
];

/// Of `migrate`.
pub const MIGRATE: &[Flag] = &[
    DATA_DIR,
    flag("target-version", Kind::Text, "version of etcd that is to read the data, such as 3.6"),
    flag("force", Kind::Bool, "migrate even if the data has features unknown to that version"),
];

/// Of `snapshot restore`. Those from `incremental` on are Quorate's own.
pub const RESTORE: &[Flag] = &[
    flag("data-dir", Kind::Text, "data directory to create (default: NAME.etcd)"),
    flag("wal-dir", Kind::Text, "directory for the write-ahead log, if not in the data directory"),
    flag("name", Kind::Text, "name of the member").or("default"),
    flag("initial-cluster", Kind::Text, "first members, as name=peer URL").or("default=http://localhost:2380"),
    flag("initial-cluster-token", Kind::Text, "token that distinguishes this cluster from others").or("etcd-cluster"),
    flag("initial-advertise-peer-urls", Kind::Text, "this member's peer URLs").or("http://localhost:2380"),
    flag("skip-hash-check", Kind::Bool, "accept a file without its sha256, such as a copy of member/snap/db"),
    flag("initial-memory-map-size", Kind::Uint, "accepted for compatibility; has no effect").or("10737418240"),
    flag("bump-revision", Kind::Uint, "how far to raise the revision; needs --mark-compacted"),
    flag("mark-compacted", Kind::Bool, "mark the raised revision as compacted, so that watchers list again"),
    flag("incremental", Kind::List, "incremental files that follow the snapshot, or their directory"),
    flag("to-revision", Kind::Uint, "last revision to restore"),
    flag("to-time", Kind::Text, "last point in time to restore, such as 2026-11-21T10:15:00Z"),
    flag("without-auth", Kind::Bool, "do not restore users and roles from an etcd snapshot"),
];
