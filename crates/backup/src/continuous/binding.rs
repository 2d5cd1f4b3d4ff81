//! Binds a cluster and a backup location to each other. `DESIGN.md` has the rules.

use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

use crate::catalog::{Catalog, Identity, Position, folder};
use crate::incremental::{Guard, MAX_RECORD_AGE};
use crate::store::Store;
use crate::{Error, now_ms};

/// An original's last activity that is this old needs no observation. No clock is expected to be that wrong.
const ABANDONED: Duration = Duration::from_secs(600);
/// A cluster whose original is active for this long beside it is a copy.
const OVERLAP: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_secs(4);
const MARKER_SUFFIX: &str = ".location";
const OTHER_PREFIX: &str = "set --backup-url to an unused prefix on every member";

/// The cluster's record of its backup location. Every member stores the greatest one that it has seen.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Binding {
    /// Exceeds that of the binding which this one replaces.
    generation: u64,
    claim: Claim,
    /// The cluster's log index when it was bound.
    index: u64,
    /// The location, without credentials.
    pub url: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
enum Claim {
    /// The cluster was restored from the location, and has not written there yet.
    Inherited,
    /// The cluster is a copy of the one that uses the location.
    Copy,
    /// The ID of the cluster's marker.
    Marker(u64),
}

/// The content of a marker: the cluster that wrote it.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Marker {
    #[serde(rename = "clusterID")]
    cluster_id: String,
    position: Position,
}

fn marker_name(directory: &str, id: u64) -> String {
    format!("{directory}deltas/{id:016x}{MARKER_SUFFIX}")
}

impl Binding {
    /// Returns the binding of a cluster that was restored from `url`.
    pub fn inherited(url: String) -> Self {
        Self { generation: 0, claim: Claim::Inherited, index: 0, url }
    }

    fn marker(&self) -> Option<u64> {
        if let Claim::Marker(id) = self.claim { Some(id) } else { None }
    }

    /// Returns the guard for writes to `directory`, or `None` if the cluster has no marker.
    pub(super) fn guard(&self, directory: &str) -> Option<Guard> {
        self.marker().map(|id| Guard::new(marker_name(directory, id)))
    }
}

/// What a location holds, as seen by one cluster.
#[derive(Clone, Copy, Debug, Default)]
struct Contents {
    /// The marker that the cluster's binding names.
    has_marker: bool,
    /// An object that the cluster stored under its binding, so the marker was there.
    has_bound_object: bool,
    /// An object of the cluster or of a predecessor.
    has_kin: bool,
    has_others: bool,
    /// See [`Catalog::is_original`].
    is_original: bool,
    /// When another agent that has not stopped was last active.
    original_active_ms: Option<i64>,
}

#[derive(Debug, PartialEq)]
enum Verdict {
    Matches,
    /// Something has deleted the marker, such as a lifecycle rule.
    LacksMarker,
    Free,
    Adoptable,
    Taken,
    /// The cluster's backups are somewhere else.
    Elsewhere,
}

/// `claim` is that of the cluster's binding, if it is for the location that this member is meant to use.
fn judge(contents: Contents, claim: Option<Claim>) -> Verdict {
    match (contents, claim) {
        (Contents { has_marker: true, .. }, _) => Verdict::Matches,
        (Contents { has_bound_object: true, .. }, _) => Verdict::LacksMarker,
        (Contents { has_kin: false, has_others: true, .. }, _) => Verdict::Taken,
        (Contents { has_kin: true, .. }, None | Some(Claim::Inherited)) => Verdict::Adoptable,
        (_, Some(_)) => Verdict::Elsewhere,
        (_, None) => Verdict::Free,
    }
}

#[derive(Debug, PartialEq)]
enum Activity {
    Ended,
    Recent,
    /// The original has run beside this cluster for longer than a hand-over takes.
    Continues,
}

/// The observations of the cluster that this one was restored or cloned from.
#[derive(Default)]
struct Original {
    active_ms: i64,
    /// When `active_ms` last changed, since the first observation.
    changed: Duration,
}

impl Original {
    fn seen_ms(&self) -> Option<i64> {
        Some(self.active_ms).filter(|active_ms| *active_ms != 0)
    }

    fn observe(&mut self, active_ms: i64, now_ms: i64, elapsed: Duration) -> Activity {
        if active_ms != self.active_ms {
            *self = Self { active_ms, changed: elapsed };
        }
        let age = Duration::from_millis(now_ms.saturating_sub(active_ms).try_into().unwrap_or(0));
        if self.changed > OVERLAP {
            Activity::Continues
        } else if elapsed - self.changed >= MAX_RECORD_AGE || age >= ABANDONED {
            Activity::Ended
        } else {
            Activity::Recent
        }
    }
}

/// Returns true if `directory` has an object that may hold a cluster's data, but that no history accounts for.
fn has_unexplained(catalog: &Catalog, directory: &str) -> bool {
    let is_inside = |name: &str| folder(name) == directory || name.starts_with(&format!("{directory}deltas/"));
    catalog.unexplained.iter().any(|object| object.may_hold_data && is_inside(&object.name))
}

/// Returns true if a restore of `directory` may find a full backup. Incremental files alone restore nothing.
pub(super) async fn has_backups(store: &Store, directory: &str) -> Result<bool, Error> {
    let catalog = store.catalog(directory).await?;
    let mut histories = catalog.histories.iter().filter(|history| history.directory == directory);
    Ok(histories.any(|history| !history.fulls.is_empty())
        || catalog.has_fulls_below(directory)
        || has_unexplained(&catalog, directory))
}

/// Returns the cluster's current identity.
pub(super) trait Identify: AsyncFn() -> Result<Identity, Error> {}

impl<T: AsyncFn() -> Result<Identity, Error>> Identify for T {}

/// A cluster that asks to use a location.
pub(super) struct Applicant<'a> {
    pub store: &'a Store,
    pub directory: &'a str,
    /// The location, without credentials.
    pub url: &'a str,
    pub retention_ms: i64,
    /// The locations of the other voters. The cluster moves only once none of them uses the bound one.
    pub peer_urls: &'a [String],
}

impl Applicant<'_> {
    /// Reads the location, and then the cluster's identity. Another member may be uploading meanwhile.
    async fn survey(&self, binding: Option<&Binding>, identify: &impl Identify) -> Result<(Contents, Identity), Error> {
        let Self { store, directory, .. } = *self;
        let mut catalog = store.catalog(directory).await?;
        let identity = identify().await?;
        let (is_original, original_active_ms) =
            (catalog.is_original(directory, &identity, self.retention_ms), catalog.active_ms(directory));
        // Backups in this directory would hide those below it from a restore.
        let has_fulls_below = catalog.has_fulls_below(directory);
        let has_others = catalog.retain_kin(directory, &identity) || has_fulls_below || has_unexplained(&catalog, directory);
        let own = catalog.histories.iter().filter(|history| history.cluster_id == identity.cluster_id);
        let newest = own.flat_map(|history| history.positions()).map(|position| position.index).max();
        let bound = binding.filter(|binding| binding.marker().is_some());
        let mut contents = Contents {
            has_marker: false,
            has_bound_object: bound.zip(newest).is_some_and(|(binding, newest)| newest >= binding.index),
            has_kin: !catalog.histories.is_empty(),
            has_others,
            is_original,
            original_active_ms,
        };
        let (own_marker, mut markers) = (bound.and_then(Binding::marker).map(|id| marker_name(directory, id)), Vec::new());
        let add = |name: &str| markers.extend(name.ends_with(MARKER_SUFFIX).then(|| name.to_owned()));
        store.list_directory(&format!("{directory}deltas/"), add).await?;
        for name in markers {
            if Some(&name) == own_marker.as_ref() {
                contents.has_marker = true;
            } else if let Some(json) = store.small(&name).await? {
                let marker = serde_json::from_slice::<Marker>(&json);
                let is_kin = marker.is_ok_and(|marker| catalog.kin(&identity).includes(&marker.cluster_id, marker.position));
                *(if is_kin { &mut contents.has_kin } else { &mut contents.has_others }) = true;
            }
        }
        Ok((contents, identity))
    }

    fn successor(&self, binding: Option<&Binding>, identity: &Identity, claim: Claim) -> Binding {
        let generation = binding.map_or(0, |binding| binding.generation) + 1;
        Binding { generation, claim, index: identity.position().index, url: self.url.into() }
    }

    fn taken(&self) -> Error {
        Error::Refused(format!(
            "{} holds the backups of another cluster, or a directory of them, so nothing is written there: {OTHER_PREFIX}",
            self.url
        ))
    }

    fn copy(&self) -> Error {
        let url = self.url;
        Error::Refused(format!(
            "this cluster ran beside its original, which backs up to {url}, so nothing is written there: {OTHER_PREFIX}"
        ))
    }

    /// Returns the guard for the cluster's writes, and updates `binding`, also if it fails. Calls `on_wait` with the
    /// reason while it waits for the original of a restored cluster.
    pub async fn admit(
        &self,
        binding: &mut Option<Binding>,
        identify: impl Identify,
        on_wait: impl Fn(String),
    ) -> Result<Guard, Error> {
        let bound = binding.clone().filter(|binding| binding.url == self.url || self.peer_urls.contains(&binding.url));
        let claim = bound.as_ref().map(|binding| binding.claim);
        if claim == Some(Claim::Copy) {
            return Err(self.copy());
        }
        let (began, mut original) = (Instant::now(), Original::default());
        loop {
            let (contents, identity) = self.survey(binding.as_ref(), &identify).await?;
            let verdict = judge(contents, claim);
            match verdict {
                Verdict::Taken => return Err(self.taken()),
                Verdict::Elsewhere => {
                    return Err(Error::Refused(format!(
                        "{} lacks this cluster's backups, which went to {}. Give every member the same --backup-url, and mount a \
                         shared directory on all of them. If the backups were deleted, {OTHER_PREFIX}",
                        self.url,
                        bound.map(|binding| binding.url).unwrap_or_default()
                    )));
                }
                _ => {}
            }
            // An original that was seen running may only be restarting.
            let active_ms = contents.original_active_ms.or(original.seen_ms()).filter(|_| !contents.is_original);
            match active_ms.map(|active_ms| original.observe(active_ms, now_ms(), began.elapsed())) {
                None | Some(Activity::Ended) => return self.bind(binding, &verdict, &identity, &identify).await,
                Some(Activity::Continues) => {
                    *binding = Some(self.successor(binding.as_ref(), &identity, Claim::Copy));
                    return Err(self.copy());
                }
                Some(Activity::Recent) => {
                    on_wait(format!("this cluster may be a copy: waiting until no other one backs up to {}", self.url));
                    tokio::time::sleep(POLL_INTERVAL).await;
                }
            }
        }
    }

    async fn bind(
        &self,
        binding: &mut Option<Binding>,
        verdict: &Verdict,
        identity: &Identity,
        identify: &impl Identify,
    ) -> Result<Guard, Error> {
        let known = binding.as_ref().and_then(Binding::marker);
        let id = known.filter(|_| matches!(verdict, Verdict::Matches | Verdict::LacksMarker)).unwrap_or_else(rand::random);
        if *verdict != Verdict::Matches {
            let marker = Marker { cluster_id: identity.cluster_id.clone(), position: identity.position() };
            self.store.put_json(&marker_name(self.directory, id), &marker).await?;
        }
        // Two clusters may have found the location free at the same time.
        if *verdict == Verdict::Free && self.survey(None, identify).await?.0.has_others {
            self.store.delete(&marker_name(self.directory, id)).await?;
            return Err(self.taken());
        }
        if known != Some(id) || binding.as_ref().is_some_and(|binding| binding.url != self.url) {
            *binding = Some(self.successor(binding.as_ref(), identity, Claim::Marker(id)));
        }
        Ok(Guard::new(marker_name(self.directory, id)))
    }
}

#[cfg(test)]
mod tests;
