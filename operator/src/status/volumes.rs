//! Reports volume claims that are being deleted under running members.

use super::StatusInput;
use crate::plan::last_copy;

/// Returns the warning and the rescue, if stopping a pod would delete a member's data.
pub(super) fn being_deleted(seen: &StatusInput<'_>) -> Option<String> {
    let observed = seen.observed;
    let claims: Vec<_> = last_copy::doomed_slots(observed).map(|slot| seen.cluster.claim(slot)).collect();
    let subject = match claims.as_slice() {
        [] => return None,
        [claim] => format!("volume claim {claim} is deleted or lost, and its data goes when its pod stops"),
        claims => format!("volume claims {} are deleted or lost, and their data goes when their pods stop", claims.join(", ")),
    };
    if last_copy::endangered_slots(observed).next().is_none() {
        return Some(format!("{subject}. A quorum has other copies: delete one such pod at a time, and its member is replaced"));
    }
    let endangered: Vec<_> = last_copy::claims_to_retain(observed).map(|(_, volume)| volume).collect();
    let volumes = endangered.iter().map(|volume| volume.name.as_str()).collect::<Vec<_>>().join(", ");
    let protection = match endangered.iter().all(|volume| volume.is_retained) {
        true if endangered.is_empty() => String::new(),
        true => "The reclaim policy of their PersistentVolumes is Retain. ".into(),
        false => format!("Set the reclaim policy of {volumes} to Retain. "),
    };
    Some(format!(
        "{subject}. The cluster cannot lose these copies, so the operator does not stop the pods, even to hibernate or update them. \
        {protection}Take a backup, then follow docs/troubleshooting.md#volume-claims-are-being-deleted"
    ))
}
