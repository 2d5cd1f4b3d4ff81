//! Incremental files that a user has downloaded, whether loose or in a pack. They may have any names.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::ops::Range;
use std::path::{Path, PathBuf};

use super::pack::{MAX_HEAD_BYTES, PackIndex, is_pack};
use crate::catalog::Segment;

/// An incremental file on a local disk.
#[derive(Clone, Debug)]
pub struct LocalFile {
    pub path: PathBuf,
    /// The file's name and bytes, if `path` is a pack.
    packed: Option<(Segment, Range<usize>)>,
}

impl LocalFile {
    /// Returns the file that fills `path`.
    pub fn loose(path: &Path) -> Self {
        Self { path: path.into(), packed: None }
    }

    /// Returns the files of the pack at `path`, or else `path` as a loose file.
    ///
    /// # Errors
    /// If the pack's index is damaged, returns the rest of a sentence whose subject is `path`.
    pub fn all_in(path: &Path) -> Result<Vec<Self>, String> {
        // `read` reports an unreadable file, which matters only if the restore needs it.
        let Some(head) = read_range(path, 0..MAX_HEAD_BYTES).ok().filter(|head| is_pack(head)) else {
            return Ok(vec![Self::loose(path)]);
        };
        let index = PackIndex::decode(&head)?;
        Ok(index.files().map(|file| Self { path: path.into(), packed: index.range(&file).map(|range| (file, range)) }).collect())
    }

    /// Returns the name that the file had in the store, unless the user has changed it.
    pub fn stored_name(&self) -> Option<Segment> {
        self.packed.as_ref().map(|(file, _)| *file).or_else(|| Segment::parse(self.path.file_name()?.to_str()?))
    }

    /// Returns the stored bytes. A truncated pack gives a truncated file.
    pub fn read(&self) -> io::Result<Vec<u8>> {
        match &self.packed {
            Some((_, range)) => read_range(&self.path, range.clone()),
            None => std::fs::read(&self.path),
        }
    }
}

impl std::fmt::Display for LocalFile {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if let Some((file, _)) = &self.packed {
            write!(out, "{file} in ")?;
        }
        write!(out, "{}", self.path.display())
    }
}

fn read_range(path: &Path, range: Range<usize>) -> io::Result<Vec<u8>> {
    let (mut file, mut bytes) = (File::open(path)?, Vec::new());
    file.seek(SeekFrom::Start(range.start as u64))?;
    file.take(range.len() as u64).read_to_end(&mut bytes)?;
    Ok(bytes)
}
