//! Checks that `kubectl get` fits a terminal for every kind.

use serde_json::Value;

use crate::names::{Phase, Reason};
use crate::view::Kind;
use crate::view::step_id::StepId;

const MAX_WIDTH: usize = 120;
/// The length of the names that a user chooses.
const NAME: usize = 20;

fn longest(names: &[(&str, &str)]) -> usize {
    names.iter().map(|(name, _)| name.len()).max().unwrap()
}

/// Returns the length of a column's longest value, or `None` if that is free text.
fn value_width(kind: &str, column: &Value) -> Option<usize> {
    Some(match (column["type"].as_str().unwrap(), column["name"].as_str().unwrap()) {
        ("date", _) => "2y364d".len(),
        ("boolean", _) => "false".len(),
        (_, "Ready") => "Unknown".len(),
        (_, "Status") if kind == "QuorateCluster" => longest(Kind::DOCUMENTED).max(Reason::OperatorLockedOut.as_str().len()),
        (_, "Status") => longest(Phase::DOCUMENTED),
        (_, "Operation") if column["jsonPath"] == ".status.operation.stepID" => longest(StepId::DOCUMENTED),
        (_, "Type") => "RecoverQuorum".len(),
        (_, "Verification") => Reason::VerificationFailed.as_str().len(),
        (_, "Members") => "7/7".len(),
        (_, "Leader") => NAME + "-6".len(),
        (_, "Version") => "sha256:0123456789ab".len(),
        (_, "DB") => "1023.9 GiB".len(),
        (_, "Revision") => "9999999999".len(),
        (_, "Secret") => NAME + "-user-".len() + NAME,
        (_, "Cluster" | "Schedule") => NAME,
        // A store sets only one of these four. A bucket's name has at most 63 characters.
        (_, "Bucket") => 63,
        (_, "GCS" | "Azure" | "Volume") => 0,
        _ => return None,
    })
}

#[test]
fn default_columns_fit_with_long_names_and_values() {
    for (_, yaml) in crate::crd::definitions() {
        let definition: Value = serde_yaml_ng::from_str(&yaml).unwrap();
        let kind = definition["spec"]["names"]["kind"].as_str().unwrap();
        // A schedule appends the time in minutes to its own name.
        let mut width = if kind == "QuorateBackup" { NAME + "-29990000".len() } else { NAME };
        for column in definition["spec"]["versions"][0]["additionalPrinterColumns"].as_array().unwrap() {
            let (header, is_wide) = (column["name"].as_str().unwrap(), column["priority"] == 1);
            // Even `-o wide` shows no message for a cluster, because it is usually listed together with pods.
            if !is_wide || kind == "QuorateCluster" {
                let value = value_width(kind, column).unwrap_or_else(|| panic!("{kind} {header} has no limit"));
                width += if is_wide { 0 } else { "   ".len() + value.max(header.len()) };
            }
        }
        assert!(width <= MAX_WIDTH, "{kind} needs {width} columns");
    }
}
