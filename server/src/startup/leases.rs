//! Leases asked of this member.

use crate::api::{LeaseError, LeaseService, LeaseTimes};
use crate::node::{ProposeError, Renewal};
use crate::peer::LeaseForwarder;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// Leases asked of this member; the leader's answer counts.
pub(super) struct LeaseRpcAdapter {
    pub forwarder: LeaseForwarder,
    /// As [`api::Context::led`].
    pub led: Arc<AtomicBool>,
    pub node: crate::node::NodeHandle,
}

impl LeaseRpcAdapter {
    /// Who to ask, once there has been a leader.
    fn forwarder(&self) -> Result<&LeaseForwarder, LeaseError> {
        if self.led.load(Ordering::Relaxed) || self.node.has_leader() { Ok(&self.forwarder) } else { Err(LeaseError::NoLeader) }
    }
}

fn lease_error(e: ProposeError) -> LeaseError {
    match e {
        ProposeError::NotLeader => LeaseError::NotPrimary,
        ProposeError::NoLeader => LeaseError::NoLeader,
        ProposeError::LeaderChanged => LeaseError::LeaderChanged,
        ProposeError::Stopped => LeaseError::Stopped,
        ProposeError::TooManyKeys => LeaseError::TooManyKeys,
        _ => LeaseError::TimedOut,
    }
}

#[tonic::async_trait]
impl LeaseService for LeaseRpcAdapter {
    async fn renew(&self, ids: &[i64]) -> Result<Vec<Renewal>, LeaseError> {
        self.forwarder()?.renew(ids).await.map_err(lease_error)
    }

    async fn time_to_live(&self, id: i64, keys: bool) -> Result<LeaseTimes, LeaseError> {
        let (view, keys) = self.forwarder()?.time_to_live(id, keys).await.map_err(lease_error)?.ok_or(LeaseError::NotFound)?;
        Ok(LeaseTimes { granted_ttl: view.granted, remaining_ttl: view.remaining, keys })
    }
}
