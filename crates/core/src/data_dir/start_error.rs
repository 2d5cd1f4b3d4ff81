//! Start error: why a member does not start, and what that means for its data.

use crate::engine::EngineError;
use crate::snapshot::SnapshotError;
use crate::wal::WalError;
use quorate_cli::exit_code;
use std::path::{Path, PathBuf};

/// The advice for a member whose data is unusable. That member cannot know whether another copy exists.
pub const REPLACEMENT_ADVICE: &str = "keep this member's files, which may be the only copy. If the other members have a quorum, remove \
    this member from the cluster and add it again with a new data directory; otherwise export the readable data with \
    `quorate snapshot salvage DATA_DIR --out FILE`, and restore that file or a backup into a new directory";

/// Why a member does not start. Nothing on disk was changed.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error("{0}")]
    Wal(#[from] WalError),
    #[error("{0}")]
    Base(#[from] EngineError),
    #[error("{path}: {error}")]
    Io { path: PathBuf, error: std::io::Error },
    #[error("{path} is not a valid member identity: {why}; nothing was changed")]
    BadIdentity { path: PathBuf, why: String },
    #[error(
        "{} holds etcd's data; nothing was changed. To convert a single-member etcd in place, start with --convert-etcd-data or \
            QUORATE_CONVERT_ETCD_DATA=true. etcd and Quorate members cannot be mixed: for a larger cluster, set QUORATE_ETCD_PROGRAM \
            to etcd's program and run `quoratectl switch`, or move it with `quoratectl migrate`",
        dir.display()
    )]
    EtcdData { dir: PathBuf },
    #[error("{path} was written by a newer version; this one reads formats up to {known}: start the member with the newer version")]
    NewerIdentity { path: PathBuf, known: u32 },
    #[error(
        "the data directory {} holds {name}, as {whose} does; it is left untouched: name another directory",
        path.display()
    )]
    Foreign { path: PathBuf, name: String, whose: &'static str },
    #[error(
        "this member has lost acknowledged data: its database is at entry {applied}, its log begins after entry {mark} and ends at \
            {last}{torn}, and entry {committed} was committed. It does not start, since the cluster could lose writes"
    )]
    LostData { applied: u64, mark: u64, last: u64, torn: String, committed: u64 },
    #[error(
        "the recovery {id} of {} was interrupted: run it again (`quorate recover --data-dir {} --yes`) and it resumes",
        path.display(), path.display()
    )]
    HalfRecovered { id: String, path: PathBuf },
    #[error(
        "the write-ahead log of this member is missing from {}: check that its disk is mounted and that --wal-dir is the one the member \
            was created with. If the log is lost, acknowledged data may be lost with it",
        dir.display()
    )]
    NoLog { dir: PathBuf },
    #[error(
        "{} holds the write-ahead log of a member whose data directory is missing: check --data-dir, and that its disk is mounted. A \
            new or restored member needs another --wal-dir",
        dir.display()
    )]
    OrphanedWal { dir: PathBuf },
    #[error("{} is empty: check that its disk is mounted. A new member needs a data directory without `member`", dir.display())]
    EmptyMember { dir: PathBuf },
    #[error(
        "the member in {} has not received its cluster's data yet; nothing was changed. Use another member, or restore a backup{kept}",
        dir.display()
    )]
    NoData { dir: PathBuf, kept: String },
    #[error("{0}")]
    Snapshot(#[from] SnapshotError),
    #[error("{0}")]
    Raft(String),
    /// A restore would not give the requested state.
    #[error("{0}. To accept that loss, pass --accept-data-loss")]
    Shortfall(String),
    /// A conversion would fill the disk.
    #[error("{0}")]
    LacksSpace(String),
    /// A conversion from or to etcd's format failed. `code` is the exit code.
    #[error("{text}")]
    Conversion { text: String, code: i32 },
}

impl StartError {
    /// The process's exit code: 3 for a folder that is in use, 4 for damaged or foreign data, 10 for a shortfall,
    /// 5 for anything else of the disk.
    pub fn exit_code(&self) -> i32 {
        match self {
            _ if self.is_in_use() => exit_code::IN_USE,
            StartError::Conversion { code, .. } => *code,
            StartError::Shortfall(_) => exit_code::REFUTED,
            StartError::Wal(WalError::Corrupt { .. } | WalError::Foreign { .. } | WalError::Version { .. }) => {
                exit_code::WRONG_DATA
            }
            StartError::Base(EngineError::Corrupt(_) | EngineError::Newer(_))
            | StartError::BadIdentity { .. }
            | StartError::EtcdData { .. }
            | StartError::Foreign { .. }
            | StartError::HalfRecovered { .. }
            | StartError::NewerIdentity { .. }
            | StartError::LostData { .. }
            | StartError::NoLog { .. }
            | StartError::OrphanedWal { .. }
            | StartError::EmptyMember { .. }
            | StartError::NoData { .. }
            | StartError::Snapshot(SnapshotError::Damaged(_)) => exit_code::WRONG_DATA,
            _ => exit_code::DISK,
        }
    }

    /// Returns true if a record of the WAL is damaged, which no setting or mount can explain.
    pub fn is_wal_damaged(&self) -> bool {
        matches!(self, StartError::Wal(WalError::Corrupt { .. }))
    }

    /// Returns true if another process has locked the member.
    pub fn is_in_use(&self) -> bool {
        matches!(self, StartError::Wal(WalError::Locked { .. }) | StartError::Base(EngineError::Locked(_)))
    }

    /// Whether the disk does not give back what is on it.
    pub fn is_unreadable(&self) -> bool {
        let is_io = |e: &std::io::Error| e.raw_os_error() == Some(libc::EIO);
        match self {
            Self::Wal(WalError::Read { source, .. }) => is_io(source),
            Self::Io { error, .. } | Self::Snapshot(SnapshotError::Io { error, .. }) => is_io(error),
            Self::Base(EngineError::Io(text)) | Self::Snapshot(SnapshotError::Base(EngineError::Io(text))) => {
                text.contains("Input/output error")
            }
            _ => false,
        }
    }

    /// Returns true if the member cannot start on its data again and must be replaced.
    pub fn wants_rebuild(&self) -> bool {
        let sound = matches!(
            self,
            StartError::Foreign { .. }
                | StartError::EtcdData { .. }
                | StartError::HalfRecovered { .. }
                | StartError::NewerIdentity { .. }
                | StartError::OrphanedWal { .. }
                | StartError::EmptyMember { .. }
                | StartError::NoData { .. }
                | StartError::Snapshot(_)
                | StartError::Conversion { .. }
                | StartError::Base(EngineError::Newer(_))
                | StartError::Wal(WalError::Version { .. })
        );
        self.exit_code() == 4 && !sound
    }
}

pub fn io(path: &Path) -> impl FnOnce(std::io::Error) -> StartError {
    let path = path.to_path_buf();
    move |error| StartError::Io { path, error }
}

/// A log that should be there and is not.
pub fn no_log(e: WalError, dir: &Path) -> StartError {
    match e {
        WalError::Missing { .. } => StartError::NoLog { dir: dir.to_path_buf() },
        WalError::Read { source, .. } if source.kind() == std::io::ErrorKind::NotFound => {
            StartError::NoLog { dir: dir.to_path_buf() }
        }
        e => e.into(),
    }
}
