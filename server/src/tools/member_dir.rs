//! The data directory of a member that does not run, as a recovery looks at it.

use crate::data_dir::{DiskSettings, MemberDiskState};
use crate::telemetry::log;
use std::path::PathBuf;
use std::time::{Duration, UNIX_EPOCH};

/// One directory, read.
pub(super) struct MemberDir {
    pub dir: PathBuf,
    pub settings: DiskSettings,
    pub survey: MemberDiskState,
}

impl MemberDir {
    pub fn name(&self) -> String {
        let own = self.survey.own().map(|m| m.name.clone()).filter(|n| !n.is_empty());
        own.or_else(|| self.survey.stamp.name.clone()).unwrap_or_default()
    }

    pub fn called(&self) -> String {
        match self.name().as_str() {
            "" => format!("member {:016x}", self.survey.identity.member),
            name => format!("member {name}"),
        }
    }

    pub fn written(&self) -> String {
        match u64::try_from(self.survey.written_ms) {
            Ok(ms) if ms > 0 => log::timestamp(UNIX_EPOCH + Duration::from_millis(ms)),
            _ => "never".into(),
        }
    }

    pub fn role(&self) -> &'static str {
        match self.survey.own() {
            Some(m) if m.learner => "learner",
            Some(_) => "voter",
            None => "removed",
        }
    }
}
