//! Tells failures that last from those that pass.

use std::collections::HashMap;
use std::sync::Mutex;

use crate::view::Seconds;

/// Since when reconciles have failed for want of an answer, by the cluster's UID. One call that fails says nothing of a cluster.
#[derive(Default)]
pub struct ErrorDebounce(Mutex<HashMap<String, Seconds>>);

impl ErrorDebounce {
    /// A reconcile failed; true once that has gone on for so long that people should know.
    pub(crate) fn lasts(&self, uid: &str, now: Seconds) -> bool {
        let mut since = self.0.lock().expect("no one panics in there");
        now - *since.entry(uid.to_string()).or_insert(now) >= TOLD_AFTER
    }

    /// A reconcile went well, or there is nothing to fail for any more.
    pub(crate) fn over(&self, uid: &str) {
        self.0.lock().expect("no one panics in there").remove(uid);
    }
}

/// How long calls may fail before the status says so, seconds: a control plane that elects a leader is no trouble of a cluster's.
const TOLD_AFTER: Seconds = 30;

#[cfg(test)]
mod tests {
    use super::ErrorDebounce;

    /// A failure is told once it has lasted, and begins anew after a reconcile that went well.
    #[test]
    fn failures_are_told_when_they_last() {
        let failing = ErrorDebounce::default();
        assert_eq!([0, 29, 30].map(|second| failing.lasts("a", second)), [false, false, true]);
        assert!(!failing.lasts("b", 30));
        failing.over("a");
        assert!(!failing.lasts("a", 31));
    }
}
