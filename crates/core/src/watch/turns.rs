//! Decides at which revision catch-up reads its next chunk of history.
//!
//! A pass gives one turn to each revision at which a watcher resumed when the pass began. A watcher
//! with a long backlog, or a series of new watchers, therefore cannot prolong a pass.
//!
//! After each such turn, the oldest revision gets one. It thus overtakes the others, whose watchers
//! share its chunks from then on, so all watchers together read the history about twice.

use std::collections::VecDeque;

/// Steps of this fraction of 2^32 spread evenly, also if a stream sees only every nth of them.
const GOLDEN_RATIO: u32 = 0x9e37_79b9;

#[derive(Default)]
pub(super) struct Turns {
    pass: VecDeque<i64>,
    /// Where the next pass after an idle time starts, as a fraction of 2^32.
    start: u32,
    /// No watcher could resume at the previous call.
    was_idle: bool,
    is_turn_of_oldest: bool,
}

impl Turns {
    /// Returns the revision whose turn it is. `wanted` returns the lowest revision at or above its
    /// argument at which a watcher resumes.
    pub fn next(&mut self, wanted: impl Fn(i64) -> Option<i64>) -> Option<i64> {
        if std::mem::take(&mut self.is_turn_of_oldest)
            && let Some(oldest) = wanted(0)
        {
            return Some(oldest);
        }
        // An earlier chunk may have served the watchers of a later turn.
        while self.pass.front().is_some_and(|from| wanted(*from) != Some(*from)) {
            self.pass.pop_front();
        }
        if self.pass.is_empty() {
            self.pass.extend(std::iter::successors(wanted(0), |from| wanted(from.checked_add(1)?)));
        }
        // A slow stream has room again. Starting at the oldest revision would always give it to the same watchers.
        if self.was_idle && !self.pass.is_empty() {
            self.pass.rotate_left(((u64::from(self.start) * self.pass.len() as u64) >> 32) as usize);
            self.start = self.start.wrapping_add(GOLDEN_RATIO);
        }
        self.was_idle = self.pass.is_empty();
        self.is_turn_of_oldest = !self.was_idle;
        self.pass.pop_front()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn watchers_at_any_revisions_read_the_history_about_twice() {
        const END: i64 = 100_000;
        const CHUNK: i64 = 100;
        for watchers in [1, 10, 1000, 50_000] {
            let mut resumable: BTreeSet<i64> = (0..watchers).map(|watcher| 1 + watcher * 7919 % END).collect();
            let (mut turns, mut reads) = (Turns::default(), 0);
            while let Some(from) = turns.next(|after| resumable.range(after..).next().copied()) {
                resumable.extract_if(from..from + CHUNK, |_| true).for_each(drop);
                resumable.extend(Some(from + CHUNK).filter(|next| *next <= END));
                reads += 1;
            }
            assert!(resumable.is_empty() && reads <= 2 * END / CHUNK + 2, "{watchers} watchers: {reads} reads");
        }
    }

    #[test]
    fn watchers_of_a_slow_stream_share_its_room() {
        for (watchers, room) in [(2, 1), (4, 3), (8, 3)] {
            let mut turns = Turns::default();
            let mut resume_at: Vec<i64> = (1..=watchers).map(|watcher| watcher * 1000).collect();
            for _ in 0..40 {
                let (mut resumable, mut left) = (BTreeSet::from_iter(resume_at.clone()), room);
                while let Some(from) = turns.next(|after| resumable.range(after..).next().copied()) {
                    resumable.remove(&from);
                    if left > 0 {
                        left -= 1;
                        resume_at[from as usize / 1000 - 1] += 1;
                        resumable.insert(from + 1);
                    }
                }
            }
            // The oldest watcher takes up to half of the room.
            assert!(resume_at.iter().all(|from| from % 1000 >= 40 * room / watchers / 2), "{resume_at:?}");
        }
    }
}
