//! Plans `quorate snapshot restore --incremental`, whose files were downloaded from a store and may have any names.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use quorate_client::proto::backup;
use quorate_client::proto::segment;
use quorate_client::proto::state::SnapshotHeader;

use crate::catalog::{Choice, EpochRecord, FullBackup, Listing, Position, RestoreTarget, Segment, abridge};
use crate::compression::Decompressor;
use crate::plan::{UNDATED_AUTH, ends_early, may_lack_auth_changes};
use crate::{Error, full_backup, now_ms};

/// The files to replay, in order, and what the user should know about them.
pub struct LoosePlan {
    pub files: Vec<PathBuf>,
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
    for path in paths {
        let shown = path.display().to_string();
        if shown.ends_with(".epoch") {
            listing.add_document(&shown, std::fs::read(path).as_deref().map_err(ToString::to_string));
            continue;
        }
        let file = match read(path) {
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
                Segment::describe(&body, &hash)
            }
            // The replay reports the damage if it needs the file.
            Err(why) => match path.file_name().and_then(|name| Segment::parse(name.to_str()?)) {
                Some(file) => file,
                None => {
                    listing.add_unexplained(&shown, &why);
                    continue;
                }
            },
        };
        listing.add_file("", &manifest.cluster_id, file);
        found.insert(file, path);
    }
    listing.add_full(FullBackup { name: "the snapshot".into(), manifest, is_missing: false, defect: None });
    let catalog = listing.finish(now_ms());
    // The files are at fault unless they lead to their own end.
    let is_whole = || catalog.resolve(RestoreTarget::Newest, Choice::None).is_ok_and(|newest| newest.shortfalls.is_empty());
    let mut selection =
        catalog.resolve(target, Choice::None).map_err(|why| if is_whole() { Error::Refused(why) } else { Error::Refuted(why) })?;
    let files: Vec<PathBuf> = selection.segments.iter().map(|file| found[file].clone()).collect();
    let last = files.last().and_then(|path| read(path).ok());
    if let (RestoreTarget::Time(wanted_ms), Some(end_ms)) = (target, selection.ends_early_ms) {
        selection.shortfalls.insert(0, ends_early(end_ms, wanted_ms));
    } else if selection.may_lack_auth || last.is_some_and(|(file, _)| may_lack_auth_changes(&file.deltas, target)) {
        selection.shortfalls.push(UNDATED_AUTH.into());
    }
    Ok(LoosePlan { files, shortfalls: abridge(selection.shortfalls), warnings: abridge(selection.warnings) })
}

fn read(path: &Path) -> Result<(backup::Segment, [u8; 32]), String> {
    let decompress = || {
        let (mut decompressor, mut content) = (Decompressor::default(), Vec::new());
        decompressor.push(&std::fs::read(path)?);
        while let Some(piece) = decompressor.next()? {
            content.extend_from_slice(&piece);
            if decompressor.is_compressed() && content.len() > segment::MAX_COMPRESSED_CONTENT_BYTES {
                return Err(std::io::Error::other("its content is too large"));
            }
        }
        content.extend_from_slice(&decompressor.finish()?);
        Ok(content)
    };
    let content = decompress().map_err(|error: std::io::Error| format!("cannot be read: {error}"))?;
    segment::decode(&content).map_err(|error| error.to_string())
}
