//! The import of another store's data in the status: the condition Imported, and what it means for clients.

use super::{ConditionUpdate, StatusInput, finding};
use crate::crd::import::ImportStatus;
use crate::crd::status::ClusterStatus;
use crate::names::{ImportPhase, Reason};

/// Why clients may not come yet.
pub(super) fn not_yet(seen: &StatusInput<'_>) -> Option<ConditionUpdate> {
    let import = seen.observed.import.as_ref().filter(|import| !import.done)?;
    // Before the members serve, that is what is waited for.
    seen.observed.members.as_ref()?;
    let message = format!("importing from the source; client access is disabled until the cutover: {}", import.text);
    Some(finding("Available", false, Reason::Importing, message))
}

/// The condition, where there is an import.
pub(super) fn imported(seen: &StatusInput<'_>) -> Option<ConditionUpdate> {
    let import = seen.observed.import.as_ref()?;
    let reason = match seen.trouble.iter().any(|(reason, _)| *reason == Reason::ImportFailed) {
        _ if import.done => Reason::HandedOver,
        true => Reason::ImportFailed,
        false => Reason::Importing,
    };
    Some(finding("Imported", import.done, reason, import.text.clone()))
}

/// Tells each phase once.
pub(super) fn news(old: &ClusterStatus, new: &ClusterStatus) -> Option<(bool, String, String)> {
    let phase = |status: &ClusterStatus| status.import.as_ref().map(|import| import.phase.clone());
    let now = phase(new).filter(|now| phase(old).as_ref() != Some(now))?;
    let note = match (ImportPhase::parse(&now)?, new.import.as_ref()?) {
        (ImportPhase::Waiting, _) => return None,
        (ImportPhase::Copying, _) => "copying the source".into(),
        (ImportPhase::Following, _) => "replicating from the source".into(),
        (ImportPhase::CuttingOver, _) => "cutting over from the source".into(),
        (ImportPhase::HandedOver, ImportStatus { revision, pause_milliseconds: Some(pause), .. }) => {
            format!("this cluster took over at revision {}, after a pause of {pause} ms", revision.unwrap_or_default())
        }
        (ImportPhase::HandedOver, _) => "this cluster took over".into(),
    };
    Some((false, now, note))
}
