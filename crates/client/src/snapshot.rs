//! Snapshots of a member's data, in one of two forms.

use quorate_proto::etcdserverpb::maintenance_client::MaintenanceClient;
use quorate_proto::etcdserverpb::{SnapshotRequest, SnapshotResponse};
use tonic::metadata::MetadataValue;
use tonic::{Request, Streaming};

use crate::client::Client;
use crate::error::Result;

/// What the bytes of a snapshot are. etcd knows its own form alone, and so do members of Quorate before this choice theirs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SnapshotFormat {
    /// etcd's database, which `etcdutl` and `quorate snapshot` read.
    Etcd,
    /// Quorate's rows as they are, which are read and restored faster, by `quorate snapshot` alone.
    Quorate,
}

impl SnapshotFormat {
    /// Its name, as flags and metadata have it.
    pub fn name(self) -> &'static str {
        match self {
            Self::Etcd => "etcd",
            Self::Quorate => "quorate",
        }
    }
}

impl Client {
    /// Snapshots of a member's data of Quorate's form, in pieces; the last 32 bytes are the SHA-256 of those before.
    pub async fn snapshot(&self, request: SnapshotRequest) -> Result<Streaming<SnapshotResponse>> {
        self.snapshot_as(SnapshotFormat::Quorate, request).await
    }

    /// The same in the form that is asked for.
    pub async fn snapshot_as(&self, format: SnapshotFormat, request: SnapshotRequest) -> Result<Streaming<SnapshotResponse>> {
        self.open_snapshot(format, false, request).await
    }

    /// Works like [`Client::snapshot`], and requests a summary in the snapshot's header. The member
    /// hashes its data before it sends the first byte.
    pub async fn snapshot_with_summary(&self, request: SnapshotRequest) -> Result<Streaming<SnapshotResponse>> {
        self.open_snapshot(SnapshotFormat::Quorate, true, request).await
    }

    async fn open_snapshot(
        &self,
        format: SnapshotFormat,
        has_summary: bool,
        request: SnapshotRequest,
    ) -> Result<Streaming<SnapshotResponse>> {
        self.open(|line, limits| {
            let mut request = self.dress(Request::new(request));
            request.metadata_mut().insert("quorate-snapshot-format", MetadataValue::from_static(format.name()));
            if has_summary {
                request.metadata_mut().insert("quorate-snapshot-summary", MetadataValue::from_static("true"));
            }
            async move {
                MaintenanceClient::new(line.channel())
                    .max_encoding_message_size(limits.send)
                    .max_decoding_message_size(limits.receive)
                    .snapshot(request)
                    .await
            }
        })
        .await
    }
}
