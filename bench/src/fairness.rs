//! Is anybody starved? Ten clients put small values at a steady rate while somebody else does one large thing. Each program gets the same, over
//! mutual TLS.

use crate::certificates;
use crate::link::Link;
use crate::load::{self, Plan, Workload};
use crate::member::{self, Cluster, Program};
use crate::process::MachineTime;
use crate::{Failure, summary::Report};
use bytes::Bytes;
use clap::{Args, ValueEnum};
use http_body_util::{BodyExt, Full};
use hyper_util::rt::TokioIo;
use prost::Message;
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
use tonic::{Code, Status, body::Body};
use tower::ServiceExt;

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
    println!("| server | meanwhile | it took, s | put p50, ms | p99, ms | longest, ms | steal, % |");
    println!("|---|---|---|---|---|---|---|");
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
            let began = MachineTime::now();
            let (report, took) = measure(options, &cluster, burden)?;
            let ms = |us: u32| f64::from(us) / 1e3;
            let took = took.map_or(String::new(), |took| format!("{:.2}", took.as_secs_f64()));
            println!(
                "| {name} | {what} | {took} | {:.1} | {:.1} | {:.0} | {:.0} |",
                ms(report.p50_us),
                ms(report.p99_us),
                ms(report.max_us),
                MachineTime::now().steal_since(began)
            );
        }
        cluster.remove()?;
    }
    Ok(())
}

/// The puts, and how long the burden took each time, where it has an end of its own.
fn measure(options: &Options, cluster: &Cluster, burden: Burden) -> Result<(Report, Option<Duration>), Failure> {
    let puts = Plan {
        clients: 10,
        rate: options.rate,
        ops: u64::MAX,
        seconds: LONGEST.as_secs_f64(),
        ..member::plan(Workload::Put, cluster.link())
    };
    let stop = puts.stop.clone();
    let puts = std::thread::spawn(move || {
        // They stand for other machines, whose processors would be their own.
        scheduling::run_promptly();
        load::run(&puts, &mut ())
    });
    std::thread::sleep(LATER);
    let runtime = crate::runtime()?;
    let began = Instant::now();
    let until = began + Duration::from_secs_f64(options.seconds);
    let client = || {
        // It stands for another machine: it keeps its share of this one, but is not to hold up the clients that are timed.
        scheduling::run_as_batch();
        runtime.block_on(async { tokio::time::timeout(LONGEST, bear(options, cluster, burden, until)).await? })
    };
    let times = std::thread::scope(|scope| scope.spawn(client).join()).map_err(|_| "a load thread panicked")??;
    let took = began.elapsed().checked_div(times);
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
                let outcome = scheduling::giving_way(async {
                    let socket = TcpStream::connect(address).await?;
                    socket.set_nodelay(true)?;
                    then(tls.connect(address.ip().into(), socket).await?).await
                })
                .await;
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

/// Takes a list of `least` bytes or more as fast as it comes. To keep and decode it would take the processors that the server is measured on.
async fn drain(channel: Channel, request: &pb::RangeRequest, least: u64) -> Result<(), Failure> {
    let frame = [&[0][..], &u32::try_from(request.encoded_len())?.to_be_bytes(), &request.encode_to_vec()].concat();
    let call = http::Request::post("/etcdserverpb.KV/Range").header("content-type", "application/grpc").header("te", "trailers");
    let (head, mut body) = channel.oneshot(call.body(Body::new(Full::new(Bytes::from(frame))))?).await?.into_parts();
    let (mut bytes, mut status) = (0, Status::from_header_map(&head.headers));
    while let Some(frame) = body.frame().await.transpose()? {
        bytes += frame.data_ref().map_or(0, Bytes::len) as u64;
        status = frame.trailers_ref().and_then(Status::from_header_map).or(status);
        scheduling::give_way();
    }
    match status {
        Some(status) if status.code() != Code::Ok => Err(status.into()),
        Some(_) if bytes >= least => Ok(()),
        _ => Err(format!("a list ended after {bytes} bytes").into()),
    }
}

/// Does it; how often it came to an end by itself.
async fn bear(options: &Options, cluster: &Cluster, burden: Burden, until: Instant) -> Result<u32, Failure> {
    let link = &cluster.link();
    let everything = || (PREFIX.as_bytes().to_vec(), b"/registry/many0".to_vec());
    match burden {
        Burden::Nothing => Ok(0),
        Burden::Lists => {
            let mut lists = JoinSet::new();
            for n in 0..4 {
                let (channel, (key, range_end)) = (link.connect(n).await?, everything());
                let request = pb::RangeRequest { key: key.into(), range_end: range_end.into(), ..Default::default() };
                let least = options.keys * 256;
                lists.spawn(async move {
                    let mut times = 0;
                    while Instant::now() < until {
                        drain(channel.clone(), &request, least).await?;
                        times += 1;
                    }
                    Ok::<u32, Failure>(times)
                });
            }
            Ok(lists.join_all().await.into_iter().sum::<Result<u32, _>>()? / 4)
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
            Ok(0)
        }
        Burden::Handshakes => {
            storm(link, options.storm, first_get).await?;
            Ok(1)
        }
        Burden::PeerHandshakes => {
            for _ in 0..20 {
                storm(&cluster.peer_link(), 100, |stream| std::future::ready(Ok(stream))).await?;
            }
            Ok(1)
        }
        Burden::Compaction => {
            member::compact(link).await?;
            Ok(1)
        }
        Burden::Defragmentation => {
            MaintenanceClient::new(link.connect(0).await?).defragment(pb::DefragmentRequest {}).await?;
            Ok(1)
        }
        Burden::Deletion => {
            let (key, range_end) = everything();
            let request = pb::DeleteRangeRequest { key: key.into(), range_end: range_end.into(), prev_kv: false };
            KvClient::new(link.connect(0).await?).delete_range(request).await?;
            Ok(1)
        }
    }
}
