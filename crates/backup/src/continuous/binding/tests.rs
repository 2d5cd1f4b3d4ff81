use std::sync::Arc;

use futures::FutureExt;

use super::*;
use crate::catalog::{Coverage, Manifest, Segment};

const URL: &str = "s3://bucket/kv";
const HOUR_MS: i64 = 3_600_000;

fn memory() -> Store {
    Store::over(Arc::new(object_store::memory::InMemory::new()), None)
}

/// Returns a cluster at `index` whose elections drew `epochs`. All clusters have the same ID, as with default flags.
fn cluster(epochs: &[u64], index: u64) -> Identity {
    let ancestry = epochs.iter().zip(2..).map(|(&epoch, term)| Position { index, term, epoch }).collect();
    Identity { cluster_id: "c1".into(), ancestry, predecessors: Vec::new() }
}

fn restored_from(original: &Identity, epoch: u64) -> Identity {
    let predecessors = vec![(original.cluster_id.clone(), original.ancestry.clone())];
    Identity { cluster_id: format!("{epoch:x}"), predecessors, ..cluster(&[epoch], 5) }
}

async fn back_up(store: &Store, name: &str, identity: &Identity, age_ms: i64) {
    let Identity { cluster_id, ancestry, .. } = identity.clone();
    let manifest =
        Manifest { cluster_id, ancestry, covered_ms: now_ms() - age_ms, retention_ms: Some(24 * HOUR_MS), ..Manifest::default() };
    store.put(name, Vec::new()).await.unwrap();
    store.put_manifest(name, &manifest).await.unwrap();
}

async fn admit(store: &Store, identity: &Identity, binding: &mut Option<Binding>) -> Result<Guard, String> {
    admit_at(store, (URL, &[]), identity, binding).await
}

async fn admit_at(
    store: &Store,
    (url, peer_urls): (&str, &[String]),
    identity: &Identity,
    binding: &mut Option<Binding>,
) -> Result<Guard, String> {
    let applicant = Applicant { store, directory: "", url, retention_ms: 24 * HOUR_MS, peer_urls };
    applicant.admit(binding, async || Ok(identity.clone()), |why| panic!("{why}")).await.map_err(|error| error.to_string())
}

#[tokio::test]
async fn marker_alone_or_an_unmarked_backup_keeps_another_cluster_out() {
    let (marked, unmarked, owner) = (memory(), memory(), cluster(&[0xa], 5));
    admit(&marked, &owner, &mut None).await.unwrap();
    back_up(&unmarked, "a.snapshot", &owner, 0).await;
    for store in [marked, unmarked] {
        let mut binding = None;
        assert!(admit(&store, &cluster(&[0xb], 9), &mut binding).await.unwrap_err().contains("another cluster"));
        assert!(admit(&store, &restored_from(&cluster(&[0xb], 9), 0xc), &mut binding).await.is_err());
        assert_eq!(binding, None);
    }
}

#[tokio::test]
async fn backups_in_a_directory_below_keep_a_new_cluster_out() {
    let (store, owner, mut binding) = (memory(), cluster(&[0xa], 5), None);
    back_up(&store, "uid/a.snapshot", &owner, HOUR_MS).await;
    assert!(has_backups(&store, "").await.unwrap());
    assert!(admit(&store, &restored_from(&owner, 0xb), &mut binding).await.unwrap_err().contains("another cluster"));

    let neighbour = cluster(&[0xc], 5);
    back_up(&store, "c.snapshot", &neighbour, HOUR_MS).await;
    admit(&store, &neighbour, &mut binding).await.unwrap();
}

#[tokio::test]
async fn ancestry_or_a_restore_proves_the_owner_of_an_existing_location() {
    let (store, original) = (memory(), cluster(&[0xa, 0xb], 5));
    back_up(&store, "a.snapshot", &original, HOUR_MS).await;
    back_up(&store, "other.snapshot", &cluster(&[0xf], 5), HOUR_MS).await;
    for identity in [
        cluster(&[0xa, 0xb, 0xc], 9),
        cluster(&[0xa, 0xd], 3),
        restored_from(&original, 0xe),
        restored_from(&cluster(&[0xa, 0xb, 0x9], 9), 0x8),
    ] {
        admit(&store, &identity, &mut None).await.unwrap().check(&store).await.unwrap();
    }
}

#[tokio::test]
async fn bound_cluster_rejects_a_directory_that_is_not_shared() {
    let (shared, empty, stale, mut binding) = (memory(), memory(), memory(), None);
    back_up(&stale, "a.snapshot", &cluster(&[0xa], 4), HOUR_MS).await;
    let guard = admit(&shared, &cluster(&[0xa], 5), &mut binding).await.unwrap();
    let (bound, later) = (binding.clone(), cluster(&[0xa, 0xb], 9));
    for store in [&empty, &stale] {
        assert!(admit(store, &later, &mut binding).await.unwrap_err().contains("lacks this cluster's backups"));
    }
    assert!(guard.check(&empty).await.is_err() && guard.lost().now_or_never().is_some());
    admit(&shared, &later, &mut binding).await.unwrap();
    assert_eq!(binding, bound);
}

#[tokio::test]
async fn cluster_moves_once_no_voter_uses_its_location() {
    let (old, new, identity, mut binding) = (memory(), memory(), cluster(&[0xa], 5), None);
    admit(&old, &identity, &mut binding).await.unwrap();
    let before = binding.clone();
    assert!(admit_at(&new, ("s3://new", &[URL.into()]), &identity, &mut binding).await.is_err());
    admit_at(&new, ("s3://new", &["s3://new".into()]), &identity, &mut binding).await.unwrap();
    assert!(binding > before);
}

#[tokio::test]
async fn deleted_marker_is_written_again_beside_later_objects() {
    let (store, mut binding) = (memory(), None);
    let guard = admit(&store, &cluster(&[0xa], 5), &mut binding).await.unwrap();
    back_up(&store, "a.snapshot", &cluster(&[0xa], 6), HOUR_MS).await;
    store.delete(&marker_name("", binding.as_ref().unwrap().marker().unwrap())).await.unwrap();
    admit(&store, &cluster(&[0xa], 7), &mut binding).await.unwrap();
    guard.check(&store).await.unwrap();
}

#[tokio::test]
async fn copy_stays_out_after_its_original_has_stopped() {
    let (store, original) = (memory(), cluster(&[0xa], 5));
    back_up(&store, "a.snapshot", &original, HOUR_MS).await;
    let mut binding = Some(Binding { generation: 1, claim: Claim::Copy, index: 5, url: URL.into() });
    assert!(admit(&store, &restored_from(&original, 0xb), &mut binding).await.unwrap_err().contains("beside its original"));
    admit_at(&memory(), ("s3://new", &[]), &restored_from(&original, 0xb), &mut binding).await.unwrap();
}

#[test]
fn original_has_ended_after_a_silence_and_continues_after_an_overlap() {
    let run = |observations: &[(i64, u64)]| {
        let mut original = Original::default();
        let observe = |&(active, elapsed): &(i64, u64)| {
            original.observe(HOUR_MS + active * 1000, HOUR_MS + elapsed.cast_signed() * 1000, Duration::from_secs(elapsed))
        };
        observations.iter().map(observe).last().unwrap()
    };
    assert_eq!(run(&[(-600, 0)]), Activity::Ended);
    assert_eq!(run(&[(-90, 0)]), Activity::Recent, "this clock may be ahead");
    assert_eq!(run(&[(-10, 0), (-10, 29)]), Activity::Recent);
    assert_eq!(run(&[(-10, 0), (20, 24), (20, 64)]), Activity::Ended);
    assert_eq!(run(&[(-10, 0), (20, 24), (50, 52), (80, 84)]), Activity::Continues);
    assert_eq!(run(&[(900, 0), (900, 39)]), Activity::Recent);
    assert_eq!(run(&[(900, 0), (900, 40)]), Activity::Ended, "its clock was ahead");
}

#[tokio::test]
async fn only_own_backups_and_those_of_a_long_ended_predecessor_can_expire() {
    let (store, original) = (memory(), cluster(&[0xa], 5));
    let restored = restored_from(&original, 0xb);
    back_up(&store, "other.snapshot", &cluster(&[0xf], 5), 99 * HOUR_MS).await;
    back_up(&store, "restored.snapshot", &restored, 0).await;
    for (age_ms, identity, expected) in [
        (23 * HOUR_MS, &restored, &["restored.snapshot"][..]),
        (25 * HOUR_MS, &restored, &["original.snapshot", "restored.snapshot"]),
        (0, &original, &["original.snapshot"]),
    ] {
        back_up(&store, "original.snapshot", &original, age_ms).await;
        let mut catalog = store.catalog("").await.unwrap();
        catalog.retain_expirable("", identity);
        assert_eq!(catalog.fulls().map(|full| full.name.as_str()).collect::<Vec<_>>(), expected);
    }
}

#[tokio::test]
async fn restored_cluster_rejects_an_empty_directory_in_place_of_its_source() {
    let (source, original, mut binding) = (memory(), cluster(&[0xa], 5), Some(Binding::inherited(URL.into())));
    back_up(&source, "a.snapshot", &original, HOUR_MS).await;
    let restored = restored_from(&original, 0xb);
    assert!(admit(&memory(), &restored, &mut binding).await.unwrap_err().contains("lacks this cluster's backups"));
    admit(&source, &restored, &mut binding).await.unwrap();
}

#[tokio::test]
async fn any_active_cluster_makes_a_possible_copy_wait() {
    let (store, original) = (memory(), cluster(&[0xa], 5));
    let (production, clone) = (restored_from(&original, 0xb), Identity { cluster_id: "b".into(), ..cluster(&[0xb, 0xd], 5) });
    back_up(&store, "a.snapshot", &original, HOUR_MS).await;
    back_up(&store, "b.snapshot", &production, 0).await;
    let file = Segment { revision: 1, own: 1, position: production.position(), ..Segment::default() };
    store.put(&format!("deltas/b/{file}"), Vec::new()).await.unwrap();
    store.put_json("deltas/b.json", &Coverage { file: file.to_string(), epoch: 0xb, ..Coverage::default() }).await.unwrap();
    let catalog = store.catalog("").await.unwrap();
    let waits = |identity, hours: i64| !catalog.is_original("", identity, hours * HOUR_MS) && catalog.active_ms("").is_some();
    let sibling = restored_from(&original, 0xc);
    assert!(waits(&sibling, 24), "a drill from before production's own restore");
    assert!(waits(&clone, 1) && !waits(&clone, 24), "a clone, or production after a crash");
    assert!(!waits(&production, 1), "another member of production is uploading");
}

#[tokio::test]
async fn cluster_whose_backups_overlap_anothers_reports_that() {
    let (store, own) = (memory(), cluster(&[0xa], 5));
    back_up(&store, "a.snapshot", &own, 2 * HOUR_MS).await;
    assert_eq!(store.catalog("").await.unwrap().restore_obstacle(own.position()), None);
    let other = restored_from(&own, 0xb);
    back_up(&store, "b.snapshot", &other, HOUR_MS).await;
    let catalog = store.catalog("").await.unwrap();
    assert!(catalog.restore_obstacle(own.position()).is_some() && catalog.restore_obstacle(other.position()).is_none());
}

#[tokio::test]
async fn only_a_live_chain_or_the_current_epoch_proves_the_original() {
    let (store, production) = (memory(), cluster(&[0xa], 9));
    back_up(&store, "a.snapshot", &cluster(&[0xa], 4), 0).await;
    // A follower stood in and left the first chain behind. The bucket has kept no coverage record.
    for index in [5, 9] {
        let position = Position { index, ..production.position() };
        let file = Segment { revision: index.cast_signed(), own: index, position, ..Segment::default() };
        store.put(&format!("deltas/c1/{file}"), Vec::new()).await.unwrap();
    }
    let catalog = store.catalog("").await.unwrap();
    let waits =
        |identity: &Identity, hours: i64| !catalog.is_original("", identity, hours * HOUR_MS) && catalog.active_ms("").is_some();
    assert!(waits(&cluster(&[0xa, 0xd], 7), 24), "a clone from between the two chains' ends");
    assert!(!waits(&cluster(&[0xa, 0xd], 9), 24) && !waits(&production, 1));
}

#[tokio::test]
async fn clone_waits_before_it_expires_backups_that_record_no_retention() {
    let (store, original) = (memory(), cluster(&[0xa], 5));
    for hours in 0..6 {
        let name = format!("{hours}.snapshot");
        back_up(&store, &name, &original, hours * HOUR_MS).await;
        let manifest = Manifest { retention_ms: None, ..store.manifest(&name).await.unwrap().unwrap() };
        store.put_manifest(&name, &manifest).await.unwrap();
    }
    let file = Segment { revision: 1, own: 1, position: original.position(), ..Segment::default() };
    store.put(&format!("deltas/c1/{file}"), Vec::new()).await.unwrap();
    let catalog = store.catalog("").await.unwrap();
    let waits = |hours: i64| !catalog.is_original("", &cluster(&[0xa, 0xd], 5), hours * HOUR_MS) && catalog.active_ms("").is_some();
    assert!(waits(1) && !waits(4));
}
