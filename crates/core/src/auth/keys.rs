//! Keys of signed tokens, from PEM files: one type for making signatures, one for checking them.
//!
//! In: the method and what the files hold, in the forms that OpenSSL writes. Out: signatures as the JWT standard has them. An error says
//! what is wrong with which key.

use aws_lc_rs::signature::{self, EcdsaKeyPair, Ed25519KeyPair, KeyPair, RsaKeyPair, UnparsedPublicKey, VerificationAlgorithm};
use aws_lc_rs::{hmac, rand::SystemRandom};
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
    pub fn sign(&self, message: &[u8]) -> Result<Vec<u8>, aws_lc_rs::error::Unspecified> {
        let random = SystemRandom::new();
        Ok(match self {
            Self::Secret(key) => hmac::sign(key, message).as_ref().to_vec(),
            Self::Rsa(encoding, key) => {
                let mut signature = vec![0; key.public_modulus_len()];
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
    Ecdsa(&'static signature::EcdsaSigningAlgorithm, &'static dyn VerificationAlgorithm),
    Ed25519,
}

fn kind(method: JwtMethod) -> Kind {
    use JwtMethod as M;
    match method {
        M::Hs256 => Kind::Secret(hmac::HMAC_SHA256),
        M::Hs384 => Kind::Secret(hmac::HMAC_SHA384),
        M::Hs512 => Kind::Secret(hmac::HMAC_SHA512),
        M::Rs256 => Kind::Rsa(&signature::RSA_PKCS1_SHA256, &signature::RSA_PKCS1_2048_8192_SHA256),
        M::Rs384 => Kind::Rsa(&signature::RSA_PKCS1_SHA384, &signature::RSA_PKCS1_2048_8192_SHA384),
        M::Rs512 => Kind::Rsa(&signature::RSA_PKCS1_SHA512, &signature::RSA_PKCS1_2048_8192_SHA512),
        M::Ps256 => Kind::Rsa(&signature::RSA_PSS_SHA256, &signature::RSA_PSS_2048_8192_SHA256),
        M::Ps384 => Kind::Rsa(&signature::RSA_PSS_SHA384, &signature::RSA_PSS_2048_8192_SHA384),
        M::Ps512 => Kind::Rsa(&signature::RSA_PSS_SHA512, &signature::RSA_PSS_2048_8192_SHA512),
        M::Es256 => Kind::Ecdsa(&signature::ECDSA_P256_SHA256_FIXED_SIGNING, &signature::ECDSA_P256_SHA256_FIXED),
        M::Es384 => Kind::Ecdsa(&signature::ECDSA_P384_SHA384_FIXED_SIGNING, &signature::ECDSA_P384_SHA384_FIXED),
        M::Es512 => Kind::Ecdsa(&signature::ECDSA_P521_SHA512_FIXED_SIGNING, &signature::ECDSA_P521_SHA512_FIXED),
        M::EdDsa => Kind::Ed25519,
    }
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
    let kind = kind(method);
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
        Kind::Rsa(_, algorithm) | Kind::Ecdsa(_, algorithm) => algorithm,
        Kind::Secret(_) | Kind::Ed25519 => &signature::ED25519,
    };
    Ok((TokenVerifier::Public { algorithm, key }, signer))
}

fn signer(kind: &Kind, pem: &[u8]) -> Result<TokenSigner, String> {
    let (label, key) = first(pem, |label| label.ends_with("PRIVATE KEY"))?;
    let rejected = |e: aws_lc_rs::error::KeyRejected| format!("not a key for this method: {e}");
    match (kind, label.as_str()) {
        (Kind::Rsa(encoding, _), "RSA PRIVATE KEY") => {
            RsaKeyPair::from_der(&key).map(|key| TokenSigner::Rsa(*encoding, Box::new(key))).map_err(rejected)
        }
        (Kind::Rsa(encoding, _), "PRIVATE KEY") => {
            RsaKeyPair::from_pkcs8(&key).map(|key| TokenSigner::Rsa(*encoding, Box::new(key))).map_err(rejected)
        }
        (Kind::Ecdsa(algorithm, _), "EC PRIVATE KEY" | "PRIVATE KEY") => {
            EcdsaKeyPair::from_private_key_der(algorithm, &key).map(|key| TokenSigner::Ecdsa(Box::new(key))).map_err(rejected)
        }
        (Kind::Ed25519, "PRIVATE KEY") => {
            Ed25519KeyPair::from_pkcs8_maybe_unchecked(&key).map(|key| TokenSigner::Ed25519(Box::new(key))).map_err(rejected)
        }
        _ => Err(format!("not a key for this method: {label}")),
    }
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
    let pem = quorate_cli::text::decode_pem(pem);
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

    #[test]
    fn sec1_keys_are_accepted() {
        use aws_lc_rs::encoding::AsDer;
        use base64::Engine;
        for method in [JwtMethod::Es256, JwtMethod::Es384, JwtMethod::Es512] {
            let Kind::Ecdsa(algorithm, _) = kind(method) else { panic!("{method:?} is ECDSA") };
            let der = EcdsaKeyPair::generate(algorithm).unwrap().private_key().as_der().unwrap();
            let text = base64::prelude::BASE64_STANDARD.encode(der.as_ref());
            let pem = format!("-----BEGIN EC PRIVATE KEY-----\n{text}\n-----END EC PRIVATE KEY-----\n");
            let (verifier, signer) = load(method, None, Some(pem.as_bytes())).unwrap();
            assert!(verifier.holds(b"m", &signer.unwrap().sign(b"m").unwrap()));
        }
    }

    /// A key's file is text, which may begin with a byte-order mark; a secret's is bytes, all of which count.
    #[test]
    fn marks_before_keys() {
        let pem = format!("\u{feff}{}", rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap().serialize_pem());
        assert!(load(JwtMethod::Es256, None, Some(pem.as_bytes())).is_ok());
        let sign = |secret: &[u8]| load(JwtMethod::Hs256, None, Some(secret)).unwrap().1.unwrap().sign(b"m").unwrap();
        assert_ne!(sign("\u{feff}s".as_bytes()), sign(b"s"));
    }
}
