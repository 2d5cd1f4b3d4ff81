//! The load of Kubernetes' API servers: how many nodes does a core of the store carry?
//!
//! Each part of [`PARTS`] is written at the rate that so many nodes cause, as an API server writes it: a transaction that holds if nobody else was
//! faster. Three API servers watch all of it, as their caches do, and ask for progress, as for consistent reads from those. One client
//! lists the pods in pages, past the caches. A server that falls behind shows by the rate that it reaches.

use crate::link::Link;
use crate::load::{self, Plan, Probe, Workload};
use crate::member::{self, Cluster, Program};
use crate::summary::{Report, median};
use crate::{Failure, keys};
use clap::Args;
use quorate_proto::etcdserverpb::{self as pb, kv_client::KvClient, watch_client::WatchClient, watch_request::RequestUnion};
use std::fs;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Barrier};
use std::time::{Duration, Instant};
use tokio::task::JoinSet;
use tokio_stream::{StreamExt, wrappers::IntervalStream};

/// API servers that watch.
const API_SERVERS: usize = 3;
/// Keys that a client of the load owns.
const OWNED: f64 = 16.0;

/// How often an API server asks a watch for progress while reads wait for its cache.
const PROGRESS_EVERY: Duration = Duration::from_millis(100);
/// Keys of a page, as client-go asks for them, and how often one is asked for.
const PAGE: i64 = 500;
const PAGE_EVERY: Duration = Duration::from_millis(500);

/// What the watches were told.
#[derive(Default)]
struct Seen {
    events: AtomicU64,
    progress: AtomicU64,
}

/// A kind of object, and how often one node has it written.
struct Part {
    name: &'static str,
    per_second: f64,
    value_size: usize,
    workload: Workload,
}

const PARTS: [Part; 4] = [
    // kubelet renews its lease every 10 s.
    Part { name: "leases", per_second: 0.1, value_size: 450, workload: Workload::TxnUpdate },
    // Of 30 pods on a node one changes every 20 s.
    Part { name: "pods", per_second: 0.05, value_size: 3000, workload: Workload::TxnUpdate },
    // kubelet reports the whole node every 5 minutes.
    Part { name: "minions", per_second: 1.0 / 300.0, value_size: 8000, workload: Workload::TxnUpdate },
    Part { name: "events", per_second: 0.02, value_size: 900, workload: Workload::TxnCreate },
];

#[derive(Args, Debug)]
pub struct Options {
    /// Programs, one after the other
    #[arg(required = true)]
    pub servers: Vec<PathBuf>,
    /// Numbers of nodes, each tried on a fresh store
    #[arg(long, value_delimiter = ',', default_value = "1000,10000")]
    pub nodes: Vec<u32>,
    #[arg(long, default_value_t = 30.0)]
    pub seconds: f64,
    /// Members of the store
    #[arg(long, default_value_t = 1)]
    pub members: usize,
    /// Folder for data
    #[arg(long, default_value = "bench.data")]
    pub data: PathBuf,
    #[arg(long, default_value_t = 23_960)]
    pub port: u16,
}

/// Lets all parts begin at once.
struct Together(Arc<Barrier>);

impl Probe for Together {
    fn begin(&mut self) -> Result<(), Failure> {
        self.0.wait();
        Ok(())
    }

    fn end(&mut self) -> Result<(), Failure> {
        Ok(())
    }
}

/// Measures and prints a table.
pub fn run(options: &Options) -> Result<(), Failure> {
    println!(
        "| server | nodes | writes/s wanted | reached | lease update, p50 ms | p99 ms | page, p50 ms | progress answers/s | cores used | nodes for each core | anonymous memory, MiB | refused |"
    );
    println!("|---|---|---|---|---|---|---|---|---|---|---|---|");
    for nodes in &options.nodes {
        for path in &options.servers {
            println!("{}", measure(options, path.clone(), *nodes)?);
        }
    }
    Ok(())
}

fn prefix(part: &Part) -> String {
    format!("/registry/{}/", part.name)
}

fn plan(part: &Part, nodes: f64, seconds: f64, cluster: &Cluster) -> Plan {
    let rate = nodes * part.per_second;
    Plan {
        clients: ((nodes / OWNED).ceil() as usize).clamp(1, 5000),
        connections: API_SERVERS,
        ops: u64::MAX,
        seconds,
        rate,
        value_size: part.value_size,
        prefix: prefix(part),
        ..member::plan(part.workload, cluster.link())
    }
}

fn measure(options: &Options, path: PathBuf, nodes: u32) -> Result<String, Failure> {
    let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
    let dir = std::path::absolute(&options.data)?.join("kube");
    let _ = fs::remove_dir_all(&dir);
    let extra = vec!["--quota-backend-bytes=17179869184".to_owned()];
    let cluster = Cluster::start(&Program { name: name.clone(), path, extra }, &dir, options.members, options.port, None)?;
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
    let seen = Arc::<Seen>::default();
    let _watches = runtime.block_on(watch(&cluster, &seen))?;
    let begin = Arc::new(Barrier::new(PARTS.len() + 1));
    let writers: Vec<_> = PARTS
        .iter()
        .map(|part| {
            let (plan, begin) = (plan(part, nodes.into(), options.seconds, &cluster), begin.clone());
            std::thread::spawn(move || load::run(&plan, &mut Together(begin)))
        })
        .collect();
    begin.wait();
    let (before, events, progress) = (cluster.usage()?, seen.events.load(Relaxed), seen.progress.load(Relaxed));
    let pages = runtime.spawn(list_pods(cluster.link(), Instant::now() + Duration::from_secs_f64(options.seconds)));
    std::thread::sleep(Duration::from_secs_f64(options.seconds));
    let cores = (cluster.usage()? - before).cpu_us / 1e6 / options.seconds;
    let memory = cluster.memory()?;
    let progress = (seen.progress.load(Relaxed) - progress) as f64 / options.seconds;
    let page = median(runtime.block_on(pages)??).ok_or("no page was read")?;
    let mut reports = Vec::new();
    for writer in writers {
        reports.push(writer.join().map_err(|_| "a load thread panicked")??);
    }
    // More than a server can carry it refuses, and its clients try again later.
    let overload = |error: &&String| error.contains("too many requests");
    if let Some(error) = reports.iter().filter_map(|report: &Report| report.first_error.as_ref()).find(|error| !overload(error)) {
        return Err(format!("{name}: {error}").into());
    }
    let wanted: f64 = PARTS.iter().map(|part| part.per_second * f64::from(nodes)).sum();
    let reached: f64 = reports.iter().map(|report| report.throughput).sum();
    let told = seen.events.load(Relaxed) - events;
    if told == 0 {
        return Err(format!("{name}: the watches saw nothing").into());
    }
    cluster.remove()?;
    Ok(format!(
        "| {name} | {nodes} | {wanted:.0} | {reached:.0} | {:.1} | {:.1} | {page:.1} | {progress:.0} | {cores:.2} | {:.0} | {} | {} |",
        f64::from(reports[0].p50_us) / 1e3,
        f64::from(reports[0].p99_us) / 1e3,
        f64::from(nodes) * (reached / wanted).min(1.0) / cores,
        memory.anonymous / 1024,
        reports.iter().map(|report| report.errors).sum::<u64>(),
    ))
}

/// Lists the pods again and again, all pages of a list at the revision of its first; gives the milliseconds that each page took.
async fn list_pods(link: Link, until: Instant) -> Result<Vec<f64>, Failure> {
    let mut kv = KvClient::new(link.connect(0).await?).max_decoding_message_size(usize::MAX);
    let pods = "/registry/pods/";
    let first =
        pb::RangeRequest { key: pods.into(), range_end: keys::prefix_end(pods.as_bytes()), limit: PAGE, ..Default::default() };
    let (mut next, mut due, mut times) = (first.clone(), tokio::time::interval(PAGE_EVERY), Vec::new());
    while Instant::now() < until {
        due.tick().await;
        let began = Instant::now();
        let page = match kv.range(next.clone()).await {
            Ok(page) => Some(page.into_inner()),
            // A server that is overrun gives up on reads; the time counts, and the page is asked for again.
            Err(refusal) if refusal.code() == tonic::Code::Unavailable => None,
            Err(refusal) => return Err(refusal.into()),
        };
        times.push(began.elapsed().as_secs_f64() * 1e3);
        let Some(page) = page else { continue };
        let last = page.kvs.last().ok_or("a page of pods is empty")?.decode()?.key;
        let revision = if next.revision == 0 { page.header.unwrap_or_default().revision } else { next.revision };
        next =
            if page.more { pb::RangeRequest { key: [&last[..], b"\0"].concat().into(), revision, ..next } } else { first.clone() };
    }
    Ok(times)
}

/// Watches every part as each API server does, and counts what comes.
async fn watch(cluster: &Cluster, seen: &Arc<Seen>) -> Result<JoinSet<()>, Failure> {
    let mut watches = JoinSet::new();
    for server in 0..API_SERVERS {
        let channel = cluster.link().connect(server).await?;
        for part in &PARTS {
            let prefix = prefix(part);
            let create = pb::WatchCreateRequest {
                range_end: keys::prefix_end(prefix.as_bytes()),
                key: prefix.into(),
                progress_notify: true,
                prev_kv: true,
                ..Default::default()
            };
            let create = pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
            let progress = |_| pb::WatchRequest { request_union: Some(RequestUnion::ProgressRequest(pb::WatchProgressRequest {})) };
            let requests =
                tokio_stream::once(create).chain(IntervalStream::new(tokio::time::interval(PROGRESS_EVERY)).map(progress));
            let mut client = WatchClient::new(channel.clone()).max_decoding_message_size(usize::MAX);
            let mut answers = client.watch(requests).await?.into_inner();
            let seen = seen.clone();
            watches.spawn(async move {
                while let Ok(Some(answer)) = answers.message().await {
                    seen.events.fetch_add(answer.events.len() as u64, Relaxed);
                    seen.progress.fetch_add(u64::from(answer.events.is_empty() && !answer.created), Relaxed);
                }
            });
        }
    }
    Ok(watches)
}
