//! etcd: its snapshots, read and written.
//!
//! A snapshot of etcd is its database as it was, a bbolt file ([`crate::bolt`]); `etcdctl snapshot save` puts a sha256 behind it, a copy
//! of `member/snap/db` has none. A stopped etcd's data directory is taken as well, with what its [`log`] has beyond that. [`import`]
//! makes durable rows of one, [`live_import`] of a running etcd's database, [`save`] one of a store, [`export`] one of a running member's rows,
//! [`status`] says what it holds, [`schema`] has etcd's names.

mod alarms;
mod cluster;
mod data_dir;
mod export;
mod founding;
mod import;
mod live_import;
mod log;
mod member_state;
mod membership;
mod raft_snapshot;
mod requests;
mod save;
mod schema;
mod status;
#[cfg(test)]
mod tests;
mod users;
mod v2_keys;
mod wal_outline;

pub use alarms::EtcdAlarms;
pub use cluster::{EtcdCluster, EtcdMember};
pub use data_dir::{EtcdMemberFiles, etcd_database_bytes, read_etcd_cluster};
pub use export::{export_for_etcd, export_without_checkpoint};
pub use founding::{Founding, founding};
pub(super) use import::EtcdImport;
pub use live_import::{ImportProgress, LiveImport};
pub use requests::proposal as etcd_proposal;
pub use save::save;
pub(super) use status::status;
pub use users::etcd_auth_rows;
pub use v2_keys::etcd_v2_keys;
pub use wal_outline::WalOutline;

use super::file::{NO_HASH, WRONG_HASH};
use super::{SnapshotError, count_read};
use crate::bolt::{Bolt, BoltError, Bucket, between_commits};
use aws_lc_rs::digest::{Context, SHA256};
use bytes::Bytes;
use prost::Message;
use quorate_proto::state::SnapshotHeader;
use std::collections::BTreeMap;
use std::fs::{File, TryLockError};
use std::io::Read;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

/// A database's length is a multiple of this, so that a file with a sha256 is told from one without.
const ALIGN: u64 = 512;
const HASH: u64 = 32;

/// An open database of etcd.
pub(super) struct Source {
    path: PathBuf,
    bolt: Bolt,
    buckets: BTreeMap<Vec<u8>, Bucket>,
    /// The folder of the log that goes on where the database ends.
    log: Option<PathBuf>,
}

impl Source {
    /// Opens a snapshot, or a data directory of etcd.
    ///
    /// # Errors
    /// When it is none, is damaged, or a running etcd writes to it.
    pub fn open(path: &Path, skip_hash: bool) -> Result<Self, SnapshotError> {
        if !path.is_dir() {
            return Self::of_file(path, skip_hash);
        }
        let database = path.join("member/snap/db");
        if !database.exists() {
            return Err(SnapshotError::Damaged(format!(
                "{} is not an etcd data directory: member/snap/db is missing",
                path.display()
            )));
        }
        // A database at its place has no sha256.
        Ok(Self { log: Some(path.join("member/wal")), ..Self::of_file(&database, true)? })
    }

    /// Works like [`Source::open`] followed by `read`, but checks the SHA-256 on another thread meanwhile.
    /// After an error, the caller must discard what `read` has written.
    ///
    /// # Errors
    /// As [`Source::open`], and otherwise what `read` returns.
    pub fn read_while_hashing<T>(
        path: &Path,
        skip_hash: bool,
        read: impl FnOnce(Self) -> Result<T, SnapshotError>,
    ) -> Result<T, SnapshotError> {
        if skip_hash || !has_hash(path) {
            return read(Self::open(path, skip_hash)?);
        }
        std::thread::scope(|scope| {
            let check = std::thread::Builder::new().name("sha256".into()).spawn_scoped(scope, || Self::open(path, false).map(drop));
            let check = check.map_err(|error| SnapshotError::Io { path: path.to_path_buf(), error })?;
            let result = Self::open(path, true).and_then(read);
            check.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)).and(result)
        })
    }

    fn of_file(path: &Path, skip_hash: bool) -> Result<Self, SnapshotError> {
        let fail = |error: std::io::Error| SnapshotError::Io { path: path.to_path_buf(), error };
        let file = File::open(path).map_err(fail)?;
        if let Err(TryLockError::WouldBlock) = file.try_lock_shared() {
            let text = "a running etcd writes to it: stop it, or take a snapshot with `etcdctl snapshot save`";
            return Err(SnapshotError::Refused(format!("{}: {text}", path.display())));
        }
        Self::of_open_file(path, file, skip_hash)
    }

    /// Runs `read` on the database of the etcd that is running on `data_dir`. Returns `None` if etcd committed meanwhile.
    fn read_running<T>(data_dir: &Path, read: impl FnOnce(&Self) -> Result<T, SnapshotError>) -> Result<Option<T>, SnapshotError> {
        // A defragmentation or a snapshot from the leader replaces the file, so each call opens it.
        let path = data_dir.join("member/snap/db");
        let fail = |error| SnapshotError::Io { path: path.clone(), error };
        let file = File::open(&path).map_err(fail)?;
        between_commits(&file, || read(&Self::of_open_file(&path, file.try_clone().map_err(fail)?, true)?)).transpose()
    }

    fn of_open_file(path: &Path, mut file: File, skip_hash: bool) -> Result<Self, SnapshotError> {
        let fail = |error: std::io::Error| SnapshotError::Io { path: path.to_path_buf(), error };
        let length = file.metadata().map_err(fail)?.len();
        let size = if length % ALIGN == HASH { length - HASH } else { length };
        let bolt = Bolt::open(file.try_clone().map_err(fail)?, size).map_err(|e| in_file(path, e))?;
        if bolt.size() > size {
            let text = format!("it is truncated: its database has {} bytes, the file only {size}", bolt.size());
            return Err(SnapshotError::Damaged(format!("{}: {text}", path.display())));
        }
        if !skip_hash {
            if size == length {
                return Err(SnapshotError::Damaged(format!("{}: {NO_HASH}", path.display())));
            }
            check_hash(&mut file, size)
                .map_err(fail)?
                .then_some(())
                .ok_or_else(|| SnapshotError::Damaged(format!("{}: {WRONG_HASH}", path.display())))?;
        }
        let buckets = bolt.buckets().map_err(|e| in_file(path, e))?.into_iter().collect();
        Ok(Self { path: path.to_path_buf(), bolt, buckets, log: None })
    }

    /// Refuses one that follows the rules of a later version than are known here.
    ///
    /// # Errors
    /// When it does, or cannot be read.
    pub fn is_of_known_version(&self) -> Result<(), SnapshotError> {
        let version = String::from_utf8_lossy(&self.get(schema::META, schema::VERSION)?.unwrap_or_default()).into_owned();
        let numbers: Vec<u64> = version.split('.').map_while(|number| number.parse().ok()).take(2).collect();
        if numbers[..] <= schema::NEWEST_VERSION[..] {
            return Ok(());
        }
        let [major, minor] = schema::NEWEST_VERSION;
        Err(self.damaged(format!(
            "it was written by a newer etcd: its storage version is {version}, this program reads up to {major}.{minor}"
        )))
    }

    /// The cluster of ours whose state this is, and its clock, unless an etcd has gone on from there: its revision is told by `revision`.
    ///
    /// # Errors
    /// When the database cannot be read.
    pub fn origin(&self, revision: i64) -> Result<Option<SnapshotHeader>, SnapshotError> {
        let origin = self.get(schema::META, schema::ORIGIN)?;
        let origin = origin.map(|row| SnapshotHeader::decode(&row[..]).map_err(|e| self.damaged(format!("its origin: {e}"))));
        Ok(origin.transpose()?.filter(|header| header.applied.as_ref().is_some_and(|applied| applied.revision == revision)))
    }

    /// What the log has beyond the database, in order; nothing where there is no log.
    ///
    /// # Errors
    /// As [`log::requests_after`].
    pub fn requests(&self) -> Result<Vec<Bytes>, SnapshotError> {
        let Some(dir) = &self.log else { return Ok(Vec::new()) };
        log::requests_after(dir, self.applied_index()?)
    }

    /// Returns the index of the last log entry that the database includes.
    fn applied_index(&self) -> Result<u64, SnapshotError> {
        Ok(self.get(schema::META, schema::INDEX)?.and_then(|value| value.try_into().ok()).map_or(0, u64::from_be_bytes))
    }

    /// Gives each row of a bucket to `visit`, in order; there may be no such bucket.
    fn each(&self, bucket: &str, mut visit: impl FnMut(&[u8], &[u8]) -> Result<(), SnapshotError>) -> Result<(), SnapshotError> {
        self.each_from(bucket, &[], |key, value| visit(key, value).map(ControlFlow::Continue)).map(drop)
    }

    /// Works like [`Self::each`] for the keys from `from` on, until `visit` breaks.
    fn each_from(
        &self,
        bucket: &str,
        from: &[u8],
        mut visit: impl FnMut(&[u8], &[u8]) -> Result<ControlFlow<()>, SnapshotError>,
    ) -> Result<ControlFlow<()>, SnapshotError> {
        let Some(found) = self.buckets.get(bucket.as_bytes()) else { return Ok(ControlFlow::Continue(())) };
        let row = |key: &[u8], value: &[u8]| {
            count_read(key.len() + value.len());
            visit(key, value).map_err(Stop::Visitor)?.continue_value().ok_or(Stop::Break)
        };
        match self.bolt.each_from(found, from, row) {
            Ok(()) => Ok(ControlFlow::Continue(())),
            Err(Stop::Break) => Ok(ControlFlow::Break(())),
            Err(Stop::Visitor(e)) => Err(e),
            Err(Stop::Bolt(e)) => Err(in_file(&self.path, e)),
        }
    }

    /// Gives each row of the history that can still be read to `visit`, and what is wrong with the others to `lost`.
    ///
    /// # Errors
    /// What `visit` returns.
    pub fn readable_history(
        &self,
        visit: impl FnMut(&[u8], &[u8]) -> Result<(), SnapshotError>,
        mut lost: impl FnMut(String),
    ) -> Result<(), SnapshotError> {
        match self.buckets.get(schema::KEY.as_bytes()) {
            Some(found) => self.bolt.each_readable(found, visit, |fault| lost(fault.to_string())),
            None => Ok(()),
        }
    }

    /// One value.
    fn get(&self, bucket: &str, wanted: &str) -> Result<Option<Vec<u8>>, SnapshotError> {
        let mut found = None;
        self.each(bucket, |key, value| {
            if key == wanted.as_bytes() {
                found = Some(value.to_vec());
            }
            Ok(())
        })?;
        Ok(found)
    }

    fn damaged(&self, text: impl std::fmt::Display) -> SnapshotError {
        SnapshotError::Damaged(format!("{}: {text}", self.path.display()))
    }
}

/// Why a walk ended early.
enum Stop {
    Break,
    Visitor(SnapshotError),
    Bolt(BoltError),
}

impl From<BoltError> for Stop {
    fn from(e: BoltError) -> Self {
        Stop::Bolt(e)
    }
}

fn in_file(path: &Path, e: BoltError) -> SnapshotError {
    match e {
        BoltError::Io(error) => SnapshotError::Io { path: path.to_path_buf(), error },
        BoltError::NoDatabase(why) => {
            SnapshotError::Damaged(format!("{}: neither a snapshot of quorate nor one of etcd: {why}", path.display()))
        }
        e => SnapshotError::Damaged(format!("{}: {e}", path.display())),
    }
}

/// Returns true if `path` is a file whose length leaves room for a SHA-256.
pub(super) fn has_hash(path: &Path) -> bool {
    path.metadata().is_ok_and(|file| file.is_file() && file.len() % ALIGN == HASH)
}

/// Whether the sha256 behind the first `size` bytes is theirs.
fn check_hash(file: &mut File, size: u64) -> std::io::Result<bool> {
    let mut hash = Context::new(&SHA256);
    let mut piece = vec![0; 256 << 10];
    let mut input = file.take(size);
    loop {
        match input.read(&mut piece)? {
            0 => break,
            n => hash.update(&piece[..n]),
        }
    }
    let mut told = [0; HASH as usize];
    file.read_exact(&mut told)?;
    Ok(told == hash.finish().as_ref())
}
