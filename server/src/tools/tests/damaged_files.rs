//! Files that are no whole snapshot, of either form: each is refused with the cause, and no data directory is made.

use crate::engine::schema::latest::Latest;
use crate::engine::schema::{log, sys};
use crate::engine::{Batch, ColumnFamilyId, Engine, MemEngine};
use crate::snapshot::{PinnedSnapshot, export, export_for_etcd};
use crate::types::{KeyRange, Revision};
use prost::Message;
use quorate_proto::mvccpb::KeyValue;
use quorate_proto::state::Applied;
use sha2::{Digest, Sha256};
use std::path::Path;
use std::sync::Arc;

/// A snapshot of a member with some keys, as it is stored: of our own form, or one of etcd of a version.
pub(in crate::tools) async fn saved(level: u32, etcd: Option<&str>) -> Vec<u8> {
    let base = Arc::<MemEngine>::default();
    let mut batch = Batch::default();
    for main in 2..200 {
        let kv = KeyValue {
            key: format!("key {main}").into(),
            value: vec![b'v'; 500].into(),
            create_revision: main,
            mod_revision: main,
            version: 1,
            lease: 0,
        };
        let rev = Revision::new(main, 0);
        batch.put(ColumnFamilyId::Log, log::key(rev, false), kv.encode_to_vec());
        batch.put(
            ColumnFamilyId::Latest,
            kv.key,
            Latest { rev, tombstone: false, create: main, version: 1, lease: 0, kv_bytes: None }.encode(),
        );
    }
    batch.put(ColumnFamilyId::Sys, sys::single(sys::APPLIED), Applied { revision: 199, ..Default::default() }.encode_to_vec());
    batch.put(ColumnFamilyId::Sys, sys::single(sys::FEATURE_LEVEL), level.to_be_bytes().to_vec());
    base.write(batch).unwrap();
    let view = PinnedSnapshot::open(base).unwrap();
    let mut stream = match etcd {
        Some(version) => export_for_etcd(view, 1, version.into(), 1 << 20).await.unwrap(),
        None => export(view, 1).await.unwrap(),
    };
    let mut bytes = Vec::new();
    while let Some(blob) = stream.blobs.recv().await {
        bytes.extend_from_slice(&blob.unwrap());
    }
    assert_eq!(bytes.len() as u64, stream.total_bytes);
    hashed(bytes)
}

fn hashed(mut bytes: Vec<u8>) -> Vec<u8> {
    bytes.extend_from_slice(&Sha256::digest(&bytes));
    bytes
}

fn run(words: &[&str], file: &Path, rest: &[&str]) -> Result<String, String> {
    let words = words.iter().map(Into::into).chain([file.into()]).chain(rest.iter().map(Into::into));
    crate::tools::run(["snapshot".into()].into_iter().chain(words).collect()).unwrap().map_err(|failure| failure.text)
}

#[tokio::test]
async fn are_refused_before_anything_is_written() {
    let dir = tempfile::tempdir().unwrap();
    let (file, data) = (dir.path().join("file"), dir.path().join("data"));
    let restore = || run(&["restore"], &file, &["--data-dir", data.to_str().unwrap()]);
    let (own, etcd) = (saved(1, None).await, saved(1, Some("3.7.0")).await);
    let changed = |whole: &[u8], at: usize| {
        let mut bytes = whole.to_vec();
        bytes[at] ^= 4;
        bytes
    };
    let newer = hashed(changed(&own[..own.len() - 32], 8));
    let cases = [
        ("empty", Vec::new(), "the file is empty"),
        ("text", b"nothing of the kind".repeat(900), "neither a snapshot of quorate nor one of etcd"),
        ("ours, the end is missing", own[..own.len() - 700].to_vec(), "truncated"),
        ("ours, all but its half is missing", own[..own.len() / 1024 * 512 + 32].to_vec(), "truncated"),
        ("ours, the sha256 is missing", own[..own.len() - 32].to_vec(), "there is no sha256 at its end"),
        ("ours, a bit", changed(&own, own.len() / 2), "checksum"),
        ("ours, of a later form", newer, "written by a newer Quorate"),
        ("ours, of a later cluster", saved(99, None).await, "feature level 99"),
        ("etcd, the end is missing", etcd[..etcd.len() - 700].to_vec(), "truncated"),
        ("etcd, all but its half is missing", etcd[..etcd.len() / 8192 * 4096 + 32].to_vec(), "truncated"),
        ("etcd, the sha256 is missing", etcd[..etcd.len() - 32].to_vec(), "there is no sha256 at its end"),
        ("etcd, a bit", changed(&etcd, etcd.len() / 2), "expected sha256 differs"),
        ("etcd, of a later version", saved(1, Some("3.8.0")).await, "written by a newer etcd"),
    ];
    for (name, bytes, cause) in cases {
        std::fs::write(&file, bytes).unwrap();
        let refused = restore().unwrap_err();
        assert!(refused.contains(cause) && !refused.contains('\n'), "{name}: {refused}");
        assert_eq!(refused.matches(file.to_str().unwrap()).count(), 1, "{name}: {refused}");
        assert!(!data.exists(), "{name}");
        // A status tells what there is to be told, whatever it is for.
        let told = run(&["status"], &file, &[]);
        let readable = ["is missing", "of a later version", "of a later cluster"].iter().any(|end| name.ends_with(end));
        assert!(readable || told.unwrap_err().contains(cause), "{name}");
    }
    for whole in [own, etcd] {
        std::fs::write(&file, whole).unwrap();
        assert!(run(&["status"], &file, &[]).unwrap().contains("\"revision\":199"));
        restore().unwrap();
        std::fs::remove_dir_all(&data).unwrap();
    }
}

/// What comes through a pipe can be read only once: what is wrong with it is found on the way, and makes no member.
#[tokio::test]
async fn through_a_pipe() {
    let dir = tempfile::tempdir().unwrap();
    let (pipe, data) = (dir.path().join("pipe"), dir.path().join("data"));
    assert!(std::process::Command::new("mkfifo").arg(&pipe).status().unwrap().success());
    let restore = |bytes: Vec<u8>| {
        let writes = std::thread::spawn({
            let pipe = pipe.clone();
            // Whoever has seen enough does not read to the end.
            move || drop(std::fs::write(pipe, bytes))
        });
        let done = run(&["restore"], &pipe, &["--data-dir", data.to_str().unwrap()]);
        writes.join().unwrap();
        done
    };
    let (own, etcd) = (saved(1, None).await, saved(1, Some("3.7.0")).await);
    let mut changed = own.clone();
    changed[own.len() / 2] ^= 4;
    let mut other_hash = own.clone();
    *other_hash.last_mut().unwrap() ^= 4;
    for (name, bytes, cause) in [
        ("empty", Vec::new(), "the file is empty"),
        ("the end is missing", own[..own.len() - 700].to_vec(), "truncated"),
        ("the sha256 is missing", own[..own.len() - 32].to_vec(), "there is no sha256 at its end"),
        ("a bit", changed, "checksum"),
        ("a bit of the sha256", other_hash, "expected sha256 differs"),
        ("more than all", [&own[..], b"x"].concat(), "data after its end"),
        ("of a later cluster", saved(99, None).await, "newer"),
    ] {
        let refused = restore(bytes).unwrap_err();
        assert!(refused.contains(cause), "{name}: {refused}");
        assert!(!data.exists(), "{name}");
    }
    restore(etcd).unwrap();
    std::fs::remove_dir_all(&data).unwrap();
    restore(own).unwrap();
    assert!(data.join("member").exists());
}

/// Whichever bit is wrong, what was read whole comes back, and there is a word on the rest: in a file of ours by name.
#[tokio::test]
async fn what_is_left() {
    let dir = tempfile::tempdir().unwrap();
    let (file, rows) = (dir.path().join("file"), dir.path().join("rows"));
    let settings = crate::tools::recover::settings_of(&(file.clone(), None)).unwrap();
    for etcd in [None, Some("3.7.0")] {
        let whole = saved(1, etcd).await;
        let mut unreadable = 0;
        for at in (12..whole.len() - 32).step_by(whole.len() / 40) {
            let mut bytes = whole.clone();
            bytes[at] ^= 4;
            std::fs::write(&file, bytes).unwrap();
            let Ok((store, lost)) = crate::data_dir::open_damaged_snapshot(&file, &rows, &settings) else {
                unreadable += 1;
                continue;
            };
            let page = store.page(&KeyRange::all(), store.revision(), 1000, usize::MAX, false).unwrap();
            let found: Vec<KeyValue> = page.kvs.iter().map(|kv| kv.decode().unwrap()).collect();
            let whole =
                found.iter().filter(|kv| kv.value == vec![b'v'; 500] && kv.key == format!("key {}", kv.mod_revision)).count();
            let named = |main: i64| lost.iter().any(|lost| lost == &format!("key {main}, as of revision {main}"));
            let there = |main: i64| found.iter().any(|kv| kv.mod_revision == main);
            match etcd {
                None if lost.iter().any(|lost| lost.starts_with("everything")) => {}
                None => assert!((2..200).all(|main| there(main) != named(main)) && whole == found.len(), "{at}: {lost:?}"),
                // There is no checksum of a value by itself: one may be another than it was.
                Some(_) => assert!(whole + 1 >= found.len() && (whole > 150 || !lost.is_empty()), "{at}: {whole} {lost:?}"),
            }
        }
        assert!(unreadable <= 4, "{unreadable}: only the first pages say what the others are");
    }
}
