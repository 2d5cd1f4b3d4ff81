//! The reader of etcd's write-ahead log, compared with a model of etcd's `wal.ReadAll`.
//!
//! Input: the options that `run` reads, then one record per WAL record, with its type and its data.
//! A record of type `CRC` starts a new file. The harness adds the framing and the checksums.

use crate::etcd_snapshot::{Buckets, database};
use crate::input::{self, bytes_field, number_field};
use crate::{memory, store, temp_dir};
use bytes::Bytes;
use prost::Message;
use quorate::snapshot::{self, SnapshotError};
use std::path::Path;

const METADATA: u8 = 1;
const ENTRY: u8 = 2;
const STATE: u8 = 3;
const CRC: u8 = 4;
const SNAPSHOT: u8 = 5;
const MAX_FILES: usize = 4;

/// The fields of `raftpb.Entry` that the reader uses.
#[derive(Clone, PartialEq, Message)]
struct Entry {
    #[prost(int32, tag = "1")]
    kind: i32,
    #[prost(uint64, tag = "2")]
    term: u64,
    #[prost(uint64, tag = "3")]
    index: u64,
    #[prost(bytes = "bytes", tag = "4")]
    data: Bytes,
}

#[derive(Clone, PartialEq, Message)]
struct Metadata {
    #[prost(uint64, tag = "1")]
    node: u64,
    #[prost(uint64, tag = "2")]
    cluster: u64,
}

#[derive(Clone, PartialEq, Message)]
struct HardState {
    #[prost(uint64, tag = "1")]
    term: u64,
    #[prost(uint64, tag = "3")]
    commit: u64,
}

#[derive(Default)]
struct Log<'a> {
    files: Vec<Vec<u8>>,
    /// The type and data of each record, with the index of its file and its end offset there.
    records: Vec<(u8, &'a [u8], (usize, usize))>,
}

impl<'a> Log<'a> {
    fn encode(data: &'a [u8]) -> Self {
        let (mut log, mut crc) = (Self::default(), 0);
        for mut record in [&[CRC][..]].into_iter().chain(input::records(data)) {
            let [kind] = input::take(&mut record);
            if kind == CRC {
                record = &[];
                if log.files.len() < MAX_FILES {
                    log.files.push(Vec::new());
                }
            }
            crc = crc32c::crc32c_append(crc, record);
            let body = [number_field(1, kind.into()), number_field(2, crc.into()), bytes_field(3, record)].concat();
            let padding = body.len().next_multiple_of(8) - body.len();
            let head = body.len() as u64 | if padding > 0 { (0x80 | padding as u64) << 56 } else { 0 };
            let index = log.files.len() - 1;
            log.files[index].extend([&head.to_le_bytes()[..], &body, &vec![0; padding]].concat());
            log.records.push((kind, record, (index, log.files[index].len())));
        }
        log
    }

    /// Returns the requests after `applied` in the first `count` records, or `None` for an error.
    fn expected(&self, count: usize, applied: u64) -> Option<Vec<Bytes>> {
        let (mut entries, mut last, mut commit) = (Vec::<Entry>::new(), 0, 0);
        for (kind, data, _) in &self.records[..count] {
            match *kind {
                ENTRY => {
                    let entry = Entry::decode(*data).ok()?;
                    last = entry.index;
                    entries.retain(|earlier| earlier.index < last);
                    entries.extend((last > applied).then_some(entry));
                }
                STATE => commit = HardState::decode(*data).ok()?.commit,
                METADATA if Metadata::decode(*data).is_ok() => {}
                CRC | SNAPSHOT => {}
                _ => return None,
            }
        }
        let is_contiguous = entries.last().is_none_or(|entry| entry.index - applied == entries.len() as u64);
        let requests = entries.into_iter().filter(|entry| entry.kind == 0 && !entry.data.is_empty()).map(|entry| entry.data);
        (is_contiguous && commit <= last.max(applied)).then(|| requests.collect())
    }

    /// Writes a data directory whose database has applied the entry `applied`, and restores it.
    fn restore(&self, dir: &Path, applied: u64) -> Result<Vec<Bytes>, SnapshotError> {
        let (snap, wal, index) = (dir.join("member/snap"), dir.join("member/wal"), applied.to_be_bytes());
        std::fs::create_dir_all(&snap).and_then(|()| std::fs::create_dir_all(&wal)).unwrap();
        std::fs::write(snap.join("db"), database(&Buckets::from([("meta", [(&b"consistent_index"[..], &index[..])].into())])))
            .unwrap();
        for (number, file) in self.files.iter().enumerate() {
            // These names make the reader start with the first file.
            let first_entry = if number == 0 { 0 } else { applied + 2 };
            std::fs::write(wal.join(format!("{number:016x}-{first_entry:016x}.wal")), file).unwrap();
        }
        let limit = store::memory_limit(self.files.iter().map(Vec::len).sum());
        memory::bounded(limit, || store::begin_restore(dir).map(|restoring| restoring.requests))
    }
}

pub fn run(mut data: &[u8]) {
    let applied = u64::from_le_bytes(input::take(&mut data)).min(u64::MAX - 2);
    let [truncate_by, damage] = input::take(&mut data);
    let damage_at = usize::from(u16::from_le_bytes(input::take(&mut data)));
    let (dir, mut log) = (temp_dir(), Log::encode(data));

    // A crash may truncate the last file anywhere. The complete records must still be read.
    let last = log.files.len() - 1;
    let length = log.files[last].len().saturating_sub(truncate_by.into());
    log.files[last].truncate(length);
    let complete = log.records.partition_point(|(_, _, end)| *end <= (last, length));
    if let Some(byte) = log.files.iter_mut().flatten().nth(damage_at).filter(|_| damage != 0) {
        *byte ^= damage;
        // The checksum does not cover a record's type or length, so not all damage is detectable.
        for request in log.restore(dir.path(), applied).unwrap_or_default() {
            let is_original = |data: &[u8]| Entry::decode(data).is_ok_and(|entry| entry.data == request);
            assert!(log.records.iter().any(|(_, data, _)| is_original(data)), "a damaged request was accepted");
        }
    } else {
        assert_eq!(log.restore(dir.path(), applied).ok(), log.expected(complete, applied));
    }
    if let Some(founding) = snapshot::founding(dir.path()) {
        assert!(log.files.len() == 1 && founding.members.iter().any(|(id, _)| *id == founding.member));
    }
}

fn record(kind: u8, data: &[u8]) -> Vec<u8> {
    [&[kind], data].concat()
}

fn entry(kind: i32, index: u64, data: &[u8]) -> Vec<u8> {
    record(ENTRY, &Entry { kind, term: 0, index, data: Bytes::copy_from_slice(data) }.encode_to_vec())
}

pub fn seeds() -> Vec<Vec<u8>> {
    let add_member = [number_field(3, 1), bytes_field(4, r#"{"id":1,"peerURLs":["http://peer:2380"]}"#)].concat();
    let founded = [
        record(METADATA, &[number_field(1, 1), number_field(2, 5)].concat()),
        record(SNAPSHOT, &number_field(1, 0)),
        entry(1, 1, &add_member),
        record(STATE, &number_field(3, 1)),
    ];
    let requests = [
        entry(0, 2, b""),
        entry(0, 3, b"first"),
        entry(0, 4, b"overwritten"),
        record(CRC, &[]),
        entry(0, 4, b"second"),
        record(STATE, &number_field(3, 4)),
        entry(0, 5, b"uncommitted"),
    ];
    let all = [&founded[..], &requests].concat();
    let options = |truncate_by, damage, at| [1, 0, 0, 0, 0, 0, 0, 0, truncate_by, damage, at, 0];
    [(options(0, 0, 0), &all[..]), (options(0, 0, 0), &founded), (options(9, 0, 0), &all), (options(0, 1, 200), &all)]
        .map(|(options, records)| input::join(&options, records))
        .into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seeds_are_valid_logs() {
        let (seeds, used, founded) = (seeds(), temp_dir(), temp_dir());
        assert_eq!(Log::encode(&seeds[0][12..]).restore(used.path(), 1).unwrap(), ["first", "second", "uncommitted"]);
        assert!(Log::encode(&seeds[1][12..]).restore(founded.path(), 1).unwrap().is_empty());
        assert_eq!(snapshot::founding(founded.path()).unwrap().cluster, 5);
    }

    #[test]
    fn mutated_logs_match_the_model() {
        crate::mutation::check(run, &seeds(), 1000);
    }

    #[test]
    fn last_entry_with_a_damaged_record_type_is_an_error() {
        for kind in [0, 6, CRC] {
            let data = input::join(&[], &[entry(0, 2, b"first"), entry(0, 3, b"second")]);
            let mut log = Log::encode(&data);
            // The type follows the record's length and the field's tag.
            let (_, _, (_, start)) = log.records[1];
            log.files[0][start + 9] = kind;
            let result = log.restore(temp_dir().path(), 1);
            assert!(matches!(result, Err(SnapshotError::Damaged(_))), "type {kind}: {result:?}");
        }
    }

    #[test]
    fn file_that_lost_its_last_record_is_an_error() {
        let data = input::join(&[], &[entry(0, 2, b"stale"), entry(0, 2, b"committed"), record(CRC, &[]), entry(0, 3, b"next")]);
        let mut log = Log::encode(&data);
        let (_, _, (_, start)) = log.records[1];
        log.files[0][start..].fill(0);
        let result = log.restore(temp_dir().path(), 1);
        assert!(matches!(result, Err(SnapshotError::Damaged(_))), "{result:?}");
    }

    #[test]
    fn highest_entry_index_does_not_overflow() {
        let records = [entry(0, u64::MAX - 1, b"first"), entry(0, u64::MAX, b"second")];
        run(&input::join(&[&(u64::MAX - 2).to_le_bytes()[..], &[0; 4]].concat(), &records));
    }
}
