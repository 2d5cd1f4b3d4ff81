//! Tests of merging, and of the listings, reads and deletions that see through packs.

use std::collections::BTreeMap;
use std::sync::Mutex;

use futures::stream::{self, BoxStream};
use object_store::memory::InMemory;
use object_store::{
    CopyOptions, GetResult, ListResult, MultipartUpload, ObjectMeta, PutMultipartOptions, PutOptions, PutPayload, PutResult,
};
use rand::rngs::StdRng;
use rand::{Rng, RngExt, SeedableRng};

use super::tests::{bucket, flags};
use super::*;
use crate::catalog::{Choice, PackName, Position, RestoreTarget, Segment};
use crate::compression::{compress_file, decompress_file};
use crate::full_backup::tidy;
use crate::plan::{Planned, Planner};
use crate::restore_plan::RestorePlan;
use crate::standin::{Habits, Standin};

const DIRECTORY: &str = "kv/deltas/0000000000000005/";

/// The content of each file.
type Files = BTreeMap<Segment, Vec<u8>>;

/// A store in memory that yields between the steps of its requests, and can fail.
#[derive(Clone, Debug, Default)]
struct Flaky {
    objects: Arc<InMemory>,
    faults: Arc<Mutex<Faults>>,
}

#[derive(Debug, Default)]
struct Faults {
    /// Every step from this one on fails. A write has one step before its effect, and one after it.
    dies_at: Option<usize>,
    steps: usize,
    /// The number of further writes that lose their last byte.
    truncated_writes: usize,
    /// Reads are denied for names that contain this text.
    withholds: Option<String>,
    /// The number of further denials, if it is limited.
    denials: Option<usize>,
    reads: usize,
}

impl Faults {
    fn withholding(text: &str) -> Self {
        Self { withholds: Some(text.into()), ..Self::default() }
    }

    fn denies(&mut self, name: &str) -> bool {
        let is_denied = self.denials != Some(0) && self.withholds.as_ref().is_some_and(|text| name.contains(text));
        self.denials = self.denials.map(|left| left - usize::from(is_denied));
        is_denied
    }
}

impl Flaky {
    fn store(&self) -> Store {
        Store::over(Arc::new(self.clone()), None)
    }

    /// Returns another client of the same objects.
    fn with(&self, faults: Faults) -> Self {
        Self { objects: self.objects.clone(), faults: Arc::new(faults.into()) }
    }

    /// Returns a client of a copy of the objects.
    fn fork(&self) -> Self {
        Self { objects: Arc::new(self.objects.fork()), ..Self::default() }
    }

    fn faults(&self) -> std::sync::MutexGuard<'_, Faults> {
        self.faults.lock().unwrap()
    }

    async fn step(&self) -> object_store::Result<()> {
        tokio::task::yield_now().await;
        let mut faults = self.faults();
        faults.steps += 1;
        if faults.dies_at.is_some_and(|step| faults.steps > step) { Err(denied()) } else { Ok(()) }
    }

    async fn names(&self) -> Vec<String> {
        self.objects.list(Some(&DIRECTORY.into())).map_ok(|object| object.location.to_string()).try_collect().await.unwrap()
    }

    async fn packs(&self) -> Vec<String> {
        self.names().await.into_iter().filter(|name| is_pack_name(name)).collect()
    }

    async fn edit(&self, name: &str, change: impl FnOnce(&mut Vec<u8>)) {
        let mut content = self.objects.get(&name.into()).await.unwrap().bytes().await.unwrap().to_vec();
        change(&mut content);
        self.objects.put(&name.into(), content.into()).await.unwrap();
    }
}

fn is_pack_name(name: &str) -> bool {
    name.rsplit('/').next().and_then(PackName::parse).is_some()
}

fn denied() -> object_store::Error {
    object_store::Error::PermissionDenied { path: String::new(), source: "injected".into() }
}

impl std::fmt::Display for Flaky {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str("Flaky")
    }
}

#[async_trait::async_trait]
impl ObjectStore for Flaky {
    async fn put_opts(&self, name: &ObjectPath, payload: PutPayload, options: PutOptions) -> object_store::Result<PutResult> {
        self.step().await?;
        let mut content = bytes::Bytes::from(payload);
        if self.faults().truncated_writes > 0 {
            self.faults().truncated_writes -= 1;
            content.truncate(content.len() - 1);
        }
        let result = self.objects.put_opts(name, content.into(), options).await;
        self.step().await.and(result)
    }

    async fn put_multipart_opts(&self, _: &ObjectPath, _: PutMultipartOptions) -> object_store::Result<Box<dyn MultipartUpload>> {
        Err(denied())
    }

    async fn get_opts(&self, name: &ObjectPath, options: GetOptions) -> object_store::Result<GetResult> {
        self.step().await?;
        self.faults().reads += 1;
        if self.faults().denies(name.as_ref()) {
            return Err(denied());
        }
        self.objects.get_opts(name, options).await
    }

    fn delete_stream(
        &self,
        names: BoxStream<'static, object_store::Result<ObjectPath>>,
    ) -> BoxStream<'static, object_store::Result<ObjectPath>> {
        let this = self.clone();
        let delete = move |name| {
            let this = this.clone();
            async move {
                this.step().await?;
                this.objects.delete(&name).await?;
                this.step().await.map(|()| name)
            }
        };
        names.and_then(delete).boxed()
    }

    /// Lists in pages of eight, each of which shows the objects of its own moment.
    fn list(&self, prefix: Option<&ObjectPath>) -> BoxStream<'static, object_store::Result<ObjectMeta>> {
        let start = (self.clone(), prefix.cloned(), ObjectPath::default());
        let pages = stream::try_unfold(start, |(this, prefix, offset)| async move {
            this.step().await?;
            let page: Vec<_> = this.objects.list_with_offset(prefix.as_ref(), &offset).take(8).try_collect().await?;
            let last = page.last().map(|object| object.location.clone());
            Ok::<_, object_store::Error>(last.map(|last| (stream::iter(page).map(Ok), (this, prefix, last))))
        });
        pages.try_flatten().boxed()
    }

    async fn list_with_delimiter(&self, prefix: Option<&ObjectPath>) -> object_store::Result<ListResult> {
        self.objects.list_with_delimiter(prefix).await
    }

    async fn copy_opts(&self, _: &ObjectPath, _: &ObjectPath, _: CopyOptions) -> object_store::Result<()> {
        Err(denied())
    }
}

fn start() -> Segment {
    Segment { after: 1, revision: 1, position: Position { index: 1, term: 1, epoch: 1 }, ..Segment::default() }
}

/// Stores a file of `size` random bytes that continues `last` with `writes` revisions, and returns it.
async fn append(store: &Store, files: &mut Files, last: Segment, writes: i64, size: usize) -> Segment {
    let mut random = StdRng::seed_from_u64(files.len() as u64);
    let (own, mut content) = (random.random(), vec![0; size]);
    random.fill_bytes(&mut content);
    let position = Position { index: last.position.index + 1, ..last.position };
    let time_ms = last.time_ms + 5000;
    let file = Segment { after: last.revision, revision: last.revision + writes, previous: last.own, own, time_ms, position };
    store.put(&name(&file), compress_file(content.clone()).unwrap()).await.unwrap();
    files.insert(file, content);
    file
}

async fn extend(store: &Store, files: &mut Files, count: usize, size: usize) {
    for _ in 0..count {
        append(store, files, files.keys().next_back().copied().unwrap_or_else(start), 1, size).await;
    }
}

/// Writes files with forks, epoch changes and unchanged revisions.
async fn random_history(store: &Store, seed: u64) -> Files {
    let (mut random, mut files, mut last) = (StdRng::seed_from_u64(seed), Files::new(), start());
    for epoch in 2..26 {
        last = append(store, &mut files, last, random.random_range(0..3), random.random_range(1..200)).await;
        match random.random_range(0..20) {
            0 => last = *files.keys().nth(random.random_range(0..files.len())).unwrap(),
            1 => last.position.epoch = epoch,
            _ => {}
        }
    }
    files
}

fn name(file: &Segment) -> String {
    format!("{DIRECTORY}{file}")
}

/// Checks that `store` lists exactly `files`, and reads each with its content.
async fn assert_holds(store: &Store, files: &Files, context: impl std::fmt::Debug) {
    let graph = store.segments(DIRECTORY, 0).await.unwrap();
    assert!(graph.files().iter().eq(files.keys()), "{context:?}: {} of {} files are listed", graph.files().len(), files.len());
    assert_reads(store, files, context).await;
}

async fn assert_reads(store: &Store, files: &Files, context: impl std::fmt::Debug) {
    let read = async |(file, content): (&Segment, &Vec<u8>)| {
        assert!(store.get(&name(file)).await.unwrap() == *content, "{context:?}: {file}");
    };
    stream::iter(files).map(read).buffered(32).collect::<()>().await;
}

/// Returns a full backup at revision 1, three packs of ten files each, and one loose file.
async fn three_packs() -> (Flaky, Files) {
    let (flaky, mut files) = (Flaky::default(), Files::new());
    let store = flaky.store();
    let ancestry = vec![start().position];
    let manifest = Manifest { revision: 1, time_ms: 1, cluster_id: "0000000000000005".into(), ancestry, ..Manifest::default() };
    store.put("kv/a.snapshot", Vec::new()).await.unwrap();
    store.put_manifest("kv/a.snapshot", &manifest).await.unwrap();
    for count in [11, 10, 10] {
        extend(&store, &mut files, count, 100).await;
        store.merge(DIRECTORY, 0).await.unwrap();
    }
    assert_eq!((flaky.packs().await.len(), flaky.names().await.len()), (3, 4));
    (flaky, files)
}

#[tokio::test]
async fn merge_that_dies_at_any_step_loses_no_file_and_is_finished_by_the_next() {
    for seed in 0..4 {
        let original = Flaky::default();
        let files = random_history(&original.store(), seed).await;
        let whole = original.fork();
        let remaining = whole.store().merge(DIRECTORY, 2).await.unwrap();
        assert!(remaining < files.len() && remaining == whole.names().await.len(), "seed {seed}");
        let steps = whole.faults().steps;
        for step in 0..steps {
            let flaky = original.fork();
            let earlier_reader = flaky.store();
            earlier_reader.segments(DIRECTORY, 0).await.unwrap();
            let _ = flaky.with(Faults { dies_at: Some(step), ..Faults::default() }).store().merge(DIRECTORY, 2).await;
            assert_reads(&earlier_reader, &files, (seed, step)).await;
            let next = flaky.store();
            assert_holds(&next, &files, (seed, step)).await;
            next.merge(DIRECTORY, 2).await.unwrap();
            assert_holds(&flaky.store(), &files, (seed, step)).await;
            let mut copies = 0;
            next.list(DIRECTORY, None, |_| copies += 1).await.unwrap();
            assert_eq!(copies, files.len(), "seed {seed}, step {step}");
        }
    }
}

#[tokio::test]
async fn concurrent_merges_hide_no_file_from_a_reader() {
    let pause = async |steps| stream::iter(0..steps).for_each(async |_| tokio::task::yield_now().await).await;
    for seed in 0..60 {
        let (flaky, mut random) = (Flaky::default(), StdRng::seed_from_u64(seed));
        let files = random_history(&flaky.store(), seed).await;
        let merge = async |delay, keep_loose| {
            pause(delay).await;
            flaky.store().merge(DIRECTORY, keep_loose).await.unwrap();
        };
        let delays: [u32; 2] = [random.random_range(0..20), random.random_range(0..20)];
        let read = async {
            pause(delays[1]).await;
            assert_holds(&flaky.store(), &files, seed).await;
        };
        tokio::join!(merge(0, 1), merge(delays[0], 3), read);
        assert_holds(&flaky.store(), &files, seed).await;
    }
}

#[tokio::test]
async fn hourly_merges_leave_few_objects_and_need_few_requests() {
    let (flaky, mut files) = (Flaky::default(), Files::new());
    let agent = flaky.store();
    for hour in 1..=3 {
        extend(&agent, &mut files, 720, 20).await;
        assert_eq!(agent.merge(DIRECTORY, 120).await.unwrap(), 120 + hour);
    }
    flaky.faults().reads = 0;
    agent.catalog("kv/").await.unwrap();
    agent.merge(DIRECTORY, 120).await.unwrap();
    assert_eq!(flaky.faults().reads, 0, "indexes are cached");
    assert_holds(&flaky.store(), &files, "replay").await;
    assert_eq!(flaky.faults().reads, 120 + 2 * 3);
    let later = flaky.store().segments(DIRECTORY, 1000).await.unwrap();
    assert!(later.files().iter().eq(files.keys().filter(|file| file.after >= 1000)));
}

#[tokio::test]
async fn folder_merges_encrypted_files_without_the_key_and_limits_the_size_of_packs() {
    let (root, key, mut files) = (tempfile::tempdir().unwrap(), tempfile::NamedTempFile::new().unwrap(), Files::new());
    std::fs::write(&key, [7; 32]).unwrap();
    let open = |keys| Store::open(&StoreFlags { folder: Some(root.path().into()), keys, ..StoreFlags::default() }).unwrap();
    let (with_key, without_key) = (open(Some(key.path().into())), open(None));
    for (count, size) in [(8, 1 << 20), (1, PART), (5, 10)] {
        extend(&with_key, &mut files, count, size).await;
    }
    // One pack has seven large files and one has four small ones.
    assert_eq!(without_key.merge(DIRECTORY, 1).await.unwrap(), 5);
    assert_holds(&with_key, &files, "with the key").await;
    assert!(matches!(without_key.get(&name(files.keys().next().unwrap())).await, Err(Error::Sealed { .. })));
}

#[tokio::test]
async fn write_once_bucket_gets_one_pack_only() {
    let standin = Standin::with(Habits { is_write_once: true, ..Habits::default() });
    let (flags, mut files) = (flags(&standin.serve().await), Files::new());
    for _ in 0..3 {
        let agent = bucket(&flags, None);
        extend(&agent, &mut files, 10, 100).await;
        assert_eq!(agent.merge(DIRECTORY, 1).await.unwrap(), files.len() + 1);
        assert_eq!(standin.objects().len(), files.len() + 1);
    }
    assert_holds(&bucket(&flags, None), &files, "write-once").await;
}

#[tokio::test]
async fn packs_work_with_and_without_range_requests() {
    for ignores_ranges in [false, true] {
        let standin = Standin::with(Habits { ignores_ranges, ..Habits::default() });
        let (flags, mut files) = (flags(&standin.serve().await), Files::new());
        let agent = bucket(&flags, None);
        extend(&agent, &mut files, 10, 100).await;
        assert_eq!((agent.merge(DIRECTORY, 1).await.unwrap(), standin.objects().len()), (2, 2));
        assert_holds(&bucket(&flags, None), &files, ignores_ranges).await;
    }
}

#[tokio::test]
async fn loose_file_stays_if_its_pack_was_stored_wrongly() {
    let (flaky, mut files) = (Flaky::default(), Files::new());
    extend(&flaky.store(), &mut files, 10, 100).await;
    flaky.faults().truncated_writes = 1;
    assert!(flaky.store().merge(DIRECTORY, 1).await.unwrap_err().to_string().contains("differs from"));
    assert_holds(&flaky.store(), &files, "after the failure").await;
    extend(&flaky.store(), &mut files, 10, 100).await;
    assert_eq!(flaky.store().merge(DIRECTORY, 1).await.unwrap(), 3);
    assert_holds(&flaky.store(), &files, "after the next merge").await;
}

#[tokio::test]
async fn damaged_or_lost_pack_fails_the_restore() {
    let (original, files) = three_packs().await;
    let newest = async |store: &Store| {
        let selection = store.catalog("kv/").await.unwrap().resolve(RestoreTarget::Newest, Choice::None)?;
        for file in &selection.segments {
            assert!(store.get(&name(file)).await.map_err(|error| error.to_string())? == files[file]);
        }
        Ok::<_, String>((selection.segments.len(), selection.shortfalls.len()))
    };
    assert_eq!(newest(&original.store()).await, Ok((31, 0)));
    let damages: [fn(&mut Vec<u8>); 6] = [
        Vec::clear,
        |pack| pack.truncate(30),
        |pack| pack.truncate(pack.len() - 1),
        |pack| pack[8] ^= 2,
        |pack| pack[30] ^= 1,
        |pack| *pack.last_mut().unwrap() ^= 1,
    ];
    for pack in original.packs().await {
        for damage in damages {
            let flaky = original.fork();
            flaky.edit(&pack, damage).await;
            let why = newest(&flaky.store()).await.unwrap_err();
            assert!(why.contains(&pack), "{why}");
        }
        let flaky = original.fork();
        flaky.store().delete(&pack).await.unwrap();
        assert!(newest(&flaky.store()).await.unwrap_err().contains("are missing"));
    }
    // Without a later file, only the pack's name shows that the history went on.
    original.edit(&original.packs().await[2], Vec::clear).await;
    original.store().delete(&name(files.keys().next_back().unwrap())).await.unwrap();
    assert_eq!(newest(&original.store()).await, Ok((20, 1)));
}

#[tokio::test]
async fn nothing_expires_on_a_catalog_that_lacks_a_pack_or_a_record() {
    let (flaky, files) = three_packs().await;
    let last = files.keys().next_back().unwrap();
    let (revision, time_ms, ancestry, schedule) = (last.revision, last.time_ms, vec![last.position], Some("s".into()));
    let manifest = Manifest { revision, time_ms, ancestry, schedule, cluster_id: "0000000000000005".into(), ..Manifest::default() };
    flaky.store().put("kv/b.snapshot", Vec::new()).await.unwrap();
    flaky.store().put_manifest("kv/b.snapshot", &manifest).await.unwrap();
    // This time is in the second pack, so a restore needs the first one too.
    let expire = async |flaky: Flaky| tidy(&flaky.store(), "kv/", &[], Some("s"), true, Some(75_000), None).await.left;
    assert_eq!(expire(flaky.clone()).await, None);
    flaky.store().put(&format!("{DIRECTORY}1-1.epoch"), Vec::new()).await.unwrap();
    for object in [&flaky.packs().await[1], ".epoch", "a.snapshot.json"] {
        let left = expire(flaky.with(Faults { denials: Some(1), ..Faults::withholding(object) })).await;
        assert_holds(&flaky.store(), &files, object).await;
        assert!(left.unwrap().contains("injected"));
    }
    flaky.edit(&flaky.packs().await[1], |pack| pack[8] = 2).await;
    assert!(expire(flaky.clone()).await.unwrap().contains("newer release"));
    assert_eq!(flaky.packs().await.len(), 3);
}

#[tokio::test]
async fn withheld_pack_fails_a_restore_with_its_cause_and_refutes_nothing() {
    let (original, files) = three_packs().await;
    let (pack, newer) = (&original.packs().await[1], original.fork());
    newer.edit(pack, |pack| pack[8] = 2).await;
    let source = crate::Source { object: "kv/".into(), ..Default::default() };
    let [first_file, last_file] = [files.keys().next(), files.keys().next_back()].map(|file| file.map(Segment::to_string));
    let cluster_id = Some("0000000000000005".into());
    let plan = RestorePlan { backup: "kv/a.snapshot".into(), cluster_id, first_file, last_file, ..RestorePlan::default() };
    for (store, cause) in [(original.with(Faults::withholding(pack)).store(), "injected"), (newer.store(), "format 2")] {
        for error in [
            Planner::new(&store, &source, |_| false).await.unwrap().plan().await.err(),
            Planned::load(&store, &plan).await.err(),
            store.get(&name(files.keys().nth(15).unwrap())).await.err(),
        ] {
            let error = error.unwrap();
            assert!(!error.refutes() && error.to_string().contains(cause), "{error}");
        }
    }
}

#[tokio::test]
async fn unreadable_loose_file_stays_and_the_others_are_merged() {
    let (flaky, mut files) = (Flaky::default(), Files::new());
    extend(&flaky.store(), &mut files, 12, 100).await;
    let (unreadable, interrupted) = (*files.keys().nth(5).unwrap(), flaky.fork());
    let agent = |flaky: &Flaky| flaky.with(Faults::withholding(&name(&unreadable))).store();
    assert_eq!(agent(&flaky).merge(DIRECTORY, 1).await.unwrap(), 4);
    assert_holds(&flaky.store(), &files, "two packs").await;

    // Here the file became unreadable after an interrupted merge had copied it.
    interrupted.store().merge(DIRECTORY, 1).await.unwrap();
    interrupted.store().put(&name(&unreadable), compress_file(files[&unreadable].clone()).unwrap()).await.unwrap();
    extend(&interrupted.store(), &mut files, 10, 100).await;
    assert_eq!(agent(&interrupted).merge(DIRECTORY, 1).await.unwrap(), 4);
    assert_holds(&interrupted.store(), &files, "interrupted").await;
}

#[tokio::test]
async fn pack_is_deleted_with_its_last_file() {
    let (flaky, files) = three_packs().await;
    let oldest = |count| files.keys().take(count).map(name);
    let store = flaky.store();
    for (expired, deleted) in [(9, 0), (10, 10), (29, 20), (31, 31)] {
        assert!(store.delete_all(oldest(expired)).await.is_none());
        assert_holds(&store, &files.clone().into_iter().skip(deleted).collect(), expired).await;
    }
    assert!(flaky.names().await.is_empty() && store.packs.objects().is_empty());
}

#[tokio::test]
async fn downloaded_packs_give_their_files_under_any_name() {
    let ((flaky, files), directory, mut found) = (three_packs().await, tempfile::tempdir().unwrap(), Files::new());
    for (number, object) in flaky.packs().await.iter().enumerate() {
        let (path, content) = (directory.path().join(number.to_string()), flaky.store().small(object).await.unwrap().unwrap());
        std::fs::write(&path, &content).unwrap();
        for file in LocalFile::all_in(&path).unwrap() {
            found.insert(file.stored_name().unwrap(), decompress_file(&file.read().unwrap()).unwrap());
        }
        std::fs::write(&path, &content[..30]).unwrap();
        assert!(LocalFile::all_in(&path).is_err());
    }
    assert!(found.iter().eq(files.iter().take(30)));
}
