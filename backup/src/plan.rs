//! Turns a restore's source into a plan, and a plan back into its files.

use quorate_client::proto::backup::Delta;
use quorate_client::proto::segment::{has_auth_rows, hides_time};

use super::catalog::{self, Catalog, Manifest, RestoreTarget, Segment, Selection, format_time};
use super::store::Store;
use super::{Error, Source};
use crate::restore_plan::RestorePlan;

const UNDATED_AUTH: &str =
    "no incremental backup was running at that point: the keys are exact, but recent changes to users and roles may be missing";

/// A plan with all its files.
pub(super) struct Planned {
    pub plan: RestorePlan,
    /// `None` for a snapshot that no agent took.
    pub manifest: Option<Manifest>,
    pub segments: Vec<Segment>,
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
        Self { plan, manifest, segments: Vec::new() }
    }

    /// Finds the files of an earlier plan. Files that were added since do not affect the result.
    pub async fn load(store: &Store, plan: &RestorePlan) -> Result<Self, Error> {
        let mut planned = Self { plan: plan.clone(), manifest: store.manifest(&plan.backup).await?, segments: Vec::new() };
        let [first, last] = [&plan.first_file, &plan.last_file].map(|name| name.as_deref().and_then(Segment::parse));
        let Some((first, last)) = first.zip(last) else { return Ok(planned) };
        for file in store.segments(&planned.segment_directory(), first.after).await?.ancestors(last) {
            planned.segments.push(file);
            if file == first {
                planned.segments.reverse();
                return Ok(planned);
            }
        }
        Err(Error::Refuted(format!(
            "a planned incremental file between revisions {} and {} is missing",
            first.after, last.revision
        )))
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

/// Plans a restore, and plans it again if the chosen full backup is damaged.
pub(super) struct Planner<'a> {
    store: &'a Store,
    source: &'a Source,
    catalog: Catalog,
    highest_revision: Option<i64>,
    /// The first plan, and why it failed.
    failure: Option<(RestorePlan, Error)>,
    pub passed_over: Vec<String>,
}

impl<'a> Planner<'a> {
    /// Reads the backups that `source` can select. A plan never starts from a backup that `is_excluded`.
    pub async fn new(store: &'a Store, source: &'a Source, is_excluded: impl Fn(&Manifest) -> bool) -> Result<Self, Error> {
        let mut catalog = Catalog::default();
        if let Some(target) = source.target() {
            catalog = store.catalog(catalog::scope(&source.object, target)).await?;
            let live = source
                .time
                .and_then(|_| catalog.resolve(target).ok())
                .filter(|live| live.ends_early_ms.is_none())
                .map(|live| live.full.name);
            catalog.retain_cluster(&source.object).map_err(Error::Refuted)?;
            if let Some(live) = live.filter(|live| catalog.history_of(live).is_none()) {
                let directory = catalog::folder(&live);
                return Err(Error::Refuted(format!(
                    "at that time the cluster's backups went to {directory}: give a directory as the location"
                )));
            }
        }
        let highest_revision = catalog.highest_revision();
        // Revisions identify a state only within one history.
        let named =
            catalog.history_of(&source.object).filter(|_| source.revision.is_some()).map(|history| history.cluster_id.clone());
        if let Some(id) = named {
            catalog.histories.retain(|history| history.cluster_id.eq_ignore_ascii_case(&id));
        }
        catalog.retain_fulls(|full| !is_excluded(&full.manifest));
        Ok(Self { store, source, catalog, highest_revision, failure: None, passed_over: Vec::new() })
    }

    /// Returns true if the store has no object at all in the source's directory.
    pub fn is_store_empty(&self) -> bool {
        self.source.target().is_some() && self.catalog.objects == 0
    }

    /// Returns the full backup that a plan would start from, if the source's state can be reached.
    pub fn base(&self) -> Option<String> {
        Some(self.catalog.resolve(self.source.target()?).ok()?.full.name)
    }

    pub async fn plan(&self) -> Result<Planned, Error> {
        let Some(target) = self.source.target() else {
            return Ok(Planned::of_backup(&self.source.object, self.store.manifest(&self.source.object).await?));
        };
        let Selection { full, segments, ends_early_ms, mut may_lack_auth } =
            self.catalog.resolve(target).map_err(|why| match &self.failure {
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
            return Err(Error::Refuted(format!("the newest backup, {}, {why}", full.name)));
        }
        let mut reached = (full.manifest.time_ms, full.manifest.revision);
        let mut planned = Planned { segments, ..Planned::of_backup(&full.name, Some(full.manifest)) };
        if let [earlier @ .., last] = &planned.segments[..] {
            let start = earlier.last().map_or(reached, |file| (file.time_ms.max(reached.0), file.revision));
            let (file, _) = self.store.segment(&format!("{}{last}", planned.segment_directory())).await?;
            reached = stopping_point(start, &file.deltas, target).map_err(Error::Refuted)?;
            may_lack_auth |= may_lack_auth_changes(&file.deltas, target);
        }
        let plan = &mut planned.plan;
        (plan.time, plan.revision, plan.highest_revision) = (Some(format_time(reached.0)), Some(reached.1), self.highest_revision);
        [plan.first_file, plan.last_file] =
            [planned.segments.first(), planned.segments.last()].map(|file| file.map(Segment::to_string));
        // A missing key is no reason to settle for older data.
        if let Some((first, failure @ Error::Sealed { error, .. })) = &self.failure
            && first.revision != plan.revision
            && !matches!(error, super::encryption::Error::Damaged)
        {
            return Err(Error::Refuted(failure.to_string()));
        }
        plan.shortfall = self.shortfall(plan, target, ends_early_ms).or(may_lack_auth.then(|| UNDATED_AUTH.into()));
        Ok(planned)
    }

    fn shortfall(&self, plan: &RestorePlan, target: RestoreTarget, ends_early_ms: Option<i64>) -> Option<String> {
        let later_unreadable = self.catalog.unreadable.iter().find(|name| name.rsplit('/').next() > plan.backup.rsplit('/').next());
        match (&self.failure, target, ends_early_ms) {
            (Some((first, _)), ..) if first.revision != plan.revision => {
                Some(format!("the newer backup {} is unusable", first.backup))
            }
            (_, RestoreTarget::Time(wanted_ms), Some(end_ms)) => Some(format!(
                "the backups end at {}, {:.3} s before the requested time: any later writes are missing",
                format_time(end_ms),
                (wanted_ms - end_ms) as f64 / 1000.0
            )),
            (_, RestoreTarget::Newest, _) => {
                later_unreadable.map(|name| format!("{name} is unreadable, and may describe a newer backup"))
            }
            _ => None,
        }
    }

    /// Excludes the plan's full backup. Returns `error` if that backup was requested itself, or is not at fault.
    pub fn pass_over(&mut self, plan: RestorePlan, error: Error) -> Result<(), Error> {
        if self.source.target().is_none() || !error.refutes() {
            return Err(error);
        }
        tracing::warn!(backup = plan.backup, full = plan.backup, %error, "cannot use a full backup: trying the one before it");
        self.catalog.retain_fulls(|full| full.name != plan.backup);
        self.passed_over.push(plan.backup.clone());
        self.failure.get_or_insert((plan, error));
        Ok(())
    }
}

/// Returns true if `target` is in a period whose changes to users and roles are recorded only at its end.
fn may_lack_auth_changes(deltas: &[Delta], target: RestoreTarget) -> bool {
    let first_skipped = deltas.iter().find(|delta| match target {
        RestoreTarget::Time(wanted) => delta.time_ms > wanted,
        RestoreTarget::Revision(wanted) => delta.revision > wanted,
        RestoreTarget::Newest => false,
    });
    match first_skipped {
        // Older files mark only the first delta after a reconnection.
        Some(delta) => delta.has_undated_auth || (delta.side_whole && has_auth_rows(&delta.side)),
        None => deltas.last().is_some_and(|delta| delta.has_undated_auth && !has_auth_rows(&delta.side)),
    }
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
            _ if delta.revision >= reached.1 => reached = (reached.0.max(delta.time_ms), delta.revision),
            _ => {}
        }
    }
    Ok(reached)
}
