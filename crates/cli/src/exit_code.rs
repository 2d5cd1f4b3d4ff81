//! The exit codes of `quorate` and the agents. `quoratectl` and `etcdutl` have etcd's.

/// A setting or an address is invalid, or no other code applies.
pub const FAILED: i32 = 1;
/// The command line is invalid.
pub const USAGE: i32 = 2;
/// Another process uses the data directory.
pub const IN_USE: i32 = 3;
/// The data is corrupt, missing, or belongs to another cluster or member.
pub const WRONG_DATA: i32 = 4;
/// The disk failed.
pub const DISK: i32 = 5;
/// The member was removed from its cluster.
pub const REMOVED: i32 = 6;
/// The backups do not hold the requested state. No other failure says anything about the backups.
pub const REFUTED: i32 = 10;
pub const PANIC: i32 = 101;
