//! `quorate recover`: what the disks of a lost cluster hold, which of them has the most, and a new cluster out of that one.
//!
//! In: data directories of members that do not run. Out: a report, as a table or JSON, and with `--yes` the chosen directory made a
//! cluster of one under a new cluster id. Directories that are only read are not changed. The choice is raft's own: the larger last
//! term, then the larger last index; whoever has that has everything the others have that was ever committed.

use super::arguments::usage;
use super::liveness::at_work;
use super::member_dir::MemberDir;
use super::recovery_report::{as_json, as_table, judge};
use crate::config::{self, Config, Url};
use crate::data_dir::{DiskSettings, RecoveryOptions, holds_etcd_data, no_data, recover, recovered_cluster, survey};
use crate::env::files::RealFiles;
use crate::exit::ExitError;
use crate::membership::bootstrap_config::MAX_RECOVERY_ID;
use crate::membership::removal;
use crate::startup;
use quorate_cli::exit_code;
use quorate_cli::flags::{Flag, Kind, Parsed, flag};
use std::ffi::OsString;
use std::path::PathBuf;

pub(super) const FLAGS: &[Flag] = &[
    flag("data-dir", Kind::Text, "data directory of a stopped member; repeat it to compare several"),
    flag("wal-dir", Kind::Text, "WAL directory of the preceding --data-dir, if separate"),
    flag("name", Kind::Text, "new name of the recovered member"),
    flag("initial-advertise-peer-urls", Kind::Text, "new peer URLs of the recovered member"),
    flag("id", Kind::Text, "ID of this recovery (default: a random one)"),
    flag("dry-run", Kind::Bool, "report the state of each data directory and change nothing"),
    flag("yes", Kind::Bool, "convert the most up-to-date member into a single-member cluster"),
    flag("force", Kind::Bool, "recover even if other members seem to be running"),
    super::source::KEEP_REVISION,
];

#[derive(Default)]
struct RecoverArgs {
    /// Data directories, each with the directory of its log when that is elsewhere.
    dirs: Vec<(PathBuf, Option<PathBuf>)>,
    name: Option<String>,
    peer_urls: Vec<String>,
    id: Option<String>,
    dry_run: bool,
    yes: bool,
    /// Even when others seem to be at work.
    force: bool,
    json: bool,
}

fn parse(parsed: &Parsed) -> Result<RecoverArgs, ExitError> {
    if let Some(word) = parsed.words.first() {
        return Err(usage(&format!("recover: unknown argument {:?}", String::from_utf8_lossy(word))));
    }
    let (dry_run, yes, force) = (parsed.bool("dry-run"), parsed.bool("yes"), parsed.bool("force"));
    let mut asked = RecoverArgs { dry_run, yes, force, ..RecoverArgs::default() };
    for (name, value) in &parsed.occurrences {
        match *name {
            _ if value.is_empty() => return Err(usage(&format!("--{name} needs a value"))),
            "data-dir" if asked.dirs.iter().any(|(dir, _)| dir == value) => return Err(usage(&format!("{value} is given twice"))),
            "data-dir" => asked.dirs.push((value.into(), None)),
            "wal-dir" => match asked.dirs.last_mut() {
                Some((_, wal @ None)) => *wal = Some(value.into()),
                _ => return Err(usage("--wal-dir must come after the --data-dir it belongs to")),
            },
            "name" => asked.name = Some(value.clone()),
            "initial-advertise-peer-urls" => asked.peer_urls = peer_urls(value)?,
            "id" if value.len() > MAX_RECOVERY_ID => return Err(usage(&format!("--id: longer than {MAX_RECOVERY_ID} bytes"))),
            "id" => asked.id = Some(value.clone()),
            "write-out" if ["json", "table", "simple"].contains(&value.as_str()) => asked.json = value == "json",
            "write-out" => return Err(usage(&format!("unknown output format {value:?}"))),
            _ => {}
        }
    }
    if asked.dirs.is_empty() {
        return Err(usage("recover needs at least one --data-dir"));
    }
    if asked.yes && asked.dry_run {
        return Err(usage("--dry-run and --yes contradict each other"));
    }
    Ok(asked)
}

fn peer_urls(text: &str) -> Result<Vec<String>, ExitError> {
    let wrong = |e: String| usage(&format!("--initial-advertise-peer-urls: {e}"));
    let urls = Url::parse_list(text).map_err(|e| wrong(e.to_string()))?;
    for url in &urls {
        url.check_advertised().map_err(|e| wrong(e.to_string()))?;
    }
    let mut urls: Vec<String> = urls.iter().map(ToString::to_string).collect();
    urls.sort();
    Ok(urls)
}

pub(super) fn settings_of((dir, wal): &(PathBuf, Option<PathBuf>)) -> Result<DiskSettings, ExitError> {
    let mut args: Vec<OsString> = vec!["--data-dir".into(), dir.into()];
    if let Some(wal) = wal {
        args.extend(["--wal-dir".into(), wal.into()]);
    }
    match Config::from_env_and_args(args.into_iter(), std::iter::empty(), |path| std::fs::read(path), || None) {
        Ok(config::Parsed::Run(config, _)) => Ok(startup::disk_settings(&config)),
        Ok(_) => Err(usage("recover")),
        Err(e) => Err(ExitError { text: e.to_string(), code: i32::from(e.exit_code()) }),
    }
}

fn read(dir: &(PathBuf, Option<PathBuf>)) -> Result<MemberDir, ExitError> {
    let place = dir.0.display().to_string();
    let hint = "; nothing was changed. To recover without it, leave it out";
    if !dir.0.join("member").exists() {
        return Err(ExitError { text: format!("{place} is not a member's data directory{hint}"), code: exit_code::WRONG_DATA });
    }
    if removal::is_marked(&dir.0) {
        let text = format!("{place}: {}{hint}", removal::notice(&dir.0));
        return Err(ExitError { text, code: exit_code::REMOVED });
    }
    let settings = settings_of(dir)?;
    let survey = survey(&settings, &RealFiles::shared()).map_err(|e| {
        let mut text = format!("{place}: {e}{hint}");
        if e.exit_code() != exit_code::IN_USE && !holds_etcd_data(&dir.0) {
            text += ". If it is the only copy, export its readable data with `quorate snapshot salvage DATA_DIR --out FILE`";
        }
        ExitError { text, code: e.exit_code() }
    })?;
    Ok(MemberDir { dir: dir.0.clone(), settings, survey })
}

/// All directories are of one cluster.
fn refuse_mixture(found: &[MemberDir]) -> Result<(), ExitError> {
    let first = &found[0];
    let Some(other) = found.iter().find(|f| f.survey.identity.cluster != first.survey.identity.cluster) else { return Ok(()) };
    let says = |f: &MemberDir| {
        let cluster = f.survey.identity.cluster;
        let since = match f.survey.recoveries.iter().find(|r| r.cluster == cluster) {
            Some(r) => format!(" (since the recovery {}; cluster {:016x} before)", r.id, r.former),
            None => String::new(),
        };
        format!("{} belongs to cluster {cluster:016x}{since}", f.dir.display())
    };
    let text = format!("the directories belong to different clusters: {}, {}; nothing was changed", says(first), says(other));
    Err(ExitError { text, code: exit_code::WRONG_DATA })
}

/// The one that has the most, and is a member.
fn choose(found: &[MemberDir]) -> Result<usize, ExitError> {
    let eligible = |f: &&MemberDir| f.survey.own().is_some() && f.survey.has_data;
    // A recovery that was cut short has told its own directory already that it counts. Of equal logs the one whose rows are trusted.
    let rank = |f: &MemberDir| (f.survey.begun.is_some(), f.survey.last, !f.survey.fenced, f.survey.committed, f.survey.applied);
    let best = found.iter().filter(eligible).map(rank).max();
    let at = best.and_then(|best| found.iter().position(|f| eligible(&f) && rank(f) == best));
    at.ok_or_else(|| {
        let why = |member: &MemberDir| match member.survey.has_data {
            true => format!("the member in {} was removed; nothing was changed", member.dir.display()),
            false => no_data(&member.dir).to_string(),
        };
        let reasons: Vec<_> = found.iter().map(why).collect();
        ExitError {
            text: format!("none of the directories holds data of a member: {}", reasons.join("\n")),
            code: exit_code::WRONG_DATA,
        }
    })
}

/// Runs the command and returns its standard output.
///
/// # Errors
/// A command line that cannot be read, or an action without `--yes` (code 2), a directory in use or a cluster that seems to be at work
/// (3), one that is damaged, foreign or empty, or several of different clusters (4), a failing disk (5), a member that was removed (6).
/// Nothing was changed then, except with 5.
pub(super) fn run(parsed: &Parsed) -> Result<String, ExitError> {
    let asked = parse(parsed)?;
    let mut found = asked.dirs.iter().map(read).collect::<Result<Vec<_>, _>>()?;
    refuse_mixture(&found)?;
    let chosen = choose(&found)?;
    let given: Vec<u64> = found.iter().map(|f| f.survey.identity.member).collect();
    let others = at_work(&found[chosen].survey, &given);
    let keeps_revision = parsed.bool("keep-revision");
    let verdict = judge(&found, chosen, &others, keeps_revision);
    let report = |done: Option<(u64, &str)>, found: &[MemberDir]| match asked.json {
        true => as_json(found, chosen, &verdict, done),
        false => as_table(found, chosen, &verdict),
    };
    if asked.dry_run {
        return Ok(report(None, &found));
    }
    if !asked.yes {
        let text = format!(
            "{}\nnothing was changed: run again with --yes to recover, or with --dry-run for this report only",
            report(None, &found)
        );
        return Err(ExitError { text, code: exit_code::USAGE });
    }
    if verdict.at_work && !asked.force {
        let text = format!(
            "{}\nnothing was changed: stop the other members first, or use --force if other programs listen there",
            report(None, &found)
        );
        return Err(ExitError { text, code: exit_code::IN_USE });
    }
    let begun = found[chosen].survey.begun.clone();
    let id = begun.or(asked.id.clone()).unwrap_or_else(|| format!("{:016x}", rand::random::<u64>()));
    if found[chosen].survey.stamp.recovered.contains(&id) {
        let text = format!("recovery {id} of {} is already complete: nothing was changed", found[chosen].dir.display());
        return Err(ExitError { text, code: exit_code::WRONG_DATA });
    }
    let cluster = recovered_cluster(found[chosen].survey.identity.cluster, &id);
    let mut said = report(Some((cluster, &id)), &found);
    // The locks that the surveys hold are let go: the action takes its own.
    let MemberDir { dir, settings, .. } = found.swap_remove(chosen);
    drop(found);
    let recovering =
        RecoveryOptions { id: id.clone(), name: asked.name.clone(), peer_urls: asked.peer_urls.clone(), keeps_revision };
    recover(&settings, &recovering, &RealFiles::shared())?;
    if !asked.json {
        let place = dir.display();
        said += &format!(
            "\nrecovered: {place} is a cluster of one now, cluster {cluster:016x} (recovery {id}). Start it as before; then add members, \
             each with a new data directory"
        );
    }
    Ok(said)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(line: &[&str]) -> Result<RecoverArgs, ExitError> {
        parse(&super::super::commands::parse(line, FLAGS)?)
    }

    /// Command lines that are refused, each with the reason; none of them looks at a disk.
    #[test]
    fn refused_command_lines() {
        for (line, why) in [
            (&[][..], "at least one"),
            (&["--data-dir"], "needs an argument"),
            (&["--data-dir="], "needs a value"),
            (&["--data-dir", "a", "--data-dir=a"], "twice"),
            (&["--wal-dir", "w", "--data-dir", "a"], "must come after"),
            (&["--data-dir", "a", "--yes", "--dry-run"], "contradict"),
            (&["--data-dir", "a", "-w", "xml"], "output format"),
            (&["--data-dir", "a", "--initial-advertise-peer-urls", "x"], "peer-urls"),
            (&["--data-dir", "a", "b"], "unknown argument"),
            (&["--data-dir", "a", "--yes=maybe"], "invalid argument"),
        ] {
            let error = read(line).err().unwrap_or_else(|| panic!("{line:?}"));
            assert!(error.code == 2 && error.text.contains(why), "{line:?}: {}", error.text);
        }
        let asked = read(&["--data-dir", "a", "--wal-dir", "w", "--data-dir=b", "--name", "n", "--yes", "-w", "json"]).unwrap();
        assert_eq!(asked.dirs, [("a".into(), Some("w".into())), ("b".into(), None)]);
        assert!(asked.yes && asked.json && asked.name.as_deref() == Some("n"));
        // Go's words, as everywhere: no one's data are changed by a no.
        let asked = read(&["--data-dir", "a", "--yes=0", "--force=F"]).unwrap();
        assert!(!asked.yes && !asked.force);
    }
}
