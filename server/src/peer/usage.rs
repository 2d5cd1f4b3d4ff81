//! How full a member is: told to whoever asks for the members, and shown on the status page.

use crate::node::NodeHandle;
use quorate_proto::peer::MemberUsage;
use std::path::PathBuf;

/// Looks at this member's store and at the disk of its data directory.
pub async fn usage(node: &NodeHandle, data_dir: PathBuf) -> MemberUsage {
    // A disk that does not answer must hold up nobody else.
    let disk = quorate_http2::admission::run_blocking(move || rustix::fs::statvfs(&data_dir).ok()).await.ok().flatten();
    let bytes = disk.map_or((0, 0), |disk| (disk.f_bavail * disk.f_frsize, disk.f_blocks * disk.f_frsize));
    MemberUsage {
        disk_free: bytes.0,
        disk_size: bytes.1,
        quota_usage: node.store().quota_usage(),
        disk_full: node.waits_for_space(),
        outage: node.outage().filter(|outage| outage.is_reported()).map(|outage| outage.cause.to_string()).unwrap_or_default(),
    }
}
