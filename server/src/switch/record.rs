//! A member's durable state of the agreement, in `member/switch.json`.
//!
//! The file is inside `member`, so it changes together with the data, and a restore leaves it behind.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use quorate_cli::switch::{Program, Rehearsal};
use serde::{Deserialize, Serialize};

use crate::exit::ExitError;
use crate::snapshot::EtcdMember;
use quorate_cli::exit_code;

const FORMAT: u32 = 1;

/// The first state of the cluster after a switch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan {
    pub attempt: u32,
    pub program: Program,
    /// The hash of the content. For Quorate, it is the new origin.
    pub origin: u64,
    /// The Raft position after which the new log starts.
    pub term: u64,
    pub index: u64,
    pub members: Vec<EtcdMember>,
}

impl Plan {
    pub fn lists(&self, member: u64) -> bool {
        self.members.iter().any(|listed| listed.id == member)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    Cancel,
    Switch(Plan),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Proposal {
    /// The member has seen no majority for one preference.
    Abstain,
    For(Outcome),
}

/// What a member says in one round. It never changes either statement.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ballot {
    pub round: u32,
    pub preference: Outcome,
    pub proposal: Option<Proposal>,
}

/// A member's part in an attempt. The member runs neither program while it has a vote.
/// It stores the vote only with a ballot, because it has promised nothing before.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Vote {
    pub attempt: u32,
    pub cluster_id: u64,
    pub member_id: u64,
    pub members: Vec<EtcdMember>,
    /// The last index of the log that was converted.
    pub log_end: Option<u64>,
    /// The result of the member's own conversion.
    pub converted: Option<Plan>,
    /// `None` until the conversion has ended.
    pub ballot: Option<Ballot>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    /// The number of the last attempt whose outcome the member knows.
    pub ended: u32,
    /// The last switch up to that attempt.
    pub switched: Option<Plan>,
    pub vote: Option<Vote>,
    /// Why the member's conversion failed in its last attempt.
    pub failure: Option<String>,
    /// How often the member has stopped since an attempt last ended.
    pub stops: u32,
    pub rehearsal: Option<Rehearsal>,
    pub is_rehearsing: bool,
}

#[derive(Serialize, Deserialize)]
struct Versioned<T> {
    format: u32,
    record: T,
}

fn path(data_dir: &Path) -> PathBuf {
    data_dir.join(crate::data_dir::SWITCH_RECORD)
}

impl Record {
    /// Returns the attempt of the last switch, or 0.
    pub fn last_switch(&self) -> u32 {
        self.switched.as_ref().map_or(0, |plan| plan.attempt)
    }

    /// Returns this record after the attempt `ended`, without a vote.
    pub fn after(&self, ended: u32) -> Self {
        Self { ended: ended.max(self.ended), vote: None, stops: 0, ..self.clone() }
    }

    /// Reads the record. A member that has none has taken part in no attempt.
    pub fn load(data_dir: &Path) -> Result<Self, ExitError> {
        Self::load_file(&path(data_dir))
    }

    /// Works like [`Self::load`] for a former `member` directory.
    pub fn load_kept(member: &Path) -> Result<Self, ExitError> {
        Self::load_file(&member.join(path(member).file_name().unwrap_or_default()))
    }

    fn load_file(path: &Path) -> Result<Self, ExitError> {
        let read = || -> Result<Self, Box<dyn std::error::Error>> {
            let text = match fs::read(path) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Self::default()),
                text => text?,
            };
            match serde_json::from_slice(&text)? {
                Versioned { format: FORMAT, record } => Ok(serde_json::from_value(record)?),
                _ => Err("a newer version of Quorate wrote it".into()),
            }
        };
        read().map_err(|error| ExitError { text: format!("cannot read {}: {error}", path.display()), code: exit_code::WRONG_DATA })
    }

    /// Replaces the record atomically. It is durable on return.
    pub fn store(&self, data_dir: &Path) -> Result<(), ExitError> {
        let (path, temporary) = (path(data_dir), path(data_dir).with_extension("new"));
        let write = || {
            let mut file = File::create(&temporary)?;
            file.write_all(&serde_json::to_vec(&Versioned { format: FORMAT, record: self })?)?;
            file.sync_all()?;
            fs::rename(&temporary, &path)?;
            File::open(data_dir.join("member"))?.sync_all()
        };
        write().map_err(|error| ExitError { text: format!("cannot write {}: {error}", path.display()), code: exit_code::DISK })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Later releases must read this text unchanged.
    const FORMAT_1: &str = r#"{"format":1,"record":{"ended":1,"switched":{"attempt":1,"program":"quorate","origin":9,"term":100,
        "index":1000000,"members":[{"id":7,"peerURLs":["p"],"name":"a","clientURLs":["c"],"isLearner":false}]},"vote":{"attempt":2,
        "cluster_id":3,"member_id":7,"members":[],"log_end":5,"converted":null,"ballot":{"round":1,"preference":"Cancel",
        "proposal":{"For":"Cancel"}}},"failure":"full","stops":1,"rehearsal":{"bytes":4,"millis":6},"is_rehearsing":false}}"#;

    #[test]
    fn format_1_is_read_and_written_and_other_files_are_rejected() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(Record::load(dir.path()).unwrap(), Record::default());
        fs::create_dir(dir.path().join("member")).unwrap();
        fs::write(path(dir.path()), FORMAT_1).unwrap();
        Record::load(dir.path()).unwrap().store(dir.path()).unwrap();
        assert_eq!(fs::read_to_string(path(dir.path())).unwrap(), FORMAT_1.split_whitespace().collect::<String>());
        for (text, error) in [(r#"{"format":2,"record":1}"#, "newer version"), (&FORMAT_1[..50], "EOF")] {
            fs::write(path(dir.path()), text).unwrap();
            assert!(Record::load(dir.path()).unwrap_err().text.contains(error));
        }
    }
}
