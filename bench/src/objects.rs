//! Runs the phases of [`phases`] against fresh clusters of each server, and prints their medians.

mod phases;

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use bytes::Bytes;
use clap::Args;

use self::phases::{PHASES, Suite};
pub use self::phases::{Workload, all, check};
use crate::member::{Cluster, Program};
use crate::sampler::MemorySampler;
use crate::summary::median;
use crate::{Failure, certificates};

#[derive(Args, Debug)]
pub struct Options {
    /// Server binaries; ratios are relative to the first
    #[arg(required = true)]
    servers: Vec<PathBuf>,
    /// Directory with one stored object per file, from bench/corpus.sh
    #[arg(long)]
    corpus: PathBuf,
    #[arg(long, default_value_t = 60_000, value_parser = clap::value_parser!(u64).range(1000..))]
    objects: u64,
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..=5))]
    members: u8,
    /// Use mutual TLS for clients and peers
    #[arg(long)]
    tls: bool,
    /// Runs of each server
    #[arg(long, default_value_t = 5)]
    pairs: usize,
    #[arg(long, value_enum, default_value = "common")]
    suite: Suite,
    /// Use only the objects of the corpus that have at least this size
    #[arg(long, default_value_t = 0)]
    min_bytes: usize,
    /// An additional flag for the last server; may be repeated
    #[arg(long, allow_hyphen_values = true)]
    last_flag: Vec<String>,
    #[arg(long, default_value = "bench.data")]
    data: PathBuf,
    #[arg(long, default_value_t = 23_880)]
    port: u16,
}

/// The cluster counts as idle when it uses less than this part of a core per member.
const IDLE_CORES: f64 = 0.04;
const IDLE_WINDOW: Duration = Duration::from_millis(500);
const MAX_SETTLE_TIME: Duration = Duration::from_secs(120);

/// The figures of one run, each with its row label.
pub type Figures = Vec<(String, f64)>;

pub fn run(options: &Options) -> Result<(), Failure> {
    let corpus = read_corpus(&options.corpus, options.min_bytes)?;
    let mut runs = vec![Vec::new(); options.servers.len()];
    for _ in 0..options.pairs {
        for (at, path) in options.servers.iter().enumerate() {
            let mut extra = vec![format!("--quota-backend-bytes={}", 1_u64 << 40)];
            extra.extend(options.last_flag.iter().filter(|_| at + 1 == runs.len()).cloned());
            runs[at].push(measure(options, &Program { name: name_of(path), path: path.clone(), extra }, &corpus)?);
        }
    }
    let mean_bytes = corpus.iter().map(Bytes::len).sum::<usize>() / corpus.len();
    let security = if options.tls { "mutual TLS" } else { "no TLS" };
    let Options { objects, members, pairs, .. } = options;
    println!("{objects} objects of {mean_bytes} bytes on average; members: {members}; {security}; runs per median: {pairs}.\n");
    print_medians(&options.servers, &runs);
    Ok(())
}

/// Prints a table with a column for each of `servers`. `runs` has the runs of each server.
pub fn print_medians(servers: &[PathBuf], runs: &[Vec<Figures>]) {
    let names: Vec<String> = servers.iter().map(|path| name_of(path)).collect();
    println!("| Measure | {} | Ratio |\n|---|{}---|", names.join(" | "), "---|".repeat(names.len()));
    for (row, (label, _)) in runs[0].first().into_iter().flatten().enumerate() {
        let medians: Vec<f64> = runs.iter().filter_map(|runs| median(runs.iter().map(|run| run[row].1).collect())).collect();
        let cells: Vec<String> = medians.iter().map(|value| format!("{value:.*}", usize::from(*value < 100.0))).collect();
        let ratio = if medians[0] > 0.0 { format!("{:.2}", medians[medians.len() - 1] / medians[0]) } else { String::new() };
        println!("| {label} | {} | {ratio} |", cells.join(" | "));
    }
}

pub fn name_of(path: &Path) -> String {
    path.file_name().unwrap_or_default().to_string_lossy().into_owned()
}

pub fn read_corpus(directory: &Path, min_bytes: usize) -> Result<Vec<Bytes>, Failure> {
    let entries = std::fs::read_dir(directory).map_err(|error| format!("{}: {error}", directory.display()))?;
    let mut paths = entries.map(|entry| Ok(entry?.path())).collect::<Result<Vec<_>, Failure>>()?;
    paths.sort();
    let mut corpus = paths.iter().map(|path| Ok(std::fs::read(path)?.into())).collect::<Result<Vec<Bytes>, Failure>>()?;
    corpus.retain(|object| object.len() >= min_bytes);
    if corpus.is_empty() {
        return Err(format!("{} has no object of {min_bytes} bytes or more; run bench/corpus.sh", directory.display()).into());
    }
    Ok(corpus)
}

fn measure(options: &Options, program: &Program, corpus: &[Bytes]) -> Result<Figures, Failure> {
    let directory = std::path::absolute(&options.data)?.join("objects");
    let _ = std::fs::remove_dir_all(&directory);
    let tls = options.tls.then(|| certificates::make(&directory.join("tls"))).transpose()?;
    let mut cluster = Cluster::start(program, &directory, options.members.into(), options.port, tls.as_ref())?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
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
