//! Doing faults, and undoing them.
//!
//! A fault that was undone leaves three voting members that can all be reached. Whether they come to rest is asked afterwards.

use crate::cluster::Cluster;
use crate::faults::Fault;
use crate::member::{client, endpoint, leader, peer, status};
use crate::requests::{ask, send_with_retries};
use crate::traffic::value;
use harness::Signal;
use quorate_client::{Code, Error};
use quorate_proto::entry::command::Op;
use quorate_proto::entry::{Compact, Put};
use quorate_proto::etcdserverpb as pb;
use sim::rng::Rng;
use std::time::{Duration, Instant};
use tokio::time::sleep;

/// Writes of 48 KiB that make up for a member's time away.
const FLOOD: u64 = 220;
/// Longest that it may take until a member that is away again and again is given a snapshot: each leader may have sent one lately, and
/// keeps the log behind it for a minute.
const AWAY: Duration = Duration::from_secs(180);
/// Between two tries of that.
const REST: Duration = Duration::from_secs(5);
/// Longest that a change of members may take: it waits until the leader has been connected to everyone for five seconds, as etcd's do.
const CHANGES: Duration = Duration::from_secs(60);

fn seconds(chance: &mut Rng, low: u64, high: u64) -> Duration {
    Duration::from_millis(chance.between(low * 1000, high * 1000))
}

/// Asks for a change of members until there is an answer: the cluster is not healthy enough yet, or the answer was lost.
async fn changed<T, A: Future<Output = Result<T, Error>>>(what: &str, ask: impl Fn() -> A) -> Result<T, String> {
    let until = Instant::now() + CHANGES;
    loop {
        match ask().await {
            Ok(answer) => return Ok(answer),
            Err(e) if Instant::now() < until && matches!(e.code(), Some(Code::Unavailable | Code::DeadlineExceeded)) => {
                sleep(Duration::from_millis(300)).await;
            }
            Err(e) => return Err(format!("{what}: {e}")),
        }
    }
}

impl Cluster {
    async fn leading(&self) -> usize {
        leader(self.all()).await.unwrap_or(0)
    }

    async fn follower(&self, chance: &mut Rng) -> usize {
        let leader = self.leading().await;
        (leader + 1 + chance.below(self.shared.members as u64 - 1) as usize) % self.shared.members
    }

    /// Does one fault and undoes it.
    pub async fn fault(&mut self, fault: Fault, chance: &mut Rng) -> Result<(), String> {
        match fault {
            Fault::Kill => self.killed(self.follower(chance).await, seconds(chance, 0, 3)).await,
            Fault::KillLeader => self.killed(self.leading().await, seconds(chance, 0, 4)).await,
            Fault::KillAll => {
                for at in 0..self.shared.members {
                    self.members.signal(at, Signal::KILL)?;
                }
                for at in 0..self.shared.members {
                    self.members.wait(at)?;
                }
                (0..self.shared.members).try_for_each(|at| self.members.start(&self.ground, at, true))
            }
            Fault::RollingRestart => self.rolling_restart().await,
            Fault::Pause => self.paused(self.follower(chance).await, seconds(chance, 1, 6)).await,
            Fault::PauseLeader => self.paused(self.leading().await, seconds(chance, 2, 6)).await,
            Fault::Cut => self.cut(self.follower(chance).await, seconds(chance, 2, 8)).await,
            Fault::CutLeader => self.cut(self.leading().await, seconds(chance, 2, 8)).await,
            Fault::CutOneWay => {
                let from = chance.below(self.shared.members as u64) as usize;
                let to = (from + 1 + chance.below(self.shared.members as u64 - 1) as usize) % self.shared.members;
                self.ground.cut(from, to)?;
                sleep(seconds(chance, 2, 8)).await;
                self.ground.mend()
            }
            Fault::Flap => self.flap(self.follower(chance).await).await,
            Fault::Unplug => {
                let at = chance.below(self.shared.members as u64) as usize;
                self.ground.cable(at, false)?;
                sleep(seconds(chance, 2, 8)).await;
                self.ground.cable(at, true)
            }
            Fault::Loss => {
                let percent = chance.between(5, 20);
                (0..self.shared.members).try_for_each(|at| self.ground.lose(at, percent))?;
                sleep(seconds(chance, 3, 8)).await;
                self.ground.mend()
            }
            Fault::FullDisk => self.full_disk(chance).await,
            Fault::SlowDisk => self.slow_disk(chance).await,
            Fault::StalledDisk => {
                let at = self.leading().await;
                self.ground.freeze(at)?;
                sleep(seconds(chance, 1, 5)).await;
                self.ground.thaw(at)
            }
            Fault::MemberReplaced => self.replaced(self.follower(chance).await).await,
            Fault::KillInCompaction => self.kill_in_compaction(chance).await,
            Fault::KillInDefrag => {
                let at = chance.below(self.shared.members as u64) as usize;
                let Some(one) = self.all().only(&endpoint(at)) else { return Ok(()) };
                let asked = tokio::spawn(async move { one.defragment(pb::DefragmentRequest {}).await.map(|_| ()) });
                sleep(Duration::from_millis(chance.below(20))).await;
                self.killed(at, Duration::ZERO).await?;
                asked.abort();
                Ok(())
            }
            Fault::Snapshot => self.away(self.follower(chance).await).await,
            Fault::TwoSnapshots => {
                let at = self.follower(chance).await;
                self.away(at).await?;
                // The next leader has sent none, and so has trimmed its log.
                let from = self.leading().await;
                if let Some(to) = (0..self.shared.members).find(|to| *to != from && *to != at) {
                    self.hand_over(from, to).await;
                }
                sleep(Duration::from_millis(chance.between(100, 2000))).await;
                self.away(at).await
            }
            Fault::LeaderMoved => self.move_leader(chance).await,
            Fault::Switch(step) => self.run_switch_step(step, chance).await,
            Fault::OneUpgraded => self.bring_to(1).await,
            Fault::TwoUpgraded => self.bring_to(2).await,
            Fault::WayBack => self.bring_to(0).await,
            Fault::AllUpgraded => self.bring_to(self.shared.members).await,
        }
    }

    fn older(&self) -> Result<std::path::PathBuf, String> {
        self.builds.older.clone().ok_or_else(|| "there is no older build".to_string())
    }

    /// Restarts members, one at a time, until `count` of them run the newer build.
    async fn bring_to(&mut self, count: usize) -> Result<(), String> {
        let (older, newer) = (self.older()?, self.builds.newer.clone());
        for at in 0..self.shared.members {
            let program = if at < count { &newer } else { &older };
            if self.members.runs(at, program) {
                continue;
            }
            self.members.set_program(at, program);
            self.restart(at).await?;
        }
        Ok(())
    }

    async fn killed(&mut self, at: usize, down: Duration) -> Result<(), String> {
        self.members.kill(at)?;
        sleep(down).await;
        self.members.start(&self.ground, at, true)
    }

    /// Stops a member as a host would, starts it again and waits until all are at rest.
    async fn restart(&mut self, at: usize) -> Result<(), String> {
        self.members.signal(at, Signal::TERM)?;
        let end = self.members.wait(at)?;
        self.members.start(&self.ground, at, true)?;
        if !end.success() {
            return Err(format!("member {} was told to stop and ended with {end}", at + 1));
        }
        self.settle().await?;
        Ok(())
    }

    async fn rolling_restart(&mut self) -> Result<(), String> {
        for at in 0..self.shared.members {
            self.restart(at).await?;
        }
        Ok(())
    }

    async fn paused(&mut self, at: usize, time: Duration) -> Result<(), String> {
        self.members.signal(at, Signal::STOP)?;
        sleep(time).await;
        self.members.signal(at, Signal::CONT)
    }

    async fn cut(&mut self, at: usize, time: Duration) -> Result<(), String> {
        for other in (0..self.shared.members).filter(|other| *other != at) {
            self.ground.cut(at, other)?;
            self.ground.cut(other, at)?;
        }
        sleep(time).await;
        self.ground.mend()
    }

    /// Sends a put to member `at` while it has no leader, lets it forward the put, and isolates it again
    /// until the put has timed out. Its frozen disk keeps it from applying the put in between.
    async fn flap(&mut self, at: usize) -> Result<(), String> {
        let (client, shared) = (self.all().only(&endpoint(at)).ok_or("the member has no endpoint")?, self.shared.clone());
        let write = async move {
            sleep(Duration::from_millis(2500)).await;
            let put = |name: &str| Op::Put(Put { key: "flap".into(), value: value(name, 10), ..Default::default() });
            let (number, op) = shared.book.begin(usize::MAX, put);
            shared.book.end(number, send_with_retries(&client, &op, false, Duration::from_secs(20)).await);
        };
        self.ground.freeze(at)?;
        let flap = async {
            self.cut(at, Duration::from_millis(2700)).await?;
            sleep(Duration::from_millis(2500)).await;
            self.cut(at, Duration::from_secs(5)).await?;
            self.ground.thaw(at)
        };
        tokio::join!(write, flap).1
    }

    /// A member that could not write its rows goes on by itself once there is space again.
    async fn full_disk(&mut self, chance: &mut Rng) -> Result<(), String> {
        let at = chance.below(self.shared.members as u64) as usize;
        if let Err(e) = self.ground.fill(at, chance.below(200_000)) {
            let _ = self.ground.free(at);
            return Err(e);
        }
        sleep(seconds(chance, 3, 8)).await;
        self.ground.free(at)
    }

    async fn slow_disk(&mut self, chance: &mut Rng) -> Result<(), String> {
        let at = chance.below(self.shared.members as u64) as usize;
        let until = Instant::now() + seconds(chance, 4, 8);
        // How often it is asked depends on the machine, and must not decide what the next faults are.
        let mut chance = Rng::new(chance.draw());
        while Instant::now() < until {
            self.ground.freeze(at)?;
            sleep(Duration::from_millis(chance.between(50, 400))).await;
            self.ground.thaw(at)?;
            sleep(Duration::from_millis(chance.between(10, 100))).await;
        }
        Ok(())
    }

    async fn replaced(&mut self, at: usize) -> Result<(), String> {
        // Asked again after no answer: that the change may have happened is for the members to know.
        let patient = client(self.shared.members, Duration::from_secs(15))?.repeatable();
        let others = (0..self.shared.members).filter(|other| *other != at).collect::<Vec<_>>();
        let Some(patient) = patient.only(&endpoint(others[0])) else { return Ok(()) };
        let name = format!("member {}", at + 1);
        let until = Instant::now() + CHANGES;
        let id = loop {
            match status(self.all(), at).await.and_then(|s| s.header) {
                Some(header) => break header.member_id,
                None if Instant::now() > until => return Err(format!("{name} does not say its id")),
                None => sleep(Duration::from_millis(100)).await,
            }
        };
        changed(&format!("removal of {name}"), || patient.member_remove(pb::MemberRemoveRequest { id })).await?;
        let end = self.members.wait(at)?;
        if end.code() != Some(6) {
            return Err(format!("{name} was removed and ended with {end}, not 6"));
        }
        let data = self.ground.disk(at).join("data");
        std::fs::remove_dir_all(&data).map_err(|e| format!("{}: {e}", data.display()))?;
        let request = pb::MemberAddRequest { peer_urls: vec![peer(at)], is_learner: true };
        let added = changed(&format!("addition of {name}"), || patient.member_add(request.clone())).await?;
        let id = added.member.map_or(0, |m| m.id);
        self.members.start(&self.ground, at, true)?;
        let until = Instant::now() + CHANGES;
        loop {
            match patient.member_promote(pb::MemberPromoteRequest { id }).await {
                Ok(_) => return Ok(()),
                // An earlier attempt was not answered and did it.
                Err(e) if e.is_etcd("can only promote a learner member") => return Ok(()),
                Err(e) if Instant::now() > until => return Err(format!("{name} was not promoted: {e}")),
                Err(_) => sleep(Duration::from_millis(200)).await,
            }
        }
    }

    async fn kill_in_compaction(&mut self, chance: &mut Rng) -> Result<(), String> {
        let at = chance.below(self.shared.members as u64) as usize;
        let revision = self.shared.book.with(|p| p.history.head());
        let (number, op) = self.shared.book.begin(usize::MAX, |_| Op::Compact(Compact { revision }));
        let told = ask(self.all(), &op).await;
        self.shared.book.end(number, told);
        sleep(Duration::from_millis(chance.below(60))).await;
        self.killed(at, seconds(chance, 0, 1)).await
    }

    /// A member is away while more passes than is kept for it, until it has been given a snapshot.
    async fn away(&mut self, at: usize) -> Result<(), String> {
        let before = self.members.installs(at);
        let until = Instant::now() + AWAY;
        loop {
            self.members.kill(at)?;
            self.flood().await?;
            self.members.start(&self.ground, at, true)?;
            self.settle().await?;
            if self.members.installs(at) > before {
                return Ok(());
            }
            if Instant::now() > until {
                return Err(format!("member {} was away again and again and never given a snapshot", at + 1));
            }
            // A leader that sent a snapshot lately keeps the log behind it for a minute; the other one may not. Where both have, only
            // time helps: a fast machine would fill the members' small disks meanwhile.
            sleep(REST).await;
            let from = self.leading().await;
            if let Some(to) = (0..self.shared.members).find(|to| *to != from && *to != at) {
                self.hand_over(from, to).await;
            }
        }
    }

    /// Writes more than a member keeps in memory, so that the log is trimmed.
    async fn flood(&mut self) -> Result<(), String> {
        let patient = client(self.shared.members, Duration::from_secs(20))?;
        for n in 0..FLOOD {
            let key = format!("z{}", n % 4);
            let (number, op) = self
                .shared
                .book
                .begin(usize::MAX, |name| Op::Put(Put { key: key.into(), value: value(name, 48 << 10), ..Default::default() }));
            let told = ask(&patient, &op).await;
            self.shared.book.end(number, told);
        }
        Ok(())
    }

    /// Leadership may have moved by itself in between, so a refusal is no failure.
    async fn hand_over(&self, from: usize, to: usize) {
        let target_id = status(self.all(), to).await.and_then(|s| s.header).map_or(0, |h| h.member_id);
        let Some(one) = self.all().only(&endpoint(from)) else { return };
        if let Err(e) = one.timeout(Some(Duration::from_secs(10))).move_leader(pb::MoveLeaderRequest { target_id }).await {
            println!("  leadership was not handed over: {e}");
        }
    }

    async fn move_leader(&mut self, chance: &mut Rng) -> Result<(), String> {
        for _ in 0..chance.between(1, 4) {
            let from = self.leading().await;
            let to = self.follower(chance).await;
            self.hand_over(from, to).await;
            sleep(Duration::from_millis(chance.between(200, 1500))).await;
        }
        Ok(())
    }
}
