//! Runs a benchmark against several servers in turn, and prints the medians of its figures.

use std::path::{Path, PathBuf};

use bytes::Bytes;
use clap::Args;

use crate::Failure;
use crate::member::Program;
use crate::summary::median;

/// The figures of one run, each with its row label.
pub type Figures = Vec<(String, f64)>;

#[derive(Args, Debug)]
pub struct Comparison {
    /// Server binaries; ratios are relative to the first
    #[arg(required = true)]
    servers: Vec<PathBuf>,
    /// Directory with one stored object per file, from bench/corpus.sh
    #[arg(long)]
    pub corpus: PathBuf,
    /// Runs of each server
    #[arg(long, default_value_t = 3)]
    pub pairs: usize,
    /// An additional flag for the last server; may be repeated
    #[arg(long, allow_hyphen_values = true)]
    last_flag: Vec<String>,
    #[arg(long, default_value = "bench.data")]
    pub data: PathBuf,
    #[arg(long, default_value_t = 23_880)]
    pub port: u16,
}

impl Comparison {
    /// Prints the medians of `measure`, which gets each server with a quota of `quota_bytes`.
    pub fn run(&self, quota_bytes: u64, measure: impl Fn(Program) -> Result<Figures, Failure>) -> Result<(), Failure> {
        let mut runs = vec![Vec::new(); self.servers.len()];
        for _ in 0..self.pairs {
            for (at, (path, runs)) in self.servers.iter().zip(&mut runs).enumerate() {
                let mut extra = vec![format!("--quota-backend-bytes={quota_bytes}")];
                extra.extend(self.last_flag.iter().filter(|_| at + 1 == self.servers.len()).cloned());
                runs.push(measure(Program { name: name_of(path), path: path.clone(), extra })?);
            }
        }
        print_medians(&self.servers, &runs);
        Ok(())
    }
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
