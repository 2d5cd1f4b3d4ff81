//! The form of a snapshot file of our own.
//!
//! ```text
//! "QUORSNAP"  version u32                       little endian throughout
//! frame*      kind u8 | length u32 | crc32c u32 of kind and body | body
//!   kind 1    header (protobuf SnapshotHeader), once, first
//!   kind 2    family u8, rows as in a chunk; by family, then key, both ascending
//!   kind 3    trailer: rows u64, crc32c u32 over all rows; once, last
//! zeros       to a multiple of 512 bytes
//! sha256      of everything before it: 32 bytes, added by whoever stores the stream
//! ```

use super::rows::{self, ReadCursor};
use super::{SnapshotError, count_read};
use crate::types::{crc32c, crc32c_append};
use aws_lc_rs::digest::{Context, SHA256};
use bytes::Bytes;
use prost::Message;
use quorate_proto::state::SnapshotHeader;
use std::fs::File;
use std::io::{BufReader, Read};
use std::os::unix::fs::FileTypeExt;
use std::path::Path;

pub(crate) const MAGIC: &[u8; 8] = b"QUORSNAP";
const VERSION: u32 = 1;
/// The stream's length is a multiple of this, so that a file with a checksum is told from one without.
pub(super) const ALIGN: u64 = 512;
const HASH: u64 = 32;
/// Kind, length and checksum of a frame.
pub(super) const FRAME_HEAD: u64 = 9;
pub(super) const TRAILER: u64 = 12;
/// A frame is never larger: one row may be, but rows are bounded by what a request may hold.
const MAX_FRAME: u32 = 1 << 30;
/// Most bytes reserved for a frame before they are read. In a pipe, a frame's length cannot be
/// checked against the length of the file.
const MAX_RESERVED: u32 = 1 << 20;

pub(super) const HEADER_KIND: u8 = 1;
pub(super) const ROWS_KIND: u8 = 2;
pub(super) const TRAILER_KIND: u8 = 3;

/// The first bytes of a file.
pub(super) fn preamble() -> Vec<u8> {
    let mut out = MAGIC.to_vec();
    out.extend_from_slice(&VERSION.to_le_bytes());
    out
}

pub(super) fn frame(kind: u8, body: &[&[u8]]) -> Vec<u8> {
    let length: usize = body.iter().map(|b| b.len()).sum();
    let crc = body.iter().fold(crc32c(&[kind]), |crc, part| crc32c_append(crc, part));
    let mut out = Vec::with_capacity(length + FRAME_HEAD as usize);
    out.push(kind);
    out.extend_from_slice(&(length as u32).to_le_bytes());
    out.extend_from_slice(&crc.to_le_bytes());
    body.iter().for_each(|part| out.extend_from_slice(part));
    out
}

/// What stands before a frame's body.
struct Head {
    kind: u8,
    length: u32,
    crc: u32,
}

impl Head {
    fn read(input: &mut impl Read) -> std::io::Result<Self> {
        let mut head = [0; FRAME_HEAD as usize];
        input.read_exact(&mut head)?;
        let number = |at: usize| u32::from_le_bytes(head[at..at + 4].try_into().expect("four bytes"));
        Ok(Self { kind: head[0], length: number(1), crc: number(5) })
    }

    /// Whether a body is the one that was written behind it.
    fn is_of(&self, body: &[u8]) -> bool {
        crc32c_append(crc32c(&[self.kind]), body) == self.crc
    }
}

/// What a file holds beside its rows.
#[derive(Clone, Debug)]
pub struct Contents {
    pub header: SnapshotHeader,
    pub rows: u64,
    /// CRC-32C over all rows.
    pub checksum: u32,
    /// Bytes of the stream, the closing sha256 not counted.
    pub size: u64,
}

fn damaged(text: impl Into<String>) -> SnapshotError {
    SnapshotError::Damaged(text.into())
}

/// Whether what a path names can be read only once, from its beginning to its end: standard input as `/dev/stdin`, or what a shell gives for
/// `<(command)`.
pub fn is_pipe(path: &Path) -> bool {
    std::fs::metadata(path).is_ok_and(|found| found.file_type().is_fifo() || found.file_type().is_socket())
}

/// Whether a file begins as ours do; a folder does not. Of a pipe only [`read`] can tell.
pub(super) fn is_ours(path: &Path) -> Result<bool, SnapshotError> {
    if path.is_dir() {
        return Ok(false);
    }
    if is_pipe(path) {
        return Ok(true);
    }
    let mut start = Vec::new();
    let read = File::open(path).and_then(|file| file.take(MAGIC.len() as u64).read_to_end(&mut start));
    read.map_err(|error| SnapshotError::Io { path: path.to_path_buf(), error })?;
    if start.is_empty() {
        return Err(damaged(format!("{}: the file is empty", path.display())));
    }
    Ok(start == MAGIC)
}

/// Counts the bytes that are read through it, and hashes them if it has a `hash`.
struct Hashing<R> {
    from: R,
    hash: Option<Context>,
    count: u64,
}

impl<R: Read> Read for Hashing<R> {
    fn read(&mut self, buffer: &mut [u8]) -> std::io::Result<usize> {
        let n = self.from.read(buffer)?;
        if let Some(hash) = &mut self.hash {
            hash.update(&buffer[..n]);
        }
        self.count += n as u64;
        count_read(n);
        Ok(n)
    }
}

/// What a file lacks whose length is that of the pages or frames alone.
pub const NO_HASH: &str =
    "there is no sha256 at its end: it is truncated, or a copy of a database file, for which --skip-hash-check skips the check";
/// Ends the error for a file whose contents do not match its hash.
pub const WRONG_HASH: &str = "expected sha256 differs from the file's";

/// Reads a file from end to end: gives the header, then each chunk of rows to `visit`. Everything is checked; what `visit` was given
/// counts only when this returns without an error.
///
/// # Errors
/// `Damaged` when anything is not as it was written; `Io` when the file cannot be read; what `visit` returns.
pub fn read(
    path: &Path,
    skip_hash: bool,
    visit: impl FnMut(&SnapshotHeader, u32, &Bytes) -> Result<(), SnapshotError>,
) -> Result<Contents, SnapshotError> {
    let fail = |error| SnapshotError::Io { path: path.to_path_buf(), error };
    let file = File::open(path).map_err(fail)?;
    let length = file.metadata().map_err(fail)?.len();
    // A pipe tells its length by its end.
    let size = match length % ALIGN {
        _ if is_pipe(path) => Ok(u64::MAX),
        0 if skip_hash => Ok(length),
        HASH => Ok(length - HASH),
        0 => Err(damaged(NO_HASH)),
        _ => Err(damaged(format!("it is truncated: no snapshot has only {length} bytes"))),
    };
    size.and_then(|size| read_frames(path, file, size, skip_hash, visit)).map_err(|error| with_name(path, error))
}

/// Works like [`read`] for the snapshot `name`, whose `input` verifies the SHA-256 before it ends.
pub(super) fn read_verified(
    name: &Path,
    input: impl Read,
    visit: impl FnMut(&SnapshotHeader, u32, &Bytes) -> Result<(), SnapshotError>,
) -> Result<Contents, SnapshotError> {
    read_frames(name, input, u64::MAX, true, visit).map_err(|error| with_name(name, error))
}

fn with_name(name: &Path, error: SnapshotError) -> SnapshotError {
    match error {
        SnapshotError::Damaged(text) => damaged(format!("{}: {text}", name.display())),
        error => error,
    }
}

/// Whether a file that begins like this is one that this program reads.
fn check_format(start: &[u8; 12]) -> Result<(), SnapshotError> {
    if &start[..8] != MAGIC {
        return Err(damaged("it is not a snapshot of quorate"));
    }
    match u32::from_le_bytes(start[8..].try_into().expect("four bytes")) {
        VERSION => Ok(()),
        newer => Err(damaged(format!("it was written by a newer Quorate: its format is {newer}, this program reads {VERSION}"))),
    }
}

fn read_frames(
    path: &Path,
    file: impl Read,
    size: u64,
    skip_hash: bool,
    mut visit: impl FnMut(&SnapshotHeader, u32, &Bytes) -> Result<(), SnapshotError>,
) -> Result<Contents, SnapshotError> {
    let fail = |error: std::io::Error| match error.kind() {
        std::io::ErrorKind::UnexpectedEof => damaged("it is truncated"),
        _ => SnapshotError::Io { path: path.to_path_buf(), error },
    };
    let hash = (!skip_hash).then(|| Context::new(&SHA256));
    let mut input = Hashing { from: BufReader::with_capacity(1 << 20, file), hash, count: 0 };
    let mut start = [0; 12];
    input.read_exact(&mut start).map_err(fail)?;
    check_format(&start)?;
    let mut header: Option<SnapshotHeader> = None;
    let (mut count, mut checksum) = (0u64, 0u32);
    let mut place = ReadCursor::default();
    loop {
        let head = Head::read(&mut input).map_err(fail)?;
        let Head { kind, length, .. } = head;
        if length > MAX_FRAME || u64::from(length) > size {
            return Err(damaged("it is truncated or damaged: a frame is longer than the file"));
        }
        let mut body = Vec::with_capacity(length.min(MAX_RESERVED) as usize);
        if input.by_ref().take(length.into()).read_to_end(&mut body).map_err(fail)? < length as usize {
            return Err(damaged("it is truncated"));
        }
        if !head.is_of(&body) {
            return Err(damaged("a frame's checksum is wrong"));
        }
        let body = Bytes::from(body);
        match (kind, &header) {
            (HEADER_KIND, None) => header = Some(SnapshotHeader::decode(body).map_err(|e| damaged(format!("header: {e}")))?),
            (ROWS_KIND, Some(header)) => {
                let number = u32::from(*body.first().ok_or_else(|| damaged("an empty frame of rows"))?);
                let chunk = body.slice(1..);
                if rows::family(number).is_none() || number < place.family {
                    return Err(damaged(format!("rows of family {number} are out of order")));
                }
                if number > place.family {
                    place = ReadCursor { family: number, after: Bytes::new() };
                }
                rows::each(&chunk, |key, _| {
                    if key <= place.after {
                        return Err(damaged("rows out of order"));
                    }
                    place.after = key;
                    count += 1;
                    Ok(())
                })?;
                checksum = crc32c_append(checksum, &chunk);
                visit(header, number, &chunk)?;
            }
            (TRAILER_KIND, Some(_)) => {
                let told = [&count.to_le_bytes()[..], &checksum.to_le_bytes()[..]].concat();
                if body != told {
                    return Err(damaged("rows are missing"));
                }
                break;
            }
            _ => return Err(damaged(format!("a frame of kind {kind} is out of place"))),
        }
    }
    let mut rest = vec![0; (input.count.next_multiple_of(ALIGN) - input.count) as usize];
    input.read_exact(&mut rest).map_err(fail)?;
    let Hashing { from, hash, count: size } = input;
    let mut told = Vec::new();
    from.take(HASH + 1).read_to_end(&mut told).map_err(fail)?;
    if rest.iter().any(|b| *b != 0) || !matches!(told.len() as u64, 0 | HASH) {
        return Err(damaged("there is data after its end"));
    }
    match hash.map(Context::finish) {
        Some(_) if told.is_empty() => return Err(damaged(NO_HASH)),
        Some(digest) if told != digest.as_ref() => return Err(damaged(WRONG_HASH)),
        _ => {}
    }
    Ok(Contents { header: header.expect("a trailer comes after a header"), rows: count, checksum, size })
}

/// Gives each chunk of rows of a damaged file that can still be read to `visit`, with its family's number, and what is wrong with the others
/// to `lost`.
///
/// # Errors
/// When the file cannot be read at all, or what `visit` returns.
pub fn readable_rows(
    path: &Path,
    mut visit: impl FnMut(u32, &Bytes) -> Result<(), SnapshotError>,
    mut lost: impl FnMut(String),
) -> Result<(), SnapshotError> {
    let fail = |error| SnapshotError::Io { path: path.to_path_buf(), error };
    let file = File::open(path).map_err(fail)?;
    let length = file.metadata().map_err(fail)?.len();
    let mut input = BufReader::with_capacity(1 << 20, file);
    let mut start = [0; 12];
    input.read_exact(&mut start).map_err(fail)?;
    let mut at = start.len() as u64;
    while at + FRAME_HEAD <= length {
        let head = Head::read(&mut input).map_err(fail)?;
        let end = at + FRAME_HEAD + u64::from(head.length);
        if !(HEADER_KIND..=TRAILER_KIND).contains(&head.kind) || head.length > MAX_FRAME || end > length {
            lost(format!("everything from byte {at} on: no frame begins there"));
            return Ok(());
        }
        let mut body = vec![0; head.length as usize];
        input.read_exact(&mut body).map_err(fail)?;
        if !head.is_of(&body) {
            lost(format!("bytes {at} to {end}: the checksum is wrong"));
        } else if head.kind == ROWS_KIND && !body.is_empty() {
            let body = Bytes::from(body);
            visit(body[0].into(), &body.slice(1..))?;
        } else if head.kind == TRAILER_KIND {
            return Ok(());
        }
        at = end;
    }
    lost(format!("the end: the file stops at byte {length}"));
    Ok(())
}
