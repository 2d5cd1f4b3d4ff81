//! Timeline: when the entries of followed proposals were written, committed and applied on this member.
//!
//! In: word from the threads that do it, by the member's clock. Out: the [`Phase`]s of a proposal. While none is followed, each of those
//! threads looks at one number and goes on.

use crate::wal::Group;
use parking_lot::Mutex;
use std::collections::{HashMap, VecDeque};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

/// Writes and commits that are remembered: those of what may be on its way at once.
const MAX_NOTES: usize = 4096;

/// A part of a proposal's way through this member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Phase {
    pub name: &'static str,
    /// Both counted from when the proposal was made.
    pub began: Duration,
    pub ended: Duration,
}

#[derive(Default)]
pub(super) struct Timeline {
    /// Proposals that are followed. Whoever takes a proposal out of a queue sees those that were counted before it went in.
    followed: AtomicUsize,
    notes: Mutex<Notes>,
}

#[derive(Default)]
struct Notes {
    /// By sequence; `None` until its entry is applied.
    proposals: HashMap<u64, Option<Applied>>,
    /// Groups with entries that the log was given, the newest last.
    writes: VecDeque<LogWrite>,
    /// Entries up to which was committed, and when that was known here.
    commits: VecDeque<(u64, Duration)>,
    /// The disk's newest write.
    disk: Option<DiskWrite>,
}

#[derive(Clone, Copy)]
struct Applied {
    index: u64,
    began: Duration,
    ended: Duration,
}

struct LogWrite {
    number: u64,
    first: u64,
    last: u64,
    given: Duration,
    disk: Option<DiskWrite>,
}

#[derive(Clone, Copy)]
struct DiskWrite {
    began: Duration,
    written: Duration,
    /// `None` when it needed no sync.
    synced: Option<Duration>,
}

fn push<T>(notes: &mut VecDeque<T>, note: T) {
    if notes.len() >= MAX_NOTES {
        notes.pop_front();
    }
    notes.push_back(note);
}

impl Timeline {
    /// Whether anything is to be noted.
    pub fn is_on(&self) -> bool {
        self.followed.load(Ordering::Relaxed) > 0
    }

    /// Follows a proposal that is about to be made.
    pub fn follow(&self, sequence: u64) {
        let mut notes = self.notes.lock();
        notes.proposals.insert(sequence, None);
        self.followed.store(notes.proposals.len(), Ordering::Relaxed);
    }

    pub fn forget(&self, sequence: u64) {
        let mut notes = self.notes.lock();
        notes.proposals.remove(&sequence);
        self.followed.store(notes.proposals.len(), Ordering::Relaxed);
        if notes.proposals.is_empty() {
            *notes = Notes::default();
        }
    }

    /// The log is given a group.
    pub fn given(&self, group: &Group, now: Duration) {
        if let (true, Some(first), Some(last)) = (self.is_on(), group.entries.first(), group.entries.last()) {
            let write = LogWrite { number: group.number, first: first.index, last: last.index, given: now, disk: None };
            push(&mut self.notes.lock().writes, write);
        }
    }

    /// The disk has done a write, whose groups [`Timeline::durable`] names next.
    pub fn written(&self, now: Duration, wrote: Duration, synced: Option<Duration>) {
        let written = now.saturating_sub(synced.unwrap_or_default());
        self.notes.lock().disk = Some(DiskWrite { began: written.saturating_sub(wrote), written, synced: synced.map(|_| now) });
    }

    /// The groups up to `number` are as durable as they were to be.
    pub fn durable(&self, number: u64) {
        let mut notes = self.notes.lock();
        let disk = notes.disk;
        let writes = notes.writes.iter_mut().rev().skip_while(|write| write.number > number);
        writes.take_while(|write| write.disk.is_none()).for_each(|write| write.disk = disk);
    }

    /// Everything up to `index` is committed.
    pub fn committed(&self, index: u64, now: Duration) {
        push(&mut self.notes.lock().commits, (index, now));
    }

    /// The machine has applied an entry with the proposals of these sequences.
    pub fn applied(&self, index: u64, began: Duration, ended: Duration, sequences: impl Iterator<Item = u64>) {
        let mut notes = self.notes.lock();
        for sequence in sequences {
            if let Some(proposal) = notes.proposals.get_mut(&sequence) {
                *proposal = Some(Applied { index, began, ended });
            }
        }
    }

    /// What is known of a proposal that was made at `made`; nothing before it is applied.
    pub fn phases(&self, sequence: u64, made: Duration) -> Vec<Phase> {
        let notes = self.notes.lock();
        let Some(Some(applied)) = notes.proposals.get(&sequence) else { return Vec::new() };
        let phase = |name, began: Duration, ended: Duration| Phase {
            name,
            began: began.saturating_sub(made),
            ended: ended.saturating_sub(made),
        };
        let mut phases = Vec::with_capacity(5);
        // A later leader may have put another entry in the place of an earlier one: the newest write counts.
        if let Some(write) = notes.writes.iter().rev().find(|write| (write.first..=write.last).contains(&applied.index)) {
            phases.push(phase("propose", made, write.given));
            if let Some(disk) = write.disk {
                phases.push(phase("wal_write", disk.began, disk.written));
                phases.extend(disk.synced.map(|synced| phase("wal_fsync", disk.written, synced)));
            }
            let commit = notes.commits.partition_point(|(index, _)| *index < applied.index);
            phases.extend(notes.commits.get(commit).map(|(_, committed)| phase("commit", write.given, *committed)));
        }
        phases.push(phase("apply", applied.began, applied.ended));
        phases
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wal::LogEntry;

    fn ms(n: u64) -> Duration {
        Duration::from_millis(n)
    }

    fn group(number: u64, indexes: std::ops::RangeInclusive<u64>) -> Group {
        let entries = indexes.map(|index| LogEntry { index, ..Default::default() }).collect();
        Group { number, entries, ..Default::default() }
    }

    /// Each proposal finds the write, the commit and the application of its own entry, also when one sync covers several groups.
    #[test]
    fn proposals_find_their_entries() {
        let timeline = Timeline::default();
        timeline.given(&group(1, 5..=5), ms(1));
        assert!(!timeline.is_on());
        timeline.follow(70);
        timeline.follow(71);
        timeline.given(&group(2, 6..=6), ms(12));
        timeline.given(&group(3, 7..=8), ms(13));
        timeline.written(ms(20), ms(2), Some(ms(5)));
        timeline.durable(3);
        timeline.committed(6, ms(22));
        timeline.committed(8, ms(24));
        assert_eq!(timeline.phases(70, ms(10)), []);
        timeline.applied(6, ms(25), ms(26), [1, 70].into_iter());
        timeline.applied(8, ms(26), ms(27), [71].into_iter());
        let phases =
            |sequence| timeline.phases(sequence, ms(10)).into_iter().map(|p| (p.name, p.began, p.ended)).collect::<Vec<_>>();
        let disk = [("wal_write", ms(3), ms(5)), ("wal_fsync", ms(5), ms(10))];
        let of = |given, committed, applied| {
            let [write, sync] = disk;
            vec![("propose", ms(0), given), write, sync, ("commit", given, committed), ("apply", applied, applied + ms(1))]
        };
        assert_eq!(phases(70), of(ms(2), ms(12), ms(15)));
        assert_eq!(phases(71), of(ms(3), ms(14), ms(16)));
        timeline.forget(70);
        assert!(timeline.is_on());
        timeline.forget(71);
        assert!(!timeline.is_on() && timeline.notes.lock().writes.is_empty());
    }

    /// Of two entries with one index, the one that was written last was applied.
    #[test]
    fn replaced_entries_do_not_count() {
        let timeline = Timeline::default();
        timeline.follow(1);
        timeline.given(&group(1, 5..=9), ms(1));
        timeline.given(&group(2, 6..=6), ms(3));
        timeline.applied(6, ms(5), ms(6), [1].into_iter());
        let phases = timeline.phases(1, ms(0));
        assert_eq!(phases[0], Phase { name: "propose", began: ms(0), ended: ms(3) });
    }
}
