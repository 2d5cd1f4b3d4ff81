//! Applies `--leader-priority` and reloads `--leader-priority-file`.

use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::node::NodeHandle;

const RELOAD_INTERVAL: Duration = Duration::from_secs(2);
const MAX_FILE_BYTES: u64 = 256;

/// Returns the priority in the file, or `None` if the file does not exist.
pub(super) fn read(path: &Path) -> Result<Option<i32>, String> {
    let mut bytes = Vec::new();
    let failed = |error: &dyn std::fmt::Display| format!("{}: {error}", path.display());
    match std::fs::File::open(path).and_then(|file| file.take(MAX_FILE_BYTES).read_to_end(&mut bytes)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        result => result.map_err(|error| failed(&error))?,
    };
    let text = quorate_cli::text::decode(&bytes).map_err(|error| failed(&error))?;
    text.trim().parse().map(Some).map_err(|_| failed(&"expected one 32-bit integer"))
}

/// Keeps the member's priority current until the task is aborted. `default` applies without the file.
pub(super) async fn run(node: NodeHandle, default: i32, file: Option<PathBuf>) {
    node.set_leader_priority(default);
    let Some(path) = file else { return };
    let mut known = Ok(None);
    loop {
        let path = path.clone();
        let Ok(found) = tokio::task::spawn_blocking(move || read(&path)).await else { return };
        match &found {
            _ if found == known => {}
            Ok(priority) => {
                let priority = priority.unwrap_or(default);
                tracing::info!(from = node.set_leader_priority(priority), to = priority, "loaded the leader priority");
            }
            Err(error) => tracing::error!(error, "cannot load the leader priority; the previous one stays in force"),
        }
        known = found;
        tokio::time::sleep(RELOAD_INTERVAL).await;
    }
}
