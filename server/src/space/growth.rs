//! Estimates how fast each resource grows, from a bounded sample of the history.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use quorate_insight::grouping::Grouping;

use super::{live_bytes, read_replaced_bytes, row_bytes};
use crate::mvcc::{Event, ReadError, Store};
use crate::types::Revision;

/// Revisions that one call of [`Growth::sample`] reads, and bytes of each.
const MAX_SAMPLES: i64 = 100;
const MAX_SAMPLE_BYTES: usize = 64 << 10;
/// A call reads fewer revisions if those of the last call would exceed this size. A large value is read completely.
const MAX_READ_BYTES: i64 = 1 << 20;
const MAX_RESOURCES: usize = 256;
const MAX_NAME_BYTES: usize = 200;
/// The time constant of the moving average.
const WINDOW: Duration = Duration::from_secs(300);
/// A rate is averaged over at least this time, so that the writes of a cluster's setup predict nothing.
const MIN_WINDOW: Duration = Duration::from_secs(60);
/// History counts as growth if the last compaction is older than this.
const MAX_COMPACTION_AGE: Duration = Duration::from_secs(3600);
/// The factor by which a resource must outgrow the named one to replace it. An alert restarts when its label changes.
const RENAME_FACTOR: f64 = 1.5;

/// Moving averages of the growth by resource.
#[derive(Default)]
pub struct Growth {
    /// The time and the revision of the last sample.
    sampled: Option<(Instant, i64)>,
    /// The mean size of the revisions in the last sample.
    revision_bytes: i64,
    /// The compaction revision, and when it was first seen.
    compacted: Option<(i64, Instant)>,
    /// Growth in bytes and the time in seconds. Both decay at the same rate.
    bytes: HashMap<String, f64>,
    seconds: f64,
    fastest: String,
}

/// Where the current growth leads.
#[derive(Clone, Debug, PartialEq)]
pub struct Forecast {
    /// The fastest-growing Kubernetes resource or key prefix.
    pub resource: String,
    pub resource_bytes_per_second: f64,
    /// `None` if the store as a whole does not grow or has no quota.
    pub until_full: Option<Duration>,
}

impl Growth {
    /// Samples the revisions since the last call. `is_protected` says that the leader compacts near the quota.
    pub(super) fn sample(growth: &Mutex<Self>, store: &Store, now: Instant, is_protected: bool) {
        let (revision, compacted) = (store.revision(), store.compact_revision());
        let (previous, is_compacted, max_samples) = {
            let mut growth = growth.lock();
            let (_, since) = *growth.compacted.take().filter(|(known, _)| *known == compacted).get_or_insert((compacted, now));
            growth.compacted = Some((compacted, since));
            let max_samples = (MAX_READ_BYTES / growth.revision_bytes.max(1)).clamp(1, MAX_SAMPLES);
            (growth.sampled.replace((now, revision)), compacted > 0 && now - since < MAX_COMPACTION_AGE, max_samples)
        };
        let Some((then, from)) = previous else { return };
        let (grouping, mut samples) =
            (Grouping::new(&quorate_proto::insight::Grouping { depth: 1, ..Default::default() }), Vec::new());
        // One random revision stands for each stratum, so periodic writes cannot skew the sample.
        let stride = (revision - from) / max_samples + 1;
        let mut written_bytes = 0;
        for first in (from + 1..=revision).step_by(stride.max(1) as usize) {
            let weight = stride.min(revision - first + 1);
            let changes = read_revision(store, first + rand::random_range(0..weight), is_protected || is_compacted);
            for (event, bytes) in changes.into_iter().flatten() {
                written_bytes += row_bytes(&event.kv.0) * weight;
                samples.push((resource_name(&grouping, &event.key), (bytes * weight) as f64));
            }
        }
        let mut growth = growth.lock();
        growth.revision_bytes = written_bytes.checked_div(revision - from).unwrap_or(growth.revision_bytes);
        growth.add(now - then, samples);
    }

    fn add(&mut self, elapsed: Duration, samples: Vec<(String, f64)>) {
        let decay = (-elapsed.as_secs_f64() / WINDOW.as_secs_f64()).exp();
        self.seconds = self.seconds * decay + elapsed.as_secs_f64();
        self.bytes.values_mut().for_each(|bytes| *bytes *= decay);
        self.bytes.retain(|_, bytes| bytes.abs() >= 1.0);
        for (name, bytes) in samples {
            let has_room = self.bytes.len() < MAX_RESOURCES || self.bytes.contains_key(&name);
            *self.bytes.entry(if has_room { name } else { "other keys".into() }).or_default() += bytes;
        }
        let named = self.bytes.get(&self.fastest).copied().unwrap_or_default();
        if let Some((name, bytes)) = self.bytes.iter().max_by(|a, b| a.1.total_cmp(b.1))
            && *bytes > named.max(0.0) * RENAME_FACTOR
        {
            self.fastest.clone_from(name);
        }
    }

    /// Returns `None` if no resource grows. `free_bytes` is the unused part of the store's quota.
    pub fn forecast(&self, free_bytes: Option<u64>) -> Option<Forecast> {
        let seconds = self.seconds.max(MIN_WINDOW.as_secs_f64());
        let bytes = self.bytes.get(&self.fastest).filter(|bytes| **bytes >= seconds)?;
        let total = self.bytes.values().sum::<f64>() / seconds;
        let until_full = free_bytes.filter(|_| total >= 1.0).and_then(|free| Duration::try_from_secs_f64(free as f64 / total).ok());
        Some(Forecast { resource: self.fastest.clone(), resource_bytes_per_second: bytes / seconds, until_full })
    }
}

/// Returns the events of `revision`, each with its growth. `is_history_freed` subtracts the replaced versions.
fn read_revision(store: &Store, revision: i64, is_history_freed: bool) -> Result<Vec<(Event, i64)>, ReadError> {
    let page = store.events(Revision::new(revision, 0), revision, MAX_SAMPLE_BYTES)?;
    let growth = |event: Event| {
        let bytes =
            if is_history_freed { live_bytes(&event) - read_replaced_bytes(store, &event, None)? } else { row_bytes(&event.kv.0) };
        Ok((event, bytes))
    };
    page.events.into_iter().map(growth).collect()
}

fn resource_name(grouping: &Grouping, key: &[u8]) -> String {
    let group = grouping.group(&key[..key.len().min(MAX_NAME_BYTES)]).unwrap_or_default();
    match grouping.resource(group) {
        Some((resource, _)) => resource,
        None if group.is_empty() => "keys without a slash".into(),
        None => String::from_utf8_lossy(group).into_owned(),
    }
}
