//! A disk without space: writes wait, nothing is torn, and everything goes on once there is space.
//!
//! The disk is a small tmpfs in a mount namespace of its own; its files are reached through the namespace's holder.

use bytes::Bytes;
use process_tests::cluster::{Cluster, Writer, small_cluster, written};
use process_tests::crash::check::Ledger;
use process_tests::crash::load::{self, Ask, Client, End, Load, Record, Request};
use process_tests::crash::server::Start;
use process_tests::runtime;
use process_tests::small_disk::SmallDisk;
use quorate_core::engine::{Batch, ColumnFamilyId, Engine, EngineError, RocksEngine, RocksOptions};
use std::io::{BufRead, BufReader, Write};
use std::time::{Duration, Instant};

fn start_on(disk: &SmallDisk) -> Start {
    Start { wrapper: disk.wrapper(), ..Start::at(&disk.path().join("data")).small() }
}

fn wait_for(what: &str, mut holds: impl FnMut() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(60);
    while !holds() {
        assert!(Instant::now() < deadline, "waited in vain for {what}");
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// Asks until it is answered, and adds every try to the record.
async fn insist(server: &harness::Member, client: &mut Client, record: &mut Record, tick: &mut u64, ask: Ask) {
    let deadline = Instant::now() + Duration::from_secs(60);
    loop {
        let end = client.ask(&ask).await;
        let answered = matches!(end, End::Answered(_));
        record.requests.push(Request { client: 99, sent: *tick, done: *tick + 1, ask: ask.clone(), end });
        *tick += 2;
        if answered {
            return;
        }
        assert!(Instant::now() < deadline, "no answer to {ask:?}: {:?}; the log:\n{}", record.requests.last(), server.log());
    }
}

#[test]
#[ignore = "needs root with CAP_SYS_ADMIN, to mount a tmpfs"]
fn a_full_disk() {
    let small = SmallDisk::new("24m");
    let runtime = runtime();
    let mut ledger = Ledger::default();
    let load = Load { clients: 4, requests: 60, keys: 30, value: 1500, life: 1, compact_to: 0 };
    let mut server = start_on(&small).serve();
    let record = runtime.block_on(load::run(&server.client, load, 1));
    runtime.block_on(ledger.check(&server.client, &record)).expect("life with space");

    // Writes wait, reads do not, and the log says why.
    small.fill();
    let mut record = runtime.block_on(load::run(&server.client, Load { life: 2, requests: 500, ..load }, 1));
    assert!(
        record.requests.iter().any(|r| matches!(r.end, End::Unanswered(_))),
        "the disk never was full: {} answers",
        record.answered()
    );
    wait_for("a word on the full disk", || server.log().contains("the disk is full"));
    assert!(server.exit_status().is_none(), "a full disk ended the server; its log:\n{}", server.log());
    runtime.block_on(async {
        let mut client = Client::connect(&server.client).await.expect("it serves");
        let end = client.ask(&Ask::Read { key: Bytes::from_static(b"key-001") }).await;
        assert!(matches!(end, End::Answered(_)), "a read on a full disk: {end:?}");
    });

    // With space again, what waited goes on; deletions and compactions too.
    small.free();
    let mut tick = 1 << 40;
    runtime.block_on(async {
        let mut client = Client::connect(&server.client).await.expect("it serves");
        insist(
            &server,
            &mut client,
            &mut record,
            &mut tick,
            Ask::Put { key: "key-001".into(), value: "there is space".into(), lease: 0 },
        )
        .await;
        for number in 2..10 {
            insist(&server, &mut client, &mut record, &mut tick, Ask::Delete { key: format!("key-{number:03}").into() }).await;
        }
        let revision = ledger.revision() - 1;
        insist(&server, &mut client, &mut record, &mut tick, Ask::Compact { revision }).await;
    });
    wait_for("the compaction", || server.log().contains("finished scheduled compaction"));
    server.kill();
    let mut server = start_on(&small).serve();
    runtime.block_on(ledger.check(&server.client, &record)).expect("after the full disk");

    // Killed on a full disk, started on it: it serves or says why not; with space it serves.
    small.fill();
    let record = runtime.block_on(load::run(&server.client, Load { life: 3, requests: 500, ..load }, 1));
    server.kill();
    let mut again = start_on(&small).spawn();
    if let Err(status) = again.wait_ready() {
        let log = again.log();
        assert_eq!(status.code(), Some(5), "the log:\n{log}");
        assert!(log.contains("o space left"), "the log does not say that the disk is full:\n{log}");
        println!("on a full disk: {}", log.lines().last().unwrap_or_default());
    }
    again.kill();
    small.free();
    let server = start_on(&small).serve();
    runtime.block_on(ledger.check(&server.client, &record)).expect("after a death on a full disk");
}

/// Three members whose disks run full and get space again serve again, though nobody starts them anew, and have all that was
/// acknowledged, in memory and on disk.
#[test]
#[ignore = "needs root with CAP_SYS_ADMIN, to mount a tmpfs"]
fn full_disks_of_a_whole_cluster() {
    let disks = (0..3).map(|_| SmallDisk::new("24m")).collect::<Vec<_>>();
    let runtime = runtime();
    let mut group = small_cluster(3);
    let list = group.list(&[0, 1, 2]);
    // With the log elsewhere it is the rows, and so RocksDB, that find no space.
    let logs: Vec<_> = (0..3).map(|at| group.scratch.path().join(format!("log{at}")).display().to_string()).collect();
    let start = |group: &mut Cluster| {
        (0..3).for_each(|at| group.spawn(at, &["--initial-cluster", &list, "--wal-dir", &logs[at]], None));
        (0..3).for_each(|at| group.ready(at));
    };
    disks.iter().enumerate().for_each(|(at, disk)| group.members[at].dir = disk.outside("data"));
    start(&mut group);
    let endpoints: Vec<_> = group.members.iter().map(|place| place.client.clone()).collect();
    let writer = Writer::start(endpoints.clone(), 0);
    writer.more(100);
    disks.iter().for_each(SmallDisk::fill);
    (0..3).for_each(|at| wait_for("a word on the full disk", || group.log(at).contains("the disk is full")));
    disks.iter().for_each(SmallDisk::free);
    for at in 0..3 {
        wait_for("rows that are written again", || {
            let log = group.log(at);
            assert!(!log.contains("stopping this member"), "m{at} ended itself; its log:\n{log}");
            log.contains("checkpoints resumed after the disk was full")
        });
    }
    writer.more(500);
    let told = writer.finish();
    let check = || {
        for endpoint in &endpoints {
            let found = runtime.block_on(written(endpoint, true));
            let lost: Vec<_> = told.iter().filter(|(number, revision)| found.get(number) != Some(revision)).collect();
            assert!(lost.is_empty(), "acknowledged, and not at {endpoint}: {lost:?}");
        }
    };
    check();
    (0..3).for_each(|at| group.kill(at));
    start(&mut group);
    check();
}

/// Returns true if `/readyz` of the member at `url` succeeds for `user_agent`.
fn is_ready(url: &str, user_agent: &str) -> bool {
    let address = url.trim_start_matches("http://");
    let mut stream = std::net::TcpStream::connect(address).expect("a connection");
    let request = format!("GET /readyz HTTP/1.1\r\nHost: {address}\r\nUser-Agent: {user_agent}\r\n\r\n");
    stream.write_all(request.as_bytes()).expect("a request");
    let mut status_line = String::new();
    BufReader::new(stream).read_line(&mut status_line).expect("a response");
    status_line.starts_with("HTTP/1.1 200")
}

#[test]
#[ignore = "needs root with CAP_SYS_ADMIN, to mount a tmpfs"]
fn full_members_report_it_and_pass_kubelet_probes_while_they_serve_reads() {
    use process_tests::crash::client::Client;
    for are_all_full in [true, false] {
        let disks: Vec<_> = (0..3).map(|_| SmallDisk::new("64m")).collect();
        let mut group = small_cluster(3);
        disks.iter().enumerate().for_each(|(at, disk)| group.members[at].dir = disk.outside("data"));
        let list = group.list(&[0, 1, 2]);
        (0..3).for_each(|at| group.spawn(at, &["--initial-cluster", &list], None));
        (0..3).for_each(|at| group.ready(at));
        let leader = group.leader();
        let full = if are_all_full { vec![0, 1, 2] } else { vec![(leader + 1) % 3] };
        let clients: Vec<_> = group.members.iter().map(|place| Client::new(&place.client)).collect();
        let is_reported = |at: usize| {
            clients[at].status().expect("a status").errors.iter().any(|error| error.starts_with(quorate_proto::DISK_FULL))
        };
        full.iter().for_each(|at| disks[*at].fill());
        // The value is larger than any preallocated WAL segment.
        let put =
            quorate_proto::etcdserverpb::PutRequest { key: "k".into(), value: vec![1u8; 1 << 20].into(), ..Default::default() };
        assert_eq!(clients[leader].call(clients[leader].kv().put(put)).is_err(), are_all_full);
        for &at in &full {
            wait_for("the status error", || is_reported(at));
            assert_eq!(is_ready(&group.members[at].client, "kube-probe/1.35"), are_all_full);
        }
        if are_all_full {
            assert!(!is_ready(&group.members[leader].client, "curl/8"));
        }
        full.iter().for_each(|at| disks[*at].free());
        wait_for("a status without the error", || !(0..3).any(is_reported));
    }
}

/// A member that is asked to stop while its disk is full stops, whether one delta waits for its checkpoint or so many that apply stands
/// still, and whether its log has space or not. Started with space again it has everything that was acknowledged.
#[test]
#[ignore = "needs root with CAP_SYS_ADMIN, to mount a tmpfs"]
fn stopping_on_a_full_disk() {
    // With the log elsewhere, so many writes of each of four clients: one delta is frozen, or apply waits for room for the third.
    for (log_apart, requests) in [(true, 11), (true, 100), (false, 200)] {
        let small = SmallDisk::new("24m");
        let apart = tempfile::tempdir().expect("a temporary folder");
        let start = match log_apart {
            true => start_on(&small).with(&["--wal-dir", apart.path().to_str().expect("a readable path")]),
            false => start_on(&small),
        };
        let case = format!("log apart: {log_apart}, requests: {requests}");
        let runtime = runtime();
        let mut ledger = Ledger::default();
        let load = Load { clients: 4, requests: 5, keys: 30, value: 1500, life: 1, compact_to: 0 };
        let mut server = start.serve();
        let record = runtime.block_on(load::run(&server.client, load, 1));
        runtime.block_on(ledger.check(&server.client, &record)).expect("life with space");
        small.fill();
        let record = runtime.block_on(load::run(&server.client, Load { life: 2, requests, ..load }, 1));
        wait_for("a word on the full disk", || server.log().contains("the disk is full"));
        let status = server.stop();
        assert!(status.success(), "{case}: it ended with {status}; its log:\n{}", server.log());
        drop(server);
        small.free();
        let server = start.serve();
        runtime.block_on(ledger.check(&server.client, &record)).unwrap_or_else(|e| panic!("{case}: {e}"));
    }
}

#[test]
#[ignore = "needs root with CAP_SYS_ADMIN, to mount a tmpfs"]
fn database_resumes_while_flushes_are_retried() {
    let small = SmallDisk::new("24m");
    let options = RocksOptions { write_buffer: 1 << 20, ..RocksOptions::default() };
    let engine = RocksEngine::open(&small.outside("db"), options).expect("a database");
    let mut batch = Batch::default();
    batch.put(ColumnFamilyId::Latest, "key", "value");
    engine.write(batch).expect("a write to the memtable");

    small.fill();
    for _ in 0..3 {
        assert!(matches!(engine.flush(), Err(EngineError::NoSpace(_))));
    }
    small.free();
    wait_for("a successful flush", || engine.flush().is_ok());

    drop(engine);
    let engine = RocksEngine::open(&small.outside("db"), options).expect("a database");
    assert_eq!(engine.get(ColumnFamilyId::Latest, b"key").expect("a read").as_deref(), Some(&b"value"[..]));
}

/// Writes five times the volume, spread over all keys, to a store at 85% of its quota.
#[test]
#[ignore = "needs root to mount a tmpfs"]
fn nearly_full_store_of_random_values_runs_on_a_volume_of_twice_its_quota() {
    use rand::{Rng, RngExt};
    const VALUE_BYTES: usize = 512 << 10;
    const KEYS: usize = 870;
    let small = SmallDisk::new("1g");
    let start = Start { small: false, ..start_on(&small) }.with(&["--quota-backend-bytes=536870912", "--quota-protection=on"]);
    let server = start.serve();
    let client = process_tests::crash::client::Client::new(&server.client);
    let (mut chance, mut value) = (process_tests::crash::chance(1, "values"), vec![0; 2 * VALUE_BYTES]);
    chance.fill_bytes(&mut value);
    for n in 0..5 * 2048 {
        let key = match n {
            ..KEYS => n,
            _ if n % 10 == 0 => chance.random_range(0..KEYS),
            _ => n % 20,
        };
        let value = value[n..n + VALUE_BYTES].to_vec().into();
        let put = quorate_proto::etcdserverpb::PutRequest { key: key.to_string().into(), value, ..Default::default() };
        client.call(client.kv().put(put)).unwrap_or_else(|error| panic!("put {n}: {error}\n{}", server.log()));
    }
    assert!(!server.log().contains("disk is full") && !server.log().contains("cannot free"), "{}", server.log());
}

/// The follower stops with the largest database and WAL that its quota allows.
#[test]
#[ignore = "needs root to mount a tmpfs"]
fn lagging_member_of_a_full_store_receives_a_snapshot_on_a_volume_of_four_times_its_quota() {
    use process_tests::crash::client::{Client, revision_of};
    use quorate_proto::etcdserverpb::{CompactionRequest, PutRequest};
    use rand::Rng;
    const QUOTA: usize = 256 << 20;
    const VALUE_BYTES: usize = 512 << 10;
    // Quota protection admits Kubernetes Leases up to 110% of the quota. The flag stands in for that.
    let (keys, quota) = (QUOTA / 100 * 110 / VALUE_BYTES, format!("--quota-backend-bytes={}", QUOTA / 100 * 112));
    let (small, mut group) = (SmallDisk::new("1g"), small_cluster(3));
    group.members[2].dir = small.outside("data");
    let list = group.list(&[0, 1, 2]);
    let flags = ["--initial-cluster", &list, &quota];
    for at in 0..3 {
        group.members[at].env("QUORATE_TEST_SIZES", "");
        group.spawn(at, &flags, None);
    }
    (0..3).for_each(|at| group.ready(at));
    let (writer, follower) = (Client::new(&group.members[0].client), Client::new(&group.members[2].client));
    let mut value = vec![0; VALUE_BYTES];
    process_tests::crash::chance(1, "values").fill_bytes(&mut value);
    let put = |key: String| {
        let put = PutRequest { key: key.into(), value: value.clone().into(), ..Default::default() };
        wait_for("a put", || writer.call(writer.kv().put(put.clone())).is_ok());
    };
    let remove = |prefix: &str| {
        let revision = revision_of(writer.delete_prefix(prefix).expect("a deletion").header);
        writer.call(writer.kv().compact(CompactionRequest { revision, physical: true })).expect("a compaction");
    };
    // Every twelfth value becomes garbage, which is just too little to be reclaimed.
    (0..keys).for_each(|n| put(format!("{}/{n}", if n % 12 == 0 { "dead" } else { "old" })));
    remove("dead/");
    (0..keys).step_by(12).for_each(|n| put(format!("old/{n}")));
    let has_caught_up = || {
        let expected = writer.hash(0).expect("a hash").hash;
        follower.hash(0).is_ok_and(|response| response.hash == expected)
    };
    wait_for("the follower's data", has_caught_up);
    group.stop(2);
    let [database, wal] = ["db", "wal"].map(|dir| {
        let files = std::fs::read_dir(group.dir(2).join("member").join(dir)).expect("a directory");
        files.map(|file| file.and_then(|file| file.metadata()).expect("a file").len() as usize).sum::<usize>() * 100 / QUOTA
    });
    println!("the database takes {database}% of the quota, and the WAL {wal}%");
    assert!(database >= 115 && wal >= 70);

    // The leader keeps about one store's worth of log.
    for _ in 0..2 {
        remove("old/");
        (0..keys).for_each(|n| put(format!("old/{n}")));
    }
    group.spawn(2, &flags, None);
    wait_for("the follower's data", || {
        assert!(!group.log(2).contains("rejected a snapshot"), "{}", group.log(2));
        has_caught_up()
    });
    assert!(group.log(2).contains("receiving a snapshot"), "{}", group.log(2));
}

#[test]
#[ignore = "needs root to mount a tmpfs"]
fn follower_reports_a_snapshot_that_does_not_fit_and_catches_up_once_it_has_space() {
    use process_tests::crash::client::Client;
    use rand::Rng;
    let (small, mut group) = (SmallDisk::new("128m"), small_cluster(3));
    std::fs::write(small.outside("filler"), vec![1; 104 << 20]).expect("a filler");
    group.members[2].dir = small.outside("data");
    let list = group.list(&[0, 1, 2]);
    let flags = ["--initial-cluster", &list, "--snapshot-catchup-entries", "2"];
    (0..3).for_each(|at| group.spawn(at, &flags, None));
    (0..3).for_each(|at| group.ready(at));
    group.stop(2);
    let (writer, mut chance) = (Client::new(&group.members[0].client), process_tests::crash::chance(1, "values"));
    for key in 0..40 {
        let mut value = vec![0; 1 << 20];
        chance.fill_bytes(&mut value);
        let put =
            quorate_proto::etcdserverpb::PutRequest { key: format!("k{key}").into(), value: value.into(), ..Default::default() };
        wait_for("a put", || writer.call(writer.kv().put(put.clone())).is_ok());
    }

    group.spawn(2, &flags, None);
    let follower = Client::new(&group.members[2].client);
    let is_reported = |error: &String| error.starts_with(quorate_proto::SNAPSHOT_DOES_NOT_FIT);
    wait_for("the status error", || follower.status().is_ok_and(|status| status.errors.iter().any(is_reported)));
    wait_for("a rejected offer", || (0..2).any(|at| group.log(at).contains("no disk space for a snapshot")));
    std::fs::write(small.outside("probe"), vec![1; 8 << 20]).expect("the received part was removed");

    small.free();
    let expected = writer.hash(0).expect("a hash").hash;
    wait_for("the follower's data", || follower.hash(0).is_ok_and(|response| response.hash == expected));
    wait_for("a status without errors", || follower.status().is_ok_and(|status| status.errors.is_empty()));
}

#[test]
#[ignore = "needs root with CAP_SYS_ADMIN, to mount a tmpfs"]
fn snapshot_is_rejected_if_it_leaves_no_space_to_open_it() {
    use quorate_core::snapshot::data_dirs::{DataDirs, RocksDataDirs};
    let small = SmallDisk::new("24m");
    let dirs = RocksDataDirs { member: small.outside(""), rocks: RocksOptions::default() };
    let name = dirs.make(5).expect("a database").0;
    std::fs::write(small.outside("filler"), vec![1; 23 << 20]).expect("a filler");
    assert!(dirs.mark_ready(&name, 5).is_err_and(|error| error.is_no_space()));
    small.free();
    dirs.mark_ready(&name, 5).expect("the snapshot fits");
    dirs.take_up(5).expect("the database opens");
}

#[test]
#[ignore = "needs root with CAP_SYS_ADMIN, to mount a tmpfs"]
fn snapshot_transfer_leaves_a_reserve_and_counts_compressed_bytes() {
    use quorate_core::snapshot::{Receiver, data_dirs::RocksDataDirs, rows};
    use rand::Rng;
    const CHUNKS: u32 = 160;
    for is_compressible in [true, false] {
        let small = SmallDisk::new("32m");
        let dirs = RocksDataDirs { member: small.outside(""), rocks: RocksOptions::default() };
        let (staging, attempt, _) = Receiver::new(std::sync::Arc::new(dirs)).begin(1, 5).expect("a transfer");
        let mut chance = process_tests::crash::chance(1, "values");
        let result = (0..CHUNKS).try_for_each(|key| {
            let (mut value, mut chunk) = (vec![0; 512 << 10], Vec::new());
            if !is_compressible {
                chance.fill_bytes(&mut value);
            }
            rows::put(&mut chunk, &key.to_be_bytes(), &value);
            let checksum = crc32c::crc32c(&chunk);
            staging.write(attempt, 0, &chunk.into(), checksum).map(drop)
        });
        assert_eq!(result.map_err(|error| error.is_no_space()), if is_compressible { Ok(()) } else { Err(true) });
        std::fs::write(small.outside("probe"), vec![1; 7 << 20]).expect("the reserve is free");
    }
}

#[test]
#[ignore = "needs root with CAP_SYS_ADMIN, to mount a tmpfs"]
fn member_starts_on_a_disk_that_a_partial_snapshot_filled() {
    let (small, runtime) = (SmallDisk::new("48m"), runtime());
    let mut server = start_on(&small).serve();
    let load = Load { clients: 1, requests: 5, keys: 30, value: 1500, life: 1, compact_to: 0 };
    let record = runtime.block_on(load::run(&server.client, load, 1));
    assert!(server.stop().success());
    drop(server);
    let partial = small.outside("data/member/db.99.0000000000000001");
    std::fs::create_dir(&partial).expect("a directory");
    small.fill();
    std::fs::rename(small.outside("filler"), partial.join("000009.sst")).expect("the filler moves");
    let server = start_on(&small).serve();
    runtime.block_on(Ledger::default().check(&server.client, &record)).expect("the data is complete");
}
