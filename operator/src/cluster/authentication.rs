//! Enables or disables authentication as `spec.auth` says, and keeps revoked users and roles deleted.

use quorate_client::proto::authpb::UserAddOptions;
use quorate_client::proto::etcdserverpb::{self as pb, AuthDisableRequest, AuthEnableRequest, AuthStatusRequest};
use quorate_client::{Client, Error, EtcdError};

use super::certificates;
use super::secrets::revocations;
use super::validate::ValidatedCluster;
use crate::member_client::{ClusterProbe, Identity, Members};
use crate::names::Reason;

/// User and role that may do everything.
const ROOT: &str = "root";

/// Turns it on or off, as the spec says, once a quorum serves. What hinders it is told; a store that the operator could not enter afterwards
/// is left as it is. `has_clients` says that the cluster has served under a spec without authentication.
pub async fn ensure(
    cluster: &ValidatedCluster,
    members: &Members,
    survey: &ClusterProbe,
    identity: Option<&Identity>,
    has_clients: bool,
) -> Option<(Reason, String)> {
    let wish = cluster.spec.auth.filter(|_| survey.members.is_some() && !cluster.awaits_import)?;
    let has_data = survey.answers.values().any(|answer| answer.header.as_ref().is_some_and(|header| header.revision > 1));
    let has_client_secret = cluster.spec.tls.secret_refs.is_none();
    let needs_client = has_clients && has_data && has_client_secret && wish.allow_missing_client_user != Some(true);
    let turned = async { turn(&members.leader(survey)?, identity, wish.enabled, needs_client).await };
    match turned.await {
        Ok(trouble) => trouble,
        Err(error) => Some((Reason::MemberFailed, format!("cannot apply spec.auth: {error}"))),
    }
}

/// Deletes the revoked users and roles from the cluster's data.
pub(super) async fn delete_revoked(client: &kube::Client, cluster: &ValidatedCluster, store: &Client) -> Result<(), super::Error> {
    let revoked = revocations::update(client, cluster, |_| ()).await?;
    let unless_absent = |result: Result<(), Error>| match result {
        Err(error) if matches!(error.etcd(), Some(EtcdError::UserNotFound | EtcdError::RoleNotFound)) => Ok(()),
        other => other,
    };
    for name in revoked.users {
        unless_absent(store.user_delete(pb::AuthUserDeleteRequest { name }).await.map(drop))?;
    }
    for role in revoked.roles {
        unless_absent(store.role_delete(pb::AuthRoleDeleteRequest { role }).await.map(drop))?;
    }
    Ok(())
}

async fn turn(
    client: &Client,
    identity: Option<&Identity>,
    enable: bool,
    needs_client: bool,
) -> Result<Option<(Reason, String)>, Error> {
    if client.auth_status(AuthStatusRequest {}).await?.enabled == enable {
        return Ok(None);
    }
    if !enable {
        return client.auth_disable(AuthDisableRequest {}).await.map(|_| None);
    }
    let shown = identity.and_then(|identity| certificates::common_name(&identity.certificate));
    if shown.as_deref() != Some(ROOT) {
        let why = "spec.auth.enabled: the operator's certificate (tls.secretRefs.client) must have the common name root, or \
            authentication would lock the operator out";
        return Ok(Some((Reason::AuthNeedsRoot, why.into())));
    }
    if needs_client && !client.user_list(pb::AuthUserListRequest {}).await?.users.iter().any(|user| user == "client") {
        let why = "authentication is still disabled, because it would lock out the clients that use the Secret in status.secrets.client: \
            create a QuorateUser for the user client, or set spec.auth.allowMissingClientUser to true";
        return Ok(Some((Reason::AuthNeedsClientUser, why.into())));
    }
    ensure_root(client).await?;
    client.auth_enable(AuthEnableRequest {}).await.map(|_| None)
}

/// Makes sure that there is a user root who may do everything, as a store wants it before it asks who its clients are. One that is made here
/// has no password: it is let in by certificate alone.
async fn ensure_root(client: &Client) -> Result<(), Error> {
    let unless_there =
        |made: Result<(), Error>, there: &str| made.or_else(|error| if error.is_etcd(there) { Ok(()) } else { Err(error) });
    let role = client.role_add(pb::AuthRoleAddRequest { name: ROOT.into() }).await.map(drop);
    unless_there(role, "role name already exists")?;
    let options = Some(UserAddOptions { no_password: true });
    let user = client.user_add(pb::AuthUserAddRequest { name: ROOT.into(), options, ..Default::default() }).await.map(drop);
    unless_there(user, "user name already exists")?;
    client.user_grant_role(pb::AuthUserGrantRoleRequest { user: ROOT.into(), role: ROOT.into() }).await.map(drop)
}
