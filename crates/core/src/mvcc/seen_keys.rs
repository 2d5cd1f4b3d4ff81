//! Seen keys: whether a key has come before in a long history, so that only those are looked up which did.
//!
//! In: keys, one after the other. Out: "no" for certain, or "maybe". A Bloom filter, whose words for one key share a cache line.
//! Invariant: memory stays the same, however many keys there are; with more of them "maybe" is said more often.

use xxhash_rust::xxh3::xxh3_128;

/// 8 MiB: up to six million keys one in a hundred is looked up in vain.
const LINES: usize = 1 << 17;
/// Bits of a key, nine of its hash to find each in its line of 512.
const BITS: u32 = 7;

/// The keys so far.
pub(super) struct SeenKeys(Vec<[u64; 8]>);

impl SeenKeys {
    pub fn new() -> Self {
        Self(vec![[0; 8]; LINES])
    }

    /// Adds a key; false when it is the first time.
    pub fn add(&mut self, key: &[u8]) -> bool {
        let hash = xxh3_128(key);
        let line = &mut self.0[(hash >> 64) as usize % LINES];
        let mut before = true;
        for n in 0..BITS {
            let at = (hash >> (9 * n)) as usize % 512;
            let bit = 1 << (at % 64);
            before &= line[at / 64] & bit != 0;
            line[at / 64] |= bit;
        }
        before
    }

    /// Says "maybe" to every key.
    #[cfg(test)]
    pub fn all() -> Self {
        Self(vec![[u64::MAX; 8]; LINES])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// No key that came before is taken for new, and few new ones for one that did.
    #[test]
    fn a_key_is_known_again() {
        let mut seen = SeenKeys::new();
        let name = |n: u32| format!("/registry/pods/namespace-{}/pod-{n}", n % 100);
        let mistaken = (0..300_000).filter(|n| seen.add(name(*n).as_bytes())).count();
        assert!(mistaken < 300, "{mistaken}");
        assert!((0..300_000).all(|n| seen.add(name(n).as_bytes())));
    }
}
