//! The format of a pack: one immutable object that holds consecutive incremental files.
//!
//! ```text
//! "QUORPACK"  version u32  index length u32    little endian
//! index       zstd; one line `NAME SIZE` for each file
//! sha256      of the files; packs with different bytes thus have different names
//! sha256      of everything before it; this ends the head
//! files       each as it was stored: compressed, and encrypted if the store has keys
//! ```
//! The head needs no key. Each file has its own checksum, so damage to one file affects no other.

use std::ops::Range;

use sha2::{Digest, Sha256};

use crate::buffers::PART;
use crate::catalog::{PackName, Segment};

const MAGIC: &[u8; 8] = b"QUORPACK";
const VERSION: u32 = 1;
const PREFIX_BYTES: usize = 16;
const HASH_BYTES: usize = 32;
pub(super) const MAX_FILES: usize = 1024;
/// Exceeds the head of [`MAX_FILES`] files, even without compression.
pub(super) const MAX_HEAD_BYTES: usize = 256 << 10;
/// The total size of a pack's files. One request then writes or reads the whole pack.
pub(super) const MAX_DATA_BYTES: usize = PART - MAX_HEAD_BYTES;

/// Returns whether `content` starts like a pack.
pub(super) fn is_pack(content: &[u8]) -> bool {
    content.starts_with(MAGIC)
}

/// Returns the format of the pack `content` if only a later release can read it.
pub(super) fn newer_version(content: &[u8]) -> Option<u32> {
    Some(u32::from_le_bytes(*content.strip_prefix(MAGIC)?.first_chunk()?)).filter(|version| *version > VERSION)
}

/// The decoded head of a pack.
#[derive(Debug)]
pub(super) struct PackIndex {
    pub name: PackName,
    /// The files and their bytes in the pack, sorted by file.
    files: Vec<(Segment, Range<usize>)>,
}

impl PackIndex {
    /// Decodes the head at the start of `pack`.
    ///
    /// # Errors
    /// Returns the rest of a sentence whose subject is the pack's name.
    pub fn decode(pack: &[u8]) -> Result<Self, String> {
        let damaged = || "has a damaged index".to_string();
        let number = |at: usize| Some(u32::from_le_bytes(*pack.get(at..)?.first_chunk()?));
        let (version, length) = number(8).zip(number(12)).filter(|_| is_pack(pack)).ok_or_else(damaged)?;
        if version != VERSION {
            return Err(format!("has format {version}, but this release reads format {VERSION}"));
        }
        let index_end = PREFIX_BYTES + MAX_HEAD_BYTES.min(length as usize);
        let head = pack.get(..index_end + 2 * HASH_BYTES).ok_or_else(damaged)?;
        let (hashed, hash) = head.split_at(index_end + HASH_BYTES);
        if Sha256::digest(hashed)[..] != *hash {
            return Err(damaged());
        }
        let files = parse_index(&head[PREFIX_BYTES..index_end], head.len()).ok_or_else(damaged)?;
        let starts = || files.iter().map(|(file, _)| file.after);
        let (first_after, last_after) = starts().min().zip(starts().max()).ok_or_else(damaged)?;
        Ok(Self { name: PackName { last_after, first_after, head_bytes: head.len(), hash: Segment::short_hash(hash) }, files })
    }

    /// Returns the files of the pack.
    pub fn files(&self) -> impl Iterator<Item = Segment> {
        self.files.iter().map(|(file, _)| *file)
    }

    /// Returns the position of `file` in the pack. A truncated pack may end before it.
    pub fn range(&self, file: &Segment) -> Option<Range<usize>> {
        self.files.binary_search_by_key(file, |(file, _)| *file).ok().map(|at| self.files[at].1.clone())
    }
}

fn parse_index(compressed: &[u8], mut offset: usize) -> Option<Vec<(Segment, Range<usize>)>> {
    let text = String::from_utf8(zstd::bulk::decompress(compressed, MAX_HEAD_BYTES).ok()?).ok()?;
    let parse = |line: &str| {
        let (name, size) = line.split_once(' ')?;
        let start = offset;
        offset = start.checked_add(size.parse().ok()?)?;
        Some((Segment::parse(name)?, start..offset))
    };
    let mut files: Vec<_> = text.lines().map(parse).collect::<Option<_>>()?;
    files.sort_by_key(|(file, _)| *file);
    Some(files)
}

/// Returns the name and the bytes of the pack that holds `files`, each with its stored bytes.
pub(super) fn encode(files: Vec<(Segment, Vec<u8>)>) -> std::io::Result<(PackName, Vec<u8>)> {
    let text: String = files.iter().map(|(file, stored)| format!("{file} {}\n", stored.len())).collect();
    let index = zstd::bulk::compress(text.as_bytes(), 0)?;
    let data_hash = files.iter().fold(Sha256::new(), |hash, (_, stored)| hash.chain_update(stored)).finalize();
    let mut pack = [MAGIC, &VERSION.to_le_bytes()[..], &(index.len() as u32).to_le_bytes(), &index, &data_hash].concat();
    pack.extend(Sha256::digest(&pack));
    let name = PackIndex::decode(&pack).map_err(std::io::Error::other)?.name;
    pack.reserve_exact(files.iter().map(|(_, stored)| stored.len()).sum());
    for (_, stored) in files {
        pack.extend_from_slice(&stored);
    }
    Ok((name, pack))
}
