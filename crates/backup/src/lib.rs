//! Backups and point-in-time restores, for the operator's agents and for `quorate` itself. `DESIGN.md` has the rules.
//!
//! [`bucket`] opens stores and [`store`] reads and writes their objects. [`catalog`] decides what the objects can
//! restore. [`full_backup`] and [`incremental`] write backups. [`plan`] selects the files of a restore and [`download`]
//! streams them; `quorate-offline` turns them into a member.
//!
//! Invariants: an object is in the store whole or not at all; its digest was checked while it was written; only
//! objects whose names were handed in, or that [`catalog`] reports as expired, are deleted.

pub mod bucket;
mod buffers;
pub mod catalog;
pub mod check;
mod compression;
pub mod continuous;
pub mod download;
pub mod encryption;
mod error;
pub mod full_backup;
pub mod incremental;
mod listing;
pub mod loose_files;
mod members;
pub mod patience;
pub mod plan;
pub mod pod;
mod proxy;
mod report;
pub mod restore;
pub mod restore_plan;
pub mod retention;
#[cfg(test)]
mod standin;
pub mod store;
mod terms;
pub mod upload;

use std::path::Path;
use std::time::Duration;

use aws_lc_rs::digest;
use quorate_client::{Client, Config, Pem, TlsConfig};
use tokio::signal::unix::{SignalKind, signal};

pub use bucket::StoreFlags;
pub use catalog::Manifest;
use catalog::RestoreTarget;
pub use error::{Error, REFUTED, io};
pub use full_backup::BackupResult;
pub use report::Report;
pub use restore::{Restored, Verified};
pub use terms::use_operator_terms;

/// Bytes of the digest that ends a snapshot.
const DIGEST: usize = 32;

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

/// Returns the wall clock in Unix milliseconds.
pub fn now_ms() -> i64 {
    jiff::Timestamp::now().as_millisecond()
}

/// Runs `work`, and fails if `stop` completes first.
pub async fn unless_stopped<T>(
    work: impl Future<Output = Result<T, Error>>,
    stop: impl Future<Output = Result<(), Error>>,
) -> Result<T, Error> {
    tokio::select! {
        result = work => result,
        signal = stop => signal.and(Err(Error::Refused("told to stop".into()))),
    }
}

/// Kubernetes wants the pod to end. The first process of a container ends by no signal that it does not handle.
///
/// # Errors
/// When signals cannot be heard.
pub async fn told_to_stop() -> Result<(), Error> {
    let _ = stop_signal()?.wait_for(|stop| *stop).await;
    Ok(())
}

/// Returns a flag that SIGTERM or SIGINT sets.
pub fn stop_signal() -> Result<tokio::sync::watch::Receiver<bool>, Error> {
    let mut terminate = signal(SignalKind::terminate()).map_err(io("SIGTERM"))?;
    let mut interrupt = signal(SignalKind::interrupt()).map_err(io("SIGINT"))?;
    let (stop, stopped) = tokio::sync::watch::channel(false);
    tokio::spawn(async move {
        tokio::select! { _ = terminate.recv() => (), _ = interrupt.recv() => () }
        let _ = stop.send(true);
    });
    Ok(stopped)
}

/// A client of these members, with the certificate in the folder.
pub fn client(endpoints: &[String], tls: Option<&Path>) -> Result<Client, Error> {
    let mut config = Config::new(endpoints.iter().cloned());
    config.timeout = Some(Duration::from_secs(15));
    config.dial_timeout = Duration::from_secs(5);
    config.tls = tls.map(|folder| TlsConfig {
        authorities: Some(Pem::File(folder.join("ca.crt"))),
        identity: Some((Pem::File(folder.join("tls.crt")), Pem::File(folder.join("tls.key")))),
        ..TlsConfig::default()
    });
    Ok(Client::new(config)?)
}

/// Checks a stream whose last bytes are the digest of those before.
struct DigestTrailer {
    /// Faster than the `sha2` crate on CPUs without SHA instructions.
    digest: digest::Context,
    held: Vec<u8>,
}

impl Default for DigestTrailer {
    fn default() -> Self {
        Self { digest: digest::Context::new(&digest::SHA256), held: Vec::new() }
    }
}

impl DigestTrailer {
    fn take(&mut self, bytes: &[u8]) {
        self.held.extend_from_slice(bytes);
        let sure = self.held.len().saturating_sub(DIGEST);
        self.digest.update(&self.held[..sure]);
        self.held.drain(..sure);
    }

    fn verify(self) -> Result<String, Error> {
        if self.held.len() != DIGEST {
            return Err(Error::Damaged("it ended early".into()));
        }
        if self.digest.finish().as_ref() != self.held {
            return Err(Error::Damaged("its content does not match its digest".into()));
        }
        Ok(self.held.iter().map(|byte| format!("{byte:02x}")).collect())
    }
}

#[cfg(test)]
mod tests {
    use sha2::{Digest, Sha256};

    use super::*;

    fn snapshot(content: &[u8]) -> Vec<u8> {
        [content, &Sha256::digest(content)[..]].concat()
    }

    /// The digest is checked however the stream is cut, and damage anywhere is found.
    #[test]
    fn digests() {
        let whole = snapshot(b"content of a store");
        for cut in 1..whole.len() {
            let mut tail = DigestTrailer::default();
            whole.chunks(cut).for_each(|piece| tail.take(piece));
            assert_eq!(tail.verify().unwrap().len(), 64);
        }
        for at in 0..whole.len() {
            let mut bad = whole.clone();
            bad[at] ^= 1;
            let mut tail = DigestTrailer::default();
            tail.take(&bad);
            assert!(tail.verify().is_err());
        }
        let mut short = DigestTrailer::default();
        short.take(&whole[..DIGEST - 1]);
        assert!(matches!(short.verify(), Err(Error::Damaged(_))));
    }
}
