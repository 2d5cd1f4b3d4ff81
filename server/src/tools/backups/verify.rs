//! The proof of a backup: it is restored into a server of its own, on the loopback and thrown away, which is then asked what the member
//! was asked when the backup was taken.
//!
//! Deltas are proved in two ways: what they lead to from here on can be restored; and what leads here, from the full backup before,
//! shows the same as this one.
//!
//! Invariant: an error that refutes the backup ([`Error::refutes`]) says something of what is in the store, and never of the way to it
//! or of the room in which it was tried.

use std::path::Path;
use std::time::Duration;

use quorate_backup::catalog::{self, Withheld, format_time};
use quorate_backup::plan::{Planned, Planner};
use quorate_backup::restore_plan::RestorePlan;
use quorate_backup::store::Store;
use quorate_backup::{Error, Manifest, Restored, Source, Verified, io, now_ms};
use quorate_cli::scalar::show_duration;
use quorate_proto::segment::MAX_CLOCK_SKEW_MS;

use super::from_store;
use super::temporary_server::{Measured, TemporaryServer, member_in};
use crate::snapshot::RestoreOptions;

/// What was recorded when the backup was taken.
#[derive(Clone, Debug, clap::Args)]
pub struct Expected {
    /// Expected revision
    #[arg(long = "expect-revision", value_name = "N")]
    pub revision: i64,
    /// Expected HashKV at that revision
    #[arg(long = "expect-hash", value_name = "N")]
    pub hash: u32,
    /// The compaction revision that the hash was taken at
    #[arg(long = "expect-compacted", value_name = "N", allow_hyphen_values = true)]
    pub compacted: i64,
    /// Expected number of live keys
    #[arg(id = "expect_keys", long = "expect-keys", value_name = "N")]
    pub keys: i64,
}

/// Proves one.
///
/// # Errors
/// What differs, or why it could not be restored.
pub async fn verify(
    store: &Store,
    object: &str,
    expected: &Expected,
    chain: bool,
    scratch: &Path,
    server: &Path,
) -> Result<Verified, Error> {
    // A shortfall does not refute this backup. The chain is checked for one below.
    let alone = Source { object: object.to_string(), accept_data_loss: true, ..Source::default() };
    let (_, found) = show(store, &alone, |_| false, &scratch.join("full"), server, expected.compacted).await?;
    found.compare(expected)?;
    // A restore to a revision or time, and every one once Kubernetes' own objects are gone, goes by the manifest.
    let manifest = store.manifest(object).await?.ok_or_else(|| Error::Refuted(format!("{object} has no manifest")))?;
    if (manifest.revision, manifest.hash, manifest.keys) != (expected.revision, expected.hash, expected.keys) {
        return Err(Error::Refuted(format!("the manifest of {object} names revision {}, or other content", manifest.revision)));
    }
    let mut verified = Verified { hash: found.hash, keys: found.keys, ..Verified::default() };
    if !chain {
        return Ok(verified);
    }
    verified.chain_revision = Some(expected.revision);
    let find_lineage = async || {
        let catalog = store.catalog(catalog::folder(object)).await?;
        catalog.lineage(object).map_err(|why| Withheld::blame(&catalog.withheld, why))
    };
    let Some(lineage) = find_lineage().await? else { return Ok(verified) };
    let is_unrelated = |manifest: &Manifest| !lineage.manifests.contains(manifest);
    let newest = Source { revision: Some(lineage.last_revision), branch: lineage.branch, ..alone };
    let result = show(store, &newest, is_unrelated, &scratch.join("newest"), server, -1).await;
    // Retention may have deleted the incremental files meanwhile.
    if result.is_err() && find_lineage().await?.is_none() {
        return Ok(verified);
    }
    let (restored, found) = result?;
    if found.revision != restored.revision {
        return Err(Error::Refuted(format!(
            "the incremental files end at revision {}, but restoring them gave revision {}",
            restored.revision, found.revision
        )));
    }
    verified.chain_revision = Some(restored.revision);
    // Only a plan for the newest state shows that the last files are lost.
    let tip = Source { object: catalog::folder(object).into(), revision: None, ..newest.clone() };
    let tip = Planner::new(store, &tip, |_| false).await?.plan().await.ok();
    // The newest state does not depend on this chain if it starts from a later backup.
    if !tip.as_ref().and_then(|tip| tip.manifest.as_ref()).is_some_and(is_unrelated) {
        reject_shortfall(restored.plan.as_ref())?;
    }
    reject_shortfall(tip.as_ref().map(|tip| &tip.plan))?;
    let is_excluded = |manifest: &Manifest| manifest.revision >= expected.revision || is_unrelated(manifest);
    let here = Source { revision: Some(expected.revision), ..newest.clone() };
    // The first of a run of deltas has none before it, and the newest may not be in the store yet.
    let base = async || Ok::<_, Error>(Planner::new(store, &here, is_excluded).await?.base());
    if let Some(planned) = base().await? {
        let result = show(store, &here, is_excluded, &scratch.join("before"), server, expected.compacted).await;
        // Retention may have deleted the earlier backup meanwhile, which says nothing about this one.
        if result.is_err() && base().await? != Some(planned) {
            return Ok(verified);
        }
        let (restored, found) = result?;
        let differs = |error: Error| Error::Refuted(format!("from {} and the incremental files after it: {error}", restored.full));
        found.compare_content(expected).map_err(differs)?;
        verified.led_from = Some(restored.full);
    }
    Ok(verified)
}

/// Fails if the restore has skipped an object whose name ends in `suffix`.
fn reject_passed_over(restored: &Restored, suffix: &str) -> Result<(), Error> {
    let Some(damaged) = restored.passed_over.iter().find(|name| name.ends_with(suffix)) else { return Ok(()) };
    Err(Error::Refuted(format!("{damaged} is unusable; a restore would load {}", restored.plan.clone().unwrap_or_default())))
}

fn reject_shortfall(plan: Option<&RestorePlan>) -> Result<(), Error> {
    match plan.and_then(|plan| plan.shortfall.as_ref()) {
        Some(shortfall) => {
            Err(Error::Refused(format!("the full backup is intact, but the newest state is not exact: {shortfall}")))
        }
        None => Ok(()),
    }
}

/// Fails unless the backups that `source` selects hold every write that is older than `max_age`.
pub(super) async fn check_age(store: &Store, source: &Source, max_age: Duration) -> Result<(), Error> {
    let start_ms = now_ms();
    let Planned { covered_ms, .. } = Planner::new(store, source, |_| false).await?.plan().await?;
    if !(1..=now_ms() + MAX_CLOCK_SKEW_MS).contains(&covered_ms) {
        return Err(Error::Refuted("the age of the backups is unknown, because a clock is wrong or a manifest is missing".into()));
    }
    let age = Duration::from_millis((start_ms - covered_ms).max(0).unsigned_abs());
    if age <= max_age {
        return Ok(());
    }
    let (end, age, max_age) = (format_time(covered_ms), show_duration(age), show_duration(max_age));
    Err(Error::Refuted(format!("the backups are stale: they end at {end}, {age} ago, and --max-age is {max_age}")))
}

/// Restores the state that `source` selects, and compares its full backup with the manifest. Returns the
/// plan and the number of keys.
pub(super) async fn state(store: &Store, source: &Source, scratch: &Path, server: &Path) -> Result<(RestorePlan, i64), Error> {
    let (restored, found) = show(store, source, |_| false, &scratch.join("state"), server, -1).await?;
    reject_passed_over(&restored, "")?;
    let manifest =
        store.manifest(&restored.full).await?.ok_or_else(|| Error::Refuted(format!("{} has no manifest", restored.full)))?;
    let Manifest { revision, hash, compacted, keys, .. } = manifest;
    verify(store, &restored.full, &Expected { revision, hash, compacted, keys }, false, scratch, server).await?;
    Ok((restored.plan.unwrap_or_default(), found.keys))
}

impl Measured {
    /// The same as was recorded. By deltas a later compaction mark may have come along; then there is no hash to compare with.
    fn compare_content(&self, expected: &Expected) -> Result<(), Error> {
        match self.compacted > expected.compacted {
            true => Self { hash: expected.hash, compacted: expected.compacted, ..*self }.compare(expected),
            false => self.compare(expected),
        }
    }

    fn compare(&self, expected: &Expected) -> Result<(), Error> {
        let told = |what: &str, recorded: &dyn std::fmt::Display, found: &dyn std::fmt::Display| {
            Err(Error::Refuted(format!("the restored {what} is {found}, but the backup recorded {recorded}")))
        };
        if self.revision != expected.revision {
            return told("revision", &expected.revision, &self.revision);
        }
        if self.keys != expected.keys {
            return told("number of keys", &expected.keys, &self.keys);
        }
        if self.compacted != expected.compacted {
            return told("compaction revision", &expected.compacted, &self.compacted);
        }
        if self.hash != expected.hash {
            return told("HashKV", &expected.hash, &self.hash);
        }
        Ok(())
    }
}

/// Restores into an empty folder, without the excluded full backups, starts a server on it and asks. Returns what the restore said, and what
/// was seen.
async fn show(
    store: &Store,
    source: &Source,
    is_excluded: impl Fn(&Manifest) -> bool,
    folder: &Path,
    server: &Path,
    compacted: i64,
) -> Result<(Restored, Measured), Error> {
    quorate_cli::private::create_dir(folder).map_err(io(folder.display().to_string()))?;
    let member = member_in(&folder.join("data"));
    let run =
        async |planned: &Planned| from_store::restore(store, source, planned, &member, RestoreOptions::default(), || ()).await;
    let restored = from_store::with_fallback(Planner::new(store, source, is_excluded).await?, run).await?;
    // Another full backup has its own verification, but an incremental file has none.
    reject_passed_over(&restored, ".segment")?;
    let asked = TemporaryServer::run(&member, server, folder, async |copy| copy.measure(compacted).await).await;
    let _ = tokio::fs::remove_dir_all(folder).await;
    Ok((restored, asked?))
}
