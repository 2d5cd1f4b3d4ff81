//! Import: the state of another cluster, from a snapshot file into this one.
//!
//! In: a file of `Maintenance.Snapshot`, checked before anything else is done with it. Out: commands, by which every member lays its rows aside
//! and then takes them up. A member that ends in between leaves nothing behind, or all rows sealed in the log: then any leader completes it.

use crate::api::{ImportError, ImportFolder, StateImport};
use crate::data_dir::{self, DiskSettings};
use crate::engine::schema::sys;
use crate::membership::version_monitor;
use crate::mvcc::ReadError;
use crate::node::{NodeHandle, ProposeError};
use crate::peer::{Dial, MemberVersion};
use crate::snapshot::{RestoreOptions, etcd_auth_rows};
use quorate_proto::entry::{self, Command, ImportBegin, ImportRows, ImportSeal, ImportStep, ImportedRow, ImportedVersion, import};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::Instant;

/// The memory of the rows in one command. A command may grow to twice this size to end at a revision.
const PORTION: usize = 512 << 10;
/// The memory of a row beside its bytes.
const ROW_BYTES: usize = 64;
/// The minimum time for which a command is retried while the cluster has no leader.
const PATIENCE: Duration = Duration::from_secs(30);
/// Pause between two tries.
const PAUSE: Duration = Duration::from_millis(100);

/// Takes up snapshots through the log.
pub(super) struct Importer(Arc<Inner>);

struct Inner {
    node: NodeHandle,
    dial: Arc<dyn Dial>,
    version: MemberVersion,
    settings: Arc<DiskSettings>,
    /// Holds a folder for each import under way.
    scratch: PathBuf,
}

impl Importer {
    /// Clears away what an earlier life left.
    pub fn new(node: NodeHandle, dial: Arc<dyn Dial>, version: MemberVersion, settings: DiskSettings) -> Self {
        let scratch = settings.data_dir.join("import");
        if let Err(error) = std::fs::remove_dir_all(&scratch)
            && error.kind() != std::io::ErrorKind::NotFound
        {
            tracing::warn!(path = %scratch.display(), %error, "cannot delete the files of an earlier import");
        }
        Self(Arc::new(Inner { node, dial, version, settings: Arc::new(settings), scratch }))
    }
}

fn failed(e: impl std::fmt::Display) -> ImportError {
    ImportError(e.to_string())
}

#[tonic::async_trait]
impl StateImport for Importer {
    async fn prepare(&self, level: u32) -> Result<(), ImportError> {
        let Inner { node, dial, version, .. } = &*self.0;
        version_monitor::raise_to(node, dial, version, level).await.map_err(ImportError)
    }

    async fn folder(&self) -> Result<ImportFolder, ImportError> {
        let folder = self.0.scratch.join(format!("{:016x}", rand::random::<u64>()));
        quorate_cli::private::create_dir(&folder).map_err(|e| failed(format!("{}: {e}", folder.display())))?;
        Ok(ImportFolder(folder))
    }

    async fn import(&self, folder: Option<ImportFolder>) -> Result<i64, ImportError> {
        let inner = self.0.clone();
        let work = async move {
            let done = inner.import(folder).await;
            if let Err(error) = &done {
                tracing::warn!(%error, "cannot import the data of another cluster");
            }
            done
        };
        tokio::spawn(work).await.map_err(failed)?
    }

    async fn import_auth(&self, folder: ImportFolder, replaced_revision: u64) -> Result<(), ImportError> {
        let rows = tokio::task::spawn_blocking(move || etcd_auth_rows(&folder.file())).await.map_err(failed)?.map_err(failed)?;
        self.0.propose(import::Op::Auth(entry::ImportAuth { rows, replaced_revision })).await?;
        tracing::info!("copied the users and roles of another cluster");
        Ok(())
    }
}

impl Inner {
    async fn import(&self, folder: Option<ImportFolder>) -> Result<i64, ImportError> {
        if let Some(folder) = folder {
            let laid = self.lay_aside(&folder).await;
            // Deleting gigabytes would stall this thread's connections until their keepalives fail.
            tokio::task::spawn_blocking(move || drop(folder)).await.map_err(failed)?;
            // Another import may have come first; then that one is completed.
            laid.or_else(|error| if self.node.shared().is_importing() { Ok(()) } else { Err(error) })?;
        }
        while self.node.shared().is_importing() {
            self.propose(import::Op::Step(ImportStep {})).await?;
        }
        let revision = self.node.store().revision();
        tracing::info!(revision, "imported the data of another cluster");
        Ok(revision)
    }

    /// Sends the rows of the file through the log, and seals them.
    async fn lay_aside(&self, folder: &ImportFolder) -> Result<(), ImportError> {
        let id = rand::random();
        let (file, folder, settings) = (folder.file(), folder.0.join("rows"), self.settings.clone());
        let (sender, mut portions) = mpsc::channel(2);
        let reading = tokio::task::spawn_blocking(move || read(&file, &folder, &settings, &sender));
        let mut count = 0;
        while let Some(rows) = portions.recv().await {
            if count == 0 {
                // The file was read through and found sound.
                self.propose(import::Op::Begin(ImportBegin { id })).await?;
            }
            self.propose(import::Op::Rows(ImportRows { id, number: count, ..rows })).await?;
            count += 1;
        }
        let (revision, compacted) = reading.await.map_err(failed)??;
        self.propose(import::Op::Seal(ImportSeal { id, count, revision, compacted })).await
    }

    /// Has a command carried out. Each may be repeated: an answer that is lost does no harm.
    async fn propose(&self, op: import::Op) -> Result<(), ImportError> {
        let until = Instant::now() + PATIENCE.max(2 * self.node.request_timeout());
        loop {
            let op = entry::command::Op::Import(entry::Import { op: Some(op.clone()) });
            match self.node.propose(Command { op: Some(op) }).await {
                Ok(answer) => return answer.result.map(drop).map_err(failed),
                Err(e @ ProposeError::Stopped) => return Err(failed(e)),
                Err(e) if Instant::now() >= until => return Err(failed(e)),
                Err(_) => tokio::time::sleep(PAUSE).await,
            }
        }
    }
}

/// Checks and loads a file, then gives its rows in order, those beside the key space last. Says how far the state goes, and its compaction mark.
fn read(
    file: &Path,
    folder: &Path,
    settings: &DiskSettings,
    portions: &mpsc::Sender<ImportRows>,
) -> Result<(i64, i64), ImportError> {
    let mut options = RestoreOptions::default();
    data_dir::verify_snapshot(file, &mut options).map_err(failed)?;
    let store = data_dir::open_snapshot(file, folder, settings, &options).map_err(failed)?;
    let send = |rows: ImportRows| portions.blocking_send(rows).map_err(|_| ReadError::Io("the import ended early".into()));
    let (mut next, mut bytes) = (ImportRows::default(), 0);
    store
        .each_kept(|revision, deletion, kv| {
            // One step applies portions until one ends with a revision, and keeps their lease attachments in memory.
            next.goes_on = next.versions.last().is_some_and(|last| last.main == revision.main);
            if bytes >= if next.goes_on { 2 * PORTION } else { PORTION } {
                send(std::mem::take(&mut next))?;
                bytes = 0;
            }
            bytes += ROW_BYTES + kv.len();
            next.versions.push(ImportedVersion { main: revision.main, sub: revision.sub, deletion, kv: kv.clone() });
            Ok(())
        })
        .map_err(failed)?;
    send(ImportRows { goes_on: false, ..next }).map_err(failed)?;
    (next, bytes) = (ImportRows::default(), 0);
    for tag in sys::SIDE {
        let copied = store.for_each_sys(sys::tag_range(tag), |key, value| {
            if bytes >= PORTION {
                send(std::mem::take(&mut next))?;
                bytes = 0;
            }
            bytes += ROW_BYTES + key.len() + value.len();
            next.side.push(ImportedRow { key, value });
            Ok::<_, ReadError>(())
        });
        copied.map_err(failed)?;
    }
    send(next).map_err(failed)?;
    Ok((store.revision(), store.compact_revision()))
}
