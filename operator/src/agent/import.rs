//! The long-lived agent of an import: it runs `quoratectl migrate` until the new cluster has taken over, and shows how far that is.
//!
//! In: both stores, and whether to hand over. Out: a page. The command may be cut short at any moment and is given again: where it was is
//! read off both stores. Invariant: when the agent is told to stop in the middle of a cutover, the command gets the time to let the source
//! take writes again.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_cli::backoff::Backoff;
use rustix::process::{Pid, Signal, kill_process};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, BufReader};
use tokio::process::{Child, Command};
use tokio::time::{sleep, timeout};

use super::{Error, io, page, told_to_stop};
use crate::names::ImportPhase;

/// The first and the last pause after the command failed.
const BACKOFF: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(15));
/// How long the command may take to end once it is told to.
const ENDING: Duration = Duration::from_secs(20);
/// How long either store may take to let the command in: checking a password is slow on purpose.
const PATIENCE: &str = "--dial-timeout=10s";
/// The most that is kept of what the command says of a failure, bytes.
const WORDS: u64 = 4096;

/// Flags of this agent.
#[derive(Clone, Debug, clap::Args)]
pub struct Settings {
    /// A client URL of the source; may be given several times
    #[arg(long = "from", required = true, value_name = "URL")]
    pub from: Vec<String>,
    /// Directory with ca.crt, tls.crt and tls.key for the source; each file is optional
    #[arg(long, value_name = "DIR")]
    pub from_tls: Option<PathBuf>,
    /// Directory with the files username and password for the source
    #[arg(long, value_name = "DIR")]
    pub from_credentials: Option<PathBuf>,
    /// A client URL of the new cluster; given for each member
    #[arg(long = "endpoint", required = true, value_name = "URL")]
    pub endpoints: Vec<String>,
    /// Directory with tls.crt, tls.key and ca.crt for the new cluster
    #[arg(long, value_name = "DIR")]
    pub tls: Option<PathBuf>,
    /// Cut over as soon as the copy has caught up
    #[arg(long)]
    pub cutover: bool,
    /// Cut over, or fail over with the data copied so far if the source is unreachable; blocks the source's writes when it returns
    #[arg(long)]
    pub failover: bool,
    /// Import although the source has or may have keys in its v2 store
    #[arg(long)]
    pub discard_v2_keys: bool,
    /// Fail over even if the copy may differ from its source
    #[arg(long)]
    pub accept_unverified_copy: bool,
    /// Address of the /status endpoint; an empty host listens on all addresses
    #[arg(long, default_value = ":8081", value_parser = crate::address::parse, value_name = "[HOST]:PORT")]
    pub listen: SocketAddr,
    /// Path of the quoratectl binary
    #[arg(long, default_value = "/usr/bin/quoratectl", value_name = "FILE")]
    pub client: PathBuf,
}

/// A page that this agent shows of itself; without `error` also a line of the command's.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ImportReport {
    /// An [`ImportPhase`]; empty before the command said anything.
    pub phase: String,
    /// The newest revision that has been copied.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub revision: Option<i64>,
    /// How many revisions the source is ahead.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub behind: Option<i64>,
    /// For how long neither store took writes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pause_milliseconds: Option<i64>,
    /// After a takeover without the source: 1 while that one is not closed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source_open: Option<i64>,
    /// How many revisions the source had taken that were not copied.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lost_revisions: Option<i64>,
    /// Why the command ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// The command's code for `error`, or [`OTHER_ERROR`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error_code: Option<String>,
}

/// The code of a failure for which the command reports none.
const OTHER_ERROR: &str = "Other";

/// Why the command failed.
#[derive(Debug, PartialEq, Eq)]
struct Failure {
    message: String,
    code: Option<String>,
}

type Page = Arc<Mutex<ImportReport>>;

/// Runs until told to stop.
///
/// # Errors
/// Settings that cannot work; trouble with either store is waited out and shown.
pub async fn run(settings: &Settings) -> Result<(), Error> {
    let page = Page::default();
    let serving = page::show(settings.listen, page.clone()).await?;
    let mut child = None;
    let ended = tokio::select! {
        () = follow(settings, &page, &mut child) => Ok(()),
        told = told_to_stop() => told,
    };
    if let Some(mut child) = child {
        stop(&mut child).await;
    }
    serving.abort();
    ended
}

/// Gives the command again until the new cluster has taken over; then the page stays for whoever reads it.
async fn follow(settings: &Settings, page: &Page, running: &mut Option<Child>) {
    let mut backoff = Backoff::new(BACKOFF.0, BACKOFF.1);
    loop {
        let ended = once(settings, page, running).await;
        *running = None;
        let mut report = page.lock().expect("no one panics in there").clone();
        match ended {
            // The source is still to be closed.
            Ok(()) if report.source_open == Some(1) => sleep(BACKOFF.1).await,
            Ok(()) if report.phase == ImportPhase::HandedOver.as_str() => std::future::pending().await,
            // Another command hands over; the next one of ours finds out what came of it.
            Ok(()) => {
                backoff.reset();
                sleep(BACKOFF.0).await;
            }
            Err(Failure { message, code }) => {
                tracing::warn!(error = message, "the import pauses");
                (report.error, report.error_code) = (Some(message), Some(code.unwrap_or_else(|| OTHER_ERROR.into())));
                *page.lock().expect("no one panics in there") = report;
                sleep(backoff.pause()).await;
            }
        }
    }
}

/// Runs the command to its end.
///
/// # Errors
/// Why it failed, in its own words where it has some.
async fn once(settings: &Settings, page: &Page, running: &mut Option<Child>) -> Result<(), Failure> {
    let uncoded = |message: String| Failure { message, code: None };
    let start = || command(settings)?.spawn().map_err(io(settings.client.display().to_string()));
    let mut started = start().map_err(|error| uncoded(error.to_string()))?;
    let (out, err) = (started.stdout.take(), started.stderr.take());
    let child = running.insert(started);
    let said = async {
        let mut words = String::new();
        if let Some(err) = err {
            let mut err = err.take(WORDS);
            let _ = err.read_to_string(&mut words).await;
            // Whatever more it says must not hold it up.
            let _ = tokio::io::copy(&mut err.into_inner(), &mut tokio::io::sink()).await;
        }
        words
    };
    let told = async {
        let (mut lines, mut code) = (BufReader::new(out?).lines(), None);
        while let Ok(Some(line)) = lines.next_line().await {
            match serde_json::from_str(&line) {
                // The page keeps the last progress.
                Ok(ImportReport { error_code: Some(reported), .. }) => code = Some(reported),
                Ok(report) => *page.lock().expect("no one panics in there") = report,
                Err(_) => (),
            }
        }
        code
    };
    let (words, code) = tokio::join!(said, told);
    let status = child.wait().await.map_err(|error| uncoded(error.to_string()))?;
    match words.trim().strip_prefix("Error: ").unwrap_or(words.trim()) {
        _ if status.success() => Ok(()),
        "" => Err(uncoded(format!("quoratectl ended with {status}"))),
        words => Err(Failure { message: words.to_string(), code }),
    }
}

/// The command. Secrets are read anew each time, and never become arguments.
fn command(settings: &Settings) -> Result<Command, Error> {
    let mut command = Command::new(&settings.client);
    command.args(["migrate", "--write-out=json", PATIENCE]);
    command.arg(format!("--from={}", settings.from.join(","))).arg(format!("--to={}", settings.endpoints.join(",")));
    let mut files = |folder: &Option<PathBuf>, prefix: &str| {
        for (flag, file) in [("cacert", "ca.crt"), ("cert", "tls.crt"), ("key", "tls.key")] {
            if let Some(path) = folder.as_ref().map(|folder| folder.join(file)).filter(|path| path.exists()) {
                command.arg(format!("--{prefix}{flag}={}", path.display()));
            }
        }
    };
    files(&settings.from_tls, "");
    files(&settings.tls, "dest-");
    let switches = [
        ("--cutover", settings.cutover),
        ("--failover", settings.failover),
        ("--discard-v2-keys", settings.discard_v2_keys),
        ("--accept-unverified-copy", settings.accept_unverified_copy),
    ];
    command.args(switches.iter().filter(|(_, is_set)| *is_set).map(|(flag, _)| flag));
    if let Some(folder) = &settings.from_credentials {
        command.env("ETCDCTL_USER", secret(folder, "username")?).env("ETCDCTL_PASSWORD", secret(folder, "password")?);
    }
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
    Ok(command)
}

fn secret(folder: &Path, name: &str) -> Result<String, Error> {
    let path = folder.join(name);
    let text = std::fs::read_to_string(&path).map_err(io(path.display().to_string()))?;
    Ok(text.trim_end_matches(['\r', '\n']).to_string())
}

/// Has the command end by itself.
async fn stop(child: &mut Child) {
    let pid = child.id().and_then(|id| Pid::from_raw(id.cast_signed()));
    if let Some(pid) = pid {
        let _ = kill_process(pid, Signal::TERM);
        let _ = timeout(ENDING, child.wait()).await;
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    fn settings(folder: &Path, script: &str) -> Settings {
        let client = folder.join("client");
        std::fs::write(&client, format!("#!/bin/sh\n{script}\n")).unwrap();
        std::fs::set_permissions(&client, std::fs::Permissions::from_mode(0o755)).unwrap();
        Settings {
            from: vec!["https://a:2379".into(), "https://b:2379".into()],
            from_tls: Some(folder.into()),
            from_credentials: Some(folder.into()),
            endpoints: vec!["https://kv-0:2379".into()],
            tls: None,
            cutover: true,
            failover: false,
            discard_v2_keys: true,
            accept_unverified_copy: false,
            listen: "127.0.0.1:0".parse().unwrap(),
            client,
        }
    }

    fn folder(name: &str) -> PathBuf {
        let folder = std::env::temp_dir().join(format!("quorate-import-{name}-{}", std::process::id()));
        std::fs::create_dir_all(&folder).unwrap();
        for (file, text) in [("ca.crt", "x"), ("username", "root\n"), ("password", "a b:c\n")] {
            std::fs::write(folder.join(file), text).unwrap();
        }
        folder
    }

    /// The command gets the files that there are, and secrets by its environment alone.
    #[tokio::test]
    async fn the_command() {
        let folder = folder("command");
        let script = format!("echo \"$@\" > {0}/said; echo \"$ETCDCTL_USER/$ETCDCTL_PASSWORD\" >> {0}/said", folder.display());
        let (page, mut running) = (Page::default(), None);
        assert_eq!(once(&settings(&folder, &script), &page, &mut running).await, Ok(()));
        let said = std::fs::read_to_string(folder.join("said")).unwrap();
        let ca = folder.join("ca.crt");
        let wanted = format!(
            "migrate --write-out=json --dial-timeout=10s --from=https://a:2379,https://b:2379 --to=https://kv-0:2379 --cacert={} --cutover --discard-v2-keys\nroot/a b:c\n",
            ca.display()
        );
        assert_eq!(said, wanted);
        std::fs::remove_dir_all(folder).unwrap();
    }

    /// What the command tells is shown, and why it ended beside the last that was known.
    #[tokio::test]
    async fn the_page() {
        let folder = folder("page");
        let script = r#"echo '{"phase":"Following","revision":7,"behind":2}'
            echo '{"phase":"Failed","errorCode":"SourceCompacted"}'; echo 'Error: the source is gone' >&2; exit 1"#;
        let (page, mut running) = (Page::default(), None);
        let ended = once(&settings(&folder, script), &page, &mut running).await;
        assert_eq!(ended, Err(Failure { message: "the source is gone".into(), code: Some("SourceCompacted".into()) }));
        let known = ImportReport { phase: "Following".into(), revision: Some(7), behind: Some(2), ..ImportReport::default() };
        assert_eq!(*page.lock().unwrap(), known);
        std::fs::remove_dir_all(folder).unwrap();
    }

    /// A command that is told to stop may finish what must not be left half done.
    #[tokio::test]
    async fn the_end() {
        let folder = folder("end");
        let script =
            format!("trap 'echo opened > {0}/end; exit 5' TERM; echo > {0}/begun; while :; do sleep 0.1; done", folder.display());
        let mut child = command(&settings(&folder, &script)).unwrap().spawn().unwrap();
        while !folder.join("begun").exists() {
            sleep(Duration::from_millis(10)).await;
        }
        stop(&mut child).await;
        assert_eq!(std::fs::read_to_string(folder.join("end")).unwrap(), "opened\n");
        std::fs::remove_dir_all(folder).unwrap();
    }
}
