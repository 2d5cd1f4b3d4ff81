//! A state's origin and the epochs that led to it. `ANCESTRY.md` has the design. This module performs no I/O.

pub use quorate_proto::descent::{INITIAL_TERM, covers, is_same_epoch, lacks_id};
pub use quorate_proto::state::Epoch;

/// Older epochs are forgotten.
pub const MAX_EPOCHS: usize = 1024;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ancestry {
    /// 0 if none was stored; see [`crate::data_dir::ancestry_of`].
    pub origin: u64,
    /// Never empty. Terms and indexes ascend, and no term of the log is missing after the first.
    epochs: Vec<Epoch>,
}

impl Ancestry {
    /// Returns the ancestry of a state of which only the last entry is known.
    pub fn new(origin: u64, term: u64, last_index: u64) -> Self {
        Self { origin, epochs: vec![Epoch { term, id: 0, last_index }] }
    }

    /// Works like [`Self::new`], but takes the stored `epochs` if they end at that entry.
    pub fn load(origin: u64, term: u64, last_index: u64, epochs: Vec<Epoch>) -> Self {
        let is_valid = epochs.last().is_some_and(|last| (last.term, last.last_index) == (term, last_index))
            && epochs.is_sorted_by(|a, b| a.term < b.term && a.last_index < b.last_index);
        if is_valid { Self { origin, epochs } } else { Self::new(origin, term, last_index) }
    }

    pub fn epochs(&self) -> &[Epoch] {
        &self.epochs
    }

    /// Returns the newest epoch, which ends at the state's last entry.
    pub fn position(&self) -> Epoch {
        self.epochs[self.epochs.len() - 1]
    }

    /// Returns the position that the state had after the entry at `index`.
    pub fn position_at(&self, index: u64) -> Epoch {
        let epoch = self.epochs[self.count_through(index) - 1];
        Epoch { last_index: epoch.last_index.min(index), ..epoch }
    }

    fn count_through(&self, index: u64) -> usize {
        (self.epochs.partition_point(|epoch| epoch.last_index < index) + 1).min(self.epochs.len())
    }

    /// Extends the ancestry to a committed entry, and keeps [`MAX_EPOCHS`].
    pub fn advance(&mut self, index: u64, term: u64, context: &[u8]) {
        self.extend(index, term, context);
        self.forget(MAX_EPOCHS, index);
    }

    /// Forgets all but the newest `count` epochs. Keeps those from the entry at `committed` onward.
    pub fn forget(&mut self, count: usize, committed: u64) {
        if self.epochs.len() > count {
            self.epochs.drain(..(self.epochs.len() - count).min(self.count_through(committed) - 1));
        }
    }

    /// Extends the ancestry to an entry. `context` is the entry's, and names the epoch that it starts.
    pub fn extend(&mut self, index: u64, term: u64, context: &[u8]) {
        if term > self.position().term {
            self.epochs.push(Epoch { term, id: 0, last_index: index });
        }
        let newest = self.epochs.len() - 1;
        let epoch = &mut self.epochs[newest];
        epoch.last_index = index;
        if let Ok(id) = context.try_into() {
            epoch.id = u64::from_be_bytes(id);
        }
    }

    /// Forgets the entries after `index`.
    pub fn truncate(&mut self, index: u64) {
        let position = self.position_at(index);
        self.epochs.truncate(self.count_through(index) - 1);
        self.epochs.push(position);
    }

    /// Takes the origin and the older epochs from `earlier`, a state that this one descends from.
    pub fn inherit(&mut self, mut earlier: Self) {
        if earlier.position().term < self.epochs[0].term {
            // The end of that epoch is forgotten.
            self.origin = earlier.origin;
            return;
        }
        for epoch in &self.epochs {
            if epoch.last_index > earlier.position().last_index {
                let id = epoch.id.to_be_bytes();
                earlier.extend(epoch.last_index, epoch.term, if epoch.id == 0 { &[] } else { &id });
            }
        }
        *self = earlier;
    }

    /// Returns the recorded epoch of `term`.
    pub fn epoch(&self, term: u64) -> Option<Epoch> {
        self.epochs.binary_search_by_key(&term, |epoch| epoch.term).ok().map(|at| self.epochs[at])
    }

    /// Returns whether this state went through `position`, or `None` if the recorded epochs cannot tell.
    pub fn contains(&self, position: Epoch) -> Option<bool> {
        let is_older = position.term < self.epochs[0].term && position.last_index < self.epochs[0].last_index;
        if is_older { None } else { self.epoch(position.term).map_or(Some(false), |epoch| covers(epoch, position)) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use prost::Message;

    /// Returns `state` after an election in `term`, and `entries` entries of that leader.
    fn elect(state: &Ancestry, term: u64, id: u64, entries: u64) -> Ancestry {
        let (mut state, first) = (state.clone(), state.position().last_index + 1);
        state.advance(first, term, &id.to_be_bytes());
        (first + 1..first + entries).for_each(|index| state.advance(index, term, &[]));
        state
    }

    #[test]
    fn rollback_forks_the_history_even_at_the_same_term_and_index() {
        let image = elect(&Ancestry::new(9, 1, 1), 2, 0xa, 10);
        let (original, rolled_back) = (elect(&image, 3, 0xb, 5), elect(&image, 3, 0xc, 5));
        let mut longer = image.clone();
        longer.advance(12, 2, &[]);
        let (yes, no) = (Some(true), Some(false));
        for (one, other, expected) in [
            (&image, &image, (yes, yes)),
            (&image, &original, (no, yes)),
            (&image, &longer, (no, yes)),
            (&original, &rolled_back, (no, no)),
            (&longer, &rolled_back, (no, no)),
            (&original, &elect(&image, 4, 0xd, 50), (no, no)),
            (&Ancestry::new(9, 3, 14), &original, (no, None)),
            (&Ancestry::new(9, 3, 14), &Ancestry::new(9, 3, 14), (None, None)),
            (&Ancestry::new(9, 3, 14), &image, (None, no)),
        ] {
            assert_eq!((one.contains(other.position()), other.contains(one.position())), expected, "{one:?} and {other:?}");
        }
    }

    #[test]
    fn ancestry_stays_small_and_forgotten_states_are_unknown() {
        let first = elect(&Ancestry::new(9, 1, 1 << 40), 2, u64::MAX, 1);
        let last = (3..5000).fold(first.clone(), |state, term| elect(&state, term, u64::MAX - term, 1));
        let row = quorate_proto::state::Applied { epochs: last.epochs().to_vec(), ..Default::default() };
        assert!(last.epochs().len() == MAX_EPOCHS && row.encoded_len() < 24 << 10);
        assert_eq!(last.contains(first.position()), None);
    }

    #[test]
    fn committed_epoch_is_never_forgotten() {
        let mut log = (2..9).fold(Ancestry::new(9, 1, 1), |state, term| elect(&state, term, term, 1));
        log.forget(2, 4);
        assert_eq!((log.epochs().len(), log.position_at(4)), (5, Epoch { term: 4, id: 4, last_index: 4 }));
    }

    #[test]
    fn truncation_and_inheritance_restore_the_earlier_state() {
        let earlier = elect(&Ancestry::new(9, 1, 1), 2, 0xa, 10);
        let later = elect(&elect(&Ancestry::new(9, 1, 1), 2, 0xa, 12), 4, 0xb, 3);
        let mut truncated = later.clone();
        truncated.truncate(11);
        assert_eq!(truncated, earlier);
        let mut after_snapshot = elect(&Ancestry::new(0, 2, 13), 4, 0xb, 3);
        after_snapshot.inherit(earlier);
        assert_eq!(after_snapshot, later);
    }

    #[test]
    fn stored_epochs_of_another_position_are_ignored() {
        let state = elect(&Ancestry::new(9, 1, 1), 2, 0xa, 10);
        assert_eq!(Ancestry::load(9, 2, 11, state.epochs().to_vec()), state);
        assert_eq!(Ancestry::load(9, 2, 12, state.epochs().to_vec()), Ancestry::new(9, 2, 12));
    }
}
