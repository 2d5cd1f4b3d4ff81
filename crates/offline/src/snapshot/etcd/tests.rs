//! Snapshots that a real etcd wrote, kept in `fixtures/` beside what it said of them: the stage `fixtures-write-etcd` writes
//! them, and the stage `process-migration` repeats the comparison with a real etcd.

use super::*;
use crate::engine::{Engine, MemEngine};
use crate::mvcc::{FlushPolicy, Store};
use crate::snapshot::FileStatus;
use aws_lc_rs::digest::{SHA256, digest};
use quorate_proto::state::Applied;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::sync::Arc;

/// As `etcdctl snapshot save` stored it.
fn fixture() -> Vec<u8> {
    let mut bytes = Vec::new();
    let packed = &include_bytes!("fixtures/etcd-3.7.3.db.gz")[..];
    flate2::read::GzDecoder::new(packed).read_to_end(&mut bytes).unwrap();
    bytes
}

/// What etcd said: a line for each revision that can be read, `revision hash`, and first how many keys and leases there are.
fn told() -> (u64, usize, Vec<(i64, u32)>) {
    let mut lines = include_str!("fixtures/etcd-3.7.3.txt").lines().map(|line| line.split_once(' ').unwrap());
    let (keys, leases) = lines.next().unwrap();
    (keys.parse().unwrap(), leases.parse().unwrap(), lines.map(|(at, hash)| (at.parse().unwrap(), hash.parse().unwrap())).collect())
}

fn written(bytes: &[u8]) -> tempfile::NamedTempFile {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), bytes).unwrap();
    file
}

fn loaded(path: &Path, skip_hash: bool) -> Result<(Applied, Arc<MemEngine>), SnapshotError> {
    let base = Arc::<MemEngine>::default();
    let applied = EtcdImport::new(base.clone()).finish(&Source::open(path, skip_hash)?, false)?.0;
    Ok((applied, base))
}

fn opened(applied: &Applied, base: Arc<MemEngine>) -> Store {
    use crate::engine::schema::sys;
    use prost::Message;
    let mut batch = crate::engine::Batch::default();
    batch.put(crate::engine::ColumnFamilyId::Sys, sys::single(sys::APPLIED), applied.encode_to_vec());
    base.write(batch).unwrap();
    Store::open(base, FlushPolicy { freeze_bytes: 1 << 20, has_keeper: false }).unwrap()
}

/// Every revision that etcd could still read has the hash here that etcd gave, and so it has after the way back and in again.
#[test]
fn hashes_are_those_of_etcd() {
    let file = written(&fixture());
    let (keys, leases, hashes) = told();
    let (applied, base) = loaded(file.path(), false).unwrap();
    let FileStatus { revision, total_keys, made_by, .. } = status(&Source::open(file.path(), false).unwrap()).unwrap();
    assert_eq!((revision, total_keys, made_by.as_str()), (applied.revision, keys, "3.7.0"));
    let store = opened(&applied, base);
    assert_eq!((store.revision(), store.live_keys()), (hashes.last().unwrap().0, keys));
    let hashes_of = |store: &Store| hashes.iter().map(|(at, _)| (*at, store.hash_kv(*at).unwrap().hash)).collect::<Vec<_>>();
    assert_eq!(hashes_of(&store), hashes);

    let dir = tempfile::tempdir().unwrap();
    let back = dir.path().join("back");
    assert_eq!(save(&store, &back, false).unwrap(), applied.revision);
    assert!(save(&store, &back, false).is_err(), "no file is written over");
    let (again, base) = loaded(&back, false).unwrap();
    let again = opened(&again, base);
    assert_eq!(hashes_of(&again), hashes);
    assert_eq!((again.compact_revision(), again.live_keys()), (store.compact_revision(), keys));
    let side = again.side_rows().unwrap();
    assert_eq!((side.len(), &side), (leases, &store.side_rows().unwrap()));
}

/// A file that is cut or in which bits are wrong is refused with a word on where, or says something else; it never ends the process, and
/// never takes long.
#[test]
fn damaged_files_are_refused() {
    let whole = fixture();
    let cut = written(&whole[..whole.len() - 1]);
    assert!(loaded(cut.path(), false).is_err());
    let mut refused = 0;
    for seed in 0..1500 {
        let mut random = StdRng::seed_from_u64(seed);
        let mut bytes = whole.clone();
        for _ in 0..random.random_range(1..4) {
            // The heads of pages and their first elements are where a file can lead astray.
            let page = random.random_range(0..bytes.len() / 4096) * 4096;
            let within = if random.random_bool(0.7) { 64 } else { 4096 };
            bytes[page + random.random_range(0..within)] ^= 1 << random.random_range(0..8);
        }
        if seed % 5 == 0 {
            bytes.truncate(random.random_range(0..bytes.len()));
        }
        let file = written(&bytes);
        assert!(loaded(file.path(), false).is_err(), "seed {seed}: the sha256 is of other bytes");
        let (load, status) = (loaded(file.path(), true), Source::open(file.path(), true).and_then(|source| status(&source)));
        if let (Err(e), _) | (_, Err(e)) = (load, status) {
            assert!(e.to_string().contains(&*file.path().to_string_lossy()), "seed {seed}: {e}");
            refused += 1;
        }
    }
    assert!(refused > 500, "{refused}");
}

/// Users and roles come along, there and back, and are left behind only when that is asked for.
#[test]
fn a_protected_store_stays_protected() {
    use crate::auth::{AccessKind, AuthTable, Identity};
    use crate::engine::schema::sys;
    use prost::Message;
    use quorate_proto::authpb;
    assert_eq!(users::LEVEL, crate::state::AUTH_LEVEL);
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("protected");
    fn write<W: std::io::Write>(out: W, layout: crate::bolt::Layout) -> (W, crate::bolt::Layout) {
        let mut out = crate::bolt::Writer::new(out, layout).unwrap();
        out.row(b"authEnabled", &[1]).unwrap();
        out.row(b"authRevision", &9u64.to_be_bytes()).unwrap();
        out.bucket(schema::AUTH).unwrap();
        let user = |name: &'static str, roles: &[&str]| authpb::User {
            name: name.into(),
            password: "$2a$10$hash".into(),
            roles: roles.iter().map(ToString::to_string).collect(),
            options: None,
        };
        for user in [user("ann", &["reader", "clerk"]), user("root", &["root"])] {
            out.row(&user.name.clone(), &user.encode_to_vec()).unwrap();
        }
        out.bucket(schema::USERS).unwrap();
        let permission =
            authpb::Permission { perm_type: authpb::permission::Type::Read.into(), key: "a".into(), range_end: "c".into() };
        let role = authpb::Role { name: "reader".into(), key_permission: vec![permission] };
        out.row(b"reader", &role.encode_to_vec()).unwrap();
        out.bucket(schema::ROLES).unwrap();
        out.end().unwrap()
    }
    let layout = write(std::io::sink(), Default::default()).1;
    let mut bytes = write(Vec::new(), layout).0;
    bytes.extend_from_slice(digest(&SHA256, &bytes).as_ref());
    std::fs::write(&path, bytes).unwrap();

    let open = |path: &Path, without_auth| {
        let base = Arc::<MemEngine>::default();
        let applied = EtcdImport::new(base.clone()).finish(&Source::open(path, false).unwrap(), without_auth).unwrap().0;
        opened(&applied, base)
    };
    let table = |store: &Store| {
        let rows = store.side_rows().unwrap().into_iter().filter(|(key, _)| key[0] == sys::AUTH);
        AuthTable::load(rows).unwrap()
    };
    let store = open(&path, false);
    let back = dir.path().join("back");
    save(&store, &back, false).unwrap();
    for store in [&store, &open(&back, false)] {
        let table = table(store);
        assert_eq!((table.is_enabled(), table.revision()), (true, 9));
        let ann = Identity { user: "ann".into(), revision: 9 };
        assert_eq!(table.user("ann").unwrap().password_hash().unwrap(), "$2a$10$hash");
        assert_eq!(table.user("ann").unwrap().roles(), ["clerk", "reader"]);
        assert!(
            table.permits(&ann, AccessKind::Read, b"a", b"c").is_ok() && table.permits(&ann, AccessKind::Write, b"a", b"").is_err()
        );
        assert_eq!(store.sys_get(&sys::single(sys::FEATURE_LEVEL)).unwrap().unwrap(), &users::LEVEL.to_be_bytes()[..]);
    }
    assert!(!table(&open(&path, true)).is_enabled());
}
