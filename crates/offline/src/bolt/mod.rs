//! Bolt: database files of bbolt, which is where etcd keeps its data. [`read`] walks one, [`write`] makes one; both hold a page for each
//! level of a tree in memory, whatever the size of the file.
//!
//! ```text
//! file      pages of one size, a power of two; the first two are metas, and the newer one that is whole counts
//! page      id u64 | flags u16 | count u16 | overflow u32 | elements, then what they point to     little endian throughout
//!           it takes 1 + overflow pages of the file
//! meta      magic u32 | version u32 | page size u32 | flags u32 | root u64 | sequence u64 | freelist u64 | pages u64 | transaction u64 |
//!           FNV-1a-64 of what is before it u64
//! branch    element: position u32 | key length u32 | page u64
//! leaf      element: flags u32 | position u32 | key length u32 | value length u32
//!           positions count from the element's own first byte; keys ascend over all leaves of a tree
//! bucket    a value whose element has flag 1: root u64 | sequence u64, and, if the root is 0, its only page behind it
//! ```
//! The root of all is a tree whose values are buckets, by their names.

mod read;
mod write;

pub use read::{Bolt, Bucket, between_commits};
pub use write::{Layout, Writer};

use std::hash::Hasher as _;

/// Bytes before a page's elements, and of an element.
const HEAD: usize = 16;
const ELEMENT: usize = 16;

const BRANCH: u16 = 1;
const LEAF: u16 = 2;
const META: u16 = 4;
const FREELIST: u16 = 0x10;

/// An element of a leaf whose value is a bucket.
const IS_BUCKET: u32 = 1;

const MAGIC: u32 = 0xed0c_daed;
const VERSION: u32 = 2;
/// Bytes of a meta, its checksum included.
const META_SIZE: usize = 64;

/// Why a database file cannot be read or written.
#[derive(Debug, thiserror::Error)]
pub enum BoltError {
    #[error("{0}")]
    Io(#[from] std::io::Error),
    /// Neither of the two metas is one.
    #[error("{0}")]
    NoDatabase(String),
    /// The file is not as bbolt writes it.
    #[error("page {page} at offset {offset}: {why}")]
    Damaged { page: u64, offset: u64, why: String },
}

/// What a meta says of its file.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Meta {
    page_size: u32,
    root: u64,
    freelist: u64,
    /// Pages that the file has, used or free.
    pages: u64,
    transaction: u64,
}

struct Fnv(u64);

impl std::hash::Hasher for Fnv {
    fn finish(&self) -> u64 {
        self.0
    }

    fn write(&mut self, bytes: &[u8]) {
        self.0 = bytes.iter().fold(self.0, |hash, byte| (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3));
    }
}

fn checksum(bytes: &[u8]) -> u64 {
    let mut hash = Fnv(0xcbf2_9ce4_8422_2325);
    hash.write(bytes);
    hash.finish()
}

fn u16_at(bytes: &[u8], at: usize) -> u16 {
    u16::from_le_bytes(bytes[at..at + 2].try_into().expect("two bytes"))
}

fn u32_at(bytes: &[u8], at: usize) -> u32 {
    u32::from_le_bytes(bytes[at..at + 4].try_into().expect("four bytes"))
}

fn u64_at(bytes: &[u8], at: usize) -> u64 {
    u64::from_le_bytes(bytes[at..at + 8].try_into().expect("eight bytes"))
}

impl Meta {
    /// Reads what follows the head of a meta's page.
    fn parse(bytes: &[u8; META_SIZE]) -> Result<Self, &'static str> {
        match u32_at(bytes, 0) {
            MAGIC => {}
            magic if magic.swap_bytes() == MAGIC => return Err("it was written on a big-endian machine, which is not supported"),
            _ => return Err("both meta pages are missing"),
        }
        if u32_at(bytes, 4) != VERSION {
            return Err("its bbolt version is unknown");
        }
        if u64_at(bytes, META_SIZE - 8) != checksum(&bytes[..META_SIZE - 8]) {
            return Err("the meta's checksum is wrong");
        }
        Ok(Self {
            page_size: u32_at(bytes, 8),
            root: u64_at(bytes, 16),
            freelist: u64_at(bytes, 32),
            pages: u64_at(bytes, 40),
            transaction: u64_at(bytes, 48),
        })
    }

    fn encode(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(META_SIZE);
        for number in [MAGIC, VERSION, self.page_size, 0] {
            out.extend_from_slice(&number.to_le_bytes());
        }
        for number in [self.root, 0, self.freelist, self.pages, self.transaction] {
            out.extend_from_slice(&number.to_le_bytes());
        }
        out.extend_from_slice(&checksum(&out).to_le_bytes());
        out
    }
}

/// The head of a page.
fn head(id: u64, flags: u16, count: u16, overflow: u32) -> [u8; HEAD] {
    let mut out = [0; HEAD];
    out[..8].copy_from_slice(&id.to_le_bytes());
    out[8..10].copy_from_slice(&flags.to_le_bytes());
    out[10..12].copy_from_slice(&count.to_le_bytes());
    out[12..].copy_from_slice(&overflow.to_le_bytes());
    out
}
