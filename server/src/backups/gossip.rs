//! Shares the binding and the coverage with the other members, and stores the binding.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::join_all;
use quorate_backup::continuous::Binding;
use quorate_cli::private;
use tokio::sync::watch;
use tonic::Code;

use super::BackupState;
use super::turns::{Peer, takeover_delay};
use crate::node::NodeHandle;
use crate::peer::Transport;

const INTERVAL: Duration = Duration::from_secs(2);

fn binding_file(data_dir: &Path) -> PathBuf {
    data_dir.join("member").join(quorate_backup::restore::BINDING_FILE)
}

/// Returns the binding that the member in `data_dir` has stored.
pub(super) fn read_binding(data_dir: &Path) -> Option<Binding> {
    let path = binding_file(data_dir);
    match std::fs::read(&path).and_then(|json| Ok(serde_json::from_slice(&json)?)) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            tracing::warn!(path = %path.display(), %error, "cannot read the backup location; the other members or the store will supply it");
            None
        }
        result => result.ok(),
    }
}

/// Stores `binding` for the member in `data_dir`.
fn write_binding(data_dir: &Path, binding: &Binding) -> io::Result<()> {
    let path = binding_file(data_dir);
    let mut file = private::replace_file(&path.with_extension("new"))?;
    file.write_all(&serde_json::to_vec(binding)?)?;
    file.sync_all()?;
    std::fs::rename(path.with_extension("new"), path)?;
    std::fs::File::open(data_dir.join("member"))?.sync_all()
}

/// Stores the member's binding whenever it changes. A failure is retried.
pub(super) async fn store_bindings(state: Arc<BackupState>, data_dir: PathBuf) {
    let mut bindings = state.bindings();
    while bindings.changed().await.is_ok() {
        let (binding, data_dir) = (bindings.borrow_and_update().clone(), data_dir.clone());
        let write = move || binding.map_or(Ok(()), |binding| write_binding(&data_dir, &binding));
        if let Ok(Err(error)) = tokio::task::spawn_blocking(write).await {
            tracing::warn!(%error, "cannot store the backup location");
            tokio::time::sleep(INTERVAL).await;
            bindings.mark_changed();
        }
    }
}

/// Asks the other voters regularly, and sets `stands_in` while this member is to run an agent as a follower.
pub(super) async fn run(node: NodeHandle, transport: Transport, state: Arc<BackupState>, stands_in: watch::Sender<bool>) {
    let (own, mut unattended_since) = (node.status().member_id, None);
    loop {
        transport.announce_backups(serde_json::to_string(&state.announcement()).unwrap_or_default());
        let voters = node.shared().voters();
        let ask = async |id: &u64| match transport.ask_backups(*id, INTERVAL).await {
            Err(status) if status.code() == Code::Unimplemented => (*id, Peer::Older),
            Err(_) => (*id, Peer::Unreachable),
            Ok(response) => (*id, serde_json::from_str(&response).map_or(Peer::WithoutBackups, Peer::Announces)),
        };
        let peers: BTreeMap<_, _> = join_all(voters.iter().filter(|id| **id != own).map(ask)).await.into_iter().collect();
        state.hear(&peers);
        let leader = node.status().leader;
        let delay = takeover_delay(own, leader, &peers).filter(|_| voters.contains(&own) && leader != own);
        // An agent needs a leader, but an election is no reason to stop one.
        unattended_since =
            delay.filter(|_| leader != 0 || *stands_in.borrow()).map(|_| unattended_since.unwrap_or_else(Instant::now));
        let is_due = unattended_since.zip(delay).is_some_and(|(since, delay)| *stands_in.borrow() || since.elapsed() >= delay);
        stands_in.send_replace(is_due);
        tokio::time::sleep(INTERVAL).await;
    }
}
