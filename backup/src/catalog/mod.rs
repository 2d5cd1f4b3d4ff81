//! The catalog of a backup store: its histories and the states that they can restore. This module performs no I/O.
//!
//! ```text
//! DIR/TIME-NAME-UID.snapshot                                 a full backup
//! DIR/TIME-NAME-UID.snapshot.json                            its manifest, written last
//! DIR/deltas/ID/AFTER-REVISION-TIME-PREVIOUS-OWN.segment     an incremental file
//! DIR/deltas/ID.json                                         the incremental agent's coverage record
//! ```
//! No object refers to `DIR`, so a directory can be copied anywhere. Other objects are neither read nor deleted.

mod history;
mod lineage;
mod prune;
mod resolve;
mod segment;
mod summary;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

pub use history::History;
pub use lineage::Lineage;
pub use resolve::{RestoreTarget, Selection, not_covered};
pub use segment::{Chain, RESTART, Segment, SegmentGraph};
pub use summary::Summary;

/// Limits the directories that an error message names.
const MAX_CANDIDATES: usize = 10;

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
}

impl Manifest {
    /// Parses a manifest, which an editor may have saved with a byte order mark.
    pub fn parse(json: &[u8]) -> serde_json::Result<Self> {
        serde_json::from_slice(json.strip_prefix(b"\xef\xbb\xbf").unwrap_or(json))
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
}

/// The incremental agent's record of its progress. It proves that a cluster was idle after its last file.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Coverage {
    /// The name of the last incremental file.
    pub file: String,
    /// The revision at which that file's chain starts.
    pub since: i64,
    /// The chain holds every write acknowledged before this time, by the agent's clock.
    pub covered_ms: i64,
}

/// Collects the contents of a store, without keeping the names of incremental files.
#[derive(Default)]
pub struct Listing {
    catalog: Catalog,
    document_names: Vec<String>,
    snapshots: BTreeSet<String>,
    /// By directory and cluster ID.
    histories: BTreeMap<(String, String), (History, Vec<Segment>)>,
}

impl Listing {
    /// Adds an object's name.
    pub fn add_name(&mut self, name: &str) {
        self.catalog.objects += 1;
        let (parent, file) = name.rsplit_once('/').unwrap_or(("", name));
        if let Some((segment, key)) = Segment::parse(file).zip(history_key(parent)) {
            self.histories.entry(key).or_default().1.push(segment);
        } else if name.ends_with(".snapshot") {
            self.snapshots.insert(name.into());
        } else if name.strip_suffix(".json").is_some_and(|stem| stem.ends_with(".snapshot") || history_key(stem).is_some()) {
            self.document_names.push(name.into());
        }
    }

    /// Returns the objects whose content [`Self::add_document`] needs, once all names are added.
    pub fn take_document_names(&mut self) -> Vec<String> {
        std::mem::take(&mut self.document_names)
    }

    /// Adds a manifest or a coverage record.
    pub fn add_document(&mut self, name: &str, content: &[u8]) {
        let stem = name.trim_end_matches(".json");
        if let Some(key) = history_key(stem) {
            self.histories.entry(key).and_modify(|(history, _)| history.coverage = serde_json::from_slice(content).ok());
        } else if let Ok(manifest) = Manifest::parse(content) {
            let (history, _) = self.histories.entry((folder(name).into(), manifest.cluster_id.clone())).or_default();
            history.fulls.push(FullBackup { name: stem.into(), manifest, is_missing: !self.snapshots.contains(stem) });
        } else {
            self.catalog.unreadable.push(name.into());
        }
    }
}

/// Splits `DIR/deltas/ID` into the directory and the cluster ID.
fn history_key(path: &str) -> Option<(String, String)> {
    let (directory, id) = path.rsplit_once("deltas/")?;
    (folder(directory) == directory && u64::from_str_radix(id, 16).is_ok()).then(|| (directory.into(), id.into()))
}

/// The backups under one prefix of a store.
#[derive(Debug, Default)]
pub struct Catalog {
    /// The histories, by cluster name and then oldest first.
    pub histories: Vec<History>,
    /// The manifests that cannot be parsed.
    pub unreadable: Vec<String>,
    /// The number of objects of any kind.
    pub objects: usize,
}

impl Catalog {
    /// Builds the catalog.
    pub fn new(Listing { mut catalog, histories, .. }: Listing) -> Self {
        for ((directory, cluster_id), (mut history, files)) in histories {
            history.fulls.sort_by_key(|full| (full.manifest.time_ms, full.manifest.revision, full.name.clone()));
            catalog.histories.push(History { directory, cluster_id, graph: SegmentGraph::new(files), ..history });
        }
        let start_ms = |history: &History| history.points().map(|(_, time_ms)| time_ms).min();
        catalog.histories.sort_by_cached_key(|history| (parent(&history.directory).to_string(), start_ms(history)));
        catalog
    }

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
            self.history_of(location)
                .ok_or_else(|| format!("{location} has no manifest: it is incomplete, or too old to continue from"))?;
            // A cluster that adopted the volumes continues with the same ID in another directory.
            directories(&|history| own.iter().any(|own| own.cluster_id == history.cluster_id))
        } else {
            directories(&|history| {
                if own.is_empty() { parent(&history.directory) == location } else { history.directory == location }
            })
        };
        if kept.is_empty() && !self.histories.is_empty() {
            let candidates: Vec<_> = directories(&|_| true).into_iter().take(MAX_CANDIDATES).collect();
            return Err(format!("the directory holds no full backup; directories with backups: {}", candidates.join(", ")));
        }
        self.histories.retain(|history| kept.contains(&history.directory));
        Ok(())
    }

    /// Keeps the full backups that match.
    pub fn retain_fulls(&mut self, matches: impl Fn(&FullBackup) -> bool) {
        self.histories.iter_mut().for_each(|history| history.fulls.retain(&matches));
    }

    /// Returns the history of the full backup `object`.
    pub fn history_of(&self, object: &str) -> Option<&History> {
        self.histories.iter().find(|history| history.fulls.iter().any(|full| full.name == object))
    }

    /// Returns the highest revision in any file.
    pub fn highest_revision(&self) -> Option<i64> {
        self.histories.iter().flat_map(History::points).map(|(revision, _)| revision).max()
    }
}

/// Returns the prefix to list for a restore. A time may select another `UID/` directory than that of a named backup.
pub fn scope(location: &str, target: RestoreTarget) -> &str {
    let directory = folder(location);
    let is_uid = directory[parent(directory).len()..].split('-').map(str::len).eq([8, 4, 4, 4, 13]);
    let is_widened =
        matches!(target, RestoreTarget::Time(_)) && directory != location && is_uid && directory.matches('/').count() >= 3;
    if is_widened { parent(directory) } else { directory }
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

/// Returns the name of a history's coverage record.
pub fn coverage_name(directory: &str, cluster_id: &str) -> String {
    format!("{directory}deltas/{cluster_id}.json")
}

/// Formats Unix milliseconds as RFC 3339. The results sort by time.
pub fn format_time(time_ms: i64) -> String {
    jiff::Timestamp::from_millisecond(time_ms).map_or_else(|_| format!("{time_ms} ms"), |time| format!("{time:.3}"))
}
