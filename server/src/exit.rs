//! Why a program ends with an error.

use quorate_cli::exit_code;

use crate::data_dir::{REPLACEMENT_ADVICE, StartError};

/// Why the server ended before it served, or could not start. The text is for the operator.
#[derive(Debug)]
pub struct ExitError {
    pub text: String,
    /// One of [`exit_code`].
    pub code: i32,
}

/// Precedes the advice in the error about a member whose own files are damaged.
const DAMAGE: &str = "; the member's data is damaged: ";

impl ExitError {
    /// Returns true if the member was removed or its data is damaged, so that it needs a new data directory.
    pub fn needs_new_data_dir(&self) -> bool {
        self.code == exit_code::REMOVED || self.text.contains(DAMAGE)
    }

    pub fn new(code: i32, text: impl std::fmt::Display) -> Self {
        Self { text: text.to_string(), code }
    }
}

impl From<StartError> for ExitError {
    fn from(e: StartError) -> Self {
        let hint = match &e {
            e if e.is_unreadable() => {
                format!("; the disk fails to return data. If this repeats, {REPLACEMENT_ADVICE}, on a healthy disk")
            }
            e if e.is_wal_damaged() => format!("{DAMAGE}{REPLACEMENT_ADVICE}"),
            // A wrong path or a missing disk causes these too, so the data may be intact.
            e if e.wants_rebuild() => format!("; {REPLACEMENT_ADVICE}"),
            _ => String::new(),
        };
        Self::new(e.exit_code(), format!("{e}{hint}"))
    }
}
