//! Compares the users and roles of two clusters. Their changes are not followed.

use quorate_client::certificate_names::common_name_of_file;
use quorate_client::proto::etcdserverpb::{
    AuthRoleGetRequest, AuthRoleListRequest, AuthStatusRequest, AuthUserGetRequest, AuthUserListRequest, AuthenticateRequest,
};
use quorate_client::{Client, Code, Config, Credentials, Error};

use super::cluster::answered;
use crate::context::client;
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

/// The copy enables authentication at the destination, with the source's users. Fails if this command
/// would then be locked out. `certificate` is the value of `--dest-cert`.
pub async fn check_access_after_copy((from, here): (&Client, &Config), there: &Config, certificate: &str) -> CommandResult<String> {
    let locked_out = |why: &str| {
        failure::error(format!(
            "the destination gets the source's users, and {why}: give --dest-user a user of the source with the role root"
        ))
    };
    match &there.credentials {
        Some(Credentials::Password { .. }) => {
            let list_users = async {
                let source = client(Config { credentials: there.credentials.clone(), ..here.clone() }).await?;
                CommandResult::Ok(answered(async || source.user_list(AuthUserListRequest {}).await).await?)
            };
            list_users.await.map_err(|error| {
                locked_out(&format!("the source rejects its credentials ({})", error.message.unwrap_or_default()))
            })?;
        }
        Some(_) => return Ok("the token was not checked: the destination needs the source's JWT keys".into()),
        None if there.endpoints.iter().all(|endpoint| endpoint.starts_with("unix")) => {
            return Ok("the access was not checked: the destination needs --unix-clients-as-root or --client-cert-auth".into());
        }
        None => {
            let name = common_name_of_file(certificate).ok_or_else(|| locked_out("neither a password nor --dest-cert is given"))?;
            let user = answered(async || from.user_get(AuthUserGetRequest { name: name.clone() }).await).await;
            if !user.is_ok_and(|user| user.roles.iter().any(|role| role == "root")) {
                return Err(locked_out(&format!("--dest-cert names {name:?}, which lacks the role root")));
            }
            for endpoint in &there.endpoints {
                let page = quorate_client::page(there, endpoint, "/debug/quorate").await.unwrap_or_default();
                if serde_json::from_str::<serde_json::Value>(&page).is_ok_and(|page| page["client_cert_auth"] == false) {
                    return Err(locked_out(&format!("{endpoint} runs without --client-cert-auth")));
                }
            }
        }
    }
    Ok("the destination's credentials remain valid after the copy".into())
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
