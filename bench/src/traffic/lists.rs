//! The rows of one member without TLS: lists through each interface, and adding a member.

use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use quorate_proto::etcdserverpb::{self as pb, kv_client::KvClient};
use rustix::process::{Pid, WaitId, WaitIdOptions, waitid};
use tonic::transport::Channel;

use super::{Run, all, block_on, check, load};
use crate::member::Cluster;
use crate::objects::wait_until_idle;
use crate::proxy::Proxy;
use crate::{Failure, keys, process};

const PODS: &str = "/registry/pods/";
const LEASES: &str = "/registry/leases/";
const FEW_PODS: u64 = 100;
const PAGE: i64 = 500;
/// The limit with which kube-apiserver checks its cache.
const STREAM_PAGE: i64 = 10_000;
const SMALL_VALUE_BYTES: usize = 256;
const MAX_PROXY_START: Duration = Duration::from_secs(10);

pub(super) fn measure(run: &mut Run<'_>) -> Result<(), Failure> {
    let mut cluster = run.start(1, "One member: first start")?;
    load(&cluster, PODS, FEW_PODS, run.corpus)?;
    range_stream(run, &cluster, &format!("RangeStream of {FEW_PODS} pods"), all(PODS), FEW_PODS)?;
    let label = format!("Adding a member to {FEW_PODS} pods");
    if run.wants(&label) {
        let cpu = cluster.usage()?.cpu_us;
        cluster.add_member()?;
        run.record(&label, "ms of CPU", (cluster.usage()?.cpu_us - cpu) / 1000.0);
    }
    cluster.remove()?;
    pods(run)?;
    small_values(run)
}

fn pods(run: &mut Run<'_>) -> Result<(), Failure> {
    let pods = run.options.pods;
    let (stream, proxy) = (format!("RangeStream of {pods} pods"), format!("Range of {PAGE} pods through the proxy"));
    if !run.wants(&stream) && !run.wants(&proxy) {
        return Ok(());
    }
    let cluster = run.cluster(1)?;
    load(&cluster, PODS, pods, run.corpus)?;
    range_stream(run, &cluster, &stream, all(PODS), pods)?;
    let (server, link) = Proxy::start(&run.program.path, &cluster, run.options.comparison.port + 5)?;
    block_on(async {
        let began = Instant::now();
        while link.connect(0).await.is_err() && began.elapsed() < MAX_PROXY_START {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        let mut kv = client(link.connect(0).await?);
        let range = async || {
            let response = kv.range(pb::RangeRequest { limit: PAGE, ..all(PODS) }).await?;
            check(response.get_ref().kvs.len() as i64 == PAGE, "a page is short")
        };
        run.repeat(&proxy, &[server.pid()], range).await
    })?;
    drop(server);
    cluster.remove()
}

fn small_values(run: &mut Run<'_>) -> Result<(), Failure> {
    let count = 5 * run.options.pods;
    let newest = format!("RangeStream of {count} small values");
    let (old, json) = (format!("{newest} in pages at an old revision"), format!("`get -w json` of {count} small values"));
    if ![&newest, &old, &json].iter().any(|label| run.wants(label)) {
        return Ok(());
    }
    let cluster = run.cluster(1)?;
    let values: Vec<_> = (0..count).map(|seed| keys::value(seed, SMALL_VALUE_BYTES)).collect();
    let revision = load(&cluster, LEASES, count, &values)?.into_iter().max().unwrap_or_default();
    range_stream(run, &cluster, &newest, all(LEASES), count)?;
    if run.wants(&json) {
        let mut cli = Command::new(run.program.path.with_file_name(format!("{}ctl", run.program.name)));
        cli.args(["--endpoints", &cluster.link().endpoints[0], "get", LEASES, "--prefix", "-w", "json"]);
        run.record(&json, "ms of the command's CPU", cpu_us_of(&mut cli)? / 1000.0);
    }
    load(&cluster, LEASES, count / 10, &values[1..])?;
    range_stream(run, &cluster, &old, pb::RangeRequest { revision, limit: STREAM_PAGE, ..all(LEASES) }, count)?;
    cluster.remove()
}

fn client(channel: Channel) -> KvClient<Channel> {
    KvClient::new(channel).max_decoding_message_size(usize::MAX)
}

/// Measures a list of `count` keys, which takes several calls if `first` has a limit.
fn range_stream(run: &mut Run<'_>, cluster: &Cluster, label: &str, first: pb::RangeRequest, count: u64) -> Result<(), Failure> {
    wait_until_idle(cluster)?;
    block_on(async {
        let mut kv = client(cluster.link().connect(0).await?);
        let list = async || {
            let (mut request, mut left) = (first.clone(), count as i64);
            while left > 0 {
                let (mut chunks, expected, mut total) = (kv.range_stream(request.clone()).await?.into_inner(), left, 0);
                while let Some(chunk) = chunks.message().await?.and_then(|chunk| chunk.range_response) {
                    if let Some(last) = chunk.kvs.last() {
                        request.key = [&last.decode()?.key[..], b"\0"].concat().into();
                    }
                    (left, total) = (left - chunk.kvs.len() as i64, chunk.count);
                }
                check(total == expected && left < expected, "a list has the wrong count")?;
            }
            check(left == 0, "a list has too many keys")
        };
        run.repeat(label, &cluster.pids(), list).await
    })
}

fn cpu_us_of(command: &mut Command) -> Result<f64, Failure> {
    let mut child = command.stdout(Stdio::null()).spawn().map_err(|error| format!("{command:?}: {error}"))?;
    // The clock of a process is readable until it is reaped.
    waitid(WaitId::Pid(Pid::from_child(&child)), WaitIdOptions::EXITED | WaitIdOptions::NOWAIT)?;
    let cpu = process::cpu_us(&[child.id()]);
    check(child.wait()?.success(), "the command failed")?;
    cpu
}
