//! The files of these tests have no positions, as up to release 0.3.0. `branches` covers the current format.

mod branches;
mod model;

use std::collections::BTreeMap;

use super::RestoreTarget::{Newest, Revision, Time};
use super::*;

const DIR: &str = "ns/kv/8d1f0000-0000-0000-0000-000000000000/";

/// The objects of a store. Only JSON objects have content.
#[derive(Default)]
struct Bucket(BTreeMap<String, Vec<u8>>);

impl Bucket {
    fn add_manifest(&mut self, name: &str, manifest: &Manifest) {
        self.0.extend([(name.into(), Vec::new()), (manifest_name(name), serde_json::to_vec(manifest).unwrap())]);
    }

    /// Adds a backup of the schedule `n`, unless its name is `manual`.
    fn full(mut self, name: &str, id: &str, revision: i64, time_ms: i64) -> Self {
        let manifest = Manifest {
            revision,
            time_ms,
            cluster_id: id.into(),
            schedule: (name != "manual").then(|| "n".into()),
            ..Manifest::default()
        };
        self.add_manifest(&format!("{DIR}{name}.snapshot"), &manifest);
        self
    }

    fn file(mut self, id: &str, (after, revision, time_ms): (i64, i64, i64), previous: u64, own: u64) -> Self {
        self.0.insert(
            format!("{}{}", segment_directory(DIR, id), Segment { after, revision, time_ms, previous, own, ..Segment::default() }),
            Vec::new(),
        );
        self
    }

    /// Adds linked files between these revisions. Each ends at ten times its revision.
    fn chain(self, id: &str, revisions: &[i64]) -> Self {
        revisions
            .windows(2)
            .zip(0..)
            .fold(self, |bucket, (pair, index)| bucket.file(id, (pair[0], pair[1], pair[1] * 10), index, index + 1))
    }

    fn with_copy(mut self, other: &Self, directory: &str) -> Self {
        self.0.extend(other.0.iter().map(|(name, content)| (name.replace(DIR, directory), content.clone())));
        self
    }

    fn catalog(&self) -> Catalog {
        let mut listing = Listing::default();
        self.0.keys().rev().for_each(|name| listing.add_name(name));
        listing.take_document_names().iter().for_each(|name| listing.add_document(name, Ok(&self.0[name])));
        listing.take_undescribed().iter().for_each(|(name, why)| listing.add_unexplained(name, why));
        listing.finish(i64::MAX)
    }

    /// Asserts that the error, or the backup's name with the files' revisions, contains `expected`.
    #[track_caller]
    fn check(&self, location: &str, target: RestoreTarget, expected: &str) {
        let mut catalog = self.catalog();
        let found = match catalog.retain_cluster(location).and_then(|()| catalog.resolve(target, Choice::Backup(location))) {
            Ok(Selection { full, segments, ends_early_ms, shortfalls, .. }) => {
                let revisions: Vec<_> = segments.iter().map(|file| file.revision).collect();
                format!("{} {revisions:?} {ends_early_ms:?} {shortfalls:?}", full.name.trim_end_matches(".snapshot"))
            }
            Err(why) => why,
        };
        assert!(found.contains(expected), "{target:?}: {found}");
    }
}

#[test]
fn nearest_restorable_point_needs_a_full_backup_that_exists() {
    let mut bucket = Bucket::default().full("n1", "a", 10, 100).full("n2", "a", 30, 300).chain("a", &[5, 12, 20, 35]);
    bucket.0.remove(&format!("{DIR}n1.snapshot"));
    bucket.check(DIR, Time(99), "nearest restorable points: 1970-01-01T00:00:00.300Z (revision 30)");
}

#[test]
fn restore_selects_the_newest_backup_before_the_target_and_rejects_gaps() {
    let bucket =
        Bucket::default().full("n1", "a", 10, 100).full("n2", "a", 30, 300).chain("a", &[5, 12, 20, 35, 35]).chain("a", &[40, 50]);
    bucket.check(DIR, Newest, "for revisions 36 to 40 are missing");
    bucket.check(DIR, Time(9000), "revision 35 can be restored");
    let bucket = bucket.full("n3", "b", 1000, 10_000).chain("b", &[990, 1005]);
    for (target, expected) in [
        (Revision(10), "n1 []"),
        (Revision(15), "n1 [12, 20]"),
        (Revision(30), "n2 []"),
        (Revision(31), "n2 [35]"),
        (Revision(35), "n2 [35, 35]"),
        (Revision(45), "for revisions 36 to 40 are missing"),
        (Revision(9), "at revision 10"),
        (Revision(2000), "end at revision 1005"),
        (Newest, "n3 [1005] None"),
        (Time(150), "n1 [12, 20] None"),
        (Time(299), "n1 [12, 20, 35] None"),
        (Time(99), "00.099Z; nearest restorable points: 1970-01-01T00:00:00.100Z (revision 10)"),
        (Time(351), "00.350Z (revision 35) and 1970-01-01T00:00:10.000Z (revision 1000)"),
        (Time(20_000), "n3 [1005] Some(10050)"),
    ] {
        bucket.check(DIR, target, expected);
    }
    bucket.check(&format!("{DIR}n1.snapshot"), Time(10_020), "n3 [1005] None");
    bucket.check(&format!("{DIR}x.snapshot"), Time(150), "no manifest");
    bucket.chain("c", &[3000, 3001]).check(DIR, Newest, "continued with ID c, and there is no newer full backup");
    Bucket::default().check(DIR, Newest, "no full backup");
}

#[test]
fn lineage_ends_at_a_new_chain_and_fails_on_a_lost_file() {
    let lineage = |bucket: &Bucket, name: &str| {
        let found = bucket.catalog().lineage(&format!("{DIR}{name}.snapshot"))?;
        Ok::<_, String>(found.map(|found| (found.manifests.iter().map(|full| full.revision).collect(), found.last_revision)))
    };
    let bucket = || Bucket::default().full("n0", "a", 2, 20).full("n1", "a", 10, 100).full("n2", "a", 30, 300).chain("a", &[5, 35]);
    assert_eq!(lineage(&bucket(), "n0"), Ok(None));
    for previous in [0, RESTART] {
        let restarted = bucket().file("a", (40, 50, 500), previous, 8);
        assert_eq!(lineage(&restarted, "n1"), Ok(Some((vec![10, 30], 35))));
        let continued = restarted.full("n3", "a", 45, 450);
        assert_eq!(lineage(&continued, "n2"), Ok(Some((vec![10, 30], 35))));
        assert_eq!(lineage(&continued, "n3"), Ok(Some((vec![45], 50))));
    }
    let lost = bucket().file("a", (40, 50, 500), 7, 8);
    assert!(lineage(&lost, "n2").unwrap_err().contains("for revisions 36 to 40 are missing"));
    assert_eq!(lineage(&lost.full("n3", "a", 45, 450), "n3"), Ok(Some((vec![45], 50))));
}

#[test]
fn branches_are_followed_separately() {
    let link = |bucket: Bucket, (after, revision, previous, own)| bucket.file("a", (after, revision, revision * 10), previous, own);
    let files = [(10, 20, 0, 7), (20, 20, 7, 9), (20, 30, 8, 1), (20, 25, 9, 2), (30, 40, 1, 3)];
    let bucket = files.into_iter().fold(Bucket::default().full("n1", "a", 10, 100), link);
    bucket.check(DIR, Newest, "before revision 20 is missing, and there is no newer full backup; revision 25 ");
    bucket.check(DIR, Revision(25), "[20, 20, 25]");
    let bucket = link(bucket, (20, 20, 9, 8));
    bucket.check(DIR, Newest, "[20, 20, 20, 30, 40]");
    bucket.check(DIR, Revision(20), "[20, 20, 20]");
    let cycle = [(10, 10, 5, 6), (10, 10, 6, 5), (10, 11, 5, 4)];
    cycle.into_iter().fold(Bucket::default().full("n1", "a", 10, 100), link).check(DIR, Newest, "11]");
}

#[test]
fn rolled_back_cluster_does_not_mix_with_its_earlier_history() {
    let bucket = Bucket::default().full("n1", "a", 40, 400).full("n2", "a", 56, 560).chain("a", &[40, 55, 100]);
    let bucket = bucket.file("a", (50, 50, 1020), RESTART, 7).file("a", (50, 70, 1200), 7, 8);
    bucket.check(DIR, Newest, "no newer full backup");
    let bucket = bucket.full("n3", "a", 52, 1050);
    bucket.check(DIR, Newest, "n3 [70] None [\"these backups are of Quorate 0.3.0 or earlier");
    bucket.check(DIR, Revision(65), "both have revision 65");
    bucket.check(&format!("{DIR}n3.snapshot"), Revision(65), "n3 [70]");
    bucket.file("a", (70, 150, 1300), 8, 9).check(DIR, Time(900), "n2 [100]");
}

#[test]
fn files_after_a_rollback_never_continue_an_abandoned_backup() {
    let rolled_back = || Bucket::default().full("manual", "a", 55, 550).file("a", (49, 49, 1000), RESTART, 7);
    let continued = |catalog: &Catalog, name: &str| catalog.lineage(&format!("{DIR}{name}.snapshot")).unwrap().is_some();
    assert!(!continued(&rolled_back().file("a", (53, 60, 1100), 0, 8).catalog(), "manual"), "the agent started another chain");
    let linked = rolled_back().chain("a", &[40, 53, 90]).file("a", (53, 120, 1200), 0, 8).catalog();
    assert_eq!(linked.lineage(&format!("{DIR}manual.snapshot")).unwrap().unwrap().last_revision, 90);

    let bucket = rolled_back().file("a", (49, 51, 1010), 7, 8).file("a", (51, 60, 1100), 8, 9).full("n1", "a", 52, 1020);
    let mut catalog = bucket.catalog();
    assert_eq!(expired(&mut catalog, "n", None), [51]);
    assert!(!continued(&catalog, "manual") && continued(&catalog, "n1"));
    assert_eq!(catalog.resolve(Newest, Choice::None).unwrap().full.manifest.revision, 52);
}

/// Returns the revisions of the files that expire.
fn expired(catalog: &mut Catalog, schedule: &str, since_ms: Option<i64>) -> Vec<i64> {
    let names = catalog.remove_expired(DIR, schedule, since_ms);
    names.map(|name| Segment::parse(&name[folder(&name).len()..]).unwrap().revision).collect()
}

#[test]
fn cluster_name_covers_its_directories_unless_they_overlap() {
    let first = || Bucket::default().full("n1", "a", 10, 100).chain("a", &[10, 20]);
    let with = |id, time_ms| first().with_copy(&Bucket::default().full("n2", id, 30, time_ms), "ns/kv/second/");
    with("b", 300).check("ns/kv/", Newest, "second/n2 []");
    with("b", 300).check("ns/kv/", Time(150), "n1 [20]");
    with("b", 300).check(DIR, Newest, "n1 [20]");
    with("b", 300).check("ns/", Newest, "ns/kv/second/");
    with("b", 150).check("ns/kv/", Newest, "two different clusters match");
    with("b", 150).check("ns/kv/", Time(150), "two different clusters match");
    with("b", 150).check("ns/kv/", Time(180), "n1 [20]");
    let recreated = |revision| first().with_copy(&Bucket::default().full("n2", "b", revision, 300), "ns/kv/second/");
    recreated(1).check("ns/kv/", Revision(15), "n1 [20]");
    recreated(15).check("ns/kv/", Revision(15), "both have revision 15");
    let named = format!("{DIR}n1.snapshot");
    assert_eq!([scope(&named), scope(DIR), scope("a/b/c/")], ["ns/kv/", "ns/kv/", "a/b/c/"]);
    with("a", 300).check(&named, Time(300), "second/n2 []");
    with("b", 300).check(&named, Time(300), "n1 [20] Some(200)");
    for directory in ["", "copy/", "deltas/"] {
        Bucket::default().with_copy(&first(), directory).check(directory, Newest, "n1 [20]");
    }
}

#[test]
fn unexplained_object_causes_a_shortfall_only_if_it_may_hold_the_requested_state() {
    let select = |name: &str, target| {
        let mut bucket = Bucket::default().full("20270102T000000Z", "a", 10, 100).chain("a", &[10, 20]);
        bucket.0.insert(format!("{DIR}{name}"), Vec::new());
        let Selection { shortfalls, warnings, .. } = bucket.catalog().resolve(target, Choice::None).unwrap();
        [shortfalls, warnings].map(|texts| texts.iter().any(|text| text.contains(name)))
    };
    for name in ["deltas/x.segment", "x.json", "deltas/notes.json", "deltas/a/notes.txt"] {
        assert_eq!(select(name, Newest), [false, false], "{name}");
    }
    for name in ["deltas/a/1-2-3-4-5.segment", "x.snapshot", "x.snapshot.json", "20270103T000000Z.snapshot"] {
        assert_eq!([select(name, Newest), select(name, Time(150))], [[true, false], [false, true]], "{name}");
    }
    for name in ["deltas/a.json", "deltas/a/1-1.epoch", "20270101T000000Z.snapshot"] {
        assert_eq!(select(name, Newest), [false, true], "{name}");
    }
}

#[test]
fn files_expire_with_the_scheduled_backups_or_the_period() {
    let bucket = Bucket::default().full("manual", "b", 10, 100).full("n1", "b", 20, 200).full("n2", "b", 36, 360);
    let bucket = bucket.chain("a", &[1, 2]).chain("b", &[5, 12, 20, 35, 40]).chain("c", &[90, 91]);
    assert_eq!(expired(&mut bucket.catalog(), "n", None), [2, 12]);
    assert_eq!(expired(&mut bucket.catalog(), "n", Some(150)), [2]);
    assert_eq!(expired(&mut bucket.catalog(), "n", Some(5000)), [2, 12, 20, 35]);
    assert!(expired(&mut bucket.catalog(), "x", None).is_empty());
}

#[test]
fn time_inside_an_undated_backlog_is_rejected() {
    use quorate_client::proto::backup::{Delta, Row};
    let stop = |side_whole, earliest_ms| {
        let delta = Delta { revision: 9, time_ms: 9000, rows: vec![Row::default()], side_whole, earliest_ms, ..Delta::default() };
        crate::plan::stopping_point((1000, 5), &[delta], Time(5000))
    };
    assert!(stop(true, None).is_err_and(|why| why.contains("(revision 5) and ")) && stop(false, Some(0)).is_err());
    assert_eq!([stop(false, None), stop(true, Some(8900))], [Ok((1000, 5)), Ok((1000, 5))]);
}
