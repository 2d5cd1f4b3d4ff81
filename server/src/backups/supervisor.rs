//! Runs the backup agent during this member's turns: while it leads, or stands in for the leader.
//!
//! Every turn ends with a last upload of all that the member has committed. That upload needs
//! no quorum and no running agent, because all members may stop together just after an election.
//!
//! The supervisor and the agent's connections have a thread of their own, so that neither a
//! process start nor a full backup delays the member's other work.

use std::io;
use std::path::Path;
use std::process::{ExitStatus, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use quorate_backup::continuous::Status;
use quorate_cli::backoff::Backoff;
use rustix::process::Pid;
use tokio::io::AsyncWriteExt;
use tokio::process::Command;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::agent::{self, Assignment};
use super::output::{for_each_line, forward_log};
use super::{BackupState, gossip, redact};
use crate::config::{BackupSettings, ROOT_PASSWORD_VARIABLES};
use crate::net::{ChildSocket, ListenerConfig, ListenerSet, NetThreads};
use crate::node::NodeHandle;
use crate::peer::Transport;

/// A new leader's agent starts this late, so that it usually continues the former leader's last upload.
const START_DELAY: Duration = Duration::from_secs(1);
/// The delay before a restart doubles between these bounds.
const MIN_RESTART_DELAY: Duration = Duration::from_secs(1);
const MAX_RESTART_DELAY: Duration = Duration::from_secs(30);

/// The running supervisor. Dropping it kills the agent.
pub struct Supervisor {
    tasks: JoinSet<()>,
    last_upload: LastUpload,
    is_leaving: CancellationToken,
    listeners: Arc<ListenerSet>,
}

/// Ends the backups.
#[derive(Clone)]
pub struct LastUpload {
    stop: CancellationToken,
    has_ended: CancellationToken,
    timeout: Duration,
}

impl LastUpload {
    /// Asks the agent for a last upload, and waits for at most the request timeout.
    pub async fn run(&self) {
        self.stop.cancel();
        if timeout(self.timeout, self.has_ended.cancelled()).await.is_err() {
            tracing::warn!("the backup agent did not finish in time; the newest writes may not be backed up until the next start");
        }
    }
}

struct Context {
    settings: BackupSettings,
    node: NodeHandle,
    state: Arc<BackupState>,
    listeners: Arc<ListenerSet>,
    services: ListenerConfig,
    stop: CancellationToken,
    /// Cancelled if the member began to stop as the leader.
    is_leaving: CancellationToken,
    /// True while this member is to run an agent as a follower.
    stands_in: watch::Receiver<bool>,
}

impl Supervisor {
    /// Starts the supervisor's thread. The agent can call the gRPC services of `services`.
    pub fn start(
        settings: BackupSettings,
        data_dir: &Path,
        (node, peers): (NodeHandle, Transport),
        state: Arc<BackupState>,
        services: ListenerConfig,
    ) -> io::Result<Self> {
        state.learn(gossip::read_binding(data_dir).as_ref());
        let thread = NetThreads::start("backups", 1)?;
        let (runtime, listeners) = (thread.last(), Arc::new(ListenerSet::new(Arc::new(thread))));
        let attached = node.clone();
        runtime.spawn(async move { attached.attach_thread().await });
        let [stop, has_ended, is_leaving] = std::array::from_fn(|_| CancellationToken::new());
        let last_upload = LastUpload { stop: stop.clone(), has_ended: has_ended.clone(), timeout: node.request_timeout() };
        let (mut tasks, (sender, stands_in)) = (JoinSet::new(), watch::channel(false));
        tasks.spawn_on(gossip::store_bindings(state.clone(), data_dir.into()), &runtime);
        tasks.spawn_on(gossip::run(node.clone(), peers, state.clone(), sender), &runtime);
        let context = Context {
            settings,
            node,
            state,
            listeners: listeners.clone(),
            services,
            stop,
            is_leaving: is_leaving.clone(),
            stands_in,
        };
        let supervise = async move {
            context.supervise().await;
            has_ended.cancel();
        };
        tasks.spawn_on(supervise, &runtime);
        Ok(Self { tasks, last_upload, is_leaving, listeners })
    }

    pub fn last_upload(&self) -> LastUpload {
        self.last_upload.clone()
    }

    /// Postpones the last upload until [`Self::stop`], even if the member transfers its leadership. A leader that
    /// stops still acknowledges writes after the transfer, and its successor may be stopping too.
    pub fn keep_until_stop(&self) {
        self.is_leaving.cancel();
    }

    /// Waits for the last upload, and then kills the agent.
    pub async fn stop(&mut self) {
        self.last_upload.run().await;
        self.tasks.shutdown().await;
        self.listeners.close(Duration::ZERO).await;
    }
}

impl Context {
    fn has_turn(&self) -> bool {
        *self.node.leader_changes().borrow() == self.node.status().member_id || *self.stands_in.borrow()
    }

    async fn wait_for_turn(&self, has_turn: bool) {
        let (mut leader, mut stands_in) = (self.node.leader_changes(), self.stands_in.clone());
        while self.has_turn() != has_turn {
            tokio::select! {
                Ok(()) = leader.changed() => {}
                Ok(()) = stands_in.changed() => {}
                else => std::future::pending().await,
            }
        }
    }

    async fn supervise(self) {
        let mut socket = None;
        loop {
            tokio::select! {
                biased;
                () = self.is_leaving.cancelled() => {}
                () = self.wait_for_turn(true) => {}
                () = self.stop.cancelled() => return,
            }
            self.state.begin_turn();
            let (stop, mut is_deposed) = (self.stop.child_token(), false);
            let agent = async {
                if self.node.shared().members().len() > 1 {
                    stop.run_until_cancelled(sleep(START_DELAY)).await;
                }
                self.keep_agent_running(&mut socket, &stop).await;
            };
            let deposed = async {
                self.wait_for_turn(false).await;
                if self.is_leaving.is_cancelled() {
                    return std::future::pending().await;
                }
                tracing::info!("stopping the backup agent, because another member takes the backups");
                is_deposed = true;
                stop.cancel();
                sleep(self.node.request_timeout()).await;
            };
            // Dropping `agent` kills the process.
            tokio::select! {
                () = agent => {}
                () = deposed => {}
            }
            socket.iter().for_each(|socket| socket.admit(None));
            self.state.end_turn();
            // A member that was deposed may have had another turn during that upload.
            let has_next_turn = is_deposed && (self.is_leaving.is_cancelled() || self.has_turn());
            if self.stop.is_cancelled() && !has_next_turn {
                return;
            }
        }
    }

    /// Restarts the agent whenever it exits. After `stop`, starts at most one more, for the last upload.
    async fn keep_agent_running(&self, socket: &mut Option<ChildSocket>, stop: &CancellationToken) {
        let mut backoff = Backoff::new(MIN_RESTART_DELAY, MAX_RESTART_DELAY);
        loop {
            let (started, is_last, mut reported) = (Instant::now(), stop.is_cancelled(), None);
            let result = self.run_agent(socket, &mut reported, stop).await;
            let error = match (result, reported) {
                (Ok(status), _) if status.success() && stop.is_cancelled() => return,
                (Ok(status), Some(error)) if status.code().is_some() => redact(&error),
                (Ok(status), _) => format!("the backup agent exited ({status})"),
                (Err(error), _) => format!("cannot run the backup agent: {error}"),
            };
            if started.elapsed() > MAX_RESTART_DELAY {
                backoff.reset();
            }
            let delay = backoff.pause();
            tracing::error!(error, retry_in = ?delay, "backups have stopped");
            self.state.record_error(error);
            if is_last {
                return;
            }
            stop.run_until_cancelled(sleep(delay)).await;
        }
    }

    /// Runs one agent until it exits, and sets `reported` to the error in its last report. Opens
    /// `socket` if necessary.
    async fn run_agent(
        &self,
        socket: &mut Option<ChildSocket>,
        reported: &mut Option<String>,
        stop: &CancellationToken,
    ) -> io::Result<ExitStatus> {
        let socket = match socket {
            Some(socket) => socket,
            None => socket.insert(self.listeners.open_for_child(self.services.clone())?),
        };
        let assignment = serde_json::to_string(&Assignment::new(&self.settings, &self.state, socket.endpoint()))? + "\n";
        // This path still leads to the running program after an upgrade has replaced its file.
        let mut command = Command::new("/proc/self/exe");
        for name in ROOT_PASSWORD_VARIABLES {
            command.env_remove(name);
        }
        let mut child = command
            .arg0(agent::PROCESS_NAME)
            .arg(agent::ARGUMENT)
            .env_remove("NOTIFY_SOCKET")
            // A terminal's signals go to the member, which decides when the agent stops.
            .process_group(0)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .kill_on_drop(true)
            .spawn()?;
        let pid = child.id().and_then(|id| Pid::from_raw(id.cast_signed()));
        let (Some(pid), Some(mut stdin), Some(stdout), Some(stderr)) =
            (pid, child.stdin.take(), child.stdout.take(), child.stderr.take())
        else {
            return Err(io::Error::other("the process has no pipes"));
        };
        socket.admit(Some(pid));
        tracing::info!(pid = pid.as_raw_pid(), url = redact(&self.settings.url.0), "started the backup agent");

        // Dropping `stdin` stops the agent. If the write fails, the agent's exit status says why.
        let assign = async move {
            drop(stdin.write_all(assignment.as_bytes()).await);
            let mut are_current = self.state.are_peers_current();
            if stop.run_until_cancelled(async { drop(are_current.wait_for(|are_current| *are_current).await) }).await.is_some() {
                drop(stdin.write_all(format!("{}\n", agent::MERGE).as_bytes()).await);
            }
            stop.cancelled().await;
            if self.stop.is_cancelled() {
                drop(stdin.write_all(format!("{}\n", agent::LEAVE).as_bytes()).await);
            }
        };
        let reports = for_each_line(stdout, |line| match serde_json::from_str::<Status>(line) {
            Ok(status) => {
                reported.clone_from(&status.report.error);
                self.state.record(status);
            }
            Err(error) => tracing::warn!(%error, "cannot read the backup agent's report"),
        });
        let exit = async {
            tokio::select! { _ = child.wait() => {}, () = assign => {} }
            let status = child.wait().await;
            socket.admit(None);
            status
        };
        tokio::join!(exit, reports, for_each_line(stderr, forward_log)).0
    }
}
