//! Measures each server under a real kube-apiserver, or records the requests that it sends.
//!
//! A run starts the API server on an empty store and kills it. It then writes the pods directly to
//! the store, starts the API server again, and runs the workload.

mod api_server;
mod recorder;
mod stored_pods;
mod workload;

use std::path::{Path, PathBuf};
use std::time::Instant;

use bytes::Bytes;
use clap::{Args, value_parser};

use self::api_server::ApiServer;
use self::recorder::Recorder;
use self::workload::Workload;
use crate::medians::{Figures, name_of, print_medians, read_corpus};
use crate::member::{Cluster, Program};
use crate::objects::wait_until_idle;
use crate::{Failure, certificates};

#[derive(Args, Debug)]
#[command(args_override_self = true)]
pub struct Options {
    /// Server binaries; ratios are relative to the first
    #[arg(required = true)]
    servers: Vec<PathBuf>,
    /// The kube-apiserver binary
    #[arg(long)]
    api_server: PathBuf,
    /// An additional flag for kube-apiserver; may be repeated
    #[arg(long, allow_hyphen_values = true)]
    api_flag: Vec<String>,
    /// Directory with one stored pod per file, from bench/corpus.sh
    #[arg(long)]
    corpus: PathBuf,
    /// Pods in the store when the API server restarts
    #[arg(long, default_value_t = 100_000)]
    pods: usize,
    #[command(flatten)]
    workload: workload::Options,
    /// Runs of each server
    #[arg(long, default_value_t = 3, value_parser = value_parser!(u8).range(1..))]
    pairs: u8,
    /// Instead of measuring, count the requests that the last server receives in one run
    #[arg(long)]
    requests: bool,
    #[arg(long, default_value = "bench.data")]
    data: PathBuf,
    /// The first of eight consecutive ports
    #[arg(long, default_value_t = 23_860, value_parser = value_parser!(u16).range(1..65_528))]
    port: u16,
}

const MEMBERS: u16 = 3;
const NAMESPACES: usize = 100;

fn namespace(n: usize) -> String {
    format!("team-{}", n % NAMESPACES)
}

pub fn run(options: &Options) -> Result<(), Failure> {
    let (corpus, workload) = (read_corpus(&options.corpus, 0)?, Workload::new(&options.workload)?);
    let run = |server: &Path, recorder| {
        run_once(options, server, &corpus, &workload, recorder).map_err(|error| format!("{}: {error}", name_of(server)))
    };
    let setting = format!("{} stored pods; {}", options.pods, options.workload);
    if let (true, Some(server)) = (options.requests, options.servers.last()) {
        let recorder = Recorder::default();
        run(server, Some(recorder.clone()))?;
        println!("{setting}.\n\n{}", recorder.table()?);
        return Ok(());
    }
    let mut runs = vec![Vec::new(); options.servers.len()];
    for _ in 0..options.pairs {
        for (server, runs) in options.servers.iter().zip(&mut runs) {
            let figures = run(server, None)?;
            eprintln!("{}: {figures:.1?}", name_of(server));
            runs.push(figures);
        }
    }
    println!("{setting}; runs per median: {}.\n", options.pairs);
    print_medians(&options.servers, &runs);
    Ok(())
}

fn run_once(
    options: &Options,
    server: &Path,
    corpus: &[Bytes],
    workload: &Workload,
    recorder: Option<Recorder>,
) -> Result<Figures, Failure> {
    let directory = std::path::absolute(&options.data)?.join("kubernetes");
    let _ = std::fs::remove_dir_all(&directory);
    let tls = certificates::make(&directory.join("tls"))?;
    let extra = vec![format!("--quota-backend-bytes={}", 1_u64 << 40)];
    let program = Program { name: name_of(server), path: server.to_owned(), extra };
    let cluster = Cluster::start(&program, &directory, MEMBERS.into(), options.port, Some(&tls))?;
    let (api_port, recorder_port) = (options.port + 2 * MEMBERS, options.port + 2 * MEMBERS + 1);
    // The worker keeps the connections and the recorder running while this thread sleeps.
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
    let store = match &recorder {
        Some(recorder) => runtime.block_on(recorder.start(&cluster.link(), recorder_port))?,
        None => cluster.link(),
    };
    let start_api_server = || runtime.block_on(ApiServer::start(options, &directory, &tls, &store, api_port));
    let begin_phase = |name| {
        eprintln!("{}: {name}", program.name);
        recorder.iter().for_each(|recorder| recorder.begin_phase(name));
    };

    let api_server = start_api_server()?;
    runtime.block_on(workload.prepare(&api_server))?;
    drop(api_server);
    eprintln!("{}: storing {} pods", program.name, options.pods);
    runtime.block_on(stored_pods::load(&cluster.link(), corpus, options.pods))?;

    let cpu = wait_until_idle(&cluster)?;
    begin_phase("Restart");
    let began = Instant::now();
    let api_server = start_api_server()?;
    let (restart, restart_api_cpu) = (began.elapsed(), api_server.cpu_us()?);
    let restart_cpu = wait_until_idle(&cluster)? - cpu;
    let cached = runtime.block_on(api_server.count_cached_pods())?;
    if cached != options.pods {
        return Err(format!("the watch cache has {cached} pods instead of {}", options.pods).into());
    }

    runtime.block_on(api_server.collect_garbage())?;
    let (cpu, api_cpu) = (wait_until_idle(&cluster)?, api_server.cpu_us()?);
    begin_phase("Workload");
    let writes = runtime.block_on(workload.run(&api_server))?;
    let workload_api_cpu = api_server.cpu_us()? - api_cpu;
    let workload_cpu = wait_until_idle(&cluster)? - cpu;
    drop((api_server, runtime));
    cluster.remove()?;
    let figures = [
        ("Workload: store CPU, µs per API write", workload_cpu / writes.ops as f64),
        ("Workload: API server CPU, µs per API write", workload_api_cpu / writes.ops as f64),
        ("Workload: API write p50, ms", f64::from(writes.p50_us) / 1e3),
        ("Workload: API write p99, ms", f64::from(writes.p99_us) / 1e3),
        ("API server restart: time until ready, s", restart.as_secs_f64()),
        ("API server restart: store CPU, ms", restart_cpu / 1e3),
        ("API server restart: API server CPU, ms", restart_api_cpu / 1e3),
    ];
    Ok(figures.map(|(label, value)| (label.to_owned(), value)).into())
}
