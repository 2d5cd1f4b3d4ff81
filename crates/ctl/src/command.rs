//! What a command of this program runs.

use std::future::Future;
use std::pin::Pin;

use crate::context::Context;
use crate::failure::CommandResult;

pub use quorate_cli::command::{find, without_help};

/// What a command does.
pub type Run = fn(Context) -> Pin<Box<dyn Future<Output = CommandResult>>>;

/// One node of the command tree.
pub type Command = quorate_cli::command::Command<Run>;

/// A command line matched to the tree.
pub type Match = quorate_cli::command::Match<Run>;

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;

    use crate::table::ROOT;

    /// `help` is found behind flags and their values, and is not mistaken for a value or a key.
    #[test]
    fn help_behind_flags() {
        let words = |text: &str| text.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes())).collect::<Vec<_>>();
        for (line, rest, help) in [
            ("help put", "put", true),
            ("--endpoints X help put", "--endpoints X put", true),
            ("--endpoints=X -w json help put", "--endpoints=X -w json put", true),
            ("--debug help member", "--debug member", true),
            ("--endpoints help put", "--endpoints help put", false),
            ("put help x", "put help x", false),
        ] {
            assert_eq!(without_help(&ROOT, &words(line)), (words(rest), help), "{line}");
        }
    }
}
