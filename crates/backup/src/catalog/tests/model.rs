//! Compares restores of files without positions with a model, over random histories of writes, outages, pruning,
//! restores and recoveries.

use quorate_client::proto::backup::Delta;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::*;
use crate::plan::stopping_point;
use crate::restore_plan::RestoreWindow;

#[derive(Default)]
struct Model {
    bucket: Bucket,
    now_ms: i64,
    directory: u32,
    id: u64,
    revision: i64,
    /// The cluster ID and revision from each time on.
    truth: BTreeMap<i64, (u64, i64)>,
    is_agent_running: bool,
    last_file: Option<Segment>,
    backlog: Vec<Delta>,
    /// The content of each file, by `own` minus one.
    contents: Vec<Vec<Delta>>,
}

impl Model {
    fn place(&self) -> (String, String) {
        (format!("ns/kv/{}/", self.directory), format!("{:x}", self.id))
    }

    fn write(&mut self) {
        self.revision += 1;
        self.truth.insert(self.now_ms, (self.id, self.revision));
        self.backlog.push(Delta { revision: self.revision, time_ms: self.now_ms, ..Delta::default() });
    }

    fn clock_ms(&self) -> i64 {
        *self.truth.last_key_value().unwrap().0
    }

    fn upload(&mut self) {
        let (directory, id) = self.place();
        if self.last_file.is_none() {
            self.backlog = vec![Delta { revision: self.revision, time_ms: self.clock_ms(), ..Delta::default() }];
        }
        for deltas in std::mem::take(&mut self.backlog).chunks(3) {
            self.contents.push(deltas.to_vec());
            let (after, previous) = self.last_file.map_or((self.revision, 0), |last| (last.revision, last.own));
            let Delta { revision, time_ms, .. } = *deltas.last().unwrap();
            let file = self.last_file.insert(Segment {
                after,
                revision,
                time_ms,
                previous,
                own: self.contents.len() as u64,
                ..Segment::default()
            });
            self.bucket.0.insert(format!("{}{file}", segment_directory(&directory, &id)), Vec::new());
        }
        let coverage =
            Coverage { file: self.last_file.unwrap().to_string(), since: 0, covered_ms: self.now_ms, ..Coverage::default() };
        self.bucket.0.insert(coverage_name(&directory, &id), serde_json::to_vec(&coverage).unwrap());
    }

    fn back_up(&mut self) {
        let ((directory, cluster_id), schedule) = (self.place(), Some("s".into()));
        let manifest = Manifest {
            revision: self.revision,
            time_ms: self.clock_ms(),
            covered_ms: self.now_ms,
            cluster_id,
            schedule,
            ..Manifest::default()
        };
        self.bucket.add_manifest(&format!("{directory}{}.snapshot", self.now_ms), &manifest);
    }

    /// Prunes, and asserts that every later time stays restorable.
    fn prune(&mut self, since_ms: i64) {
        let before = self.bucket.catalog();
        for name in self.bucket.catalog().remove_expired(&self.place().0, "s", Some(since_ms)) {
            self.bucket.0.remove(&name);
        }
        let after = self.bucket.catalog();
        let (before, after) = (windows(&before), windows(&after));
        for time_ms in since_ms..self.now_ms {
            assert_eq!(is_advertised(&after, time_ms), is_advertised(&before, time_ms), "pruned {time_ms}");
        }
    }

    fn step(&mut self, random: &mut StdRng) {
        self.now_ms += random.random_range(1..4);
        match random.random_range(0..40) {
            0..16 => self.write(),
            16..28 if self.is_agent_running => self.upload(),
            28..33 => self.back_up(),
            33 | 34 => self.is_agent_running ^= true,
            // A compaction overtakes the agent.
            35 => self.last_file = None,
            // A restore, a quorum recovery that may lower the revision, or a recreated cluster.
            36 => {
                let kind = random.random_range(0..3);
                if kind != 0 {
                    (self.id, self.revision) = (self.id + 1, random.random_range(0..self.revision + 20));
                }
                (self.directory, self.last_file) = (self.directory + u32::from(kind != 1), None);
                self.write();
            }
            37 => self.prune(self.now_ms - random.random_range(0..60)),
            38 => {
                let name = self.bucket.0.keys().nth(random.random_range(0..=self.bucket.0.len())).cloned();
                self.bucket.0.retain(|other, _| Some(other) != name.as_ref() || other.ends_with(".snapshot"));
            }
            _ => {}
        }
    }

    /// Returns the cluster ID and revision that replaying the selected files gives.
    fn replay(&self, Selection { full, segments, .. }: &Selection, time_ms: i64) -> (u64, i64) {
        let mut reached = (full.manifest.time_ms, full.manifest.revision);
        for file in segments {
            assert!(file.after <= reached.1, "a gap before {file}");
            reached = stopping_point(reached, &self.contents[file.own as usize - 1], Time(time_ms)).unwrap();
        }
        (u64::from_str_radix(&full.manifest.cluster_id, 16).unwrap(), reached.1)
    }
}

fn windows(catalog: &Catalog) -> Vec<RestoreWindow> {
    let timeline = timeline::Timeline::new(catalog, &catalog.histories);
    catalog.histories.iter().flat_map(|history| timeline.windows(history)).collect()
}

fn is_advertised(windows: &[RestoreWindow], time_ms: i64) -> bool {
    let time = format_time(time_ms);
    windows.iter().any(|window| (&window.from..=&window.until).contains(&&time))
}

#[test]
fn restore_equals_the_model_or_is_rejected_outside_the_windows() {
    let (mut exact, mut short, mut rejected) = (0, 0, 0);
    for seed in 0..150 {
        let (mut random, mut model) = (StdRng::seed_from_u64(seed), Model { is_agent_running: true, ..Model::default() });
        model.now_ms = 1;
        model.write();
        (0..120).for_each(|_| model.step(&mut random));
        let catalog = model.bucket.catalog();
        let windows = windows(&catalog);
        let truth = |time_ms: i64| *model.truth.range(..=time_ms).next_back().unwrap().1;
        for time_ms in 1..model.now_ms + 3 {
            let result = catalog.resolve(Time(time_ms), Choice::None);
            let is_exact = result.as_ref().is_ok_and(|selection| selection.ends_early_ms.is_none());
            assert_eq!(is_exact, is_advertised(&windows, time_ms), "seed {seed} at {time_ms}: {result:?}");
            let Ok(selection) = result else {
                rejected += 1;
                continue;
            };
            assert_eq!(
                model.replay(&selection, time_ms),
                truth(selection.ends_early_ms.unwrap_or(time_ms)),
                "seed {seed} at {time_ms}"
            );
            let is_after_all = || catalog.fulls().all(|full| full.manifest.time_ms < time_ms);
            assert!(is_exact || is_after_all(), "seed {seed} at {time_ms}");
            *(if is_exact { &mut exact } else { &mut short }) += 1;
        }
    }
    assert!(exact > 1000 && short > 100 && rejected > 1000, "{exact} {short} {rejected}");
}
