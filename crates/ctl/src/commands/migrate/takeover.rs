//! The takeover: the destination goes on alone when the source is gone, with what was copied.
//!
//! What the source took last is lost by it, so it happens only when somebody asks for it. A source that comes back is closed then, or two clusters
//! would take writes. Until somebody asks, a destination whose source is gone keeps its leases.

use quorate_client::proto::migration::{HoldRequest, TakeoverRequest};
use quorate_client::{Client, Code, Config, EtcdError};
use tokio::time::timeout;

use super::progress::Progress;
use super::{HOLD, ask_leader, cluster, copy};
use crate::context::client;
use crate::failure::{self, CommandError, CommandResult};
use crate::flags::Parsed;

/// Has a destination that follows its source wait for it, if it can be reached.
pub async fn wait(there: Config) {
    let wait = async {
        let to = client(there).await?;
        taken_over_at(&to).await
    };
    // Whoever called says why the source is missed; that matters more.
    let _ = timeout(cluster::CONTACT, wait).await;
}

/// Returns the revision at which the destination took over without its source, or 0. Returns `None` if
/// it has no migration API. Renews an existing hold of its leases.
pub async fn taken_over_at(to: &Client) -> CommandResult<Option<i64>> {
    let again = HoldRequest { seconds: HOLD, only_again: true };
    match ask_leader(to, async |leader| leader.migration_hold(again).await).await? {
        Ok(answer) => Ok(Some(answer.taken_over_at)),
        Err(error) if error.code() == Some(Code::Unimplemented) => Ok(None),
        Err(error) => Err(failure::error(format!("the destination cannot hold its leases: {error}"))),
    }
}

/// Returns true if the destination follows a source. Only then does it decode a replayed transaction,
/// and this one is malformed.
pub async fn is_following(to: &Client) -> CommandResult<bool> {
    let replayed = ask_leader(to, async |leader| leader.migration_replay(&vec![0xff].into()).await).await?;
    Ok(replayed.is_err_and(|error| error.code() == Some(Code::InvalidArgument)))
}

/// Returns the revision of an earlier takeover. After one, only `--failover` may continue.
pub fn check_repeated(flags: &Parsed, taken_over_at: Option<i64>) -> CommandResult<Option<i64>> {
    match taken_over_at.filter(|copied| *copied > 0) {
        Some(copied) if !flags.bool("failover") => Err(failure::error(format!(
            "the destination took over at revision {copied}, when the source was gone: --failover closes the source now that it is back"
        ))),
        copied => Ok(copied),
    }
}

/// Has the destination take over. `why` says why the source cannot be reached.
pub async fn run(there: Config, next: &str, why: &CommandError, progress: &mut Progress) -> CommandResult {
    let to = cluster::reached("destination", client(there).await)?;
    cluster::reached("destination", cluster::id(&to).await)?;
    if matches!(cluster::revision(&to).await, Err(error) if error.etcd() == Some(EtcdError::Corrupt)) {
        copy::complete(&to).await?;
    }
    let copied = match ask_leader(&to, async |leader| leader.migration_takeover(TakeoverRequest {}).await).await? {
        Ok(answer) => answer.taken_over_at,
        Err(error) if error.code() == Some(Code::Unimplemented) => {
            let text = "the destination cannot take over by itself, which needs Quorate of this version or later. It has what was copied, \
                under the revisions of the source: clients that saw later ones there must start anew";
            return Err(failure::error(text));
        }
        Err(error) => return Err(failure::error(format!("the destination cannot take over: {error}"))),
    };
    progress.state("HandedOver", &[("revision", copied), ("sourceOpen", 1)])?;
    let why = why.message.as_deref().unwrap_or("the source does not answer");
    progress.say(&format!(
        "took over with everything up to revision {copied}: point clients to {next}. What the source took after that is not here, and it was \
            not closed ({why}): keep clients away from it, and run this command again when it is back"
    ))
}

/// Closes a source that has come back after the takeover at `copied`.
pub async fn close(from: &Client, copied: i64, progress: &mut Progress) -> CommandResult {
    cluster::close(from).await?;
    let lost = (cluster::revision(from).await? - copied).max(0);
    progress.state("HandedOver", &[("revision", copied), ("sourceOpen", 0), ("lostRevisions", lost)])?;
    progress.say(&format!(
        "the source refuses writes from now on. It had taken {lost} revisions after {copied}, which the new cluster lacks; they can still be read there"
    ))
}
