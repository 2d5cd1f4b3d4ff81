//! Servers between clients and members: [`gateway`] hands TCP connections on, [`grpc`] understands the API and spares the members work.
//!
//! In: the command lines `quorate gateway start` and `quorate grpc-proxy start`, with etcd's flags. Neither keeps any data.

mod discovery;
mod gateway;
pub mod grpc;

use std::ffi::OsString;

use quorate_cli::flags::{Flag, Parsed};
use rustix::process::{Resource, getrlimit};

use crate::exit::ExitError;
use crate::startup::connection_limits;
use crate::telemetry::log::{Format, Output, install};
use quorate_cli::exit_code;

/// Files that are no connections of clients.
const RESERVED: u64 = 150;

/// A command: how it is called, what it does, and its flags.
struct Command {
    name: &'static str,
    about: &'static str,
    flags: &'static [Flag],
}

const GATEWAY: Command = Command {
    name: "gateway",
    about: "Forwards TCP connections to the members in round-robin order, and skips unreachable members.",
    flags: gateway::FLAGS,
};
const GRPC_PROXY: Command = Command {
    name: "grpc-proxy",
    about: "Proxies the gRPC API and reduces the load on the members. It coalesces identical watches and renewals of the same\n\
            lease, and caches serializable reads.",
    flags: grpc::FLAGS,
};

/// Returns the name and the flags of each proxy command.
#[cfg(test)]
pub(crate) fn flags_by_command() -> [(&'static str, &'static [Flag]); 2] {
    [GATEWAY, GRPC_PROXY].map(|command| (command.name, command.flags))
}

/// Runs the proxy that `args`, which follow the program's name, ask for, until the process is told to end. What it gives is to be printed.
///
/// # Errors
/// A command line that cannot be read, or a start that failed (code 1).
pub fn run(args: Vec<OsString>) -> Option<Result<String, ExitError>> {
    let mut args = args.into_iter();
    let command = match args.next()?.to_str()? {
        "gateway" => &GATEWAY,
        "grpc-proxy" => &GRPC_PROXY,
        _ => return None,
    };
    Some(start(command, args))
}

fn start(command: &Command, args: impl Iterator<Item = OsString>) -> Result<String, ExitError> {
    let usage = format!("{} start", command.name);
    let wrong = |why: String| ExitError { text: format!("{why}\nquorate {usage} --help lists the flags"), code: exit_code::FAILED };
    let flags = read_flags(command.flags, args).map_err(wrong)?;
    match &*String::from_utf8_lossy(&flags.words.join(&b' ')) {
        "start" if !flags.help => {}
        "" | "start" => return Ok(help(command)),
        words => return Err(wrong(format!("unknown command {words:?} for {}", command.name))),
    }
    let debug = command.name == GRPC_PROXY.name && flags.bool("debug");
    let level = if debug { tracing::Level::DEBUG } else { tracing::Level::INFO };
    let failed = |text: String| ExitError { text, code: exit_code::FAILED };
    install(level, Format::Json, &[Output::Stderr]).map_err(failed)?;
    connection_limits::raise_limit();
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().thread_name("proxy").build();
    runtime.map_err(|e| failed(format!("cannot start: {e}")))?.block_on(async {
        if command.name == GRPC_PROXY.name { grpc::run(&flags, told_to_end()).await } else { until(gateway::run(&flags)).await }
    })?;
    Ok(String::new())
}

fn read_flags(known: &[Flag], args: impl Iterator<Item = OsString>) -> Result<Parsed, String> {
    let args = args.map(|arg| arg.into_string().map(Into::into).map_err(|arg| format!("{arg:?} is not UTF-8")));
    Parsed::read(&args.collect::<Result<Vec<_>, _>>()?, &known.iter().collect::<Vec<_>>())
}

fn help(command: &Command) -> String {
    let describe = |flag: &Flag| {
        let default = if ["", "false"].contains(&flag.default) { String::new() } else { format!(" (default {})", flag.default) };
        format!("  --{}{}{default}\n      {}\n", flag.name, flag.kind.word(), flag.help)
    };
    let flags: String = command.flags.iter().map(describe).collect();
    format!("Usage: quorate {} start [flags]\n\n{}\n\nFlags:\n{flags}", command.name, command.about)
}

/// Returns when the process is told to end.
async fn told_to_end() {
    use tokio::signal::unix::{SignalKind, signal};
    let (Ok(mut term), Ok(mut int)) = (signal(SignalKind::terminate()), signal(SignalKind::interrupt())) else { return };
    // A log rotation may send SIGHUP to every process of this program.
    let _ignored = signal(SignalKind::hangup());
    let name = tokio::select! {
        _ = term.recv() => "terminated",
        _ = int.recv() => "interrupt",
    };
    tracing::info!(signal = name, "received signal; shutting down");
}

async fn until(serving: impl Future<Output = Result<(), ExitError>>) -> Result<(), ExitError> {
    tokio::select! {
        ended = serving => ended,
        () = told_to_end() => Ok(()),
    }
}

/// How many connections the limit of open files leaves.
fn connections() -> usize {
    let files = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    usize::try_from(files.saturating_sub(RESERVED).max(64)).unwrap_or(usize::MAX)
}
