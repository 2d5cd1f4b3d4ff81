//! Draws a cluster with up to three overlapping faults, and injects them. Both runs of a seed get the same faults.

use super::DURATION;
use crate::Time;
use crate::rng::Rng;
use crate::simulation::{MS, SECOND, Simulation};
use std::ops::Range;

#[derive(Debug)]
pub struct Scenario {
    pub voters: usize,
    pub learners: usize,
    pub has_pre_vote: bool,
    faults: Vec<Fault>,
    seed: u64,
}

#[derive(Debug)]
struct Fault {
    kind: Kind,
    /// Member 0 is the first leader, and the learners are last.
    victims: Vec<usize>,
    during: Range<Time>,
}

#[derive(Clone, Copy, Debug)]
enum Kind {
    /// The shortest and the longest sync.
    SlowDisk(Time, Time),
    /// Pauses of up to `longest` begin in `percent` of the steps.
    Pauses {
        longest: Time,
        percent: u64,
    },
    /// In this percentage of the steps, a link of a victim delays its messages as TCP does after a loss.
    Loss(u64),
    /// Cuts the links between the victims and the other members.
    Partition {
        sends: bool,
        receives: bool,
    },
    /// Cuts the links among the victims.
    LinksCut,
    /// The links between the victims and the other members carry no entries.
    LargePacketsLost,
    Frozen,
    Stopped,
}

impl Scenario {
    pub fn draw(seed: u64) -> Self {
        let mut chance = Rng::new(seed);
        let (voters, learners) = (chance.pick(&[2, 3, 3, 3, 4, 5]), chance.pick(&[0, 0, 0, 1, 2]));
        let faults = (0..chance.between(1, 3)).map(|_| Fault::draw(&mut chance, voters + learners)).collect();
        Self { voters, learners, has_pre_vote: chance.chance(90), faults, seed }
    }

    /// Returns the injector for a cluster whose first leader is member `leader`.
    pub fn injector(&self, leader: usize) -> Injector<'_> {
        Injector { scenario: self, leader, chance: Rng::new(!self.seed) }
    }
}

impl Fault {
    fn draw(chance: &mut Rng, members: usize) -> Self {
        let kind = match chance.below(14) {
            0..5 => {
                let longest = chance.pick(&[2, 30, 150, 300, 500, 800, 1200, 1800, 2200, 3000, 5000]) * MS;
                Kind::SlowDisk(chance.pick(&[MS, longest / 2, longest]), longest)
            }
            5 | 6 => Kind::Pauses { longest: chance.pick(&[300, 600, 1200, 3000]) * MS, percent: chance.between(1, 4) },
            7 | 8 => Kind::Loss(chance.between(2, 20)),
            9 => {
                let (sends, receives) = chance.pick(&[(false, false), (true, false), (false, true)]);
                Kind::Partition { sends, receives }
            }
            10 => chance.pick(&[Kind::LinksCut, Kind::LargePacketsLost]),
            11 => Kind::Frozen,
            _ => Kind::Stopped,
        };
        let any = chance.below(members as u64) as usize;
        let victims = match (kind, chance.below(4)) {
            (Kind::SlowDisk(..) | Kind::Pauses { .. } | Kind::Loss(_), 0) => (0..members).collect(),
            (Kind::LinksCut, _) | (_, 1) => (0..members).filter(|at| *at == any || chance.chance(30)).collect(),
            (_, 2) => vec![0],
            _ => vec![any],
        };
        let start = chance.below(5 * SECOND);
        let end = if chance.chance(70) { DURATION } else { start + chance.between(SECOND, 15 * SECOND) };
        Self { kind, victims, during: start..end }
    }
}

pub struct Injector<'a> {
    scenario: &'a Scenario,
    leader: usize,
    /// Its draws do not depend on the state of the cluster.
    chance: Rng,
}

impl Injector<'_> {
    /// Sets the faults for the step that begins `elapsed` after the first request.
    pub fn inject(&mut self, sim: &mut Simulation, elapsed: Time) {
        sim.net.heal();
        sim.members.iter_mut().for_each(|member| member.sync_time = None);
        let (Scenario { voters, faults, .. }, mut stopped) = (self.scenario, Vec::new());
        for fault in faults.iter().filter(|fault| fault.during.contains(&elapsed)) {
            let place = |victim: &usize| if victim < voters { (victim + self.leader) % voters } else { *victim };
            let victims: Vec<usize> = fault.victims.iter().map(place).collect();
            match fault.kind {
                Kind::LargePacketsLost => sim.net.without_appends.push(victims.clone()),
                Kind::Stopped => stopped.extend(victims.clone()),
                _ => {}
            }
            for &at in &victims {
                self.inject_on_member(sim, fault, at, fault.during.end - elapsed);
                for peer in (0..sim.members.len()).filter(|peer| *peer != at) {
                    self.inject_on_link(sim, fault.kind, (at, peer), victims.contains(&peer));
                }
            }
        }
        (0..sim.members.len()).filter(|at| !stopped.contains(at)).for_each(|at| sim.start(at));
    }

    fn inject_on_member(&mut self, sim: &mut Simulation, fault: &Fault, at: usize, remaining: Time) {
        match fault.kind {
            Kind::SlowDisk(shortest, longest) => sim.members[at].sync_time = Some((shortest, longest)),
            Kind::Pauses { longest, percent } if self.chance.chance(percent) => {
                sim.pause(at, self.chance.between(longest / 3, longest));
            }
            Kind::Frozen => sim.pause(at, remaining),
            Kind::Stopped if sim.members[at].running.is_some() => sim.kill(at, false),
            _ => {}
        }
    }

    fn inject_on_link(&mut self, sim: &mut Simulation, kind: Kind, (victim, peer): (usize, usize), is_peer_victim: bool) {
        for (from, to) in [(victim, peer), (peer, victim)] {
            match kind {
                Kind::Loss(percent) if self.chance.chance(percent) => {
                    sim.net.set_slow(from, to, self.chance.pick(&[200, 200, 200, 200, 400, 400, 800, 1600]) * MS);
                }
                Kind::Partition { sends, receives } if !is_peer_victim && !(if from == victim { sends } else { receives }) => {
                    sim.net.set_cut(from, to, true);
                }
                Kind::LinksCut if is_peer_victim => sim.net.set_cut(from, to, true),
                _ => {}
            }
        }
    }
}
