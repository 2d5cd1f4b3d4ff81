//! The flags that select what a restore reads.

use crate::{catalog, restore};
use catalog::RestoreTarget;

/// What is restored.
#[derive(Clone, Debug, Default, clap::Args)]
pub struct Source {
    /// Name of the full backup, or a directory that ends in a slash to select its newest backup
    #[arg(long, value_name = "NAME")]
    pub object: String,
    /// Restore the state at this revision
    #[arg(long, conflicts_with = "time", value_name = "N")]
    pub revision: Option<i64>,
    /// Restore the state at this time
    #[arg(long, value_name = "RFC3339")]
    pub time: Option<jiff::Timestamp>,
    /// The newest epoch of the branch to restore
    #[arg(skip)]
    pub branch: Option<u64>,
    /// Proceed even if the backups lack a part of the requested state
    #[arg(long, env = restore::ACCEPT_LOSS_VARIABLE)]
    pub accept_data_loss: bool,
}

impl Source {
    /// Returns the requested state, or `None` if it is the named backup itself.
    pub fn target(&self) -> Option<RestoreTarget> {
        let newest = (catalog::folder(&self.object) == self.object).then_some(RestoreTarget::Newest);
        self.revision.map(RestoreTarget::Revision).or(self.time.map(|time| RestoreTarget::Time(time.as_millisecond()))).or(newest)
    }
}
