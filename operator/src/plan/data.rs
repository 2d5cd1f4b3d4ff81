//! Plans changes to the store's contents: an import, authentication and revoked users.
//!
//! These steps do not depend on pods or volumes. They are planned alongside the operation, so that
//! a stuck repair delays no revocation, and a failing import delays no repair.

use super::Blocked;
use crate::names::{DataStep, Reason};
use crate::view::task::PendingTask;
use crate::view::{AuthState, ClusterView, ImportAgentState};

/// Returns the next change to the store's contents.
pub(super) fn next_step(observed: &ClusterView) -> Option<DataStep> {
    let data = &observed.data;
    let auth = data.auth.filter(|auth| auth.is_wanted != auth.is_enabled);
    if auth.is_some_and(|auth| auth.is_wanted && lockout(auth).is_none()) {
        Some(DataStep::EnableAuth)
    } else if !data.revoked_users.is_empty() || !data.revoked_roles.is_empty() {
        Some(DataStep::DeleteRevoked)
    } else if auth.is_some_and(|auth| !auth.is_wanted) {
        Some(DataStep::DisableAuth)
    } else {
        import_step(observed, data.import_agent?)
    }
}

/// Returns why authentication is not enabled although the spec requests it.
pub fn auth_blocker(observed: &ClusterView) -> Option<Blocked> {
    lockout(observed.data.auth.filter(|auth| auth.is_wanted && !auth.is_enabled)?)
}

fn lockout(auth: AuthState) -> Option<Blocked> {
    let (reason, message) = if !auth.is_operator_root {
        (
            Reason::AuthNeedsRoot,
            "spec.auth.enabled: the operator's certificate (tls.secretRefs.client) must have the common name root, or \
            authentication would lock the operator out",
        )
    } else if auth.lacks_client_user {
        (
            Reason::AuthNeedsClientUser,
            "authentication is still disabled, because it would lock out the clients that use the Secret in status.secrets.client: \
            create a QuorateUser for the user client, or set spec.auth.allowMissingClientUser to true",
        )
    } else {
        return None;
    };
    Some(Blocked { reason, message: message.into() })
}

/// A requested cutover waits for the copy, because a new command line restarts the agent.
fn import_step(observed: &ClusterView, agent: ImportAgentState) -> Option<DataStep> {
    if !agent.is_needed {
        return agent.exists.then_some(DataStep::StopImport);
    }
    if !agent.has_secrets || observed.members.is_none() {
        return None;
    }
    let request = observed.request.as_ref().filter(|request| request.fits(observed.cluster_id.as_ref()));
    Some(match request.map(|request| &request.ask) {
        _ if agent.has_failed_over => DataStep::FailOver,
        Some(PendingTask::Cutover { failover: true }) => DataStep::FailOver,
        Some(PendingTask::Cutover { failover: false }) if agent.has_caught_up => DataStep::CutOver,
        _ if agent.is_automatic => DataStep::CutOver,
        _ => DataStep::Import,
    })
}
