//! How far the import of another store's data is, for the planner and the conditions. Pure.

use super::ImportState;
use crate::crd::import::{CutoverPolicy, ImportSource, ImportStatus, is_open};
use crate::crd::status::ClusterStatus;
use crate::names::{ImportPhase, Reason};
use crate::spec::ValidatedCluster;

/// Where the data comes from.
pub fn source(cluster: &ValidatedCluster) -> Option<&ImportSource> {
    cluster.spec.bootstrap.as_ref()?.import_from.as_ref()
}

/// How it stands, for the planner and the conditions.
pub fn state(cluster: &ValidatedCluster, status: &ClusterStatus) -> Option<ImportState> {
    let import = status.import.as_ref()?;
    let manual = source(cluster).is_some_and(|source| source.cutover == CutoverPolicy::Manual);
    let behind = import.behind.map(|behind| format!(", {behind} revisions behind")).unwrap_or_default();
    let text = match ImportPhase::parse(&import.phase) {
        _ if import.error.is_some() => import.error.clone().unwrap_or_default(),
        Some(ImportPhase::Copying) => "copying the source, which keeps serving its clients".into(),
        Some(ImportPhase::Following) if manual => {
            format!("replicating from the source{behind}: to cut over, create a QuorateTask of type Cutover")
        }
        Some(ImportPhase::Following) => format!("replicating from the source{behind}"),
        Some(ImportPhase::CuttingOver) => format!("cut over from the source{behind}"),
        Some(ImportPhase::HandedOver) => {
            let at = import.revision.map(|revision| format!(" at revision {revision}")).unwrap_or_default();
            if import.source_open == Some(true) {
                let text = format!(
                    "this cluster took over{at} without the source, which may still accept writes: keep clients away from \
                        the source until the operator has blocked its writes"
                );
                return Some(ImportState { done: true, is_standby: false, text });
            }
            format!("this cluster took over{at}: point clients to {}", cluster.endpoint())
        }
        _ => "wait for the members and the import pod".into(),
    };
    let is_standby = manual && import.error.is_none() && import.phase == ImportPhase::Following.as_str();
    Some(ImportState { done: !is_open(Some(import)), is_standby, text })
}

/// An agent works on it: there is something to copy, or another store to close.
pub fn is_under_way(import: Option<&ImportStatus>) -> bool {
    is_open(import) || import.is_some_and(|import| import.source_open == Some(true))
}

/// What only a person can mend.
pub fn trouble(status: &ClusterStatus) -> Option<(Reason, String)> {
    let error = status.import.as_ref().filter(|import| is_open(Some(import)))?.error.clone()?;
    Some((Reason::ImportFailed, error))
}
