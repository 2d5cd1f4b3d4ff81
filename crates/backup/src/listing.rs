//! Reads the catalog of a store.

use futures::StreamExt;

use crate::catalog::{Catalog, FullBackup, Listing, Manifest, Segment, SegmentGraph, Withheld};
use crate::store::Store;
use crate::{Error, full_backup, now_ms};

const CONCURRENT_READS: usize = 16;

impl Store {
    /// Reads the catalog of `prefix` and all directories below it. An object that cannot be read becomes one of its faults.
    pub async fn catalog(&self, prefix: &str) -> Result<Catalog, Error> {
        let mut listing = Listing::default();
        for object in self.list(prefix, None, |name| listing.add_name(name)).await? {
            listing.add_withheld(object);
        }
        let read = |name: String| async move { (self.small(&name).await, name) };
        let mut documents = futures::stream::iter(listing.take_document_names()).map(read).buffered(CONCURRENT_READS);
        let mut failures = 0;
        while let Some((content, name)) = documents.next().await {
            match content {
                Ok(Some(content)) => listing.add_document(&name, Ok(&content)),
                // The object was deleted after the listing.
                Ok(None) => {}
                // Each further object would take as long to fail.
                Err(error) if !error.is_rejection() && failures >= CONCURRENT_READS => return Err(error),
                Err(error) => {
                    failures += 1;
                    listing.add_document(&name, Err(error.to_string()));
                }
            }
        }
        // The header tells whether a snapshot without a manifest is newer than the requested state.
        for (name, why) in listing.take_undescribed() {
            match full_backup::read_header(self, &name).await {
                Ok(header) => {
                    let manifest = full_backup::describe(&header);
                    listing.add_full(FullBackup { name, manifest, is_missing: false, defect: Some(why) });
                }
                Err(_) => listing.add_unexplained(&name, &why),
            }
        }
        Ok(listing.finish(now_ms()))
    }

    /// Returns the result of reading each manifest directly in `directory`, with `None` for an invalid one.
    pub(super) async fn manifests(&self, directory: &str) -> Result<Vec<Result<Option<Manifest>, Error>>, Error> {
        let mut names = Vec::new();
        self.list_directory(directory, |name| names.extend(name.ends_with(".snapshot.json").then(|| name.to_string()))).await?;
        let read = async |name: &String| {
            let manifest = self.small(name).await?.and_then(|json| Manifest::parse(&json).ok());
            Ok(manifest.map(|manifest| Manifest { ancestry: Vec::new(), ..manifest }))
        };
        Ok(futures::stream::iter(&names).map(read).buffered(CONCURRENT_READS).collect().await)
    }

    /// Returns the sequence number of the next full backup in `directory`, or 0 if that cannot be listed.
    pub(super) async fn next_sequence(&self, directory: &str) -> u32 {
        let Ok(manifests) = self.manifests(directory).await else { return 0 };
        let sequences = || manifests.iter().flatten().flatten().map(|manifest| manifest.sequence);
        // The unreadable manifests may be the newest ones.
        let unreadable = u32::try_from(manifests.len() - sequences().count()).unwrap_or(u32::MAX);
        sequences().max().unwrap_or(0).saturating_add(unreadable).saturating_add(1)
    }

    /// Lists the incremental files in `directory` that start after revision `after` or later.
    pub async fn segments(&self, directory: &str, after: i64) -> Result<SegmentGraph, Error> {
        Ok(self.segments_and_withheld(directory, after).await?.0)
    }

    /// Lists like [`Self::segments`], and also returns the packs whose files are unknown.
    pub(super) async fn segments_and_withheld(&self, directory: &str, after: i64) -> Result<(SegmentGraph, Vec<Withheld>), Error> {
        let (mut files, offset) = (Vec::new(), (after > 0).then(|| format!("{directory}{after:019}")));
        let add = |name: &str| files.extend(name.strip_prefix(directory).and_then(Segment::parse));
        let withheld = self.list(directory, offset.as_deref(), add).await?;
        Ok((SegmentGraph::new(files), withheld))
    }
}
