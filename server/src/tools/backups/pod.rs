//! `quorate agent`: the command line of the operator's pods that restore or verify.

use std::ffi::OsString;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::Parser;
use quorate_backup::plan::{Planned, Planner};
use quorate_backup::restore::{PLAN_VARIABLE, is_empty, revision_bump};
use quorate_backup::restore_plan::RestorePlan;
use quorate_backup::store::Store;
use quorate_backup::{Error, Restored, Source, StoreFlags, told_to_stop, unless_stopped};
use serde_json::{Value, json};

use super::member::{Member, raise_by};
use super::temporary_server::own_program;
use super::verify::{self, Expected};
use super::{from_store, object_server, volume};

/// Restores and verifies backups in the operator's pods
#[derive(Debug, Parser)]
#[command(name = "quorate agent", bin_name = "quorate agent")]
struct Arguments {
    #[command(subcommand)]
    command: Command,
    /// Path of the binary that runs the temporary server of a verification; default: this program
    #[arg(long, global = true, value_name = "FILE")]
    server: Option<PathBuf>,
}

#[derive(Debug, clap::Subcommand)]
enum Command {
    /// Restore a backup to an empty data directory
    Restore {
        /// The store
        #[command(flatten)]
        store: StoreFlags,
        /// What is restored
        #[command(flatten)]
        source: Source,
        /// The plan that `preflight` printed for the same source; default: resolve the source now
        #[arg(long, env = PLAN_VARIABLE, value_name = "JSON", value_parser = parse_plan)]
        plan: Option<Box<RestorePlan>>,
        /// The member that is made
        #[command(flatten)]
        member: MemberFlags,
    },
    /// Check that a backup can be restored, without writing anything
    Preflight {
        /// The store
        #[command(flatten)]
        store: StoreFlags,
        /// What would be restored
        #[command(flatten)]
        source: Source,
        /// Succeed without a plan if the directory holds no object
        #[arg(long)]
        allow_empty: bool,
    },
    /// Verify a backup by restoring it to a temporary server
    Verify {
        /// The store
        #[command(flatten)]
        store: StoreFlags,
        /// Name of the backup object
        #[arg(long, value_name = "NAME")]
        object: String,
        /// Values recorded with the backup
        #[command(flatten)]
        expected: Expected,
        /// Also replay the backup's chain of incremental files
        #[arg(long = "with-incremental")]
        chain: bool,
        /// An empty scratch directory
        #[arg(long, default_value = "/scratch", value_name = "DIR")]
        scratch: PathBuf,
    },
    /// Serve Kubernetes objects from the backups to one `kubectl quorate restore-object`
    ServeObjects {
        /// The store
        #[command(flatten)]
        store: StoreFlags,
        /// The directory of the cluster's backups, ending in a slash
        #[arg(long, value_name = "NAME")]
        object: String,
        /// The port on loopback
        #[arg(long, default_value_t = quorate_backup::objects::PORT)]
        port: u16,
        /// The client key that the caller must know; default: serve any caller
        #[arg(long, value_name = "FILE")]
        client_key: Option<PathBuf>,
    },
    /// Initialize a member from a volume that was created from a VolumeSnapshot
    RestoreVolume(MemberFlags),
    /// Verify a snapshot of a member's volume by starting a temporary server on a volume created from it
    VerifyVolume {
        /// The data directory on that volume
        #[arg(long, value_name = "DIR")]
        data_dir: PathBuf,
        /// Minimum revision that the snapshot must contain
        #[arg(long, value_name = "N")]
        expect_revision: i64,
        /// Client URL of a running member to compare with
        #[arg(long, value_name = "URL")]
        endpoint: String,
        /// Directory with tls.crt, tls.key and ca.crt
        #[arg(long, value_name = "DIR")]
        tls: Option<PathBuf>,
    },
}

/// The first member of a new cluster.
#[derive(Clone, Debug, clap::Args)]
struct MemberFlags {
    /// The member's data directory
    #[arg(long, value_name = "DIR")]
    data_dir: PathBuf,
    /// The member's name
    #[arg(long, value_name = "NAME")]
    name: String,
    /// The member's peer URL
    #[arg(long, value_name = "URL")]
    peer_url: String,
    /// Token of the new cluster (--initial-cluster-token)
    #[arg(long, value_name = "TEXT")]
    token: String,
    /// Amount to add to the revision before the clock raises it
    #[arg(long, default_value_t = 1, value_name = "N")]
    bump_revision: i64,
}

impl MemberFlags {
    fn member(&self) -> Member {
        let Self { data_dir, name, peer_url, token, .. } = self.clone();
        Member { data_dir, name, peer_urls: peer_url, token, ..Member::default() }
    }
}

fn parse_plan(json: &str) -> serde_json::Result<Box<RestorePlan>> {
    serde_json::from_str(json)
}

/// Runs `quorate agent`, or returns `None` if `args`, which follow the program's name, are another command.
pub fn run(args: Vec<OsString>) -> Option<ExitCode> {
    (args.first()? == "agent").then(|| {
        let arguments = Arguments::parse_from(args);
        let work = Box::pin(unless_stopped(execute(arguments), told_to_stop()));
        quorate_backup::pod::run(async { Ok(work.await?.to_string()) })
    })
}

async fn execute(Arguments { command, server }: Arguments) -> Result<Value, Error> {
    let server = &server.unwrap_or_else(own_program);
    Ok(match &command {
        Command::Restore { store, source, plan, member } => {
            json!(restore(&Store::open(store)?, source, plan.as_deref(), member).await?)
        }
        Command::Preflight { store, source, allow_empty } => json!(preflight(&Store::open(store)?, source, *allow_empty).await?),
        Command::Verify { store, object, expected, chain, scratch } => {
            json!(verify::verify(&Store::open(store)?, object, expected, *chain, scratch, server).await?)
        }
        Command::ServeObjects { store, object, port, client_key } => {
            object_server::serve(store, object, *port, client_key.as_deref()).await?;
            json!("served")
        }
        Command::RestoreVolume(flags) => json!(volume::restore(&flags.member(), flags.bump_revision).await?),
        Command::VerifyVolume { data_dir, expect_revision, endpoint, tls } => {
            json!(volume::verify(data_dir, *expect_revision, (endpoint, tls.as_deref()), server).await?)
        }
    })
}

/// Restores `source`. Executes `plan` unchanged if there is one.
async fn restore(store: &Store, source: &Source, plan: Option<&RestorePlan>, flags: &MemberFlags) -> Result<Restored, Error> {
    // An interrupted agent of 0.4.0 or earlier leaves decrypted downloads on the volume.
    let _ = std::fs::remove_file(flags.data_dir.with_extension("snapshot"));
    let _ = std::fs::remove_dir_all(flags.data_dir.with_extension("deltas"));
    // An earlier pod of this Job may have finished without reporting it. A member appears only when it is complete.
    if flags.data_dir.join("member").exists() {
        return Ok(Restored::default());
    }
    let run = async |planned: &Planned| {
        // A caller without a plan cannot know how far the other backups reach.
        let bump = flags.bump_revision.max(revision_bump(&planned.plan, 0));
        from_store::restore(store, source, planned, &flags.member(), raise_by(bump), || ()).await
    };
    let Some(plan) = plan else { return from_store::with_fallback(Planner::new(store, source, |_| false).await?, run).await };
    Ok(run(&Planned::load(store, plan).await?).await?)
}

/// Plans a restore and checks its files. The operator decides whether the plan's shortfall is acceptable.
async fn preflight(store: &Store, source: &Source, allows_empty: bool) -> Result<Restored, Error> {
    if allows_empty && source.target().is_some() && is_empty(store, &source.object).await? {
        return Ok(Restored { is_empty: true, ..Restored::default() });
    }
    let run = async |planned: &Planned| from_store::preflight(store, source, planned).await;
    from_store::with_fallback(Planner::new(store, source, |_| false).await?, run).await
}
