//! Converts a single member's data directory from etcd to Quorate, and back.
//! The cluster ID, the member ID, the Raft term and index, and all revisions stay the same.

use std::fs::File;
use std::path::{Path, PathBuf};

use super::bootstrap::BootstrapPlan;
use super::exchange::{Exchange, TO_ETCD, TO_QUORATE, check_exchange};
use super::identity::holds_etcd_data;
use super::layout::database;
use super::recover::{OfflineMember, open_still};
use super::restore::restore;
use super::settings::DiskSettings;
use super::start_error::StartError;
use super::{layout, space, take_up};
use crate::env::files::RealFiles;
use crate::snapshot::{self, EtcdCluster, ReplayResult, RestoreOptions};

/// The content of the file `member/snap`. etcd needs a directory there, so it fails to start whatever its `--wal-dir` is.
const ETCD_GUARD: &str =
    "This file keeps etcd from starting on Quorate's data. `quorate convert-to-etcd` converts the data back.\n";

/// The result of a conversion.
pub struct Converted {
    pub revision: i64,
    pub has_nospace_alarm: bool,
    /// The new path of the original files.
    pub kept: PathBuf,
}

pub(super) fn refused(dir: &Path, why: &str, code: i32) -> StartError {
    StartError::Conversion { text: format!("cannot convert {}: {why}; nothing was changed", dir.display()), code }
}

/// etcd locks its database exclusively, so it cannot start while the returned file is open.
pub(super) fn lock_database(dir: &Path) -> Result<File, StartError> {
    let lock = File::open(database(dir)).map_err(|e| refused(dir, &e.to_string(), 4))?;
    lock.try_lock_shared().map_err(|_| refused(dir, "etcd is running on it", 3))?;
    Ok(lock)
}

fn is_convertible(dir: &Path) -> bool {
    // Several members that etcdutl has just restored need no conversion in place.
    holds_etcd_data(dir) && snapshot::founding(dir).is_none_or(|cluster| cluster.members.len() <= 1)
}

/// Converts etcd's data as a start would, and discards the result. Returns the other members' peer
/// URLs, or `None` if a start would convert nothing.
///
/// # Errors
/// As [`convert_from_etcd`] and [`super::take_up`].
pub fn check_etcd_data(settings: &DiskSettings, options: Option<RestoreOptions>) -> Result<Option<Vec<String>>, StartError> {
    let dir = &settings.data_dir;
    Exchange::check_access(dir)?;
    let Some(options) = options.filter(|_| is_convertible(dir)) else { return take_up::rehearse(settings) };
    let (cluster, _) = inspect(settings)?;
    let _lock = lock_database(dir)?;
    Exchange::begin(dir)?
        .rehearse(|staging| check_exchange(staging).and_then(|()| build(settings, cluster, options, staging).map(drop)))?;
    Ok(Some(Vec::new()))
}

/// Fails if the member's files are not all in one directory that can be exchanged.
pub(super) fn check_layout(settings: &DiskSettings) -> Result<(), StartError> {
    let dir = &settings.data_dir;
    if settings.wal_dir.is_some() {
        // After the way back, etcd would find its stale WAL there.
        return Err(refused(dir, "etcd's WAL is outside it. Move the WAL to member/wal and remove --wal-dir", 4));
    }
    layout::check(dir)?;
    take_up::check_interrupted(dir)
}

/// Returns the cluster of a directory that can be converted, and the size of its database.
fn inspect(settings: &DiskSettings) -> Result<(EtcdCluster, u64), StartError> {
    let dir = &settings.data_dir;
    check_layout(settings)?;
    let cluster = snapshot::read_etcd_cluster(dir)?;
    if !cluster.is_single_member() {
        let members: Vec<_> =
            cluster.members.iter().map(|member| format!("{:x} {}", member.id, member.peer_urls.join(","))).collect();
        let why = format!(
            "etcd's cluster does not consist of this member alone ({}). etcd and Quorate members cannot be mixed: start etcd again, and \
             move the cluster with `quoratectl switch` or `quoratectl migrate`",
            members.join("; ")
        );
        return Err(refused(dir, &why, 4));
    }
    let bytes = snapshot::etcd_database_bytes(dir)?;
    space::check_for_quorate(dir, bytes)?;
    Ok((cluster, bytes))
}

/// Completes an interrupted conversion. With `options`, also converts etcd's data directory.
/// `on_begin` receives the size of etcd's database, and its result is dropped when the work ends.
///
/// # Errors
/// Fails if etcd is running or has other members, its files are damaged, or the disk is too small.
/// etcd's files are then unchanged.
pub fn convert_from_etcd<P>(
    settings: &DiskSettings,
    options: Option<RestoreOptions>,
    on_begin: impl FnOnce(u64) -> P,
) -> Result<Option<Converted>, StartError> {
    let dir = &settings.data_dir;
    let is_due = || options.is_some() && is_convertible(dir);
    if !is_due() && !Exchange::is_pending(dir) {
        return Ok(None);
    }
    let exchange = Exchange::begin(dir)?;
    if !is_due() {
        return Ok(None);
    }
    let _lock = lock_database(dir)?;
    let (cluster, bytes) = inspect(settings)?;
    let _progress = on_begin(bytes);
    let (reached, kept) = exchange.replace(TO_QUORATE, |staging| build(settings, cluster, options.unwrap_or_default(), staging))?;
    Ok(Some(Converted { revision: reached.revision, has_nospace_alarm: reached.has_nospace_alarm, kept }))
}

/// Creates the converted member in `staging`.
fn build(
    settings: &DiskSettings,
    cluster: EtcdCluster,
    options: RestoreOptions,
    staging: &Path,
) -> Result<ReplayResult, StartError> {
    let options = RestoreOptions { skip_hash: true, rejects_corrupt_alarm: true, ..options };
    let reached = restore(&settings.data_dir, &settings.in_dir(staging), &plan_of(cluster), &options, &RealFiles::shared())?;
    write_etcd_guard(staging).map(|()| reached)
}

pub(super) fn plan_of(EtcdCluster { cluster_id, member_id, term, index, members }: EtcdCluster) -> BootstrapPlan {
    let members = members.into_iter().map(Into::into).collect();
    BootstrapPlan { cluster_id, member_id, term, index, members, ..Default::default() }
}

pub(super) fn write_etcd_guard(staging: &Path) -> Result<(), StartError> {
    let member = staging.join("member");
    let guard = std::fs::write(member.join("snap"), ETCD_GUARD).and_then(|()| File::open(&member)?.sync_all());
    guard.map_err(|e| refused(staging, &e.to_string(), 5))
}

pub(super) fn cluster_of(&OfflineMember { ref machine, identity, last: (term, index), .. }: &OfflineMember) -> EtcdCluster {
    let members = machine.shared().members().iter().cloned().map(Into::into).collect();
    EtcdCluster { cluster_id: identity.cluster, member_id: identity.member, term, index, members }
}

/// Converts a stopped member for etcd. Returns `None` if the directory holds etcd's data already.
/// `watch` receives the path of etcd's new database, and must run the function that writes it.
///
/// # Errors
/// Fails if the member is running, is damaged or has peers, or the disk is too small.
pub fn convert_to_etcd(
    settings: &DiskSettings,
    watch: impl FnOnce(&Path, &(dyn Fn() -> Result<i64, StartError> + Sync)) -> Result<i64, StartError>,
) -> Result<Option<Converted>, StartError> {
    let (dir, files) = (&settings.data_dir, RealFiles::shared());
    let exchange = Exchange::begin(dir)?;
    if holds_etcd_data(dir) {
        return Ok(None);
    }
    layout::check(dir)?;
    let fail = |e: StartError| refused(dir, &e.to_string(), e.exit_code());
    // Holds the member's lock until the exchange is complete.
    let opened = open_still(settings, &files).map_err(fail)?;
    let (store, cluster) = (&opened.store, cluster_of(&opened));
    if !cluster.is_single_member() {
        let why = "its cluster does not consist of this member alone. Use `quorate snapshot export` and `etcdutl snapshot restore`";
        return Err(refused(dir, why, 4));
    }
    opened.complete_raise()?;
    let converted = space::check_for_etcd(dir, store, &cluster, None)?;
    let (revision, kept) = exchange.replace(TO_ETCD, |staging| {
        let write = || Ok(converted.write(&staging.join("member"))?);
        watch(&database(staging), &write).map_err(fail)
    })?;
    Ok(Some(Converted { revision, has_nospace_alarm: false, kept }))
}
