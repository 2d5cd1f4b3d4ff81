//! Runs one fault under steady writes, and checks what the random faults cannot bound.
//!
//! Every write through a healthy member succeeds, and none is applied twice. Leadership changes a
//! bounded number of times. A deposed leader serves no lease request once its successor is elected.

use crate::check::{self, Seen};
use crate::clients::Client;
use crate::net::Kind;
use crate::ops::Response;
use crate::simulation::{MS, SECOND, Simulation};
use crate::{Settings, Time};
use quorate::env::mutation::Mutation;
use quorate::node::OutageCause;
use quorate::node::sim::SteppedNode;
use quorate_proto::entry::{Command, Range, command::Op};
use quorate_proto::state::{Member, MemberChange, MemberChangeKind};

const STEP: Time = 50 * MS;

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Fault {
    LeaderKilled,
    /// The followers must hold their calls for the election.
    LeaderFrozen,
    /// The leader is killed, and a sync of some voters takes longer than the election timeout.
    ElectionOnSlowDisks,
    /// A firewall refuses all connections of the running leader.
    LeaderFirewalled,
    /// The leader receives messages, but its own are lost.
    LeaderCannotSend,
    /// The leader's messages arrive, but it receives none.
    LeaderCannotReceive,
    LeaderWithoutAppends,
    /// The leader's entries are lost for a while, and the followers lose their quorum before it would resign.
    LeaderWithoutSuccessor,
    /// The leader's entries are lost, but no client uses the leader, so it has nothing to commit.
    IdleLeaderWithoutAppends,
    /// The leader's entries are lost, and some heartbeat responses are late.
    LeaderWithoutAppendsWithPauses,
    /// The leader reaches only a minority with its entries.
    ZoneWithoutAppends,
    /// The leader and a minority lose all other members, and must send their clients away.
    ZoneCutOff,
    /// All followers pause repeatedly at the same time, which no other leader would change.
    FollowersStarved,
    LeaderSlowDisk,
    /// The links of the leader pause repeatedly, as TCP does after packet loss.
    LeaderLossy,
    FollowerWithoutAppends,
    /// A follower's writes commit without its knowledge. It then gets a snapshot from another leader.
    FollowerNeedsSnapshot,
    /// Every write that a follower admits before its removal must succeed.
    FollowerRemoved,
    Transfers,
    /// The target of a transfer briefly receives no request to campaign.
    TransferLost,
    Reconnections,
    /// All disks are slow, and one write of the leader takes as long as several syncs.
    AllDisksSlow,
    NoLinkCarriesAppends,
    /// No link carries large entries, and one is proposed. Small writes must resume.
    NoLinkCarriesLargeEntries,
    /// Disks are rolled back, restored or cloned; see [`crate::mistakes`].
    Mistakes,
}

impl Fault {
    /// Returns the fault that tests the rule which `mutation` breaks. An ordinary seed rarely selects that fault.
    pub fn that_finds(mutation: Mutation) -> Option<Self> {
        Some(match mutation {
            Mutation::CommittedWriteResent | Mutation::BatchTermIgnored | Mutation::DeposedLeaderForwards => Self::Transfers,
            Mutation::BatchAcceptedTwice => Self::Reconnections,
            Mutation::ResentAfterSnapshot => Self::FollowerNeedsSnapshot,
            Mutation::VoteWhileLeaderConfirmed => Self::LeaderFirewalled,
            Mutation::BlockedLeaderStays => Self::LeaderWithoutAppends,
            Mutation::ProbesIgnored => Self::NoLinkCarriesAppends,
            Mutation::ResignedZoneCampaigns => Self::ZoneWithoutAppends,
            Mutation::LossyLeaderStays | Mutation::FailedTransferKeepsLeader => Self::LeaderLossy,
            Mutation::LostProposalsIgnored => Self::IdleLeaderWithoutAppends,
            Mutation::TransferSentOnce => Self::TransferLost,
            Mutation::ElectionEndsOutage | Mutation::IsolatedMemberServes => Self::LeaderCannotSend,
            Mutation::RemovalWithoutDrain => Self::FollowerRemoved,
            Mutation::PauseEndsBlockage => Self::LeaderWithoutAppendsWithPauses,
            Mutation::SilentQuorumKeepsLeader => Self::LeaderCannotReceive,
            Mutation::ResignWithoutSuccessor | Mutation::TransferToStoppedVoter => Self::LeaderWithoutSuccessor,
            Mutation::SlowVotersElect => Self::AllDisksSlow,
            Mutation::SlowLeaderStays => Self::LeaderSlowDisk,
            Mutation::SlowVotesTimeOut => Self::ElectionOnSlowDisks,
            Mutation::StrandedPeersServe => Self::LeaderFrozen,
            Mutation::StuckMemberServes => Self::FollowerWithoutAppends,
            Mutation::HistoriesMix
            | Mutation::IncompleteLogElected
            | Mutation::UnknownDescentTrusted
            | Mutation::HeartbeatCommitTrusted => Self::Mistakes,
            _ => return None,
        })
    }
}

/// Returns the violations.
pub fn run(settings: Settings, fault: Fault) -> Vec<String> {
    if fault == Fault::Mistakes {
        return crate::mistakes::run(settings);
    }
    let mut sim = Simulation::new(Settings { seconds: 0, ..settings });
    let size = settings.members;
    if matches!(fault, Fault::IdleLeaderWithoutAppends | Fault::ElectionOnSlowDisks) {
        // A hash check is an entry, so the leader would not be idle.
        sim.members.iter_mut().for_each(|member| member.hash_check_interval = None);
    }
    // With the simulator's short log and ancestry, a healthy member could need a snapshot, and its writes would fail by design.
    for member in sim.members.iter_mut().filter(|_| fault != Fault::FollowerNeedsSnapshot) {
        (member.catch_up_entries, member.max_epochs) = (5000, quorate::state::ancestry::MAX_EPOCHS);
    }
    (0..size).for_each(|at| sim.start(at));
    sim.run_until(8 * SECOND);
    let Some(leader) = sim.leader() else { return vec!["no leader after 8 s".into()] };
    let (follower, elections) = ((leader + 1) % size, sim.leaders.len());
    let (victims, leader_changes) = match fault {
        Fault::FollowerWithoutAppends => (vec![follower], 0..=0),
        Fault::FollowerNeedsSnapshot => (vec![follower], 1..=1),
        Fault::ZoneWithoutAppends => (vec![leader, follower], 1..=1),
        Fault::ZoneCutOff => ([leader, follower][..size / 2].to_vec(), 1..=1),
        Fault::LeaderWithoutSuccessor | Fault::NoLinkCarriesAppends => ((0..size).collect(), 0..=0),
        Fault::TransferLost => (vec![], 1..=1),
        Fault::ElectionOnSlowDisks => ((0..size).collect(), 1..=1),
        Fault::Transfers => (vec![], 1..=10),
        Fault::Reconnections | Fault::AllDisksSlow | Fault::FollowersStarved | Fault::FollowerRemoved => (vec![], 0..=0),
        _ => (vec![leader], 1..=2),
    };
    let removed = (fault == Fault::FollowerRemoved).then_some(follower);
    let mut healthy_writes = Vec::new();
    for step in 0..140 {
        for at in (0..size).filter(|at| fault != Fault::IdleLeaderWithoutAppends || *at != leader) {
            if removed == Some(at) && node(&sim, at).is_none_or(|node| node.handle().outage().is_some()) {
                continue;
            }
            sim.clients.push(Client::at(at));
            let operation = sim.probe(sim.clients.len() - 1, at, true);
            healthy_writes.extend((!victims.contains(&at)).then_some(operation));
        }
        // An idle leader must have committed all entries when its fault begins.
        let offset = if (fault, step) == (Fault::IdleLeaderWithoutAppends, 5) { STEP } else { sim.chance.below(2 * MS) };
        sim.run_until(sim.now + offset);
        inject(&mut sim, fault, step, leader, follower);
        sim.run_until(sim.now + STEP);
        check_lease_service(&mut sim);
        if fault == Fault::LeaderCannotSend && step >= 20 && node(&sim, leader).is_some_and(|node| node.handle().outage().is_none())
        {
            sim.violation("the old leader accepts clients, although it cannot send".to_string());
        }
        if fault == Fault::LeaderCannotReceive
            && step >= 30
            && node(&sim, leader).is_some_and(|node| node.handle().status().is_leader)
        {
            sim.violation("the leader has not resigned after 1.2 s without messages".to_string());
        }
        if fault == Fault::LeaderFrozen && (0..size).any(|at| at != leader && has_lost_peers(&sim, at)) {
            sim.violation("a follower sends its clients to the frozen leader".to_string());
        }
        if fault == Fault::LeaderWithoutSuccessor && step >= 35 {
            check_transfer_candidates(&mut sim, leader);
        }
    }
    if removed.is_some_and(|at| !sim.ledger.is_removed(sim.members[at].id)) {
        sim.violation("the follower was not removed".to_string());
    }
    for at in (0..size).filter(|at| removed != Some(*at)) {
        let is_cut_off = matches!(fault, Fault::LeaderWithoutAppends | Fault::FollowerWithoutAppends | Fault::ZoneCutOff);
        let is_confirmed = node(&sim, at).and_then(|node| node.handle().outage()).is_some_and(|outage| outage.is_confirmed());
        if if victims.contains(&at) { is_cut_off && !is_confirmed } else { is_confirmed } {
            sim.violation(format!("member {at} is wrong about its outage (confirmed: {is_confirmed})"));
        }
    }
    let is_long = matches!(fault, Fault::NoLinkCarriesAppends | Fault::ElectionOnSlowDisks);
    sim.run_until(sim.now + if is_long { 45 * SECOND } else { 5 * SECOND });
    if fault == Fault::ElectionOnSlowDisks && !has_committed_all(&sim) {
        sim.violation("no new leader has committed its entries".to_string());
    }
    let failed = healthy_writes.iter().filter(|operation| !matches!(sim.operations[**operation].told, Response::Answer(_))).count();
    let changes = sim.leaders.len() - elections;
    if failed > 0 || !leader_changes.contains(&changes) {
        sim.violation(format!("{failed} writes through healthy members failed, and the leader changed {changes} times"));
    }
    let found = check::clients(&Seen { history: &sim.history, operations: &sim.operations, leases: &sim.leases.all });
    sim.violations.iter().chain(&found).map(|violation| format!("{fault:?}: {violation}")).collect()
}

fn node(sim: &Simulation, at: usize) -> Option<&SteppedNode> {
    sim.members[at].running.as_ref().map(|running| &running.node)
}

fn has_committed_all(sim: &Simulation) -> bool {
    let status = sim.leader().and_then(|at| node(sim, at)).map(|node| node.handle().status());
    status.is_some_and(|status| status.is_leader && status.raft_index == status.last_index)
}

fn has_lost_peers(sim: &Simulation, at: usize) -> bool {
    node(sim, at).and_then(|node| node.handle().outage()).is_some_and(|outage| outage.cause == OutageCause::PeersLost)
}

fn inject(sim: &mut Simulation, fault: Fault, step: u32, leader: usize, follower: usize) {
    let size = sim.members.len();
    let pause = if step % 30 >= 27 { 750 * MS } else { 0 };
    match (fault, step) {
        (Fault::LeaderKilled, 5) => sim.kill(leader, false),
        (Fault::LeaderFrozen, 5) => sim.pause(leader, 60 * SECOND),
        (Fault::ElectionOnSlowDisks, 5) => {
            // At least one voter of each quorum is slow.
            let sync = sim.chance.between(2 * SECOND, 5 * SECOND);
            for offset in 1..=sim.chance.between(size as u64 / 2, size as u64 - 1) as usize {
                sim.members[(leader + offset) % size].sync_time = Some((sync, sync));
            }
            sim.kill(leader, false);
        }
        (Fault::LeaderFirewalled, 5) => {
            sim.net.refuses_when_cut = true;
            sim.set_inbound_cut(leader, true);
            (0..size).for_each(|to| sim.net.set_cut(leader, to, true));
        }
        (Fault::LeaderWithoutAppends | Fault::IdleLeaderWithoutAppends | Fault::LeaderWithoutSuccessor, 5) => {
            sim.net.without_appends.push(vec![leader]);
        }
        (Fault::LeaderWithoutSuccessor, 18) => (1..=(size - 1) / 2).for_each(|offset| sim.kill((leader + offset) % size, false)),
        (Fault::LeaderWithoutSuccessor, 60) => sim.net.heal(),
        (Fault::LeaderCannotReceive, 5) => (0..size).for_each(|from| sim.net.set_slow(from, leader, 60 * SECOND)),
        (Fault::LeaderWithoutAppendsWithPauses, 5..) => {
            sim.net.without_appends = vec![vec![leader]];
            // Short delays recur within an election timeout, so they precede the leader's decision.
            let delay = pause.max(if step % 10 < 3 { 200 * MS } else { 0 });
            (1..=size / 2).for_each(|offset| sim.net.set_slow((leader + offset) % size, leader, delay));
        }
        (Fault::LeaderCannotSend, 5) => (0..size).for_each(|to| sim.net.set_slow(leader, to, 60 * SECOND)),
        (Fault::TransferLost, 5) => {
            sim.net.drops_transfers = true;
            transfer(sim, 1);
        }
        (Fault::TransferLost, 9) => sim.net.drops_transfers = false,
        (Fault::ZoneWithoutAppends, 5) => sim.net.without_appends.push([leader, follower][..size / 2].to_vec()),
        (Fault::ZoneCutOff, 5) => {
            let zone = &[leader, follower][..size / 2];
            for (inside, outside) in zone.iter().flat_map(|at| (0..size).filter(|at| !zone.contains(at)).map(|other| (*at, other)))
            {
                sim.net.set_slow(inside, outside, 60 * SECOND);
                sim.net.set_slow(outside, inside, 60 * SECOND);
            }
        }
        (Fault::FollowersStarved, ..120) if step % 20 == 5 => {
            (0..size).filter(|at| *at != leader).for_each(|at| sim.pause(at, 600 * MS))
        }
        (Fault::FollowerWithoutAppends, 5) => sim.net.without_appends.push(vec![follower]),
        (Fault::NoLinkCarriesAppends, 5) => sim.net.without_appends.extend((0..size).map(|at| vec![at])),
        (Fault::NoLinkCarriesLargeEntries, 5) => {
            sim.net.max_entry_bytes = 8000;
            let range = Range { key: vec![b'k'; 9000].into(), ..Range::default() };
            sim.inside(leader, sim.members[leader].life, |node| drop(node.propose(Command { op: Some(Op::Range(range)) })));
        }
        (Fault::LeaderSlowDisk, 5) => sim.members[leader].slow_disk = 600,
        (Fault::LeaderLossy, 5) => sim.net.drops_transfers = sim.chance.chance(50),
        (Fault::LeaderLossy, _) => (0..size).for_each(|to| sim.net.set_slow(leader, to, pause)),
        (Fault::AllDisksSlow, 5) => sim.members.iter_mut().for_each(|member| member.slow_disk = 300),
        (Fault::AllDisksSlow, 80) => sim.members[leader].next_sync = Some(1200 * MS),
        (Fault::FollowerNeedsSnapshot, 5) => sim.set_inbound_cut(follower, true),
        (Fault::FollowerNeedsSnapshot, 60) => transfer(sim, 2),
        (Fault::FollowerNeedsSnapshot, 70) => sim.net.heal(),
        (Fault::FollowerRemoved, 5) => {
            sim.net.set_slow(follower, leader, STEP);
            let member = Some(Member { id: sim.members[follower].id, ..Member::default() });
            let change = MemberChange { kind: MemberChangeKind::Remove.into(), member, ..MemberChange::default() };
            sim.inside(leader, sim.members[leader].life, |node| drop(node.change_members(change)));
        }
        (Fault::Transfers, _) if step.is_multiple_of(14) => transfer(sim, 1),
        (Fault::Reconnections, _) if step.is_multiple_of(10) => {
            // The follower reconnects before it learns of the commit.
            sim.net.set_slow(leader, follower, 200 * MS);
            sim.break_session(follower, leader, Kind::Append);
        }
        _ => {}
    }
}

/// Transfers leadership to the member `offset` places after the leader.
fn transfer(sim: &mut Simulation, offset: usize) {
    let Some(leader) = sim.leader() else { return };
    let to = sim.members[(leader + offset) % sim.members.len()].id;
    sim.inside(leader, sim.members[leader].life, |node| drop(node.transfer(to)));
}

fn check_transfer_candidates(sim: &mut Simulation, leader: usize) {
    let candidates = node(sim, leader).map(SteppedNode::transfer_candidates).unwrap_or_default();
    if sim.members.iter().any(|member| member.running.is_none() && candidates.contains(&member.id)) {
        sim.violation("the leader would transfer leadership to a stopped member".to_string());
    }
}

/// Also starts a ReadIndex round on each leader, as lease renewals do.
fn check_lease_service(sim: &mut Simulation) {
    for at in 0..sim.members.len() {
        if sim.members[at].paused_until.is_some() {
            continue;
        }
        let mut serves_leases = false;
        sim.inside(at, sim.members[at].life, |node| {
            serves_leases = matches!(node.handle().try_renew(&[]), Ok(Some(_)));
            if node.handle().status().is_leader {
                drop(node.read());
            }
        });
        if serves_leases && sim.leader() != Some(at) {
            sim.violation(format!("member {at} serves lease requests after its successor was elected"));
        }
    }
}
