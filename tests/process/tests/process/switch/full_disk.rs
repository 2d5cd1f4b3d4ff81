//! A disk that has no room for the conversion prevents or cancels the switch.

use process_tests::small_disk::SmallDisk;
use process_tests::switch::{ETCD, QUORATE, Supervised, eventually, wait_for_output};

/// Enough for etcd to run, but less than the 128 MiB that a switch requires.
const FREE_BYTES: u64 = 32 << 20;

/// Starts three members, and then fills the disks of the first `count`.
fn start_and_fill(count: usize) -> (Vec<SmallDisk>, Supervised) {
    let disks: Vec<_> = (0..count).map(|_| SmallDisk::new("320m")).collect();
    let mut cluster = Supervised::new(3);
    for (member, disk) in cluster.members.iter_mut().zip(&disks) {
        (member.wrapper, member.dir) = (disk.wrapper(), disk.path().join("data"));
    }
    let cluster = cluster.start();
    disks.iter().for_each(|disk| disk.fill_leaving(FREE_BYTES));
    (disks, cluster)
}

/// Asserts that etcd serves, and that the switch succeeds once the disks have room.
fn assert_cancelled(disks: &[SmallDisk], cluster: &mut Supervised) {
    cluster.assert_serves(ETCD);
    disks.iter().for_each(SmallDisk::free);
    cluster.switch(QUORATE);
}

#[test]
#[ignore = "needs etcd and root"]
fn full_disk_on_one_or_all_members_prevents_the_switch() {
    for count in [1, 3] {
        let (disks, mut cluster) = start_and_fill(count);
        let before = (cluster.state(0), cluster.members[0].etcd_child());
        cluster.assert_switch_rejected(QUORATE, "it has too little free disk space");
        assert_eq!((cluster.state(0), cluster.members[0].etcd_child()), before);
        assert_cancelled(&disks, &mut cluster);
    }
}

#[test]
#[ignore = "needs etcd and root"]
fn alarm_disarm_ends_a_cancelled_switch_whose_command_died() {
    for count in [1, 3] {
        let (disks, mut cluster) = start_and_fill(count);
        cluster.fence();

        for at in 0..3 {
            wait_for_output(cluster.members[at].process(), "alarm disarm", 1);
            eventually(|| match cluster.etcdctl(at, &["put", "key", "value"]) {
                Err(output) if output.contains("corrupt cluster") && cluster.members[at].etcd_child().is_some() => Ok(()),
                other => Err(other.expect_err("the fence rejects writes")),
            });
        }
        let (Ok(output) | Err(output)) = cluster.quoratectl(&["switch", "--check"]);
        assert!(output.contains("alarm disarm"), "{output}");
        cluster.quoratectl(&["alarm", "disarm"]).unwrap();
        assert_cancelled(&disks, &mut cluster);
    }
}
