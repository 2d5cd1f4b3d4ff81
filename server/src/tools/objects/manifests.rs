//! Turns selected key-values into manifests in the order of creation, and reports every object that is left out.

use std::collections::btree_map::{BTreeMap, Entry};
use std::fs::File;
use std::io::{self, BufReader, BufWriter, Seek, Write};

use bytes::Bytes;
use quorate_backup::objects::Reply;
use quorate_insight::kubernetes::{Stored, make_anew, read, yaml};
use quorate_insight::listing::shown;
use quorate_proto::mvccpb::KeyValue;
use serde_json::Value;

use super::filter::{creation_order, reason_to_skip};
use super::selection::Selection;

/// Receives the notes and the manifests.
pub(in crate::tools) type Emit<'a> = &'a dyn Fn(Reply) -> io::Result<()>;

/// Prints a manifest to standard output, and a note to standard error.
pub(in crate::tools) fn print(reply: Reply) -> io::Result<()> {
    match reply {
        Reply::Manifest(document) => quorate_cli::private::stdout()?.write_all(document.as_bytes()),
        Reply::Note(line) | Reply::Failed(line) => writeln!(io::stderr(), "{line}"),
        Reply::Done => Ok(()),
    }
}

/// Why a key-value does not become a manifest.
pub(in crate::tools) enum Omission {
    /// Events are only counted.
    Event,
    Other(String),
}

/// Returns the key of the Service that belongs to the Endpoints at `key`.
pub(in crate::tools) fn service_key(key: &[u8]) -> Bytes {
    String::from_utf8_lossy(key).replacen("/services/endpoints/", "/services/specs/", 1).into()
}

/// Returns the object in `pair`. `service` returns the key-value at its [`service_key`].
pub(in crate::tools) fn to_object(
    selection: &Selection,
    pair: &KeyValue,
    service: impl FnOnce() -> Option<KeyValue>,
) -> Result<Value, Omission> {
    let has_selector = || match read(&service().unwrap_or_default().value, 0) {
        Stored::Object(service) => service["spec"]["selector"].as_object().is_some_and(|labels| !labels.is_empty()),
        _ => false,
    };
    Err(Omission::Other(match read(&pair.value, pair.mod_revision) {
        Stored::Object(object) => match reason_to_skip(&object, has_selector).filter(|_| !selection.is_explicit()) {
            None => return Ok(object),
            Some(_) if object["kind"] == "Event" => return Err(Omission::Event),
            Some(reason) => shown(reason.as_bytes()).trim_matches('"').to_owned(),
        },
        Stored::Encrypted { provider, .. } => format!("it is encrypted by the provider {}", shown(provider.as_bytes())),
        Stored::Unreadable(why) => shown(why.as_bytes()),
        Stored::Other => "it is no Kubernetes object".to_owned(),
    }))
}

/// Collects manifests in unnamed temporary files, so that memory does not grow with their number.
pub(in crate::tools) struct Manifests<'a> {
    emit: Emit<'a>,
    /// JSON strings, by `creation_order`.
    files: BTreeMap<usize, BufWriter<File>>,
    events: usize,
}

impl<'a> Manifests<'a> {
    pub fn new(emit: Emit<'a>) -> Self {
        Self { emit, files: BTreeMap::new(), events: 0 }
    }

    /// Adds the result of [`to_object`] for `key`.
    pub fn add(&mut self, key: &[u8], object: Result<Value, Omission>) -> io::Result<()> {
        match object {
            Ok(mut object) => {
                make_anew(&mut object);
                let file = match self.files.entry(creation_order(&object)) {
                    Entry::Occupied(entry) => entry.into_mut(),
                    Entry::Vacant(entry) => entry.insert(BufWriter::new(tempfile::tempfile()?)),
                };
                serde_json::to_writer(file, &yaml::document(&object))?;
            }
            Err(Omission::Event) => self.events += 1,
            Err(Omission::Other(reason)) => self.leave_out(key, &reason)?,
        }
        Ok(())
    }

    pub fn leave_out(&self, key: &[u8], reason: &str) -> io::Result<()> {
        (self.emit)(Reply::Note(format!("{} is left out: {reason}", shown(key))))
    }

    /// Reports `pair`, which is not selected, if it looks like an object of the selected namespace.
    pub fn check_prefix(&self, selection: &Selection, pair: &KeyValue) -> io::Result<()> {
        if !selection.is_under_other_prefix(&pair.key) || read(&pair.value, 0) == Stored::Other {
            return Ok(());
        }
        self.leave_out(&pair.key, "it is outside --etcd-prefix. Run this command again with its prefix")
    }

    /// Emits the manifests, and returns their number.
    pub fn finish(self) -> io::Result<usize> {
        if self.events > 0 {
            (self.emit)(Reply::Note(format!("{} Events are left out: they record the past", self.events)))?;
        }
        let mut count = 0;
        for file in self.files.into_values() {
            let mut file = file.into_inner()?;
            file.rewind()?;
            for document in serde_json::Deserializer::from_reader(BufReader::new(file)).into_iter::<String>() {
                let separator = if count == 0 { "" } else { "---\n" };
                (self.emit)(Reply::Manifest(format!("{separator}{}", document?)))?;
                count += 1;
            }
        }
        Ok(count)
    }
}
