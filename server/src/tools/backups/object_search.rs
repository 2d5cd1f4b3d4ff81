//! Finds Kubernetes objects in a backup store: those of one state, or the deleted ones.
//!
//! The search for deleted objects reads one full backup with its incremental files at a time, newest first. It ends with
//! the first that has a deleted object, unless the deletion began before it. It does not go past a restore or a new cluster,
//! because the earlier history may have been abandoned.

use std::cell::RefCell;

use quorate_backup::catalog::{folder, format_time};
use quorate_backup::download::DownloadError;
use quorate_backup::objects::Reply;
use quorate_backup::plan::{Planned, Planner};
use quorate_backup::store::Store;
use quorate_backup::{Error, Restored, Source, io};
use quorate_insight::kubernetes::{Stored, read};
use quorate_insight::listing::shown;
use quorate_proto::mvccpb::KeyValue;

use super::{from_store, member};
use crate::snapshot::{Generation, LastVersion, LastVersions, SnapshotError};
use crate::tools::objects::{Emit, Manifests, OtherKeys, Selection, service_key, to_object};

/// Emits the objects of the state that `source` names. If it names only a directory, emits the deleted objects.
pub(super) async fn run(store: &Store, source: &Source, selection: Selection, emit: Emit<'_>) -> Result<(), Error> {
    from_store::with_progress(store, search_and_emit(store, source, selection, emit), |text| note(emit, text)).await
}

fn note(emit: Emit<'_>, text: String) -> Result<(), Error> {
    emit(Reply::Note(text)).map_err(io("the output"))
}

async fn search_and_emit(store: &Store, source: &Source, selection: Selection, emit: Emit<'_>) -> Result<(), Error> {
    let wants_deleted = source.time.is_none() && source.revision.is_none() && folder(&source.object) == source.object;
    let mut limits = Limits { generations: if wants_deleted { u32::MAX } else { 1 }, damaged_files: Vec::new() };
    let search = loop {
        let newest = read_newest(store, source, &selection, wants_deleted, emit).await?;
        match read_older(store, source, newest, &mut limits, emit).await {
            Err(error) if error.refutes() => note(emit, format!("searching again without an unusable backup: {error}"))?,
            result => break result?,
        }
    };
    let since = format_time(search.generation.start_ms);
    if wants_deleted && search.namespace.unexplained_in.is_some() && !selection.is_explicit() && !source.accept_data_loss {
        let advice = "give a --time before it, or pass --accept-data-loss";
        return Err(Error::Refuted(format!("the namespace's deletion began before {since}, so objects may be missing: {advice}")));
    }
    let (count, has_keys) = search.emit(emit).map_err(|error| Error::Refused(error.to_string()))?;
    let none_deleted = format!("found no deleted object since {since}: for an earlier state, give a --time");
    Err(Error::Refused(match (count, has_keys, wants_deleted) {
        (0, false, false) => format!("the backups hold no such object. {}", search.others.describe()),
        (0, false, true) => format!("{none_deleted}. {}", search.others.describe()),
        (0, true, false) => "the matching objects are left out, or did not exist then".into(),
        (0, true, true) => none_deleted,
        (_, _, true) => {
            return note(emit, format!("searched the deletions since {since}: for earlier ones, give a --name or a --time"));
        }
        (_, _, false) => return Ok(()),
    }))
}

async fn read_newest(
    store: &Store,
    source: &Source,
    selection: &Selection,
    wants_deleted: bool,
    emit: Emit<'_>,
) -> Result<Search, Error> {
    let newest = RefCell::new(None);
    let read = async |planned: &Planned| {
        if let Some(shortfall) = planned.plan.shortfall.as_ref().filter(|_| !source.accept_data_loss) {
            return Err(Error::Refuted(format!("{shortfall}. To accept that, pass --accept-data-loss")).into());
        }
        note(emit, format!("reading {}", planned.plan))?;
        let search = Search::new(selection.clone(), wants_deleted).map_err(to_error)?;
        newest.replace(Some(search.add(store, source, planned).await?));
        Ok(Restored::default())
    };
    from_store::with_fallback(Planner::new(store, source, |_| false).await?, read).await?;
    Ok(newest.into_inner().expect("a successful attempt stores its search"))
}

/// What a search must not read, because an earlier attempt failed there.
struct Limits {
    generations: u32,
    damaged_files: Vec<String>,
}

/// Adds generations until the deletions are explained. After an error, `limits` exclude its cause.
async fn read_older(
    store: &Store,
    source: &Source,
    mut search: Search,
    limits: &mut Limits,
    emit: Emit<'_>,
) -> Result<Search, Error> {
    let (most, mut has_found) = (limits.generations, false);
    while search.count < most {
        limits.generations = search.count;
        let (count, undated) = search.count_deleted().map_err(to_error)?;
        // One more generation dates every deletion that the last full backup still had in its history.
        if count > 0 && (undated == 0 || has_found) && search.namespace.unexplained_in.is_none() {
            break;
        }
        has_found = count > 0;
        let planner = Planner::new(store, source, |_| false).await?;
        let Some(older) = planner.state_before(&search.base, &limits.damaged_files) else { break };
        let planned = Planner::new(store, &older, |full| Some(full.revision) == older.revision).await?.plan().await?;
        note(emit, format!("reading {}", planned.plan))?;
        search = search.add(store, &older, &planned).await.inspect_err(|error| match error {
            DownloadError::IncrementalFile(name, _) if !limits.damaged_files.contains(name) => {
                limits.damaged_files.push(name.clone());
                limits.generations = most;
            }
            _ => {}
        })?;
    }
    Ok(search)
}

fn to_error(error: SnapshotError) -> Error {
    member::to_error(error.into())
}

fn is_terminating(pair: &KeyValue) -> bool {
    matches!(read(&pair.value, 0), Stored::Object(object) if !object["metadata"]["deletionTimestamp"].is_null())
}

/// The last deletion of the selected namespace, from the versions of its own object.
#[derive(Default)]
struct NamespaceDeletion {
    /// The revision at which it began, and the generation that has it.
    start: Option<(i64, u32)>,
    /// The generation that has a deletion without its beginning.
    unexplained_in: Option<u32>,
    /// The generation of the previous version, if that version was not terminating.
    active_in: Option<u32>,
}

impl NamespaceDeletion {
    fn add(&mut self, revision: i64, is_terminating: bool, generation: u32) {
        if !is_terminating {
            self.active_in = Some(generation);
            self.unexplained_in.take_if(|newer| *newer != generation);
        } else if self.active_in.take() == Some(generation) {
            (self.start, self.unexplained_in) = (self.start.max(Some((revision, generation))), None);
        } else if self.start.is_none() {
            self.unexplained_in = Some(generation);
        }
    }

    /// Dates a deletion that began in a gap after `generation`, which ends at revision `end`. `own` is the namespace's record.
    fn end_generation(&mut self, own: &LastVersion, end: i64, generation: u32) {
        let has_ended_later = is_terminating(&own.pair) || (!own.is_live && !(1..=end).contains(&own.deleted_revision));
        if self.start.is_none() && self.active_in == Some(generation) && generation > 0 && has_ended_later {
            self.start = Some((end + 1, generation));
        }
    }

    /// Returns true if the deleted key was gone before the namespace's deletion began.
    fn follows(&self, version: &LastVersion) -> bool {
        self.start.is_some_and(|(revision, generation)| match version.deleted_revision {
            // A compaction removed the key's deletion, but not the namespace's last active version.
            0 => version.generation > generation || (version.generation == generation && version.deleted_after_ms == 0),
            deleted => deleted < revision,
        })
    }
}

/// What the generations that were read so far hold of the selection.
struct Search {
    selection: Selection,
    wants_deleted: bool,
    versions: LastVersions,
    namespace: NamespaceDeletion,
    others: OtherKeys,
    /// The number of generations.
    count: u32,
    /// The oldest of them, and the name of its full backup.
    generation: Generation,
    base: String,
}

/// Whether a selected key belongs in the output.
enum Verdict {
    Included,
    LeftOut(String),
    /// It did not exist in the requested state.
    Absent,
}

impl Search {
    fn new(selection: Selection, wants_deleted: bool) -> Result<Self, SnapshotError> {
        let (namespace, others, generation) = Default::default();
        let versions = LastVersions::create()?;
        Ok(Self { selection, wants_deleted, versions, namespace, others, count: 0, generation, base: String::new() })
    }

    /// Adds the next older generation.
    async fn add(mut self, store: &Store, source: &Source, planned: &Planned) -> Result<Self, DownloadError> {
        let start_ms = planned.manifest.as_ref().map_or(0, |manifest| manifest.time_ms);
        let end_ms = planned.segments.last().map_or(0, |file| file.time_ms).max(start_ms);
        let next_start_ms = self.generation.start_ms;
        self.generation = Generation { number: self.count, start_ms, end_ms: end_ms.min(next_start_ms), next_start_ms };
        (self.count, self.base) = (self.count + 1, planned.plan.backup.clone());
        let end = planned.plan.revision.unwrap_or(0);
        let read = move |download| {
            let Self { selection, versions, namespace, others, generation, .. } = &mut self;
            let own_key = selection.namespace_key();
            let is_needed = |key: &[u8]| {
                others.add(selection, key);
                // A Service decides whether its Endpoints are restored.
                let is_service =
                    || selection.contains(String::from_utf8_lossy(key).replacen("/specs/", "/endpoints/", 1).as_bytes());
                selection.contains(key) || selection.is_under_other_prefix(key) || own_key.as_deref() == Some(key) || is_service()
            };
            versions.add(download, *generation, is_needed, |pair| {
                if own_key.as_ref() == Some(&pair.key) {
                    namespace.add(pair.mod_revision, is_terminating(pair), generation.number);
                }
            })?;
            if let Some(own) = own_key.map(|key| versions.get(&key)).transpose()?.flatten() {
                namespace.end_generation(&own, end, generation.number);
            }
            Ok(self)
        };
        from_store::consume(store, source, planned, read, || ()).await
    }

    /// Visits the keys that were found, each with its verdict.
    fn for_each<E: From<SnapshotError>>(&self, mut visit: impl FnMut(&LastVersion, Verdict) -> Result<(), E>) -> Result<(), E> {
        let own = self.selection.namespace_key().map(|key| self.versions.get(&key)).transpose()?.flatten();
        // The backups may end before Kubernetes has deleted everything in it.
        let is_namespace_terminating = own.is_some_and(|own| own.is_live && is_terminating(&own.pair));
        self.versions.for_each(|version| {
            let is_earlier = self.namespace.follows(&version);
            let verdict = match (self.wants_deleted, version.is_live) {
                (false, true) => Verdict::Included,
                (false, false) => Verdict::Absent,
                (true, true) if is_namespace_terminating || is_terminating(&version.pair) => Verdict::Included,
                (true, true) => Verdict::LeftOut("it still exists".into()),
                (true, false) if is_earlier && !self.selection.is_explicit() => {
                    Verdict::LeftOut(format!("it {}, before its namespace", describe_deletion(&version)))
                }
                (true, false) => Verdict::Included,
            };
            visit(&version, verdict)
        })
    }

    fn service_of(&self, endpoints: &KeyValue) -> Option<KeyValue> {
        Some(self.versions.get(&service_key(&endpoints.key)).ok()??.pair)
    }

    /// Returns the number of manifests, and of those whose deletion has no earliest time.
    fn count_deleted(&self) -> Result<(usize, usize), SnapshotError> {
        let (mut count, mut undated) = (0, 0);
        self.for_each(|LastVersion { pair, is_live, deleted_after_ms, .. }, verdict| {
            let is_included = matches!(verdict, Verdict::Included) && self.selection.contains(&pair.key);
            if is_included && to_object(&self.selection, pair, || self.service_of(pair)).is_ok() {
                count += 1;
                undated += usize::from(!is_live && *deleted_after_ms == 0);
            }
            Ok::<_, SnapshotError>(())
        })?;
        Ok((count, undated))
    }

    /// Emits the result. Returns the number of manifests, and whether any key was selected.
    fn emit(&self, emit: Emit<'_>) -> Result<(usize, bool), Box<dyn std::error::Error>> {
        let (mut manifests, mut has_keys) = (Manifests::new(emit), false);
        self.for_each::<Box<dyn std::error::Error>>(|version, verdict| {
            let (pair, is_selected) = (&version.pair, self.selection.contains(&version.pair.key));
            has_keys |= is_selected;
            let object = || to_object(&self.selection, pair, || self.service_of(pair));
            match (verdict, is_selected) {
                (Verdict::Absent, _) => {}
                (_, false) => manifests.check_prefix(&self.selection, pair)?,
                (Verdict::LeftOut(reason), true) => match object() {
                    Ok(_) => manifests.leave_out(&pair.key, &reason)?,
                    omitted => manifests.add(&pair.key, omitted)?,
                },
                (Verdict::Included, true) => {
                    let object = object();
                    if self.wants_deleted && object.is_ok() {
                        emit(Reply::Note(format!("{} {}", shown(&pair.key), describe_deletion(version))))?;
                    }
                    manifests.add(&pair.key, object)?;
                }
            }
            Ok(())
        })?;
        Ok((manifests.finish()?, has_keys))
    }
}

/// Returns the rest of a sentence whose subject is the key.
fn describe_deletion(version: &LastVersion) -> String {
    let [after, before] = [version.deleted_after_ms, version.deleted_before_ms].map(format_time);
    let when = match version.deleted_after_ms {
        _ if version.is_live => return "was being deleted when the backups ended".into(),
        0 => format!("before {before}"),
        after_ms if version.deleted_before_ms - after_ms <= 1000 => format!("at {after}"),
        _ => format!("between {after} and {before}"),
    };
    let caveat = if version.deleted_revision == 0 { "; the backups lack any changes just before that" } else { "" };
    format!("was deleted {when}{caveat}")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each generation lists the revisions of the namespace's versions. Negative ones are terminating.
    fn deletion(generations: &[&[i64]]) -> (Option<i64>, bool) {
        let mut deletion = NamespaceDeletion::default();
        for (generation, revisions) in (0..).zip(generations) {
            revisions.iter().for_each(|revision| deletion.add(revision.abs(), *revision < 0, generation));
        }
        (deletion.start.map(|(revision, _)| revision), deletion.unexplained_in.is_some())
    }

    #[test]
    fn search_continues_to_the_beginning_of_the_last_namespace_deletion() {
        assert_eq!(deletion(&[&[1, -5, -6]]), (Some(5), false));
        assert_eq!(deletion(&[&[1, -5, 7, -9, 11]]), (Some(9), false));
        assert_eq!(deletion(&[&[-6, 8]]), (None, true));
        assert_eq!(deletion(&[&[-6, 8], &[-6], &[1, -5, -6]]), (Some(5), false));
        assert_eq!(deletion(&[&[-6], &[1]]), (None, false));
    }
}
