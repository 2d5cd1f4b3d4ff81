//! The cutover of an import: the agent does the work, and the task that asks for it ends when it has.

use super::Decision;
use crate::view::step_id::StepId;
use crate::view::task::{PendingTask, TaskResult};
use crate::view::{ClusterView, Kind};

/// Another store still has the last word: history is not compacted here, so that both can be compared at once.
pub(super) fn is_open(observed: &ClusterView) -> bool {
    observed.import.as_ref().is_some_and(|import| !import.done)
}

/// What was asked for, if it is this.
pub(super) fn cutover(observed: &ClusterView) -> Option<Decision> {
    let request = observed.request.as_ref().filter(|request| matches!(request.ask, PendingTask::Cutover { .. }))?;
    let ended = |done: bool, message: &str| {
        let ended = TaskResult { uid: request.uid.clone(), done, message: message.into(), kept: Vec::new() };
        Some(Decision::end(Kind::Cutover, Some(ended), None))
    };
    if !request.fits(observed.cluster_id.as_ref()) {
        return ended(false, "spec.confirm is not this cluster's id: nothing was changed");
    }
    match &observed.import {
        None => ended(false, "this cluster imports nothing (spec.bootstrap.importFrom): there is nothing to take over"),
        Some(import) if import.done => ended(true, &import.text),
        Some(import) => Some(Decision::wait(Kind::Cutover, None, StepId::WaitForCutover, import.text.clone())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::view::ImportState;
    use crate::view::task::TaskRequest;

    /// A cutover lasts until the store is taken over; where there is nothing to take over, or another cluster is meant, it fails.
    #[test]
    fn cutovers() {
        let plan = |confirm: Option<&str>, import: Option<bool>| {
            let import = import.map(|done| ImportState { is_standby: false, done, text: "as it is".into() });
            let confirm = confirm.map(str::to_string);
            let request =
                Some(TaskRequest { name: "t".into(), uid: "u".into(), confirm, ask: PendingTask::Cutover { failover: false } });
            let decided =
                cutover(&ClusterView { cluster_id: Some("c1".into()), request, import, ..ClusterView::default() }).unwrap();
            decided.ended.map(|ended| ended.done)
        };
        assert_eq!([Some(false), Some(true), None].map(|import| plan(None, import)), [None, Some(true), Some(false)]);
        assert_eq!((plan(Some("c1"), Some(true)), plan(Some("c2"), Some(true))), (Some(true), Some(false)));
        assert!(cutover(&ClusterView::default()).is_none());
    }
}
