//! Tells a cluster's own backups, and those of the clusters that it was restored from, from all others.

use std::cell::RefCell;
use std::collections::{HashMap, HashSet};

use super::{Ancestries, Catalog, History, Position, Segment, SegmentGraph};

/// The retention of backups that record none: the default of `--backup-retention`.
const UNRECORDED_RETENTION_MS: i64 = 168 * 3_600_000;

/// What a running cluster knows about its past. A cluster ID alone proves nothing, because equal flags give equal IDs.
#[derive(Clone, Debug, Default)]
pub struct Identity {
    /// The cluster ID, in hexadecimal.
    pub cluster_id: String,
    /// The ends of its epochs, oldest first.
    pub ancestry: Vec<Position>,
    /// The cluster ID and the position of each state that it was restored from.
    pub predecessors: Vec<(String, Position)>,
}

impl Identity {
    /// Returns the cluster's current position.
    pub fn position(&self) -> Position {
        self.ancestry.last().copied().unwrap_or_default()
    }

    fn contains(&self, position: Position) -> bool {
        self.ancestry.iter().any(|end| end.covers(position))
    }
}

/// Recognizes the objects of a cluster and of its predecessors.
pub struct Kin<'a> {
    ancestries: &'a Ancestries,
    roots: HashSet<u64>,
    cluster_ids: HashSet<&'a str>,
    /// The verdict for each epoch so far.
    epochs: RefCell<HashMap<u64, bool>>,
}

impl<'a> Kin<'a> {
    fn new(ancestries: &'a Ancestries, identity: &'a Identity) -> Self {
        let own = identity.ancestry.iter().rfind(|end| end.is_known()).copied().unwrap_or_default();
        let states =
            || identity.predecessors.iter().map(|(id, at)| (id.as_str(), *at)).chain([(identity.cluster_id.as_str(), own)]);
        let roots = states().map(|(_, position)| ancestries.root(position)).collect();
        Self { ancestries, roots, cluster_ids: states().map(|(id, _)| id).collect(), epochs: RefCell::default() }
    }

    /// Returns true for a state of the cluster or of a predecessor. Objects of 0.3.0 or earlier have only a cluster ID.
    pub fn includes(&self, cluster_id: &str, position: Position) -> bool {
        if !position.is_known() {
            return self.cluster_ids.contains(cluster_id);
        }
        *self.epochs.borrow_mut().entry(position.epoch).or_insert_with(|| self.roots.contains(&self.ancestries.root(position)))
    }
}

impl History {
    /// Returns the positions of the full backups and of each chain's last file.
    pub fn positions(&self) -> impl Iterator<Item = Position> {
        self.fulls.iter().map(|full| full.manifest.position()).chain(self.graph.chains().map(|chain| chain.last.position))
    }

    /// Returns the last time at which an agent is known to have worked on this history.
    fn active_ms(&self) -> i64 {
        let files = self.graph.chains().map(|chain| chain.last.time_ms);
        let fulls = self.fulls.iter().map(|full| full.manifest.seen_ms());
        files.chain(fulls).chain(self.coverage.as_ref().map(|record| record.covered_ms)).max().unwrap_or(0)
    }

    /// Returns true if the last agent stopped in an orderly way, and no other has stored a later file.
    fn has_ended(&self) -> bool {
        let last = self.coverage.as_ref().filter(|record| record.is_final).and_then(|record| Segment::parse(&record.file));
        last.is_some_and(|last| self.graph.chains().all(|chain| chain.last.position <= last.position))
    }

    fn retention_ms(&self) -> i64 {
        self.fulls.last().and_then(|full| full.manifest.retention_ms).unwrap_or(UNRECORDED_RETENTION_MS)
    }
}

impl Catalog {
    /// Returns the test for the objects of `identity`. [`Self::retain_kin`] must have run.
    pub fn kin<'a>(&'a self, identity: &'a Identity) -> Kin<'a> {
        Kin::new(&self.ancestries, identity)
    }

    /// Keeps only the objects in `directory` of the cluster and its predecessors. Returns true if it had others.
    pub fn retain_kin(&mut self, directory: &str, identity: &Identity) -> bool {
        self.ancestries.add(&identity.ancestry, 0);
        self.histories.retain(|history| history.directory == directory);
        let (kin, mut has_others) = (Kin::new(&self.ancestries, identity), false);
        for History { cluster_id, fulls, graph, .. } in &mut self.histories {
            let count = fulls.len() + graph.files().len();
            fulls.retain(|full| kin.includes(cluster_id, full.manifest.position()));
            let mut files = std::mem::take(graph).into_files();
            files.retain(|file| kin.includes(cluster_id, file.position));
            has_others |= fulls.len() + files.len() < count;
            *graph = SegmentGraph::new(files);
        }
        self.histories.retain(|history| history.positions().next().is_some());
        has_others
    }

    /// Works like [`Self::retain_kin`], but also drops each predecessor whose own retention period has not passed
    /// since its last activity. It may still be running, and this cluster may be a drill with a shorter retention.
    pub fn retain_expirable(&mut self, directory: &str, identity: &Identity) {
        self.retain_kin(directory, identity);
        let now_ms = self.now_ms;
        self.histories.retain(|history| {
            let is_own =
                history.cluster_id == identity.cluster_id && history.positions().any(|position| identity.contains(position));
            is_own || history.active_ms().saturating_add(history.retention_ms()) < now_ms
        });
    }

    /// Returns when the original was last active, if the cluster may be a copy of one that still runs. A cluster that
    /// continues a chain of its own is no copy.
    pub fn original_active_ms(&self, identity: &Identity) -> Option<i64> {
        let mut own = self.histories.iter().filter(|history| history.cluster_id == identity.cluster_id);
        if own.any(|history| history.graph.chains().any(|chain| identity.contains(chain.last.position))) {
            return None;
        }
        self.histories.iter().filter(|history| !history.has_ended()).map(History::active_ms).max()
    }
}
