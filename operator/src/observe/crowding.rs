//! Finds the voters whose move would make the quorum depend less on one node or zone.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::PersistentVolume;
use kube::{Api, Client};

use super::ObservedObjects;
use super::nodes::{NodeCache, SchedulableNode};
use super::placement::{Placement, ZONE_LABEL};
use crate::crd::cluster::AntiAffinity;
use crate::crd::status::MoveStatus;
use crate::spec::ValidatedCluster;
use crate::view::{ClusterView, Ordinal};

/// Each voter's node and zone. The zone is `None` if it is unknown, or the platform's only one.
type Places<'a> = BTreeMap<Ordinal, (&'a str, Option<&'a str>)>;

/// What is known about the voters' placement.
pub enum Crowding {
    /// The voters are not all healthy and placed.
    Unknown,
    /// The quorum survives the loss of any node or zone, or the spec does not ask for that.
    Spread,
    /// It does not. These voters have a better place.
    Crowded(MoveStatus, Vec<Ordinal>),
}

/// Returns the number of voters beyond those that the quorum can lose, summed over the nodes and zones.
fn excess(places: &Places<'_>) -> i32 {
    let (mut nodes, mut zones) = (BTreeMap::<_, usize>::new(), BTreeMap::<_, usize>::new());
    for (node, zone) in places.values() {
        *nodes.entry(node).or_default() += 1;
        zone.iter().for_each(|zone| *zones.entry(zone).or_default() += 1);
    }
    let tolerated = (places.len() / 2).max(1);
    nodes.values().chain(zones.values()).map(|count| count.saturating_sub(tolerated)).sum::<usize>().try_into().unwrap_or(i32::MAX)
}

/// Returns true if moving `slot` to `node` lowers the excess.
fn improves<'a>(places: &Places<'a>, slot: Ordinal, node: &'a SchedulableNode) -> bool {
    let (zone, had_zone) = (node.labels.get(ZONE_LABEL).map(String::as_str), places[&slot].1.is_some());
    let mut moved = places.clone();
    moved.insert(slot, (&node.name, zone.filter(|_| had_zone)));
    (zone.is_some() || !had_zone) && excess(&moved) < excess(places)
}

/// Reads nodes and volumes only if the voters are crowded.
pub async fn read(
    (client, nodes): (&Client, &NodeCache),
    cluster: &ValidatedCluster,
    (objects, placement): (&ObservedObjects, &Placement),
    observed: &ClusterView,
) -> Crowding {
    let has_zones = placement.zones.as_ref().is_ok_and(|zones| zones.has_several);
    let places = observed.members.as_ref().filter(|_| !placement.needs_retry()).and_then(|members| {
        let slots = members.iter().map(|member| member.slot.filter(|_| member.healthy && !member.learner));
        let zone = |slot| placement.zone(slot).filter(|_| has_zones).map(String::as_str);
        slots.map(|slot| Some((slot?, (placement.nodes.get(&slot?)?.as_str(), zone(slot?))))).collect::<Option<Places<'_>>>()
    });
    let Some(places) = places else { return Crowding::Unknown };
    let crowding = excess(&places);
    if crowding == 0 || cluster.spec.scheduling.anti_affinity == AntiAffinity::None {
        return Crowding::Spread;
    }
    let (nodes, mut movable) = (nodes.get(client).await, Vec::new());
    for (&slot, (own, _)) in &places {
        let Some((pod, volume)) = objects.pods.get(&slot).and_then(|pod| pod.spec.as_ref()).zip(observed.volume(slot)) else {
            continue;
        };
        let suitable = || nodes.all.iter().filter(|node| node.suits(pod));
        let better: Vec<_> = suitable().filter(|node| improves(&places, slot, node)).collect();
        // If the better nodes have no room, the pod must be able to return.
        if better.is_empty() || !suitable().any(|node| node.name == *own) {
            continue;
        }
        let Ok(volume) = Api::<PersistentVolume>::all(client.clone()).get(&volume.name).await else { continue };
        // A host path names no node, but has its data on only one.
        let Some(volume) = volume.spec.filter(|spec| spec.host_path.is_none()) else { continue };
        let reach = volume.node_affinity.and_then(|affinity| affinity.required);
        movable.extend(better.iter().any(|node| node.matches(reach.as_ref())).then_some(slot));
    }
    Crowding::Crowded(MoveStatus { crowding, nodes: nodes.hash.clone(), at: super::time(observed.now) }, movable)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A place is a zone's letter and a node's digit.
    fn improved(voters: &'static str, target: &str) -> Vec<Ordinal> {
        let places: Places<'_> = (0..).zip(voters.split(' ').map(|place| (place, Some(&place[..1])))).collect();
        let node =
            SchedulableNode { name: target.into(), labels: [(ZONE_LABEL.into(), target[..1].into())].into(), taints: Vec::new() };
        places.keys().copied().filter(|slot| improves(&places, *slot, &node)).collect()
    }

    #[test]
    fn only_a_move_out_of_a_critical_node_or_zone_improves() {
        assert_eq!(improved("a1 a1 b1", "a2"), [0, 1]);
        assert_eq!(improved("a1 a2 b1", "c1"), [0, 1]);
        assert_eq!(improved("a1 a1 a1 b1 c1", "b1"), [0, 1, 2]);
        for (voters, target) in [("a1 a2 b1", "b2"), ("a1 a1 b1", "b1"), ("a1 a1 b1 b1 c1", "d1"), ("a1 b1 c1", "d1"), ("a1", "b1")]
        {
            assert_eq!(improved(voters, target), [0; 0], "{voters} to {target}");
        }
    }
}
