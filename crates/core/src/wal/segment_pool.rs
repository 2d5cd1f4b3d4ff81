//! Pool: files that wait to become segments.
//!
//! Purged segments are kept as `spare-*`, because a synced write to blocks that were written before needs no journal commit.
//! If there is none, a `making-*` file reserves the space of the next segment. No file here has a segment's name.

use std::collections::VecDeque;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::segment::FileName;
use crate::env::files::{DataFile, Files, OpenMode};
use crate::env::paths;

/// Most spares kept; one to rotate into and one in reserve.
const SPARES_MOST: usize = 2;

/// A file that may become a segment.
pub struct SpareSegment {
    pub path: PathBuf,
    pub file: Arc<dyn DataFile>,
    pub size: u64,
    /// Length of the prefix that is known to have been written.
    pub written: u64,
}

/// The spares of one log.
pub struct SegmentPool {
    files: Arc<dyn Files>,
    dir: PathBuf,
    spares: VecDeque<SpareSegment>,
    next_number: u64,
}

impl SegmentPool {
    /// An empty pool.
    pub fn new(files: Arc<dyn Files>, dir: &Path) -> Self {
        SegmentPool { files, dir: dir.to_path_buf(), spares: VecDeque::new(), next_number: 1 }
    }

    /// Takes over what an earlier run left: finished spares that fit, the rest is removed.
    pub fn adopt(&mut self, names: &[String], size: u64) -> io::Result<()> {
        for name in names {
            let path = self.dir.join(name);
            match FileName::parse(name) {
                Some(FileName::Spare(number)) => {
                    self.next_number = self.next_number.max(number.saturating_add(1));
                    let file = self.files.open(&path, OpenMode::ReadWrite)?;
                    let length = file.size()?;
                    let spare = SpareSegment { path, file, size: length, written: length };
                    if self.wants(spare.size, size) {
                        self.spares.push_back(spare);
                    } else {
                        self.files.remove(&spare.path)?;
                    }
                }
                Some(FileName::Making(number)) => {
                    self.next_number = self.next_number.max(number.saturating_add(1));
                    self.files.remove(&path)?;
                }
                Some(FileName::Segment(_)) | None => {}
            }
        }
        Ok(())
    }

    /// Whether a file of `size` bytes is worth keeping while segments are `target` bytes.
    fn wants(&self, size: u64, target: u64) -> bool {
        self.spares.len() < SPARES_MOST && (target..=target * 2).contains(&size)
    }

    /// Takes a spare of at least `size` bytes, or creates one.
    pub fn take(&mut self, size: u64) -> io::Result<SpareSegment> {
        if let Some(position) = self.spares.iter().position(|spare| spare.size >= size)
            && let Some(spare) = self.spares.remove(position)
        {
            return Ok(spare);
        }
        self.create(size)
    }

    /// Keeps a purged segment as a spare or removes it. The caller syncs the directory before the next `take`.
    pub fn give_back(&mut self, segment: SpareSegment, target: u64) -> io::Result<()> {
        if !self.wants(segment.size, target) {
            return self.files.remove(&segment.path);
        }
        let number = self.number();
        let path = self.dir.join(FileName::Spare(number).to_string());
        self.files.rename(&segment.path, &path)?;
        paths::hit(paths::Path::WalSegmentRecycled);
        self.spares.push_back(SpareSegment { path, ..segment });
        Ok(())
    }

    /// Removes spares that no longer suit segments of `target` bytes. After a crash the next start removes them again.
    pub fn trim(&mut self, target: u64) -> io::Result<()> {
        for spare in std::mem::take(&mut self.spares) {
            if self.wants(spare.size, target) {
                self.spares.push_back(spare);
            } else {
                self.files.remove(&spare.path)?;
            }
        }
        Ok(())
    }

    /// Bytes of all files in the pool.
    pub fn size(&self) -> u64 {
        self.spares.iter().map(|spare| spare.size).sum()
    }

    /// Whether `prepare` has something to do.
    pub fn needs_spare(&self, target: u64) -> bool {
        !self.spares.iter().any(|spare| spare.size >= target)
    }

    /// Reserves a spare of `target` bytes. Nothing is written or synced.
    pub fn prepare(&mut self, target: u64) -> io::Result<()> {
        let spare = self.create(target)?;
        self.spares.push_back(spare);
        Ok(())
    }

    /// Creates a file with reserved space.
    fn create(&mut self, size: u64) -> io::Result<SpareSegment> {
        let number = self.number();
        let path = self.dir.join(FileName::Making(number).to_string());
        let file = self.files.open(&path, OpenMode::CreateNew)?;
        if let Err(error) = file.preallocate(size) {
            let _ = self.files.remove(&path);
            return Err(error);
        }
        Ok(SpareSegment { path, file, size, written: 0 })
    }

    fn number(&mut self) -> u64 {
        let number = self.next_number;
        self.next_number += 1;
        number
    }
}
