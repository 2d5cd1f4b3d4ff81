//! The objects that are unreadable, unexplained, or proved to be missing.

use super::line::{Point, State};
use super::{Catalog, Segment, SegmentGraph, is_in_cluster_directory, segment_directory};
use crate::Error;

/// Limits the faults that one message names.
const MAX_NAMED: usize = 3;
/// Limits a fault's text, so that a plan fits into a pod's termination message.
const MAX_TEXT_BYTES: usize = 300;

/// An object or directory of which the catalog knows only the name.
#[derive(Clone, Debug, PartialEq)]
pub struct Unexplained {
    pub name: String,
    /// Completes a sentence whose subject is the name.
    pub why: String,
    /// False for a record, which holds no state of the cluster.
    pub may_hold_data: bool,
}

/// An object or directory that may be intact, but that the store did not return or that has a newer format.
#[derive(Clone, Debug, PartialEq)]
pub struct Withheld {
    pub name: String,
    pub cause: String,
}

impl Withheld {
    /// Returns true if it belongs to the cluster in `directory`.
    pub fn is_in(&self, directory: &str) -> bool {
        self.name.strip_prefix(directory).is_some_and(is_in_cluster_directory)
    }

    /// Returns the error for backups that seem to be incomplete. It refutes them only if nothing is `withheld`.
    pub fn blame(withheld: &[Self], why: String) -> Error {
        match withheld.first() {
            Some(object) => Error::Refused(format!("{object}; without it: {why}")),
            None => Error::Refuted(why),
        }
    }
}

impl std::fmt::Display for Withheld {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str(&format!("cannot read {} ({})", self.name, self.cause).replace(char::is_control, "?"))
    }
}

pub(super) struct Fault<'a> {
    pub name: &'a str,
    pub text: String,
    pub may_hold_data: bool,
    /// The state that the object holds, if that is known, and when an agent saw it.
    pub state: Option<State<'a>>,
    pub seen_ms: i64,
}

impl Catalog {
    /// Returns a withheld object of the cluster in `directory`. Nothing there may then expire, because
    /// the catalog can show a gap that does not exist.
    pub fn withheld_in(&self, directory: &str) -> Option<&Withheld> {
        self.withheld.iter().find(|object| object.is_in(directory))
    }

    /// Treats `file`, which is stored as `name`, as missing. `why` completes a sentence whose subject is the name.
    pub fn mark_damaged(&mut self, name: &str, file: Segment, why: &str) {
        for history in self.histories.iter_mut().filter(|history| name.starts_with(&history.directory)) {
            let mut files = std::mem::take(&mut history.graph).into_files();
            files.retain(|other| *other != file);
            history.graph = SegmentGraph::new(files);
        }
        self.unexplained.push(Unexplained { name: name.into(), why: why.into(), may_hold_data: true });
    }

    pub(super) fn faults(&self) -> Vec<Fault<'_>> {
        let mut faults = Vec::new();
        for history in &self.histories {
            for full in &history.fulls {
                let Some(why) = full.defect.as_deref().or(full.is_missing.then_some("is missing")) else { continue };
                let (state, text) = (Point::Full(full).state(history), format!("{} {why}", full.name));
                faults.push(Fault {
                    name: &full.name,
                    text,
                    may_hold_data: true,
                    state: Some(state),
                    seen_ms: full.manifest.seen_ms(),
                });
            }
            let Some((record, file)) = history.coverage.as_ref().and_then(|record| Some((record, Segment::parse(&record.file)?)))
            else {
                continue;
            };
            let is_damaged = self.unexplained.iter().any(|object| object.name.ends_with(&record.file));
            if history.graph.files().binary_search(&file).is_err() && !is_damaged {
                let Segment { revision, position, time_ms, .. } = file;
                let state = Some(State { cluster_id: &history.cluster_id, revision, position, time_ms });
                let text = format!("{}{file} is missing", segment_directory(&history.directory, &history.cluster_id));
                faults.push(Fault { name: &record.file, text, may_hold_data: true, state, seen_ms: record.covered_ms });
            }
        }
        for Unexplained { name, why, may_hold_data, .. } in &self.unexplained {
            faults.push(Fault { name, text: format!("{name} {why}"), may_hold_data: *may_hold_data, state: None, seen_ms: 0 });
        }
        faults
    }
}

/// Shortens a list of faults, and keeps names from the store from controlling a terminal.
pub fn abridge(mut texts: Vec<String>) -> Vec<String> {
    if texts.len() > MAX_NAMED + 1 {
        let more = texts.drain(MAX_NAMED..).count();
        texts.push(format!("{more} more objects have faults: list the backups to see them"));
    }
    texts.iter().map(|text| text[..text.floor_char_boundary(MAX_TEXT_BYTES)].replace(char::is_control, "?")).collect()
}
