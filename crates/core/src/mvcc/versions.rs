//! The versions of a list, in its order and in a few bytes each, to be read once or twice.

use super::VersionRef;
use crate::types::Revision;
use bytes::Bytes;
use prost::encoding::{decode_varint, encode_varint};
use quorate_proto::RawKv;

/// The versions in one call of [`Versions::load_by_revision`]'s loader.
const LOAD_GROUP: usize = 256;

#[derive(Clone, Default, PartialEq)]
pub(super) struct Versions {
    /// Of each, how far its revision is from the one before.
    steps: Vec<u8>,
    /// The pairs that are in memory, for a delta may be gone when they are read: by their place in the list, ascending.
    held: Vec<(usize, Bytes)>,
    /// The places in `held` whose pairs can also be read from the database, ascending.
    copies: Vec<usize>,
    len: usize,
    last: i64,
    next: Place,
}

/// How far the reader has come.
#[derive(Clone, Default, PartialEq)]
struct Place {
    byte: usize,
    held: usize,
    read: usize,
    last: i64,
}

impl Versions {
    pub fn push(&mut self, Revision { main, sub }: Revision, kv: Option<Bytes>) {
        let step = main - self.last;
        // The sign goes last, so that a step back is as short as one ahead.
        encode_varint((step << 1 ^ step >> 63).cast_unsigned(), &mut self.steps);
        encode_varint(sub.cast_unsigned(), &mut self.steps);
        self.held.extend(kv.map(|kv| (self.len, kv)));
        self.last = main;
        self.len += 1;
    }

    /// Adds a durable version, with a copy of its pair.
    pub fn push_copy(&mut self, revision: Revision, kv: Bytes) {
        self.copies.push(self.len);
        self.push(revision, Some(kv));
    }

    /// Frees the copies, also in the middle of a read.
    pub fn drop_copies(&mut self) {
        let copies = std::mem::take(&mut self.copies);
        self.held.retain(|(place, _)| copies.binary_search(place).is_err());
        self.held.shrink_to_fit();
        self.next.held = self.held.partition_point(|(place, _)| *place < self.next.read);
    }

    pub fn len(&self) -> usize {
        self.len
    }

    /// Returns the memory of the list, without its pairs.
    pub fn bytes(&self) -> usize {
        self.steps.len() + self.held.len() * size_of::<(usize, Bytes)>()
    }

    /// The next `most` of them; none at the end.
    pub fn read(&mut self, most: usize) -> Vec<VersionRef> {
        let mut out = Vec::with_capacity(most.min(self.len - self.next.read));
        out.extend(std::iter::from_fn(|| self.read_one()).take(most));
        out
    }

    /// Passes the next `most` versions to `load`, and consumes as many as it returns.
    pub fn load<T, E>(&mut self, most: usize, load: impl FnOnce(&[VersionRef]) -> Result<Vec<T>, E>) -> Result<Vec<T>, E> {
        let start = self.next.clone();
        let versions = self.read(most);
        let loaded = load(&versions)?;
        if loaded.len() < versions.len() {
            self.next = start;
            self.read(loaded.len());
        }
        Ok(loaded)
    }

    /// Returns all unread pairs in the list's order. `load` gets their versions in the order of the database, so
    /// each block is decompressed about once.
    pub fn load_by_revision<E>(&mut self, mut load: impl FnMut(&[VersionRef]) -> Result<Vec<RawKv>, E>) -> Result<Vec<RawKv>, E> {
        let (mut pairs, mut missing) = (Vec::with_capacity(self.len), Vec::with_capacity(self.len - self.held.len()));
        while let Some(VersionRef { rev, kv, .. }) = self.read_one() {
            missing.extend(kv.is_none().then_some((rev, pairs.len())));
            pairs.push(RawKv(kv.unwrap_or_default()));
        }
        missing.sort_unstable();
        for group in missing.chunks(LOAD_GROUP) {
            let versions: Vec<_> = group.iter().map(|&(rev, _)| VersionRef { rev, ..Default::default() }).collect();
            group.iter().zip(load(&versions)?).for_each(|(&(_, place), pair)| pairs[place] = pair);
        }
        Ok(pairs)
    }

    pub fn rewind(&mut self) {
        self.next = Place::default();
    }

    fn read_one(&mut self) -> Option<VersionRef> {
        let next = &mut self.next;
        let mut rest = self.steps.get(next.byte..).filter(|rest| !rest.is_empty())?;
        let step = decode_varint(&mut rest).ok()?;
        let sub = decode_varint(&mut rest).ok()?.cast_signed();
        let kv = self.held.get(next.held).filter(|(place, _)| *place == next.read).map(|(_, kv)| kv.clone());
        next.last += (step >> 1).cast_signed() ^ -(step & 1).cast_signed();
        next.byte = self.steps.len() - rest.len();
        next.held += usize::from(kv.is_some());
        next.read += 1;
        Some(VersionRef { rev: Revision { main: next.last, sub }, kv, ..Default::default() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pairs_are_loaded_by_revision_and_returned_in_list_order() {
        let revisions: Vec<i64> = (0..1000).map(|n| n * 37 % 1000).collect();
        let pair = |main: i64| RawKv(main.to_string().into());
        let (mut versions, mut asked) = (Versions::default(), Vec::new());
        revisions.iter().for_each(|&main| versions.push(Revision::new(main, 0), (main % 3 == 0).then(|| pair(main).0)));
        let pairs = versions.load_by_revision(|group| {
            asked.extend(group.iter().map(|found| found.rev.main));
            Ok::<_, ()>(group.iter().map(|found| pair(found.rev.main)).collect())
        });
        assert_eq!(pairs, Ok(revisions.into_iter().map(pair).collect()));
        assert!(asked.into_iter().eq((0..1000).filter(|main| main % 3 != 0)));
    }

    /// Revisions come back as they were put, however far apart and in whatever direction, each with its own pair.
    #[test]
    fn they_come_back() {
        let all = [(2, 0), (3, 0), (1, 7), (i64::MAX, i64::MAX), (0, 0), (1 << 40, 1), (1 << 40, 0)];
        let all = all.map(|(main, sub)| (Revision::new(main, sub), (sub % 2 == 1).then(|| Bytes::from(sub.to_string()))));
        let mut versions = Versions::default();
        all.iter().for_each(|(rev, kv)| versions.push(*rev, kv.clone()));
        for _ in 0..2 {
            let back = [versions.read(3), versions.read(usize::MAX), versions.read(1)].concat();
            assert_eq!(back.into_iter().map(|found| (found.rev, found.kv)).collect::<Vec<_>>(), all);
            versions.rewind();
        }
    }
}
