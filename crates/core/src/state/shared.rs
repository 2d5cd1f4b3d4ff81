//! What other threads may read of the machine at any time: small snapshots, swapped whole.

use super::ancestry::{Ancestry, Epoch};
use super::{AlarmEntry, Fences, fences};
use crate::auth::AuthStore;
use crate::lease::{Lease, LeaseTable};
use crate::types::{LeaseId, MemberId};
use arc_swap::ArcSwap;
use parking_lot::RwLock;
use quorate_proto::entry::AlarmKind;
use quorate_proto::state::{Member, Recovery};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU32, AtomicU64, Ordering};
use tokio::sync::watch;

/// The end of a lease hold that lasts until the hand-over.
pub(super) const PERMANENT_HOLD_MS: i64 = i64::MAX;

/// The machine as others see it.
///
/// Only the thread that holds the state machine writes these fields. Each field is published
/// separately, so two loads can see different entries. A command's changes are published before
/// `applied`: a reader that loads `applied` first sees at least that entry's keys and leases.
#[derive(Default)]
pub struct Shared {
    pub(super) members: ArcSwap<Vec<Member>>,
    pub(super) voters: ArcSwap<BTreeSet<MemberId>>,
    pub(super) removed: ArcSwap<BTreeSet<MemberId>>,
    pub(super) recoveries: ArcSwap<Vec<Recovery>>,
    pub(super) alarms: ArcSwap<Vec<AlarmEntry>>,
    pub(super) leases: RwLock<LeaseTable>,
    pub(super) revoked_leases: AtomicU64,
    pub(super) cluster_version: ArcSwap<String>,
    pub(super) feature_level: AtomicU32,
    pub(super) downgrade: ArcSwap<Option<String>>,
    pub(super) applied: AtomicU64,
    /// The index of the entry that is being applied, or was applied last. Stored after `epochs`.
    pub(super) applying: AtomicU64,
    /// Replaced only when the newest epoch changes, so its `last_index` lags behind `applying`.
    epochs: ArcSwap<Vec<Epoch>>,
    /// The store has an origin of its own, from a restore or a conversion.
    is_restored: AtomicBool,
    pub(super) term_before: AtomicU64,
    pub(super) time_ms: AtomicI64,
    pub(super) no_space: AtomicBool,
    /// Stored before `no_space`.
    pub(super) manual_no_space: AtomicBool,
    /// Raised without a fence: it concerns the whole cluster.
    pub(super) corrupt: AtomicBool,
    pub(super) fences: ArcSwap<Fences>,
    pub(super) auth: AuthStore,
    pub(super) lease_hold_ms: AtomicI64,
    pub(super) standby_defect: ArcSwap<String>,
    pub(super) importing: AtomicBool,
    pub(super) cluster_changes: watch::Sender<()>,
}

impl Shared {
    pub fn members(&self) -> Arc<Vec<Member>> {
        self.members.load_full()
    }

    /// Returns the voters of Raft's applied configuration. Every quorum decision must use these, because
    /// [`Shared::members`] lists a new voter as such while it is still a learner in Raft.
    pub fn voters(&self) -> Arc<BTreeSet<MemberId>> {
        self.voters.load_full()
    }

    /// Told of every change of the members, of the cluster's version and feature level, and of a downgrade.
    pub fn cluster_changes(&self) -> watch::Receiver<()> {
        self.cluster_changes.subscribe()
    }

    /// True for a member that once belonged to the cluster and was removed.
    pub fn is_removed(&self, id: MemberId) -> bool {
        self.removed.load().contains(&id)
    }

    /// Returns how many members the cluster has ever removed.
    pub fn removed_count(&self) -> usize {
        self.removed.load().len()
    }

    /// The lowest id among those that were removed.
    pub fn any_removed(&self) -> Option<MemberId> {
        self.removed.load().first().copied()
    }

    /// The recoveries that this cluster has behind it.
    pub fn recoveries(&self) -> Arc<Vec<Recovery>> {
        self.recoveries.load_full()
    }

    /// Every alarm that is on; a fenced member shows as its CORRUPT alarm.
    pub fn alarms(&self) -> Arc<Vec<AlarmEntry>> {
        self.alarms.load_full()
    }

    /// Members that are set aside, and those that were.
    pub fn fences(&self) -> Arc<Fences> {
        self.fences.load_full()
    }

    /// The entry that set a member aside; `None` when none did, or it was taken back.
    pub fn fenced_at(&self, id: MemberId) -> Option<u64> {
        fences::up(&self.fences.load(), id).map(|f| f.index)
    }

    /// An alarm that concerns the whole cluster: a member that is set aside raises none here.
    pub fn has_alarm(&self, kind: AlarmKind) -> bool {
        match kind {
            AlarmKind::Nospace => self.no_space.load(Ordering::Acquire),
            AlarmKind::Corrupt => self.corrupt.load(Ordering::Acquire) || self.is_importing(),
            AlarmKind::None => false,
        }
    }

    /// Returns true if a NOSPACE alarm is on and no client raised one.
    pub fn has_automatic_nospace_alarm(&self) -> bool {
        self.has_alarm(AlarmKind::Nospace) && !self.manual_no_space.load(Ordering::Acquire)
    }

    /// Users, roles, and who is signed in.
    pub fn auth(&self) -> &AuthStore {
        &self.auth
    }

    pub fn lease(&self, id: LeaseId) -> Option<Lease> {
        self.leases.read().get(id)
    }

    /// Until when no lease ends by itself, by the entry clock; 0: they do.
    pub fn lease_hold_ms(&self) -> i64 {
        self.lease_hold_ms.load(Ordering::Acquire).max(0)
    }

    /// Returns true while the cluster is a copy that follows another one.
    ///
    /// A hold that has lapsed does not count. Releases up to 0.4.0 leave one behind when a migration is
    /// abandoned, and such a cluster may have served clients since.
    pub fn is_standby(&self) -> bool {
        self.lease_hold_ms() > self.time_ms().max(0)
    }

    /// Returns true if the cluster stays a standby until the hand-over.
    pub fn is_permanent_standby(&self) -> bool {
        self.lease_hold_ms() == PERMANENT_HOLD_MS
    }

    /// Returns why the copy may differ from its source at its revision. Empty if it is verified, or no copy.
    pub fn standby_defect(&self) -> String {
        match self.lease_hold_ms() {
            0 => String::new(),
            PERMANENT_HOLD_MS => String::clone(&self.standby_defect.load()),
            _ => "it was kept by Quorate 0.4.0 or older, which copies no changes of users and accepts clients' writes".into(),
        }
    }

    /// Up to which revision everything was copied when this cluster took over from one that was gone; 0: it never did.
    pub fn taken_over_at(&self) -> i64 {
        self.lease_hold_ms.load(Ordering::Acquire).min(0).saturating_neg()
    }

    /// Another cluster's state is being taken up: what is here is a part of it.
    pub fn is_importing(&self) -> bool {
        self.importing.load(Ordering::Acquire)
    }

    /// Returns up to `max` leases whose ID is at least `first`, in ascending order.
    pub fn leases_from(&self, first: LeaseId, max: usize) -> Vec<Lease> {
        self.leases.read().starting_at(first).take(max).collect()
    }

    pub fn lease_count(&self) -> usize {
        self.leases.read().len()
    }

    /// Returns the number of leases that were revoked since the process started.
    pub fn revoked_leases(&self) -> u64 {
        self.revoked_leases.load(Ordering::Relaxed)
    }

    /// Returns the IDs of all leases, in ascending order.
    pub fn lease_ids(&self) -> Vec<LeaseId> {
        self.leases.read().ids()
    }

    /// Every lease, by id.
    pub fn leases(&self) -> Vec<Lease> {
        self.leases.read().all().collect()
    }

    /// The agreed version of the cluster, `major.minor.patch`; empty before there is one.
    pub fn cluster_version(&self) -> Arc<String> {
        self.cluster_version.load_full()
    }

    /// The feature level that the cluster is at: what may be written.
    pub fn feature_level(&self) -> u32 {
        self.feature_level.load(Ordering::Acquire)
    }

    /// The version that a downgrade is under way to.
    pub fn downgrade(&self) -> Arc<Option<String>> {
        self.downgrade.load_full()
    }

    pub(super) fn publish_ancestry(&self, ancestry: Option<&Ancestry>) {
        if let Some(ancestry) = ancestry {
            self.is_restored.store(ancestry.origin != 0, Ordering::Release);
        }
        self.epochs.store(Arc::new(ancestry.map_or(Vec::new(), |ancestry| ancestry.epochs().to_vec())));
        self.applying.store(ancestry.map_or(0, |ancestry| ancestry.position().last_index), Ordering::Release);
    }

    /// Returns true if the cluster began with restored or converted data. Releases up to 0.3.0 did not record that.
    pub fn is_restored(&self) -> bool {
        self.is_restored.load(Ordering::Acquire)
    }

    /// Returns the epochs, oldest first, or `None` while a snapshot is being installed.
    /// The last one ends at a committed entry. Nothing that was read before this call comes from a later entry.
    pub fn epochs(&self) -> Option<Vec<Epoch>> {
        let index = self.applying.load(Ordering::Acquire);
        let mut epochs = Vec::clone(&self.epochs.load());
        let newest = epochs.last_mut()?;
        newest.last_index = newest.last_index.max(index);
        Some(epochs)
    }

    /// Returns the entry clock, in milliseconds since 1970. It is published before an entry's changes, and can step back.
    pub fn time_ms(&self) -> i64 {
        self.time_ms.load(Ordering::Acquire)
    }

    /// The term of the entries before those of the newest term that has any.
    pub fn term_before(&self) -> u64 {
        self.term_before.load(Ordering::Acquire)
    }

    /// Index of the newest applied entry.
    pub fn applied_index(&self) -> u64 {
        self.applied.load(Ordering::Acquire)
    }
}

#[cfg(test)]
mod tests {
    use crate::engine::MemEngine;
    use crate::mvcc::{FlushPolicy, Store};
    use crate::state::StateMachine;
    use std::sync::Arc;

    #[test]
    fn epochs_include_the_entry_being_applied_and_are_withdrawn_during_an_installation() {
        let store = Store::open(Arc::new(MemEngine::new()), FlushPolicy { freeze_bytes: 1 << 20, has_keeper: false }).unwrap();
        let mut machine = StateMachine::open(Arc::new(store)).unwrap();
        let shared = machine.shared();
        for (index, term, context) in [(1, 2, &[7; 8][..]), (2, 2, &[]), (3, 4, &[8; 8]), (4, 4, &[])] {
            machine.begin_entry(index, term, context);
            let published = shared.epochs().unwrap();
            machine.apply(index, term, Default::default(), &()).unwrap();
            assert_eq!(published, machine.ancestry().epochs());
        }
        machine.settle(true);
        machine.begin_install();
        assert_eq!(shared.epochs(), None);
        machine.reload().unwrap();
        assert_eq!(shared.epochs().unwrap(), machine.ancestry().epochs());
    }
}
