//! Divides the memory of a backup agent among its buffers.

/// The usual size of a part, bytes; smaller objects are sent whole.
pub const PART: usize = 8 << 20;
const MIB: usize = 1 << 20;
/// The smallest part that S3 and GCS accept.
const MIN_PART: usize = 5 * MIB;
/// The memory of the program, its connections and its compressors.
const FIXED: usize = 24 * MIB;

/// The sizes of an agent's buffers, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Buffers {
    /// The parts of a full backup that are being filled or sent. There is always room for one.
    pub upload: usize,
    /// The smallest part.
    pub part: usize,
    /// An incremental file is written at this size, and a pack does not exceed it. Each exists up to three times.
    pub file: usize,
}

impl Buffers {
    /// Returns the sizes for a process that may take `bytes`.
    pub fn within(bytes: usize) -> Self {
        let upload = (bytes.saturating_sub(FIXED) / 2).min(128 * MIB);
        Self { upload, part: (upload / 2).clamp(MIN_PART, PART), file: (bytes / 48).min(PART) }
    }
}

impl Default for Buffers {
    fn default() -> Self {
        Self::within(usize::MAX)
    }
}
