//! Makes the mistakes that administrators make with disks, under steady writes.
//!
//! Each write has a key of its own, so a member's versions show its history without the help of its ancestry.

use crate::member::{founding, settings as member_settings};
use crate::simulation::{MS, SECOND, Simulation};
use crate::{Settings, Time};
use bytes::Bytes;
use quorate::node::sim::{Answered, MemDisk, SteppedNode, Waiting};
use quorate::snapshot::{RestoreOptions, Restoring};
use quorate::state::ancestry::MAX_EPOCHS;
use quorate_proto::entry::{Command, Put, command::Op};

const STEP: Time = 100 * MS;
/// A member may forget that its last writes are committed, because the commit index is not synced.
const UNSYNCED_COMMITS: usize = 5;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mistake {
    /// Some members get one of their earlier disks.
    Rollback,
    /// Some members are restored, each from any earlier snapshot.
    Restore,
    /// Some members are restored from one earlier snapshot.
    RestoreAlike,
    /// A copy of all disks runs elsewhere, and some of its members then replace the original ones.
    Clone,
}

struct Run {
    sim: Simulation,
    /// The earlier disks of all members.
    images: Vec<Vec<MemDisk>>,
    /// The versions that each member has shown since it got its disk.
    shown: Vec<Vec<Bytes>>,
    /// The copies of its database that each member had kept when it last changed its history.
    kept: Vec<usize>,
    /// Every member can identify every epoch.
    has_all_epochs: bool,
    pending: Vec<Waiting>,
    acknowledged: usize,
    writes: usize,
}

fn node(sim: &Simulation, at: usize) -> Option<&SteppedNode> {
    sim.members[at].running.as_ref().map(|running| &running.node)
}

fn versions(node: &SteppedNode) -> Vec<Bytes> {
    let mut versions = Vec::new();
    let visit = |_, _, kv: &Bytes| {
        versions.push(kv.clone());
        Ok(())
    };
    node.handle().store().each_kept(visit).expect("rows in memory are readable");
    versions
}

fn is_one_history(one: &[Bytes], other: &[Bytes]) -> bool {
    one.starts_with(other) || other.starts_with(one)
}

/// Returns the violations.
pub fn run(settings: Settings) -> Vec<String> {
    let mut sim = Simulation::new(Settings { seconds: 0, ..settings });
    sim.may_fork = true;
    let size = settings.members;
    let has_all_epochs = sim.chance.chance(40);
    let is_old_release = !has_all_epochs && sim.chance.chance(40);
    let has_pre_vote = sim.chance.chance(80);
    for member in &mut sim.members {
        member.has_pre_vote = has_pre_vote;
        member.max_epochs = if has_all_epochs { MAX_EPOCHS } else { member.max_epochs };
        member.names_epochs = !is_old_release;
    }
    (0..size).for_each(|at| sim.start(at));
    let (shown, kept) = (vec![Vec::new(); size], vec![0; size]);
    let mut run = Run { sim, images: Vec::new(), shown, kept, has_all_epochs, pending: Vec::new(), acknowledged: 0, writes: 0 };
    run.advance(3 * SECOND, false);
    let mut must_heal = true;
    for _ in 0..run.sim.chance.between(1, 3) {
        for _ in 0..3 {
            run.work();
            let images = run.take_images();
            run.images.push(images);
        }
        run.work();
        run.advance(3 * SECOND, false);
        if run.sim.chance.chance(50) {
            run.sim.members.iter_mut().for_each(|member| member.names_epochs = true);
        }
        must_heal &= run.make_mistake();
    }
    run.advance(3 * SECOND, true);
    run.advance(8 * SECOND, false);
    run.check_end(must_heal);
    run.sim.violations
}

impl Run {
    fn take_images(&mut self) -> Vec<MemDisk> {
        let seed = self.sim.chance.draw();
        self.sim.members.iter().map(|member| member.disk.image(seed)).collect()
    }

    /// Writes for a while, often with an election.
    fn work(&mut self) {
        let to = self.sim.chance.below(self.shown.len() as u64 * 2) as usize;
        if let Some((leader, to)) = self.sim.leader().zip(self.sim.members.get(to).map(|member| member.id)) {
            self.sim.inside(leader, self.sim.members[leader].life, |node| drop(node.transfer(to)));
        }
        let duration = self.sim.chance.between(STEP, 3 * SECOND);
        self.advance(duration, true);
    }

    /// Returns true if the cluster must heal, because a member with all writes is reachable.
    fn make_mistake(&mut self) -> bool {
        let size = self.shown.len();
        let mistake =
            self.sim.chance.pick(&[Mistake::Rollback, Mistake::Rollback, Mistake::Restore, Mistake::RestoreAlike, Mistake::Clone]);
        let subset = self.sim.chance.between(1, (1 << size) - 1);
        let (victims, survivors): (Vec<_>, Vec<_>) = (0..size).partition(|at| subset >> at & 1 == 1);
        let (restarts_survivors, hides_survivors) = (self.sim.chance.chance(50), self.sim.chance.chance(40));
        self.sim
            .note(&format!("{mistake:?} of {victims:?}; the others restart: {restarts_survivors}, are hidden: {hides_survivors}"));
        if mistake == Mistake::Clone {
            self.run_clone(&victims);
            return false;
        }
        let draw = |run: &mut Self| run.sim.chance.below(run.images.len() as u64) as usize;
        let common = draw(self);
        for &at in &victims {
            let (own, seed) = (draw(self), self.sim.chance.draw());
            let disk = match mistake {
                Mistake::Restore => self.restore(at, &self.images[own][at]),
                Mistake::RestoreAlike => self.restore(at, &self.images[common][0]),
                _ => Some(self.images[own][at].image(seed)),
            };
            disk.into_iter().for_each(|disk| self.replace_disk(at, disk));
        }
        for &at in survivors.iter().filter(|_| restarts_survivors) {
            self.sim.kill(at, false);
            let count = self.shown[at].len().saturating_sub(UNSYNCED_COMMITS);
            self.shown[at].truncate(count);
        }
        for (survivor, victim) in survivors.iter().flat_map(|survivor| victims.iter().map(move |victim| (*survivor, *victim))) {
            self.sim.net.set_cut(survivor, victim, hides_survivors);
            self.sim.net.set_cut(victim, survivor, hides_survivors);
        }
        (0..size).for_each(|at| self.sim.start(at));
        self.advance(5 * SECOND, true);
        self.sim.net.heal();
        let is_recognized = !hides_survivors && self.has_all_epochs;
        mistake == Mistake::Rollback && !survivors.is_empty() && (is_recognized || victims.len() <= size / 2)
    }

    /// Returns `None` if the image is of an unfinished checkpoint, which a restore rejects without its WAL.
    fn restore(&self, at: usize, source: &MemDisk) -> Option<MemDisk> {
        let disk = MemDisk::new(self.sim.now);
        let founding = founding(at, self.shown.len(), 0);
        Restoring::of_member(disk.copy_database(source).ok()?, founding.cluster_id).ok()?.end(&RestoreOptions::default()).ok()?;
        disk.found_restored(&member_settings(), &founding).ok().map(|()| disk)
    }

    /// The two clusters never meet, so they can run one after the other.
    fn run_clone(&mut self, victims: &[usize]) {
        let mut disks = self.take_images();
        for _ in 0..2 {
            (0..disks.len()).for_each(|at| self.sim.kill(at, false));
            let previous = self.take_images();
            for (at, disk) in std::mem::replace(&mut disks, previous).into_iter().enumerate() {
                self.replace_disk(at, disk);
            }
            (0..disks.len()).for_each(|at| self.sim.start(at));
            self.advance(4 * SECOND, true);
        }
        for (at, disk) in disks.into_iter().enumerate().filter(|(at, _)| victims.contains(at)) {
            self.replace_disk(at, disk);
            self.sim.start(at);
        }
    }

    fn replace_disk(&mut self, at: usize, disk: MemDisk) {
        self.sim.kill(at, false);
        self.kept[at] = disk.kept_databases();
        self.sim.members[at].disk = disk;
        self.shown[at].clear();
    }

    fn advance(&mut self, duration: Time, writes: bool) {
        for _ in 0..duration / STEP {
            if writes {
                let at = self.sim.chance.below(self.shown.len() as u64) as usize;
                self.writes += 1;
                let put = Put { key: format!("w{}", self.writes).into(), value: vec![0; 200].into(), ..Put::default() };
                let command = Command { op: Some(Op::Put(put)) };
                self.sim.inside(at, self.sim.members[at].life, |node| self.pending.extend(node.propose(command).ok()));
            }
            self.sim.run_until(self.sim.now + STEP);
            self.pending.retain_mut(|write| {
                let answer = write.poll();
                self.acknowledged += usize::from(matches!(answer, Some(Answered::Applied(_))));
                answer.is_none()
            });
            if self.sim.violations.is_empty()
                && let Err(violation) = self.check_histories()
            {
                self.sim.violation(violation);
            }
        }
    }

    fn check_histories(&mut self) -> Result<(), String> {
        let running = (0..self.shown.len()).filter_map(|at| node(&self.sim, at).map(|node| (at, node, versions(node))));
        let members: Vec<_> = running.collect();
        for (at, node, own) in &members {
            if node.handle().is_fenced() {
                return Err(format!("member {at} is fenced"));
            }
            if !is_one_history(own, &self.shown[*at]) {
                let kept = self.sim.members[*at].disk.kept_databases();
                if std::mem::replace(&mut self.kept[*at], kept) == kept {
                    return Err(format!("member {at} has replaced writes that it had applied, and kept no copy"));
                }
                self.shown[*at].clear();
            }
            if own.len() > self.shown[*at].len() {
                self.shown[*at].clone_from(own);
            }
            for (other_at, other, _) in members.iter().filter(|(_, _, other)| !is_one_history(own, other)) {
                let (status, leader) = (node.handle().status(), other.handle().status());
                // Across a cut, a follower cannot notice that its leader was replaced before its election timeout.
                let is_connected = !self.sim.net.is_cut(*other_at, *at);
                if is_connected && leader.is_leader && (status.leader, status.term) == (leader.member_id, leader.term) {
                    return Err(format!("member {at} follows member {other_at}, which has other writes"));
                }
                let (one, two) = (node.committed_ancestry(), other.committed_ancestry());
                let is_related =
                    one.origin == two.origin && [one.contains(two.position()), two.contains(one.position())].contains(&Some(true));
                if is_related && !node.has_pending_snapshot() && !other.has_pending_snapshot() {
                    return Err(format!("members {at} and {other_at} have different writes, but one descends from the other"));
                }
            }
        }
        Ok(())
    }

    /// Every member must have caught up, or report a conflict. Without a leader, some member must report one.
    fn check_end(&mut self, must_heal: bool) {
        let nodes: Vec<_> = (0..self.shown.len()).filter_map(|at| Some((at, node(&self.sim, at)?))).collect();
        let has_conflict = |node: &SteppedNode| !node.handle().history_conflicts().is_empty();
        let leader = nodes.iter().find(|(_, node)| node.handle().status().is_leader).map(|(_, node)| versions(node));
        let mut found = Vec::new();
        if leader.is_none() && (must_heal || !nodes.iter().any(|(_, node)| has_conflict(node))) {
            found.push("there is no leader".to_string());
        }
        for (at, node) in &nodes {
            let (own, has_started_now) =
                (versions(node), node.handle().status().leader == 0 && node.committed_ancestry().position().term == 1);
            if own.len() < self.shown[*at].len() || (must_heal && (own.len() < self.acknowledged || has_conflict(node))) {
                found.push(format!("member {at} has lost writes: it has {} of {} acknowledged ones", own.len(), self.acknowledged));
            }
            if leader.as_ref().is_some_and(|leader| *leader != own) && !has_conflict(node) && !has_started_now {
                found.push(format!("member {at} differs from the leader, and reports no conflict"));
            }
        }
        if !found.is_empty() {
            let describe = |(at, node): &(usize, &SteppedNode)| {
                let (leader, conflicts) = (node.handle().status().leader, node.handle().history_conflicts());
                format!(
                    "member {at}: leader {leader:x}, log end {:?}, {:?}, {conflicts:?}",
                    node.log_end(),
                    node.committed_ancestry()
                )
            };
            found.extend(nodes.iter().map(describe));
        }
        found.into_iter().for_each(|violation| self.sim.violation(violation));
    }
}
