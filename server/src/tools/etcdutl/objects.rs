//! `snapshot objects`: prints the Kubernetes objects in a snapshot, a data directory or a backup location as manifests.

use super::store::with_readable_store;
use super::{ExitError, FAILED, failed};
use crate::mvcc::{ReadError, Store};
use crate::tools::backups;
use crate::tools::objects::{Manifests, OtherKeys, Selection, print, service_key, to_object};
use crate::types::KeyRange;
use bytes::Bytes;
use quorate_backup::objects::ObjectSelector;
use quorate_backup::{Source, StoreFlags};
use quorate_cli::flags::Parsed;
use quorate_insight::listing::shown;
use quorate_proto::mvccpb::KeyValue;
use std::error::Error;
use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt;
use std::path::{Path, PathBuf};

/// Keys and bytes that are read at once.
const PAGE: (usize, usize) = (1000, 4 << 20);

/// Runs the command.
pub(super) fn run(parsed: &Parsed) -> Result<String, ExitError> {
    let (location, key) = match &parsed.words[..] {
        [location] => (location, Bytes::new()),
        [location, key] => (location, key.clone()),
        _ => return Err(failed(FAILED, "name a file or a backup URL, and at most one key or prefix")),
    };
    let [namespace, resource, name, etcd_prefix] =
        ["namespace", "resource", "name", "etcd-prefix"].map(|flag| parsed.text(flag).to_owned());
    let selection = Selection::new(key, ObjectSelector { namespace, resource, name, etcd_prefix })
        .map_err(|why| failed(FAILED, format!("{why}, or give a key or a prefix that ends in a slash")))?;
    let path = PathBuf::from(OsString::from_vec(location.to_vec()));
    match path.to_str().filter(|location| location.contains("://")) {
        Some(url) => from_backups(parsed, url, selection)?,
        None => from_file(parsed, &path, &selection)?,
    }
    Ok(String::new())
}

fn from_backups(parsed: &Parsed, url: &str, selection: Selection) -> Result<(), ExitError> {
    let time = parsed.given("time").then(|| quorate_cli::point_in_time::parse(parsed.text("time")));
    let time = time.transpose().map_err(|why| failed(FAILED, format!("--time: {why}")))?;
    let revision = Some(parsed.int("rev")).filter(|revision| *revision > 0);
    if time.is_some() && revision.is_some() {
        return Err(failed(FAILED, "give either --time or --rev"));
    }
    let source = Source { time, revision, accept_data_loss: parsed.bool("accept-data-loss"), ..Source::default() };
    let flags = StoreFlags { keys: parsed.given("keys").then(|| parsed.text("keys").into()), ..StoreFlags::default() };
    backups::print_objects(url, &flags, source, selection)
}

fn from_file(parsed: &Parsed, path: &Path, selection: &Selection) -> Result<(), ExitError> {
    if let Some(flag) = ["time", "keys", "accept-data-loss"].into_iter().find(|flag| parsed.given(flag)) {
        return Err(failed(FAILED, format!("--{flag} needs a backup URL, such as s3://BUCKET/PREFIX or file:///PATH")));
    }
    let search = |store: &Store| -> Result<_, Box<dyn Error>> {
        let count = print_objects(store, selection, parsed.int("rev"))?;
        Ok((count, if count == 0 { found_instead(store, selection)? } else { String::new() }))
    };
    let (found, lost) = with_readable_store(parsed, path, |store, lost| (search(store), lost.to_vec()))?;
    match found.map_err(|error| failed(FAILED, error.to_string()))? {
        (count, _) if !lost.is_empty() => Err(failed(FAILED, damaged(path, count, &lost))),
        (0, hint) => Err(failed(FAILED, format!("{}: it holds no such object. {hint}", path.display()))),
        _ => Ok(()),
    }
}

/// What to know of objects out of a damaged file.
fn damaged(path: &Path, found: usize, lost: &[String]) -> String {
    let lost: String = lost.iter().map(|what| format!("\n  {}", shown(what.as_bytes()))).collect();
    format!(
        "{} is damaged. {found} objects could be read; others may be missing, or older than in the backup: compare them with what is there before \
         you apply them. What is wrong, and what is lost:{lost}",
        path.display()
    )
}

/// Prints the objects at `revision`, or the newest ones if that is 0. Returns their number.
fn print_objects(store: &Store, selection: &Selection, revision: i64) -> Result<usize, Box<dyn Error>> {
    let at = if revision > 0 { revision } else { store.revision() };
    let get =
        |key: Bytes| store.page(&KeyRange::from_request(&key, &Bytes::new()), at, 1, PAGE.1, false).ok()?.kvs.pop()?.decode().ok();
    let (mut manifests, mut range) = (Manifests::new(&print), KeyRange::all());
    loop {
        let page = store.page(&range, at, PAGE.0, PAGE.1, false)?;
        for pair in page.kvs {
            let pair = pair.decode()?;
            match selection.contains(&pair.key) {
                true => manifests.add(&pair.key, to_object(selection, &pair, || get(service_key(&pair.key))))?,
                false => manifests.check_prefix(selection, &pair)?,
            }
        }
        let Some(next) = page.next else { return Ok(manifests.finish()?) };
        range.start = next;
    }
}

/// Describes what the store has in place of the selected objects: their deletion, or other keys.
fn found_instead(store: &Store, selection: &Selection) -> Result<String, ReadError> {
    let (mut deleted_at, mut has_keys, mut others) = (None, false, OtherKeys::default());
    store.each_kept(|revision, is_deletion, kv| {
        let key = <KeyValue as prost::Message>::decode(kv.clone()).map_err(|e| ReadError::Corrupt(e.to_string()))?.key;
        if selection.contains(&key) {
            has_keys = true;
            deleted_at = is_deletion.then_some(revision.main).or(deleted_at);
        }
        others.add(selection, &key);
        Ok(())
    })?;
    Ok(match deleted_at.filter(|at| *at > store.compact_revision()) {
        Some(at) => format!("The last deletion of a matching key is at revision {at}: try --rev {}", at - 1),
        None if has_keys => "The matching keys are left out, or do not exist at this revision".to_owned(),
        None => others.describe(),
    })
}
