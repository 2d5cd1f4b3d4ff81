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

/// Has a destination that follows its source wait for it, if it can be reached.
pub async fn wait(there: Config) {
    let wait = async {
        let to = client(there).await?;
        taken_over_at(&to).await
    };
    // Whoever called says why the source is missed; that matters more.
    let _ = timeout(cluster::CONTACT, wait).await;
}

/// Up to which revision the destination had everything when it took over without its source; 0 when it never did. Leases that it keeps it goes on
/// to keep.
pub async fn taken_over_at(to: &Client) -> CommandResult<i64> {
    let again = HoldRequest { seconds: HOLD, only_again: true };
    match ask_leader(to, async |leader| leader.migration_hold(again).await).await? {
        Ok(answer) => Ok(answer.taken_over_at),
        Err(error) if error.code() == Some(Code::Unimplemented) => Ok(0),
        Err(error) => Err(failure::error(format!("the destination cannot hold its leases: {error}"))),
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
