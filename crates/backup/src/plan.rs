//! Turns a restore's source into a plan, and a plan back into its files.

use quorate_client::proto::backup::Delta;
use quorate_client::proto::segment::hides_time;

use crate::catalog::{self, Catalog, Choice, FullBackup, Manifest, RestoreTarget, Segment, Selection, Withheld, format_time};
use crate::restore_plan::RestorePlan;
use crate::store::Store;
use crate::{Error, Source};

const MAX_LISTINGS: usize = 3;

/// Why a download failed.
pub enum DownloadError {
    /// An older full backup may lead to the same state.
    FullBackup(Error),
    /// A plan without the named file may reach the target, or a state before it.
    IncrementalFile(String, Error),
    Other(Error),
}

impl From<Error> for DownloadError {
    fn from(error: Error) -> Self {
        Self::Other(error)
    }
}

impl From<DownloadError> for Error {
    fn from(error: DownloadError) -> Self {
        let (DownloadError::FullBackup(error) | DownloadError::IncrementalFile(_, error) | DownloadError::Other(error)) = error;
        error
    }
}

/// A plan with all its files.
pub struct Planned {
    pub plan: RestorePlan,
    /// `None` for a snapshot that no agent took.
    pub manifest: Option<Manifest>,
    pub segments: Vec<Segment>,
    /// Until when the selected history is known to be backed up, in Unix milliseconds. 0 if unknown.
    pub covered_ms: i64,
    /// See [`Selection::next_auth_version`]. A loaded plan has none, because its shortfall includes the comparison.
    pub next_auth_version: Option<u64>,
}

impl Planned {
    /// Returns the plan that loads only the full backup `object`.
    fn of_backup(object: &str, manifest: Option<Manifest>) -> Self {
        let plan = RestorePlan {
            backup: object.into(),
            sha256: manifest.as_ref().map(|manifest| manifest.sha256.clone()).filter(|digest| !digest.is_empty()),
            cluster_id: manifest.as_ref().map(|manifest| manifest.cluster_id.clone()),
            revision: manifest.as_ref().map(|manifest| manifest.revision),
            time: manifest.as_ref().map(|manifest| format_time(manifest.time_ms)),
            ..RestorePlan::default()
        };
        let covered_ms = manifest.as_ref().map_or(0, Manifest::seen_ms);
        Self { plan, manifest, segments: Vec::new(), covered_ms, next_auth_version: None }
    }

    /// Finds the files of an earlier plan. Files that were added since do not affect the result.
    pub async fn load(store: &Store, plan: &RestorePlan) -> Result<Self, Error> {
        let mut planned = Self { plan: plan.clone(), ..Self::of_backup(&plan.backup, store.manifest(&plan.backup).await?) };
        let [first, last] = [&plan.first_file, &plan.last_file].map(|name| name.as_deref().and_then(Segment::parse));
        let Some((first, last)) = first.zip(last) else { return Ok(planned) };
        let (graph, withheld) = store.segments_and_withheld(&planned.segment_directory(), first.after).await?;
        for &file in graph.ancestors(last) {
            planned.segments.push(file);
            if file == first {
                planned.segments.reverse();
                return Ok(planned);
            }
        }
        let why = format!("a planned incremental file between revisions {} and {} is missing", first.after, last.revision);
        Err(Withheld::blame(&withheld, why))
    }

    fn segment_directory(&self) -> String {
        catalog::segment_directory(catalog::folder(&self.plan.backup), self.plan.cluster_id.as_deref().unwrap_or_default())
    }

    /// Returns the object names of the incremental files, in order.
    pub fn segment_names(&self) -> impl Iterator<Item = String> {
        let directory = self.segment_directory();
        self.segments.iter().map(move |file| format!("{directory}{file}"))
    }
}

/// Plans a restore, and plans it again if a chosen file is damaged.
pub struct Planner<'a> {
    store: &'a Store,
    source: &'a Source,
    catalog: Catalog,
    highest_revision: Option<i64>,
    warnings: Vec<String>,
    /// The first plan, and why it failed.
    failure: Option<(RestorePlan, Error)>,
    pub passed_over: Vec<String>,
}

impl<'a> Planner<'a> {
    /// Reads the backups of the cluster that `source` names. A plan never starts from a backup that `is_excluded`.
    pub async fn new(store: &'a Store, source: &'a Source, is_excluded: impl Fn(&Manifest) -> bool) -> Result<Self, Error> {
        // A running agent changes the store during a listing, which can look like a lost object. Such a shortfall does not repeat.
        let (mut earlier, mut listings) = (Vec::new(), 0);
        loop {
            let planner = Self::read(store, source, &is_excluded).await?;
            let selection = source.target().and_then(|target| planner.resolve(target).ok());
            let shortfalls = selection.map(|selection| selection.shortfalls).unwrap_or_default();
            listings += 1;
            if shortfalls.is_empty() || shortfalls == earlier || listings == MAX_LISTINGS {
                return Ok(planner);
            }
            earlier = shortfalls;
        }
    }

    async fn read(store: &'a Store, source: &'a Source, is_excluded: impl Fn(&Manifest) -> bool) -> Result<Self, Error> {
        let (scope, directory) = (catalog::scope(&source.object), catalog::folder(&source.object));
        let mut catalog = store.catalog(scope).await;
        let mut warnings = Vec::new();
        // Credentials may cover only one directory, or only the named backup.
        if let Some(error) = catalog.as_ref().err().filter(|error| error.is_rejection()) {
            warnings
                .push(format!("cannot list {scope}, so the restored revision may not exceed those of its other backups: {error}"));
            catalog = store.catalog(directory).await;
        }
        let mut catalog = match catalog {
            Err(error) if error.is_rejection() && source.target().is_none() => Catalog::default(),
            result => result?,
        };
        let highest_revision = catalog.highest_revision();
        if let Some(target) = source.target() {
            let is_named_with_time = source.time.is_some() && directory != source.object;
            let live = is_named_with_time.then(|| catalog.resolve(target, Choice::None).ok()).flatten();
            catalog.retain_cluster(&source.object).map_err(Error::Refuted)?;
            let is_elsewhere = |live: &Selection| live.ends_early_ms.is_none() && catalog.fulls().all(|full| *full != live.full);
            if let Some(live) = live.filter(is_elsewhere) {
                let directory = catalog::folder(&live.full.name);
                return Err(Error::Refuted(format!(
                    "at that time the cluster's backups went to {directory}: give a directory as the location"
                )));
            }
        }
        catalog.retain_fulls(|full| !is_excluded(&full.manifest));
        Ok(Self { store, source, catalog, highest_revision, warnings, failure: None, passed_over: Vec::new() })
    }

    fn resolve(&self, target: RestoreTarget) -> Result<Selection, String> {
        self.catalog.resolve(target, self.source.branch.map_or(Choice::Backup(&self.source.object), Choice::Branch))
    }

    /// Returns the full backup that a plan would start from, if the source's state can be reached.
    pub fn base(&self) -> Option<String> {
        Some(self.resolve(self.source.target()?).ok()?.full.name)
    }

    /// Returns the last full backup before `next` in its history, and the furthest state up to `next` that the files lead to.
    pub fn state_before(mut self, next: &str, damaged_files: &[String]) -> Option<Source> {
        let Manifest { revision: limit, cluster_id, .. } = self.catalog.fulls().find(|full| full.name == next)?.manifest.clone();
        // A disk rollback keeps the cluster ID.
        let is_ancestor = |full: &&FullBackup| {
            let selection = self.catalog.resolve(RestoreTarget::Revision(full.manifest.revision), Choice::Backup(next));
            selection.is_ok_and(|selection| selection.full.name == full.name)
        };
        let mut earlier: Vec<_> =
            self.catalog.fulls().filter(|full| full.manifest.cluster_id == cluster_id && full.manifest.revision < limit).collect();
        earlier.sort_by_key(|full| full.manifest.revision);
        let full = earlier.into_iter().rfind(is_ancestor)?.clone();
        self.catalog.retain_fulls(|other| other.name == full.name);
        for name in damaged_files {
            self.catalog.mark_damaged(name, Segment::parse(&name[catalog::folder(name).len()..])?, "is unusable");
        }
        let histories = self.catalog.histories.iter().filter(|history| history.cluster_id == full.manifest.cluster_id);
        let mut ends: Vec<_> = histories.flat_map(|history| history.graph.files()).map(|file| file.revision.min(limit)).collect();
        ends.retain(|revision| *revision > full.manifest.revision);
        ends.sort_unstable();
        let reached =
            ends.partition_point(|end| self.catalog.resolve(RestoreTarget::Revision(*end), Choice::Backup(&full.name)).is_ok());
        Some(Source { object: full.name.clone(), revision: ends[..reached].last().copied(), ..Source::default() })
    }

    /// Returns the plan for the files that are not known to be damaged.
    pub async fn plan(&mut self) -> Result<Planned, Error> {
        loop {
            match self.try_plan().await {
                Err(DownloadError::IncrementalFile(name, error)) => self.pass_over_file(&name, error)?,
                result => return Ok(result?),
            }
        }
    }

    async fn try_plan(&self) -> Result<Planned, DownloadError> {
        let Some(target) = self.source.target() else {
            let mut planned = Planned::of_backup(&self.source.object, self.store.manifest(&self.source.object).await?);
            (planned.plan.highest_revision, planned.plan.warnings) =
                (self.highest_revision, catalog::abridge(self.warnings.clone()));
            return Ok(planned);
        };
        let Selection { full, segments, covered_ms, ends_early_ms, next_auth_version, mut shortfalls, warnings } =
            self.resolve(target).map_err(|why| match &self.failure {
                // The backups may be intact.
                _ if !self.catalog.withheld.is_empty() => Withheld::blame(&self.catalog.withheld, why),
                Some((_, first)) => Error::Refuted(format!("{first}; and without it: {why}")),
                None if self.catalog.histories.is_empty() => {
                    Error::Refuted(format!("{}: {why}; list the backups to find the location", self.source.object))
                }
                None => Error::Refuted(why),
            })?;
        let is_implicit = target == RestoreTarget::Newest || ends_early_ms.is_some();
        let has_later_writes = segments.last().is_some_and(|file| file.revision > full.manifest.revision);
        if is_implicit && full.manifest.safety && !has_later_writes && full.name != self.source.object {
            let why = "holds the data that a restore was about to replace: name it, or an earlier backup, as the location";
            return Err(Error::Refuted(format!("the newest backup, {}, {why}", full.name)).into());
        }
        let mut reached = (full.manifest.time_ms, full.manifest.revision);
        let mut planned =
            Planned { segments, covered_ms, next_auth_version, ..Planned::of_backup(&full.name, Some(full.manifest)) };
        if let [earlier @ .., last] = &planned.segments[..] {
            let start = earlier.last().map_or(reached, |file| later(reached, file.time_ms, file.revision));
            let name = format!("{}{last}", planned.segment_directory());
            let (file, _) = self.store.segment(&name).await.map_err(|error| DownloadError::IncrementalFile(name, error))?;
            reached = stopping_point(start, &file.deltas, target).map_err(Error::Refuted)?;
        }
        let plan = &mut planned.plan;
        (plan.time, plan.revision, plan.highest_revision) = (Some(format_time(reached.0)), Some(reached.1), self.highest_revision);
        [plan.first_file, plan.last_file] =
            [planned.segments.first(), planned.segments.last()].map(|file| file.map(Segment::to_string));
        if let Some((first, failure)) = &self.failure
            && (first.revision != plan.revision || !shortfalls.is_empty())
            && lacks_key(failure)
        {
            return Err(Error::Refuted(failure.to_string()).into());
        }
        if let (RestoreTarget::Time(wanted_ms), Some(end_ms)) = (target, ends_early_ms) {
            shortfalls.insert(0, ends_early(end_ms, wanted_ms));
        }
        plan.shortfall = (!shortfalls.is_empty()).then(|| catalog::abridge(shortfalls).join("; "));
        plan.warnings = catalog::abridge([self.warnings.clone(), warnings].concat());
        Ok(planned)
    }

    /// Excludes the plan's full backup. Returns `error` if that backup was requested itself, or is not at fault.
    pub fn pass_over(&mut self, plan: RestorePlan, error: Error) -> Result<(), Error> {
        if self.source.target().is_none() || !error.refutes() {
            return Err(error);
        }
        tracing::warn!(backup = plan.backup, full = plan.backup, %error, "cannot use a full backup: trying the one before it");
        self.catalog.mark_unusable(&plan.backup, "is unusable");
        self.passed_over.push(plan.backup.clone());
        self.failure.get_or_insert((plan, error));
        Ok(())
    }

    /// Treats the incremental file `name` as missing. Returns `error` unless that shows the file to be damaged.
    pub fn pass_over_file(&mut self, name: &str, error: Error) -> Result<(), Error> {
        let file = Segment::parse(&name[catalog::folder(name).len()..]);
        let Some(file) = file.filter(|_| error.refutes() && !lacks_key(&error)) else { return Err(error) };
        tracing::warn!(%error, "cannot use an incremental file: planning without it");
        let cause = error.to_string().replace(name, "it");
        self.catalog.mark_damaged(name, file, &format!("is unusable ({cause})"));
        self.passed_over.push(name.into());
        Ok(())
    }
}

/// Returns true if the object may be intact, but cannot be decrypted. That is no reason to settle for older data.
fn lacks_key(error: &Error) -> bool {
    matches!(error, Error::Sealed { error, .. } if !matches!(error, crate::encryption::Error::Damaged))
}

/// Returns the shortfall of backups that end at `end_ms`, before `wanted_ms`.
pub fn ends_early(end_ms: i64, wanted_ms: i64) -> String {
    let (end, seconds) = (format_time(end_ms), wanted_ms.saturating_sub(end_ms) as f64 / 1000.0);
    format!("the backups end at {end}, {seconds:.3} s before the requested time: any later writes are missing")
}

/// Returns the time and revision after a change, which may be older than the state `reached` if it has the same revision.
fn later(reached: (i64, i64), time_ms: i64, revision: i64) -> (i64, i64) {
    (if revision > reached.1 { time_ms } else { time_ms.max(reached.0) }, revision)
}

/// Returns the time and revision at which a replay of `deltas` stops, starting from `reached`.
pub(super) fn stopping_point(mut reached: (i64, i64), deltas: &[Delta], target: RestoreTarget) -> Result<(i64, i64), String> {
    for delta in deltas {
        match target {
            RestoreTarget::Time(wanted) if hides_time(delta, reached.0, wanted) => {
                let end = deltas.iter().rfind(|later| later.time_ms == delta.time_ms).unwrap_or(delta);
                let why = catalog::not_covered(wanted, [reached, (end.time_ms, end.revision)]);
                return Err(format!("{why}. The writes in between have no times, but each of their revisions can be restored"));
            }
            RestoreTarget::Time(wanted) if delta.time_ms > wanted => break,
            RestoreTarget::Revision(wanted) if delta.revision > wanted => {
                return Ok(if reached.1 < wanted { (delta.time_ms, wanted) } else { reached });
            }
            _ if delta.revision >= reached.1 => reached = later(reached, delta.time_ms, delta.revision),
            _ => {}
        }
    }
    Ok(reached)
}
