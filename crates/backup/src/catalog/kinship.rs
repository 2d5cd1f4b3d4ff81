//! Tells a cluster's own backups, and those of the clusters that it was restored from, from all others.

use std::cell::RefCell;
use std::collections::{HashMap, HashSet};

use super::{Ancestries, Catalog, Chain, Choice, History, Position, RestoreTarget, Segment, SegmentGraph, Selection};

/// The retention of backups that record none: the default of `--backup-retention`.
pub(super) const UNRECORDED_RETENTION_MS: i64 = 168 * 3_600_000;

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
    pub(super) fn active_ms(&self) -> i64 {
        let files = self.graph.chains().map(|chain| chain.last.time_ms);
        let fulls = self.fulls.iter().map(|full| full.manifest.seen_ms());
        files.chain(fulls).chain(self.coverage.as_ref().map(|record| record.covered_ms)).max().unwrap_or(0)
    }

    /// Returns the positions of the chains' ends that no other chain has passed.
    fn tips(&self, ancestries: &Ancestries) -> Vec<Position> {
        let ends = || self.graph.chains().map(|chain| chain.last.position);
        ends().filter(|end| !ends().any(|other| *end < other && ancestries.are_related(*end, other))).collect()
    }

    /// Returns true if the last agent's member stopped in an orderly way, and no other has stored a later file.
    fn has_ended(&self, ancestries: &Ancestries) -> bool {
        let Some(record) = self.coverage.as_ref().filter(|record| record.is_final) else { return false };
        Segment::parse(&record.file).is_some_and(|last| {
            let is_later = |chain: Chain| chain.last.time_ms > last.time_ms.max(record.covered_ms);
            self.tips(ancestries).contains(&last.position) && !self.graph.chains().any(is_later)
        })
    }

    /// Returns true if an agent in `epoch` has written here. No copy shares a cluster's current epoch.
    fn is_written_in(&self, epoch: u64) -> bool {
        let files = self.graph.chains().map(|chain| chain.last.position.epoch);
        epoch != 0 && files.chain(self.coverage.as_ref().map(|record| record.epoch)).any(|written| written == epoch)
    }

    /// Returns true if these backups were kept for longer than `retention_ms`.
    fn has_longer_retention(&self, retention_ms: i64, now_ms: i64) -> bool {
        // Release 0.4.0 recorded no retention, and kept two backups beyond it.
        let older = || self.fulls.iter().filter(|full| full.manifest.seen_ms() < now_ms.saturating_sub(retention_ms)).count();
        self.fulls
            .last()
            .and_then(|full| full.manifest.retention_ms)
            .map_or_else(|| older() > 2, |recorded| recorded > retention_ms)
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

    /// Returns false if the cluster may be a copy of the one that backs up to `directory`.
    ///
    /// A cluster that continues a live chain of its own is taken for the original. A clone of an idle cluster does so too,
    /// which matters if it would delete more than the original does.
    pub fn is_original(&self, directory: &str, identity: &Identity, retention_ms: i64) -> bool {
        let is_original = |history: &History| {
            let continues = || history.tips(&self.ancestries).into_iter().any(|tip| identity.contains(tip));
            history.is_written_in(identity.position().epoch)
                || (!history.has_longer_retention(retention_ms, self.now_ms) && continues())
        };
        self.histories
            .iter()
            .filter(|history| history.directory == directory && history.cluster_id == identity.cluster_id)
            .any(is_original)
    }

    /// Returns when an agent that has not stopped in an orderly way was last active in `directory`.
    pub fn active_ms(&self, directory: &str) -> Option<i64> {
        let running =
            self.histories.iter().filter(|history| history.directory == directory && !history.has_ended(&self.ancestries));
        running.map(History::active_ms).max()
    }

    /// Returns why a restore of the newest state would not give exactly that of the chain which ends at `tip`.
    pub fn restore_obstacle(&self, tip: Position) -> Option<String> {
        let is_own = |end: Position| end.epoch == tip.epoch || (end < tip && self.ancestries.are_related(end, tip));
        match self.resolve(RestoreTarget::Newest, Choice::None) {
            Ok(Selection { full, segments, shortfalls, .. }) => {
                let end = segments.last().map_or(full.manifest.position(), |file| file.position);
                let is_foreign = end.is_known() && !is_own(end);
                is_foreign.then(|| "another cluster has stored a newer one".into()).or(shortfalls.into_iter().next())
            }
            Err(why) => Some(why),
        }
    }
}
