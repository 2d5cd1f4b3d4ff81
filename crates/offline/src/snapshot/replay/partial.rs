//! Holds the rows of a revision that spans several deltas or files, until the revision is complete.

use super::{SnapshotError, damaged};
use prost::Message;
use quorate_proto::backup::Row;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Seek, Write};
use std::path::Path;

/// More rows go to a temporary file. Tests use a small limit.
const MAX_BUFFER_BYTES: usize = if cfg!(test) { 4 << 10 } else { 4 << 20 };
const SPOOL_NAME: &str = "partial-revision.tmp";

pub(super) struct PartialRevision<'a> {
    /// The directory for `file`. Without one, all rows stay in `buffer`.
    dir: Option<&'a Path>,
    /// The main revision and sub-revision of the last row.
    last: Option<(i64, i64)>,
    /// The rows are in `file` and then in `buffer`, each after its length.
    file: Option<File>,
    buffer: Vec<u8>,
}

impl<'a> PartialRevision<'a> {
    pub fn new(dir: Option<&'a Path>) -> Self {
        Self { dir, last: None, file: None, buffer: Vec::new() }
    }

    /// Checks that `first`, the first new row of a delta in the file `path`, starts a revision or follows the last row.
    /// Discards the rows if their revision starts again, as it does after a restart of the agent.
    pub fn continue_with(&mut self, path: &Path, first: &Row) -> Result<(), SnapshotError> {
        if first.sub != 0 && self.last != Some((first.main, first.sub.wrapping_sub(1))) {
            return Err(damaged(format!("a part of revision {} is missing before {}", first.main, path.display())));
        }
        if first.sub == 0 && self.last.is_some_and(|(main, _)| first.main <= main) {
            *self = Self::new(self.dir);
        }
        Ok(())
    }

    pub fn push(&mut self, path: &Path, row: &Row) -> Result<(), SnapshotError> {
        if let Some((main, _)) = self.last.replace((row.main, row.sub)).filter(|(main, _)| *main != row.main) {
            return Err(damaged(format!("the end of revision {main} is missing before {}", path.display())));
        }
        let bytes = row.encode_to_vec();
        self.buffer.extend(bytes.len().to_le_bytes());
        self.buffer.extend(bytes);
        match self.dir {
            Some(dir) if self.buffer.len() > MAX_BUFFER_BYTES => self.spool(dir).map_err(|error| self.io_error(error)),
            _ => Ok(()),
        }
    }

    fn spool(&mut self, dir: &Path) -> io::Result<()> {
        let file = match &mut self.file {
            Some(file) => file,
            None => {
                let path = dir.join(SPOOL_NAME);
                let file = quorate_cli::private::replace_file(&path)?;
                std::fs::remove_file(path)?;
                self.file.insert(file)
            }
        };
        file.write_all(&self.buffer)?;
        self.buffer.clear();
        Ok(())
    }

    /// Passes the rows to `apply` and forgets them, if their revision is at most `complete`.
    pub fn drain_through(
        &mut self,
        complete: i64,
        mut apply: impl FnMut(Row) -> Result<(), SnapshotError>,
    ) -> Result<(), SnapshotError> {
        if self.last.is_none_or(|(main, _)| main > complete) {
            return Ok(());
        }
        let Self { file, buffer, .. } = std::mem::replace(self, Self::new(self.dir));
        let mut rows: Box<dyn BufRead> = Box::new(&buffer[..]);
        if let Some(mut file) = file {
            file.rewind().map_err(|error| self.io_error(error))?;
            rows = Box::new(BufReader::new(file).chain(rows));
        }
        while let Some(row) = read_row(&mut rows).map_err(|error| self.io_error(error))? {
            apply(row)?;
        }
        Ok(())
    }

    fn io_error(&self, error: io::Error) -> SnapshotError {
        SnapshotError::Io { path: self.dir.unwrap_or(Path::new("")).join(SPOOL_NAME), error }
    }
}

fn read_row(input: &mut impl BufRead) -> io::Result<Option<Row>> {
    if input.fill_buf()?.is_empty() {
        return Ok(None);
    }
    let mut length = [0; size_of::<usize>()];
    input.read_exact(&mut length)?;
    let mut bytes = vec![0; usize::from_le_bytes(length)];
    input.read_exact(&mut bytes)?;
    Ok(Some(Row::decode(&bytes[..])?))
}
