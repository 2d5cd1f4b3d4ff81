//! Runs etcd as a child, so that signals, the exit status and systemd's notification remain etcd's.

use std::fs::{File, TryLockError::WouldBlock};
use std::io;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::ExitStatus;
use std::time::{Duration, Instant};

use quorate_cli::switch::PreparationAnswer;
use rustix::process::{self, Pid, Resource, Rlimit, Signal};
use tokio::process::{Child, Command};
use tokio::signal::unix::{self, SignalKind};

use crate::config::{Config, ListenUrl, ROOT_PASSWORD_VARIABLES};
use crate::exit::ExitError;
use crate::net::{Address, BindError::InUse};
use crate::startup::notify_ready;
use quorate_cli::exit_code;

/// The signals that are relayed to etcd.
pub struct Signals(Vec<(Signal, unix::Signal)>);

impl Signals {
    pub fn install() -> Result<Self, ExitError> {
        let listen = |signal: Signal| Ok((signal, unix::signal(SignalKind::from_raw(signal.as_raw()))?));
        let all: io::Result<_> = [Signal::TERM, Signal::INT, Signal::HUP, Signal::QUIT].into_iter().map(listen).collect();
        all.map(Self)
            .map_err(|error| ExitError { text: format!("cannot install signal handlers: {error}"), code: exit_code::FAILED })
    }

    pub async fn next(&mut self) -> Signal {
        let each = self.0.iter_mut().map(|(signal, stream)| Box::pin(async { (*signal, stream.recv().await).0 }));
        futures::future::select_all(each).await.0
    }
}

/// Waits for at most 5 s until etcd's database and ports are free. The etcd of a supervisor that was
/// killed ends only after that supervisor.
pub async fn wait_for_former_etcd(config: &Config) {
    let Ok(database) = File::open(config.data_dir.join("member/snap/db")) else { return };
    let urls = [&config.listen_client_urls, &config.listen_peer_urls, &config.listen_metrics_urls];
    let is_taken =
        |url: &ListenUrl| Address::parse(&url.url().to_string()).is_ok_and(|address| matches!(address.bind(), Err(InUse(_))));
    let is_held = || matches!(database.try_lock_shared(), Err(WouldBlock)) || urls.into_iter().flatten().any(is_taken);
    let deadline = Instant::now() + Duration::from_secs(5);
    while is_held() && Instant::now() < deadline {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// Returns the command that runs `program` with this process's arguments and environment, without the root password.
pub fn command(program: &Path) -> Command {
    let mut command = Command::new(program);
    command.args(std::env::args_os().skip(1)).kill_on_drop(true);
    for name in ROOT_PASSWORD_VARIABLES {
        command.env_remove(name);
    }
    command
}

/// A running etcd, for use on another thread.
#[derive(Clone, Copy)]
pub struct EtcdProcess(Pid);

impl EtcdProcess {
    /// Makes etcd show `answer` in `/debug/vars`.
    pub fn show(self, answer: PreparationAnswer) -> io::Result<()> {
        let mut former = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
        #[expect(unsafe_code, reason = "rustix cannot read another process's limit without setting it")]
        if unsafe { libc::prlimit(self.0.as_raw_pid(), libc::RLIMIT_NOFILE, std::ptr::null(), &raw mut former) } != 0 {
            return Err(io::Error::last_os_error());
        }
        let limit = Rlimit { current: Some(answer.soft_limit(former.rlim_max)), maximum: Some(former.rlim_max) };
        Ok(process::prlimit(Some(self.0), Resource::Nofile, limit).map(drop)?)
    }

    pub fn status_path(self) -> String {
        format!("/proc/{}/status", self.0.as_raw_pid())
    }
}

pub struct Etcd {
    child: Child,
    /// Receives etcd's notification. systemd accepts one only from the process that it started.
    notifications: Option<tokio::net::UnixDatagram>,
}

impl Etcd {
    /// Starts etcd, which the kernel kills when the calling thread ends.
    pub fn start(program: &Path, argv0: &str) -> Result<Self, ExitError> {
        let (mut command, parent) = (command(program), process::getpid());
        let mut spawn = || {
            let mut notifications = None;
            if std::env::var_os("NOTIFY_SOCKET").is_some() {
                let name = format!("quorate-{:016x}", rand::random::<u64>());
                let socket = UnixDatagram::bind_addr(&SocketAddr::from_abstract_name(&name)?)?;
                socket.set_nonblocking(true)?;
                notifications = Some(tokio::net::UnixDatagram::from_std(socket)?);
                command.env("NOTIFY_SOCKET", format!("@{name}"));
            }
            let die_with_parent = move || {
                process::set_parent_process_death_signal(Some(Signal::KILL))?;
                if process::getppid() == Some(parent) { Ok(()) } else { Err(rustix::io::Errno::SRCH.into()) }
            };
            #[expect(unsafe_code, reason = "the closure makes only async-signal-safe system calls")]
            let child = unsafe { command.arg0(argv0).pre_exec(die_with_parent) }.spawn()?;
            io::Result::Ok(Self { child, notifications })
        };
        spawn().map_err(|error| ExitError {
            text: format!("cannot run {} (QUORATE_ETCD_PROGRAM): {error}", program.display()),
            code: exit_code::FAILED,
        })
    }

    pub fn process(&self) -> Option<EtcdProcess> {
        self.child.id().and_then(|id| Pid::from_raw(id.cast_signed())).map(EtcdProcess)
    }

    /// Relays signals and notifications until `until` completes, and then kills etcd, because a graceful
    /// stop waits for open streams. If etcd exits first, returns its status as the error.
    pub async fn run_until<T>(mut self, signals: &mut Signals, until: impl Future<Output = T>) -> Result<T, ExitStatus> {
        let (mut until, mut is_stopping, mut message) = (std::pin::pin!(until), false, [0; 64]);
        loop {
            let notified = async { self.notifications.as_ref()?.recv(&mut message).await.ok() };
            tokio::select! {
                biased;
                status = self.child.wait() => return Err(status.unwrap_or(ExitStatus::from_raw(1 << 8))),
                signal = signals.next() => {
                    is_stopping = true;
                    let _ = self.process().map(|etcd| process::kill_process(etcd.0, signal));
                }
                Some(length) = notified => if message[..length].starts_with(b"READY=1") { notify_ready() },
                result = &mut until, if !is_stopping => {
                    let _ = self.child.kill().await;
                    return Ok(result);
                }
            }
        }
    }
}

/// Ends this process with the exit code of `status`, or by the same signal.
pub fn exit_like(status: ExitStatus) -> ! {
    let Some(signal) = status.signal() else { crate::env::abort::exit(status.code().unwrap_or(1)) };
    #[expect(unsafe_code, reason = "restores the default action of a signal, and raises it")]
    unsafe {
        libc::signal(signal, libc::SIG_DFL);
        libc::raise(signal);
    }
    // A container's first process survives its own signal. etcd exits with 0 there when it is told to stop.
    crate::env::abort::exit(if [libc::SIGTERM, libc::SIGINT].contains(&signal) { 0 } else { 128 + signal })
}
