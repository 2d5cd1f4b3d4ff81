//! Resolves paths that may not exist yet, so that they can be compared.

use std::path::{Component, Path, PathBuf};

/// Returns the absolute form of `path`, without `..` and without the links that exist now.
pub fn real_path(path: &Path) -> PathBuf {
    let absolute = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    absolute.components().fold(PathBuf::new(), |mut real, component| {
        match component {
            Component::ParentDir => _ = real.pop(),
            component => real.push(component),
        }
        real.canonicalize().unwrap_or(real)
    })
}
