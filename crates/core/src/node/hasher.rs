//! Hasher: hashes of the history that the leader asked for, beside the thread that applies.
//!
//! In: what a hash is to cover. Out: the hash, into what this member says of its state. One at a time: a request that meets another
//! one under way is passed over, and so is a hash whose rows were compacted before it began; the leader asks again.

use super::handle::{Inner, NodeHandle};
use crate::env::in_progress::InProgress;
use crate::env::scheduling;
use crate::mvcc::ReadError;
use crate::state::HistoryHashRequest;
use quorate_proto::peer::{HashRefusal, HashResponse};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

/// Who makes the hashes.
#[derive(Clone)]
pub(super) enum HashWorker {
    /// A thread for each; true while one runs.
    Threads(Arc<AtomicBool>),
    /// Whoever asks: a simulation has one thread.
    #[cfg(feature = "simulation")]
    Here,
}

impl HashWorker {
    /// Makes a hash for the entry at `index`.
    pub fn hash(&self, inner: &Arc<Inner>, index: u64, wanted: HistoryHashRequest) {
        match self {
            #[cfg(feature = "simulation")]
            HashWorker::Here => make(inner, index, wanted),
            HashWorker::Threads(busy) => {
                let Some(busy) = InProgress::begin(busy) else {
                    tracing::debug!(index, "skipped hashing the history: another hash is still running");
                    return;
                };
                let inner = inner.clone();
                let body = move || {
                    let _busy = busy;
                    scheduling::run_as_batch();
                    make(&inner, index, wanted);
                };
                if let Err(e) = std::thread::Builder::new().name("hash".into()).spawn(body) {
                    tracing::warn!(error = %e, "cannot start a thread to hash the history");
                }
            }
        }
    }
}

impl NodeHandle {
    /// Hashes the history up to a revision, 0 for the newest, as HashKV does, for another member. Blocks on the disk until
    /// `is_cancelled` returns true.
    ///
    /// # Errors
    /// When the rows cannot be read.
    pub fn hash_history(&self, revision: i64, is_cancelled: &dyn Fn() -> bool) -> Result<HashResponse, String> {
        let refused = |refusal: HashRefusal| HashResponse { refusal: refusal.into(), ..Default::default() };
        match self.0.store.hash_kv_until(revision, is_cancelled) {
            Ok(h) => Ok(HashResponse {
                refusal: HashRefusal::None.into(),
                hash: h.hash,
                hash_revision: h.hash_revision,
                compact_revision: h.compact_revision,
                revision: h.current_revision,
                origin: self.origin(),
            }),
            Err(ReadError::Compacted) => Ok(refused(HashRefusal::Compacted)),
            Err(ReadError::FutureRevision) => Ok(refused(HashRefusal::FutureRevision)),
            Err(e) => Err(e.to_string()),
        }
    }
}

fn make(inner: &Inner, index: u64, wanted: HistoryHashRequest) {
    let rebuilt = inner.standing.rebuilt_at();
    match inner.store.hash_at(wanted.revision, wanted.compacted) {
        Ok(Some(hash)) => inner.standing.hashed(index, wanted, hash, rebuilt),
        Ok(None) => tracing::debug!(index, "the history was compacted before it was hashed"),
        Err(_) if inner.store.is_closing() => {}
        Err(e) => tracing::error!(error = %e, "cannot hash the history: cannot read its rows"),
    }
}
