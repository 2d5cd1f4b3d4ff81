//! `quorate.migration.v1.Migration`: how this cluster takes the place of another one.
//!
//! In: a snapshot of the other cluster, and the word that this one follows it, or that it is gone. Out: the revision up to which everything is
//! here. What it takes to get there is [`StateImport`]'s matter; that the file has arrived whole is looked at there, too.

use std::{path::PathBuf, sync::Arc};

use prost::Message;
use quorate_cli::revision::raised_revision;
use quorate_http2::Charge;
use quorate_proto::{entry, etcdserverpb::TxnRequest, migration as pb};
use tokio::io::AsyncWriteExt;
use tonic::{Request, Response, Status, Streaming};

use super::unsettled_writes::Proposed;
use super::{ApiContext, Method, authz::Caller, context::LearnerPolicy, decode, quota, status::ApiError};
use crate::state::{ApplyResult, STANDBY_LEVEL};

/// The longest that leases are held at a time.
const LONGEST_HOLD: i64 = 24 * 3600;
const OUTDATED_CLIENT: &str = "this standby needs the quoratectl of its own release: upgrade quoratectl";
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

    /// Replaces a standby's users and roles, which must be at `replaced_revision`, with those of the snapshot in `folder`.
    async fn import_auth(&self, folder: ImportFolder, replaced_revision: u64) -> Result<(), ImportError>;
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
                // A new leader may not have applied its predecessor's entries yet.
                self.0.barrier().await?;
                let shared = &self.0.context.shared;
                // A hold would overwrite the record of a takeover.
                if shared.taken_over_at() == 0
                    && let Some(op) = self.hold_command(request).await?
                {
                    self.0.propose(&caller, op).await?;
                }
                let (is_permanent, defect) = (shared.is_permanent_standby(), shared.standby_defect());
                Ok(pb::HoldResponse { taken_over_at: shared.taken_over_at(), is_permanent, defect })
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
                let txn =
                    receive_txn(pieces, self.0.limits.max_replay_bytes.max(self.0.limits.max_request_bytes), &mut charge).await?;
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
            .unary(Method::Takeover, request, refuses, |request, caller| async move {
                self.leads()?;
                let defect = self.take_over(&caller, request.accepts_defect).await?;
                Ok(pb::TakeoverResponse { taken_over_at: self.0.context.shared.taken_over_at(), defect })
            })
            .await
    }

    async fn import(&self, request: Request<Streaming<pb::ImportRequest>>) -> Result<Response<pb::ImportResponse>, Status> {
        self.0
            .unary(Method::Import, request, refuses, |mut pieces, _| async move {
                self.leads()?;
                let context = &self.0.context;
                let first = pieces.message().await?.unwrap_or_default();
                if first.replaced_auth_revision > 0 {
                    context.imports.prepare(STANDBY_LEVEL).await?;
                    let folder = context.imports.folder().await?;
                    receive(&first.blob, pieces, folder.file()).await?;
                    context.imports.import_auth(folder, first.replaced_auth_revision).await?;
                    return Ok(pb::ImportResponse { revision: context.store.revision() });
                }
                let mut folder = None;
                if !context.shared.is_importing() {
                    if context.store.revision() > 1 {
                        return Err(Status::failed_precondition("this cluster already holds data"));
                    }
                    let place = folder.insert(context.imports.folder().await?);
                    receive(&first.blob, pieces, place.file()).await?;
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

    /// Returns the command that carries out `request`, or `None` if it changes nothing.
    async fn hold_command(&self, request: pb::HoldRequest) -> Result<Option<entry::command::Op>, Status> {
        let pb::HoldRequest { seconds, only_again, is_permanent, defect } = request;
        let (shared, imports) = (&self.0.context.shared, &self.0.context.imports);
        // Only a caller that has verified the copy may revive a hold that has lapsed.
        let has_hold = if is_permanent { shared.lease_hold_ms() > 0 } else { shared.is_standby() };
        if only_again && !has_hold {
            return Ok(None);
        }
        // During a rolling upgrade, the hold remains a timed one.
        if is_permanent && imports.prepare(STANDBY_LEVEL).await.is_ok() {
            let op = entry::import::Op::Standby(entry::ImportStandby { defect, only_again });
            return Ok(Some(entry::command::Op::Import(entry::Import { op: Some(op) })));
        }
        if seconds > 0 && shared.is_permanent_standby() {
            // An older command would replay revisions without following the users.
            return if only_again { Ok(None) } else { Err(Status::failed_precondition(OUTDATED_CLIENT)) };
        }
        Ok(Some(entry::command::Op::LeaseHold(entry::LeaseHold { seconds: seconds.clamp(0, LONGEST_HOLD) })))
    }

    /// Takes over, unless that has happened. Returns the defect that the copy had.
    async fn take_over(&self, caller: &Caller, accepts_defect: bool) -> Result<String, Status> {
        self.0.barrier().await?;
        let context = &self.0.context;
        let (defect, revision) = (context.shared.standby_defect(), context.store.revision());
        if context.shared.taken_over_at() > 0 {
            return Ok(defect);
        }
        if !defect.is_empty() && !accepts_defect {
            return Err(Status::failed_precondition(quorate_proto::unverified_copy(&defect)));
        }
        let raised = raised_revision(revision, jiff::Timestamp::now().as_millisecond());
        let revisions =
            raised.ok_or_else(|| Status::failed_precondition(format!("revision {revision} is too large to be raised")))? - revision;
        self.0.propose(caller, entry::command::Op::Takeover(entry::Takeover { revisions })).await?;
        Ok(defect)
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
            let advice = "give this cluster the source's --max-request-bytes, or raise its --memory-limit";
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

async fn receive(first: &[u8], mut pieces: Streaming<pb::ImportRequest>, place: PathBuf) -> Result<(), Status> {
    let failed = |e: std::io::Error| Status::unknown(format!("{}: {e}", place.display()));
    let file = quorate_cli::private::replace_file(&place).map_err(failed)?;
    let mut file = tokio::io::BufWriter::with_capacity(BUFFER, tokio::fs::File::from_std(file));
    file.write_all(first).await.map_err(failed)?;
    while let Some(piece) = pieces.message().await? {
        file.write_all(&piece.blob).await.map_err(failed)?;
    }
    file.flush().await.map_err(failed)
}
