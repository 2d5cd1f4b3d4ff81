//! `quorate-operator backups`: lists, verifies and restores backups on a host without Kubernetes.

use std::path::PathBuf;
use std::time::Duration;

use serde_json::{Value, json};

use super::catalog::Summary;
use super::restore::{self, Member};
use super::store::Store;
use super::{Error, Source, StoreFlags, private_directory, told_to_stop, unless_stopped, verify};

const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

/// The subcommands.
#[derive(Clone, Debug, clap::Subcommand)]
pub enum BackupsCommand {
    /// List the clusters, their backups and the restorable periods
    List {
        /// Directory in the store; default: the whole store
        #[arg(default_value = "", hide_default_value = true)]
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
        /// The store
        #[command(flatten)]
        common: Common,
    },
    /// Restore a state into a new data directory, as a cluster of one member
    Restore {
        /// The state
        #[command(flatten)]
        state: State,
        /// The data directory to create
        #[arg(long, value_name = "DIR")]
        data_dir: PathBuf,
        /// The member's name
        #[arg(long, default_value = "default")]
        name: String,
        /// The member's peer URL
        #[arg(long, default_value = "http://localhost:2380", value_name = "URL")]
        peer_url: String,
        /// The store
        #[command(flatten)]
        common: Common,
    },
}

/// The flags of every subcommand.
#[derive(Clone, Debug, clap::Args)]
pub struct Common {
    /// Output format
    #[arg(short, long, default_value = "text", value_parser = ["text", "json"], value_name = "FORMAT")]
    output: String,
    #[command(flatten, next_help_heading = "Backup store")]
    store: StoreFlags,
}

/// The flags that select and load a state.
#[derive(Clone, Debug, clap::Args)]
pub struct State {
    /// The cluster's directory, such as NAMESPACE/NAME, or one .snapshot object
    location: String,
    /// Select the state at this time; default: the newest state
    #[arg(long, value_name = "TIME", value_parser = quorate_cli::point_in_time::parse)]
    time: Option<jiff::Timestamp>,
    /// Select the state at this revision
    #[arg(long, conflicts_with = "time", value_name = "N")]
    revision: Option<i64>,
    /// Path of the server binary; default: quorate, next to this program or in PATH
    #[arg(long, value_name = "FILE")]
    server: Option<PathBuf>,
}

impl State {
    fn source(&self) -> Source {
        let object = if self.location.ends_with(".snapshot") { self.location.clone() } else { directory(&self.location) };
        Source { object, revision: self.revision, time: self.time }
    }

    fn server(&self) -> PathBuf {
        let sibling = || Some(std::env::current_exe().ok()?.with_file_name("quorate")).filter(|path| path.exists());
        self.server.clone().or_else(sibling).unwrap_or_else(|| "quorate".into())
    }
}

fn directory(location: &str) -> String {
    location.split('/').filter(|part| !["", "."].contains(part)).flat_map(|part| [part, "/"]).collect()
}

/// Runs `command` and returns its output. Prints the progress to standard error.
pub async fn run(command: &BackupsCommand) -> Result<String, Error> {
    let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
    let (BackupsCommand::List { common, .. } | BackupsCommand::Verify { common, .. } | BackupsCommand::Restore { common, .. }) =
        command;
    let store = Store::open(&common.store)?;
    let mut work = Box::pin(unless_stopped(execute(command, &store), told_to_stop()));
    loop {
        if let Ok(result) = tokio::time::timeout(PROGRESS_INTERVAL, &mut work).await {
            return result.map(|(json, text)| if common.output == "json" { format!("{json:#}") } else { text });
        }
        let (objects, bytes) = store.progress();
        eprintln!("listed {objects} objects, read {} MiB", bytes >> 20);
    }
}

/// Returns the result as JSON and as text.
async fn execute(command: &BackupsCommand, store: &Store) -> Result<(Value, String), Error> {
    match command {
        BackupsCommand::List { location, .. } => {
            let summary = Summary::from(store.catalog(&directory(location)).await?);
            Ok((json!(summary), summary.to_string()))
        }
        BackupsCommand::Verify { state, .. } => {
            let (plan, keys) = verify::state(store, &state.source(), private_directory()?.path(), &state.server()).await?;
            Ok((json!({"plan": plan, "keys": keys}), format!("verified {keys} keys: {plan}")))
        }
        BackupsCommand::Restore { state, data_dir, name, peer_url, .. } => {
            if data_dir
                .read_dir()
                .is_ok_and(|mut entries| entries.any(|entry| !entry.is_ok_and(|entry| entry.file_name() == "lost+found")))
            {
                return Err(Error::Refused(format!("{} is not empty: choose a new --data-dir", data_dir.display())));
            }
            // A random token gives the cluster an ID that no earlier history has.
            let (token, server) = (format!("{:016x}", rand::random::<u64>()), state.server());
            let member = Member { data_dir, name, peer_url, token: &token, server: &server };
            let plan =
                restore::on_host(store, &state.source(), &member, private_directory()?.path()).await?.plan.unwrap_or_default();
            Ok((
                json!({"plan": plan, "dataDir": data_dir.to_string_lossy()}),
                format!("restored into {}: {plan}", data_dir.display()),
            ))
        }
    }
}
