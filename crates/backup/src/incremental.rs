//! The incremental agent: reads the history from a member as it grows, and stores it as a chain of files.
//!
//! The agent continues the newest file that the member's ancestry contains. If there is none, or the member has
//! discarded the revisions after it, the agent starts a new chain, and reports that it needs a full backup.
//!
//! Invariants: a file is written before the member is told that it may forget; what was read is kept until it is written, also when the
//! member is gone, and while it is being written nothing more is read, so memory is bounded by one file; an epoch's record is
//! written before its first file.

mod guard;
mod inventory;
mod pending;
mod resume;

use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use futures::FutureExt;
use quorate_cli::backoff::Backoff;
use quorate_client::proto::state::Epoch;
use quorate_client::proto::{backup as bp, etcdserverpb as pb, segment};
use quorate_client::{Client, EtcdError, Streaming};
use tokio::sync::{Notify, mpsc, watch};

pub use self::guard::Guard;
use self::inventory::{Inventory, Tip};
use self::pending::{Pending, Witness, has_changes};
use self::resume::{ChainEnd, Found, MemberState};
use crate::bucket::StoreFlags;
use crate::catalog::{Coverage, EpochRecord, Identity, KeyPeriod, Position, Segment};
use crate::members::should_avoid;
use crate::store::Store;
use crate::{Error, Report, catalog, client, io, now_ms};

/// A member that says nothing for so long is given up; it promised to speak each second.
const SILENCE: Duration = Duration::from_secs(15);
/// The first and the last pause after something failed.
const BACKOFF: (Duration, Duration) = (Duration::from_millis(500), Duration::from_secs(15));
/// The interval between two coverage records, and how long writing one may delay the uploads.
const COVERAGE_INTERVAL: Duration = Duration::from_secs(30);
const COVERAGE_TIMEOUT: Duration = Duration::from_secs(3);
/// An agent whose record is older than this counts as ended, so a restored cluster may take over its location.
pub(crate) const MAX_RECORD_AGE: Duration = Duration::from_secs(40);
/// The longest that opening a stream may take.
const OPENING: Duration = Duration::from_secs(15);
/// The `previous` that gives [`catalog::RESTART`].
const FOLLOWS_NONE: [u8; 32] = [0xff; 32];

/// Flags of the long-lived agent.
#[derive(Clone, Debug, clap::Args)]
pub struct Settings {
    /// The store
    #[command(flatten)]
    pub store: StoreFlags,
    /// The cluster's directory in the store
    #[arg(long = "prefix", value_name = "NAME")]
    pub object_folder: String,
    /// Name of the GC hold that makes members retain history for this agent; must be unique per backup location
    #[arg(long = "gc-hold", value_name = "NAME")]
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
    /// Fail if the key of the stored files is missing, instead of starting a new chain
    #[arg(skip)]
    pub keeps_encryption: bool,
    /// Before stopping, store everything that the first member has committed; that member must be of this release
    #[arg(skip)]
    pub drains: bool,
    /// Checked before each write
    #[arg(skip)]
    pub guard: Option<Arc<Guard>>,
    /// Files are merged only once this is true
    #[arg(skip)]
    pub may_merge: Option<watch::Receiver<bool>>,
    /// True once the member itself is stopping
    #[arg(skip)]
    pub is_leaving: Option<watch::Receiver<bool>>,
}

type ChangePage = Arc<Mutex<Report>>;

/// Follows one member after the other until `stop` is set, and then writes what it has read. Updates `page`
/// meanwhile. `refresh` makes the agent look for new full backups.
///
/// # Errors
/// Endpoints or certificates that cannot be used. Failures of members or of the store are reported and retried.
pub async fn keep(
    store: &Store,
    settings: &Settings,
    page: &ChangePage,
    refresh: &Notify,
    stop: watch::Receiver<bool>,
) -> Result<(), Error> {
    let members = settings
        .endpoints
        .iter()
        .map(|endpoint| client(std::slice::from_ref(endpoint), settings.tls.as_deref()))
        .collect::<Result<Vec<_>, _>>()?;
    let folder = &catalog::directory(&settings.object_folder);
    let ((tips, tip_receiver), (inventory_sender, inventories)) = (watch::channel(None), mpsc::channel(1));
    let mut keeper = IncrementalWriter {
        store,
        folder,
        holder: settings.holder.clone(),
        interval: Duration::from_secs(settings.interval.max(1)),
        page,
        stop,
        last: None,
        distrusts: false,
        keeps_encryption: settings.keeps_encryption,
        guard: settings.guard.as_deref(),
        is_leaving: settings.is_leaving.clone(),
        tips,
        inventories,
        refresh,
        stored: Instant::now(),
        recorded: None,
        epoch: 0,
        new_epoch: None,
        abandoned: Vec::new(),
    };
    let follow = async {
        follow_in_turn(&mut keeper, &members).await;
        let result = match members.first().filter(|_| settings.drains) {
            Some(member) => keeper.drain(member).await,
            None => Ok(()),
        };
        keeper.record_coverage().await;
        result
    };
    tokio::select! {
        result = follow => result,
        never = inventory::run(store, folder, settings, tip_receiver, refresh, inventory_sender) => match never {},
    }
}

async fn follow_in_turn(keeper: &mut IncrementalWriter<'_>, members: &[Client]) {
    let mut backoff = Backoff::new(BACKOFF.0, BACKOFF.1);
    for member in members.iter().cycle() {
        let began = Instant::now();
        let outcome = if should_avoid(member, members).await { Ok(()) } else { keeper.follow(member, members).await };
        // What was read before the others found this member to be wrong may be wrong as well.
        keeper.distrusts |= outcome.as_ref().is_err_and(is_set_aside);
        if keeper.stopping() {
            return;
        }
        keeper.record_coverage().await;
        if let Err(error) = outcome {
            tracing::warn!(endpoint = member.endpoints().next(), %error, "incremental backup interrupted; retrying");
            keeper.tell(|report| report.error = Some(error.to_string()));
        }
        if began.elapsed() > BACKOFF.1 {
            backoff.reset();
        }
        let mut stop = keeper.stop.clone();
        tokio::select! {
            () = tokio::time::sleep(backoff.pause()) => {}
            _ = stop.wait_for(|stop| *stop) => return,
        }
    }
}

/// Runs `call`, and fails once the agent is stopped. A call that needs a quorum would otherwise delay the stop.
async fn unless_stopped<T>(mut stop: watch::Receiver<bool>, call: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
    tokio::select! {
        biased;
        Ok(_) = stop.wait_for(|stop| *stop) => Err(Error::Refused("the agent is stopping".into())),
        result = call => result,
    }
}

struct IncrementalWriter<'a> {
    store: &'a Store,
    folder: &'a str,
    holder: String,
    interval: Duration,
    page: &'a ChangePage,
    stop: watch::Receiver<bool>,
    last: Option<ChainEnd>,
    /// The member that sent the last files was found to be corrupt, so a new chain must start.
    distrusts: bool,
    keeps_encryption: bool,
    guard: Option<&'a Guard>,
    is_leaving: Option<watch::Receiver<bool>>,
    tips: watch::Sender<Option<Tip>>,
    inventories: mpsc::Receiver<Inventory>,
    /// Requests an inventory.
    refresh: &'a Notify,
    /// When the store last accepted a file or a coverage record.
    stored: Instant,
    /// The last coverage record that was written.
    recorded: Option<Coverage>,
    /// The ID of the stream's epoch.
    epoch: u64,
    /// The stream's epoch, until its record is in the store.
    new_epoch: Option<EpochRecord>,
    /// The ends of the stored chains that the cluster does not continue.
    abandoned: Vec<Position>,
}

impl IncrementalWriter<'_> {
    fn stopping(&self) -> bool {
        *self.stop.borrow()
    }

    async fn check_location(&self) -> Result<(), Error> {
        match self.guard {
            Some(guard) => guard.check(self.store).await,
            None => Ok(()),
        }
    }

    /// Requests an inventory if a restored cluster may have taken over the location since the last stored object.
    fn end_silence(&mut self) {
        if std::mem::replace(&mut self.stored, Instant::now()).elapsed() >= MAX_RECORD_AGE && self.guard.is_some() {
            self.refresh.notify_one();
        }
    }

    fn tell(&self, change: impl FnOnce(&mut Report)) {
        change(&mut self.page.lock().expect("no one panics in there"));
    }

    /// Reads from one member until it fails, another one of `all` is better, or the agent is stopped.
    async fn follow(&mut self, member: &Client, all: &[Client]) -> Result<(), Error> {
        let (state, mut witness) = unless_stopped(self.stop.clone(), observe(member, Consistency::Linearizable)).await?;
        let (mut stream, last) = unless_stopped(self.stop.clone(), self.open(member, &state)).await?;
        self.tell(|report| {
            if (&report.cluster_id, report.since) != (&format!("{:016x}", last.cluster), last.since) {
                report.full_backup_ms = 0;
            }
            report.cluster_id = format!("{:016x}", last.cluster);
            (report.since, report.revision, report.error) = (last.since, last.file.revision, None);
        });
        self.last = Some(last);
        let (mut pending, mut ancestry, mut recorded) = (Pending::default(), Vec::new(), None::<Instant>);
        let mut stop = self.stop.clone();
        loop {
            let last = self.last.as_ref().map(|last| last.file).unwrap_or_default();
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
                    () = sleep_until(pending.due(self.interval, self.store.buffers.file, last.revision)) => {}
                    _ = stop.wait_for(|stop| *stop) => return self.write(&mut pending).await,
                }
            }
            let mut is_urgent = false;
            match message {
                None => {}
                Some(Ok(Some(delta))) => is_urgent = self.add(delta, &mut pending, &mut ancestry, &witness, waited).await?,
                Some(ended) => {
                    let why = match ended {
                        Err(quorate_client::Error::Timeout) => Error::Refused("the member stopped sending".into()),
                        Err(error) => error.into(),
                        Ok(_) => Error::Refused("the member ended the stream".into()),
                    };
                    // It may have been the last member, and nobody else has what it said last.
                    if !is_set_aside(&why) {
                        self.write(&mut pending).await?;
                    }
                    return Err(why);
                }
            }
            if is_urgent
                || pending.due(self.interval, self.store.buffers.file, last.revision).is_some_and(|due| due <= Instant::now())
            {
                let has_jumped = pending.clock_error.is_none() && witness.has_jumped(now_ms(), Instant::now());
                self.write(&mut pending).await?;
                self.confirm(member, &mut witness, has_jumped).await?;
            }
            if pending.deltas.is_empty() {
                self.cover(std::mem::take(&mut pending.covered_ms));
                // The first record replaces the last agent's, which says that the backups have ended.
                let is_covered = || self.page.lock().expect("no holder panics").covered_ms > 0;
                if recorded.map_or_else(is_covered, |recorded| recorded.elapsed() >= COVERAGE_INTERVAL) {
                    let recorded = *recorded.insert(Instant::now());
                    self.record_coverage().await;
                    let has_jumped = witness.has_jumped(now_ms(), recorded);
                    self.confirm(member, &mut witness, has_jumped).await?;
                    if !last.position.is_known() && should_avoid(member, all).await {
                        return Ok(());
                    }
                }
                if let Ok(inventory) = self.inventories.try_recv() {
                    self.apply_inventory(&inventory)?;
                }
            }
        }
    }

    /// Stores everything that `member` has committed. The other members may have stopped, so this needs no quorum.
    ///
    /// Without a quorum, a member that is behind looks like one that was rolled back. The agent therefore only continues a
    /// chain, and abandons none that may be ahead of the member or of the file that it continues.
    async fn drain(&mut self, member: &Client) -> Result<(), Error> {
        let (state, witness) = observe(member, Consistency::Local).await?;
        let knows_end = self.known_end(&state).is_some();
        let Found::End(last) = self.find_end(&state).await? else {
            tracing::warn!("cannot back up the last writes: the store has no incremental file that they continue");
            return Ok(());
        };
        let own = state.position();
        if !knows_end
            && self
                .abandoned
                .iter()
                .any(|end| (end.term, end.index) > (own.term, own.index) || end.index > last.file.position.index)
        {
            tracing::info!("not backing up the last writes: the store has a later state than this member");
            return Ok(());
        }
        let mut stream = self.stream(member, state.cluster, last.file.revision, Consistency::Local).await?;
        let inherited_coverage_ms = self.last.insert(last).inherited_coverage_ms;
        let (mut pending, mut ancestry) = (Pending::default(), Vec::new());
        while let Some(delta) = stream.message().await.map_err(quorate_client::Error::from)? {
            let is_urgent = self.add(delta, &mut pending, &mut ancestry, &witness, None).await?;
            if is_urgent || pending.due(self.interval, self.store.buffers.file, i64::MAX).is_some_and(|due| due <= Instant::now()) {
                self.write(&mut pending).await?;
            }
        }
        self.write(&mut pending).await?;
        // A drain has no heartbeat, so its record would otherwise give up the idle period since the last write.
        self.cover(inherited_coverage_ms);
        Ok(())
    }

    /// Adds `delta` to `pending`, and returns true if that must be written at once. `ancestry` holds the epochs of a
    /// heartbeat until the next change. `waited_ms` is as in [`Pending::add_heartbeat`].
    async fn add(
        &mut self,
        mut delta: bp::Delta,
        pending: &mut Pending,
        ancestry: &mut Vec<Epoch>,
        witness: &Witness,
        waited_ms: Option<i64>,
    ) -> Result<bool, Error> {
        let (cluster, is_first_file) = self.last.as_ref().map_or((0, true), |last| (last.cluster, last.file.own == 0));
        if !delta.ancestry.is_empty() {
            // A file belongs to one epoch, and the connection may have reached a cluster that was rolled back.
            self.write(pending).await?;
            *ancestry = std::mem::take(&mut delta.ancestry);
            self.begin_epoch(MemberState { cluster, revision: i64::MAX, ancestry: Position::list(ancestry) })?;
        }
        if !has_changes(&delta) {
            pending.add_heartbeat(&delta, waited_ms);
            return Ok(false);
        }
        let clock_error = witness.clock_error(&delta, now_ms(), Instant::now());
        if pending.ends_before(&delta, clock_error.is_some()) {
            self.write(pending).await?;
        }
        // A period that can be restored starts with the end of its first file.
        let before_ms = self.last.as_ref().map_or(0, |last| last.file.time_ms);
        let is_start = !(1..=delta.time_ms).contains(&before_ms) && clock_error.is_none();
        let is_urgent = pending.deltas.is_empty() && (is_start || !ancestry.is_empty() || is_first_file);
        delta.ancestry = std::mem::take(ancestry);
        pending.add(delta, clock_error, Instant::now());
        Ok(is_urgent)
    }

    /// Returns the last file that this agent wrote or found, if the member continues it.
    fn known_end(&self, state: &MemberState) -> Option<&ChainEnd> {
        self.last.as_ref().filter(|last| last.cluster == state.cluster && last.file.own != 0 && state.continues(&last.file))
    }

    async fn find_end(&mut self, state: &MemberState) -> Result<Found, Error> {
        match self.known_end(state) {
            _ if self.distrusts => Ok(Found::Unusable),
            Some(last) => Ok(Found::End(last.clone())),
            None => resume::find(self.store, self.folder, state, &mut self.abandoned).await,
        }
    }

    /// Opens the stream where the files end, or where a new chain begins.
    async fn open(&mut self, member: &Client, state: &MemberState) -> Result<(Streaming<bp::Delta>, ChainEnd), Error> {
        let (cluster, newest) = (state.cluster, state.revision);
        let found = self.find_end(state).await?;
        match &found {
            Found::Encrypted(_) if self.keeps_encryption && self.store.key_id().is_none() => return Err(Error::KeysMissing),
            Found::Encrypted(key) if self.keeps_encryption => {
                return Err(Error::Refused(format!(
                    "the stored backups are encrypted with key {key}, which --backup-keys lacks: give every member the same keys, \
                     and keep a replaced key in the key directory. If the key is lost, set --backup-url to an unused prefix"
                )));
            }
            _ => {}
        }
        if let Found::End(last) = &found {
            let after = last.file.revision;
            if self.holds(member, after).await? {
                return Ok((self.stream(member, cluster, after, Consistency::Linearizable).await?, last.clone()));
            }
            tracing::warn!(
                after,
                "the revisions after the newest incremental file were compacted: starting a new chain, which needs a full backup"
            );
        }
        if !self.holds(member, newest).await? {
            // A compaction has overtaken the question, which is then asked again by the caller; or too many others ask.
            return Err(Error::Refused(format!("the member does not hold back compaction from revision {newest} on")));
        }
        let needs_mark = matches!(found, Found::Unusable | Found::Encrypted(_)) && !state.position().is_known();
        let hash = if needs_mark { FOLLOWS_NONE.to_vec() } else { Vec::new() };
        let stream = self.stream(member, cluster, newest, Consistency::Linearizable).await?;
        let file = Segment { revision: newest, ..Segment::default() };
        Ok((stream, ChainEnd { cluster, since: newest, file, hash, ..ChainEnd::default() }))
    }

    /// Returns true if the member has all that follows `revision`, and keeps it for this agent.
    async fn holds(&self, member: &Client, revision: i64) -> Result<bool, Error> {
        Ok(member.backup_stored(bp::StoredRequest { holder: self.holder.clone(), revision }).await?.held)
    }

    async fn stream(
        &self,
        member: &Client,
        cluster: u64,
        after: i64,
        consistency: Consistency,
    ) -> Result<Streaming<bp::Delta>, Error> {
        let local = consistency == Consistency::Local;
        let request = bp::DeltasRequest { holder: self.holder.clone(), from_revision: after + 1, cluster, local };
        // A member that went meanwhile would be dialled for ever.
        let opened = tokio::time::timeout(OPENING, member.backup_deltas(request)).await;
        Ok(opened.map_err(|_| quorate_client::Error::Timeout)??)
    }

    /// Prepares the record of the stream's epoch. Fails if that epoch does not continue the last file.
    fn begin_epoch(&mut self, state: MemberState) -> Result<(), Error> {
        if self.last.as_ref().is_some_and(|last| !state.continues(&last.file)) {
            return Err(Error::Refused("the member's history does not continue the last incremental file".into()));
        }
        self.epoch = state.position().epoch;
        let abandons = self.abandoned.clone();
        self.new_epoch = state.position().is_known().then(|| EpochRecord { ancestry: state.ancestry, seen_ms: now_ms(), abandons });
        Ok(())
    }

    /// Reports a gap or a missing full backup, so that one is taken. Fails if the newest file is missing.
    fn apply_inventory(
        &mut self,
        &Inventory { tip, since, started_ms, full_backup_ms, ref obstacle }: &Inventory,
    ) -> Result<(), Error> {
        let Some(last) = self.last.as_mut().filter(|last| (last.cluster, last.since) == (tip.cluster, tip.since)) else {
            return Ok(());
        };
        if since.is_none() && last.file == tip.file {
            self.last = None;
            return Err(Error::Refused("the newest incremental file is missing from the backup store".into()));
        }
        let since = last.since.max(since.unwrap_or(tip.file.revision));
        if since > last.since && full_backup_ms.is_none() {
            tracing::warn!(since, before = last.since, "incremental files are missing from the backup store");
        }
        last.since = since;
        self.tips.send_modify(|tip| *tip = tip.map(|tip| Tip { since, ..tip }));
        self.tell(|report| {
            (report.since, report.full_backup_ms) = (since, full_backup_ms.unwrap_or(0));
            report.no_full_backup_ms = full_backup_ms.is_none().then_some(started_ms);
            report.obstacle.clone_from(obstacle);
        });
        Ok(())
    }

    /// Reports that the store has every write before `covered_ms`. The report never runs ahead of the agent's clock.
    fn cover(&self, covered_ms: i64) {
        let now_ms = now_ms();
        self.tell(|report| {
            // A clock that was corrected invalidates its earlier readings.
            let earlier_ms = if report.covered_ms > now_ms + segment::MAX_CLOCK_SKEW_MS { 0 } else { report.covered_ms };
            report.covered_ms = earlier_ms.max(covered_ms.min(now_ms));
        });
    }

    /// Writes the coverage record if it changed. A failure only leaves an idle period unproven.
    async fn record_coverage(&mut self) {
        let is_current = |tip: &Tip| self.last.as_ref().is_some_and(|last| last.file == tip.file);
        let Some(tip) = self.tips.borrow().filter(is_current) else { return };
        let covered_ms = self.page.lock().expect("no one panics in there").covered_ms;
        let key = KeyPeriod { id: self.store.key_id(), since_ms: tip.key_since_ms };
        let record = Some(Coverage {
            file: tip.file.to_string(),
            since: tip.since,
            covered_ms,
            is_final: self.is_leaving.as_ref().is_some_and(|is_leaving| *is_leaving.borrow()),
            epoch: self.epoch,
            key,
        });
        if record == self.recorded {
            return;
        }
        let name = catalog::coverage_name(self.folder, &format!("{:016x}", tip.cluster));
        let write = async {
            self.check_location().await?;
            self.store.put_json(&name, &record).await
        };
        match tokio::time::timeout(COVERAGE_TIMEOUT, write).await {
            Ok(Ok(())) => {
                self.recorded = record;
                self.end_silence();
            }
            // A write-once bucket rejects every record after the first.
            Ok(Err(error)) if error.is_rejection() => tracing::debug!(object = name, %error, "cannot replace the coverage record"),
            Ok(Err(error)) => tracing::warn!(object = name, %error, "cannot write the coverage record"),
            Err(_) => tracing::warn!(object = name, "writing the coverage record timed out"),
        }
    }

    /// Writes the pending deltas, if there are any, however long the store takes to accept them.
    async fn write(&mut self, pending: &mut Pending) -> Result<(), Error> {
        let (Some(newest), Some(last)) = (pending.deltas.last(), self.last.clone()) else { return Ok(()) };
        let (revision, time_ms) = (newest.revision, if pending.clock_error.is_some() { 0 } else { newest.time_ms.max(0) });
        let Pending { deltas, clock_error, covered_ms, .. } = std::mem::take(pending);
        let (cluster, after, previous) = (last.cluster, last.file.revision, last.hash.into());
        let body = bp::Segment { cluster, after, revision, time_ms, previous, deltas };
        let (content, hash) = segment::encode(&body);
        let file = Segment::describe(&body, &hash);
        drop(body);
        let place = catalog::segment_directory(self.folder, &format!("{cluster:016x}"));
        let content = crate::compression::compress_file(content).map_err(io("zstd"))?;
        let (mut backoff, mut has_retried) = (Backoff::new(BACKOFF.0, BACKOFF.1), false);
        while let Err(error) = self.upload(&place, &file, &content).await {
            tracing::warn!(object = format!("{place}{file}"), %error, "cannot write an incremental file");
            self.tell(|report| report.error = Some(error.to_string()));
            if self.stopping() {
                return Err(error);
            }
            tokio::time::sleep(backoff.pause()).await;
            has_retried = true;
        }
        self.tips.send_replace(Some(Tip { cluster, since: last.since, file, key_since_ms: last.key_since_ms }));
        // An idle agent is always silent on a write-once bucket, so only a retried upload or a record ends a long silence.
        if has_retried || self.stored.elapsed() < MAX_RECORD_AGE {
            self.end_silence();
        }
        (self.last, self.distrusts) = (Some(ChainEnd { file, hash: hash.to_vec(), ..last }), false);
        self.cover(covered_ms);
        self.tell(|report| {
            if report.clock_error.is_none() && clock_error.is_some() {
                tracing::warn!(revision, reason = clock_error, "these writes cannot be restored by time, only by revision");
            }
            (report.revision, report.error, report.clock_error) = (revision, None, clock_error);
            report.segments += 1;
            report.bytes += content.len() as u64;
        });
        Ok(())
    }

    async fn upload(&mut self, place: &str, file: &Segment, content: &[u8]) -> Result<(), Error> {
        self.check_location().await?;
        if let Some(record) = &self.new_epoch {
            let name = catalog::epoch_record_name(place, file.position);
            // An existing record has the earlier time. Without the permission to list, a missing one is forbidden.
            let stored = match self.store.small(&name).await {
                Err(error) if error.is_rejection() => None,
                result => result?,
            };
            if stored.is_none_or(|json| serde_json::from_slice::<EpochRecord>(&json).is_err()) {
                self.store.put_json(&name, record).await?;
            }
            self.new_epoch = None;
        }
        self.store.put(&format!("{place}{file}"), content.to_vec()).await
    }

    /// Lets the member forget what is in the store, and renews the witness.
    async fn confirm(&self, member: &Client, witness: &mut Witness, follows_jump: bool) -> Result<(), Error> {
        let revision = self.last.as_ref().map_or(0, |last| last.file.revision);
        if !self.holds(member, revision).await? {
            tracing::warn!(revision, "the member no longer holds back compaction for this agent");
        }
        witness.renew(unless_stopped(self.stop.clone(), read(member, follows_jump, Consistency::Linearizable)).await?.1, revision);
        Ok(())
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Consistency {
    Linearizable,
    /// The member responds without a quorum, and may be behind.
    Local,
}

/// Makes a read, and returns the cluster's ID and the read as a witness.
async fn read(member: &Client, follows_jump: bool, consistency: Consistency) -> Result<(u64, Witness), Error> {
    let (wall_ms, at) = (now_ms(), Instant::now());
    let serializable = consistency == Consistency::Local;
    let request = pb::RangeRequest { key: vec![0].into(), count_only: true, serializable, ..Default::default() };
    let header = member.range(request).await?.header.unwrap_or_default();
    Ok((header.cluster_id, Witness { revision: header.revision, wall_ms, at, follows_jump, earlier: Vec::new() }))
}

async fn observe(member: &Client, consistency: Consistency) -> Result<(MemberState, Witness), Error> {
    let (cluster, witness) = read(member, false, consistency).await?;
    let local = consistency == Consistency::Local;
    let response = member.backup_ancestry(bp::AncestryRequest { local }).await?;
    Ok((MemberState { cluster, revision: response.revision, ancestry: Position::list(&response.epochs) }, witness))
}

/// Returns the identity of `member`'s cluster, after a linearizable read.
pub(crate) async fn identify(member: &Client) -> Result<Identity, Error> {
    let (cluster, _) = read(member, false, Consistency::Linearizable).await?;
    let response = member.backup_ancestry(bp::AncestryRequest { local: false }).await?;
    let states = response.predecessors.iter();
    let predecessors = states.map(|state| (format!("{:016x}", state.cluster), Position::list(&state.epochs)));
    Ok(Identity {
        cluster_id: format!("{cluster:016x}"),
        ancestry: Position::list(&response.epochs),
        predecessors: predecessors.collect(),
    })
}

/// The member was found to hold other data than the majority, and serves nobody until it is rebuilt.
fn is_set_aside(error: &Error) -> bool {
    matches!(error, Error::Member(error) if error.etcd() == Some(EtcdError::Corrupt))
}

async fn sleep_until(due: Option<Instant>) {
    match due {
        Some(due) => tokio::time::sleep_until(due.into()).await,
        None => std::future::pending().await,
    }
}

#[cfg(test)]
mod tests;
