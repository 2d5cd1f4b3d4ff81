//! `quorate-bench`: load for one server, or two servers measured side by side.
//!
//! ```text
//! load     one workload against running endpoints; prints one JSON line
//! compare  starts both servers itself, alternates runs, keeps raw results as JSON lines
//! objects  the life of real Kubernetes objects, phase by phase, in several servers
//! traffic  sparse requests and streamed lists, as a control plane sends them, in several servers
//! steady   disk writes, disk use and CPU of an old store under updates and compactions
//! scale    the same work on a small and on a large Quorate store
//! sizing   the cost of a pod update for each thread and the disk of a Quorate member
//! table    the markdown table of kept results
//! proxy    what many clients cost a member, directly and through a proxy
//! kube     the load of Kubernetes' API servers for so many nodes
//! kubernetes  a real kube-apiserver on each server: CPU, latency, restart and requests
//! fairness what others' puts take while somebody does something large
//! memory   what limit was set, and what peak was seen
//! size     what grows with the data, and what does not
//! pause    the longest time without an acknowledged write while a command runs
//! order    one put under strace: no answer is written before the sync that covers it
//! ```
//! Invariant: both servers get the same bytes from the same client code; only what /proc says of the server decides.

mod certificates;
mod compare;
mod fairness;
mod keys;
mod kube;
mod kubernetes;
mod link;
mod load;
mod medians;
mod member;
mod memory;
mod objects;
mod order;
mod pause;
mod process;
mod proxy;
mod sampler;
mod scale;
mod size;
mod sizing;
mod steady;
mod summary;
mod table;
mod traffic;

use clap::{Parser, Subcommand};
use std::process::ExitCode;

#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// Errors end the program with their text; nothing here recovers from one.
type Failure = Box<dyn std::error::Error + Send + Sync>;

#[derive(Parser)]
#[command(version, about = "Load for etcd's v3 API, and two servers side by side")]
struct Arguments {
    #[command(subcommand)]
    verb: BenchCommand,
}

#[derive(Subcommand)]
enum BenchCommand {
    /// One workload against running endpoints; prints one JSON line
    Load(load::Plan),
    /// Starts both servers, alternates runs, appends each result to a file
    Compare(compare::Options),
    /// Creates, updates, lists, watches and compacts real Kubernetes objects in each server
    Objects(objects::Options),
    /// Measures sparse requests and streamed lists in each server
    Traffic(traffic::Options),
    /// Measures an old store over cycles of updates and compactions in each server
    Steady(steady::Options),
    /// Measures the same work on Quorate stores of several sizes
    Scale(scale::Options),
    /// Measures the cost of a pod update for each thread and the disk of a Quorate member
    Sizing(sizing::Options),
    /// Prints the markdown table of kept results
    Table(table::Options),
    /// One put under strace: is the answer written after the sync that covers it?
    Order(order::Options),
    /// Many watchers and their renewals: what do they cost a member, directly and through `quorate grpc-proxy`?
    Proxy(proxy::Options),
    /// The load of Kubernetes' API servers: how many nodes does a core carry?
    Kube(kube::Options),
    /// Measures each server under a real kube-apiserver, or records the requests that it sends
    Kubernetes(kubernetes::Options),
    /// What do others' puts take while one client does something large?
    Fairness(fairness::Options),
    /// Does a member keep to its memory limit, whatever clients do?
    Memory(memory::Options),
    /// What grows with the data, and what does not?
    Size(size::Options),
    /// Prints the longest time without an acknowledged write while a command runs, in seconds
    Pause(pause::Options),
}

/// Returns a runtime on the calling thread.
fn runtime() -> std::io::Result<tokio::runtime::Runtime> {
    tokio::runtime::Builder::new_current_thread().enable_all().build()
}

fn main() -> ExitCode {
    let done = match Arguments::parse().verb {
        BenchCommand::Load(plan) => load::run(&plan, &mut ()).map(|report| println!("{}", report.line())),
        BenchCommand::Compare(options) => compare::run(&options),
        BenchCommand::Objects(options) => objects::run(&options),
        BenchCommand::Traffic(options) => traffic::run(&options),
        BenchCommand::Steady(options) => steady::run(&options),
        BenchCommand::Scale(options) => scale::run(&options),
        BenchCommand::Sizing(options) => sizing::run(&options),
        BenchCommand::Table(options) => table::print(&options),
        BenchCommand::Order(options) => order::run(&options),
        BenchCommand::Proxy(options) => proxy::run(&options),
        BenchCommand::Kube(options) => kube::run(&options),
        BenchCommand::Kubernetes(options) => kubernetes::run(&options),
        BenchCommand::Fairness(options) => fairness::run(&options),
        BenchCommand::Memory(options) => memory::run(&options),
        BenchCommand::Size(options) => size::run(&options),
        BenchCommand::Pause(options) => pause::run(&options),
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(e) => {
            eprintln!("quorate-bench: {e}");
            ExitCode::FAILURE
        }
    }
}
