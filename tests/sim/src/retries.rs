//! Times requests out as a member does, and retries them as clientv3 does.
//!
//! All attempts of a request are one operation in the history, so [`crate::check`] reports a write that
//! is applied twice.

use crate::Time;
use crate::ops::Response;
use crate::simulation::{Event, MS, Simulation};
use quorate::api::status::propose_status;
use tonic::Code;

/// clientv3's default wait between two attempts.
pub const BACKOFF: Time = 25 * MS;

/// Returns true if clientv3 sends a put, deletion or transaction again after this status, provided
/// that the caller's deadline has not passed. See `unaryClientInterceptor` in clientv3.
pub fn clientv3_retries_write(code: Code, message: &str) -> bool {
    match code {
        Code::Cancelled | Code::DeadlineExceeded => true,
        Code::Unavailable => matches!(message, "there is no address available" | "there is no connection available"),
        _ => matches!(
            message.trim_start_matches("etcdserver: "),
            "rpc not supported for learner" | "invalid auth token" | "revision of auth store is old" | "user name is empty"
        ),
    }
}

impl Simulation {
    /// Fails `operation` if it still waits at member `at` after the member's request timeout.
    pub fn expire_request(&mut self, at: usize, operation: usize) {
        let Some(running) = &mut self.members[at].running else { return };
        let Some(index) = running.asked.iter().position(|request| request.operation == operation) else { return };
        let status = propose_status(running.node.expire(running.asked.remove(index).waiting));
        if !clientv3_retries_write(status.code(), status.message()) {
            return self.answer(operation, Response::Nothing);
        }
        self.retries += 1;
        let at = self.endpoint();
        self.clients[self.operations[operation].client].move_request(at);
        self.after(BACKOFF, Event::Request { at, operation });
    }
}
