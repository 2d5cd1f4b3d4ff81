//! Reading a database file. Nothing in it is believed: each page, offset and length is checked before it is
//! used, and keys must ascend, so that a walk ends even where pages point in circles.

use super::{BRANCH, BoltError, ELEMENT, HEAD, IS_BUCKET, LEAF, META_SIZE, Meta, u16_at, u32_at, u64_at};
use std::collections::HashSet;
use std::fs::File;
use std::os::unix::fs::FileExt;

/// Pages that a tree is deep at most: with two children each it would have more pages than a file can.
const DEPTH: usize = 64;
/// Bytes that a page takes with its overflow at most; etcd's rows are bounded by what a request may hold.
const LARGEST: u64 = 1 << 30;
/// Limits the rows of a page to this multiple of the page's size, and the overflow pages of a tree
/// to this multiple of the file's size. Only overlapping data exceeds a factor of 1. The limit keeps
/// a walk linear, and its margin lets salvage continue after one damaged length.
const MAX_OVERLAP: u64 = 2;

/// An open database file.
pub struct Bolt {
    file: File,
    /// Bytes that belong to the database.
    length: u64,
    meta: Meta,
}

/// A bucket of the file.
pub struct Bucket {
    /// The page its tree begins with, or that page itself.
    root: Result<u64, Page>,
}

/// A page in memory, with its overflow.
struct Page {
    id: u64,
    /// Where it begins in the file.
    offset: u64,
    bytes: Vec<u8>,
}

impl Page {
    fn damaged(&self, at: usize, why: impl Into<String>) -> BoltError {
        BoltError::Damaged { page: self.id, offset: self.offset + at as u64, why: why.into() }
    }

    fn flags(&self) -> u16 {
        u16_at(&self.bytes, 8)
    }

    fn count(&self) -> usize {
        usize::from(u16_at(&self.bytes, 10))
    }

    /// Where element `n` begins; it lies within the page.
    fn element(&self, n: usize) -> Result<usize, BoltError> {
        let at = HEAD + n * ELEMENT;
        match at + ELEMENT <= self.bytes.len() {
            true => Ok(at),
            false => Err(self.damaged(HEAD, format!("its {} elements do not fit in the page", self.count()))),
        }
    }

    /// Bytes that an element points to.
    fn part(&self, element: usize, from: u64, length: u32) -> Result<&[u8], BoltError> {
        let from = element as u64 + from;
        let to = from + u64::from(length);
        match to <= self.bytes.len() as u64 {
            true => Ok(&self.bytes[from as usize..to as usize]),
            false => Err(self.damaged(element, format!("an element's bytes, {from} to {to}, lie beyond the end of the page"))),
        }
    }

    /// The page of a child.
    fn child(&self, n: usize) -> Result<u64, BoltError> {
        let at = self.element(n)?;
        self.part(at, u32_at(&self.bytes, at).into(), u32_at(&self.bytes, at + 4))?;
        Ok(u64_at(&self.bytes, at + 8))
    }

    /// Returns the first child of a branch that may hold `from` or later keys.
    fn first_child(&self, from: &[u8]) -> Result<usize, BoltError> {
        for n in 1..self.count() {
            let at = self.element(n)?;
            if self.part(at, u32_at(&self.bytes, at).into(), u32_at(&self.bytes, at + 4))? > from {
                return Ok(n - 1);
            }
        }
        Ok(self.count() - 1)
    }

    /// Flags, key and value of a leaf's element.
    fn row(&self, n: usize) -> Result<(u32, &[u8], &[u8]), BoltError> {
        let at = self.element(n)?;
        let [flags, position, key, value] = [0, 4, 8, 12].map(|field| u32_at(&self.bytes, at + field));
        let value_at = u64::from(position) + u64::from(key);
        Ok((flags, self.part(at, position.into(), key)?, self.part(at, value_at, value)?))
    }

    /// Returns the flags, key and value of each element of a leaf.
    fn rows(&self) -> impl Iterator<Item = Result<(u32, &[u8], &[u8]), BoltError>> {
        let mut budget = MAX_OVERLAP * self.bytes.len() as u64;
        (0..self.count()).map(move |n| {
            let (flags, key, value) = self.row(n)?;
            let size = (key.len() + value.len()) as u64;
            budget = budget.checked_sub(size).ok_or_else(|| self.damaged(HEAD + n * ELEMENT, "its rows overlap"))?;
            Ok((flags, key, value))
        })
    }
}

fn meta_at(file: &File, offset: u64) -> Result<Meta, &'static str> {
    let mut bytes = [0; META_SIZE];
    file.read_exact_at(&mut bytes, offset + HEAD as u64).map_err(|_| "the file ends before this page")?;
    Meta::parse(&bytes)
}

fn page_sizes() -> impl Iterator<Item = u64> {
    (9..26).map(|bits| 1u64 << bits)
}

fn has_valid_page_size(meta: &Meta) -> bool {
    page_sizes().any(|size| size == u64::from(meta.page_size))
}

fn metas(file: &File) -> (Result<Meta, &'static str>, Option<Meta>) {
    let first = meta_at(file, 0);
    let second = match &first {
        Ok(meta) if has_valid_page_size(meta) => meta_at(file, meta.page_size.into()).ok(),
        // Without the first one the second says by its place how large pages are.
        _ => page_sizes().find_map(|size| meta_at(file, size).ok().filter(|meta| u64::from(meta.page_size) == size)),
    };
    (first, second)
}

/// The newer of the two metas that is whole.
fn newest_meta(file: &File) -> Result<Meta, BoltError> {
    let (first, second) = metas(file);
    let newest = first.ok().into_iter().chain(second).filter(has_valid_page_size).max_by_key(|meta| meta.transaction);
    newest.ok_or_else(|| BoltError::NoDatabase(format!("not a bbolt database: page 0: {}", first.err().unwrap_or("its page size"))))
}

/// Runs `read` on a database that another process writes to. Returns `None` if that process committed meanwhile.
///
/// A transaction writes only to pages that the newest meta does not refer to. What `read` saw is
/// therefore intact as long as no meta has changed.
pub fn between_commits<T>(file: &File, read: impl FnOnce() -> T) -> Option<T> {
    let (before, result) = (metas(file), read());
    (metas(file) == before).then_some(result)
}

impl Bolt {
    /// Opens a database that takes the first `length` bytes of a file.
    ///
    /// # Errors
    /// `NoDatabase` when the file is none.
    pub fn open(file: File, length: u64) -> Result<Self, BoltError> {
        let meta = newest_meta(&file)?;
        Ok(Self { file, length, meta })
    }

    /// Bytes of the pages that the database has, used or free.
    pub fn size(&self) -> u64 {
        self.meta.pages.saturating_mul(self.meta.page_size.into())
    }

    /// Reads a page and subtracts the bytes of its overflow pages from `overflow_budget`.
    fn page(&self, id: u64, overflow_budget: &mut u64) -> Result<Page, BoltError> {
        let size = u64::from(self.meta.page_size);
        let offset = id.saturating_mul(size);
        let damaged = |why: String| BoltError::Damaged { page: id, offset, why };
        if id < 2 || id >= self.meta.pages {
            return Err(damaged(format!(
                "a page refers to it, but the file has only the pages 2 to {}",
                self.meta.pages.saturating_sub(1)
            )));
        }
        let fits = |bytes: u64| match offset.checked_add(bytes) {
            Some(end) if end <= self.length => Ok(()),
            _ => Err(damaged(format!("it takes {bytes} bytes, but the file ends at {}", self.length))),
        };
        fits(size)?;
        let mut bytes = vec![0; size as usize];
        self.file.read_exact_at(&mut bytes, offset)?;
        let named = u64_at(&bytes, 0);
        if named != id {
            return Err(damaged(format!("its header names it page {named}")));
        }
        let overflow = u64::from(u32_at(&bytes, 12));
        if overflow > 0 {
            let whole = (overflow + 1) * size;
            fits(whole)?;
            if whole > LARGEST {
                return Err(damaged(format!("it takes {whole} bytes, more than any row of etcd")));
            }
            *overflow_budget =
                overflow_budget.checked_sub(whole - size).ok_or_else(|| damaged("it overlaps other pages".into()))?;
            bytes.resize(whole as usize, 0);
            self.file.read_exact_at(&mut bytes[size as usize..], offset + size)?;
        }
        Ok(Page { id, offset, bytes })
    }

    /// Gives each row of a tree from the key `from` on to `visit`: its flags, key and value.
    fn walk<E: From<BoltError>>(
        &self,
        bucket: &Bucket,
        from: &[u8],
        mut visit: impl FnMut(&Page, u32, &[u8], &[u8]) -> Result<(), E>,
    ) -> Result<(), E> {
        let mut last: Option<Vec<u8>> = None;
        let mut leaf = |page: &Page, is_root: bool| -> Result<(), E> {
            if page.count() == 0 && !is_root {
                return Err(page.damaged(0, "a leaf without rows").into());
            }
            for (n, row) in page.rows().enumerate() {
                let (flags, key, value) = row?;
                if last.as_deref().is_some_and(|last| last >= key) {
                    return Err(page.damaged(HEAD + n * ELEMENT, "keys are out of order").into());
                }
                let last = last.get_or_insert_default();
                last.clear();
                last.extend_from_slice(key);
                if key >= from {
                    visit(page, flags, key, value)?;
                }
            }
            Ok(())
        };
        let root = match &bucket.root {
            Ok(root) => *root,
            Err(page) => return leaf(page, true),
        };
        // Branches on the way to where the walk is, each with its next child.
        let mut way: Vec<(Page, usize)> = Vec::new();
        let (mut next, mut has_read_leaf) = (Some(root), false);
        let mut overflow_budget = self.length.saturating_mul(MAX_OVERLAP);
        while let Some(id) = next.take() {
            let page = self.page(id, &mut overflow_budget)?;
            match page.flags() {
                LEAF => {
                    leaf(&page, way.is_empty())?;
                    has_read_leaf = true;
                }
                BRANCH if page.count() == 0 => return Err(page.damaged(0, "a branch without children").into()),
                BRANCH if way.len() == DEPTH || way.iter().any(|(ancestor, _)| ancestor.id == id) => {
                    return Err(page.damaged(0, "its child pages form a cycle").into());
                }
                BRANCH => {
                    // Only the descent to the first leaf skips children.
                    let is_first = !from.is_empty() && !has_read_leaf;
                    let child = if is_first { page.first_child(from)? } else { 0 };
                    way.push((page, child));
                }
                flags => return Err(page.damaged(8, format!("it is neither a branch nor a leaf: flags {flags:#x}")).into()),
            }
            while let Some((branch, at)) = way.last_mut() {
                if *at < branch.count() {
                    next = Some(branch.child(*at)?);
                    *at += 1;
                    break;
                }
                way.pop();
            }
        }
        Ok(())
    }

    /// The buckets, by name, in order.
    ///
    /// # Errors
    /// `Damaged` when the tree of buckets is not as bbolt writes it.
    pub fn buckets(&self) -> Result<Vec<(Vec<u8>, Bucket)>, BoltError> {
        let mut found = Vec::new();
        self.walk(&Bucket { root: Ok(self.meta.root) }, &[], |page, flags, name, value| {
            if flags & IS_BUCKET == 0 || value.len() < 16 {
                return Err(page.damaged(0, format!("{:?} is not a bucket", String::from_utf8_lossy(name))));
            }
            let root = match u64_at(value, 0) {
                0 if value.len() < 16 + HEAD || u16_at(value, 16 + 8) != LEAF => {
                    return Err(page.damaged(0, format!("bucket {:?} has no page", String::from_utf8_lossy(name))));
                }
                0 => Err(Page { id: page.id, offset: page.offset, bytes: value[16..].to_vec() }),
                root => Ok(root),
            };
            found.push((name.to_vec(), Bucket { root }));
            Ok(())
        })?;
        Ok(found)
    }

    /// Gives each row of a bucket to `visit`, in order.
    ///
    /// # Errors
    /// `Damaged` when the bucket is not as bbolt writes it, or what `visit` returns.
    pub fn each<E: From<BoltError>>(&self, bucket: &Bucket, visit: impl FnMut(&[u8], &[u8]) -> Result<(), E>) -> Result<(), E> {
        self.each_from(bucket, &[], visit)
    }

    /// Works like [`Self::each`] for the keys from `from` on.
    ///
    /// # Errors
    /// As [`Self::each`].
    pub fn each_from<E: From<BoltError>>(
        &self,
        bucket: &Bucket,
        from: &[u8],
        mut visit: impl FnMut(&[u8], &[u8]) -> Result<(), E>,
    ) -> Result<(), E> {
        self.walk(bucket, from, |page, flags, key, value| match flags & IS_BUCKET {
            0 => visit(key, value),
            _ => Err(page.damaged(0, "a nested bucket, which etcd never writes").into()),
        })
    }

    /// Gives each row of a damaged bucket that can still be read to `visit`, and each fault to `lost`. What a page of branches led to is lost
    /// with it.
    ///
    /// # Errors
    /// What `visit` returns.
    pub fn each_readable<E>(
        &self,
        bucket: &Bucket,
        mut visit: impl FnMut(&[u8], &[u8]) -> Result<(), E>,
        mut lost: impl FnMut(BoltError),
    ) -> Result<(), E> {
        let mut leaf = |page: &Page, lost: &mut dyn FnMut(BoltError)| -> Result<(), E> {
            for row in page.rows() {
                match row {
                    Ok((_, key, value)) => visit(key, value)?,
                    Err(fault) => {
                        lost(fault);
                        break;
                    }
                }
            }
            Ok(())
        };
        let mut ahead = match &bucket.root {
            Ok(root) => vec![*root],
            Err(page) => return leaf(page, &mut lost),
        };
        // Each page is visited once, so a cycle does not hide the pages after it. This set is the
        // only memory that grows with the file.
        let mut visited = HashSet::new();
        let mut overflow_budget = self.length.saturating_mul(MAX_OVERLAP);
        while let Some(id) = ahead.pop() {
            if !visited.insert(id) {
                let offset = id.saturating_mul(self.meta.page_size.into());
                lost(BoltError::Damaged { page: id, offset, why: "more than one element refers to it".into() });
                continue;
            }
            match self.page(id, &mut overflow_budget) {
                Err(fault) => lost(fault),
                Ok(page) if page.flags() == LEAF => leaf(&page, &mut lost)?,
                Ok(page) if page.flags() == BRANCH => {
                    let count = page.count().min((page.bytes.len() - HEAD) / ELEMENT);
                    if count < page.count()
                        && let Err(fault) = page.element(count)
                    {
                        lost(fault);
                    }
                    for n in (0..count).rev() {
                        match page.child(n) {
                            Ok(child) => ahead.push(child),
                            Err(fault) => lost(fault),
                        }
                    }
                }
                Ok(page) => lost(page.damaged(8, "it is neither a branch nor a leaf")),
            }
        }
        Ok(())
    }
}
