//! Keys of signed tokens, from PEM files: one type for making signatures, one for checking them.
//!
//! In: the method and what the files hold, in the forms that OpenSSL writes. Out: signatures as the JWT standard has them. An error says
//! what is wrong with which key.

use crate::types::unmarked;
use ring::signature::{self, EcdsaKeyPair, Ed25519KeyPair, KeyPair, RsaKeyPair, UnparsedPublicKey, VerificationAlgorithm};
use ring::{hmac, rand::SystemRandom};
use x509_parser::pem::Pem;
use x509_parser::prelude::{FromDer, SubjectPublicKeyInfo, X509Certificate};

/// Signing methods, named as in the JWT registry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum JwtMethod {
    Rs256,
    Rs384,
    Rs512,
    Ps256,
    Ps384,
    Ps512,
    Es256,
    Es384,
    Es512,
    Hs256,
    Hs384,
    Hs512,
    EdDsa,
}

/// Checks signatures.
pub enum TokenVerifier {
    Secret(hmac::Key),
    Public { algorithm: &'static dyn VerificationAlgorithm, key: Vec<u8> },
}

/// Makes signatures.
pub enum TokenSigner {
    Secret(hmac::Key),
    Rsa(&'static dyn signature::RsaEncoding, Box<RsaKeyPair>),
    Ecdsa(Box<EcdsaKeyPair>),
    Ed25519(Box<Ed25519KeyPair>),
}

impl TokenVerifier {
    pub fn holds(&self, message: &[u8], signature: &[u8]) -> bool {
        match self {
            Self::Secret(key) => hmac::verify(key, message, signature).is_ok(),
            Self::Public { algorithm, key } => UnparsedPublicKey::new(*algorithm, key).verify(message, signature).is_ok(),
        }
    }
}

impl TokenSigner {
    pub fn sign(&self, message: &[u8]) -> Result<Vec<u8>, ring::error::Unspecified> {
        let random = SystemRandom::new();
        Ok(match self {
            Self::Secret(key) => hmac::sign(key, message).as_ref().to_vec(),
            Self::Rsa(encoding, key) => {
                let mut signature = vec![0; key.public().modulus_len()];
                key.sign(*encoding, &random, message, &mut signature)?;
                signature
            }
            Self::Ecdsa(key) => key.sign(&random, message)?.as_ref().to_vec(),
            Self::Ed25519(key) => key.sign(message).as_ref().to_vec(),
        })
    }

    /// The public half, as [`TokenVerifier`] has it.
    fn public(&self) -> Option<Vec<u8>> {
        match self {
            Self::Secret(_) => None,
            Self::Rsa(_, key) => Some(key.public_key().as_ref().to_vec()),
            Self::Ecdsa(key) => Some(key.public_key().as_ref().to_vec()),
            Self::Ed25519(key) => Some(key.public_key().as_ref().to_vec()),
        }
    }
}

/// What a method needs.
enum Kind {
    Secret(hmac::Algorithm),
    Rsa(&'static dyn signature::RsaEncoding, &'static dyn VerificationAlgorithm),
    Ecdsa(&'static signature::EcdsaSigningAlgorithm, &'static dyn VerificationAlgorithm, &'static [u8]),
    Ed25519,
}

/// The object identifiers of the curves P-256 and P-384, encoded.
const P256: &[u8] = &[0x06, 0x08, 0x2a, 0x86, 0x48, 0xce, 0x3d, 0x03, 0x01, 0x07];
const P384: &[u8] = &[0x06, 0x05, 0x2b, 0x81, 0x04, 0x00, 0x22];

fn kind(method: JwtMethod) -> Result<Kind, String> {
    use JwtMethod as M;
    Ok(match method {
        M::Hs256 => Kind::Secret(hmac::HMAC_SHA256),
        M::Hs384 => Kind::Secret(hmac::HMAC_SHA384),
        M::Hs512 => Kind::Secret(hmac::HMAC_SHA512),
        M::Rs256 => Kind::Rsa(&signature::RSA_PKCS1_SHA256, &signature::RSA_PKCS1_2048_8192_SHA256),
        M::Rs384 => Kind::Rsa(&signature::RSA_PKCS1_SHA384, &signature::RSA_PKCS1_2048_8192_SHA384),
        M::Rs512 => Kind::Rsa(&signature::RSA_PKCS1_SHA512, &signature::RSA_PKCS1_2048_8192_SHA512),
        M::Ps256 => Kind::Rsa(&signature::RSA_PSS_SHA256, &signature::RSA_PSS_2048_8192_SHA256),
        M::Ps384 => Kind::Rsa(&signature::RSA_PSS_SHA384, &signature::RSA_PSS_2048_8192_SHA384),
        M::Ps512 => Kind::Rsa(&signature::RSA_PSS_SHA512, &signature::RSA_PSS_2048_8192_SHA512),
        M::Es256 => Kind::Ecdsa(&signature::ECDSA_P256_SHA256_FIXED_SIGNING, &signature::ECDSA_P256_SHA256_FIXED, P256),
        M::Es384 => Kind::Ecdsa(&signature::ECDSA_P384_SHA384_FIXED_SIGNING, &signature::ECDSA_P384_SHA384_FIXED, P384),
        M::Es512 => return Err("the signing method ES512 is not supported; take ES256, ES384 or EdDSA".into()),
        M::EdDsa => Kind::Ed25519,
    })
}

/// Makes both halves. Without a private key tokens can be checked and not made.
///
/// # Errors
/// When a key is missing, is none, is of another kind than the method's, or the two are no pair.
pub fn load(
    method: JwtMethod,
    public: Option<&[u8]>,
    private: Option<&[u8]>,
) -> Result<(TokenVerifier, Option<TokenSigner>), String> {
    let kind = kind(method)?;
    if let Kind::Secret(algorithm) = kind {
        let secret = private.filter(|s| !s.is_empty()).ok_or("missing key data: the secret is read from priv-key")?;
        let key = hmac::Key::new(algorithm, secret);
        return Ok((TokenVerifier::Secret(key.clone()), Some(TokenSigner::Secret(key))));
    }
    let signer = private.map(|pem| signer(&kind, pem).map_err(|e| format!("priv-key: {e}"))).transpose()?;
    let given = public.map(|pem| public_key(pem).map_err(|e| format!("pub-key: {e}"))).transpose()?;
    let own = signer.as_ref().and_then(TokenSigner::public);
    if own.is_some() && given.is_some() && own != given {
        return Err("public and private keys don't match".into());
    }
    let key = own.or(given).ok_or("missing key data")?;
    let algorithm: &'static dyn VerificationAlgorithm = match kind {
        Kind::Rsa(_, algorithm) | Kind::Ecdsa(_, algorithm, _) => algorithm,
        Kind::Secret(_) | Kind::Ed25519 => &signature::ED25519,
    };
    Ok((TokenVerifier::Public { algorithm, key }, signer))
}

fn signer(kind: &Kind, pem: &[u8]) -> Result<TokenSigner, String> {
    let (label, key) = first(pem, |label| label.ends_with("PRIVATE KEY"))?;
    let rejected = |e: ring::error::KeyRejected| format!("not a key for this method: {e}");
    match (kind, label.as_str()) {
        (Kind::Rsa(encoding, _), "RSA PRIVATE KEY") => {
            RsaKeyPair::from_der(&key).map(|key| TokenSigner::Rsa(*encoding, Box::new(key))).map_err(rejected)
        }
        (Kind::Rsa(encoding, _), "PRIVATE KEY") => {
            RsaKeyPair::from_pkcs8(&key).map(|key| TokenSigner::Rsa(*encoding, Box::new(key))).map_err(rejected)
        }
        (Kind::Ecdsa(algorithm, _, curve), "EC PRIVATE KEY" | "PRIVATE KEY") => {
            let wrapped = if label == "PRIVATE KEY" { key } else { wrap(&key, curve) };
            let pair = EcdsaKeyPair::from_pkcs8(algorithm, &wrapped, &SystemRandom::new());
            pair.map(|key| TokenSigner::Ecdsa(Box::new(key))).map_err(rejected)
        }
        (Kind::Ed25519, "PRIVATE KEY") => {
            Ed25519KeyPair::from_pkcs8_maybe_unchecked(&key).map(|key| TokenSigner::Ed25519(Box::new(key))).map_err(rejected)
        }
        _ => Err(format!("not a key for this method: {label}")),
    }
}

/// A key on a curve in the older form, put into the form that holds keys of all kinds (PKCS #8).
fn wrap(key: &[u8], curve: &[u8]) -> Vec<u8> {
    const SEQUENCE: u8 = 0x30;
    const OCTETS: u8 = 0x04;
    const VERSION: &[u8] = &[0x02, 0x01, 0x00];
    const EC_PUBLIC_KEY: &[u8] = &[0x06, 0x07, 0x2a, 0x86, 0x48, 0xce, 0x3d, 0x02, 0x01];
    let tagged = |tag: u8, parts: &[&[u8]]| {
        let body = parts.concat();
        let length = match u8::try_from(body.len()) {
            Ok(short @ 0..0x80) => vec![short],
            Ok(long) => vec![0x81, long],
            Err(_) => [&[0x82][..], &(body.len() as u16).to_be_bytes()].concat(),
        };
        [&[tag][..], &length, &body].concat()
    };
    let algorithm = tagged(SEQUENCE, &[EC_PUBLIC_KEY, curve]);
    tagged(SEQUENCE, &[VERSION, &algorithm, &tagged(OCTETS, &[key])])
}

/// The bare key in a certificate, or in a file of its own.
fn public_key(pem: &[u8]) -> Result<Vec<u8>, String> {
    let (label, der) = first(pem, |label| label == "CERTIFICATE" || label.ends_with("PUBLIC KEY"))?;
    let bare = |info: &SubjectPublicKeyInfo<'_>| info.subject_public_key.data.to_vec();
    match label.as_str() {
        "CERTIFICATE" => X509Certificate::from_der(&der).map(|(_, c)| bare(c.public_key())).map_err(|e| e.to_string()),
        "RSA PUBLIC KEY" => Ok(der),
        _ => SubjectPublicKeyInfo::from_der(&der).map(|(_, info)| bare(&info)).map_err(|e| e.to_string()),
    }
}

/// The label and contents of the first block that is wanted; others, such as a curve's parameters, may stand before it.
fn first(pem: &[u8], wanted: impl Fn(&str) -> bool) -> Result<(String, Vec<u8>), String> {
    let pem = unmarked(pem.to_vec()).map_err(|e| e.to_string())?;
    for block in Pem::iter_from_buffer(&pem) {
        let block = block.map_err(|e| e.to_string())?;
        if wanted(&block.label) {
            return Ok((block.label, block.contents));
        }
    }
    Err("no key in PEM form".into())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A key in the older form is the inner part of one in the newer.
    #[test]
    fn keys_in_the_older_form() {
        for (algorithm, curve) in [(&rcgen::PKCS_ECDSA_P256_SHA256, P256), (&rcgen::PKCS_ECDSA_P384_SHA384, P384)] {
            let whole = rcgen::KeyPair::generate_for(algorithm).unwrap().serialize_der();
            assert!((1..whole.len()).any(|at| wrap(&whole[at..], curve) == whole));
        }
    }

    /// A key's file is text, which may begin with a byte-order mark; a secret's is bytes, all of which count.
    #[test]
    fn marks_before_keys() {
        let pem = format!("\u{feff}{}", rcgen::KeyPair::generate().unwrap().serialize_pem());
        assert!(load(JwtMethod::Es256, None, Some(pem.as_bytes())).is_ok());
        let sign = |secret: &[u8]| load(JwtMethod::Hs256, None, Some(secret)).unwrap().1.unwrap().sign(b"m").unwrap();
        assert_ne!(sign("\u{feff}s".as_bytes()), sign(b"s"));
    }
}
