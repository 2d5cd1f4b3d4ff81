//! `compaction`: forgets what was superseded before a revision.

use std::time::{Duration, Instant};

use quorate_cli::progress::{Done, Progress, Unit};
use quorate_client::Config;
use quorate_client::proto::etcdserverpb::CompactionRequest;
use tokio::time::sleep;

use crate::context::{Context, client};
use crate::failure::{self, CommandResult};
use crate::flags::{Flag, Kind, flag};
use crate::{go_format, print};

/// Flags of the command.
pub const FLAGS: &[Flag] = &[flag("physical", Kind::Bool, "wait until the old revisions are removed from the database")];

/// Runs the command.
pub async fn run(mut cx: Context) -> CommandResult {
    if cx.args().len() != 1 {
        return Err(failure::bad_args("compaction command needs 1 argument"));
    }
    let revision = go_format::parse_int(&cx.text(0), 10).map_err(failure::error)?;
    let physical = cx.flags.bool("physical");
    let (config, printer) = cx.open()?;
    let client = client(config.clone()).await?;
    let compacting = client.compact(CompactionRequest { revision, physical });
    tokio::select! {
        done = compacting => done.map(drop)?,
        () = follow(&config, revision, printer.name() == "json"), if physical => {}
    }
    print::line(format!("compacted revision {revision}"))
}

/// Says how far the removal of old revisions is, as long as it goes on.
async fn follow(config: &Config, until: i64, json: bool) {
    let (mut progress, began) = (Progress::new("removing old revisions", json), Instant::now());
    let mut first = None;
    loop {
        sleep(Duration::from_secs(1)).await;
        let removed = match config.endpoints.first() {
            Some(endpoint) => removed(config, endpoint).await,
            None => None,
        };
        progress.tell(match removed {
            Some(revision) => {
                let first = *first.get_or_insert(revision);
                let [done, of] = [revision - first, until - first].map(|count| count.max(0).cast_unsigned());
                Done { done, of: Some(of), unit: Unit::Things("revisions") }
            }
            // An etcd does not tell.
            None => Done { done: began.elapsed().as_secs(), of: None, unit: Unit::Seconds },
        });
    }
}

/// The revision up to which a member has removed what was superseded.
async fn removed(config: &Config, endpoint: &str) -> Option<i64> {
    let page = quorate_client::page(config, endpoint, "/debug/quorate").await.ok()?;
    serde_json::from_str::<serde_json::Value>(&page).ok()?.get("gc_revision")?.as_i64()
}
