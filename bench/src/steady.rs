//! Measures an old store over cycles of updates and compactions, with values that do not compress.
//!
//! Most objects are static. As with kube-apiserver, a `prev_kv` watch follows the updates, and each
//! compaction keeps one cycle of history.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use quorate_proto::etcdserverpb::{self as pb, kv_client::KvClient, watch_client::WatchClient, watch_request::RequestUnion};
use tokio::task::JoinSet;
use tokio_stream::StreamExt;
use tonic::transport::Channel;

use crate::Failure;
use crate::keys::{self, Random, scatter};
use crate::medians::{Figures, name_of, print_medians};
use crate::member::{Cluster, Program};
use crate::objects::wait_until_idle;
use crate::process::device_writes;

#[derive(Args, Debug)]
pub struct Options {
    /// Server binaries; ratios are relative to the first
    #[arg(required = true)]
    servers: Vec<PathBuf>,
    /// Sizes of the live data in MiB
    #[arg(long, value_delimiter = ',', default_value = "400,4096", value_parser = clap::value_parser!(u64).range(16..))]
    sizes: Vec<u64>,
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u64).range(1..))]
    cycles: u64,
    /// Updates per second
    #[arg(long, default_value_t = 500, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    rate: u32,
    /// A directory on a block device that nothing else writes to
    #[arg(long)]
    data: PathBuf,
    #[arg(long, default_value_t = 23_880)]
    port: u16,
}

const PREFIX: &str = "/registry/secrets/";
const VALUE_BYTES: u64 = 8000;
const HOT_OBJECTS: u64 = 1000;
const CYCLE_UPDATES: u64 = 3000;
/// The share of the updates that go to any object instead of a hot one.
const STATIC_PERCENT: u64 = 2;
/// The updates that age the store before the measurement, relative to its objects.
const AGEING_PERCENT: u64 = 25;
const MAX_IN_FLIGHT: usize = 64;
const UPDATES_PER_DISK_SAMPLE: usize = 25;

pub fn run(options: &Options) -> Result<(), Failure> {
    let mut runs = vec![vec![Figures::new()]; options.servers.len()];
    for mib in &options.sizes {
        for (path, runs) in options.servers.iter().zip(&mut runs) {
            let extra = vec![format!("--quota-backend-bytes={}", (2 * mib + 1024) << 20)];
            let program = Program { name: name_of(path), path: path.clone(), extra };
            let directory = std::path::absolute(&options.data)?.join("steady");
            let _ = std::fs::remove_dir_all(&directory);
            let cluster = Cluster::start(&program, &directory, 1, options.port, None)?;
            let figures = crate::runtime()?.block_on(measure(options, &cluster, *mib))?;
            eprintln!("{}, {mib} MiB: {figures:.1?}", program.name);
            runs[0].extend(figures.map(|(label, value)| (format!("{mib} MiB: {label}"), value)));
            cluster.remove()?;
        }
    }
    print_medians(&options.servers, &runs);
    Ok(())
}

async fn measure(options: &Options, cluster: &Cluster, mib: u64) -> Result<[(&'static str, f64); 3], Failure> {
    let (channel, objects, mut random) = (cluster.link().connect(0).await?, (mib << 20) / VALUE_BYTES, Random::new(1));
    let mut writer = Writer { cluster, kv: KvClient::new(channel.clone()), values: Random::new(2), revision: 1, peak_disk: 0 };
    writer.put(0..objects, None).await?;
    for _ in 0..(objects * AGEING_PERCENT / 100).div_ceil(CYCLE_UPDATES) {
        writer.cycle(|| random.below(objects), None).await?;
    }
    let mut choose = || if random.below(100) < STATIC_PERCENT { random.below(objects) } else { random.below(HOT_OBJECTS) };
    for _ in 0..3 {
        writer.cycle(&mut choose, None).await?;
    }

    let (cpu_before, written_before) = (wait_until_idle(cluster)?, device_writes(&options.data)?);
    let updates = options.cycles * CYCLE_UPDATES;
    let watch = tokio::spawn(watch(channel, writer.revision + 1, updates));
    for _ in 0..options.cycles {
        writer.cycle(&mut choose, Some(Duration::from_secs(1) / options.rate)).await?;
    }
    tokio::time::timeout(Duration::from_secs(60), watch).await???;
    let (cpu, written) = (wait_until_idle(cluster)? - cpu_before, device_writes(&options.data)? - written_before);
    Ok([
        ("bytes written per byte put", written as f64 / (updates * VALUE_BYTES) as f64),
        ("peak disk, MiB", writer.peak_disk as f64 / f64::from(1 << 20)),
        ("CPU per cycle, ms", cpu / 1000.0 / options.cycles as f64),
    ])
}

struct Writer<'a> {
    cluster: &'a Cluster,
    kv: KvClient<Channel>,
    values: Random,
    revision: i64,
    /// The largest data directory during paced writes.
    peak_disk: u64,
}

impl Writer<'_> {
    /// Writes `objects`, one per `interval` or else as fast as possible.
    async fn put(&mut self, objects: impl Iterator<Item = u64>, interval: Option<Duration>) -> Result<(), Failure> {
        let (mut calls, mut ticks) = (JoinSet::new(), interval.map(tokio::time::interval));
        for (count, object) in objects.enumerate() {
            if let Some(ticks) = &mut ticks {
                ticks.tick().await;
                if count % UPDATES_PER_DISK_SAMPLE == 0 {
                    self.peak_disk = self.peak_disk.max(self.cluster.disk_bytes());
                }
            }
            if calls.len() == MAX_IN_FLIGHT {
                calls.join_next().await.transpose()?.transpose()?;
            }
            let value = (0..VALUE_BYTES / 8).flat_map(|_| self.values.below(u64::MAX).to_le_bytes()).collect();
            let (mut kv, key) = (self.kv.clone(), keys::key(PREFIX, scatter(object), 0));
            calls.spawn(async move { kv.put(pb::PutRequest { key, value, ..Default::default() }).await.map(drop) });
            self.revision += 1;
        }
        Ok(calls.join_all().await.into_iter().collect::<Result<(), _>>()?)
    }

    /// Runs one cycle of updates, and then compacts the history before it.
    async fn cycle(&mut self, mut choose: impl FnMut() -> u64, interval: Option<Duration>) -> Result<(), Failure> {
        let revision = self.revision;
        self.put((0..CYCLE_UPDATES).map(|_| choose()), interval).await?;
        // A real cycle lasts minutes, so its compaction ends long before the next one.
        self.kv.compact(pb::CompactionRequest { revision, physical: true }).await?;
        Ok(())
    }
}

/// Receives `events` events from `start_revision` on.
async fn watch(channel: Channel, start_revision: i64, mut events: u64) -> Result<(), Failure> {
    let (key, range_end) = (PREFIX.into(), keys::prefix_end(PREFIX.as_bytes()));
    let create = pb::WatchCreateRequest { key, range_end, start_revision, prev_kv: true, ..Default::default() };
    let requests = tokio_stream::once(pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) });
    let mut client = WatchClient::new(channel).max_decoding_message_size(usize::MAX);
    let mut responses = client.watch(requests.chain(tokio_stream::pending())).await?.into_inner();
    while events > 0 {
        let response = responses.message().await?.filter(|response| !response.canceled).ok_or("the watch ended early")?;
        events = events.checked_sub(response.events.len() as u64).ok_or("the watch repeated events")?;
    }
    Ok(())
}
