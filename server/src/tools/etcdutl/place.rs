//! Places: what a path leads to, and waiting for a data directory that is in use.

use crate::data_dir::StartError;
use quorate_cli::exit_code;
use quorate_cli::flags::Parsed;
use quorate_cli::go_format::system_text;
use std::path::Path;
use std::time::{Duration, Instant};

/// Between two looks at a data directory that is in use.
const PAUSE: Duration = Duration::from_millis(100);

/// What a path leads to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DataPlace {
    /// The data directory of a member.
    Member,
    /// The data directory of an etcd.
    Etcd,
    File,
}

/// Looks at a path. The error says what is wrong with it.
pub(super) fn look(path: &Path) -> Result<DataPlace, String> {
    look_to("stat", path)
}

/// The same for a path that is looked at to do something else with it, which the error names.
pub(super) fn look_to(what: &str, path: &Path) -> Result<DataPlace, String> {
    if path == Path::new("-") {
        return Ok(DataPlace::File);
    }
    let missing = |path: &Path, e: &std::io::Error| format!("{what} {}: {}", path.display(), system_text(e));
    let found = std::fs::metadata(path).map_err(|e| missing(path, &e))?;
    if !found.is_dir() {
        return Ok(DataPlace::File);
    }
    if path.join("member/identity").exists() {
        return Ok(DataPlace::Member);
    }
    let database = path.join("member/snap/db");
    std::fs::metadata(&database).map(|_| DataPlace::Etcd).map_err(|e| missing(&database, &e))
}

/// Looks at a data directory. The error is about the database that etcdutl would look for.
pub(super) fn look_for_data(dir: &Path) -> Result<DataPlace, String> {
    if dir.exists() { look(dir) } else { look(&dir.join("member/snap/db")) }
}

/// Does something with a data directory, as soon as no other process uses it or `--timeout` is over.
pub(super) fn once_free<T>(parsed: &Parsed, mut work: impl FnMut() -> Result<T, StartError>) -> Result<T, StartError> {
    let patience = parsed.duration("timeout");
    let began = Instant::now();
    let mut told = false;
    loop {
        match work() {
            Err(e) if e.exit_code() == exit_code::IN_USE && (patience.is_zero() || began.elapsed() < patience) => {
                if !told {
                    eprintln!("waiting for a member that runs on it to stop: {e}");
                    told = true;
                }
                std::thread::sleep(PAUSE);
            }
            done => return done,
        }
    }
}
