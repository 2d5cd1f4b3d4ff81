//! Decides which member runs the backup agent. This module performs no I/O.
//!
//! The leader always runs one. A follower runs one only while no member before it uploads: the leader comes first,
//! and then the voters by ID. A failing agent keeps running, so a store that nobody can reach moves nothing.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_backup::continuous::Binding;
use serde::{Deserialize, Serialize};

use crate::types::MemberId;

/// A follower waits this long for each member before it.
const TAKEOVER_DELAY: Duration = Duration::from_secs(10);

/// What a member with `--backup-url` tells the others.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Announcement {
    /// Its `--backup-url`, without credentials.
    pub url: String,
    pub binding: Option<Binding>,
    /// Its agent has stored the recent writes.
    pub is_uploading: bool,
    /// Every write before this time can be restored, as far as it knows. 0 if unknown.
    pub covered_ms: i64,
}

/// Another voter's response.
#[derive(Clone, Debug)]
pub(super) enum Peer {
    Announces(Announcement),
    /// A release up to 0.4.0, which backs up exactly while it leads.
    Older,
    /// It has no `--backup-url`.
    WithoutBackups,
    Unreachable,
}

/// Returns how long the follower `own` waits before it starts an agent, or `None` if it must run none.
pub(super) fn takeover_delay(own: MemberId, leader: MemberId, peers: &BTreeMap<MemberId, Peer>) -> Option<Duration> {
    let mut rank = 0;
    for (id, peer) in peers.iter().filter(|(id, _)| **id == leader || **id < own) {
        match peer {
            Peer::Announces(announcement) if announcement.is_uploading => return None,
            Peer::Older if *id == leader => return None,
            _ => rank += 1,
        }
    }
    Some(TAKEOVER_DELAY * rank.max(1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn follower_takes_over_only_while_no_member_before_it_uploads() {
        let peer = |is_uploading| Peer::Announces(Announcement { is_uploading, ..Announcement::default() });
        // Member 3 leads, and member 2 decides.
        let delay = |first, leader, last| takeover_delay(2, 3, &[(1, first), (3, leader), (4, last)].into());
        assert_eq!(delay(peer(false), peer(true), peer(false)), None);
        assert_eq!(delay(peer(true), peer(false), peer(false)), None);
        assert_eq!(delay(peer(false), Peer::Older, peer(false)), None);
        assert_eq!(delay(Peer::Older, Peer::WithoutBackups, peer(true)), Some(2 * TAKEOVER_DELAY));
        assert_eq!(takeover_delay(1, 3, &[(2, peer(false)), (3, peer(false))].into()), Some(TAKEOVER_DELAY));
    }
}
