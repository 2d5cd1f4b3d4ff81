//! Notices changes of the files that a store reads when it is opened.

use std::path::{Path, PathBuf};
use std::time::Duration;

const INTERVAL: Duration = Duration::from_secs(2);

/// Returns the contents of `path`, or of the files in it. Follows links, because the kubelet replaces their targets.
fn contents(path: &Path) -> Vec<(PathBuf, Option<Vec<u8>>)> {
    let mut files: Vec<_> =
        path.read_dir().into_iter().flatten().flatten().map(|entry| entry.path()).chain([path.into()]).collect();
    files.sort();
    files.into_iter().map(|file| (file.clone(), std::fs::read(file).ok())).collect()
}

/// Returns a future that completes once `paths` differ from what they are during this call.
pub(super) fn changes(paths: Vec<PathBuf>) -> impl Future<Output = ()> {
    let read = move || paths.iter().map(|path| contents(path)).collect::<Vec<_>>();
    let known = read();
    async move {
        while read() == known {
            tokio::time::sleep(INTERVAL).await;
        }
    }
}
