//! A cluster whose members were not all restored.

use std::process::Command;

use system_tests::crash::client::Client;
use system_tests::crash::group::Group;
use system_tests::crash::server::program;

#[test]
fn listed_member_that_was_not_restored_receives_the_restored_data() {
    let mut source = Group::new(1);
    source.found();
    Client::new(&source.places[0].client).fill("key-", 300);
    source.stop(0);

    let mut group = Group::new(3);
    for place in &group.places[..2] {
        let mut restore = Command::new(program());
        restore.args(["snapshot", "restore"]).arg(source.dir(0)).arg("--data-dir").arg(&place.dir);
        restore.args(["--name", &place.name, "--initial-advertise-peer-urls", &place.peer]);
        let output = restore.args(["--initial-cluster", &group.list(&[0, 1, 2])]).output().unwrap();
        assert!(output.status.success(), "{output:?}");
    }
    group.found();
    for place in &group.places {
        assert_eq!(Client::new(&place.client).count("key-", 0).unwrap().count, 300, "{}", place.name);
    }
    group.assert_added_member_agrees(2);
}
