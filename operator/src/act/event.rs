//! Records Kubernetes events.

use kube::Resource;
use kube::runtime::events::{Event, EventType};

use crate::context::ReconcileContext;
use crate::kubernetes::write::{self};

/// As long as Kubernetes lets an event's note be, bytes: longer ones are refused whole.
pub const NOTE_LENGTH: usize = 1000;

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
    if let Err(error) = write::publish(&context.recorder, &event, &about.object_ref(&())).await {
        tracing::debug!(%error, "cannot record an event");
    }
}
