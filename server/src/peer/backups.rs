//! Exchanges the members' announcements about their backups. This module does not interpret them.

use std::time::Duration;

use quorate_proto::peer::MembersRequest;
use quorate_proto::peer::peer_client::PeerClient;
use tonic::Status;

use super::Transport;
use crate::types::MemberId;

impl Transport {
    /// Sets the text that other members get from this one.
    pub fn announce_backups(&self, announcement: String) {
        *self.inner.backup_announcement.lock() = announcement;
    }

    /// Returns the announcement of `member`. A release up to 0.4.0 fails with `Unimplemented`.
    pub async fn ask_backups(&self, member: MemberId, timeout: Duration) -> Result<String, Status> {
        let channel = self.inner.links.load().get(&member).and_then(|link| link.calls());
        let mut client = PeerClient::new(channel.ok_or_else(|| Status::unavailable("no connection"))?);
        let request = MembersRequest { cluster: self.inner.cluster_id, from: self.inner.member_id };
        let response = tokio::time::timeout(timeout, client.backups(request)).await;
        Ok(response.map_err(|_| Status::deadline_exceeded("no response"))??.into_inner().announcement)
    }
}
