//! Checks whether a member could switch, for `quoratectl switch`.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use axum::extract::State;
use axum::routing::get;
use axum::{Json, Router};
use http::StatusCode;
use quorate_cli::switch::{CHECK_PATH, Program, READINESS_PATH, Readiness, Rehearsal};
use rustix::fs::{MemfdFlags, memfd_create};
use serde_yaml_ng::Mapping;
use tokio::sync::{mpsc, oneshot};

use super::record::Record;
use super::{blocking, etcd, kept};
use crate::config::Config;
use crate::data_dir::{self, DiskSettings, StoppedMember, Switch};
use crate::exit::ExitError;
use crate::net::tls::trust_store;
use crate::node::NodeHandle;
use crate::snapshot::EtcdCluster;
use crate::startup;
use crate::tools::conversion_options;
use quorate_cli::exit_code;

const CHECK_TIMEOUT: Duration = Duration::from_secs(20);
const MAX_WAITING_CHECKS: usize = 4096;
/// A TLS version that etcd rejects.
const INVALID: &str = "only-checking-the-settings";

/// etcd has no mode that only checks its variables or its file. It validates the TLS versions last, so
/// an invalid one ends it after all other checks, and before it opens a port or its data. The other
/// settings keep its error readable and out of the member's log.
const PROBE_SETTINGS: [(&str, &str); 5] = [
    ("tls-max-version", INVALID),
    ("log-outputs", "stderr"),
    ("log-format", "json"),
    ("log-level", "warn"),
    ("enable-log-rotation", "false"),
];

/// Returns the member's state, without the results of any check.
pub fn unchecked(config: &Config, program: Program, record: &Record) -> Readiness {
    Readiness {
        program,
        ended: record.ended,
        failure: record.failure.clone(),
        discards_v2_keys: config.discard_v2_keys,
        kept: kept::list(&config.data_dir),
        ..Readiness::default()
    }
}

/// Returns the readiness of a member whose `etcd` is about to start. `problem` is the result of the caller's checks.
pub async fn under_etcd(config: &Config, etcd: &Path, record: &Record, problem: Option<String>) -> Readiness {
    let issuers = unsupported_issuers(config);
    let describe = |rejects_all: bool, effect: &str| {
        let (text, _) = issuers.iter().find(|issuer| issuer.1 == rejects_all)?;
        Some(format!("{text}, so Quorate {effect}"))
    };
    let rejected = || describe(true, "would reject its certificates; remove it from the trusted CA file");
    Readiness {
        problem: problem.or_else(|| layout_problem(&startup::disk_settings(config))).or_else(rejected),
        warning: describe(false, "will reject its certificates that have such a name"),
        no_way_back: etcd_problem(etcd, config.file.as_deref()).await,
        rehearsal: record.rehearsal,
        ..unchecked(config, Program::Etcd, record)
    }
}

fn unsupported_issuers(config: &Config) -> Vec<(String, bool)> {
    let trusted = config.client_tls.trusted_ca.as_deref().and_then(|path| trust_store(Some(path)).ok());
    trusted.map_or_else(Vec::new, |trusted| trusted.unsupported_issuers().collect())
}

/// What a Quorate member needs to report its readiness.
pub struct Reporter {
    pub config: Config,
    pub etcd: PathBuf,
    /// The member's state at its start.
    pub unchecked: Readiness,
    /// Is set once the node runs.
    pub node: OnceLock<NodeHandle>,
}

impl Reporter {
    /// Returns the pages on which Quorate reports whether it can switch to etcd.
    pub fn routes(self: Arc<Self>) -> Router {
        let (requests, waiting) = mpsc::channel(MAX_WAITING_CHECKS);
        tokio::spawn(self.clone().serve_checks(waiting));
        let check = move || async move {
            let (reply, readiness) = oneshot::channel();
            requests.send(reply).await.map_err(|_| StatusCode::SERVICE_UNAVAILABLE)?;
            readiness.await.map(Json).map_err(|_| StatusCode::SERVICE_UNAVAILABLE)
        };
        let state = async |State(reporter): State<Arc<Self>>| Json(reporter.state());
        Router::new().route(READINESS_PATH, get(state)).route(CHECK_PATH, get(check)).with_state(self)
    }

    /// Any client may ask for a check, so waiting requests share one, and checks run at most half of the time.
    async fn serve_checks(self: Arc<Self>, mut waiting: mpsc::Receiver<oneshot::Sender<Readiness>>) {
        let mut replies = Vec::new();
        while waiting.recv_many(&mut replies, MAX_WAITING_CHECKS).await > 0 {
            let began = Instant::now();
            let readiness = self.clone().check().await;
            replies.drain(..).for_each(|reply| drop(reply.send(readiness.clone())));
            tokio::time::sleep(began.elapsed()).await;
        }
    }

    fn state(&self) -> Readiness {
        let ignored = Some(self.config.own_settings.join(", ")).filter(|names| !names.is_empty());
        Readiness {
            member_id: self.node.get().map_or(0, |node| node.status().member_id),
            keys: self.node.get().map_or(0, |node| node.store().live_keys()),
            warning: ignored.map(|names| format!("etcd ignores {names}")),
            ..self.unchecked.clone()
        }
    }

    async fn check(self: Arc<Self>) -> Readiness {
        let no_way_back = etcd_problem(&self.etcd, self.config.file.as_deref()).await;
        blocking(move || {
            let settings = startup::disk_settings(&self.config);
            let problem = restart_problem(&self.config).or_else(|| layout_problem(&settings)).or(no_way_back.clone());
            let measured = problem.map_or_else(|| self.measure(), Err);
            Readiness { rehearsal: measured.as_ref().ok().copied(), problem: measured.err(), no_way_back, ..self.state() }
        })
        .await
    }

    /// Checks the space and the quota as the conversion will, and times that pass over the store.
    fn measure(&self) -> Result<Rehearsal, String> {
        let (node, began) = (self.node.get().ok_or("it has not started")?, Instant::now());
        if node.shared().is_importing() {
            return Err("an import is in progress".into());
        }
        let (status, store) = (node.status(), node.store().view());
        let members = node.shared().members().iter().cloned().map(Into::into).collect();
        let cluster = EtcdCluster { cluster_id: status.cluster_id, member_id: status.member_id, term: 1, index: 1, members };
        let files = data_dir::check_for_etcd(&self.config.data_dir, &store, &cluster, self.config.quota_bytes);
        let bytes = files.map_err(|error| error.to_string())?.database_bytes();
        Ok(Rehearsal { bytes, millis: began.elapsed().as_millis() as u64 })
    }
}

/// Returns why no program may be started again with these settings.
pub fn restart_problem(config: &Config) -> Option<String> {
    config.force_new_cluster.then(|| "it was started with --force-new-cluster, which would remove the other members again".into())
}

/// Returns why Quorate could not start with these settings, or reach the members at `peer_urls`.
pub async fn quorate_problem(config: &Config, peer_urls: Vec<String>) -> Option<String> {
    let checked = startup::check(config, |_| Ok(Some(peer_urls)), &drop, |_| {}).await;
    checked.err().map(|error| format!("Quorate rejects its settings: {}", error.text))
}

/// Returns why the data directory could not be exchanged.
fn layout_problem(settings: &DiskSettings) -> Option<String> {
    data_dir::check_switch(settings).err().map(|error| error.to_string())
}

/// Returns why the stopped etcd's v2 store rules out a switch.
pub fn v2_problem(config: &Config) -> Option<String> {
    (!config.discard_v2_keys).then(|| data_dir::check_v2_keys(&config.data_dir))?.err().map(|error| error.to_string())
}

/// Rehearses the conversion of the stopped etcd's data, and stores the duration in `record`.
///
/// A rehearsal that kills the process must not keep etcd down, so the start after it skips the rehearsal.
pub fn rehearse(config: &Config, record: &mut Record) -> Result<(), ExitError> {
    record.is_rehearsing = !record.is_rehearsing;
    record.store(&config.data_dir)?;
    if !record.is_rehearsing {
        return Err(ExitError { text: "the rehearsal of the conversion was interrupted".into(), code: exit_code::FAILED });
    }
    tracing::info!("rehearsing the conversion to Quorate before etcd starts");
    let began = Instant::now();
    let result = convert_and_discard(config);
    record.rehearsal =
        result.as_ref().ok().map(|member| Rehearsal { bytes: member.bytes, millis: began.elapsed().as_millis() as u64 });
    record.is_rehearsing = false;
    record.store(&config.data_dir)?;
    result.map(drop)
}

/// Returns the member that was converted.
pub fn convert_and_discard(config: &Config) -> Result<StoppedMember, ExitError> {
    let mut switch = Switch::begin(&startup::disk_settings(config), None)?;
    let member = switch.inspect()?;
    switch.stage_converted(&member, member.cluster.clone(), conversion_options(config), None)?;
    Ok(switch.discard().map(|()| member)?)
}

/// Returns why `program` could not take over from Quorate with this process's settings, which may be in `file`.
pub async fn etcd_problem(program: &Path, file: Option<&Path>) -> Option<String> {
    let checked = tokio::time::timeout(CHECK_TIMEOUT, check_etcd(program, file)).await;
    checked.unwrap_or_else(|elapsed| Err(elapsed.into())).err().map(|error| format!("{}: {error}", program.display()))
}

async fn check_etcd(program: &Path, file: Option<&Path>) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
    // etcd parses its flags before it prints its version.
    let output = etcd::command(program).arg("--version").output().await?;
    let text = String::from_utf8_lossy(if output.status.success() { &output.stdout } else { &output.stderr });
    let line = text.lines().next().unwrap_or_default();
    let version = line.strip_prefix("etcd Version: ").ok_or_else(|| format!("it rejects this member's flags: {line}"))?;
    let numbers: Vec<u32> = version.split('.').map_while(|number| number.parse().ok()).collect();
    if numbers[..] < [3, 6][..] {
        return Err(format!("the way back needs etcd 3.6 or later, not {version}").into());
    }
    let mut command = etcd::command(program);
    for (name, value) in PROBE_SETTINGS {
        command.env_remove(format!("ETCD_{}", name.replace('-', "_").to_uppercase())).arg(format!("--{name}={value}"));
    }
    if let Some(path) = file {
        let mut settings: Mapping = serde_yaml_ng::from_str(&quorate_cli::text::decode(&std::fs::read(path)?)?)?;
        PROBE_SETTINGS.iter().for_each(|(name, _)| drop(settings.remove(name)));
        settings.insert(PROBE_SETTINGS[0].0.into(), INVALID.into());
        let copy = File::from(memfd_create("etcd.yaml", MemfdFlags::CLOEXEC)?);
        serde_yaml_ng::to_writer(&copy, &settings)?;
        command.env_remove("ETCD_CONFIG_FILE").arg("--config-file=/proc/self/fd/0").stdin(copy);
    }
    let stderr = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn()?.wait_with_output().await?.stderr;
    let stderr = String::from_utf8_lossy(&stderr);
    let line = stderr.lines().last().unwrap_or_default();
    let entry: serde_json::Value = serde_json::from_str(line).unwrap_or_default();
    match (entry["error"].as_str(), entry["environment-variable"].as_str()) {
        (Some(error), _) if error.contains(INVALID) => Ok(()),
        (None, Some(name)) => Err(format!("it rejects {name}, because a flag has the same setting").into()),
        (error, _) => Err(format!("it rejects this member's settings: {}", error.unwrap_or(line)).into()),
    }
}
