//! Builds a catalog from the names of a store's objects and the contents of the small ones.

use std::collections::BTreeMap;

use super::{
    Catalog, Coverage, EpochRecord, FullBackup, History, Manifest, PackName, Segment, SegmentGraph, Unexplained, Withheld, folder,
    parent,
};

/// Collects the contents of a store, without keeping the names of incremental files.
#[derive(Default)]
pub struct Listing {
    catalog: Catalog,
    document_names: Vec<String>,
    /// The snapshots that have no valid manifest so far, and why.
    undescribed: BTreeMap<String, String>,
    /// By directory and cluster ID.
    histories: BTreeMap<(String, String), (History, Vec<Segment>)>,
    /// The object name, the history and the parsed name of each pack whose index is unreadable.
    unreadable_packs: Vec<(String, (String, String), PackName)>,
}

impl Listing {
    /// Adds an object's name. A store lists a pack by its own name only if it cannot read the index.
    pub fn add_name(&mut self, name: &str) {
        let (parent, file) = name.rsplit_once('/').unwrap_or(("", name));
        let is_document = |stem: &str| stem.ends_with(".snapshot") || history_key(stem).is_some();
        match (history_key(parent), Segment::parse(file)) {
            (Some((directory, cluster_id)), Some(segment)) => self.add_file(&directory, &cluster_id, segment),
            (Some(key), None) if let Some(pack) = PackName::parse(file) => self.unreadable_packs.push((name.into(), key, pack)),
            (Some(_), None) if file.ends_with(".segment") => {
                self.add_unexplained(name, "has a name that this release cannot parse")
            }
            (Some(_), None) if file.ends_with(".epoch") => self.document_names.push(name.into()),
            _ if file.ends_with(".snapshot") => drop(self.undescribed.insert(name.into(), "has no manifest".into())),
            _ if name.strip_suffix(".json").is_some_and(is_document) => self.document_names.push(name.into()),
            _ => {}
        }
    }

    /// Adds an incremental file.
    pub fn add_file(&mut self, directory: &str, cluster_id: &str, file: Segment) {
        self.histories.entry((directory.into(), cluster_id.into())).or_default().1.push(file);
    }

    /// Adds the ancestry of an epoch.
    pub fn add_epoch(&mut self, record: &EpochRecord) {
        self.catalog.ancestries.add_record(record);
    }

    /// Adds an object or a directory that may hold a state of the cluster, but cannot be read.
    pub fn add_unexplained(&mut self, name: &str, why: &str) {
        self.catalog.unexplained.push(Unexplained { name: name.into(), why: why.into(), may_hold_data: true });
    }

    /// Adds a pack or a directory that a listing could not read.
    pub fn add_withheld(&mut self, object: Withheld) {
        if object.name.ends_with('/') {
            self.add_unexplained(&object.name, "cannot be listed");
        }
        // Another directory, such as lost+found, hides no part of a known history.
        if object.name.split('/').any(|part| part == "deltas") {
            self.catalog.withheld.push(object);
        }
    }

    /// Returns the objects whose content [`Self::add_document`] needs, once all names are added.
    pub fn take_document_names(&mut self) -> Vec<String> {
        std::mem::take(&mut self.document_names)
    }

    /// Adds a manifest, a coverage record or an epoch record, or the reason why the store did not return it.
    pub fn add_document(&mut self, name: &str, content: Result<&[u8], String>) {
        let stem = name.strip_suffix(".json").unwrap_or(name);
        if let Err(cause) = &content {
            self.catalog.withheld.push(Withheld { name: name.into(), cause: cause.clone() });
        }
        let Err(why) = content.and_then(|json| self.parse(stem, json).map_err(|error| error.to_string())) else { return };
        let is_manifest = stem.ends_with(".snapshot");
        if is_manifest {
            self.catalog.unreadable_manifests.push(name.into());
        }
        if let Some(defect) = self.undescribed.get_mut(stem) {
            *defect = format!("has an unreadable manifest ({why})");
        } else {
            let why = format!("is unreadable ({why})");
            self.catalog.unexplained.push(Unexplained { name: name.into(), why, may_hold_data: is_manifest });
        }
    }

    fn parse(&mut self, stem: &str, json: &[u8]) -> serde_json::Result<()> {
        if stem.ends_with(".epoch") {
            self.add_epoch(&serde_json::from_slice(json)?);
        } else if let Some(key) = history_key(stem) {
            let coverage: Coverage = serde_json::from_slice(json)?;
            self.histories.entry(key).or_default().0.coverage = Some(coverage);
        } else {
            let manifest = Manifest::parse(json)?;
            let is_missing = self.undescribed.remove(stem).is_none();
            self.add_full(FullBackup { name: stem.into(), manifest, is_missing, defect: None });
        }
        Ok(())
    }

    /// Returns the snapshots without a valid manifest, and why, once all documents are added.
    pub fn take_undescribed(&mut self) -> BTreeMap<String, String> {
        std::mem::take(&mut self.undescribed)
    }

    /// Adds a full backup.
    pub fn add_full(&mut self, mut full: FullBackup) {
        self.catalog.ancestries.add(&full.manifest.ancestry, full.manifest.covered_ms);
        // The first term shows how the cluster began.
        let founding = full.manifest.ancestry.first().copied().filter(|first| first.term == 1 && full.manifest.ancestry.len() > 1);
        full.manifest.keep_only_position();
        full.manifest.ancestry.splice(..0, founding);
        let key = (folder(&full.name).into(), full.manifest.cluster_id.clone());
        self.histories.entry(key).or_default().0.fulls.push(full);
    }

    /// Builds the catalog. It treats times after `now_ms` as wrong.
    pub fn finish(self, now_ms: i64) -> Catalog {
        let mut catalog = Catalog { now_ms, ..self.catalog };
        for (name, key, pack) in self.unreadable_packs {
            let why = match catalog.withheld.iter().find(|object| object.name == name) {
                Some(object) => format!("is unreadable ({})", object.cause),
                None => "is a pack of incremental files whose index is damaged".into(),
            };
            // A later file shows the loss as a gap, which fails exactly the restores that need the pack.
            let is_continued = self.histories.get(&key).is_some_and(|(_, files)| files.iter().any(|it| it.after > pack.last_after));
            catalog.unexplained.push(Unexplained { name, why, may_hold_data: !is_continued });
        }
        for ((directory, cluster_id), (mut history, files)) in self.histories {
            history.fulls.sort_by_key(|full| (full.manifest.seen_ms(), full.manifest.revision, full.name.clone()));
            let graph = SegmentGraph::new(files);
            // The agent checked these links, so they replace a lost record.
            graph.epoch_changes().for_each(|change| catalog.ancestries.add(&change, 0));
            catalog.histories.push(History { directory, cluster_id, graph, ..history });
        }
        let start_ms = |history: &History| {
            let files = history.graph.chains().map(|chain| chain.last.time_ms);
            history.fulls.iter().map(|full| full.manifest.seen_ms()).chain(files).min()
        };
        catalog.histories.sort_by_cached_key(|history| (parent(&history.directory).to_string(), start_ms(history)));
        catalog
    }
}

/// Splits `DIR/deltas/ID` into the directory and the cluster ID.
fn history_key(path: &str) -> Option<(String, String)> {
    let (directory, id) = path.rsplit_once("deltas/")?;
    (folder(directory) == directory && u64::from_str_radix(id, 16).is_ok()).then(|| (directory.into(), id.into()))
}
