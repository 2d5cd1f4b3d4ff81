//! Reads the side rows of the backup stream (leases, alarms and authentication) in bounded memory.

use std::collections::BTreeSet;

use bytes::Bytes;
use prost::Message;
use quorate_proto::backup::{Delta, SideRow};
use quorate_proto::mvccpb::KeyValue;

use crate::engine::{EngineError, schema::sys};
use crate::mvcc::{MetaChangeCursor, Store};

/// Adds the side rows that `copier` has not seen to `delta`. If that is all of them, adds only the first page of leases.
pub fn add_changes(store: &Store, copier: &MetaChangeCursor, delta: &mut Delta, max_leases: usize) -> Result<(), EngineError> {
    if let Some(changes) = store.side_news(copier)? {
        let row = |(key, value): (Bytes, Option<Bytes>)| SideRow { key, gone: value.is_none(), value: value.unwrap_or_default() };
        delta.side = changes.into_iter().map(row).collect();
        return Ok(());
    }
    delta.side_whole = true;
    (delta.side, delta.leases_until) = lease_page(store, &sys::single(sys::LEASE), max_leases)?;
    if !delta.leases_until.is_empty() {
        // A restore may end before the other pages.
        add_named_leases(store, delta)?;
    }
    for (lower, upper) in [sys::ALARM, sys::AUTH].map(sys::tag_range) {
        delta.side.extend(store.sys_scan(&lower, &upper, usize::MAX)?.into_iter().map(present));
    }
    Ok(())
}

/// Returns true if users or roles that `copier` has not seen may have changed well before now.
/// `is_late` is true if the stream has not read the side rows recently.
pub fn has_undated_auth(store: &Store, copier: &MetaChangeCursor, is_late: bool) -> Result<bool, EngineError> {
    let (lower, upper) = sys::tag_range(sys::AUTH);
    match copier.has_changes(sys::AUTH) {
        Some(has_changes) => Ok(has_changes && is_late),
        None => Ok(!store.sys_scan(&lower, &upper, 1)?.is_empty()),
    }
}

/// Returns a page of leases from the key `from` on, and the first key of the next page. That key is empty after the last page.
pub fn lease_page(store: &Store, from: &Bytes, max_leases: usize) -> Result<(Vec<SideRow>, Bytes), EngineError> {
    let mut rows = store.sys_scan(from, &sys::tag_range(sys::LEASE).1, max_leases + 1)?;
    let until = if rows.len() > max_leases { rows.pop() } else { None };
    Ok((rows.into_iter().map(present).collect(), until.map(|(key, _)| key).unwrap_or_default()))
}

/// Adds the current rows of the leases that the rows of `delta` name, and that lie beyond its page of leases.
/// A restore that ends inside a backlog needs them, but does not reach the side rows that follow it.
pub fn add_named_leases(store: &Store, delta: &mut Delta) -> Result<(), EngineError> {
    let puts = delta.rows.iter().filter(|row| !row.deletion).filter_map(|row| KeyValue::decode(row.kv.clone()).ok());
    let keys: BTreeSet<Bytes> = puts.filter(|kv| kv.lease != 0).map(|kv| sys::lease(kv.lease)).collect();
    for key in keys.into_iter().filter(|key| *key >= delta.leases_until) {
        delta.side.extend(store.sys_get(&key)?.map(|value| present((key, value))));
    }
    Ok(())
}

fn present((key, value): (Bytes, Bytes)) -> SideRow {
    SideRow { key, value, gone: false }
}
