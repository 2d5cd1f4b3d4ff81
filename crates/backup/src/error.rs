//! The errors of backups and restores, and their texts.

mod cause;

use crate::encryption;
pub(crate) use cause::describe;

/// Why the work failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The flags do not name a store.
    #[error(
        "choose a backup store with a URL such as s3://BUCKET/PREFIX, a path, --folder, --bucket, --gcs-bucket or --azure-container"
    )]
    NoStore,
    /// The store refused.
    #[error("store: {}", describe(.0))]
    Store(#[from] object_store::Error),
    /// An object is not there, nor is anything else beside it: this may not be the place.
    #[error(
        "the backup store has no object {object}, nor anything else in its directory: check that the store's location is right ({})",
        describe(.error)
    )]
    Elsewhere {
        /// Its name.
        object: String,
        /// What the store said.
        error: object_store::Error,
    },
    /// An object's name cannot be one.
    #[error("object name: {0}")]
    Name(#[from] object_store::path::Error),
    /// An object could not be decrypted.
    #[error("{object}: {error}")]
    Sealed {
        /// Its name.
        object: String,
        /// Why.
        error: encryption::Error,
    },
    /// The keys cannot be used.
    #[error("{0}")]
    Keys(#[from] encryption::Error),
    /// A member would write unencrypted objects alongside encrypted ones.
    #[error("the stored backups are encrypted: set --backup-keys, or use another prefix")]
    KeysMissing,
    /// The member refused.
    #[error("member: {0}")]
    Member(#[from] quorate_client::Error),
    /// The stream ended early or was altered on the way.
    #[error("the snapshot is damaged: {0}")]
    Damaged(String),
    /// A file or the program.
    #[error("{what}: {}", describe(.error))]
    Io {
        /// Which.
        what: String,
        /// What the system said.
        error: std::io::Error,
    },
    /// The additional CAs of the store are unusable.
    #[error("cannot read the CA of the backup store ({setting}): {reason}")]
    Authorities {
        /// Where the user set them.
        setting: String,
        /// Why they are unusable.
        reason: String,
    },
    /// The server's program refused, or what is wanted is not there.
    #[error("{0}")]
    Refused(String),
    /// A backup does not hold what it should, whoever looks at it.
    #[error("{0}")]
    Refuted(String),
}

impl Error {
    /// True when it says something of the backup itself, and not of the way to it: trying again would find the same.
    pub fn refutes(&self) -> bool {
        matches!(self, Self::Sealed { .. } | Self::Damaged(_) | Self::Refuted(_))
    }
}

/// Returns a function that adds the name `what` to an I/O error.
pub fn io(what: impl Into<String>) -> impl FnOnce(std::io::Error) -> Error {
    let what = what.into();
    move |error| Error::Io { what, error }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What is wrong with a backup is told from what is wrong with the way to it.
    #[test]
    fn verdicts() {
        let gone = object_store::Error::NotFound { path: "x".into(), source: "gone".into() };
        let busy = object_store::Error::Generic { store: "S3", source: "503".into() };
        assert!(!Error::from(gone).refutes() && Error::Damaged("x".into()).refutes() && Error::Refuted("x".into()).refutes());
        assert!(!Error::from(busy).refutes() && !Error::NoStore.refutes() && !Error::Refused("x".into()).refutes());
        assert!(!io("scratch")(std::io::ErrorKind::StorageFull.into()).refutes());
    }
}
