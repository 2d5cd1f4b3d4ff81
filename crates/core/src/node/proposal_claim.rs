//! Decides whether a proposal that waits for a leader is sent or withdrawn.
//!
//! Clients retry a withdrawn write, so the two outcomes must exclude each other. The Raft loop and the
//! request each hold one side of a claim, and only the first side to take it may act.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// The Raft loop's side.
pub(super) struct SendClaim(Arc<AtomicBool>);

/// The request's side. Dropping it withdraws a proposal that is not yet sent.
pub(super) struct WithdrawClaim(Arc<AtomicBool>);

pub(super) fn new() -> (SendClaim, WithdrawClaim) {
    let is_taken = Arc::<AtomicBool>::default();
    (SendClaim(is_taken.clone()), WithdrawClaim(is_taken))
}

impl SendClaim {
    /// Returns true if the loop may append or forward the proposal.
    pub fn take(self) -> bool {
        !self.0.swap(true, Ordering::AcqRel)
    }
}

impl WithdrawClaim {
    /// Returns true if the proposal was not sent and never will be.
    pub fn take(self) -> bool {
        !self.0.swap(true, Ordering::AcqRel)
    }
}

impl Drop for WithdrawClaim {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Release);
    }
}
