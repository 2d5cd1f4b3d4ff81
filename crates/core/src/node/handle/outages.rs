//! Reads the outage that the Raft loop has published.

use super::NodeHandle;
use crate::node::outage::Outage;
use std::sync::atomic::Ordering;

impl NodeHandle {
    /// Returns why this member cannot serve, if it cannot.
    pub fn outage(&self) -> Option<Outage> {
        self.0.gauges.has_outage.load(Ordering::Acquire).then(|| *self.0.outage.borrow())?
    }

    /// Waits until the state satisfies `is_wanted`, and returns it.
    pub async fn wait_for_outage(&self, is_wanted: impl Fn(Option<Outage>) -> bool) -> Option<Outage> {
        *self.0.outage.subscribe().wait_for(|outage| is_wanted(*outage)).await.expect("the handle holds the sender")
    }

    /// Stops publishing outages. The leader still gives up leadership during one.
    pub fn hide_outages(&self) {
        self.0.gauges.hides_outages.store(true, Ordering::Relaxed);
        self.0.outage.send_replace(None);
    }

    pub fn hides_outages(&self) -> bool {
        self.0.gauges.hides_outages.load(Ordering::Relaxed)
    }
}
