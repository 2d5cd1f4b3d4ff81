//! etcdutl: its commands, flags, output and exit codes, for files and data directories of Quorate, and for those of etcd where they can be
//! read.
//!
//! In: a command line that names this program as etcdutl, by a link or as `quorate etcdutl`. Out: what goes to standard output, or what is
//! wrong. What etcdutl's log would tell goes to standard error.

mod hashkv;
mod migrate;
mod objects;
mod place;
mod print;
mod snapshot;
mod store;
mod usage;

use super::{progress, recover};
use crate::config::ETCD_VERSION;
use crate::data_dir;
use crate::env::files::RealFiles;
use crate::exit::ExitError;
use place::DataPlace;
use quorate_cli::command::{Command, Match, find, without_help};
use quorate_cli::flags::{Flag, Parsed};
use quorate_cli::{completion, go_format, help, utl};
use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt;
use std::path::{Path, PathBuf};

/// The name that calls it, as a link or as the first word.
const NAME: &str = "etcdutl";
/// Exit codes of etcdutl.
const FAILED: i32 = 1;
const BAD_FEATURE: i32 = 4;
const BAD_ARGS: i32 = 128;

/// What a command does. It gives what goes to standard output.
type Run = fn(&Parsed) -> Result<String, ExitError>;

static ROOT: Command<Run> = Command {
    name: "",
    usage: "",
    short: "etcdutl-compatible offline commands for snapshots and data directories.",
    group: "",
    flags: utl::GLOBAL,
    children: COMMANDS,
    run: None,
};

const fn command(
    name: &'static str,
    usage: &'static str,
    short: &'static str,
    flags: &'static [Flag],
    run: Option<Run>,
) -> Command<Run> {
    Command { name, usage, short, group: "", flags, children: &[], run }
}

const COMMANDS: &[Command<Run>] = &[
    command("completion", "<bash|zsh|fish|powershell>", "Prints a completion script for a shell", &[], Some(complete)),
    command("defrag", "", "Frees unused space in a stopped member's data directory", &[utl::DATA_DIR], Some(defrag)),
    command(
        "hashkv",
        "<file or data directory>",
        "Shows the hash of the key-value history in a file or data directory",
        &[utl::REVISION],
        Some(hashkv::run),
    ),
    command("migrate", "", "Migrates a data directory to another version of etcd", utl::MIGRATE, Some(migrate::run)),
    Command {
        name: "snapshot",
        usage: "",
        short: "Inspects and restores snapshot files",
        group: "",
        flags: &[],
        children: &[
            command(
                "objects",
                "<file, data directory or backup URL> [key or prefix]",
                "Prints Kubernetes objects as manifests for kubectl apply",
                utl::OBJECTS,
                Some(objects::run),
            ),
            command(
                "restore",
                "<file>",
                "Restores a snapshot to a data directory for a member of a new cluster",
                utl::RESTORE,
                Some(snapshot::restore),
            ),
            command("status", "<file>", "Shows a snapshot's hash, revision, key count and size", &[], Some(snapshot::status)),
            command(
                "usage",
                "<file or data directory> [prefix]",
                "Shows storage usage by Kubernetes resource and namespace, or by key prefix",
                utl::USAGE,
                Some(usage::run),
            ),
        ],
        run: None,
    },
    command("version", "", "Shows the version", &[], Some(version)),
];

fn failed(code: i32, text: impl Into<String>) -> ExitError {
    ExitError { text: text.into(), code }
}

/// Runs a whole command line, the program's name first, if it is one of etcdutl; what it says goes to standard output.
///
/// # Errors
/// With etcdutl's exit codes: 1 when the command failed, 4 for a format that cannot show it, 128 for wrong arguments.
pub fn run(args: impl IntoIterator<Item = OsString>) -> Option<Result<String, ExitError>> {
    let mut args = args.into_iter().peekable();
    let called = args.next()?;
    if Path::new(&called).file_name().is_none_or(|name| name != NAME) {
        args.next_if(|word| word == NAME)?;
    }
    let args: Vec<OsString> = args.collect();
    // Commands that etcdutl does not have keep their own words.
    let word = |at: usize| args.get(at).and_then(|word| word.to_str());
    if matches!((word(0), word(1)), (Some("recover" | "convert-to-etcd"), _) | (Some("snapshot"), Some("export" | "salvage"))) {
        return super::run(args);
    }
    Some(obey(args))
}

fn obey(args: Vec<OsString>) -> Result<String, ExitError> {
    let args: Vec<bytes::Bytes> = args.into_iter().map(|arg| arg.into_vec().into()).collect();
    let (args, asks_help) = without_help(&ROOT, &args);
    let found = find(&ROOT, &args).map_err(|word| {
        let word = go_format::quote(word.as_bytes());
        failed(FAILED, format!("unknown command {word} for \"{NAME}\"\nRun '{NAME} --help' for usage."))
    })?;
    let misused = |why: String| failed(FAILED, format!("{why}\n{}", help::usage(NAME, &found)));
    let parsed = Parsed::read(&found.rest, &found.flags()).map_err(misused)?;
    match found.command().run {
        Some(run) if !parsed.help && !asks_help => {
            required(&found, &parsed).map_err(misused)?;
            run(&parsed)
        }
        _ => Ok(help::page(NAME, &found)),
    }
}

/// Flags that a command cannot do without.
fn required(found: &Match<Run>, parsed: &Parsed) -> Result<(), String> {
    let names: &[&str] = match found.command().name {
        "defrag" => &["data-dir"],
        "migrate" => &["data-dir", "target-version"],
        _ => &[],
    };
    let missing: Vec<String> = names.iter().filter(|name| !parsed.given(name)).map(|name| format!("\"{name}\"")).collect();
    if missing.is_empty() { Ok(()) } else { Err(format!("required flag(s) {} not set", missing.join(", "))) }
}

/// The only word of a command line, as a path.
fn only_word(parsed: &Parsed) -> Option<PathBuf> {
    match &parsed.words[..] {
        [word] => Some(OsString::from_vec(word.to_vec()).into()),
        _ => None,
    }
}

fn version(_: &Parsed) -> Result<String, ExitError> {
    let api = ETCD_VERSION.rsplit_once('.').map_or(ETCD_VERSION, |(api, _)| api);
    Ok(format!("{NAME} version: {ETCD_VERSION}\nAPI version: {api}"))
}

fn complete(parsed: &Parsed) -> Result<String, ExitError> {
    let [shell] = &parsed.words[..] else {
        return Err(failed(FAILED, format!("accepts 1 arg(s), received {}", parsed.words.len())));
    };
    let shell = String::from_utf8_lossy(shell);
    let none = || failed(FAILED, format!("invalid argument {} for \"{NAME} completion\"", go_format::quote(shell.as_bytes())));
    completion::script(&shell, NAME, &ROOT).ok_or_else(none)
}

/// `defrag`: what a compaction and deletions left free goes back to the disk. The member must not run.
fn defrag(parsed: &Parsed) -> Result<String, ExitError> {
    let dir = PathBuf::from(parsed.text("data-dir"));
    let shown = dir.display();
    let refused = |why: String| failed(FAILED, format!("Failed to defragment etcd data[{shown}] ({why})"));
    match place::look_for_data(&dir).map_err(&refused)? {
        DataPlace::Member => {}
        DataPlace::Etcd => {
            return Err(refused(
                "it holds an etcd's data, whose file only etcd's own etcdutl rewrites; start that one, or take the data over with \
                 `quorate snapshot restore`"
                    .into(),
            ));
        }
        DataPlace::File => return Err(refused("it is a file: give the data directory of a member".into())),
    }
    let settings = recover::settings_of(&(dir.clone(), None))?;
    let work = || place::once_free(parsed, || data_dir::defragment(&settings, &RealFiles::shared()));
    let done = progress::waiting(format!("defragmenting {shown}"), parsed.text("write-out") == "json", work);
    let done = done.map_err(|e| refused(e.to_string()))?;
    let size = go_format::size;
    eprintln!("finished defragmenting directory {shown}: its rows take {} now, {} before", size(done.after), size(done.before));
    Ok(String::new())
}

#[cfg(test)]
mod tests;
