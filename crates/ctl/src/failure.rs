//! How a command ends when it does not succeed: etcdctl's exit codes, which scripts test for, and 7, which is our own.

use quorate_client::Error;

/// What every command returns.
pub type CommandResult<T = ()> = Result<T, CommandError>;

/// An exit code, and what to print after `Error: ` (nothing when the command has said it all).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CommandError {
    /// Exit code of the process.
    pub code: u8,
    /// One line for stderr.
    pub message: Option<String>,
    /// Identifies the failure to programs, which must not match on `message`.
    pub cause: Option<&'static str>,
}

macro_rules! kinds {
    ($( $(#[$doc:meta])* $name:ident = $code:literal; )*) => {
        $(
            $(#[$doc])*
            pub fn $name(message: impl std::fmt::Display) -> CommandError {
                CommandError { code: $code, message: Some(message.to_string()), cause: None }
            }
        )*
    };
}

kinds! {
    /// The server refused, or something else went wrong.
    error = 1;
    /// No usable connection.
    bad_connection = 2;
    /// What was read is not what was expected.
    invalid_input = 3;
    /// Asked for something that does not exist here.
    bad_feature = 4;
    /// Cut short.
    interrupted = 5;
    /// Whoever asks is refused, so there is no answer to the question.
    refused = 7;
    /// The command line does not make sense.
    bad_args = 128;
}

/// A failure that has been reported already.
pub fn silent(code: u8) -> CommandError {
    CommandError { code, message: None, cause: None }
}

impl From<Error> for CommandError {
    fn from(failed: Error) -> Self {
        error(failed)
    }
}

impl From<std::io::Error> for CommandError {
    fn from(failed: std::io::Error) -> Self {
        Self { code: 6, message: Some(failed.to_string()), cause: None }
    }
}
