//! Generates the root password and the peer certificate, and copies them from their Secrets.
//!
//! The pod cannot mount these Secrets, because the kubelet mounts volumes before they exist.

use std::path::Path;

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use rand::distr::{Alphanumeric, SampleString};
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DnType, ExtendedKeyUsagePurpose, IsCa, KeyPair, KeyUsagePurpose,
};
use serde_json::{Value, json};

use super::objects::Objects;

const PASSWORD_LENGTH: usize = 32;
const PASSWORD_FILES: [&str; 1] = ["password"];
const PEER_FILES: [&str; 3] = ["tls.crt", "tls.key", "ca.crt"];

/// Returns true if an earlier start of this pod has written the password.
pub fn has_password(dir: &Path) -> bool {
    has_files(dir, &PASSWORD_FILES)
}

/// Returns true if an earlier start of this pod has written the peer certificate.
pub fn has_peer_certificate(dir: &Path) -> bool {
    has_files(dir, &PEER_FILES)
}

fn has_files(dir: &Path, names: &[&str]) -> bool {
    names.iter().all(|name| dir.join(name).metadata().is_ok_and(|file| file.len() > 0))
}

/// Writes the file `password`. Only a new cluster gets a new password, because existing data has its own.
pub async fn write_password(objects: &Objects, dir: &Path, is_new_cluster: bool) -> Result<(), String> {
    let name = objects.name("root-password");
    let secret = if is_new_cluster {
        let password = Alphanumeric.sample_string(&mut rand::rng(), PASSWORD_LENGTH);
        objects.get_or_create(&name, json!({"data": {"password": encode(password)}})).await?
    } else {
        objects.get(&name).await?.ok_or_else(|| {
            format!(
                "the Secret {name} is missing, and a password is generated only for a new cluster. Create the Secret with the \
                 password of the user root in the key `password`. If that password is lost, choose a new one, and then set it \
                 with `quoratectl user passwd root` in a member's pod"
            )
        })?
    };
    write_files(&name, &secret, dir, &PASSWORD_FILES)
}

/// Writes the files `tls.crt`, `tls.key` and `ca.crt`, which all members share.
pub async fn write_peer_certificate(objects: &Objects, dir: &Path) -> Result<(), String> {
    let name = objects.name("peer-tls");
    let hosts = format!("*.{}.{}.svc", objects.name("headless"), objects.namespace());
    let data = generate_certificate(hosts).map_err(|error| format!("cannot generate the peer certificate: {error}"))?;
    let secret = objects.get_or_create(&name, json!({"data": data})).await?;
    write_files(&name, &secret, dir, &PEER_FILES)
}

/// Returns the data of a TLS Secret. The certificates do not expire, because nothing renews them.
/// The CA's key is discarded, so the CA signs no other certificate.
fn generate_certificate(hosts: String) -> Result<Value, rcgen::Error> {
    let new_key = || KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256);
    let mut ca = CertificateParams::default();
    ca.distinguished_name.push(DnType::CommonName, "quorate-peer-ca");
    ca.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    ca.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    let ca = CertifiedIssuer::self_signed(ca, new_key()?)?;

    let (mut peer, key) = (CertificateParams::new([hosts])?, new_key()?);
    peer.distinguished_name.push(DnType::CommonName, "quorate-peer");
    peer.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    peer.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    let peer = peer.signed_by(&key, &ca)?;
    Ok(json!({"tls.crt": encode(peer.pem()), "tls.key": encode(key.serialize_pem()), "ca.crt": encode(ca.pem())}))
}

fn encode(text: String) -> ByteString {
    ByteString(text.into_bytes())
}

fn write_files(name: &str, secret: &Secret, dir: &Path, keys: &[&str]) -> Result<(), String> {
    keys.iter().try_for_each(|key| {
        let value = secret.data.as_ref().and_then(|data| data.get(*key));
        let value = value.ok_or_else(|| format!("the Secret {name} has no key `{key}`"))?;
        let path = dir.join(key);
        std::fs::write(&path, &value.0).map_err(|error| format!("cannot write {}: {error}", path.display()))
    })
}
