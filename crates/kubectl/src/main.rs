//! `kubectl quorate`: looks after Quorate clusters from the command line. It asks the API server alone, by the rights of whoever runs it;
//! the operator does the work.

mod access;
mod act;
mod catalog;
mod connection;
mod ctl;
mod logs;
mod member_table;
mod problems;
mod report;
mod restore_object;
mod rollouts;
mod status;
mod store_job;

use std::io::Write;
use std::os::unix::process::ExitStatusExt;
use std::process::{ExitCode, ExitStatus};
use std::time::Duration;

use clap::{CommandFactory, Parser, Subcommand};
use clap_complete::Shell;
use kube::Client;

/// Manages Quorate clusters.
#[derive(Debug, Parser)]
#[command(name = "kubectl-quorate", bin_name = "kubectl quorate", version)]
struct Arguments {
    /// Namespace of the cluster; default: the kubeconfig context's namespace
    #[arg(short, long, global = true, value_name = "NAME")]
    namespace: Option<String>,
    /// Fail after this time, such as 10m; the operation itself continues. Default: no limit
    #[arg(long, global = true, value_name = "DURATION", value_parser = connection::parse_duration)]
    timeout: Option<Duration>,
    #[command(flatten)]
    connection: connection::Connection,
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Show the state of clusters, problems, and what to do about them
    Status {
        /// Name of the QuorateCluster; default: all clusters
        name: Option<String>,
        /// Show clusters in all namespaces
        #[arg(short = 'A', long, conflicts_with = "name")]
        all_namespaces: bool,
        /// Print a list of the clusters and their backup schedules as objects
        #[arg(short, long, value_name = "FORMAT")]
        output: Option<status::Format>,
    },
    /// Show the progress of rollouts, and what each cluster waits for
    Rollouts {
        /// Show clusters in all namespaces
        #[arg(short = 'A', long)]
        all_namespaces: bool,
    },
    /// Run quoratectl with the cluster's endpoints and certificates
    Ctl(ctl::Ctl),
    /// Take a backup now, and wait for it
    Backup(act::Backup),
    /// List the backups and restorable periods in a backup store
    Backups(catalog::Backups),
    /// Replace a cluster's data with a backup, and wait until it is ready
    Restore(act::Restore),
    /// Print Kubernetes objects from the backups as manifests, while the cluster serves
    RestoreObject(restore_object::RestoreObject),
    /// Transfer leadership to another member
    Promote {
        /// Name of the QuorateCluster
        name: String,
        /// The member, such as kv-1 or 1
        member: String,
    },
    /// Complete an import (bootstrap.importFrom): block writes at the source and take over without losing a write
    Cutover {
        /// Name of the QuorateCluster
        name: String,
    },
    /// Complete an import whose source is lost; writes that were not copied are lost
    Failover(act::Failover),
    /// Restart the members one by one, the leader last
    Restart {
        /// Name of the QuorateCluster
        name: String,
    },
    /// Wait for the backups, stop all members and keep their volumes
    Hibernate {
        /// Name of the QuorateCluster
        name: String,
    },
    /// Start the members of a hibernated cluster
    Wake {
        /// Name of the QuorateCluster
        name: String,
        /// Number of members; default: the number before hibernation
        #[arg(long, value_name = "N")]
        replicas: Option<i32>,
    },
    /// Print the members' logs
    Logs(logs::Logs),
    /// Collect resources, events and logs for a bug report; reads no Secrets
    Report {
        /// Name of the QuorateCluster
        name: String,
        /// Output directory; default: quorate-report-NAME
        #[arg(short, long, value_name = "DIR")]
        output: Option<std::path::PathBuf>,
    },
    /// Print a completion script for a shell
    Completion {
        /// The shell
        shell: Shell,
    },
}

/// Why a command failed, for people.
type Failure = Box<dyn std::error::Error + Send + Sync>;

/// The exit code of a child that has reported its own result.
#[derive(Debug, thiserror::Error)]
#[error("exit code {0}")]
struct Exit(u8);

impl From<ExitStatus> for Exit {
    fn from(status: ExitStatus) -> Self {
        Self(status.code().or(status.signal().map(|signal| 128 + signal)).and_then(|code| code.try_into().ok()).unwrap_or(1))
    }
}

/// Prints, and ends the command when nobody reads it any more.
fn say(text: impl std::fmt::Display) -> std::io::Result<()> {
    writeln!(std::io::stdout(), "{text}")
}

/// True when whoever read the output has had enough, such as `head`.
fn is_over(failure: &Failure) -> bool {
    failure.downcast_ref::<std::io::Error>().is_some_and(|error| error.kind() == std::io::ErrorKind::BrokenPipe)
}

/// Returns the text of a failure without kube's debug dump.
fn message(failure: &Failure) -> String {
    failure.downcast_ref().map_or_else(|| failure.to_string(), quorate_api::kubernetes::message)
}

/// The API server, and where clusters are looked for.
struct Place {
    client: Client,
    namespace: String,
}

async fn run(arguments: Arguments) -> Result<(), Failure> {
    if let Command::Completion { shell } = arguments.command {
        let mut script = Vec::new();
        clap_complete::generate(shell, &mut Arguments::command(), "kubectl-quorate", &mut script);
        std::io::stdout().write_all(&script)?;
        return Ok(());
    }
    let config = arguments.connection.config().await?;
    let namespace = arguments.namespace.unwrap_or_else(|| config.default_namespace.clone());
    let place = Place { client: Client::try_from(config)?, namespace };
    match arguments.command {
        Command::Status { name, all_namespaces, output } => status::show(&place, name.as_deref(), all_namespaces, output).await,
        Command::Rollouts { all_namespaces } => rollouts::show(&place, all_namespaces).await,
        Command::Ctl(ctl) => ctl.run(&place).await,
        Command::RestoreObject(restore) => restore.run(&place).await,
        Command::Backup(backup) => backup.run(&place).await,
        Command::Backups(backups) => backups.run(&place).await,
        Command::Restore(restore) => restore.run(&place).await,
        Command::Promote { name, member } => act::promote(&place, &name, &member).await,
        Command::Cutover { name } => act::cutover(&place, &name).await,
        Command::Failover(failover) => failover.run(&place).await,
        Command::Restart { name } => act::restart(&place, &name).await,
        Command::Hibernate { name } => act::hibernate(&place, &name).await,
        Command::Wake { name, replicas } => act::wake(&place, &name, replicas).await,
        Command::Logs(logs) => logs.run(&place).await,
        Command::Report { name, output } => report::write(&place, &name, output).await,
        Command::Completion { .. } => Ok(()),
    }
}

fn main() -> ExitCode {
    #[expect(unsafe_code, reason = "changes an environment variable")]
    // SAFETY: no other thread has started.
    unsafe {
        quorate_api::api_server_proxy::clean_environment();
    }
    let arguments = Arguments::parse();
    let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
    let runtime = match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => {
            eprintln!("error: {error}");
            return ExitCode::FAILURE;
        }
    };
    let timeout = arguments.timeout.filter(|timeout| !timeout.is_zero()).unwrap_or(Duration::MAX);
    let timed_out = |_| Err("timed out; an operation that was started continues: follow it with kubectl quorate status".into());
    match runtime.block_on(async { tokio::time::timeout(timeout, run(arguments)).await.unwrap_or_else(timed_out) }) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) if is_over(&error) => ExitCode::SUCCESS,
        Err(ref error) if let Some(Exit(code)) = error.downcast_ref() => ExitCode::from(*code),
        Err(error) => {
            eprintln!("error: {}", message(&error));
            ExitCode::FAILURE
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_line_is_sound() {
        Arguments::command().debug_assert();
        let parsed = Arguments::parse_from(["kubectl-quorate", "restore", "kv", "--backup", "b", "--yes", "-n", "demo"]);
        assert_eq!(parsed.namespace.as_deref(), Some("demo"));
        assert!(Arguments::try_parse_from(["kubectl-quorate", "restore", "kv"]).is_err(), "a restore names its backup");
    }

    #[test]
    fn restore_object_tells_the_two_namespaces_apart() {
        let namespace = |line: &str| Arguments::parse_from(line.split(' ')).namespace;
        assert_eq!(namespace("kq -n demo restore-object kv --namespace web").as_deref(), Some("demo"));
        assert_eq!(namespace("kq restore-object kv --namespace web -n demo").as_deref(), Some("demo"));
        assert_eq!(namespace("kq restore-object kv --namespace web"), None);
    }
}
