//! Shows that each check accepts a correct history and rejects a wrong one.

mod key_groups;
mod renewals;

#[track_caller]
fn assert_reports(violations: &[String], expected: &str) {
    assert!(violations.iter().any(|text| text.contains(expected)), "no violation contains {expected:?}: {violations:?}");
}
