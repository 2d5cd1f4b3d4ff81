//! Runs the user's etcd until `quoratectl switch` converts the cluster in place, and converts it back.
//!
//! `DESIGN.md` has the protocol and its invariants.

mod agreement;
mod attempt;
mod etcd;
mod gossip;
mod kept;
mod preparer;
mod readiness;
mod record;
#[cfg(test)]
mod tests;
mod watch;

use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use quorate_cli::switch::{ARGV_PREFIX, Program};
use rustix::process::Signal;

use self::etcd::{Etcd, Signals};
use self::gossip::Gossip;
use self::preparer::Preparer;
use self::readiness::Reporter;
use self::record::{Record, Vote};
use self::watch::Watcher;
use crate::config::{Config, Url};
use crate::data_dir::{self, holds_etcd_data};
use crate::exit::ExitError;
use crate::membership::bootstrap;
use crate::peer::etcd::is_etcd;
use crate::peer::{PlainDial, ask_members};
use crate::snapshot::{EtcdAlarms, EtcdCluster, read_etcd_cluster};
use crate::startup::{self, Extensions, disk_settings};
use quorate_cli::exit_code;

const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Carries the vote across the restart by which Quorate stops serving.
const VOTE_VARIABLE: &str = "_QUORATE_SWITCH_VOTE";

/// Works like [`crate::tools::check_etcd_data`], but rehearses the switch if etcd is to run first.
///
/// # Errors
/// Fails if etcd is running, or its data cannot be converted.
pub fn check_etcd_data(config: &Config) -> Result<Option<Vec<String>>, ExitError> {
    if crate::config::etcd_program().is_some() && !data_dir::is_member(&config.data_dir) {
        check_root_password(config)?;
    }
    if crate::config::etcd_program().is_none() || !holds_etcd_data(&config.data_dir) {
        return crate::tools::check_etcd_data(config);
    }
    if config.force_new_cluster {
        data_dir::require_etcd_data(&config.data_dir)?;
    }
    Ok(Some(peer_urls(&readiness::convert_and_discard(config)?.cluster)))
}

/// Fails if the member has a root password, which etcd ignores, unless etcd's data requires authentication.
fn check_root_password(config: &Config) -> Result<(), ExitError> {
    let (Some(password), dir) = (&config.root_password, &config.data_dir) else { return Ok(()) };
    if holds_etcd_data(dir) {
        // A member that follows the way back receives the users of a cluster that it served with this password.
        let follows_switch = data_dir::require_etcd_data(dir).is_err() && Record::load(dir)?.ended > 0;
        if follows_switch || EtcdCluster::has_authentication(dir).map_err(data_dir::StartError::from)? {
            return Ok(());
        }
    }
    let text = format!(
        "{} cannot be applied: with QUORATE_ETCD_PROGRAM, etcd would run, and could serve clients without authentication. Remove \
         this setting until the switch, and protect etcd with `etcdctl auth enable`",
        password.setting
    );
    Err(ExitError { text, code: exit_code::FAILED })
}

/// Runs etcd, and takes part in attempts, until Quorate is to serve. Exits the process if etcd exits.
/// Returns the additions to Quorate's server, and a task that must be polled while that runs.
///
/// # Errors
/// Fails if etcd cannot start, or the disk fails during an attempt.
pub async fn supervise<'a>(config: &'a Config, etcd: &'a Path) -> Result<(Extensions, impl Future<Output = ExitError>), ExitError> {
    let (dir, mut signals) = (&config.data_dir, Signals::install()?);
    // After a restart through /proc/self/exe, the kernel has named the process "exe".
    let name = std::env::args_os().next().and_then(|path| Some(Path::new(&path).file_name()?.to_owned()));
    let _ = name.map(|name| std::fs::write("/proc/self/comm", name.as_encoded_bytes()));
    startup::make_data_dir(dir)?;
    until_signal(&mut signals, etcd::wait_for_former_etcd(config)).await;
    data_dir::convert_from_etcd(&disk_settings(config), None, drop)?;
    // The check of the settings reports unusable certificates.
    let gossip = Gossip::new(startup::peer_dial(config).unwrap_or_else(|_| Arc::new(PlainDial)));
    let mut supervisor = Supervisor { config, etcd, gossip, signals, has_stopped: false, preparer: None };
    let mut vote = std::env::var(VOTE_VARIABLE).ok().and_then(|vote| serde_json::from_str(&vote).ok());
    let mut has_switched = false;
    loop {
        let record = Record::load(dir)?;
        if let Some(vote) = record.vote.clone().or(vote.take()) {
            let attempt = attempt::run(config, etcd, &supervisor.gossip, record, vote, supervisor.preparer.take());
            has_switched = until_signal(&mut supervisor.signals, attempt).await?;
            supervisor.has_stopped = true;
        } else if until_signal(&mut supervisor.signals, program_to_run(config, &supervisor.gossip)).await? == Program::Etcd {
            vote = Some(supervisor.run_etcd(record).await?);
        } else {
            return Ok(supervisor.serve_quorate(record, has_switched));
        }
    }
}

struct Supervisor<'a> {
    config: &'a Config,
    etcd: &'a Path,
    gossip: Arc<Gossip>,
    signals: Signals,
    /// An attempt has just ended. Clients are waiting, so the slow checks of a start are skipped.
    has_stopped: bool,
    /// The preparer of the etcd that has just stopped.
    preparer: Option<Preparer>,
}

impl<'a> Supervisor<'a> {
    /// Runs etcd until it must stop for an attempt.
    async fn run_etcd(&mut self, mut record: Record) -> Result<Vote, ExitError> {
        let (config, dir) = (self.config, &self.config.data_dir);
        check_root_password(config)?;
        if !config.own_settings.is_empty() {
            // A refusal would also keep the member down after a switch back.
            tracing::warn!(settings = config.own_settings.join(", "), "etcd ignores these settings; they apply after the switch");
        }
        if config.force_new_cluster {
            data_dir::require_etcd_data(dir)?;
        }
        let cluster = read_etcd_cluster(dir).ok();
        // A member with data ignores its flag, and is reached at the stored URLs.
        let own = cluster.as_ref().and_then(|cluster| cluster.members.iter().find(|member| member.id == cluster.member_id));
        let stored = own.and_then(|member| Url::parse_list(&member.peer_urls.join(",")).ok());
        let config =
            &Config { advertise_peer_urls: stored.unwrap_or_else(|| config.advertise_peer_urls.clone()), ..config.clone() };
        let mut blocker = readiness::restart_problem(config);
        if blocker.is_none() && !self.has_stopped {
            let listed = || listed_peers(config).1;
            blocker = until_signal(
                &mut self.signals,
                readiness::quorate_problem(config, cluster.as_ref().map_or_else(listed, peer_urls)),
            )
            .await;
        }
        let members = cluster.map(|cluster| cluster.members).unwrap_or_default();
        let watcher = |record: Record| {
            let mut watcher = Watcher::new(&self.gossip, dir, Program::Etcd, record, blocker.clone());
            watcher.members.clone_from(&members);
            watcher
        };
        let mut problem = blocker.clone();
        let mut alarms = EtcdAlarms::open(dir).inspect_err(|error| problem = Some(error.to_string())).unwrap_or_default();
        if let Some(vote) = watcher(record.clone()).poll_etcd(&mut alarms) {
            return Ok(vote);
        }
        // These requests for a preparation are old.
        alarms.take_cleared();
        problem = problem.or_else(|| readiness::v2_problem(config));
        if holds_etcd_data(dir) && record.rehearsal.is_none() && problem.is_none() && !self.has_stopped {
            let config = config.clone();
            let rehearse = move || (readiness::rehearse(&config, &mut record).err().map(|error| error.text), record);
            (problem, record) = until_signal(&mut self.signals, blocking(rehearse)).await;
            crate::env::memory::give_back();
        }
        let readiness = until_signal(&mut self.signals, readiness::under_etcd(config, self.etcd, &record, problem)).await;
        readiness
            .problem
            .iter()
            .for_each(|problem| tracing::warn!(problem, "running etcd, but this member cannot switch to Quorate"));
        let etcd = Etcd::start(self.etcd, &format!("{ARGV_PREFIX}{}", serde_json::json!(readiness)))?;
        let url = config.advertise_peer_urls.first().map(ToString::to_string).unwrap_or_default();
        let process = etcd.process().expect("the child was not awaited yet");
        let (requests, preparer) = Preparer::start(disk_settings(config), process)?;
        let stopped = etcd.run_until(&mut self.signals, watcher(record).watch_etcd(alarms, &url, requests)).await;
        match stopped {
            Ok(vote) => {
                self.preparer = Some(preparer);
                Ok(vote)
            }
            Err(status) => {
                // The next start may be etcd's own, which would never remove the copy.
                until_signal(&mut self.signals, blocking(move || drop(preparer.finish()))).await;
                etcd::exit_like(status)
            }
        }
    }

    fn serve_quorate(self, record: Record, has_switched: bool) -> (Extensions, impl Future<Output = ExitError> + use<'a>) {
        let Self { config, etcd, gossip, mut signals, has_stopped, .. } = self;
        let (on_node, node) = tokio::sync::oneshot::channel();
        let reporter = Arc::new(Reporter {
            config: config.clone(),
            etcd: etcd.into(),
            unchecked: readiness::unchecked(config, Program::Quorate, &record),
            node: OnceLock::new(),
        });
        let extensions = Extensions {
            peer_routes: gossip.routes(),
            client_routes: reporter.clone().routes(),
            on_node: Some(on_node),
            // The members have just compared their data, and would wait for each other.
            skips_initial_check: has_stopped,
            has_fresh_database: has_switched,
            ..Extensions::default()
        };
        let last_upload = extensions.last_upload.clone();
        let watch = async move {
            let Ok(node) = node.await else { return std::future::pending().await };
            reporter.node.get_or_init(|| node.clone());
            let watcher = Watcher::new(&gossip, &config.data_dir, Program::Quorate, record, readiness::restart_problem(config));
            // The server handles the other signals.
            let quit = async { while signals.next().await != Signal::QUIT {} };
            let vote = tokio::select! {
                vote = watcher.watch_quorate(node) => serde_json::json!(vote).to_string(),
                () = quit => etcd::exit_like(ExitStatusExt::from_raw(Signal::QUIT.as_raw())),
            };
            if let Some(last_upload) = last_upload.get() {
                last_upload.run().await;
            }
            // A new image of the process keeps the PID and ends all threads at once. The WAL has every acknowledged write.
            let (mut args, mut command) = (std::env::args_os(), std::process::Command::new("/proc/self/exe"));
            let error = command.arg0(args.next().unwrap_or_default()).args(args).env(VOTE_VARIABLE, vote).exec();
            ExitError { text: format!("cannot restart for the switch: {error}"), code: exit_code::FAILED }
        };
        (extensions, watch)
    }
}

fn peer_urls(cluster: &EtcdCluster) -> Vec<String> {
    cluster.members.iter().filter(|member| member.id != cluster.member_id).flat_map(|member| member.peer_urls.clone()).collect()
}

/// Returns the program whose data is in `data_dir`.
fn program_of(data_dir: &Path) -> Program {
    if holds_etcd_data(data_dir) { Program::Etcd } else { Program::Quorate }
}

/// Returns whether the flags say to join a cluster, and the peer URLs of the others that they list.
fn listed_peers(config: &Config) -> (bool, Vec<String>) {
    let Ok(plan) = bootstrap::plan_of_flags(config) else { return (false, Vec::new()) };
    (plan.form.is_none(), plan.others.into_iter().flat_map(|(_, urls)| urls).collect())
}

/// Returns the program of the data. An empty member takes that of its peers, and a new cluster starts with etcd.
async fn program_to_run(config: &Config, gossip: &Gossip) -> Result<Program, ExitError> {
    if holds_etcd_data(&config.data_dir) || data_dir::is_member(&config.data_dir) {
        return Ok(program_of(&config.data_dir));
    }
    let ((joins, urls), dial) = (listed_peers(config), &gossip.dial);
    let ask = async |url: &String| match ask_members(dial, url, 0, 0, dial.query_timeout()).await {
        Ok(answer) => (answer.cluster != 0).then_some(Program::Quorate),
        Err(_) => (joins && is_etcd(dial, url, dial.query_timeout()).await).then_some(Program::Etcd),
    };
    let programs = futures::future::join_all(urls.iter().map(ask)).await;
    if programs.contains(&Some(Program::Quorate)) {
        Ok(Program::Quorate)
    } else if joins && !programs.contains(&Some(Program::Etcd)) {
        // etcd would fail too, but would leave a database behind, and then run even if the cluster is Quorate's.
        Err(ExitError {
            text: format!("cannot join the cluster: none of {} responds as etcd or Quorate", urls.join(", ")),
            code: exit_code::FAILED,
        })
    } else {
        Ok(Program::Etcd)
    }
}

/// Runs `work`, which must tolerate a crash. A signal other than SIGHUP ends the process as it would end etcd.
async fn until_signal<T>(signals: &mut Signals, work: impl Future<Output = T>) -> T {
    let mut work = std::pin::pin!(work);
    loop {
        tokio::select! {
            signal = signals.next() => if signal != Signal::HUP { etcd::exit_like(ExitStatusExt::from_raw(signal.as_raw())) },
            result = &mut work => return result,
        }
    }
}

async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    tokio::task::spawn_blocking(work).await.unwrap_or_else(|error| std::panic::resume_unwind(error.into_panic()))
}
