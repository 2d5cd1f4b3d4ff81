use super::*;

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
        keeps_encryption: false,
        guard: None,
        is_leaving: None,
        tips: watch::channel(None).0,
        inventories: mpsc::channel(1).1,
        refresh: Box::leak(Box::default()),
        stored: Instant::now(),
        recorded: None,
        epoch: 0,
        new_epoch: None,
        abandoned: Vec::new(),
    }
}

const DIRECTORY: &str = "f/deltas/0000000000000005/";

/// Returns a member whose epochs have these IDs and last indexes, and terms from 1 on.
fn member(revision: i64, epochs: &[(u64, u64)]) -> MemberState {
    let ancestry = epochs.iter().zip(1..).map(|(&(epoch, index), term)| Position { index, term, epoch }).collect();
    MemberState { cluster: 5, revision, ancestry }
}

/// Writes one file at `revision`, which is also its index in epoch 0xa, and returns its name.
async fn append(keeper: &mut IncrementalWriter<'_>, revision: i64) -> Segment {
    let start = Segment { revision: 3, ..Segment::default() };
    keeper.last.get_or_insert(ChainEnd { cluster: 5, since: 3, file: start, ..ChainEnd::default() });
    let position = Some(Epoch { term: 1, id: 0xa, last_index: revision.unsigned_abs() });
    let mut pending = Pending::default();
    let delta = bp::Delta { cluster: 5, revision, side_whole: true, time_ms: 1000, position, ..bp::Delta::default() };
    pending.add(delta, None, Instant::now());
    keeper.write(&mut pending).await.unwrap();
    keeper.tips.borrow().unwrap().file
}

async fn add_full_backup(store: &Store, state: MemberState) {
    let (revision, ancestry, cluster_id) = (state.revision, state.ancestry, "0000000000000005".into());
    let manifest = catalog::Manifest { revision, cluster_id, ancestry, time_ms: 1000, ..catalog::Manifest::default() };
    store.put("f/full.snapshot", [&b"QUORSNAP"[..], &[0; 100]].concat()).await.unwrap();
    store.put_manifest("f/full.snapshot", &manifest).await.unwrap();
}

async fn resume(store: &Store, member: MemberState) -> Option<Segment> {
    match resume::find(store, "f/", &member, &mut Vec::new()).await.unwrap() {
        Found::End(end) => Some(end.file),
        Found::Nothing | Found::Unusable | Found::Encrypted(_) => None,
    }
}

fn memory() -> Store {
    Store::over(Arc::new(object_store::memory::InMemory::new()), None)
}

#[tokio::test]
async fn agent_resumes_at_the_newest_readable_file_in_the_members_ancestry() {
    let (store, page, (_stop, stopped)) = (memory(), ChangePage::default(), watch::channel(false));
    let mut keeper = keeper(&store, "f/", &page, stopped);
    let mut files = Vec::new();
    for revision in [9, 9, 9, 10] {
        files.push(append(&mut keeper, revision).await);
        assert_eq!(resume(&store, member(20, &[(0xa, 20)])).await, files.last().copied());
    }
    keeper.record_coverage().await;
    for (last_index, expected) in [(10, Some(files[3])), (9, Some(files[2])), (8, None)] {
        assert_eq!(resume(&store, member(20, &[(0xa, last_index), (0xb, 20)])).await, expected, "rolled back to {last_index}");
    }
    assert_eq!(resume(&store, member(20, &[(0xc, 20)])).await, None);
    assert_eq!(resume(&store, member(20, &[(0, 10), (0xb, 20)])).await, None, "an older release may have reused the term");
    assert_eq!(resume(&store, member(20, &[])).await, None);
    assert_eq!(resume(&store, member(20, &[(0xa, 10), (0, 20)])).await, Some(files[3]), "the leader runs an older release");
    store.put(&format!("{DIRECTORY}{}", files[3]), b"cut".to_vec()).await.unwrap();
    assert_eq!(resume(&store, member(20, &[(0xa, 20)])).await, None);
}

#[tokio::test]
async fn restarted_agent_lists_only_the_files_since_its_coverage_record() {
    let (store, page, (_stop, stopped)) = (memory(), ChangePage::default(), watch::channel(false));
    let mut keeper = keeper(&store, "f/", &page, stopped);
    for revision in 4..=50 {
        keeper.record_coverage().await;
        append(&mut keeper, revision).await;
    }
    let found = resume(&store, member(50, &[(0xa, 50)])).await.unwrap();
    assert_eq!((found.revision, store.progress().0), (50, 2));
}

#[tokio::test]
async fn coverage_from_a_clock_that_was_ahead_is_not_inherited() {
    let (store, page, (_stop, stopped)) = (memory(), ChangePage::default(), watch::channel(false));
    let mut keeper = keeper(&store, "f/", &page, stopped);
    append(&mut keeper, 4).await;
    for (recorded_ms, expected_ms) in [(5000, 5000), (now_ms() + 2 * segment::MAX_CLOCK_SKEW_MS, 0)] {
        keeper.tell(|report| report.covered_ms = recorded_ms);
        keeper.record_coverage().await;
        let found = resume::find(&store, "f/", &member(4, &[(0xa, 4)]), &mut Vec::new()).await.unwrap();
        assert!(matches!(found, Found::End(end) if end.inherited_coverage_ms == expected_ms), "{recorded_ms}");
    }
}

#[tokio::test]
async fn inventory_finds_a_hole_and_a_lost_last_file() {
    let (store, page, (_stop, stopped)) = (memory(), ChangePage::default(), watch::channel(false));
    let mut keeper = keeper(&store, "f/", &page, stopped);
    let mut files = Vec::new();
    for revision in 4..8 {
        files.push(append(&mut keeper, revision).await);
    }
    keeper.record_coverage().await;
    add_full_backup(&store, member(3, &[(0xa, 3)])).await;
    for (deleted, expected) in [(Segment::default(), Some((3, false))), (files[1], Some((5, true))), (files[3], None)] {
        store.delete(&format!("{DIRECTORY}{deleted}")).await.unwrap();
        let tip = keeper.tips.borrow().unwrap();
        let result = keeper.apply_inventory(&inventory::take(&store, "f/", tip).await.unwrap());
        let report = page.lock().unwrap();
        assert_eq!(result.ok().map(|()| (report.since, report.no_full_backup_ms.is_some())), expected);
    }
    assert_eq!(resume(&store, member(9, &[(0xa, 9)])).await, Some(files[2]));
}

#[tokio::test]
async fn backup_of_another_branch_is_no_base_for_the_chain() {
    let (store, page, (_stop, stopped)) = (memory(), ChangePage::default(), watch::channel(false));
    let mut keeper = keeper(&store, "f/", &page, stopped);
    append(&mut keeper, 6).await;
    let tip = keeper.tips.borrow().unwrap();
    for (revision, epochs, is_base) in
        [(5, &[(0xa, 5)][..], true), (9, &[(0xa, 6), (0xb, 9)], true), (9, &[(0xa, 4), (0xb, 9)], false), (2, &[(0xa, 2)], false)]
    {
        add_full_backup(&store, member(revision, epochs)).await;
        assert_eq!(inventory::take(&store, "f/", tip).await.unwrap().full_backup_ms.is_some(), is_base, "{epochs:?}");
    }
}

#[tokio::test]
async fn backup_with_another_key_is_no_base() {
    let (store, page, (_stop, stopped)) = (memory(), ChangePage::default(), watch::channel(false));
    let mut keeper = keeper(&store, "f/", &page, stopped);
    append(&mut keeper, 6).await;
    add_full_backup(&store, member(5, &[(0xa, 5)])).await;
    let manifest = store.manifest("f/full.snapshot").await.unwrap().unwrap();
    store.put_manifest("f/full.snapshot", &catalog::Manifest { key: Some("lost".into()), ..manifest }).await.unwrap();
    let tip = keeper.tips.borrow().unwrap();
    assert_eq!(inventory::take(&store, "f/", tip).await.unwrap().full_backup_ms, None);
}

#[tokio::test]
async fn backup_from_before_another_keys_files_is_no_base() {
    let (store, page, (_stop, stopped)) = (memory(), ChangePage::default(), watch::channel(false));
    let mut keeper = keeper(&store, "f/", &page, stopped);
    let file = append(&mut keeper, 6).await;
    add_full_backup(&store, member(5, &[(0xa, 5)])).await;
    let record =
        Coverage { file: file.to_string(), key: KeyPeriod { id: Some("other".into()), since_ms: 0 }, ..Coverage::default() };
    store.put_json(&catalog::coverage_name("f/", "0000000000000005"), &record).await.unwrap();
    let Found::End(end) = resume::find(&store, "f/", &member(6, &[(0xa, 6)]), &mut Vec::new()).await.unwrap() else { panic!() };
    let tip = Tip { key_since_ms: end.key_since_ms, ..keeper.tips.borrow().unwrap() };
    assert_eq!(inventory::take(&store, "f/", tip).await.unwrap().full_backup_ms, None);
}

#[tokio::test]
async fn only_a_fault_that_affects_a_restore_is_an_obstacle() {
    let (store, page, (_stop, stopped)) = (memory(), ChangePage::default(), watch::channel(false));
    let mut keeper = keeper(&store, "f/", &page, stopped);
    append(&mut keeper, 6).await;
    add_full_backup(&store, member(5, &[(0xa, 5)])).await;
    let tip = keeper.tips.borrow().unwrap();
    for (name, is_obstacle) in [("f/other/etcd.snapshot", false), ("f/etcd.snapshot", true)] {
        store.put(name, b"unknown".to_vec()).await.unwrap();
        assert_eq!(inventory::take(&store, "f/", tip).await.unwrap().obstacle.is_some(), is_obstacle, "{name}");
    }
}

#[tokio::test]
async fn backup_without_a_header_is_no_base() {
    let (store, page, (_stop, stopped)) = (memory(), ChangePage::default(), watch::channel(false));
    let mut keeper = keeper(&store, "f/", &page, stopped);
    append(&mut keeper, 6).await;
    add_full_backup(&store, member(5, &[(0xa, 5)])).await;
    store.put("f/full.snapshot", Vec::new()).await.unwrap();
    let tip = keeper.tips.borrow().unwrap();
    let inventory = inventory::take(&store, "f/", tip).await.unwrap();
    assert!(inventory.full_backup_ms.is_none() && inventory.obstacle.unwrap().contains("cannot read f/full.snapshot"));
}

#[tokio::test]
async fn record_after_a_silence_requests_an_inventory_of_a_bound_location() {
    let (store, page, (_stop, stopped)) = (memory(), ChangePage::default(), watch::channel(false));
    let guard = Guard::new("marker".into());
    store.put("marker", Vec::new()).await.unwrap();
    let mut keeper = keeper(&store, "f/", &page, stopped);
    append(&mut keeper, 6).await;
    for (covered_ms, guard, silence, is_requested) in
        [(1, Some(&guard), 5, false), (2, Some(&guard), 41, true), (3, None, 41, false)]
    {
        (keeper.guard, keeper.stored) = (guard, Instant::now() - Duration::from_secs(silence));
        keeper.cover(covered_ms * 10_000);
        keeper.record_coverage().await;
        assert_eq!(keeper.refresh.notified().now_or_never().is_some(), is_requested, "{covered_ms}");
    }
}
