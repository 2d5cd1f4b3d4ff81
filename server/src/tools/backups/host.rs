//! `quorate backups`: lists, verifies and restores backups on a host without Kubernetes.

use std::cell::Cell;
use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate_backup::catalog::{Summary, directory, folder};
use quorate_backup::continuous::Binding;
use quorate_backup::download::DownloadError;
use quorate_backup::plan::{Planned, Planner};
use quorate_backup::restore::revision_bump;
use quorate_backup::restore_plan::RestorePlan;
use quorate_backup::store::Store;
use quorate_backup::{Error, Source, StoreFlags, bucket, io, told_to_stop, unless_stopped};
use serde_json::{Value, json};

use super::member::{Member, raise_by};
use super::temporary_server::own_program;
use super::{from_store, object_search, verify};
use crate::exit::ExitError;
use crate::snapshot::RestoreOptions;
use crate::tools::objects::{self, Selection};
use quorate_cli::exit_code;

/// Lists, checks, verifies and restores continuous backups
#[derive(Debug, clap::Parser)]
#[command(name = "quorate backups", bin_name = "quorate backups", no_binary_name = true)]
struct Arguments {
    #[command(subcommand)]
    command: BackupsCommand,
}

/// The subcommands.
#[derive(Clone, Debug, clap::Subcommand)]
enum BackupsCommand {
    /// List the clusters, their backups and the restorable periods
    List {
        /// s3://BUCKET/PREFIX, gs://…, az://… or a path; with a store flag, a directory in that store
        #[arg(default_value = "", hide_default_value = true, value_name = "URL")]
        location: String,
        /// The store
        #[command(flatten)]
        common: Common,
    },
    /// Check that this host can write, list, read and decrypt backups
    Check {
        /// s3://BUCKET/PREFIX, gs://…, az://… or a path, as for --backup-url
        #[arg(value_name = "URL")]
        location: String,
        /// The store
        #[command(flatten)]
        common: Common,
    },
    /// Restore a state into a temporary server and check it; TMPDIR needs twice the database's peak size
    Verify {
        /// The state
        #[command(flatten)]
        state: State,
        /// Fail if the backups end longer ago than this, such as 5m; an idle cluster records its coverage every 30 s
        #[arg(long, value_name = "DURATION", value_parser = quorate_cli::scalar::parse_duration, conflicts_with_all = ["time", "revision"])]
        max_age: Option<Duration>,
        /// The store
        #[command(flatten)]
        common: Common,
    },
    /// Restore a state into the data directory of a new cluster's member
    Restore {
        /// The state
        #[command(flatten)]
        state: State,
        /// The member
        #[command(flatten)]
        member: MemberFlags,
        /// The store
        #[command(flatten)]
        common: Common,
    },
}

/// The member flags of `snapshot restore`.
#[derive(Clone, Debug, clap::Args)]
struct MemberFlags {
    /// The data directory to create; default: NAME.etcd
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// Directory for the write-ahead log, if not in the data directory
    #[arg(long, value_name = "DIR")]
    wal_dir: Option<PathBuf>,
    /// The member's name
    #[arg(long, default_value = "default")]
    name: String,
    /// The member's peer URLs
    #[arg(long, default_value = "http://localhost:2380", value_name = "URLS")]
    initial_advertise_peer_urls: String,
    /// All members, as NAME=URL,...; default: only this member
    #[arg(long, value_name = "MEMBERS")]
    initial_cluster: Option<String>,
    /// Token that distinguishes the new cluster from others; default: a new one, on which the members agree
    #[arg(long, value_name = "TEXT")]
    initial_cluster_token: Option<String>,
    /// Amount to add to the revision before the clock raises it; default: enough to pass every backed-up revision
    #[arg(long, value_name = "N")]
    bump_revision: Option<i64>,
    /// Accepted for compatibility with `snapshot restore`; the history is always compacted
    #[arg(long)]
    mark_compacted: bool,
}

/// The flags of every subcommand.
#[derive(Clone, Debug, clap::Args)]
struct Common {
    /// Output format
    #[arg(short, long, default_value = "text", value_parser = ["text", "json"], value_name = "FORMAT")]
    output: String,
    #[command(flatten, next_help_heading = "Backup store")]
    store: StoreFlags,
}

/// The flags that select and load a state.
#[derive(Clone, Debug, clap::Args)]
struct State {
    /// s3://BUCKET/PREFIX, gs://…, az://… or a path, of a cluster's backups or of one .snapshot object
    #[arg(value_name = "URL")]
    location: String,
    /// Select the state at this time; default: the newest state
    #[arg(long, value_name = "TIME", value_parser = quorate_cli::point_in_time::parse)]
    time: Option<jiff::Timestamp>,
    /// Select the state at this revision
    #[arg(long, conflicts_with = "time", value_name = "N")]
    revision: Option<i64>,
    /// After a disk rollback or a clone, select the branch with this ID, as `list` shows it
    #[arg(long, value_name = "ID", value_parser = |id: &str| u64::from_str_radix(id, 16))]
    branch: Option<u64>,
    /// Proceed even if the backups lack a part of the requested state
    #[arg(long)]
    accept_data_loss: bool,
    /// Path of the binary that runs the temporary server of a verification; default: this program
    #[arg(long, value_name = "FILE")]
    server: Option<PathBuf>,
}

impl State {
    fn source(&self, location: &str) -> Source {
        let object = object_at(location);
        Source { object, revision: self.revision, time: self.time, branch: self.branch, accept_data_loss: self.accept_data_loss }
    }
}

/// Runs the command with the `arguments` after `quorate backups`, and returns its output. Prints the progress to standard
/// error. Exits the process after help or a usage error.
pub fn run(arguments: impl IntoIterator<Item = std::ffi::OsString>) -> Result<String, ExitError> {
    let command = &<Arguments as clap::Parser>::parse_from(arguments).command;
    let runtime = start_runtime()?;
    let (BackupsCommand::List { location, common }
    | BackupsCommand::Check { location, common }
    | BackupsCommand::Verify { state: State { location, .. }, common, .. }
    | BackupsCommand::Restore { state: State { location, .. }, common, .. }) = command;
    let (flags, location) = bucket::resolve_location(location, &common.store).map_err(|error| to_exit(&error))?;
    // A path is a name in the store `/`. Users may copy it from a message.
    let top = format!("{}/", location.split('/').next().unwrap_or_default());
    let is_path = flags.folder != common.store.folder && top != "/";
    let add_root = |word: &str| if is_path && word.starts_with(&top) { format!("/{word}") } else { word.into() };
    let show = |text: String| text.split_inclusive([' ', '\n']).map(add_root).collect::<String>();
    match runtime.block_on(with_progress(command, &flags, &location)) {
        Ok((json, _)) if common.output == "json" => Ok(format!("{json:#}")),
        Ok((_, text)) => Ok(show(text)),
        Err(error) => Err(ExitError { text: show(error.to_string()), ..to_exit(&error) }),
    }
}

/// Prints the `selection` from the backups at `url`. `source` selects their state.
pub(in crate::tools) fn print_objects(
    url: &str,
    flags: &StoreFlags,
    source: Source,
    selection: Selection,
) -> Result<(), ExitError> {
    let work = async {
        let (flags, location) = bucket::resolve_location(url, flags)?;
        let source = Source { object: object_at(&location), ..source };
        object_search::run(&Store::open(&flags)?, &source, selection, &objects::print).await
    };
    start_runtime()?.block_on(Box::pin(unless_stopped(work, told_to_stop()))).map_err(|error| to_exit(&error))
}

/// Returns the name of the full backup or the directory at `location`.
fn object_at(location: &str) -> String {
    let directory = directory(location);
    if location.ends_with(".snapshot") { directory.trim_end_matches('/').into() } else { directory }
}

fn start_runtime() -> Result<tokio::runtime::Runtime, ExitError> {
    let _ = tracing_subscriber::fmt().with_env_filter("warn").with_ansi(false).with_writer(std::io::stderr).try_init();
    let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
    // The proxy variables are meant for the backup store, not for a temporary server.
    quorate_client::proxy::disable();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.map_err(|error| ExitError { text: error.to_string(), code: exit_code::FAILED })
}

fn to_exit(error: &Error) -> ExitError {
    ExitError { text: error.to_string(), code: if error.refutes() { exit_code::REFUTED } else { exit_code::FAILED } }
}

async fn with_progress(command: &BackupsCommand, flags: &StoreFlags, location: &str) -> Result<(Value, String), Error> {
    let store = Store::open(flags)?;
    let is_downloaded = Cell::new(false);
    let stop = async {
        told_to_stop().await?;
        // A restore that has all its files cannot be cancelled, so its result must be reported.
        if is_downloaded.get() { std::future::pending().await } else { Ok(()) }
    };
    let work = Box::pin(unless_stopped(execute(command, &store, (flags, location), &is_downloaded), stop));
    let report = |text| {
        eprintln!("{text}");
        Ok(())
    };
    from_store::with_progress(&store, work, report).await
}

/// Returns the result as JSON and as text. A restore sets `is_downloaded` once it has all its files.
async fn execute(
    command: &BackupsCommand,
    store: &Store,
    (flags, location): (&StoreFlags, &str),
    is_downloaded: &Cell<bool>,
) -> Result<(Value, String), Error> {
    let warnings = |plan: &RestorePlan| {
        let shortfall = plan.shortfall.as_ref().map(|_| "this is a shortfall: the state may differ from the requested one");
        shortfall
            .into_iter()
            .chain(plan.warnings.iter().map(String::as_str))
            .map(|text| format!("\nwarning: {text}"))
            .collect::<String>()
    };
    let directory = if location.ends_with(".snapshot") { directory(folder(location)) } else { directory(location) };
    match command {
        BackupsCommand::List { .. } => {
            let summary = Summary::from(store.catalog(&directory).await?);
            Ok((json!(summary), summary.to_string()))
        }
        BackupsCommand::Check { .. } => {
            let result = quorate_backup::check::run(store, &directory).await?;
            Ok((json!({"result": result}), result))
        }
        BackupsCommand::Verify { state, max_age, .. } => {
            let (source, server) = (state.source(location), state.server.clone().unwrap_or_else(own_program));
            if let Some(max_age) = max_age {
                verify::check_age(store, &source, *max_age).await?;
            }
            let scratch = quorate_cli::private::temp_dir().map_err(io("TMPDIR"))?;
            let (plan, keys) = verify::state(store, &source, scratch.path(), &server).await?;
            Ok((json!({"plan": plan, "keys": keys}), format!("verified {keys} keys: {plan}{}", warnings(&plan))))
        }
        BackupsCommand::Restore { state, member, .. } => {
            let data_dir = member.data_dir.clone().unwrap_or_else(|| format!("{}.etcd", member.name).into());
            let binding = Binding::inherited(bucket::canonical_url(flags, &directory));
            let plan = member.restore(store, &state.source(location), &data_dir, binding, is_downloaded).await?;
            let bump = member.bump_revision.unwrap_or_else(|| revision_bump(&plan, 0));
            let (shown, warnings, next) = (data_dir.display(), warnings(&plan), member.next_step(&data_dir, bump));
            Ok((
                json!({"plan": plan, "dataDir": data_dir.to_string_lossy(), "bumpRevision": bump}),
                format!("restored into {shown}: {plan}{warnings}\n{next}"),
            ))
        }
    }
}

impl MemberFlags {
    async fn restore(
        &self,
        store: &Store,
        source: &Source,
        data_dir: &Path,
        binding: Binding,
        is_downloaded: &Cell<bool>,
    ) -> Result<RestorePlan, Error> {
        // `Member::prepare` rejects other files, but not those of an interrupted restore.
        if data_dir.join("member").exists() {
            return Err(Error::Refused(format!("{} is not empty: choose a new --data-dir", data_dir.display())));
        }
        let run = async |planned: &Planned| {
            let (plan, safe) = (&planned.plan, revision_bump(&planned.plan, 0));
            let bump = self.bump_revision.unwrap_or(safe);
            if bump < safe {
                return Err(DownloadError::Other(Error::Refused(format!(
                    "--bump-revision {bump} does not exceed revision {}, which the backups reach: omit the flag. If the other \
                     members have started since their restore, add this one to them as a new member instead",
                    plan.highest_revision.unwrap_or(0)
                ))));
            }
            eprintln!("restoring {plan}");
            eprintln!("replaying {} incremental files, and raising the revision", planned.segments.len());
            let options = RestoreOptions { marks_single_member: true, binding: Some(binding.clone()), ..raise_by(bump) };
            from_store::restore(store, source, planned, &self.member(data_dir, plan, bump), options, || is_downloaded.set(true))
                .await
        };
        Ok(from_store::with_fallback(Planner::new(store, source, |_| false).await?, run).await?.plan.unwrap_or_default())
    }

    fn member(&self, data_dir: &Path, plan: &RestorePlan, bump: i64) -> Member {
        let default_token = || match self.initial_cluster {
            // Members with different tokens would not form one cluster, so the token depends only on the plan.
            Some(_) => format!("{}-{bump}", plan.sha256.as_deref().unwrap_or_default()),
            // A random token gives a single member an ID that no earlier history has.
            None => format!("{:016x}", rand::random::<u64>()),
        };
        Member {
            data_dir: data_dir.into(),
            wal_dir: self.wal_dir.clone(),
            name: self.name.clone(),
            peer_urls: self.initial_advertise_peer_urls.clone(),
            initial_cluster: self.initial_cluster.clone(),
            token: self.initial_cluster_token.clone().filter(|token| !token.is_empty()).unwrap_or_else(default_token),
        }
    }

    fn next_step(&self, data_dir: &Path, bump: i64) -> String {
        let mut names =
            self.initial_cluster.iter().flat_map(|members| members.split(',')).filter_map(|member| member.split_once('='));
        let (name, directory) = (&self.name, data_dir.display());
        if names.all(|(other, _)| other == name) {
            return format!(
                "next: start the member with --name {name} --data-dir {directory}, and then add the other members. They must not \
                 restore, because each would form a cluster of its own"
            );
        }
        format!(
            "next: while all members are stopped, run this command on each other member, with its own --name and \
             --initial-advertise-peer-urls, and with --bump-revision {bump}. Then start all members on the restored directories"
        )
    }
}
