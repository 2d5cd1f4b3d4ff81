//! Revisions that are too long for memory: who is told of them, and what is read for it.

use super::*;
use crate::watch::LongRevision;

fn next_long(receiver: &mut StreamReceiver) -> (Box<LongRevision>, i64) {
    match receiver.try_recv() {
        Some(WatchMessage::Long { events, revision, .. }) => (events, revision),
        other => panic!("{other:?}"),
    }
}

/// The keys of each part.
fn parts(mut long: LongRevision, log: &Log, max_bytes: usize) -> Vec<Vec<Bytes>> {
    let mut parts = Vec::new();
    while !long.is_over() {
        parts.push(long.read(log, max_bytes).unwrap().iter().map(|event| event.key.clone()).collect());
    }
    parts
}

/// Proves that a long revision comes in its place among the others, to those alone whom it concerns, and in parts of the size asked for.
#[test]
fn a_long_revision_is_read_in_parts() {
    let log = log_of(1);
    let keys: Vec<String> = (0..100).map(|n| format!("k{n:02}")).collect();
    log.append(&keys.iter().map(String::as_str).collect::<Vec<_>>());
    log.append(&["k2", "other"]);
    let hub = hub_with_chunks(&log, 100);
    let [(all, mut all_told), (few, mut few_told), (none, mut none_told)] = [(); 3].map(|()| open(&hub));
    all.create(&wish("k", 2));
    few.create(&wish("k5", 2));
    none.create(&wish("o", 2));
    hub.drive();
    assert_eq!(drain(&mut none_told), ["created 0 at 4", "events 0 through 4: other@4.1"]);
    assert_eq!((hub.counters().events(), hub.counters().lagging()), (102 + 10 + 1, 0));

    let before = [(); 2].map(|()| show(&all_told.try_recv().unwrap()));
    assert_eq!(before, ["created 0 at 4", "events 0 through 2: k2@2.0"]);
    let (long, revision) = next_long(&mut all_told);
    assert_eq!((revision, drain(&mut all_told)), (3, vec!["events 0 through 4: k2@4.0".to_owned()]));
    let read = parts((*long).clone(), &log, 1000);
    assert!(read.iter().all(|part| (1..=14).contains(&part.len())), "{read:?}");
    assert_eq!(read.concat(), keys);
    assert_eq!(parts((*long).clone(), &log, 0).len(), 100);

    few_told.try_recv();
    let (mut narrow, _) = next_long(&mut few_told);
    assert_eq!(parts((*narrow).clone(), &log, usize::MAX), [&keys[50..60]]);
    log.compact(4);
    assert_eq!(narrow.read(&*log, 1000).unwrap_err(), ReadError::Compacted);
}

/// Proves that a few deletions of large pairs are a long revision for a watch that shows those, apart from the revisions around it, and that the
/// pairs are not kept.
#[test]
fn long_by_the_pairs_before() {
    let log = log_of(0);
    let keys = ["k0", "k1", "k2", "k3", "k4", "k5", "k6", "k7"];
    log.append_with(&keys, |e| e.kv = RawKv(Bytes::from(vec![b'v'; 1 << 20])));
    let hub = hub(&log);
    let (handle, mut receiver) = open(&hub);
    handle.create(&CreateWatch { prev_kv: true, ..wish("k", 0) });
    hub.publish(vec![log.append(&["k8"]), log.append_with(&keys, |e| (e.delete, e.has_prev) = (true, true)), log.append(&["k9"])]);
    hub.drive();
    let before = [(); 2].map(|()| show(&receiver.try_recv().unwrap()));
    assert_eq!(before, ["created 0 at 2", "events 0 through 3: k8@3.0"]);
    let (mut long, revision) = next_long(&mut receiver);
    assert_eq!((revision, drain(&mut receiver)), (4, vec!["events 0 through 5: k9@5.0".to_owned()]));
    let reads = || log.state.lock().previous_reads;
    assert_eq!(reads(), 4);
    assert_eq!(parts((*long).clone(), &log, 3 << 20).iter().map(Vec::len).collect::<Vec<_>>(), [2; 4]);
    let whole = long.read(&*log, usize::MAX).unwrap();
    assert!(whole.len() == 8 && whole.iter().all(|event| event.prev.is_some_and(|prev| prev.0.len() == 1 << 20)));
    assert_eq!(reads(), 4 + 4 + 4);
}
