//! The leader's lease deadlines: renewal, expiry and checkpoints. The caller supplies the time.
//!
//! By default a new leader gives every lease its full TTL. With the `LeaseCheckpoint` feature gate
//! the leader logs the remaining time of a lease that has not been renewed for half its TTL, and
//! its successor continues from that record.
//!
//! A record is cleared in the log before a renewal is acknowledged. This also holds with the gate
//! off, because the record may come from another leader and the next leader may use it.
//!
//! A new leader records only the time of its takeover. It derives the deadlines from that time in
//! batches, so that the number of leases does not delay its heartbeats or its first writes.

use super::Lease;
use crate::env::mutation::{self, Mutation};
use crate::types::LeaseId;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;

/// Deadlines of all leases, kept by the leader. Times are since an arbitrary start, monotone.
#[derive(Default)]
pub struct LeaseClock {
    /// Whether this member writes and uses remaining-time records.
    checkpoints: bool,
    /// Acts like a migration hold that is local to this process and never ends.
    is_suspended: bool,
    leading: bool,
    /// The end of a migration hold in milliseconds since the Unix epoch, or 0. It is kept here so
    /// that a hold ends under the same lock that resets the deadlines.
    hold_until_ms: i64,
    takeover: Option<Takeover>,
    /// The time that inherited deadlines got for the election. It is not handed on to the next leader.
    grace: Duration,
    /// A hash map would pause its caller while it grows.
    leases: BTreeMap<LeaseId, Kept>,
    order: BTreeSet<(Nanos, LeaseId)>,
    /// When what is left of each is written down next.
    notes: BTreeSet<(Nanos, LeaseId)>,
    /// Renewed, with a record that is to be taken off.
    stale: BTreeSet<LeaseId>,
    /// Asked to be revoked and not yet gone: neither renewed nor asked again before the retry time.
    expiring: HashMap<LeaseId, Duration>,
}

/// The start of this leadership, while some of the leases that existed then have no deadline.
#[derive(Clone, Copy)]
struct Takeover {
    at: Duration,
    term_before: u64,
    /// The leases with a lower ID have a deadline.
    next_id: LeaseId,
}

/// A time in nanoseconds. It takes half the memory of a `Duration`, and reaches beyond the longest TTL.
type Nanos = u64;

fn nanos(time: Duration) -> Nanos {
    time.as_nanos().try_into().unwrap_or(Nanos::MAX)
}

/// [`super::memory_bytes`] depends on the size of this entry.
#[derive(Clone, Copy)]
struct Kept {
    deadline: Nanos,
    /// Seconds, as granted.
    ttl: i64,
    /// The second at which the next checkpoint is due.
    note: u32,
    /// Whether the deadline includes [`LeaseClock::grace`].
    has_grace: bool,
    record: Record,
}

impl Kept {
    fn note_key(&self, id: LeaseId) -> (Nanos, LeaseId) {
        (nanos(Duration::from_secs(self.note.into())), id)
    }

    fn remaining(&self, now: Duration) -> Duration {
        Duration::from_nanos(self.deadline).saturating_sub(now)
    }
}

/// What the log says of the time left, or is about to say. It is packed to keep [`Kept`] at 24 bytes.
#[derive(Clone, Copy, Default)]
#[repr(Rust, packed)]
struct Record {
    /// The last word given was a number of seconds.
    stands: bool,
    /// Words on their way that take it off.
    going: u16,
}

/// A revoke that was proposed and did not come back is proposed again after this long.
const RETRY: Duration = Duration::from_secs(3);

fn seconds(s: i64) -> Duration {
    Duration::from_secs(s.max(0) as u64)
}

/// The next whole second: notes that are due together share an entry.
fn whole(at: Duration) -> Duration {
    Duration::from_secs(at.as_secs() + u64::from(at.subsec_nanos() > 0))
}

fn note_at(at: Duration) -> u32 {
    at.as_secs().try_into().unwrap_or(u32::MAX)
}

/// Time between two notes of a silent owner's lease.
fn step(ttl: i64) -> Duration {
    (seconds(ttl) / 20).max(Duration::from_secs(1))
}

impl LeaseClock {
    /// Returns the clock of a follower. `checkpoints` is the `LeaseCheckpoint` feature gate.
    pub fn new(checkpoints: bool) -> Self {
        Self { checkpoints, ..Self::default() }
    }

    /// Starts the clock of a new leader whose predecessor led in `term_before`. The caller then calls
    /// [`LeaseClock::inherit`] until it returns false.
    ///
    /// Each lease gets its full TTL, or its recorded time if checkpoints are enabled. `grace` is
    /// added because clients could not renew during the election.
    pub fn lead(&mut self, term_before: u64, now: Duration, grace: Duration) {
        (self.leading, self.grace) = (true, grace);
        self.takeover = Some(Takeover { at: now, term_before, next_id: LeaseId::MIN });
    }

    /// Sets the deadlines of the next batch of leases, which `batch_from` returns for the lowest ID
    /// in ascending order. Returns false once no lease is left.
    ///
    /// No grant may be in progress, because a new lease would get a deadline from the takeover time.
    pub fn inherit(&mut self, batch_from: impl FnOnce(LeaseId) -> Vec<Lease>) -> bool {
        let Some(takeover) = self.takeover else { return false };
        let batch = batch_from(takeover.next_id);
        for lease in &batch {
            if !self.leases.contains_key(&lease.id) {
                self.set(lease.id, self.inherited(lease, takeover));
            }
        }
        self.takeover = batch.last().and_then(|last| last.id.checked_add(1)).map(|next_id| Takeover { next_id, ..takeover });
        self.takeover.is_some()
    }

    fn inherited(&self, lease: &Lease, Takeover { at, term_before, .. }: Takeover) -> Kept {
        let left = if self.checkpoints { lease.seconds_after(term_before) } else { lease.ttl };
        // A record is valid for one successor only, so this leader rewrites it immediately.
        let note = note_at(if left < lease.ttl { at } else { whole(at + self.grace + seconds(lease.ttl) / 2) });
        let left = if mutation::is(Mutation::LeaseExpiresEarly) { 0 } else { left };
        let record = Record { stands: lease.has_record(), going: 0 };
        Kept { deadline: nanos(at + seconds(left) + self.grace), has_grace: true, ttl: lease.ttl, note, record }
    }

    /// Prepares the renewal of a `lease` that may not have been inherited yet. Its TTL starts at `now`.
    pub fn inherit_now(&mut self, lease: &Lease, now: Duration) {
        if self.takeover.is_some() && !self.leases.contains_key(&lease.id) {
            self.granted(lease.id, lease.ttl, lease.has_record(), now);
        }
    }

    /// Stops being the leader's clock. Returns the old deadlines, which can take long to drop.
    pub fn follow(&mut self) -> Self {
        std::mem::replace(self, Self { is_suspended: self.is_suspended, ..Self::new(self.checkpoints) })
    }

    /// Suspends expiry for the lifetime of this clock.
    pub fn suspend(&mut self) {
        self.is_suspended = true;
    }

    /// Sets the end of the migration hold; 0 releases it.
    pub fn set_hold(&mut self, until_ms: i64) {
        self.hold_until_ms = until_ms;
    }

    /// Returns true if expiry is suspended at `wall`, the time since the Unix epoch.
    pub fn is_held(&self, wall: Duration) -> bool {
        self.is_suspended || (wall.as_millis() as i64) < self.hold_until_ms
    }

    pub fn leading(&self) -> bool {
        self.leading
    }

    fn set(&mut self, id: LeaseId, kept: Kept) {
        self.remove(id);
        self.order.insert((kept.deadline, id));
        if self.checkpoints {
            self.notes.insert(kept.note_key(id));
        }
        self.leases.insert(id, kept);
    }

    fn remove(&mut self, id: LeaseId) {
        if let Some(old) = self.leases.remove(&id) {
            self.order.remove(&(old.deadline, id));
            self.notes.remove(&old.note_key(id));
        }
    }

    /// Gives a lease its full TTL and schedules the clearing of its record.
    fn restart(&mut self, id: LeaseId, ttl: i64, now: Duration, record: Record) {
        let (deadline, note) = (nanos(now + seconds(ttl)), note_at(whole(now + seconds(ttl) / 2)));
        self.set(id, Kept { deadline, has_grace: false, ttl, note, record });
        if record.stands {
            self.stale.insert(id);
        }
    }

    /// Starts the TTL of a lease that was granted, imported or released from a migration hold.
    /// `has_record` is true if the lease table has a remaining-time record for it.
    pub fn granted(&mut self, id: LeaseId, ttl: i64, has_record: bool, now: Duration) {
        if self.leading {
            // The state of a known lease also covers records that are proposed and not yet applied.
            let record = self.leases.get(&id).map_or(Record { stands: has_record, going: 0 }, |kept| kept.record);
            self.restart(id, ttl, now, record);
        }
    }

    /// A lease is gone; true when it was asked to go because it ran out.
    pub fn revoked(&mut self, id: LeaseId) -> bool {
        self.stale.remove(&id);
        self.remove(id);
        self.expiring.remove(&id).is_some()
    }

    /// Gives a lease its full TTL. Returns false if the lease is unknown or has expired. While
    /// `is_held`, a migration suspends expiry and a lease can be renewed after its deadline.
    ///
    /// The caller must not acknowledge the renewal while [`LeaseClock::has_record`] is true.
    pub fn renew(&mut self, id: LeaseId, now: Duration, is_held: bool) -> bool {
        let Some(&Kept { deadline, ttl, record, .. }) = self.leases.get(&id) else { return false };
        if (deadline <= nanos(now) && !is_held) || self.expiring.contains_key(&id) {
            return false;
        }
        self.restart(id, ttl, now, record);
        true
    }

    /// True while the next leader would give the lease less than its full time.
    pub fn has_record(&self, id: LeaseId) -> bool {
        self.leases.get(&id).is_some_and(|kept| kept.record.stands || kept.record.going > 0)
    }

    /// One of the words that take a record off is in the log.
    pub fn record_gone(&mut self, id: LeaseId) {
        if let Some(kept) = self.leases.get_mut(&id) {
            kept.record.going = kept.record.going.saturating_sub(1);
        }
    }

    /// Returns true if [`LeaseClock::take_stale_records`] would return a lease.
    pub fn has_stale_records(&self) -> bool {
        !self.stale.is_empty()
    }

    /// Returns up to `max` leases that were renewed while they had a record. The caller must propose the
    /// clearing of these records after all earlier results of [`LeaseClock::notes`].
    pub fn take_stale_records(&mut self, max: usize) -> Vec<LeaseId> {
        let ids: Vec<_> = std::iter::from_fn(|| self.stale.pop_first()).take(max).collect();
        for id in &ids {
            if let Some(kept) = self.leases.get_mut(id) {
                kept.record = Record { stands: false, going: kept.record.going.saturating_add(1) };
            }
        }
        ids
    }

    /// Visits up to `max` leases that are due for a checkpoint. Returns the unexpired ones with their remaining seconds.
    pub fn notes(&mut self, now: Duration, max: usize) -> Vec<(LeaseId, i64)> {
        let (mut notes, mut visits) = (Vec::new(), 0..max);
        while visits.next().is_some()
            && let Some(&(_, id)) = self.notes.first().filter(|(due, _)| *due <= nanos(now))
            && let Some(mut kept) = self.leases.get(&id).copied()
        {
            kept.note = note_at(whole(now + step(kept.ttl)));
            // The end of one that has run out is on its way.
            if kept.deadline > nanos(now) {
                kept.record.stands = true;
                let grace = if kept.has_grace { self.grace } else { Duration::ZERO };
                let left = whole(kept.remaining(now).saturating_sub(grace)).as_secs() as i64;
                notes.push((id, left.max(1)));
            }
            self.set(id, kept);
        }
        notes
    }

    /// Returns the seconds that `lease` has left, rounded down.
    pub fn remaining(&self, lease: &Lease, now: Duration) -> i64 {
        let kept = self.leases.get(&lease.id).copied().or_else(|| self.takeover.map(|takeover| self.inherited(lease, takeover)));
        kept.map_or(lease.ttl, |kept| kept.remaining(now).as_secs() as i64)
    }

    /// Returns the leases that [`LeaseClock::expired`] takes next.
    pub fn due(&self, now: Duration, max: usize) -> Vec<LeaseId> {
        let due = self.order.range(..=(nanos(now), LeaseId::MAX)).map(|(_, id)| *id);
        due.filter(|id| !self.expiring.contains_key(id)).take(max).collect()
    }

    /// Up to `max` leases that have run out and should be revoked now.
    pub fn expired(&mut self, now: Duration, max: usize) -> Vec<LeaseId> {
        self.expiring.retain(|_, retry| *retry > now);
        let ids = self.due(now, max);
        for id in &ids {
            self.expiring.insert(*id, now + RETRY);
        }
        ids
    }

    /// Returns true if no lease expires or needs a log entry up to the time `until`.
    pub fn is_quiet(&self, until: Duration) -> bool {
        let due = |times: &BTreeSet<(Nanos, LeaseId)>| times.first().is_some_and(|(at, _)| *at <= nanos(until));
        self.takeover.is_none() && self.stale.is_empty() && self.expiring.is_empty() && !due(&self.order) && !due(&self.notes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lease(id: i64, ttl: i64) -> Lease {
        Lease { id, ttl, ..Default::default() }
    }

    /// Inherits the next one of `leases`.
    fn inherit(clock: &mut LeaseClock, leases: &[Lease]) -> bool {
        clock.inherit(|first| leases.iter().filter(|lease| lease.id >= first).take(1).copied().collect())
    }

    fn lead(clock: &mut LeaseClock, leases: &[Lease], term_before: u64, now: Duration, grace: Duration) {
        clock.lead(term_before, now, grace);
        while inherit(clock, leases) {}
    }

    #[test]
    fn late_batches_keep_the_takeover_time_and_earlier_renewals() {
        let at = Duration::from_secs;
        let leases = [lease(LeaseId::MIN, 10), lease(2, 10), lease(3, 10), lease(LeaseId::MAX, 10)];
        let mut clock = LeaseClock::default();
        clock.lead(1, at(100), at(1));
        assert!(inherit(&mut clock, &leases) && !clock.is_quiet(at(100)));
        assert_eq!(clock.remaining(&leases[3], at(105)), 6);
        clock.inherit_now(&leases[1], at(105));
        assert!(clock.renew(2, at(105), false));
        clock.granted(3, 10, false, at(106));
        assert_eq!([(); 3].map(|()| inherit(&mut clock, &leases)), [true, true, false]);
        assert_eq!(clock.expired(at(114), 10), [LeaseId::MIN, LeaseId::MAX]);
        assert_eq!(clock.expired(at(116), 10), [2, 3]);
    }

    #[test]
    fn longest_ttl_is_kept_exactly() {
        let (mut clock, longest, now) = (LeaseClock::new(true), lease(1, 9_000_000_000), Duration::from_secs(2_000_000_000));
        lead(&mut clock, &[longest], 1, now, Duration::ZERO);
        assert_eq!(clock.remaining(&longest, now), longest.ttl);
        assert!(clock.is_quiet(now + Duration::from_secs(1_000_000_000)));
    }

    #[test]
    fn expired_leases_count_toward_the_limit_of_a_checkpoint() {
        let mut clock = LeaseClock::new(true);
        lead(&mut clock, &[lease(1, 10), lease(2, 10), lease(3, 30)], 1, Duration::ZERO, Duration::ZERO);
        assert_eq!([(); 2].map(|()| clock.notes(Duration::from_secs(20), 2)), [vec![], vec![(3, 10)]]);
    }

    /// A lease runs out at its deadline, a renewal moves it, and one asked to be revoked is neither renewed nor asked for twice.
    #[test]
    fn deadlines() {
        let at = Duration::from_secs;
        let mut clock = LeaseClock::default();
        assert!(!clock.renew(1, at(0), false), "a follower's clock knows nothing");
        lead(&mut clock, &[lease(1, 10), lease(2, 20)], 1, at(100), at(1));
        assert_eq!(clock.expired(at(110), 10), Vec::<i64>::new());
        assert!(clock.renew(1, at(110), false));
        assert_eq!(clock.expired(at(119), 10), Vec::<i64>::new());
        assert_eq!(clock.remaining(&lease(1, 10), at(115)), 5);
        assert_eq!(clock.expired(at(121), 10), vec![1, 2]);
        assert!(!clock.renew(1, at(121), false) && !clock.renew(1, at(121), true));
        assert_eq!(clock.expired(at(122), 10), Vec::<i64>::new());
        assert!(clock.revoked(1) && !clock.leases.contains_key(&1));
        assert_eq!(clock.expired(at(125), 10), vec![2], "an unanswered revoke is asked again");
    }

    /// What a log keeps of leases: each leader's notes, and the term of the last.
    struct Log {
        leases: Vec<Lease>,
        term: u64,
    }

    impl Log {
        /// One leader's life of some seconds, in ticks of 100 ms; `renews` is its owners' doing. Gives who ran out. Where the clock says that
        /// nothing will be due, nothing is.
        fn life(&mut self, length: u64, mut renews: impl FnMut(&mut LeaseClock, Duration)) -> Vec<LeaseId> {
            let mut clock = LeaseClock::new(true);
            lead(&mut clock, &self.leases, self.term, Duration::ZERO, Duration::from_secs(1));
            self.term += 1;
            let (mut ended, mut quiet_until) = (Vec::new(), None);
            for now in (0..length * 10).map(|tick| Duration::from_millis(100 * tick)) {
                let soon = now + Duration::from_millis(500);
                if clock.is_quiet(soon) {
                    quiet_until = Some(soon);
                }
                renews(&mut clock, now);
                let cleared = clock.take_stale_records(10);
                let notes = clock.notes(now, 10);
                let is_due = quiet_until.is_none_or(|until| now > until);
                assert!(notes.is_empty() || is_due, "{notes:?} at {now:?}, said to be quiet until {quiet_until:?}");
                for (id, left) in cleared.into_iter().map(|id| (id, 0)).chain(notes) {
                    for lease in self.leases.iter_mut().filter(|l| l.id == id) {
                        (lease.remaining, lease.left, lease.left_term) = (0, left, self.term);
                    }
                    if left == 0 {
                        clock.record_gone(id);
                    }
                }
                for id in clock.expired(now, 10) {
                    assert!(is_due, "{id} ended at {now:?}, said to be quiet until {quiet_until:?}");
                    clock.revoked(id);
                    ended.push(id);
                }
            }
            self.leases.retain(|l| !ended.contains(&l.id));
            ended
        }
    }

    /// Once a lease has a record, it expires however often the leader changes. A lease that is
    /// renewed every third of its TTL never expires.
    #[test]
    fn short_lived_leaders_keep_no_lease_alive() {
        let mut log = Log { leases: vec![lease(1, 20), lease(2, 20), Lease { remaining: 8, ..lease(3, 20) }], term: 1 };
        let (mut begun, mut renewed) = (0, 0);
        let mut gone = Vec::new();
        for (life, length) in [12].into_iter().chain([4; 14]).enumerate() {
            let ended = log.life(length, |clock, now| {
                if begun + now.as_secs() >= renewed + 6 {
                    renewed = begun + now.as_secs();
                    assert!(clock.renew(2, now, false) && clock.renew(3, now, false));
                }
            });
            begun += length;
            gone.extend(ended.into_iter().map(|id| (id, life)));
        }
        assert!(matches!(gone[..], [(1, 3..6)]), "{gone:?}");
    }

    #[test]
    fn new_leader_records_no_lease_that_is_renewed_in_time() {
        let mut log = Log { leases: vec![lease(1, 15)], term: 1 };
        log.life(20, |clock, now| {
            if now.as_millis() % 5000 == 4900 {
                assert!(clock.renew(1, now, false));
            }
        });
        assert_eq!(log.leases[0].left_term, 0);
    }

    #[test]
    fn without_checkpoints_records_are_ignored_and_cleared_on_renewal() {
        let at = Duration::from_secs;
        let mut clock = LeaseClock::new(false);
        let leases = [Lease { left: 3, left_term: 5, ..lease(1, 20) }, Lease { remaining: 3, ..lease(2, 20) }, lease(3, 20)];
        lead(&mut clock, &leases, 5, at(0), at(1));
        assert_eq!(leases.map(|lease| clock.remaining(&lease, at(0))), [21; 3]);
        assert_eq!(clock.notes(at(19), 10), []);
        assert!([1, 2, 3].into_iter().all(|id| clock.renew(id, at(19), false)));
        assert_eq!(clock.take_stale_records(10), [1, 2]);
    }

    #[test]
    fn import_and_release_of_a_hold_clear_records() {
        let at = Duration::from_secs;
        let mut clock = LeaseClock::new(true);
        lead(&mut clock, &[lease(1, 20)], 1, at(0), at(0));
        assert_eq!(clock.notes(at(15), 10), [(1, 5)]);
        // The record of lease 1 is proposed and not yet in the table. Lease 2 is imported with one.
        clock.granted(1, 20, false, at(16));
        clock.granted(2, 20, true, at(16));
        assert_eq!(clock.take_stale_records(10), [1, 2]);
    }

    /// A leader that writes nothing down, as older builds do, may have renewed a lease that the one before it had written down.
    #[test]
    fn what_an_earlier_leader_wrote_does_not_count() {
        let noted = Lease { left: 3, left_term: 5, ..lease(1, 20) };
        assert_eq!((noted.seconds_after(5), noted.seconds_after(6)), (3, 20));
        let mut clock = LeaseClock::new(true);
        lead(&mut clock, &[noted], 6, Duration::ZERO, Duration::ZERO);
        // What still stands there must go before its owner is told: the next leader's predecessor could have that very term after a restore.
        assert!(clock.renew(1, Duration::ZERO, false) && clock.has_record(1));
        assert_eq!(clock.take_stale_records(10), [1]);
        clock.record_gone(1);
        assert!(!clock.has_record(1));
    }

    /// Who renews in time costs the log nothing, and who comes back late costs it one entry.
    #[test]
    fn living_owners_cost_nothing() {
        let mut log = Log { leases: vec![lease(1, 30)], term: 1 };
        log.life(20, |clock, now| {
            if now.as_millis() % 10_000 == 0 {
                clock.renew(1, now, false);
            }
        });
        assert_eq!(log.leases[0].left_term, 0, "nothing was written");
        log.life(20, |clock, now| {
            if now.as_secs() == 18 {
                clock.renew(1, now, false);
            }
        });
        assert_eq!((log.leases[0].left, log.leases[0].left_term), (0, 3));
    }
}
