//! Merges loose incremental files into packs.
//!
//! Invariants:
//! - A loose file is deleted only after a pack that was read back from the store had the same bytes.
//!   Merging never deletes a pack. It can therefore stop at any step, and run twice at once.
//! - Each chain's last file stays loose, so a lost pack leaves a gap instead of a shorter history.
//! - A pack holds consecutive files of one epoch. If only its older files expire, they still lead to
//!   the others, and their epoch record stays.
//! - No pack is written while the loose copies of an earlier one cannot be deleted. A write-once
//!   bucket therefore holds one redundant pack for each agent that ran at the same time.

use std::collections::HashMap;

use futures::{StreamExt, stream};

use super::pack::{self, MAX_DATA_BYTES, MAX_FILES};
use super::packed::{Listed, decode_index};
use super::{AT_ONCE, Store};
use crate::catalog::{PackName, Segment, SegmentGraph};
use crate::{Error, io};

/// A shorter run is not worth copying. This also leaves large files loose.
const MIN_FILES: usize = 4;

/// The loose files that may be merged, by revision and hash, with their sizes if the listing had them.
type Candidates = HashMap<(i64, u64), Option<u64>>;

fn key(file: &Segment) -> (i64, u64) {
    (file.revision, file.own)
}

impl Store {
    /// Merges the loose incremental files of one history. `directory` ends in a slash. The newest
    /// `keep_loose` files of each chain stay loose, and at least one. Holds up to two packs.
    ///
    /// Returns the number of objects that remain in `directory`. Stops without an error if the store
    /// rejects a deletion, and skips a file that it does not return. After an error, every file is
    /// still readable, and the next call continues.
    pub async fn merge(&self, directory: &str, keep_loose: usize) -> Result<usize, Error> {
        self.packs.close_all();
        let (mut loose, mut candidates, mut unfinished, mut objects) = (Vec::new(), Candidates::new(), Vec::new(), 0);
        let visit = |object: &str, listed: Listed<'_>| {
            objects += 1;
            let name = object.strip_prefix(directory).unwrap_or_default();
            match (listed, Segment::parse(name)) {
                (Listed::Loose(size), Some(file)) => {
                    loose.push(file);
                    candidates.insert(key(&file), size);
                }
                // The packs are listed after all loose files.
                (Listed::Pack(Ok(index)), _) if index.files().any(|file| candidates.contains_key(&key(&file))) => {
                    unfinished.extend(PackName::parse(name));
                }
                // Another pack of the same files might be as unreadable, so this ends the merge below.
                (Listed::Pack(Err(error)), _) if !error.refutes() => {
                    unfinished.extend(PackName::parse(name).filter(|name| loose.iter().any(|file| name.may_hold(file))));
                }
                _ => {}
            }
        };
        self.list_objects(directory, None, visit).await?;
        let mut merge = Merge { store: self, directory, candidates, objects };
        for name in unfinished {
            match merge.delete_loose_copies(name).await {
                Ok(Deletion::Rejected) => return Ok(merge.objects),
                // The files that a damaged pack lacks are merged again.
                Err(error) if error.refutes() => tracing::warn!(%error, "keeping the loose copies of a damaged pack's files"),
                result => _ = result?,
            }
        }
        loose.retain(|file| merge.candidates.contains_key(&key(file)));
        let graph = SegmentGraph::new(loose);
        for file in graph.chains().flat_map(|chain| graph.ancestors(chain.last).take(keep_loose.max(1))) {
            merge.candidates.remove(&key(file));
        }
        for chain in graph.chains() {
            let mut files: Vec<&Segment> = graph.ancestors(chain.last).collect();
            while !files.is_empty() {
                let run = merge.take_run(&mut files).await?;
                for part in merge.read_run(&run).await? {
                    let name = merge.write_pack(part).await?;
                    if merge.delete_loose_copies(name).await? == Deletion::Rejected {
                        return Ok(merge.objects);
                    }
                }
                for file in &run {
                    merge.candidates.remove(&key(file));
                }
            }
        }
        Ok(merge.objects)
    }
}

#[derive(PartialEq, Eq)]
enum Deletion {
    Done,
    Rejected,
}

/// Consecutive files, each with its stored bytes.
type StoredFiles = Vec<(Segment, Vec<u8>)>;

struct Merge<'a> {
    store: &'a Store,
    directory: &'a str,
    candidates: Candidates,
    objects: usize,
}

impl Merge<'_> {
    fn object(&self, name: impl std::fmt::Display) -> String {
        format!("{}{name}", self.directory)
    }

    /// Logs that a loose file stays because reading it gave `error`. Fails if that is an outage.
    fn skip(&self, error: Error) -> Result<(), Error> {
        if self.store.is_outage(&error) {
            return Err(error);
        }
        tracing::warn!(%error, "not merging an incremental file: it is unreadable");
        Ok(())
    }

    /// Removes at least one file from the end of `chain`, which is ordered newest first. Returns the
    /// consecutive candidates among them that fit into one pack, oldest first.
    async fn take_run(&self, chain: &mut Vec<&Segment>) -> Result<Vec<Segment>, Error> {
        let (mut run, mut bytes) = (Vec::<Segment>::new(), 0_u64);
        while let Some(&file) = chain.last() {
            bytes = bytes.saturating_add(match self.candidates.get(&key(file)) {
                Some(Some(size)) => *size,
                Some(None) => self.store.size(&self.object(file)).await.or_else(|error| self.skip(error).map(|()| u64::MAX))?,
                None => u64::MAX,
            });
            let is_same_epoch = run.first().is_none_or(|first| first.position.epoch == file.position.epoch);
            if bytes > MAX_DATA_BYTES.min(self.store.buffers.file) as u64 || run.len() == MAX_FILES || !is_same_epoch {
                break;
            }
            run.push(*file);
            chain.pop();
        }
        if run.is_empty() {
            chain.pop();
        }
        Ok(run)
    }

    /// Reads `run`, and returns its parts between unreadable files that are worth a pack. Returns none
    /// if another agent has deleted or replaced a file since the listing.
    async fn read_run(&self, run: &[Segment]) -> Result<Vec<StoredFiles>, Error> {
        if run.len() < MIN_FILES {
            return Ok(Vec::new());
        }
        let read = async |file: &Segment| (*file, self.store.stored_bytes(&self.object(file)).await);
        let (mut results, mut parts, mut part, mut bytes) =
            (stream::iter(run).map(read).buffered(AT_ONCE), Vec::new(), Vec::new(), 0);
        while let Some((file, result)) = results.next().await {
            match result {
                Ok(Some(stored)) if bytes + stored.len() <= MAX_DATA_BYTES => {
                    bytes += stored.len();
                    part.push((file, stored));
                }
                Ok(_) => return Ok(Vec::new()),
                Err(error) => {
                    self.skip(error)?;
                    parts.push(std::mem::take(&mut part));
                }
            }
        }
        Ok(parts.into_iter().chain([part]).filter(|part| part.len() >= MIN_FILES).collect())
    }

    async fn write_pack(&mut self, files: StoredFiles) -> Result<PackName, Error> {
        let (name, content) = pack::encode(files).map_err(io("cannot compress the index of a pack"))?;
        self.store.put_bytes(&self.object(name), content, None, self.store.impatience()).await?;
        self.objects += 1;
        Ok(name)
    }

    /// Deletes each candidate whose bytes the stored pack `name` has. Fails if the pack has other bytes for one.
    async fn delete_loose_copies(&mut self, name: PackName) -> Result<Deletion, Error> {
        let (store, directory, object) = (self.store, self.directory, self.object(name));
        // Listings read the index with another kind of request, which must work too.
        let Some((_, content)) = store.pack_index(&object, name).await?.zip(store.stored_bytes(&object).await?) else {
            return Err(Error::Refuted(format!("the backup store has no object {object}")));
        };
        let index = decode_index(&object, name, &content)?;
        let copies: Vec<Segment> = index.files().filter(|file| self.candidates.contains_key(&key(file))).collect();
        // The second read of the loose file also reveals an error in the first one.
        let delete = async |file: Segment| {
            let loose = format!("{directory}{file}");
            let packed = index.range(&file).and_then(|range| content.get(range));
            let deletion = match store.stored_bytes(&loose).await? {
                Some(stored) if Some(&stored[..]) == packed => store.delete(&loose).await,
                Some(_) => return Err(Error::Refuted(format!("{object} differs from {loose}"))),
                None => Ok(()),
            };
            Ok((file, deletion))
        };
        let (mut results, mut mismatch) = (stream::iter(copies).map(delete).buffer_unordered(AT_ONCE), None);
        while let Some(result) = results.next().await {
            match result {
                Ok((file, Ok(()))) => self.objects -= usize::from(self.candidates.remove(&key(&file)).is_some()),
                Ok((_, Err(error))) if error.is_rejection() => {
                    tracing::info!(%error, "not merging incremental files: the backup store rejects their deletion");
                    return Ok(Deletion::Rejected);
                }
                Err(error) if error.refutes() => mismatch = Some(error),
                Ok((_, Err(error))) => return Err(error),
                Err(error) => self.skip(error)?,
            }
        }
        mismatch.map_or(Ok(Deletion::Done), Err)
    }
}
