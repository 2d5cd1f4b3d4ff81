//! Stops an agent's writes once its location's marker is gone, as after an unmount.

use tokio::sync::Notify;

use crate::Error;
use crate::store::Store;

/// The marker that must exist before each write and deletion.
#[derive(Debug)]
pub struct Guard {
    marker: String,
    lost: Notify,
}

impl Guard {
    pub(crate) fn new(marker: String) -> Self {
        Self { marker, lost: Notify::new() }
    }

    /// Fails unless the store has the marker.
    pub(crate) async fn check(&self, store: &Store) -> Result<(), Error> {
        if store.small(&self.marker).await?.is_none() {
            self.lost.notify_one();
            return Err(Error::Refused(format!("the backup store has lost this cluster's marker {}", self.marker)));
        }
        Ok(())
    }

    /// Completes once a check has found no marker.
    pub(crate) async fn lost(&self) {
        self.lost.notified().await;
    }
}
