//! What the watches of one stream were allowed by: a watch lives as long as its user may read its keys.
//!
//! In: each create as it is asked for, and each answer as it goes by; they come in the same order. Out, when users or roles have changed:
//! the watches that must end. A watch that was made while authentication was off is nobody's, and stays.

use std::{
    collections::{HashMap, VecDeque},
    sync::Arc,
};

use bytes::Bytes;

use crate::{
    auth::{AccessKind, AuthTable, Identity},
    watch::WatchMessage,
};

/// By whose right a watch sees its keys.
pub struct WatchPermission {
    pub user: Arc<str>,
    pub key: Bytes,
    pub range_end: Bytes,
}

/// The claims of a stream's watches.
#[derive(Default)]
pub struct WatchPermissions {
    asked: VecDeque<Option<WatchPermission>>,
    held: HashMap<i64, WatchPermission>,
}

impl WatchPermissions {
    /// Notes a create; each must be noted, also one that is refused.
    pub fn ask(&mut self, claim: Option<WatchPermission>) {
        self.asked.push_back(claim);
    }

    /// Notes what the stream's client is told.
    pub fn told(&mut self, message: &WatchMessage) {
        match message {
            WatchMessage::Created { id, .. } => {
                if let Some(claim) = self.asked.pop_front().flatten() {
                    self.held.insert(*id, claim);
                }
            }
            WatchMessage::Refused { .. } => drop(self.asked.pop_front()),
            WatchMessage::Canceled { id, .. } => drop(self.held.remove(id)),
            WatchMessage::Events { .. } | WatchMessage::Long { .. } | WatchMessage::Progress { .. } => {}
        }
    }

    /// Whether a change of users and roles could end a watch, and every watch is known that it could end.
    pub fn may_be_lost(&self) -> bool {
        !self.held.is_empty() && self.asked.is_empty()
    }

    /// The watches that their users may not have any more.
    pub fn lost(&self, table: &AuthTable) -> Vec<i64> {
        let holds = |claim: &WatchPermission| {
            let who = Identity { user: claim.user.clone(), revision: table.revision() };
            table.permits(&who, AccessKind::Read, &claim.key, &claim.range_end).is_ok()
        };
        self.held.iter().filter(|(_, claim)| !holds(claim)).map(|(id, _)| *id).collect()
    }
}
