//! Reads the catalog of a store.

use futures::{StreamExt, TryStreamExt};

use super::Error;
use super::catalog::{Catalog, Listing, Segment, SegmentGraph};
use super::store::Store;

const CONCURRENT_READS: usize = 16;

impl Store {
    /// Reads the catalog of `prefix` and all directories below it.
    pub async fn catalog(&self, prefix: &str) -> Result<Catalog, Error> {
        let mut listing = Listing::default();
        self.list(prefix, None, |name| listing.add_name(name)).await?;
        let read = |name: String| async move { Ok::<_, Error>((self.small(&name).await?, name)) };
        let mut documents = futures::stream::iter(listing.take_document_names()).map(read).buffered(CONCURRENT_READS);
        while let Some((content, name)) = documents.try_next().await? {
            // An object may have been deleted since the listing.
            if let Some(content) = content {
                listing.add_document(&name, &content);
            }
        }
        Ok(Catalog::new(listing))
    }

    /// Lists the incremental files in `directory` that start after revision `after` or later.
    pub async fn segments(&self, directory: &str, after: i64) -> Result<SegmentGraph, Error> {
        let (mut files, offset) = (Vec::new(), (after > 0).then(|| format!("{directory}{after:019}")));
        self.list(directory, offset.as_deref(), |name| files.extend(name.strip_prefix(directory).and_then(Segment::parse))).await?;
        Ok(SegmentGraph::new(files))
    }
}
