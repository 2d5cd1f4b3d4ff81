//! A full backup: a member's snapshot as an object, a manifest beside it, and what it makes superfluous.
//!
//! The manifest records what a restore of it must show: the exact revision, which the snapshot itself tells, HashKV and the number of
//! keys at it, asked of the same member. A compaction may hide the revision before it could be asked about; then everything is done
//! again.
//!
//! A backup that has its manifest is done: whoever is asked to take it once more, since nobody heard the first, says what it says.

use std::path::Path;
use std::pin::pin;
use std::time::Duration;

use prost::Message;
use quorate_client::proto::etcdserverpb as pb;
use quorate_client::proto::state::SnapshotHeader;
use quorate_client::{Client, EtcdError};
use serde::{Deserialize, Serialize};

use super::catalog::{self, Catalog, History, Manifest};
use super::compression::Compressor;
use super::store::Store;
use super::{DigestTrailer, Error, client, io, now_ms, told_to_stop, unless_stopped};
use crate::restore_plan::RestoreWindow;

/// How often a backup is begun when compactions come in between.
const TRIES: usize = 5;
/// What comes before the header in a snapshot: eight letters and a version, then a frame's head.
const PREAMBLE: usize = 12;
const FRAME_HEAD: usize = 9;
/// No header is longer.
const LONGEST_HEADER: usize = 4096;

/// How many older backups are deleted at once.
const TOLD: usize = 16;
/// Limits the windows in a backup's result, which must fit into a termination message.
const MAX_WINDOWS: usize = 8;
/// The longest that a member may take to hash its history, or to begin a snapshot: it reads everything once.
pub(super) const READ_ALL: Duration = Duration::from_secs(1800);

/// The last words of a backup that succeeded.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct BackupResult {
    /// What is known of it.
    #[serde(flatten)]
    pub manifest: Manifest,
    /// Objects of older backups that are gone.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub deleted: Vec<String>,
    /// Why something that was superseded could not be deleted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub left: Option<String>,
    /// The newest restorable periods in the directory, after pruning.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub windows: Vec<RestoreWindow>,
}

/// Takes a backup from the first of `endpoints`. If a member fails, the backup starts again from the next one.
///
/// # Errors
/// If all members or the store fail; no object is left then.
pub async fn backup(
    store: &Store,
    object: &str,
    endpoints: &[String],
    tls: Option<&Path>,
    schedule: Option<String>,
    safety: bool,
) -> Result<Manifest, Error> {
    match store.manifest(object).await {
        Ok(Some(manifest)) => {
            tracing::info!(object, "the backup already exists");
            return Ok(manifest);
        }
        Ok(None) => {}
        Err(error) if error.refutes() => tracing::warn!(object, %error, "taking the backup again"),
        // Who may not list a bucket is told of what is not there that it is forbidden.
        Err(Error::Store(object_store::Error::PermissionDenied { source, .. })) if source.to_string().contains("AccessDenied") => {}
        Err(error) => return Err(error),
    }
    // A rollout can interrupt every member in turn, so the first one gets a second attempt.
    let members = endpoints.chunks(1).chain(endpoints.chunks(1).take(usize::from(endpoints.len() > 1)));
    let (mut stop, mut failure) = (pin!(told_to_stop()), Error::Refused("no endpoint was given".into()));
    for member in members {
        match copy_and_hash(&client(member, tls)?, store, object, &mut stop).await {
            Ok(manifest) => {
                let manifest = Manifest { schedule, safety, key: store.key_id(), ..manifest };
                store.put_manifest(object, &manifest).await?;
                return Ok(manifest);
            }
            Err(error @ Error::Member(_)) => {
                tracing::warn!(endpoint = member[0], %error, "cannot take the backup from this member");
                failure = error;
            }
            Err(error) => return Err(error),
        }
    }
    Err(failure)
}

async fn copy_and_hash(
    client: &Client,
    store: &Store,
    object: &str,
    mut stop: impl Future<Output = Result<(), Error>> + Unpin,
) -> Result<Manifest, Error> {
    for _ in 0..TRIES {
        if let Some(manifest) = copy(client, store, object, &mut stop).await? {
            return Ok(manifest);
        }
    }
    Err(Error::Refused("cannot hash the backup's revision: a compaction interrupted every attempt".into()))
}

/// One try; none when the revision was compacted before it was hashed.
async fn copy(
    client: &Client,
    store: &Store,
    object: &str,
    mut stop: impl Future<Output = Result<(), Error>> + Unpin,
) -> Result<Option<Manifest>, Error> {
    let covered_ms = now_ms();
    let opened = async {
        // A quorum's word first: what was acknowledged before this moment has been applied by the member that is asked next.
        client.range(pb::RangeRequest { key: vec![0].into(), limit: 1, ..Default::default() }).await?;
        let status = client.status(pb::StatusRequest {}).await?;
        // A member that went meanwhile would be dialled forever.
        let open = tokio::time::timeout(READ_ALL, client.snapshot_with_summary(pb::SnapshotRequest {}));
        Ok((status, open.await.map_err(|_| Error::Member(quorate_client::Error::Timeout))??))
    };
    let (status, mut pieces) = unless_stopped(opened, &mut stop).await?;
    let mut upload = store.create(object, u64::try_from(status.db_size).unwrap_or(0))?;
    let copied = async {
        let (mut digest, mut size, mut head) = (DigestTrailer::default(), 0i64, Vec::new());
        let mut compressor = Compressor::new().map_err(io("zstd"))?;
        let mut seen: Option<Option<StoreObservation>> = None;
        while let Some(piece) = pieces.message().await.map_err(quorate_client::Error::from)? {
            if seen.is_none() {
                head.extend_from_slice(&piece.blob);
                if let Some(header) = header(&head)? {
                    seen = Some(look(client, &header).await?);
                }
            }
            if matches!(seen, Some(None)) {
                return Ok(None);
            }
            digest.take(&piece.blob);
            size += i64::try_from(piece.blob.len()).unwrap_or(i64::MAX);
            upload.write(&compressor.push(&piece.blob).map_err(io("zstd"))?).await?;
        }
        upload.write(&compressor.finish().map_err(io("zstd"))?).await?;
        let seen = seen.flatten().ok_or_else(|| Error::Damaged("it ended early".into()))?;
        Ok::<_, Error>(Some((digest.verify()?, size, seen)))
    };
    let (sha256, size, seen) = match unless_stopped(copied, stop).await {
        Ok(Some(copied)) => copied,
        other => {
            // Nothing of it becomes an object.
            upload.abort().await;
            return other.map(|_| None);
        }
    };
    upload.finish().await?;
    Ok(Some(Manifest {
        revision: seen.revision,
        time_ms: seen.time_ms,
        covered_ms,
        cluster_id: format!("{:016x}", seen.cluster),
        version: status.version,
        size,
        sha256,
        hash: seen.hash,
        compacted: seen.compacted,
        keys: seen.keys,
        schedule: None,
        safety: false,
        key: None,
    }))
}

struct StoreObservation {
    revision: i64,
    time_ms: i64,
    cluster: u64,
    hash: u32,
    compacted: i64,
    keys: i64,
}

/// The header of a snapshot, once enough of its beginning is there.
fn header(head: &[u8]) -> Result<Option<SnapshotHeader>, Error> {
    let Some(frame) = head.get(PREAMBLE..PREAMBLE + FRAME_HEAD) else { return Ok(None) };
    let length = u32::from_le_bytes(frame[1..5].try_into().expect("four bytes")) as usize;
    if length > LONGEST_HEADER {
        return Err(Error::Damaged("its header exceeds the limit".into()));
    }
    let Some(body) = head.get(PREAMBLE + FRAME_HEAD..PREAMBLE + FRAME_HEAD + length) else { return Ok(None) };
    SnapshotHeader::decode(body).map(Some).map_err(|error| Error::Damaged(format!("its header: {error}")))
}

/// Returns what a restore must show. A member that sent no summary is asked for it, and `None` means
/// that it has compacted the revision already.
async fn look(client: &Client, header: &SnapshotHeader) -> Result<Option<StoreObservation>, Error> {
    let client = &client.timeout(Some(READ_ALL));
    let applied = header.applied.clone().unwrap_or_default();
    let revision = applied.revision;
    let observation = |hash, compacted, keys| {
        Some(StoreObservation { revision, time_ms: applied.time_ms, cluster: header.cluster, hash, compacted, keys })
    };
    if let Some(summary) = header.summary {
        return Ok(observation(summary.hash, summary.compact_revision, i64::try_from(summary.keys).unwrap_or(i64::MAX)));
    }
    // Of a revision that was compacted at itself a member may remember the hash from before; of the newest it never does.
    let newest = client.hash_kv(pb::HashKvRequest { revision: 0 }).await?;
    let everything = pb::RangeRequest {
        key: vec![0].into(),
        range_end: vec![0].into(),
        revision,
        count_only: true,
        serializable: true,
        ..Default::default()
    };
    let asked = async {
        let hash = match newest.hash_revision == revision {
            true => newest,
            false => client.hash_kv(pb::HashKvRequest { revision }).await?,
        };
        Ok::<_, quorate_client::Error>((hash, client.range(everything).await?.count))
    };
    let (hash, keys) = match asked.await {
        Ok(asked) => asked,
        Err(error) if error.etcd() == Some(EtcdError::Compacted) => return Ok(None),
        Err(error) => return Err(error.into()),
    };
    if hash.compact_revision < newest.compact_revision {
        return Ok(None);
    }
    Ok(observation(hash.hash, hash.compact_revision, keys))
}

/// What became of superseded objects.
#[derive(Debug, Default)]
pub struct Tidied {
    /// Full backups that are gone.
    pub deleted: Vec<String>,
    /// Why something is not.
    pub left: Option<String>,
    /// The newest restorable periods that remain.
    pub windows: Vec<RestoreWindow>,
}

impl Tidied {
    fn leave(&mut self, name: &str, error: &Error) {
        tracing::warn!(object = name, %error, "cannot delete old backups");
        self.left.get_or_insert_with(|| format!("{name}: {error}"));
    }
}

/// Deletes the superseded full backups, and the expired incremental files if `prunes` is set. Objects that cannot be
/// deleted are reported and left for the next backup. `since_ms` is the earliest time that must stay restorable.
pub async fn tidy(
    store: &Store,
    object: &str,
    delete: &[String],
    schedule: Option<&str>,
    prunes: bool,
    since_ms: Option<i64>,
) -> Tidied {
    let mut tidied = Tidied::default();
    for old in delete.iter().take(TOLD) {
        // The manifest first: an object without one is not looked at, one with a manifest is relied upon.
        let gone = async {
            store.delete(&catalog::manifest_name(old)).await?;
            store.delete(old).await
        };
        match gone.await {
            Ok(()) => tidied.deleted.push(old.clone()),
            Err(error) => tidied.leave(old, &error),
        }
    }
    let Some(schedule) = schedule else { return tidied };
    let mut catalog = match store.catalog(catalog::folder(object)).await {
        Ok(catalog) => catalog,
        Err(error) => {
            if prunes {
                tidied.leave("deltas", &error);
            }
            return tidied;
        }
    };
    catalog.histories.retain(|history| history.directory == catalog::folder(object));
    if prunes {
        delete_expired(store, &mut catalog, schedule, since_ms, &mut tidied).await;
    }
    tidied.windows = catalog.histories.iter().flat_map(History::windows).collect();
    tidied.windows.drain(..tidied.windows.len().saturating_sub(MAX_WINDOWS));
    tidied
}

/// Deletes the expired incremental files from the store and from `catalog`.
async fn delete_expired(store: &Store, catalog: &mut Catalog, schedule: &str, since_ms: Option<i64>, tidied: &mut Tidied) {
    for (count, history) in catalog.expired_files(schedule, since_ms).into_iter().zip(&mut catalog.histories) {
        let directory = catalog::segment_directory(&history.directory, &history.cluster_id);
        let coverage = (count > 0 && count == history.graph.files().len())
            .then(|| catalog::coverage_name(&history.directory, &history.cluster_id));
        let names = history.remove_expired(count).into_iter().map(|file| format!("{directory}{file}"));
        if let Some((name, error)) = store.delete_all(names.chain(coverage)).await {
            tidied.leave(&name, &error);
        }
    }
}
