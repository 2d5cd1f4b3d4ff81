//! The last step of every test of a restore, export, conversion or recovery.

use std::process::Command;

use harness::{Member, Port};

/// Adds an empty member to the cluster of `member`, and asserts that both have the same HashKV.
/// The new member then stops, so a single-member cluster is left without a quorum. `user` is `NAME:PASSWORD`.
pub fn assert_added_member_agrees(member: &Member, user: Option<&str>) {
    let ports = [Port::free(), Port::free()];
    let output = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../harness/add-member.sh"))
        .arg(harness::quorate().with_file_name("quoratectl"))
        .arg(&member.client)
        .arg(&member.program)
        .args(ports.each_ref().map(Port::url))
        .envs(user.map(|user| ("ETCDCTL_USER", user)))
        .output()
        .expect("add-member.sh runs");
    assert!(output.status.success(), "{}: {}", member.name, String::from_utf8_lossy(&output.stderr));
}
