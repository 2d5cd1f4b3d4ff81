//! `snapshot objects`: Kubernetes objects out of a store that nobody serves, as YAML that `kubectl apply` takes.
//!
//! Every object that is left out is reported on standard error, with the reason.

use super::object_filter::{creation_order, reason_to_skip};
use super::store::with_readable_store;
use super::{ExitError, FAILED, failed};
use crate::mvcc::{ReadError, Store};
use crate::types::KeyRange;
use bytes::Bytes;
use quorate_cli::flags::Parsed;
use quorate_insight::grouping::Grouping;
use quorate_insight::kubernetes::{Stored, make_anew, read, yaml};
use quorate_insight::listing::shown;
use quorate_proto::insight as pb;
use quorate_proto::mvccpb::KeyValue;
use std::collections::BTreeSet;
use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt;
use std::path::{Path, PathBuf};

/// Keys and bytes that are read at once.
const PAGE: (usize, usize) = (1000, 4 << 20);

/// What is wanted.
struct Wish {
    /// A key, or a prefix when it ends in a slash.
    key: Bytes,
    namespace: String,
    /// 0 for the newest.
    revision: i64,
    grouping: Grouping,
}

impl Wish {
    fn is_one(&self) -> bool {
        !self.key.is_empty() && !self.key.ends_with(b"/")
    }

    /// Returns true if `pair` looks like an object of the namespace that another API server stores.
    fn is_under_other_prefix(&self, pair: &KeyValue) -> bool {
        !self.namespace.is_empty()
            && pair.key.starts_with(&self.key)
            && pair.key.rsplit(|byte| *byte == b'/').nth(1) == Some(self.namespace.as_bytes())
            && self.grouping.group(&pair.key).and_then(|group| self.grouping.resource(group)).is_none()
            && !matches!(read(&pair.value, 0), Stored::Other)
    }

    /// Whether a key is meant. A namespace's own object comes with it.
    fn means(&self, key: &[u8]) -> bool {
        if self.is_one() {
            return key == self.key;
        }
        let object = self.grouping.group(key).and_then(|group| Some((group, self.grouping.resource(group)?)));
        let Some((group, (resource, namespace))) = object else { return self.namespace.is_empty() && key.starts_with(&self.key) };
        let own = resource == "namespaces" && key[group.len()..] == *self.namespace.as_bytes();
        key.starts_with(&self.key) && (self.namespace.is_empty() || namespace == self.namespace || own)
    }
}

/// Runs the command.
pub(super) fn run(parsed: &Parsed) -> Result<String, ExitError> {
    let (path, key) = match &parsed.words[..] {
        [path] if parsed.given("namespace") => (path, Bytes::new()),
        [path, key] => (path, key.clone()),
        _ => return Err(failed(FAILED, "name a file, and a key, a prefix that ends in a slash, or a --namespace")),
    };
    let registry = parsed.text("etcd-prefix").to_string().into();
    let grouping = Grouping::new(&pb::Grouping { registry, ..Default::default() });
    let wish = Wish { key, namespace: parsed.text("namespace").to_string(), revision: parsed.int("rev"), grouping };
    let path = PathBuf::from(OsString::from_vec(path.to_vec()));
    let search = |store: &Store| {
        let found = objects(store, &wish)?;
        let hint = if found.is_empty() { found_instead(store, &wish)? } else { String::new() };
        Ok((found, hint))
    };
    let (found, lost) = with_readable_store(parsed, &path, |store, lost| (search(store), lost.to_vec()))?;
    let (found, hint) = found.map_err(|e: ReadError| failed(FAILED, e.to_string()))?;
    let yaml = found.join("---\n").trim_end().to_string();
    if !lost.is_empty() {
        // Both are wanted: the objects, and the word that they are not all.
        if !yaml.is_empty() {
            println!("{yaml}");
        }
        return Err(failed(FAILED, damaged(&path, found.len(), &lost)));
    }
    if found.is_empty() {
        return Err(failed(FAILED, format!("{}: it holds no such object. {hint}", path.display())));
    }
    Ok(yaml)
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

/// Returns each object as a document, in the order of creation.
fn objects(store: &Store, wish: &Wish) -> Result<Vec<String>, ReadError> {
    let at = if wish.revision > 0 { wish.revision } else { store.revision() };
    let (mut out, mut events) = (Vec::new(), 0);
    let mut range = KeyRange::all();
    loop {
        let page = store.page(&range, at, PAGE.0, PAGE.1, false)?;
        for pair in page.kvs {
            let pair = pair.decode().map_err(|e| ReadError::Corrupt(e.to_string()))?;
            if !wish.means(&pair.key) {
                if wish.is_under_other_prefix(&pair) {
                    eprintln!(
                        "{} is left out: it is outside --etcd-prefix. Run this command again with its prefix",
                        shown(&pair.key)
                    );
                }
                continue;
            }
            let reason = match read(&pair.value, pair.mod_revision) {
                Stored::Object(mut object) => match reason_to_skip(&object, || has_selector(store, &pair.key, at)) {
                    Some(_) if object["kind"] == "Event" && !wish.is_one() => {
                        events += 1;
                        continue;
                    }
                    Some(reason) if !wish.is_one() => shown(reason.as_bytes()).trim_matches('"').to_owned(),
                    _ => {
                        make_anew(&mut object);
                        out.push((creation_order(&object), yaml::document(&object)));
                        continue;
                    }
                },
                Stored::Encrypted { provider, .. } => format!("it is encrypted by the provider {}", shown(provider.as_bytes())),
                Stored::Unreadable(why) => shown(why.as_bytes()),
                Stored::Other => "it is no Kubernetes object".to_owned(),
            };
            eprintln!("{} is left out: {reason}", shown(&pair.key));
        }
        let Some(next) = page.next else { break };
        range.start = next;
    }
    if events > 0 {
        eprintln!("{events} Events are left out: they record the past");
    }
    out.sort_by_key(|(order, _)| *order);
    Ok(out.into_iter().map(|(_, document)| document).collect())
}

/// Returns true if the Service of the Endpoints at `key` has a selector.
fn has_selector(store: &Store, key: &[u8], at: i64) -> bool {
    let service = Bytes::from(String::from_utf8_lossy(key).replacen("/services/endpoints/", "/services/specs/", 1));
    let page = store.page(&KeyRange::from_request(&service, &Bytes::new()), at, 1, PAGE.1, false);
    let pair = page.ok().and_then(|page| page.kvs.first()?.decode().ok()).unwrap_or_default();
    matches!(read(&pair.value, 0), Stored::Object(service) if service["spec"]["selector"].as_object().is_some_and(|s| !s.is_empty()))
}

/// Describes what the store has in place of the wanted objects: their deletion, or other keys.
fn found_instead(store: &Store, wish: &Wish) -> Result<String, ReadError> {
    const MAX_NAMES: usize = 20;
    let (mut deleted_at, mut has_keys, mut namespaces, mut prefixes) = (Vec::new(), false, BTreeSet::new(), BTreeSet::new());
    store.each_kept(|revision, is_deletion, kv| {
        let key = <KeyValue as prost::Message>::decode(kv.clone()).map_err(|e| ReadError::Corrupt(e.to_string()))?.key;
        if wish.means(&key) {
            has_keys = true;
            deleted_at.extend(is_deletion.then_some(revision.main));
        }
        let group = wish.grouping.group(&key).unwrap_or_default();
        let (names, name) = match wish.grouping.resource(group) {
            Some((_, namespace)) if !wish.namespace.is_empty() => (&mut namespaces, namespace.into_bytes()),
            _ => (&mut prefixes, group.to_vec()),
        };
        if !name.is_empty() && names.len() < MAX_NAMES {
            names.insert(shown(&name));
        }
        Ok(())
    })?;
    let list = |names: BTreeSet<String>| names.into_iter().collect::<Vec<_>>().join(", ");
    Ok(match deleted_at.last().filter(|at| **at > store.compact_revision()) {
        Some(at) => format!("The last deletion of a matching key is at revision {at}: try --rev {}", at - 1),
        None if has_keys => "The matching keys are left out, or do not exist at this revision".to_owned(),
        None if !namespaces.is_empty() => format!("Its namespaces include {}", list(namespaces)),
        None if prefixes.is_empty() => "It has no keys".to_owned(),
        None => format!("Its keys begin with, for example, {}. --etcd-prefix names the API server's prefix", list(prefixes)),
    })
}
