//! Users: the rows of users and roles out of etcd's database, and back into one.
//!
//! Hashes of passwords are bcrypt's on both sides, so everybody signs in as before. Names that are no UTF-8 are damage: no client can send one.

use super::schema::{self, AUTH_ENABLED, AUTH_REVISION};
use super::{SnapshotError, Source};
use crate::engine::schema::sys;
use crate::engine::{Batch, ColumnFamilyId};
use bytes::Bytes;
use prost::Message;
use quorate_proto::authpb;
use quorate_proto::entry::{ImportedRow, Permission};
use quorate_proto::state::{AuthState, RoleRow, UserRow};
use std::collections::BTreeMap;
use std::path::Path;

/// The feature level of users and roles: a build that does not know them must not open the rows.
pub(super) const LEVEL: u32 = 3;

/// Puts a database's users and roles into `batch`; nothing when it never had any.
pub(super) fn load(source: &Source, batch: &mut Batch) -> Result<(), SnapshotError> {
    let (mut rows, state) = read(source)?;
    if rows.is_empty() && !state.enabled {
        return Ok(());
    }
    rows.push(state_row(state));
    rows.push((sys::single(sys::FEATURE_LEVEL), LEVEL.to_be_bytes().to_vec()));
    rows.into_iter().for_each(|(key, row)| batch.put(ColumnFamilyId::Sys, key, row));
    Ok(())
}

/// Returns the `AUTH` rows of a snapshot in etcd's format, without reading its keys.
///
/// # Errors
/// Fails if the file is damaged, or of an unknown version.
pub fn etcd_auth_rows(snapshot: &Path) -> Result<Vec<ImportedRow>, SnapshotError> {
    let source = Source::open(snapshot, false)?;
    source.is_of_known_version()?;
    let (rows, state) = read(&source)?;
    Ok(rows.into_iter().chain([state_row(state)]).map(|(key, value)| ImportedRow { key, value: value.into() }).collect())
}

type Row = (Bytes, Vec<u8>);

fn state_row(state: AuthState) -> Row {
    (sys::auth(sys::AUTH_STATE, ""), state.encode_to_vec())
}

fn read(source: &Source) -> Result<(Vec<Row>, AuthState), SnapshotError> {
    let name = |key: &[u8]| {
        let text = std::str::from_utf8(key).ok().filter(|name| !name.is_empty()).map(str::to_owned);
        text.ok_or_else(|| source.damaged(format!("{key:02x?} is not the name of a user or role")))
    };
    let wrong = |name: &str, e: prost::DecodeError| source.damaged(format!("the user or role {name:?}: {e}"));
    let mut rows = Vec::new();
    source.each(schema::USERS, |key, value| {
        let name = name(key)?;
        let user = authpb::User::decode(value).map_err(|e| wrong(&name, e))?;
        let (mut roles, no_password) = (user.roles, user.options.is_some_and(|options| options.no_password));
        roles.sort();
        roles.dedup();
        let password_hash = if no_password { Bytes::new() } else { user.password };
        rows.push((sys::auth(sys::AUTH_USER, &name), UserRow { password_hash, no_password, roles }.encode_to_vec()));
        Ok(())
    })?;
    source.each(schema::ROLES, |key, value| {
        let name = name(key)?;
        let role = authpb::Role::decode(value).map_err(|e| wrong(&name, e))?;
        // The numbers of the kinds are the same.
        let permission = |p: authpb::Permission| Permission { kind: p.perm_type, key: p.key, range_end: p.range_end };
        let mut permissions: Vec<_> = role.key_permission.into_iter().map(permission).collect();
        permissions.sort_by(|a, b| (&a.key, &a.range_end).cmp(&(&b.key, &b.range_end)));
        rows.push((sys::auth(sys::AUTH_ROLE, &name), RoleRow { permissions }.encode_to_vec()));
        Ok(())
    })?;
    let enabled = source.get(schema::AUTH, AUTH_ENABLED)?.is_some_and(|value| value == [1]);
    let revision = source.get(schema::AUTH, AUTH_REVISION)?.and_then(|value| Some(u64::from_be_bytes(value[..].try_into().ok()?)));
    Ok((rows, AuthState { enabled, revision: revision.unwrap_or(1).max(1) }))
}

/// A bucket's name and rows.
type Contents = (&'static str, BTreeMap<Vec<u8>, Vec<u8>>);

/// The buckets of users, roles and what belongs to both, each with its rows in order.
pub(super) fn buckets(side: &BTreeMap<Bytes, Bytes>) -> Result<[Contents; 3], prost::DecodeError> {
    let [mut state, mut users, mut roles] = [const { BTreeMap::new() }; 3];
    for (key, row) in side.iter().filter(|(key, _)| key.first() == Some(&sys::AUTH)) {
        let Some((kind, name)) = sys::auth_of(key) else { continue };
        let (id, row) = (name.as_bytes().to_vec(), row.clone());
        match kind {
            sys::AUTH_USER => {
                let UserRow { password_hash, no_password, roles } = UserRow::decode(row)?;
                let options = Some(authpb::UserAddOptions { no_password });
                let user = authpb::User { name: id.clone().into(), password: password_hash, roles, options };
                users.insert(id, user.encode_to_vec());
            }
            sys::AUTH_ROLE => {
                let permission = |p: Permission| authpb::Permission { perm_type: p.kind, key: p.key, range_end: p.range_end };
                let key_permission = RoleRow::decode(row)?.permissions.into_iter().map(permission).collect();
                roles.insert(id.clone(), authpb::Role { name: id.into(), key_permission }.encode_to_vec());
            }
            _ => {
                let AuthState { enabled, revision } = AuthState::decode(row)?;
                state.insert(AUTH_ENABLED.into(), vec![u8::from(enabled)]);
                state.insert(AUTH_REVISION.into(), revision.to_be_bytes().to_vec());
            }
        }
    }
    Ok([(schema::AUTH, state), (schema::USERS, users), (schema::ROLES, roles)])
}
