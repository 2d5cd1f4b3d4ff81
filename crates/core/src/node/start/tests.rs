use super::*;
use crate::data_dir::DiskSettings;
use crate::data_dir::open::open_rows;
use crate::data_dir::raft_types::configuration;
use crate::env::files::RealFiles;
use crate::node::{CompactionThrottle, CorruptionSettings};
use crate::snapshot::data_dirs;
use crate::wal::{Group, HardState as LogHardState, SnapshotMark};
use prost::Message as _;
use quorate_proto::state::Member;
use raft::eraftpb::ConfState;

/// Small and quick.
pub(crate) fn settings(dir: &Path) -> NodeSettings {
    NodeSettings {
        disk: DiskSettings::small(dir),
        heartbeat: Duration::from_millis(100),
        election: Duration::from_secs(1),
        pre_vote: true,
        request_timeout: Duration::from_secs(5),
        lease_checkpoints: false,
        catch_up_entries: 100,
        no_sync: false,
        memory: crate::node::RaftMemory::default(),
        sweep: CompactionThrottle { rows: 100, pause: Duration::ZERO },
        meter: Arc::new(()),
        checks: CorruptionSettings::default(),
    }
}

fn founding() -> BootstrapPlan {
    BootstrapPlan { cluster_id: 1, member_id: 7, members: vec![Member { id: 7, ..Default::default() }], ..Default::default() }
}

/// A complete folder with the rows of a snapshot at entry 50.
fn stage(member: &Path, settings: &NodeSettings) {
    let name = data_dirs::fresh(50);
    let store = open_rows(&member.join(&name), &settings.disk).unwrap();
    let mut machine = StateMachine::open(store.clone()).unwrap();
    machine.put_configuration(&configuration(&ConfState { voters: vec![7], ..Default::default() }));
    machine.found(founding().members, 50, 3, 0);
    machine.settle(true);
    store.checkpoint(true).unwrap();
    drop((machine, store));
    data_dirs::mark_ready(member, &name, 50).unwrap();
}

fn mark(member: &Path) {
    let conf = ConfState { voters: vec![7], ..Default::default() };
    let (mut wal, _) = Wal::open(&member.join("wal"), Identity { cluster: 1, member: 7 }, RealFiles::shared()).unwrap();
    let group = Group {
        hard_state: Some(LogHardState { term: 3, vote: 0, commit: 50 }),
        snapshot: Some(SnapshotMark { index: 50, term: 3, conf: conf.encode_to_vec().into() }),
        must_sync: true,
        ..Default::default()
    };
    wal.append(&[group]).unwrap();
    wal.close().unwrap();
}

/// A crash while a snapshot is installed: before the log's mark the old rows count and the new ones go; after it the new ones
/// are taken up; a mark whose rows are nowhere is lost data.
#[test]
fn a_crash_during_an_install_is_resolved_by_the_mark() {
    let dir = tempfile::tempdir().unwrap();
    let member = dir.path().join("member");
    let open = || NodeBuilder::open(settings(dir.path()), Some(&founding()), RealFiles::shared());
    drop(open().unwrap());
    stage(&member, &settings(dir.path()));
    assert_eq!(open().unwrap().machine().position().index, 1);
    assert_eq!(data_dirs::staged(&member, 50).unwrap(), None, "rows without a mark are removed");
    stage(&member, &settings(dir.path()));
    mark(&member);
    let opened = open().unwrap();
    assert_eq!(opened.machine().position().index, 50);
    assert!(!member.join("db").exists());
    drop(opened);
    assert_eq!(open().unwrap().machine().position().index, 50, "the switch is durable");

    let lost = tempfile::tempdir().unwrap();
    drop(NodeBuilder::open(settings(lost.path()), Some(&founding()), RealFiles::shared()).unwrap());
    mark(&lost.path().join("member"));
    let error = NodeBuilder::open(settings(lost.path()), None, RealFiles::shared()).err().unwrap();
    assert!(matches!(error, StartError::LostData { .. }), "{error}");
}
