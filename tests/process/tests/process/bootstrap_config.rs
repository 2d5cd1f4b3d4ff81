//! A bootstrap config keeps a member from serving in a second cluster.

use std::time::Instant;

use harness::{Member, TIMEOUT};
use process_tests::text;

#[test]
fn members_that_lost_all_data_form_no_second_cluster() {
    for size in [1, 5] {
        let mut members: Vec<_> = (0..size).map(|index| Member::new(harness::quorate(), &format!("m{index}"))).collect();
        let urls: serde_json::Map<_, _> = members.iter().map(|member| (member.name.clone(), member.peer.clone().into())).collect();
        std::fs::write(members[0].scratch_dir().join("permit"), "").unwrap();
        for member in &mut members {
            let (file, permit) = (member.scratch_dir().join("bootstrap.json"), member.scratch_dir().join("permit"));
            let config = serde_json::json!({
                "cluster": "c", "allowNewCluster": true, "requireAllMembers": true, "newClusterPermit": permit, "members": urls,
            });
            std::fs::write(&file, config.to_string()).unwrap();
            member.initial_cluster = None;
            member.args(["--bootstrap-config", text(&file)]).start();
        }
        members.iter_mut().for_each(Member::assert_ready);
        for member in &mut members {
            member.kill();
            std::fs::remove_dir_all(&member.dir).unwrap();
        }
        for member in &mut members {
            let deadline = Instant::now() + TIMEOUT;
            member.start();
            while !member.log().contains("none of the listed members serves a cluster to join") {
                assert!(Instant::now() < deadline, "{}", member.log());
                std::thread::sleep(std::time::Duration::from_millis(20));
            }
        }
    }
}

#[test]
fn member_with_data_starts_without_the_file_but_not_with_an_unreadable_one() {
    let mut member = Member::new(harness::quorate(), "m");
    let (directory, file) = (member.scratch_dir().join("config"), member.scratch_dir().join("config/bootstrap.json"));
    let config = serde_json::json!({"cluster": "c", "allowNewCluster": true, "members": {"m": member.peer}});
    std::fs::create_dir(&directory).unwrap();
    std::fs::write(&file, config.to_string()).unwrap();
    member.initial_cluster = None;
    member.args(["--bootstrap-config", text(&file)]).start();
    member.assert_ready();
    member.kill();
    std::fs::remove_dir_all(&directory).unwrap();
    member.start();
    member.assert_ready();
    member.kill();
    std::fs::create_dir(&directory).unwrap();
    std::os::unix::fs::symlink(directory.join("unmounted"), &file).unwrap();
    member.start();
    assert_eq!(member.wait().code(), Some(1), "{}", member.log());
}
