//! The order in which the state machine publishes its state, `crates/core/src/state`.

use crate::{check_schedules, open_store};
use interleavings::state::StateMachine;
use quorate_proto::state::{Member, MemberChange};
use shuttle::thread::spawn;

/// A linearizable MemberList waits for the applied index and then reads the member list.
#[test]
fn member_list_is_published_before_the_applied_index() {
    check_schedules(300, || {
        let member = |id| Member { id, ..Member::default() };
        let mut machine = StateMachine::open(open_store()).unwrap();
        machine.found(vec![member(1)], 1, 1, 0);
        let shared = machine.shared();
        let addition = MemberChange { member: Some(member(2)), ..MemberChange::default() };
        spawn(move || machine.apply_change(2, 1, Some(addition)).unwrap());
        if shared.applied_index() == 2 {
            assert_eq!(shared.members().len(), 2);
        }
    });
}
