//! A QuorateUser in its store, and the Secret with what it needs to connect.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::{Api, Resource, ResourceExt};
use quorate_client::EtcdError;
use quorate_client::proto::etcdserverpb::{AuthRoleListRequest, AuthStatusRequest};
use rand::distr::{Alphanumeric, SampleString};

use super::{Finding, Store, StoreObject, store};
use crate::context::ReconcileContext;
use crate::crd::QuorateUser;
use crate::crd::access::DeletionPolicy;
use crate::error::Error;
use crate::names::{EventReason, Reason};
use crate::pki::certificates::{self, Data};
use crate::pki::secrets;
use crate::pki::secrets::revocations::{self, Revocations};

/// Characters of a password that is made up.
const LENGTH: usize = 32;
/// The entry that tells which password the store has. It lies beside the password, where nobody learns more by it.
const STORED: &str = "stored";

impl StoreObject for QuorateUser {
    const HAS_SECRET: bool = true;

    fn cluster(&self) -> &str {
        &self.spec.cluster_ref.name
    }

    fn stored_name(&self) -> String {
        self.spec.name.clone().unwrap_or_else(|| self.name_any())
    }

    fn is_retained(&self) -> bool {
        self.spec.deletion_policy == Some(DeletionPolicy::Retain)
    }

    fn revoked(revocations: &mut Revocations) -> &mut BTreeSet<String> {
        &mut revocations.users
    }

    fn uses_role(&self, role: &str) -> bool {
        self.spec.roles.iter().any(|name| name == role)
    }

    fn uses_secret(&self, secret: &str) -> bool {
        let has_password = self.spec.password_secret_ref.as_ref().is_some_and(|reference| reference.name == secret);
        has_password || secret.strip_suffix("-client-tls") == Some(self.cluster())
    }

    async fn keep(&self, context: &ReconcileContext, store: &Store) -> Result<Finding, Error> {
        let (user, cluster) = (self.stored_name(), &store.cluster);
        let name = cluster.named(&format!("user-{}", self.name_any()));
        let api: Api<Secret> = Api::namespaced(context.client.clone(), &cluster.namespace);
        let known = api.get_opt(&name).await?;
        let ours = |secret: &Secret| secret.owner_references().iter().any(|owner| Some(&owner.uid) == self.uid().as_ref());
        if known.as_ref().is_some_and(|secret| !ours(secret)) {
            let why = format!("secret {name} is not managed by this user: delete it, or use another name");
            return Ok(Finding::lacks(Reason::ForeignObject, why));
        }
        let data = secrets::data_of(known.as_ref());
        let password = match &self.spec.password_secret_ref {
            None => data.get("password").and_then(|bytes| String::from_utf8(bytes.clone()).ok()).filter(|text| !text.is_empty()),
            Some(from) => match given(api.get_opt(&from.name).await?.as_ref()) {
                None => {
                    let why = format!("secret {} has no password: put one into it, or remove passwordSecretRef", from.name);
                    return Ok(Finding::lacks(Reason::NoPassword, why));
                }
                some => some,
            },
        };
        let password = password.unwrap_or_else(|| Alphanumeric.sample_string(&mut rand::rng(), LENGTH));
        let now = crate::now().0.as_second();
        let is_enforced = store.client.auth_status(AuthStatusRequest {}).await?.enabled;
        let may_hold = |key| may_hold(&data, key, is_enforced);
        let subject = (self.spec.certificate != Some(false) && may_hold("tls.crt")).then_some(user.as_str());
        let mut wanted = secrets::for_user(&context.client, cluster, store.identity.as_ref(), (subject, &data), now).await?;
        let serial = |data: &Data| certificates::serial_and_end(data.get("tls.crt")?);
        let mut issued = self.status.as_ref().map(|status| status.certificates.clone()).unwrap_or_default();
        issued.extend(serial(&data));
        // A renewal leaves the earlier certificate valid. Deleting the Secret or opting out does not.
        if (known.is_none() || subject.is_none()) && !issued.is_empty() {
            revocations::update(&context.client, cluster, |revoked| revoked.certificates.append(&mut issued)).await?;
        }
        if !may_hold("password") {
            // The user must exist before authentication is enabled. A deleted Secret still revokes its password.
            let had_secret = self.status.as_ref().is_some_and(|status| status.secret_name.is_some());
            let has = store::keep_user(&store.client, &user, (&password, had_secret)).await?;
            let why = format!(
                "the user gets no Secret until its permissions are enforced: set spec.auth.enabled in QuorateCluster {}",
                cluster.name
            );
            let finding = keep_roles(self, store, &has).await?.unwrap_or_else(|| Finding::lacks(Reason::AuthDisabled, why));
            return Ok(Finding { secret: Some(None), certificates: Some(issued), ..finding });
        }
        issued.extend(serial(&wanted));
        issued.retain(|_, not_after| *not_after >= now);
        let certificates = Some(issued);
        for (key, text) in [("username", &user), ("password", &password)] {
            wanted.insert(key.into(), text.clone().into_bytes());
        }
        wanted.remove("externalEndpoints");
        wanted.extend(secrets::endpoint_entries(cluster));
        let mark = crate::short_hash(format!("{} {password}", store.id).as_bytes()).into_bytes();
        let is_new = data.get(STORED) != Some(&mark);
        if !is_new {
            wanted.insert(STORED.into(), mark.clone());
        }
        // The password is on record before the store has it.
        let written = put(self, context, store, known.as_ref(), &name, &wanted).await;
        // A rejected certificate or label must not block a change of roles.
        let rejected = match written {
            Err(error) if data.get("password") == wanted.get("password") && !is_new => Some(error),
            written => written.map(|()| None)?,
        };
        if data.get("password").is_none_or(Vec::is_empty) && self.status.as_ref().is_some_and(|status| status.secret_name.is_some())
        {
            let note =
                format!("secret {name} was deleted or emptied, and now holds new credentials: restart the clients that use it");
            crate::act::event::record(context, self, true, EventReason::CredentialsReplaced.as_str(), &note).await;
        }
        let has = store::keep_user(&store.client, &user, (&password, is_new)).await?;
        // Now it is not set again, whatever becomes of the roles: that would sign all clients out.
        if is_new {
            wanted.insert(STORED.into(), mark);
            put(self, context, store, api.get_opt(&name).await?.as_ref(), &name, &wanted).await?;
        }
        if let Some(finding) = keep_roles(self, store, &has).await? {
            return Ok(Finding { secret: Some(Some(name)), certificates, ..finding });
        }
        if let Some(error) = rejected {
            return Err(error);
        }
        let finding = match is_enforced {
            true => Finding::ready(Reason::AsWished, "the user matches its spec"),
            false => Finding::ready(
                Reason::AuthDisabled,
                format!(
                    "the user exists, but authentication is disabled: set spec.auth.enabled in QuorateCluster {}",
                    cluster.name
                ),
            ),
        };
        Ok(Finding { secret: Some(Some(name)), certificates, ..finding })
    }

    async fn remove(&self, store: &Store) -> Result<(), quorate_client::Error> {
        store::remove_user(&store.client, &self.stored_name()).await
    }
}

/// Replaces the user's roles `has` with those of the spec. Returns a finding if a role does not exist.
async fn keep_roles(user: &QuorateUser, store: &Store, has: &[String]) -> Result<Option<Finding>, Error> {
    match store::keep_roles(&store.client, &user.stored_name(), has, &user.spec.roles).await {
        Err(error) if error.etcd() == Some(EtcdError::RoleNotFound) => {
            let known = store.client.role_list(AuthRoleListRequest {}).await?.roles;
            let missing: Vec<_> = user.spec.roles.iter().filter(|role| *role != "root" && !known.contains(role)).cloned().collect();
            let why = format!("the cluster has no role {}: create a QuorateRole for it", missing.join(", "));
            Ok(Some(Finding::lacks(Reason::NoRole, why)))
        }
        result => Ok(result.map(|()| None)?),
    }
}

async fn put(
    user: &QuorateUser,
    context: &ReconcileContext,
    store: &Store,
    known: Option<&Secret>,
    name: &str,
    data: &Data,
) -> Result<(), Error> {
    let mut secret = secrets::secret(&store.cluster, name, "Opaque", data.clone(), BTreeMap::new());
    let owner: Option<OwnerReference> = user.controller_owner_ref(&());
    secret.metadata.owner_references = owner.map(|owner| vec![owner]);
    Ok(secrets::write(&context.client, known, secret).await?)
}

/// The password that somebody put into a Secret. One from a file ends with its last line.
fn given(secret: Option<&Secret>) -> Option<String> {
    let text = String::from_utf8(secret?.data.as_ref()?.get("password")?.0.clone()).ok()?;
    Some(text.trim_end_matches(['\r', '\n']).to_string()).filter(|password| !password.is_empty())
}

/// Returns true if the Secret `data` may hold the credential `key`. Without authentication, any
/// certificate gives full access, so only existing credentials are kept and renewed.
fn may_hold(data: &Data, key: &str, is_enforced: bool) -> bool {
    is_enforced || data.get(key).is_some_and(|value| !value.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secret_gains_no_credential_while_authentication_is_disabled() {
        let data = Data::from([("password".into(), b"p".to_vec()), ("tls.crt".into(), Vec::new())]);
        let allowed = |data, is_enforced| ["password", "tls.crt"].map(|key| may_hold(data, key, is_enforced));
        let empty = Data::new();
        assert_eq!([allowed(&empty, false), allowed(&data, false), allowed(&empty, true)], [[false; 2], [true, false], [true; 2]]);
    }
}
