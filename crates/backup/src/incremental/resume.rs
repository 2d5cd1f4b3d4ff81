//! Finds the stored file that a member's history continues.

use quorate_client::proto::segment::MAX_CLOCK_SKEW_MS;

use crate::catalog::{self, Coverage, Position, Segment, SegmentGraph};
use crate::encryption::Error::{NoKey, WrongKey};
use crate::store::Store;
use crate::{Error, now_ms};

/// The end of the chain that the agent is writing.
#[derive(Clone, Debug, Default)]
pub(super) struct ChainEnd {
    pub cluster: u64,
    /// The revision at which the chain starts.
    pub since: i64,
    /// The last file. Before the first one, only its revision is set.
    pub file: Segment,
    pub hash: Vec<u8>,
    /// The coverage that an earlier agent recorded for a file of this chain, or 0.
    pub inherited_coverage_ms: i64,
    /// When the chain got the agent's key, or 0.
    pub key_since_ms: i64,
}

/// A member's state after a read.
pub(super) struct MemberState {
    pub cluster: u64,
    pub revision: i64,
    pub ancestry: Vec<Position>,
}

impl MemberState {
    pub fn position(&self) -> Position {
        self.ancestry.last().map(|end| end.or_default()).unwrap_or_default()
    }

    /// Returns true if the member's history contains `file`, or may contain one that has no position.
    pub fn continues(&self, file: &Segment) -> bool {
        let is_ancestor = || self.ancestry.iter().any(|end| end.covers(file.position));
        file.revision <= self.revision && (!file.position.is_known() || is_ancestor())
    }

    /// Returns the newest file that the member continues, and the start of its chain.
    fn newest_ancestor(&self, graph: &SegmentGraph) -> Option<(i64, Segment)> {
        let proved = graph.chains().filter_map(|chain| {
            let mut files = graph.ancestors(chain.last).take_while(|file| file.position.is_known()).enumerate();
            let (skipped, file) = files.find(|(_, file)| self.continues(file))?;
            Some(((file.revision, file.position, chain.length as usize - skipped), chain.first.after, *file))
        });
        if let Some((_, since, file)) = proved.max() {
            return Some((since, file));
        }
        let last = graph.chains().max_by_key(|chain| (chain.last.time_ms, chain.last.revision, chain.length))?;
        self.continues(&last.last).then_some((last.first.after, last.last))
    }
}

/// The result of [`find`].
pub(super) enum Found {
    End(ChainEnd),
    /// The store has no file that the member could be mistaken to continue.
    Nothing,
    /// The store's files are of another branch, or the one to continue is damaged.
    Unusable,
    /// The file to continue is encrypted with this key, which the agent lacks.
    Encrypted(String),
}

/// Finds the file in `directory` after which `member` can continue. Sets `abandoned` to the ends of other branches.
pub(super) async fn find(
    store: &Store,
    directory: &str,
    member: &MemberState,
    abandoned: &mut Vec<Position>,
) -> Result<Found, Error> {
    let mut list = async |place: &str, after| {
        let graph = store.segments(place, after).await?;
        let others = graph.chains().map(|chain| chain.last).filter(|last| last.position.is_known() && !member.continues(last));
        *abandoned = others.map(|last| last.position).collect();
        Ok::<_, Error>(graph)
    };
    let id = format!("{:016x}", member.cluster);
    let place = catalog::segment_directory(directory, &id);
    // The coverage record saves listing the files before it.
    let record = store.small(&catalog::coverage_name(directory, &id)).await.ok().flatten();
    let record = record.and_then(|json| serde_json::from_slice::<Coverage>(&json).ok());
    let key = record.as_ref().map(|record| &record.key).filter(|key| key.id.is_some());
    let key_since_ms = key.map_or(0, |key| if key.id == store.key_id() { key.since_ms.min(now_ms()) } else { now_ms() });
    let (mut found, mut inherited_coverage_ms) = (None, 0);
    if let Some((known, record)) = record.and_then(|record| Some((Segment::parse(&record.file)?, record))) {
        let graph = list(&place, known.after).await?;
        let newest = member.newest_ancestor(&graph).filter(|(_, file)| graph.ancestors(*file).any(|file| *file == known));
        found = newest.map(|(_, file)| (record.since, file));
        // A time in the future comes from a wrong clock, and proves nothing.
        if found.is_some() && record.covered_ms <= now_ms() + MAX_CLOCK_SKEW_MS {
            inherited_coverage_ms = record.covered_ms;
        }
    }
    let (since, file) = match found {
        Some(found) => found,
        None => match list(&place, 0).await? {
            graph if graph.files().is_empty() => return Ok(Found::Nothing),
            graph => match member.newest_ancestor(&graph) {
                Some(found) => found,
                None => {
                    tracing::warn!(
                        "the cluster does not continue the incremental files: it was restored to an earlier state, or ran an older release"
                    );
                    let is_mistakable = |file: &Segment| !file.position.is_known() && file.revision > member.revision;
                    return Ok(if graph.files().iter().any(is_mistakable) { Found::Unusable } else { Found::Nothing });
                }
            },
        },
    };
    match store.segment(&format!("{place}{file}")).await {
        Ok((_, hash)) => Ok(Found::End(ChainEnd {
            cluster: member.cluster,
            since,
            file,
            hash: hash.to_vec(),
            inherited_coverage_ms,
            key_since_ms,
        })),
        Err(Error::Sealed { error: NoKey(key) | WrongKey { wanted: key, .. }, .. }) => Ok(Found::Encrypted(key)),
        Err(error) if error.refutes() => {
            tracing::warn!(%error, "cannot read the newest incremental file: starting a new chain, which needs a full backup");
            Ok(Found::Unusable)
        }
        Err(error) => Err(error),
    }
}
