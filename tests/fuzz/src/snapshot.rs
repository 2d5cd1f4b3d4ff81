//! Quorate's snapshot files.
//!
//! Input: a byte to XOR into the file and its offset, then one record per frame, with its kind and
//! its body. The harness adds the frame checksums, the trailer and, after the XOR, the SHA-256.

use crate::{etcd_snapshot, input, memory, store, temp_dir, with_sha256};
use prost::Message;
use quorate::snapshot::{self, SnapshotError, file, rows};
use quorate_core::engine::MemEngine;
use quorate_proto::state::{Applied, SnapshotHeader};
use std::io::Write;
use std::os::fd::AsRawFd;
use std::path::Path;
use std::sync::Arc;

const HEADER: u8 = 1;
const ROWS: u8 = 2;
const TRAILER: u8 = 3;

/// Removes a length-prefixed field from `chunk`. Returns `None` if the field is incomplete.
fn skip_field(chunk: &mut &[u8]) -> Option<()> {
    let digits = chunk.iter().position(|byte| *byte < 0x80)? + 1;
    let length = chunk[..digits].iter().rev().fold(0usize, |length, byte| length << 7 | usize::from(byte & 0x7f));
    *chunk = chunk[digits..].get(length..)?;
    Some(())
}

/// Returns the file without its SHA-256, and whether every chunk consists of complete rows.
fn encode(frames: &[&[u8]]) -> (Vec<u8>, bool) {
    let (mut count, mut checksum, mut is_complete) = (0u64, 0, true);
    for frame in frames.iter().take_while(|frame| frame.first() != Some(&TRAILER)) {
        let [ROWS, _, chunk @ ..] = frame else { continue };
        let mut rest = chunk;
        checksum = crc32c::crc32c_append(checksum, chunk);
        while !rest.is_empty() {
            if skip_field(&mut rest).and_then(|()| skip_field(&mut rest)).is_none() {
                is_complete = false;
                break;
            }
            count += 1;
        }
    }
    let trailer = [&[TRAILER][..], &count.to_le_bytes(), &checksum.to_le_bytes()].concat();
    let mut file = b"QUORSNAP\x01\0\0\0".to_vec();
    for frame in frames.iter().copied().chain([&trailer[..]]) {
        let Some((kind, body)) = frame.split_first() else { continue };
        file.extend([&[*kind][..], &(body.len() as u32).to_le_bytes(), &crc32c::crc32c(frame).to_le_bytes(), body].concat());
    }
    file.resize(file.len().next_multiple_of(512), 0);
    (file, is_complete)
}

/// Returns the number of rows and their checksum.
fn read(path: &Path, file_bytes: usize) -> Result<(u64, u32), SnapshotError> {
    let contents = memory::bounded(store::memory_limit(file_bytes), || file::read(path, false, |_, _, _| Ok(())))?;
    Ok((contents.rows, contents.checksum))
}

fn read_from_pipe(file: &[u8]) -> Result<(u64, u32), SnapshotError> {
    let (reader, mut writer) = std::io::pipe().unwrap();
    std::thread::scope(|scope| {
        // The write fails if the reader rejects the file before its end.
        scope.spawn(move || drop(writer.write_all(file)));
        let reader = reader;
        read(Path::new(&format!("/dev/fd/{}", reader.as_raw_fd())), file.len())
    })
}

pub fn run(mut data: &[u8]) {
    let [damage] = input::take(&mut data);
    let damage_at = usize::from(u16::from_le_bytes(input::take(&mut data)));
    let (mut file, is_complete) = encode(&input::records(data));
    let damage_at = damage_at % file.len();
    file[damage_at] ^= damage;
    let (dir, file) = (temp_dir(), with_sha256(file));
    let path = dir.path().join("snapshot");
    std::fs::write(&path, &file).unwrap();

    let contents = read(&path, file.len()).ok();
    assert!(contents.is_none() || (damage == 0 && is_complete), "a damaged file was accepted");
    assert_eq!(read_from_pipe(&file).ok(), contents, "a pipe and a file are read differently");
    assert_eq!(snapshot::status(&path).ok().map(|status| status.hash), contents.map(|(_, checksum)| checksum));
    assert_eq!(snapshot::verify(&path, false, u32::MAX).is_ok(), contents.is_some());

    let limit = store::memory_limit(file.len());
    if let Ok(engine) = memory::bounded(limit, || store::restore(&path)) {
        assert!(contents.is_some(), "a file that fails verification was restored");
        // A restore does not compare the column families with each other. If they disagree, the
        // store may return errors, but it must not panic.
        if let Ok(store) = store::open(engine) {
            let _ = store::load_auth(&store);
            let _ = snapshot::save_for_etcd(&store, &dir.path().join("export"), false);
            let _ = store::read(&store);
        }
    } else {
        let engine = Arc::new(MemEngine::new());
        if memory::bounded(limit, || snapshot::salvage(&path, engine.as_ref())).is_ok() {
            store::read(&store::open(engine).unwrap()).unwrap();
        }
    }
}

/// Returns the frames of a valid snapshot, with one row per frame.
fn sample_frames() -> Vec<Vec<u8>> {
    let header = SnapshotHeader {
        cluster: 5,
        applied: Some(Applied { revision: 5, ..Default::default() }),
        made_by: "0.1".into(),
        summary: None,
    };
    let mut frames = vec![[vec![HEADER], header.encode_to_vec()].concat()];
    for (family, key, value) in store::rows(etcd_snapshot::sample_engine().as_ref()) {
        let mut frame = vec![ROWS, family as u8];
        rows::put(&mut frame, &key, &value);
        frames.push(frame);
    }
    frames
}

pub fn seeds() -> Vec<Vec<u8>> {
    let frames = sample_frames();
    vec![input::join(&[0, 0, 0], &frames), input::join(&[1, 80, 0], &frames[..4])]
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_core::engine::Engine;
    use quorate_core::engine::schema::sys;

    fn restore(frames: &[Vec<u8>]) -> Result<Arc<dyn Engine>, SnapshotError> {
        let dir = temp_dir();
        let path = dir.path().join("snapshot");
        std::fs::write(&path, with_sha256(encode(&frames.iter().map(Vec::as_slice).collect::<Vec<_>>()).0)).unwrap();
        store::restore(&path)
    }

    #[test]
    fn seed_restores_the_rows_of_its_source() {
        let restored = restore(&sample_frames()).unwrap();
        let [(rows, predecessors), (expected, earlier)] = [&restored, &etcd_snapshot::sample_engine()].map(|engine| {
            let mut rows = store::rows(engine.as_ref());
            let row = rows.extract_if(.., |(_, key, _)| *key == sys::single(sys::PREDECESSORS)).next().unwrap();
            (rows, row.2)
        });
        assert_eq!(rows, expected);
        assert!(predecessors.starts_with(&earlier) && predecessors.len() > earlier.len(), "the restore adds its source");
        store::read_and_write(&store::open(restored).unwrap()).unwrap();
    }

    #[test]
    fn mutated_snapshots_are_rejected_or_restored_without_a_panic() {
        crate::mutation::check(run, &seeds(), 1500);
    }

    #[test]
    fn chunk_that_ends_in_a_key_length_is_rejected() {
        for tail in [5, 0x80] {
            let mut frames = sample_frames();
            frames[1].push(tail);
            assert!(matches!(restore(&frames), Err(SnapshotError::Damaged(_))), "{tail:#x}");
        }
    }

    #[test]
    fn frame_length_in_a_pipe_reserves_no_memory() {
        let error = read_from_pipe(b"QUORSNAP\x01\0\0\0\x01\xff\xff\xff\x3f\0\0\0\0").unwrap_err();
        assert!(error.to_string().contains("truncated"), "{error}");
    }
}
