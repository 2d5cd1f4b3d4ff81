//! Reads incremental files in order, and checks that each continues the one before it.

use super::{SnapshotError, damaged};
use quorate_backup::download::IncrementalFile;
use quorate_backup::store::LocalFile;
use quorate_proto::segment;

pub(super) struct Chain {
    cluster: u64,
    /// The last complete revision of the previous file, or of the snapshot.
    revision: i64,
    /// The SHA-256 of the previous file.
    hash: Option<[u8; 32]>,
}

impl Chain {
    pub fn new(cluster: u64, snapshot_revision: i64) -> Self {
        Self { cluster, revision: snapshot_revision, hash: None }
    }

    /// Checks that `file` continues the chain.
    pub fn add(&mut self, file: &IncrementalFile) -> Result<(), SnapshotError> {
        let IncrementalFile { name: at, content: segment, hash } = file;
        if segment.cluster != self.cluster {
            return Err(damaged(format!(
                "{at} belongs to cluster {:016x}, the snapshot to cluster {:016x}",
                segment.cluster, self.cluster
            )));
        }
        if segment.after > self.revision {
            return Err(damaged(format!(
                "the incremental files for revisions {} to {} are missing before {at}",
                self.revision + 1,
                segment.after
            )));
        }
        // Files without positions may overlap, or start a new chain.
        let must_continue = segment.deltas.iter().any(|delta| delta.position.is_some())
            || (segment.after == self.revision && !segment.previous.is_empty());
        if must_continue && self.hash.is_some_and(|hash| segment.previous != hash[..]) {
            return Err(damaged(format!("{at} does not continue the file before it: that one was replaced")));
        }
        (self.revision, self.hash) = (segment.revision, Some(*hash));
        Ok(())
    }
}

/// Reads the incremental file at `path`.
pub(crate) fn read_file(file: &LocalFile) -> Result<IncrementalFile, SnapshotError> {
    let name = file.to_string();
    let bytes = file.read().map_err(|error| SnapshotError::Io { path: file.path.clone(), error })?;
    let bytes = decompress(bytes).map_err(|e| damaged(format!("{name} cannot be decompressed: {e}")))?;
    let (content, hash) = segment::decode(&bytes).map_err(|e| damaged(format!("{name} {e}")))?;
    Ok(IncrementalFile { name, content, hash })
}

/// Returns the content of an incremental file, which the backup agent may have compressed with zstd.
fn decompress(bytes: Vec<u8>) -> std::io::Result<Vec<u8>> {
    use std::io::Read;
    if !bytes.starts_with(&zstd::zstd_safe::MAGICNUMBER.to_le_bytes()) {
        return Ok(bytes);
    }
    let mut content = Vec::new();
    zstd::Decoder::new(&bytes[..])?.take(segment::MAX_COMPRESSED_CONTENT_BYTES as u64 + 1).read_to_end(&mut content)?;
    if content.len() > segment::MAX_COMPRESSED_CONTENT_BYTES {
        return Err(std::io::Error::other("its content is larger than the backup agent compresses"));
    }
    Ok(content)
}
