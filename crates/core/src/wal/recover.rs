//! Recover: reads a log directory and says what it holds, without changing a byte of it.
//!
//! In: the names and files of a directory. Out: the replayed state and where to write on. All checks come first; the
//! caller changes files only after the whole log was found sound.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::RwLock;

use super::index::{GroupPlace, Index, SegmentHandle};
use super::log_state::LogState;
use super::reader::WalReader;
use super::record::{Body, Head, Kind};
use super::scan::{self, LogEnd};
use super::segment::{BadHeader, FORMAT_VERSION, FileName, HEADER_SIZE, Header};
use super::{HardState, Identity, LogEntry, SnapshotMark, WalError};
use crate::env::files::{DataFile, Files, OpenMode};

/// What the log held when it was opened. Its entries stay on disk, where there may be more of them than memory has room for.
#[derive(Clone)]
pub struct Replay {
    /// The newest hard state; all zero when none was ever written.
    pub hard_state: HardState,
    /// The newest snapshot mark.
    pub snapshot: Option<SnapshotMark>,
    /// Term and index of the last entry after the snapshot.
    pub last: Option<(u64, u64)>,
    /// The unsynced remains that were cut away, if any.
    pub torn: Option<TornTail>,
    reader: WalReader,
}

impl Replay {
    /// Leaves out the entries after the one at `index`, whose term is `term`.
    #[must_use]
    pub fn ending_at(self, term: u64, index: u64) -> Self {
        Self { last: Some((term, index)), ..self }
    }

    /// The entries after the snapshot and after `index`, in order. After an error there are no more.
    pub fn entries_after(&self, index: u64) -> impl Iterator<Item = Result<LogEntry, WalError>> {
        let end = self.last.map_or(0, |(_, last)| last + 1);
        let mut next = index.max(self.snapshot.as_ref().map_or(0, |mark| mark.index)) + 1;
        let chunks = std::iter::from_fn(move || {
            let read = (next < end).then(|| self.reader.read_record(next, end))?;
            next = read.as_ref().ok().and_then(|entries| entries.last()).map_or(end, |entry| entry.index + 1);
            Some(read)
        });
        chunks.flat_map(|read| match read {
            Ok(entries) => entries.into_iter().map(Ok).collect(),
            Err(error) => vec![Err(self.reader.while_opening(error))],
        })
    }
}

/// Remains of writes that no sync covered.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TornTail {
    /// The last segment.
    pub file: PathBuf,
    /// Where the log now ends, in bytes.
    pub offset: u64,
    /// What was found there.
    pub reason: &'static str,
}

/// One segment file of a sound log.
pub struct LiveRange {
    pub path: PathBuf,
    pub file: Arc<dyn DataFile>,
    pub header: Header,
    /// Highest index of any entry in it; 0 for none.
    pub highest_index: u64,
    /// It was written in large steps; see [`super::segment::IN_BULK`].
    pub in_bulk: bool,
    /// Length of the prefix that is known to have been written, with records or zeros.
    pub written: u64,
}

impl LiveRange {
    /// For readers.
    pub fn handle(&self) -> SegmentHandle {
        let (salt, size) = (self.header.salt, self.header.size);
        SegmentHandle { path: self.path.clone(), file: Arc::clone(&self.file), salt, size, spoilt: false }
    }
}

/// A sound log, and where to write on.
pub struct Recovered {
    pub segments: Vec<LiveRange>,
    pub ending: LogEnd,
    /// The last segment's records from `ending.durable` on, as they were read.
    pub unproven: Vec<u8>,
    pub shape: LogState,
    pub index: Arc<RwLock<Index>>,
    pub replay: Replay,
}

/// Checks and replays the segments among `names`.
pub fn recover(dir: &Path, names: &[String], identity: Identity, files: &Arc<dyn Files>) -> Result<Recovered, WalError> {
    let mut segments = open_segments(dir, names, identity, files.as_ref())?;
    let mut state = State::default();
    let mut ending = LogEnd { end: 0, checksum: 0, durable: 0, torn: None };
    let pins: Vec<_> = segments.iter().skip(1).map(|next| next.header).collect();
    let sizes = segments.iter().map(size).collect::<Result<Vec<_>, _>>()?;
    // One place in memory for all of them: to touch new pages costs more than to read.
    let mut place = vec![0; sizes.iter().copied().max().unwrap_or_default()];
    for (position, segment) in segments.iter_mut().enumerate() {
        let image = &mut place[..sizes[position]];
        segment.file.read_exact_at(image, 0).map_err(|e| unread(segment, e))?;
        let pinned = pins.get(position).map(|next| (next.previous_end, next.previous_checksum));
        segment.written = pinned.map_or(0, |(end, _)| end);
        state.index.add_segment(segment.header.sequence, segment.handle());
        let sequence = segment.header.sequence;
        let highest = &mut segment.highest_index;
        let visit = |offset, head, body| {
            state.take(&segment.path, sequence, position == 0, offset, head, body).map(|last| {
                *highest = (*highest).max(last);
            })
        };
        ending = scan::scan(image, &segment.header, pinned, visit).map_err(|damage| WalError::Corrupt {
            file: segment.path.clone(),
            offset: damage.offset,
            reason: damage.reason,
        })?;
    }
    let last = &segments[segments.len() - 1];
    let torn = ending.torn.map(|reason| TornTail { file: last.path.clone(), offset: ending.end, reason });
    let last = state.finish()?;
    let unproven = place[ending.durable as usize..ending.end as usize].to_vec();
    let State { shape, index, .. } = state;
    let index = Arc::new(RwLock::new(index));
    let reader = WalReader::new(index.clone(), files.clone(), dir.to_path_buf());
    let replay = Replay { hard_state: shape.hard_state, snapshot: shape.snapshot.clone(), last, torn, reader };
    Ok(Recovered { segments, ending, unproven, shape, index, replay })
}

/// Opens all segments and checks that their headers form one chain of this member.
fn open_segments(dir: &Path, names: &[String], identity: Identity, files: &dyn Files) -> Result<Vec<LiveRange>, WalError> {
    let mut segments: Vec<LiveRange> = Vec::new();
    for name in names {
        let Some(FileName::Segment(sequence)) = FileName::parse(name) else {
            continue;
        };
        let path = dir.join(name);
        let file = files.open(&path, OpenMode::ReadWrite).map_err(|source| WalError::Read {
            action: "open",
            file: path.clone(),
            source,
        })?;
        let header = read_header(&path, file.as_ref())?;
        let corrupt = |reason: String| WalError::Corrupt { file: path.clone(), offset: 0, reason };
        if header.identity != identity {
            return Err(WalError::Foreign { file: path, found: header.identity, wanted: identity });
        }
        if header.sequence != sequence {
            return Err(corrupt(format!("the header says that this is segment {:016x}", header.sequence)));
        }
        if let Some(before) = segments.last().map(|before| before.header.sequence)
            && before + 1 != sequence
        {
            return Err(corrupt(format!("segment {:016x} before it is missing", sequence - 1)));
        }
        segments.push(LiveRange { path, file, header, highest_index: 0, in_bulk: false, written: 0 });
    }
    if segments.is_empty() {
        return Err(WalError::Missing { dir: dir.to_path_buf() });
    }
    Ok(segments)
}

/// Whose log a segment belongs to.
pub fn identity_of(path: &Path, files: &dyn Files) -> Result<Identity, WalError> {
    let file =
        files.open(path, OpenMode::Read).map_err(|source| WalError::Read { action: "open", file: path.to_path_buf(), source })?;
    read_header(path, file.as_ref()).map(|header| header.identity)
}

fn read_header(path: &Path, file: &dyn DataFile) -> Result<Header, WalError> {
    let mut block = vec![0; HEADER_SIZE];
    match file.read_exact_at(&mut block, 0) {
        Ok(()) => {}
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => block.clear(),
        Err(source) => {
            return Err(WalError::Read { action: "read", file: path.to_path_buf(), source });
        }
    }
    Header::decode(&block).map_err(|bad| match bad {
        BadHeader::Version(found) => WalError::Version { file: path.to_path_buf(), found, supported: FORMAT_VERSION },
        BadHeader::Corrupt(reason) => WalError::Corrupt { file: path.to_path_buf(), offset: 0, reason: reason.to_owned() },
    })
}

fn unread(segment: &LiveRange, source: io::Error) -> WalError {
    WalError::Read { action: "read", file: segment.path.clone(), source }
}

fn size(segment: &LiveRange) -> Result<usize, WalError> {
    segment.file.size().and_then(|size| usize::try_from(size).map_err(io::Error::other)).map_err(|e| unread(segment, e))
}

/// The log as replayed so far.
#[derive(Default)]
struct State {
    shape: LogState,
    index: Index,
    /// Where entries were missing, until a snapshot mark covers it.
    gap: Option<(PathBuf, u64)>,
}

impl State {
    /// Follows one record; gives the highest entry index in it.
    fn take(&mut self, path: &Path, sequence: u64, is_oldest: bool, offset: u64, head: Head, body: Body) -> Result<u64, String> {
        if head.kind == Kind::Carry && !is_oldest {
            let carried = (body.hard_state.unwrap_or_default(), body.snapshot.map(|(mark, _)| mark));
            let same = carried == (self.shape.hard_state, self.shape.snapshot.clone());
            return if same { Ok(0) } else { Err("the carried state is not the one before it".to_owned()) };
        }
        if self.shape.follow(&body)? {
            self.gap = Some((path.to_path_buf(), offset));
        }
        if let Some((mark, true)) = &body.snapshot {
            self.index.reset(mark.index);
        }
        let (Some(first), Some(last)) = (body.entries.first(), body.entries.last()) else {
            return Ok(0);
        };
        let offset = u32::try_from(offset).map_err(|_| "the record lies beyond 4 GiB".to_owned())?;
        let place = GroupPlace { first: first.index, sequence, offset, size: head.record_size() as u32 };
        self.index.add_group(place, body.entries.len() as u64);
        Ok(last.index)
    }

    /// Term and index of the last entry after the snapshot.
    fn finish(&self) -> Result<Option<(u64, u64)>, WalError> {
        let compacted = self.shape.snapshot.as_ref().map_or(0, |mark| mark.index);
        let (first, next) = self.index.bounds();
        let first = first.max(compacted + 1);
        if first >= next {
            return Ok(None);
        }
        if let Some((file, offset)) = &self.gap
            && first != compacted + 1
        {
            let reason = format!("entries {} to {} are missing", compacted + 1, first - 1);
            return Err(WalError::Corrupt { file: file.clone(), offset: *offset, reason });
        }
        Ok(self.shape.term_at(next - 1).map(|term| (term, next - 1)))
    }
}
