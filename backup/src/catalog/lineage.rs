//! Finds the backups and incremental files that a verification can compare with one full backup.

use super::history::Span;
use super::resolve::check_later_chains;
use super::segment::RESTART;
use super::{Catalog, Manifest};

/// One chain of incremental files, and the full backups that it continues.
#[derive(Debug, PartialEq)]
pub struct Lineage {
    /// The manifests of the full backups, oldest first.
    pub manifests: Vec<Manifest>,
    /// The chain's last revision.
    pub last_revision: i64,
}

impl Catalog {
    /// Returns the lineage of the full backup `object`, or `None` if no incremental file continues it.
    ///
    /// A new chain after a gap is no damage: the members had discarded the revisions before it.
    ///
    /// # Errors
    /// If a file after the history's newest full backup names a predecessor that is lost.
    pub fn lineage(&self, object: &str) -> Result<Option<Lineage>, String> {
        let Some(history) = self.history_of(object) else { return Ok(None) };
        let spans: Vec<Span<'_>> = history.spans().collect();
        if let Some(newest) = spans.iter().max_by_key(|span| (span.last_write_ms, span.last_revision)) {
            let orphans = history.graph.chains().filter(|chain| !matches!(chain.first.previous, 0 | RESTART));
            check_later_chains(newest, history, orphans)?;
        }
        let last_file = spans.iter().find(|span| span.full.name == object).and_then(|span| span.last_file);
        Ok(last_file.map(|last| Lineage {
            manifests: spans.iter().filter(|span| span.last_file == last_file).map(|span| span.full.manifest.clone()).collect(),
            last_revision: last.revision,
        }))
    }
}
