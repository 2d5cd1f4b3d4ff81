//! The power goes: the next start finds what was synced, and of the rest whatever chance let through, torn at sectors.
//!
//! Proves: an answer is given only for what is durable, names included, and no remains of unsynced writes are taken for data.

use process_tests::crash::case::{Plan, run_seeds, shim};
use process_tests::crash::check::Ledger;
use process_tests::crash::image::{Disk, Mercy};
use process_tests::crash::load::{self, Load, Record};
use process_tests::crash::server::Start;
use process_tests::crash::tree;
use process_tests::runtime;

macro_rules! places {
    ($($test:ident: $place:literal, $visits:literal, $rounds:literal;)*) => {
        $(#[test] fn $test() { run_seeds(1, |seed| Plan::new(seed, $rounds).power().at($place, $visits)); })*
    };
}

places! {
    after_a_write_to_the_log: "wal-after-write", 60, 4;
    after_a_sync_of_the_log: "wal-after-sync", 60, 3;
    before_a_segment_is_named: "wal-before-rotate", 2, 3;
    after_a_segment_is_named: "wal-after-rotate", 2, 3;
    while_segments_are_purged: "wal-during-purge", 3, 4;
    after_segments_are_purged: "wal-after-purge", 2, 4;
    between_mark_and_purge: "after-mark", 3, 3;
    after_the_hist_rows_of_a_checkpoint: "checkpoint-hist", 3, 3;
    after_the_latest_rows_of_a_checkpoint: "checkpoint-latest", 3, 3;
    before_the_flush_of_a_checkpoint: "checkpoint-written", 3, 3;
    after_the_flush_of_a_checkpoint: "checkpoint-flushed", 3, 3;
    in_a_physical_compaction: "sweep", 2, 3;
    before_a_new_member_has_its_name: "found-before-rename", 2, 3;
    after_a_new_member_has_its_name: "found-after-rename", 2, 3;
    between_log_and_rows_of_a_start: "opened-log", 2, 5;
    before_the_list_of_files_is_synced: "sync of MANIFEST-", 24, 8;
    before_a_file_of_rows_is_synced: "sync of .sst", 12, 6;
    before_the_log_is_synced: "sync of .wal", 60, 4;
}

#[test]
fn at_chance_moments() {
    run_seeds(2, |seed| Plan::new(seed, 5).power());
}

/// A process ends by itself, the next one goes on with what the page cache holds, and then the power goes: all that the second one
/// answered and showed is there.
fn over_two_lives(end_the_first: impl FnOnce(&mut Start)) {
    let runtime = runtime();
    let scratch = tempfile::tempdir().expect("a temporary folder");
    let [disk, journal, after] = ["disk", "journal", "after"].map(|name| scratch.path().join(name));
    std::fs::create_dir(&disk).expect("a folder");
    let start = Start { power: Some((shim("power"), disk.clone(), journal.clone())), ..Start::at(&disk.join("data")).small() };
    let load = Load { life: 1, ..Plan::new(1, 2).load };
    let mut first = start.clone();
    end_the_first(&mut first);
    let mut server = first.spawn();
    let record = match server.wait_ready() {
        Ok(()) => runtime.block_on(load::run(&server.client, load, 1)),
        Err(_) => Record::default(),
    };
    server.wait();

    let mut server = start.serve();
    let mut ledger = Ledger::default();
    let check = |ledger: &mut Ledger, server: &harness::Member, record: &Record| {
        let checked = runtime.block_on(ledger.check(&server.client, record));
        checked.unwrap_or_else(|why| panic!("{why}; its log:\n{}", server.log()));
    };
    check(&mut ledger, &server, &record);
    let record = runtime.block_on(load::run(&server.client, Load { life: 2, ..load }, 2));
    server.kill();

    let mut image = Disk::of(&disk, &tree::Tree::new());
    image.follow(&std::fs::read(&journal).expect("a journal")).expect("it can be followed");
    let (left, _) = image.cut(Mercy::None, &mut process_tests::crash::chance(1, "two lives"));
    tree::write(&after, &left).expect("writable");
    check(&mut ledger, &Start::at(&after.join("data")).small().serve(), &record);
}

#[test]
fn after_a_sync_of_the_log_failed_in_the_life_before() {
    over_two_lives(|first| first.failing_sync = Some("seg-=30".into()));
}

#[test]
fn after_a_new_member_got_its_name_in_the_life_before() {
    over_two_lives(|first| first.failpoint = Some("found-after-rename=kill:1".into()));
}
