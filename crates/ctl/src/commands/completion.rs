//! `completion`: a script that teaches a shell our commands and flags.

use crate::command::Command;
use crate::context::Context;
use crate::failure::{self, CommandResult};
use crate::go_format::quote;
use crate::print;

/// Runs the command, which is one of these itself.
pub async fn run(cx: Context, commands: &Command) -> CommandResult {
    if cx.args().len() != 1 {
        return Err(failure::error(format!("accepts 1 arg(s), received {}", cx.args().len())));
    }
    let shell = cx.text(0);
    let none = || failure::error(format!("invalid argument {} for \"{} completion\"", quote(shell.as_bytes()), cx.program));
    print::write(quorate_cli::completion::script(&shell, cx.program, commands).ok_or_else(none)?)
}
