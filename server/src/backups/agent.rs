//! The backup agent: the child process that takes the backups.

use std::ffi::OsStr;
use std::io::{self, Write};
use std::process::ExitCode;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use quorate_backup::continuous::{self, Binding, Orders, Status};
use rustix::process::{self, Pid, Signal};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use super::BackupState;
use crate::config::BackupSettings;
use crate::env::{memory, scheduling};
use crate::telemetry::log;

/// The name that `ps` shows.
pub(super) const PROCESS_NAME: &str = "quorate-backup";
/// The only argument of the agent. It is not a public interface.
pub(super) const ARGUMENT: &str = "--internal-backup-agent";
/// The lines that may follow the assignment. See [`Orders`].
pub(super) const MERGE: &str = "merge";
pub(super) const LEAVE: &str = "leave";
const REPORT_INTERVAL: Duration = Duration::from_secs(1);
/// Keeps a report within the length of a line that the member reads.
const MAX_ERROR_CHARS: usize = 2000;

/// The agent's input. It goes through a pipe, because other users can read a command line.
#[derive(Serialize, Deserialize)]
pub(super) struct Assignment {
    settings: continuous::Settings,
    member: continuous::Member,
    binding: Option<Binding>,
    member_pid: i32,
    logs_debug: bool,
}

impl Assignment {
    pub(super) fn new(settings: &BackupSettings, state: &BackupState, endpoint: String) -> Self {
        Self {
            settings: super::agent_settings(settings),
            member: continuous::Member {
                endpoint,
                url: state.url().into(),
                peer_urls: state.peer_urls(),
                agent_bytes: state.agent_bytes,
            },
            binding: state.bindings().borrow().clone(),
            member_pid: process::getpid().as_raw_pid(),
            logs_debug: tracing::enabled!(tracing::Level::DEBUG),
        }
    }
}

/// Runs the agent and returns its exit code. Returns `None` if this process is not the agent.
pub fn run_if_requested() -> Option<ExitCode> {
    if std::env::args_os().nth(1).as_deref() != Some(OsStr::new(ARGUMENT)) {
        return None;
    }
    let status = Mutex::new(Status::default());
    let result = run(&status);
    if let Err(error) = &result {
        status.lock().unwrap_or_else(PoisonError::into_inner).report.error = Some(error.to_string());
    }
    let _ = print(&status);
    Some(if result.is_ok() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn run(status: &Mutex<Status>) -> Result<(), Box<dyn std::error::Error>> {
    process::set_parent_process_death_signal(Some(Signal::KILL))?;
    let mut line = String::new();
    io::stdin().read_line(&mut line)?;
    let Assignment { settings, member, binding, member_pid, logs_debug } = serde_json::from_str(&line)?;
    status.lock().unwrap_or_else(PoisonError::into_inner).binding = binding;
    // The member may have died before the signal was set.
    if process::getppid().map(Pid::as_raw_pid) != Some(member_pid) {
        return Err("the member has exited".into());
    }
    log::install(if logs_debug { tracing::Level::DEBUG } else { tracing::Level::INFO }, log::Format::Json, &[log::Output::Stderr])?;
    memory::keep_freed_for(Duration::ZERO);
    let _ = std::fs::write("/proc/self/comm", PROCESS_NAME);
    if let Err(error) = lower_priority() {
        tracing::warn!(%error, "cannot lower the priority of the backup agent");
    }
    let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();

    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let result = runtime.block_on(async {
        let orders = orders()?;
        tokio::select! {
            result = continuous::run(&settings, &member, status, orders) => Ok(result?),
            error = print_reports(status) => Err(error.into()),
        }
    });
    // A name lookup or a file operation may hang.
    runtime.shutdown_background();
    result
}

/// Reads the member's orders. SIGTERM, SIGINT or the end of stdin stop the agent. The member closes stdin, because a
/// signal would kill an agent that has not installed its handlers yet.
fn orders() -> Result<Orders, quorate_backup::Error> {
    let mut signal = quorate_backup::stop_signal()?;
    let [(stop, stopped), (merge, may_merge), (leave, is_leaving)] = std::array::from_fn(|_| watch::channel(false));
    let closed = tokio::task::spawn_blocking(move || {
        for line in io::stdin().lines().map_while(Result::ok) {
            match line.as_str() {
                MERGE => merge.send_replace(true),
                LEAVE => leave.send_replace(true),
                _ => continue,
            };
        }
    });
    tokio::spawn(async move {
        tokio::select! { _ = closed => {}, _ = signal.changed() => {} }
        stop.send_replace(true);
    });
    Ok(Orders { stop: stopped, may_merge, is_leaving })
}

/// Gives up any CPU priority that the member has. Threads that start later inherit the result.
///
/// The OOM score stays the member's. With `memory.oom.group`, which the kubelet sets, a kill of this process kills both.
fn lower_priority() -> io::Result<()> {
    leave_real_time_policy();
    scheduling::run_as_batch();
    Ok(process::setpriority_process(None, process::getpriority_process(None)?.max(0))?)
}

#[expect(unsafe_code, reason = "system calls that no library of ours wraps")]
fn leave_real_time_policy() {
    // SAFETY: the structure holds only numbers, and the kernel only reads it.
    unsafe {
        if matches!(libc::sched_getscheduler(0), libc::SCHED_FIFO | libc::SCHED_RR) {
            libc::sched_setscheduler(0, libc::SCHED_OTHER, &std::mem::zeroed());
        }
    }
}

/// Prints a report at every interval until the output fails.
async fn print_reports(status: &Mutex<Status>) -> io::Error {
    loop {
        tokio::time::sleep(REPORT_INTERVAL).await;
        if let Err(error) = print(status) {
            return error;
        }
    }
}

fn print(status: &Mutex<Status>) -> io::Result<()> {
    let mut status = status.lock().unwrap_or_else(PoisonError::into_inner).clone();
    for text in [&mut status.report.error, &mut status.report.clock_error].into_iter().flatten() {
        *text = text.chars().take(MAX_ERROR_CHARS).collect();
    }
    writeln!(io::stdout(), "{}", serde_json::to_string(&status)?)
}
