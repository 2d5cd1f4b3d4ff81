//! The last step of every test of a restore.

use std::path::Path;

use quorate::data_dir::{BootstrapPlan, restore};
use quorate::env::files::RealFiles;
use quorate::snapshot::RestoreOptions;

use crate::harness::{CLUSTER, Cluster, Tuning, must, put};

/// Restores `source` as a single-member cluster, adds an empty member and compares their hashes.
pub async fn assert_added_member_agrees(source: &Path, options: &RestoreOptions) {
    let mut cluster = Cluster::start(1, Tuning::default());
    let members = cluster.handle(0).shared().members().to_vec();
    let plan = BootstrapPlan { cluster_id: CLUSTER, member_id: members[0].id, members, ..Default::default() };
    cluster.stop(0);
    let _unused_dir = std::mem::replace(&mut cluster.slots[0].dir, tempfile::tempdir().unwrap());
    restore(source, &cluster.settings(0).disk, &plan, options, &RealFiles::shared()).unwrap();
    cluster.run(0);
    must(cluster.handle(0), put("restored", b"yes")).await;
    cluster.add(0, true, None).await;
    cluster.agree();
}
