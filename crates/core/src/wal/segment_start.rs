//! Segment start: how a segment begins, in a spare file, and how a torn end is cleared.

use std::io;
use std::path::Path;
use std::sync::Arc;

use super::log_state::LogState;
use super::record::{self, HEAD_SIZE, Kind, RecordPosition};
use super::recover::LiveRange;
use super::segment::{FileName, HEADER_SIZE, Header};
use super::segment_pool::SegmentPool;
use super::{Group, WalError};
use crate::env::files::Files;

/// Zeros are written at most this many bytes at a time when a torn tail is cleared.
const ZERO_STEP: u64 = 1 << 20;

/// Bytes of a new segment before its first group, and room for silence after it.
pub(super) fn start_size(shape: &LogState) -> u64 {
    (HEADER_SIZE + record::record_size(record::body_size(&carried(shape))) + HEAD_SIZE) as u64
}

/// The state each segment starts with.
fn carried(shape: &LogState) -> Group {
    Group { hard_state: Some(shape.hard_state), snapshot: shape.snapshot.clone(), ..Group::default() }
}

/// Turns a spare into the segment that `header` describes; its size grows to that of the spare.
pub(super) fn start_segment(
    files: &Arc<dyn Files>,
    dir: &Path,
    pool: &mut SegmentPool,
    mut header: Header,
    shape: &LogState,
    buffer: &mut Vec<u8>,
) -> Result<(LiveRange, u64, u32), WalError> {
    let path = dir.join(FileName::Segment(header.sequence).to_string());
    let changing = |action| {
        let path = path.clone();
        move |source| WalError::changing(action, path, source)
    };
    let spare = pool.take(header.size).map_err(changing("reserve"))?;
    header.size = spare.size;
    buffer.clear();
    buffer.extend_from_slice(&header.encode());
    let place = RecordPosition { salt: header.salt, sequence: header.sequence, offset: HEADER_SIZE as u64 };
    let carry = carried(shape);
    let snapshot = carry.snapshot.as_ref().map(|mark| (mark, true));
    let checksum = record::encode(buffer, Kind::Carry, place, HEADER_SIZE as u64, carry.hard_state, snapshot, &[]);
    let end = buffer.len() as u64;
    buffer.resize(buffer.len() + HEAD_SIZE, 0);
    let filled = spare.file.write_at(buffer, 0).and_then(|()| spare.file.sync());
    if let Err(source) = filled {
        // The first error is the one to tell; a leftover is removed or reused at the next start.
        let _ = files.remove(&spare.path);
        return Err(changing("write")(source));
    }
    let named = files.rename(&spare.path, &path).and_then(|()| files.sync_dir(dir));
    named.map_err(|source| WalError::Failed { action: "name", file: path.clone(), source })?;
    Ok((LiveRange { path, file: spare.file, header, highest_index: 0, in_bulk: false, written: spare.written }, end, checksum))
}

/// Bytes of the empty head that says at `end` that nothing follows.
pub(super) fn silence(header: &Header, end: u64) -> usize {
    HEAD_SIZE.min((header.size - end) as usize)
}

/// Overwrites torn remains, so that no record in them can ever follow a new one. The place of the next head comes last, and is the
/// caller's to write: until all else is durable it holds what no head is, so that zeros in the page cache alone never pass for a tail
/// that was cleared.
pub(super) fn clear_tail(active: &LiveRange, from: u64) -> io::Result<()> {
    let bad_head = [0xff; HEAD_SIZE];
    let mut offset = from + silence(&active.header, from) as u64;
    active.file.write_at(&bad_head[..(offset - from) as usize], from)?;
    active.file.sync()?;
    let zeros = vec![0; ZERO_STEP as usize];
    while offset < active.header.size {
        let step = ZERO_STEP.min(active.header.size - offset);
        active.file.write_at(&zeros[..step as usize], offset)?;
        offset += step;
    }
    active.file.sync()
}

/// A salt for each segment from one seed (splitmix64's finisher).
pub(super) fn salt(seed: u64, sequence: u64) -> u64 {
    let mut mixed = seed ^ sequence.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^ (mixed >> 31)
}
