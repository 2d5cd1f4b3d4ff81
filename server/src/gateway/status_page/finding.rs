//! One problem on the status page, with its remedy.

use jiff::{Timestamp, Unit};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// Requests fail, or will return wrong results.
    Critical,
    /// Requests will fail unless an administrator acts.
    Warning,
    /// Something is unfinished.
    Notice,
}

impl Severity {
    pub fn name(self) -> &'static str {
        match self {
            Self::Critical => "Critical",
            Self::Warning => "Warning",
            Self::Notice => "Notice",
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    pub severity: Severity,
    pub what: String,
    pub to_do: String,
}

pub(super) fn finding(severity: Severity, what: impl Into<String>, to_do: impl Into<String>) -> Finding {
    Finding { severity, what: what.into(), to_do: to_do.into() }
}

/// Formats `at` in RFC 3339, rounded to the second.
pub(super) fn format_time(at: Timestamp) -> String {
    at.round(Unit::Second).unwrap_or(at).to_string()
}
