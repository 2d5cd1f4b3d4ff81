//! Selects the names of settings in error messages.

use std::sync::atomic::{AtomicBool, Ordering};

static IS_OPERATOR: AtomicBool = AtomicBool::new(false);

/// Returns the name of a setting as the user knows it: on a host, or in the operator's resources.
pub(crate) fn term(on_host: &'static str, for_operator: &'static str) -> &'static str {
    if IS_OPERATOR.load(Ordering::Relaxed) { for_operator } else { on_host }
}

/// Makes the errors of this process name the fields of a QuorateBackupStore instead of flags and variables.
pub fn use_operator_terms() {
    IS_OPERATOR.store(true, Ordering::Relaxed);
}
