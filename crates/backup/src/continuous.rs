//! The backups of `quorate --backup-url`: incremental files, full backups and retention in one loop.

mod binding;
mod reload;

use std::cell::{Cell, RefCell};
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use jiff::Timestamp;
use quorate_cli::backoff::Backoff;
use serde::{Deserialize, Serialize};
use tokio::sync::{Notify, watch};

use self::binding::Applicant;
pub use self::binding::Binding;
use crate::buffers::Buffers;
use crate::catalog::{self, CONTINUOUS, Identity, Manifest};
use crate::incremental::Guard;
use crate::store::Store;
use crate::{Error, Report, StoreFlags, bucket, client, full_backup, incremental, millis, now_ms, retention, schedule};

/// The seconds between two incremental files.
const INTERVAL_SECONDS: u64 = 5;
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The pause after a full backup doubles between these limits, until the store shows a usable one.
const MIN_PAUSE: Duration = Duration::from_secs(5);
const MAX_PAUSE: Duration = Duration::from_secs(3600);
/// Limits the pause after a failure while nothing new can be restored.
const MAX_URGENT_PAUSE: Duration = Duration::from_secs(60);
/// A rejected agent waits this many times as long as its attempt took, up to [`MAX_PAUSE`], because it lists the store.
const REJECTION_PAUSE_FACTOR: u32 = 50;

/// The member's settings.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Settings {
    /// The store and the directory in it.
    pub url: String,
    /// An encryption key file, or a directory of them.
    pub keys: Option<PathBuf>,
    /// Every time in this period stays restorable.
    pub retention: Duration,
    /// The time between two full backups.
    pub full_interval: Duration,
}

/// The member that an agent backs up.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Member {
    pub endpoint: String,
    /// Its `--backup-url`, without credentials.
    pub url: String,
    /// Those of the other voters.
    pub peer_urls: Vec<String>,
    /// The part of its memory limit that it leaves to the agent.
    pub agent_bytes: usize,
}

/// What an agent tells its member.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Status {
    /// Shows no coverage while the incremental files continue no full backup.
    pub report: Report,
    /// The incremental files hold every write before this time, with or without a full backup.
    pub uploaded_ms: i64,
    /// The member gives the agent its binding, and stores a greater one.
    pub binding: Option<Binding>,
}

impl Settings {
    /// Checks the URL, the store's variables and the keys, without contacting the store.
    pub fn check(&self) -> Result<(), Error> {
        self.open().map(drop)
    }

    /// Returns true if the location holds backups of any cluster.
    pub async fn has_backups(&self) -> Result<bool, Error> {
        let (store, directory) = self.open()?;
        binding::has_backups(&store, &directory).await
    }

    /// Returns the location in one spelling, without credentials.
    pub fn canonical_url(&self) -> Result<String, Error> {
        self.resolve().map(|(flags, location)| bucket::canonical_url(&flags, &catalog::directory(&location)))
    }

    fn resolve(&self) -> Result<(StoreFlags, String), Error> {
        bucket::resolve_location(&self.url, &StoreFlags { keys: self.keys.clone(), ..StoreFlags::default() })
    }

    /// Returns the store and the cluster's directory.
    fn open(&self) -> Result<(Store, String), Error> {
        let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
        let (flags, location) = self.resolve()?;
        Ok((Store::open(&flags)?, catalog::directory(&location)))
    }
}

/// Fails if the store has no keys although its newest backup is encrypted. One member may lack the flag by mistake.
async fn check_encryption(store: &Store, directory: &str) -> Result<(), Error> {
    if store.key_id().is_some() {
        return Ok(());
    }
    let (read, failed): (Vec<_>, Vec<_>) = store.manifests(directory).await?.into_iter().partition(Result::is_ok);
    match read.into_iter().flatten().flatten().max_by_key(|manifest| (manifest.sequence, manifest.seen_ms())) {
        Some(newest) if newest.key.is_some() => Err(Error::KeysMissing),
        Some(_) => Ok(()),
        None => failed.into_iter().try_for_each(|result| result.map(drop)),
    }
}

/// The member's orders to its agent.
#[derive(Clone)]
pub struct Orders {
    pub stop: watch::Receiver<bool>,
    /// Every voter can read packs. The retention of 0.4.0 takes a pack for a gap, and deletes the files after it.
    pub may_merge: watch::Receiver<bool>,
    /// The member itself is stopping, so the backups may end.
    pub is_leaving: watch::Receiver<bool>,
}

/// Backs up `member` until it orders a stop, and then stores all that it has committed. Updates `status` meanwhile.
///
/// # Errors
/// If the settings cannot be used, or the location is not the cluster's, or the last upload fails. Other failures are
/// reported and retried.
pub async fn run(settings: &Settings, member: &Member, status: &Mutex<Status>, orders: Orders) -> Result<(), Error> {
    loop {
        let (changes, is_taking_full) = (reload::changes(settings.resolve()?.0.files()), Cell::new(false));
        // Credentials may rotate more often than a full backup takes.
        let changed = async {
            changes.await;
            while is_taking_full.get() {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        };
        tokio::select! {
            result = admit_and_back_up(settings, member, status, &orders, &is_taking_full) => match result? {
                Ending::Stopped => return Ok(()),
                Ending::LostMarker => tracing::warn!("the backup store has lost this cluster's marker"),
            },
            () = changed => tracing::info!("a key, credential or CA file has changed: opening the backup store again"),
        }
        lock(status).report = Report::default();
    }
}

fn lock<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().expect("no holder panics")
}

async fn identify(endpoint: &str) -> Result<Identity, Error> {
    incremental::identify(&client(&[endpoint.into()], None)?).await
}

enum Ending {
    Stopped,
    LostMarker,
}

async fn admit_and_back_up(
    settings: &Settings,
    member: &Member,
    status: &Mutex<Status>,
    orders: &Orders,
    is_taking_full: &Cell<bool>,
) -> Result<Ending, Error> {
    let ((mut store, directory), stop) = (settings.open()?, &orders.stop);
    store.buffers = Buffers::within(member.agent_bytes);
    let (mut binding, mut stopping, may_be_copy) = (lock(status).binding.clone(), stop.clone(), Cell::new(false));
    let (retention_ms, peer_urls) = (millis(settings.retention), &member.peer_urls);
    let applicant = Applicant { store: &store, directory: &directory, url: &member.url, retention_ms, peer_urls };
    let on_wait = |why| {
        may_be_copy.set(true);
        lock(status).report.error = Some(why);
    };
    let began = Instant::now();
    // The last upload needs no admission, which needs a quorum: it only continues the member's own chain.
    let admitted = tokio::select! {
        biased;
        _ = stopping.wait_for(|stop| *stop) => None,
        guard = applicant.admit(&mut binding, async || identify(&member.endpoint).await, on_wait) => Some(guard),
    };
    lock(status).binding.clone_from(&binding);
    let guard = match (admitted, binding.map(|binding| binding.guard(&directory))) {
        (Some(Ok(guard)), _) => Some(guard),
        (Some(Err(error @ Error::Refused(_))), _) if !may_be_copy.get() => {
            lock(status).report.error = Some(error.to_string());
            let pause = MAX_PAUSE.min(began.elapsed() * REJECTION_PAUSE_FACTOR);
            drop(tokio::time::timeout(pause, stopping.wait_for(|stop| *stop)).await);
            return Err(error);
        }
        (Some(Err(error)), _) => return Err(error),
        (None, _) if may_be_copy.get() => return Ok(Ending::Stopped),
        (None, Some(None)) => return Ok(Ending::Stopped),
        (None, guard) => guard.flatten(),
    };
    check_encryption(&store, &directory).await?;
    let location = Location { settings, store, directory, endpoint: &member.endpoint, guard: guard.map(Arc::new), is_taking_full };
    let is_lost = async {
        match &location.guard {
            Some(guard) if !*stop.borrow() => guard.lost().await,
            _ => std::future::pending().await,
        }
    };
    tokio::select! {
        biased;
        () = is_lost => Ok(Ending::LostMarker),
        result = back_up(&location, status, orders.clone()) => result.map(|()| Ending::Stopped),
    }
}

/// A location that the cluster may use.
struct Location<'a> {
    settings: &'a Settings,
    store: Store,
    directory: String,
    endpoint: &'a str,
    guard: Option<Arc<Guard>>,
    is_taking_full: &'a Cell<bool>,
}

impl Location<'_> {
    async fn check(&self) -> Result<(), Error> {
        match &self.guard {
            Some(guard) => guard.check(&self.store).await,
            None => Ok(()),
        }
    }

    async fn take_full_backup(&self) -> Result<(), Error> {
        self.check().await?;
        let time = Timestamp::now().strftime("%Y%m%dT%H%M%SZ");
        let object = format!("{}{time}-{:08x}-{CONTINUOUS}.snapshot", self.directory, rand::random::<u32>());
        let retention_ms = Some(millis(self.settings.retention));
        let labels = Manifest { schedule: Some(CONTINUOUS.into()), retention_ms, ..Manifest::default() };
        let manifest = full_backup::backup(&self.store, &object, &[self.endpoint.into()], None, labels).await?;
        tracing::info!(object, revision = manifest.revision, bytes = manifest.size, "took a full backup");
        Ok(())
    }

    /// Deletes the expired objects. A failure is logged, and the next full backup tries again.
    async fn apply_retention(&self) {
        let Self { store, directory, .. } = self;
        let survey = async {
            self.check().await?;
            let identity = identify(self.endpoint).await?;
            Ok::<_, Error>((identity, store.catalog(directory).await?))
        };
        let (identity, mut catalog) = match survey.await {
            Ok((_, ref catalog)) if let Some(error) = catalog.withheld_in(directory) => {
                return tracing::warn!(%error, "cannot delete old backups");
            }
            Ok(survey) => survey,
            Err(error) => return tracing::warn!(%error, "cannot delete old backups"),
        };
        catalog.retain_expirable(directory, &identity);
        let (expired, since_ms) =
            retention::expired(self.settings.retention, self.settings.full_interval, &catalog, directory, now_ms());
        full_backup::tidy(store, directory, &expired, Some(CONTINUOUS), true, Some(since_ms), Some(&identity)).await;
    }
}

fn describe_obstacle(why: &str) -> String {
    format!(
        "the backups continue, but a restore of the newest state would fail: {why}. If another cluster has written to this \
         location, set --backup-url to an unused prefix on every member"
    )
}

async fn back_up(
    location: &Location<'_>,
    status: &Mutex<Status>,
    Orders { stop, may_merge, is_leaving }: Orders,
) -> Result<(), Error> {
    let Location { settings, store, directory, endpoint, guard, is_taking_full } = location;
    let is_only_draining = *stop.borrow();
    let agent = incremental::Settings {
        store: StoreFlags::default(),
        object_folder: directory.clone(),
        holder: "backup-url".into(),
        endpoints: vec![(*endpoint).into()],
        tls: None,
        interval: INTERVAL_SECONDS,
        keeps_encryption: true,
        drains: true,
        guard: guard.clone(),
        may_merge: Some(may_merge),
        is_leaving: Some(is_leaving),
    };
    let (chain, refresh, failure) = (Arc::<Mutex<Report>>::default(), Notify::new(), RefCell::new(None));
    let read_chain = || lock(&chain).clone();
    let publish = async {
        loop {
            let chain = read_chain();
            let covered_ms = if chain.full_backup_ms > 0 { chain.covered_ms } else { 0 };
            let error = chain
                .error
                .clone()
                .or_else(|| failure.borrow().clone())
                .or_else(|| chain.obstacle.as_deref().map(describe_obstacle));
            lock(status).uploaded_ms = chain.covered_ms;
            lock(status).report = Report { covered_ms, error, ..chain };
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    let take_full_backups = async {
        // A full store accepts no upload until this has freed some space.
        location.apply_retention().await;
        let mut backoff = Backoff::new(MIN_PAUSE, MAX_PAUSE);
        loop {
            while !schedule::is_due(&read_chain(), settings.full_interval) {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
            let before = read_chain();
            is_taking_full.set(true);
            let taken = location.take_full_backup().await;
            is_taking_full.set(false);
            let error = taken.err().map(|error| format!("cannot take a full backup: {error}"));
            error.iter().for_each(|error| tracing::warn!("{error}"));
            let has_failed = error.is_some();
            failure.replace(error);
            // This also follows a failure, because the store may be full.
            location.apply_retention().await;
            let finished_ms = now_ms();
            refresh.notify_one();
            // The chain may have had a gap meanwhile, so only the next inventory shows whether the backup is a base.
            let is_base = async {
                loop {
                    match read_chain() {
                        chain if chain.no_full_backup_ms >= Some(finished_ms) => return false,
                        chain if ![0, before.full_backup_ms].contains(&chain.full_backup_ms) => return true,
                        _ => tokio::time::sleep(POLL_INTERVAL).await,
                    }
                }
            };
            if !has_failed && tokio::time::timeout(MAX_PAUSE, is_base).await == Ok(true) {
                backoff.reset();
            } else {
                let is_urgent = async {
                    tokio::time::sleep(MAX_URGENT_PAUSE).await;
                    while !has_failed || read_chain().no_full_backup_ms.is_none() {
                        tokio::time::sleep(POLL_INTERVAL).await;
                    }
                };
                let _ = tokio::time::timeout(backoff.pause(), is_urgent).await;
            }
        }
    };
    tokio::select! {
        result = incremental::keep(store, &agent, &chain, &refresh, stop) => result,
        never = publish => never,
        never = take_full_backups, if !is_only_draining => never,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::{FullBackup, Listing, Position};

    const DAY_MS: i64 = 86_400_000;

    /// Returns the sequence numbers of the backups that expire. Each backup has an epoch and the day on which it was taken.
    fn expired(backups: &[(u64, i64)], today: i64) -> Vec<u32> {
        let mut listing = Listing::default();
        for (&(epoch, day), sequence) in backups.iter().zip(1_u32..) {
            let (ancestry, time_ms) = (vec![Position { index: sequence.into(), term: 2, epoch }], day * DAY_MS);
            let manifest =
                Manifest { revision: sequence.into(), time_ms, covered_ms: time_ms, ancestry, sequence, ..Manifest::default() };
            listing.add_full(FullBackup {
                name: format!("{sequence}-continuous.snapshot"),
                manifest,
                is_missing: false,
                defect: None,
            });
        }
        listing.add_full(FullBackup {
            name: "manual.snapshot".into(),
            manifest: Manifest::default(),
            is_missing: false,
            defect: None,
        });
        let day = Duration::from_secs(86_400);
        let settings = Settings { url: String::new(), keys: None, retention: day * 2, full_interval: day };
        let (names, _) =
            retention::expired(settings.retention, settings.full_interval, &listing.finish(today * DAY_MS), "", today * DAY_MS);
        names.iter().map(|name| name.split('-').next().unwrap().parse().unwrap()).collect()
    }

    #[test]
    fn retention_keeps_its_period_despite_a_wrong_clock_and_keeps_each_branchs_last_copy() {
        let daily = |days: std::ops::RangeInclusive<i64>| days.map(|day| (7, day)).collect::<Vec<_>>();
        assert_eq!(expired(&daily(1..=6), 6), [2, 1]);
        assert_eq!(expired(&[daily(1..=5), vec![(7, 400)]].concat(), 400), [2, 1], "the clock jumped ahead");
        assert_eq!(expired(&[daily(11..=15), vec![(7, 1)]].concat(), 1), [0; 0], "the clock jumped back");
        assert_eq!(expired(&[vec![(9, 1), (9, 2)], daily(3..=8)].concat(), 8), [4, 3, 1], "the cluster was replaced");
        assert_eq!(expired(&[vec![(7, 1), (7, 2)], vec![(7, 9); 6]].concat(), 9), [1], "gaps caused many recent backups");
    }
}
