//! Reads the membership from a stopped etcd's data directory, and writes such a directory.

use std::fs::File;
use std::io::Write;
use std::path::Path;

use quorate_cli::private;

use super::cluster::{EtcdCluster, EtcdMember};
use super::log::{self, MemberChange, Metadata};
use super::membership::{ADD_NODE, Membership};
use super::{SnapshotError, Source, WalOutline, raft_snapshot, save, schema};
use crate::bolt::Layout;
use crate::mvcc::Store;

/// Reads the cluster from the Raft snapshot, the WAL and the database in `data_dir`.
///
/// # Errors
/// Fails if etcd is running, is too new, or its files are damaged.
pub fn read_etcd_cluster(data_dir: &Path) -> Result<EtcdCluster, SnapshotError> {
    EtcdCluster::read(data_dir, &WalOutline::default())
}

impl EtcdCluster {
    /// Works like [`read_etcd_cluster`], but reads only the part of the WAL that `wal` lacks.
    pub(crate) fn read(data_dir: &Path, wal: &WalOutline) -> Result<Self, SnapshotError> {
        let source = Source::open(data_dir, true)?;
        source.is_of_known_version()?;
        let mut stored = Membership::default();
        source.each(schema::MEMBERS, |_, row| stored.add_row(row).map_err(|e| source.damaged(format!("a member: {e}"))))?;
        source.each("members_removed", |id, _| {
            stored.removed.insert(String::from_utf8_lossy(id).into_owned());
            Ok(())
        })?;
        let snapshot = raft_snapshot::newest(&data_dir.join("member/snap")).unwrap_or_default();
        let (start, applied) = (snapshot.position.as_ref().map_or(0, |position| position.index), source.applied_index()?);
        let (mut membership, tail) = match wal.tail(data_dir, start) {
            Ok(tail) if start + tail.entries.len() as u64 >= applied => (Membership::at_snapshot(snapshot, &stored), tail),
            // etcd 3.7 needs no snapshot file, and takes its members from the database.
            _ => (stored.clone(), wal.tail(data_dir, applied)?),
        };
        membership.replay(&tail, &stored, applied).map_err(|e| source.damaged(format!("a membership change: {e}")))?;
        Ok(EtcdCluster {
            cluster_id: tail.ids.cluster,
            member_id: tail.ids.node,
            term: tail.term,
            index: tail.entries.last().map_or(0, |entry| entry.index).max(tail.commit).max(applied),
            members: membership.into_members(&stored),
        })
    }

    /// Returns true if the database in `data_dir` has authentication enabled.
    ///
    /// # Errors
    /// Fails if etcd is running, or its database is missing or damaged.
    pub fn has_authentication(data_dir: &Path) -> Result<bool, SnapshotError> {
        Ok(Source::open(data_dir, true)?.get(schema::AUTH, schema::AUTH_ENABLED)?.is_some_and(|value| value == [1]))
    }
}

/// Returns the size that etcd reports for its database in `data_dir`. The file can be longer.
///
/// # Errors
/// Fails if etcd is running, or its database is missing or damaged.
pub fn etcd_database_bytes(data_dir: &Path) -> Result<u64, SnapshotError> {
    Ok(Source::open(data_dir, true)?.bolt.size())
}

/// A store that is to become the directory `member` of an etcd. Nobody may change it meanwhile.
pub struct EtcdMemberFiles<'a> {
    store: &'a Store,
    cluster: &'a EtcdCluster,
    layout: Layout,
}

impl<'a> EtcdMemberFiles<'a> {
    /// Reads all of `store`. The new log continues after the term and index of `cluster`. All members
    /// are voters, and the index is at least their number.
    ///
    /// # Errors
    /// Fails if the store cannot be read.
    pub fn measure(store: &'a Store, cluster: &'a EtcdCluster) -> Result<Self, SnapshotError> {
        Ok(Self { store, cluster, layout: save::measure(store, &save::offline_options(Some(cluster)))? })
    }

    pub fn database_bytes(&self) -> u64 {
        self.layout.size()
    }

    /// Creates the files in `dir`. Returns the revision once they are durable.
    ///
    /// # Errors
    /// Fails if the files exist or cannot be written.
    pub fn write(&self, dir: &Path) -> Result<i64, SnapshotError> {
        let Self { store, cluster, layout } = *self;
        let fail = |error| SnapshotError::Io { path: dir.to_path_buf(), error };
        let (snap, wal) = (dir.join("snap"), dir.join("wal"));
        [&snap, &wal].into_iter().try_for_each(|dir| private::create_dir(dir)).map_err(fail)?;
        let revision = save::save_file(store, &snap.join("db"), &save::offline_options(Some(cluster)), layout)?;
        let add = |member: &EtcdMember| MemberChange { kind: ADD_NODE, node: member.id, context: member.to_json().into() };
        let changes: Vec<_> = cluster.members.iter().map(add).collect();
        let ids = Metadata { node: cluster.member_id, cluster: cluster.cluster_id };
        let log = log::first_file(ids, cluster.term, cluster.index, &changes, raft_snapshot::wal_record(cluster));
        let (snapshot_name, snapshot) = raft_snapshot::file(cluster);
        for (path, content) in [(snap.join(snapshot_name), snapshot), (wal.join(log::FIRST_FILE), log)] {
            let mut file = private::create_file(&path).map_err(fail)?;
            file.write_all(&content).and_then(|()| file.sync_all()).map_err(fail)?;
        }
        [&*snap, &wal, dir].into_iter().try_for_each(|dir| File::open(dir)?.sync_all()).map_err(fail)?;
        Ok(revision)
    }
}
