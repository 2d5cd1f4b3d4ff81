//! Converts the bulk of etcd's data while etcd serves, for as long as `quoratectl switch` asks for that.

use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use quorate_cli::switch::{PreparationAnswer, PreparationRequest, PreparationState};

use super::POLL_INTERVAL;
use super::etcd::EtcdProcess;
use crate::data_dir::{DiskSettings, Preparation, StartError};
use crate::env::failpoint::{self, Failpoint};
use crate::env::{memory, scheduling};
use crate::exit::ExitError;
use crate::snapshot::ImportProgress;
use crate::startup::limit_or_available;
use quorate_cli::exit_code;

/// The copy is removed this long after the last request, in case the command has died.
const LIFETIME: Duration = Duration::from_secs(60);
/// A copy counts as current for this long while it follows etcd's writes.
const MAX_LAG: Duration = Duration::from_secs(1);
/// The memory that must be left beside etcd. All members prepare at once, so the kernel would otherwise kill them all.
const MEMORY_BYTES: u64 = 192 << 20;
/// The part of that memory that must stay unused.
const SPARE_MEMORY_BYTES: u64 = 32 << 20;

/// The thread that serves the requests.
pub struct Preparer(JoinHandle<Option<Preparation>>);

impl Preparer {
    /// Starts the thread, which runs until the sender is dropped.
    pub fn start(settings: DiskSettings, etcd: EtcdProcess) -> Result<(Sender<PreparationRequest>, Self), ExitError> {
        let (sender, requests) = mpsc::channel();
        let thread = std::thread::Builder::new().name("prepare".into()).spawn(move || {
            scheduling::run_as_batch();
            while let Ok(request) = requests.recv() {
                if request == PreparationRequest::RELEASE {
                    let _ = etcd.show(PreparationAnswer { request, state: PreparationState::Current });
                    continue;
                }
                if let Err(Stopped(preparation)) = serve(&settings, etcd, request, &requests) {
                    return preparation.map(|preparation| *preparation);
                }
                tracing::info!("removed the copy of etcd's data");
                memory::give_back();
            }
            None
        });
        let thread =
            thread.map_err(|error| ExitError { text: format!("cannot start a thread: {error}"), code: exit_code::FAILED })?;
        Ok((sender, Self(thread)))
    }

    /// Waits for the thread, and returns the copy that it has begun, if any.
    pub fn finish(self) -> Option<Preparation> {
        // After a panic, the attempt converts everything.
        self.0.join().ok().flatten()
    }
}

/// etcd is being stopped.
struct Stopped(Option<Box<Preparation>>);

/// The answer that etcd shows. It does not outlast the copy.
struct Shown {
    etcd: EtcdProcess,
    answer: Option<PreparationAnswer>,
}

impl Shown {
    fn set(&mut self, answer: PreparationAnswer) {
        if self.answer.replace(answer) != Some(answer)
            && let Err(error) = self.etcd.show(answer)
        {
            tracing::warn!(%error, "cannot report the preparation to `quoratectl switch`");
        }
    }
}

impl Drop for Shown {
    fn drop(&mut self) {
        let _ = self.answer.map(|answer| self.etcd.show(PreparationAnswer { state: PreparationState::Copying, ..answer }));
    }
}

/// Keeps a copy current until it is released, or no request has arrived for [`LIFETIME`].
fn serve(
    settings: &DiskSettings,
    etcd: EtcdProcess,
    mut request: PreparationRequest,
    requests: &Receiver<PreparationRequest>,
) -> Result<(), Stopped> {
    tracing::info!("converting a copy of etcd's data, to prepare a switch to Quorate");
    let (mut preparation, mut requested, mut checked) = (Ok(None), Instant::now(), None::<Instant>);
    let (mut shown, mut caught_up) = (Shown { etcd, answer: None }, None::<Instant>);
    while requested.elapsed() < LIFETIME {
        let mut step = preparation.and_then(|preparation| advance(settings, preparation).map_err(|error| state_after(&error)));
        // The step has checked the space, which even a switch without a copy needs.
        if step.is_ok() && checked.is_none_or(|at| at.elapsed() > POLL_INTERVAL) {
            (step, checked) = (check_memory(etcd).and(step), Some(Instant::now()));
        }
        caught_up = match &step {
            Ok((_, ImportProgress::Current)) => Some(Instant::now()),
            Ok((_, ImportProgress::Behind)) => caught_up.filter(|at| at.elapsed() < MAX_LAG),
            _ => None,
        };
        let (state, wait) = match &step {
            Ok((_, ImportProgress::Behind)) if caught_up.is_some() => (PreparationState::Current, Duration::ZERO),
            Ok((_, ImportProgress::Current)) => (PreparationState::Current, POLL_INTERVAL),
            Ok((_, ImportProgress::Waiting)) => (PreparationState::Copying, POLL_INTERVAL),
            Ok((_, ImportProgress::Behind | ImportProgress::Outdated)) => (PreparationState::Copying, Duration::ZERO),
            Err(state) => (*state, POLL_INTERVAL),
        };
        preparation = step.map(|(preparation, _)| Some(preparation));
        shown.set(PreparationAnswer { request, state });
        match requests.recv_timeout(wait) {
            Ok(PreparationRequest::RELEASE) => break,
            Ok(next) => {
                // Only another command repeats a preparation that has failed.
                preparation = preparation.or_else(|state| if next == request { Err(state) } else { Ok(None) });
                (request, requested) = (next, Instant::now());
            }
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => {
                // etcd's PID may be reused.
                shown.answer = None;
                return Err(Stopped(preparation.ok().flatten()));
            }
        }
    }
    Ok(())
}

fn advance(settings: &DiskSettings, begun: Option<Box<Preparation>>) -> Result<(Box<Preparation>, ImportProgress), StartError> {
    let mut preparation = begun.map_or_else(|| Preparation::begin(settings).map(Box::new), Ok)?;
    let progress = preparation.advance()?;
    failpoint::visit(if progress == ImportProgress::Current { Failpoint::SwitchPrepared } else { Failpoint::SwitchPreparing });
    Ok((preparation, progress))
}

fn check_memory(etcd: EtcdProcess) -> Result<(), PreparationState> {
    // The kernel can evict etcd's mapped database, unless etcd has locked it.
    let used = ["RssAnon:", "VmLck:"].iter().filter_map(|field| read_bytes(&etcd.status_path(), field)).sum();
    let own = read_bytes("/proc/self/status", "RssAnon:").unwrap_or(0);
    let available = read_bytes("/proc/meminfo", "MemAvailable:").map_or(u64::MAX, |bytes| bytes + own);
    let (left, needed) = (limit_or_available(None).saturating_sub(used).min(available), MEMORY_BYTES.max(own + SPARE_MEMORY_BYTES));
    if left >= needed {
        return Ok(());
    }
    let error = format!("{} MiB of memory are left beside etcd, and the copy needs {} MiB", left >> 20, needed >> 20);
    tracing::warn!(error, "cannot prepare the switch to Quorate");
    Err(PreparationState::Failed)
}

/// Reads a size in KiB from a file in `/proc`.
fn read_bytes(path: &str, field: &str) -> Option<u64> {
    let text = std::fs::read_to_string(path).ok()?;
    text.lines().find_map(|line| Some(line.strip_prefix(field)?.split_whitespace().next()?.parse::<u64>().ok()? << 10))
}

fn state_after(error: &StartError) -> PreparationState {
    tracing::warn!(%error, "cannot prepare the switch to Quorate");
    if matches!(error, StartError::LacksSpace(_)) { PreparationState::LacksSpace } else { PreparationState::Failed }
}
