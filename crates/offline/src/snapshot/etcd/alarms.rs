//! Follows the CORRUPT alarms of a running etcd by reading its WAL, which needs no credentials.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use prost::Message;
use quorate_proto::entry::AlarmKind;

use super::log::{self, Cursor, Entry, Metadata, State};
use super::{SnapshotError, Source, schema};

/// Values of `AlarmRequest.action`.
const ACTIVATE: i32 = 1;
const DEACTIVATE: i32 = 2;

/// The one field of etcd's `InternalRaftRequest` that matters here.
#[derive(prost::Message)]
struct Request {
    #[prost(message, optional, tag = "10")]
    alarm: Option<AlarmRequest>,
}

#[derive(prost::Message)]
struct AlarmRequest {
    #[prost(int32, tag = "1")]
    action: i32,
    #[prost(uint64, tag = "2")]
    member: u64,
    #[prost(int32, tag = "3")]
    kind: i32,
}

/// The member IDs that have a CORRUPT alarm.
#[derive(Default)]
pub struct EtcdAlarms {
    wal: PathBuf,
    /// The file that `cursor` is in.
    file: PathBuf,
    cursor: Cursor,
    ids: Metadata,
    /// The index of the last entry that the database includes, and its alarms.
    applied: u64,
    stored: BTreeSet<u64>,
    /// The alarms that committed entries in the WAL have raised.
    raised: BTreeSet<u64>,
    /// Requests that the WAL does not show as committed yet, by index.
    pending: BTreeMap<u64, AlarmRequest>,
    /// The member IDs of the requests to clear an alarm that the database does not include.
    cleared: Vec<u64>,
}

impl EtcdAlarms {
    /// Reads the alarms in the database, if there is one. etcd must not be running yet.
    ///
    /// # Errors
    /// Fails if etcd is running, or its files are damaged.
    pub fn open(data_dir: &Path) -> Result<Self, SnapshotError> {
        let mut alarms = Self { wal: data_dir.join("member/wal"), ..Self::default() };
        if !data_dir.join("member/snap/db").exists() {
            return Ok(alarms);
        }
        let source = Source::open(data_dir, true)?;
        alarms.applied = source.applied_index()?;
        source.each(schema::ALARM, |key, _| {
            let alarm = schema::Alarm::decode(key).ok().filter(|alarm| alarm.kind == AlarmKind::Corrupt as i32);
            alarms.stored.extend(alarm.map(|alarm| alarm.member));
            Ok(())
        })?;
        let files = log::files(&alarms.wal).unwrap_or_default();
        alarms.file = files.into_iter().rfind(|(first, _)| *first <= alarms.applied).unwrap_or_default().1;
        Ok(alarms)
    }

    /// Reads the records that etcd has appended since the last call, and returns the committed alarms.
    /// An alarm that only the database has, as after a restore, is not among them.
    pub fn poll(&mut self) -> &BTreeSet<u64> {
        for (_, path) in log::files(&self.wal).unwrap_or_default() {
            if path > self.file {
                (self.file, self.cursor) = (path.clone(), Cursor::default());
            }
            if path == self.file {
                let mut cursor = std::mem::take(&mut self.cursor);
                // etcd may be writing the last record. The next call reads it again.
                let _ = log::records(&path, true, &mut cursor, |kind, data| self.add_record(kind, data));
                self.cursor = cursor;
            }
        }
        self.commit(self.applied);
        &self.raised
    }

    /// Returns all alarms at the end of the WAL, as if all its entries were committed.
    pub fn at_end(mut self) -> BTreeSet<u64> {
        self.raised.append(&mut self.stored);
        self.poll();
        self.commit(u64::MAX);
        self.raised
    }

    /// Returns the member IDs of the requests to clear an alarm that were polled since the last call, committed or not.
    pub fn take_cleared(&mut self) -> Vec<u64> {
        std::mem::take(&mut self.cleared)
    }

    /// Returns the cluster ID and the member ID. Both are 0 until a poll has found the WAL.
    pub fn ids(&self) -> (u64, u64) {
        (self.ids.cluster, self.ids.node)
    }

    fn add_record(&mut self, kind: i64, data: bytes::Bytes) -> Result<(), prost::DecodeError> {
        match kind {
            log::METADATA => self.ids = Metadata::decode(data)?,
            log::STATE => self.commit(State::decode(data)?.commit),
            log::ENTRY => {
                let Entry { kind, index, data, .. } = Entry::decode(data)?;
                // An entry replaces all entries from its index on.
                self.pending.split_off(&index);
                let request = Request::decode(data).ok().filter(|_| kind == log::NORMAL);
                if let Some(alarm) = request.and_then(|request| request.alarm) {
                    self.cleared.extend((alarm.action == DEACTIVATE && index > self.applied).then_some(alarm.member));
                    self.pending.insert(index, alarm);
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn commit(&mut self, index: u64) {
        let later = self.pending.split_off(&index.saturating_add(1));
        for request in std::mem::replace(&mut self.pending, later).into_values() {
            match request.action {
                _ if request.kind != AlarmKind::Corrupt as i32 => {}
                ACTIVATE => drop(self.raised.insert(request.member)),
                DEACTIVATE => drop(self.raised.remove(&request.member)),
                _ => {}
            }
        }
    }
}
