//! The sources of a crate, for tests that hold them against a rule.

use std::path::{Path, PathBuf};

/// Returns the repository's root.
pub fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// Returns the `src` directory of the crate whose directory is named `name`.
pub fn source_directory(name: &str) -> PathBuf {
    let candidates = ["crates", ""].map(|parent| root().join(parent).join(name).join("src"));
    candidates.into_iter().find(|directory| directory.is_dir()).unwrap_or_else(|| panic!("no crate is in a directory {name}"))
}

/// Every source below a folder.
pub fn below(dir: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(dir).expect("a folder of sources") {
        let path = entry.expect("an entry").path();
        if path.is_dir() {
            found.extend(below(&path));
        } else if path.extension().is_some_and(|e| e == "rs") {
            found.push(path);
        }
    }
    found
}

/// What a source says without its tests: those in a file of their own are only named in it.
pub fn shipped(path: &Path) -> String {
    let text = std::fs::read_to_string(path).expect("a source");
    let mut parts = text.split("#[cfg(test)]\n");
    let mut shipped = parts.next().unwrap_or_default().to_string();
    for part in parts {
        let declaration = part.lines().next().unwrap_or_default();
        if declaration.contains("mod ") && declaration.ends_with('{') {
            break;
        }
        shipped.push_str(part);
    }
    shipped
}
