//! Reads the side rows of the backup stream (leases, alarms and authentication) in bounded memory.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use prost::Message;
use quorate_proto::backup::{Delta, SideRow};
use quorate_proto::mvccpb::KeyValue;
use quorate_proto::segment;
use quorate_proto::state::AuthState;

use crate::engine::{EngineError, schema::sys};
use crate::mvcc::{MetaChangeCursor, Store};
use crate::types::LeaseId;

/// Adds the side rows that `copier` has not seen to `delta`. If that is all of them, adds only the first page of leases.
pub fn add_changes(store: &Store, copier: &MetaChangeCursor, delta: &mut Delta, max_leases: usize) -> Result<(), EngineError> {
    if let Some(changes) = store.side_news(copier)? {
        let row = |(key, value): (Bytes, Option<Bytes>)| SideRow { key, gone: value.is_none(), value: value.unwrap_or_default() };
        delta.side = changes.into_iter().map(row).collect();
        add_revoked_leases(copier, delta);
        return Ok(());
    }
    delta.side_whole = true;
    (delta.side, delta.leases_until) = lease_page(store, &sys::single(sys::LEASE), max_leases)?;
    if !delta.leases_until.is_empty() {
        // A restore may end before the other pages.
        add_live_leases(store, delta)?;
    }
    add_revoked_leases(copier, delta);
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

/// Returns the [`segment::auth_version`] of a store whose `AUTH_STATE` row is `row`, or 0 if that is damaged.
pub fn auth_version(row: Option<Bytes>) -> u64 {
    AuthState::decode(row.unwrap_or_default()).map_or(0, |state| segment::auth_version(state.enabled, state.revision))
}

/// Returns the key of the row that [`auth_version`] reads.
pub fn auth_state_key() -> Bytes {
    sys::auth(sys::AUTH_STATE, "")
}

/// Returns a page of leases from the key `from` on, and the first key of the next page. That key is empty after the last page.
pub fn lease_page(store: &Store, from: &Bytes, max_leases: usize) -> Result<(Vec<SideRow>, Bytes), EngineError> {
    let mut rows = store.sys_scan(from, &sys::tag_range(sys::LEASE).1, max_leases + 1)?;
    let until = if rows.len() > max_leases { rows.pop() } else { None };
    Ok((rows.into_iter().map(present).collect(), until.map(|(key, _)| key).unwrap_or_default()))
}

/// Adds the leases that the rows of `delta` name.
/// A restore that ends inside a backlog needs them, but does not reach the side rows that follow it.
pub fn add_named_leases(store: &Store, copier: &MetaChangeCursor, delta: &mut Delta) -> Result<(), EngineError> {
    add_live_leases(store, delta)?;
    // These rows are newer than `delta`, so the row of a revoked lease with the same ID replaces them.
    let revoked: BTreeMap<Bytes, Bytes> = revoked_leases(copier, delta).collect();
    delta.side.retain(|row| !revoked.contains_key(&row.key));
    revoked.keys().for_each(|key| copier.repeat(key.clone()));
    delta.side.extend(revoked.into_iter().map(present));
    Ok(())
}

/// Adds the current rows of the leases that the rows of `delta` name, and that lie beyond its page of leases.
fn add_live_leases(store: &Store, delta: &mut Delta) -> Result<(), EngineError> {
    for key in named_leases(delta).into_keys().map(sys::lease).filter(|key| *key >= delta.leases_until) {
        delta.side.extend(store.sys_get(&key)?.map(|value| present((key, value))));
    }
    Ok(())
}

/// Inserts the revoked leases that the rows of `delta` name before its side rows. The next fetch deletes them again.
fn add_revoked_leases(copier: &MetaChangeCursor, delta: &mut Delta) {
    let revoked: Vec<SideRow> = revoked_leases(copier, delta).map(present).collect();
    let changed: BTreeSet<&Bytes> = delta.side.iter().filter(|_| !revoked.is_empty()).map(|row| &row.key).collect();
    revoked.iter().filter(|row| !changed.contains(&row.key)).for_each(|row| copier.repeat(row.key.clone()));
    delta.side.splice(..0, revoked);
}

/// Returns the rows of the revoked leases that the rows of `delta` name. Read the live leases first, so that none is missed.
fn revoked_leases<'a>(copier: &'a MetaChangeCursor, delta: &Delta) -> impl Iterator<Item = (Bytes, Bytes)> + use<'a> {
    named_leases(delta).into_iter().filter_map(|(id, revision)| Some((sys::lease(id), copier.revoked_lease(id, revision)?)))
}

/// Returns each lease that a row of `delta` names, with the revision of the last such row.
fn named_leases(delta: &Delta) -> BTreeMap<LeaseId, i64> {
    let puts = delta.rows.iter().filter(|row| !row.deletion);
    let leases = puts.filter_map(|row| Some((KeyValue::decode(row.kv.clone()).ok()?.lease, row.main)));
    leases.filter(|(id, _)| *id != 0).collect()
}

fn present((key, value): (Bytes, Bytes)) -> SideRow {
    SideRow { key, value, gone: false }
}
