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
use quorate_client::proto::segment::{self, MAX_CLOCK_SKEW_MS};
use quorate_client::proto::state::SnapshotHeader;
use quorate_client::{Client, EtcdError};
use serde::{Deserialize, Serialize};

use crate::catalog::{self, Identity, Manifest, Position};
use crate::compression::Compressor;
use crate::members::should_avoid;
use crate::restore_plan::RestoreWindow;
use crate::store::Store;
use crate::{DigestTrailer, Error, client, io, now_ms, told_to_stop, unless_stopped};

/// How often a backup is begun when compactions come in between.
const TRIES: usize = 5;
/// What comes before the header in a snapshot: eight letters and a version, then a frame's head.
const PREAMBLE: usize = 12;
const FRAME_HEAD: usize = 9;
/// The epochs in a header take up to 24 KiB.
const LONGEST_HEADER: usize = 64 << 10;

/// Limits the windows in a backup's result, which must fit into a termination message.
const MAX_WINDOWS: usize = 8;
/// The longest that a member may take to hash its history, or to begin a snapshot: it reads everything once.
pub const READ_ALL: Duration = Duration::from_secs(1800);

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
/// The manifest gets the `schedule`, `safety` and `retention_ms` of `labels`.
///
/// # Errors
/// If all members or the store fail; no object is left then.
pub async fn backup(
    store: &Store,
    object: &str,
    endpoints: &[String],
    tls: Option<&Path>,
    labels: Manifest,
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
    if let Err(error) = store.remove_stale_uploads(catalog::folder(object)).await {
        tracing::warn!(%error, "cannot remove the leftovers of interrupted uploads");
    }
    let sequence = store.next_sequence(catalog::folder(object)).await;
    let all = endpoints.chunks(1).map(|endpoint| client(endpoint, tls)).collect::<Result<Vec<_>, _>>()?;
    // A rollout can interrupt every member in turn, so the first one gets a second attempt.
    let members = all.iter().chain(all.first().filter(|_| all.len() > 1));
    let (mut stop, mut failure) = (pin!(told_to_stop()), Error::Refused("no endpoint was given".into()));
    for (attempt, member) in members.enumerate() {
        if attempt < all.len() && should_avoid(member, &all).await {
            continue;
        }
        let copied = match copy_and_hash(member, store, object, &mut stop).await {
            // A write-once bucket keeps the object of an attempt that ended before its manifest.
            Err(error) if error.is_rejection() => describe_stored(store, object).await.map_err(|_| error),
            result => result,
        };
        match copied {
            Ok(manifest) => {
                let Manifest { schedule, safety, retention_ms, .. } = labels;
                let manifest = Manifest { schedule, safety, retention_ms, sequence, key: store.key_id(), ..manifest };
                store.put_manifest(object, &manifest).await?;
                return Ok(manifest);
            }
            Err(error @ Error::Member(_)) => {
                tracing::warn!(endpoint = member.endpoints().next(), %error, "cannot take the backup from this member");
                failure = error;
            }
            Err(error) => return Err(error),
        }
    }
    Err(failure)
}

/// Reads and checks the stored snapshot `object`, and returns its manifest.
async fn describe_stored(store: &Store, object: &str) -> Result<Manifest, Error> {
    let header = read_header(store, object).await?;
    let summary = header.summary.ok_or_else(|| Error::Refuted(format!("{object} has no summary")))?;
    let (mut digest, mut size) = (DigestTrailer::default(), 0);
    let read = store.read_limited(object, usize::MAX, async |piece| {
        digest.take(piece);
        size += i64::try_from(piece.len()).unwrap_or(i64::MAX);
        Ok(())
    });
    read.await?;
    let (hash, compacted, keys) = (summary.hash, summary.compact_revision, i64::try_from(summary.keys).unwrap_or(i64::MAX));
    Ok(Manifest { size, sha256: digest.verify()?, hash, compacted, keys, ..describe(&header) })
}

/// Returns the part of a manifest that a snapshot's header gives.
pub fn describe(header: &SnapshotHeader) -> Manifest {
    let applied = header.applied.clone().unwrap_or_default();
    Manifest {
        revision: applied.revision,
        time_ms: applied.time_ms,
        cluster_id: format!("{:016x}", header.cluster),
        version: header.made_by.clone(),
        ancestry: Position::list(&applied.epochs),
        ..Manifest::default()
    }
}

/// Reads the header of the stored snapshot `object`.
pub(super) async fn read_header(store: &Store, object: &str) -> Result<SnapshotHeader, Error> {
    let (mut head, mut found) = (Vec::new(), None);
    let ended = || Error::Damaged("it has no header".into());
    let read = store.read_limited(object, usize::MAX, async |piece| {
        head.extend_from_slice(piece);
        found = header(&head)?;
        // An error ends the download.
        if found.is_some() { Err(ended()) } else { Ok(()) }
    });
    let error = read.await.err();
    found.ok_or_else(|| error.unwrap_or_else(ended))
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
        let mut seen: Option<Option<Manifest>> = None;
        while let Some(piece) = pieces.message().await.map_err(quorate_client::Error::from)? {
            if seen.is_none() {
                head.extend_from_slice(&piece.blob);
                if let Some(header) = header(&head)? {
                    let max_ms = now_ms() + MAX_CLOCK_SKEW_MS;
                    // The snapshot is taken after `covered_ms`, so a later entry clock is wrong only if it is in the future.
                    let confirm = |found: Manifest| Manifest {
                        covered_ms: if found.time_ms <= max_ms { covered_ms.max(found.time_ms) } else { covered_ms },
                        ..found
                    };
                    seen = Some(look(client, &header).await?.map(confirm));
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
    Ok(Some(Manifest { version: status.version, size, sha256, ..seen }))
}

/// The header of a snapshot, once enough of its beginning is there.
fn header(head: &[u8]) -> Result<Option<SnapshotHeader>, Error> {
    let Some(frame) = head.get(PREAMBLE..PREAMBLE + FRAME_HEAD) else { return Ok(None) };
    if !head.starts_with(b"QUORSNAP") {
        return Err(Error::Damaged("it is not in Quorate's format".into()));
    }
    let length = u32::from_le_bytes(frame[1..5].try_into().expect("four bytes")) as usize;
    if length > LONGEST_HEADER {
        return Err(Error::Damaged("its header exceeds the limit".into()));
    }
    let Some(body) = head.get(PREAMBLE + FRAME_HEAD..PREAMBLE + FRAME_HEAD + length) else { return Ok(None) };
    SnapshotHeader::decode(body).map(Some).map_err(|error| Error::Damaged(format!("its header: {error}")))
}

/// Returns what a restore must show. A member that sent no summary is asked for it, and `None` means
/// that it has compacted the revision already.
async fn look(client: &Client, header: &SnapshotHeader) -> Result<Option<Manifest>, Error> {
    let auth = client.auth_status(pb::AuthStatusRequest {}).await;
    let auth_version = auth.map_or(0, |auth| segment::auth_version(auth.enabled, auth.auth_revision));
    let client = &client.timeout(Some(READ_ALL));
    let revision = describe(header).revision;
    let observation = |hash, compacted, keys| Some(Manifest { hash, compacted, keys, auth_version, ..describe(header) });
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
/// With an `owner`, only the files that this cluster may expire do.
pub async fn tidy(
    store: &Store,
    object: &str,
    delete: &[String],
    schedule: Option<&str>,
    prunes: bool,
    since_ms: Option<i64>,
    owner: Option<&Identity>,
) -> Tidied {
    let mut tidied = Tidied::default();
    for old in delete {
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
    let directory = catalog::folder(object);
    if let Some(owner) = owner {
        catalog.retain_expirable(directory, owner);
    }
    if prunes && let Some(withheld) = catalog.withheld_in(directory) {
        tidied.leave(&withheld.name, &Error::Refused(format!("no file expires while this is unreadable ({})", withheld.cause)));
    } else if prunes && let Some((name, error)) = store.delete_all(catalog.remove_expired(directory, schedule, since_ms)).await {
        tidied.leave(&name, &error);
    }
    tidied.windows = catalog.windows(directory);
    tidied.windows.drain(..tidied.windows.len().saturating_sub(MAX_WINDOWS));
    tidied
}
