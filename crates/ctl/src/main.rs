//! The command line client: etcdctl's commands, flags, output and exit codes, for Quorate and for etcd alike.
//!
//! Called as `etcdctl` it also gives etcdctl's name and version, so that scripts and test suites take it for the original. Called as
//! `etcdutl` it is that program.
//!
//! Invariant: what goes to stdout is the answer, all else goes to stderr.

mod age;
mod command;
mod commands;
mod context;
mod failure;
mod global;
mod print;
mod range;
#[cfg(test)]
mod reference_tests;
mod table;
mod terminal;

use std::io::Write;
use std::os::unix::ffi::OsStringExt;
use std::path::Path;
use std::process::ExitCode;

use bytes::Bytes;
use quorate_cli::{flags, go_format, help};

use crate::command::{Match, find};
use crate::commands::offline;
use crate::context::Context;
use crate::failure::{CommandError, CommandResult};
use crate::flags::Parsed;

fn main() -> ExitCode {
    let mut args = std::env::args_os();
    let called = args.next().unwrap_or_default();
    let bytes = |args: std::env::ArgsOs| args.map(|arg| Bytes::from(arg.into_vec())).collect::<Vec<_>>();
    let done = match Path::new(&called).file_name().and_then(|name| name.to_str()) {
        Some("etcdutl") => Err(offline::run(args)),
        Some("etcdctl") => run("etcdctl", &bytes(args)),
        _ => run("quoratectl", &bytes(args)),
    };
    let flushed = std::io::stdout().flush();
    match done {
        Ok(()) if flushed.is_ok() => ExitCode::SUCCESS,
        Ok(()) => ExitCode::from(6),
        Err(CommandError { code, message, .. }) => {
            if let Some(message) = message {
                eprintln!("Error: {message}");
            }
            ExitCode::from(code)
        }
    }
}

fn run(program: &'static str, args: &[Bytes]) -> CommandResult {
    let (args, asks_help) = command::without_help(&table::ROOT, args);
    let found = find(&table::ROOT, &args).map_err(|word| {
        failure::error(format!(
            "unknown command {} for \"{program}\"\nRun '{program} --help' for usage.",
            go_format::quote(word.as_bytes())
        ))
    })?;
    let parsed = Parsed::read(&found.rest, &found.flags()).map_err(|why| misused(program, &found, &why))?;
    match found.command().run {
        Some(run) if !parsed.help && !asks_help => {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
            runtime.block_on(run(Context { flags: parsed, program }))
        }
        _ => {
            print!("{}", help::page(program, &found));
            Ok(())
        }
    }
}

/// Reports a flag that is not understood, together with how to call the command.
fn misused(program: &str, found: &Match, why: &str) -> CommandError {
    eprintln!("Error: {why}\n{}", help::usage(program, found));
    failure::silent(1)
}
