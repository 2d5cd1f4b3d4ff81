//! Flags of etcdutl's commands, for `quorate`, which carries them out, and `quoratectl`, which hands them on.

use crate::flags::{Flag, Kind, flag};

/// How long a command waits for a data directory that is in use.
pub const TIMEOUT: Flag =
    flag("timeout", Kind::Duration, "time to wait for a data directory that is in use (0: no limit)").or("10s");

/// What every command of etcdutl takes.
pub const GLOBAL: &[Flag] =
    &[TIMEOUT, flag("write-out", Kind::Text, "output format: fields, json, protobuf, simple or table").or("simple").short('w')];

/// Of `defrag`.
pub const DATA_DIR: Flag = flag("data-dir", Kind::Text, "data directory of a stopped member");

/// Of `hashkv`.
pub const REVISION: Flag = flag("rev", Kind::Int, "highest revision to hash (0: the latest revision)");

/// Of `snapshot usage`, and of the commands that tell the same of a running member.
pub const USAGE: &[Flag] = &[DEPTH, ETCD_PREFIX, LIMIT];

/// How finely keys are put together.
pub const DEPTH: Flag = flag(
    "depth",
    Kind::Uint,
    "number of key segments to group by (0: resource and namespace for Kubernetes keys, the first segment for other keys)",
);

/// What an API server's keys begin with.
pub const ETCD_PREFIX: Flag =
    flag("etcd-prefix", Kind::Text, "prefix of Kubernetes keys, as set by kube-apiserver's --etcd-prefix").or("/registry");

/// How many groups are told of.
pub const LIMIT: Flag = flag("limit", Kind::Uint, "maximum number of groups and keys to show").or("20");

/// Of `snapshot objects`.
pub const OBJECTS: &[Flag] = &[
    flag("namespace", Kind::Text, "select this namespace and all objects in it").short('n'),
    flag("resource", Kind::Text, "select this resource or kind, such as secrets or Deployment"),
    flag("name", Kind::Text, "select the objects with this name"),
    flag("rev", Kind::Int, "revision at which to read the objects (0: a file's latest revision)"),
    flag("time", Kind::Text, "time at which to read the objects from a backup URL (default: print the deleted objects)"),
    flag("keys", Kind::Text, "directory with the encryption keys of a backup URL"),
    flag("accept-data-loss", Kind::Bool, "proceed even if the backups lack a part of the requested state"),
    ETCD_PREFIX,
];

/// Of `migrate`.
pub const MIGRATE: &[Flag] = &[
    DATA_DIR,
    flag("target-version", Kind::Text, "etcd version to migrate the data to, such as 3.6"),
    flag("force", Kind::Bool, "migrate even if the data uses features that the target version does not support"),
];

/// Of `snapshot restore`. Those from `incremental` on are Quorate's own.
pub const RESTORE: &[Flag] = &[
    flag("data-dir", Kind::Text, "data directory to create (default: NAME.etcd)"),
    flag("wal-dir", Kind::Text, "directory for the write-ahead log, if not in the data directory"),
    flag("name", Kind::Text, "name of the member").or("default"),
    flag("initial-cluster", Kind::Text, "initial members, as name=peer URL").or("default=http://localhost:2380"),
    flag("initial-cluster-token", Kind::Text, "token that distinguishes this cluster from others").or("etcd-cluster"),
    flag("initial-advertise-peer-urls", Kind::Text, "this member's peer URLs").or("http://localhost:2380"),
    flag("skip-hash-check", Kind::Bool, "accept a file without a SHA-256 checksum, such as a copy of member/snap/db"),
    flag("initial-memory-map-size", Kind::UintBytes, "accepted for compatibility; has no effect").or("10737418240"),
    flag("bump-revision", Kind::Uint, "amount to add to the revision; requires --mark-compacted"),
    flag("mark-compacted", Kind::Bool, "mark the bumped revision as compacted, so that watchers list again"),
    flag("incremental", Kind::List, "incremental backup files to apply after the snapshot, or their directory"),
    flag("to-revision", Kind::Uint, "last revision to restore"),
    flag("to-time", Kind::Text, "last point in time to restore, such as 2026-11-21T10:15:00Z"),
    flag("accept-data-loss", Kind::Bool, "proceed even if the incremental backups lack a part of the requested state"),
    flag("without-auth", Kind::Bool, "do not restore users and roles from an etcd snapshot"),
    flag(
        "raise-revision",
        Kind::Bool,
        "continue at a compacted revision that no earlier restore has used; default with --incremental",
    ),
    flag("keep-revision", Kind::Bool, "with --incremental, keep the revision and the history; revisions of lost writes are reused"),
    flag("discard-v2-keys", Kind::Bool, "restore etcd's data directory even if it has v2 keys, which are left out"),
];
