//! Situations that the model test with real members does not produce: upgrades, lost records and coinciding faults.

use super::*;

const SECOND: i64 = 1000;

fn at(term: u64, epoch: u64, index: u64) -> Position {
    Position { index, term, epoch }
}

impl Bucket {
    /// Adds a backup whose last write was at `written`, and which was taken at `taken`, in seconds.
    fn backup(mut self, name: &str, revision: i64, (written, taken): (i64, i64), ancestry: &[Position]) -> Self {
        let sequence = self.0.keys().filter(|name| name.ends_with(".snapshot")).count() as u32 + 1;
        let (cluster_id, schedule, ancestry) = ("a".into(), Some("n".into()), ancestry.to_vec());
        let (time_ms, covered_ms) = (written * SECOND, taken * SECOND);
        let manifest = Manifest { revision, time_ms, covered_ms, cluster_id, schedule, ancestry, sequence, ..Manifest::default() };
        self.add_manifest(&format!("{DIR}{name}.snapshot"), &manifest);
        self
    }

    /// Adds a file that ends at `second`. Its hash is `own`.
    fn delta(mut self, (after, revision, second): (i64, i64, i64), (previous, own): (u64, u64), position: Position) -> Self {
        let file = Segment { after, revision, time_ms: second * SECOND, previous, own, position };
        self.0.insert(format!("{}{file}", segment_directory(DIR, "a")), Vec::new());
        self
    }

    fn record(mut self, ancestry: &[Position], second: i64, abandons: &[Position]) -> Self {
        let record = EpochRecord { ancestry: ancestry.to_vec(), seen_ms: second * SECOND, abandons: abandons.to_vec() };
        let name = epoch_record_name(&segment_directory(DIR, "a"), ancestry[ancestry.len() - 1]);
        self.0.insert(name, serde_json::to_vec(&record).unwrap());
        self
    }
}

/// Returns a backup at revision 2, and a file of the same epoch up to revision 4.
fn start() -> Bucket {
    Bucket::default().backup("n1", 2, (1000, 1001), &[at(2, 0xa, 2)]).delta((2, 4, 1010), (0, 1), at(2, 0xa, 4))
}

#[test]
fn lost_file_without_a_revision_is_a_shortfall_unless_the_backup_is_newer() {
    let after_loss = |backup_index| {
        Bucket::default().backup("n1", 2, (1000, 1001), &[at(2, 0xa, backup_index)]).delta((2, 2, 1005), (1, 2), at(2, 0xa, 5))
    };
    for target in [Newest, Revision(3), Time(1010 * SECOND)] {
        let check = |backup_index, expected| {
            after_loss(backup_index).delta((2, 4, 1010), (2, 3), at(2, 0xa, 7)).check(DIR, target, expected)
        };
        check(2, "an incremental file at revision 2 is missing");
        check(5, "None []");
    }
}

#[test]
fn lost_file_without_a_revision_affects_only_the_states_after_it() {
    let backup = || Bucket::default().backup("n1", 2, (1000, 1001), &[at(2, 0xa, 2)]);
    let after_loss = |bucket: Bucket| bucket.delta((2, 4, 1010), (2, 3), at(2, 0xa, 7)).delta((4, 5, 1020), (3, 4), at(2, 0xa, 8));
    let with_file = after_loss(backup().delta((2, 2, 1003), (0, 1), at(2, 0xa, 3)));
    with_file.check(DIR, Time(1002 * SECOND), "n1 [2] None []");
    with_file.check(DIR, Revision(2), "an incremental file at revision 2 is missing");
    // Retention leaves this too.
    let without_file = after_loss(backup());
    for target in [Revision(2), Time(1001 * SECOND)] {
        without_file.check(DIR, target, "n1 [] None []");
    }
    for (bucket, until) in [(with_file, 1003), (without_file, 1001)] {
        for target in [Time(1005 * SECOND), Newest] {
            bucket.check(DIR, target, "an incremental file at revision 2 is missing");
        }
        let ends: Vec<_> = bucket.catalog().windows(DIR).into_iter().map(|window| window.until).collect();
        assert_eq!(ends, [format_time(until * SECOND)]);
    }
    let later_loss = start().delta((4, 6, 1020), (2, 3), at(2, 0xa, 8));
    later_loss.check(DIR, Revision(3), "n1 [4] None []");
    later_loss.check(DIR, Revision(4), "an incremental file at revision 4 is missing");
    later_loss.backup("n2", 4, (1012, 1013), &[at(2, 0xa, 5)]).check(DIR, Revision(4), "file at revision 4 is missing");
}

#[test]
fn later_backup_of_the_same_revision_does_not_cover_a_lost_file() {
    let backups =
        || Bucket::default().backup("n1", 2, (1000, 1001), &[at(2, 0xa, 2)]).backup("n2", 2, (1008, 1009), &[at(2, 0xa, 6)]);
    for bucket in [backups(), backups().delta((2, 2, 1002), (0, 1), at(2, 0xa, 3))] {
        let bucket = bucket.delta((2, 2, 1008), (2, 3), at(2, 0xa, 6)).delta((2, 4, 1010), (3, 4), at(2, 0xa, 8));
        bucket.check(DIR, Time(1005 * SECOND), "an incremental file at revision 2 is missing");
        bucket.check(DIR, Newest, "n2 [4] None []");
        let windows = bucket.catalog().windows(DIR);
        assert_eq!((windows.len(), &windows[1].from), (2, &format_time(1008 * SECOND)));
    }
}

#[test]
fn chain_survives_a_lost_record_and_a_leader_of_an_older_release() {
    start().delta((4, 6, 1020), (1, 2), at(3, 0xb, 7)).check(DIR, Newest, "n1 [4, 6] None []");
    let mixed = start().delta((4, 5, 1015), (1, 2), Position::default()).delta((5, 6, 1020), (2, 3), at(4, 0xc, 9));
    mixed.record(&[at(3, 0, 7), at(4, 0xc, 8)], 1018, &[]).check(DIR, Time(1010 * SECOND), "n1 [4, 5] None []");
}

#[test]
fn history_that_started_empty_is_the_newest_state_only_with_a_shortfall() {
    let shortfalls = |bucket: Bucket, choice| bucket.catalog().resolve(Newest, choice).unwrap().shortfalls;
    let formed_at = |index| [at(1, 0, index), at(2, 0xb, 3)];
    let empty = || start().backup("n2", 1, (2000, 2001), &formed_at(1));
    let unrecorded = start().backup("n2", 1, (2000, 2001), &[at(2, 0xb, 2)]);
    for bucket in [empty(), unrecorded] {
        let text = shortfalls(bucket, Choice::None).concat();
        assert!(
            ["may have started empty", "branch 000000000000000a", "branch 000000000000000b"].iter().all(|it| text.contains(it))
        );
    }
    let overtaken = empty().delta((1, 9, 2010), (0, 2), at(2, 0xb, 10));
    let overtaken_and_pruned = start().backup("n2", 9, (2010, 2011), &formed_at(1));
    let a_week_old = empty().backup("n3", 2, (700_000, 700_001), &[at(1, 0, 1), at(2, 0xb, 4)]);
    for bucket in [overtaken, overtaken_and_pruned, a_week_old] {
        let Selection { shortfalls, warnings, .. } = bucket.catalog().resolve(Newest, Choice::None).unwrap();
        assert!(shortfalls.is_empty() && warnings[0].contains("unrelated to an earlier one"), "{shortfalls:?} {warnings:?}");
    }
    let restored = start().backup("n2", 1000, (2000, 2001), &[at(2, 0xb, 2)]);
    let not_raised = start().backup("n2", 2, (2000, 2001), &formed_at(2));
    let rolled_back = start().backup("n2", 3, (2000, 2001), &[at(2, 0xa, 2), at(3, 0xb, 4)]);
    for (bucket, choice) in [
        (empty(), Choice::Branch(0xa)),
        (empty(), Choice::Branch(0xb)),
        (restored, Choice::None),
        (not_raised, Choice::None),
        (rolled_back, Choice::None),
    ] {
        assert_eq!(shortfalls(bucket, choice), [""; 0], "{choice:?}");
    }
}

#[test]
fn files_after_a_downgrade_need_their_own_backup() {
    let downgraded = start().backup("n2", 4, (1010, 1011), &[at(2, 0xa, 4)]).delta((4, 6, 1020), (0, 2), Position::default());
    downgraded.check(DIR, Newest, "no newer full backup");
    downgraded.backup("n3", 5, (1015, 1016), &[]).check(DIR, Newest, "n3 [6] None []");
}

#[test]
fn host_whose_clock_is_behind_does_not_choose_between_clusters() {
    let both = start().backup("clone", 3, (1005, 1006), &[at(2, 0xa, 2), at(3, 0xb, 4)]);
    let both = both.backup("n2", 4, (1010, 1011), &[at(2, 0xa, 4)]);
    assert!(Catalog { now_ms: 1, ..both.catalog() }.resolve(Newest, Choice::None).unwrap_err().contains("this host's clock"));
    let stray = start().backup("stray", 2, (1003, 1004), &[at(2, 0xc, 2)]).delta((4, 6, 1020), (1, 2), at(2, 0xa, 6));
    let selection = Catalog { now_ms: 1005 * SECOND, ..stray.catalog() }.resolve(Newest, Choice::None).unwrap();
    assert!(selection.shortfalls[0].contains("ends after this host's clock"));
}

#[test]
fn files_with_positions_do_not_continue_an_older_releases_backup_by_themselves() {
    let rolled_back = Bucket::default().backup("old", 5, (1000, 1001), &[]).delta((2, 2, 990), (0, 1), at(3, 0xb, 3));
    let rolled_back = rolled_back.delta((2, 7, 1020), (1, 2), at(3, 0xb, 8)).record(&[at(2, 0, 2), at(3, 0xb, 3)], 1010, &[]);
    rolled_back.check(DIR, Newest, "no newer full backup");
    rolled_back.backup("new", 3, (1012, 1013), &[at(2, 0, 2), at(3, 0xb, 4)]).check(DIR, Newest, "new [7] None []");
}

#[test]
fn branch_that_abandoned_another_is_newer_although_its_clock_is_behind() {
    let abandoned = start().delta((4, 9, 1020), (1, 2), at(3, 0xb, 10)).record(&[at(2, 0xa, 4), at(3, 0xb, 5)], 1015, &[]);
    let both = abandoned.delta((4, 6, 430), (1, 3), at(3, 0xc, 7)).record(&[at(2, 0xa, 4), at(3, 0xc, 5)], 425, &[at(3, 0xb, 10)]);
    both.check(DIR, Newest, "n1 [4, 6] None []");
    assert!(both.catalog().resolve(Newest, Choice::None).unwrap().warnings[0].contains("up to revision 9"));
    assert_eq!(both.catalog().resolve(Newest, Choice::Branch(0xb)).unwrap().segments[1].revision, 9);
}

#[test]
fn clock_that_is_behind_claims_no_earlier_time() {
    let first = || Bucket::default().backup("n1", 2, (1000, 1001), &[at(2, 0xa, 2)]);
    first().backup("n2", 4, (400, 1020), &[at(2, 0xa, 4)]).check(DIR, Time(1010 * SECOND), "no backup holds");
    start().delta((4, 6, 420), (1, 2), at(2, 0xa, 6)).check(
        DIR,
        Time(1005 * SECOND),
        "n1 [4] None [\"the clock later stepped back",
    );
}

#[test]
fn restore_skips_the_files_that_its_backup_includes() {
    start().backup("n2", 4, (1010, 1020), &[at(2, 0xa, 4)]).check(DIR, Newest, "n2 [] None []");
}

#[test]
fn backup_from_the_future_does_not_stop_pruning() {
    let bucket = start().backup("n2", 4, (1010, 9000), &[at(2, 0xa, 4)]).delta((4, 6, 1020), (1, 2), at(2, 0xa, 6));
    let bucket = bucket.backup("n3", 6, (1020, 1021), &[at(2, 0xa, 6)]).backup("n4", 6, (1020, 1031), &[at(2, 0xa, 6)]);
    assert_eq!(expired(&mut bucket.catalog(), "n", Some(1025 * SECOND)), [4]);
}

#[test]
fn members_own_backup_without_any_incremental_file_is_a_shortfall() {
    let alone = |name| Bucket::default().backup(name, 2, (1000, 1001), &[at(2, 0xa, 2)]);
    alone("n1").check(DIR, Newest, "n1 [] None []");
    alone("1-continuous").check(DIR, Newest, "are missing or have expired");
    alone("1-continuous").check(DIR, Time(1000 * SECOND), "continuous [] None []");
    alone("1-continuous").delta((2, 2, 1000), (0, 1), at(2, 0xa, 2)).check(DIR, Newest, "continuous [] None []");
}

#[test]
fn backups_in_a_directory_do_not_hide_the_operators_newer_ones_below_it() {
    let newer = || Bucket::default().backup("n2", 90, (2000, 2001), &[at(2, 0xb, 5)]);
    newer().with_copy(&start(), "ns/kv/").check("ns/kv/", Newest, &format!("n1 [4] None [\"{DIR} has later backups"));
    start().with_copy(&newer(), "ns/kv/").check("ns/kv/", Newest, "n2 [] None []");
    Bucket::default().with_copy(&start(), "ns/kv/").with_copy(&newer(), "ns/kv/drill/").check("ns/kv/", Newest, "n1 [4] None []");
}
