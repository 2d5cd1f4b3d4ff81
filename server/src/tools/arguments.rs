//! The argument checks that the offline commands share.

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt;
use std::path::PathBuf;

use quorate_cli::flags::Parsed;

use crate::exit::ExitError;
use quorate_cli::exit_code;

/// Returns the error for a wrong command line.
pub(super) fn usage(why: &str) -> ExitError {
    ExitError { text: why.to_owned(), code: exit_code::USAGE }
}

/// Returns the path that is the command's only argument.
pub(super) fn only_path(parsed: &Parsed) -> Result<PathBuf, ExitError> {
    match &parsed.words[..] {
        [word] => Ok(OsString::from_vec(word.to_vec()).into()),
        words => Err(usage(&format!("expected one file, found {} arguments", words.len()))),
    }
}
