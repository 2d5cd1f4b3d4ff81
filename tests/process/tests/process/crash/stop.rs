//! A member that is told to stop ends well, whoever still has its store in hand.

use process_tests::crash::case::shim;
use process_tests::crash::load::{self, Load};
use process_tests::crash::server::Start;
use process_tests::runtime;

/// Threads that close the store may outlive the main one. RocksDB ends the process by SIGABRT when its static objects are gone by then,
/// so they stay.
#[test]
fn static_objects_stay() {
    let runtime = runtime();
    let scratch = tempfile::tempdir().expect("a temporary folder");
    let preload = format!("LD_PRELOAD={}", shim("statics").display());
    let start = Start { wrapper: vec!["env".into(), preload], ..Start::at(&scratch.path().join("data")) };
    let mut server = start.serve();
    runtime.block_on(load::run(&server.client, Load { clients: 2, requests: 10, keys: 5, value: 100, life: 1, compact_to: 0 }, 1));
    let (status, log) = (server.stop(), server.log());
    assert!(status.success() && log.contains("shutting down"), "it ended with {status}; its log:\n{log}");
    assert!(!log.contains("static objects are taken down"), "its log:\n{log}");
}
