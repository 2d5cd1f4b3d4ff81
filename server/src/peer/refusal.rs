//! Refusals that another member acts on, by name: gRPC's codes are too coarse, and the words are for people.
//!
//! In: who refuses and why. Out: a status with the name among its metadata, or an [`Ack`] that ends a line.

use quorate_proto::peer::Ack;
use tonic::{Code, Status};

/// What a removed member is told by those that stayed; etcd's words.
pub const REMOVED: &str = "the member has been permanently removed from the cluster";
/// What a member of a lost cluster is told by the cluster that a recovery made of it; the recovery's name follows.
pub(super) const LEFT_BEHIND: &str = "the cluster was lost and recovered without this member";

/// The metadata that holds the name.
const NAME: &str = "quorate-refusal";

/// What the other side acts on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Refusal {
    /// It belongs to the cluster no more, or was left behind by its recovery.
    Removed,
    /// It shall look for the new leader.
    NotLeader,
    /// The caller belongs to another cluster.
    OtherCluster,
    /// The lease has too many keys for one response.
    TooManyKeys,
}

impl Refusal {
    fn name(self) -> &'static str {
        match self {
            Self::Removed => "removed",
            Self::NotLeader => "not-leader",
            Self::OtherCluster => "other-cluster",
            Self::TooManyKeys => "too-many-keys",
        }
    }

    pub fn status(self, code: Code, text: impl Into<String>) -> Status {
        let mut status = Status::new(code, text);
        status.metadata_mut().insert(NAME, self.name().parse().expect("a name is ASCII"));
        status
    }

    /// Refuses a member that was removed or left behind.
    pub fn removed(text: impl Into<String>) -> Status {
        Self::Removed.status(Code::PermissionDenied, text)
    }

    /// Refuses who takes this member for the leader.
    pub fn not_leader() -> Status {
        Self::NotLeader.status(Code::FailedPrecondition, "this member does not lead")
    }

    /// Refuses a member of the cluster `theirs`.
    pub fn other_cluster(own: u64, theirs: u64) -> Status {
        Self::OtherCluster
            .status(Code::FailedPrecondition, format!("this member belongs to cluster {own:016x}, not to cluster {theirs:016x}"))
    }

    /// What another member's refusal asks for, if anything.
    pub fn of(status: &Status) -> Option<Self> {
        let name = status.metadata().get(NAME)?;
        [Self::Removed, Self::NotLeader, Self::OtherCluster, Self::TooManyKeys].into_iter().find(|known| name == known.name())
    }
}

/// The last word on a line.
pub(super) fn ack_of(status: &Status) -> Ack {
    let name = Refusal::of(status).map_or("", Refusal::name);
    Ack { code: status.code() as u32, refusal: status.message().into(), refusal_name: name.into(), ..Default::default() }
}

/// The refusal that ended a line.
pub(super) fn status_of(ack: Ack) -> Status {
    let mut status = Status::new(Code::from(ack.code as i32), ack.refusal);
    if let Some(name) = Some(ack.refusal_name).filter(|name| !name.is_empty()).and_then(|name| name.parse().ok()) {
        status.metadata_mut().insert(NAME, name);
    }
    status
}

/// An error with what caused it: the outermost text alone says only that the transport failed.
pub(super) fn causes(e: &dyn std::error::Error) -> String {
    let mut text = e.to_string();
    let mut source = e.source();
    while let Some(cause) = source {
        // Some say what the next one will say.
        let words = cause.to_string();
        if !text.ends_with(&words) {
            text = format!("{text}: {words}");
        }
        source = cause.source();
    }
    text
}

/// What a refusal says, with its causes.
pub(super) fn text_of(status: &Status) -> String {
    match std::error::Error::source(status) {
        Some(cause) => format!("{}: {}", status.message(), causes(cause)),
        None => status.message().to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A name counts whatever the words are, on a call and on a line.
    #[test]
    fn names_count_more_than_words() {
        for (status, wanted) in [
            (Refusal::removed("in other words"), Some(Refusal::Removed)),
            (Refusal::not_leader(), Some(Refusal::NotLeader)),
            (Refusal::other_cluster(1, 2), Some(Refusal::OtherCluster)),
            (Status::permission_denied(REMOVED), None),
        ] {
            assert_eq!(Refusal::of(&status), wanted, "{status:?}");
            assert_eq!(Refusal::of(&status_of(ack_of(&status))), wanted, "{status:?}, on a line");
        }
        let mut newer = Status::permission_denied(REMOVED);
        newer.metadata_mut().insert(NAME, "something-newer".parse().unwrap());
        assert_eq!(Refusal::of(&newer), None);
    }
}
