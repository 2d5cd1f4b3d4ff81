//! Lists, reads and deletes incremental files by their own names, whether they are loose or in a pack.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::sync::atomic::Ordering;

use futures::{StreamExt, stream};
use object_store::GetOptions;
use quorate_client::proto::segment;

use super::names::{Depth, is_probe, name_prefix};
use super::pack::{MAX_HEAD_BYTES, PackIndex, newer_version};
use super::{AT_ONCE, Store, path};
use crate::Error;
use crate::bucket::Place;
use crate::buffers::PART;
use crate::catalog::{self, PackName, Segment, Withheld};
use crate::compression::decompress_file;
use crate::encryption::Decryptor;
use crate::patience::time_for;

/// An object of a listing.
pub(super) enum Listed<'a> {
    /// An object that is no pack, with its size if the listing has it.
    Loose(Option<u64>),
    /// A pack. The error [refutes](Error::refutes) the pack if its index is damaged.
    Pack(Result<&'a PackIndex, Error>),
}

/// Splits an object name into its directory and its parsed file name.
fn split<T>(name: &str, parse: fn(&str) -> Option<T>) -> Option<(&str, T)> {
    let directory = catalog::folder(name);
    Some((directory, parse(&name[directory.len()..])?))
}

impl Store {
    /// Passes the name of each object below `prefix` that sorts after `offset` to `visit`.
    ///
    /// Passes the names of a pack's files instead of its own, unless its index is unreadable. The
    /// names are in no particular order, and a file is repeated if it has several copies.
    ///
    /// Returns the packs and the subdirectories that could not be read, the latter with a trailing
    /// slash. Fails if `prefix` itself cannot be read. An absent `prefix` is empty.
    pub async fn list(&self, prefix: &str, offset: Option<&str>, mut visit: impl FnMut(&str)) -> Result<Vec<Withheld>, Error> {
        let mut withheld = Vec::new();
        let expand = |name: &str, listed: Listed<'_>| match listed {
            Listed::Pack(Ok(index)) => {
                let names = index.files().map(|file| format!("{}{file}", catalog::folder(name)));
                names.filter(|name| offset.is_none_or(|offset| name.as_str() > offset)).for_each(|name| visit(&name));
            }
            Listed::Pack(Err(error)) if !error.refutes() => {
                withheld.push(Withheld { name: name.into(), cause: error.to_string() });
                visit(name);
            }
            _ => visit(name),
        };
        let directories = self.list_objects(prefix, offset, expand).await?;
        withheld.extend(directories.into_iter().map(|name| Withheld { name, cause: "it cannot be listed".into() }));
        withheld.sort_by(|one, other| one.name.cmp(&other.name));
        Ok(withheld)
    }

    /// Returns true if `error`, from reading one object, would probably repeat for all others.
    pub(super) fn is_outage(&self, error: &Error) -> bool {
        matches!(error, Error::Store(_)) && !error.is_rejection() && !matches!(self.place, Place::Folder { .. })
    }

    /// Lists like [`Self::list`], but passes each pack with its index. A concurrent merge hides no file.
    pub(super) async fn list_objects(
        &self,
        prefix: &str,
        offset: Option<&str>,
        mut visit: impl FnMut(&str, Listed<'_>),
    ) -> Result<Vec<String>, Error> {
        let (known, mut packs) = (self.packs.objects(), BTreeMap::new());
        let mut add_pack = |object: &str| split(object, PackName::parse).map(|(_, name)| packs.insert(object.to_string(), name));
        let add = |object: &str, size| {
            if add_pack(object).is_none() && !is_probe(object) {
                visit(object, Listed::Loose(size));
            }
            ControlFlow::Continue(())
        };
        let unreadable = self.scan(prefix, offset, Depth::Recursive, add).await?;
        // A service lists a pack after its files. A folder has no order, so one pass can miss both.
        if matches!(self.place, Place::Folder { .. }) {
            let add = |object: &str, _| {
                add_pack(object);
                ControlFlow::Continue(())
            };
            self.scan(prefix, offset, Depth::Recursive, add).await?;
        }
        let prefix = name_prefix(prefix)?;
        let is_in_scope = |object: &str| object.starts_with(&prefix) && offset.is_none_or(|offset| object > offset);
        for deleted in known.iter().filter(|object| is_in_scope(object) && !packs.contains_key(*object)) {
            self.packs.remove(deleted);
        }
        let read = |(object, name): (String, PackName)| async move { (self.pack_index(&object, name).await, object) };
        let mut indexes = stream::iter(packs).map(read).buffer_unordered(AT_ONCE);
        while let Some((index, object)) = indexes.next().await {
            match index {
                Ok(Some(index)) => visit(&object, Listed::Pack(Ok(&index))),
                // Retention deleted the pack after the listing.
                Ok(None) => {}
                // An outage must not look like lost files.
                Err(error) if self.is_outage(&error) => return Err(error),
                Err(error) => visit(&object, Listed::Pack(Err(error))),
            }
        }
        Ok(unreadable)
    }

    /// Returns the index of the pack `object`, or `None` if the pack does not exist.
    pub(super) async fn pack_index(&self, object: &str, name: PackName) -> Result<Option<PackIndex>, Error> {
        if let Some(index) = self.packs.index(object) {
            return Ok(Some(index));
        }
        let (location, head_bytes) = (path(object)?, name.head_bytes.min(MAX_HEAD_BYTES));
        let options = GetOptions { range: Some((0..head_bytes as u64).into()), ..GetOptions::default() };
        let get = || async {
            match self.objects().get_opts(&location, options.clone()).await {
                Ok(found) => found.bytes().await,
                // An empty object has no range, and some services serve none.
                Err(object_store::Error::Generic { .. }) => Ok(self.head(&location, head_bytes).await?.2.into()),
                Err(error) => Err(error),
            }
        };
        let head = match self.hear(self.retries().ask(time_for(head_bytes), get).await) {
            Ok(head) => head,
            Err(object_store::Error::NotFound { .. }) => return Ok(None),
            Err(error) => return Err(error.into()),
        };
        let index = decode_index(object, name, &head)?;
        self.packs.insert(object, name, &head);
        Ok(Some(index))
    }

    /// Returns up to [`PART`] bytes of an object as it is stored, or `None` if it does not exist.
    pub(super) async fn stored_bytes(&self, name: &str) -> Result<Option<Vec<u8>>, Error> {
        let location = path(name)?;
        match self.hear(self.patience().ask(time_for(PART), || self.head(&location, PART)).await) {
            Ok((_, _, stored)) => Ok(Some(stored)),
            Err(object_store::Error::NotFound { .. }) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    /// Returns the first copy of the object `name` whose content `parse` accepts.
    pub(super) async fn read_any_copy<T>(&self, name: &str, parse: impl Fn(Vec<u8>) -> Result<T, Error>) -> Result<T, Error> {
        let Some((directory, file)) = split(name, Segment::parse) else { return parse(self.read_whole(name).await?) };
        match self.read_packed(directory, &file, &parse).await {
            Some(Err(error)) if error.refutes() || error.is_rejection() => {}
            Some(result) => return result,
            None => {}
        }
        let loose_error = match self.read_whole(name).await.and_then(&parse) {
            Err(error) if error.refutes() || matches!(error, Error::Elsewhere { .. }) => error,
            result => return result,
        };
        // The file may have been merged since the last listing.
        let pack_error = self.find_packs(directory, &file).await?;
        self.read_packed(directory, &file, &parse).await.unwrap_or_else(|| Err(pack_error.unwrap_or(loose_error)))
    }

    /// Lists the packs of `directory`, unless a known one holds `file`. Returns the error of an
    /// unreadable pack that may hold it.
    async fn find_packs(&self, directory: &str, file: &Segment) -> Result<Option<Error>, Error> {
        let (_search, mut pack_error) = (self.packs.search.lock().await, None);
        if self.packs.holders(directory, file).is_empty() {
            let visit = |object: &str, listed: Listed<'_>| {
                if let Listed::Pack(Err(error)) = listed
                    && split(object, PackName::parse).is_some_and(|(_, name)| name.may_hold(file))
                {
                    pack_error = pack_error.take().filter(|first: &Error| !first.refutes()).or(Some(error));
                }
            };
            self.list_objects(directory, Some(&format!("{directory}{:019}", file.after)), visit).await?;
        }
        Ok(pack_error)
    }

    /// Decodes the last file of the newest pack in `directory`, even if it has a loose copy. Returns
    /// the pack's name, or `None` if there is no pack.
    pub(crate) async fn read_newest_pack(&self, directory: &str) -> Result<Option<String>, Error> {
        let mut packs = BTreeMap::new();
        let visit = |object: &str, listed: Listed<'_>| {
            if let Listed::Pack(index) = listed {
                packs.insert(object.to_string(), index.map(|index| index.files().last()));
            }
        };
        self.list_objects(directory, None, visit).await?;
        let Some((object, last)) = packs.pop_last() else { return Ok(None) };
        let Some(file) = last? else { return Ok(None) };
        let decode =
            |content: Vec<u8>| segment::decode(&content).map_err(|why| Error::Refuted(format!("{file} in {object} {why}")));
        Ok(self.read_packed(directory, &file, decode).await.transpose()?.map(|_| object))
    }

    /// Reads `file` from the known packs. Returns `None` if no existing one holds it.
    async fn read_packed<T>(
        &self,
        directory: &str,
        file: &Segment,
        parse: impl Fn(Vec<u8>) -> Result<T, Error>,
    ) -> Option<Result<T, Error>> {
        let mut failure = None;
        for pack in self.packs.holders(directory, file) {
            let result = match pack.content.get_or_try_init(|| self.stored_bytes(&pack.object)).await {
                Ok(Some(content)) => {
                    let stored = pack.index.range(file).and_then(|range| content.get(range));
                    self.open_packed(&format!("{file} in {}", pack.object), stored).and_then(&parse)
                }
                Ok(None) => {
                    self.packs.remove(&pack.object);
                    continue;
                }
                Err(error) => Err(error),
            };
            match result {
                Ok(parsed) => return Some(Ok(parsed)),
                // A copy that could not be read may be intact, so its error takes precedence.
                Err(error) => failure = failure.filter(|first: &Error| !first.refutes()).or(Some(error)),
            }
        }
        failure.map(Err)
    }

    /// Decrypts and decompresses a file of a pack. `stored` is `None` if the pack ends before the file does.
    fn open_packed(&self, shown: &str, stored: Option<&[u8]>) -> Result<Vec<u8>, Error> {
        let stored = stored.ok_or_else(|| Error::Refuted(format!("{shown} is damaged: the pack is truncated")))?;
        let named = |error| Error::Sealed { object: shown.to_string(), error };
        let mut decryptor = Decryptor::new(self.keys.as_deref());
        let mut compressed = decryptor.take(stored).map_err(named)?;
        compressed.extend(decryptor.finish().map_err(named)?);
        let content = decompress_file(&compressed)
            .map_err(|error| Error::Refuted(format!("{shown} is damaged and cannot be decompressed: {error}")))?;
        self.read_bytes.fetch_add(content.len() as u64, Ordering::Relaxed);
        Ok(content)
    }

    /// Deletes objects. Returns the first one that could not be deleted, with the error.
    ///
    /// Deletes a pack only if its index is readable and `names` has all its files.
    pub async fn delete_all(&self, names: impl Iterator<Item = String>) -> Option<(String, Error)> {
        let (mut files, mut others) = (BTreeMap::<String, Vec<Segment>>::new(), Vec::new());
        for name in names {
            match split(&name, Segment::parse) {
                Some((directory, file)) => files.entry(directory.into()).or_default().push(file),
                None => others.push(name),
            }
        }
        let mut objects = Vec::new();
        for (directory, files) in files {
            match self.objects_of(&directory, files).await {
                Ok((packs, loose)) => {
                    objects.push(packs.into_iter().chain(loose.into_iter().map(move |file| format!("{directory}{file}"))));
                }
                Err(error) => return Some((directory, error)),
            }
        }
        let delete = |name: String| async move { self.delete(&name).await.err().map(|error| (name, error)) };
        let failures = stream::iter(objects.into_iter().flatten().chain(others)).map(delete);
        failures.buffer_unordered(AT_ONCE).fold(None, async |first, failure| first.or(failure)).await
    }

    /// Returns the packs in `directory` that hold nothing but `files`, and those of `files` that are loose.
    async fn objects_of(&self, directory: &str, mut files: Vec<Segment>) -> Result<(BTreeSet<String>, Vec<Segment>), Error> {
        files.sort_unstable();
        let is_named = |file: &Segment| files.binary_search(file).is_ok();
        let (mut packs, mut loose) = (BTreeSet::new(), Vec::new());
        let visit = |object: &str, listed: Listed<'_>| match listed {
            _ if catalog::folder(object) != directory => {}
            Listed::Loose(_) => loose.extend(Segment::parse(&object[directory.len()..]).filter(is_named)),
            Listed::Pack(Ok(index)) if index.files().all(|file| is_named(&file)) => drop(packs.insert(object.to_string())),
            Listed::Pack(_) => {}
        };
        self.list_objects(directory, None, visit).await?;
        Ok((packs, loose))
    }
}

/// Decodes the head at the start of `content`, and checks that it is the one that `name` describes.
pub(super) fn decode_index(object: &str, name: PackName, content: &[u8]) -> Result<PackIndex, Error> {
    if let Some(version) = newer_version(content) {
        return Err(Error::Refused(format!("the pack has format {version}, which needs a newer release of Quorate")));
    }
    match PackIndex::decode(content) {
        Ok(index) if index.name == name => Ok(index),
        Ok(_) => Err(Error::Refuted(format!("{object} has the content of another pack"))),
        Err(why) => Err(Error::Refuted(format!("{object} {why}"))),
    }
}
