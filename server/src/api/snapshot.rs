//! What `Maintenance.Snapshot` needs of `snapshot`: a stream of bytes whose length is known before it starts, in the form that was asked for.

use bytes::Bytes;
use tokio::sync::mpsc;
use tonic::{Status, metadata::MetadataMap};

/// The metadata by which a caller names a form: `etcd` or `quorate`.
pub const FORMAT: &str = "quorate-snapshot-format";
/// The metadata by which a caller requests a summary.
const SUMMARY: &str = "quorate-snapshot-summary";

/// The form of a snapshot's bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SnapshotFormat {
    /// etcd's database, as its tools read it.
    Etcd,
    /// This member's rows as they are.
    Quorate,
    /// The same, with their HashKV and their number of keys in the header.
    QuorateWithSummary,
}

impl SnapshotFormat {
    /// The form that a call asks for: etcd's, unless it names another.
    ///
    /// # Errors
    /// When there is no such form.
    pub fn asked(metadata: &MetadataMap) -> Result<Self, Status> {
        match metadata.get(FORMAT).map(|format| format.as_encoded_bytes()) {
            None | Some(b"etcd") => Ok(Self::Etcd),
            Some(b"quorate") if metadata.contains_key(SUMMARY) => Ok(Self::QuorateWithSummary),
            Some(b"quorate") => Ok(Self::Quorate),
            Some(other) => {
                let other = String::from_utf8_lossy(other);
                Err(Status::invalid_argument(format!("{FORMAT}: unknown snapshot format {other:?} (etcd or quorate)")))
            }
        }
    }
}

/// Opens snapshots of this member's applied state.
#[tonic::async_trait]
pub trait SnapshotSource: Send + Sync {
    /// Cuts a snapshot now and starts to produce its bytes. One of etcd's form follows the rules of `storage_version`.
    async fn open(&self, format: SnapshotFormat, storage_version: String) -> Result<OpenSnapshot, SnapshotError>;
}

/// A snapshot being read. Dropping it releases what the source holds.
pub struct OpenSnapshot {
    /// The exact number of bytes that `blobs` will bring, the closing checksum not counted.
    pub total_bytes: u64,
    /// The bytes in order, in pieces of at most [`crate::snapshot::export::BLOB`] bytes, or why there are no more; a bounded channel, so that a slow client slows
    /// the source.
    pub blobs: mpsc::Receiver<Result<Bytes, String>>,
}

/// Why a snapshot could not be taken or read to its end.
#[derive(Clone, Debug, thiserror::Error)]
#[error("snapshot: {0}")]
pub struct SnapshotError(pub String);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn format_is_etcds_unless_the_caller_names_another() {
        let asked = |format: Option<&str>| {
            let mut metadata = MetadataMap::new();
            format.map(|format| metadata.insert(FORMAT, format.parse().unwrap()));
            SnapshotFormat::asked(&metadata).map_err(|status| status.code())
        };
        assert_eq!([None, Some("etcd")].map(asked), [Ok(SnapshotFormat::Etcd); 2]);
        assert_eq!(asked(Some("quorate")), Ok(SnapshotFormat::Quorate));
        assert_eq!(asked(Some("tar")), Err(tonic::Code::InvalidArgument));
    }
}
