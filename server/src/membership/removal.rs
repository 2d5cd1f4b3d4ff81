//! Removal: a removed member learns of it, keeps its data, and never works again.
//!
//! A member that was left behind by a recovery of its lost cluster is told in the same way, and ends in the same way.
//!
//! In: the member's own applied state, and what its peers tell it. Out: the moment to stop, and a marker in the data directory that
//! later starts find. The marker is a hint for starts before anything is opened; the removed id in the replicated rows counts as
//! well.

use crate::node::NodeHandle;
use crate::peer::{REMOVED, Transport};
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Time for the answer to whoever removed us through this member, and for the others to hear the last entries.
const LINGER: Duration = Duration::from_secs(1);

fn marker(data_dir: &Path) -> PathBuf {
    data_dir.join("member").join("removed")
}

/// True when the member that lives in a data directory was removed from its cluster.
pub fn is_marked(data_dir: &Path) -> bool {
    marker(data_dir).exists()
}

/// Writes the marker, durably, with the reason in it.
///
/// # Errors
/// When the disk fails; the member is then told again at its next start.
pub fn mark(data_dir: &Path, reason: &str) -> io::Result<()> {
    let path = marker(data_dir);
    std::fs::write(&path, format!("{reason}\n"))?;
    std::fs::File::open(&path)?.sync_all()?;
    std::fs::File::open(data_dir.join("member"))?.sync_all()
}

/// What the operator is told.
pub fn notice(data_dir: &Path) -> String {
    let written = std::fs::read_to_string(marker(data_dir)).unwrap_or_default();
    let reason = Some(written.trim_end()).filter(|r| !r.is_empty()).unwrap_or(REMOVED);
    format!(
        "{reason}; its data is kept in {}. To use this machine again, add a new member and start it with a new data directory",
        data_dir.display()
    )
}

/// Returns when this member has been removed from its cluster and the marker stands.
pub async fn removed(node: NodeHandle, peers: Transport, data_dir: PathBuf) {
    let own = node.status().member_id;
    let told = peers.removed();
    let mut changes = node.shared().cluster_changes();
    while !node.shared().is_removed(own) && !told.is_cancelled() {
        tokio::select! {
            () = told.cancelled() => {}
            _ = changes.changed() => {}
        }
    }
    let reason = peers.removal_notice().unwrap_or_else(|| REMOVED.to_string());
    tracing::error!(member_id = format!("{own:016x}"), "{reason}; stopping");
    if let Err(e) = mark(&data_dir, &reason) {
        tracing::error!(error = %e, "cannot record that this member was removed");
    }
    tokio::time::sleep(LINGER).await;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_marker_stands() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::create_dir(dir.path().join("member")).unwrap();
        assert!(!is_marked(dir.path()));
        mark(dir.path(), "for a reason").unwrap();
        assert!(is_marked(dir.path()));
        assert!(notice(dir.path()).starts_with("for a reason; its data is kept"));
    }
}
