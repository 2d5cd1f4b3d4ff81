//! A data directory that `etcdutl snapshot restore` made is taken up at the first start on it, as an etcd takes it up: with the cluster,
//! the members and the ids that it names.
//!
//! Invariant: until the member is whole, what etcdutl wrote lies in [`ASIDE`]; a start that was cut short goes on from there.

use super::member_exchange::Exchange;
use crate::config::Config;
use crate::env::files::RealFiles;
use crate::node::{self, BootstrapPlan};
use crate::snapshot::{Founding, RestoreOptions, founding, read_etcd_cluster};
use crate::startup::{self, ExitError};
use crate::telemetry::Metrics;
use quorate_proto::state::Member;
use std::fs::File;
use std::path::Path;

/// Beside the member, in its data directory.
const ASIDE: &str = "restored-by-etcdutl";

/// Makes a member of what etcdutl left in the data directory; nothing when that holds something else.
///
/// # Errors
/// When what is there is damaged, or the disk fails.
pub fn take_up(config: &Config) -> Result<(), ExitError> {
    let (dir, aside) = (&config.data_dir, config.data_dir.join(ASIDE));
    let fail = |path: &Path, e: std::io::Error| ExitError { text: format!("{}: {e}", path.display()), code: 5 };
    let found = founding(dir);
    if found.is_none() && !aside.exists() {
        return Ok(());
    }
    if let Some(found) = &found {
        check_directories(config, dir, found)?;
    }
    std::fs::create_dir_all(&aside).map_err(|e| fail(&aside, e))?;
    let alone = File::open(&aside).map_err(|e| fail(&aside, e))?;
    alone.try_lock().map_err(|_| ExitError { text: format!("{}: another process is converting it", aside.display()), code: 3 })?;
    if found.is_some() {
        std::fs::rename(dir.join("member"), aside.join("member")).map_err(|e| fail(dir, e))?;
    }
    if node::read_identity(dir)?.is_none() {
        let unreadable = || ExitError { text: format!("{}: it is damaged; restore the snapshot again", aside.display()), code: 4 };
        if let Err(error) = make_member(config, &aside, founding(&aside).ok_or_else(unreadable)?) {
            // Without `member`, etcd would start an empty cluster here. If this fails, the next start continues.
            let _ = std::fs::rename(aside.join("member"), dir.join("member")).and_then(|()| std::fs::remove_dir(&aside));
            return Err(error);
        }
    }
    std::fs::remove_dir_all(&aside).map_err(|e| fail(&aside, e))
}

/// Works like [`take_up`], but discards the member. Returns the other members' peer URLs.
pub(super) fn rehearse(config: &Config) -> Result<Option<Vec<String>>, ExitError> {
    let dir = &config.data_dir;
    let from = if dir.join("member").exists() { dir.clone() } else { dir.join(ASIDE) };
    let Some(found) = founding(&from) else { return Ok(None) };
    check_directories(config, &from, &found)?;
    let peer_urls = found.members.iter().filter(|(id, _)| *id != found.member).flat_map(|(_, urls)| urls.clone()).collect();
    let build = |staging: &Path| make_member(&Config { data_dir: staging.into(), wal_dir: None, ..config.clone() }, &from, found);
    Exchange::begin(dir)?.rehearse(build)?;
    Ok(Some(peer_urls))
}

fn check_directories(config: &Config, from: &Path, found: &Founding) -> Result<(), ExitError> {
    super::layout::check(from)?;
    let plan = BootstrapPlan { cluster_id: found.cluster, member_id: found.member, ..Default::default() };
    Ok(node::check_new_wal(&startup::node_settings(config, &Metrics::new(false)), Some(&plan), true, &RealFiles::shared())?)
}

fn make_member(config: &Config, from: &Path, founding: Founding) -> Result<(), ExitError> {
    let Founding { cluster: cluster_id, member: member_id, members } = founding;
    let members = members.into_iter().map(|(id, peer_urls)| Member { id, peer_urls, ..Default::default() }).collect();
    let term = read_etcd_cluster(from).map_or(0, |cluster| cluster.term);
    let plan = BootstrapPlan { cluster_id, member_id, members, term, ..Default::default() };
    let settings = startup::node_settings(config, &Metrics::new(false));
    // A database at its place has no sha256.
    let options = RestoreOptions { skip_hash: true, ..Default::default() };
    let reached = node::restore(from, &settings, &plan, &options, &RealFiles::shared())?;
    tracing::info!(revision = reached.revision, "converted a data directory made by etcdutl snapshot restore");
    Ok(())
}
