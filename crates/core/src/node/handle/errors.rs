//! Why a request to the node has no result.

use crate::node::inbox::LoopEvent;
use crossbeam_channel::TrySendError;

/// Why a request got no result from the state machine. After `TimedOut`, `TimedOutLeaderFailure` and
/// `Stopped`, a write may have been applied or may be applied later.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    #[error("no leader")]
    NoLeader,
    #[error("leader changed")]
    LeaderChanged,
    #[error("request timed out")]
    TimedOut,
    #[error("request timed out, possibly due to previous leader failure")]
    TimedOutLeaderFailure,
    /// The write timed out before a leader was known, and can never be applied.
    #[error("request timed out without a leader")]
    Withdrawn,
    #[error("too many requests")]
    TooManyRequests,
    #[error("server stopped")]
    Stopped,
    #[error("not leader")]
    NotLeader,
    #[error("bad leader transferee")]
    BadTransferee,
    #[error("the lease has too many keys to list in memory; raise --memory-limit")]
    TooManyKeys,
    #[error("unhealthy cluster")]
    Unhealthy,
}

pub(super) fn refused(e: TrySendError<LoopEvent>) -> ProposeError {
    match e {
        TrySendError::Full(_) => ProposeError::TooManyRequests,
        TrySendError::Disconnected(_) => ProposeError::Stopped,
    }
}
