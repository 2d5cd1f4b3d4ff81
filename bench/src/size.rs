//! What grows with the data, and what does not: a cluster of three is filled, backed up, compacted, gets a lost member back and starts again, while
//! others put small values at a steady rate.
//!
//! Values are zeros unless asked otherwise: they take next to no disk once they are out of the log, so that a store may be larger than the disk
//! that is there.

use crate::Failure;
use crate::link::Link;
use crate::load::{self, Plan, Workload};
use crate::member::{self, Cluster, Program};
use crate::process::{self, MachineTime};
use clap::Args;
use quorate_proto::etcdserverpb::{self as pb, kv_client::KvClient, maintenance_client::MaintenanceClient};
use std::fs;
use std::future::Future;
use std::path::PathBuf;
use std::time::{Duration, Instant};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

#[derive(Args, Debug)]
pub struct Options {
    /// The server
    pub server: PathBuf,
    /// Sizes in GiB of values, each on a fresh cluster
    #[arg(long, value_delimiter = ',', default_value = "1,10")]
    pub sizes: Vec<u64>,
    #[arg(long, default_value_t = 8192)]
    pub value_size: usize,
    /// Values that do not compress
    #[arg(long)]
    pub random: bool,
    /// Begin each step with the members' files out of the page cache, where else a small store is and a large one is not
    #[arg(long)]
    pub cold: bool,
    /// The members' memory limit in MiB, if they are to have one
    #[arg(long)]
    pub limit: Option<u64>,
    /// Folder for data
    #[arg(long, default_value = "bench.data")]
    pub data: PathBuf,
    #[arg(long, default_value_t = 23_860)]
    pub port: u16,
}

/// Who puts meanwhile, and how often each.
const OTHERS: usize = 10;
const EVERY: Duration = Duration::from_millis(50);
/// How long they are watched while nothing else happens.
const QUIET: Duration = Duration::from_secs(10);
/// The member that is lost while the others are filled.
const LOST: usize = 2;

/// Measures and prints a table.
pub fn run(options: &Options) -> Result<(), Failure> {
    println!(
        "| GiB | what | it took, s | others' puts, p99 and longest, ms | anonymous memory and peak RSS of the largest member, MiB | read from the disk, GiB | steal, % |"
    );
    println!("|---|---|---|---|---|---|---|");
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?;
    for size in &options.sizes {
        let dir = std::path::absolute(&options.data)?.join("size");
        let _ = fs::remove_dir_all(&dir);
        let mut extra = vec!["--quota-backend-bytes=1099511627776".to_owned()];
        extra.extend(options.limit.map(|limit| format!("--memory-limit={limit}MiB")));
        let program = Program { name: "quorate".to_owned(), path: options.server.clone(), extra };
        let mut cluster = Cluster::start(&program, &dir, 3, options.port, None)?;
        measure(options, &runtime, &mut cluster, *size)?;
        cluster.remove()?;
    }
    Ok(())
}

fn measure(options: &Options, runtime: &tokio::runtime::Runtime, cluster: &mut Cluster, size: u64) -> Result<(), Failure> {
    let mut before = (cluster.usage()?, MachineTime::now());
    let mut tell = |cluster: &Cluster, what: &str, took: Duration, others: Option<[f64; 2]>| -> Result<(), Failure> {
        let others = others.map_or(String::new(), |[p99, longest]| format!("{p99:.1}, {longest:.0}"));
        let memory = cluster.memory()?;
        let now = (cluster.usage()?, MachineTime::now());
        // Members that started again count from nothing.
        let read = if others.is_empty() { now.0 } else { now.0 - before.0 }.read_bytes as f64 / f64::from(1 << 30);
        let (anonymous, peak, steal) = (memory.anonymous / 1024, memory.peak / 1024, now.1.steal_since(before.1));
        println!("| {size} | {what} | {:.1} | {others} | {anonymous}, {peak} | {read:.1} | {steal:.0} |", took.as_secs_f64());
        before = now;
        if options.cold {
            (0..=LOST).for_each(|member| process::evict(&cluster.data(member)));
        }
        Ok(())
    };
    cluster.stop_one(LOST)?;
    let all = cluster.link();
    let link = Link { endpoints: all.endpoints[..LOST].to_vec(), ..all };
    let keys = (size << 30) / options.value_size as u64;
    let fill = |keys| {
        let (value_size, zeros) = (options.value_size, !options.random);
        let plan =
            Plan { clients: 4, key_space: keys, value_size, zeros, seconds: 1e6, ..member::plan(Workload::Fill, link.clone()) };
        load::run(&plan, &mut ())?.flawless().map(drop)
    };
    let (took, others) = runtime.block_on(beside(&link, async { tokio::task::block_in_place(|| fill(keys)) }))?;
    tell(cluster, "filled", took, Some(others))?;
    let (took, others) = runtime.block_on(beside(&link, async {
        tokio::time::sleep(QUIET).await;
        Ok(())
    }))?;
    tell(cluster, "nothing", took, Some(others))?;
    let (took, others) = runtime.block_on(beside(&link, async {
        let mut kv = KvClient::new(link.connect(0).await?).max_decoding_message_size(usize::MAX);
        let (key, range_end) = ("/registry/".into(), "/registry0".into());
        kv.range(pb::RangeRequest { key, range_end, limit: 500, ..Default::default() }).await?;
        Ok(())
    }))?;
    tell(cluster, "a first page of 500 keys", took, Some(others))?;
    let (took, others) = runtime.block_on(beside(&link, async {
        let mut maintenance = MaintenanceClient::new(link.connect(1).await?).max_decoding_message_size(usize::MAX);
        let mut snapshot = maintenance.snapshot(pb::SnapshotRequest {}).await?.into_inner();
        while snapshot.message().await?.is_some() {}
        Ok(())
    }))?;
    tell(cluster, "a snapshot in etcd's format", took, Some(others))?;
    fill(keys / 10)?;
    let (took, others) = runtime.block_on(beside(&link, member::compact(&link)))?;
    tell(cluster, "a compaction of a tenth", took, Some(others))?;
    let (took, others) = runtime.block_on(beside(&link, async { tokio::task::block_in_place(|| cluster.start_one(LOST)) }))?;
    tell(cluster, "a lost member is back", took, Some(others))?;
    let took = cluster.restart()?;
    tell(cluster, "all members start again", took, None)?;
    println!("| {size} | on disk: {} MiB a member | | | | | |", process::disk_bytes(&cluster.data(0)) >> 20);
    Ok(())
}

/// Does `work` while others put: how long it took, and how long the slowest hundredth of their puts and the slowest of all, in milliseconds.
async fn beside(link: &Link, work: impl Future<Output = Result<(), Failure>>) -> Result<(Duration, [f64; 2]), Failure> {
    let (done, mut others) = (CancellationToken::new(), JoinSet::new());
    for n in 0..OTHERS {
        let (mut kv, done) = (KvClient::new(link.connect(n).await?), done.clone());
        others.spawn(async move {
            let (mut due, mut times) = (tokio::time::interval(EVERY), Vec::new());
            while !done.is_cancelled() {
                due.tick().await;
                let began = Instant::now();
                let key = format!("/others/{n}").into();
                kv.put(pb::PutRequest { key, value: vec![b'x'; 256].into(), ..Default::default() }).await?;
                times.push(began.elapsed().as_secs_f64() * 1e3);
            }
            Ok::<_, Failure>(times)
        });
    }
    let began = Instant::now();
    let worked = work.await;
    let took = began.elapsed();
    done.cancel();
    let mut times = Vec::new();
    while let Some(other) = others.join_next().await {
        times.extend(other??);
    }
    worked?;
    times.sort_by(f64::total_cmp);
    let at = |part: f64| times.get((times.len() as f64 * part) as usize).or(times.last()).copied().unwrap_or_default();
    Ok((took, [at(0.99), at(1.0)]))
}
