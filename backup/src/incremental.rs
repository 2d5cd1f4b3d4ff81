//! The long-lived agent of a schedule: it reads the history from a member as it grows and keeps it in the store as files of deltas.
//!
//! In: a member's stream of deltas. Out: files that follow one another, and a page that tells how far they reach. It goes on where the
//! newest file in the store ends; when the cluster does not have what follows any more, it begins anew at the newest revision, which
//! the page shows, and the operator then has a full backup made.
//!
//! Invariants: a file is written before the member is told that it may forget; what was read is kept until it is written, also when the
//! member is gone, and while it is being written nothing more is read, so memory is bounded by one file; a file ends between two
//! revisions; none follows a file that cannot be read, or that tells of another history than the member does.

mod inventory;

use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use futures::FutureExt;
use prost::Message;
use quorate_client::proto::backup as bp;
use quorate_client::proto::etcdserverpb as pb;
use quorate_client::proto::mvccpb::KeyValue;
use quorate_client::proto::segment;
use quorate_client::{Client, Code, EtcdError, Streaming};
use tokio::sync::{mpsc, watch};

use self::inventory::{Inventory, Tip};
use super::bucket::StoreFlags;
use super::catalog::{Coverage, RESTART, Segment};
use super::store::Store;
use super::{Error, Report, catalog, client, io, now_ms};

/// Bytes of keys and values after which a file is written before its time.
const LARGE: usize = 8 << 20;
/// A member that says nothing for so long is given up; it promised to speak each second.
const SILENCE: Duration = Duration::from_secs(15);
/// The first and the last pause after something failed.
const BACKOFF: (Duration, Duration) = (Duration::from_millis(500), Duration::from_secs(15));
/// How often a member hears that the agent is there, though nothing new was stored.
const GREETING: Duration = Duration::from_secs(60);
/// The interval between two coverage records, and how long writing one may delay the uploads.
const COVERAGE_INTERVAL: Duration = Duration::from_secs(30);
const COVERAGE_TIMEOUT: Duration = Duration::from_secs(3);
/// The memory of a pending delta, besides its keys and values.
const DELTA_BYTES: usize = 512;
/// The longest that opening a stream may take.
const OPENING: Duration = Duration::from_secs(15);
/// What the first file of a run names as the hash of the one before, when it must not be read as going on from any that there is.
const FOLLOWS_NONE: [u8; 32] = [0xff; 32];

/// Flags of the long-lived agent.
#[derive(Clone, Debug, clap::Args)]
pub struct Settings {
    /// The store
    #[command(flatten)]
    pub store: StoreFlags,
    /// The cluster's prefix in the store, ending in a slash
    #[arg(long = "prefix", alias = "in", value_name = "NAME")]
    pub object_folder: String,
    /// Name of the GC hold that makes members retain history for this agent; must be unique per backup location
    #[arg(long = "gc-hold", alias = "holder", value_name = "NAME")]
    pub holder: String,
    /// A member's client URL; may be given several times
    #[arg(long = "endpoint", required = true, value_name = "URL")]
    pub endpoints: Vec<String>,
    /// Directory with tls.crt, tls.key and ca.crt
    #[arg(long, value_name = "DIR")]
    pub tls: Option<PathBuf>,
    /// Seconds between uploads while there are changes
    #[arg(long, default_value_t = 5, value_name = "N")]
    pub interval: u64,
}

type ChangePage = Arc<Mutex<Report>>;

/// The agent's work proper: follows one member after the other until `stop` says so.
///
/// # Errors
/// Endpoints or certificates that cannot be used.
pub async fn keep(store: &Store, settings: &Settings, page: &ChangePage, stop: watch::Receiver<bool>) -> Result<(), Error> {
    let members = settings
        .endpoints
        .iter()
        .map(|endpoint| client(std::slice::from_ref(endpoint), settings.tls.as_deref()))
        .collect::<Result<Vec<_>, _>>()?;
    let ((tips, tip_receiver), (inventory_sender, inventories)) = (watch::channel(None), mpsc::channel(1));
    let keeper = IncrementalWriter {
        store,
        folder: &settings.object_folder,
        holder: settings.holder.clone(),
        interval: Duration::from_secs(settings.interval.max(1)),
        page,
        stop,
        last: None,
        distrusts: false,
        tips,
        inventories,
        recorded: None,
    };
    tokio::select! {
        result = follow_in_turn(keeper, &members) => result,
        never = inventory::run(store, &settings.object_folder, tip_receiver, inventory_sender) => match never {},
    }
}

async fn follow_in_turn(mut keeper: IncrementalWriter<'_>, members: &[Client]) -> Result<(), Error> {
    let mut pause = BACKOFF.0;
    for member in members.iter().cycle() {
        let began = Instant::now();
        let outcome = keeper.follow(member).await;
        keeper.record_coverage().await;
        if keeper.stopping() {
            return Ok(());
        }
        if let Err(error) = outcome {
            // What was read before the others found this member to be wrong may be wrong as well.
            keeper.distrusts |= is_set_aside(&error);
            tracing::warn!(endpoint = member.endpoints().next(), %error, "incremental backup interrupted; retrying");
            keeper.tell(|report| report.error = Some(error.to_string()));
        }
        if began.elapsed() > BACKOFF.1 {
            pause = BACKOFF.0;
        }
        let mut stop = keeper.stop.clone();
        tokio::select! {
            () = tokio::time::sleep(pause) => {}
            _ = stop.wait_for(|stop| *stop) => return Ok(()),
        }
        pause = (pause * 2).min(BACKOFF.1);
    }
    Ok(())
}

/// Where the files in the store end.
#[derive(Clone)]
struct LastSegment {
    cluster: u64,
    /// They follow one another from here on.
    since: i64,
    revision: i64,
    hash: Vec<u8>,
    /// The newest change in them, where it is known.
    newest: Option<bp::Row>,
}

/// Whether a member has all that follows a revision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum HoldStatus {
    /// It does, and keeps it for a while.
    All,
    /// It is not that far.
    Behind,
    /// Not any more, or it keeps nothing for so many.
    NotAll,
}

struct IncrementalWriter<'a> {
    store: &'a Store,
    folder: &'a str,
    holder: String,
    interval: Duration,
    page: &'a ChangePage,
    stop: watch::Receiver<bool>,
    last: Option<LastSegment>,
    /// The files in the store are not gone on from: a new run begins, and follows none of them.
    distrusts: bool,
    tips: watch::Sender<Option<Tip>>,
    inventories: mpsc::Receiver<Inventory>,
    /// The last coverage record that was written.
    recorded: Option<Coverage>,
}

/// Deltas that are not in the store yet.
#[derive(Default)]
struct Pending {
    deltas: Vec<bp::Delta>,
    bytes: usize,
    /// Since when something waits.
    since: Option<Instant>,
    /// The main revision of the newest row.
    row: i64,
    /// Up to when nothing that was acknowledged is missing here, milliseconds since 1970.
    heard_ms: i64,
}

impl Pending {
    /// Takes what a member said. `waited_ms`: since when it was waited for; none when it lay there already.
    fn take(&mut self, delta: bp::Delta, waited_ms: Option<i64>) {
        // A member that catches up tells news late: by their own time. That there are none was true when it was said, which is after
        // the wait for it began; what lay there may be from long ago, with news behind it.
        let news = !delta.rows.is_empty() || !delta.side.is_empty() || delta.side_whole;
        self.heard_ms = self.heard_ms.max(if news { delta.time_ms } else { waited_ms.unwrap_or(0) });
        if !news {
            // It tells how far the others reach, and of a compaction; alone it is not worth a file.
            match self.deltas.last_mut() {
                Some(last) if last.revision == delta.revision => last.compacted = delta.compacted,
                _ => {}
            }
            return;
        }
        self.row = delta.rows.last().map_or(self.row, |row| row.main);
        self.bytes += DELTA_BYTES + delta.rows.iter().map(|row| row.kv.len() + 16).sum::<usize>();
        self.bytes += delta.side.iter().map(|row| row.key.len() + row.value.len()).sum::<usize>();
        self.since.get_or_insert_with(Instant::now);
        self.deltas.push(delta);
    }

    /// True when no revision is cut in two at the end.
    fn is_complete(&self) -> bool {
        self.deltas.last().is_some_and(|last| last.revision >= self.row)
    }

    /// When it should be written: at its time, or at once when it is large or a compaction waits for it.
    fn due(&self, interval: Duration, stored: i64) -> Option<Instant> {
        let since = self.since.filter(|_| self.is_complete())?;
        let hurried = self.bytes >= LARGE || self.deltas.last().is_some_and(|last| last.compacted > stored);
        Some(if hurried { since } else { since + interval })
    }
}

impl IncrementalWriter<'_> {
    fn stopping(&self) -> bool {
        *self.stop.borrow()
    }

    fn tell(&self, change: impl FnOnce(&mut Report)) {
        change(&mut self.page.lock().expect("no one panics in there"));
    }

    /// Reads from one member until it fails or the agent is stopped.
    async fn follow(&mut self, member: &Client) -> Result<(), Error> {
        let header = member.status(pb::StatusRequest {}).await?.header.unwrap_or_default();
        let cluster = header.cluster_id;
        let (mut stream, last) = self.open(member, cluster).await?;
        self.tell(|report| {
            report.cluster_id = format!("{cluster:016x}");
            (report.since, report.revision, report.error) = (last.since, last.revision, None);
        });
        self.last = Some(last);
        let mut pending = Pending::default();
        let (mut greeted, mut recorded) = (Instant::now(), Instant::now());
        let mut stop = self.stop.clone();
        loop {
            let stored = self.last.as_ref().map_or(0, |last| last.revision);
            let due = pending.due(self.interval, stored);
            let waiting = now_ms();
            let mut waited = None;
            // A member that tells of much must not keep the agent from hearing that it is to stop.
            let there = if self.stopping() { None } else { stream.message().now_or_never() };
            let mut message = there.map(|told| told.map_err(quorate_client::Error::from));
            if message.is_none() {
                waited = Some(waiting);
                tokio::select! {
                    told = tokio::time::timeout(SILENCE, stream.message()) => {
                        let told = told.map(|told| told.map_err(quorate_client::Error::from));
                        message = Some(told.unwrap_or(Err(quorate_client::Error::Timeout)));
                    }
                    () = sleep_until(due) => {}
                    _ = stop.wait_for(|stop| *stop) => {
                        if pending.is_complete() {
                            self.write(Some(member), &mut pending).await?;
                        }
                        return Ok(());
                    }
                }
            }
            match message {
                None => {}
                Some(Ok(Some(delta))) => pending.take(delta, waited),
                Some(ended) => {
                    let why = match ended {
                        Err(quorate_client::Error::Timeout) => Error::Refused("the member stopped sending".into()),
                        Err(error) => error.into(),
                        Ok(_) => Error::Refused("the member ended the stream".into()),
                    };
                    // It may have been the last member, and nobody else has what it said last.
                    if pending.is_complete() && !is_set_aside(&why) {
                        self.write(None, &mut pending).await?;
                    }
                    return Err(why);
                }
            }
            // The first file of a chain dates its start, which separates it from an earlier history.
            let is_first = self.last.as_ref().is_some_and(|last| matches!(Segment::short_hash(&last.hash), 0 | RESTART));
            if pending.due(self.interval, stored).is_some_and(|due| is_first || due <= Instant::now()) {
                self.write(Some(member), &mut pending).await?;
                greeted = Instant::now();
            }
            if pending.deltas.is_empty() {
                self.tell(|report| report.covered_ms = report.covered_ms.max(pending.heard_ms));
                if greeted.elapsed() >= GREETING {
                    greeted = Instant::now();
                    self.stored(member).await?;
                }
                if recorded.elapsed() >= COVERAGE_INTERVAL {
                    recorded = Instant::now();
                    self.record_coverage().await;
                }
                if let Ok(inventory) = self.inventories.try_recv() {
                    self.apply_inventory(&inventory)?;
                }
            }
        }
    }

    /// Opens the stream where the files end, or where a new run of files begins.
    async fn open(&mut self, member: &Client, cluster: u64) -> Result<(Streaming<bp::Delta>, LastSegment), Error> {
        if !self.distrusts {
            let known = match &self.last {
                Some(last) if last.cluster == cluster => Some(last.clone()),
                _ => self.find(cluster).await?,
            };
            if let Some(last) = known {
                match self.holds(member, last.revision).await? {
                    HoldStatus::All if self.is_same_history(member, &last).await? => {
                        return Ok((self.stream(member, cluster, last.revision).await?, last));
                    }
                    HoldStatus::All => {
                        tracing::warn!(revision = last.revision, "the backup store holds the history of another cluster");
                        self.distrusts = true;
                    }
                    HoldStatus::Behind => {
                        let revision = last.revision;
                        // A quorum knows whether it is this member that lags.
                        let read = pb::RangeRequest { key: vec![0].into(), limit: 1, ..Default::default() };
                        let newest = member.range(read).await?.header.unwrap_or_default().revision;
                        if newest >= revision {
                            return Err(Error::Refused(format!(
                                "the member is behind revision {revision}, which the backup store already has"
                            )));
                        }
                        tracing::warn!(
                            revision,
                            newest,
                            "the backup store is ahead of the cluster: the cluster was restored to an earlier state"
                        );
                        self.distrusts = true;
                    }
                    HoldStatus::NotAll => {
                        let after = last.revision;
                        tracing::warn!(
                            after,
                            "the revisions after the newest incremental file were compacted: starting a new run, which needs a full backup"
                        );
                    }
                }
            }
        }
        let newest = member.status(pb::StatusRequest {}).await?.header.unwrap_or_default().revision;
        if self.holds(member, newest).await? != HoldStatus::All {
            // A compaction has overtaken the question, which is then asked again by the caller; or too many others ask.
            return Err(Error::Refused(format!("the member does not hold back compaction from revision {newest} on")));
        }
        let hash = if self.distrusts { FOLLOWS_NONE.to_vec() } else { Vec::new() };
        let stream = self.stream(member, cluster, newest).await?;
        self.distrusts = false;
        Ok((stream, LastSegment { cluster, since: newest, revision: newest, hash, newest: None }))
    }

    /// Whether the member has all that follows this revision. The stream itself would tell only by ending.
    async fn holds(&self, member: &Client, revision: i64) -> Result<HoldStatus, Error> {
        let request = bp::StoredRequest { holder: self.holder.clone(), revision };
        match member.backup_stored(request).await {
            Ok(answer) => Ok(if answer.held { HoldStatus::All } else { HoldStatus::NotAll }),
            Err(quorate_client::Error::Server { code: Code::OutOfRange, .. }) => Ok(HoldStatus::Behind),
            Err(error) => Err(error.into()),
        }
    }

    async fn stream(&self, member: &Client, cluster: u64, after: i64) -> Result<Streaming<bp::Delta>, Error> {
        let request = bp::DeltasRequest { holder: self.holder.clone(), from_revision: after + 1, cluster };
        // A member that went meanwhile would be dialled for ever.
        let opened = tokio::time::timeout(OPENING, member.backup_deltas(request)).await;
        Ok(opened.map_err(|_| quorate_client::Error::Timeout)??)
    }

    /// Whether the newest change in the store is one that the member knows: a cluster that was put back to an earlier state, from copies
    /// of its disks or by force, keeps its id and gives the same revisions to other changes. True when it cannot be told any more.
    async fn is_same_history(&self, member: &Client, last: &LastSegment) -> Result<bool, Error> {
        let Some(row) = &last.newest else { return Ok(true) };
        let Ok(ours) = pb_kv(row) else { return Ok(true) };
        let read = pb::RangeRequest { key: ours.key, revision: row.main, serializable: true, ..Default::default() };
        match member.range(read).await {
            Ok(found) => Ok(match found.kvs.first() {
                None => row.deletion,
                Some(theirs) => {
                    !row.deletion
                        && theirs.decode().is_ok_and(|theirs| theirs.mod_revision == row.main && theirs.value == ours.value)
                }
            }),
            Err(error) if error.etcd() == Some(EtcdError::Compacted) => Ok(true),
            Err(error) => Err(error.into()),
        }
    }

    /// Where the files of a cluster end in the store.
    async fn find(&mut self, cluster: u64) -> Result<Option<LastSegment>, Error> {
        let id = format!("{cluster:016x}");
        let directory = catalog::segment_directory(self.folder, &id);
        // The coverage record saves listing the files before it.
        let record = self.store.small(&catalog::coverage_name(self.folder, &id)).await.ok().flatten();
        let record = record.and_then(|json| serde_json::from_slice::<Coverage>(&json).ok());
        let mut found = None;
        if let Some((since, known)) = record.and_then(|record| Some((record.since, Segment::parse(&record.file)?))) {
            let graph = self.store.segments(&directory, known.after).await?;
            found = graph
                .newest()
                .filter(|chain| graph.ancestors(chain.last).any(|file| file == known))
                .map(|chain| (since, chain.last));
        }
        if found.is_none() {
            found = self.store.segments(&directory, 0).await?.newest().map(|chain| (chain.first.after, chain.last));
        }
        let Some((since, newest)) = found else { return Ok(None) };
        match self.store.segment(&format!("{directory}{newest}")).await {
            Ok((file, hash)) => {
                let row = file.deltas.iter().rev().find_map(|delta| delta.rows.last()).cloned();
                Ok(Some(LastSegment { cluster, since, revision: newest.revision, hash: hash.to_vec(), newest: row }))
            }
            // Nobody could go on from it in a restore either.
            Err(error) if error.refutes() => {
                tracing::warn!(%error, "cannot read the newest incremental file: starting a new run, which needs a full backup");
                self.distrusts = true;
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }

    /// Reports a gap or a missing full backup, so that the operator takes one. Fails if the newest file is missing.
    fn apply_inventory(&mut self, &Inventory { tip, since, no_full_backup_ms }: &Inventory) -> Result<(), Error> {
        let Some(last) = self.last.as_mut().filter(|last| (last.cluster, last.since) == (tip.cluster, tip.since)) else {
            return Ok(());
        };
        if since.is_none() && Segment::short_hash(&last.hash) == tip.file.own {
            self.last = None;
            return Err(Error::Refused("the newest incremental file is missing from the backup store".into()));
        }
        let since = last.since.max(since.unwrap_or(tip.file.revision));
        if since > last.since && no_full_backup_ms.is_some() {
            tracing::warn!(since, before = last.since, "incremental files are missing from the backup store");
        }
        last.since = since;
        self.tips.send_modify(|tip| *tip = tip.map(|tip| Tip { since, ..tip }));
        self.tell(|report| (report.since, report.no_full_backup_ms) = (since, no_full_backup_ms));
        Ok(())
    }

    /// Writes the coverage record if it changed. A failure only leaves an idle period unproven.
    async fn record_coverage(&mut self) {
        let is_current = |tip: &Tip| self.last.as_ref().is_some_and(|last| Segment::short_hash(&last.hash) == tip.file.own);
        let Some(tip) = self.tips.borrow().filter(is_current) else { return };
        let covered_ms = self.page.lock().expect("no one panics in there").covered_ms;
        let record = Some(Coverage { file: tip.file.to_string(), since: tip.since, covered_ms });
        if record == self.recorded {
            return;
        }
        let name = catalog::coverage_name(self.folder, &format!("{:016x}", tip.cluster));
        match tokio::time::timeout(COVERAGE_TIMEOUT, self.store.put_json(&name, &record)).await {
            Ok(Ok(())) => self.recorded = record,
            failure => tracing::warn!(object = name, ?failure, "cannot write the coverage record"),
        }
    }

    /// Writes what waits, however long the store takes to accept it.
    async fn write(&mut self, member: Option<&Client>, pending: &mut Pending) -> Result<(), Error> {
        let Pending { deltas, bytes: _, heard_ms, .. } = std::mem::take(pending);
        let Some((segment, content, last)) = self.last.as_ref().and_then(|last| file(last, deltas)) else { return Ok(()) };
        let name = format!("{}{segment}", catalog::segment_directory(self.folder, &format!("{:016x}", last.cluster)));
        let content = super::compression::compress_file(content).map_err(io("zstd"))?;
        let (size, revision) = (content.len() as u64, last.revision);
        let mut pause = BACKOFF.0;
        while let Err(error) = self.store.put(&name, content.clone()).await {
            tracing::warn!(object = name, %error, "cannot write an incremental file");
            self.tell(|report| report.error = Some(error.to_string()));
            if self.stopping() {
                return Err(error);
            }
            tokio::time::sleep(pause).await;
            pause = (pause * 2).min(BACKOFF.1);
        }
        self.tips.send_replace(Some(Tip { cluster: last.cluster, since: last.since, file: segment }));
        self.last = Some(last);
        self.tell(|report| {
            report.revision = revision;
            report.covered_ms = report.covered_ms.max(heard_ms);
            report.segments += 1;
            report.bytes += size;
            report.error = None;
        });
        match member {
            Some(member) => self.stored(member).await,
            None => Ok(()),
        }
    }

    /// Lets the member forget what is in the store.
    async fn stored(&self, member: &Client) -> Result<(), Error> {
        let revision = self.last.as_ref().map_or(0, |last| last.revision);
        let request = bp::StoredRequest { holder: self.holder.clone(), revision };
        if !member.backup_stored(request).await?.held {
            tracing::warn!(revision, "the member no longer holds back compaction for this agent");
        }
        Ok(())
    }
}

/// The file of these deltas: its name, its content, and where the files then end. A file of that name, should there be one, has this
/// very content. None without deltas.
fn file(last: &LastSegment, deltas: Vec<bp::Delta>) -> Option<(Segment, Vec<u8>, LastSegment)> {
    let (revision, time_ms) = deltas.last().map(|newest| (newest.revision, newest.time_ms))?;
    let newest = deltas.iter().rev().find_map(|delta| delta.rows.last()).cloned().or_else(|| last.newest.clone());
    let previous = last.hash.clone().into();
    let file = bp::Segment { cluster: last.cluster, after: last.revision, revision, time_ms, previous, deltas };
    let (content, hash) = segment::encode(&file);
    let name = Segment {
        after: last.revision,
        revision,
        time_ms,
        previous: Segment::short_hash(&last.hash),
        own: Segment::short_hash(&hash),
    };
    Some((name, content, LastSegment { revision, hash: hash.to_vec(), newest, ..last.clone() }))
}

/// The member was found to hold other data than the majority, and serves nobody until it is rebuilt.
fn is_set_aside(error: &Error) -> bool {
    matches!(error, Error::Member(error) if error.etcd() == Some(EtcdError::Corrupt))
}

fn pb_kv(row: &bp::Row) -> Result<KeyValue, prost::DecodeError> {
    KeyValue::decode(row.kv.clone())
}

async fn sleep_until(due: Option<Instant>) {
    match due {
        Some(due) => tokio::time::sleep_until(due.into()).await,
        None => std::future::pending().await,
    }
}

#[cfg(test)]
mod tests;
