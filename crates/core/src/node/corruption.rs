//! Finds members with wrong data, fences them, and has them rebuilt.
//!
//! The inputs are ticks and the digests on the members' responses, which [`compare`] judges. The outputs are commands to propose:
//! fences, hashes, and an alarm if no majority agrees. A fenced member keeps a copy of its database, and then requests a snapshot.
//!
//! Invariants: a fenced member proposes nothing and sends nobody a snapshot; it keeps its log and its vote, so the cluster loses no
//! member over it; its fence is lifted only after it was rebuilt and compared again.

mod compare;

use self::compare::{DigestComparison, Recovery};
use super::digest_report::{DigestReport, HistoryHash};
use super::driver::RaftDriver;
use super::handle::Inner;
use super::leadership::Preference;
use super::peer_reports::PeerReports;
use crate::env::mutation::{self, Mutation};
use crate::types::MemberId;
use quorate_proto::entry::command::Op;
use quorate_proto::entry::{self, AlarmAction, AlarmKind, FenceAction};
use raft::eraftpb::{Message, MessageType};
use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// How often members are compared beside their digests.
#[derive(Clone, Copy, Debug, Default)]
pub struct CorruptionSettings {
    /// Time between two hashes of the whole history; `None`: never.
    pub history: Option<Duration>,
    /// Time between two comparisons of what compactions leave behind; `None`: never.
    pub compactions: Option<Duration>,
}

/// Election timeouts before something proposed is proposed again.
const AGAIN: u32 = 2;
/// Election timeouts in which a snapshot that was asked for must begin to come; then entries are taken again for a while.
const PATIENCE: u32 = 10;
/// Election timeouts after which a rebuilt member whose digest is right is trusted without a hash: compactions may come faster than
/// a large history can be hashed.
const UNHASHED: u32 = 300;
/// Stands among the members for a proposal that is about all of them.
const EVERYBODY: MemberId = MemberId::MAX;
/// Time between two log lines that say the same.
const TOLD_AGAIN: Duration = Duration::from_secs(10);

/// A snapshot that this member needs, because its leader's history is not known to continue its own.
#[derive(Clone, Copy)]
pub(super) struct Replacement {
    pub leader: MemberId,
    /// This member's commit index.
    pub committed: u64,
    /// The least index of the snapshot.
    pub index: u64,
}

/// What is remembered between two ticks.
pub(super) struct CorruptionMonitor {
    checks: CorruptionSettings,
    election: Duration,
    /// Least time between two standings told to a leader.
    pace: Duration,
    comparison: DigestComparison,
    /// Something was heard since the last judgement.
    heard: bool,
    leading: bool,
    /// When the history was last asked to be hashed, and what compactions left was last compared.
    hashed: Duration,
    compared: Duration,
    told: Duration,
    warned: Option<Duration>,
    /// When each member's fence was last proposed to change.
    proposed: BTreeMap<MemberId, Duration>,
    asked_hash: Option<Duration>,
    /// Since when each fenced member has had the right digest and no hash.
    unhashed: BTreeMap<MemberId, Duration>,
    /// When a snapshot was asked for, or the wish for one given up.
    asked: Option<Duration>,
    arrival: SnapshotWait,
    /// The index at which a copy of the database was last kept.
    pub kept_for: u64,
    pub replacement: Option<Replacement>,
    keep_requested: Option<Duration>,
}

impl CorruptionMonitor {
    /// `tick` is the time between two heartbeats.
    pub fn new(checks: CorruptionSettings, election: Duration, tick: Duration, now: Duration) -> Self {
        Self {
            checks,
            election,
            pace: tick,
            comparison: DigestComparison::default(),
            heard: false,
            leading: false,
            hashed: now,
            compared: now,
            told: Duration::ZERO,
            warned: None,
            proposed: BTreeMap::new(),
            asked_hash: None,
            unhashed: BTreeMap::new(),
            asked: None,
            arrival: SnapshotWait::default(),
            kept_for: 0,
            replacement: None,
            keep_requested: None,
        }
    }

    /// Puts this member's standing into an answer that is about to leave, now and then.
    pub fn tell(&mut self, messages: &mut [Message], inner: &Inner, preference: Preference) {
        let answer = messages.iter_mut().find(|m| is_answer(m) && m.context.is_empty());
        let Some(answer) = answer else { return };
        let now = inner.time.now();
        if now.saturating_sub(self.told) < self.pace && !self.told.is_zero() {
            return;
        }
        let standing = DigestReport { preference, ..own(inner) };
        if standing.newest.0 > 0 {
            self.told = now;
            answer.context = standing.encode();
        }
    }

    /// Takes a member's standing out of its answer, and returns it.
    pub fn hear(&mut self, message: &mut Message, inner: &Inner) -> Option<DigestReport> {
        let standing = is_answer(message).then(|| DigestReport::decode(&message.context))??;
        message.context.clear();
        if self.leading {
            self.take(message.from, &standing, inner);
        }
        Some(standing)
    }

    fn take(&mut self, member: MemberId, standing: &DigestReport, inner: &Inner) {
        let fence = inner.shared.fences().get(&member).copied();
        self.comparison.take(member, standing, fence);
        self.heard = true;
    }

    /// What is due at a tick: the commands to propose, which count only while this member leads.
    pub fn tick(&mut self, driver: &mut RaftDriver, inner: &Inner, peers: &PeerReports, now: Duration) -> Vec<Op> {
        self.mend(driver, inner, now);
        if !driver.is_leader() {
            if std::mem::take(&mut self.leading) {
                self.comparison.clear();
                self.proposed.clear();
                self.unhashed.clear();
            }
            return Vec::new();
        }
        self.leading = true;
        if !driver.may_serve_reads() || inner.is_fenced() {
            return Vec::new();
        }
        let mut ops = if driver.voters().is_empty() { Vec::new() } else { self.hash_when_due(now) };
        self.judge(driver, inner, now, &mut ops);
        self.take_back(driver, inner, now, &mut ops);
        ops.extend(self.fence_corrupt_follower(driver, inner, peers, now));
        ops
    }

    // === the leader ===

    fn hash_when_due(&mut self, now: Duration) -> Vec<Op> {
        let due = self.checks.history.is_some_and(|every| now.saturating_sub(self.hashed) >= every);
        if !due {
            return Vec::new();
        }
        self.hashed = now;
        vec![Op::HashCheck(entry::HashCheck {})]
    }

    fn judge(&mut self, driver: &RaftDriver, inner: &Inner, now: Duration, ops: &mut Vec<Op>) {
        let conf = driver.conf_state();
        let members: Vec<MemberId> = conf.voters.iter().chain(&conf.learners).copied().collect();
        self.comparison.retain(&members);
        self.take(inner.member_id, &own(inner), inner);
        let compactions = self.checks.compactions.is_some_and(|every| now.saturating_sub(self.compared) >= every);
        if compactions {
            self.compared = now;
        }
        if self.comparison.lacks_digest(inner.standing.begun_at()) && self.may_propose(EVERYBODY, now) {
            tracing::info!("restarting the data digest: one member's digest cannot be compared");
            ops.push(Op::DigestBegin(entry::DigestBegin {}));
        }
        if mutation::is(Mutation::DigestNotCompared) || !(std::mem::take(&mut self.heard) || compactions) {
            return;
        }
        let judgement = self.comparison.judge(&conf.voters, &inner.shared.fences(), compactions);
        for (member, evidence) in judgement.wrong {
            if self.may_propose(member, now) {
                let member_id = format!("{member:016x}");
                tracing::error!(member_id, difference = %evidence, "a member's data differs from the majority; isolating and rebuilding it");
                ops.push(fence(FenceAction::Raise, member, 0));
            }
        }
        if let Some(evidence) = judgement.unclear
            && !inner.shared.has_alarm(AlarmKind::Corrupt)
            && self.may_propose(0, now)
        {
            tracing::error!(difference = %evidence, "members hold different data and no majority agrees; cannot tell which one is corrupt");
            let kind = AlarmKind::Corrupt.into();
            ops.push(Op::Alarm(entry::Alarm { action: AlarmAction::Raise.into(), member: 0, kind, is_manual: false }));
        }
        if let Some(evidence) = judgement.open
            && self.warned.is_none_or(|at| now.saturating_sub(at) >= TOLD_AGAIN)
        {
            self.warned = Some(now);
            tracing::error!(difference = %evidence, "members hold different data; need the unreachable members to tell which one is corrupt");
        }
    }

    /// Fences a follower that has read a corrupt block. It takes no entries while it waits for its
    /// snapshot, so the other voters must form a quorum, and only one member is fenced at a time.
    fn fence_corrupt_follower(&mut self, driver: &RaftDriver, inner: &Inner, peers: &PeerReports, now: Duration) -> Option<Op> {
        let (member, _) = peers.recent(self.election).find(|(_, report)| report.has_corrupt_block)?;
        let can_rebuild = !inner.store.has_corrupt_block()
            && inner.shared.fences().values().all(|fence| fence.lifted)
            && driver.is_quorum(|id| id == inner.member_id || (id != member && peers.can_store_entries(id, self.election)));
        (can_rebuild && self.may_propose(EVERYBODY, now)).then(|| {
            tracing::error!(member_id = format!("{member:016x}"), "a member has read a corrupt block; isolating and rebuilding it");
            fence(FenceAction::Raise, member, 0)
        })
    }

    /// Looks after the members that are fenced.
    fn take_back(&mut self, driver: &RaftDriver, inner: &Inner, now: Duration, ops: &mut Vec<Op>) {
        let voters = driver.conf_state().voters;
        let fences = inner.shared.fences();
        for (member, fence_of) in fences.iter().filter(|(_, f)| !f.lifted) {
            let recovery = self.comparison.recovery(*member, fence_of.index, &voters, &fences);
            let since = match recovery {
                Recovery::Unhashed => *self.unhashed.entry(*member).or_insert(now),
                _ => {
                    self.unhashed.remove(member);
                    now
                }
            };
            let late = now.saturating_sub(since) >= self.election * UNHASHED;
            let due = self.asked_hash.is_none_or(|at| now.saturating_sub(at) >= self.election * AGAIN);
            let member_id = format!("{member:016x}");
            match recovery {
                // Only reports from after the fence count, so an idle cluster needs one more entry. This one changes nothing.
                Recovery::Damaged if driver.last().0 == fence_of.index && self.may_propose(*member, now) => {
                    ops.push(fence(FenceAction::Lift, *member, 0));
                }
                Recovery::Unhashed if late && self.may_propose(*member, now) => {
                    tracing::warn!(
                        member_id,
                        "readmitting a rebuilt member by its digest alone: hashing its history took too long"
                    );
                    ops.push(fence(FenceAction::Lift, *member, fence_of.index));
                }
                Recovery::Unhashed if !late && due => {
                    self.asked_hash = Some(now);
                    ops.push(Op::HashCheck(entry::HashCheck {}));
                }
                Recovery::Sound if self.may_propose(*member, now) => {
                    tracing::info!(member_id, "a rebuilt member matches the majority again; readmitting it");
                    ops.push(fence(FenceAction::Lift, *member, fence_of.index));
                }
                Recovery::Differs if self.may_propose(*member, now) => {
                    tracing::error!(member_id, "a rebuilt member still differs from the majority; rebuilding it again");
                    ops.push(fence(FenceAction::Raise, *member, fence_of.index));
                }
                _ => {}
            }
        }
    }

    /// A proposal needs a while to show.
    fn may_propose(&mut self, about: MemberId, now: Duration) -> bool {
        let may = self.proposed.get(&about).is_none_or(|at| now.saturating_sub(*at) >= self.election * AGAIN);
        if may {
            self.proposed.insert(about, now);
        }
        may
    }

    // === the fenced member ===

    /// Returns the index under which a copy of the database must be kept before a snapshot may replace it.
    pub fn missing_copy(&self, inner: &Inner) -> Option<u64> {
        let fence = inner.shared.fenced_at(inner.member_id).filter(|index| inner.standing.rebuilt_at() < *index);
        fence.max(self.replacement.map(|replacement| replacement.committed)).filter(|index| self.kept_for < *index)
    }

    /// Works like [`Self::missing_copy`], but only if another attempt is due.
    pub fn database_to_keep(&mut self, inner: &Inner, now: Duration) -> Option<u64> {
        let is_due = self.keep_requested.is_none_or(|at| now.saturating_sub(at) >= self.election * AGAIN);
        let index = self.missing_copy(inner);
        inner.gauges.lacks_copy.store(index.is_some(), Ordering::Relaxed);
        index.filter(|_| is_due).inspect(|_| self.keep_requested = Some(now))
    }

    /// Gets this member's rows replaced when it is fenced or of unknown descent. A leader must first give up leadership.
    fn mend(&mut self, driver: &mut RaftDriver, inner: &Inner, now: Duration) {
        let is_damaged = inner.shared.fenced_at(inner.member_id).is_some_and(|since| inner.standing.rebuilt_at() < since);
        let may_replace = !driver.is_leader() && self.missing_copy(inner).is_none();
        if let Some(replacement) = self.replacement.filter(|_| may_replace) {
            driver.await_snapshot(replacement.index);
        } else if is_damaged && may_replace {
            self.ask(driver, inner, now);
        } else {
            if driver.requested().is_some() {
                driver.give_up_request();
            }
            self.asked = None;
        }
        inner.rows_wanted.store(driver.requested().unwrap_or(0), Ordering::Release);
    }

    fn ask(&mut self, driver: &mut RaftDriver, inner: &Inner, now: Duration) {
        let waited = self.asked.map(|at| now.saturating_sub(at));
        if driver.requested().is_some() {
            // The leader may not be able to commit what this member holds at its end without this member.
            let still = self.arrival.still(now, inner.receiver.progress());
            if waited.is_some_and(|w| w.min(still) >= self.election * PATIENCE) {
                tracing::warn!("no snapshot received for the rebuild; replicating from the log and retrying later");
                driver.give_up_request();
                self.asked = Some(now);
            }
            return;
        }
        if waited.is_none_or(|w| w >= self.election * AGAIN) && driver.request_snapshot() {
            tracing::warn!(
                leader = format!("{:016x}", driver.leader()),
                "this member's data differs from the majority; requesting a snapshot from the leader to replace it. Its log and its vote \
                    are kept"
            );
            self.asked = Some(now);
        }
    }
}

/// A snapshot that should arrive.
#[derive(Default)]
struct SnapshotWait {
    /// How far it had come when last looked at, and since when it has been there.
    seen: (Option<u64>, Duration),
}

impl SnapshotWait {
    /// How long nothing has come: a transfer that broke leaves its rows to be gone on with, and nobody may ever do so.
    fn still(&mut self, now: Duration, progress: Option<u64>) -> Duration {
        if progress.is_some() && self.seen.0 != progress {
            self.seen = (progress, now);
        }
        now.saturating_sub(self.seen.1)
    }
}

fn fence(action: FenceAction, member: MemberId, since: u64) -> Op {
    Op::Fence(entry::Fence { action: action.into(), member, since })
}

fn is_answer(message: &Message) -> bool {
    matches!(message.get_msg_type(), MessageType::MsgHeartbeatResponse | MessageType::MsgAppendResponse)
}

fn own(inner: &Inner) -> DigestReport {
    let left = inner.store.newest_kept_hash().map(|h| HistoryHash {
        index: 0,
        revision: h.hash_revision,
        compacted: h.compact_revision,
        hash: h.hash,
    });
    inner.standing.say(left)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A snapshot whose rows stopped arriving stands still, though what arrived is kept to be gone on with.
    #[test]
    fn a_broken_transfer_stands_still() {
        let mut arrival = SnapshotWait::default();
        let at = Duration::from_secs;
        assert_eq!(arrival.still(at(10), None), at(10));
        assert_eq!(arrival.still(at(11), Some(0)), at(0));
        assert_eq!(arrival.still(at(12), Some(5)), at(0));
        assert_eq!(arrival.still(at(15), Some(5)), at(3));
        assert_eq!(arrival.still(at(16), Some(6)), at(0));
        assert_eq!(arrival.still(at(20), None), at(4), "it was given up, and none has begun");
    }
}
