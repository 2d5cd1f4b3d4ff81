use super::*;

const MAX_ENTRY_BYTES: usize = 16 << 20;

fn lone() -> RaftDriver {
    let conf = ConfState { voters: vec![1], ..Default::default() };
    let state = raft::eraftpb::HardState { term: 1, commit: 1, ..Default::default() };
    let store = LogStore::new(state, conf, (1, 1), Vec::new(), 1 << 20);
    let settings = DriverSettings {
        id: 1,
        election_ticks: 10,
        heartbeat_ticks: 1,
        pre_vote: true,
        applied: 1,
        replay_end: 1,
        max_entry_bytes: MAX_ENTRY_BYTES,
        ancestry: Ancestry::new(9, 1, 1),
        seed: None,
    };
    RaftDriver::new(&settings, store, &slog::Logger::root(slog::Discard, slog::o!())).expect("a driver")
}

fn leader_of_two() -> RaftDriver {
    leader_of(ConfState { voters: vec![1, 2], ..Default::default() })
}

/// A leader, by the votes of 2 and 3; what it sends is thrown away.
fn leader_of(conf: ConfState) -> RaftDriver {
    let state = raft::eraftpb::HardState { term: 1, commit: 1, ..Default::default() };
    let store = LogStore::new(state, conf, (1, 1), Vec::new(), 1 << 20);
    let settings = DriverSettings {
        id: 1,
        election_ticks: 10,
        heartbeat_ticks: 1,
        pre_vote: false,
        applied: 1,
        replay_end: 1,
        max_entry_bytes: MAX_ENTRY_BYTES,
        ancestry: Ancestry::new(9, 1, 1),
        seed: None,
    };
    let mut driver = RaftDriver::new(&settings, store, &slog::Logger::root(slog::Discard, slog::o!())).expect("a driver");
    driver.campaign();
    settle(&mut driver);
    for id in [2, 3] {
        let mut vote = from_two(MessageType::MsgRequestVoteResponse, &driver);
        vote.from = id;
        driver.step(vote);
    }
    settle(&mut driver);
    assert!(driver.is_leader());
    driver
}

fn from_two(kind: MessageType, driver: &RaftDriver) -> Message {
    let mut message = Message { from: 2, to: 1, term: driver.term(), ..Default::default() };
    message.set_msg_type(kind);
    message
}

#[test]
fn leader_answers_the_rejection_of_a_follower_of_unknown_descent_with_a_snapshot() {
    let mut driver = leader_of_two();
    let position = quorate_proto::state::Epoch { term: driver.term(), id: 0, last_index: 2 };
    let stamp =
        quorate_proto::peer::HistoryStamp { origin: 9, committed: Some(position), epochs: vec![position], ..Default::default() };
    let mut rejection = from_two(MessageType::MsgAppendResponse, &driver);
    (rejection.reject, rejection.index, rejection.history) = (true, 1, stamp.encode_to_vec().into());
    assert!(driver.admit(&rejection));
    driver.step(rejection);
    assert!(driver.ready().send.is_empty() && driver.store().snapshot_state().wanted);
}

#[test]
fn member_that_withholds_its_campaign_tells_a_candidate_its_higher_term() {
    let mut driver = leader_of_two();
    driver.step_down();
    driver.histories.catch_up_target = Some((driver.term(), 9));
    let request = Message { term: driver.term() - 1, ..from_two(MessageType::MsgRequestVote, &driver) };
    driver.step(request);
    let responses: Vec<_> = driver.raw.raft.msgs.iter().map(|message| (message.to, message.term, message.reject)).collect();
    assert_eq!(responses, [(2, driver.term(), true)]);
}

#[test]
fn leader_reports_the_match_index_of_each_other_voter() {
    let mut driver = leader_of(ConfState { voters: vec![1, 2, 3, 4, 5], learners: vec![6], ..Default::default() });
    for n in 0..9u8 {
        assert!(driver.propose(Bytes::from(vec![n])));
    }
    settle(&mut driver);
    let last = driver.last().0;
    for (id, behind) in [(2, 9), (3, 1), (4, 0), (5, 2), (6, 0)] {
        let mut has = from_two(MessageType::MsgAppendResponse, &driver);
        (has.from, has.index) = (id, last - behind);
        driver.step(has);
    }
    settle(&mut driver);
    let mut voters = driver.voters();
    voters.sort_unstable();
    assert_eq!((driver.committed(), voters), (last - 1, vec![(2, last - 9), (3, last - 1), (4, last), (5, last - 2)]));
}

/// A read request without the entry that holds its context is dropped; raft would take it for granted and end the process.
#[test]
fn a_read_request_without_a_context_is_dropped() {
    let mut driver = leader_of_two();
    let mut done = from_two(MessageType::MsgAppendResponse, &driver);
    done.index = driver.raw.raft.raft_log.last_index();
    driver.step(done);
    settle(&mut driver);
    assert!(driver.may_serve_reads(), "before, raft drops read requests unread");
    driver.step(from_two(MessageType::MsgReadIndex, &driver));
    assert_eq!(driver.raw.raft.pending_read_count(), 0);
}

/// A member that answers a heartbeat as others do has given up the snapshot it asked for: it is sent entries again.
#[test]
fn a_wish_for_a_snapshot_ends_with_a_plain_answer() {
    let mut driver = leader_of_two();
    driver.raw.raft.mut_prs().get_mut(2).expect("a peer").pending_request_snapshot = 7;
    driver.step(from_two(MessageType::MsgHeartbeatResponse, &driver));
    assert_eq!(driver.raw.raft.prs().get(2).expect("a peer").pending_request_snapshot, raft::INVALID_INDEX);
}

/// Makes everything handed to the log durable, round by round, and returns the groups and the committed entries.
fn settle(driver: &mut RaftDriver) -> (Vec<Group>, Vec<Entry>) {
    let (mut groups, mut committed) = (Vec::new(), Vec::new());
    loop {
        let effects = driver.ready();
        committed.extend(effects.committed);
        if effects.log.is_empty() {
            return (groups, committed);
        }
        for write in effects.log {
            driver.persisted(write.group.number);
            groups.push(write.group);
        }
    }
}

/// A new commit index alone is not written: it rides on the next group, nothing counts as being written meanwhile, and every
/// proposal costs one group.
#[test]
fn commit_index_rides_along() {
    let mut driver = lone();
    driver.campaign();
    let (groups, _) = settle(&mut driver);
    assert!(driver.is_leader() && groups.iter().all(|g| g.must_sync));
    for i in 0..3u8 {
        let before = driver.committed();
        assert!(driver.propose(Bytes::from(vec![i])));
        let (groups, committed) = settle(&mut driver);
        assert_eq!((groups.len(), committed.len(), driver.writing()), (1, 1, 0));
        assert_eq!(groups[0].hard_state.map(|h| h.commit), Some(before), "the group carries what was committed before it");
        assert_eq!(driver.committed(), before + 1);
    }
}

/// That a change of members is committed is written and synced at once: whoever comes back from a power cut counts quorums by it.
#[test]
fn the_commit_of_a_change_of_members_is_written() {
    let mut driver = lone();
    driver.campaign();
    settle(&mut driver);
    let added = raft::eraftpb::ConfChangeSingle { change_type: raft::eraftpb::ConfChangeType::AddLearnerNode.into(), node_id: 2 };
    assert!(driver.propose_change(&ConfChangeV2 { changes: vec![added], ..Default::default() }));
    let (groups, committed) = settle(&mut driver);
    let index = committed.iter().find(|e| e.get_entry_type() == EntryType::EntryConfChangeV2).expect("it is committed").index;
    let last = groups.last().expect("a group");
    assert_eq!((last.must_sync, last.hard_state.map(|h| h.commit)), (true, Some(index)));
}

/// The answer of a leader to read requests of a voter, in the next thing it sends.
fn answers(driver: &mut RaftDriver, from: u64) -> usize {
    let mut request = read_index::request(b"context1".to_vec(), 1);
    (request.from, request.to) = (from, 1);
    driver.step(request);
    let sent = driver.ready().send;
    sent.iter().filter(|m| m.get_msg_type() == MessageType::MsgReadIndexResp && m.to == from).count()
}

/// Of three voters the one that asks and the leader are a quorum: it is answered at once. Of four they are not, and a learner's word
/// never counts.
#[test]
fn a_voter_that_asks_confirms_the_leader() {
    for (voters, learners, from, at_once) in [
        (vec![1, 2], vec![], 2, 1),
        (vec![1, 2, 3], vec![], 2, 1),
        (vec![1, 2, 3, 4], vec![], 2, 0),
        (vec![1, 2, 3], vec![4], 4, 0),
    ] {
        let mut driver = leader_of(ConfState { voters, learners, ..Default::default() });
        assert_eq!(answers(&mut driver, from), 0, "before its term's first commit a leader cannot tell");
        for id in [2, 3] {
            let mut done = from_two(MessageType::MsgAppendResponse, &driver);
            (done.from, done.index) = (id, driver.raw.raft.raft_log.last_index());
            driver.step(done);
        }
        settle(&mut driver);
        assert!(driver.may_serve_reads());
        assert_eq!(answers(&mut driver, from), at_once);
    }
}

/// A commit index that arrives while a group is being written is settled by that group's end.
#[test]
fn commit_during_a_write() {
    let mut driver = lone();
    driver.campaign();
    settle(&mut driver);
    assert!(driver.propose(Bytes::from_static(b"a")));
    let first = driver.ready().log.pop().expect("a group").group.number;
    assert!(driver.propose(Bytes::from_static(b"b")));
    let second = driver.ready().log.pop().expect("a group").group.number;
    driver.persisted(first);
    assert!(driver.ready().log.is_empty());
    assert!(second < driver.handed, "the new commit index had a ready of its own");
    assert_eq!(driver.writing(), 1, "which the log does not write");
    driver.persisted(second);
    assert_eq!(driver.writing(), 0);
}

/// A heartbeat is answered while the log still writes entries, but not before the term it speaks of is on disk.
#[test]
fn heartbeats_are_answered_without_waiting_for_entries() {
    let conf = ConfState { voters: vec![1, 2, 3], ..Default::default() };
    let state = raft::eraftpb::HardState { term: 1, commit: 1, ..Default::default() };
    let store = LogStore::new(state, conf, (1, 1), Vec::new(), 1 << 20);
    let settings = DriverSettings {
        id: 2,
        election_ticks: 10,
        heartbeat_ticks: 1,
        pre_vote: true,
        applied: 1,
        replay_end: 1,
        max_entry_bytes: MAX_ENTRY_BYTES,
        ancestry: Ancestry::new(9, 1, 1),
        seed: None,
    };
    let mut driver = RaftDriver::new(&settings, store, &slog::Logger::root(slog::Discard, slog::o!())).unwrap();
    let message = |kind: MessageType| {
        let mut message = Message { from: 1, to: 2, term: 2, ..Default::default() };
        message.set_msg_type(kind);
        message
    };
    let answers = |messages: &[Message]| messages.iter().filter(|m| m.get_msg_type() == MessageType::MsgHeartbeatResponse).count();
    driver.step(message(MessageType::MsgHeartbeat));
    let first = driver.ready();
    assert_eq!(answers(&first.send), 0, "the new term is not on disk");
    assert_eq!(first.log.iter().map(|w| answers(&w.after)).sum::<usize>(), 1);
    driver.persisted(first.log.last().expect("the term is written").group.number);
    let mut append = message(MessageType::MsgAppend);
    (append.index, append.log_term) = (1, 1);
    append.set_entries(vec![Entry { index: 2, term: 2, data: Bytes::from_static(b"a"), ..Default::default() }]);
    driver.step(append);
    assert_eq!(driver.ready().log.len(), 1, "the disk is at work");
    assert_eq!((driver.writing(), driver.last().0), (1, 2));
    driver.step(message(MessageType::MsgHeartbeat));
    let next = driver.ready();
    assert_eq!((answers(&next.send), next.log.len()), (1, 0));
}

/// A member whose apply stands still takes no more than a bound of entries, answers heartbeats all the while, and takes entries again
/// once apply goes on.
#[test]
fn a_follower_whose_apply_stands_still_takes_a_bounded_part() {
    let conf = ConfState { voters: vec![1, 2, 3], ..Default::default() };
    let state = raft::eraftpb::HardState { term: 2, commit: 1, ..Default::default() };
    let store = LogStore::new(state, conf, (1, 1), Vec::new(), 1 << 20);
    let settings = DriverSettings {
        id: 2,
        election_ticks: 10,
        heartbeat_ticks: 1,
        pre_vote: true,
        applied: 1,
        replay_end: 1,
        max_entry_bytes: MAX_ENTRY_BYTES,
        ancestry: Ancestry::new(9, 1, 1),
        seed: None,
    };
    let mut driver = RaftDriver::new(&settings, store, &slog::Logger::root(slog::Discard, slog::o!())).unwrap();
    let data = Bytes::from(vec![7; 1 << 20]);
    let append = |driver: &mut RaftDriver| {
        let (last, term) = driver.last();
        let mut message = Message { from: 1, to: 2, term: 2, index: last, log_term: term, commit: last, ..Default::default() };
        message.set_msg_type(MessageType::MsgAppend);
        message.set_entries(vec![Entry { index: last + 1, term: 2, data: data.clone(), ..Default::default() }]);
        driver.step(message);
        settle(driver);
        driver.last().0 > last
    };
    let most = MAX_ENTRY_BYTES / data.len() + 2;
    let taken = (0..2 * most).take_while(|_| append(&mut driver)).count();
    assert!((most / 2..=most).contains(&taken), "{taken} entries of 1 MiB were taken");
    let mut heartbeat = Message { from: 1, to: 2, term: 2, ..Default::default() };
    heartbeat.set_msg_type(MessageType::MsgHeartbeat);
    driver.step(heartbeat);
    let answers = driver.ready().send;
    assert!(answers.iter().any(|m| m.get_msg_type() == MessageType::MsgHeartbeatResponse));
    driver.applied(10);
    assert!(append(&mut driver), "it takes entries again");
}

/// A new leader commits nothing until a quorum has its own first entry, which follows the uncommitted ones.
#[test]
fn follower_takes_uncommitted_entries_beyond_its_limit() {
    let mut driver = leader_of_two();
    let (data, term) = (Bytes::from(vec![7; 1 << 20]), driver.term() + 1);
    driver.applied(driver.committed());
    while !driver.is_full() {
        assert!(driver.propose(data.clone()));
        settle(&mut driver);
    }
    let (last, log_term) = driver.last();
    assert!(last < 20, "{last} entries of 1 MiB were proposed");
    let mut append = Message { from: 2, to: 1, term, index: last, log_term, ..Default::default() };
    append.set_msg_type(MessageType::MsgAppend);
    append.set_entries(vec![Entry { index: last + 1, term, ..Default::default() }]);
    driver.step(append);
    assert_eq!(driver.last(), (last + 1, term));
}

/// Returns a driver whose applier replays the WAL up to entry 5. Its log is committed, and ends at `last`.
fn replaying(voters: Vec<u64>, last: u64) -> RaftDriver {
    let conf = ConfState { voters, ..Default::default() };
    let state = raft::eraftpb::HardState { term: 1, commit: last, ..Default::default() };
    let entries = (5..=last).map(|index| crate::node::log_store::entry(index, 1, b"a")).collect();
    let settings = DriverSettings {
        id: 1,
        election_ticks: 10,
        heartbeat_ticks: 1,
        pre_vote: true,
        applied: 1,
        replay_end: 5,
        max_entry_bytes: MAX_ENTRY_BYTES,
        ancestry: Ancestry::new(9, 1, last),
        seed: None,
    };
    let store = LogStore::new(state, conf, (1, 1), entries, 0);
    RaftDriver::new(&settings, store, &slog::Logger::root(slog::Discard, slog::o!())).unwrap()
}

/// The entries that a start has left on disk may change the membership.
#[test]
fn no_election_during_a_replay() {
    let mut driver = replaying(vec![1], 6);
    assert_eq!(driver.ready().committed.iter().map(|entry| entry.index).collect::<Vec<_>>(), [6]);
    for (applied, leads) in [(4, false), (5, true)] {
        driver.applied(applied);
        (0..30).for_each(|_| driver.tick());
        driver.campaign();
        settle(&mut driver);
        assert_eq!(driver.is_leader(), leads);
    }
}

#[test]
fn replaying_member_votes_after_its_leader_stops_responding() {
    let mut driver = replaying(vec![1, 2, 3], 5);
    driver.raw.raft.become_follower(1, 2);
    let mut request = Message { from: 3, to: 1, term: 2, index: 5, log_term: 1, ..Default::default() };
    request.set_msg_type(MessageType::MsgRequestVote);
    for (ticks, vote) in [(5, 0), (5, 3)] {
        (0..ticks).for_each(|_| driver.tick());
        driver.raw.step(request.clone()).unwrap();
        assert_eq!(driver.raw.raft.vote, vote);
    }
}

/// A member that is offered leadership, or whose election timeout runs out, while its snapshot is being put in place waits for it.
#[test]
fn no_election_before_a_snapshot_is_in_place() {
    let settings = DriverSettings {
        id: 2,
        election_ticks: 10,
        heartbeat_ticks: 1,
        pre_vote: true,
        applied: 0,
        replay_end: 0,
        max_entry_bytes: MAX_ENTRY_BYTES,
        ancestry: Ancestry::new(9, 0, 0),
        seed: None,
    };
    let store = LogStore::new(Default::default(), ConfState::default(), (0, 0), Vec::new(), 1 << 20);
    let logger = slog::Logger::root(slog::Discard, slog::o!());
    let mut driver = RaftDriver::new(&settings, store, &logger).unwrap();
    let mut snapshot = Snapshot::default();
    let meta = snapshot.mut_metadata();
    (meta.index, meta.term) = (4, 2);
    meta.set_conf_state(ConfState { voters: vec![1, 2], ..Default::default() });
    let mut message = Message { from: 1, to: 2, term: 2, ..Default::default() };
    message.set_msg_type(MessageType::MsgSnapshot);
    message.set_snapshot(snapshot);
    driver.step(message);
    let effects = driver.ready();
    assert!(effects.snapshot.is_some());
    let number = effects.log.last().unwrap().group.number;
    driver.persisted(number);

    let offer = || {
        let mut offer = Message { from: 1, to: 2, term: 2, ..Default::default() };
        offer.set_msg_type(MessageType::MsgTimeoutNow);
        offer
    };
    driver.step(offer());
    (0..50).for_each(|_| driver.tick());
    assert_eq!(driver.term(), 2);
    driver.applied(4);
    driver.step(offer());
    assert_eq!(driver.term(), 3, "it stands now");
}

fn leader_removing_its_follower() -> RaftDriver {
    let mut driver = leader_of_two();
    let mut step = raft::eraftpb::ConfChangeSingle { node_id: 2, ..Default::default() };
    step.set_change_type(ConfChangeType::RemoveNode);
    assert!(driver.propose_change(&ConfChangeV2 { changes: vec![step], ..Default::default() }));
    settle(&mut driver);
    driver
}

#[test]
fn last_voter_stores_the_commit_of_a_removal_before_it_takes_effect() {
    let mut driver = leader_removing_its_follower();
    let index = driver.last().0;
    driver.step(Message { index, ..from_two(MessageType::MsgAppendResponse, &driver) });
    let first = driver.ready();
    driver.tick();
    assert!([&first, &driver.ready()].iter().all(|effects| effects.send.is_empty() && effects.committed.is_empty()));
    let group = &first.log[0].group;
    assert!(group.must_sync && group.hard_state.unwrap().commit == index && !driver.has_ready() && driver.waits_for_log());
    driver.persisted(group.number);
    assert!(driver.has_ready());
    assert_eq!(driver.ready().committed.last().unwrap().index, index);
}

#[test]
fn last_voter_votes_for_the_leaving_one_only_if_that_has_a_longer_log() {
    let mut driver = leader_removing_its_follower();
    driver.step_down();
    driver.raw.raft.pre_vote = true;
    let (last, log_term) = driver.last();
    for (index, vote) in [(last, 1), (last + 1, 2)] {
        driver.step(Message { index, log_term, term: log_term + 1, ..from_two(MessageType::MsgRequestVote, &driver) });
        assert_eq!(driver.raw.raft.vote, vote);
    }
}

/// Draws each field from a few values around the log's end, so that many messages get past Raft's first checks.
#[test]
fn no_peer_message_panics() {
    use rand::{RngExt, SeedableRng};
    for seed in 0..3000 {
        let random = &mut rand::rngs::StdRng::seed_from_u64(seed);
        let mut driver = leader_of(ConfState { voters: vec![1, 2, 3], ..Default::default() });
        for _ in 0..40 {
            let (term, last) = driver.log_end();
            let mut near = |value: u64| match random.random_range(0..20) {
                0 => 0,
                1 => u64::MAX,
                2..12 => value,
                _ => value.saturating_add_signed(random.random_range(-2..=2)),
            };
            let mut message = Message { from: near(2).max(2), to: 1, term: near(driver.term()), ..Message::default() };
            (message.index, message.log_term, message.reject_hint) = (near(last), near(term), near(last));
            (message.commit, message.commit_term, message.request_snapshot) = (near(last), near(term), near(0));
            let entry =
                |offset| Entry { index: near(message.index.wrapping_add(offset)), term: near(message.term), ..Entry::default() };
            let entries: Vec<_> = (1..3).map(entry).collect();
            let metadata = message.mut_snapshot().mut_metadata();
            (metadata.index, metadata.term) = (near(last.wrapping_add(1)), near(term));
            metadata.set_conf_state(ConfState { voters: vec![near(1), near(2), near(3)], ..ConfState::default() });
            message.entries = entries[..random.random_range(0..3)].to_vec();
            (message.msg_type, message.reject) = (random.random_range(0..20), random.random());
            let description = format!("seed {seed}: {message:?}");
            let step = || {
                driver.step(message);
                (0..random.random_range(0..4)).for_each(|_| driver.tick());
                settle(&mut driver);
                driver.applied(driver.committed());
            };
            assert!(std::panic::catch_unwind(std::panic::AssertUnwindSafe(step)).is_ok(), "{description}");
        }
    }
}

#[test]
fn lone_voter_sends_its_learner_nothing_before_its_term_is_durable() {
    let mut driver = lone();
    let learner = raft::eraftpb::ConfChangeSingle { change_type: ConfChangeType::AddLearnerNode.into(), node_id: 2 };
    driver.apply_change(&ConfChangeV2 { changes: vec![learner], ..Default::default() }).unwrap();
    driver.campaign();
    driver.tick();
    let effects = driver.ready();
    assert!(driver.is_leader() && effects.send.is_empty() && !effects.log[0].after.is_empty());
}
