//! The machine's part in taking the place of another cluster: its state is laid aside, sealed and taken up step by step; while it is followed,
//! no lease ends by itself; when it is gone, this one takes over with what there is.
//!
//! Until it is sealed nothing shows of it, and a later import or a write discards it. Sealed it is all there, on every member: whoever leads can go on with
//! it, and until the last step nobody may change anything. Rows beside the key space come with that step.

use super::{Applied, ApplyFailure, LeaseChange, StateMachine, digest};
use crate::engine::EngineError;
use crate::engine::schema::sys;
use crate::env::paths::{self, Path};
use crate::mvcc::HistoryRow;
use crate::state::host::ApplyHost;
use crate::state::outcome::{ApplyError, ApplyResult};
use crate::types::Revision;
use bytes::Bytes;
use prost::Message;
use quorate_proto::entry::{ImportRows, ImportSeal, ImportedVersion, import};
use quorate_proto::state::ImportState;
use std::sync::atomic::Ordering;

/// What a client is told whose import was overtaken.
const OVERTAKEN: &str = "another import has started since";
const INCOMPLETE: &str = "the copy is not complete: run `quoratectl migrate` again first";
const FOLLOWS_NOBODY: &str = "this cluster holds no copy that follows another one: there is nothing to take over";
const NOT_EMPTY: &str = "this cluster already holds data: an import needs a cluster that was never written to";

impl StateMachine {
    /// Says whether a state is being taken up, and until when leases are held.
    pub(super) fn load_import(&self) -> Result<(), EngineError> {
        let sealed = self.import_state()?.is_some_and(|state| state.sealed);
        self.shared.importing.store(sealed, Ordering::Release);
        let held = self.store.sys_get(&sys::single(sys::LEASE_HOLD))?;
        let held = held.and_then(|row| row.as_ref().try_into().ok()).map_or(0, i64::from_be_bytes);
        self.load_standby_defect()?;
        self.shared.lease_hold_ms.store(held, Ordering::Release);
        Ok(())
    }

    fn import_state(&self) -> Result<Option<ImportState>, EngineError> {
        let row = self.store.sys_get(&sys::single(sys::IMPORT))?;
        row.map(|row| {
            ImportState::decode(row).map_err(|e| EngineError::Corrupt(format!("the stored state of an import is damaged: {e}")))
        })
        .transpose()
    }

    fn put_import(&self, state: &ImportState) {
        self.store.put_sys(sys::single(sys::IMPORT), Some(state.encode_to_vec().into()));
    }

    fn import_of(&self, id: u64) -> Result<ImportState, ApplyFailure> {
        match self.import_state()? {
            Some(state) if state.id == id => Ok(state),
            None if self.store.revision() > 1 => Err(ApplyError::Import(NOT_EMPTY).into()),
            _ => Err(ApplyError::Import(OVERTAKEN).into()),
        }
    }

    /// Removes an unsealed import from a store that has been written to, where it can never be sealed.
    ///
    /// Leases and users also prevent the seal, but they can disappear again. Older releases would
    /// then seal the staged rows, so every member must keep those rows until the first write.
    pub(super) fn discard_unsealable_import(&self) -> Result<(), EngineError> {
        if self.store.revision() > 1
            && let Some(state) = self.import_state()?.filter(|state| !state.sealed)
        {
            paths::hit(Path::ImportDiscarded);
            self.remove_staged_rows(&state);
            self.store.put_sys(sys::single(sys::IMPORT), None);
        }
        Ok(())
    }

    fn remove_staged_rows(&self, state: &ImportState) {
        (0..state.count).for_each(|number| self.store.put_sys(sys::import_rows(number), None));
    }

    pub(super) fn import(
        &mut self,
        command: import::Op,
        host: &dyn ApplyHost,
        applied: &mut Applied,
    ) -> Result<ApplyResult, ApplyFailure> {
        self.discard_unsealable_import()?;
        match command {
            import::Op::Begin(begin) => {
                let before = self.import_state()?.unwrap_or_default();
                if before.id == begin.id {
                    return Ok(ApplyResult::Done);
                }
                if before.sealed {
                    return Err(ApplyError::Import("an earlier import must be completed first").into());
                }
                self.is_empty()?;
                if before.count > 0 {
                    paths::hit(Path::ImportRestarted);
                    self.remove_staged_rows(&before);
                }
                self.put_import(&ImportState { id: begin.id, ..ImportState::default() });
            }
            import::Op::Rows(rows) => {
                let mut state = self.import_of(rows.id)?;
                if rows.number + 1 == state.count {
                    // Asked again, since the answer was lost.
                    return Ok(ApplyResult::Done);
                }
                if rows.number != state.count || state.sealed {
                    return Err(ApplyError::Import(OVERTAKEN).into());
                }
                state.count += 1;
                paths::hit(Path::ImportStaged);
                self.store.put_sys(sys::import_rows(rows.number), Some(rows.encode_to_vec().into()));
                self.put_import(&state);
            }
            import::Op::Seal(ImportSeal { id, count, revision, compacted }) => {
                let state = self.import_of(id)?;
                if state.sealed {
                    return Ok(ApplyResult::Done);
                }
                if count != state.count {
                    return Err(ApplyError::Import(OVERTAKEN).into());
                }
                self.is_empty()?;
                self.put_import(&ImportState { sealed: true, revision, compacted, ..state });
                self.load_import()?;
            }
            import::Op::Step(_) => {
                if let Some(state) = self.import_state()?.filter(|state| state.sealed) {
                    self.take_up(state, host, applied)?;
                }
            }
            import::Op::Standby(standby) => self.become_standby(standby, applied)?,
            import::Op::Auth(auth) => self.replace_auth(auth)?,
        }
        Ok(ApplyResult::Done)
    }

    /// Refuses a store that holds anything, or ever did.
    fn is_empty(&self) -> Result<(), ApplyFailure> {
        let (lower, upper) = sys::tag_range(sys::AUTH);
        let users = self.store.sys_scan(&lower, &upper, 1)?;
        let empty = self.store.revision() <= 1 && self.shared.leases.read().is_empty() && users.is_empty();
        if empty { Ok(()) } else { Err(ApplyError::Import(NOT_EMPTY).into()) }
    }

    /// Takes up what is next, up to the end of a revision; the last rows are those beside the key space.
    fn take_up(&mut self, mut state: ImportState, host: &dyn ApplyHost, applied: &mut Applied) -> Result<(), ApplyFailure> {
        loop {
            let key = sys::import_rows(state.taken);
            let Some(row) = self.store.sys_get(&key)? else { break };
            let rows = ImportRows::decode(row.clone()).map_err(|e| EngineError::Corrupt(format!("rows of an import: {e}")))?;
            self.position.digest = digest::row(self.position.digest, &key, Some(&row));
            self.store.put_sys(key, None);
            state.taken += 1;
            let last = rows.versions.last().map(|version| version.main);
            for ImportedVersion { main, sub, deletion, kv } in rows.versions {
                self.store.take_up(&HistoryRow { revision: Revision::new(main, sub), tombstone: deletion, kv })?;
                if self.store.has_rows_to_freeze() {
                    host.make_room(&self.store)?;
                }
            }
            for side in rows.side {
                self.store.put_sys(side.key, Some(side.value));
            }
            if let Some(last) = last.filter(|_| !rows.goes_on) {
                self.store.taken_up(last, -1);
                break;
            }
        }
        if state.taken < state.count {
            self.put_import(&state);
            return Ok(());
        }
        self.store.put_sys(sys::single(sys::IMPORT), None);
        self.store.taken_up(state.revision, state.compacted);
        self.load_leases()?;
        self.load_auth()?;
        self.load_import()?;
        self.publish_alarms()?;
        self.renew_leases(applied);
        paths::hit(Path::ImportInstalled);
        applied.imported = Some(state.revision);
        applied.compacted = Some(state.compacted).filter(|mark| *mark > 0);
        Ok(())
    }

    /// Keeps every lease for a while, whether or not its owner renews it; for no time at all they live on by themselves, from now.
    pub(super) fn hold_leases(&mut self, seconds: i64, applied: &mut Applied) -> Result<ApplyResult, ApplyFailure> {
        let until = (seconds > 0).then(|| self.position.time_ms.saturating_add(seconds.saturating_mul(1000)));
        self.hold_leases_until(until, applied)?;
        Ok(ApplyResult::Done)
    }

    /// Sets the end of the hold, by the entry clock. `None` releases it.
    pub(super) fn hold_leases_until(&mut self, until: Option<i64>, applied: &mut Applied) -> Result<(), EngineError> {
        if until.is_some() {
            paths::hit(Path::LeaseHoldSet);
        } else if self.shared.lease_hold_ms() > 0 {
            paths::hit(Path::LeaseHoldReleased);
            self.renew_leases(applied);
        }
        self.store.put_sys(sys::single(sys::LEASE_HOLD), until.map(|until| Bytes::copy_from_slice(&until.to_be_bytes())));
        self.load_import()?;
        applied.leases.push(LeaseChange::Hold { until_ms: self.shared.lease_hold_ms() });
        Ok(())
    }

    /// Goes on alone with what was copied. The row that held the leases keeps the revision of that, negated, so it is done once.
    pub(super) fn take_over(&mut self, revisions: i64, applied: &mut Applied) -> Result<ApplyResult, ApplyFailure> {
        if self.shared.taken_over_at() > 0 {
            return Ok(ApplyResult::Done);
        }
        if self.shared.is_importing() {
            return Err(ApplyError::Import(INCOMPLETE).into());
        }
        let copied = self.store.revision();
        if self.shared.lease_hold_ms() == 0 || copied <= 1 {
            return Err(ApplyError::Import(FOLLOWS_NOBODY).into());
        }
        let revision = copied.saturating_add(revisions.max(1));
        self.store.taken_up(revision, -1);
        self.store.compact(revision)?;
        self.position.digest = digest::compacted(self.position.digest, revision);
        self.store.put_sys(sys::single(sys::LEASE_HOLD), Some(Bytes::copy_from_slice(&(-copied).to_be_bytes())));
        self.load_import()?;
        self.renew_leases(applied);
        applied.leases.push(LeaseChange::Hold { until_ms: 0 });
        paths::hit(Path::Takeover);
        applied.imported = Some(revision);
        applied.compacted = Some(revision);
        Ok(ApplyResult::Done)
    }

    fn renew_leases(&self, applied: &mut Applied) {
        let leases = self.shared.leases.read();
        applied.leases.extend(leases.all().map(|lease| LeaseChange::Granted {
            id: lease.id,
            ttl: lease.ttl,
            has_record: lease.has_record(),
        }));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::MemEngine;
    use crate::mvcc::{FlushPolicy, Store};
    use crate::state::BASE_LEVEL;
    use crate::types::{KeyRange, RangeEnd};
    use quorate_proto::entry::{self, Batch, Command, ImportBegin, ImportStep, ImportedRow, Proposal, command::Op};
    use rand::rngs::StdRng;
    use rand::{RngExt, SeedableRng};
    use std::sync::Arc;

    const POLICY: FlushPolicy = FlushPolicy { freeze_bytes: 600, has_keeper: false };

    /// A history of few keys, compacted somewhere, with a lease beside it.
    fn original(random: &mut StdRng) -> Store {
        let store = Store::open(Arc::<MemEngine>::default(), POLICY).unwrap();
        for _ in 0..40 {
            let key = format!("k{}", random.random_range(0..6));
            let mut write = store.write();
            if random.random_bool(0.4) {
                let end = if random.random_bool(0.3) { RangeEnd::Unbounded } else { RangeEnd::Single };
                write.delete_range(&KeyRange { start: key.into(), end }).unwrap();
            } else {
                write.put(key.as_bytes(), &[random.random()], 7).unwrap();
            }
            write.finish();
        }
        store.compact(random.random_range(2..=store.revision())).unwrap();
        crate::lease::LeaseTable::default().put(&store, crate::lease::Lease { id: 7, ttl: 60, ..Default::default() });
        store
    }

    /// The commands that bring a store's state, a few versions at a time.
    fn commands(store: &Store, id: u64, random: &mut StdRng) -> Vec<import::Op> {
        let mut versions = Vec::new();
        store
            .each_kept(|at, deletion, kv| {
                versions.push(ImportedVersion { main: at.main, sub: at.sub, deletion, kv: kv.clone() });
                Ok(())
            })
            .unwrap();
        let mut portions = Vec::new();
        while !versions.is_empty() {
            let rest = versions.split_off(random.random_range(1..=versions.len().min(4)));
            let goes_on = rest.first().is_some_and(|next| Some(next.main) == versions.last().map(|last| last.main));
            portions.push(ImportRows { versions: std::mem::replace(&mut versions, rest), goes_on, ..ImportRows::default() });
        }
        let side = store.side_rows().unwrap().into_iter().map(|(key, value)| ImportedRow { key, value }).collect();
        portions.push(ImportRows { side, ..ImportRows::default() });
        let count = portions.len() as u32;
        let rows = portions.into_iter().zip(0..).map(|(rows, number)| import::Op::Rows(ImportRows { id, number, ..rows }));
        let seal = ImportSeal { id, count, revision: store.revision(), compacted: store.compact_revision() };
        let steps = (0..=count).map(|_| import::Op::Step(ImportStep {}));
        std::iter::once(import::Op::Begin(ImportBegin { id })).chain(rows).chain([import::Op::Seal(seal)]).chain(steps).collect()
    }

    /// Applies a command as the entry at `index`; gives whether it was refused.
    fn apply(machine: &mut StateMachine, index: u64, op: Op) -> Result<ApplyResult, ApplyError> {
        let proposals = vec![Proposal { command: Some(Command { op: Some(op) }), ..Default::default() }];
        let entry = Batch { version: BASE_LEVEL, time_ms: 1, proposals }.encode_to_vec();
        machine.apply(index, 1, entry.into(), &()).unwrap().results.remove(0).answer.result
    }

    /// Whatever was cut short before, and however often the member ends on the way, the state is that of the original in the end, and digests
    /// agree; before, nothing may be changed.
    #[test]
    fn a_state_is_taken_up_whole() {
        for seed in 0..100 {
            let random = &mut StdRng::seed_from_u64(seed);
            let (abandoned, source) = (original(random), original(random));
            let mut all = commands(&abandoned, 1, random);
            all.truncate(random.random_range(0..all.iter().position(|op| matches!(op, import::Op::Seal(_))).unwrap()));
            all.extend(commands(&source, 2, random));
            let base = Arc::<MemEngine>::default();
            let open = |base: &Arc<MemEngine>| StateMachine::open(Arc::new(Store::open(base.clone(), POLICY).unwrap())).unwrap();
            let (mut machine, mut steady) = (open(&base), open(&Arc::default()));
            for one in [&mut machine, &mut steady] {
                apply(one, 1, Op::DigestBegin(entry::DigestBegin {})).unwrap();
                one.settle(true);
                one.store().checkpoint(true).unwrap();
            }
            for index in 2..all.len() as u64 + 2 {
                if random.random_bool(0.2) {
                    // What was not written down yet is applied again.
                    machine = open(&base);
                }
                for next in machine.position().index + 1..=index {
                    let op = entry::Import { op: Some(all[next as usize - 2].clone()) };
                    apply(&mut machine, next, Op::Import(op)).unwrap();
                    if machine.settle(random.random_bool(0.2)) {
                        machine.store().checkpoint(true).unwrap();
                    }
                }
                apply(&mut steady, index, Op::Import(entry::Import { op: Some(all[index as usize - 2].clone()) })).unwrap();
            }
            let (store, shared) = (machine.store(), machine.shared());
            assert!(!shared.is_importing() && shared.lease(7).is_some(), "seed {seed}");
            assert_eq!(machine.position(), steady.position(), "seed {seed}");
            assert_eq!((store.revision(), store.compact_revision()), (source.revision(), source.compact_revision()));
            assert_eq!(store.live_keys(), source.live_keys(), "seed {seed}");
            for revision in source.compact_revision() + 1..=source.revision() {
                let hash = |store: &Store| store.hash_kv(revision).unwrap().hash;
                assert_eq!(hash(store), hash(&source), "seed {seed}, revision {revision}");
            }
            let begin = entry::Import { op: Some(import::Op::Begin(ImportBegin { id: 3 })) };
            let refused = apply(&mut machine, all.len() as u64 + 2, Op::Import(begin));
            assert_eq!(refused, Err(ApplyError::Import(NOT_EMPTY)), "seed {seed}");
        }
    }

    /// The first imported row is a deletion whose key has no earlier version.
    #[test]
    fn import_survives_a_crash_after_each_flush() {
        struct Crash(std::cell::Cell<usize>);
        impl ApplyHost for Crash {
            fn awaits(&self, _: u64, _: u64) -> bool {
                true
            }
            fn make_room(&self, store: &Store) -> Result<(), EngineError> {
                assert!(store.freeze_rows());
                store.checkpoint(true)?;
                if self.0.replace(self.0.get().wrapping_sub(1)) == 0 { Err(EngineError::Io("crash".into())) } else { Ok(()) }
            }
        }
        let source = Store::open(Arc::<MemEngine>::default(), FlushPolicy { freeze_bytes: 1 << 20, has_keeper: false }).unwrap();
        for number in 0..20 {
            let (key, mut write) = (Bytes::from(format!("k{number}")), source.write());
            write.put(&key, b"v", 7).unwrap();
            write.finish();
            let mut write = source.write();
            write.delete_range(&KeyRange { start: key, end: RangeEnd::Single }).unwrap();
            write.finish();
        }
        source.compact(3).unwrap();
        let mut versions = Vec::new();
        let mut add = |at: Revision, deletion, kv: &Bytes| {
            versions.push(ImportedVersion { main: at.main, sub: at.sub, deletion, kv: kv.clone() })
        };
        source
            .each_kept(|at, deletion, kv| {
                add(at, deletion, kv);
                Ok(())
            })
            .unwrap();
        assert!(versions[0].deletion);
        let wrap = |op| Op::Import(entry::Import { op: Some(op) });
        let rows = ImportRows { id: 1, versions, ..ImportRows::default() };
        let seal = ImportSeal { id: 1, count: 1, revision: source.revision(), compacted: 3 };
        for flushes in 0..8 {
            let base = Arc::<MemEngine>::default();
            let open = || StateMachine::open(Arc::new(Store::open(base.clone(), POLICY).unwrap())).unwrap();
            let mut machine = open();
            for (op, index) in [import::Op::Begin(ImportBegin { id: 1 }), import::Op::Rows(rows.clone()), import::Op::Seal(seal)]
                .into_iter()
                .zip(1..)
            {
                apply(&mut machine, index, wrap(op)).unwrap();
            }
            machine.settle(true);
            machine.store().checkpoint(true).unwrap();
            let step = wrap(import::Op::Step(ImportStep {}));
            let proposals = vec![Proposal { command: Some(Command { op: Some(step.clone()) }), ..Default::default() }];
            let entry = Batch { version: BASE_LEVEL, time_ms: 1, proposals }.encode_to_vec();
            assert!(machine.apply(4, 1, entry.into(), &Crash(flushes.into())).is_err());
            let mut machine = open();
            apply(&mut machine, 4, step).unwrap();
            assert_eq!(machine.store().hash_kv(0).unwrap().hash, source.hash_kv(0).unwrap().hash);
        }
    }

    fn staged_rows(store: &Store) -> usize {
        [sys::single(sys::IMPORT), sys::import_rows(0), sys::import_rows(1)]
            .iter()
            .flat_map(|key| store.sys_get(key).unwrap())
            .count()
    }

    /// Returns a state machine at index 3 with an unfinished import, and the command that seals it.
    fn machine_with_staged_import() -> (StateMachine, Op) {
        let mut machine = StateMachine::open(Arc::new(Store::open(Arc::<MemEngine>::default(), POLICY).unwrap())).unwrap();
        let wrap = |op| Op::Import(entry::Import { op: Some(op) });
        apply(&mut machine, 1, wrap(import::Op::Begin(ImportBegin { id: 1 }))).unwrap();
        for number in 0..2 {
            apply(&mut machine, 2 + u64::from(number), wrap(import::Op::Rows(ImportRows { id: 1, number, ..Default::default() })))
                .unwrap();
        }
        assert_eq!(staged_rows(machine.store()), 3);
        (machine, wrap(import::Op::Seal(ImportSeal { id: 1, count: 2, revision: 1, compacted: -1 })))
    }

    #[test]
    fn first_write_discards_an_unsealed_import() {
        let (mut machine, seal) = machine_with_staged_import();
        apply(&mut machine, 4, Op::Put(entry::Put { key: "mine".into(), ..Default::default() })).unwrap();
        assert_eq!(staged_rows(machine.store()), 0);
        assert_eq!(apply(&mut machine, 5, seal), Err(ApplyError::Import(NOT_EMPTY)));
    }

    /// Older releases kept the staged rows after a write.
    #[test]
    fn import_left_by_an_older_release_is_discarded_on_open() {
        let (machine, _) = machine_with_staged_import();
        let mut write = machine.store().write();
        write.put(b"mine", b"", 0).unwrap();
        write.finish();
        assert_eq!(staged_rows(StateMachine::open(machine.store().clone()).unwrap().store()), 0);
    }

    /// Older releases accept this sequence, so their logs must replay to the same state.
    #[test]
    fn import_rejected_for_a_lease_can_be_sealed_after_the_lease_ends() {
        let (mut machine, seal) = machine_with_staged_import();
        apply(&mut machine, 4, Op::LeaseGrant(entry::LeaseGrant { id: 7, ttl: 5 })).unwrap();
        assert_eq!(apply(&mut machine, 5, seal.clone()), Err(ApplyError::Import(NOT_EMPTY)));
        apply(&mut machine, 6, Op::LeaseRevoke(entry::LeaseRevoke { ids: vec![7] })).unwrap();
        assert_eq!(apply(&mut machine, 7, seal), Ok(ApplyResult::Done));
    }

    /// A takeover leaves the pairs as they are and moves every revision beyond what anybody has seen; it happens once, also when it is asked for
    /// again after a restart, and only where another cluster is followed.
    #[test]
    fn a_takeover_happens_once() {
        let base = Arc::<MemEngine>::default();
        let open = || StateMachine::open(Arc::new(Store::open(base.clone(), POLICY).unwrap())).unwrap();
        let mut machine = open();
        let takeover = || Op::Takeover(entry::Takeover { revisions: 1000 });
        let put = |key: &str| Op::Put(entry::Put { key: key.to_string().into(), ..Default::default() });
        let get = |at: i64| entry::Range { key: "a".into(), revision: at, ..Default::default() };
        apply(&mut machine, 1, put("a")).unwrap();
        assert_eq!(apply(&mut machine, 2, takeover()), Err(ApplyError::Import(FOLLOWS_NOBODY)));
        apply(&mut machine, 3, Op::LeaseHold(entry::LeaseHold { seconds: 60 })).unwrap();
        assert_eq!((machine.store().revision(), machine.shared().taken_over_at()), (2, 0));
        apply(&mut machine, 4, takeover()).unwrap();
        machine.settle(true);
        machine.store().checkpoint(true).unwrap();
        let mut machine = open();
        apply(&mut machine, 5, takeover()).unwrap();
        let (store, shared) = (machine.store().clone(), machine.shared());
        assert_eq!((store.revision(), store.compact_revision()), (1002, 1002));
        assert_eq!((shared.taken_over_at(), shared.lease_hold_ms()), (2, 0));
        assert_eq!(store.range(&get(0)).unwrap().count, 1);
        assert!(store.range(&get(2)).is_err(), "what was before is compacted");
        apply(&mut machine, 6, put("b")).unwrap();
        assert_eq!(store.revision(), 1003);
    }

    /// From the seal to the last step a state is a part of one: nobody may add to it.
    #[test]
    fn nobody_writes_into_a_part() {
        let random = &mut StdRng::seed_from_u64(1);
        let source = original(random);
        let mut machine = StateMachine::open(Arc::new(Store::open(Arc::<MemEngine>::default(), POLICY).unwrap())).unwrap();
        let put = || Op::Put(entry::Put { key: "mine".into(), ..Default::default() });
        let commands = commands(&source, 1, random);
        let sealed = commands.iter().position(|op| matches!(op, import::Op::Seal(_))).unwrap();
        let last = commands.len() - 1;
        let mut index = 0;
        for (at, op) in commands.into_iter().enumerate() {
            index += 1;
            apply(&mut machine, index, Op::Import(entry::Import { op: Some(op) })).unwrap();
            if at == sealed {
                index += 1;
                assert_eq!(apply(&mut machine, index, put()), Err(ApplyError::Corrupt));
            }
        }
        assert!(last > sealed && machine.shared().applied_index() == index);
        assert!(apply(&mut machine, index + 1, put()).is_ok());
    }
}
