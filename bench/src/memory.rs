//! Does `--memory-limit` hold? A member under each limit gets everything at once that makes a store grow; its peak is what the kernel saw.

use crate::Failure;
use crate::link::Link;
use crate::load::{self, Plan, Workload};
use crate::member::{self, Cluster, Program};
use clap::Args;
use quorate_proto::etcdserverpb::range_request::{SortOrder, SortTarget};
use quorate_proto::etcdserverpb::{self as pb, RangeRequest, kv_client::KvClient, request_op, watch_client::WatchClient};
use std::fs;
use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::path::PathBuf;
use tokio::task::JoinSet;
use tokio_stream::StreamExt;

#[derive(Args, Debug)]
pub struct Options {
    /// The server
    pub server: PathBuf,
    /// An etcd to put beside it, which knows no limit
    #[arg(long)]
    pub etcd: Option<PathBuf>,
    /// Limits in MiB, each tried on a fresh store
    #[arg(long, value_delimiter = ',', default_value = "64,128,256,512")]
    pub limits: Vec<u64>,
    #[arg(long, default_value_t = 60.0)]
    pub seconds: f64,
    /// Members of the store
    #[arg(long, default_value_t = 1)]
    pub members: usize,
    /// Folder for data
    #[arg(long, default_value = "bench.data")]
    pub data: PathBuf,
    #[arg(long, default_value_t = 23_940)]
    pub port: u16,
}

/// Measures and prints a table: the peak under each load, on a fresh store each time. Fails when a peak was above its limit.
pub fn run(options: &Options) -> Result<(), Failure> {
    println!(
        "| limit, MiB | all at once | {LARGE_PUTS} clients put values of 1 MB | {LISTS} clients list {LISTED} MB each | the same sorted, filtered or limited \
         | in transactions | as JSON | all is deleted with `prev_kv`, and {WATCHERS} watch |"
    );
    println!("|---|---|---|---|---|---|---|---|");
    let flags = |more: Option<String>| more.into_iter().chain(["--quota-backend-bytes=68719476736".to_owned()]).collect();
    let limited = |limit: &u64| {
        let extra = flags(Some(format!("--memory-limit={limit}MiB")));
        (Some(*limit), Program { name: "quorate".to_owned(), path: options.server.clone(), extra })
    };
    let etcd = options.etcd.iter().map(|path| {
        let program = Program { name: "etcd".to_owned(), path: path.clone(), extra: flags(None) };
        (None, program)
    });
    let mut exceeded = Vec::new();
    for (mib, program) in options.limits.iter().map(limited).chain(etcd) {
        let limit = mib.map_or("none: etcd".to_owned(), |mib| mib.to_string());
        let mut peaks = Vec::new();
        for burden in [everything, large_puts, whole_lists, lists_with_options, lists_in_txns, json_lists, watched_deletion] {
            let dir = std::path::absolute(&options.data)?.join("memory");
            let _ = fs::remove_dir_all(&dir);
            let cluster = Cluster::start(&program, &dir, options.members, options.port, None)?;
            burden(options, &cluster).map_err(|e| format!("with a limit of {limit}: {e}"))?;
            let peak = cluster.memory()?.peak.div_ceil(1024);
            exceeded.extend(mib.filter(|mib| peak > *mib).map(|mib| format!("{peak} MiB with a limit of {mib}")));
            peaks.push(peak.to_string());
            cluster.remove()?;
        }
        println!("| {limit} | {} |", peaks.join(" | "));
    }
    if exceeded.is_empty() { Ok(()) } else { Err(format!("the limit did not hold: {}", exceeded.join(", ")).into()) }
}

const LARGE_PUTS: usize = 200;
const LISTS: usize = 8;
/// In MB.
const LISTED: u64 = 200;
const WATCHERS: usize = 3;

fn large_puts(_: &Options, cluster: &Cluster) -> Result<(), Failure> {
    let plan = member::plan(Workload::Put, cluster.link());
    let report = load::run(&Plan { clients: LARGE_PUTS, connections: 20, value_size: 1_000_000, ops: 2_000, ..plan }, &mut ())?;
    // The uploads exceed a small limit several times over, so the server may ask some clients to retry.
    if report.first_error.as_ref().is_some_and(|error| error.contains("short of memory")) {
        eprintln!("the server rejected {} large puts with a retryable status", report.errors);
        return Ok(());
    }
    report.flawless().map(drop)
}

fn all_keys() -> RangeRequest {
    RangeRequest { key: vec![0].into(), range_end: vec![0].into(), ..Default::default() }
}

fn whole_lists(_: &Options, cluster: &Cluster) -> Result<(), Failure> {
    lists(cluster, &[all_keys()])
}

fn lists_with_options(_: &Options, cluster: &Cluster) -> Result<(), Failure> {
    let newest_first = RangeRequest { sort_target: SortTarget::Mod.into(), sort_order: SortOrder::Descend.into(), ..all_keys() };
    let newest = RangeRequest { limit: 1, ..newest_first.clone() };
    let long_page = RangeRequest { limit: LISTED as i64 * 900, ..all_keys() };
    lists(cluster, &[newest_first, newest, long_page, RangeRequest { min_create_revision: 3, ..all_keys() }])
}

/// Each client asks one of the queries, twice.
fn lists(cluster: &Cluster, queries: &[RangeRequest]) -> Result<(), Failure> {
    each_client(cluster, |n, mut kv| {
        let query = queries[n % queries.len()].clone();
        async move {
            for _ in 0..2 {
                kv.range(query.clone()).await?;
            }
            Ok(())
        }
    })
}

/// Every other transaction writes, too.
fn lists_in_txns(_: &Options, cluster: &Cluster) -> Result<(), Failure> {
    each_client(cluster, |n, mut kv| async move {
        let put = request_op::Request::RequestPut(pb::PutRequest { key: "listed".into(), ..Default::default() });
        let ops = [request_op::Request::RequestRange(all_keys()), put].into_iter().take(1 + n % 2);
        let success = ops.map(|op| pb::RequestOp { request: Some(op) }).collect();
        kv.txn(pb::TxnRequest { success, ..Default::default() }).await?;
        Ok(())
    })
}

fn json_lists(_: &Options, cluster: &Cluster) -> Result<(), Failure> {
    const ALL_KEYS: &str = r#"{"key":"AA==","range_end":"AA=="}"#;
    let address = Link::address(&cluster.link().endpoints[0])?.0;
    each_client(cluster, |_, _| {
        let address = address.clone();
        let list = move || {
            let mut socket = TcpStream::connect(&address)?;
            write!(
                socket,
                "POST /v3/kv/range HTTP/1.0\r\nHost: {address}\r\nContent-Length: {}\r\n\r\n{ALL_KEYS}",
                ALL_KEYS.len()
            )?;
            let mut status = [0; 12];
            socket.read_exact(&mut status)?;
            let bytes = io::copy(&mut socket, &mut io::sink())?;
            let is_whole = status.ends_with(b"200") && bytes > LISTED * 1_000_000;
            if is_whole {
                Ok(())
            } else {
                Err(format!("a list as JSON: {}, {bytes} bytes", String::from_utf8_lossy(&status)).into())
            }
        };
        async { tokio::task::spawn_blocking(list).await? }
    })
}

fn watched_deletion(_: &Options, cluster: &Cluster) -> Result<(), Failure> {
    fill(cluster)?.block_on(async {
        let RangeRequest { key, range_end, .. } = all_keys();
        let create = pb::WatchCreateRequest { key: key.clone(), range_end: range_end.clone(), prev_kv: true, ..Default::default() };
        let create = pb::WatchRequest { request_union: Some(pb::watch_request::RequestUnion::CreateRequest(create)) };
        let mut watchers = JoinSet::new();
        for n in 0..WATCHERS {
            let mut client = WatchClient::new(cluster.link().connect(n).await?).max_decoding_message_size(usize::MAX);
            let mut answers = client.watch(tokio_stream::once(create.clone()).chain(tokio_stream::pending())).await?.into_inner();
            answers.message().await?;
            watchers.spawn(async move { Ok::<_, Failure>(answers.message().await?.map_or(0, |answer| answer.events.len())) });
        }
        let mut kv = KvClient::new(cluster.link().connect(0).await?).max_decoding_message_size(usize::MAX);
        let deleted = kv.delete_range(pb::DeleteRangeRequest { key, range_end, prev_kv: true }).await?.into_inner().prev_kvs.len();
        let told = watchers.join_all().await.into_iter().collect::<Result<Vec<_>, _>>()?;
        let is_whole = told.iter().chain([&deleted]).all(|keys| *keys as u64 == LISTED * 1_000);
        if is_whole { Ok(()) } else { Err(format!("{deleted} keys were deleted, and the watchers were told of {told:?}").into()) }
    })
}

/// Writes what is listed; gives a runtime for the clients.
fn fill(cluster: &Cluster) -> Result<tokio::runtime::Runtime, Failure> {
    let plan = member::plan(Workload::Fill, cluster.link());
    load::run(&Plan { value_size: 1_000, key_space: LISTED * 1_000, ..plan }, &mut ())?.flawless()?;
    Ok(crate::runtime()?)
}

/// Fills the store, and runs all clients that list at once.
fn each_client<F>(cluster: &Cluster, client: impl Fn(usize, KvClient<tonic::transport::Channel>) -> F) -> Result<(), Failure>
where
    F: Future<Output = Result<(), Failure>> + Send + 'static,
{
    fill(cluster)?.block_on(async {
        let mut clients = JoinSet::new();
        for n in 0..LISTS {
            clients.spawn(client(n, KvClient::new(cluster.link().connect(n).await?).max_decoding_message_size(usize::MAX)));
        }
        clients.join_all().await.into_iter().collect()
    })
}

/// What clients do at the same time; puts of new keys come first.
fn loads(cluster: &Cluster, seconds: f64) -> Vec<Plan> {
    let plan = |workload, clients, value_size, prefix: &str| Plan {
        clients,
        value_size,
        seconds,
        ops: u64::MAX,
        prefix: format!("/registry/{prefix}/"),
        ..member::plan(workload, cluster.link())
    };
    vec![
        Plan { fresh: true, ..plan(Workload::Put, 100, 1 << 10, "pods") },
        Plan { key_space: 100, rate: 50.0, ..plan(Workload::Put, 8, 1 << 20, "large") },
        Plan { rate: 20.0, ..plan(Workload::Page, 20, 0, "pods") },
        // This load ends with its puts, and once all have heard of them.
        Plan {
            rate: 100.0,
            ops: (100.0 * seconds) as u64,
            seconds: f64::INFINITY,
            watchers: 200,
            connections: 20,
            ..plan(Workload::Watch, 8, 1 << 10, "watched")
        },
    ]
}

/// Everything that makes a store grow, at the same time.
fn everything(options: &Options, cluster: &Cluster) -> Result<(), Failure> {
    let loads = loads(cluster, options.seconds);
    // Pages want keys to read.
    load::run(&Plan { workload: Workload::Fill, ..loads[0].clone() }, &mut ())?;
    let running: Vec<_> = loads.into_iter().map(|plan| std::thread::spawn(move || load::run(&plan, &mut ()))).collect();
    for load in running {
        load.join().map_err(|_| "a load thread panicked")??.flawless()?;
    }
    Ok(())
}
