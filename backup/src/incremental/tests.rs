use super::*;

fn delta(revision: i64, rows: &[i64], compacted: i64) -> bp::Delta {
    let rows = rows.iter().map(|main| bp::Row { main: *main, kv: vec![0; 10].into(), ..bp::Row::default() }).collect();
    bp::Delta { revision, rows, compacted, ..bp::Delta::default() }
}

/// A writer that knows of no file yet.
fn keeper<'a>(store: &'a Store, folder: &'a str, page: &'a ChangePage, stop: watch::Receiver<bool>) -> IncrementalWriter<'a> {
    let interval = Duration::from_secs(5);
    IncrementalWriter {
        store,
        folder,
        holder: String::new(),
        interval,
        page,
        stop,
        last: None,
        distrusts: false,
        tips: watch::channel(None).0,
        inventories: mpsc::channel(1).1,
        recorded: None,
    }
}

const DIRECTORY: &str = "f/deltas/0000000000000005/";

/// Writes one file, and returns its name.
async fn append(keeper: &mut IncrementalWriter<'_>, revision: i64, rows: &[i64]) -> Segment {
    keeper.last.get_or_insert(LastSegment { cluster: 5, since: 3, revision: 3, hash: Vec::new(), newest: None });
    let mut pending = Pending::default();
    pending.take(bp::Delta { cluster: 5, side_whole: true, time_ms: 1000, ..delta(revision, rows, 0) }, None);
    keeper.write(None, &mut pending).await.unwrap();
    keeper.tips.borrow().unwrap().file
}

/// Adds a full backup, and returns the files that a restore of the newest state replays.
async fn replayed_from(store: &Store, revision: i64) -> Vec<Segment> {
    let manifest = catalog::Manifest { revision, cluster_id: "0000000000000005".into(), ..catalog::Manifest::default() };
    store.put("f/full.snapshot", Vec::new()).await.unwrap();
    store.put_manifest("f/full.snapshot", &manifest).await.unwrap();
    store.catalog("f/").await.unwrap().resolve(catalog::RestoreTarget::Newest).unwrap().segments
}

/// Agents that begin anew on a quiet history each write a file of the same range. All of them stay, each names the one before it as
/// the replay wants it, and the plan leads through all of them.
#[tokio::test]
async fn restarts_on_a_quiet_history() {
    let store = Store::over(Arc::new(object_store::memory::InMemory::new()), None);
    let (page, (_stop, stopped)) = (ChangePage::default(), watch::channel(false));
    let mut keeper = keeper(&store, "f/", &page, stopped);
    let mut files = Vec::new();
    for (revision, rows) in [(9, &[4, 9][..]), (9, &[]), (9, &[]), (10, &[10])] {
        files.push(append(&mut keeper, revision, rows).await);
        let found = keeper.find(5).await.unwrap().unwrap();
        assert_eq!((found.since, found.revision, &found.hash), (3, revision, &keeper.last.as_ref().unwrap().hash));
    }
    assert_eq!(replayed_from(&store, 4).await, files);

    // A file that cannot be read is not gone on from, though it ends where the next one begins.
    store.put(&format!("{DIRECTORY}{}", files[3]), b"cut".to_vec()).await.unwrap();
    assert!(keeper.find(5).await.unwrap().is_none() && keeper.distrusts);
    keeper.last.as_mut().unwrap().hash = FOLLOWS_NONE.to_vec();
    let restart = append(&mut keeper, 12, &[12]).await;
    assert_eq!(replayed_from(&store, 10).await, [restart]);
}

#[tokio::test]
async fn restarted_agent_lists_only_the_files_since_its_coverage_record() {
    let store = Store::over(Arc::new(object_store::memory::InMemory::new()), None);
    let (page, (_stop, stopped)) = (ChangePage::default(), watch::channel(false));
    let mut keeper = keeper(&store, "f/", &page, stopped);
    for revision in 4..=50 {
        keeper.record_coverage().await;
        append(&mut keeper, revision, &[revision]).await;
    }
    let found = keeper.find(5).await.unwrap().unwrap();
    assert_eq!((found.since, found.revision, store.progress().0), (3, 50, 2));
}

/// Files that somebody deletes are missed: a hole is shown, and without the newest file the agent goes on from what is there.
#[tokio::test]
async fn deleted_files() {
    let store = Store::over(Arc::new(object_store::memory::InMemory::new()), None);
    let (page, (_stop, stopped)) = (ChangePage::default(), watch::channel(false));
    let mut keeper = keeper(&store, "f/", &page, stopped);
    for revision in 4..8 {
        append(&mut keeper, revision, &[revision]).await;
    }
    keeper.record_coverage().await;
    let files = replayed_from(&store, 3).await;
    for (deleted, expected) in [(Segment::default(), Some((3, false))), (files[1], Some((5, true))), (files[3], None)] {
        store.delete(&format!("{DIRECTORY}{deleted}")).await.unwrap();
        let tip = keeper.tips.borrow().unwrap();
        let result = keeper.apply_inventory(&inventory::take(&store, "f/", tip).await.unwrap());
        let report = page.lock().unwrap();
        assert_eq!(result.ok().map(|()| (report.since, report.no_full_backup_ms.is_some())), expected);
    }
    assert_eq!(keeper.find(5).await.unwrap().unwrap().revision, 6);
}

#[tokio::test]
async fn backup_that_a_rollback_abandoned_is_no_base_for_the_new_chain() {
    let store = Store::over(Arc::new(object_store::memory::InMemory::new()), None);
    let (page, (_stop, stopped)) = (ChangePage::default(), watch::channel(false));
    let mut keeper = keeper(&store, "f/", &page, stopped);
    assert_eq!(replayed_from(&store, 9).await, []);
    keeper.last = Some(LastSegment { cluster: 5, since: 3, revision: 3, hash: FOLLOWS_NONE.to_vec(), newest: None });
    append(&mut keeper, 4, &[4]).await;
    let tip = keeper.tips.borrow().unwrap();
    assert!(inventory::take(&store, "f/", tip).await.unwrap().no_full_backup_ms.is_some());
}

/// News cover the time that they are of; that there are none covers the time since when that was waited for, and nothing at all
/// when it had lain there: news may lie behind it.
#[test]
fn what_is_covered() {
    let mut pending = Pending::default();
    pending.take(bp::Delta { time_ms: 5000, ..delta(9, &[9], 0) }, Some(70_000));
    assert_eq!(pending.heard_ms, 5000);
    pending.take(bp::Delta { time_ms: 5000, ..delta(9, &[], 0) }, None);
    assert_eq!(pending.heard_ms, 5000, "who was held up by the store reads what is old");
    pending.take(bp::Delta { time_ms: 5000, ..delta(9, &[], 0) }, Some(60_000));
    assert_eq!(pending.heard_ms, 60_000);
    pending.take(bp::Delta { time_ms: 6000, ..delta(10, &[10], 0) }, None);
    assert_eq!(pending.heard_ms, 60_000, "what was covered stays so");
}

/// A file is due after its interval, at once for a compaction that waits or when it is large, and never in the middle of a revision.
#[test]
fn when_a_file_is_due() {
    let (interval, mut pending) = (Duration::from_secs(5), Pending::default());
    pending.take(delta(9, &[], 0), None);
    assert_eq!(pending.due(interval, 9), None);
    pending.take(delta(9, &[10], 0), None);
    assert_eq!(pending.due(interval, 9), None);
    pending.take(delta(10, &[10], 0), None);
    assert_eq!(pending.due(interval, 9), pending.since.map(|since| since + interval));
    pending.take(delta(10, &[], 10), None);
    assert_eq!(pending.due(interval, 9), pending.since);
    let mut pending = Pending::default();
    let mut large = delta(11, &[11], 0);
    large.rows[0].kv = vec![0; LARGE].into();
    pending.take(large, None);
    assert_eq!(pending.due(interval, 9), pending.since);
}
