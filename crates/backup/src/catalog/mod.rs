//! The catalog of a backup store: its histories and the states that they can restore. This module performs no I/O.
//! `crates/backup/src/DESIGN.md` has the rules.
//!
//! ```text
//! DIR/TIME-NAME-UID.snapshot                                      a full backup
//! DIR/TIME-NAME-UID.snapshot.json                                 its manifest, written last
//! DIR/deltas/ID/AFTER-REVISION-TIME-PREVIOUS-OWN-POSITION.segment an incremental file
//! DIR/deltas/ID/LAST-pack-FIRST-HEAD-HASH.segment                 a pack of older incremental files
//! DIR/deltas/ID/TERM-EPOCH.epoch                                  the ancestry of an epoch's files
//! DIR/deltas/ID.json                                              the incremental agent's coverage record
//! DIR/deltas/RANDOM.location                                      the marker of a cluster with `--backup-url`
//! ```
//! No object refers to `DIR`, so a directory can be copied anywhere. Other objects are neither read nor deleted.

mod ancestry;
mod clock;
mod faults;
mod kinship;
mod line;
mod lineage;
mod listing;
mod prune;
mod resolve;
mod segment;
mod summary;
#[cfg(test)]
mod tests;
mod timeline;

use std::collections::BTreeSet;

use quorate_client::proto::segment::MAX_CLOCK_SKEW_MS;
use serde::{Deserialize, Serialize};

pub use ancestry::{Ancestries, EpochRecord, Position};
pub use faults::{Unexplained, Withheld, abridge};
pub use kinship::{Identity, Kin};
pub use lineage::Lineage;
pub use listing::Listing;
pub use resolve::{Choice, RestoreTarget, Selection, not_covered};
pub use segment::{Chain, PackName, RESTART, Segment, SegmentGraph};
pub use summary::Summary;

/// Limits the directories that an error message names.
const MAX_CANDIDATES: usize = 10;
/// The `schedule` of the full backups of `--backup-url`, and the end of their names.
pub const CONTINUOUS: &str = "continuous";

/// What is known of a full backup; also the last words of the agent that took it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Manifest {
    /// The revision whose state it is.
    pub revision: i64,
    /// The cluster's entry clock at it, milliseconds since 1970.
    #[serde(default)]
    pub time_ms: i64,
    /// The backup holds every write acknowledged before this time, by the agent's clock. 0 if unknown.
    #[serde(default)]
    pub covered_ms: i64,
    /// The store's cluster id, hexadecimal.
    #[serde(rename = "clusterID")]
    pub cluster_id: String,
    /// The member's version.
    pub version: String,
    /// Bytes of the content.
    pub size: i64,
    /// Digest of the content, hexadecimal.
    pub sha256: String,
    /// HashKV at the revision.
    #[serde(default)]
    pub hash: u32,
    /// The compaction revision that the hash was taken at.
    #[serde(default)]
    pub compacted: i64,
    /// Keys alive at the revision.
    #[serde(default)]
    pub keys: i64,
    /// The schedule it was made by.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub schedule: Option<String>,
    /// It was taken before a restore replaced the data.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub safety: bool,
    /// The id of the key it is encrypted with.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// The ends of the state's epochs, oldest first. Releases up to 0.3.0 omit it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ancestry: Vec<Position>,
    /// Exceeds that of every manifest that was in the directory before. 0 if unknown.
    #[serde(default)]
    pub sequence: u32,
    /// The `--backup-retention` of the members that took it. A cluster that is restored from it keeps it that long.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retention_ms: Option<i64>,
    /// The member's `segment::auth_version` just after the snapshot. 0 if unknown.
    #[serde(default)]
    pub auth_version: u64,
}

impl Manifest {
    /// Parses a manifest, which an editor may have saved with a byte order mark.
    pub fn parse(json: &[u8]) -> serde_json::Result<Self> {
        serde_json::from_str(&quorate_cli::text::decode(json).map_err(serde_json::Error::io)?)
    }

    /// Returns the log position of the state.
    pub fn position(&self) -> Position {
        self.ancestry.last().map(|end| end.or_default()).unwrap_or_default()
    }

    /// Drops the earlier epochs, which can take 30 KiB.
    pub fn keep_only_position(&mut self) {
        self.ancestry = self.ancestry.pop().into_iter().collect();
    }

    /// Returns the entry clock, or 0 if it was ahead of the agent's clock.
    fn confirmed_time_ms(&self) -> i64 {
        let is_ahead = self.covered_ms > 0 && self.time_ms > self.covered_ms.saturating_add(MAX_CLOCK_SKEW_MS);
        if is_ahead { 0 } else { self.time_ms.max(0) }
    }

    /// Returns when the backup was taken, by the agent's clock if that is recorded.
    pub fn seen_ms(&self) -> i64 {
        if self.covered_ms > 0 { self.covered_ms } else { self.time_ms }
    }
}

/// A full backup and where it is.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct FullBackup {
    /// The object's name.
    pub name: String,
    /// Its manifest.
    #[serde(flatten)]
    pub manifest: Manifest,
    /// Only the manifest was listed.
    #[serde(rename = "missing")]
    pub is_missing: bool,
    /// Why no restore can start from it, as the rest of a sentence whose subject is its name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub defect: Option<String>,
}

impl FullBackup {
    /// Returns true unless the backup is known to be missing or damaged.
    pub fn is_usable(&self) -> bool {
        !self.is_missing && self.defect.is_none()
    }

    /// Returns true if `--backup-url` took it, which stores an incremental file first.
    pub fn is_continuous(&self) -> bool {
        self.name.ends_with(&format!("-{CONTINUOUS}.snapshot"))
    }
}

/// The incremental agent's record of its progress. It proves that a cluster was idle after its last file.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Coverage {
    /// The name of the last incremental file.
    pub file: String,
    /// The revision at which that file's chain starts.
    pub since: i64,
    /// The chain holds every write acknowledged before this time, by the agent's clock.
    pub covered_ms: i64,
    /// The agent wrote this record as its member stopped.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_final: bool,
    /// The ID of the epoch that the agent's member was in, or 0.
    #[serde(default)]
    pub epoch: u64,
    /// The key of the agent's files.
    #[serde(default)]
    pub key: KeyPeriod,
}

/// The key with which a chain's newest files are encrypted.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct KeyPeriod {
    pub id: Option<String>,
    /// Earlier files may have another key. 0 if none is known to.
    pub since_ms: i64,
}

/// The backups of one cluster ID in one directory. A disk rollback or a clone gives it several branches.
#[derive(Debug, Default)]
pub struct History {
    /// The directory, ending in a slash.
    pub directory: String,
    /// The cluster ID, in hexadecimal.
    pub cluster_id: String,
    /// The full backups, oldest first.
    pub fulls: Vec<FullBackup>,
    /// The incremental files.
    pub graph: SegmentGraph,
    /// The incremental agent's last record.
    pub coverage: Option<Coverage>,
}

/// The backups under one prefix of a store.
#[derive(Debug, Default)]
pub struct Catalog {
    /// The histories, by cluster name and then oldest first.
    pub histories: Vec<History>,
    /// The epochs of all histories.
    pub ancestries: Ancestries,
    /// The objects that belong to no history.
    pub unexplained: Vec<Unexplained>,
    /// The manifests that cannot be read or parsed.
    pub unreadable_manifests: Vec<String>,
    /// The packs, manifests and records that the catalog lacks although they may be intact.
    pub withheld: Vec<Withheld>,
    now_ms: i64,
}

impl Catalog {
    /// Keeps the histories of the cluster that `location` names: a backup, its directory, or the parent
    /// of the directories of one cluster name.
    ///
    /// # Errors
    /// If the backup is unknown, or the backups are further below `location`.
    pub fn retain_cluster(&mut self, location: &str) -> Result<(), String> {
        let directories = |matches: &dyn Fn(&History) -> bool| -> BTreeSet<String> {
            self.histories.iter().filter(|history| matches(history)).map(|history| history.directory.clone()).collect()
        };
        let own: Vec<_> = self.histories.iter().filter(|history| history.directory == folder(location)).collect();
        let kept = if folder(location) != location {
            self.fulls()
                .find(|full| full.name == location && full.defect.is_none())
                .ok_or_else(|| format!("{location} has no manifest: it is incomplete, or too old to continue from"))?;
            // A cluster that adopted the volumes continues with the same ID in another directory.
            directories(&|history| own.iter().any(|own| own.cluster_id == history.cluster_id))
        } else {
            directories(&|history| {
                if own.is_empty() { parent(&history.directory) == location } else { history.directory == location }
            })
        };
        // The cluster may have moved from `--backup-url` to the operator, which writes to `UID/` below it.
        let own_end_ms = own.iter().map(|history| history.active_ms()).max().unwrap_or(i64::MAX);
        let later = directories(&|history| {
            is_uid(&history.directory) && parent(&history.directory) == location && history.active_ms() > own_end_ms
        });
        self.unexplained.retain(|object| {
            object.name.starts_with(folder(location)) && own.is_empty()
                || kept.iter().any(|kept| object.name.strip_prefix(kept).is_some_and(is_in_cluster_directory))
        });
        let why = "has later backups, which are restored only if you name that directory";
        self.unexplained.extend(later.into_iter().map(|name| Unexplained { name, why: why.into(), may_hold_data: true }));
        self.withheld.retain(|object| kept.is_empty() || kept.iter().any(|kept| object.is_in(kept)));
        if kept.is_empty() && !self.histories.is_empty() {
            let candidates: Vec<_> = directories(&|_| true).into_iter().take(MAX_CANDIDATES).collect();
            return Err(format!("the directory holds no full backup; directories with backups: {}", candidates.join(", ")));
        }
        self.histories.retain(|history| kept.contains(&history.directory));
        Ok(())
    }

    /// Returns true if a directory directly below `directory` has a full backup. A restore of `directory` may select it.
    pub fn has_fulls_below(&self, directory: &str) -> bool {
        self.fulls().map(|full| folder(&full.name)).any(|own| own != directory && parent(own) == directory)
    }

    /// Keeps the full backups that match.
    pub fn retain_fulls(&mut self, matches: impl Fn(&FullBackup) -> bool) {
        self.histories.iter_mut().for_each(|history| history.fulls.retain(&matches));
    }

    /// Returns the full backups of all histories.
    pub fn fulls(&self) -> impl Iterator<Item = &FullBackup> {
        self.histories.iter().flat_map(|history| &history.fulls)
    }

    /// Records that no restore can start from the full backup `object`.
    pub fn mark_unusable(&mut self, object: &str, why: &str) {
        let fulls = self.histories.iter_mut().flat_map(|history| &mut history.fulls);
        fulls.filter(|full| full.name == object).for_each(|full| full.defect = Some(why.into()));
    }

    /// Returns the highest revision of which the store has any evidence.
    pub fn highest_revision(&self) -> Option<i64> {
        let files = self.histories.iter().flat_map(|history| {
            let recorded = history.coverage.as_ref().and_then(|record| Segment::parse(&record.file));
            history.graph.files().last().copied().into_iter().chain(recorded)
        });
        self.fulls().map(|full| full.manifest.revision).chain(files.map(|file| file.revision)).max()
    }
}

/// Returns true if `name`, relative to a cluster's directory, is not in the directory of another cluster.
fn is_in_cluster_directory(name: &str) -> bool {
    !name.contains('/') || name.starts_with("deltas/")
}

/// Returns the prefix that holds all backups of the cluster at `location`, including those in its other `UID/` directories.
pub fn scope(location: &str) -> &str {
    let directory = folder(location);
    if is_uid(directory) && directory.matches('/').count() >= 3 { parent(directory) } else { directory }
}

fn is_uid(directory: &str) -> bool {
    directory[parent(directory).len()..].split('-').map(str::len).eq([8, 4, 4, 4, 13])
}

/// Returns `location` as a directory: without empty parts, and with a slash at its end.
pub fn directory(location: &str) -> String {
    location.split('/').filter(|part| !["", "."].contains(part)).flat_map(|part| [part, "/"]).collect()
}

/// The folder of an object's name, with a slash at its end; a folder's name is its own.
pub fn folder(object: &str) -> &str {
    object.rfind('/').map_or("", |slash| &object[..=slash])
}

fn parent(directory: &str) -> &str {
    folder(directory.trim_end_matches('/'))
}

/// The name of a full backup's manifest.
pub fn manifest_name(object: &str) -> String {
    format!("{object}.json")
}

/// Returns the directory of a history's incremental files.
pub fn segment_directory(directory: &str, cluster_id: &str) -> String {
    format!("{directory}deltas/{cluster_id}/")
}

/// Returns the name of the record of `position`'s epoch, in the directory of the incremental files.
pub fn epoch_record_name(segment_directory: &str, position: Position) -> String {
    format!("{segment_directory}{}-{:016x}.epoch", position.term, position.epoch)
}

/// Returns the name of a history's coverage record.
pub fn coverage_name(directory: &str, cluster_id: &str) -> String {
    format!("{directory}deltas/{cluster_id}.json")
}

/// Formats Unix milliseconds as RFC 3339. The results sort by time.
pub fn format_time(time_ms: i64) -> String {
    jiff::Timestamp::from_millisecond(time_ms).map_or_else(|_| format!("{time_ms} ms"), |time| format!("{time:.3}"))
}
