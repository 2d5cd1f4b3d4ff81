//! Why a reconcile ended early, and what the status says of it.

use std::time::Duration;

use crate::kubernetes::{apply, eviction};
use crate::names::Reason;
use crate::pki::secrets;
use crate::spec::ValidationError;

/// Why a reconcile ended early.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The API server refused or was not there.
    #[error("kubernetes: {}", crate::kubernetes::message(.0))]
    Kube(#[from] kube::Error),
    /// Something could not be written, or must not be.
    #[error("{0}")]
    Apply(#[from] apply::Error),
    /// A member's pod stays for now.
    #[error("{0}")]
    Eviction(#[from] eviction::Error),
    /// No certificates.
    #[error("certificates: {0}")]
    Secrets(#[from] secrets::Error),
    /// A member refused.
    #[error("member: {0}")]
    Member(#[from] quorate_client::Error),
    /// The spec cannot be built.
    #[error("{0}")]
    Invalid(#[from] ValidationError),
    /// An automatic restore waits for a person's.
    #[error("QuorateRestore {0} is unfinished: wait for it, or delete it")]
    OtherRestore(String),
    /// The reconcile was cut short.
    #[error("reconciling took longer than {0:?}")]
    Slow(Duration),
}

impl Error {
    /// Somebody else wrote first; looking again is all that is needed.
    pub fn is_conflict(&self) -> bool {
        match self {
            Self::Kube(kube::Error::Api(status)) => status.is_conflict(),
            Self::Apply(error) | Self::Secrets(secrets::Error::Apply(error)) => error.is_conflict(),
            Self::Secrets(secrets::Error::Kube(kube::Error::Api(status))) => status.is_conflict(),
            _ => false,
        }
    }

    /// What the API server said, if it is that.
    fn refusal(&self) -> Option<&kube::Error> {
        match self {
            Self::Kube(error) | Self::Apply(apply::Error::Kube(error)) => Some(error),
            _ => None,
        }
    }
}

/// The condition's reason, and whether only a person can help.
pub(crate) fn reason_of(error: &Error) -> (Reason, bool) {
    match (error.refusal(), error) {
        (Some(kube::Error::Api(status)), _) if status.is_forbidden() => return (Reason::Forbidden, true),
        (Some(error), _) if crate::kubernetes::is_rejection(error) => return (Reason::Refused, true),
        _ => (),
    }
    match error {
        Error::Invalid(_) => (Reason::InvalidSpec, true),
        Error::Apply(apply::Error::Foreign { .. } | apply::Error::Orphaned { .. })
        | Error::Secrets(secrets::Error::Apply(apply::Error::Foreign { .. } | apply::Error::Orphaned { .. })) => {
            (Reason::ForeignObject, true)
        }
        Error::Apply(apply::Error::Former { .. }) | Error::Secrets(secrets::Error::Apply(apply::Error::Former { .. })) => {
            (Reason::FormerCluster, false)
        }
        Error::Apply(apply::Error::Held { .. }) => (Reason::ObjectBeingDeleted, false),
        Error::Kube(_) | Error::Apply(_) | Error::Eviction(_) => (Reason::KubernetesFailed, false),
        Error::Secrets(secrets::Error::Kube(_) | secrets::Error::Apply(_)) => (Reason::KubernetesFailed, false),
        Error::Secrets(secrets::Error::Temporary(_)) => (Reason::KubernetesFailed, false),
        Error::Secrets(secrets::Error::Pending(_)) => (Reason::CertificatesPending, false),
        Error::Secrets(_) => (Reason::CertificatesFailed, true),
        Error::Member(_) => (Reason::MemberFailed, false),
        Error::Slow(_) | Error::OtherRestore(_) => (Reason::KubernetesFailed, false),
    }
}
