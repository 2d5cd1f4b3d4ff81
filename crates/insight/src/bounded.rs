//! Sums and maxima of as many names as there may be, in memory that does not grow with them.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, HashMap};
use std::hash::Hash;

/// What is summed up for a name.
pub trait Sum: Default {
    /// Takes in the sum of another name.
    fn merge(&mut self, other: &Self);

    /// What a sum is kept for: the lightest go first.
    fn weight(&self) -> u64;
}

/// A table of sums with room for so many names. When it is full, the lighter half becomes one sum without names; a name that comes back after
/// that begins anew. So no name with more than a few in a thousand of the whole is missed, and the sums always add up.
pub struct Sums<K, V> {
    rows: HashMap<K, V>,
    room: usize,
    others: V,
    merged: u64,
}

impl<K: Hash + Eq, V: Sum> Sums<K, V> {
    /// An empty table.
    pub fn new(room: usize) -> Self {
        Self { rows: HashMap::new(), room: room.max(2), others: V::default(), merged: 0 }
    }

    /// The sum of a name.
    pub fn of<Q>(&mut self, name: &Q) -> &mut V
    where
        Q: Hash + Eq + ToOwned<Owned = K> + ?Sized,
        K: std::borrow::Borrow<Q>,
    {
        if !self.rows.contains_key(name) {
            if self.rows.len() >= self.room {
                self.shrink();
            }
            self.rows.insert(name.to_owned(), V::default());
        }
        self.rows.get_mut(name).expect("it was there or was just put there")
    }

    fn shrink(&mut self) {
        let mut weights: Vec<u64> = self.rows.values().map(V::weight).collect();
        let half = weights.len() / 2;
        let (_, middle, _) = weights.select_nth_unstable(half);
        let (middle, mut equal) = (*middle, half);
        let (others, merged) = (&mut self.others, &mut self.merged);
        self.rows.retain(|_, sum| {
            let kept = sum.weight() > middle || (sum.weight() == middle && equal == 0);
            if !kept {
                equal = equal.saturating_sub(1);
                others.merge(sum);
                *merged += 1;
            }
            kept
        });
    }

    /// The heaviest names with their sums, the sum of all others, and how many those are at most.
    pub fn heaviest(self, most: usize) -> (Vec<(K, V)>, V, u64)
    where
        K: Ord,
    {
        let (mut others, mut merged) = (self.others, self.merged);
        let mut rows: Vec<(K, V)> = self.rows.into_iter().collect();
        rows.sort_unstable_by(|a, b| b.1.weight().cmp(&a.1.weight()).then_with(|| a.0.cmp(&b.0)));
        for (_, sum) in rows.drain(most.min(rows.len())..) {
            others.merge(&sum);
            merged += 1;
        }
        (rows, others, merged)
    }
}

/// The largest of many names.
pub struct Largest {
    heap: BinaryHeap<Reverse<(u64, Vec<u8>)>>,
    room: usize,
}

impl Largest {
    /// Has room for so many.
    pub fn new(room: usize) -> Self {
        Self { heap: BinaryHeap::new(), room }
    }

    /// Takes a name, if it is among the largest so far.
    pub fn offer(&mut self, size: u64, name: &[u8]) {
        if self.heap.len() == self.room {
            if self.heap.peek().is_none_or(|Reverse((smallest, _))| *smallest >= size) {
                return;
            }
            self.heap.pop();
        }
        self.heap.push(Reverse((size, name.to_vec())));
    }

    /// They, largest first.
    pub fn into_sorted(self) -> Vec<(u64, Vec<u8>)> {
        self.heap.into_sorted_vec().into_iter().map(|Reverse(entry)| entry).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Default, Debug, PartialEq)]
    struct Count(u64);

    impl Sum for Count {
        fn merge(&mut self, other: &Self) {
            self.0 += other.0;
        }

        fn weight(&self) -> u64 {
            self.0
        }
    }

    /// However many names come, the table stays small, the heavy ones are told exactly and nothing is lost from the whole.
    #[test]
    fn heavy_names_stay() {
        let mut sums = Sums::<Vec<u8>, Count>::new(100);
        for round in 0..50_000u32 {
            sums.of(&round.to_be_bytes()[..]).0 += 1;
            sums.of(&b"heavy"[..]).0 += 10;
            if round % 2 == 0 {
                sums.of(&b"second"[..]).0 += 10;
            }
            assert!(sums.rows.len() <= 100);
        }
        let (rows, others, merged) = sums.heaviest(2);
        assert_eq!(rows, [(b"heavy".to_vec(), Count(500_000)), (b"second".to_vec(), Count(250_000))]);
        assert_eq!((others, merged), (Count(50_000), 50_000));
    }

    /// The largest are kept, whatever the order they come in.
    #[test]
    fn largest() {
        let mut largest = Largest::new(3);
        for size in [5, 1, 9, 7, 2, 8] {
            largest.offer(size, size.to_string().as_bytes());
        }
        let sizes: Vec<u64> = largest.into_sorted().into_iter().map(|(size, _)| size).collect();
        assert_eq!(sizes, [9, 8, 7]);
        let mut none = Largest::new(0);
        none.offer(1, b"x");
        assert!(none.into_sorted().is_empty());
    }
}
