//! Writing a database file from its first byte to its last, to whatever takes bytes. A file begins by saying where its parts lie, which
//! is known at its end: the same rows are written twice, at first to nobody ([`std::io::sink`]), which gives the [`Layout`].

use super::{BRANCH, ELEMENT, FREELIST, HEAD, IS_BUCKET, LEAF, META, Meta, head};
use std::io::{self, Write};

/// Bytes of a page.
const SIZE: usize = 4096;
/// As in bbolt, a leaf or branch exceeds one page only to hold this many rows. bbolt would split a
/// longer one into half-empty pages at its first change.
const MIN_ROWS: usize = 2;

/// Where the parts of a file lie.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Layout {
    /// The page that the tree of buckets begins with.
    root: u64,
    /// How many there are. The last one is the list of free pages: none is.
    pages: u64,
}

impl Layout {
    /// Bytes of the file.
    pub fn size(self) -> u64 {
        self.pages * SIZE as u64
    }
}

/// A database file in the making.
pub struct Writer<W> {
    out: W,
    /// Pages written so far, the metas among them.
    pages: u64,
    /// Names, and pages where their trees begin.
    buckets: Vec<(Vec<u8>, u64)>,
    /// The pages of the open tree that are not full yet, from the leaf upwards.
    levels: Vec<Level>,
    /// The head and the elements of the page that is being written.
    page: Vec<u8>,
}

/// A page that is not full yet.
#[derive(Default)]
struct Level {
    /// Elements as they are written, but that positions count from the first of `bytes`.
    elements: Vec<[u32; 4]>,
    /// What they point to.
    bytes: Vec<u8>,
}

impl<W: Write> Writer<W> {
    /// Begins a file of this layout.
    ///
    /// # Errors
    /// When `out` cannot be written.
    pub fn new(mut out: W, layout: Layout) -> io::Result<Self> {
        for transaction in 0..2 {
            let Layout { root, pages } = layout;
            let meta = Meta { page_size: SIZE as u32, root, freelist: pages.saturating_sub(1), pages, transaction };
            let mut page = head(transaction, META, 0, 0).to_vec();
            page.extend_from_slice(&meta.encode());
            page.resize(SIZE, 0);
            out.write_all(&page)?;
        }
        Ok(Self { out, pages: 2, buckets: Vec::new(), levels: Vec::new(), page: Vec::new() })
    }

    /// Adds a row to the bucket that [`Writer::bucket`] will name; keys must ascend.
    ///
    /// # Errors
    /// When `out` cannot be written.
    pub fn row(&mut self, key: &[u8], value: &[u8]) -> io::Result<()> {
        self.add(0, [0, 0, key.len() as u32, value.len() as u32], key, value)
    }

    /// Ends a bucket: it has the rows that were added since the one before it.
    ///
    /// # Errors
    /// When `out` cannot be written.
    pub fn bucket(&mut self, name: &str) -> io::Result<()> {
        let root = self.tree()?;
        self.buckets.push((name.as_bytes().to_vec(), root));
        Ok(())
    }

    /// Ends the file. Its layout must be the one that it was begun with, unless that was not known yet.
    ///
    /// # Errors
    /// When `out` cannot be written.
    pub fn end(mut self) -> io::Result<(W, Layout)> {
        let mut buckets = std::mem::take(&mut self.buckets);
        buckets.sort();
        for (name, root) in buckets {
            // Its sequence, which etcd does not use, is 0.
            let value = [root, 0].map(u64::to_le_bytes).concat();
            self.add(0, [IS_BUCKET, 0, name.len() as u32, value.len() as u32], &name, &value)?;
        }
        let root = self.tree()?;
        self.pages += write_page(&mut self.out, &head(self.pages, FREELIST, 0, 0), &[])?;
        Ok((self.out, Layout { root, pages: self.pages }))
    }

    fn add(&mut self, level: usize, mut element: [u32; 4], key: &[u8], value: &[u8]) -> io::Result<()> {
        if level == self.levels.len() {
            self.levels.push(Level::default());
        }
        let position = position_field(level);
        let open = &mut self.levels[level];
        let size = HEAD + (open.elements.len() + 1) * ELEMENT + open.bytes.len() + key.len() + value.len();
        // bbolt panics on a branch with one child, so a full branch passes its last one on to the next.
        let passed = usize::from(level > 0);
        if open.elements.len() >= MIN_ROWS + passed && size > SIZE {
            let mut next = Level::default();
            if let Some(mut last) = open.elements.pop_if(|_| passed > 0) {
                next.bytes = open.bytes.split_off(std::mem::take(&mut last[position]) as usize);
                next.elements.push(last);
            }
            self.close(level)?;
            self.levels[level].elements.append(&mut next.elements);
            self.levels[level].bytes.append(&mut next.bytes);
        }
        let open = &mut self.levels[level];
        element[position] = open.bytes.len() as u32;
        open.elements.push(element);
        open.bytes.extend_from_slice(key);
        open.bytes.extend_from_slice(value);
        Ok(())
    }

    /// Writes the page of a level out and puts it into the level above.
    fn close(&mut self, level: usize) -> io::Result<()> {
        let open = &self.levels[level];
        let first = open.bytes[..open.elements[0][position_field(level) + 1] as usize].to_vec();
        let page = self.write(level)?;
        self.add(level + 1, [0, first.len() as u32, page as u32, (page >> 32) as u32], &first, &[])
    }

    /// Writes the page of a level out: its number.
    fn write(&mut self, level: usize) -> io::Result<u64> {
        let (id, position) = (self.pages, position_field(level));
        let Level { elements, bytes } = &mut self.levels[level];
        let size = HEAD + elements.len() * ELEMENT + bytes.len();
        let overflow = size.div_ceil(SIZE) as u32 - 1;
        self.page.extend_from_slice(&head(id, if level == 0 { LEAF } else { BRANCH }, elements.len() as u16, overflow));
        let count = elements.len();
        for (n, mut element) in elements.drain(..).enumerate() {
            element[position] += ((count - n) * ELEMENT) as u32;
            element.iter().for_each(|number| self.page.extend_from_slice(&number.to_le_bytes()));
        }
        self.pages += write_page(&mut self.out, &self.page, bytes)?;
        self.page.clear();
        bytes.clear();
        Ok(id)
    }

    /// Writes out what is left of the open tree: the page where it begins.
    fn tree(&mut self) -> io::Result<u64> {
        if self.levels.is_empty() {
            self.levels.push(Level::default());
        }
        let mut level = 0;
        // The only page of the last level is the root.
        while level + 1 < self.levels.len() {
            self.close(level)?;
            level += 1;
        }
        let root = self.write(level)?;
        self.levels.clear();
        Ok(root)
    }
}

/// Writes `head`, `body` and zeros up to the end of a page. Returns the number of pages.
fn write_page(out: &mut impl Write, head: &[u8], body: &[u8]) -> io::Result<u64> {
    let bytes = head.len() + body.len();
    let padding = &[0; SIZE][..bytes.next_multiple_of(SIZE) - bytes];
    [head, body, padding].into_iter().try_for_each(|part| out.write_all(part))?;
    Ok(bytes.div_ceil(SIZE) as u64)
}

/// Returns which number in an element of `level` is its position. The length of the key follows it.
fn position_field(level: usize) -> usize {
    usize::from(level == 0)
}

#[cfg(test)]
mod tests {
    use super::super::{Bolt, BoltError};
    use super::*;
    use std::fs::File;
    use std::os::unix::fs::FileExt;

    /// A file with these rows in the bucket `many`, beside an empty one.
    fn file_of(rows: &[(Vec<u8>, Vec<u8>)]) -> File {
        fn write<W: Write>(rows: &[(Vec<u8>, Vec<u8>)], out: W, layout: Layout) -> (W, Layout) {
            let mut out = Writer::new(out, layout).unwrap();
            rows.iter().for_each(|(key, value)| out.row(key, value).unwrap());
            out.bucket("many").unwrap();
            out.bucket("none").unwrap();
            out.end().unwrap()
        }
        let layout = write(rows, io::sink(), Layout::default()).1;
        let (file, again) = write(rows, tempfile::tempfile().unwrap(), layout);
        assert_eq!((again, file.metadata().unwrap().len()), (layout, layout.size()));
        file
    }

    fn opened(file: &File) -> Result<Bolt, BoltError> {
        Bolt::open(file.try_clone().unwrap(), file.metadata().unwrap().len())
    }

    #[test]
    fn every_branch_has_two_children() {
        for leaves in [2, 3, 120, 121, 122, 123, 124, 125, 126, 245, 246, 247, 248] {
            let rows: Vec<_> = (0..2 * leaves).map(|number| (format!("{number:017}").into_bytes(), vec![0; 1900])).collect();
            let file = file_of(&rows);
            for page in 2..file.metadata().unwrap().len() / SIZE as u64 {
                let mut head = [0; HEAD];
                file.read_exact_at(&mut head, page * SIZE as u64).unwrap();
                assert!(head[8..10] != BRANCH.to_le_bytes() || head[10..12] != [1, 0], "{leaves} leaves");
            }
        }
    }

    /// Rows come back in order from trees of one page and of several levels, with values longer than a page; one whole meta is enough,
    /// and pages that point in a circle end with an error.
    #[test]
    fn what_is_written_is_read() {
        let rows: Vec<(Vec<u8>, Vec<u8>)> = (0..300_000u32)
            .map(|n| (n.to_be_bytes().to_vec(), vec![n as u8; if n % 50_000 == 7 { 200_000 } else { 50 }]))
            .collect();
        let file = file_of(&rows);
        for damaged in [None, Some(0), Some(SIZE as u64)] {
            let mut whole = [0; 64];
            if let Some(at) = damaged {
                file.read_exact_at(&mut whole, at).unwrap();
                file.write_all_at(&[7; 64], at).unwrap();
            }
            let bolt = opened(&file).unwrap();
            let buckets = bolt.buckets().unwrap();
            assert_eq!(buckets.iter().map(|(name, _)| name.as_slice()).collect::<Vec<_>>(), [b"many", b"none"]);
            let mut found = Vec::new();
            for (_, bucket) in &buckets {
                let keep = |key: &[u8], value: &[u8]| -> Result<(), BoltError> {
                    found.push((key.to_vec(), value.to_vec()));
                    Ok(())
                };
                bolt.each(bucket, keep).unwrap();
            }
            assert!(found == rows);
            if let Some(at) = damaged {
                file.write_all_at(&whole, at).unwrap();
            }
        }
        // The first branch's first child becomes the branch itself.
        let pages = file.metadata().unwrap().len() / SIZE as u64;
        let mut head = [0; HEAD];
        let branch = (2..pages).find(|page| {
            file.read_exact_at(&mut head, page * SIZE as u64).unwrap();
            head[..8] == page.to_le_bytes() && head[8..10] == BRANCH.to_le_bytes()
        });
        let branch = branch.unwrap();
        file.write_all_at(&branch.to_le_bytes(), branch * SIZE as u64 + HEAD as u64 + 8).unwrap();
        let bolt = opened(&file).unwrap();
        let circle = bolt.each::<BoltError>(&bolt.buckets().unwrap()[0].1, |_, _| Ok(()));
        assert!(circle.unwrap_err().to_string().contains("cycle"));
    }
}
