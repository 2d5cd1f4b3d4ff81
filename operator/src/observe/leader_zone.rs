//! Finds the members in `spec.preferredLeaderZone`.
//!
//! The operator only gives them a higher leader priority. The servers move the leadership.

use super::ObservedObjects;
use super::placement::Placement;
use crate::spec::ValidatedCluster;

/// Returns the names of the pods whose node is in the zone. A pod keeps its entry while it has no
/// node or the nodes cannot be read.
pub(crate) fn preferred_pods(cluster: &ValidatedCluster, objects: &ObservedObjects, placement: &Placement) -> Vec<String> {
    let Some(zone) = &cluster.spec.preferred_leader_zone else { return Vec::new() };
    let is_preferred = |slot: &&u32| match placement.zones.is_ok() && placement.nodes.contains_key(slot) {
        true => placement.zone(**slot) == Some(zone),
        false => cluster.preferred_leaders.contains(&cluster.pod(**slot)),
    };
    objects.pods.keys().filter(is_preferred).map(|slot| cluster.pod(*slot)).collect()
}
