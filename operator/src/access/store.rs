//! Roles and users as a store keeps them, brought to what is wanted. Only differences are written: each change makes the store ask all clients
//! to sign in again.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorate_client::proto::authpb::Permission;
use quorate_client::proto::authpb::permission::Type;
use quorate_client::proto::etcdserverpb as pb;
use quorate_client::{Client, Error, EtcdError, FROM_KEY_END, prefix_end};

use crate::crd::access::{KeyAccess, KeyPermission};

/// The first key and the end of a range.
type Range = (Bytes, Bytes);

/// What a role permits, a range each: a store keeps one permission for a range.
fn ranges(wanted: &[KeyPermission]) -> BTreeMap<Range, Type> {
    let mut ranges = BTreeMap::new();
    for permission in wanted {
        let text = |text: &Option<String>| Bytes::from(text.clone().unwrap_or_default());
        let range = match permission.prefix.as_deref() {
            None => (text(&permission.key), text(&permission.range_end)),
            Some("") => (Bytes::from_static(b"\0"), Bytes::from_static(FROM_KEY_END)),
            Some(prefix) => (Bytes::from(prefix.to_string()), prefix_end(prefix.as_bytes()).into()),
        };
        let access = match permission.access {
            KeyAccess::Read => Type::Read,
            KeyAccess::Write => Type::Write,
            KeyAccess::ReadWrite => Type::Readwrite,
        };
        let known = ranges.entry(range).or_insert(access);
        if *known != access {
            *known = Type::Readwrite;
        }
    }
    ranges
}

/// What is to be granted, and which ranges are to be revoked.
fn difference(known: &[Permission], wanted: &BTreeMap<Range, Type>) -> (Vec<Permission>, Vec<Range>) {
    let range = |permission: &Permission| (permission.key.clone(), permission.range_end.clone());
    let has = |range: &Range, access: Type| {
        known.iter().any(|known| (&known.key, &known.range_end) == (&range.0, &range.1) && known.perm_type() == access)
    };
    let missing = wanted.iter().filter(|(range, access)| !has(range, **access));
    let missing =
        missing.map(|((key, end), access)| Permission { perm_type: (*access).into(), key: key.clone(), range_end: end.clone() });
    (missing.collect(), known.iter().map(range).filter(|range| !wanted.contains_key(range)).collect())
}

/// Brings a role to these permissions, and makes it if there is none.
pub async fn keep_role(client: &Client, role: &str, wanted: &[KeyPermission]) -> Result<(), Error> {
    let known = match client.role_get(pb::AuthRoleGetRequest { role: role.into() }).await {
        Err(error) if error.etcd() == Some(EtcdError::RoleNotFound) => {
            client.role_add(pb::AuthRoleAddRequest { name: role.into() }).await?;
            Vec::new()
        }
        answer => answer?.perm,
    };
    let (missing, extra) = difference(&known, &ranges(wanted));
    for permission in missing {
        client.role_grant_permission(pb::AuthRoleGrantPermissionRequest { name: role.into(), perm: Some(permission) }).await?;
    }
    for (key, range_end) in extra {
        client.role_revoke_permission(pb::AuthRoleRevokePermissionRequest { role: role.into(), key, range_end }).await?;
    }
    Ok(())
}

/// Removes a role, also from its users.
pub async fn remove_role(client: &Client, role: &str) -> Result<(), Error> {
    match client.role_delete(pb::AuthRoleDeleteRequest { role: role.into() }).await {
        Err(error) if error.etcd() == Some(EtcdError::RoleNotFound) => Ok(()),
        answer => answer.map(drop),
    }
}

/// Makes a user if there is none, with this password; one that is there gets it when it is new. Returns the roles that it has.
pub async fn keep_user(client: &Client, name: &str, (password, is_new): (&str, bool)) -> Result<Vec<String>, Error> {
    let (name, password) = (name.to_string(), password.to_string());
    let known = match client.user_get(pb::AuthUserGetRequest { name: name.clone() }).await {
        Err(error) if error.etcd() == Some(EtcdError::UserNotFound) => {
            client.user_add(pb::AuthUserAddRequest { name, password, ..Default::default() }).await?;
            return Ok(Vec::new());
        }
        answer => answer?.roles,
    };
    if is_new {
        let request = pb::AuthUserChangePasswordRequest { name, password, hashed_password: String::new() };
        client.user_change_password(request).await?;
    }
    Ok(known)
}

/// Brings a user's roles from those that it has to these.
pub async fn keep_roles(client: &Client, user: &str, known: &[String], roles: &[String]) -> Result<(), Error> {
    // A missing role must keep neither the other grants nor a revocation from taking effect.
    let mut granted = Ok(());
    for role in roles.iter().filter(|role| !known.contains(role)) {
        granted = granted
            .and(client.user_grant_role(pb::AuthUserGrantRoleRequest { user: user.into(), role: role.clone() }).await.map(drop));
    }
    for role in known.iter().filter(|role| !roles.contains(role)) {
        client.user_revoke_role(pb::AuthUserRevokeRoleRequest { name: user.into(), role: role.clone() }).await?;
    }
    granted
}

/// Removes a user.
pub async fn remove_user(client: &Client, name: &str) -> Result<(), Error> {
    match client.user_delete(pb::AuthUserDeleteRequest { name: name.into() }).await {
        Err(error) if error.etcd() == Some(EtcdError::UserNotFound) => Ok(()),
        answer => answer.map(drop),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn wants(key: Option<&str>, end: Option<&str>, prefix: Option<&str>, access: KeyAccess) -> KeyPermission {
        let text = |text: Option<&str>| text.map(str::to_string);
        KeyPermission { key: text(key), range_end: text(end), prefix: text(prefix), access }
    }

    /// One key, a range, a prefix and everything, as etcdctl would grant them; two wishes for one range are one that permits both.
    #[test]
    fn ranges_of_wishes() {
        let wanted = [
            wants(Some("a"), None, None, KeyAccess::Read),
            wants(Some("a"), Some("c"), None, KeyAccess::Write),
            wants(None, None, Some("/app/"), KeyAccess::Read),
            wants(None, None, Some("/app/"), KeyAccess::Write),
            wants(None, None, Some(""), KeyAccess::Read),
        ];
        let range = |key: &'static str, end: &'static str| (Bytes::from(key), Bytes::from(end));
        let expected = [
            (range("\0", "\0"), Type::Read),
            (range("/app/", "/app0"), Type::Readwrite),
            (range("a", ""), Type::Read),
            (range("a", "c"), Type::Write),
        ];
        assert_eq!(ranges(&wanted), BTreeMap::from(expected));
    }

    /// What is there is left alone, another access is granted in its place, and what nobody wants is revoked.
    #[test]
    fn differences() {
        let permission =
            |key: &'static str, access: Type| Permission { perm_type: access.into(), key: key.into(), ..Default::default() };
        let known = [permission("a", Type::Read), permission("b", Type::Read), permission("c", Type::Write)];
        let wanted = ranges(&[wants(Some("a"), None, None, KeyAccess::Read), wants(Some("b"), None, None, KeyAccess::ReadWrite)]);
        let (missing, extra) = difference(&known, &wanted);
        assert_eq!(missing, [permission("b", Type::Readwrite)]);
        assert_eq!(extra, [(Bytes::from("c"), Bytes::new())]);
    }
}
