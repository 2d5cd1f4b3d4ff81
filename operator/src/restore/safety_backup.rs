//! The backup of a cluster that is taken before a restore replaces its data.

use k8s_openapi::jiff::Timestamp;
use kube::api::ObjectMeta;
use kube::{Api, Client, Resource, ResourceExt};

use crate::backup::SAFETY_OF;
use crate::crd::backup::QuorateBackupSpec;
use crate::crd::cluster::NameReference;
use crate::crd::restore::RestoreStatus;
use crate::crd::status::ClusterStatus;
use crate::crd::{QuorateBackup, QuorateCluster, QuorateRestore};
use crate::error::Error;
use crate::kubernetes::write::Write;
use crate::names::{Phase, Reason};
use crate::observe::requests::is_fresh;

/// How long a quorum must be missing before a safety backup is given up, seconds: members that restart come back within that.
const LOST_FOR: i64 = 60;

/// Makes sure of it. The restore is admitted once it is taken, or where none can be; `store` is where it goes unless the restore says
/// otherwise.
pub(super) async fn ensure(
    client: &Client,
    restore: &QuorateRestore,
    cluster: &QuorateCluster,
    store: &str,
    status: &mut RestoreStatus,
) -> Result<(Phase, String), Error> {
    let now = crate::now().0;
    let serves = serves(&cluster.status.clone().unwrap_or_default(), now, cluster.spec.config.extra_election_seconds());
    let backups: Api<QuorateBackup> = Api::namespaced(client.clone(), &restore.namespace().unwrap_or_default());
    let name = status.safety_backup.clone().unwrap_or_else(|| safety_name(&restore.name_any(), None));
    let Some(known) = backups.get_opt(&name).await? else {
        return match serves {
            BackupReadiness::Yes => take(&backups, restore, cluster, store, name, status).await,
            BackupReadiness::No => {
                Ok((Phase::Admitted, "waiting for the cluster; no safety backup, since there is no quorum".into()))
            }
            BackupReadiness::Perhaps => {
                Ok((Phase::Pending, format!("waiting for cluster {} to become available for a safety backup", cluster.name_any())))
            }
        };
    };
    if known.annotations().get(SAFETY_OF) != restore.meta().uid.as_ref() {
        let step = format!("QuorateBackup {name} is not managed by this restore: delete it, or use another name for this restore");
        return Ok((Phase::Pending, step));
    }
    status.safety_backup = Some(name.clone());
    let about = known.status.unwrap_or_default();
    status.safety_backup_at = about.finished_at.clone();
    Ok(match Phase::of(&about.phase) {
        Some(Phase::Succeeded) => match (is_fresh(about.finished_at.as_ref(), now), serves) {
            (true, _) => (Phase::Admitted, format!("waiting for the cluster; the safety backup {name} is complete")),
            (false, BackupReadiness::Yes) => {
                let next = safety_name(&restore.name_any(), Some(&name));
                return take(&backups, restore, cluster, store, next, status).await;
            }
            (false, BackupReadiness::No) => (
                Phase::Admitted,
                format!("waiting for the cluster; the safety backup {name} is old and cannot be renewed: old volumes are kept"),
            ),
            (false, BackupReadiness::Perhaps) => {
                (Phase::Pending, format!("waiting for cluster {} to become available for a new safety backup", cluster.name_any()))
            }
        },
        Some(Phase::Failed) => (
            Phase::Failed,
            format!("the safety backup {name} failed, so nothing was changed: fix it, or disable spec.safetyBackup"),
        ),
        _ => (Phase::BackingUp, format!("taking the safety backup {name} first")),
    })
}

async fn take(
    backups: &Api<QuorateBackup>,
    restore: &QuorateRestore,
    cluster: &QuorateCluster,
    store: &str,
    name: String,
    status: &mut RestoreStatus,
) -> Result<(Phase, String), Error> {
    let store_ref = restore.spec.safety_backup.store_ref.clone().unwrap_or(NameReference { name: store.into() });
    // It is not proved: a proof takes as long as a restore, and the restore that waits for it may be urgent.
    let spec = QuorateBackupSpec { cluster_ref: restore.spec.cluster_ref.clone(), store_ref, verify: false };
    let mut backup = QuorateBackup::new(&name, spec);
    backup.metadata = ObjectMeta {
        namespace: restore.namespace(),
        // It outlives the restore: who deletes that may want it most.
        annotations: Some([(SAFETY_OF.to_string(), restore.uid().unwrap_or_default())].into()),
        ..backup.metadata
    };
    crate::act::metadata::add_to_backup(cluster, &mut backup.metadata);
    match backups.ensure(&backup).await {
        Err(error) if crate::kubernetes::is_denial(&error) => {
            return Ok((Phase::Pending, format!("cannot create the safety backup {name}: {}", crate::kubernetes::message(&error))));
        }
        other => other?,
    }
    status.safety_backup = Some(name.clone());
    status.safety_backup_at = None;
    Ok((Phase::BackingUp, format!("taking the safety backup {name} first")))
}

/// Whether a cluster can be backed up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum BackupReadiness {
    Yes,
    /// It has had no quorum for so long that waiting for one helps nobody.
    No,
    /// Not at this moment; it may again.
    Perhaps,
}

fn serves(seen: &ClusterStatus, now: Timestamp, extra_election_seconds: i64) -> BackupReadiness {
    let Some(known) = seen.conditions.iter().find(|condition| condition.type_ == "Available") else {
        return BackupReadiness::Perhaps;
    };
    let lasted = now.as_second() - known.last_transition_time.0.as_second();
    match (known.status.as_str(), Reason::parse(&known.reason)) {
        ("True", _) | (_, Some(Reason::NoEndpoints)) => BackupReadiness::Yes,
        ("False", Some(Reason::NoQuorum | Reason::MembersDiffer)) if lasted >= LOST_FOR + extra_election_seconds => {
            BackupReadiness::No
        }
        _ => BackupReadiness::Perhaps,
    }
}

/// The name of a restore's safety backup: the first, or the one after this one. A long name of a restore is cut for it.
fn safety_name(restore: &str, before: Option<&str>) -> String {
    let first = format!("{restore}-safety");
    let Some(before) = before else { return first };
    let number = before.rsplit_once("-safety-").and_then(|(_, number)| number.parse::<u32>().ok()).unwrap_or(1);
    let next = format!("{first}-{}", number.saturating_add(1));
    match next.len() > LONGEST_NAME {
        false => next,
        true => {
            let hash = &crate::short_hash(restore.as_bytes())[..8];
            format!("{}-{hash}-safety-{}", restore[..20].trim_end_matches(['-', '.']), number.saturating_add(1))
        }
    }
}

/// Letters of the longest name of a QuorateBackup.
const LONGEST_NAME: usize = 52;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::conditions::set_condition;
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

    fn at(second: i64) -> Time {
        Time(Timestamp::from_second(second).unwrap())
    }

    /// A blip is waited out; only a quorum that has been missing for a while is gone on without. Whoever sleeps or starts is waited for.
    #[test]
    fn blips() {
        let seen = |status: bool, reason: &str, since: i64| {
            let mut seen = ClusterStatus::default();
            set_condition(&mut seen.conditions, "Available", status, reason, "", None, at(since));
            serves(&seen, at(1000).0, 0)
        };
        assert_eq!(serves(&ClusterStatus::default(), at(0).0, 0), BackupReadiness::Perhaps);
        assert_eq!(
            (seen(true, "QuorumServes", 999), seen(true, "OperatorLockedOut", 1)),
            (BackupReadiness::Yes, BackupReadiness::Yes)
        );
        assert_eq!((seen(false, "NoQuorum", 941), seen(false, "NoQuorum", 940)), (BackupReadiness::Perhaps, BackupReadiness::No));
        assert_eq!((seen(false, "Hibernated", 1), seen(false, "Waking", 1)), (BackupReadiness::Perhaps, BackupReadiness::Perhaps));
    }

    #[test]
    fn names_of_safety_backups() {
        assert_eq!(safety_name("r", None), "r-safety");
        assert_eq!(safety_name("r", Some("r-safety")), "r-safety-2");
        assert_eq!(safety_name("r", Some("r-safety-9")), "r-safety-10");
        // The longest name of a restore, again and again.
        let restore = "r".repeat(45);
        let mut name = safety_name(&restore, None);
        for number in 2..200 {
            name = safety_name(&restore, Some(&name));
            assert!(name.len() <= LONGEST_NAME && name.ends_with(&format!("-safety-{number}")), "{name}");
        }
    }
}
