//! What apply answers.

use crate::auth::AuthError;
use crate::engine::EngineError;
use crate::mvcc::{RangeResult, ReadError, StoredPairs};
use quorate_proto::RawKv;
use quorate_proto::entry::{self, AlarmKind, auth, command::Op};
use quorate_proto::state::Member;

/// The answer to one proposal.
#[derive(Clone, Debug, PartialEq)]
pub struct ApplyResponse {
    /// The store's revision after the proposal.
    pub revision: i64,
    pub term: u64,
    pub result: Result<ApplyResult, ApplyError>,
}

/// An alarm that is on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct AlarmEntry {
    pub member: u64,
    pub kind: AlarmKind,
}

/// What a proposal did.
#[derive(Clone, Debug, PartialEq)]
pub enum ApplyResult {
    Put {
        prev: Option<RawKv>,
        /// Holds the previous pair if the response had no room for it in `prev`.
        stored: Option<Box<StoredPairs>>,
    },
    DeleteRange(Deleted),
    Range(RangeResult),
    Txn(TxnOutcome),
    Compact,
    LeaseGrant {
        id: i64,
        ttl: i64,
    },
    LeaseRevoke,
    LeaseCheckpoint,
    /// The alarms that were raised, cleared or found.
    Alarm(Vec<AlarmEntry>),
    Members(Vec<Member>),
    /// The token that the user may show from now on.
    SignedIn(String),
    Done,
}

/// What a deletion took.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Deleted {
    pub count: i64,
    /// What the keys held, if that was asked for.
    pub prev: Vec<RawKv>,
    /// Pairs that follow `prev`, where that is long. They are not measured yet.
    pub stored: Option<Box<StoredPairs>>,
}

/// A transaction's course.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct TxnOutcome {
    pub succeeded: bool,
    pub ops: Vec<TxnOpOutcome>,
}

/// One operation of a transaction; revisions are those of the inner headers.
#[derive(Clone, Debug, PartialEq)]
pub enum TxnOpOutcome {
    Range(RangeResult),
    /// The previous pair is in `stored` if the response had no room for it in `prev`.
    Put {
        prev: Option<RawKv>,
        stored: Option<Box<StoredPairs>>,
        revision: i64,
    },
    DeleteRange(Deleted, i64),
    Txn(TxnOutcome, i64),
}

/// What metrics call a command: etcd's names for its requests.
pub fn op_name(op: &Op) -> &'static str {
    match op {
        Op::Put(_) => "Put",
        Op::DeleteRange(_) => "DeleteRange",
        Op::Txn(_) => "Txn",
        Op::Range(_) => "Range",
        Op::Compact(_) => "Compaction",
        Op::LeaseGrant(_) => "LeaseGrant",
        Op::LeaseRevoke(_) => "LeaseRevoke",
        Op::LeaseCheckpoint(_) => "LeaseCheckpoint",
        Op::Alarm(_) => "Alarm",
        Op::MemberAttributes(_) => "ClusterMemberAttrSet",
        Op::ClusterVersion(_) => "ClusterVersionSet",
        Op::Downgrade(_) => "DowngradeInfoSet",
        Op::Auth(entry::Auth { op }) => op.as_ref().map_or("", auth_name),
        Op::Fence(_) => "Fence",
        Op::HashCheck(_) => "HashCheck",
        Op::DigestBegin(_) => "DigestBegin",
        Op::Import(_) => "Import",
        Op::LeaseHold(_) => "LeaseHold",
        Op::Takeover(_) => "Takeover",
    }
}

fn auth_name(op: &auth::Op) -> &'static str {
    match op {
        auth::Op::Enable(_) => "AuthEnable",
        auth::Op::Disable(_) => "AuthDisable",
        auth::Op::UserAdd(_) => "AuthUserAdd",
        auth::Op::UserDelete(_) => "AuthUserDelete",
        auth::Op::UserChangePassword(_) => "AuthUserChangePassword",
        auth::Op::UserGrantRole(_) => "AuthUserGrantRole",
        auth::Op::UserRevokeRole(_) => "AuthUserRevokeRole",
        auth::Op::RoleAdd(_) => "AuthRoleAdd",
        auth::Op::RoleDelete(_) => "AuthRoleDelete",
        auth::Op::RoleGrantPermission(_) => "AuthRoleGrantPermission",
        auth::Op::RoleRevokePermission(_) => "AuthRoleRevokePermission",
        auth::Op::Authenticate(_) => "Authenticate",
    }
}

/// Why a proposal was refused. Every member refuses alike; the store is as it was.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ApplyError {
    #[error("required revision has been compacted")]
    Compacted,
    #[error("required revision is a future revision")]
    FutureRevision,
    #[error("key not found")]
    KeyNotFound,
    #[error("requested lease not found")]
    LeaseNotFound,
    #[error("lease already exists")]
    LeaseExists,
    #[error("too large lease TTL")]
    LeaseTtlTooLarge,
    #[error("database space exceeded")]
    NoSpace,
    #[error("corrupt cluster")]
    Corrupt,
    #[error("member not found")]
    MemberNotFound,
    #[error("member ID already exist")]
    MemberExists,
    #[error("Peer URLs already exists")]
    PeerUrlExists,
    #[error("can only promote a learner member")]
    NotLearner,
    #[error("can only promote a learner member which is in sync with leader")]
    LearnerNotReady,
    #[error("too many learner members in cluster")]
    TooManyLearners,
    #[error("unhealthy cluster")]
    Unhealthy,
    /// Another cluster's state cannot be taken up.
    #[error("{0}")]
    Import(&'static str),
    #[error(transparent)]
    Auth(#[from] AuthError),
    #[error("{0}")]
    Internal(String),
}

impl ApplyError {
    pub fn is_permission_denied(&self) -> bool {
        matches!(self, Self::Auth(AuthError::Denied))
    }
}

impl From<ReadError> for ApplyError {
    fn from(e: ReadError) -> Self {
        match e {
            ReadError::Compacted => ApplyError::Compacted,
            ReadError::FutureRevision => ApplyError::FutureRevision,
            ReadError::Corrupt(text) | ReadError::Io(text) => ApplyError::Internal(text),
            ReadError::SelectionTooLarge => ApplyError::Internal(e.to_string()),
        }
    }
}

/// A refusal is an outcome; a failing disk or corrupt rows end the member.
pub(super) enum ApplyFailure {
    Refused(ApplyError),
    Fatal(EngineError),
}

impl From<ApplyError> for ApplyFailure {
    fn from(e: ApplyError) -> Self {
        ApplyFailure::Refused(e)
    }
}

impl From<EngineError> for ApplyFailure {
    fn from(e: EngineError) -> Self {
        ApplyFailure::Fatal(e)
    }
}

impl From<ReadError> for ApplyFailure {
    fn from(e: ReadError) -> Self {
        match e {
            ReadError::Compacted => ApplyFailure::Refused(ApplyError::Compacted),
            ReadError::FutureRevision => ApplyFailure::Refused(ApplyError::FutureRevision),
            ReadError::Corrupt(text) => ApplyFailure::Fatal(EngineError::Corrupt(text)),
            ReadError::Io(text) => ApplyFailure::Fatal(EngineError::Io(text)),
            // Members have different limits, so this error must never reject a command.
            ReadError::SelectionTooLarge => ApplyFailure::Fatal(EngineError::Io(e.to_string())),
        }
    }
}
