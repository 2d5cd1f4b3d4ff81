//! Certificates for tests.

use std::error::Error;
use std::fs;
use std::path::{Path, PathBuf};

use rcgen::{BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, KeyUsagePurpose};

const COMMON_NAME_OID: [u64; 4] = [2, 5, 4, 3];

/// A CA that keeps its own files and the certificates that it issues in one directory.
pub struct Authority {
    dir: PathBuf,
    issuer: Issuer<'static, KeyPair>,
}

impl Authority {
    /// Creates the CA `name` as `name.crt` and `name.key` in `dir`, or reuses the files of an
    /// earlier call.
    pub fn open(dir: &Path, name: &str) -> Result<Self, Box<dyn Error>> {
        let [certificate_file, key_file] = ["crt", "key"].map(|extension| dir.join(format!("{name}.{extension}")));
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        params.distinguished_name.push(DnType::CommonName, name);
        if !certificate_file.exists() {
            let key = new_key()?;
            fs::create_dir_all(dir)?;
            fs::write(&key_file, key.serialize_pem())?;
            fs::write(certificate_file, params.self_signed(&key)?.pem())?;
        }
        let key = KeyPair::from_pem(&fs::read_to_string(key_file)?)?;
        Ok(Self { dir: dir.into(), issuer: Issuer::new(params, key) })
    }

    /// Writes `stem.crt` and `stem.key`, valid for server and client authentication. The subject
    /// has up to two `common_names`. `hosts` are the DNS names and IP addresses.
    pub fn issue(&self, stem: &str, common_names: &[&str], hosts: &[&str]) -> Result<(), Box<dyn Error>> {
        let mut params = CertificateParams::new(hosts.iter().map(ToString::to_string).collect::<Vec<_>>())?;
        params.distinguished_name.remove(DnType::CommonName);
        // rcgen keeps one value for each type, so the second common name uses the raw OID.
        for (kind, name) in [DnType::CommonName, DnType::CustomDnType(COMMON_NAME_OID.into())].into_iter().zip(common_names) {
            params.distinguished_name.push(kind, *name);
        }
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        // Python 3.13 and later reject a certificate without this extension.
        params.use_authority_key_identifier_extension = true;
        let key = new_key()?;
        fs::write(self.dir.join(format!("{stem}.crt")), params.signed_by(&key, &self.issuer)?.pem())?;
        Ok(fs::write(self.dir.join(format!("{stem}.key")), key.serialize_pem())?)
    }
}

/// Uses the curve of the product's certificates. Over TLS 1.2, gRPC's C core rejects rcgen's default, P-384.
fn new_key() -> Result<KeyPair, rcgen::Error> {
    KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)
}
