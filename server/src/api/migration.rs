//! `quorate.migration.v1.Migration`: how this cluster takes the place of another one.
//!
//! In: a snapshot of the other cluster, and the word that this one follows it, or that it is gone. Out: the revision up to which everything is
//! here. What it takes to get there is [`StateImport`]'s matter; that the file has arrived whole is looked at there, too.

use std::{path::PathBuf, sync::Arc};

use prost::Message;
use quorate_http2::Charge;
use quorate_proto::{entry, etcdserverpb::TxnRequest, migration as pb};
use tokio::io::AsyncWriteExt;
use tonic::{Request, Response, Status, Streaming};

use super::unsettled_writes::Proposed;
use super::{ApiContext, Method, context::LearnerPolicy, decode, quota, status::ApiError};
use crate::state::{ApplyResult, IMPORT_LEVEL, TAKEOVER_LEVEL};

/// By how much the revision rises in a takeover: more than any cluster writes before somebody notices that it is gone.
const RAISE: i64 = 1_000_000_000;
/// The longest that leases are held at a time.
const LONGEST_HOLD: i64 = 24 * 3600;
/// The largest replayed transaction, unless `--max-request-bytes` is larger. Any of its values fits in a
/// message of a snapshot transfer.
const MAX_REPLAY_BYTES: usize = 30 << 20;
/// Bytes written at once.
const BUFFER: usize = 1 << 20;

/// Takes up the state of other clusters.
#[tonic::async_trait]
pub trait StateImport: Send + Sync {
    /// Makes sure that the programs of all members know a feature level. Only the leader can.
    async fn prepare(&self, level: u32) -> Result<(), ImportError>;

    /// A folder of its own for a snapshot, which goes with the import.
    async fn folder(&self) -> Result<ImportFolder, ImportError>;

    /// Takes up the snapshot in a folder, or completes an import that was cut short; gives the newest revision. It goes on when the caller does
    /// not wait.
    async fn import(&self, folder: Option<ImportFolder>) -> Result<i64, ImportError>;
}

/// A folder that is removed with its owner.
pub struct ImportFolder(pub PathBuf);

impl ImportFolder {
    /// Where the snapshot lies in it.
    pub fn file(&self) -> PathBuf {
        self.0.join("snapshot")
    }
}

impl Drop for ImportFolder {
    fn drop(&mut self) {
        if let Err(error) = std::fs::remove_dir_all(&self.0) {
            tracing::warn!(path = %self.0.display(), %error, "cannot delete the files of an earlier import");
        }
    }
}

/// Why a state was not taken up.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{0}")]
pub struct ImportError(pub String);

impl From<ImportError> for Status {
    fn from(error: ImportError) -> Status {
        Status::failed_precondition(error.0)
    }
}

/// The service.
pub struct Migration(pub Arc<ApiContext>);

fn refuses<M>(_: &M) -> LearnerPolicy {
    LearnerPolicy::Refuses
}

#[tonic::async_trait]
impl pb::migration_server::Migration for Migration {
    async fn hold(&self, request: Request<pb::HoldRequest>) -> Result<Response<pb::HoldResponse>, Status> {
        self.0
            .unary(Method::Hold, request, refuses, |request, caller| async move {
                self.leads()?;
                let shared = &self.0.context.shared;
                // A hold would overwrite the record of a takeover.
                if shared.taken_over_at() == 0 && (!request.only_again || shared.lease_hold_ms() > 0) {
                    self.0.context.imports.prepare(IMPORT_LEVEL).await?;
                    let seconds = request.seconds.clamp(0, LONGEST_HOLD);
                    self.0.propose(&caller, entry::command::Op::LeaseHold(entry::LeaseHold { seconds })).await?;
                }
                Ok(pb::HoldResponse { taken_over_at: shared.taken_over_at() })
            })
            .await
    }

    async fn replay(&self, request: Request<Streaming<pb::ReplayRequest>>) -> Result<Response<pb::ReplayResponse>, Status> {
        self.0
            .unary(Method::Replay, request, refuses, |pieces, caller| async move {
                self.leads()?;
                if self.0.context.shared.lease_hold_ms() == 0 {
                    return Err(Status::failed_precondition("this cluster follows no other cluster"));
                }
                let mut charge = Charge::current();
                let txn = receive_txn(pieces, MAX_REPLAY_BYTES.max(self.0.limits.max_request_bytes), &mut charge).await?;
                let admitted =
                    self.0.admit_under(&caller, quota::txn_cost(&txn), false, || super::write_priority::puts_of(&txn)).await?;
                let op = entry::command::Op::Txn(decode::accepted_txn(txn)?);
                let (result, revision) = Proposed::new(&self.0, admitted).settle(self.0.propose_of_any_size(&caller, op).await)?;
                Ok(pb::ReplayResponse { succeeded: matches!(result, ApplyResult::Txn(outcome) if outcome.succeeded), revision })
            })
            .await
    }

    async fn takeover(&self, request: Request<pb::TakeoverRequest>) -> Result<Response<pb::TakeoverResponse>, Status> {
        self.0
            .unary(Method::Takeover, request, refuses, |_, caller| async move {
                self.leads()?;
                let shared = &self.0.context.shared;
                if shared.taken_over_at() == 0 {
                    self.0.context.imports.prepare(TAKEOVER_LEVEL).await?;
                    self.0.propose(&caller, entry::command::Op::Takeover(entry::Takeover { revisions: RAISE })).await?;
                }
                Ok(pb::TakeoverResponse { taken_over_at: shared.taken_over_at() })
            })
            .await
    }

    async fn import(&self, request: Request<Streaming<pb::ImportRequest>>) -> Result<Response<pb::ImportResponse>, Status> {
        self.0
            .unary(Method::Import, request, refuses, |pieces, _| async move {
                self.leads()?;
                let context = &self.0.context;
                let mut folder = None;
                if !context.shared.is_importing() {
                    if context.store.revision() > 1 {
                        return Err(Status::failed_precondition("this cluster already holds data"));
                    }
                    context.imports.prepare(IMPORT_LEVEL).await?;
                    let place = folder.insert(context.imports.folder().await?);
                    receive(pieces, place.file()).await?;
                }
                Ok(pb::ImportResponse { revision: context.imports.import(folder).await? })
            })
            .await
    }
}

impl Migration {
    fn leads(&self) -> Result<(), ApiError> {
        if self.0.context.node.status().is_leader { Ok(()) } else { Err(ApiError::NotLeader) }
    }
}

async fn receive_txn(
    mut pieces: Streaming<pb::ReplayRequest>,
    max_bytes: usize,
    charge: &mut Charge,
) -> Result<TxnRequest, Status> {
    let mut bytes = Vec::new();
    while let Some(piece) = pieces.message().await? {
        if bytes.len() + piece.txn.len() > max_bytes {
            let advice = "give this cluster the source's --max-request-bytes";
            return Err(Status::invalid_argument(format!("the transaction is larger than {max_bytes} bytes: {advice}")));
        }
        bytes.extend_from_slice(&piece.txn);
        charge.set(bytes.capacity());
    }
    // Decoding takes far more memory than the bytes of a small field.
    if !crate::net::grpc::cover_txn(&bytes, charge) {
        return Err(Status::invalid_argument("the transaction has too many operations for this member's --memory-limit"));
    }
    TxnRequest::decode(bytes::Bytes::from(bytes)).map_err(|error| Status::invalid_argument(error.to_string()))
}

async fn receive(mut pieces: Streaming<pb::ImportRequest>, place: PathBuf) -> Result<(), Status> {
    let failed = |e: std::io::Error| Status::unknown(format!("{}: {e}", place.display()));
    let mut file = tokio::io::BufWriter::with_capacity(BUFFER, tokio::fs::File::create(&place).await.map_err(failed)?);
    while let Some(piece) = pieces.message().await? {
        file.write_all(&piece.blob).await.map_err(failed)?;
    }
    file.flush().await.map_err(failed)
}
