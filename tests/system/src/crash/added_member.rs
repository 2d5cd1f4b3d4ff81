//! The last step of every test of a restore, export, conversion or recovery.

use std::process::Command;

use harness::Port;

use crate::crash::group::Group;
use crate::crash::server::program;

impl Group {
    /// Adds an empty member to the cluster of member `at`, and asserts that both have the same HashKV.
    /// The new member then stops, so a single-member cluster is left without a quorum.
    pub fn assert_added_member_agrees(&self, at: usize) {
        self.assert_added_member_agrees_as(at, None);
    }

    /// Works like [`Group::assert_added_member_agrees`], and authenticates as `user` (`NAME:PASSWORD`).
    pub fn assert_added_member_agrees_as(&self, at: usize, user: Option<&str>) {
        let (place, ports) = (&self.places[at], [Port::free(), Port::free()]);
        let output = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../harness/add-member.sh"))
            .arg(program().with_file_name("quoratectl"))
            .arg(&place.client)
            .arg(&place.program)
            .args(ports.each_ref().map(Port::url))
            .envs(user.map(|user| ("ETCDCTL_USER", user)))
            .output()
            .expect("add-member.sh runs");
        assert!(output.status.success(), "{}: {}", place.name, String::from_utf8_lossy(&output.stderr));
    }
}
