//! A data directory that `etcdutl snapshot restore` made is taken up at the first start on it, as an etcd takes it up: with the cluster,
//! the members and the ids that it names.
//!
//! Invariant: until the member is whole, what etcdutl wrote lies in [`ASIDE`]; a start that was cut short goes on from there.

use super::layout;
use super::member_exchange::Exchange;
use crate::config::Config;
use crate::env::files::RealFiles;
use crate::node::{self, BootstrapPlan};
use crate::snapshot::{Founding, RestoreOptions, founding, read_etcd_cluster};
use crate::startup::{self, ExitError};
use crate::telemetry::Metrics;
use quorate_proto::state::Member;
use rustix::fs::{Access, AtFlags, CWD, accessat};
use std::fs::File;
use std::path::{Path, PathBuf};

/// Beside the member, in its data directory.
const ASIDE: &str = "restored-by-etcdutl";

/// Makes a member of what etcdutl left in the data directory; nothing when that holds something else.
///
/// # Errors
/// When what is there is damaged, or the disk fails.
pub fn take_up(config: &Config) -> Result<(), ExitError> {
    let (dir, aside) = (&config.data_dir, config.data_dir.join(ASIDE));
    let fail = |path: &Path, e: std::io::Error| ExitError { text: format!("{}: {e}", path.display()), code: 5 };
    if inspect(config)?.is_none() && !aside.exists() {
        return Ok(());
    }
    std::fs::create_dir_all(&aside).map_err(|e| fail(&aside, e))?;
    let alone = File::open(&aside).map_err(|e| fail(&aside, e))?;
    alone.try_lock().map_err(|_| ExitError { text: format!("{}: another process is converting it", aside.display()), code: 3 })?;
    if founding(dir).is_some() {
        std::fs::rename(dir.join("member"), aside.join("member")).map_err(|e| fail(dir, e))?;
    }
    if node::read_identity(dir)?.is_none() {
        if let Err(error) = founding(&aside).ok_or_else(|| damaged(&aside)).and_then(|found| make_member(config, &aside, found)) {
            // Without `member`, etcd would start an empty cluster here. If this fails, the next start continues.
            let _ = std::fs::rename(aside.join("member"), dir.join("member")).and_then(|()| std::fs::remove_dir(&aside));
            return Err(error);
        }
    }
    std::fs::remove_dir_all(&aside).map_err(|e| fail(&aside, e))
}

/// Works like [`take_up`], but discards the member. Returns the other members' peer URLs.
pub(super) fn rehearse(config: &Config) -> Result<Option<Vec<String>>, ExitError> {
    let Some((from, found)) = inspect(config)? else { return Ok(None) };
    let peer_urls = found.members.iter().filter(|(id, _)| *id != found.member).flat_map(|(_, urls)| urls.clone()).collect();
    let build = |staging: &Path| make_member(&Config { data_dir: staging.into(), wal_dir: None, ..config.clone() }, &from, found);
    Exchange::begin(&config.data_dir)?.rehearse(build)?;
    Ok(Some(peer_urls))
}

/// Returns the restored member and the directory that holds it, if a start would convert one.
fn inspect(config: &Config) -> Result<Option<(PathBuf, Founding)>, ExitError> {
    let (dir, aside) = (&config.data_dir, config.data_dir.join(ASIDE));
    check_interrupted(dir)?;
    check_removable(&aside)?;
    let is_aside = aside.exists() && !dir.join("member").exists();
    let from = if is_aside { aside } else { dir.clone() };
    let Some(found) = founding(&from) else { return if is_aside { Err(damaged(&from)) } else { Ok(None) } };
    layout::check(&from)?;
    layout::check_movable(&from)?;
    [from.join("member"), dir.join("member.new")].iter().try_for_each(|path| check_removable(path))?;
    let plan = BootstrapPlan { cluster_id: found.cluster, member_id: found.member, ..Default::default() };
    node::check_new_wal(&startup::node_settings(config, &Metrics::new(false)), Some(&plan), true, &RealFiles::shared())?;
    Ok(Some((from, found)))
}

/// Fails if etcd has created a member in `dir` while an interrupted start had moved the restored one aside.
pub(super) fn check_interrupted(dir: &Path) -> Result<(), ExitError> {
    let restored = dir.join(ASIDE).join("member");
    if !restored.exists() || !node::holds_etcd_data(dir) {
        return Ok(());
    }
    let text = format!(
        "{} holds a restored snapshot from an interrupted start, and {} holds other data of etcd; nothing was changed. To serve the \
         snapshot, move `member` out of the data directory. To serve the other data, move `{ASIDE}` out",
        restored.display(),
        dir.join("member").display()
    );
    Err(ExitError { text, code: 4 })
}

/// Fails if `path` is a directory whose contents this user may not delete.
fn check_removable(path: &Path) -> Result<(), ExitError> {
    if path.is_symlink() || !path.is_dir() {
        return Ok(());
    }
    let fail =
        |error: std::io::Error| ExitError { text: format!("cannot write {}: {error}; check its owner", path.display()), code: 5 };
    let mut entries = path.read_dir().map_err(fail)?.flatten().peekable();
    if entries.peek().is_some() {
        accessat(CWD, path, Access::WRITE_OK, AtFlags::EACCESS).map_err(|error| fail(error.into()))?;
    }
    entries.try_for_each(|entry| check_removable(&entry.path()))
}

fn damaged(aside: &Path) -> ExitError {
    ExitError { text: format!("{}: it is damaged; restore the snapshot again", aside.display()), code: 4 }
}

fn make_member(config: &Config, from: &Path, founding: Founding) -> Result<(), ExitError> {
    let Founding { cluster: cluster_id, member: member_id, members } = founding;
    let members = members.into_iter().map(|(id, peer_urls)| Member { id, peer_urls, ..Default::default() }).collect();
    let term = read_etcd_cluster(from).map_or(0, |cluster| cluster.term);
    let plan = BootstrapPlan { cluster_id, member_id, members, term, ..Default::default() };
    let settings = startup::node_settings(config, &Metrics::new(false));
    // A database at its place has no sha256.
    let options = RestoreOptions { skip_hash: true, ..Default::default() };
    let reached = node::restore(from, &settings, &plan, &options, &RealFiles::shared())?;
    tracing::info!(revision = reached.revision, "converted a data directory made by etcdutl snapshot restore");
    Ok(())
}
