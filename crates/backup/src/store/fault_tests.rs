//! Tests with write-once buckets, lost responses, foreign names and wrong endpoints.

use std::ffi::OsStr;
use std::fs::{self, File, Permissions};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::Path;
use std::time::SystemTime;

use super::tests::{bucket, flags, flags_of_each_service};
use super::*;
use crate::standin::{Habits, Standin};

async fn names(store: &Store, prefix: &str, offset: Option<&str>) -> Result<Vec<String>, Error> {
    let mut names = Vec::new();
    assert_eq!(store.list(prefix, offset, |name| names.push(name.to_string())).await?, []);
    names.sort();
    Ok(names)
}

async fn direct_names(store: &Store, directory: &str) -> Vec<String> {
    let mut names = Vec::new();
    store.list_directory(directory, |name| names.push(name.to_string())).await.unwrap();
    names.sort();
    names
}

/// Returns a folder store that holds empty `files`.
fn folder_with(files: &[&str]) -> (tempfile::TempDir, Store) {
    let root = tempfile::tempdir().unwrap();
    for file in files.iter().map(|file| root.path().join(file)) {
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(file, "").unwrap();
    }
    let store = Store::open(&StoreFlags { folder: Some(root.path().into()), ..StoreFlags::default() }).unwrap();
    (root, store)
}

fn files(directory: &Path) -> Vec<String> {
    let mut names: Vec<_> =
        fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    names
}

/// Uploads `content` in parts of 100 bytes.
async fn upload_in_parts(store: &Store, name: &str, content: &[u8]) -> Result<(), Error> {
    let Place::Service { large, .. } = &store.place else { panic!() };
    let mut upload =
        Upload::in_parts(large.clone(), path(name)?, None, Parts { size: 100, planned: 100, memory: 1 << 20 }, store.patience);
    upload.write(content).await?;
    upload.finish().await
}

#[tokio::test]
async fn response_that_is_no_complete_listing_is_rejected_without_retries() {
    for page in [
        "",
        "{}",
        "<!DOCTYPE html>\n<html><body><h1>It works</h1></body></html>",
        "<ListAllMyBucketsResult><Buckets/></ListAllMyBucketsResult>",
        "<EnumerationResults><Containers/></EnumerationResults>",
        "<ListBucketResult><Name>b</Name>",
        "<ListBucketResult><IsTruncated>true</IsTruncated><NextMarker>a</NextMarker></ListBucketResult>",
        "<ListBucketResult><IsTruncated>true</IsTruncated><NextContinuationToken></NextContinuationToken></ListBucketResult>",
        "<ListBucketResult><NextContinuationToken>same</NextContinuationToken></ListBucketResult>",
        "<EnumerationResults><Blobs/><NextMarker>same</NextMarker></EnumerationResults>",
    ] {
        let standin = Standin::with(Habits { page: Some(page), ..Habits::default() });
        for flags in flags_of_each_service(&standin.serve().await) {
            let store = bucket(&flags, None);
            store.heard.store(true, Ordering::Relaxed);
            let error = names(&store, "a/", None).await.unwrap_err();
            assert!(error.is_rejection() && error.to_string().contains("listing"), "{page}: {error}");
            assert!(standin.asked().len() <= if page.contains("same") { 2 } else { 1 }, "{page}");
        }
    }
}

#[tokio::test]
async fn probe_fails_if_the_listing_omits_it() {
    for page in ["<ListBucketResult></ListBucketResult>", "<?xml version=\"1.0\"?>\n<ListBucketResult xmlns=\"x\"/>"] {
        let standin = Standin::with(Habits { page: Some(page), ..Habits::default() });
        let store = bucket(&flags(&standin.serve().await), None);
        assert!(names(&store, "a/", None).await.unwrap().is_empty());
        assert!(store.prove_writes_are_visible("a/").await.unwrap_err().to_string().contains("does not list it"));
        assert!(standin.objects().is_empty());
    }
}

#[tokio::test]
async fn probe_is_deleted_or_stays_hidden() {
    for is_write_once in [false, true] {
        let standin = Standin::with(Habits { is_write_once, ..Habits::default() });
        let store = bucket(&flags(&standin.serve().await), None);
        store.prove_writes_are_visible("a/").await.unwrap();
        assert_eq!(standin.objects().keys().filter(|name| is_probe(name)).count(), usize::from(is_write_once));
        assert!(names(&store, "", None).await.unwrap().is_empty() && direct_names(&store, "a/").await.is_empty());
        assert!(!store.get("a/x.snapshot").await.unwrap_err().refutes());
    }
    let (root, store) = folder_with(&[]);
    store.prove_writes_are_visible("a/b").await.unwrap();
    assert!(files(root.path()).is_empty() && !root.path().join("a").exists());
}

#[tokio::test]
async fn foreign_keys_are_dropped_from_listings() {
    let standin = Standin::default();
    for key in ["logs//a", "/a/x", "a/", "a/./b", "a/../b", "a//b", "a/\u{1}", "a/\0/b", "a/b\n", "a/1&2", "a/x", "a/y/z", "ab"] {
        standin.put(&format!("/b/{key}"), "".into());
    }
    for flags in flags_of_each_service(&standin.serve().await) {
        let store = bucket(&flags, None);
        assert_eq!(names(&store, "", None).await.unwrap(), ["a/1&2", "a/x", "a/y/z", "ab"]);
        assert_eq!(names(&store, "a", Some("a/x")).await.unwrap(), ["a/y/z"]);
        assert_eq!(direct_names(&store, "a/").await, ["a/1&2", "a/x"]);
        assert_eq!(direct_names(&store, "").await, ["ab"]);
    }
}

#[tokio::test]
async fn foreign_entries_do_not_fail_a_folder_listing() {
    let (root, store) = folder_with(&["a/x", "a/x#1", "a/y/z", "a/\u{1}", "lost+found/x", "other/linked"]);
    let a = root.path().join("a");
    fs::write(a.join(OsStr::from_bytes(b"\xff")), "").unwrap();
    for (link, target) in [("dangling", "absent"), ("self", "self"), ("y/up", "../.."), ("link", "../other")] {
        symlink(target, a.join(link)).unwrap();
    }
    assert_eq!(names(&store, "", None).await.unwrap(), ["a/link/linked", "a/x", "a/y/z", "other/linked"]);
    assert_eq!(names(&store, "a/", Some("a/x")).await.unwrap(), ["a/y/z"]);
    assert_eq!(direct_names(&store, "a").await, ["a/x"]);
    assert!(names(&store, "absent/", None).await.unwrap().is_empty() && names(&store, "a/x/", None).await.unwrap().is_empty());
    assert!(names(&store, "a/self/", None).await.is_err());
}

#[tokio::test]
async fn unreadable_subdirectory_is_reported() {
    let (root, store) = folder_with(&["a/x", "a/closed/x"]);
    let closed = root.path().join("a/closed");
    fs::set_permissions(&closed, Permissions::from_mode(0o000)).unwrap();
    // Root ignores permissions, but cannot follow a link to a name that is too long.
    symlink("x".repeat(300), root.path().join("a/long")).unwrap();
    let expected = if fs::read_dir(&closed).is_ok() { &["a/long/"][..] } else { &["a/closed/", "a/long/"] };
    let unreadable = store.list("a/", None, |_| ()).await;
    fs::set_permissions(&closed, Permissions::from_mode(0o700)).unwrap();
    assert_eq!(unreadable.unwrap().into_iter().map(|directory| directory.name).collect::<Vec<_>>(), expected);
}

#[tokio::test]
async fn staging_files_are_removed_after_an_upload_and_a_deletion() {
    let (root, store) = folder_with(&["a.snapshot#1", "a.snapshot#3", "b.snapshot#2", "c.segment#1", "d.snapshot#1"]);
    let mut upload = store.create("a.snapshot", 0).unwrap();
    upload.write(b"1").await.unwrap();
    assert_eq!(files(root.path())[..3], ["a.snapshot#1", "a.snapshot#2", "a.snapshot#3"]);
    upload.finish().await.unwrap();
    store.delete("b.snapshot").await.unwrap();
    store.put("c.segment", vec![1]).await.unwrap();
    assert_eq!(files(root.path()), ["a.snapshot", "c.segment", "d.snapshot#1"]);
}

#[tokio::test]
async fn only_old_staging_files_of_backups_are_stale() {
    let old = ["a/b/x.snapshot#12", "a/b/x.segment#1", "a/b/x.json#1", "a/b/notes#1", "a/b/x.snapshot", "c/x.snapshot#1"];
    let (root, store) = folder_with(&old);
    for name in old {
        File::open(root.path().join(name)).unwrap().set_modified(SystemTime::now() - Duration::from_secs(3700)).unwrap();
    }
    fs::write(root.path().join("a/b/new.snapshot#1"), "").unwrap();
    store.remove_stale_uploads("a/").await.unwrap();
    assert_eq!(files(&root.path().join("a/b")), ["new.snapshot#1", "notes#1", "x.snapshot"]);
    assert_eq!(files(&root.path().join("c")), ["x.snapshot#1"]);
}

#[tokio::test]
async fn write_once_bucket_accepts_a_repeated_write_of_the_same_content() {
    let key = tempfile::NamedTempFile::new().unwrap();
    fs::write(&key, [7; 32]).unwrap();
    for keys in [None, Some(Arc::new(Keys::read(key.path()).unwrap()))] {
        let standin = Standin::with(Habits { is_write_once: true, lost_puts: 1.into(), ..Habits::default() });
        let store = Store { keys, ..bucket(&flags(&standin.serve().await), None) };
        store.put("x", b"same".to_vec()).await.unwrap();
        assert_eq!(standin.habits.lost_puts.load(Ordering::SeqCst), 0);
        store.put("x", b"same".to_vec()).await.unwrap();
        let mut upload = store.create("x", 0).unwrap();
        upload.write(b"same").await.unwrap();
        upload.finish().await.unwrap();
        assert!(store.put("x", b"else".to_vec()).await.unwrap_err().is_rejection());

        store.put_json("coverage.json", &1).await.unwrap();
        standin.asked();
        assert!(store.put_json("coverage.json", &2).await.unwrap_err().is_rejection());
        assert_eq!(standin.asked().len(), 2);
    }
}

#[tokio::test]
async fn upload_succeeds_after_a_lost_completion() {
    for service in 0..3 {
        let standin = Standin::with(Habits { is_write_once: true, lost_joins: 1.into(), ..Habits::default() });
        let store = bucket(&flags_of_each_service(&standin.serve().await)[service], None);
        upload_in_parts(&store, "x", &[1; 250]).await.unwrap();
        assert_eq!((standin.objects()["/b/x"].len(), standin.habits.lost_joins.load(Ordering::SeqCst)), (250, 0));
    }
}

#[tokio::test]
async fn rejected_completion_fails_if_the_object_has_other_content() {
    let standin = Standin::with(Habits { is_write_once: true, ..Habits::default() });
    let store = bucket(&flags(&standin.serve().await), None);
    standin.put("/b/x", vec![1; 250].into());
    assert!(upload_in_parts(&store, "x", &[2; 250]).await.unwrap_err().is_rejection());
    assert!(upload_in_parts(&store, "x", &[1; 251]).await.unwrap_err().is_rejection());
    upload_in_parts(&store, "x", &[1; 250]).await.unwrap();
    assert_eq!(standin.open_uploads(), 0);
}

#[tokio::test]
async fn busy_service_is_no_rejection() {
    let standin = Standin::with(Habits { busy: 1.into(), ..Habits::default() });
    let store = bucket(&flags(&standin.serve().await), None);
    let store = Store { patience: store.patience.at_most(Duration::ZERO), ..store };
    assert!(!store.put("x", vec![1]).await.unwrap_err().is_rejection());
}
