//! Stages and installs the other program's `member` directory, for a switch between etcd and Quorate.
//!
//! The caller decides between the two steps whether to install. `server/src/switch/DESIGN.md` has the design.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use quorate_proto::entry::AlarmKind;

use super::bootstrap::{BootstrapPlan, EMPTY_INDEX, found};
use super::conversion::{check_layout, cluster_of, lock_database, plan_of, refused, write_etcd_guard};
use super::etcd_copy::EtcdCopy;
use super::exchange::{Direction, Exchange, TO_ETCD, TO_QUORATE, check_exchange};
use super::identity::holds_etcd_data;
use super::layout::database;
use super::origin::hash_content;
use super::preparation::Preparation;
use super::recover::{OfflineMember, open_even_if_empty};
use super::restore::check_v2_keys_with;
use super::settings::DiskSettings;
use super::space;
use super::start_error::{StartError, io};
use crate::engine::MemEngine;
use crate::env::files::RealFiles;
use crate::mvcc::Store;
use crate::snapshot::{self, EtcdAlarms, EtcdCluster, EtcdMemberFiles, RestoreOptions, WalOutline};

/// Fails if the layout or the file system of the data directory rules out a switch.
///
/// # Errors
/// The text names the obstacle.
pub fn check_switch(settings: &DiskSettings) -> Result<(), StartError> {
    check_layout(settings)?;
    Exchange::begin(&settings.data_dir)?.rehearse(check_exchange)
}

/// The state at the end of a stopped member's log, which may include uncommitted entries.
pub struct StoppedMember {
    pub cluster: EtcdCluster,
    /// The member IDs that have a CORRUPT alarm.
    pub alarms: BTreeSet<u64>,
    /// The size of the store.
    pub bytes: u64,
    /// `None` for etcd's data.
    quorate: Option<OfflineMember>,
}

/// A data directory whose member is stopped. etcd cannot start on it meanwhile.
pub struct Switch {
    settings: DiskSettings,
    /// The copy that was begun while etcd served.
    copy: Option<EtcdCopy>,
    wal: WalOutline,
    exchange: Exchange,
    direction: Direction,
    etcd_lock: Option<File>,
}

impl Switch {
    /// Takes over from `preparation`, or else locks the directory and cleans up after an interrupted conversion.
    ///
    /// # Errors
    /// Fails if etcd or another conversion is running on it.
    pub fn begin(settings: &DiskSettings, preparation: Option<Preparation>) -> Result<Self, StartError> {
        let dir = &settings.data_dir;
        let (exchange, copy, wal) = match preparation {
            Some(Preparation { exchange, copy, wal, .. }) => (exchange, copy, wal),
            None => (Exchange::begin(dir)?, None, WalOutline::default()),
        };
        let etcd_lock = holds_etcd_data(dir).then(|| lock_database(dir)).transpose()?;
        let direction = if etcd_lock.is_some() { TO_QUORATE } else { TO_ETCD };
        Ok(Self { settings: settings.clone(), copy, wal, exchange, direction, etcd_lock })
    }

    /// Reads the member. Syncs its files first, so that the result is the same after a power loss.
    ///
    /// # Errors
    /// Fails if the files are damaged, or cannot be converted in place.
    pub fn inspect(&self) -> Result<StoppedMember, StartError> {
        let (dir, wal) = (&self.settings.data_dir, self.settings.data_dir.join("member/wal"));
        check_layout(&self.settings)?;
        fs::read_dir(&wal)
            .and_then(|mut files| files.try_for_each(|file| File::open(file?.path())?.sync_all()))
            .map_err(io(&wal))?;
        if let Some(file) = &self.etcd_lock {
            file.sync_all().map_err(io(&database(dir)))?;
            let bytes = snapshot::etcd_database_bytes(dir)?;
            let (cluster, alarms) = (EtcdCluster::read(dir, &self.wal)?, EtcdAlarms::open(dir)?.at_end());
            return Ok(StoppedMember { cluster, alarms, bytes, quorate: None });
        }
        let member = open_even_if_empty(&self.settings, &RealFiles::shared())?;
        if member.machine.shared().is_importing() {
            return Err(refused(dir, "an import is in progress", 4));
        }
        let alarms = member.machine.shared().alarms();
        let alarms = alarms.iter().filter(|alarm| alarm.kind == AlarmKind::Corrupt).map(|alarm| alarm.member).collect();
        Ok(StoppedMember { cluster: cluster_of(&member), alarms, bytes: member.store.quota_usage(), quorate: Some(member) })
    }

    /// Stages the data of `member` in the other program's format, without CORRUPT alarms. The new log
    /// starts after the term and index of `cluster`. `options` say how to read etcd's data, and
    /// `quota` is etcd's. Returns the hash of the content.
    ///
    /// # Errors
    /// Fails if the disk or the quota is too small, or the data cannot be converted. Nothing is staged then.
    pub fn stage_converted(
        &mut self,
        member: &StoppedMember,
        cluster: EtcdCluster,
        options: RestoreOptions,
        quota: Option<u64>,
    ) -> Result<u64, StartError> {
        let dir = &self.settings.data_dir;
        if let Some(OfflineMember { store, machine, .. }) = &member.quorate {
            let converted = space::check_for_etcd(dir, store, &cluster, quota)?;
            return self.exchange.stage(self.direction, |staging| {
                converted.write(&staging.join("member"))?;
                hash_content(machine, cluster.cluster_id)
            });
        }
        if !options.discards_v2_keys {
            check_v2_keys_with(dir, &self.wal)?;
        }
        let copy = match self.copy.take().filter(|copy| copy.can_finish(dir)) {
            Some(copy) => copy.check_space(dir, member.bytes).map(|()| copy)?,
            None => {
                space::check_for_quorate(dir, member.bytes)?;
                EtcdCopy::begin(self.exchange.scratch(), self.settings.rocks)?
            }
        };
        self.exchange.stage(self.direction, |staging| {
            let origin = copy.finish(dir, &self.settings.in_dir(staging), plan_of(cluster), &options)?;
            write_etcd_guard(staging).map(|()| origin)
        })
    }

    /// Stages a member of `cluster` without data, which needs a snapshot from the leader to serve.
    ///
    /// # Errors
    /// Fails if the files cannot be written.
    pub fn stage_empty(&self, cluster: EtcdCluster, is_for_etcd: bool) -> Result<(), StartError> {
        self.exchange.stage(self.direction, |staging: &Path| {
            if is_for_etcd {
                let store = Store::open(Arc::<MemEngine>::default(), self.settings.delta)?;
                let cluster = EtcdCluster { term: 1, index: cluster.members.len() as u64, ..cluster };
                EtcdMemberFiles::measure(&store, &cluster)?.write(&staging.join("member"))?;
                return Ok(());
            }
            let plan = BootstrapPlan { joins: true, ..plan_of(cluster) };
            found(&self.settings.in_dir(staging), &plan, EMPTY_INDEX, &RealFiles::shared(), |_| Ok(()))?;
            write_etcd_guard(staging)
        })
    }

    /// Returns the data directory that holds the staged `member`.
    pub fn staging(&self) -> PathBuf {
        self.exchange.staging(self.direction)
    }

    /// Puts the staged member in place. Returns the new path of the original.
    ///
    /// # Errors
    /// Fails if the disk does. `member` is then the original or the staged one, and whole.
    pub fn install(self) -> Result<PathBuf, StartError> {
        drop(self.copy);
        self.exchange.install(self.direction)
    }

    /// Removes the staged member, if there is one.
    ///
    /// # Errors
    /// Fails if the disk does.
    pub fn discard(self) -> Result<(), StartError> {
        drop(self.copy);
        self.exchange.discard(self.direction)
    }
}
