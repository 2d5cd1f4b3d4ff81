use super::*;

/// A transport without a node, and its link to a member that has no address.
fn link() -> (super::super::Transport, Arc<RemotePeer>) {
    let home = tokio::runtime::Handle::current();
    let peers = super::super::Transport::new(super::super::PeerSettings {
        cluster_id: 1,
        member_id: 7,
        election: Duration::from_secs(1),
        snapshot_rate: None,
        compresses_entries: false,
        dial: Arc::new(super::super::dial::PlainDial),
        speaks: Default::default(),
        data_dir: Default::default(),
        home: home.clone(),
        bulk: home,
    });
    let link = RemotePeer::open(peers.inner.clone(), 8, Vec::new());
    peers.inner.links.store(Arc::new([(8, link.clone())].into()));
    (peers, link)
}

#[tokio::test]
async fn links_that_are_updated_during_a_stop_are_dropped() {
    let (peers, _link) = link();
    let updated = (**peers.inner.links.load()).clone();
    peers.stop();
    peers.inner.set_links(updated);
    assert!(peers.inner.links.load().is_empty());
}

/// A leader that cannot be connected to was not asked for a change of members, so somebody may ask it again.
#[tokio::test]
async fn who_cannot_be_reached_was_not_asked() {
    let (peers, link) = link();
    // Its lines are up; what is dialed for the question goes to a port that nobody listens at.
    let nobody = std::net::TcpListener::bind("127.0.0.1:0").and_then(|l| l.local_addr()).expect("a port");
    let url = format!("http://{nobody}");
    *link.calls.lock() = Some(connect_later(&link.inner.dial, &url, Duration::from_secs(1)));
    *link.connected.lock() = Some((Instant::now(), String::new()));
    let asked = peers.ask_change(8, Default::default(), true, Duration::from_secs(5)).await;
    assert_eq!(asked.expect_err("nobody is there"), super::super::NoAnswer::NotAsked);
}

/// An answer that came while this process stood still counts, though the time for it is over when it is read.
#[tokio::test]
async fn an_answer_that_waited_is_one() {
    use std::io::{Read, Write};
    const SILENCE: Duration = Duration::from_millis(250);
    const PAUSES: usize = 6;
    let (_peers, link) = link();
    let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = listener.local_addr().expect("its address");
    let (asked, mut was_asked) = tokio::sync::mpsc::unbounded_channel();
    let (stands, stood) = std::sync::mpsc::channel();
    let (go_on, may_go_on) = std::sync::mpsc::channel();
    // The peer answers each question while this thread stands still, and lets it go on long after.
    let peer = std::thread::spawn(move || {
        let (mut stream, _) = listener.accept().expect("a line");
        for _ in 0..PAUSES {
            let mut question = [1; 4];
            stream.read_exact(&mut question).expect("a question");
            assert_eq!(question, [0; 4]);
            asked.send(()).expect("somebody waits");
            stood.recv().expect("it stands still");
            stream.write_all(&[0; 4]).expect("an answer");
            std::thread::sleep(SILENCE * 2);
            go_on.send(()).expect("somebody waits");
        }
        // A question may be under way: a line closed before it is read would be reset.
        stream.shutdown(std::net::Shutdown::Write).expect("the line is up");
        stream.read_to_end(&mut Vec::new()).expect("questions until the other end is closed");
    });
    let stream = tokio::net::TcpStream::connect(address).await.expect("the peer listens");
    let session = link.control.outbox.open();
    let pauses = async {
        while was_asked.recv().await.is_some() {
            stands.send(()).expect("the peer waits");
            may_go_on.recv().expect("the peer lets go");
        }
    };
    let (why, ()) = tokio::join!(link.talk(ChannelKind::Control, session, FramedStream::new(Box::new(stream)), SILENCE), pauses);
    assert_eq!(why.expect("the line holds"), CLOSED);
    peer.join().expect("the peer saw all of it");
}

/// What is written by hand is an envelope.
#[test]
fn an_envelope_is_encoded_in_place() {
    let messages = [3, 70_000].map(|index| Message { index, ..Default::default() });
    let proposals = [Bytes::from_static(b"one"), Bytes::from(vec![1; 300])];
    let mut out = BytesMut::new();
    let id = Some(BatchId { term: 1, life: 2, number: 4, floor: 3 });
    encode(&messages, &(id, proposals.to_vec()), &mut out);
    let envelope = Envelope::decode(out.freeze()).expect("an envelope");
    let decoded: Vec<_> = envelope.messages.into_iter().map(|m| Message::decode(m).expect("a message").index).collect();
    assert_eq!((decoded, envelope.proposals, envelope.batch), (vec![3, 70_000], proposals.to_vec(), id));
}

/// People hear of each reason once until the connection holds again: a peer that was down at first may refuse us for good later.
#[test]
fn each_reason_is_told_once() {
    let mut turns = ReconnectBackoff::first();
    let told = ["connection refused", "connection refused", "bad certificate", "connection refused", "bad certificate"]
        .map(|reason| turns.over(None, reason));
    assert_eq!(told, [true, false, true, false, false]);
    let held = Some(LASTING * 2);
    assert!(turns.over(held, "bad certificate") && turns.over(None, "connection refused"));
    let new = (0..100).filter(|at| turns.over(None, &at.to_string())).count();
    assert_eq!(new, MAX_TOLD - 2, "reasons that are never the same fill no log");
}

/// Each address has its turn, however long the others took to be given up; after a session that lasted it begins anew.
#[test]
fn every_address_has_its_turn() {
    let urls = ["a", "b", "c"].map(String::from);
    let mut turns = ReconnectBackoff::first();
    let mut tried = Vec::new();
    for _ in 0..6 {
        tried.extend(turns.address(&urls).cloned());
        // An address that nobody answers at costs as long as it takes to connect, which is no session.
        turns.over(None, "connection refused");
        turns.next(false);
    }
    assert_eq!(tried, ["a", "b", "c", "a", "b", "c"]);
    assert_eq!(turns.pause, LAST_PAUSE);
    assert!(!turns.over(Some(Duration::from_secs(1)), "connection refused"), "a session that breaks at once is no better");
    turns.next(false);
    assert_eq!(turns.pause, LAST_PAUSE);
    assert!(turns.over(Some(Duration::from_secs(6)), "connection refused"));
    assert_eq!((turns.attempt, turns.pause), (0, FIRST_PAUSE));
    turns.next(true);
    assert_eq!(turns.pause, FIRST_PAUSE);
    assert_eq!(ReconnectBackoff::first().address(&[]), None);
}
