//! Runs a member with `--backup-url` through random mistakes: other clusters at its location, a lost disk, a missing
//! mount, replaced keys, and merges that are killed.
//!
//! Whenever the status is healthy, a restore with the configured keys must give the member's state. Every time that was
//! restorable must stay so. `MODEL_SEEDS=FIRST..END` runs other seeds.

use std::path::PathBuf;
use std::pin::pin;
use std::process::Command;
use std::slice::from_ref;
use std::task::{Context, Poll};
use std::time::Duration;

use harness::Member;
use jiff::Timestamp;
use process_tests::text;
use quorate_backup::StoreFlags;
use quorate_backup::store::Store;
use quorate_client::proto::etcdserverpb as pb;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use serde_json::Value;

use super::continuous::{client, member_with};

/// Enough files for a pack.
const MERGED_FILES: usize = 4;

type Keys = Vec<(Vec<u8>, Vec<u8>)>;

#[derive(Clone, Copy, Debug)]
enum Event {
    SecondCluster,
    Drill,
    EmptiedMember,
    MissingMount,
    RotatedKey,
    ReplacedKey,
    KilledMerge,
}

const EVENTS: [Event; 7] = [
    Event::SecondCluster,
    Event::Drill,
    Event::EmptiedMember,
    Event::MissingMount,
    Event::RotatedKey,
    Event::ReplacedKey,
    Event::KilledMerge,
];

struct Model {
    scratch: tempfile::TempDir,
    member: Member,
    random: StdRng,
    /// Times, and the states at them.
    past: Vec<(Timestamp, Keys)>,
    log: Vec<String>,
}

async fn all_keys(member: &Member) -> Keys {
    let all = pb::RangeRequest { key: vec![0].into(), range_end: vec![0].into(), ..Default::default() };
    let pairs = client(from_ref(member)).range(all).await.unwrap().kvs.into_iter().map(|pair| pair.decode().unwrap());
    pairs.map(|pair| (pair.key.to_vec(), pair.value.to_vec())).collect()
}

/// Waits until `member` reports an error with `reason`.
async fn fails_with(member: &Member, reason: &str) {
    member_with(from_ref(member), |backup| backup["error"].as_str().is_some_and(|error| error.contains(reason))).await;
}

impl Model {
    fn path(&self, name: &str) -> PathBuf {
        self.scratch.path().join(name)
    }

    fn write_key(&mut self, name: &str) {
        let key = self.random.random::<[u8; 32]>();
        std::fs::write(self.path("next-key"), key).unwrap();
        std::fs::rename(self.path("next-key"), self.path(name)).unwrap();
    }

    fn add_flags(&self, member: &mut Member, retention: &str) {
        member.args(["--backup-url", text(&self.path("store")), "--backup-keys", text(&self.path("keys"))]);
        member.args([format!("--backup-retention={retention}"), format!("--backup-full-interval={retention}")]);
    }

    async fn write(&mut self) {
        let (key, value) = (format!("key-{}", self.random.random_range(0..4)), self.random.random::<u64>().to_string());
        client(from_ref(&self.member))
            .put(pb::PutRequest { key: key.into(), value: value.into(), ..Default::default() })
            .await
            .unwrap();
    }

    /// Returns a stopped member with the state at `time`, restored with the keys in `keys`.
    fn restore(&self, time: Option<Timestamp>, keys: &str) -> Member {
        let member = Member::new(harness::quorate(), "restored");
        let mut command = Command::new(harness::quorate());
        command.args(["backups", "restore", text(&self.path("store")), "--keys", text(&self.path(keys))]);
        command.args(["--data-dir", text(&member.dir), "--name", &member.name, "--initial-advertise-peer-urls", &member.peer]);
        let output = command.args(time.map(|time| format!("--time={time}"))).output().unwrap();
        assert!(output.status.success(), "{time:?}: {output:?}\n{:#?}\n{}", self.log, self.member.log());
        member
    }

    async fn assert_restores(&self, time: Option<Timestamp>, keys: &str, expected: &Keys) {
        let mut restored = self.restore(time, keys);
        restored.start().assert_ready();
        assert_eq!(&all_keys(&restored).await, expected, "{time:?}: {:#?}", self.log);
    }

    /// Writes, waits for a healthy status that covers the write, and checks that claim.
    async fn check(&mut self) {
        self.write().await;
        // A restore to a time is accurate to 0.25 s.
        tokio::time::sleep(Duration::from_millis(300)).await;
        self.past.push((Timestamp::now(), all_keys(&self.member).await));
        tokio::time::sleep(Duration::from_millis(5)).await;
        self.write().await;
        let now = Timestamp::now();
        let covers = |time: &str| time.parse::<Timestamp>().unwrap() > now;
        let is_healthy = |backup: &Value| backup["error"].is_null() && backup["covered_until"].as_str().is_some_and(covers);
        member_with(from_ref(&self.member), is_healthy).await;
        self.assert_restores(None, "keys", &all_keys(&self.member).await).await;
    }

    /// Waits for a full backup that started after this call.
    async fn await_full_backup(&self) {
        let now = Timestamp::now();
        let is_new = |time: &str| time.parse::<Timestamp>().unwrap() > now;
        member_with(from_ref(&self.member), |backup| backup["last_full_backup"].as_str().is_some_and(is_new)).await;
    }

    async fn apply(&mut self, event: Event) {
        self.log.push(format!("{event:?}"));
        match event {
            Event::SecondCluster => {
                let mut other = Member::new(harness::quorate(), "other");
                other.start().assert_ready();
                other.stop();
                self.add_flags(&mut other, "5s");
                other.start().assert_ready();
                fails_with(&other, "another cluster").await;
                other.stop();
            }
            Event::Drill => {
                let mut copy = self.restore(None, "keys");
                self.add_flags(&mut copy, "5s");
                copy.start().assert_ready();
                fails_with(&copy, "may be a copy").await;
                copy.stop();
            }
            Event::EmptiedMember => {
                self.write().await;
                let state = all_keys(&self.member).await;
                self.member.stop();
                std::fs::remove_dir_all(&self.member.dir).unwrap();
                assert!(!self.member.start().wait().success() && self.member.log().contains("quorate backups restore"));
                let mut restored = self.restore(None, "keys");
                self.add_flags(&mut restored, "1h");
                restored.start().assert_ready();
                assert_eq!(all_keys(&restored).await, state);
                self.member = restored;
                super::continuous::backed_up(from_ref(&self.member)).await;
            }
            Event::MissingMount => {
                std::fs::rename(self.path("store"), self.path("unmounted")).unwrap();
                self.write().await;
                fails_with(&self.member, "lacks this cluster's backups").await;
                std::fs::rename(self.path("unmounted"), self.path("store")).expect("nothing was written to the mount point");
            }
            Event::RotatedKey => {
                std::fs::copy(self.path("keys/key"), self.path(&format!("keys/old-{}", self.log.len()))).unwrap();
                self.write_key("keys/key");
                self.await_full_backup().await;
                self.check().await;
                self.assert_restores(None, "keys/key", &all_keys(&self.member).await).await;
            }
            Event::ReplacedKey => {
                std::fs::copy(self.path("keys/key"), self.path("lost-key")).unwrap();
                self.write_key("keys/key");
                fails_with(&self.member, "--backup-keys lacks").await;
                std::fs::rename(self.path("lost-key"), self.path(&format!("keys/old-{}", self.log.len()))).unwrap();
                self.await_full_backup().await;
            }
            Event::KilledMerge => self.kill_merges().await,
        }
        self.check().await;
    }

    /// Merges the running history's files. Drops the merge after more and more steps, until one completes.
    async fn kill_merges(&mut self) {
        for _ in 0..MERGED_FILES {
            self.check().await;
        }
        let status = client(from_ref(&self.member)).status(pb::StatusRequest {}).await.unwrap();
        let directory = format!("deltas/{:016x}/", status.header.unwrap().cluster_id);
        let (time, state) = self.past[self.past.len() - MERGED_FILES].clone();
        for steps in (1..).map(|attempt| attempt * attempt) {
            let store = Store::open(&StoreFlags { folder: Some(self.path("store")), ..StoreFlags::default() }).unwrap();
            let (mut merge, mut polls) = (pin!(store.merge(&directory, 1)), 0..steps);
            let step = |context: &mut Context<'_>| match polls.next() {
                Some(_) => merge.as_mut().poll(context).map(Some),
                None => Poll::Ready(None),
            };
            let result = std::future::poll_fn(step).await;
            self.assert_restores(Some(time), "keys", &state).await;
            if result.transpose().unwrap().is_some() {
                break;
            }
        }
        let mut objects = self.path("store").join(&directory).read_dir().unwrap();
        assert!(objects.any(|entry| entry.unwrap().file_name().to_string_lossy().contains("-pack-")));
    }
}

async fn run(seed: u64) {
    let (scratch, member) = (tempfile::tempdir().unwrap(), Member::new(harness::quorate(), "m"));
    let mut model =
        Model { scratch, member, random: StdRng::seed_from_u64(seed), past: Vec::new(), log: vec![format!("seed {seed}")] };
    std::fs::create_dir(model.path("keys")).unwrap();
    model.write_key("keys/key");
    let mut member = Member::new(harness::quorate(), "production");
    model.add_flags(&mut member, "1h");
    member.start().assert_ready();
    model.member = member;
    super::continuous::backed_up(from_ref(&model.member)).await;
    model.check().await;
    for event in [EVENTS[seed as usize % EVENTS.len()], *EVENTS.choose(&mut model.random).unwrap()] {
        model.apply(event).await;
    }
    for (time, state) in &model.past {
        model.assert_restores(Some(*time), "keys", state).await;
    }
}

#[test]
fn healthy_status_means_that_the_configured_keys_restore_the_state() {
    super::model::for_each_seed("0..7", run);
}
