//! The Secret `NAME-revoked`: the users, roles and certificates that the operator has revoked.
//!
//! A restored backup brings deleted users and roles back, so they are recorded outside the cluster's
//! data and deleted again. In mode SelfSigned, members also read the revocation list from the Secret.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::Secret;
use kube::{Api, Client};
use rcgen::{CertificateRevocationListParams, Issuer, KeyIdMethod, KeyPair, RevokedCertParams, SerialNumber};
use serde::{Deserialize, Serialize};

use crate::cluster::apply::put_secret;
use crate::cluster::build::{CRL, REVOKED};
use crate::cluster::certificates::{self, Data};
use crate::cluster::secrets::{self, Error};
use crate::cluster::validate::ValidatedCluster;
use crate::cluster::view::Seconds;
use crate::crd::cluster::TlsMode;

const RECORD: &str = "revoked.json";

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

/// Applies `change` to the record and returns the result. Creates the Secret if it is missing.
pub async fn update(
    client: &Client,
    cluster: &ValidatedCluster,
    change: impl FnOnce(&mut Revocations),
) -> Result<Revocations, Error> {
    let api: Api<Secret> = Api::namespaced(client.clone(), &cluster.namespace);
    let name = cluster.named(REVOKED);
    let stored = secrets::ours(&api, &name, cluster).await?;
    let data = secrets::data_of(stored.as_ref());
    let old: Revocations = data.get(RECORD).and_then(|json| serde_json::from_slice(json).ok()).unwrap_or_default();
    let (mut new, now) = (old.clone(), crate::now().0.as_second());
    change(&mut new);
    new.certificates.retain(|_, not_after| *not_after >= now);
    let needs_list = cluster.spec.tls.mode == TlsMode::SelfSigned;
    if new != old || (needs_list && !data.contains_key(CRL)) {
        let mut data = data;
        data.insert(RECORD.into(), serde_json::json!(new).to_string().into_bytes());
        if needs_list {
            let authority = secrets::data_of(api.get_opt(&cluster.named("ca")).await?.as_ref());
            data.insert(CRL.into(), revocation_list(&authority, &new, now).map_err(certificates::Error::from)?.into_bytes());
        }
        put_secret(client, &cluster.namespace, stored.as_ref(), secrets::secret(cluster, &name, "Opaque", data, BTreeMap::new()))
            .await?;
    }
    Ok(new)
}

/// Members compare only serial numbers, so the list stays valid across a change of the CA.
fn revocation_list(authority: &Data, revoked: &Revocations, now: Seconds) -> Result<String, rcgen::Error> {
    let text = |key: &str| String::from_utf8_lossy(authority.get(key).map_or(&[], Vec::as_slice)).into_owned();
    let issuer = Issuer::from_ca_cert_pem(&text("ca.crt"), KeyPair::from_pem(&text("ca.key"))?)?;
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
        next_update: at(certificates::not_after(&text("ca.crt")).max(now + 1)),
        crl_number: SerialNumber::from(now.unsigned_abs()),
        issuing_distribution_point: None,
        revoked_certs: serials.map(entry).collect(),
        key_identifier_method: KeyIdMethod::Sha256,
    };
    list.signed_by(&issuer)?.pem()
}
