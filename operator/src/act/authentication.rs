//! Observes and changes the store's authentication, and deletes revoked users and roles.
//! `plan/data.rs` decides which change is due.

use quorate_client::proto::authpb::UserAddOptions;
use quorate_client::proto::etcdserverpb as pb;
use quorate_client::{Client, Error, EtcdError};

use crate::member_client::{ClusterProbe, Identity};
use crate::pki::certificates;
use crate::pki::secrets::revocations;
use crate::spec::ValidatedCluster;
use crate::view::{AuthState, DataState};

/// User and role that may do everything.
const ROOT: &str = "root";

/// Reads the state of authentication, if the spec has a setting for it. `has_clients` says that
/// the cluster has served under a spec without authentication.
pub(crate) async fn observe(
    cluster: &ValidatedCluster,
    store: &Client,
    survey: &ClusterProbe,
    identity: Option<&Identity>,
    has_clients: bool,
) -> Result<Option<AuthState>, Error> {
    let Some(spec) = cluster.spec.auth else { return Ok(None) };
    let is_enabled = store.auth_status(pb::AuthStatusRequest {}).await?.enabled;
    let has_data = survey.answers.values().any(|answer| answer.header.as_ref().is_some_and(|header| header.revision > 1));
    let has_client_secret = cluster.spec.tls.secret_refs.is_none();
    let needs_client = has_clients && has_data && has_client_secret && spec.allow_missing_client_user != Some(true);
    let lacks_client_user = needs_client
        && spec.enabled
        && !is_enabled
        && !store.user_list(pb::AuthUserListRequest {}).await?.users.iter().any(|user| user == "client");
    let common_name = identity.and_then(|identity| certificates::common_name(&identity.certificate));
    Ok(Some(AuthState {
        is_wanted: spec.enabled,
        is_enabled,
        is_operator_root: common_name.as_deref() == Some(ROOT),
        lacks_client_user,
    }))
}

/// Returns the revoked users and roles that exist in the store.
pub(crate) async fn find_revoked(
    client: &kube::Client,
    cluster: &ValidatedCluster,
    store: &Client,
) -> Result<(Vec<String>, Vec<String>), crate::error::Error> {
    let revoked = revocations::update(client, cluster, |_| ()).await?;
    if revoked.users.is_empty() && revoked.roles.is_empty() {
        return Ok(Default::default());
    }
    let mut users = store.user_list(pb::AuthUserListRequest {}).await?.users;
    let mut roles = store.role_list(pb::AuthRoleListRequest {}).await?.roles;
    users.retain(|user| revoked.users.contains(user));
    roles.retain(|role| revoked.roles.contains(role));
    Ok((users, roles))
}

/// Deletes the revoked users and roles that `data` lists.
pub(crate) async fn delete_revoked(store: &Client, data: &DataState) -> Result<(), Error> {
    for name in data.revoked_users.iter().cloned() {
        ignore(store.user_delete(pb::AuthUserDeleteRequest { name }).await, EtcdError::UserNotFound)?;
    }
    for role in data.revoked_roles.iter().cloned() {
        ignore(store.role_delete(pb::AuthRoleDeleteRequest { role }).await, EtcdError::RoleNotFound)?;
    }
    Ok(())
}

/// Enables authentication. A missing user `root` is created without a password, for the operator's certificate.
pub(crate) async fn enable(store: &Client) -> Result<(), Error> {
    ignore(store.role_add(pb::AuthRoleAddRequest { name: ROOT.into() }).await, EtcdError::RoleExists)?;
    let options = Some(UserAddOptions { no_password: true });
    let user = pb::AuthUserAddRequest { name: ROOT.into(), options, ..Default::default() };
    ignore(store.user_add(user).await, EtcdError::UserExists)?;
    store.user_grant_role(pb::AuthUserGrantRoleRequest { user: ROOT.into(), role: ROOT.into() }).await?;
    store.auth_enable(pb::AuthEnableRequest {}).await.map(drop)
}

/// Disables authentication.
pub(crate) async fn disable(store: &Client) -> Result<(), Error> {
    store.auth_disable(pb::AuthDisableRequest {}).await.map(drop)
}

fn ignore<T>(result: Result<T, Error>, harmless: EtcdError) -> Result<(), Error> {
    match result {
        Err(error) if error.etcd() != Some(harmless) => Err(error),
        _ => Ok(()),
    }
}
