//! Reports the quota and its use, full disks, and a quota that cannot prevent them.

use super::{ConditionUpdate, StatusInput, finding, size_text};
use crate::crd::status::ClusterStatus;
use crate::member_client::ClusterProbe;
use crate::names::Reason;

/// Records the size of the data and the quota. Keeps the last values while no member responds.
pub(super) fn record(status: &mut ClusterStatus, survey: &ClusterProbe) {
    let Some(size) = survey.answers.values().map(|member| member.db_size).max() else { return };
    status.db_size = Some(size_text(size));
    status.quota_bytes = survey.answers.values().map(|member| member.db_size_quota).filter(|quota| *quota > 0).min();
    status.quota_used_percent = status.quota_bytes.map(|quota| size.saturating_mul(100) / quota);
}

/// Names the members that report a full disk, with the remedy.
pub(super) fn full_disks(seen: &StatusInput<'_>) -> Option<String> {
    let pods: Vec<_> =
        seen.survey.answers.keys().filter(|slot| seen.survey.is_disk_full(**slot)).map(|slot| seen.cluster.pod(*slot)).collect();
    (!pods.is_empty()).then(|| format!("the disk of {} is full: raise spec.storage.size", pods.join(", ")))
}

/// Returns the condition Available if full disks leave no majority that can write.
pub(super) fn unwritable(seen: &StatusInput<'_>) -> Option<ConditionUpdate> {
    let voters = || seen.observed.members.iter().flatten().filter(|member| !member.learner);
    let writable =
        voters().filter(|member| member.healthy && !member.slot.is_some_and(|slot| seen.survey.is_disk_full(slot))).count();
    let why = full_disks(seen).filter(|_| writable <= voters().count() / 2)?;
    Some(finding("Available", true, Reason::DiskFull, format!("reads work; writes fail because {why}")))
}

/// Returns the condition QuotaFits. It appears once a member's quota has exceeded its volume.
pub(super) fn quota_fits(status: &ClusterStatus, seen: &StatusInput<'_>) -> Option<ConditionUpdate> {
    let sizes = seen.survey.answers.iter().filter_map(|(slot, member)| {
        Some((member.db_size_quota, i64::try_from(crate::quantity(&seen.observed.volume(*slot)?.size)? / 1000).ok()?))
    });
    let (quota, volume) = sizes.max_by_key(|(quota, volume)| quota.saturating_sub(*volume))?;
    let sizes = format!("the quota is {}, and the volume {}", size_text(quota), size_text(volume));
    if quota > volume {
        let message = format!("{sizes}, so the disk can fill up: raise spec.storage.size, or lower spec.config.quotaBackendBytes");
        return Some(finding("QuotaFits", false, Reason::QuotaExceedsVolume, message));
    }
    status
        .conditions
        .iter()
        .any(|known| known.type_ == "QuotaFits")
        .then(|| finding("QuotaFits", true, Reason::QuotaWithinVolume, sizes))
}
