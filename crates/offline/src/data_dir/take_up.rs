//! A data directory that `etcdutl snapshot restore` made is taken up at the first start on it, as an etcd takes it up: with the cluster,
//! the members and the ids that it names.
//!
//! Invariant: until the member is whole, what etcdutl wrote lies in [`ASIDE`]; a start that was cut short goes on from there.

use super::bootstrap::BootstrapPlan;
use super::exchange::Exchange;
use super::has_data::require_etcd_data;
use super::identity::{holds_etcd_data, read_identity};
use super::layout;
use super::restore::restore;
use super::settings::DiskSettings;
use super::start_check::check_new_wal;
use super::start_error::StartError;
use crate::env::files::RealFiles;
use crate::snapshot::{Founding, RestoreOptions, founding, read_etcd_cluster};
use quorate_cli::exit_code;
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
pub fn take_up(settings: &DiskSettings) -> Result<(), StartError> {
    let (dir, aside) = (&settings.data_dir, settings.data_dir.join(ASIDE));
    let fail =
        |path: &Path, e: std::io::Error| StartError::Conversion { text: format!("{}: {e}", path.display()), code: exit_code::DISK };
    if inspect(settings)?.is_none() && !aside.exists() {
        return Ok(());
    }
    quorate_cli::private::create_dir(&aside).map_err(|e| fail(&aside, e))?;
    let alone = File::open(&aside).map_err(|e| fail(&aside, e))?;
    alone.try_lock().map_err(|_| StartError::Conversion {
        text: format!("{}: another process is converting it", aside.display()),
        code: exit_code::IN_USE,
    })?;
    if founding(dir).is_some() {
        std::fs::rename(dir.join("member"), aside.join("member")).map_err(|e| fail(dir, e))?;
    }
    if read_identity(dir)?.is_none() {
        if let Err(error) = founding(&aside).ok_or_else(|| damaged(&aside)).and_then(|found| make_member(settings, &aside, found)) {
            // Without `member`, etcd would start an empty cluster here. If this fails, the next start continues.
            let _ = std::fs::rename(aside.join("member"), dir.join("member")).and_then(|()| std::fs::remove_dir(&aside));
            return Err(error);
        }
    }
    std::fs::remove_dir_all(&aside).map_err(|e| fail(&aside, e))
}

/// Works like [`take_up`], but discards the member. Returns the other members' peer URLs.
pub(super) fn rehearse(settings: &DiskSettings) -> Result<Option<Vec<String>>, StartError> {
    let Some((from, found)) = inspect(settings)? else { return Ok(None) };
    let peer_urls = found.members.iter().filter(|(id, _)| *id != found.member).flat_map(|(_, urls)| urls.clone()).collect();
    let build = |staging: &Path| make_member(&settings.in_dir(staging), &from, found);
    Exchange::begin(&settings.data_dir)?.rehearse(build)?;
    Ok(Some(peer_urls))
}

/// Returns the restored member and the directory that holds it, if a start would convert one.
fn inspect(settings: &DiskSettings) -> Result<Option<(PathBuf, Founding)>, StartError> {
    let (dir, aside) = (&settings.data_dir, settings.data_dir.join(ASIDE));
    check_interrupted(dir)?;
    check_removable(&aside)?;
    let is_aside = aside.exists() && !dir.join("member").exists();
    let from = if is_aside { aside } else { dir.clone() };
    let Some(found) = founding(&from) else { return if is_aside { Err(damaged(&from)) } else { Ok(None) } };
    // The empty member that a switch to etcd leaves looks like a restored one.
    if from.join(layout::SWITCH_RECORD).exists() {
        require_etcd_data(&from)?;
    }
    layout::check(&from)?;
    layout::check_movable(&from)?;
    [from.join("member"), dir.join("member.new")].iter().try_for_each(|path| check_removable(path))?;
    check_new_wal(settings, Some(&plan_of(&from, found.clone())), true, &RealFiles::shared())?;
    Ok(Some((from, found)))
}

/// Fails if etcd has created a member in `dir` while an interrupted start had moved the restored one aside.
pub(super) fn check_interrupted(dir: &Path) -> Result<(), StartError> {
    let restored = dir.join(ASIDE).join("member");
    if !restored.exists() || !holds_etcd_data(dir) {
        return Ok(());
    }
    let text = format!(
        "{} holds a restored snapshot from an interrupted start, and {} holds other data of etcd; nothing was changed. To serve the \
         snapshot, move `member` out of the data directory. To serve the other data, move `{ASIDE}` out",
        restored.display(),
        dir.join("member").display()
    );
    Err(StartError::Conversion { text, code: exit_code::WRONG_DATA })
}

/// Fails if `path` is a directory whose contents this user may not delete.
fn check_removable(path: &Path) -> Result<(), StartError> {
    if path.is_symlink() || !path.is_dir() {
        return Ok(());
    }
    let fail = |error: std::io::Error| StartError::Conversion {
        text: format!("cannot write {}: {error}; check its owner", path.display()),
        code: exit_code::DISK,
    };
    let mut entries = path.read_dir().map_err(fail)?.flatten().peekable();
    if entries.peek().is_some() {
        accessat(CWD, path, Access::WRITE_OK, AtFlags::EACCESS).map_err(|error| fail(error.into()))?;
    }
    entries.try_for_each(|entry| check_removable(&entry.path()))
}

fn damaged(aside: &Path) -> StartError {
    StartError::Conversion {
        text: format!("{}: it is damaged; restore the snapshot again", aside.display()),
        code: exit_code::WRONG_DATA,
    }
}

fn plan_of(from: &Path, Founding { cluster: cluster_id, member: member_id, members }: Founding) -> BootstrapPlan {
    let (term, index) = read_etcd_cluster(from).map_or((0, 0), |cluster| (cluster.term, cluster.index));
    // Only `convert-to-etcd` writes an index that clients know, and only for a single member.
    let index = if members.len() == 1 { index } else { 0 };
    let members = members.into_iter().map(|(id, peer_urls)| Member { id, peer_urls, ..Default::default() }).collect();
    BootstrapPlan { cluster_id, member_id, members, term, index, ..Default::default() }
}

fn make_member(settings: &DiskSettings, from: &Path, founding: Founding) -> Result<(), StartError> {
    let plan = plan_of(from, founding);
    // The database has no SHA-256, and the snapshot that etcdutl restored had no v2 store.
    let options = RestoreOptions { skip_hash: true, discards_v2_keys: true, ..Default::default() };
    let reached = restore(from, settings, &plan, &options, &RealFiles::shared())?;
    tracing::info!(revision = reached.revision, "converted a data directory made by etcdutl snapshot restore");
    Ok(())
}
