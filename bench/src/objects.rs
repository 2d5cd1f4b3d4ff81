//! Runs the phases of [`phases`] against fresh clusters of each server, and prints their medians.

mod phases;

use std::time::{Duration, Instant};

use bytes::Bytes;
use clap::Args;

use self::phases::{PHASES, Suite};
pub use self::phases::{Workload, all, check};
use crate::medians::{Comparison, Figures, read_corpus};
use crate::member::{Cluster, Program};
use crate::sampler::MemorySampler;
use crate::{Failure, certificates};

#[derive(Args, Debug)]
pub struct Options {
    #[command(flatten)]
    comparison: Comparison,
    #[arg(long, default_value_t = 60_000, value_parser = clap::value_parser!(u64).range(1000..))]
    objects: u64,
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..=5))]
    members: u8,
    /// Use mutual TLS for clients and peers
    #[arg(long)]
    tls: bool,
    #[arg(long, value_enum, default_value = "common")]
    suite: Suite,
    /// Use only the objects of the corpus that have at least this size
    #[arg(long, default_value_t = 0)]
    min_bytes: usize,
}

/// The cluster counts as idle when it uses less than this part of a core per member.
const IDLE_CORES: f64 = 0.04;
const IDLE_WINDOW: Duration = Duration::from_millis(500);
const MAX_SETTLE_TIME: Duration = Duration::from_secs(120);

pub fn run(options: &Options) -> Result<(), Failure> {
    let corpus = read_corpus(&options.comparison.corpus, options.min_bytes)?;
    let mean_bytes = corpus.iter().map(Bytes::len).sum::<usize>() / corpus.len();
    let security = if options.tls { "mutual TLS" } else { "no TLS" };
    let (objects, members, pairs) = (options.objects, options.members, options.comparison.pairs);
    println!("{objects} objects of {mean_bytes} bytes on average; members: {members}; {security}; runs per median: {pairs}.\n");
    options.comparison.run(1 << 40, |program| measure(options, &program, &corpus))
}

fn measure(options: &Options, program: &Program, corpus: &[Bytes]) -> Result<Figures, Failure> {
    let directory = std::path::absolute(&options.comparison.data)?.join("objects");
    let _ = std::fs::remove_dir_all(&directory);
    let tls = options.tls.then(|| certificates::make(&directory.join("tls"))).transpose()?;
    let mut cluster = Cluster::start(program, &directory, options.members.into(), options.comparison.port, tls.as_ref())?;
    let runtime = crate::runtime()?;
    let mut workload = runtime.block_on(Workload::connect(&cluster.link(), corpus, options.objects))?;
    let (mut figures, sampler) = (Figures::new(), MemorySampler::start(cluster.pids()));
    let mut cpu_before = wait_until_idle(&cluster)?;
    for phase in PHASES.iter().filter(|phase| phase.suites.contains(&options.suite)) {
        if phase.name == phases::COMPACTION {
            figures.push(("Disk before compaction, MiB".into(), cluster.disk_bytes() as f64 / f64::from(1 << 20)));
        }
        let began = Instant::now();
        let items =
            runtime.block_on((phase.run)(&mut workload)).map_err(|error| format!("{}: {}: {error}", program.name, phase.name))?;
        let (took, cpu) = (began.elapsed(), wait_until_idle(&cluster)?);
        let per_item = (cpu - std::mem::replace(&mut cpu_before, cpu)) / items as f64;
        eprintln!("{}: {}: {per_item:.1} µs of CPU per {}, {took:.2?} in total", program.name, phase.name, phase.item);
        figures.push((format!("{}, µs of CPU per {}", phase.name, phase.item), per_item));
        if phase.name == phases::LIST {
            figures.push((format!("{}, s", phase.name), took.as_secs_f64() * options.objects as f64 / items as f64));
        }
    }
    figures.push(("Put p99 during compaction, ms".into(), workload.compaction_p99.as_secs_f64() * 1000.0));
    figures.push(("Peak anonymous memory of a member, MiB".into(), sampler.finish()? as f64 / 1024.0));
    drop((workload, runtime));
    figures.push(("Restart, s".into(), cluster.restart()?.as_secs_f64()));
    cluster.remove()?;
    Ok(figures)
}

/// Waits for deferred work, so that it counts for the phase that caused it. Returns the cluster's CPU time in µs.
pub fn wait_until_idle(cluster: &Cluster) -> Result<f64, Failure> {
    let (began, mut cpu) = (Instant::now(), cluster.usage()?.cpu_us);
    let idle_us = IDLE_CORES * cluster.pids().len() as f64 * IDLE_WINDOW.as_micros() as f64;
    loop {
        std::thread::sleep(IDLE_WINDOW);
        let before = std::mem::replace(&mut cpu, cluster.usage()?.cpu_us);
        if cpu - before <= idle_us || began.elapsed() > MAX_SETTLE_TIME {
            return Ok(cpu);
        }
    }
}
