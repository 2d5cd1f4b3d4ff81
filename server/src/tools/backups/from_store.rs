//! Restores a state from a backup store, or checks that it can be restored.

use std::pin::pin;
use std::time::Duration;

use quorate_backup::catalog::abridge;
use quorate_backup::download::{self, Download, DownloadError};
use quorate_backup::plan::{Planned, Planner};
use quorate_backup::restore_plan::RestorePlan;
use quorate_backup::store::Store;
use quorate_backup::{Error, Restored, Source};

use super::member::{self, Member};
use crate::data_dir::{RestoreSource, StartError};
use crate::snapshot::{self, RestoreOptions, SnapshotError};
use crate::startup::limit_or_available;

const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

/// Runs `work`, and passes its progress in `store` to `report` every few seconds.
pub(super) async fn with_progress<T>(
    store: &Store,
    work: impl Future<Output = Result<T, Error>>,
    report: impl Fn(String) -> Result<(), Error>,
) -> Result<T, Error> {
    let mut work = Box::pin(work);
    loop {
        if let Ok(result) = tokio::time::timeout(PROGRESS_INTERVAL, &mut work).await {
            return result;
        }
        let (objects, bytes) = store.progress();
        report(format!("listed {objects} objects, read {} MiB", bytes >> 20))?;
    }
}

/// Runs the plan of `planner`. If one of its files is damaged, plans again without that file.
pub(super) async fn with_fallback(
    mut planner: Planner<'_>,
    run: impl AsyncFn(&Planned) -> Result<Restored, DownloadError>,
) -> Result<Restored, Error> {
    loop {
        let planned = planner.plan().await?;
        let RestorePlan { backup, revision, .. } = &planned.plan;
        tracing::info!(backup, revision, deltas = planned.segments.len(), "planned the restore");
        match run(&planned).await {
            Ok(restored) => return Ok(Restored { passed_over: abridge(planner.passed_over), ..restored }),
            Err(DownloadError::FullBackup(error)) => planner.pass_over(planned.plan, error)?,
            Err(DownloadError::IncrementalFile(name, error)) => planner.pass_over_file(&name, error)?,
            Err(DownloadError::Other(error)) => return Err(error),
        }
    }
}

/// Creates `member` from the files that were `planned` for `source`.
///
/// Dropping the future cancels the restore, but only until it has called `on_downloaded`.
pub(super) async fn restore(
    store: &Store,
    source: &Source,
    planned: &Planned,
    member: &Member,
    options: RestoreOptions,
    on_downloaded: impl FnOnce(),
) -> Result<Restored, DownloadError> {
    let member = member.prepare().map_err(DownloadError::Other)?;
    let options = RestoreOptions { accepts_loss: source.accept_data_loss, ..options };
    let restore = move |files| member.restore(RestoreSource::Download(Box::new(files)), &options);
    Ok(describe(planned, &consume(store, source, planned, restore, on_downloaded).await?.shortfalls))
}

/// Reads and checks the files that were `planned` for `source`. The result's plan states any shortfall.
pub(super) async fn preflight(store: &Store, source: &Source, planned: &Planned) -> Result<Restored, DownloadError> {
    let found = consume(store, source, planned, |files| Ok(snapshot::preflight(files)?), || ()).await?;
    Ok(describe(planned, &Vec::from_iter(planned.plan.shortfall.clone().into_iter().chain(found))))
}

fn describe(Planned { plan, segments, .. }: &Planned, shortfalls: &[String]) -> Restored {
    let plan = RestorePlan { shortfall: (!shortfalls.is_empty()).then(|| shortfalls.join("; ")), ..plan.clone() };
    let (revision, full) = (plan.revision.unwrap_or(0), plan.backup.clone());
    Restored { revision, full, deltas: segments.len(), plan: Some(plan), ..Restored::default() }
}

/// Downloads the `planned` files while `work` reads them. A failed download explains a failure of `work`.
pub(super) async fn consume<T: Send + 'static>(
    store: &Store,
    source: &Source,
    planned: &Planned,
    work: impl FnOnce(Download) -> Result<T, StartError> + Send + 'static,
    on_downloaded: impl FnOnce(),
) -> Result<T, DownloadError> {
    let started = download::start(store, planned, source.target().unwrap_or_default(), limit_or_available(None)).await;
    let (files, fetch) = started.map_err(DownloadError::Other)?;
    let fetch = async { fetch.await.map(|()| on_downloaded()) };
    let (mut fetch, mut work) = (pin!(fetch), pin!(member::spawn(move || work(files))));
    let (fetched, result) = tokio::select! {
        fetched = &mut fetch => (fetched, work.await),
        result = &mut work => match result {
            Err(StartError::Snapshot(SnapshotError::Damaged(_))) => (fetch.await, result),
            _ => (Ok(()), result),
        },
    };
    fetched?;
    result.map_err(|error| DownloadError::Other(member::to_error(error)))
}
