//! Objects that go through encryption, in a store that [`crate::bucket`] has opened; and what backups keep there besides.
//!
//! In: names and contents. Out: whole objects, streamed or at once. Invariant: what is written here is encrypted when the store has keys;
//! what is read here is decrypted and decompressed if necessary; what is written is on the disk of a volume, or accepted by the service, on
//! return.

#[cfg(test)]
mod fault_tests;
mod folder;
mod list;
mod local_file;
mod merge;
#[cfg(test)]
mod merge_tests;
mod names;
mod pack;
mod pack_cache;
mod packed;
mod privacy;
mod probe;
mod put;
mod staged_file;
pub mod upload;

use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Once};
use std::time::Duration;

use futures::{StreamExt, TryStreamExt};
use object_store::path::Path as ObjectPath;
use object_store::{GetOptions, ObjectStore, ObjectStoreExt};
use quorate_client::proto::{backup, segment};

use crate::bucket::{self, Place, StoreFlags};
use crate::buffers::{Buffers, PART};
use crate::catalog::{self, Manifest};
use crate::compression::Decompressor;
use crate::encryption::{Decryptor, Encryptor, Keys};
use crate::patience::{Patience, time_for};
use crate::store::upload::{Parts, Upload};
use crate::{Error, io};
use folder::remove_staging_files;
pub use local_file::LocalFile;
pub use names::is_probe;
use pack_cache::PackCache;
use privacy::complete_write;
pub(crate) use put::put_idempotent;
pub(crate) use staged_file::StagedFile;

/// The number of small objects that are read or deleted concurrently.
const AT_ONCE: usize = 16;
/// When somebody who waits is told why, at the latest.
const SOON: Duration = Duration::from_secs(30);
/// Parts of one object that are fetched at the same time.
const AHEAD: usize = 3;
/// No store accepts a longer name, and `object_store` panics on a very long URL.
const MAX_NAME_BYTES: usize = 4096;

/// An open store.
pub struct Store {
    place: Place,
    keys: Option<Arc<Keys>>,
    patience: Patience,
    /// It has answered: from now on it is only busy, or out of reach for a while.
    heard: AtomicBool,
    /// Runs before the first write to a folder.
    restriction: Once,
    listed_objects: AtomicU64,
    read_bytes: AtomicU64,
    packs: PackCache,
    pub(crate) buffers: Buffers,
}

fn path(name: &str) -> Result<ObjectPath, Error> {
    if name.len() > MAX_NAME_BYTES {
        return Err(Error::Refused(format!("an object name is longer than {MAX_NAME_BYTES} bytes")));
    }
    Ok(ObjectPath::parse(name)?)
}

impl Store {
    /// Opens the store that the flags name.
    ///
    /// # Errors
    /// When they name none, what they say is no store, or the keys cannot be read. Nothing is asked of the service yet.
    pub fn open(flags: &StoreFlags) -> Result<Self, Error> {
        Ok(Self::at(bucket::open(flags)?, flags.keys.as_deref().map(Keys::read).transpose()?))
    }

    /// A store at a place that is open already.
    pub fn at(place: Place, keys: Option<Keys>) -> Self {
        Self {
            place,
            keys: keys.map(Arc::new),
            patience: Patience::TRANSFER,
            heard: AtomicBool::new(false),
            restriction: Once::new(),
            listed_objects: 0.into(),
            read_bytes: 0.into(),
            packs: PackCache::default(),
            buffers: Buffers::default(),
        }
    }

    /// A store over objects that are open already.
    pub fn over(objects: Arc<dyn ObjectStore>, keys: Option<Keys>) -> Self {
        Self::at(Place::Other(objects), keys)
    }

    /// Who is asked small questions.
    fn objects(&self) -> &dyn ObjectStore {
        match &self.place {
            Place::Folder { objects, .. } | Place::Other(objects) => objects.as_ref(),
            Place::Service { small, .. } => small.as_ref(),
        }
    }

    /// Who is asked for data.
    fn data(&self) -> &dyn ObjectStore {
        match &self.place {
            Place::Folder { objects, .. } | Place::Other(objects) => objects.as_ref(),
            Place::Service { large, .. } => large.as_ref(),
        }
    }

    /// How long data is asked for: whoever names a store that is not there is told soon.
    fn patience(&self) -> Patience {
        if self.heard.load(Ordering::Relaxed) { self.patience } else { self.impatience() }
    }

    /// The same for whoever is to be told soon, and tries again by itself.
    fn impatience(&self) -> Patience {
        self.patience.at_most(SOON)
    }

    /// Takes note of an answer.
    fn hear<T>(&self, answer: object_store::Result<T>) -> object_store::Result<T> {
        // A refusal is one as well: who may not list a bucket is told so of what is not there.
        if !matches!(answer, Err(object_store::Error::Generic { .. })) {
            self.heard.store(true, Ordering::Relaxed);
        }
        answer
    }

    /// The id of the key that new objects are encrypted with.
    pub fn key_id(&self) -> Option<String> {
        self.keys.as_deref().map(Keys::current)
    }

    /// Begins an object of about this size, which is written piece by piece.
    pub fn create(&self, name: &str, about: u64) -> Result<Upload, Error> {
        let (name, keys) = (self.path_to_write(name)?, self.keys.clone());
        Ok(match &self.place {
            Place::Folder { root, .. } => Upload::staged(StagedFile::create(root.join(name.as_ref()))?, keys),
            Place::Other(objects) => Upload::written(objects.clone(), name, keys),
            Place::Service { large, .. } => {
                Upload::in_parts(large.clone(), name, keys, Parts::of(about, self.buffers), self.patience())
            }
        })
    }

    /// Returns the path of an object that is about to be written. In a folder, makes the backups private first.
    fn path_to_write(&self, name: &str) -> Result<ObjectPath, Error> {
        let path = path(name)?;
        if let Some(file) = self.file(&path) {
            self.restriction.call_once(|| privacy::restrict_backups(&file));
            privacy::create_parents(&file).map_err(io(format!("cannot create the directory of {}", file.display())))?;
        }
        Ok(path)
    }

    /// Returns the file of an object, if the store is a folder.
    fn file(&self, name: &ObjectPath) -> Option<PathBuf> {
        let Place::Folder { root, .. } = &self.place else { return None };
        Some(root.join(name.as_ref()))
    }

    /// Deletes the files that uploads left below `directory` at least an hour ago. Does nothing for
    /// a service, where a lifecycle rule removes incomplete uploads.
    pub async fn remove_stale_uploads(&self, directory: &str) -> Result<(), Error> {
        let Place::Folder { root, .. } = &self.place else { return Ok(()) };
        let prefix = names::name_prefix(directory)?;
        let what = format!("cannot remove incomplete uploads from {}", root.join(&prefix).display());
        folder::remove_stale_staging_files(root, &prefix).await.map_err(io(what))
    }

    /// Writes a whole object. Succeeds in a write-once bucket if the object already has `content`.
    /// Retries only briefly, so that the caller can report the failure.
    pub async fn put(&self, name: &str, content: Vec<u8>) -> Result<(), Error> {
        let content = match &self.keys {
            None => content,
            Some(keys) => {
                let mut sealer = Encryptor::new(keys);
                let mut out = sealer.take(&content);
                out.extend(sealer.finish());
                out
            }
        };
        self.put_bytes(name, content, self.keys.as_deref(), self.impatience()).await
    }

    /// Writes `content` unchanged. It is already encrypted if `keys` are given.
    async fn put_bytes(&self, name: &str, content: Vec<u8>, keys: Option<&Keys>, patience: Patience) -> Result<(), Error> {
        let name = self.path_to_write(name)?;
        self.hear(put_idempotent(self.data(), &name, content.into(), keys, patience).await)?;
        if let Some(file) = self.file(&name) {
            complete_write(file).await;
        }
        Ok(())
    }

    /// Passes an object's content to `take` in pieces. Fails if it decompresses to more than `max_bytes`.
    pub async fn read_limited(
        &self,
        name: &str,
        max_bytes: usize,
        mut take: impl AsyncFnMut(&[u8]) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let damaged = |error| Error::Refuted(format!("{name} is damaged and cannot be decompressed: {error}"));
        let (mut decompressor, mut bytes) = (Decompressor::default(), 0_usize);
        let read = self.read_decrypted(name, async |piece: &[u8]| {
            decompressor.push(piece);
            while let Some(content) = decompressor.next().map_err(damaged)? {
                bytes = bytes.saturating_add(content.len());
                self.read_bytes.fetch_add(content.len() as u64, Ordering::Relaxed);
                if bytes > max_bytes && decompressor.is_compressed() {
                    return Err(damaged(std::io::Error::other(format!("its content exceeds {max_bytes} bytes"))));
                }
                take(&content).await?;
            }
            Ok(())
        });
        read.await?;
        take(&decompressor.finish().map_err(damaged)?).await
    }

    /// Passes the decrypted object to `take` in pieces. Fetches a large object in parts, and retries each part.
    async fn read_decrypted(&self, name: &str, mut take: impl AsyncFnMut(&[u8]) -> Result<(), Error>) -> Result<(), Error> {
        let location = path(name)?;
        let mut opener = Decryptor::new(self.keys.as_deref());
        let named = |error| Error::Sealed { object: name.to_string(), error };
        let mut open = async |piece: &[u8]| {
            let content = opener.take(piece).map_err(named)?;
            if content.is_empty() { Ok(()) } else { take(&content).await }
        };
        let (size, tag, head) = match self.hear(self.patience().ask(time_for(PART), || self.head(&location, PART)).await) {
            Err(error @ object_store::Error::NotFound { .. }) => return Err(self.missing(name, error).await),
            answer => answer?,
        };
        let mut at = head.len() as u64;
        open(&head).await?;
        drop(head);
        let (patience, location) = (self.patience(), &location);
        let parts = (at..size).step_by(PART).map(|from| {
            let range = from..size.min(from + PART as u64);
            // Parts of two objects make none.
            let options = GetOptions { range: Some(range.into()), if_match: tag.clone(), ..GetOptions::default() };
            async move {
                let get = || async { self.data().get_opts(location, options.clone()).await?.bytes().await };
                patience.ask(time_for(PART), get).await
            }
        });
        let mut parts = futures::stream::iter(parts).buffered(AHEAD);
        while let Some(part) = parts.try_next().await? {
            at += part.len() as u64;
            open(&part).await?;
        }
        if at != size {
            return Err(Error::Refused(format!("{name}: received {at} of {size} bytes")));
        }
        let content = opener.finish().map_err(named)?;
        take(&content).await
    }

    /// Returns an object's size, its tag, and up to `max_bytes` from its start.
    async fn head(&self, location: &ObjectPath, max_bytes: usize) -> object_store::Result<(u64, Option<String>, Vec<u8>)> {
        let found = self.data().get(location).await?;
        let (size, tag) = (found.meta.size, found.meta.e_tag.clone());
        let wanted = usize::try_from(size).unwrap_or(usize::MAX).min(max_bytes);
        let (mut head, mut pieces) = (Vec::with_capacity(wanted), found.into_stream());
        while head.len() < wanted {
            let Some(piece) = pieces.try_next().await? else { break };
            head.extend_from_slice(&piece[..piece.len().min(wanted - head.len())]);
        }
        Ok((size, tag, head))
    }

    /// What it means that an object is not there. Only where others of its folder are does that say something of the backup: another
    /// bucket, a proxy and an empty mount answer alike.
    async fn missing(&self, name: &str, error: object_store::Error) -> Error {
        match self.has_object(catalog::folder(name), |other| !is_probe(other)).await {
            Ok(true) => Error::Refuted(format!("the backup store has no object {name}")),
            _ => Error::Elsewhere { object: name.to_string(), error },
        }
    }

    /// Returns the content of an incremental file or another small object.
    ///
    /// Consecutive files of a pack share one download, also in concurrent calls.
    pub async fn get(&self, name: &str) -> Result<Vec<u8>, Error> {
        self.read_any_copy(name, Ok).await
    }

    /// Returns the content of the object `name`, without looking into packs.
    async fn read_whole(&self, name: &str) -> Result<Vec<u8>, Error> {
        let mut out = Vec::new();
        self.read_limited(name, segment::MAX_COMPRESSED_CONTENT_BYTES, async |piece| {
            out.extend_from_slice(piece);
            Ok(())
        })
        .await?;
        Ok(out)
    }

    /// Returns a decoded incremental file and its hash.
    pub async fn segment(&self, name: &str) -> Result<(backup::Segment, [u8; 32]), Error> {
        let decode = |content: Vec<u8>| segment::decode(&content).map_err(|error| Error::Refuted(format!("{name} {error}")));
        self.read_any_copy(name, decode).await
    }

    /// Returns the number of objects listed and of uncompressed bytes read so far.
    pub fn progress(&self) -> (u64, u64) {
        (self.listed_objects.load(Ordering::Relaxed), self.read_bytes.load(Ordering::Relaxed))
    }

    /// An object's bytes as it lies in the store; 0 when it is not there.
    pub async fn size(&self, name: &str) -> Result<u64, Error> {
        match self.objects().head(&path(name)?).await {
            Ok(found) => Ok(found.size),
            Err(object_store::Error::NotFound { .. }) => Ok(0),
            Err(error) => Err(error.into()),
        }
    }

    /// Deletes an object; one that is not there is fine.
    pub async fn delete(&self, name: &str) -> Result<(), Error> {
        let name = path(name)?;
        if let Some(file) = self.file(&name) {
            remove_staging_files(file).await;
        }
        match self.objects().delete(&name).await {
            Ok(()) | Err(object_store::Error::NotFound { .. }) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    /// Puts a manifest beside its full backup. Manifests hold no data of the cluster and are never encrypted.
    pub async fn put_manifest(&self, object: &str, manifest: &Manifest) -> Result<(), Error> {
        self.put_json(&catalog::manifest_name(object), manifest).await
    }

    /// Writes an unencrypted JSON object.
    pub async fn put_json(&self, name: &str, value: &impl serde::Serialize) -> Result<(), Error> {
        self.put_bytes(name, serde_json::to_vec_pretty(value).expect("plain data"), None, self.patience()).await
    }

    /// The manifest beside a full backup; none when there is none.
    ///
    /// # Errors
    /// When the store refuses, or what lies there is no manifest.
    pub async fn manifest(&self, object: &str) -> Result<Option<Manifest>, Error> {
        let name = catalog::manifest_name(object);
        let Some(bytes) = self.small(&name).await? else { return Ok(None) };
        Manifest::parse(&bytes).map(Some).map_err(|error| Error::Refuted(format!("{name} is not a valid manifest: {error}")))
    }

    /// An object as it is; none when it is not there.
    pub(super) async fn small(&self, name: &str) -> Result<Option<bytes::Bytes>, Error> {
        let name = path(name)?;
        let get = || async { self.objects().get(&name).await?.bytes().await };
        match self.hear(self.retries().ask(time_for(PART), get).await) {
            Ok(content) => Ok(Some(content)),
            Err(object_store::Error::NotFound { .. }) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    /// Returns the retries for listings and small objects: none for a directory, or a service that has never responded.
    fn retries(&self) -> Patience {
        let is_reachable = matches!(self.place, Place::Service { .. }) && self.heard.load(Ordering::Relaxed);
        if is_reachable { self.patience } else { self.patience.at_most(Duration::ZERO) }
    }
}

#[cfg(test)]
mod tests {
    use object_store::ClientOptions;

    use super::*;
    use crate::bucket::{Addressing, Checksum, Settings, open_service};
    use crate::standin::{Habits, Standin};

    const QUICK: Patience =
        Patience { first: Duration::from_millis(1), longest: Duration::from_millis(5), gives_up: Duration::from_secs(5) };

    /// Static credentials. Any metadata lookup would go to a closed local port.
    const ENVIRONMENT: [(&str, &str); 6] = [
        ("AWS_ACCESS_KEY_ID", "key"),
        ("AWS_SECRET_ACCESS_KEY", "secret"),
        ("AWS_METADATA_ENDPOINT", "http://127.0.0.1:1"),
        ("GOOGLE_BEARER_TOKEN", "token"),
        ("AZURE_STORAGE_KEY", "a2V5"),
        ("AZURE_MSI_ENDPOINT", "http://127.0.0.1:1"),
    ];

    /// Opens the service that `flags` name, optionally through a proxy.
    pub(super) fn bucket(flags: &StoreFlags, proxy: Option<&str>) -> Store {
        let settings = Settings::resolve(flags, &ENVIRONMENT.into_iter().collect()).unwrap();
        let options = proxy.into_iter().fold(ClientOptions::new(), ClientOptions::with_proxy_url);
        Store { patience: QUICK, ..Store::at(open_service(&settings, options).unwrap(), None) }
    }

    pub(super) fn flags(endpoint: &str) -> StoreFlags {
        StoreFlags { bucket: Some("b".into()), s3_endpoint: Some(endpoint.into()), ..StoreFlags::default() }
    }

    /// Returns the flags of the bucket `b` on S3, Google Cloud Storage and Azure.
    pub(super) fn flags_of_each_service(endpoint: &str) -> [StoreFlags; 3] {
        ["s3://b?", "gs://b?", "az://b?account=account&"]
            .map(|url| bucket::resolve_location(&format!("{url}endpoint={endpoint}"), &StoreFlags::default()).unwrap().0)
    }

    fn content(size: usize) -> Vec<u8> {
        (0..size).map(|at| (at / 1000 % 251) as u8).collect()
    }

    /// Each kind of service is asked at the endpoint that was given, with the credentials that were given, and objects come back; one
    /// that is not there may be deleted.
    #[tokio::test]
    async fn kinds_of_services() {
        let standin = Standin::default();
        let endpoint = standin.serve().await;
        for (flags, credentials) in
            flags_of_each_service(&endpoint).iter().zip(["Credential=key/", "Bearer token", "SharedKey account:"])
        {
            let store = bucket(flags, None);
            store.put("lab/x.segment", b"content".to_vec()).await.unwrap();
            assert!(standin.objects().keys().any(|name| name.starts_with("/b/")), "{:?}", standin.objects());
            assert_eq!(store.get("lab/x.segment").await.unwrap(), b"content");
            // Azure is told in a batch whose answer is a message of many parts, which is beyond this stand-in.
            if flags.azure_container.is_none() {
                store.delete("lab/x.segment").await.unwrap();
                store.delete("lab/x.segment").await.unwrap();
                assert!(store.get("lab/x.segment").await.is_err());
            }
            let who = |headers: &axum::http::HeaderMap| headers["authorization"].to_str().unwrap().contains(credentials);
            assert!(standin.asked().iter().all(who));
        }
    }

    /// However large an object is, it can be read: no one answer has to bring more of it than a part.
    #[tokio::test]
    async fn large_objects() {
        let standin = Standin::with(Habits { longest_answer: PART + (1 << 20), ..Habits::default() });
        let endpoint = standin.serve().await;
        let content = content(10 * PART + 12_345);
        standin.put("/b/x.snapshot", content.clone().into());
        assert!(bucket(&flags(&endpoint), None).get("x.snapshot").await.unwrap() == content);
    }

    /// An upload outlives a busy service, lines that are cut in the middle of a part, and an answer that is lost; and never has more
    /// parts than services take, though it turns out larger than was thought.
    #[tokio::test]
    async fn uploads_arrive() {
        let habits = Habits { most_parts: 10, busy: 7.into(), cut_parts: 5.into(), lost_joins: 1.into(), ..Habits::default() };
        let standin = Standin::with(Habits { failed_heads: 1.into(), ..habits });
        let endpoint = standin.serve().await;
        let (store, content) = (bucket(&flags(&endpoint), None), content(1_234_567));
        let Place::Service { large, .. } = &store.place else { panic!() };
        let parts = Parts { size: 65_536, planned: 7, memory: 8 << 20 };
        let mut upload = Upload::in_parts(large.clone(), path("lab/x").unwrap(), None, parts, QUICK);
        for piece in content.chunks(50_000) {
            upload.write(piece).await.unwrap();
        }
        assert!(standin.objects().is_empty(), "half of it is no object");
        upload.finish().await.unwrap();
        assert!(standin.objects()["/b/lab/x"] == content);
        let left = [&standin.habits.busy, &standin.habits.cut_parts, &standin.habits.lost_joins, &standin.habits.failed_heads];
        assert!(left.iter().all(|count| count.load(Ordering::SeqCst) == 0), "{:?}", standin.habits);
        // What has no second part needs none.
        let mut upload = store.create("lab/small", 0).unwrap();
        upload.write(b"small").await.unwrap();
        upload.finish().await.unwrap();
        assert_eq!(standin.objects()["/b/lab/small"], "small");
    }

    #[tokio::test]
    async fn an_abort_is_retried() {
        let standin = Standin::with(Habits { failed_aborts: 2.into(), ..Habits::default() });
        let store = bucket(&flags(&standin.serve().await), None);
        let mut upload = store.create("lab/x", 0).unwrap();
        upload.write(&content(PART + 1)).await.unwrap();
        assert_eq!(standin.open_uploads(), 1);
        upload.abort().await;
        assert_eq!(standin.open_uploads(), 0);
    }

    #[tokio::test]
    async fn a_failure_in_the_last_encrypted_chunk_aborts_the_upload() {
        let standin = Standin::with(Habits { most_parts: 1, ..Habits::default() });
        let store = bucket(&flags(&standin.serve().await), None);
        let Place::Service { large, .. } = &store.place else { panic!() };
        let key = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&key, [7; 32]).unwrap();
        let (keys, parts) = (Keys::read(key.path()).unwrap(), Parts { size: 100, planned: 100, memory: 1 << 20 });
        let mut upload = Upload::in_parts(large.clone(), path("lab/x").unwrap(), Some(keys.into()), parts, QUICK);
        upload.write(&content(5000)).await.unwrap();
        assert!(upload.finish().await.unwrap_err().to_string().contains("InvalidArgument"));
        assert_eq!(standin.open_uploads(), 0);
    }

    /// A bucket that locks objects by default takes what brings a checksum; without one its refusal is told at once.
    #[tokio::test]
    async fn locked_buckets() {
        let standin = Standin::with(Habits { locked: true, ..Habits::default() });
        let plain = flags(&standin.serve().await);
        let refused = bucket(&plain, None).put("lab/x", b"1".to_vec()).await.unwrap_err().to_string();
        assert!(refused.contains("request rejected with InvalidRequest") && standin.asked().len() == 2, "{refused}");
        let store = bucket(&StoreFlags { s3_checksum: Some(Checksum::SHA256), ..plain }, None);
        store.put("lab/x", b"1".to_vec()).await.unwrap();
        let mut upload = store.create("lab/y", 0).unwrap();
        let content = content(PART + 1);
        upload.write(&content).await.unwrap();
        upload.finish().await.unwrap();
        assert!(standin.objects()["/b/lab/y"] == content);
    }

    /// A service that knows buckets by their hosts alone, behind a proxy.
    #[tokio::test]
    async fn hosts_of_buckets() {
        let standin = Standin::default();
        let proxy = standin.serve().await;
        let flags = StoreFlags { s3_addressing: Some(Addressing::VirtualHost), ..flags("http://oss.example") };
        let store = bucket(&flags, Some(&proxy));
        store.put("lab/x", b"1".to_vec()).await.unwrap();
        assert_eq!(standin.objects().keys().collect::<Vec<_>>(), ["b.oss.example/lab/x"]);
        assert_eq!(store.get("lab/x").await.unwrap(), b"1");
        store.delete("lab/x").await.unwrap();
        assert!(standin.objects().is_empty());
    }

    /// A service that refuses has been reached: what it is asked for next is worth as much patience as with any other.
    #[tokio::test]
    async fn refusals_are_answers() {
        let standin = Standin::with(Habits { hides: true, ..Habits::default() });
        let store = bucket(&flags(&standin.serve().await), None);
        assert!(!store.heard.load(Ordering::Relaxed));
        let refused = store.manifest("lab/x.snapshot").await.unwrap_err().to_string();
        assert!(refused.contains("AccessDenied") && store.heard.load(Ordering::Relaxed), "{refused}");
    }

    /// That an object is not there refutes the backup only where others of its folder are.
    #[tokio::test]
    async fn what_is_not_there() {
        let standin = Standin::default();
        let store = bucket(&flags(&standin.serve().await), None);
        let error = store.get("lab/x.snapshot").await.unwrap_err();
        assert!(
            !error.refutes() && error.to_string().contains("the backup store has no object lab/x.snapshot, nor anything"),
            "{error}"
        );
        store.put("lab/y.snapshot", b"1".to_vec()).await.unwrap();
        let error = store.get("lab/x.snapshot").await.unwrap_err();
        assert!(error.refutes(), "{error}");
    }

    /// Objects of any size come back from a folder, and what was deleted after it was listed is no trouble.
    #[tokio::test]
    async fn folders() {
        let folder = std::env::temp_dir().join(format!("quorate-store-{}", std::process::id()));
        std::fs::create_dir_all(&folder).unwrap();
        let store = Store::open(&StoreFlags { folder: Some(folder.clone()), ..StoreFlags::default() }).unwrap();
        for size in [0, 1, PART - 1, PART, PART + 1, 3 * PART + 5] {
            let content: Vec<u8> = (0..size).map(|at| (at / 1000 % 251) as u8).collect();
            store.put("a/b", content.clone()).await.unwrap();
            assert!(store.get("a/b").await.unwrap() == content, "{size}");
        }
        assert_eq!(store.manifest("a/x.snapshot").await.unwrap(), None);
        store.put_manifest("a/x.snapshot", &Manifest { revision: 7, ..Manifest::default() }).await.unwrap();
        assert_eq!(store.manifest("a/x.snapshot").await.unwrap().map(|manifest| manifest.revision), Some(7));
        assert_eq!(store.catalog("a/").await.unwrap().histories.len(), 1);
        store.put("a/y.snapshot.json", b"{".to_vec()).await.unwrap();
        assert!(
            store.manifest("a/y.snapshot").await.is_err()
                && store.catalog("a/").await.unwrap().unreadable_manifests == ["a/y.snapshot.json"]
        );
        let names = ["a/b", "a/x.snapshot.json", "a/never"].map(String::from);
        assert!(store.delete_all(names.into_iter()).await.is_none() && store.catalog("a/").await.unwrap().histories.is_empty());
        std::fs::remove_dir_all(&folder).unwrap();
    }

    /// Without a store, with two, or with keys that are none, nothing is opened.
    #[test]
    fn no_stores() {
        assert!(matches!(Store::open(&StoreFlags::default()), Err(Error::NoStore)));
        let folder = std::env::temp_dir();
        let flags = StoreFlags { folder: Some(folder.clone()), keys: Some(folder.join("no-such-folder")), ..StoreFlags::default() };
        assert!(matches!(Store::open(&flags), Err(Error::Keys(_))));
    }
}
