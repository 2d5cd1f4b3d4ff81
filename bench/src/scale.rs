//! Measures the same work on stores of several sizes, with values that do not compress.
//!
//! Only a small store fits the page cache, so each read is measured in a defined state of that
//! cache. Gets run with the store evicted, and again from the page cache. Earlier gets have
//! filled the member's own cache, as in a member that has served for a while. A snapshot, a
//! restore and a catch-up each start with their input evicted.
//!
//! The speed of a shared machine drifts within minutes, so the stores take turns in short rounds of requests.

use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use clap::Args;
use quorate_proto::etcdserverpb::{self as pb, kv_client::KvClient, maintenance_client::MaintenanceClient, request_op::Request};
use tokio::runtime::Runtime;
use tokio::task::JoinSet;
use tonic::transport::Channel;

use crate::Failure;
use crate::keys::{self, Random, scatter};
use crate::medians::{Figures, name_of, print_medians};
use crate::member::{Cluster, Program};
use crate::objects::wait_until_idle;
use crate::process::{Usage, device_writes, evict};
use crate::sampler::MemorySampler;
use crate::summary::median;

#[derive(Args, Debug)]
pub struct Options {
    /// Quorate's server binary
    server: PathBuf,
    /// Sizes of the values in MiB, at 250,000 keys per GiB; ratios are relative to the first
    #[arg(long, value_delimiter = ',', default_value = "2048,20480", value_parser = clap::value_parser!(u64).range(64..=1 << 24))]
    sizes: Vec<u64>,
    /// The member's --memory-limit in MiB, for all sizes
    #[arg(long, default_value_t = 8192)]
    memory_limit: u64,
    /// Skip the snapshot, the restore and the catch-up, which need space for a second copy
    #[arg(long)]
    no_copies: bool,
    /// A directory on a block device that nothing else writes to
    #[arg(long)]
    data: PathBuf,
    #[arg(long, default_value_t = 23_880)]
    port: u16,
}

const PREFIX: &str = "/registry/secrets/";
const KEYS_PER_GIB: u64 = 250_000;
const VALUE_BYTES: u64 = (1 << 30) / KEYS_PER_GIB / 8 * 8;
/// The updates that age a store, relative to its keys. A new store has no garbage to reclaim.
const AGEING_PERCENT: u64 = 25;
const HOT_KEYS: u64 = 1000;
const CYCLE_UPDATES: u64 = 3000;
/// These cycles write several times the largest file, which is the unit in which space is reclaimed.
const CYCLES: u64 = 40;
/// The turns of each store in one measurement. A round of updates has a compaction, and a round of gets from the disk an eviction.
const ROUNDS: u64 = 10;
/// Each store has two members with two ports each.
const PORTS_PER_STORE: u16 = 4;
/// After reading from the disk, a member passes its reads to other threads for up to this long.
const SLOW_READS_DRAIN: Duration = Duration::from_secs(3);
/// A member postpones reclaiming for up to this long.
const POSTPONED_RECLAIM: Duration = Duration::from_secs(2);
const RESTARTS: usize = 5;
const MAX_IN_FLIGHT: usize = 64;
/// Writes that are not measured go in transactions of this size, which is faster.
const PUTS_PER_TXN: usize = 16;

pub fn run(options: &Options) -> Result<(), Failure> {
    let keys_of = |mib: &u64| mib * KEYS_PER_GIB / 1024;
    // Every store gets the same number of measured requests.
    let round = options.sizes.iter().map(keys_of).min().unwrap_or(0) / 4 / ROUNDS;
    let mut benches = Vec::new();
    // Filling a large store would evict a small one from the page cache.
    for (mib, number) in options.sizes.iter().rev().zip(0..) {
        let mut bench = Bench::start(options, number)?;
        bench.prepare(keys_of(mib) - round * ROUNDS)?;
        benches.insert(0, bench);
    }
    measure_requests(&mut benches, round)?;
    let (mut columns, mut runs) = (Vec::new(), Vec::new());
    for (mut bench, mib) in benches.into_iter().zip(&options.sizes) {
        bench.measure_restart()?;
        if !options.no_copies {
            bench.measure_copies(&options.server)?;
        }
        let Bench { cluster, runtime, figures, .. } = bench;
        drop(runtime);
        cluster.remove()?;
        columns.push(PathBuf::from(if mib % 1024 == 0 { format!("{} GiB", mib / 1024) } else { format!("{mib} MiB") }));
        runs.push(vec![figures]);
    }
    print_medians(&columns, &runs);
    Ok(())
}

/// Runs [`ROUNDS`] rounds of `work` on each store in turn. Returns each member's usage, and the bytes written in its turns.
fn take_turns(benches: &mut [Bench], work: impl Fn(&mut Bench) -> Result<(), Failure>) -> Result<Vec<(Usage, u64)>, Failure> {
    // Background work that a member postpones until after its turn still counts for it.
    let settled = |benches: &[Bench]| {
        std::thread::sleep(POSTPONED_RECLAIM);
        benches
            .iter()
            .map(|bench| wait_until_idle(&bench.cluster).and_then(|_| bench.cluster.usage()))
            .collect::<Result<Vec<_>, _>>()
    };
    let (before, mut written) = (settled(benches)?, vec![0; benches.len()]);
    for _ in 0..ROUNDS {
        for (bench, written) in benches.iter_mut().zip(&mut written) {
            let before = device_writes(&bench.directory)?;
            work(bench)?;
            wait_until_idle(&bench.cluster)?;
            *written += device_writes(&bench.directory)? - before;
        }
    }
    Ok(settled(benches)?.into_iter().zip(before).map(|(after, before)| after - before).zip(written).collect())
}

/// Records the cost of `work`, which does `count` items of `puts_per_item` puts in each round.
fn measure_writes(
    benches: &mut [Bench],
    (name, item): (&str, &str),
    (count, puts_per_item): (u64, u64),
    work: impl Fn(&mut Bench) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let (costs, items) = (take_turns(benches, work)?, ROUNDS * count);
    for (bench, (usage, written)) in benches.iter_mut().zip(costs) {
        let bytes = (items * puts_per_item * VALUE_BYTES) as f64;
        bench.record(&format!("{name}, µs of CPU per {item}"), usage.cpu_us / items as f64);
        bench.record(&format!("{name}, bytes written per byte put"), written as f64 / bytes);
        eprintln!("{} keys: {name}, bytes read from the disk per byte put: {:.2}", bench.keys, usage.read_bytes as f64 / bytes);
    }
    Ok(())
}

/// Records the cost of `work`, which does `count` gets in each round.
fn measure_gets(
    benches: &mut [Bench],
    source: &str,
    count: u64,
    work: impl Fn(&mut Bench) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let costs = take_turns(benches, work)?;
    for (bench, (usage, _)) in benches.iter_mut().zip(costs) {
        bench.record(&format!("Get of any key from {source}, µs of CPU"), usage.cpu_us / (ROUNDS * count) as f64);
    }
    Ok(())
}

/// Measures each kind of request, with `round` requests in a round.
fn measure_requests(benches: &mut [Bench], round: u64) -> Result<(), Failure> {
    let update = |bench: &mut Bench| bench.cycle(round, bench.keys, 1);
    // A cycle compacts the updates of the one before, and those of the ageing grow with the store.
    benches.iter_mut().try_for_each(update)?;
    benches.iter().try_for_each(|bench| wait_until_idle(&bench.cluster).map(drop))?;
    let samplers: Vec<_> = benches.iter().map(|bench| MemorySampler::start(bench.cluster.pids())).collect();
    measure_writes(benches, ("Update of any key, with compactions", "put"), (round, 1), update)?;

    let cycles = |bench: &mut Bench, count| (0..count).try_for_each(|_| bench.cycle(CYCLE_UPDATES, HOT_KEYS, 1));
    // The first cycles still reclaim old files, to make room for their own garbage.
    benches.iter_mut().try_for_each(|bench| cycles(bench, CYCLES))?;
    measure_writes(benches, ("Compaction cycle", "cycle"), (CYCLES / ROUNDS, CYCLE_UPDATES), |bench| {
        cycles(bench, CYCLES / ROUNDS)
    })?;
    measure_writes(benches, ("Create", "put"), (round, 1), |bench| {
        bench.keys += round;
        bench.put((bench.keys - round..bench.keys).collect(), 1)
    })?;

    let get_any = |bench: &mut Bench, count| {
        let numbers = bench.choose(count, bench.keys);
        bench.get(&numbers)
    };
    benches.iter_mut().try_for_each(|bench| get_any(bench, 2 * ROUNDS * round))?;
    measure_gets(benches, "the disk", round, |bench| bench.evict().and_then(|()| get_any(bench, round)))?;
    let get_same = |bench: &mut Bench| {
        let mut random = Random::new(2);
        bench.get(&(0..ROUNDS * round).map(|_| random.below(bench.keys)).collect::<Vec<_>>())
    };
    // The member's own cache answers some reads of the first pass, so the second still reads from the disk.
    (0..2).try_for_each(|_| benches.iter_mut().try_for_each(get_same))?;
    std::thread::sleep(SLOW_READS_DRAIN);
    measure_gets(benches, "the page cache", ROUNDS * round, get_same)?;
    for (bench, sampler) in benches.iter_mut().zip(samplers) {
        bench.record("Peak anonymous memory, MiB", sampler.finish()? as f64 / 1024.0);
    }
    Ok(())
}

struct Bench {
    cluster: Cluster,
    directory: PathBuf,
    runtime: Runtime,
    kv: KvClient<Channel>,
    /// The store has the keys with a number below this.
    keys: u64,
    random: Random,
    figures: Figures,
}

impl Bench {
    /// Starts the empty member of the store `number`.
    fn start(options: &Options, number: u16) -> Result<Self, Failure> {
        let extra = vec![format!("--quota-backend-bytes={}", 1_u64 << 45), format!("--memory-limit={}MiB", options.memory_limit)];
        let program = Program { name: name_of(&options.server), path: options.server.clone(), extra };
        let directory = std::path::absolute(&options.data)?.join(format!("scale-{number}"));
        let _ = fs::remove_dir_all(&directory);
        let runtime = crate::runtime()?;
        let cluster = Cluster::start(&program, &directory, 1, options.port + PORTS_PER_STORE * number, None)?;
        let kv = KvClient::new(runtime.block_on(cluster.link().connect(0))?);
        Ok(Self { cluster, directory, runtime, kv, keys: 0, random: Random::new(1), figures: Figures::new() })
    }

    /// Fills the store with `keys` keys, and ages it.
    fn prepare(&mut self, keys: u64) -> Result<(), Failure> {
        let began = Instant::now();
        self.put((0..keys).collect(), PUTS_PER_TXN)?;
        eprintln!("{keys} keys: filled after {:.0?}", began.elapsed());
        self.keys = keys;
        for _ in 0..AGEING_PERCENT {
            self.cycle(keys / 100, keys, PUTS_PER_TXN)?;
        }
        eprintln!("{keys} keys: aged after {:.0?}", began.elapsed());
        Ok(())
    }

    fn measure_restart(&mut self) -> Result<(), Failure> {
        self.disconnect()?;
        let times = (0..RESTARTS).map(|_| Ok(self.cluster.restart()?.as_secs_f64() * 1e3)).collect::<Result<_, Failure>>()?;
        self.record("Restart, ms", median(times).unwrap_or_default());
        self.connect(0)
    }

    /// Saves a snapshot, replaces the store with it, and adds a member. At most two copies exist at a time.
    fn measure_copies(&mut self, server: &Path) -> Result<(), Failure> {
        let snapshot = self.directory.join("snapshot");
        self.measure_copy("Snapshot to a file", |bench| bench.runtime.block_on(save(&bench.cluster, &snapshot)))?;
        self.disconnect()?;
        self.cluster.stop()?;
        fs::remove_dir_all(self.cluster.data(0))?;
        self.measure_copy("Restore to the first read", |bench| {
            let peer = &bench.cluster.peer_link().endpoints[0];
            let mut restore = Command::new(server);
            restore.args(["snapshot", "restore"]).arg(&snapshot).arg("--data-dir").arg(bench.cluster.data(0));
            restore.args(["--name", "m0", "--initial-cluster", &format!("m0={peer}"), "--initial-advertise-peer-urls", peer]);
            if !restore.stdout(Stdio::null()).status()?.success() {
                return Err("the restore failed".into());
            }
            bench.cluster.start_one(0)
        })?;
        fs::remove_file(&snapshot)?;
        self.measure_copy("Catch-up of a new member", |bench| bench.cluster.add_member())?;
        self.connect(1)?;
        match self.count()? {
            keys if keys == self.keys => Ok(()),
            keys => Err(format!("the new member has {keys} of {} keys", self.keys).into()),
        }
    }

    fn measure_copy(&mut self, name: &str, copy: impl FnOnce(&mut Self) -> Result<(), Failure>) -> Result<(), Failure> {
        wait_until_idle(&self.cluster)?;
        self.evict()?;
        let (before, began) = (device_writes(&self.directory)?, Instant::now());
        copy(self)?;
        let (seconds, bytes) = (began.elapsed().as_secs_f64(), (self.keys * VALUE_BYTES) as f64);
        wait_until_idle(&self.cluster)?;
        self.record(&format!("{name}, s per GiB"), seconds / bytes * f64::from(1 << 30));
        self.record(&format!("{name}, GiB written per GiB"), (device_writes(&self.directory)? - before) as f64 / bytes);
        Ok(())
    }

    fn record(&mut self, label: &str, value: f64) {
        eprintln!("{} keys: {label}: {value:.2}", self.keys);
        self.figures.push((label.to_owned(), value));
    }

    fn evict(&self) -> Result<(), Failure> {
        rustix::fs::syncfs(File::open(&self.directory)?)?;
        evict(&self.directory);
        Ok(())
    }

    fn connect(&mut self, member: usize) -> Result<(), Failure> {
        self.kv = KvClient::new(self.runtime.block_on(self.cluster.link().connect(member))?);
        Ok(())
    }

    /// Closes the connections, for which a stopping member would wait.
    fn disconnect(&mut self) -> Result<(), Failure> {
        self.runtime = crate::runtime()?;
        Ok(())
    }

    fn choose(&mut self, count: u64, among: u64) -> Vec<u64> {
        (0..count).map(|_| self.random.below(among)).collect()
    }

    fn count(&mut self) -> Result<u64, Failure> {
        let range_end = keys::prefix_end(PREFIX.as_bytes());
        let request = pb::RangeRequest { key: PREFIX.into(), range_end, count_only: true, ..Default::default() };
        Ok(self.runtime.block_on(self.kv.range(request))?.get_ref().count.try_into()?)
    }

    /// Updates random keys with a number below `among`, and then compacts the history before these updates.
    fn cycle(&mut self, updates: u64, among: u64, per_request: usize) -> Result<(), Failure> {
        let request = pb::RangeRequest { key: PREFIX.into(), ..Default::default() };
        let revision = self.runtime.block_on(self.kv.range(request))?.into_inner().header.unwrap_or_default().revision;
        let mut numbers = self.choose(updates, among);
        if per_request > 1 {
            // A transaction must not put a key twice.
            numbers.sort_unstable();
            numbers.dedup();
            numbers.sort_unstable_by_key(|number| scatter(number ^ revision as u64));
        }
        self.put(numbers, per_request)?;
        self.runtime.block_on(self.kv.compact(pb::CompactionRequest { revision, physical: true }))?;
        Ok(())
    }

    fn put(&mut self, numbers: Vec<u64>, per_request: usize) -> Result<(), Failure> {
        let calls = numbers.chunks(per_request).map(|numbers| {
            let mut put = |number: &u64| {
                let value = (0..VALUE_BYTES / 8).flat_map(|_| self.random.below(u64::MAX).to_le_bytes()).collect::<Vec<u8>>();
                pb::PutRequest { key: key(*number), value: value.into(), ..Default::default() }
            };
            let (mut kv, mut puts) = (self.kv.clone(), numbers.iter().map(&mut put).collect::<Vec<_>>());
            async move {
                if puts.len() == 1 {
                    return Ok(kv.put(puts.remove(0)).await.map(drop)?);
                }
                let success = puts.into_iter().map(|put| pb::RequestOp { request: Some(Request::RequestPut(put)) }).collect();
                Ok(kv.txn(pb::TxnRequest { success, ..Default::default() }).await.map(drop)?)
            }
        });
        self.runtime.block_on(run_calls(calls))
    }

    fn get(&self, numbers: &[u64]) -> Result<(), Failure> {
        self.runtime.block_on(run_calls(numbers.iter().map(|&number| {
            let mut kv = self.kv.clone();
            async move {
                let response = kv.range(pb::RangeRequest { key: key(number), ..Default::default() }).await?;
                if response.get_ref().kvs.len() == 1 { Ok(()) } else { Err(format!("key {number} is missing").into()) }
            }
        })))
    }
}

/// Returns the key of `number`. Consecutive numbers give keys in random order.
fn key(number: u64) -> bytes::Bytes {
    keys::key(PREFIX, scatter(number), 0)
}

async fn run_calls(calls: impl Iterator<Item: Future<Output = Result<(), Failure>> + Send + 'static>) -> Result<(), Failure> {
    let mut running = JoinSet::new();
    for call in calls {
        if running.len() == MAX_IN_FLIGHT {
            running.join_next().await.transpose()?.transpose()?;
        }
        running.spawn(call);
    }
    running.join_all().await.into_iter().collect()
}

/// Writes a snapshot in etcd's format to `path`, as `etcdctl snapshot save` does.
async fn save(cluster: &Cluster, path: &Path) -> Result<(), Failure> {
    let mut client = MaintenanceClient::new(cluster.link().connect(0).await?).max_decoding_message_size(usize::MAX);
    let (mut parts, mut file) = (client.snapshot(pb::SnapshotRequest {}).await?.into_inner(), File::create(path)?);
    while let Some(part) = parts.message().await? {
        file.write_all(&part.blob)?;
    }
    Ok(file.sync_all()?)
}
