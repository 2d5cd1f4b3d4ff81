//! Stores a cluster's status, with the journal of its steps.

use kube::runtime::events::{Event, EventType};
use kube::{Api, Resource, ResourceExt};

use super::event::NOTE_LENGTH;
use crate::context::ReconcileContext;
use crate::crd::{ClusterStatus, QuorateCluster};
use crate::error::Error;
use crate::kubernetes::write::{self, Write};
use crate::status;

/// As long as Kubernetes lets an event's action be, bytes.
const ACTION_LENGTH: usize = 120;

/// Writes a status in place of the one that was read, if it says something new, and tells the news.
pub async fn write_status(
    context: &ReconcileContext,
    api: &Api<QuorateCluster>,
    object: &QuorateCluster,
    old: &ClusterStatus,
    new: ClusterStatus,
) -> Result<(), Error> {
    context.metrics.cluster(&object.namespace().unwrap_or_default(), &object.name_any(), &new);
    if *old == new {
        return Ok(());
    }
    let news = status::news(old, &new);
    let mut next = object.clone();
    next.metadata.managed_fields = None;
    next.status = Some(new);
    api.update_status(&object.name_any(), &next).await?;
    let reference = object.object_ref(&());
    for (warning, reason, note) in news {
        let type_ = if warning { EventType::Warning } else { EventType::Normal };
        // Events of one action are counted as one, with the words of the first; each step is an action of its own.
        let action = crate::cut(&note, ACTION_LENGTH).to_string();
        let note = Some(crate::cut(&note, NOTE_LENGTH).to_string());
        let event = Event { type_, reason, note, action, secondary: None };
        if let Err(error) = write::publish(&context.recorder, &event, &reference).await {
            tracing::debug!(%error, "cannot record an event");
        }
    }
    Ok(())
}
