//! Runs a restore for a caller on the runtime.

use std::path::{Path, PathBuf};

use quorate_backup::Error;

use crate::data_dir::StartError;
use crate::exit::ExitError;
use crate::snapshot::RestoreOptions;
use crate::tools::new_member::NewMember;
use quorate_cli::exit_code;

/// The flags of the member to create.
#[derive(Clone, Debug, Default)]
pub(super) struct Member {
    pub data_dir: PathBuf,
    pub wal_dir: Option<PathBuf>,
    pub name: String,
    pub peer_urls: String,
    /// All members. The default is this one alone.
    pub initial_cluster: Option<String>,
    pub token: String,
}

impl Member {
    /// Validates the flags, and checks that the data directory is free.
    pub fn prepare(&self) -> Result<NewMember, Error> {
        let text =
            |path: &Path| path.to_str().map(String::from).ok_or_else(|| Error::Refused(format!("{path:?} is not valid UTF-8")));
        let alone = || self.peer_urls.split(',').map(|url| format!("{}={url}", self.name)).collect::<Vec<_>>().join(",");
        let mut flags = vec![
            ("data-dir", text(&self.data_dir)?),
            ("name", self.name.clone()),
            ("initial-advertise-peer-urls", self.peer_urls.clone()),
            ("initial-cluster", self.initial_cluster.clone().unwrap_or_else(alone)),
            ("initial-cluster-token", self.token.clone()),
        ];
        flags.extend(self.wal_dir.as_deref().map(text).transpose()?.map(|dir| ("wal-dir", dir)));
        NewMember::from_flags(flags.iter().map(|(name, value)| (*name, value.as_str()))).map_err(|error| Error::Refused(error.text))
    }
}

/// Returns the options that add `bump` to the revision, and then raise it by the clock.
pub(super) fn raise_by(bump: i64) -> RestoreOptions {
    RestoreOptions { bump_revision: bump.max(1).unsigned_abs(), mark_compacted: true, raises_revision: true, ..Default::default() }
}

/// Starts `work` on a thread that may block.
pub(super) fn spawn<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, StartError> + Send + 'static,
) -> impl Future<Output = Result<T, StartError>> {
    let thread = tokio::task::spawn_blocking(work);
    async { thread.await.unwrap_or_else(|error| std::panic::resume_unwind(error.into_panic())) }
}

/// Converts the error of a restore. It refutes the backup if the data is at fault.
pub(super) fn to_error(error: StartError) -> Error {
    let is_refuted = matches!(error, StartError::Shortfall(_)) || error.exit_code() == exit_code::WRONG_DATA;
    let text = ExitError::from(error).text;
    if is_refuted { Error::Refuted(text) } else { Error::Refused(text) }
}
