use super::Decision::{Resign, Transfer};
use super::*;
use crate::node::outage::OutageStage;
use crate::node::peer_reports::Report;

const TIMEOUT: Duration = Duration::from_secs(1);
const TICK: Duration = Duration::from_millis(100);

/// A voter's condition at one tick.
#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Well,
    Syncing,
    Silent,
    WithoutEntries,
    Stopped,
}
use State::*;

/// The leader, member 0, appends one entry per tick.
struct Cluster {
    leader: Leader,
    preferences: [Preference; 5],
    /// What each follower reports about its links to the other followers.
    report: Report,
    /// Otherwise a decision ends the term, and the same member is elected again.
    transfers_fail: bool,
}

impl Cluster {
    fn new() -> Self {
        Self {
            leader: Leader::default(),
            preferences: [Preference::default(); 5],
            report: Report { has_steady_peers: true, ..Report::default() },
            transfers_fail: false,
        }
    }

    /// Returns each decision other than `Stay`, with its tick.
    fn run<const N: usize>(&self, ticks: u32, states: impl Fn(u32) -> [State; N]) -> Vec<(u32, Decision)> {
        let (mut evidence, mut history, mut decisions) = (Evidence::new(TIMEOUT, TICK), History::default(), Vec::new());
        let (mut matched, mut reports, mut term) = ([0; N], [(Report::default(), TICK); N], 1);
        for tick in 1..=ticks {
            let (states, last_index) = (states(tick), u64::from(tick));
            for (at, state) in states.into_iter().enumerate() {
                matched[at] = if state == Well { last_index } else { matched[at] };
                let report = Report { is_healthy: true, is_idle: state != Syncing, ..self.report };
                reports[at] =
                    if matches!(state, Silent | Stopped) { (reports[at].0, reports[at].1 + TICK) } else { (report, TICK) };
                evidence.record_preference(at as u64, self.preferences[at], matched[at]);
            }
            let sample = |at: usize| Sample {
                id: at as u64,
                bit: 1 << at,
                matched: matched[at],
                is_eligible: states[at] != Stopped,
                is_leaving: false,
                report: Some(reports[at]).filter(|(_, age)| *age <= TIMEOUT * 2),
            };
            history.tick(TICK * tick, term, TIMEOUT);
            evidence.tick_leader(matched[0], false);
            evidence.tick_followers(&(1..N).map(sample).collect::<Vec<_>>(), last_index + 1, last_index);
            let outage = self.leader.outage.map(|(outage, _)| (outage, TICK * tick));
            let decision = decide(Leader { outage, ..self.leader }, &evidence, &history);
            history.record(decision);
            if decision != Decision::Stay {
                decisions.push((tick, decision));
                if !self.transfers_fail || matches!(decision, Resign(_)) {
                    term += 1;
                    evidence.clear();
                }
            }
        }
        decisions
    }
}

/// Returns the decisions in 30 s, if the voters have these states after the first second.
fn decisions<const N: usize>(states: impl Fn(u32) -> [State; N]) -> Vec<(u32, Decision)> {
    Cluster::new().run(300, |tick| if tick <= 10 { [Well; N] } else { states(tick) })
}

/// A disk that finishes one sync every `period` ticks.
fn disk(tick: u32, period: u32) -> State {
    if tick.is_multiple_of(period) { Well } else { Syncing }
}

#[test]
fn stalled_or_slow_leader_transfers_to_a_fast_quorum() {
    assert_eq!(decisions(|_| [Syncing, Well, Well])[0], (20, Transfer(1, Reason::SlowDisk)));
    assert_eq!(decisions(|tick| [disk(tick, 5), Well, Well])[0], (23, Transfer(1, Reason::SlowDisk)));
    assert_eq!(decisions(|_| [Syncing, Stopped, Well, Well, Well])[0], (20, Transfer(2, Reason::SlowDisk)));
}

#[test]
fn slow_leader_stays_if_an_election_would_need_a_slow_disk() {
    assert_eq!(decisions(|tick| [disk(tick, 22), Well]), []);
    assert_eq!(decisions(|tick| [disk(tick, 22), Well, Stopped]), []);
    assert_eq!(decisions(|tick| [disk(tick, 22), Well, Silent]), []);
    assert_eq!(decisions(|tick| [disk(tick, 22), Well, disk(tick, 22)]), []);
    assert_eq!(decisions(|tick| [disk(tick, 18), disk(tick, 8), disk(tick, 8)]), []);
    let lossy = |tick: u32| if tick % 3 == 1 { Silent } else { disk(tick, 9) };
    assert_eq!(decisions(|tick| [disk(tick, 18), lossy(tick), lossy(tick)]), []);
}

#[test]
fn longer_waits_make_slower_successors_acceptable() {
    let first = |states: fn(u32) -> [State; 3]| decisions(states).first().map(|(tick, _)| *tick);
    assert_eq!(first(|tick| [Syncing, disk(tick, 3), Well]), Some(20));
    assert_eq!(first(|tick| [Syncing, disk(tick, 11), Well]), Some(60));
    assert_eq!(first(|tick| [disk(tick, 40), disk(tick, 4), disk(tick, 4)]), Some(25));
    assert_eq!(first(|_| [Syncing, Syncing, Well]), None);
}

#[test]
fn corrupt_leader_leaves_despite_other_faults_and_earlier_attempts() {
    let outage = Outage { cause: OutageCause::Corrupt, stage: OutageStage::Confirmed, is_peer_serving: true };
    let cluster = Cluster { leader: Leader { priority: 0, outage: Some((outage, Duration::ZERO)) }, ..Cluster::new() };
    let decisions = cluster.run(200, |_| [Well, Stopped, WithoutEntries, Well, Well]);
    assert_eq!(decisions, [1, 41, 81, 121, 161].map(|tick| (tick, Transfer(3, Reason::Outage(OutageCause::Corrupt)))));
}

#[test]
fn leader_without_a_quorum_resigns_only_if_the_others_have_one() {
    assert_eq!(decisions(|_| [Well, Silent, Silent])[0], (19, Resign(Reason::Links)));
    assert_eq!(decisions(|_| [Well, WithoutEntries, WithoutEntries])[0], (20, Resign(Reason::Links)));
    assert_eq!(decisions(|_| [Well, Well, WithoutEntries, WithoutEntries, WithoutEntries])[0], (20, Resign(Reason::Links)));
    assert_eq!(decisions(|_| [Well, Stopped, Silent]), []);
    assert_eq!(decisions(|_| [Well, Stopped, WithoutEntries]), []);
    assert_eq!(decisions(|_| [Well, WithoutEntries]), []);
}

/// Returns the first decision. Member 1 has the state `earlier` until tick 140, and then all voters have the states `later`.
fn first_decision(earlier: impl Fn(u32) -> State, later: [State; 3]) -> Option<(u32, Decision)> {
    let unsteady = Cluster { report: Report::default(), ..Cluster::new() };
    unsteady.run(300, |tick| if tick <= 140 { [Well, earlier(tick), Well] } else { later }).first().copied()
}

#[test]
fn ended_fault_of_a_follower_does_not_delay_a_leader_without_a_quorum() {
    for fault in [Syncing, Silent, Stopped] {
        let recovered = |tick| if tick <= 130 { fault } else { Well };
        assert_eq!(first_decision(recovered, [Well, WithoutEntries, WithoutEntries]), Some((150, Resign(Reason::Links))));
    }
    let recovered = |tick| if tick <= 130 { Syncing } else { Well };
    assert_eq!(first_decision(recovered, [Well, Silent, Silent]), Some((149, Resign(Reason::Links))));
}

#[test]
fn leader_without_a_quorum_waits_while_a_needed_disk_is_not_known_to_be_fast() {
    let blocked = [Well, WithoutEntries, WithoutEntries];
    // The run ends before the measurement of the last sync expires.
    assert_eq!(first_decision(|tick| disk(tick, 20), blocked), None);
    assert_eq!(first_decision(|tick| if tick < 140 { Syncing } else { Well }, blocked), None);
}

#[test]
fn ended_stall_of_the_leader_does_not_justify_a_resignation_that_cannot_help() {
    let own = |tick| if (20..50).contains(&tick) { Syncing } else { Well };
    assert_eq!(decisions(|tick| [own(tick), WithoutEntries]), []);
}

#[test]
fn blocked_leader_stays_while_pauses_recur_on_all_links() {
    let link = |tick: u32| if matches!(tick % 15, 1..5) { Silent } else { WithoutEntries };
    let unsteady = Cluster { report: Report::default(), ..Cluster::new() };
    assert_eq!(unsteady.run(300, |tick| [Well, link(tick), link(tick + 7)]), []);
}

#[test]
fn ended_stall_of_a_follower_does_not_delay_a_leader_with_an_outage() {
    let outage = Outage { cause: OutageCause::Corrupt, stage: OutageStage::Confirmed, is_peer_serving: true };
    let cluster = Cluster { leader: Leader { priority: 0, outage: Some((outage, Duration::ZERO)) }, ..Cluster::new() };
    let decisions = cluster.run(140, |tick| [Syncing, if tick <= 130 { Syncing } else { Well }, Well]);
    assert_eq!(decisions[0], (132, Transfer(1, Reason::Outage(OutageCause::Corrupt))));
}

#[test]
fn failed_transfer_ends_in_a_resignation_despite_an_ended_stall() {
    let outage = Outage { cause: OutageCause::Corrupt, stage: OutageStage::Confirmed, is_peer_serving: true };
    let leader = Leader { priority: 0, outage: Some((outage, Duration::ZERO)) };
    let cluster = Cluster { leader, transfers_fail: true, ..Cluster::new() };
    let decisions = cluster.run(140, |tick| [Syncing, if tick <= 130 { Syncing } else { Well }, Well]);
    let reason = Reason::Outage(OutageCause::Corrupt);
    assert_eq!(decisions, [(132, Transfer(1, reason)), (133, Resign(reason))]);
}

/// The outage stays short and the stalls stay in the evidence, so every attempt has to ignore them.
#[test]
fn attempts_that_ignore_ended_stalls_get_the_growing_back_off() {
    let outage = Outage { cause: OutageCause::Corrupt, stage: OutageStage::Confirmed, is_peer_serving: true };
    let leader = Leader { priority: 0, outage: Some((outage, Duration::from_secs(2))) };
    let (mut evidence, mut history, mut seconds) = (Evidence::new(TIMEOUT, TICK), History::default(), Vec::new());
    let mut matched = 0;
    for tick in 1..=4000 {
        let is_idle = tick % 100 >= 30;
        matched = if is_idle { u64::from(tick) } else { matched };
        let report = Some((Report { is_healthy: true, is_idle, ..Report::default() }, TICK));
        let samples = [1, 2].map(|id| Sample { id, bit: 1 << id, matched, is_eligible: true, is_leaving: false, report });
        history.tick(TICK * tick, seconds.len() as u64, TIMEOUT);
        evidence.tick_followers(&samples, u64::from(tick) + 1, matched);
        let decision = decide(leader, &evidence, &history);
        history.record(decision);
        seconds.extend((decision != Decision::Stay).then_some(tick / 10));
    }
    assert_eq!(seconds, [3, 7, 23, 87, 343]);
}

#[test]
fn follower_on_the_leaders_side_abstains_despite_an_earlier_pause() {
    let mut evidence = Evidence::new(TIMEOUT, TICK);
    for tick in 1..=50 {
        let sample = |id| {
            let is_silent = if id == 1 { tick <= 30 } else { tick > 30 };
            let report = Some((Report { is_idle: true, ..Report::default() }, if is_silent { TIMEOUT } else { TICK }));
            Sample { id, bit: 1 << id, matched: 1, is_eligible: true, is_leaving: false, report }
        };
        evidence.tick_followers(&[1, 2, 3, 4].map(sample), 1, 1);
    }
    assert_eq!([1, 2].map(|id| evidence.shares_isolation(id)), [true, false]);
}

#[test]
fn lossy_follower_that_reaches_the_others_counts_toward_their_quorum() {
    let report = Report { has_steady_peers: true, connected_voters: 0b01110, ..Report::default() };
    let decisions = Cluster { report, ..Cluster::new() }.run(120, |tick| {
        let lossy = if matches!(tick % 15, 1..5) { Silent } else { Well };
        let blocked = if tick < 100 { Well } else { WithoutEntries };
        [Well, lossy, blocked, blocked, Stopped]
    });
    assert_eq!(decisions, [(109, Resign(Reason::Links))]);
}

#[test]
fn repeated_pauses_move_leadership_only_to_followers_with_steady_links() {
    let link = |tick: u32| if matches!(tick % 15, 1..5) { Silent } else { Well };
    assert!(matches!(decisions(|tick| [Well, link(tick), link(tick + 7)])[0], (_, Transfer(_, Reason::Links))));
    assert_eq!(decisions(|tick| [Well, link(tick), Well]), []);
    let unsteady = Cluster { report: Report::default(), ..Cluster::new() };
    assert_eq!(unsteady.run(300, |tick| [Well, link(tick), link(tick + 7)]), []);
}

#[test]
fn leader_stays_if_the_followers_do_not_reach_each_other() {
    let cluster = Cluster { report: Report { connected_voters: 1 << 1, ..Report::default() }, ..Cluster::new() };
    assert_eq!(cluster.run(300, |_| [Syncing, Well, Well]), []);
    assert_eq!(cluster.run(300, |_| [Well, WithoutEntries, WithoutEntries]), []);
}

#[test]
fn failed_transfer_ends_in_a_resignation_only_after_a_fault() {
    let mut cluster = Cluster { transfers_fail: true, ..Cluster::new() };
    let kinds = |decisions: Vec<(u32, Decision)>| decisions.into_iter().map(|(_, decision)| decision).collect::<Vec<_>>();
    assert_eq!(kinds(cluster.run(20, |_| [Syncing, Well, Well])), [Transfer(1, Reason::SlowDisk), Resign(Reason::SlowDisk)]);
    cluster.preferences[2].priority = 1;
    assert_eq!(kinds(cluster.run(200, |_| [Well; 3])), [Transfer(2, Reason::Outranked); 2]);
}

#[test]
fn attempts_back_off_until_a_term_lasts() {
    let seconds =
        |states: fn(u32) -> [State; 3]| Cluster::new().run(8000, states).iter().map(|(tick, _)| tick / 10).collect::<Vec<_>>();
    assert_eq!(seconds(|_| [Well, WithoutEntries, WithoutEntries]), [1, 5, 21, 85, 341, 597]);
    let interrupted =
        |tick| if (900..7000).contains(&tick) || tick > 7100 { [Well; 3] } else { [Well, WithoutEntries, WithoutEntries] };
    assert_eq!(seconds(interrupted), [1, 5, 21, 85, 700, 704]);
}

#[test]
fn priority_needs_a_settled_voter_but_no_spare_one() {
    let mut cluster = Cluster::new();
    assert_eq!(cluster.run(300, |_| [Well; 3]), []);
    cluster.preferences[1].priority = 1;
    assert_eq!(cluster.run(150, |_| [Well, Well, Stopped]), [(100, Transfer(1, Reason::Outranked))]);
    assert_eq!(cluster.run(150, |_| [Well, Well]), [(100, Transfer(1, Reason::Outranked))]);
    assert_eq!(cluster.run(900, |tick| [Well, if tick % 100 < 20 { Silent } else { Well }, Well]), []);
    assert_eq!(cluster.run(900, |tick| [Well, disk(tick, 20), Well]), []);
}

#[test]
fn step_down_of_a_follower_suspends_priorities_until_it_is_silent_for_long() {
    let mut cluster = Cluster::new();
    cluster.preferences[1].priority = 1;
    cluster.preferences[2].has_stepped_down = true;
    let decisions = cluster.run(820, |tick| [Well, Well, if tick <= 500 { Well } else { Silent }]);
    assert_eq!(decisions, [(800, Transfer(1, Reason::Outranked))]);
}

#[test]
fn ready_voters_rank_first_by_priority_and_match_index_and_a_leaving_voter_last() {
    let mut evidence = Evidence::new(TIMEOUT, TICK);
    let sample = |id, matched, is_healthy| {
        let report = Some((Report { is_healthy, is_idle: true, ..Report::default() }, TICK));
        Sample { id, bit: 1 << id, matched, is_eligible: id != 6, is_leaving: id == 1, report }
    };
    let samples =
        [sample(1, 9, true), sample(2, 9, false), sample(3, 8, true), sample(4, 9, true), sample(5, 8, true), sample(6, 9, true)];
    evidence.tick_followers(&samples, 9, 8);
    evidence.record_preference(5, Preference { priority: 1, has_stepped_down: false }, 8);
    assert_eq!(rank(&evidence).iter().map(|voter| voter.id).collect::<Vec<_>>(), [5, 4, 3, 2, 1]);
}
