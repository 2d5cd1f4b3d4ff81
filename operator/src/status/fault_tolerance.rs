//! The condition FaultTolerant, which names each node or zone whose loss would cost the quorum. Pure.
//!
//! Ready and Stalled do not depend on it, because the cluster works and may be placed as well as the platform allows.

use std::collections::BTreeMap;

use super::{ConditionUpdate, date, finding};
use crate::crd::status::{ClusterStatus, FailureDomain, FailureDomainKind};
use crate::names::Reason;
use crate::observe::placement::Placement;
use crate::view::{ClusterView, Member};

/// The condition's type.
const CONDITION: &str = "FaultTolerant";
const NOT_OBSERVED: &str = "the operator observes no quorum: see the condition Available";

/// Adds the members' nodes and zones, `criticalDomains` and the condition to a status from [`super::report`].
pub fn record(status: &mut ClusterStatus, observed: &ClusterView, placement: &Placement) {
    for member in &mut status.members {
        let slot = member.slot.and_then(|slot| u32::try_from(slot).ok());
        member.node = slot.and_then(|slot| placement.nodes.get(&slot)).cloned();
        member.zone = slot.and_then(|slot| placement.zone(slot)).cloned();
    }
    let (condition, domains) = assess(observed, placement);
    status.critical_domains = domains;
    date(&mut status.conditions, vec![condition], status.observed_generation, observed.now);
}

/// Returns the condition for a reconcile that failed, and clears the members' lag and `criticalDomains`.
pub(super) fn not_observed(status: &mut ClusterStatus) -> ConditionUpdate {
    status.critical_domains.clear();
    status.members.iter_mut().for_each(|member| member.lag = None);
    finding(CONDITION, None, Reason::QuorumNotObserved, NOT_OBSERVED)
}

/// Returns a warning if the placement newly endangers the quorum. A missing voter has events of its own.
pub(super) fn news(old: &ClusterStatus, new: &ClusterStatus) -> Option<(bool, String, String)> {
    let misplaced = |status: &ClusterStatus| {
        let condition = status.conditions.iter().find(|condition| condition.type_ == CONDITION)?;
        let is_misplaced = matches!(Reason::parse(&condition.reason), Some(Reason::QuorumOnOneNode | Reason::QuorumInOneZone));
        is_misplaced.then(|| (true, condition.reason.clone(), format!("{CONDITION}: {}", condition.message)))
    };
    misplaced(new).filter(|warning| misplaced(old).as_ref() != Some(warning))
}

fn assess(observed: &ClusterView, placement: &Placement) -> (ConditionUpdate, Vec<FailureDomain>) {
    let without_domains =
        |status: Option<bool>, reason: Reason, message: &str| (finding(CONDITION, status, reason, message), Vec::new());
    let voters: Vec<&Member> = observed.members.iter().flatten().filter(|member| !member.learner).collect();
    let count_healthy = |voters: &[&Member]| voters.iter().filter(|voter| voter.healthy).count();
    let (total, healthy, quorum) = (voters.len(), count_healthy(&voters), voters.len() / 2 + 1);
    if observed.wish.replicas == 0 {
        return without_domains(None, Reason::Hibernated, "the cluster is hibernated");
    }
    if healthy < quorum {
        return without_domains(None, Reason::QuorumNotObserved, NOT_OBSERVED);
    }
    let node_of = |voter: &Member| placement.nodes.get(&voter.slot?);
    if total == 1 && observed.wish.replicas == 1 {
        let node = node_of(voters[0]).map_or("its node".into(), |node| format!("node {node}"));
        let message = format!("the only member stops with {node}: set spec.replicas to 3 to tolerate a failure");
        return without_domains(Some(false), Reason::SingleMember, &message);
    }

    // On a platform with one zone, no placement survives the loss of that zone.
    let has_zones = placement.zones.as_ref().is_ok_and(|zones| zones.has_several);
    let mut domains: BTreeMap<FailureDomain, Vec<&Member>> = BTreeMap::new();
    for voter in &voters {
        let zone = voter.slot.filter(|_| has_zones).and_then(|slot| placement.zone(slot));
        for (kind, name) in [(FailureDomainKind::Node, node_of(voter)), (FailureDomainKind::Zone, zone)] {
            if let Some(name) = name {
                domains.entry(FailureDomain { kind, name: name.clone() }).or_default().push(voter);
            }
        }
    }
    domains.retain(|_, inside| healthy - count_healthy(inside) < quorum || inside.len() >= quorum);

    // A domain with a majority stays critical after all voters have recovered. Nodes sort before zones.
    let condition = if let Some((domain, inside)) = domains.iter().find(|(_, inside)| inside.len() >= quorum.max(2)) {
        let (reason, remedy) = match domain.kind {
            FailureDomainKind::Node => {
                (Reason::QuorumOnOneNode, "set spec.scheduling.antiAffinity to Required, provide a node for each member")
            }
            FailureDomainKind::Zone => (Reason::QuorumInOneZone, "provide nodes in three zones"),
        };
        let message = format!(
            "{domain} runs {} of {total} voters, so its loss would cost the quorum: {remedy}. Unless the operator then moves one, evict \
             one of those pods while all members are healthy. If its volume cannot move, delete its volume claim first",
            inside.len()
        );
        finding(CONDITION, false, reason, message)
    } else if !domains.is_empty() {
        let names: Vec<String> = domains.keys().map(ToString::to_string).collect();
        let message = format!(
            "{healthy} of {total} voters are healthy, so the loss of {} would cost the quorum: postpone maintenance there until all \
             members are healthy and vote",
            names.join(" or ")
        );
        finding(CONDITION, false, Reason::TooFewHealthyVoters, message)
    } else if voters.iter().any(|voter| voter.healthy && node_of(voter).is_none()) {
        finding(CONDITION, None, Reason::PlacementUnknown, "a voter has no pod in this cluster, so its node is unknown")
    } else if let Err(unknown) = &placement.zones {
        let message = format!(
            "the quorum survives the loss of any node, but the zones are unknown: allow the operator to list nodes ({})",
            unknown.message
        );
        finding(CONDITION, None, Reason::PlacementUnknown, message)
    } else if has_zones && voters.iter().any(|voter| voter.healthy && voter.slot.and_then(|slot| placement.zone(slot)).is_none()) {
        let message =
            "the quorum survives the loss of any node, but a voter's node has no zone: label it with topology.kubernetes.io/zone";
        finding(CONDITION, None, Reason::PlacementUnknown, message)
    } else if has_zones {
        finding(CONDITION, true, Reason::SpreadOverZones, "the quorum survives the loss of any node or zone")
    } else {
        finding(
            CONDITION,
            true,
            Reason::SpreadOverNodes,
            "the quorum survives the loss of any node; the nodes do not span several zones",
        )
    };
    (condition, domains.into_keys().collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::crd::status::MemberStatus;
    use crate::observe::placement::{Zones, ZonesUnknown};

    /// Parses members such as `n1/a`. `-` has no node, a leading `!` is unhealthy, and a leading `+` is a learner.
    fn cluster(members: &str) -> (ClusterView, Placement) {
        let (mut listed, mut nodes, mut zones) = (Vec::new(), BTreeMap::new(), Zones::default());
        for (slot, text) in (0..).zip(members.split(' ')) {
            listed.push(Member {
                slot: Some(slot),
                healthy: !text.starts_with('!'),
                learner: text.starts_with('+'),
                ..Member::default()
            });
            let mut place = text.trim_start_matches(['!', '+']).split('/').map(str::to_string);
            let Some(node) = place.next().filter(|node| node != "-") else { continue };
            zones.by_node.extend(place.next().map(|zone| (node.clone(), zone)));
            nodes.insert(slot, node);
        }
        zones.has_several = zones.by_node.values().min() != zones.by_node.values().max();
        (ClusterView { members: Some(listed), ..ClusterView::default() }, Placement { nodes, zones: Ok(zones) })
    }

    fn summary((observed, placement): &(ClusterView, Placement)) -> String {
        let (condition, domains) = assess(observed, placement);
        let names: Vec<_> = domains.iter().map(|domain| domain.name.as_str()).collect();
        assert!(names.first().is_none_or(|_| names.iter().any(|name| condition.message.contains(&format!(" {name} ")))));
        format!("{:?} {} {}", condition.status, condition.reason, names.join(",")).trim_end().into()
    }

    #[test]
    fn condition_names_the_domains_whose_loss_costs_the_quorum() {
        for (members, expected) in [
            ("n1 n2 n3", "Some(true) SpreadOverNodes"),
            ("n1/a n2/a n3/a", "Some(true) SpreadOverNodes"),
            ("n1/a n2/b n3/c", "Some(true) SpreadOverZones"),
            ("n1 n2 n2", "Some(false) QuorumOnOneNode n2"),
            ("n1 n2 n3 +n3", "Some(true) SpreadOverNodes"),
            ("n1/a n2/b n2/b", "Some(false) QuorumOnOneNode n2,b"),
            ("n1/a n2/b n3/b", "Some(false) QuorumInOneZone b"),
            ("n1/a n2/b n3", "None PlacementUnknown"),
            ("n1/a n1/a n2/b n2/b n3/c", "Some(true) SpreadOverZones"),
            ("n1 n1 n2 n3 !n4", "Some(false) TooFewHealthyVoters n1"),
            ("n1 n2 n3 n4 !-", "Some(true) SpreadOverNodes"),
            ("n1 n2 !-", "Some(false) TooFewHealthyVoters n1,n2"),
            ("n1 n2 !n2", "Some(false) QuorumOnOneNode n1,n2"),
            ("n1 n2", "Some(false) TooFewHealthyVoters n1,n2"),
            ("n1 +n2", "Some(false) TooFewHealthyVoters n1"),
            ("n1 n2 -", "None PlacementUnknown"),
            ("n1 !n2 !n3", "None QuorumNotObserved"),
        ] {
            assert_eq!(summary(&cluster(members)), expected, "{members}");
        }
    }

    #[test]
    fn single_member_hibernation_and_lost_quorum_raise_no_alert() {
        let mut single = cluster("n1/a");
        single.0.wish.replicas = 1;
        assert_eq!(summary(&single), "Some(false) SingleMember");
        let mut stopped = cluster("n1 n1 n1");
        stopped.0.members = None;
        assert_eq!(summary(&stopped), "None QuorumNotObserved");
        stopped.0.wish.replicas = 0;
        assert_eq!(summary(&stopped), "None Hibernated");
    }

    #[test]
    fn one_zone_is_critical_if_the_platform_has_another() {
        let mut cluster = cluster("n1/a n2/a n3/a");
        cluster.1.zones.as_mut().unwrap().has_several = true;
        assert_eq!(summary(&cluster), "Some(false) QuorumInOneZone a");
    }

    #[test]
    fn unreadable_nodes_give_no_all_clear_and_hide_no_shared_node() {
        for (members, expected) in [("n1 n2 n3", "None PlacementUnknown"), ("n1 n1 n3", "Some(false) QuorumOnOneNode n1")] {
            let mut cluster = cluster(members);
            cluster.1.zones = Err(ZonesUnknown { message: "forbidden".into(), is_temporary: false });
            assert_eq!(summary(&cluster), expected);
        }
    }

    #[test]
    fn warning_is_recorded_once_for_each_shared_node() {
        let mut status =
            ClusterStatus { members: vec![MemberStatus { slot: Some(2), ..MemberStatus::default() }], ..Default::default() };
        let warnings = ["n1 n2 n3", "n1 n2 !n3", "n1 n2 n2", "n1 n2 !n2", "n1 n2 n2", "n1/a n2/b n1/a"].map(|members| {
            let (old, (observed, placement)) = (status.clone(), cluster(members));
            record(&mut status, &observed, &placement);
            super::super::news(&old, &status).len()
        });
        assert_eq!(warnings, [0, 0, 1, 0, 0, 1]);
        assert_eq!((status.members[0].node.as_deref(), status.members[0].zone.as_deref()), (Some("n1"), Some("a")));
    }
}
