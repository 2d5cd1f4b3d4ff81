//! The machine: applies committed entries one after the other.

mod bounded_write;
mod import;
mod standby;
mod users;

use self::bounded_write::BoundedWrite;
use super::ancestry::Ancestry;
use super::digest;
use super::fences::{self, Fence};
use super::host::ApplyHost;
use super::members::Members;
use super::outcome::{AlarmEntry, ApplyError, ApplyFailure, ApplyResponse, ApplyResult, op_name};
use super::response_budget::ResponseBudget;
use super::shared::Shared;
use super::txn::{self, Changes};
use super::{feature_level, time_marks};
use crate::auth::{AuthTable, Identity};
use crate::engine::schema::{log, sys};
use crate::engine::{ColumnFamilyId, EngineError};
use crate::env::mutation::{self, Mutation};
use crate::env::paths::{self, Path};
use crate::lease::{Lease, LeaseTable};
use crate::mvcc::{DETACHED_FORMAT, RangeResult, RevisionEvents, Store};
use crate::types::{KeyRange, LeaseId, RangeEnd};
use bytes::Bytes;
use prost::Message;
use quorate_proto::entry::{self, AlarmAction, AlarmKind, command::Op};
use quorate_proto::state::{self as rows, Member, MemberChange, MemberChangeKind, Recovery};
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// The largest time to live a lease may have, in seconds; etcd's bound.
const MAX_LEASE_TTL: i64 = 9_000_000_000;

/// Set in the database's format while a raise of the revision is pending. Releases up to 0.4.0 would
/// ignore the raise, and reject such a format.
const PENDING_RAISE_FORMAT: u32 = 1 << 16;

/// Where the machine stands in the log.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct AppliedPosition {
    pub index: u64,
    pub term: u64,
    /// The entry clock, in milliseconds since the Unix epoch; see [`time_marks::advance_clock`].
    pub time_ms: i64,
    /// Running checksum of every change since it began; equal on members that applied the same entries. 0: none yet.
    pub digest: u128,
}

/// The answer to a proposal, addressed.
#[derive(Clone, Debug)]
pub struct EntryResult {
    pub origin: u64,
    pub sequence: u64,
    pub answer: ApplyResponse,
}

/// A change of the lease table that the leader's clock must know.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum LeaseChange {
    Granted {
        id: LeaseId,
        ttl: i64,
        /// The lease has a remaining-time record, from an import or from before a migration hold.
        has_record: bool,
    },
    Revoked {
        id: LeaseId,
    },
    /// A migration hold lasts until this time of the entry clock; 0 releases it.
    Hold {
        until_ms: i64,
    },
    /// Nothing is on record of the time that it had left.
    Unrecorded {
        id: LeaseId,
    },
}

/// What an entry did.
#[derive(Default, Debug)]
pub struct Applied {
    pub results: Vec<EntryResult>,
    pub events: Vec<RevisionEvents>,
    /// The memory of `events`.
    event_bytes: usize,
    /// Revisions with too many events to keep in `events`, each with a range that contains all of
    /// its keys. Ascending.
    pub without_events: Vec<(i64, KeyRange)>,
    pub leases: Vec<LeaseChange>,
    /// The compaction mark moved here.
    pub compacted: Option<i64>,
    /// A hash of the history as it is after the entry.
    pub hash: Option<HistoryHashRequest>,
    /// The digest began anew.
    pub digest_begun: bool,
    /// The store has jumped to this revision, by an import or a raise.
    pub imported: Option<i64>,
}

/// What a hash is to cover.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct HistoryHashRequest {
    pub revision: i64,
    /// The compaction mark at that time.
    pub compacted: i64,
}

/// Who wants a command carried out.
struct Requester<'a> {
    /// The member that was asked; 0: the leader by itself, who may do everything.
    origin: u64,
    user: &'a str,
    auth_revision: u64,
    /// Of the leader that made the entry.
    term: u64,
}

/// The replicated machine of one member.
pub struct StateMachine {
    store: Arc<Store>,
    shared: Arc<Shared>,
    members: Members,
    position: AppliedPosition,
    ancestry: Ancestry,
    /// Caches [`Store::has_pending_raise`].
    has_pending_raise: bool,
}

impl StateMachine {
    /// Takes up the machine where the durable rows left it.
    pub fn open(store: Arc<Store>) -> Result<Self, EngineError> {
        let machine = Self::open_without_leases(store)?;
        machine.load_leases()?;
        Ok(machine)
    }

    /// Works like [`Self::open`], but leaves the lease table empty. The result must not apply commands.
    pub fn open_without_leases(store: Arc<Store>) -> Result<Self, EngineError> {
        let shared = Arc::new(Shared::default());
        let mut machine = Self {
            store,
            shared,
            members: Members::default(),
            position: AppliedPosition::default(),
            ancestry: Ancestry::new(0, 0, 0),
            has_pending_raise: false,
        };
        machine.load_without_leases()?;
        Ok(machine)
    }

    /// Takes everything from the store again: a snapshot has put other rows there.
    pub fn reload(&mut self) -> Result<(), EngineError> {
        self.load_leases()?;
        self.load_without_leases()
    }

    fn load_without_leases(&mut self) -> Result<(), EngineError> {
        let store = self.store.clone();
        let mut epochs = Vec::new();
        self.position = match store.sys_get(&sys::single(sys::APPLIED))? {
            Some(row) => {
                let row = rows::Applied::decode(row).map_err(|e| EngineError::Corrupt(format!("applied position: {e}")))?;
                feature_level::check_format(row.format & !(PENDING_RAISE_FORMAT | DETACHED_FORMAT))?;
                let digest = row.digest.as_ref().try_into().map(u128::from_be_bytes).unwrap_or_default();
                let digest = if row.digest_format == digest::FORMAT { digest } else { 0 };
                epochs = row.epochs;
                AppliedPosition { index: row.index, term: row.term, time_ms: row.time_ms, digest }
            }
            None => AppliedPosition::default(),
        };
        let origin = store.sys_get(&sys::single(sys::ORIGIN))?.map_or(Ok([0; 8]), |row| row.as_ref().try_into());
        let origin = u64::from_be_bytes(origin.map_err(|_| EngineError::Corrupt("the origin row".into()))?);
        self.ancestry = Ancestry::load(origin, self.position.term, self.position.index, epochs);
        self.has_pending_raise = store.has_pending_raise()?;
        self.members = Members::load(&store)?;
        self.publish_voters(&self.configuration()?.unwrap_or_default());
        self.load_auth()?;
        if let Some(version) = store.sys_get(&sys::single(sys::CLUSTER_VERSION))? {
            self.shared.cluster_version.store(Arc::new(String::from_utf8_lossy(&version).into_owned()));
        }
        self.shared.fences.store(Arc::new(fences::load(&store)?));
        self.shared.feature_level.store(feature_level::load(&store)?, Ordering::Release);
        let downgrade = store.sys_get(&sys::single(sys::DOWNGRADE))?.map(|v| String::from_utf8_lossy(&v).into_owned());
        self.shared.downgrade.store(Arc::new(downgrade));
        self.publish_members();
        self.discard_unsealable_import()?;
        self.load_import()?;
        self.publish_alarms()?;
        self.shared.time_ms.store(self.position.time_ms, Ordering::Release);
        self.shared.publish_ancestry(Some(&self.ancestry));
        self.shared.applied.store(self.position.index, Ordering::Release);
        Ok(())
    }

    fn load_leases(&self) -> Result<(), EngineError> {
        *self.shared.leases.write() = LeaseTable::load(&self.store)?;
        Ok(())
    }

    fn load_auth(&self) -> Result<(), EngineError> {
        let (lower, upper) = sys::tag_range(sys::AUTH);
        self.shared.auth.publish(AuthTable::load(self.store.sys_scan(&lower, &upper, usize::MAX)?)?);
        Ok(())
    }

    pub fn shared(&self) -> Arc<Shared> {
        self.shared.clone()
    }

    pub fn store(&self) -> &Arc<Store> {
        &self.store
    }

    pub fn position(&self) -> AppliedPosition {
        self.position
    }

    pub fn ancestry(&self) -> &Ancestry {
        &self.ancestry
    }

    /// Extends the ancestry to the entry that is applied next, before any of its changes is visible.
    /// `context` is the entry's, and may hold the epoch's ID.
    pub fn begin_entry(&mut self, index: u64, term: u64, context: &[u8]) {
        let before = self.ancestry.position();
        self.ancestry.advance(index, term, context);
        let after = self.ancestry.position();
        match (before.term, before.id) == (after.term, after.id) {
            true => self.shared.applying.store(index, Ordering::Release),
            false => self.shared.publish_ancestry(Some(&self.ancestry)),
        }
    }

    /// Withdraws the published ancestry until [`Self::reload`], because a snapshot is about to replace the rows.
    pub fn begin_install(&self) {
        self.shared.publish_ancestry(None);
    }

    /// Returns true if the database has rows of later revisions than the applied one.
    ///
    /// An interrupted checkpoint leaves such rows until the WAL is replayed. An import writes them on purpose.
    pub fn has_rows_ahead(&self) -> Result<bool, EngineError> {
        let (base, next) = (self.store.base(), log::lower(self.store.revision().saturating_add(1)));
        Ok(!self.shared.is_importing() && base.cursor(ColumnFamilyId::Log, &next, None)?.row().is_some())
    }

    /// Flips a bit of the digest: what a simulation does to the applied state.
    #[cfg(feature = "simulation")]
    pub fn flip_digest(&mut self, bit: u32) {
        self.position.digest ^= 1 << (bit % u128::BITS);
    }

    /// Gives a fresh machine its founding members, at the log position where the cluster's log begins. An `origin` of 0 is not stored.
    pub fn found(&mut self, members: Vec<Member>, index: u64, term: u64, origin: u64) {
        if origin != 0 {
            self.store.put_sys(sys::single(sys::ORIGIN), Some(Bytes::copy_from_slice(&origin.to_be_bytes())));
        }
        self.ancestry = Ancestry::new(origin, term, index);
        self.shared.publish_ancestry(Some(&self.ancestry));
        for member in members {
            self.members.put(&self.store, member);
        }
        self.moved(index, term);
        self.publish_members();
    }

    fn moved(&mut self, index: u64, term: u64) {
        if term > self.position.term {
            self.shared.term_before.store(self.position.term, Ordering::Release);
        }
        self.position.index = index;
        self.position.term = term;
        self.begin_entry(index, term, &[]);
        self.shared.applied.store(index, Ordering::Release);
    }

    /// Applies a normal entry. Empty data is a leader's first entry and moves the position alone.
    pub fn apply(&mut self, index: u64, term: u64, data: Bytes, host: &dyn ApplyHost) -> Result<Applied, EngineError> {
        if data.is_empty() {
            self.moved(index, term);
            return Ok(Applied::default());
        }
        let batch = entry::Batch::decode(data).map_err(|e| EngineError::Corrupt(format!("entry {index}: {e}")))?;
        self.apply_batch(index, term, batch, host)
    }

    /// As [`StateMachine::apply`], for an entry with data that were decoded.
    pub fn apply_batch(
        &mut self,
        index: u64,
        term: u64,
        batch: entry::Batch,
        host: &dyn ApplyHost,
    ) -> Result<Applied, EngineError> {
        assert!(index > self.position.index, "entry {index} applied after {}", self.position.index);
        let mut applied = Applied::default();
        self.begin_entry(index, term, &[]);
        feature_level::take(&self.store, &self.shared, index, batch.version)?;
        let raises = std::mem::take(&mut self.has_pending_raise);
        if raises {
            let revision = self.store.raise_revision(batch.time_ms)?;
            self.position.digest = digest::compacted(self.position.digest, revision);
            applied.compacted = Some(revision);
        }
        self.position.time_ms = time_marks::advance_clock(&self.store, self.position.time_ms, batch.time_ms)?;
        // Before the first change shows, so that nothing shows which is newer than the clock.
        self.shared.time_ms.store(self.position.time_ms, Ordering::Release);
        let was_unwritten = self.store.revision() <= 1;
        let mut proposals = batch.proposals;
        if mutation::is(Mutation::ApplyTwice) && index.is_multiple_of(61) {
            proposals.extend(proposals.clone());
        }
        let mut response = ResponseBudget::new(&self.store, host);
        for proposal in proposals {
            let op = proposal.command.and_then(|c| c.op);
            let name = op.as_ref().map_or("", op_name);
            let (origin, sequence) = (proposal.origin, proposal.sequence);
            response.begin_command(origin, sequence);
            let asked = Requester { origin, user: &proposal.user, auth_revision: proposal.auth_revision, term };
            let result = match op {
                // Passed over it would be done on the members that know it and not on this one.
                None => return Err(feature_level::unknown_command(index)),
                Some(op) => match self.run(index, op, asked, &mut response, host, &mut applied) {
                    Ok(outcome) => Ok(outcome),
                    Err(ApplyFailure::Refused(e)) => Err(e),
                    Err(ApplyFailure::Fatal(e)) => return Err(e),
                },
            };
            host.ran(name, matches!(result, Ok(_) | Err(ApplyError::Compacted)));
            let answer = ApplyResponse { revision: self.store.revision(), term, result };
            applied.results.push(EntryResult { origin, sequence, answer });
        }
        if raises {
            applied.imported = Some(self.store.revision());
        }
        if was_unwritten {
            self.discard_unsealable_import()?;
        }
        self.moved(index, term);
        Ok(applied)
    }

    fn run(
        &mut self,
        index: u64,
        op: Op,
        asked: Requester<'_>,
        response: &mut ResponseBudget,
        host: &dyn ApplyHost,
        applied: &mut Applied,
    ) -> Result<ApplyResult, ApplyFailure> {
        self.refuse_under_alarm(&op)?;
        if self.shared.auth.is_on() && asked.origin != 0 {
            self.allow(&Identity { user: asked.user.into(), revision: asked.auth_revision }, &op)?;
        }
        match op {
            Op::Put(put) => self.put(&put, response, host, applied),
            Op::DeleteRange(d) => self.delete(&d, response, host, applied),
            Op::Txn(t) => self.txn(&t, response, host, applied),
            Op::Range(_) if !response.is_awaited() => Ok(ApplyResult::Range(RangeResult::default())),
            Op::Range(q) => Ok(ApplyResult::Range(self.store.range_at(&q, self.store.revision(), &mut |_| true)?)),
            Op::Compact(c) => {
                self.store.compact(c.revision)?;
                self.position.digest = digest::compacted(self.position.digest, c.revision);
                applied.compacted = Some(c.revision);
                Ok(ApplyResult::Compact)
            }
            Op::LeaseGrant(g) => self.grant(g, applied),
            Op::LeaseRevoke(r) => self.revoke(&r.ids, host, applied),
            Op::LeaseCheckpoint(c) => {
                let mut leases = self.shared.leases.write();
                for change in &c.leases {
                    if let Some(lease) = leases.get(change.id) {
                        let lease = Lease { remaining: change.remaining_ttl, left: change.left, left_term: asked.term, ..lease };
                        leases.put(&self.store, lease);
                        if lease.has_record() {
                            paths::hit(Path::LeaseRecordWritten);
                        } else {
                            paths::hit(Path::LeaseRecordCleared);
                            applied.leases.push(LeaseChange::Unrecorded { id: lease.id });
                        }
                    }
                }
                Ok(ApplyResult::LeaseCheckpoint)
            }
            Op::Alarm(a) => self.alarm(index, &a),
            Op::Fence(f) => self.fence(index, &f),
            Op::DigestBegin(_) => {
                self.position.digest = digest::begun(index);
                applied.digest_begun = true;
                Ok(ApplyResult::Done)
            }
            Op::HashCheck(_) => {
                let wanted = HistoryHashRequest { revision: self.store.revision(), compacted: self.store.compact_revision() };
                applied.hash = Some(wanted);
                Ok(ApplyResult::Done)
            }
            Op::MemberAttributes(m) => {
                self.members.set_attributes(&self.store, m.member, m.name, m.client_urls);
                self.publish_members();
                Ok(ApplyResult::Done)
            }
            Op::ClusterVersion(v) => {
                self.store.put_sys(sys::single(sys::CLUSTER_VERSION), Some(v.version.clone().into()));
                self.shared.cluster_version.store(Arc::new(v.version));
                self.shared.cluster_changes.send_replace(());
                Ok(ApplyResult::Done)
            }
            Op::Downgrade(d) => {
                let target = Some(d.target).filter(|t| !t.is_empty());
                self.store.put_sys(sys::single(sys::DOWNGRADE), target.clone().map(Into::into));
                self.shared.downgrade.store(Arc::new(target));
                self.shared.cluster_changes.send_replace(());
                Ok(ApplyResult::Done)
            }
            Op::Auth(command) => match command.op {
                Some(command) => self.change_users(index, command, asked.auth_revision),
                None => Err(feature_level::unknown_command(index).into()),
            },
            Op::Import(command) => match command.op {
                Some(command) => self.import(command, host, applied),
                None => Err(feature_level::unknown_command(index).into()),
            },
            Op::LeaseHold(hold) => self.hold_leases(hold.seconds, applied),
            Op::Takeover(takeover) => self.take_over(takeover.revisions, applied),
        }
    }

    fn put(
        &mut self,
        put: &entry::Put,
        response: &mut ResponseBudget,
        host: &dyn ApplyHost,
        applied: &mut Applied,
    ) -> Result<ApplyResult, ApplyFailure> {
        txn::check_put(&self.store, &self.shared.leases.read(), put, self.store.revision())?;
        let mut write = BoundedWrite::begin(&self.store, host, applied, self.position.digest);
        let (prev, stored) = txn::run_put(&mut write, put, response)?;
        txn::count(&self.store, &[txn::put_steps(put)]);
        self.position.digest = write.finish();
        Ok(ApplyResult::Put { prev, stored })
    }

    fn delete(
        &mut self,
        d: &entry::DeleteRange,
        response: &mut ResponseBudget,
        host: &dyn ApplyHost,
        applied: &mut Applied,
    ) -> Result<ApplyResult, ApplyFailure> {
        let mut write = BoundedWrite::begin(&self.store, host, applied, self.position.digest);
        let deleted = txn::run_delete(&mut write, d, response)?;
        txn::count(&self.store, &[txn::delete_steps(d)]);
        self.position.digest = write.finish();
        Ok(ApplyResult::DeleteRange(deleted))
    }

    fn txn(
        &mut self,
        t: &entry::Txn,
        response: &mut ResponseBudget,
        host: &dyn ApplyHost,
        applied: &mut Applied,
    ) -> Result<ApplyResult, ApplyFailure> {
        let path = txn::prepare(&self.store, &self.shared.leases.read(), t)?;
        let mut write = BoundedWrite::begin(&self.store, host, applied, self.position.digest);
        let outcome = txn::run_branch(&mut write, t, &path, response)?;
        self.position.digest = write.finish();
        let (compares, steps) = txn::walked(t, &outcome);
        txn::count(&self.store, &[compares, steps]);
        Ok(ApplyResult::Txn(outcome))
    }

    /// Without space nothing may grow; in a corrupt cluster nothing may change.
    fn refuse_under_alarm(&self, op: &Op) -> Result<(), ApplyFailure> {
        if self.shared.has_alarm(AlarmKind::Corrupt) {
            match op {
                Op::Put(_) | Op::DeleteRange(_) | Op::Txn(_) | Op::Range(_) | Op::Compact(_) => {
                    return Err(ApplyError::Corrupt.into());
                }
                Op::LeaseGrant(_) | Op::LeaseRevoke(_) => return Err(ApplyError::Corrupt.into()),
                _ => {}
            }
        }
        if self.shared.has_alarm(AlarmKind::Nospace) {
            match op {
                Op::Put(_) | Op::LeaseGrant(_) => return Err(ApplyError::NoSpace.into()),
                Op::Txn(t) if txn::has_put(t) => return Err(ApplyError::NoSpace.into()),
                _ => {}
            }
        }
        Ok(())
    }

    fn grant(&mut self, g: entry::LeaseGrant, applied: &mut Applied) -> Result<ApplyResult, ApplyFailure> {
        if g.ttl > MAX_LEASE_TTL {
            return Err(ApplyError::LeaseTtlTooLarge.into());
        }
        let mut leases = self.shared.leases.write();
        if g.id == 0 || leases.get(g.id).is_some() {
            return Err(ApplyError::LeaseExists.into());
        }
        leases.put(&self.store, Lease { id: g.id, ttl: g.ttl, granted_at_ms: self.position.time_ms, ..Default::default() });
        self.position.digest = digest::granted(self.position.digest, g.id, g.ttl);
        applied.leases.push(LeaseChange::Granted { id: g.id, ttl: g.ttl, has_record: false });
        Ok(ApplyResult::LeaseGrant { id: g.id, ttl: g.ttl })
    }

    /// Revokes leases with all their keys. A client's revoke names one and is refused when it is unknown; the leader's names all
    /// that ran out, and those already gone are passed over.
    fn revoke(&mut self, ids: &[LeaseId], host: &dyn ApplyHost, applied: &mut Applied) -> Result<ApplyResult, ApplyFailure> {
        let mut revoked = 0;
        for &id in ids {
            if self.shared.leases.read().get(id).is_none() {
                continue;
            }
            let mut write = BoundedWrite::begin(&self.store, host, applied, self.position.digest);
            let mut skips = mutation::is(Mutation::LeaseLeavesKey);
            LeaseTable::for_each_key(&self.store, id, |start| {
                if !std::mem::take(&mut skips) {
                    write.txn().delete_range(&KeyRange { start, end: RangeEnd::Single })?;
                }
                write.make_room()
            })?;
            self.position.digest = write.finish();
            self.shared.leases.write().remove(&self.store, id);
            self.position.digest = digest::revoked(self.position.digest, id);
            applied.leases.push(LeaseChange::Revoked { id });
            self.shared.revoked_leases.fetch_add(1, Ordering::Relaxed);
            revoked += 1;
        }
        if revoked == 0 { Err(ApplyError::LeaseNotFound.into()) } else { Ok(ApplyResult::LeaseRevoke) }
    }

    /// Sets a member aside or takes it back. One that is no member is passed over.
    fn fence(&mut self, index: u64, command: &entry::Fence) -> Result<ApplyResult, ApplyFailure> {
        let known = self.shared.fences().get(&command.member).copied();
        let is_member = self.shared.members().iter().any(|m| m.id == command.member);
        if let Some(fence) = fences::changed(known, command, index).filter(|_| is_member) {
            self.put_fence(command.member, Some(fence));
            self.publish_alarms()?;
        }
        Ok(ApplyResult::Done)
    }

    fn put_fence(&self, member: u64, fence: Option<Fence>) {
        let mut all = self.shared.fences().as_ref().clone();
        match fence {
            Some(fence) => all.insert(member, fence),
            None => all.remove(&member),
        };
        fences::put(&self.store, member, fence);
        self.shared.fences.store(Arc::new(all));
    }

    fn alarm(&mut self, index: u64, a: &entry::Alarm) -> Result<ApplyResult, ApplyFailure> {
        let before = self.shared.alarms();
        let touched: Vec<AlarmEntry> = match a.action() {
            AlarmAction::Raise if a.kind() == AlarmKind::None => Vec::new(),
            AlarmAction::Raise => {
                let is_manual = a.is_manual && a.kind() == AlarmKind::Nospace;
                let row = if is_manual { Bytes::from_static(sys::MANUAL_ALARM) } else { Bytes::new() };
                self.store.put_sys(sys::alarm(a.kind, a.member), Some(row));
                vec![AlarmEntry { member: a.member, kind: a.kind() }]
            }
            AlarmAction::Clear => {
                let wanted = |e: &&AlarmEntry| {
                    (a.member == 0 || e.member == a.member) && (a.kind() == AlarmKind::None || e.kind == a.kind())
                };
                let gone: Vec<_> = before.iter().filter(wanted).copied().collect();
                for e in &gone {
                    self.store.put_sys(sys::alarm(e.kind as i32, e.member), None);
                    if e.kind == AlarmKind::Corrupt && self.shared.fenced_at(e.member).is_some() {
                        // Whoever clears it answers for it; when the member still differs, the leader finds it again.
                        self.put_fence(e.member, Some(Fence { index, lifted: true }));
                    }
                }
                gone
            }
        };
        self.publish_alarms()?;
        Ok(ApplyResult::Alarm(touched))
    }

    fn publish_alarms(&self) -> Result<(), EngineError> {
        let (lower, upper) = sys::tag_range(sys::ALARM);
        let (mut alarms, mut is_manual) = (Vec::new(), false);
        for (key, row) in self.store.sys_scan(&lower, &upper, usize::MAX)? {
            is_manual |= row == sys::MANUAL_ALARM;
            let (kind, member) = sys::alarm_of(&key).ok_or_else(|| EngineError::Corrupt("an alarm row".into()))?;
            alarms.push(AlarmEntry { member, kind: AlarmKind::try_from(kind).unwrap_or(AlarmKind::None) });
        }
        let on = |kind| alarms.iter().any(|a: &AlarmEntry| a.kind == kind);
        self.shared.manual_no_space.store(is_manual, Ordering::Release);
        self.shared.no_space.store(on(AlarmKind::Nospace), Ordering::Release);
        self.shared.corrupt.store(on(AlarmKind::Corrupt), Ordering::Release);
        alarms.extend(fences::alarms(&self.shared.fences()));
        alarms.sort_unstable_by_key(|a| (a.kind, a.member));
        alarms.dedup();
        self.shared.alarms.store(Arc::new(alarms));
        Ok(())
    }

    fn publish_members(&self) {
        self.shared.removed.store(Arc::new(self.members.removed().clone()));
        self.shared.recoveries.store(Arc::new(self.members.recoveries().to_vec()));
        self.shared.members.store(Arc::new(self.members.list()));
        self.shared.cluster_changes.send_replace(());
    }

    /// Applies a change of the member list. The caller gives raft the change only when [`StateMachine::check_change`] allowed it.
    ///
    /// # Errors
    /// When the rows cannot be read.
    pub fn apply_change(
        &mut self,
        index: u64,
        term: u64,
        change: Option<MemberChange>,
    ) -> Result<Option<EntryResult>, EngineError> {
        self.begin_entry(index, term, &[]);
        let Some(change) = change else {
            self.moved(index, term);
            return Ok(None);
        };
        let gone = (change.kind() == MemberChangeKind::Remove).then(|| change.member.as_ref().map_or(0, |m| m.id));
        let (origin, sequence) = (change.origin, change.sequence);
        let result = self.members.check(&change).map(|()| {
            self.members.change(&self.store, change);
            self.publish_members();
            ApplyResult::Members(self.members.list())
        });
        if let Some(id) = gone.filter(|_| result.is_ok()) {
            self.forget_fence(id)?;
        }
        // The applied index releases linearizable reads, so it is published after the member list.
        self.moved(index, term);
        Ok(Some(EntryResult { origin, sequence, answer: ApplyResponse { revision: self.store.revision(), term, result } }))
    }

    /// A member that is gone has no fence either.
    fn forget_fence(&self, member: u64) -> Result<(), EngineError> {
        if self.shared.fences().contains_key(&member) {
            self.put_fence(member, None);
            self.publish_alarms()?;
        }
        Ok(())
    }

    /// Whether a change of the member list may be made.
    pub fn check_change(&self, change: &MemberChange) -> Result<(), ApplyError> {
        self.members.check(change)
    }

    /// Leaves one member on the list, as a voter, and puts the others among those removed. False when it is not on the list.
    pub fn stand_alone(&mut self, own: u64) -> bool {
        let found = self.members.keep_only(&self.store, own);
        self.forget_fences();
        self.publish_members();
        found
    }

    /// Alone, nobody is left to differ from.
    fn forget_fences(&mut self) {
        for member in self.shared.fences().keys() {
            self.put_fence(*member, None);
        }
    }

    /// Writes a recovery down that is about to be carried out.
    pub fn begin_recovery(&mut self, recovery: Recovery) {
        self.members.put_recovery(&self.store, recovery);
        self.publish_members();
    }

    /// Leaves a member alone, as [`StateMachine::stand_alone`], under the name and addresses given where they are. False when it is not on
    /// the list.
    pub fn stand_alone_as(&mut self, own: u64, name: Option<&str>, peer_urls: &[String]) -> bool {
        if !self.members.keep_only(&self.store, own) {
            return false;
        }
        if let Some(mut member) = self.members.list().into_iter().next() {
            member.name = name.map_or(member.name, str::to_string);
            if !peer_urls.is_empty() {
                member.peer_urls = peer_urls.to_vec();
            }
            self.members.put(&self.store, member);
        }
        self.forget_fences();
        self.publish_members();
        true
    }

    /// Keeps raft's configuration beside the members.
    pub fn put_configuration(&self, configuration: &rows::Configuration) {
        self.store.put_sys(sys::single(sys::CONFIGURATION), Some(configuration.encode_to_vec().into()));
        self.publish_voters(configuration);
    }

    fn publish_voters(&self, configuration: &rows::Configuration) {
        self.shared.voters.store(Arc::new(configuration.voters.iter().copied().collect()));
    }

    /// Raft's configuration as of the applied position.
    pub fn configuration(&self) -> Result<Option<rows::Configuration>, EngineError> {
        let row = self.store.sys_get(&sys::single(sys::CONFIGURATION))?;
        row.map(|r| rows::Configuration::decode(r).map_err(|e| EngineError::Corrupt(format!("configuration row: {e}")))).transpose()
    }

    /// Writes the applied position beside the rows and freezes the delta when it is large enough, or when asked; true when frozen.
    pub fn settle(&self, force: bool) -> bool {
        if !force && !self.store.wants_freeze() {
            return false;
        }
        let p = self.position;
        // A recovery completes the raise without an entry.
        let has_pending_raise = self.has_pending_raise && self.store.has_pending_raise().unwrap_or(true);
        let row = rows::Applied {
            index: p.index + u64::from(p.index > 1 && mutation::is(Mutation::CheckpointAhead)),
            term: p.term,
            revision: self.store.revision(),
            digest: Bytes::copy_from_slice(&p.digest.to_be_bytes()),
            format: feature_level::ROWS_FORMAT | if has_pending_raise { PENDING_RAISE_FORMAT } else { 0 },
            time_ms: p.time_ms,
            digest_format: digest::FORMAT,
            epochs: self.ancestry.epochs().to_vec(),
        };
        self.store.put_sys(sys::single(sys::APPLIED), Some(row.encode_to_vec().into()));
        self.store.freeze()
    }
}
