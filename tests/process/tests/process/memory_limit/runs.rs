//! Members stay within their cgroups under heavy operations, restarts and backups, and lose no write.
//!
//! `MEMORY_SEED` draws the order of the steps, their sizes and the restarts. `RELEASE_BIN` is the server.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::process::Command;
use std::time::{Duration, Instant};

use bytes::Bytes;
use harness::Member;
use jiff::Timestamp;
use process_tests::backup::{Bucket, Place};
use process_tests::text;
use quorate_client::proto::etcdserverpb as pb;
use quorate_client::{Client, Config};
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use serde_json::Value;

use super::cluster::{Cluster, MEMBERS, client, retry, wait_until};
use super::steps::{DOOMED, KEPT, STEPS, Size, count, fill, fill_large, fill_leases, force_after_deletion};

const USUAL: Size = Size { keys: 100_000, bytes: 25 << 20 };

/// Ten times as many exceed what 64 MiB allow.
const USUAL_LEASES: usize = 15_000;

/// The small writes that go on during all steps.
#[derive(Default)]
struct Ledger {
    acknowledged: RefCell<BTreeSet<Bytes>>,
    longest_wait: Cell<Duration>,
}

impl Ledger {
    async fn write(&self, client: &Client) -> ! {
        loop {
            let key = Bytes::from(format!("ledger/{}", self.acknowledged.borrow().len()));
            let began = Instant::now();
            retry(async || client.put(pb::PutRequest { key: key.clone(), ..Default::default() }).await).await;
            self.longest_wait.update(|longest| longest.max(began.elapsed()));
            self.acknowledged.borrow_mut().insert(key);
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    /// Asserts that `client` sees every acknowledged write, `kept` kept keys and no deleted key.
    async fn check(&self, client: &Client, kept: usize) {
        let acknowledged = self.acknowledged.borrow().clone();
        let all = pb::RangeRequest { key: "ledger/".into(), range_end: "ledger0".into(), ..Default::default() };
        let found =
            retry(async || client.range(all.clone()).await).await.kvs.into_iter().map(|kv| kv.decode().unwrap().key).collect();
        assert_eq!(acknowledged.difference(&found).next(), None, "an acknowledged write is lost");
        assert_eq!((count(client, KEPT).await.0, count(client, DOOMED).await.0), (kept, 0));
    }
}

/// Restarts nobody, one member or all of them, within the first seconds.
async fn disturb(cluster: &Cluster, mut random: StdRng) {
    tokio::time::sleep(Duration::from_millis(random.random_range(0..2000))).await;
    let first = random.random_range(0..MEMBERS);
    (0..[0, 1, MEMBERS][random.random_range(0..3)]).for_each(|offset| cluster.restart((first + offset) % MEMBERS));
}

async fn run_steps(cluster: &Cluster, ledger: &Ledger, scale: usize, random: &mut StdRng) -> usize {
    let size = |random: &mut StdRng| {
        let percent = scale * random.random_range(80..=120);
        Size { keys: USUAL.keys * percent / 100, bytes: USUAL.bytes * percent / 100 }
    };
    let Size { keys, bytes } = size(random);
    fill(&cluster.client, "kept/small/", keys / 10, &[], random).await;
    let kept = keys / 10 + fill_large(&cluster.client, "kept/large/", bytes, random).await;
    println!("{} idle leases", fill_leases(&cluster.client, scale * USUAL_LEASES).await);
    let mut steps = STEPS;
    steps.shuffle(random);
    for step in steps {
        let (size, began, restarts) = (size(random), Instant::now(), disturb(cluster, StdRng::from_rng(random)));
        step.run(cluster, size, random, restarts).await;
        for index in 0..MEMBERS {
            ledger.check(&cluster.client_of(index), kept).await;
        }
        let (peak, wait) = (cluster.peak_bytes.take() >> 20, ledger.longest_wait.take());
        println!("{step:?}, {size:?}: {:.0?}, peak {peak} MiB, longest write {wait:.1?}", began.elapsed());
    }
    let revision = count(&cluster.client, DOOMED).await.1;
    let hash = async |index| retry(async || cluster.client_of(index).hash_kv(pb::HashKvRequest { revision }).await).await.hash;
    let hashes = futures::future::join_all((0..MEMBERS).map(hash)).await;
    assert_eq!(hashes, [hashes[0]; MEMBERS], "the members differ");
    // The sweep goes on during the last backup and the restore.
    cluster.client.compact(pb::CompactionRequest { revision, physical: false }).await.unwrap();
    kept
}

async fn is_backed_up(url: &str, time: Timestamp) -> bool {
    let Ok(page) = quorate_client::page(&Config::new([url]), url, "/debug/quorate").await else { return false };
    let status: Value = serde_json::from_str(&page).unwrap();
    status["backup"]["covered_until"].as_str().is_some_and(|covered| covered.parse::<Timestamp>().unwrap() > time)
}

fn restore(cluster: &Cluster, bucket: &Place) -> Member {
    let mut member = Member::new(harness::required_path("RELEASE_BIN"), "restored");
    let output = Command::new(&member.program)
        .env_clear()
        .envs(bucket.environment.iter().cloned())
        .env("AWS_EC2_METADATA_DISABLED", "true")
        .args(["backups", "restore", &cluster.backup_url, "--data-dir", text(&member.dir), "--name", &member.name])
        .args(["--initial-advertise-peer-urls", &member.peer, "--initial-cluster", &harness::initial_cluster([&member])])
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    member.start().assert_ready();
    member
}

async fn run(limit_mib: usize, scale: usize) {
    let seed: u64 = std::env::var("MEMORY_SEED").map_or(1, |seed| seed.parse().expect("MEMORY_SEED is a number"));
    let mut random = StdRng::seed_from_u64(seed << 16 | (limit_mib + scale) as u64);
    let folder = tempfile::tempdir().unwrap();
    let bucket = Bucket::s3(folder.path()).await;
    let (cluster, ledger) = (Cluster::start(limit_mib << 20, &bucket.place), Ledger::default());
    let work = async {
        let kept = tokio::select! { kept = run_steps(&cluster, &ledger, scale, &mut random) => kept, never = ledger.write(&cluster.client) => never };
        let now = Timestamp::now();
        let is_covered = async |index| is_backed_up(&cluster.url(index), now).await;
        wait_until("all writes are backed up", async || {
            futures::future::join_all((0..MEMBERS).map(is_covered)).await.contains(&true)
        })
        .await;
        kept
    };
    let kept = tokio::select! { kept = work => kept, never = cluster.guard() => never };
    let restored = restore(&cluster, &bucket.place);
    ledger.check(&client([restored.client.clone()]), kept).await;
    let forced = async {
        force_after_deletion(&cluster, scale * USUAL.keys, &mut random).await;
        ledger.check(&cluster.client_of(0), kept).await;
    };
    tokio::select! { () = forced => {}, never = cluster.guard() => never }
    cluster.assert_healthy();
}

macro_rules! runs {
    ($($name:ident: $limit_mib:literal, $scale:literal;)*) => {$(
        #[tokio::test(flavor = "multi_thread")]
        #[ignore = "needs root, RELEASE_BIN and S3_SERVER"]
        async fn $name() {
            run($limit_mib, $scale).await;
        }
    )*};
}

runs! {
    usual_size_in_64_mib: 64, 1;
    usual_size_in_128_mib: 128, 1;
    usual_size_in_512_mib: 512, 1;
    tenfold_size_in_64_mib: 64, 10;
    tenfold_size_in_96_mib: 96, 10;
    tenfold_size_in_128_mib: 128, 10;
    tenfold_size_in_512_mib: 512, 10;
}
