//! Converts a single member's data directory from etcd to Quorate at startup, and back with a command.
//! The cluster ID, the member ID, the Raft term and all revisions stay the same.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::{Duration, Instant};

use quorate_cli::flags::{Flag, Kind, Parsed, flag};
use quorate_proto::state::Member;

use super::arguments::usage;
use super::member_exchange::{Exchange, TO_ETCD, TO_QUORATE, check_exchange, check_space};
use super::{layout, progress, recover, source};
use crate::api::etcd_log;
use crate::config::Config;
use crate::env::files::RealFiles;
use crate::node::{self, BootstrapPlan, NodeSettings, StartError};
use crate::snapshot::{self, EtcdCluster, EtcdMember, RestoreOptions};
use crate::startup::{self, ExitError};
use crate::telemetry::Metrics;

const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

pub(super) const FLAGS: &[Flag] = &[
    flag("data-dir", Kind::Text, "data directory of a stopped single-member cluster"),
    flag("wal-dir", Kind::Text, "the member's WAL directory, if separate; afterwards, start etcd without --wal-dir"),
];

/// The content of the file `member/snap`. etcd needs a directory there, so it fails to start whatever its `--wal-dir` is.
const ETCD_GUARD: &str =
    "This file keeps etcd from starting on Quorate's data. `quorate convert-to-etcd` converts the data back.\n";

fn refused(dir: &Path, why: &str) -> ExitError {
    ExitError { text: format!("cannot convert {}: {why}; nothing was changed", dir.display()), code: 4 }
}

fn database(dir: &Path) -> PathBuf {
    dir.join("member/snap/db")
}

/// etcd locks its database exclusively, so it cannot start while the returned file is open.
fn lock_database(dir: &Path) -> Result<File, ExitError> {
    let lock = File::open(database(dir)).map_err(|e| refused(dir, &e.to_string()))?;
    lock.try_lock_shared().map_err(|_| ExitError { code: 3, ..refused(dir, "etcd is running on it") })?;
    Ok(lock)
}

fn is_due(config: &Config) -> bool {
    // Several members that etcdutl has just restored need no conversion in place.
    let is_restored = || snapshot::founding(&config.data_dir).is_some_and(|cluster| cluster.members.len() > 1);
    config.converts_etcd_data && node::holds_etcd_data(&config.data_dir) && !is_restored()
}

/// Converts etcd's data as a start would, and discards the result. Returns the other members' peer
/// URLs, or `None` if a start would convert nothing.
///
/// # Errors
/// As [`convert_etcd_data`] and [`super::take_up`].
pub fn check_etcd_data(config: &Config) -> Result<Option<Vec<String>>, ExitError> {
    Exchange::check_access(&config.data_dir)?;
    if !is_due(config) {
        return super::take_up::rehearse(config);
    }
    let (cluster, _) = inspect(config)?;
    let _lock = lock_database(&config.data_dir)?;
    Exchange::begin(&config.data_dir)?
        .rehearse(|staging| check_exchange(staging).and_then(|()| build(config, cluster, staging).map(drop)))?;
    Ok(Some(Vec::new()))
}

/// Returns the cluster of a directory that can be converted, and the size of its database.
fn inspect(config: &Config) -> Result<(EtcdCluster, u64), ExitError> {
    let dir = &config.data_dir;
    if config.wal_dir.is_some() {
        // After the way back, etcd would find its stale WAL there.
        return Err(refused(dir, "etcd's WAL is outside it. Move the WAL to member/wal and remove --wal-dir"));
    }
    layout::check(dir)?;
    super::take_up::check_interrupted(dir)?;
    let cluster = snapshot::read_etcd_cluster(dir).map_err(StartError::from)?;
    if !matches!(&cluster.members[..], [only] if only.id == cluster.member_id) {
        let members: Vec<_> =
            cluster.members.iter().map(|member| format!("{:x} {}", member.id, member.peer_urls.join(","))).collect();
        let why = format!(
            "etcd's cluster does not consist of this member alone ({}). etcd and Quorate members cannot be mixed: start etcd again, and \
             move the cluster with `quoratectl migrate`",
            members.join("; ")
        );
        return Err(refused(dir, &why));
    }
    let bytes = database(dir).metadata().map_or(0, |file| file.len());
    check_space(dir, bytes)?;
    Ok((cluster, bytes))
}

/// Converts etcd's data directory if the configuration asks for it. Completes an interrupted
/// conversion in any case.
///
/// # Errors
/// Fails if etcd is running or has other members, its files are damaged, or the disk is too small.
/// etcd's files are then unchanged.
pub fn convert_etcd_data(config: &Config) -> Result<(), ExitError> {
    let dir = &config.data_dir;
    if !is_due(config) && !Exchange::is_pending(dir) {
        return Ok(());
    }
    let exchange = Exchange::begin(dir)?;
    if !is_due(config) {
        return Ok(());
    }
    let _lock = lock_database(dir)?;
    let (cluster, bytes) = inspect(config)?;
    if let Some(warning) = source::v2_warning(dir) {
        tracing::warn!("{warning}");
    }
    let began = Instant::now();
    let (reached, kept) = exchange.replace(TO_QUORATE, |staging| with_progress(bytes, || build(config, cluster, staging)))?;
    tracing::info!(
        revision = reached.revision,
        seconds = began.elapsed().as_secs(),
        nospace_alarm = reached.has_nospace_alarm,
        etcd_files = %kept.display(),
        "converted etcd's data directory; `quorate convert-to-etcd` converts it back"
    );
    Ok(())
}

/// Creates the converted member in `staging`.
fn build(config: &Config, cluster: EtcdCluster, staging: &Path) -> Result<snapshot::ReplayResult, ExitError> {
    let (dir, EtcdCluster { cluster_id, member_id, term, members }) = (&config.data_dir, cluster);
    let member = |EtcdMember { id, peer_urls, name }| Member { id, peer_urls, name, ..Member::default() };
    let plan =
        BootstrapPlan { cluster_id, member_id, term, members: members.into_iter().map(member).collect(), ..Default::default() };
    let options = RestoreOptions {
        skip_hash: true,
        rejects_corrupt_alarm: true,
        read_request: Some(etcd_log::proposal),
        ..RestoreOptions::default()
    };
    let settings =
        NodeSettings { data_dir: staging.to_path_buf(), wal_dir: None, ..startup::node_settings(config, &Metrics::new(false)) };
    let reached = node::restore(dir, &settings, &plan, &options, &RealFiles::shared())?;
    let member = staging.join("member");
    let guard = std::fs::write(member.join("snap"), ETCD_GUARD).and_then(|()| File::open(&member)?.sync_all());
    guard.map_err(|e| ExitError { code: 5, ..refused(dir, &e.to_string()) })?;
    Ok(reached)
}

/// Runs `work` and logs how much of a database of `total_bytes` it has read.
fn with_progress<T>(total_bytes: u64, work: impl FnOnce() -> T) -> T {
    let ((working, done), before) = (channel::<()>(), snapshot::bytes_read());
    let report =
        move || tracing::info!(read_bytes = snapshot::bytes_read() - before, total_bytes, "converting etcd's data directory");
    report();
    std::thread::scope(|scope| {
        scope.spawn(move || {
            while done.recv_timeout(PROGRESS_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                report();
            }
        });
        let _working = working;
        work()
    })
}

/// Runs `convert-to-etcd`.
pub(super) fn to_etcd(parsed: &Parsed) -> Result<String, ExitError> {
    let dir = Path::new(parsed.text("data-dir"));
    if dir.as_os_str().is_empty() || !parsed.words.is_empty() {
        return Err(usage("convert-to-etcd needs --data-dir, and takes no arguments"));
    }
    let exchange = Exchange::begin(dir)?;
    if node::holds_etcd_data(dir) {
        return Ok(format!("{} already holds etcd's data", dir.display()));
    }
    layout::check(dir)?;
    let wal_dir = parsed.given("wal-dir").then(|| parsed.text("wal-dir").into());
    let (settings, files) = (recover::settings_of(&(dir.to_path_buf(), wal_dir))?, RealFiles::shared());
    let fail = |e: StartError| ExitError { code: e.exit_code(), ..refused(dir, &e.to_string()) };
    let (cluster_id, term, member) = {
        let survey = node::survey(&settings, &files).map_err(fail)?;
        let Some(Member { id, peer_urls, name, .. }) = survey.own().filter(|_| survey.members.len() == 1).cloned() else {
            let why =
                "its cluster does not consist of this member alone. Use `quorate snapshot export` and `etcdutl snapshot restore`";
            return Err(refused(dir, why));
        };
        (survey.identity.cluster, survey.last.0, EtcdMember { id, peer_urls, name })
    };
    // Holds the member's lock until the exchange is complete.
    let opened = node::open_still(&settings, &files).map_err(fail)?;
    check_space(dir, opened.store.quota_usage())?;
    let (revision, kept) = exchange.replace(TO_ETCD, |staging| {
        let write = || snapshot::write_etcd_member(&staging.join("member"), &opened.store, cluster_id, term, &member);
        progress::writing(&database(staging), parsed.text("write-out") == "json", write).map_err(|e| fail(e.into()))
    })?;
    Ok(format!("converted {} for etcd at revision {revision}. Quorate's files are kept in {}", dir.display(), kept.display()))
}
