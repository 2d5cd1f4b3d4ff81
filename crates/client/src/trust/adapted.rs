//! Presents certificates to webpki without the traits that it rejects and Go's `crypto/x509` ignores.
//!
//! Those are version 1 and `CA:TRUE` in a leaf, and critical certificate policies. webpki checks
//! everything else on the adapted copy, and [`OverOriginal`] checks its signature on the original.

use std::borrow::Cow;
use std::collections::HashSet;

use rustls_pki_types::{AlgorithmIdentifier, CertificateDer, InvalidSignature, SignatureVerificationAlgorithm};
use x509_parser::asn1_rs::{Any, Sequence, ToDer};
use x509_parser::prelude::{FromDer, ParsedExtension, X509Certificate, X509Extension, X509Version};

const SEQUENCE: u8 = 0x30;
const EXTENSIONS: u8 = 0xa3;
const VERSION_3: &[u8] = &[0xa0, 3, 2, 1, 2];

/// A certificate in the form that webpki gets. Its signature belongs to the original.
#[derive(Debug)]
pub(super) struct Adapted<'a> {
    pub der: CertificateDer<'a>,
    /// The signed part of `der`, and that of the original.
    signed: Option<(Cow<'a, [u8]>, &'a [u8])>,
}

impl<'a> Adapted<'a> {
    /// Leaves a certificate as it is if it needs no change or is malformed.
    pub fn new(original: &'a [u8], is_leaf: bool) -> Self {
        let Some([signed, algorithm, signature]) = elements(SEQUENCE, original).and_then(|parts| <[_; 3]>::try_from(parts).ok())
        else {
            return Self { der: original.into(), signed: None };
        };
        let parsed = X509Certificate::from_der(original).ok();
        let adapted = parsed.and_then(|(_, certificate)| adapt(&certificate, signed, is_leaf));
        match adapted.and_then(|adapted| Some((encode(SEQUENCE, &[&adapted, algorithm, signature])?, adapted))) {
            Some((der, adapted)) => Self { der: der.into(), signed: Some((adapted.into(), signed)) },
            None => Self { der: original.into(), signed: Some((signed.into(), signed)) },
        }
    }

    pub fn is_changed(&self) -> bool {
        matches!(self.signed, Some((Cow::Owned(_), _)))
    }
}

/// Returns the replacement for `signed`, the signed part of `certificate`, if it needs one.
fn adapt(certificate: &X509Certificate<'_>, signed: &[u8], is_leaf: bool) -> Option<Vec<u8>> {
    let mut fields = elements(SEQUENCE, signed)?;
    if certificate.version() == X509Version::V1 {
        // Go ignores the extensions of version 1, so they must not take effect.
        let has_extensions = fields.iter().any(|field| field[0] == EXTENSIONS);
        fields.insert(0, VERSION_3);
        return (is_leaf && !has_extensions).then(|| encode(SEQUENCE, &fields))?;
    }
    let is_ignored = |extension: &X509Extension<'_>| match extension.parsed_extension() {
        ParsedExtension::BasicConstraints(constraints) => {
            is_leaf && constraints.ca && matches!(certificate.name_constraints(), Ok(None))
        }
        ParsedExtension::CertificatePolicies(policies) => {
            extension.critical && policies.iter().map(|policy| &policy.policy_id).collect::<HashSet<_>>().len() == policies.len()
        }
        _ => false,
    };
    // Go rejects duplicate extensions and policies.
    if !certificate.extensions().iter().any(is_ignored) || certificate.extensions_map().is_err() {
        return None;
    }
    let [list] = <[_; 1]>::try_from(elements(EXTENSIONS, fields.pop()?)?).ok()?;
    let pairs = elements(SEQUENCE, list)?.into_iter().zip(certificate.extensions());
    let kept: Vec<_> = pairs.filter(|(_, extension)| !is_ignored(extension)).map(|(der, _)| der).collect();
    let extensions = if kept.is_empty() { Vec::new() } else { encode(EXTENSIONS, &[&encode(SEQUENCE, &kept)?])? };
    encode(SEQUENCE, &[&fields.concat(), &extensions])
}

/// Returns the encoded elements of `der`, if it is the canonical encoding of a value with `tag`.
fn elements(tag: u8, der: &[u8]) -> Option<Vec<&[u8]>> {
    let (mut rest, mut elements) = (Any::from_der(der).ok()?.1.data, Vec::new());
    while !rest.is_empty() {
        let after = Any::from_der(rest).ok()?.0;
        elements.push(&rest[..rest.len() - after.len()]);
        rest = after;
    }
    (encode(tag, &elements)? == der).then_some(elements)
}

fn encode(tag: u8, elements: &[&[u8]]) -> Option<Vec<u8>> {
    let mut der = Sequence::new(elements.concat().into()).to_der_vec().ok()?;
    der[0] = tag;
    Some(der)
}

/// Verifies the signature of a certificate in `chain` over the part that its issuer signed.
#[derive(Debug)]
pub(super) struct OverOriginal<'a> {
    pub algorithm: &'static dyn SignatureVerificationAlgorithm,
    /// The leaf comes first, so that no other certificate can stand for it.
    pub chain: &'a [Adapted<'a>],
}

impl SignatureVerificationAlgorithm for OverOriginal<'_> {
    fn verify_signature(&self, public_key: &[u8], message: &[u8], signature: &[u8]) -> Result<(), InvalidSignature> {
        let mut signed = self.chain.iter().filter_map(|certificate| certificate.signed.as_ref());
        let (_, original) = signed.find(|(adapted, _)| **adapted == *message).ok_or(InvalidSignature)?;
        self.algorithm.verify_signature(public_key, original, signature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        self.algorithm.public_key_alg_id()
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.algorithm.signature_alg_id()
    }
}
