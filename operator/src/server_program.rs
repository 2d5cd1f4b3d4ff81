//! Leaves the commands that need the storage engine to `quorate`. The operator does not link RocksDB.

use std::ffi::OsString;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::Command;

use quorate_backup::{Error, io};

/// Replaces this process with `quorate COMMAND ARGUMENTS`. Returns only if that fails.
pub fn exec(command: &str, arguments: &[OsString]) -> Error {
    let sibling = std::env::current_exe().ok().map(|own| own.with_file_name("quorate")).filter(|path| path.exists());
    let program = sibling.or_else(|| server_flag(arguments)).unwrap_or_else(|| "quorate".into());
    let error = Command::new(&program).arg(command).args(arguments).exec();
    io(program.display().to_string())(error)
}

/// Returns the value of `--server`.
fn server_flag(arguments: &[OsString]) -> Option<PathBuf> {
    let separate = arguments.windows(2).find(|pair| pair[0] == "--server").map(|pair| pair[1].clone().into());
    separate.or_else(|| arguments.iter().find_map(|word| word.to_str()?.strip_prefix("--server=")).map(PathBuf::from))
}
