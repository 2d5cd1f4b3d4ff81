//! Proves that this host can write, list, read and decrypt backups.

use crate::Error;
use crate::catalog::{self, Catalog};
use crate::full_backup::read_header;
use crate::store::Store;

/// Writes, lists and reads a probe in `directory`, and reads the header of its newest full backup, its
/// newest incremental file and a file of its newest pack. Returns a line for each observation.
///
/// # Errors
/// If a step fails. A directory without backups and a probe that cannot be deleted are no errors.
pub async fn run(store: &Store, directory: &str) -> Result<String, Error> {
    let directory = catalog::directory(directory);
    let leftover = store.prove_writes_are_visible(&directory).await?;
    let mut lines = vec![format!("Probe: written, listed and {}", how_read(store.key_id().as_deref()))];
    lines.extend(
        leftover.map(|(name, error)| format!("Warning: cannot delete the probe {name}, so retention may fail too: {error}")),
    );

    let mut catalog = store.catalog(&directory).await?;
    if let Err(elsewhere) = catalog.retain_cluster(&directory) {
        lines.push(format!("Backups: {elsewhere}"));
        return Ok(lines.join("\n"));
    }
    if let Some(object) = catalog.withheld.first() {
        return Err(Error::Refused(object.to_string()));
    }
    lines.push(format!("Newest full backup: {}", check_full_backup(store, &catalog).await?));
    lines.push(format!("Newest incremental file: {}", check_incremental_file(store, &catalog).await?));
    lines.extend(catalog.unexplained.iter().map(|object| format!("Warning: {} {}", object.name, object.why)));
    Ok(lines.join("\n"))
}

fn how_read(key_id: Option<&str>) -> String {
    key_id.map_or("read, not encrypted".into(), |id| format!("decrypted with key {id}"))
}

async fn check_full_backup(store: &Store, catalog: &Catalog) -> Result<String, Error> {
    let newest = catalog.fulls().max_by_key(|full| (full.manifest.sequence, full.manifest.seen_ms()));
    // Only its name, which starts with the time, dates a backup whose manifest and header are unreadable.
    let file = |name: &str| name[catalog::folder(name).len()..].to_owned();
    for object in &catalog.unexplained {
        if object.name.ends_with(".snapshot") && newest.is_none_or(|full| file(&object.name) > file(&full.name)) {
            read_header(store, &object.name).await?;
        }
    }
    let Some(full) = newest else { return Ok("none".into()) };
    read_header(store, &full.name).await?;
    let how = full.defect.clone().unwrap_or_else(|| format!("header {}", how_read(full.manifest.key.as_deref())));
    Ok(format!("{} (revision {}; {how})", full.name, full.manifest.revision))
}

async fn check_incremental_file(store: &Store, catalog: &Catalog) -> Result<String, Error> {
    if let Some(object) = catalog.unexplained.iter().find(|object| object.may_hold_data && object.name.ends_with(".segment")) {
        return Err(Error::Refuted(format!("{} may hold the newest changes, but {}", object.name, object.why)));
    }
    let newest = catalog.histories.iter().rev().find_map(|history| {
        let file = history.graph.chains().map(|chain| chain.last).max_by_key(|file| (file.time_ms, file.revision))?;
        Some((history, file))
    });
    let Some((history, file)) = newest else { return Ok("none".into()) };
    let directory = catalog::segment_directory(&history.directory, &history.cluster_id);
    store.segment(&format!("{directory}{file}")).await?;
    let pack = store.read_newest_pack(&directory).await?.map(|pack| format!("\nNewest pack: {pack} (last file read)"));
    Ok(format!("read up to revision {}{}", file.revision, pack.unwrap_or_default()))
}

#[cfg(test)]
mod tests {
    use object_store::ClientOptions;
    use quorate_client::proto::{backup, segment};

    use super::*;
    use crate::bucket::{open_service, tests::settings};
    use crate::buffers::PART;
    use crate::catalog::{Manifest, Segment};
    use crate::encryption::Keys;
    use crate::standin::{Habits, Standin};
    use crate::store::is_probe;

    /// Opens the bucket with one key for each byte of `keys`. The first one encrypts.
    fn open(endpoint: &str, keys: &[u8]) -> Store {
        let directory = tempfile::tempdir().unwrap();
        for (name, byte) in ["key", "former"].iter().zip(keys) {
            std::fs::write(directory.path().join(name), [*byte; 32]).unwrap();
        }
        let variables = [("AWS_ACCESS_KEY_ID", "a"), ("AWS_SECRET_ACCESS_KEY", "b"), ("AWS_EC2_METADATA_DISABLED", "true")];
        let settings = settings(&format!("s3://b?endpoint={endpoint}"), &variables).unwrap();
        Store::at(open_service(&settings, ClientOptions::new()).unwrap(), Keys::read(directory.path()).ok())
    }

    /// Stores a snapshot of `size` bytes with an empty header.
    async fn put_full_backup(store: &Store, sequence: u32, size: usize) {
        let (name, mut content) = (format!("kv/{sequence}.snapshot"), vec![0; size]);
        content[..8].copy_from_slice(b"QUORSNAP");
        store.put(&name, content).await.unwrap();
        let manifest = Manifest { cluster_id: "a".into(), sequence, key: store.key_id(), ..Manifest::default() };
        store.put_manifest(&name, &manifest).await.unwrap();
    }

    async fn put_incremental_file(store: &Store) {
        let file = backup::Segment { after: 1, revision: 1, ..Default::default() };
        let (content, hash) = segment::encode(&file);
        store.put(&format!("kv/deltas/a/{}", Segment::describe(&file, &hash)), content).await.unwrap();
    }

    #[tokio::test]
    async fn empty_location_stays_empty_and_a_retained_probe_is_encrypted() {
        for is_write_once in [false, true] {
            let standin = Standin::with(Habits { is_write_once, ..Habits::default() });
            let store = open(&standin.serve().await, &[1]);
            for _ in 0..2 {
                let text = run(&store, "kv").await.unwrap();
                assert!(text.contains(&store.key_id().unwrap()) && text.matches(": none").count() == 2, "{text}");
                assert_eq!(text.contains("cannot delete the probe"), is_write_once, "{text}");
            }
            assert_eq!(standin.objects().len(), if is_write_once { 2 } else { 0 });
            assert!(standin.objects().iter().all(|(name, content)| is_probe(name) && content.starts_with(b"QUORSEAL")));
        }
    }

    #[tokio::test]
    async fn newest_full_backup_and_incremental_file_both_need_their_keys() {
        let endpoint = Standin::default().serve().await;
        put_full_backup(&open(&endpoint, &[9]), 1, 100).await;
        put_full_backup(&open(&endpoint, &[1]), 2, 100).await;
        put_incremental_file(&open(&endpoint, &[2])).await;
        for (keys, object) in [(&[][..], "2.snapshot"), (&[2], "2.snapshot"), (&[1], ".segment")] {
            let error = run(&open(&endpoint, keys), "kv/").await.unwrap_err();
            assert!(error.refutes() && error.to_string().contains(object), "{keys:?}: {error}");
        }
        let text = run(&open(&endpoint, &[2, 1]), "kv/").await.unwrap();
        assert!(text.contains("kv/2.snapshot") && text.contains("up to revision 1"), "{text}");

        open(&endpoint, &[1]).put("kv/deltas/a/unknown.segment", Vec::new()).await.unwrap();
        assert!(run(&open(&endpoint, &[2, 1]), "kv/").await.unwrap_err().to_string().contains("unknown.segment"));
        open(&endpoint, &[3]).put("kv/3.snapshot", vec![0; 100]).await.unwrap();
        assert!(run(&open(&endpoint, &[2, 1]), "kv/").await.unwrap_err().to_string().contains("3.snapshot"));
    }

    #[tokio::test]
    async fn packs_must_be_readable() {
        let standin = Standin::default();
        let endpoint = standin.serve().await;
        let mut previous = Vec::new();
        for number in 1..=6 {
            let file = backup::Segment { after: 1, revision: 1, time_ms: number, previous: previous.into(), ..Default::default() };
            let (content, hash) = segment::encode(&file);
            let store = open(&endpoint, &[if number < 6 { 1 } else { 2 }]);
            store.put(&format!("kv/deltas/a/{}", Segment::describe(&file, &hash)), content).await.unwrap();
            previous = hash.to_vec();
        }
        assert_eq!(open(&endpoint, &[]).merge("kv/deltas/a/", 1).await.unwrap(), 2);
        assert!(run(&open(&endpoint, &[2, 1]), "kv/").await.unwrap().contains("Newest pack: kv/deltas/a/"));
        assert!(matches!(run(&open(&endpoint, &[2]), "kv/").await, Err(Error::Sealed { object, .. }) if object.contains("-pack-")));
        *standin.habits.archived.lock().unwrap() = Some("-pack-");
        let error = run(&open(&endpoint, &[2, 1]), "kv/").await.unwrap_err();
        assert!(!error.refutes() && error.to_string().contains("InvalidObjectState"), "{error}");
    }

    #[tokio::test]
    async fn large_backup_is_not_downloaded() {
        let standin = Standin::default();
        let store = open(&standin.serve().await, &[1]);
        put_full_backup(&store, 1, 2 * PART).await;
        run(&store, "kv/").await.unwrap();
        assert!(standin.asked().iter().all(|headers| !headers.contains_key("range")));
    }
}
