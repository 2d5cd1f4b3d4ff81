//! The errors of backups and restores, and their texts.

use crate::encryption;

/// Why the work failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The flags do not name a store.
    #[error(
        "choose a backup store with a URL such as s3://BUCKET/PREFIX, a path, --folder, --bucket, --gcs-bucket or --azure-container"
    )]
    NoStore,
    /// The store refused.
    #[error("store: {}", sentence(&.0.to_string()))]
    Store(#[from] object_store::Error),
    /// An object is not there, nor is anything else beside it: this may not be the place.
    #[error(
        "the backup store has no object {object}, nor anything else in its directory: check that the store's location is right ({})",
        sentence(&.error.to_string())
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
    #[error("{what}: {}", sentence(&.error.to_string()))]
    Io {
        /// Which.
        what: String,
        /// What the system said.
        error: std::io::Error,
    },
    /// Authorities that are to vouch for the store.
    #[error("cannot read the CA of the backup store (entry ca.crt of its Secret): {0}")]
    Authorities(String),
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

/// The exit code of a proof whose backup does not hold what it should. Every other failure says nothing of the backup.
pub const REFUTED: u8 = 10;

/// The longest that a store's own words may be, letters.
const LONGEST: usize = 400;

/// A store's words for people: of an answer in XML what it says is wrong, of everything else one line.
fn sentence(words: &str) -> String {
    let tag = |name: &str| {
        let rest = words.split_once(&format!("<{name}>"))?.1;
        Some(rest.split_once(&format!("</{name}>"))?.0.trim())
    };
    if let (Some(code), message) = (tag("Code"), tag("Message")) {
        let rights = if code == "AccessDenied" { "; the permissions that backups need are in docs/backup.md" } else { "" };
        return format!("request rejected with {code}: {}{rights}", message.unwrap_or("no reason given"));
    }
    words.split_whitespace().collect::<Vec<_>>().join(" ").chars().take(LONGEST).collect()
}

/// Returns a function that adds the name `what` to an I/O error.
pub fn io(what: impl Into<String>) -> impl FnOnce(std::io::Error) -> Error {
    let what = what.into();
    move |error| Error::Io { what, error }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What a store says is told in one line, without the rest of its answer.
    #[test]
    fn sentences() {
        let answer = "Client error with status 403 Forbidden: <?xml version=\"1.0\"?>\n<Error><Code>SignatureDoesNotMatch</Code><Message>The \
            signature does not match.</Message><StringToSign>41 57</StringToSign></Error>";
        assert_eq!(sentence(answer), "request rejected with SignatureDoesNotMatch: The signature does not match.");
        assert_eq!(sentence("error sending\n  request"), "error sending request");
        // What is uploaded piece by piece fails as a file does.
        let upload = io("store")(std::io::Error::other(answer)).to_string();
        assert_eq!(upload, "store: request rejected with SignatureDoesNotMatch: The signature does not match.");
        assert_eq!(sentence(&"x".repeat(1000)).len(), LONGEST);
    }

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
