//! Converts etcd's data directory at startup, and converts it back with `convert-to-etcd`.

use std::path::Path;
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::time::{Duration, Instant};

use quorate_cli::flags::{Flag, Kind, Parsed, flag};

use super::arguments::usage;
use super::{progress, recover};
use crate::config::Config;
use crate::data_dir::{self, Converted};
use crate::exit::ExitError;
use crate::snapshot::{self, RestoreOptions};
use crate::startup::disk_settings;

const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

pub(super) const FLAGS: &[Flag] = &[
    flag("data-dir", Kind::Text, "data directory of a stopped single-member cluster"),
    flag("wal-dir", Kind::Text, "the member's WAL directory, if separate; afterwards, start etcd without --wal-dir"),
];

/// Returns the options with which a member reads etcd's data directory.
pub(crate) fn conversion_options(config: &Config) -> RestoreOptions {
    RestoreOptions { discards_v2_keys: config.discard_v2_keys, ..RestoreOptions::default() }
}

/// Returns those options, if the configuration asks for a conversion.
fn requested(config: &Config) -> Option<RestoreOptions> {
    config.converts_etcd_data.then(|| conversion_options(config))
}

/// Runs [`data_dir::check_etcd_data`] for `config`.
///
/// # Errors
/// As [`convert_etcd_data`].
pub fn check_etcd_data(config: &Config) -> Result<Option<Vec<String>>, ExitError> {
    Ok(data_dir::check_etcd_data(&disk_settings(config), requested(config))?)
}

/// Converts etcd's data directory if the configuration asks for it, or if etcdutl has just restored it.
///
/// # Errors
/// As [`data_dir::convert_from_etcd`] and [`data_dir::take_up`].
pub fn convert_etcd_data(config: &Config) -> Result<(), ExitError> {
    let (settings, began) = (disk_settings(config), Instant::now());
    if let Some(Converted { revision, has_nospace_alarm, kept }) =
        data_dir::convert_from_etcd(&settings, requested(config), log_progress)?
    {
        tracing::info!(
            revision,
            seconds = began.elapsed().as_secs(),
            nospace_alarm = has_nospace_alarm,
            etcd_files = %kept.display(),
            "converted etcd's data directory; `quorate convert-to-etcd` converts it back"
        );
    }
    Ok(data_dir::take_up(&settings)?)
}

/// Logs how much of a database of `total_bytes` has been read, until the result is dropped.
fn log_progress(total_bytes: u64) -> Sender<()> {
    let ((working, done), before) = (channel(), snapshot::bytes_read());
    let report =
        move || tracing::info!(read_bytes = snapshot::bytes_read() - before, total_bytes, "converting etcd's data directory");
    report();
    std::thread::spawn(move || {
        while done.recv_timeout(PROGRESS_INTERVAL) == Err(RecvTimeoutError::Timeout) {
            report();
        }
    });
    working
}

/// Runs `convert-to-etcd`.
pub(super) fn to_etcd(parsed: &Parsed) -> Result<String, ExitError> {
    let dir = Path::new(parsed.text("data-dir"));
    if dir.as_os_str().is_empty() || !parsed.words.is_empty() {
        return Err(usage("convert-to-etcd needs --data-dir, and takes no arguments"));
    }
    let wal_dir = parsed.given("wal-dir").then(|| parsed.text("wal-dir").into());
    let (settings, is_json) = (recover::settings_of(&(dir.to_path_buf(), wal_dir))?, parsed.text("write-out") == "json");
    Ok(match data_dir::convert_to_etcd(&settings, |database, write| progress::writing(database, is_json, write))? {
        Some(Converted { revision, kept, .. }) => {
            let quota = data_dir::min_etcd_quota(snapshot::etcd_database_bytes(dir).map_err(data_dir::StartError::from)?);
            format!(
                "converted {} for etcd at revision {revision}. etcd needs a --quota-backend-bytes of at least {quota}. Quorate's \
                 files are kept in {}",
                dir.display(),
                kept.display()
            )
        }
        None => format!("{} already holds etcd's data", dir.display()),
    })
}
