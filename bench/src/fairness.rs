//! Is anybody starved? Ten clients put small values at a steady rate while somebody else does one large thing. Each program gets the same, over
//! mutual TLS.

use crate::certificates;
use crate::link::Link;
use crate::load::{self, Plan, Workload};
use crate::member::{self, Cluster, Program};
use crate::{Failure, summary::Report};
use clap::{Args, ValueEnum};
use hyper_util::rt::TokioIo;
use quorate_core::env::scheduling;
use quorate_proto::etcdserverpb::{
    self as pb, kv_client::KvClient, maintenance_client::MaintenanceClient, watch_client::WatchClient,
};
use rustls::client::Resumption;
use std::fs;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio_rustls::{TlsConnector, client::TlsStream};
use tokio_stream::StreamExt;
use tonic::transport::{Channel, Endpoint};

#[derive(Args, Debug)]
pub struct Options {
    /// Programs, one after the other
    #[arg(required = true)]
    pub servers: Vec<PathBuf>,
    /// Folder for data
    #[arg(long, default_value = "bench.data")]
    pub data: PathBuf,
    #[arg(long, default_value_t = 23_900)]
    pub port: u16,
    /// Keys that are there, of 256 bytes each
    #[arg(long, default_value_t = 1_000_000)]
    pub keys: u64,
    /// Puts per second, of all clients together
    #[arg(long, default_value_t = 200.0)]
    pub rate: f64,
    /// How long each part lasts at least
    #[arg(long, default_value_t = 5.0)]
    pub seconds: f64,
    /// Clients that connect at once; `ulimit -n` must allow for them
    #[arg(long, default_value_t = 10_000)]
    pub storm: usize,
    /// Only these parts, comma separated
    #[arg(long, value_enum, value_delimiter = ',')]
    only: Vec<Burden>,
}

/// What somebody else does meanwhile.
#[derive(Clone, Copy, Debug, PartialEq, ValueEnum)]
enum Burden {
    Nothing,
    Lists,
    SlowWatchers,
    Handshakes,
    PeerHandshakes,
    Compaction,
    Defragmentation,
    Deletion,
}

/// In this order: the last one leaves nothing to list.
const BURDENS: [(Burden, &str); 8] = [
    (Burden::Nothing, "nothing"),
    (Burden::Lists, "four clients list everything, again and again"),
    (Burden::SlowWatchers, "50 watchers that never read"),
    (Burden::Handshakes, "a storm of clients connects at once"),
    (Burden::PeerHandshakes, "2,000 handshakes on the peer port, 100 at a time"),
    (Burden::Compaction, "a compaction"),
    (Burden::Defragmentation, "a defragmentation"),
    (Burden::Deletion, "everything is deleted at once"),
];
/// All keys that are there before.
const PREFIX: &str = "/registry/many/";
/// The burden begins so long after the puts.
const LATER: Duration = Duration::from_millis(200);
/// A server gives up on handshakes that take long; a client connects so often at most.
const ATTEMPTS: usize = 10;
/// No part takes longer.
const LONGEST: Duration = Duration::from_secs(300);

/// Measures and prints a table.
pub fn run(options: &Options) -> Result<(), Failure> {
    println!("| server | meanwhile | it took, s | put p50, ms | p99, ms | longest, ms |");
    println!("|---|---|---|---|---|---|");
    for path in &options.servers {
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        let dir = std::path::absolute(&options.data)?.join("fairness");
        let _ = fs::remove_dir_all(&dir);
        fs::create_dir_all(&dir)?;
        let tls = certificates::make(&dir)?;
        let extra = vec!["--quota-backend-bytes=8589934592".to_owned()];
        let program = Program { name: name.clone(), path: path.clone(), extra };
        let cluster = Cluster::start(&program, &dir.join("data"), 1, options.port, Some(&tls))?;
        let many = Plan { key_space: options.keys, prefix: PREFIX.into(), ..member::plan(Workload::Fill, cluster.link()) };
        // Twice, so that there is something to compact.
        for _ in 0..2 {
            load::run(&many, &mut ())?.flawless()?;
        }
        for (burden, what) in BURDENS.into_iter().filter(|(burden, _)| options.only.is_empty() || options.only.contains(burden)) {
            let (report, took) = measure(options, &cluster, burden)?;
            let ms = |us: u32| f64::from(us) / 1e3;
            let took = took.map_or(String::new(), |took| format!("{:.2}", took.as_secs_f64()));
            println!(
                "| {name} | {what} | {took} | {:.1} | {:.1} | {:.0} |",
                ms(report.p50_us),
                ms(report.p99_us),
                ms(report.max_us)
            );
        }
        cluster.remove()?;
    }
    Ok(())
}

/// The puts, and how long the burden lasted where that has an end of its own.
fn measure(options: &Options, cluster: &Cluster, burden: Burden) -> Result<(Report, Option<Duration>), Failure> {
    let puts = Plan {
        clients: 10,
        rate: options.rate,
        ops: u64::MAX,
        seconds: LONGEST.as_secs_f64(),
        ..member::plan(Workload::Put, cluster.link())
    };
    let stop = puts.stop.clone();
    let puts = std::thread::spawn(move || load::run(&puts, &mut ()));
    std::thread::sleep(LATER);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let began = Instant::now();
    let until = began + Duration::from_secs_f64(options.seconds);
    let client = || {
        // It stands for another machine: it keeps its share of this one, but is not to hold up the clients that are timed.
        scheduling::run_as_batch();
        runtime.block_on(async { tokio::time::timeout(LONGEST, bear(options, cluster, burden, until)).await? })
    };
    let has_end = std::thread::scope(|scope| scope.spawn(client).join()).map_err(|_| "a load thread panicked")??;
    let took = has_end.then(|| began.elapsed());
    stop.get_or_init(|| until.max(Instant::now()));
    let report = puts.join().map_err(|_| "a load thread panicked")??;
    Ok((report.flawless()?, took))
}

/// So many clients connect at once, each with a full handshake, do what `then` says, and leave when all are through.
async fn storm<T: Send + 'static, F>(link: &Link, clients: usize, then: fn(TlsStream<TcpStream>) -> F) -> Result<(), Failure>
where
    F: Future<Output = Result<T, Failure>> + Send + 'static,
{
    let address: SocketAddr = Link::address(&link.endpoints[0])?.0.parse()?;
    let mut tls = link.tls()?;
    tls.resumption = Resumption::disabled();
    // Peers begin with HTTP/1.
    tls.alpn_protocols.push(b"http/1.1".to_vec());
    let tls = TlsConnector::from(Arc::new(tls));
    let mut dialed = JoinSet::new();
    for _ in 0..clients {
        let tls = tls.clone();
        dialed.spawn(async move {
            let mut attempts = 1..ATTEMPTS;
            loop {
                let socket = TcpStream::connect(address).await?;
                socket.set_nodelay(true)?;
                let outcome = async { then(tls.connect(address.ip().into(), socket).await?).await }.await;
                if outcome.is_ok() || attempts.next().is_none() {
                    return outcome;
                }
            }
        });
    }
    let connected: Result<Vec<_>, _> = dialed.join_all().await.into_iter().collect();
    connected.map(drop).map_err(|e| format!("{clients} clients cannot connect at once: {e}; see `ulimit -n` and --storm").into())
}

/// Reads one key over a new connection, which stays open.
async fn first_get(stream: TlsStream<TcpStream>) -> Result<Channel, Failure> {
    let mut stream = Some(TokioIo::new(stream));
    let dial = tower::service_fn(move |_: http::Uri| std::future::ready(stream.take().ok_or("the connection is closed")));
    let channel = Endpoint::from_static("http://localhost").connect_with_connector(dial).await?;
    KvClient::new(channel.clone()).range(pb::RangeRequest { key: PREFIX.into(), ..Default::default() }).await?;
    Ok(channel)
}

/// Does it; true when it came to an end by itself.
async fn bear(options: &Options, cluster: &Cluster, burden: Burden, until: Instant) -> Result<bool, Failure> {
    let link = &cluster.link();
    let everything = || (PREFIX.as_bytes().to_vec(), b"/registry/many0".to_vec());
    match burden {
        Burden::Nothing => Ok(false),
        Burden::Lists => {
            let mut lists = JoinSet::new();
            for n in 0..4 {
                let mut kv = KvClient::new(link.connect(n).await?).max_decoding_message_size(usize::MAX);
                lists.spawn(async move {
                    while Instant::now() < until {
                        let (key, range_end) = everything();
                        kv.range(pb::RangeRequest { key: key.into(), range_end: range_end.into(), ..Default::default() }).await?;
                    }
                    Ok::<(), Failure>(())
                });
            }
            while let Some(list) = lists.join_next().await {
                list??;
            }
            Ok(false)
        }
        Burden::SlowWatchers => {
            let mut watches = Vec::new();
            for n in 0..50 {
                let create =
                    pb::WatchCreateRequest { key: vec![0].into(), range_end: vec![0].into(), prev_kv: true, ..Default::default() };
                let create = pb::WatchRequest { request_union: Some(pb::watch_request::RequestUnion::CreateRequest(create)) };
                let requests = tokio_stream::iter([create]).chain(tokio_stream::pending());
                watches.push(WatchClient::new(link.connect(n).await?).watch(requests).await?);
            }
            tokio::time::sleep_until(until.into()).await;
            Ok(false)
        }
        Burden::Handshakes => {
            storm(link, options.storm, first_get).await?;
            Ok(true)
        }
        Burden::PeerHandshakes => {
            for _ in 0..20 {
                storm(&cluster.peer_link(), 100, |stream| std::future::ready(Ok(stream))).await?;
            }
            Ok(true)
        }
        Burden::Compaction => {
            member::compact(link).await?;
            Ok(true)
        }
        Burden::Defragmentation => {
            MaintenanceClient::new(link.connect(0).await?).defragment(pb::DefragmentRequest {}).await?;
            Ok(true)
        }
        Burden::Deletion => {
            let (key, range_end) = everything();
            let request = pb::DeleteRangeRequest { key: key.into(), range_end: range_end.into(), prev_kv: false };
            KvClient::new(link.connect(0).await?).delete_range(request).await?;
            Ok(true)
        }
    }
}
