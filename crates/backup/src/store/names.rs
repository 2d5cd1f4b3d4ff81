//! Says which names a listing covers.

use super::path;
use crate::Error;

pub(super) const PROBE_PREFIX: &str = ".quorate-probe-";

/// Returns whether `name` is a probe object. Probes remain in a store that rejects deletions.
pub fn is_probe(name: &str) -> bool {
    name.rsplit('/').next().is_some_and(|file| file.starts_with(PROBE_PREFIX))
}

/// Whether a listing includes subdirectories.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Depth {
    Direct,
    Recursive,
}

/// Returns the prefix that the names in `directory` share: empty, or ending in one slash.
pub(super) fn name_prefix(directory: &str) -> Result<String, Error> {
    let directory = path(directory.trim_end_matches('/'))?;
    Ok(if directory.as_ref().is_empty() { String::new() } else { format!("{directory}/") })
}
