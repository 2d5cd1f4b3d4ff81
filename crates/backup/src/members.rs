//! Chooses among a cluster's members.

use std::time::Duration;

use futures::future::join_all;
use quorate_client::proto::backup::AncestryRequest;
use quorate_client::{Client, Code};

const TIMEOUT: Duration = Duration::from_secs(2);

/// Returns whether `member` knows the ID of its current epoch, or `None` if it does not respond.
async fn knows_epoch(member: &Client) -> Option<bool> {
    match tokio::time::timeout(TIMEOUT, member.backup_ancestry(AncestryRequest::default())).await.ok()? {
        Ok(response) => Some(response.epochs.last().is_some_and(|epoch| epoch.id != 0)),
        Err(error) => (error.code() == Some(Code::Unimplemented)).then_some(false),
    }
}

/// Returns true if `member` cannot record its position, but one of `all` can. That happens during an upgrade, and
/// after it until the next election. Both agents avoid such a member, because objects with and without positions
/// do not continue each other.
pub(crate) async fn should_avoid(member: &Client, all: &[Client]) -> bool {
    all.len() > 1 && knows_epoch(member).await == Some(false) && join_all(all.iter().map(knows_epoch)).await.contains(&Some(true))
}
