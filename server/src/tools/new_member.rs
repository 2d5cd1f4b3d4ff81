//! The member that a restore creates.

use std::ffi::OsString;
use std::path::Path;

use super::arguments::usage;
use crate::config::{self, Config};
use crate::data_dir::{self, BootstrapPlan, DiskSettings, RestoreSource, StartError};
use crate::env::files::{Files, RealFiles};
use crate::exit::ExitError;
use crate::membership::bootstrap;
use crate::snapshot::{ReplayResult, RestoreOptions, USE_ANOTHER_DIRECTORY};
use crate::startup;
use quorate_cli::exit_code;

/// The identity and the location of a member whose data directory is free.
pub(super) struct NewMember {
    settings: DiskSettings,
    founding: BootstrapPlan,
}

impl NewMember {
    /// Validates the names and values of the server's `flags` as a start does, and checks the data directory.
    pub fn from_flags<'a>(flags: impl IntoIterator<Item = (&'a str, &'a str)>) -> Result<Self, ExitError> {
        let args = flags.into_iter().map(|(name, value)| OsString::from(format!("--{name}={value}")));
        let config = match Config::from_env_and_args(args, std::iter::empty(), |path| std::fs::read(path), || None) {
            Ok(config::Parsed::Run(config, _)) => config,
            Ok(_) => return Err(usage("--version and --check-config do not apply to a restore")),
            Err(error) => return Err(ExitError { text: error.to_string(), code: error.exit_code() }),
        };
        let plan =
            bootstrap::plan_of_flags(&config).map_err(|error| ExitError { text: error.to_string(), code: exit_code::FAILED })?;
        let founding = plan.form.ok_or_else(|| usage("a restored member forms a new cluster: use --initial-cluster-state=new"))?;
        let dir = config.data_dir.display();
        if data_dir::holds_etcd_data(&config.data_dir) {
            return Err(ExitError {
                text: format!("{dir} holds etcd's data; {USE_ANOTHER_DIRECTORY}"),
                code: exit_code::WRONG_DATA,
            });
        }
        if data_dir::read_identity(&config.data_dir)?.is_some() {
            return Err(ExitError {
                text: format!("{dir} already holds a member; {USE_ANOTHER_DIRECTORY}"),
                code: exit_code::DISK,
            });
        }
        let settings = startup::disk_settings(&config);
        let neighbours = data_dir::refuse_foreign(&settings)?;
        if !neighbours.is_empty() {
            let files = neighbours.join(", ");
            return Err(ExitError {
                text: format!("the data directory {dir} holds {files}; {USE_ANOTHER_DIRECTORY}"),
                code: exit_code::WRONG_DATA,
            });
        }
        Ok(Self { settings, founding })
    }

    pub fn data_dir(&self) -> &Path {
        &self.settings.data_dir
    }

    /// Runs [`data_dir::restore`]. After a failure, removes the data directory if this call created it.
    pub fn restore(&self, source: RestoreSource<'_>, options: &RestoreOptions) -> Result<ReplayResult, StartError> {
        let (dir, is_new) = (self.data_dir(), !self.data_dir().exists());
        RealFiles.create_dir(dir).map_err(|error| StartError::Io { path: dir.into(), error })?;
        data_dir::restore(source, &self.settings, &self.founding, options, &RealFiles::shared()).inspect_err(|_| {
            if is_new {
                let _ = std::fs::remove_dir(dir);
            }
        })
    }
}
