//! What etcd's WAL holds beyond its database: the membership changes and the v2 requests since its last Raft snapshot.
//!
//! That part of the WAL can take gigabytes, so a switch reads most of it while etcd runs.

use std::path::Path;

use bytes::Bytes;
use prost::Message;

use super::log::{Tail, TailReader};
use super::{SnapshotError, raft_snapshot};

/// The one field of `etcdserverpb.Request` that tells it from a v3 request.
#[derive(prost::Message)]
struct V2Request {
    #[prost(bytes = "bytes", tag = "2")]
    method: Bytes,
}

fn is_v2_request(data: &Bytes) -> bool {
    V2Request::decode(data.clone()).is_ok_and(|request| !request.method.is_empty())
}

/// The part of the WAL that was read so far. The default has read nothing.
#[derive(Default)]
pub struct WalOutline(Option<TailReader>);

impl WalOutline {
    /// Reads what the running etcd in `data_dir` has appended.
    pub fn follow(&mut self, data_dir: &Path) {
        self.0.take_if(|reader| reader.is_purged());
        let reader = self.0.get_or_insert_with(|| {
            let position = raft_snapshot::newest(&data_dir.join("member/snap")).and_then(|snapshot| snapshot.position);
            TailReader::new(position.map_or(0, |position| position.index), is_v2_request)
        });
        // etcd may be writing the last record. `tail` reports the errors that remain.
        let _ = reader.advance(&data_dir.join("member/wal"));
    }

    /// Returns the entries after `index` of the stopped etcd in `data_dir`, without the data of v3 requests.
    pub(super) fn tail(&self, data_dir: &Path, index: u64) -> Result<Tail, SnapshotError> {
        let wal = data_dir.join("member/wal");
        // etcd may have purged the file at which the reader stands.
        let continued = self.0.clone().filter(|reader| reader.after <= index).and_then(|reader| reader.finish(&wal, index).ok());
        continued.map_or_else(|| TailReader::new(index, is_v2_request).finish(&wal, index), Ok)
    }
}

#[cfg(test)]
mod tests {
    use super::super::log::{FIRST_FILE, MemberChange, Metadata, first_file};
    use super::*;

    #[test]
    fn outline_continues_after_any_partly_written_record() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("member/wal").join(FIRST_FILE);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        let changes: Vec<_> = (1..=3).map(|node| MemberChange { kind: 0, node, context: vec![7; 40].into() }).collect();
        let whole = first_file(Metadata { node: 1, cluster: 2 }, 5, 3, &changes, Vec::new());
        for written in 0..whole.len() {
            let mut outline = WalOutline::default();
            std::fs::write(&path, [&whole[..written], &vec![0; whole.len() - written]].concat()).unwrap();
            outline.follow(dir.path());
            std::fs::write(&path, &whole).unwrap();
            let tail = outline.0.unwrap().finish(path.parent().unwrap(), 1).unwrap();
            let indexes: Vec<_> = tail.entries.iter().map(|entry| entry.index).collect();
            assert_eq!((indexes, tail.term, tail.commit, tail.ids.cluster), (vec![2, 3], 5, 3, 2), "{written} bytes");
        }
    }

    #[test]
    fn outline_starts_over_after_its_file_was_purged() {
        let (dir, mut outline) = (tempfile::tempdir().unwrap(), WalOutline::default());
        let wal = dir.path().join("member/wal");
        std::fs::create_dir_all(&wal).unwrap();
        let log = |term| first_file(Metadata::default(), term, 1, &[MemberChange::default()], Vec::new());
        std::fs::write(wal.join(FIRST_FILE), log(5)).unwrap();
        outline.follow(dir.path());
        std::fs::remove_file(wal.join(FIRST_FILE)).unwrap();
        std::fs::write(wal.join("0000000000000001-0000000000000001.wal"), log(6)).unwrap();
        assert_eq!(outline.tail(dir.path(), 0).unwrap().term, 6);
        outline.follow(dir.path());
        assert_eq!(outline.0.unwrap().finish(&wal, 0).unwrap().term, 6);
    }
}
