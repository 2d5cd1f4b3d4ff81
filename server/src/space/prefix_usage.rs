//! Counts the size of the live keys under each prefix that has a quota.
//!
//! A new prefix is counted in pages, each at the counter's current revision. Between two pages, the
//! counter applies the new changes of the keys that it has already passed. It therefore needs no
//! old revision, and is exact when the last page is done.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use arc_swap::ArcSwap;
use bytes::Bytes;
use parking_lot::Mutex;

use super::quota_file::Rules;
use super::{InFlight, Reservation, live_bytes, read_replaced_bytes, row_bytes};
use crate::mvcc::{ReadError, ReadHold, Store};
use crate::types::{KeyRange, Revision};

const PAGE_BYTES: usize = 1 << 20;
const PAGE_KEYS: usize = 2000;
/// The most that a stored row takes beside its key and value.
const MAX_ROW_OVERHEAD: u64 = 80;

/// One quota and its usage, in bytes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct QuotaUsage {
    pub prefix: Bytes,
    pub limit: u64,
    pub usage: u64,
    /// Where the reserve for small updates begins: the limit, or the usage when the rule took effect.
    pub reserve_start: u64,
}

/// The quotas in the order of their prefixes.
#[derive(Default)]
struct Table {
    quotas: Vec<Quota>,
}

struct Quota {
    prefix: Bytes,
    limit: u64,
    /// The index of the longest other prefix that this one starts with.
    parent: Option<usize>,
    usage: AtomicU64,
    in_flight: InFlight,
    /// 0 until the first count is complete.
    reserve_start: AtomicU64,
}

impl Table {
    /// Returns the indexes of all quotas that cover `key`.
    fn covering<'a>(&'a self, key: &'a [u8]) -> impl Iterator<Item = usize> + 'a {
        let last = self.quotas.partition_point(|quota| quota.prefix <= key).checked_sub(1);
        std::iter::successors(last, |at| self.quotas[*at].parent).filter(|at| key.starts_with(&self.quotas[*at].prefix))
    }
}

impl Quota {
    fn read(&self) -> QuotaUsage {
        let (usage, start) = (self.usage.load(Relaxed), self.reserve_start.load(Relaxed));
        let reserve_start = if start == 0 { self.limit.max(usage) } else { start };
        QuotaUsage { prefix: self.prefix.clone(), limit: self.limit, usage, reserve_start }
    }
}

#[derive(Clone)]
struct Count {
    bytes: i64,
    /// The first key that `bytes` does not include. `None` when it includes all.
    uncounted_from: Option<Bytes>,
}

impl Count {
    fn new(prefix: &Bytes) -> Self {
        Self { bytes: 0, uncounted_from: Some(prefix.clone()) }
    }
}

#[derive(Default)]
struct Counter {
    revision: i64,
    /// Keeps the changes after `revision` readable through a compaction, which would otherwise force a recount.
    hold: Option<ReadHold>,
    /// One for each quota of the table.
    counts: Vec<Count>,
}

/// The quotas in force. Methods that take the store read from it and may block.
#[derive(Default)]
pub struct PrefixQuotas {
    /// Replaced only while `counter` is locked.
    table: ArcSwap<Table>,
    counter: Mutex<Counter>,
    /// The value of [`max_written_bytes`] before the counter last caught up.
    counted_writes: AtomicU64,
}

/// Returns an upper bound on the bytes that this process has added to the store.
fn max_written_bytes(store: &Store) -> u64 {
    store.stats.put_bytes.load(Relaxed) + store.stats.puts.load(Relaxed) * MAX_ROW_OVERHEAD
}

impl PrefixQuotas {
    pub fn is_empty(&self) -> bool {
        self.table.load().quotas.is_empty()
    }

    /// Puts `rules` in force. A prefix that had a quota before keeps its count.
    pub fn set_rules(&self, rules: Rules) {
        let (mut counter, old) = (self.counter.lock(), self.table.load_full());
        if rules.iter().eq(old.quotas.iter().map(|quota| (&quota.prefix, &quota.limit))) {
            return;
        }
        let (mut table, mut counts) = (Table::default(), Vec::new());
        for (prefix, limit) in rules {
            let known = old.quotas.binary_search_by(|quota| quota.prefix.cmp(&prefix)).ok();
            counts.push(known.map_or_else(|| Count::new(&prefix), |at| counter.counts[at].clone()));
            let known = known.map(|at| &old.quotas[at]);
            let usage = known.map_or(0, |quota| quota.usage.load(Relaxed)).into();
            let reserve_start =
                known.filter(|quota| quota.limit == limit).map_or(0, |quota| quota.reserve_start.load(Relaxed)).into();
            let parent = table.covering(&prefix).next();
            let in_flight = known.map(|quota| quota.in_flight.clone()).unwrap_or_default();
            table.quotas.push(Quota { prefix, limit, parent, usage, in_flight, reserve_start });
        }
        tracing::info!(rules = counts.len(), "loaded the prefix quotas");
        counter.counts = counts;
        self.table.store(Arc::new(table));
    }

    /// Returns all quotas. Their usage may lag by [`super::COUNT_INTERVAL`].
    pub fn all(&self) -> Vec<QuotaUsage> {
        self.table.load().quotas.iter().map(Quota::read).collect()
    }

    /// Returns the quotas that cover `key`.
    pub fn covering(&self, key: &[u8]) -> Vec<QuotaUsage> {
        let table = self.table.load();
        table.covering(key).map(|at| table.quotas[at].read()).collect()
    }

    /// Reserves `bytes` under every quota that covers one of `keys`. Returns `None` unless they fit
    /// even if all uncounted writes went to the same prefix, and all `members` have as much in flight.
    pub fn reserve_if_certain<'a>(
        &self,
        store: &Store,
        keys: impl Iterator<Item = &'a [u8]>,
        bytes: u64,
        members: u64,
    ) -> Option<Vec<Reservation>> {
        let (table, mut covering) = (self.table.load(), BTreeSet::new());
        keys.for_each(|key| covering.extend(table.covering(key)));
        let reserve = |quota: &Quota| {
            let reservation = quota.in_flight.reserve(bytes);
            let counted = self.counted_writes.load(std::sync::atomic::Ordering::Acquire);
            let added = max_written_bytes(store).saturating_sub(counted) + bytes;
            let room = quota.limit.checked_sub(quota.usage.load(Relaxed) + added)?;
            reservation.fits(room, quota.limit, members, false).then_some(reservation)
        };
        covering.into_iter().map(|at| reserve(&table.quotas[at])).collect()
    }

    /// Reserves `bytes` under the quota of `prefix`, and returns the quota with its exact usage.
    pub fn reserve_exactly(&self, store: &Store, prefix: &[u8], bytes: u64) -> Option<(Reservation, QuotaUsage)> {
        let find = |table: &Table| table.quotas.binary_search_by(|quota| quota.prefix[..].cmp(prefix)).ok();
        let table = self.table.load_full();
        let reservation = table.quotas[find(&table)?].in_flight.reserve(bytes);
        self.catch_up(store);
        let table = self.table.load();
        Some((reservation, table.quotas[find(&table)?].read()))
    }

    /// Counts all writes that the store has applied.
    pub fn catch_up(&self, store: &Store) {
        self.update(store, false);
    }

    /// Catches up and counts one more page of a new prefix. Returns true if pages remain.
    pub(super) fn count_next_page(&self, store: &Store) -> bool {
        self.update(store, true)
    }

    fn update(&self, store: &Store, counts_page: bool) -> bool {
        let (mut counter, table) = (self.counter.lock(), self.table.load_full());
        let written = max_written_bytes(store);
        let mut result = counter.apply_changes(&table, store);
        if result.is_err() {
            counter.counts = table.quotas.iter().map(|quota| Count::new(&quota.prefix)).collect();
        } else if counts_page {
            result = counter.count_page(&table, store);
        }
        for (quota, count) in table.quotas.iter().zip(&counter.counts) {
            let bytes = count.bytes.max(0) as u64;
            if count.uncounted_from.is_some() {
                // The previous count stays in force during a recount.
                quota.usage.fetch_max(bytes, Relaxed);
            } else {
                quota.usage.store(bytes, Relaxed);
                let start = Some(quota.reserve_start.load(Relaxed)).filter(|start| *start > 0 && bytes > quota.limit);
                quota.reserve_start.store(start.unwrap_or(bytes.max(quota.limit)), Relaxed);
            }
        }
        self.counted_writes.store(written, std::sync::atomic::Ordering::Release);
        match result {
            Ok(()) | Err(ReadError::Compacted) => counter.counts.iter().any(|count| count.uncounted_from.is_some()),
            Err(error) => {
                tracing::debug!(%error, "cannot count the usage of the prefix quotas");
                false
            }
        }
    }
}

impl Counter {
    /// Advances to the store's revision. After an error, the counts are invalid.
    fn apply_changes(&mut self, table: &Table, store: &Store) -> Result<(), ReadError> {
        let (from, to) = (self.revision, store.revision());
        self.revision = to;
        let hold = std::mem::replace(&mut self.hold, (!table.quotas.is_empty()).then(|| store.hold_for_reading(to)));
        let is_started = |(quota, count): (&Quota, &Count)| count.uncounted_from.as_ref() != Some(&quota.prefix);
        if from == to || !table.quotas.iter().zip(&self.counts).any(is_started) {
            return Ok(());
        }
        let mut next = Revision::new(from + 1, 0);
        loop {
            let page = store.events(next, to, PAGE_BYTES)?;
            for event in page.events.iter().filter(|event| table.covering(&event.key).next().is_some()) {
                let growth = live_bytes(event) - read_replaced_bytes(store, event, hold.as_ref())?;
                for at in table.covering(&event.key) {
                    let count = &mut self.counts[at];
                    if count.uncounted_from.as_ref().is_none_or(|uncounted| event.key < uncounted) {
                        count.bytes += growth;
                    }
                }
            }
            match page.next {
                Some(position) => next = position,
                None => return if from > to { Err(ReadError::Compacted) } else { Ok(()) },
            }
        }
    }

    fn count_page(&mut self, table: &Table, store: &Store) -> Result<(), ReadError> {
        let mut unfinished = table.quotas.iter().zip(&mut self.counts).filter(|(_, count)| count.uncounted_from.is_some());
        let Some((quota, count)) = unfinished.next() else { return Ok(()) };
        let start = count.uncounted_from.clone().unwrap_or_default();
        let range = KeyRange::from_request(&start, &quorate_client::prefix_end(&quota.prefix).into());
        let page = store.page(&range, self.revision, PAGE_KEYS, PAGE_BYTES, false)?;
        count.bytes += page.kvs.iter().map(|kv| row_bytes(&kv.0)).sum::<i64>();
        count.uncounted_from = page.next;
        Ok(())
    }
}
