//! Measures requests that arrive one at a time, as those of a control plane do, and the lists of kube-apiserver.
//! Each server needs its `NAMEctl` in the same directory.

mod lists;
mod sparse;

use std::time::{Duration, Instant};

use bytes::Bytes;
use clap::Args;
use quorate_proto::etcdserverpb::{self as pb, kv_client::KvClient};
use tokio::task::JoinSet;
use tonic::transport::Channel;

use crate::medians::{Comparison, Figures, read_corpus};
use crate::member::{Cluster, Program};
use crate::objects::{all, check, wait_until_idle};
use crate::{Failure, certificates, keys, process};

#[derive(Args, Debug)]
pub struct Options {
    #[command(flatten)]
    comparison: Comparison,
    /// The duration of each row of repeated requests
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=600))]
    seconds: u64,
    /// Requests per second of the sparse rows
    #[arg(long, value_delimiter = ',', default_value = "50,200", value_parser = clap::value_parser!(u32).range(1..=1000))]
    rates: Vec<u32>,
    /// The pods of the large list; the list of small values has five times as many
    #[arg(long, default_value_t = 20_000, value_parser = clap::value_parser!(u64).range(1000..))]
    pods: u64,
    /// Measure only the rows whose label contains one of these texts
    #[arg(long, value_delimiter = ',')]
    only: Vec<String>,
}

const WRITERS: u64 = 64;

pub fn run(options: &Options) -> Result<(), Failure> {
    let corpus = read_corpus(&options.comparison.corpus, 0)?;
    options.comparison.run(8 << 30, |program| {
        let mut run = Run { options, program, corpus: &corpus, figures: Figures::new() };
        sparse::measure(&mut run)?;
        lists::measure(&mut run)?;
        Ok(run.figures)
    })
}

/// One run of one server.
struct Run<'a> {
    options: &'a Options,
    program: Program,
    corpus: &'a [Bytes],
    figures: Figures,
}

impl Run<'_> {
    fn wants(&self, label: &str) -> bool {
        self.options.only.is_empty() || self.options.only.iter().any(|text| label.contains(text))
    }

    fn duration(&self) -> Duration {
        Duration::from_secs(self.options.seconds)
    }

    fn record(&mut self, label: &str, unit: &str, value: f64) {
        eprintln!("{}: {label}: {value:.1} {unit}", self.program.name);
        self.figures.push((format!("{label}, {unit}"), value));
    }

    /// Starts a new cluster, with mutual TLS if it has several members.
    fn cluster(&self, members: usize) -> Result<Cluster, Failure> {
        let directory =
            std::path::absolute(&self.options.comparison.data)?.join(format!("traffic-{}", self.options.comparison.port));
        let _ = std::fs::remove_dir_all(&directory);
        let tls = (members > 1).then(|| certificates::make(&directory.join("tls"))).transpose()?;
        Cluster::start(&self.program, &directory, members, self.options.comparison.port, tls.as_ref())
    }

    /// Starts a new cluster, and records its cost until the first put.
    fn start(&mut self, members: usize, label: &str) -> Result<Cluster, Failure> {
        let cluster = self.cluster(members)?;
        block_on(async { fill(&cluster.link().connect(0).await?, "/first/", 1, &[Bytes::new()]).await })?;
        if self.wants(label) {
            self.record(label, "ms of CPU", cluster.usage()?.cpu_us / 1000.0);
        }
        Ok(cluster)
    }

    /// Repeats `request` without a pause. Records its mean duration, and the CPU time that it costs `pids`.
    async fn repeat(
        &mut self,
        label: &str,
        pids: &[u32],
        mut request: impl AsyncFnMut() -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        if !self.wants(label) {
            return Ok(());
        }
        request().await?;
        let (cpu, began, mut count) = (process::cpu_us(pids)?, Instant::now(), 0.0);
        while began.elapsed() < self.duration() {
            request().await.map_err(|error| format!("{}: {label}: {error}", self.program.name))?;
            count += 1.0;
        }
        let micros = began.elapsed().as_secs_f64() * 1e6;
        self.record(label, "µs of CPU", (process::cpu_us(pids)? - cpu) / count);
        self.record(label, "µs", micros / count);
        Ok(())
    }
}

fn block_on<T>(work: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
    crate::runtime()?.block_on(work)
}

/// Returns the key of object `n`. Consecutive objects are far apart in key order.
fn key(prefix: &str, n: u64) -> Bytes {
    keys::key(prefix, keys::scatter(n), 60)
}

/// Writes `count` objects under `prefix`, and returns the revision of each.
async fn fill(channel: &Channel, prefix: &'static str, count: u64, values: &[Bytes]) -> Result<Vec<i64>, Failure> {
    let (mut revisions, mut puts) = (vec![0; count as usize], JoinSet::new());
    let mut objects = (0..count).zip(values.iter().cycle());
    loop {
        for (n, value) in objects.by_ref().take(WRITERS as usize - puts.len()) {
            let request = pb::PutRequest { key: key(prefix, n), value: value.clone(), ..Default::default() };
            let mut kv = KvClient::new(channel.clone());
            puts.spawn(async move { (n, kv.put(request).await) });
        }
        let Some((n, response)) = puts.join_next().await.transpose()? else { return Ok(revisions) };
        revisions[n as usize] = response?.into_inner().header.unwrap_or_default().revision;
    }
}

/// Works like [`fill`], and waits for the background work that the writes cause.
fn load(cluster: &Cluster, prefix: &'static str, count: u64, values: &[Bytes]) -> Result<Vec<i64>, Failure> {
    let revisions = block_on(async { fill(&cluster.link().connect(0).await?, prefix, count, values).await })?;
    wait_until_idle(cluster)?;
    Ok(revisions)
}
