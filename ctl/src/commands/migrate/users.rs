//! Compares the users and roles of two clusters. Their changes are not followed.

use quorate_client::proto::etcdserverpb::{
    AuthRoleGetRequest, AuthRoleListRequest, AuthStatusRequest, AuthUserGetRequest, AuthUserListRequest, AuthenticateRequest,
};
use quorate_client::{Client, Code, Error};

use super::cluster::answered;
use crate::failure::{self, CommandResult};

/// Returns true if authentication, users and roles are the same.
pub async fn are_equal(from: &Client, to: &Client) -> Result<bool, Error> {
    match (status(from).await, status(to).await) {
        (Ok(source), Ok(destination)) => Ok(source == destination),
        // etcd 3.4 has no AuthStatus.
        (Err(error), _) | (_, Err(error)) if error.code() == Some(Code::Unimplemented) => Ok(list(from).await? == list(to).await?),
        (Err(error), _) | (_, Err(error)) => Err(error),
    }
}

/// Fails unless [`are_equal`] holds.
pub async fn compare(from: &Client, to: &Client) -> CommandResult {
    let text = "users or roles changed after they were copied: make the same changes in both clusters, then run this command again";
    if are_equal(from, to).await? { Ok(()) } else { Err(failure::error(text)) }
}

/// Returns whether authentication is on, and how often users and roles have changed.
async fn status(client: &Client) -> Result<(bool, u64), Error> {
    let status = answered(async || client.auth_status(AuthStatusRequest {}).await).await?;
    Ok((status.enabled, status.auth_revision.max(1)))
}

pub async fn is_enabled(client: &Client) -> Result<bool, Error> {
    match status(client).await {
        Err(error) if error.code() == Some(Code::Unimplemented) => {
            let login = answered(async || client.authenticate(AuthenticateRequest::default()).await).await;
            Ok(!login.is_err_and(|error| error.is_etcd("authentication is not enabled")))
        }
        status => Ok(status?.0),
    }
}

/// Describes everything but the passwords, which cannot be read.
async fn list(client: &Client) -> Result<Vec<String>, Error> {
    let mut lines = vec![format!("enabled {}", is_enabled(client).await?)];
    for name in answered(async || client.user_list(AuthUserListRequest {}).await).await?.users {
        let user = answered(async || client.user_get(AuthUserGetRequest { name: name.clone() }).await).await?;
        lines.extend(user.roles.iter().map(|role| format!("user {name:?} {role:?}")));
        lines.push(format!("user {name:?}"));
    }
    // Versions differ in what they list for the role root, which may do everything.
    for role in
        answered(async || client.role_list(AuthRoleListRequest {}).await).await?.roles.into_iter().filter(|role| role != "root")
    {
        let granted = answered(async || client.role_get(AuthRoleGetRequest { role: role.clone() }).await).await?;
        lines.extend(granted.perm.iter().map(|permission| format!("role {role:?} {permission:?}")));
        lines.push(format!("role {role:?}"));
    }
    lines.sort();
    Ok(lines)
}
