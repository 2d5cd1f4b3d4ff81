//! Plans `quorate snapshot restore --incremental`, whose files were downloaded from a store and may have any names.

use std::collections::BTreeMap;
use std::path::PathBuf;

use quorate_client::proto::backup;
use quorate_client::proto::segment;
use quorate_client::proto::state::SnapshotHeader;

use crate::catalog::{Choice, EpochRecord, FullBackup, Listing, Position, RestoreTarget, Segment, abridge};
use crate::compression::decompress_file;
use crate::plan::ends_early;
use crate::store::LocalFile;
use crate::{Error, full_backup, now_ms};

/// The files to replay, in order, and what the user should know about them.
pub struct LoosePlan {
    pub files: Vec<LocalFile>,
    /// The reasons why the state may differ from the requested one.
    pub shortfalls: Vec<String>,
    pub warnings: Vec<String>,
}

/// Selects those of `paths` that lead from the snapshot with `header` to `target`.
///
/// # Errors
/// If the files do not hold that state, or hold two such states.
pub fn plan(header: &SnapshotHeader, paths: &[PathBuf], target: RestoreTarget) -> Result<LoosePlan, Error> {
    let (mut listing, mut found, manifest) = (Listing::default(), BTreeMap::new(), full_backup::describe(header));
    let (mut given, mut damaged) = (Vec::new(), BTreeMap::new());
    for path in paths {
        let shown = path.display().to_string();
        if shown.ends_with(".epoch") {
            listing.add_document(&shown, std::fs::read(path).as_deref().map_err(ToString::to_string));
            continue;
        }
        if path.read_dir().is_ok_and(|mut entries| entries.next().is_none()) {
            continue;
        }
        match LocalFile::all_in(path) {
            Ok(files) => given.extend(files),
            Err(why) => listing.add_unexplained(&shown, &why),
        }
    }
    for local in &given {
        let shown = local.to_string();
        let file = match read(local) {
            Ok((body, _)) if body.cluster != header.cluster => {
                let (theirs, ours) = (body.cluster, header.cluster);
                return Err(Error::Refuted(format!(
                    "{shown} belongs to cluster {theirs:016x}, the snapshot to cluster {ours:016x}"
                )));
            }
            Ok((body, hash)) => {
                for delta in &body.deltas {
                    listing.add_epoch(&EpochRecord { ancestry: Position::list(&delta.ancestry), ..EpochRecord::default() });
                }
                let file = Segment::describe(&body, &hash);
                found.insert(file, local);
                file
            }
            // The damage matters only if a plan needs the file.
            Err(why) => match local.stored_name() {
                Some(file) => {
                    damaged.insert(file, (shown, why));
                    file
                }
                None => {
                    listing.add_unexplained(&shown, &why);
                    continue;
                }
            },
        };
        listing.add_file("", &manifest.cluster_id, file);
    }
    damaged.retain(|file, _| !found.contains_key(file));
    listing.add_full(FullBackup { name: "the snapshot".into(), manifest, is_missing: false, defect: None });
    let mut catalog = listing.finish(now_ms());
    while let Ok(selection) = catalog.resolve(target, Choice::None)
        && let Some((file, (name, why))) = selection.segments.iter().find_map(|file| damaged.remove_entry(file))
    {
        catalog.mark_damaged(&name, file, &why);
    }
    // The files are at fault unless they lead to their own end.
    let is_whole = || catalog.resolve(RestoreTarget::Newest, Choice::None).is_ok_and(|newest| newest.shortfalls.is_empty());
    let mut selection =
        catalog.resolve(target, Choice::None).map_err(|why| if is_whole() { Error::Refused(why) } else { Error::Refuted(why) })?;
    let files: Vec<LocalFile> = selection.segments.iter().map(|file| found[file].clone()).collect();
    if let (RestoreTarget::Time(wanted_ms), Some(end_ms)) = (target, selection.ends_early_ms) {
        selection.shortfalls.insert(0, ends_early(end_ms, wanted_ms));
    } else if target == RestoreTarget::Newest && found.is_empty() {
        selection.shortfalls.insert(0, "--incremental names no incremental file: any writes after the snapshot are missing".into());
    }
    Ok(LoosePlan { files, shortfalls: abridge(selection.shortfalls), warnings: abridge(selection.warnings) })
}

fn read(file: &LocalFile) -> Result<(backup::Segment, [u8; 32]), String> {
    let content = file.read().and_then(|stored| decompress_file(&stored)).map_err(|error| format!("cannot be read: {error}"))?;
    segment::decode(&content).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use quorate_client::proto::state::Applied;

    use super::*;
    use crate::StoreFlags;
    use crate::store::Store;

    #[tokio::test]
    async fn plan_selects_files_from_a_pack() {
        let (root, directory, mut previous) = (tempfile::tempdir().unwrap(), "deltas/0000000000000005/", Vec::new());
        let store = Store::open(&StoreFlags { folder: Some(root.path().into()), ..StoreFlags::default() }).unwrap();
        for revision in 2..8 {
            let deltas = vec![backup::Delta { cluster: 5, revision, time_ms: revision, ..backup::Delta::default() }];
            let file =
                backup::Segment { cluster: 5, after: revision - 1, revision, time_ms: revision, previous: previous.into(), deltas };
            let (content, hash) = segment::encode(&file);
            store.put(&format!("{directory}{}", Segment::describe(&file, &hash)), content).await.unwrap();
            previous = hash.to_vec();
        }
        assert_eq!(store.merge(directory, 1).await.unwrap(), 2);
        let paths: Vec<_> = root.path().join(directory).read_dir().unwrap().map(|entry| entry.unwrap().path()).collect();
        let applied = Some(Applied { revision: 1, time_ms: 1, ..Applied::default() });
        let header = SnapshotHeader { cluster: 5, applied, ..SnapshotHeader::default() };
        let files = plan(&header, &paths, RestoreTarget::Newest).unwrap().files;
        assert!(files.iter().map(|file| read(file).unwrap().0.revision).eq(2..8));
    }
}
