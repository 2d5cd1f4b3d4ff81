//! Tells a cluster's own backups, and those of the clusters that it was restored from, from all others.

use std::cell::RefCell;
use std::collections::{HashMap, HashSet};

use super::{Ancestries, Catalog, Choice, History, Position, RestoreTarget, Segment, SegmentGraph, Selection};

/// The retention of backups that record none: the default of `--backup-retention`.
const UNRECORDED_RETENTION_MS: i64 = 168 * 3_600_000;

/// What a running cluster knows about its past. A cluster ID alone proves nothing, because equal flags give equal IDs.
#[derive(Clone, Debug, Default)]
pub struct Identity {
    /// The cluster ID, in hexadecimal.
    pub cluster_id: String,
    /// The ends of its epochs, oldest first.
    pub ancestry: Vec<Position>,
    /// The cluster ID and the newest epochs of each state that it was restored from.
    pub predecessors: Vec<(String, Vec<Position>)>,
}

impl Identity {
    /// Returns the cluster's current position.
    pub fn position(&self) -> Position {
        self.ancestry.last().copied().unwrap_or_default()
    }

    /// Returns the cluster ID and the ancestry of each predecessor, and of the cluster itself.
    fn generations(&self) -> impl Iterator<Item = (&str, &[Position])> {
        let predecessors = self.predecessors.iter().map(|(id, ancestry)| (id.as_str(), ancestry.as_slice()));
        predecessors.chain([(self.cluster_id.as_str(), self.ancestry.as_slice())])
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
        let ends = identity.generations().filter_map(|(_, ancestry)| ancestry.iter().rfind(|end| end.is_known()));
        let (roots, cluster_ids) =
            (ends.map(|end| ancestries.root(*end)).collect(), identity.generations().map(|(id, _)| id).collect());
        Self { ancestries, roots, cluster_ids, epochs: RefCell::default() }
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
        identity.generations().for_each(|(_, ancestry)| self.ancestries.add(ancestry, 0));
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

    /// Returns when another agent was last active in `directory`, if the cluster may be a copy of one that still runs.
    ///
    /// A cluster that continues a chain of its own is taken for the original. A clone of an idle cluster does so too, which
    /// matters if it would delete more than the original does.
    pub fn original_active_ms(&self, directory: &str, identity: &Identity, retention_ms: i64) -> Option<i64> {
        let histories = || self.histories.iter().filter(|history| history.directory == directory);
        let is_original = |history: &History| {
            let is_writing =
                history.coverage.as_ref().is_some_and(|record| record.epoch != 0 && record.epoch == identity.position().epoch);
            let deletes_more = history.fulls.last().and_then(|full| full.manifest.retention_ms) > Some(retention_ms);
            is_writing || (!deletes_more && history.graph.chains().any(|chain| identity.contains(chain.last.position)))
        };
        if histories().filter(|history| history.cluster_id == identity.cluster_id).any(is_original) {
            return None;
        }
        histories().filter(|history| !history.has_ended()).map(History::active_ms).max()
    }

    /// Returns why a restore of the newest state would not give the state of the chain that ends at `tip`, if another
    /// cluster's backups are the cause.
    pub fn rivalry(&self, tip: Position) -> Option<String> {
        let positions = || self.histories.iter().flat_map(History::positions);
        let is_own =
            |position: Position| position.epoch == tip.epoch || (position < tip && self.ancestries.are_related(position, tip));
        if !tip.is_known() || positions().filter(|position| position.is_known()).all(is_own) {
            return None;
        }
        match self.resolve(RestoreTarget::Newest, Choice::None) {
            Ok(Selection { full, segments, .. }) => {
                let end = segments.last().map_or(full.manifest.position(), |file| file.position);
                (!is_own(end)).then(|| "it gives another cluster's state".into())
            }
            Err(why) => Some(why),
        }
    }
}
