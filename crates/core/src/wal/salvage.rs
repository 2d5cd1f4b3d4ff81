//! Reads the entries that a damaged WAL can still add to a database. Changes no file.
//!
//! The reader skips damaged records, so damage before the applied index loses nothing. It returns
//! only consecutive entries, because the result of each entry depends on all earlier ones.

use std::fs::{File, TryLockError};
use std::io::Read;
use std::path::Path;

use super::log::LOCK_NAME;
use super::record::{self, Body, HEAD_SIZE, Kind, RECORD_ALIGN, RecordPosition, Slot};
use super::segment::{BadHeader, FORMAT_VERSION, FileName, HEADER_SIZE, Header};
use super::{Identity, LogEntry, WalError};
use crate::env::files::{Files, RealFiles};

/// The usable part of a WAL.
#[derive(Default)]
pub struct SalvagedLog {
    /// The consecutive entries that follow the applied index.
    pub entries: Vec<LogEntry>,
    /// The index at which the readable records end.
    pub last_index: u64,
    /// Descriptions of the damage.
    pub problems: Vec<String>,
    applied: u64,
    /// True if records may be missing after the last of `entries`.
    has_skipped: bool,
}

/// Locks the WAL in `dir` without creating a file. Returns `None` if its lock file cannot be opened.
///
/// # Errors
/// Fails if another process holds the lock.
pub fn lock(dir: &Path) -> Result<Option<File>, WalError> {
    let file = File::open(dir.join(LOCK_NAME)).ok();
    match file.as_ref().map(File::try_lock_shared) {
        Some(Err(TryLockError::WouldBlock)) => Err(WalError::Locked { dir: dir.to_path_buf() }),
        _ => Ok(file),
    }
}

/// Reads the entries after the index `applied`. Skips segments that do not belong to `identity`.
///
/// # Errors
/// Fails if a segment has an unknown format version.
pub fn read(dir: &Path, identity: Option<Identity>, applied: u64) -> Result<SalvagedLog, WalError> {
    let mut log = SalvagedLog { applied, ..SalvagedLog::default() };
    let names = RealFiles.list(dir).unwrap_or_else(|error| {
        log.skip(dir, &error.to_string());
        Vec::new()
    });
    // The sequence number of the previous segment, and the end of its records.
    let mut previous: Option<(u64, u64)> = None;
    for name in names {
        let Some(FileName::Segment(sequence)) = FileName::parse(&name) else { continue };
        let (path, mut image) = (dir.join(name), Vec::new());
        // After an error, `image` keeps the bytes that were read.
        if let Err(error) = File::open(&path).and_then(|mut file| file.read_to_end(&mut image)) {
            log.skip(&path, &error.to_string());
        }
        let salt = match Header::decode(&image) {
            Err(BadHeader::Version(found)) => return Err(WalError::Version { file: path, found, supported: FORMAT_VERSION }),
            Err(BadHeader::Corrupt(reason)) => {
                log.skip(&path, reason);
                let Some(salt) = Header::unchecked_salt(&image) else { continue };
                salt
            }
            Ok(header) if identity.is_some_and(|own| own != header.identity) => {
                log.skip(&path, &format!("the segment belongs to {}", header.identity));
                continue;
            }
            Ok(header) => {
                if previous.is_some_and(|(number, end)| number + 1 != sequence || end != header.previous_end) {
                    log.skip(&path, "records are missing before this segment");
                }
                if (image.len() as u64) < header.size {
                    log.skip(&path, "the segment is truncated");
                }
                header.salt
            }
        };
        previous = Some((sequence, log.read_segment(&path, &image, salt, sequence)));
    }
    if previous.is_none() {
        log.skip(dir, "no segment is readable; if the WAL is in another directory, pass --wal-dir");
    }
    Ok(log)
}

impl SalvagedLog {
    fn skip(&mut self, path: &Path, reason: &str) {
        self.has_skipped = true;
        self.problems.push(format!("{}: {reason}", path.display()));
    }

    /// Adds all valid records of a segment, and returns the offset after the last one.
    fn read_segment(&mut self, path: &Path, image: &[u8], salt: u64, sequence: u64) -> u64 {
        let slot_at = |offset: usize| record::read_slot(&image[offset..], RecordPosition { salt, sequence, offset: offset as u64 });
        let (mut offset, mut end) = (HEADER_SIZE, HEADER_SIZE);
        while offset + HEAD_SIZE <= image.len() {
            if let Slot::Record(head, bytes) = slot_at(offset)
                && let Ok(body) = record::decode_body(head.kind, record::own(bytes))
            {
                if offset != end {
                    self.skip(path, &format!("the bytes from offset {end} to {offset} are damaged"));
                }
                if head.kind == Kind::Group {
                    self.add_group(body);
                }
                offset += head.record_size();
                end = offset;
            } else {
                offset += RECORD_ALIGN;
            }
        }
        if slot_at(end) != Slot::Empty {
            self.skip(path, &format!("the record at offset {end} is damaged or incomplete"));
        }
        end as u64
    }

    fn add_group(&mut self, body: Body) {
        if let Some((mark, true)) = &body.snapshot {
            self.entries.clear();
            self.last_index = mark.index;
        }
        let (Some(first), Some(last)) = (body.entries.first(), body.entries.last()) else { return };
        self.last_index = last.index;
        let applied = self.applied;
        let kept = first.index.saturating_sub(applied + 1) as usize;
        if kept > self.entries.len() {
            return;
        }
        self.entries.truncate(kept);
        // A skipped record may have replaced the kept entries. Only an equal term rules that out.
        if self.has_skipped && self.entries.last().is_some_and(|before| before.term != first.term) {
            return;
        }
        self.has_skipped = false;
        self.entries.extend(body.entries.into_iter().filter(|entry| entry.index > applied));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wal::{Group, Options, Wal};

    #[test]
    fn entries_of_different_leaders_are_not_joined_across_damage() {
        let (dir, identity) = (tempfile::tempdir().unwrap(), Identity { cluster: 1, member: 2 });
        let mut wal = Wal::create_with(dir.path(), identity, RealFiles::shared(), Options::default()).unwrap();
        for (index, term, data) in [(1, 1, "first"), (2, 1, "stale"), (2, 2, "replacement"), (3, 2, "last")] {
            let entries = vec![LogEntry { index, term, data: data.into(), ..LogEntry::default() }];
            wal.append(&[Group { entries, must_sync: true, ..Group::default() }]).unwrap();
        }
        wal.close().unwrap();
        let terms_after = |applied: u64| -> Vec<u64> {
            read(dir.path(), Some(identity), applied).unwrap().entries.iter().map(|entry| entry.term).collect()
        };
        assert_eq!(terms_after(0), [1, 2, 2]);

        let path = dir.path().join(FileName::Segment(1).to_string());
        let mut image = std::fs::read(&path).unwrap();
        let offset = image.windows(11).position(|bytes| bytes == b"replacement").unwrap();
        image[offset] ^= 1;
        std::fs::write(&path, image).unwrap();
        assert_eq!(terms_after(0), [1, 1]);
        assert_eq!(terms_after(2), [2]);
    }
}
