//! The command lines of the offline commands.

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt;

use bytes::Bytes;
use quorate_cli::command::{Command, find};
use quorate_cli::flags::{Flag, Kind, Parsed, flag};
use quorate_cli::help;

use super::arguments::usage;
use super::{backups, convert, export, recover, restore, salvage, status};
use crate::config;
use crate::exit::ExitError;
use quorate_cli::exit_code;

const PROGRAM: &str = "quorate";

/// Runs a command and returns its standard output.
type Run = fn(&Parsed) -> Result<String, ExitError>;

const fn command(name: &'static str, usage: &'static str, short: &'static str, flags: &'static [Flag], run: Run) -> Command<Run> {
    Command { name, usage, short, group: "", flags, children: &[], run: Some(run) }
}

const fn group(name: &'static str, short: &'static str, flags: &'static [Flag], children: &'static [Command<Run>]) -> Command<Run> {
    Command { name, usage: "", short, group: "", flags, children, run: None }
}

const FORMAT: Flag =
    flag("write-out", Kind::Text, "output format: json, simple or table; snapshot status also supports fields").short('w');

const SNAPSHOT: &[Command<Run>] = &[
    command("status", "<file|->", "Shows a snapshot's hash, revision and size", &[], status::run),
    command(
        "restore",
        "<file|-|data directory>",
        "Restores a snapshot to a data directory for a member of a new cluster",
        restore::FLAGS,
        restore::run,
    ),
    command("export", "<file|-|data directory> --out FILE", "Writes a snapshot in etcd's format", export::FLAGS, export::run),
    command(
        "salvage",
        "<data directory> --out FILE",
        "Writes the readable data of a damaged member to a snapshot",
        salvage::FLAGS,
        salvage::run,
    ),
];

const COMMANDS: &[Command<Run>] = &[
    group("snapshot", "Inspects, restores and exports snapshots", &[], SNAPSHOT),
    command(
        "recover",
        "--data-dir DIR",
        "Creates a new cluster from a surviving member after a permanent loss of quorum",
        recover::FLAGS,
        recover::run,
    ),
    command(
        "convert-to-etcd",
        "--data-dir DIR",
        "Converts a stopped single-member cluster's data directory to etcd's format",
        convert::FLAGS,
        convert::to_etcd,
    ),
];

static ROOT: Command<Run> = group("", "Offline commands", &[FORMAT], COMMANDS);

/// Runs the offline command in `args`, which follow the program's name, and returns its standard output.
/// Returns `None` if `args` name no such command. As with etcdutl, the output format may come first.
///
/// # Errors
/// Exit code 2 for a wrong command line, 3 for a directory in use, 4 for damaged or foreign data,
/// 5 for a failing disk, and 10 for backups that lack the requested state.
pub fn run(args: Vec<OsString>) -> Option<Result<String, ExitError>> {
    if args.first()? == "backups" {
        return Some(backups::run_on_host(args.into_iter().skip(1)));
    }
    let name_at = match args.first()?.to_str()? {
        "-w" | "--write-out" => 2,
        word if word.starts_with("--write-out=") => 1,
        _ => 0,
    };
    let name = args.get(name_at)?;
    COMMANDS.iter().any(|command| name == command.name).then(|| dispatch(args))
}

fn dispatch(args: Vec<OsString>) -> Result<String, ExitError> {
    let args: Vec<Bytes> = args.into_iter().map(|arg| arg.into_vec().into()).collect();
    let found = find(&ROOT, &args).map_err(|word| usage(&format!("unknown command {word:?}")))?;
    let (mut known, mut rest) = (found.flags(), found.rest.clone());
    // `restore` also takes the server's flags, with one dash or two.
    let server_flags: Vec<Flag> = config::flags().iter().map(server_flag).collect();
    if found.command().name == "restore" {
        known.extend(&server_flags);
        for arg in &mut rest {
            let name = arg.strip_prefix(b"-").and_then(|rest| rest.split(|byte| *byte == b'=').next());
            if server_flags.iter().any(|flag| name == Some(flag.name.as_bytes())) {
                *arg = [b"-", &arg[..]].concat().into();
            }
        }
    }
    let path: Vec<&str> = found.path[1..].iter().map(|command| command.name).collect();
    let with_hint = |error: ExitError| match error.code {
        exit_code::USAGE => usage(&format!("{}\nRun '{PROGRAM} {} --help' for usage.", error.text, path.join(" "))),
        _ => error,
    };
    let parsed = Parsed::read(&rest, &known).map_err(|why| with_hint(usage(&why)))?;
    // The parser replaces invalid bytes, which would name another file.
    if let Some((name, _)) = parsed.occurrences.iter().find(|(_, value)| value.contains(char::REPLACEMENT_CHARACTER)) {
        return Err(usage(&format!("the value of --{name} is not valid UTF-8")));
    }
    match found.command().run {
        _ if parsed.help => Ok(help::page(PROGRAM, &found)),
        Some(run) => run(&parsed).map_err(with_hint),
        None => Err(with_hint(usage("expected status, restore, export or salvage"))),
    }
}

fn server_flag(setting: &config::Flag) -> Flag {
    flag(setting.name, if setting.kind.is_switch() { Kind::Bool } else { Kind::Text }, setting.text)
}

/// Parses `line` with `flags` and the flags of every command.
#[cfg(test)]
pub(super) fn parse(line: &[&str], flags: &[Flag]) -> Result<Parsed, ExitError> {
    let words: Vec<Bytes> = line.iter().map(|word| Bytes::copy_from_slice(word.as_bytes())).collect();
    Parsed::read(&words, &flags.iter().chain([&FORMAT]).collect::<Vec<_>>()).map_err(|why| usage(&why))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run_line(line: &str) -> Option<Result<String, ExitError>> {
        run(line.split_whitespace().map(OsString::from).collect())
    }

    #[test]
    fn every_command_has_help() {
        for (name, text) in [
            ("snapshot", "restore"),
            ("snapshot status", "--write-out"),
            ("snapshot restore", "--bump-revision"),
            ("snapshot export", "--out"),
            ("snapshot salvage", "--wal-dir"),
            ("recover", "--dry-run"),
            ("convert-to-etcd", "--data-dir"),
        ] {
            for flag in ["--help", "-h"] {
                let page = run_line(&format!("{name} {flag}")).unwrap().unwrap();
                assert!(page.contains(&format!("quorate {name}")) && page.contains(text), "{page}");
            }
        }
    }

    #[test]
    fn wrong_command_lines_exit_with_2() {
        for line in [
            "snapshot",
            "snapshot frobnicate",
            "--write-out=table snapshot status",
            "-w xml snapshot status f",
            "snapshot status f -w protobuf",
            "snapshot status f -w",
            "snapshot status f --color",
            "snapshot status f g",
            "snapshot restore",
            "snapshot restore - -",
            "snapshot restore f --skip-hash-check=maybe",
            "snapshot restore f --bump-revision=x --mark-compacted",
            "snapshot restore f --mark-compacted",
            "snapshot salvage d",
            "snapshot salvage d --out g -w xml",
            "snapshot export f",
            "snapshot export f --out",
            "snapshot export f --out g --format bolt",
            "snapshot export f --out g --data-dir d",
            "convert-to-etcd",
        ] {
            assert_eq!(run_line(line).unwrap().unwrap_err().code, 2, "{line}");
        }
        assert!(run_line("-w").is_none() && run_line("--name snapshot").is_none());
    }

    #[test]
    fn restore_takes_server_flags_and_needs_a_directory_of_its_own() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("theirs"), "x").unwrap();
        let line =
            format!("snapshot restore missing -data-dir {} --memory-limit=64MiB --initial-memory-map-size=0", dir.path().display());
        let error = run_line(&line).unwrap().unwrap_err();
        assert!(error.text.contains("theirs"), "{}", error.text);
    }
}
