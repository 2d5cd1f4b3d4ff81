//! A restore: the full backup and the deltas that lead to the wanted state are given to the server's program, which makes a member of them.
//!
//! A backup goes through while it is fetched and takes no room of its own. Invariant: the program gets the last bytes, without which it makes
//! nothing, only once all before them were found to be what was backed up.

use std::path::{Path, PathBuf};
use std::process::Stdio;

use futures::{StreamExt, TryStreamExt};
use serde::{Deserialize, Serialize};
use tokio::io::AsyncWriteExt;

use super::catalog::{self, RestorePlan, RestoreTarget};
use super::store::Store;
use super::{DIGEST, DigestTrailer, Error, Source, io};

/// Far more writes than a cluster does between a backup and its loss; revisions beyond it were never given out.
pub const REVISION_BUMP: i64 = 1_000_000_000;

/// The member that is made.
pub struct Member<'a> {
    /// Its data directory.
    pub data_dir: &'a Path,
    /// Its name.
    pub name: &'a str,
    /// Its peer URL.
    pub peer_url: &'a str,
    /// The new cluster's token.
    pub token: &'a str,
    /// The server's program.
    pub server: &'a Path,
}

/// The last words of a restore.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Restored {
    /// The revision whose state it is; what clients see is higher.
    pub revision: i64,
    /// The full backup it began with.
    pub full: String,
    /// Files of deltas after it.
    pub deltas: usize,
    /// Newer full backups that could not be used.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub passed_over: Vec<String>,
}

/// What is fetched, and how far it goes.
struct RestoreRequest {
    full: String,
    segments: Vec<String>,
    target: Option<RestoreTarget>,
    revision: i64,
    /// What the full backup's manifest says of its content, where it was looked at.
    sha256: Option<String>,
    /// The uncompressed size of the full backup, or 0 if its manifest was not read.
    size: u64,
}

/// Files of deltas that are fetched at the same time.
const AT_ONCE: usize = 8;
/// Room that a volume must have for each byte of a full backup: for the store that is made of it, and for what RocksDB writes anew.
pub const ROOM: u64 = 2;

/// Where what is fetched lies until a member is made of it.
struct DownloadDir {
    file: PathBuf,
    folder: PathBuf,
}

impl DownloadDir {
    fn beside(data_dir: &Path) -> Self {
        Self { file: data_dir.with_extension("snapshot"), folder: data_dir.with_extension("deltas") }
    }

    /// Beside the member if there is room for both, or else where there is more: a volume is sized for the store alone.
    fn choose(data_dir: &Path, size: u64) -> Self {
        let (near, far) =
            (Self::beside(data_dir), Self::beside(&std::env::temp_dir().join(format!("restore-{}", std::process::id()))));
        let free =
            |shelf: &Self| shelf.file.parent().and_then(|folder| rustix::fs::statvfs(folder).ok()).map(|s| s.f_bavail * s.f_frsize);
        match (free(&near), free(&far)) {
            (Some(here), Some(there)) if here < size.saturating_mul(ROOM) && there > here => far,
            _ => near,
        }
    }

    /// Nothing of this or an earlier try is left: what is fetched is in the clear, and takes the member's room.
    async fn clear(&self) {
        let _ = tokio::fs::remove_file(&self.file).await;
        let _ = tokio::fs::remove_dir_all(&self.folder).await;
    }
}

/// Restores a cluster's data, its revision raised by `bump`, far above any that was given out.
///
/// # Errors
/// When something is missing, damaged or refused; no member is made then.
pub async fn restore(store: &Store, source: &Source, member: &Member<'_>, bump: i64) -> Result<Restored, Error> {
    // An earlier try of this Job may have come to its end without being heard; a member's folder is whole once it is there.
    if member.data_dir.join("member").exists() {
        DownloadDir::beside(member.data_dir).clear().await;
        return Ok(Restored::default());
    }
    let bump = ["--bump-revision", &bump.to_string(), "--mark-compacted"];
    fetch_and_make(store, source, &[], member, &bump).await
}

/// Fetches what the source names and makes a member of it, with further flags for the server's program. Full backups in `without` are
/// not begun with.
///
/// A full backup that a plan chose and that turns out to be unusable is passed over for the one before it, where there is one and the
/// deltas lead on from there: they are kept as long as any full backup is.
pub(super) async fn fetch_and_make(
    store: &Store,
    source: &Source,
    without: &[String],
    member: &Member<'_>,
    flags: &[&str],
) -> Result<Restored, Error> {
    let mut bad = RejectedBackups::new(without);
    loop {
        let wanted = bad.find(store, source).await?;
        DownloadDir::beside(member.data_dir).clear().await;
        let shelf = DownloadDir::choose(member.data_dir, store.size(&wanted.full).await?.max(wanted.size));
        shelf.clear().await;
        let made = async {
            fetch_segments(store, &wanted.segments, &shelf.folder).await.map_err(Failed::Else)?;
            // An agent's backup has a manifest. Anything else may be a database of etcd, which is no stream.
            if wanted.sha256.is_some() || store.manifest(&wanted.full).await.map_err(Failed::Full)?.is_some() {
                return stream(store, member, &shelf, &wanted, flags).await;
            }
            fetch_full(store, &wanted, &shelf.file).await.map_err(Failed::Full)?;
            run_restore(member, &shelf.file, &shelf.lead_on(&wanted, flags).map_err(Failed::Else)?).await.map_err(Failed::Else)
        };
        let made = made.await;
        shelf.clear().await;
        match made {
            Ok(reached) => {
                let revision = reached.unwrap_or(wanted.revision);
                return Ok(Restored { revision, full: wanted.full, deltas: wanted.segments.len(), passed_over: bad.passed_over() });
            }
            Err(Failed::Full(error)) => bad.pass_over(wanted, error)?,
            Err(Failed::Else(error)) => return Err(error),
        }
    }
}

/// Whether a plan leads to this source without these full backups.
pub(super) async fn is_reachable(store: &Store, source: &Source, without: &[String]) -> Result<bool, Error> {
    match RejectedBackups::new(without).find(store, source).await {
        Ok(_) => Ok(true),
        Err(Error::Refuted(_)) => Ok(false),
        Err(error) => Err(error),
    }
}

/// Reads all that a restore of this source would read, and checks it: the object is there and whole, can be decrypted, and so is each
/// file of deltas that leads to the wanted state.
///
/// # Errors
/// What is not there or damaged.
pub async fn look(store: &Store, source: &Source) -> Result<Restored, Error> {
    let mut bad = RejectedBackups::new(&[]);
    loop {
        let wanted = bad.find(store, source).await?;
        if let Err(error) = read_full(store, &wanted, async |_: &[u8]| Ok(())).await {
            bad.pass_over(wanted, error)?;
            continue;
        }
        let mut read = futures::stream::iter(wanted.segments.iter().map(|name| fetch_segment(store, name))).buffered(AT_ONCE);
        while read.try_next().await?.is_some() {}
        drop(read);
        let (revision, deltas) = (wanted.revision, wanted.segments.len());
        return Ok(Restored { revision, full: wanted.full, deltas, passed_over: bad.passed_over() });
    }
}

/// What failed: the full backup, or anything else.
enum Failed {
    Full(Error),
    Else(Error),
}

/// Full backups that are not begun with: those that the caller names, and those that turned out to be unusable.
struct RejectedBackups<'a> {
    without: &'a [String],
    found: Vec<(String, Error)>,
}

impl<'a> RejectedBackups<'a> {
    fn new(without: &'a [String]) -> Self {
        Self { without, found: Vec::new() }
    }

    /// The way to what is wanted.
    async fn find(&self, store: &Store, source: &Source) -> Result<RestoreRequest, Error> {
        let unusable = |name: &String| self.without.contains(name) || self.found.iter().any(|(bad, _)| bad == name);
        match find(store, source, unusable).await {
            // The first reason is the one that counts: without it there would have been a way.
            Err(error @ Error::Refuted(_)) => match self.found.first() {
                Some((_, first)) => Err(Error::Refuted(format!("{first}; and without it: {error}"))),
                None => Err(error),
            },
            other => other,
        }
    }

    /// Goes on without this full backup, if it was a plan that chose it and the backup is what is wrong.
    fn pass_over(&mut self, wanted: RestoreRequest, error: Error) -> Result<(), Error> {
        if wanted.target.is_none() || !error.refutes() {
            return Err(error);
        }
        tracing::warn!(backup = wanted.full, full = wanted.full, %error, "cannot use a full backup: trying the one before it");
        self.found.push((wanted.full, error));
        Ok(())
    }

    fn passed_over(self) -> Vec<String> {
        self.found.into_iter().map(|(name, _)| name).collect()
    }
}

async fn find(store: &Store, source: &Source, unusable: impl Fn(&String) -> bool) -> Result<RestoreRequest, Error> {
    let target = match (source.revision, source.time) {
        (Some(revision), _) => Some(RestoreTarget::Revision(revision)),
        (None, Some(time)) => Some(RestoreTarget::Time(time.as_millisecond())),
        (None, None) => source.object.ends_with('/').then_some(RestoreTarget::Newest),
    };
    let Some(target) = target else {
        return Ok(RestoreRequest {
            full: source.object.clone(),
            segments: Vec::new(),
            target: None,
            revision: 0,
            sha256: None,
            size: 0,
        });
    };
    let (fulls, segments) = store.list(catalog::folder(&source.object)).await?;
    let named = Some(source.object.as_str()).filter(|name| !name.ends_with('/'));
    let fulls = catalog::without(fulls, named, unusable).map_err(Error::Refuted)?;
    let RestorePlan { full, segments } = catalog::plan(fulls, &segments, target).map_err(Error::Refuted)?;
    tracing::info!(
        backup = full.name,
        full = full.name,
        revision = full.manifest.revision,
        deltas = segments.len(),
        "what leads to the wanted state"
    );
    Ok(RestoreRequest {
        revision: full.manifest.revision,
        size: full.manifest.size.unsigned_abs(),
        full: full.name,
        segments: segments.into_iter().map(|segment| segment.name).collect(),
        target: Some(target),
        sha256: Some(full.manifest.sha256).filter(|digest| !digest.is_empty()),
    })
}

/// Reads a full backup to its end, and checks it.
async fn read_full(
    store: &Store,
    wanted: &RestoreRequest,
    mut take: impl AsyncFnMut(&[u8]) -> Result<(), Error>,
) -> Result<(), Error> {
    let object = &wanted.full;
    let mut digest = DigestTrailer::default();
    let max_bytes = usize::try_from(wanted.size).ok().filter(|size| *size > 0).unwrap_or(usize::MAX);
    let read = store.read_limited(object, max_bytes, async |piece| {
        digest.take(piece);
        take(piece).await
    });
    read.await?;
    let found = digest.verify().map_err(|error| Error::Refuted(format!("{object}: {error}")))?;
    match &wanted.sha256 {
        Some(told) if *told != found => Err(Error::Refuted(format!("{object} does not match its manifest: its digest is {found}"))),
        _ => Ok(()),
    }
}

async fn fetch_full(store: &Store, wanted: &RestoreRequest, file: &Path) -> Result<(), Error> {
    let shown = file.display().to_string();
    let mut out = tokio::fs::File::create(file).await.map_err(io(&shown))?;
    read_full(store, wanted, async |piece: &[u8]| out.write_all(piece).await.map_err(io(&shown))).await?;
    out.sync_all().await.map_err(io(&shown))
}

async fn fetch_segments(store: &Store, names: &[String], folder: &Path) -> Result<(), Error> {
    if names.is_empty() {
        return Ok(());
    }
    tokio::fs::create_dir_all(folder).await.map_err(io(folder.display().to_string()))?;
    let fetched = names.iter().map(|name| fetch_segment(store, name));
    let mut fetched = futures::stream::iter(fetched).buffered(AT_ONCE).enumerate();
    while let Some((at, content)) = fetched.next().await {
        let file: PathBuf = folder.join(format!("{at:08}.segment"));
        tokio::fs::write(&file, content?).await.map_err(io(file.display().to_string()))?;
    }
    Ok(())
}

async fn fetch_segment(store: &Store, name: &str) -> Result<Vec<u8>, Error> {
    let content = store.get(name).await?;
    // Named here, because the server knows it by another name.
    quorate_client::proto::segment::decode(&content).map_err(|error| Error::Refuted(format!("{name} {error}")))?;
    Ok(content)
}

/// The exit code of the server's program for data that cannot be used.
pub(super) const WRONG_DATA: i32 = 4;

impl DownloadDir {
    /// These flags, and those that lead on from the full backup.
    fn lead_on(&self, wanted: &RestoreRequest, flags: &[&str]) -> Result<Vec<String>, Error> {
        let mut flags: Vec<String> = flags.iter().map(ToString::to_string).collect();
        if !wanted.segments.is_empty() {
            flags.push(format!("--delta={}", self.folder.display()));
        }
        match wanted.target {
            Some(RestoreTarget::Revision(revision)) => flags.push(format!("--to-revision={revision}")),
            Some(RestoreTarget::Time(time_ms)) => {
                let time = jiff::Timestamp::from_millisecond(time_ms).map_err(|error| Error::Refused(error.to_string()))?;
                flags.push(format!("--to-time={time}"));
            }
            Some(RestoreTarget::Newest) | None => {}
        }
        Ok(flags)
    }
}

/// Has a member made of a full backup while it is read.
async fn stream(
    store: &Store,
    member: &Member<'_>,
    shelf: &DownloadDir,
    wanted: &RestoreRequest,
    flags: &[&str],
) -> Result<Option<i64>, Failed> {
    let flags = shelf.lead_on(wanted, flags).map_err(Failed::Else)?;
    let program = |error| Failed::Else(io(member.server.display().to_string())(error));
    let mut child = restore_command(member, Path::new("-"), &flags)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .map_err(program)?;
    let mut input = child.stdin.take().expect("it was asked for");
    let mut is_open = true;
    let fed = async {
        let mut held = Vec::new();
        let read = read_full(store, wanted, async |piece: &[u8]| {
            held.extend_from_slice(piece);
            let sure = held.len().saturating_sub(DIGEST);
            // If the server exits early, the rest is still read: only the digest shows whether the backup is at fault.
            is_open = is_open && input.write_all(&held[..sure]).await.is_ok();
            held.drain(..sure);
            Ok(())
        });
        read.await?;
        let _ = input.write_all(&held).await;
        // With the pipe's end the program goes on.
        drop(input);
        Ok(())
    };
    let (fed, output) = tokio::join!(fed, child.wait_with_output());
    fed.map_err(Failed::Full)?;
    outcome(&output.map_err(program)?).map_err(Failed::Else)
}

/// Has the server's program make a member of a snapshot, or of a data directory. Returns the revision, if that is told.
pub(super) async fn run_restore(
    member: &Member<'_>,
    source: &Path,
    flags: &[impl AsRef<std::ffi::OsStr>],
) -> Result<Option<i64>, Error> {
    let output = restore_command(member, source, flags).output().await.map_err(io(member.server.display().to_string()))?;
    outcome(&output)
}

fn restore_command(member: &Member<'_>, source: &Path, flags: &[impl AsRef<std::ffi::OsStr>]) -> tokio::process::Command {
    let Member { data_dir, name, peer_url, token, server } = member;
    let mut command = tokio::process::Command::new(server);
    command
        .args(["snapshot", "restore"])
        .arg(source)
        .arg(format!("--data-dir={}", data_dir.display()))
        .args([format!("--name={name}"), format!("--initial-cluster={name}={peer_url}")])
        .args([format!("--initial-cluster-token={token}"), format!("--initial-advertise-peer-urls={peer_url}")])
        .args(flags)
        .kill_on_drop(true);
    command
}

/// What the program said: the revision, or why it made nothing.
fn outcome(output: &std::process::Output) -> Result<Option<i64>, Error> {
    if !output.status.success() {
        let words = String::from_utf8_lossy(&output.stderr).trim().to_string();
        return Err(match output.status.code() {
            Some(WRONG_DATA) => Error::Refuted(words),
            _ => Error::Refused(words),
        });
    }
    Ok(reached(&String::from_utf8_lossy(&output.stdout)))
}

/// The revision that the program's words name.
fn reached(words: &str) -> Option<i64> {
    let rest = words.trim().rsplit_once(": revision ")?.1;
    rest.split(' ').next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The revision is read off the program's words, whatever the file's name is.
    #[test]
    fn words() {
        assert_eq!(reached("restored /a: revision b into /c: revision 17 with 3 files of deltas\n"), Some(17));
        assert_eq!(reached("restored /a into /c"), None);
    }
}
