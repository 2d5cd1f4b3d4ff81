//! Measures what an update of a real pod costs each thread and the disk of a Quorate member.
//!
//! A thread cannot use more than one core, so its cost bounds the update rate unless other threads
//! share its work. Threads that end during the run are not reported.

use std::collections::BTreeMap;
use std::path::PathBuf;

use clap::Args;

use crate::medians::{name_of, read_corpus};
use crate::member::{Cluster, Program};
use crate::objects::{Workload, wait_until_idle};
use crate::process::{self, ThreadTimes};
use crate::{Failure, certificates};

#[derive(Args, Debug)]
pub struct Options {
    /// Quorate's binary
    server: PathBuf,
    /// Directory with one stored object per file, from bench/corpus.sh
    #[arg(long)]
    corpus: PathBuf,
    #[arg(long, default_value_t = 60_000, value_parser = clap::value_parser!(u64).range(1000..))]
    objects: u64,
    /// A directory on a block device that nothing else writes to
    #[arg(long)]
    data: PathBuf,
    #[arg(long, default_value_t = 23_880)]
    port: u16,
}

const MEMBERS: usize = 3;
/// The bandwidth of the disk that the estimate assumes.
const DISK_MB_PER_SECOND: f64 = 125.0;
const REPORTED_THREADS: usize = 4;

pub fn run(options: &Options) -> Result<(), Failure> {
    let corpus = read_corpus(&options.corpus, 0)?;
    let directory = std::path::absolute(&options.data)?.join("sizing");
    let _ = std::fs::remove_dir_all(&directory);
    let extra = vec![format!("--quota-backend-bytes={}", 1_u64 << 40)];
    let program = Program { name: name_of(&options.server), path: options.server.clone(), extra };
    let tls = certificates::make(&directory.join("tls"))?;
    let cluster = Cluster::start(&program, &directory, MEMBERS, options.port, Some(&tls))?;
    let sample = || {
        wait_until_idle(&cluster)?;
        Ok::<_, Failure>((process::thread_times(&cluster.pids())?, process::device_writes(&options.data)?))
    };

    let runtime = crate::runtime()?;
    let mut workload = runtime.block_on(Workload::connect(&cluster.link(), &corpus, options.objects))?;
    runtime.block_on(workload.create())?;
    let (threads_before, written_before) = sample()?;
    let updates = runtime.block_on(workload.update())? as f64;
    runtime.block_on(workload.compact())?;
    let (threads, written) = sample()?;
    drop((workload, runtime));
    cluster.remove()?;

    println!("| Resource of a member | Measured cost per update | Estimated limit, updates per second |\n|---|---|---|");
    let bytes = (written - written_before) as f64 / MEMBERS as f64 / updates;
    println!("| Disk of {DISK_MB_PER_SECOND} MB/s | {:.1} kB | {} |", bytes / 1e3, hundreds(DISK_MB_PER_SECOND * 1e6 / bytes));
    for (name, micros) in busiest(&threads_before, &threads).into_iter().take(REPORTED_THREADS) {
        println!("| Thread `{name}` | {:.0} µs | {} |", micros / updates, hundreds(1e6 * updates / micros));
    }
    Ok(())
}

/// Rounds down to a multiple of 100.
fn hundreds(value: f64) -> f64 {
    (value / 100.0).floor() * 100.0
}

/// Returns each thread name with the most CPU time that one thread of that name used, highest first.
fn busiest<'a>(before: &ThreadTimes, after: &'a ThreadTimes) -> Vec<(&'a str, f64)> {
    let mut by_name = BTreeMap::<&str, f64>::new();
    for (id, (name, micros)) in after {
        let highest = by_name.entry(name).or_default();
        *highest = highest.max(micros - before.get(id).map_or(0.0, |(_, micros)| *micros));
    }
    let mut threads = Vec::from_iter(by_name);
    threads.sort_by(|a, b| b.1.total_cmp(&a.1));
    threads
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn busiest_subtracts_earlier_time_and_does_not_sum_threads_of_one_name() {
        let times = |threads: &[(u32, &str, f64)]| threads.iter().map(|&(id, name, micros)| (id, (name.into(), micros))).collect();
        let before = times(&[(1, "apply", 100.0), (2, "apply", 0.0), (3, "ended", 50.0)]);
        let after = times(&[(1, "apply", 120.0), (2, "apply", 30.0), (4, "new", 40.0)]);
        assert_eq!(busiest(&before, &after), [("new", 40.0), ("apply", 30.0)]);
    }
}
