//! Changes to the store's contents.

use super::*;
use crate::view::{AuthState, ImportAgentState};

fn step(model: &Model, data: DataState) -> Option<DataStep> {
    plan(&ClusterView { data, ..model.look() }).data_step
}

#[test]
fn authentication_is_enabled_only_if_it_locks_out_neither_the_operator_nor_clients() {
    let model = settled(3);
    let wanted = AuthState { is_wanted: true, is_operator_root: true, ..AuthState::default() };
    let cases = [
        (wanted, Some(DataStep::EnableAuth), None),
        (AuthState { is_operator_root: false, ..wanted }, None, Some(Reason::AuthNeedsRoot)),
        (AuthState { lacks_client_user: true, ..wanted }, None, Some(Reason::AuthNeedsClientUser)),
        (AuthState { is_enabled: true, is_operator_root: false, ..wanted }, None, None),
        (AuthState { is_enabled: true, is_wanted: false, ..wanted }, Some(DataStep::DisableAuth), None),
    ];
    for (auth, step, reason) in cases {
        let observed = ClusterView { data: DataState { auth: Some(auth), ..DataState::default() }, ..model.look() };
        assert_eq!((plan(&observed).data_step, auth_blocker(&observed).map(|blocked| blocked.reason)), (step, reason), "{auth:?}");
    }
}

#[test]
fn revoked_users_are_deleted_during_a_repair_but_not_while_paused() {
    let mut model = settled(3);
    tasks::lose(&mut model, &[1]);
    while model.operation.is_none() {
        model.run(1);
    }
    let data = DataState { revoked_users: vec!["app".into()], ..DataState::default() };
    let planned = plan(&ClusterView { data: data.clone(), ..model.look() });
    assert!(matches!(planned.step, Step::Remove { .. }) && planned.data_step == Some(DataStep::DeleteRevoked), "{planned:?}");
    model.wish.paused = true;
    assert_eq!(step(&model, data), None);
}

#[test]
fn import_cuts_over_only_on_request_and_after_the_copy() {
    let copying = ImportAgentState { is_needed: true, has_secrets: true, ..ImportAgentState::default() };
    let following = ImportAgentState { has_caught_up: true, ..copying };
    let cases = [
        (following, None, Some(DataStep::Import)),
        (copying, Some(false), Some(DataStep::Import)),
        (following, Some(false), Some(DataStep::CutOver)),
        (copying, Some(true), Some(DataStep::FailOver)),
        (ImportAgentState { is_automatic: true, ..copying }, None, Some(DataStep::CutOver)),
        (ImportAgentState { has_failed_over: true, ..copying }, None, Some(DataStep::FailOver)),
        (ImportAgentState { has_secrets: false, ..copying }, None, None),
        (ImportAgentState { exists: true, ..ImportAgentState::default() }, None, Some(DataStep::StopImport)),
        (ImportAgentState::default(), None, None),
    ];
    let mut model = settled(3);
    let data = |agent| DataState { import_agent: Some(agent), ..DataState::default() };
    for (agent, failover, expected) in cases {
        model.request = None;
        failover.into_iter().for_each(|failover| tasks::request(&mut model, PendingTask::Cutover { failover }));
        assert_eq!(step(&model, data(agent)), expected, "{agent:?}, {failover:?}");
    }
    tasks::request(&mut model, PendingTask::Cutover { failover: true });
    model.store += 1;
    assert_eq!(step(&model, data(following)), Some(DataStep::Import), "the request confirms another cluster");
}
