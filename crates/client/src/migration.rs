//! The state of one cluster as the beginning of another.

use parking_lot::Mutex;
use quorate_proto::migration::migration_client::MigrationClient;
use quorate_proto::migration::{ImportRequest, ImportResponse, ReplayRequest, ReplayResponse};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Status};

use crate::client::Client;
use crate::error::Result;

/// Bytes of a transaction in one message.
const PIECE_BYTES: usize = 256 << 10;

impl Client {
    /// Has the leader of a cluster that follows another one apply `txn`, an encoded `TxnRequest`,
    /// regardless of its limits for requests.
    pub async fn migration_replay(&self, txn: &bytes::Bytes) -> Result<ReplayResponse> {
        self.open(|line, limits| {
            let pieces: Vec<_> = txn.chunks(PIECE_BYTES).map(|piece| ReplayRequest { txn: txn.slice_ref(piece) }).collect();
            let request = self.dress(Request::new(tokio_stream::iter(pieces)));
            async move { MigrationClient::new(line.channel()).max_encoding_message_size(limits.send).replay(request).await }
        })
        .await
    }

    /// Gives a cluster that holds nothing the snapshot of another one, in pieces; answered once every row is taken up. Only the leader does
    /// this: see [`Client::only`].
    pub async fn migration_import(&self, pieces: mpsc::Receiver<ImportRequest>) -> Result<ImportResponse> {
        let pieces = Mutex::new(Some(pieces));
        self.open(|line, limits| {
            let request = pieces.lock().take().map(|pieces| self.dress(Request::new(ReceiverStream::new(pieces))));
            async move {
                let request = request.ok_or_else(|| Status::aborted("the connection was lost: start again"))?;
                MigrationClient::new(line.channel()).max_encoding_message_size(limits.send).import(request).await
            }
        })
        .await
    }
}
