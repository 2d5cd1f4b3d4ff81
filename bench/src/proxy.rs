//! What many clients cost a member, directly and through one `quorate grpc-proxy`.
//!
//! Each client has a connection, a watch of one range, and a lease that it renews; meanwhile keys of the range are put at a rate. The same
//! puts without clients are taken off both results. Only the member's CPU time, as /proc has it, decides.

use crate::link::Link;
use crate::member::{Cluster, Program};
use crate::{Failure, process};
use clap::Args;
use quorate_proto::etcdserverpb::{
    self as pb, kv_client::KvClient, lease_client::LeaseClient, watch_client::WatchClient, watch_request::RequestUnion,
};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};
use tokio::sync::{Semaphore, mpsc};
use tokio::task::JoinSet;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;

/// Clients that connect at the same time.
const AT_ONCE: usize = 64;
/// How long anything may take that is waited for.
const PATIENCE: Duration = Duration::from_secs(120);
/// Clients renew a lease when a third of its time is over.
const RENEWALS: f64 = 3.0;

#[derive(Args, Debug)]
pub struct Options {
    /// The server's program, which is the proxy's as well
    pub server: PathBuf,
    /// Folder for data
    #[arg(long, default_value = "bench.data")]
    pub data: PathBuf,
    #[arg(long, default_value_t = 23_880)]
    pub port: u16,
    /// Clients, each with a connection of its own
    #[arg(long, default_value_t = 10_000)]
    pub clients: usize,
    /// Each client has a lease of its own; else all renew the same
    #[arg(long)]
    pub own_leases: bool,
    /// Seconds between a client's renewals
    #[arg(long, default_value_t = 10.0)]
    pub renew_every: f64,
    /// Puts per second
    #[arg(long, default_value_t = 2.0)]
    pub rate: f64,
    /// Length of each measured part
    #[arg(long, default_value_t = 20.0)]
    pub seconds: f64,
}

/// What clients got.
#[derive(Default)]
struct Counts {
    events: AtomicU64,
    renewals: AtomicU64,
}

pub struct Proxy(Child);

impl Proxy {
    /// Starts the gRPC proxy of `server` for the cluster's first member. It may not listen yet.
    pub fn start(server: &Path, cluster: &Cluster, port: u16) -> Result<(Self, Link), Failure> {
        let (direct, listen, data) = (cluster.link(), format!("127.0.0.1:{port}"), cluster.data(0));
        let child = Command::new(std::path::absolute(server)?)
            .args(["grpc-proxy", "start", "--listen-addr", &listen, "--endpoints", &direct.endpoints[0]])
            .current_dir(data.with_file_name(""))
            .stdin(Stdio::null())
            .stderr(fs::File::create(data.with_file_name("proxy.log"))?)
            .spawn()?;
        Ok((Self(child), Link { endpoints: vec![format!("http://{listen}")], ..direct }))
    }

    pub fn pid(&self) -> u32 {
        self.0.id()
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Measures and prints.
pub fn run(options: &Options) -> Result<(), Failure> {
    let dir = std::path::absolute(&options.data)?.join("proxy");
    let _ = fs::remove_dir_all(&dir);
    let program = Program { name: "quorate".to_owned(), path: options.server.clone(), extra: Vec::new() };
    let cluster = Cluster::start(&program, &dir, 1, options.port, None)?;
    let direct = cluster.link();
    let (proxy, through) = Proxy::start(&options.server, &cluster, options.port + 5)?;
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?;
    let part = |link: &Link, clients: usize| runtime.block_on(measure(options, &cluster, link, clients));
    let idle = part(&direct, 0)?;
    let direct = part(&direct, options.clients)? - idle;
    let before = process::usage(proxy.0.id())?;
    let through = part(&through, options.clients)? - idle;
    let own = (process::usage(proxy.0.id())? - before).cpu_us;
    let ms = |us: f64| us / 1000.0;
    println!(
        "{} clients with {}, {} puts and a renewal each {} s, {} s: the member took {:.0} ms of CPU for them directly and {:.0} ms \
         through the proxy (1/{:.0}); {:.0} ms for the puts alone; the proxy {:.0} ms, connecting included",
        options.clients,
        if options.own_leases { "a lease each" } else { "one lease" },
        (options.rate * options.seconds).round(),
        options.renew_every,
        options.seconds,
        ms(direct),
        ms(through),
        direct / through.max(10_000.0),
        ms(idle),
        ms(own),
    );
    drop(proxy);
    cluster.remove()
}

async fn grant(lessor: &mut LeaseClient<Channel>, ttl: i64) -> Result<i64, Failure> {
    Ok(lessor.lease_grant(pb::LeaseGrantRequest { ttl, id: 0 }).await?.into_inner().id)
}

/// The member's CPU time, in microseconds, while clients watch and renew.
async fn measure(options: &Options, cluster: &Cluster, link: &Link, clients: usize) -> Result<f64, Failure> {
    let mut kv = KvClient::new(cluster.link().connect(0).await?);
    let mut lessor = LeaseClient::new(cluster.link().connect(0).await?);
    let ttl = (options.renew_every * RENEWALS).ceil() as i64;
    let common = grant(&mut lessor, ttl).await?;
    let (counts, places) = (Arc::new(Counts::default()), Arc::new(Semaphore::new(AT_ONCE)));
    let (mut connecting, mut there) = (JoinSet::new(), JoinSet::new());
    for n in 0..clients {
        let (link, counts, places, mut lessor) = (link.clone(), counts.clone(), places.clone(), lessor.clone());
        let (own, every) = (options.own_leases, Duration::from_secs_f64(options.renew_every));
        connecting.spawn(async move {
            let _place = places.acquire().await?;
            let begin = every.mul_f64(n as f64 / clients as f64);
            let lease = if own { grant(&mut lessor, ttl).await? } else { common };
            Client::connect(&link, n, lease).await.map(|client| client.run(counts, begin, every))
        });
    }
    while let Some(client) = connecting.join_next().await {
        there.spawn(client??);
    }
    let (before, began, puts) = (cluster.usage()?, Instant::now(), (options.rate * options.seconds).round() as u64);
    for n in 0..puts {
        tokio::time::sleep_until((began + Duration::from_secs_f64(n as f64 / options.rate)).into()).await;
        kv.put(pb::PutRequest { key: "bench/a".into(), value: vec![b'x'; 256].into(), ..Default::default() }).await?;
    }
    tokio::time::sleep_until((began + Duration::from_secs_f64(options.seconds)).into()).await;
    while counts.events.load(Relaxed) < puts * clients as u64 {
        if began.elapsed() > PATIENCE {
            return Err(format!("{} of {} events came", counts.events.load(Relaxed), puts * clients as u64).into());
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    let used = (cluster.usage()? - before).cpu_us;
    if clients > 0 && counts.renewals.load(Relaxed) == 0 {
        return Err("no lease was renewed".into());
    }
    if let Some(ended) = there.try_join_next() {
        ended??;
    }
    there.shutdown().await;
    if options.own_leases && clients > 0 {
        // Their end would be the next part's cost.
        tokio::time::sleep(Duration::from_secs_f64(2.0 * ttl as f64)).await;
    }
    Ok(used)
}

/// One client's open streams.
struct Client {
    events: tonic::Streaming<pb::WatchResponse>,
    renewals: tonic::Streaming<pb::LeaseKeepAliveResponse>,
    renew: mpsc::Sender<pb::LeaseKeepAliveRequest>,
    lease: i64,
    /// Held so that the watch stays open.
    _watch: mpsc::Sender<pb::WatchRequest>,
}

impl Client {
    async fn connect(link: &Link, n: usize, lease: i64) -> Result<Self, Failure> {
        let channel = link.connect(n).await?;
        let (watch, requests) = mpsc::channel(1);
        let create = pb::WatchCreateRequest { key: "bench/".into(), range_end: "bench0".into(), ..Default::default() };
        watch.send(pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) }).await?;
        let mut events = WatchClient::new(channel.clone()).watch(ReceiverStream::new(requests)).await?.into_inner();
        if !events.message().await?.is_some_and(|answer| answer.created && !answer.canceled) {
            return Err("a watch was refused".into());
        }
        let (renew, requests) = mpsc::channel(1);
        renew.send(pb::LeaseKeepAliveRequest { id: lease }).await?;
        let renewals = LeaseClient::new(channel).lease_keep_alive(ReceiverStream::new(requests)).await?.into_inner();
        Ok(Self { events, renewals, renew, lease, _watch: watch })
    }

    /// Reads events and renews the lease until it is stopped.
    async fn run(mut self, counts: Arc<Counts>, begin: Duration, every: Duration) -> Result<(), Failure> {
        let mut due = tokio::time::interval_at((Instant::now() + begin).into(), every);
        loop {
            tokio::select! {
                answer = self.events.message() => {
                    let events = answer?.ok_or("a watch ended")?.events.len();
                    counts.events.fetch_add(events as u64, Relaxed);
                }
                answer = self.renewals.message() => {
                    if answer?.ok_or("a stream of renewals ended")?.ttl <= 0 {
                        return Err("a lease was lost".into());
                    }
                    counts.renewals.fetch_add(1, Relaxed);
                }
                _ = due.tick() => self.renew.send(pb::LeaseKeepAliveRequest { id: self.lease }).await?,
            }
        }
    }
}
