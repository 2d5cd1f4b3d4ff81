//! The rows of three members with mutual TLS. Requests take turns among the members.

use std::cell::RefCell;
use std::collections::HashMap;
use std::time::Duration;

use bytes::Bytes;
use futures::future::try_join_all;
use quorate_proto::etcdserverpb::{self as pb, kv_client::KvClient, lease_client::LeaseClient, watch_client::WatchClient};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tokio_stream::{StreamExt, wrappers::ReceiverStream};
use tonic::{Streaming, transport::Channel};

use super::{Run, all, block_on, check, key, load};
use crate::keys::{Random, random_value};
use crate::member::Cluster;
use crate::summary::median;
use crate::{Failure, process};

const MEMBERS: usize = 3;
const PODS: &str = "/registry/pods/";
const OBJECTS: usize = 2000;
const EVENT_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) fn measure(run: &mut Run<'_>) -> Result<(), Failure> {
    let cluster = run.start(MEMBERS, "Three members: first start")?;
    let mut revisions = load(&cluster, PODS, OBJECTS as u64, run.corpus)?;
    block_on(async {
        let (link, pids) = (cluster.link(), cluster.pids());
        let channels = try_join_all((0..MEMBERS).map(|member| link.connect(member))).await?;
        if run.wants("Idle") {
            let cpu = process::cpu_us(&pids)?;
            sleep(run.duration()).await;
            run.record("Idle", "µs of CPU per second", (process::cpu_us(&pids)? - cpu) / run.duration().as_secs_f64());
        }
        for &rate in &run.options.rates {
            update(run, &cluster, &channels, rate, &mut revisions).await?;
        }
        for &rate in &run.options.rates {
            let get = async |n: usize| {
                let request = pb::RangeRequest { key: key(PODS, (n % OBJECTS) as u64), ..Default::default() };
                check(KvClient::new(channels[n % MEMBERS].clone()).range(request).await?.get_ref().count == 1, "a key is missing")
            };
            send_sparse(run, &format!("Get at {rate} per second"), &cluster, rate, get).await?;
        }
        keep_alive(run, &pids, &channels).await?;
        let value = run.corpus.iter().cycle().flatten().copied().take(1_000_000).collect::<Bytes>();
        for (label, value) in [("Put of 1 MB", value), ("Put of 1 MB encrypted", random_value(1, 1_000_000))] {
            let mut members = channels.iter().cycle();
            let put = async || {
                let request = pb::PutRequest { key: "/large".into(), value: value.clone(), ..Default::default() };
                Ok(KvClient::new(members.next().ok_or("no member")?.clone()).put(request).await.map(drop)?)
            };
            run.repeat(label, &pids, put).await?;
        }
        Ok(())
    })?;
    cluster.remove()
}

/// Returns the offsets of `count` requests that arrive independently, at `rate` per second.
fn arrivals(rate: u32, count: usize) -> impl Iterator<Item = Duration> {
    let mut random = Random::new(rate.into());
    let gaps = std::iter::repeat_with(move || -((random.below(1 << 32) + 1) as f64 / (1_u64 << 32) as f64).ln() / f64::from(rate));
    gaps.take(count).scan(Duration::ZERO, |offset, gap| {
        *offset += Duration::from_secs_f64(gap);
        Some(*offset)
    })
}

fn request_count(run: &Run<'_>, rate: u32) -> usize {
    run.options.seconds as usize * rate as usize
}

fn micros_since(time: Instant) -> f64 {
    time.elapsed().as_secs_f64() * 1e6
}

/// Sends each request at its time, whether or not the earlier ones are answered. The CPU time includes the idle cost.
async fn send_sparse(
    run: &mut Run<'_>,
    label: &str,
    cluster: &Cluster,
    rate: u32,
    request: impl AsyncFn(usize) -> Result<(), Failure>,
) -> Result<(), Failure> {
    if !run.wants(label) {
        return Ok(());
    }
    let (count, request) = (request_count(run, rate), &request);
    let (cpu, began) = (process::cpu_us(&cluster.pids())?, Instant::now());
    let timed = arrivals(rate, count).enumerate().map(async |(n, offset)| {
        sleep_until(began + offset).await;
        let sent = Instant::now();
        request(n).await.map(|()| micros_since(sent))
    });
    let latencies = try_join_all(timed).await?;
    run.record(label, "µs of CPU", (process::cpu_us(&cluster.pids())? - cpu) / count as f64);
    run.record(label, "p50 in µs", median(latencies).unwrap_or_default());
    Ok(())
}

/// Updates pods with kube-apiserver's transaction, while a `prev_kv` watch follows each member.
async fn update(
    run: &mut Run<'_>,
    cluster: &Cluster,
    channels: &[Channel],
    rate: u32,
    revisions: &mut [i64],
) -> Result<(), Failure> {
    let label = format!("Pod update at {rate} per second");
    if !run.wants(&label) {
        return Ok(());
    }
    let (count, corpus) = (request_count(run, rate), run.corpus);
    let (revisions, sent) = (RefCell::new(revisions), RefCell::new(HashMap::new()));
    let update = async |n: usize| {
        let (object, value) = (n % OBJECTS, corpus[(n + 1) % corpus.len()].clone());
        let key = key(PODS, object as u64);
        sent.borrow_mut().insert(key.clone(), Instant::now());
        let request = update_request(key, revisions.borrow()[object], value);
        let response = KvClient::new(channels[n % MEMBERS].clone()).txn(request).await?.into_inner();
        revisions.borrow_mut()[object] = response.header.unwrap_or_default().revision;
        check(response.succeeded, "a comparison failed")
    };
    let receive = async |mut responses: Streaming<pb::WatchResponse>| {
        let mut delays = Vec::new();
        while delays.len() < count {
            let response = timeout(EVENT_TIMEOUT, responses.message()).await??.ok_or("the watch ended")?;
            for event in response.events {
                let key = event.kv.ok_or("an event has no key")?.decode()?.key;
                delays.push(micros_since(sent.borrow()[&key]));
            }
        }
        Ok::<_, Failure>(delays)
    };
    let watches = try_join_all(channels.iter().map(watch)).await?;
    let events = try_join_all(watches.into_iter().map(receive));
    let ((), delays) = tokio::try_join!(send_sparse(run, &label, cluster, rate, update), events)?;
    run.record(&label, "p50 of the watch event in µs", median(delays.concat()).unwrap_or_default());
    Ok(())
}

fn update_request(key: Bytes, revision: i64, value: Bytes) -> pb::TxnRequest {
    use pb::request_op::Request;
    let compare = pb::Compare {
        key: key.clone(),
        target: pb::compare::CompareTarget::Mod.into(),
        target_union: Some(pb::compare::TargetUnion::ModRevision(revision)),
        ..Default::default()
    };
    let put = Request::RequestPut(pb::PutRequest { key: key.clone(), value, ..Default::default() });
    let get = Request::RequestRange(pb::RangeRequest { key, ..Default::default() });
    let [success, failure] = [put, get].map(|request| vec![pb::RequestOp { request: Some(request) }]);
    pb::TxnRequest { compare: vec![compare], success, failure }
}

/// Returns a watch of all pods once the member has created it.
async fn watch(channel: &Channel) -> Result<Streaming<pb::WatchResponse>, Failure> {
    let pb::RangeRequest { key, range_end, .. } = all(PODS);
    let create = pb::WatchCreateRequest { key, range_end, prev_kv: true, ..Default::default() };
    let request = pb::WatchRequest { request_union: Some(pb::watch_request::RequestUnion::CreateRequest(create)) };
    let requests = tokio_stream::once(request).chain(tokio_stream::pending());
    let mut responses = WatchClient::new(channel.clone()).watch(requests).await?.into_inner();
    check(responses.message().await?.is_some_and(|response| response.created), "the watch was not created")?;
    Ok(responses)
}

async fn keep_alive(run: &mut Run<'_>, pids: &[u32], channels: &[Channel]) -> Result<(), Failure> {
    let id = LeaseClient::new(channels[0].clone()).lease_grant(pb::LeaseGrantRequest { ttl: 3600, id: 0 }).await?.into_inner().id;
    let mut streams = Vec::new();
    for channel in channels {
        let (sender, requests) = mpsc::channel(1);
        // etcd sends the headers with its first response.
        sender.send(pb::LeaseKeepAliveRequest { id }).await?;
        let mut responses = LeaseClient::new(channel.clone()).lease_keep_alive(ReceiverStream::new(requests)).await?.into_inner();
        responses.message().await?;
        streams.push((sender, responses));
    }
    let renew = async || {
        streams.rotate_left(1);
        let (sender, responses) = &mut streams[0];
        sender.send(pb::LeaseKeepAliveRequest { id }).await?;
        check(responses.message().await?.is_some_and(|response| response.ttl > 0), "the lease was not renewed")
    };
    run.repeat("Keep-alive", pids, renew).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arrivals_have_the_rate_and_exponential_gaps() {
        let offsets: Vec<_> = arrivals(200, 20_000).map(|offset| offset.as_secs_f64()).collect();
        assert!((97.0..103.0).contains(&offsets[19_999]));
        let gap = median(offsets.windows(2).map(|pair| pair[1] - pair[0]).collect()).unwrap();
        assert!((gap * 200.0 - 2_f64.ln()).abs() < 0.03, "{gap}");
    }
}
