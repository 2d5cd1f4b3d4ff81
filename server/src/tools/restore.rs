//! `quorate snapshot restore`: creates the data directory of a new cluster's member.

use quorate_cli::flags::{Flag, Kind, Parsed, flag};

use super::arguments::only_path;
use super::input::Input;
use super::new_member::NewMember;
use super::{progress, source};
use crate::exit::ExitError;
use crate::{config, data_dir};

pub(super) const FLAGS: &[Flag] = &[
    flag("data-dir", Kind::Text, "data directory to create (default: NAME.etcd)"),
    flag("wal-dir", Kind::Text, "directory for the write-ahead log, if not in the data directory"),
    flag("name", Kind::Text, "name of the member").or("default"),
    flag("initial-cluster", Kind::Text, "initial members, as name=peer URL (default: only this member)"),
    flag("initial-cluster-token", Kind::Text, "token that distinguishes this cluster from others").or("etcd-cluster"),
    flag("initial-advertise-peer-urls", Kind::Text, "this member's peer URLs").or("http://localhost:2380"),
    flag("bump-revision", Kind::Text, "amount to add to the revision; requires --mark-compacted"),
    flag("mark-compacted", Kind::Bool, "mark the bumped revision as compacted, so that watchers list again"),
    flag(
        "raise-revision",
        Kind::Bool,
        "continue at a compacted revision that no earlier restore has used; default with --incremental",
    ),
    source::KEEP_REVISION,
    source::DISCARD_V2_KEYS,
    source::SKIP_HASH,
    source::WITHOUT_AUTH,
    source::INCREMENTAL,
    source::TO_REVISION,
    source::TO_TIME,
    source::ACCEPT_LOSS,
    source::MAP_SIZE,
];

/// Reads the server's flags among those of the command.
fn new_member(parsed: &Parsed) -> Result<NewMember, ExitError> {
    let settings = parsed.occurrences.iter().filter(|(name, _)| config::flags().iter().any(|flag| flag.name == *name));
    NewMember::from_flags(settings.map(|(name, value)| (*name, value.as_str())))
}

pub(super) fn run(parsed: &Parsed) -> Result<String, ExitError> {
    let (name, mut options, member) = (only_path(parsed)?, source::options(parsed)?, new_member(parsed)?);
    let (dir, json) = (member.data_dir().display(), parsed.text("write-out") == "json");
    data_dir::require_etcd_data(&name)?;
    let input = Input::open_stream(&name)?;
    let file = input.path();
    progress::reading("checking", &input, json, || data_dir::verify_snapshot(file, &mut options)).map_err(|e| input.error(e))?;
    let reached =
        progress::reading("restoring", &input, json, || member.restore(file.into(), &options)).map_err(|e| input.error(e))?;
    source::print_warnings(&reached);
    if reached.has_nospace_alarm {
        eprintln!(
            "warning: the snapshot has a NOSPACE alarm. If it stays on below 90% of the quota, run `quoratectl alarm disarm`"
        );
    }
    let mut summary = format!("restored {} into {dir}", input.name());
    if !options.deltas.files.is_empty() {
        // The requested time may be later than the last change.
        let until =
            jiff::Timestamp::from_millisecond(reached.time_ms).map_or_else(|_| reached.time_ms.to_string(), |t| t.to_string());
        summary += &format!(": revision {} of {until}, with {} incremental files", reached.revision, reached.deltas);
    }
    Ok(summary)
}
