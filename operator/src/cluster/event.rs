//! Records Kubernetes events.

use kube::Resource;
use kube::runtime::events::{Event, EventType};

use super::{NOTE_LENGTH, ReconcileContext};

/// Records an event. A failure is only logged.
pub(crate) async fn record(
    context: &ReconcileContext,
    about: &impl Resource<DynamicType = ()>,
    warning: bool,
    reason: &str,
    note: &str,
) {
    let type_ = if warning { EventType::Warning } else { EventType::Normal };
    let note = Some(crate::cut(note, NOTE_LENGTH).to_string());
    let event = Event { type_, reason: reason.into(), note, action: reason.into(), secondary: None };
    if let Err(error) = context.recorder.publish(&event, &about.object_ref(&())).await {
        tracing::debug!(%error, "cannot record an event");
    }
}
