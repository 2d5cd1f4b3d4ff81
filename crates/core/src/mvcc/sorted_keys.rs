//! The keys of a memtable: each has a place, the number it came as, and the places are kept in the order of the keys.
//!
//! Keys share long prefixes, so comparisons are what an insertion costs. Binary search over blocks takes half of those of a `BTreeMap`, which
//! searches its nodes linearly, and a key that follows the one inserted before it takes two. Keys are copied side by side: where they lie among
//! their values, each comparison misses the processor's caches.
//! Invariant: no block is empty.

use std::ops::Range;

/// Places at which a block is split.
const BLOCK: usize = if cfg!(test) { 4 } else { 256 };

/// A block, and an index in it up to its length.
type Position = (usize, usize);

#[derive(Clone, Default)]
pub(super) struct SortedKeys {
    bytes: Vec<u8>,
    /// Where each key is among the bytes, by place.
    keys: Vec<Range<usize>>,
    blocks: Vec<Vec<u32>>,
    /// Just behind the key that came last.
    hint: Position,
}

impl SortedKeys {
    pub fn reserve(&mut self, keys: usize) {
        self.keys.reserve(keys);
    }

    pub fn key(&self, place: u32) -> &[u8] {
        &self.bytes[self.keys[place as usize].clone()]
    }

    /// Adds a key that is not there, and gives its place.
    pub fn insert(&mut self, key: &[u8]) -> u32 {
        let place = self.keys.len() as u32;
        let follows = place.checked_sub(1).is_some_and(|last| self.key(last) < key)
            && self.starting_at(self.hint).next().is_none_or(|next| key < self.key(next));
        let (block, at) = if follows { self.hint } else { self.seek(key) };
        self.keys.push(self.bytes.len()..self.bytes.len() + key.len());
        self.bytes.extend_from_slice(key);
        if self.blocks.is_empty() {
            self.blocks.push(Vec::new());
        }
        self.blocks[block].insert(at, place);
        self.hint = (block, at + 1);
        if self.blocks[block].len() == BLOCK {
            let upper = self.blocks[block].split_off(BLOCK / 2);
            self.blocks.insert(block + 1, upper);
            if at >= BLOCK / 2 {
                self.hint = (block + 1, at + 1 - BLOCK / 2);
            }
        }
        place
    }

    /// The places of the keys at or after `from`, in order.
    pub fn places(&self, from: &[u8]) -> impl Iterator<Item = u32> + use<'_> {
        self.starting_at(self.seek(from))
    }

    /// Just behind the keys below `key`.
    fn seek(&self, key: &[u8]) -> Position {
        let is_below = |place: &u32| self.key(*place) < key;
        match self.blocks.partition_point(|block| is_below(&block[0])).checked_sub(1) {
            Some(block) => (block, self.blocks[block].partition_point(is_below)),
            None => (0, 0),
        }
    }

    fn starting_at(&self, (block, at): Position) -> impl Iterator<Item = u32> {
        let mut blocks = self.blocks[block..].iter();
        let first = blocks.next().map_or(&[][..], |first| &first[at..]);
        first.iter().chain(blocks.flatten()).copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeMap;

    proptest! {
        /// Keys that come in runs, between others or beyond them, have the order of a map, from wherever it is asked for.
        #[test]
        fn as_a_map(runs in prop::collection::vec((0u8..=255, 1usize..9, 1usize..12), 0..30)) {
            let (mut sorted, mut map) = (SortedKeys::default(), BTreeMap::new());
            for key in runs.into_iter().flat_map(|(first, step, count)| (first..=255).step_by(step).take(count)) {
                let place = *map.entry(key).or_insert_with(|| sorted.insert(&[key]));
                prop_assert_eq!(sorted.key(place), [key]);
            }
            for from in 0..=255 {
                prop_assert!(sorted.places(&[from]).eq(map.range(from..).map(|(_, place)| *place)), "from {}", from);
            }
        }
    }
}
