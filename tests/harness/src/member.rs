//! The configuration and the process of one Quorate or etcd member.

use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};
use std::time::{Duration, Instant};

use tempfile::TempDir;

use crate::process::POLL_INTERVAL;
use crate::{Port, Process, Signal, TIMEOUT};

/// Quorate and etcd both log this message.
const READY_MESSAGE: &str = "ready to serve client requests";
/// A fail point applies only where a test sets it, so [`Member::start`] does not inherit this variable.
const FAILPOINT_VARIABLE: &str = "QUORATE_FAILPOINT";
const ETCD_PROGRAM_VARIABLE: &str = "QUORATE_ETCD_PROGRAM";

/// A member. Changes to its fields apply at the next start. Dropping it kills its process.
#[derive(Default)]
pub struct Member {
    /// The server: Quorate or etcd.
    pub program: PathBuf,
    pub name: String,
    /// The data directory.
    pub dir: PathBuf,
    /// The client URLs to listen on, separated by commas.
    pub client: String,
    /// The peer URLs to listen on, separated by commas.
    pub peer: String,
    /// The client URLs to advertise, if they differ from `client`.
    pub client_advertised: Option<String>,
    /// The peer URLs to advertise, if they differ from `peer`.
    pub peer_advertised: Option<String>,
    /// The value of `--initial-cluster`. `None` omits the flag.
    pub initial_cluster: Option<String>,
    /// Additional flags. They come last, so they override the generated flags.
    pub flags: Vec<String>,
    pub environment: Vec<(&'static str, String)>,
    /// Whether the server also gets the environment of the test.
    pub inherits_environment: bool,
    /// A command that executes the server, such as `nsenter` and its arguments.
    pub wrapper: Vec<String>,
    pub working_dir: Option<PathBuf>,
    /// The file to which every start appends its output.
    pub log_file: PathBuf,
    // The process is dropped first, so it exits before its ports and files are released.
    process: Option<Process>,
    _ports: Option<[Port; 2]>,
    scratch: Option<TempDir>,
}

/// Returns the value of `--initial-cluster` for a cluster of `members`.
pub fn initial_cluster<'a>(members: impl IntoIterator<Item = &'a Member>) -> String {
    let entries = |member: &'a Member| member.advertised_peer_urls().split(',').map(|url| format!("{}={url}", member.name));
    members.into_iter().flat_map(entries).collect::<Vec<_>>().join(",")
}

impl Member {
    /// Returns a stopped member with two free loopback ports and a temporary directory.
    #[must_use]
    pub fn new(program: impl Into<PathBuf>, name: &str) -> Self {
        let scratch = TempDir::new().expect("a temporary directory");
        let ports = [Port::free(), Port::free()];
        let member = Self::with_urls(program, name, scratch.path().join("data"), ports[0].url(), ports[1].url());
        Self { _ports: Some(ports), scratch: Some(scratch), ..member }
    }

    /// Returns a stopped member that has the data directory `dir` and logs to a file next to it.
    #[must_use]
    pub fn with_urls(program: impl Into<PathBuf>, name: &str, dir: PathBuf, client: String, peer: String) -> Self {
        let log_file = dir.with_extension("log");
        Self { program: program.into(), name: name.into(), dir, client, peer, log_file, ..Self::default() }
    }

    /// Returns the temporary directory of a member that [`Member::new`] created.
    #[must_use]
    pub fn scratch_dir(&self) -> &Path {
        self.scratch.as_ref().expect("the member has a temporary directory").path()
    }

    /// Returns `HOST:PORT` of a member that has one client URL.
    #[must_use]
    pub fn client_address(&self) -> &str {
        self.client.split_once("://").expect("the client URL has a scheme").1
    }

    /// Appends to [`Member::flags`].
    pub fn args(&mut self, flags: impl IntoIterator<Item = impl AsRef<str>>) -> &mut Self {
        self.flags.extend(flags.into_iter().map(|flag| flag.as_ref().to_owned()));
        self
    }

    /// Appends to [`Member::environment`].
    pub fn env(&mut self, name: &'static str, value: impl Into<String>) -> &mut Self {
        self.environment.push((name, value.into()));
        self
    }

    /// Makes Quorate supervise the program `etcd` from the next start on. Plain etcd ignores this.
    pub fn supervise(&mut self, etcd: &Path) -> &mut Self {
        self.env(ETCD_PROGRAM_VARIABLE, etcd.to_string_lossy())
    }

    /// Returns the process ID of the etcd that this member supervises, or `None` if it runs none.
    #[must_use]
    pub fn etcd_child(&self) -> Option<u32> {
        let (_, etcd) = self.environment.iter().find(|(name, _)| *name == ETCD_PROGRAM_VARIABLE)?;
        self.process.as_ref()?.child_named(Path::new(etcd).file_name()?.to_str()?)
    }

    fn advertised_peer_urls(&self) -> &str {
        self.peer_advertised.as_ref().unwrap_or(&self.peer)
    }

    /// Returns the command that runs the server.
    #[must_use]
    pub fn command(&self) -> Command {
        let mut words = self.wrapper.iter().map(Path::new).chain([self.program.as_path()]);
        let mut command = Command::new(words.next().expect("the chain includes the program"));
        command.args(words).args(["--name", &self.name]).arg("--data-dir").arg(&self.dir);
        command.args(["--listen-client-urls", &self.client, "--listen-peer-urls", &self.peer]);
        command.args(["--advertise-client-urls", self.client_advertised.as_ref().unwrap_or(&self.client)]);
        command.args(["--initial-advertise-peer-urls", self.advertised_peer_urls()]);
        if let Some(cluster) = &self.initial_cluster {
            command.args(["--initial-cluster", cluster]);
        }
        if !self.inherits_environment {
            command.env_clear();
        }
        if let Some(dir) = &self.working_dir {
            command.current_dir(dir);
        }
        command.args(&self.flags).envs(self.environment.iter().cloned());
        command
    }

    /// Starts the server without waiting for it. Kills the previous process if it still runs.
    pub fn try_start(&mut self) -> io::Result<()> {
        self.kill();
        let mut command = self.command();
        if self.environment.iter().all(|(name, _)| *name != FAILPOINT_VARIABLE) {
            command.env_remove(FAILPOINT_VARIABLE);
        }
        self.process = Some(Process::spawn(&mut command, &self.log_file)?);
        Ok(())
    }

    /// Works like [`Member::try_start`], but panics on failure.
    pub fn start(&mut self) -> &mut Self {
        self.try_start().unwrap_or_else(|error| panic!("cannot start {}: {error}", self.name));
        self
    }

    /// Returns the process of the latest start. Panics if the member was never started.
    pub fn process(&mut self) -> &mut Process {
        self.process.as_mut().expect("the member was started")
    }

    /// Waits until the server logs that it serves clients. Returns the exit status if it exits
    /// first, and panics after [`TIMEOUT`].
    pub fn wait_ready(&mut self) -> Result<(), ExitStatus> {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            if let Some(status) = self.exit_status() {
                return Err(status);
            }
            if self.log().contains(READY_MESSAGE) {
                return Ok(());
            }
            assert!(Instant::now() < deadline, "{} is not ready after {TIMEOUT:?}:\n{}", self.name, self.log());
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    /// Works like [`Member::wait_ready`], but also panics if the server exits.
    pub fn assert_ready(&mut self) {
        if let Err(status) = self.wait_ready() {
            panic!("{} exited with {status} before it was ready:\n{}", self.name, self.log());
        }
    }

    /// Returns the exit status of the latest start, or `None` while the server runs.
    pub fn exit_status(&mut self) -> Option<ExitStatus> {
        self.process().exit_status()
    }

    /// Waits for the server to exit. Panics after [`TIMEOUT`].
    pub fn wait(&mut self) -> ExitStatus {
        self.process().wait(TIMEOUT).unwrap_or_else(|| panic!("{} still runs after {TIMEOUT:?}:\n{}", self.name, self.log()))
    }

    /// Sends SIGTERM and waits for the server to exit. Panics after [`TIMEOUT`].
    pub fn stop(&mut self) -> ExitStatus {
        self.process().stop(Duration::ZERO);
        self.wait()
    }

    /// Kills the server if it runs. Returns `None` if the member was never started.
    pub fn kill(&mut self) -> Option<ExitStatus> {
        self.process.as_mut().map(Process::kill)
    }

    /// Sends `signal` to the running server. See [`Process::signal`].
    pub fn signal(&self, signal: Signal) {
        self.process.as_ref().expect("the member was started").signal(signal);
    }

    /// Suspends the server for `duration`. Its connections stay open.
    pub fn pause(&self, duration: Duration) {
        self.signal(Signal::STOP);
        std::thread::sleep(duration);
        self.signal(Signal::CONT);
    }

    /// Returns the output of the latest start.
    #[must_use]
    pub fn log(&self) -> String {
        self.process.as_ref().map(Process::log).unwrap_or_default()
    }

    /// Returns the output of all starts.
    #[must_use]
    pub fn full_log(&self) -> String {
        String::from_utf8_lossy(&std::fs::read(&self.log_file).unwrap_or_default()).into_owned()
    }
}
