//! Generates docs/reference/conditions.md from the doc comments of the enums that define reasons.

use super::table;
use crate::names::{EventReason, ImportPhase, Phase, Reason};
use crate::view::Kind;

const INTRODUCTION: &str = "# Conditions and events

Every Quorate resource reports its state in `status.conditions`. Each condition has a type, a reason and a message with the details. \
To read a cluster's conditions and events, run `kubectl describe quoratecluster NAME`. Reasons are stable, so scripts can match \
them. Messages can change.

## Condition types
";

/// For each group of resources, its condition types and their meaning when true.
const TYPES: &[(&str, &[(&str, &str)])] = &[
    (
        "QuorateCluster",
        &[
            ("Ready", "The cluster is in the desired state, which may be hibernation or standby."),
            ("Available", "A quorum serves clients."),
            ("QuorumHealthy", "A majority of voters is healthy. `Unknown` if the operator cannot determine that."),
            ("Degraded", "Voters are unhealthy or missing."),
            ("FaultTolerant", "The quorum survives the loss of any one node or zone. `Ready` does not depend on it."),
            ("Progressing", "An operation is running."),
            ("Stalled", "Manual intervention is needed. `Unknown` while a pod's failure to start may be temporary."),
            ("UpToDate", "The pods and volumes match the spec in effect."),
            ("CertificatesReady", "The certificates are valid, or TLS is disabled."),
            ("Paused", "`spec.paused` is true."),
            (
                "BackedUp",
                "The backups reach the last revision. Appears only while a cluster with an active schedule stops or hibernates.",
            ),
            ("Maintained", "No maintenance is overdue. Appears once maintenance is scheduled or the quota is exceeded."),
            ("QuotaFits", "The quota is no larger than the volumes. Appears once it has been larger."),
            ("TargetCovered", "The backups held the state that `spec.bootstrap` requested. Appears only on a restored cluster."),
            ("Imported", "The import is complete. Appears only on a cluster that imports."),
        ],
    ),
    (
        "QuorateBackup, QuorateRestore and QuorateTask",
        &[
            ("Complete", "The backup, restore or task has succeeded."),
            ("Ready", "It has succeeded, and so has any requested verification."),
            ("Failed", "It has failed, or its verification has failed."),
            ("Stalled", "It has failed, or the cluster is stalled while running it."),
            ("Verified", "Backups only: a test restore succeeded. `Unknown` if the verification could not run."),
            ("SourceUsable", "Restores only: the backup passed the preflight check."),
            ("TargetCovered", "Restores only: the backups hold the requested state."),
        ],
    ),
    (
        "QuorateBackupSchedule",
        &[
            ("Ready", "The schedule is valid, and its cluster and store exist."),
            ("Valid", "The cron expressions and the time zone are valid."),
            ("Stalled", "The schedule is invalid."),
            ("LastBackupSucceeded", "The last finished full backup succeeded."),
            ("ContinuousBackup", "Incremental backups are up to date, and have a full backup to start from."),
            ("Verified", "The newest backup with a verification result passed."),
            ("Pruned", "Old backups are deleted as configured."),
        ],
    ),
    ("QuorateBackupStore", &[("Ready", "The referenced Secrets and PVC exist.")]),
    (
        "QuorateUser and QuorateRole",
        &[
            ("Ready", "The user or role matches its spec."),
            ("Stalled", "A conflict or a rejected change needs manual intervention."),
        ],
    ),
];

const OPERATIONS: &str = "
## Operations

While an operation runs, its type is the reason of the cluster's `Progressing` condition, and can be the reason of `Ready`. The \
remedy is to wait. If the operation cannot continue, `Stalled` gives the cause.
";

const EVENTS: &str = "
## Events

The operator records these events:

- Each step of an operation, with the operation's type as the reason. At the end, the reason has the suffix `Done`, as in `RolloutDone`.
- A cluster condition that reports a new problem, and the return of `Available`, with the condition's reason.
- `Verified`, `VerificationFailed` and `NotProved` on a backup, `DeletionRefused` and `Refused` on a schedule, and `InvalidSpec` on an object that \
the operator cannot parse.
- The events in the following table.
";

pub(super) fn page() -> String {
    let mut page = INTRODUCTION.to_string();
    for &(resources, types) in TYPES {
        page += &format!("\n### {resources}\n");
        page += &meanings(&["Type", "Meaning when `True`"], types);
    }
    page += "\n## Reasons\n\nSee also the [phases](#phases) and [operations](#operations), which appear as reasons too.\n";
    page += &remedies(Reason::DOCUMENTED);
    page += "\n## Phases\n\nA backup, restore or task uses its phase as the reason. A pending backup uses `Waiting` instead.\n";
    page += &remedies(Phase::DOCUMENTED);
    page += OPERATIONS;
    page += &meanings(&["Reason", "Meaning"], Kind::DOCUMENTED);
    page += EVENTS;
    let mut events = EventReason::DOCUMENTED.to_vec();
    // An import records an event when it enters any phase except the first.
    events.extend(ImportPhase::DOCUMENTED.iter().copied().filter(|phase| phase.0 != ImportPhase::Waiting.as_str()));
    events.sort_unstable();
    page += &remedies(&events);
    page
}

fn meanings(header: &[&str], entries: &[(&str, &str)]) -> String {
    let mut rows = Vec::new();
    for &(name, meaning) in entries {
        assert!(!meaning.trim().is_empty(), "{name} needs a doc comment");
        rows.push(vec![format!("`{name}`"), meaning.to_string()]);
    }
    table(header, &rows)
}

/// Returns the table of `reasons`. Panics if a doc comment lacks the meaning or the remedy.
fn remedies(reasons: &[(&str, &str)]) -> String {
    let mut rows = Vec::new();
    for &(name, comment) in reasons {
        let (meaning, remedy) = comment.split_once("Remedy:").unwrap_or_default();
        let is_complete = !meaning.trim().is_empty() && !remedy.trim().is_empty();
        assert!(is_complete, "the doc comment of {name} needs a meaning, then `Remedy:` and a remedy");
        rows.push(vec![format!("`{name}`"), meaning.to_string(), remedy.to_string()]);
    }
    table(&["Reason", "Meaning", "Remedy"], &rows)
}
