//! Refusals of the v2 API: a number, its text, and the HTTP status that goes with it.

use http::StatusCode;
use serde::Serialize;
use tonic::{Code, Status};

/// etcd's numbers, as far as anything here gives them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u16)]
pub enum ErrorCode {
    KeyNotFound = 100,
    TestFailed = 101,
    NotFile = 102,
    NotDir = 104,
    NodeExist = 105,
    RootReadOnly = 107,
    DirNotEmpty = 108,
    Unauthorized = 110,
    PrevValueRequired = 201,
    TtlNaN = 202,
    IndexNaN = 203,
    InvalidField = 209,
    InvalidForm = 210,
    RefreshValue = 211,
    RefreshTtlRequired = 212,
    RaftInternal = 300,
    LeaderElect = 301,
    EventIndexCleared = 401,
}

impl ErrorCode {
    fn message(self) -> &'static str {
        match self {
            Self::KeyNotFound => "Key not found",
            Self::TestFailed => "Compare failed",
            Self::NotFile => "Not a file",
            Self::NotDir => "Not a directory",
            Self::NodeExist => "Key already exists",
            Self::RootReadOnly => "Root is read only",
            Self::DirNotEmpty => "Directory not empty",
            Self::Unauthorized => "The request requires user authentication",
            Self::PrevValueRequired => "PrevValue is Required in POST form",
            Self::TtlNaN => "The given TTL in POST form is not a number",
            Self::IndexNaN => "The given index in POST form is not a number",
            Self::InvalidField => "Invalid field",
            Self::InvalidForm => "Invalid POST form",
            Self::RefreshValue => "Value provided on refresh",
            Self::RefreshTtlRequired => "A TTL must be provided on refresh",
            Self::RaftInternal => "Raft Internal Error",
            Self::LeaderElect => "During Leader Election",
            Self::EventIndexCleared => "The event in requested index is outdated and cleared",
        }
    }

    pub fn status(self) -> StatusCode {
        match self {
            Self::KeyNotFound => StatusCode::NOT_FOUND,
            Self::NotFile | Self::DirNotEmpty => StatusCode::FORBIDDEN,
            Self::Unauthorized => StatusCode::UNAUTHORIZED,
            Self::TestFailed | Self::NodeExist => StatusCode::PRECONDITION_FAILED,
            Self::RaftInternal | Self::LeaderElect => StatusCode::INTERNAL_SERVER_ERROR,
            _ => StatusCode::BAD_REQUEST,
        }
    }
}

/// A refusal, with what caused it and the index at which it was found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error {
    pub code: ErrorCode,
    pub cause: String,
    pub index: i64,
    /// A token was refused that had been good.
    pub is_stale: bool,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Shown<'a> {
    error_code: u16,
    message: &'a str,
    #[serde(skip_serializing_if = "str::is_empty")]
    cause: &'a str,
    index: i64,
}

impl Error {
    pub fn new(code: ErrorCode, cause: impl Into<String>, index: i64) -> Self {
        Self { code, cause: cause.into(), index, is_stale: false }
    }

    /// One about the request alone.
    pub fn of_request(code: ErrorCode, cause: impl Into<String>) -> Self {
        Self::new(code, cause, 0)
    }

    pub fn body(&self) -> String {
        let shown = Shown { error_code: self.code as u16, message: self.code.message(), cause: &self.cause, index: self.index };
        serde_json::to_string(&shown).unwrap_or_default() + "\n"
    }
}

/// Refusals of the v3 API. Whoever may not do something is asked who they are, as v2 has it.
impl From<Status> for Error {
    fn from(status: Status) -> Self {
        let text = status.message();
        let is_nobody = text.ends_with("user name is empty") || text.contains("authentication failed");
        match status.code() {
            Code::PermissionDenied | Code::Unauthenticated => {
                let is_stale = status.code() == Code::Unauthenticated;
                Self { is_stale, ..Self::of_request(ErrorCode::Unauthorized, "Insufficient credentials") }
            }
            _ if is_nobody => Self::of_request(ErrorCode::Unauthorized, "Insufficient credentials"),
            _ if text.ends_with("revision of auth store is old") => {
                Self { is_stale: true, ..Self::of_request(ErrorCode::Unauthorized, "Insufficient credentials") }
            }
            Code::InvalidArgument | Code::OutOfRange => Self::of_request(ErrorCode::InvalidField, text),
            Code::Unavailable if text.ends_with("no leader") => Self::of_request(ErrorCode::LeaderElect, text),
            _ => Self::of_request(ErrorCode::RaftInternal, text),
        }
    }
}
