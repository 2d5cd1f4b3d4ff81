//! etcdutl's commands: what reads and writes files is done by the program `quorate`, which has the store's engine.
//!
//! In: a command line, or what is left of one of ours. Out: this process becomes `quorate etcdutl`, found beside this program or on the
//! path, so output, exit code and signals are its own.

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::Command;

use bytes::Bytes;
use quorate_cli::utl;

use crate::context::Context;
use crate::failure::{self, CommandError, CommandResult};
use crate::flags::{Flag, Kind};
use crate::global;

/// The program that has the engine.
const PROGRAM: &str = "quorate";

/// Flags of `hashkv`.
pub const HASHKV_FLAGS: &[Flag] = &[utl::REVISION, utl::TIMEOUT];

/// `snapshot status`.
pub async fn status(cx: Context) -> CommandResult {
    hand_on(cx, &["snapshot", "status"], &[])
}

/// `snapshot restore`.
pub async fn restore(cx: Context) -> CommandResult {
    hand_on(cx, &["snapshot", "restore"], utl::RESTORE)
}

/// `hashkv`.
pub async fn hash_kv(cx: Context) -> CommandResult {
    hand_on(cx, &["hashkv"], &[utl::REVISION])
}

/// `defrag --data-dir`.
pub fn defrag(cx: Context) -> CommandResult {
    hand_on(cx, &["defrag"], &[utl::DATA_DIR])
}

/// `du --file`.
pub fn usage(mut cx: Context) -> CommandResult {
    let file = Bytes::from(cx.flags.text("file").to_string());
    cx.flags.words.insert(0, file);
    hand_on(cx, &["snapshot", "usage"], utl::USAGE)
}

/// `restore-object`.
pub async fn objects(cx: Context) -> CommandResult {
    hand_on(cx, &["snapshot", "objects"], utl::OBJECTS)
}

/// Runs one of etcdutl's commands with what was given of its flags, and the format that was asked for by flag or environment.
fn hand_on(mut cx: Context, command: &[&str], own: &[Flag]) -> CommandResult {
    global::read_environment(&mut cx.flags, std::env::vars_os());
    let mut args: Vec<OsString> = command.iter().map(Into::into).collect();
    for flag in own.iter().chain(utl::GLOBAL).filter(|flag| cx.flags.given(flag.name)) {
        let values = if flag.kind == Kind::List { cx.flags.list(flag.name) } else { vec![cx.flags.text(flag.name).to_string()] };
        args.extend(values.iter().map(|value| format!("--{}={value}", flag.name).into()));
    }
    args.push("--".into());
    args.extend(cx.args().iter().map(|word| OsString::from_vec(word.to_vec())));
    Err(run(args))
}

/// The program that has the engine, beside this one or on the path.
pub fn program() -> CommandResult<PathBuf> {
    let beside = std::env::current_exe().ok().and_then(|own| own.canonicalize().ok()).map(|own| own.with_file_name(PROGRAM));
    let on_path = std::env::var_os("PATH").unwrap_or_default();
    let mut places = beside.into_iter().chain(std::env::split_paths(&on_path).map(|folder| folder.join(PROGRAM)));
    places.find(|place| place.is_file()).ok_or_else(|| {
        failure::error(format!("this command needs the program {PROGRAM}: install it next to quoratectl or in PATH"))
    })
}

/// Becomes etcdutl with these words; comes back only when there is no program to do that with.
pub fn run(args: impl IntoIterator<Item = OsString>) -> CommandError {
    match program() {
        Ok(found) => {
            let failed = Command::new(&found).arg("etcdutl").args(args).exec();
            failure::error(format!("cannot run {}: {failed}", found.display()))
        }
        Err(missing) => missing,
    }
}
