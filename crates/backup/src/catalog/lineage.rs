//! Finds the backups and incremental files that a verification can compare with one full backup.

use super::line::Line;
use super::resolve::gap;
use super::{Catalog, Manifest, RESTART, folder};

/// One chain of incremental files, and the full backups that it continues.
#[derive(Debug, PartialEq)]
pub struct Lineage {
    /// The manifests of the full backups, oldest first.
    pub manifests: Vec<Manifest>,
    /// The chain's last revision.
    pub last_revision: i64,
    /// The chain's newest epoch, if it is recorded.
    pub branch: Option<u64>,
}

impl Catalog {
    /// Returns the lineage of the full backup `object`, or `None` if no incremental file continues it.
    ///
    /// A new chain after a gap is no damage: the members had discarded the revisions before it.
    ///
    /// # Errors
    /// If a file after the branch's newest full backup names a predecessor that is lost.
    pub fn lineage(&self, object: &str) -> Result<Option<Lineage>, String> {
        let timeline = self.timeline_of(folder(object));
        let own = timeline.lines.iter().filter(|line| line.fulls().any(|(_, full)| full.name == object));
        let Some(own) = own.reduce(|own, line| if timeline.is_later(line, own) { line } else { own }) else { return Ok(None) };
        let mut later = timeline.lines.iter().filter(|line| timeline.is_on(own, line));
        let newest = later.clone().find(|line| line.fulls().next().is_some()).unwrap_or(own);
        let is_orphan = |line: &&Line<'_>| {
            line.chain.is_some_and(|chain| !matches!(chain.first.previous, 0 | RESTART))
                && line.head.revision > newest.head.revision
        };
        if let Some(orphan) = later.rfind(is_orphan) {
            return Err(gap(&timeline, newest, orphan));
        }
        Ok(own.chain.map(|chain| Lineage {
            manifests: own.fulls().map(|(_, full)| full.manifest.clone()).collect(),
            last_revision: chain.last.revision,
            branch: Some(chain.last.position.epoch).filter(|epoch| *epoch != 0),
        }))
    }
}
