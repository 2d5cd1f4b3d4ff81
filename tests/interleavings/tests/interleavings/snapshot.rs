//! Concurrent snapshot transfers, `crates/core/src/snapshot/receive.rs`.

use crate::check_all_schedules;
use bytes::Bytes;
use interleavings::engine::ColumnFamilyId;
use interleavings::engine::schema::sys;
use interleavings::snapshot::data_dirs_mem::MemFolders;
use interleavings::snapshot::{Receiver, rows};
use prost::Message;
use quorate_proto::state::Applied;
use shuttle::thread::spawn;
use std::sync::Arc;

const INDEX: u64 = 5;

/// The caller of `finish` offers the snapshot to Raft, which then depends on its directory.
#[test]
fn new_transfer_never_discards_a_finished_snapshot() {
    check_all_schedules(|| {
        let directories = Arc::new(MemFolders::default());
        let receiver = Receiver::new(directories.clone());
        let (staging, attempt, _) = receiver.begin(1, INDEX).unwrap();
        let mut chunk = Vec::new();
        rows::put(&mut chunk, &sys::single(sys::APPLIED), &Applied { index: INDEX, ..Applied::default() }.encode_to_vec());
        let checksum = quorate_core::types::crc32c(&chunk);
        staging.write(attempt, ColumnFamilyId::Sys as u32, &Bytes::from(chunk), checksum).unwrap();

        let finishing = spawn(move || staging.finish(attempt, 1, checksum).is_ok());
        let is_replaced = receiver.begin(2, INDEX + 1).is_ok();
        let is_finished = finishing.join().unwrap();

        assert_eq!(directories.switch_to(INDEX), is_finished, "the finished snapshot was discarded");
        assert_ne!(is_replaced, is_finished, "exactly one transfer must succeed");
    });
}
