//! Finds the mounts and links that keep a data directory from being converted in place.
//!
//! A conversion builds the new member beside `member` and renames both. Data on another disk would
//! move off it, and a mount would later hide the new files.

use std::path::{Path, PathBuf};

use rustix::fs::{AtFlags, CWD, StatxFlags, statx};

use super::start_error::StartError;
use quorate_cli::exit_code;

/// The file in a data directory with a member's state of the switches that it took part in.
pub const SWITCH_RECORD: &str = "member/switch.json";

/// Returns the path of etcd's database in `dir`.
pub(super) fn database(dir: &Path) -> PathBuf {
    dir.join("member/snap/db")
}

/// Fails if `member` is on another mount than `dir`, or if it contains a mount or a symbolic link.
pub(super) fn check(dir: &Path) -> Result<(), StartError> {
    find(&dir.join("member"), mount_of(dir), 0).map_or(Ok(()), |found| Err(rejection(dir, &found)))
}

/// Fails if `member` is a relative symbolic link, which would not resolve from another directory.
pub(super) fn check_movable(dir: &Path) -> Result<(), StartError> {
    let member = dir.join("member");
    match member.read_link() {
        Ok(target) if target.is_relative() => Err(rejection(dir, &format!("{} is a relative symbolic link", member.display()))),
        _ => Ok(()),
    }
}

fn rejection(dir: &Path, found: &str) -> StartError {
    let text = format!(
        "cannot convert {} in place: {found}; nothing was changed. Copy the directory with `cp -aL` to a new one on the disk that \
         should hold the data, and convert the copy",
        dir.display()
    );
    StartError::Conversion { text, code: exit_code::WRONG_DATA }
}

/// Returns the mount ID. Linux before 5.8 has none, so a directory's device stands for it there.
fn mount_of(path: &Path) -> Option<u64> {
    let status = statx(CWD, path, AtFlags::empty(), StatxFlags::MNT_ID)
        .ok()
        .filter(|status| status.stx_mask & StatxFlags::MNT_ID.bits() != 0);
    status.map(|status| status.stx_mnt_id).or_else(|| Some(rustix::fs::stat(path).ok().filter(|_| path.is_dir())?.st_dev))
}

fn find(path: &Path, mount: Option<u64>, depth: u32) -> Option<String> {
    let is_elsewhere = mount_of(path).is_some_and(|own| Some(own) != mount);
    match path.read_link() {
        Ok(target) if is_elsewhere || depth > 0 => Some(format!("{} is a symbolic link to {}", path.display(), target.display())),
        _ if is_elsewhere => Some(format!("{} is a mount point", path.display())),
        _ => std::fs::read_dir(path).ok()?.flatten().find_map(|entry| find(&entry.path(), mount, depth + 1)),
    }
}
