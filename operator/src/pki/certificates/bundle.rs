//! What a `ca.crt` holds, and whose certificates it vouches for. Pure.

use std::time::Duration;

use pem::{EncodeConfig, LineEnding, Pem};
use quorate_client::trust::{Role, TrustStore};
use rustls::pki_types::{CertificateDer, UnixTime};
use x509_parser::prelude::{FromDer, X509Certificate};

use crate::view::Seconds;

/// As many authorities as a bundle holds; a Secret has room for several times that. Of more, those that end first go.
const MOST: usize = 200;

/// A certificate with its bounds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Dated {
    der: CertificateDer<'static>,
    from: Seconds,
    until: Seconds,
}

/// Authorities that are trusted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Bundle(Vec<Dated>);

/// Why a certificate is worth something to those who trust a bundle.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Vouched {
    /// Who vouches for it.
    pub authority: Dated,
    /// From when it is valid.
    pub from: Seconds,
    /// When it ends by its own date.
    pub ends: Seconds,
    /// When the first of those ends on which its worth rests: itself, those between it and the authority, and that.
    pub until: Seconds,
}

impl Dated {
    /// When it ends.
    pub fn until(&self) -> Seconds {
        self.until
    }
}

/// The certificates in a PEM text. What is none is passed over.
fn read(text: &[u8]) -> Vec<Dated> {
    let certificates = pem::parse_many(text).unwrap_or_default().into_iter().filter(|pem| pem.tag() == "CERTIFICATE");
    let dated = |pem: Pem| {
        let der = pem.into_contents();
        let (_, certificate) = X509Certificate::from_der(&der).ok()?;
        let (from, until) = (certificate.validity().not_before.timestamp(), certificate.validity().not_after.timestamp());
        Some(Dated { der: der.into(), from, until })
    };
    certificates.filter_map(dated).collect()
}

impl Bundle {
    /// Reads a `ca.crt`.
    pub fn read(text: &[u8]) -> Self {
        Self(read(text))
    }

    /// Trusts those of the other as well.
    #[must_use]
    pub fn with(mut self, other: Self) -> Self {
        for authority in other.0 {
            if !self.0.contains(&authority) {
                self.0.push(authority);
            }
        }
        self
    }

    /// Without those that have ended: nothing that they signed is worth anything.
    #[must_use]
    pub fn of_today(mut self, now: Seconds) -> Self {
        self.0.retain(|authority| authority.until > now);
        while self.0.len() > MOST {
            let first = (0..self.0.len()).min_by_key(|at| self.0[*at].until).unwrap_or(0);
            self.0.remove(first);
        }
        self
    }

    /// True when whoever trusts this one trusts all of the other.
    pub fn covers(&self, other: &Self) -> bool {
        other.0.iter().all(|authority| self.0.contains(authority))
    }

    /// As a `ca.crt`.
    pub fn to_pem(&self) -> Vec<u8> {
        let pems: Vec<Pem> = self.0.iter().map(|authority| Pem::new("CERTIFICATE", authority.der.to_vec())).collect();
        pem::encode_many_config(&pems, EncodeConfig::new().set_line_ending(LineEnding::LF)).replace("\n\n", "\n").into_bytes()
    }

    /// Works like [`Self::to_pem`], but returns a string.
    pub fn to_text(&self) -> String {
        String::from_utf8_lossy(&self.to_pem()).into_owned()
    }

    /// Returns the first CA and the others, unless the bundle is empty.
    pub fn split_first(&self) -> Option<(Self, Self)> {
        self.0.split_first().map(|(first, rest)| (Self(vec![first.clone()]), Self(rest.to_vec())))
    }

    /// Whether one of these vouches for the first certificate of a `tls.crt`, by those that come after it if need be. Whether it is
    /// still valid is the caller's question.
    pub fn vouches(&self, chain: &[u8]) -> Option<Vouched> {
        let chain = read(chain);
        let (leaf, between) = chain.split_first()?;
        let found = |authority: &Dated| {
            let rests_on = between.iter().filter(|other| other.der != authority.der).map(|other| other.until);
            let until = rests_on.fold(leaf.until.min(authority.until), Seconds::min);
            Vouched { authority: authority.clone(), from: leaf.from, ends: leaf.until, until }
        };
        // Of two that vouch for it, such as one made anew with its old key, the later one counts.
        let signers = self.0.iter().filter(|authority| authority.der == leaf.der || signed(leaf, between, authority));
        signers.max_by_key(|authority| authority.until).map(found)
    }
}

/// Returns true if members and clients that trust `authority` accept `leaf`.
fn signed(leaf: &Dated, between: &[Dated], authority: &Dated) -> bool {
    let between: Vec<_> = between.iter().map(|other| other.der.clone()).collect();
    // The caller checks expiry, so this uses the first moment at which both are valid.
    let at = UnixTime::since_unix_epoch(Duration::from_secs(leaf.from.max(authority.from).max(0).unsigned_abs()));
    let mut trusted = TrustStore::default();
    trusted.add(authority.der.clone()).is_ok()
        && [Role::Client, Role::Server].into_iter().any(|role| trusted.verify(&leaf.der, &between, role, at).is_ok())
}

#[cfg(test)]
pub(crate) mod tests {
    use rcgen::{BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair};

    use super::*;

    /// An authority of a test's, all of the same name, as one that cert-manager renews is.
    pub(crate) struct Signer {
        pub pem: String,
        issuer: Issuer<'static, KeyPair>,
    }

    fn bounds(params: &mut CertificateParams, from: Seconds, until: Seconds) {
        let at = |seconds: Seconds| std::time::UNIX_EPOCH + Duration::from_secs(seconds.unsigned_abs());
        (params.not_before, params.not_after) = (at(from).into(), at(until).into());
    }

    impl Signer {
        pub(crate) fn new(from: Seconds, until: Seconds) -> Self {
            let mut params = CertificateParams::default();
            params.distinguished_name.push(DnType::CommonName, "issuer");
            params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
            bounds(&mut params, from, until);
            let key = KeyPair::generate().unwrap();
            let pem = params.self_signed(&key).unwrap().pem();
            Self { pem, issuer: Issuer::new(params, key) }
        }

        /// A leaf and its key.
        pub(crate) fn leaf(&self, names: &[&str], from: Seconds, until: Seconds) -> (String, String) {
            let names: Vec<String> = names.iter().map(ToString::to_string).collect();
            let mut params = CertificateParams::new(names).unwrap();
            params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
            bounds(&mut params, from, until);
            let key = KeyPair::generate().unwrap();
            (params.signed_by(&key, &self.issuer).unwrap().pem(), key.serialize_pem())
        }
    }

    /// A certificate is vouched for by who signed it, not by who has the same name, and for no longer than that one lasts.
    #[test]
    fn who_vouches() {
        let (old, new) = (Signer::new(1000, 5000), Signer::new(3000, 9000));
        let both = Bundle::read(old.pem.as_bytes()).with(Bundle::read(new.pem.as_bytes()));
        let (leaf, _) = old.leaf(&["a"], 2000, 6000);
        let vouched = both.vouches(leaf.as_bytes()).unwrap();
        assert_eq!((&vouched.authority, vouched.ends, vouched.until), (&both.0[0], 6000, 5000));
        assert_eq!(Bundle::read(new.pem.as_bytes()).vouches(leaf.as_bytes()), None);
        assert_eq!(both.vouches(b"junk"), None);
        // One that signed itself, and is its own authority.
        assert_eq!(both.vouches(new.pem.as_bytes()).unwrap().until, 9000);
    }

    #[test]
    fn pinned_leaf_vouches_only_for_itself() {
        let (mut params, key) = (CertificateParams::default(), KeyPair::generate().unwrap());
        params.is_ca = IsCa::ExplicitNoCa;
        bounds(&mut params, 1000, 5000);
        let pinned = Signer { pem: params.self_signed(&key).unwrap().pem(), issuer: Issuer::new(params, key) };
        let bundle = Bundle::read(pinned.pem.as_bytes());
        assert!(bundle.vouches(pinned.pem.as_bytes()).is_some());
        assert_eq!(bundle.vouches(pinned.leaf(&["a"], 2000, 3000).0.as_bytes()), None);
    }

    /// Bundles come back as they were written, whatever stands between the certificates; what ended goes, and nothing is there twice.
    #[test]
    fn bundles() {
        let (old, new) = (Signer::new(1000, 5000), Signer::new(3000, 9000));
        let text = format!("# ours\r\n{}\n\n{}{}", old.pem.replace('\n', "\r\n"), new.pem, old.pem);
        let read = Bundle::default().with(Bundle::read(text.as_bytes()));
        assert_eq!(read.0.len(), 2);
        assert_eq!(Bundle::read(&read.to_pem()), read);
        assert_eq!(read.to_pem(), format!("{}{}", old.pem, new.pem).into_bytes());
        let today = read.clone().of_today(5000);
        assert_eq!(today.to_pem(), new.pem.clone().into_bytes());
        assert!(read.covers(&today) && !today.covers(&read));
    }
}
