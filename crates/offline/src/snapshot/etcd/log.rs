//! Log: what etcd's write-ahead log holds beyond its database, which is written later.
//!
//! In: the folder of a member's log and the entry up to which the database has everything. Out: the requests after it, in order.
//! Entries that the log holds count as committed: one of them may have been acknowledged, and to keep one that never was does no harm.
//!
//! ```text
//! file      <number>-<first entry>.wal, both 16 hexadecimal digits; records, then zeros
//! record    length and padding i64 | protobuf Record | zeros to a multiple of 8 bytes       little endian
//!           a negative first number has the padding's length in bits 56 to 58; crc is one over the data of all records so far
//! ```

use super::SnapshotError;
use crate::types::crc32c_append;
use bytes::Bytes;
use prost::Message;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufReader, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};

/// A sector is written whole or not at all: one of zeros within a record says that the write was cut short.
const SECTOR: u64 = 512;

/// What records hold, by their kind.
pub(super) const METADATA: i64 = 1;
pub(super) const ENTRY: i64 = 2;
pub(super) const STATE: i64 = 3;
const CRC: i64 = 4;
const SNAPSHOT: i64 = 5;
/// An entry with a request, and one that changes the list of members.
pub(super) const NORMAL: i32 = 0;
pub(super) const CHANGE: i32 = 1;

#[derive(Clone, PartialEq, prost::Message)]
struct Record {
    #[prost(int64, tag = "1")]
    kind: i64,
    #[prost(uint32, tag = "2")]
    crc: u32,
    #[prost(bytes = "bytes", tag = "3")]
    data: Bytes,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Entry {
    #[prost(int32, tag = "1")]
    pub kind: i32,
    #[prost(uint64, tag = "2")]
    term: u64,
    #[prost(uint64, tag = "3")]
    pub index: u64,
    #[prost(bytes = "bytes", tag = "4")]
    pub data: Bytes,
}

#[derive(Clone, Copy, PartialEq, prost::Message)]
pub(super) struct State {
    #[prost(uint64, tag = "1")]
    term: u64,
    #[prost(uint64, tag = "3")]
    pub commit: u64,
}

/// The IDs at the start of every file.
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub(super) struct Metadata {
    #[prost(uint64, tag = "1")]
    pub node: u64,
    #[prost(uint64, tag = "2")]
    pub cluster: u64,
}

/// The data of a [`CHANGE`] entry: Raft's `ConfChange`, with the member as JSON.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct MemberChange {
    #[prost(int32, tag = "2")]
    pub kind: i32,
    #[prost(uint64, tag = "3")]
    pub node: u64,
    #[prost(bytes = "bytes", tag = "4")]
    pub context: Bytes,
}

/// The end of a log.
#[derive(Default)]
pub(super) struct Tail {
    pub ids: Metadata,
    pub term: u64,
    pub commit: u64,
    pub entries: Vec<Entry>,
}

/// The log's files with their first entries, in order.
pub(super) fn files(dir: &Path) -> std::io::Result<Vec<(u64, PathBuf)>> {
    let mut found = BTreeMap::new();
    for file in std::fs::read_dir(dir)? {
        let path = file?.path();
        let name = path.file_name().and_then(|name| name.to_str()).and_then(|name| name.strip_suffix(".wal"));
        let numbers = name.and_then(|name| name.split_once('-'));
        let number = |text: &str| u64::from_str_radix(text, 16).ok();
        if let Some((at, first)) = numbers.and_then(|(at, first)| Some((number(at)?, number(first)?))) {
            found.insert(at, (first, path));
        }
    }
    Ok(found.into_values().collect())
}

/// The requests of the entries after `index`.
///
/// # Errors
/// When there is no log, it is damaged, or it does not go on where the database ends.
pub fn requests_after(dir: &Path, index: u64) -> Result<Vec<Bytes>, SnapshotError> {
    let entries = tail(dir, index)?.entries.into_iter();
    Ok(entries.filter(|entry| entry.kind == NORMAL && !entry.data.is_empty()).map(|entry| entry.data).collect())
}

/// Reads the entries after `index`. Fails like [`requests_after`].
pub(super) fn tail(dir: &Path, index: u64) -> Result<Tail, SnapshotError> {
    TailReader::new(index, |_| true).finish(dir, index)
}

/// Reads the end of a log, which may grow between the calls.
#[derive(Clone)]
pub(super) struct TailReader {
    /// The index after which entries are kept.
    pub after: u64,
    /// Selects the requests whose data is kept.
    keeps_request: fn(&Bytes) -> bool,
    /// The file that `cursor` is in.
    file: Option<PathBuf>,
    cursor: Cursor,
    entries: BTreeMap<u64, Entry>,
    last: u64,
    state: State,
    ids: Metadata,
}

impl TailReader {
    pub fn new(after: u64, keeps_request: fn(&Bytes) -> bool) -> Self {
        let (cursor, entries, state, ids) = Default::default();
        Self { after, keeps_request, file: None, cursor, entries, last: 0, state, ids }
    }

    /// Returns true if etcd has removed the file at which the reader stands.
    pub fn is_purged(&self) -> bool {
        self.file.as_ref().is_some_and(|file| !file.exists())
    }

    /// Reads the new records. After an error, the next call continues at the record that failed.
    pub fn advance(&mut self, dir: &Path) -> Result<(), SnapshotError> {
        let files = files(dir).map_err(|error| SnapshotError::Io { path: dir.to_path_buf(), error })?;
        let next = self.after.saturating_add(1);
        let begin = files.iter().rposition(|(first, path)| self.file.as_ref().map_or(*first <= next, |file| file == path));
        let begin =
            begin.ok_or_else(|| SnapshotError::Damaged(format!("{}: no file of the log has entry {next}", dir.display())))?;
        for (n, (_, path)) in files.iter().enumerate().skip(begin) {
            if self.file.replace(path.clone()).as_ref() != Some(path) {
                self.cursor.offset = 0;
            }
            let mut cursor = self.cursor;
            let result = records(path, n + 1 == files.len(), &mut cursor, |kind, data| self.add_record(kind, data));
            self.cursor = cursor;
            result?;
        }
        Ok(())
    }

    fn add_record(&mut self, kind: i64, data: Bytes) -> Result<(), prost::DecodeError> {
        match kind {
            ENTRY => {
                let mut entry = Entry::decode(data)?;
                if entry.kind == NORMAL && !(self.keeps_request)(&entry.data) {
                    entry.data = Bytes::new();
                }
                self.last = entry.index;
                // An entry takes the place of all from its index on.
                self.entries.split_off(&entry.index);
                if entry.index > self.after {
                    self.entries.insert(entry.index, entry);
                }
            }
            STATE => self.state = State::decode(data)?,
            METADATA => self.ids = Metadata::decode(data)?,
            _ => {}
        }
        Ok(())
    }

    /// Reads the rest of a stopped etcd's log, and returns the entries after `index`, which is at least `after`.
    pub fn finish(mut self, dir: &Path, index: u64) -> Result<Tail, SnapshotError> {
        self.advance(dir)?;
        let (State { term, commit }, last, next) = (self.state, self.last, index.saturating_add(1));
        let entries = self.entries.split_off(&next);
        let whole = entries.keys().zip(next..=u64::MAX).all(|(has, wants)| *has == wants);
        if !whole || commit > last.max(index) {
            return Err(SnapshotError::Damaged(format!(
                "{}: entries after {index} are missing: the log ends at {last} and knew of {commit} as committed",
                dir.display()
            )));
        }
        Ok(Tail { ids: self.ids, term, commit, entries: entries.into_values().collect() })
    }
}

/// The name of a log's first file.
pub(super) const FIRST_FILE: &str = "0000000000000000-0000000000000000.wal";

/// Returns a log whose only entries are the committed `changes`, which end at `index` in `term`. The
/// Raft `snapshot` record covers them.
pub(super) fn first_file(ids: Metadata, term: u64, index: u64, changes: &[MemberChange], snapshot: Vec<u8>) -> Vec<u8> {
    // Index 0 and term 0, both encoded as etcd does.
    let no_snapshot = vec![0x08, 0, 0x10, 0];
    let mut records = vec![(CRC, Vec::new()), (METADATA, ids.encode_to_vec()), (SNAPSHOT, no_snapshot)];
    for (change, index) in changes.iter().zip(index + 1 - changes.len() as u64..) {
        records.push((ENTRY, Entry { kind: CHANGE, term, index, data: change.encode_to_vec().into() }.encode_to_vec()));
    }
    records.extend([(STATE, State { term, commit: index }.encode_to_vec()), (SNAPSHOT, snapshot)]);
    let (mut file, mut crc) = (Vec::new(), 0);
    for (kind, data) in records {
        crc = crc32c_append(crc, &data);
        let record = Record { kind, crc, data: data.into() }.encode_to_vec();
        let padding = record.len().next_multiple_of(8) - record.len();
        let flags = if padding == 0 { 0 } else { (0x80 | padding as u64) << 56 };
        file.extend((record.len() as u64 | flags).to_le_bytes());
        file.extend(record);
        file.resize(file.len() + padding, 0);
    }
    file
}

/// The position of the next record in a file.
#[derive(Clone, Copy, Default)]
pub(super) struct Cursor {
    pub offset: u64,
    /// The running checksum of all earlier records, or 0 if none was read.
    pub crc: u32,
}

/// Gives the records of a file to `visit`, and moves `cursor` past each. A record that was cut short ends the last file.
pub(super) fn records(
    path: &Path,
    is_last: bool,
    cursor: &mut Cursor,
    mut visit: impl FnMut(i64, Bytes) -> Result<(), prost::DecodeError>,
) -> Result<(), SnapshotError> {
    let fail = |error| SnapshotError::Io { path: path.to_path_buf(), error };
    let file = File::open(path).map_err(fail)?;
    let length = file.metadata().map_err(fail)?.len();
    let mut input = BufReader::with_capacity(64 << 10, file);
    let Cursor { offset: mut at, mut crc } = *cursor;
    input.seek(SeekFrom::Start(at)).map_err(fail)?;
    while at + 8 <= length {
        let mut head = [0; 8];
        input.read_exact(&mut head).map_err(fail)?;
        let head = u64::from_le_bytes(head);
        if head == 0 {
            break;
        }
        let size = head & (u64::MAX >> 8);
        let padded = size + if head >> 63 == 1 { head >> 56 & 7 } else { 0 };
        let damaged = |why: &str| SnapshotError::Damaged(format!("{} at offset {at}: {why}", path.display()));
        if padded > length - at - 8 {
            // A torn write leaves a valid length, because the length lies within one sector.
            return if is_last && size < 1 << 31 { Ok(()) } else { Err(damaged("a record is longer than the file")) };
        }
        let mut bytes = vec![0; padded as usize];
        input.read_exact(&mut bytes).map_err(fail)?;
        let bytes = Bytes::from(bytes);
        let record = Record::decode(bytes.slice(..size as usize)).ok().filter(|record| {
            // A CRC record repeats the running checksum. As in etcd's `wal.ReadAll`, it must match
            // unless reading starts with it.
            crc = match record.kind {
                CRC if crc == 0 => record.crc,
                CRC => crc,
                _ => crc32c_append(crc, &record.data),
            };
            record.crc == crc
        });
        let Some(record) = record else {
            let torn = is_last && has_empty_sector(&bytes, at + 8);
            return if torn { Ok(()) } else { Err(damaged("a record's checksum is wrong")) };
        };
        // The checksum does not cover the type.
        if !(METADATA..=SNAPSHOT).contains(&record.kind) {
            return Err(damaged(&format!("a record has the unknown type {}", record.kind)));
        }
        visit(record.kind, record.data).map_err(|e| damaged(&e.to_string()))?;
        at += 8 + padded;
        *cursor = Cursor { offset: at, crc };
    }
    Ok(())
}

/// Whether a sector's part of these bytes, which begin at an offset of their file, is all zeros.
fn has_empty_sector(bytes: &[u8], offset: u64) -> bool {
    let first = (SECTOR - offset % SECTOR).min(bytes.len() as u64) as usize;
    let (first, rest) = bytes.split_at(first);
    std::iter::once(first).chain(rest.chunks(SECTOR as usize)).any(|sector| sector.iter().all(|byte| *byte == 0))
}
