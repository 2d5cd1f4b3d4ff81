//! A leader and learners that this test plays: they have no log, want a snapshot, and take none.

use super::tests::SETTINGS;
use super::*;
use crate::env::clock::ManualClock;
use quorate_proto::entry::{Put, command::Op};
use quorate_proto::state::{Member, MemberChangeKind};
use raft::Storage as _;
use raft::eraftpb::MessageType;

#[derive(Default)]
struct Sent(Mutex<Vec<Message>>);

impl PeerSink for Sent {
    fn send(&self, messages: Vec<Message>) {
        self.0.lock().extend(messages);
    }
}

/// The leader, 7, and what it sent.
struct World {
    disk: MemDisk,
    node: SteppedNode,
    sent: Arc<Sent>,
    time: Arc<ManualClock>,
    now: Duration,
    written: usize,
    /// Learners that answer nothing.
    silent: Vec<u64>,
}

impl World {
    /// A leader that has written and checkpointed enough to have forgotten the beginning of its log.
    fn new(catch_up_entries: u64) -> Self {
        let settings = SteppedSettings { catch_up_entries, ..SETTINGS };
        let disk = MemDisk::new(1);
        let members = vec![Member { id: 7, ..Default::default() }];
        disk.found(&settings, &BootstrapPlan { cluster_id: 1, member_id: 7, members, ..Default::default() })
            .expect("it is founded");
        let (sent, time) = (Arc::<Sent>::default(), Arc::<ManualClock>::default());
        let identity = Identity { cluster: 1, member: 7 };
        let (clock, life) = (Clock::manual(time.clone()), Incarnation { number: 1, seed: 5 });
        let node = SteppedNode::start(&disk, &settings, identity, life, clock, sent.clone(), |_| Box::new(())).expect("it starts");
        let mut world = Self { disk, node, sent, time, now: Duration::ZERO, written: 0, silent: Vec::new() };
        world.step(true);
        (0..60).for_each(|_| world.write());
        assert!(world.first() > 10, "the log begins at {}", world.first());
        world
    }

    fn first(&self) -> u64 {
        self.node.main.lock().driver.store().first_index().expect("a log")
    }

    /// Moves everything that can move, the checkpointer only if it may.
    fn step(&mut self, checkpointer: bool) {
        for _ in 0..40 {
            self.node.step_loop(100);
            self.node.step_apply();
            if checkpointer {
                self.node.step_keeper();
            }
            self.node.step_log();
        }
    }

    fn write(&mut self) {
        self.written += 1;
        let value = format!("{:0100}", self.written);
        let put = Put { key: "k".into(), value: value.into(), ..Default::default() };
        drop(self.node.propose(Command { op: Some(Op::Put(put)) }).expect("it is taken"));
        self.step(true);
    }

    fn add_learner(&mut self, id: u64, checkpointer: bool) {
        let member = Member { id, learner: true, peer_urls: vec![format!("http://127.0.0.1:{id}")], ..Default::default() };
        let mut change = MemberChange { member: Some(member), ..Default::default() };
        change.set_kind(MemberChangeKind::AddLearner);
        let mut waiting = self.node.change_members(change).expect("it is taken");
        self.step(checkpointer);
        assert!(matches!(waiting.poll(), Some(Answered::Applied(answer)) if answer.result.is_ok()), "{id} is a learner");
    }

    /// One heartbeat, which the learners answer, as they do appends, out of empty logs. The snapshots that were sent meanwhile.
    fn beat(&mut self, checkpointer: bool) -> Vec<Message> {
        self.now += SETTINGS.heartbeat;
        self.time.set(self.now, self.now);
        self.node.tick();
        self.step(checkpointer);
        let mut snapshots = Vec::new();
        for m in std::mem::take(&mut *self.sent.0.lock()) {
            if self.silent.contains(&m.to) {
                continue;
            }
            let mut answer = Message { from: m.to, to: 7, term: m.term, context: m.context.clone(), ..Default::default() };
            match m.get_msg_type() {
                MessageType::MsgHeartbeat => answer.set_msg_type(MessageType::MsgHeartbeatResponse),
                MessageType::MsgAppend => {
                    answer.set_msg_type(MessageType::MsgAppendResponse);
                    (answer.index, answer.reject) = (m.index, true);
                }
                MessageType::MsgSnapshot => {
                    snapshots.push(m);
                    continue;
                }
                _ => continue,
            }
            self.node.handle().peer_messages(vec![answer]).expect("it is taken");
        }
        self.step(checkpointer);
        snapshots
    }
}

/// A learner that refuses every snapshot, with one always on its way, does not keep the leader's log from being purged.
#[test]
fn who_takes_no_snapshot_keeps_no_log() {
    let mut world = World::new(10);
    world.add_learner(8, true);
    let (mut held, mut offers, before) = (None, 0, world.first());
    for _ in 0..300 {
        for snapshot in world.beat(true) {
            offers += 1;
            held = world.node.announced_view(snapshot.get_snapshot().get_metadata().index);
            assert!(held.is_some(), "what is offered is there");
            world.node.handle().report_snapshot(8, false);
        }
        world.write();
    }
    assert!(offers > 100, "{offers} offers were made");
    let last = world.node.handle().status().last_index;
    assert!(world.first() > before + 150, "the log begins at {}, as at {before} before; it ends at {last}", world.first());
    drop(held);
}

/// Log that is kept for a learner that was sent a snapshot never runs the disk full, though the snapshot is kept for a while: the learner
/// is offered the next one when it comes late.
#[test]
fn log_for_followers_leaves_room_on_the_disk() {
    let mut world = World::new(10);
    world.add_learner(8, true);
    let offer = (0..100).find_map(|_| world.beat(true).pop()).expect("a snapshot is offered");
    world.node.handle().report_snapshot(8, true);
    world.silent.push(8);
    let used: usize = world.disk.files.contents().values().map(Vec::len).sum();
    world.disk.files.limit(used as u64 + (400 << 10));
    let before = world.first();
    for number in 0..4000 {
        world.write();
        assert_ne!(world.node.step_log(), LogStep::Full, "write {number}; the log begins at {}", world.first());
    }
    let index = offer.get_snapshot().get_metadata().index;
    assert!(world.first() > before.max(index) + 1000 && world.node.announced_view(index).is_none());
    world.silent.clear();
    let next = (0..100).find_map(|_| world.beat(true).pop()).expect("the next one is offered");
    assert!(next.get_snapshot().get_metadata().index > index + 1000);
}

#[test]
fn log_after_a_snapshot_is_kept_while_its_receiver_advances() {
    let mut world = World::new(10);
    world.add_learner(8, true);
    let offer = (0..100).find_map(|_| world.beat(true).pop()).expect("a snapshot is offered");
    let start = offer.get_snapshot().get_metadata().index;
    world.silent.push(8);
    let write_for_20_seconds = |world: &mut World| {
        world.now += Duration::from_secs(20);
        drop(world.beat(true));
        (0..60).for_each(|_| world.write());
    };
    write_for_20_seconds(&mut world);
    world.node.handle().report_snapshot(8, true);
    for index in start..start + 8 {
        let mut stored = Message { from: 8, to: 7, term: offer.term, index, ..Default::default() };
        stored.set_msg_type(MessageType::MsgAppendResponse);
        world.node.handle().peer_messages(vec![stored]).expect("it is accepted");
        write_for_20_seconds(&mut world);
        assert!(world.first() <= index + 1, "the learner is at {index}, but the log begins at {}", world.first());
    }
    assert!(world.node.announced_view(start).is_none(), "the view no longer holds the log");
    (0..4).for_each(|_| write_for_20_seconds(&mut world));
    assert!(world.first() > start + 500, "a stalled learner holds the log from {}", world.first());
}

/// A new voter counts once it has caught up. Until then the one that is there writes on, may not go, and can remove the new one; on the
/// list that clients see the new one is a voter at once.
#[test]
fn a_new_voter_votes_once_it_has_caught_up() {
    let mut world = World::new(10);
    let change = |kind, id: u64| {
        let member = Member { id, peer_urls: vec![format!("http://127.0.0.1:{id}")], ..Default::default() };
        let mut change = MemberChange { member: Some(member), ..Default::default() };
        change.set_kind(kind);
        change
    };
    let ask = |world: &mut World, change| {
        let mut waiting = world.node.change_members(change).expect("it is taken");
        world.step(true);
        let Some(Answered::Applied(answer)) = waiting.poll() else { panic!("no answer") };
        answer.result
    };
    world.silent.push(8);
    assert!(ask(&mut world, change(MemberChangeKind::Add, 8)).is_ok());
    (0..100).for_each(|_| drop(world.beat(true)));
    assert_eq!(world.node.configuration(), (vec![7], vec![8]));
    assert!(world.node.handle().shared().members().iter().all(|m| !m.learner));
    let before = world.node.handle().store().revision();
    (0..5).for_each(|_| world.write());
    assert_eq!(world.node.handle().store().revision(), before + 5);
    assert_eq!(ask(&mut world, change(MemberChangeKind::Remove, 7)), Err(crate::state::ApplyError::Unhealthy));
    assert!(ask(&mut world, change(MemberChangeKind::Remove, 8)).is_ok());

    assert!(ask(&mut world, change(MemberChangeKind::Add, 9)).is_ok());
    let offer = (0..100).find_map(|_| world.beat(true).pop()).expect("a snapshot is offered");
    assert_eq!(world.node.configuration(), (vec![7], vec![9]));
    let index = offer.get_snapshot().get_metadata().index;
    let mut taken = Message { from: 9, to: 7, term: offer.term, index, ..Default::default() };
    taken.set_msg_type(MessageType::MsgAppendResponse);
    world.node.handle().report_snapshot(9, true);
    world.node.handle().peer_messages(vec![taken]).expect("it is taken");
    drop(world.beat(true));
    drop(world.beat(true));
    assert_eq!(world.node.configuration(), (vec![7, 9], vec![]));
    // The leader of two voters must hand over before it is removed.
    assert_eq!(ask(&mut world, change(MemberChangeKind::Remove, 7)), Err(crate::state::ApplyError::Unhealthy));
}

/// Old log that cannot be read costs a follower that needs it a snapshot, and the leader nothing. The next checkpoint gives it up.
#[test]
fn a_snapshot_stands_in_for_log_that_cannot_be_read() {
    let mut world = World::new(40);
    world.add_learner(8, true);
    let offer = |world: &mut World| (0..100).find_map(|_| world.beat(true).pop()).expect("a snapshot is offered");
    let index_of = |m: &Message| m.get_snapshot().get_metadata().index;
    let first = offer(&mut world);
    let mut taken = Message { from: 8, to: 7, term: first.term, index: index_of(&first), ..Default::default() };
    taken.set_msg_type(MessageType::MsgAppendResponse);
    world.node.handle().report_snapshot(8, true);
    world.node.handle().peer_messages(vec![taken]).expect("it is taken");
    world.step(true);
    // It hears nothing for a while, in which the leader forgets in memory, but not on disk, what comes next for it.
    world.silent.push(8);
    let (next, value) = (world.node.handle().status().last_index + 1, format!("{:0100}", world.written + 1));
    (0..30).for_each(|_| world.write());
    assert!(world.first() <= next);
    for (path, bytes) in world.disk.files.contents() {
        if let Some(offset) = bytes.windows(value.len()).position(|part| part == value.as_bytes()) {
            world.disk.files.flip_bit(&path, offset as u64, 0);
        }
    }
    world.silent.clear();
    assert!(index_of(&offer(&mut world)) > next);
    assert_eq!(world.node.handle().log_read_failures(), 1);
    (0..20).for_each(|_| world.write());
    assert!(world.first() > next, "the log begins at {}", world.first());
}

/// A view that was made while a member was added does not know it, and is not offered: the next one is.
#[test]
fn a_view_from_before_a_change_of_members_is_not_offered() {
    let mut world = World::new(10);
    world.add_learner(8, true);
    // The learner wants a snapshot; the view is asked of the checkpointer, which does not come to it. Nobody asks again: the learner goes.
    while !world.node.main.lock().view_is_asked() {
        assert!(world.beat(false).is_empty());
        assert!(world.now < Duration::from_secs(60), "no view was ever asked for");
    }
    world.silent.push(8);
    (0..40).for_each(|_| drop(world.beat(false)));
    world.add_learner(9, false);
    let knows = |m: &Message| m.get_snapshot().get_metadata().get_conf_state().learners.contains(&9);
    let mut offered = Vec::new();
    for _ in 0..20 {
        offered.extend(world.beat(true));
    }
    assert!(offered.iter().any(|m| m.to == 9), "{} offers", offered.len());
    assert!(offered.iter().all(knows), "an offer that its receiver refuses");
}

/// A checkpoint of entries that raft was not yet told are applied takes none away that raft still looks at: an election would meet the
/// gap.
#[test]
fn nothing_is_forgotten_that_raft_has_not_passed() {
    let mut world = World::new(0);
    let before = world.first();
    for _ in 0..400 {
        // Word of what was applied is not sent while the loop has no use for it.
        world.node.handle.0.applied_wanted.store(false, std::sync::atomic::Ordering::SeqCst);
        if !world.node.apply_has_work() {
            let put = Put { key: "k".into(), value: vec![7; 600].into(), ..Default::default() };
            drop(world.node.propose(Command { op: Some(Op::Put(put)) }).expect("it is taken"));
        }
        {
            let mut main = world.node.main.lock();
            while let Ok(input) = main.inbox.try_recv() {
                main.take(input);
                let applied = main.driver.applied_index();
                assert!(main.driver.store().first_index().expect("a log") <= applied + 1);
            }
            main.work();
        }
        world.node.step_apply();
        world.node.step_keeper();
        world.node.step_log();
    }
    assert!(world.first() > before + 20);
}

/// What leaves once the log holds something may be answered at once, so the loop has heard of it before: raft ends the process when
/// it is elected while it takes its own log for unwritten.
#[test]
fn the_loop_hears_of_a_sync_before_anybody_else() {
    /// Each message that left, and how many inputs waited for the loop by then.
    #[derive(Default)]
    struct Looking {
        node: std::sync::OnceLock<NodeHandle>,
        sent: Mutex<Vec<(Message, usize)>>,
    }

    impl PeerSink for Looking {
        fn send(&self, messages: Vec<Message>) {
            let waiting = self.node.get().map_or(0, |node| node.0.inbox.len());
            self.sent.lock().extend(messages.into_iter().map(|m| (m, waiting)));
        }
    }

    let disk = MemDisk::new(1);
    let members = [7, 8, 9].map(|id| Member { id, ..Default::default() }).to_vec();
    disk.found(&SETTINGS, &BootstrapPlan { cluster_id: 1, member_id: 7, members, ..Default::default() }).expect("it is founded");
    let (peers, time) = (Arc::<Looking>::default(), Arc::<ManualClock>::default());
    let (identity, life) = (Identity { cluster: 1, member: 7 }, Incarnation { number: 1, seed: 5 });
    let clock = Clock::manual(time.clone());
    let mut node = SteppedNode::start(&disk, &SETTINGS, identity, life, clock, peers.clone(), |_| Box::new(())).expect("it starts");
    let _ = peers.node.set(node.handle().clone());
    let mut waited = Vec::new();
    for beat in 1..100 {
        let now = SETTINGS.heartbeat * beat;
        time.set(now, now);
        node.tick();
        for _ in 0..10 {
            node.step_loop(100);
            node.step_log();
            for (m, inputs) in std::mem::take(&mut *peers.sent.lock()) {
                match m.get_msg_type() {
                    MessageType::MsgRequestPreVote => {
                        let mut answer = Message { from: m.to, to: 7, term: m.term, ..Default::default() };
                        answer.set_msg_type(MessageType::MsgRequestPreVoteResponse);
                        node.handle().peer_messages(vec![answer]).expect("it is taken");
                    }
                    MessageType::MsgRequestVote => waited.push(inputs),
                    _ => {}
                }
            }
        }
    }
    assert!(waited.len() > 3 && waited.iter().all(|inputs| *inputs > 0), "requests for votes left with {waited:?} inputs waiting");
}

/// Of forwarded proposals those that are none, or have no command that this build knows, do not get into an entry; the others do.
#[test]
fn what_is_no_proposal_is_not_forwarded_into_an_entry() {
    use prost::Message as _;
    let mut world = World::new(10);
    let before = world.node.handle().store().revision();
    let put = Put { key: "f".into(), value: "1".into(), ..Default::default() };
    let sound =
        quorate_proto::entry::Proposal { origin: 8, command: Some(Command { op: Some(Op::Put(put)) }), ..Default::default() };
    let unknown = quorate_proto::entry::Proposal { origin: 8, command: Some(Command::default()), ..Default::default() };
    let proposals = [b"\xff\xff".to_vec(), unknown.encode_to_vec(), Vec::new(), sound.encode_to_vec()];
    let id = quorate_proto::peer::BatchId { term: world.node.handle().status().term, number: 1, ..Default::default() };
    world.node.handle().forwarded(2, id, proposals.map(Into::into).to_vec()).expect("the leader takes them");
    world.step(true);
    assert_eq!(world.node.handle().store().revision(), before + 1);
}

#[test]
fn first_request_after_a_pause_is_not_dropped_as_late() {
    let mut world = World::new(10);
    world.now += Duration::from_secs(60);
    world.time.set(world.now, world.now);
    let put = Put { key: "k".into(), ..Default::default() };
    let mut waiting = world.node.propose(Command { op: Some(Op::Put(put)) }).unwrap();
    // The loop takes its events, then ticks, and only then proposes.
    let mut main = world.node.main.lock();
    while let Ok(event) = main.inbox.try_recv() {
        main.take(event);
    }
    drop(main);
    world.node.tick();
    world.step(true);
    assert!(matches!(waiting.poll(), Some(Answered::Applied(_))));
}
