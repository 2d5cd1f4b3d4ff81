//! Keeps other users out of the backups in a folder store.

use std::fs::File;
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use quorate_cli::private;

use super::folder::{remove_staging_files, staged_object};
use super::names::is_probe;

/// The subdirectory of a cluster's incremental files.
const INCREMENTAL: &str = "deltas";
/// Marks a directory that all users share, such as `/tmp`.
const STICKY_BIT: u32 = 0o1000;

/// Makes the object `file` private before it is written, with all later objects and the cluster's
/// existing backups. Restricts their directory too, unless it also has another purpose.
pub(super) fn restrict_backups(file: &Path) {
    // `object_store` creates its files and directories without a mode.
    private::restrict_umask();
    let incremental = file.ancestors().skip(1).take(2).find(|parent| parent.ends_with(INCREMENTAL));
    let Some(directory) = incremental.unwrap_or(file).parent() else { return };
    let Ok(entries) = directory.read_dir() else { return };
    let mut is_shared = directory.metadata().is_ok_and(|found| found.permissions().mode() & STICKY_BIT != 0);
    let mut failure = None;
    for entry in entries.flatten() {
        if entry.file_name().to_str().is_some_and(is_backup) {
            // Restricting a link would change its target, which can be any file.
            if entry.file_type().is_ok_and(|kind| !kind.is_symlink()) {
                failure = private::restrict(&entry.path()).err().or(failure);
            }
        } else if entry.file_name() != "lost+found" {
            is_shared = true;
        }
    }
    // The root of a volume may belong to another user. Its entries are private regardless.
    let is_closed = !is_shared && private::restrict(directory).is_ok();
    if let Some(error) = failure.filter(|_| !is_closed) {
        let directory = directory.display();
        tracing::warn!(%directory, %error, "other users can read earlier backups; as their owner, run `chmod -R go=` on them");
    }
}

/// Creates the missing directories above `file` durably. A default ACL overrides the umask, but not their mode.
pub(super) fn create_parents(file: &Path) -> io::Result<()> {
    let missing: Vec<_> = file.ancestors().skip(1).take_while(|directory| !directory.exists()).collect();
    missing.first().map_or(Ok(()), |deepest| private::create_dir(deepest))?;
    missing.iter().filter_map(|directory| directory.parent()).try_for_each(|parent| File::open(parent)?.sync_all())
}

/// Completes the write of the object `file`. Under a default ACL, the umask has not restricted it.
pub(super) async fn complete_write(file: PathBuf) {
    // Some network file systems have no modes. `restrict_backups` warns about those.
    let _ = private::restrict(&file);
    remove_staging_files(file).await;
}

fn is_backup(name: &str) -> bool {
    let name = staged_object(name).unwrap_or(name);
    name == INCREMENTAL || name.ends_with(".snapshot") || name.ends_with(".snapshot.json") || is_probe(name)
}

#[cfg(test)]
mod tests {
    use std::fs::{self, Permissions};

    use super::*;
    use crate::StoreFlags;
    use crate::store::Store;

    #[tokio::test]
    async fn backups_are_private_under_a_default_acl() {
        let root = tempfile::tempdir().unwrap();
        // Version 2, then the tag, permissions and ID for the owner, the group and others.
        let entries = [(1_u8, 7), (4, 5), (32, 5)].map(|(tag, permissions)| [tag, 0, permissions, 0, 255, 255, 255, 255]);
        let acl = [&[2, 0, 0, 0], entries.as_flattened()].concat();
        rustix::fs::setxattr(root.path(), "system.posix_acl_default", &acl, rustix::fs::XattrFlags::empty()).unwrap();
        fs::write(root.path().join("notes"), "").unwrap();

        let store = Store::open(&StoreFlags { folder: Some(root.path().into()), ..StoreFlags::default() }).unwrap();
        let mode = |name: &str| root.path().join(name).metadata().unwrap().permissions().mode() & 0o777;
        let mut upload = store.create("a.snapshot", 0).unwrap();
        upload.write(&vec![0; 2 * crate::buffers::PART]).await.unwrap();
        assert_eq!(mode("a.snapshot#1"), 0o600);
        upload.finish().await.unwrap();
        store.put("deltas/c1/1.segment", b"secret".to_vec()).await.unwrap();
        assert_eq!(["notes", "a.snapshot", "deltas", "deltas/c1/1.segment"].map(mode), [0o644, 0o600, 0o700, 0o600]);
    }

    #[tokio::test]
    async fn first_write_restricts_the_backups_and_nothing_else() {
        for (foreign, directory_mode) in [(None, 0o700), (Some("kv/notes"), 0o755)] {
            let root = tempfile::tempdir().unwrap();
            let at = |name: &str| root.path().join(name);
            let open = |name: &str| fs::set_permissions(at(name), Permissions::from_mode(0o755)).unwrap();
            let mode = |name: &str| at(name).metadata().unwrap().permissions().mode() & 0o777;
            fs::create_dir_all(at("kv/deltas")).unwrap();
            ["kv/old.snapshot"].into_iter().chain(foreign).for_each(|name| fs::write(at(name), "").unwrap());
            ["", "kv", "kv/deltas", "kv/old.snapshot"].into_iter().chain(foreign).for_each(open);

            let store = Store::open(&StoreFlags { folder: Some(root.path().into()), ..StoreFlags::default() }).unwrap();
            store.put("kv/deltas/c1/1.segment", b"secret".to_vec()).await.unwrap();
            assert_eq!(["kv/deltas", "kv/deltas/c1", "kv/old.snapshot"].map(mode), [0o700; 3]);
            assert_eq!(["kv/deltas/c1/1.segment", "kv", ""].map(mode), [0o600, directory_mode, 0o755]);
            assert!(foreign.is_none_or(|name| mode(name) == 0o755));
        }
    }
}
