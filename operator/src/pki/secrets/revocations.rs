//! The Secret `NAME-revoked`: the users, roles and certificates that the operator has revoked.
//!
//! A restored backup brings deleted users and roles back, so they are recorded outside the cluster's
//! data and deleted again. In mode SelfSigned, members also read the revocation list from the Secret.
//!
//! An annotation of the Secret `NAME-operator-tls` holds a copy, from which a deleted record is restored.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::Secret;
use kube::{Api, Client, ResourceExt};
use rcgen::{CertificateRevocationListParams, Issuer, KeyIdMethod, KeyPair, RevokedCertParams, SerialNumber};
use serde::{Deserialize, Serialize};

use crate::build::{CRL, REVOKED};
use crate::crd::cluster::TlsMode;
use crate::pki::certificates;
use crate::pki::secrets::{self, Error, read_authority};
use crate::spec::ValidatedCluster;
use crate::view::Seconds;

const RECORD: &str = "revoked.json";
const COPY: &str = "quorate.io/revoked";

/// What is revoked.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Revocations {
    /// Names of deleted users.
    pub users: BTreeSet<String>,
    /// Names of deleted roles.
    pub roles: BTreeSet<String>,
    /// The end of validity of each certificate, by its hexadecimal serial number.
    pub certificates: BTreeMap<String, Seconds>,
}

fn record_of(secret: Option<&Secret>) -> Option<Revocations> {
    serde_json::from_slice(secrets::data_of(secret).get(RECORD)?).ok()
}

fn copy_of(operator: Option<&Secret>) -> Option<Revocations> {
    serde_json::from_str(operator?.annotations().get(COPY)?).ok()
}

/// Returns true if the record exists, not counting its copy.
pub(super) async fn is_recorded(api: &Api<Secret>, cluster: &ValidatedCluster) -> kube::Result<bool> {
    Ok(record_of(api.get_opt(&cluster.named(REVOKED)).await?.as_ref()).is_some())
}

/// Restores a missing record or revocation list, and updates the record's copy.
pub(super) async fn ensure(client: &Client, cluster: &ValidatedCluster) -> Result<(), Error> {
    let record = update(client, cluster, |_| ()).await?;
    let stored = operator_secret(&Api::namespaced(client.clone(), &cluster.namespace), cluster).await?;
    if let Some(stored) = stored.filter(|stored| copy_of(Some(stored)).unwrap_or_default() != record) {
        let mut wanted = stored.clone();
        wanted.annotations_mut().insert(COPY.into(), serde_json::json!(record).to_string());
        secrets::write(client, Some(&stored), wanted).await?;
    }
    Ok(())
}

/// Returns the Secret that holds the copy, unless it is missing or foreign.
async fn operator_secret(api: &Api<Secret>, cluster: &ValidatedCluster) -> kube::Result<Option<Secret>> {
    let stored = api.get_opt(&cluster.named("operator-tls")).await?;
    Ok(stored.filter(|stored| crate::kubernetes::apply::is_ours(cluster, "Secret", &stored.metadata).is_ok()))
}

/// Applies `change` to the record and returns the result. Creates the Secret if it is missing.
pub async fn update(
    client: &Client,
    cluster: &ValidatedCluster,
    change: impl FnOnce(&mut Revocations),
) -> Result<Revocations, Error> {
    let api: Api<Secret> = Api::namespaced(client.clone(), &cluster.namespace);
    let name = cluster.named(REVOKED);
    let stored = secrets::ours(&api, &name, cluster).await?;
    let (mut data, old) = (secrets::data_of(stored.as_ref()), record_of(stored.as_ref()));
    let mut new = match &old {
        Some(old) => old.clone(),
        None => copy_of(operator_secret(&api, cluster).await?.as_ref()).unwrap_or_default(),
    };
    let now = crate::now().0.as_second();
    change(&mut new);
    new.certificates.retain(|_, not_after| *not_after >= now);
    let needs_list = cluster.spec.tls.mode == TlsMode::SelfSigned;
    let lacks_list = needs_list && (old.is_none() || data.get(CRL).is_none_or(Vec::is_empty));
    if new != old.unwrap_or_default() || lacks_list {
        data.insert(RECORD.into(), serde_json::json!(new).to_string().into_bytes());
        if needs_list {
            let ca = cluster.named("ca");
            let authority = read_authority(&ca, api.get_opt(&ca).await?.as_ref(), now)?.ok_or(Error::NoAuthority(ca))?;
            data.insert(
                CRL.into(),
                revocation_list(authority.signer(), &new, now).map_err(certificates::Error::from)?.into_bytes(),
            );
        }
    }
    if !data.is_empty() {
        secrets::write(client, stored.as_ref(), secrets::secret(cluster, &name, "Opaque", data, BTreeMap::new())).await?;
    }
    Ok(new)
}

/// Members compare only serial numbers, so the list stays valid across a change of the CA.
fn revocation_list((certificate, key): (&str, &str), revoked: &Revocations, now: Seconds) -> Result<String, rcgen::Error> {
    let issuer = Issuer::from_ca_cert_pem(certificate, KeyPair::from_pem(key)?)?;
    let at = |seconds: Seconds| (std::time::UNIX_EPOCH + std::time::Duration::from_secs(seconds.unsigned_abs())).into();
    let serials = revoked.certificates.keys().filter_map(|serial| u64::from_str_radix(serial, 16).ok());
    let entry = |serial| RevokedCertParams {
        serial_number: SerialNumber::from(serial),
        revocation_time: at(now),
        reason_code: None,
        invalidity_date: None,
    };
    let list = CertificateRevocationListParams {
        this_update: at(now),
        next_update: at(certificates::not_after(certificate).max(now + 1)),
        crl_number: SerialNumber::from(now.unsigned_abs()),
        issuing_distribution_point: None,
        revoked_certs: serials.map(entry).collect(),
        key_identifier_method: KeyIdMethod::Sha256,
    };
    list.signed_by(&issuer)?.pem()
}
