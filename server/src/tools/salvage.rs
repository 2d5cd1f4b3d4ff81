//! `quorate snapshot salvage`: exports the readable data of a damaged member as a snapshot.

use super::arguments::{only_path, usage};
use super::{progress, recover, source};
use crate::data_dir::{SalvagedMember, StartError, open_snapshot, raise_revision, salvage_member};
use crate::exit::ExitError;
use crate::snapshot::{RestoreOptions, save_for_etcd};
use quorate_cli::flags::{Flag, Kind, Parsed, flag};
use quorate_cli::{exit_code, private};
use std::fs::File;
use std::path::Path;

pub(super) const FLAGS: &[Flag] = &[
    flag("out", Kind::Text, "snapshot file to create"),
    flag("wal-dir", Kind::Text, "WAL directory of the member, if separate"),
    source::KEEP_REVISION,
];

pub(super) fn run(parsed: &Parsed) -> Result<String, ExitError> {
    let (dir, out) = (only_path(parsed)?, Path::new(parsed.text("out")));
    if ["", "-"].contains(&parsed.text("out")) {
        return Err(usage("snapshot salvage needs --out with the name of a file"));
    }
    let is_json = match parsed.text("write-out") {
        "json" => true,
        "" | "simple" | "table" => false,
        other => return Err(usage(&format!("unknown output format {other:?}"))),
    };
    if parsed.given("wal-dir") && !Path::new(parsed.text("wal-dir")).is_dir() {
        return Err(usage("--wal-dir is not a directory: correct it, or omit it if the WAL is lost"));
    }
    if out.exists() {
        return Err(ExitError { text: format!("{} already exists", out.display()), code: exit_code::DISK });
    }
    let cannot_write =
        |e: std::io::Error| ExitError { text: format!("cannot write {}: {e}", out.display()), code: exit_code::DISK };
    let cannot_salvage = |e: StartError| ExitError { text: format!("cannot salvage {}: {e}", dir.display()), code: e.exit_code() };
    let wal_dir = parsed.given("wal-dir").then(|| parsed.text("wal-dir").into());
    let settings = recover::settings_of(&(dir.clone(), wal_dir))?;
    let parent = out.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let scratch = private::temp_dir_in(parent).map_err(cannot_write)?;
    let open = || salvage_member(&settings, scratch.path());
    let member = progress::waiting(format!("reading {}", dir.display()), is_json, open).map_err(cannot_salvage)?;
    let (revision, partial) = (member.store.revision(), scratch.path().join("snapshot"));
    let write = || -> Result<i64, StartError> {
        let mut store = member.store.clone();
        if !parsed.bool("keep-revision") {
            if member.has_rows_ahead {
                // A snapshot at the salvaged revision leaves those rows out.
                let exact = scratch.path().join("exact");
                save_for_etcd(&store, &exact, false)?;
                store = open_snapshot(&exact, &scratch.path().join("rows"), &settings, &RestoreOptions::default())?;
                let _ = std::fs::remove_file(exact);
            }
            raise_revision(&store)?;
        }
        Ok(save_for_etcd(&store, &partial, false)?)
    };
    let snapshot_revision = progress::writing(&partial, is_json, write).map_err(cannot_salvage)?;
    std::fs::rename(&partial, out).and_then(|()| File::open(parent)?.sync_all()).map_err(cannot_write)?;
    Ok(report(&member, (revision, snapshot_revision), out, is_json))
}

/// `revision` is that of the salvaged state, before the raise.
fn report(member: &SalvagedMember, (revision, snapshot_revision): (i64, i64), out: &Path, is_json: bool) -> String {
    let keys = member.store.live_keys();
    let time = jiff::Timestamp::from_millisecond(member.time_ms).ok().filter(|_| member.time_ms > 0).map(|time| time.to_string());
    if is_json {
        let report = serde_json::json!({
            "revision": revision,
            "snapshot_revision": snapshot_revision,
            "database_revision": member.database_revision,
            "keys": keys,
            "time": time,
            "min_lost_entries": member.lost_entries,
            "problems": member.problems,
        });
        return report.to_string();
    }
    let mut lines: Vec<String> = member.problems.iter().map(|problem| format!("problem: {problem}")).collect();
    lines.push(format!("wrote revision {revision} with {keys} keys to {}", out.display()));
    lines.push(format!("the database held revision {}; later revisions are from the WAL", member.database_revision));
    if member.lost_entries > 0 {
        lines.push(format!("lost: at least {} WAL entries, each of which can hold several writes", member.lost_entries));
    }
    let when = time.map(|time| format!(" ({time})")).unwrap_or_default();
    lines.push(format!("may be lost: any change after revision {revision}{when}, even if it was acknowledged"));
    if snapshot_revision > revision {
        lines.push(format!(
            "the snapshot continues at revision {snapshot_revision}, which is compacted, so that watchers list again"
        ));
    }
    lines.push("keep the data directory, and restore the snapshot into a new one with --raise-revision".into());
    lines.join("\n")
}
