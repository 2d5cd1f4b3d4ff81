//! Signed tokens (JWT): they say by themselves who somebody is, so every member that has the key takes them, also after a restart.
//!
//! In: users who signed in, and tokens that clients show, ours or made elsewhere with the same key. Out: tokens, and identities. A token
//! holds `username`, `revision` (of users and roles: a later change makes it old) and `exp`, in seconds since 1970.

use super::keys::{self, JwtMethod, TokenSigner, TokenVerifier};
use super::{AuthError, Identity};
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::time::Duration;

/// Tokens whose signature was found good and is not looked at again; checking one costs more than a read.
const KNOWN: usize = 1024;

/// Makes and checks signed tokens.
pub struct Jwt {
    method: &'static str,
    checker: TokenVerifier,
    signer: Option<TokenSigner>,
    ttl: Duration,
    known: Mutex<HashMap<Box<str>, Claims>>,
}

#[derive(Clone)]
struct Claims {
    who: Identity,
    /// Seconds since 1970: no longer good from here on, and not good before.
    expires: Option<f64>,
    begins: Option<f64>,
}

impl Claims {
    fn hold(&self, now: Duration) -> bool {
        let now = now.as_secs_f64();
        self.expires.is_none_or(|at| now < at) && self.begins.is_none_or(|at| now >= at)
    }
}

fn name(method: JwtMethod) -> &'static str {
    match method {
        JwtMethod::Rs256 => "RS256",
        JwtMethod::Rs384 => "RS384",
        JwtMethod::Rs512 => "RS512",
        JwtMethod::Ps256 => "PS256",
        JwtMethod::Ps384 => "PS384",
        JwtMethod::Ps512 => "PS512",
        JwtMethod::Es256 => "ES256",
        JwtMethod::Es384 => "ES384",
        JwtMethod::Es512 => "ES512",
        JwtMethod::Hs256 => "HS256",
        JwtMethod::Hs384 => "HS384",
        JwtMethod::Hs512 => "HS512",
        JwtMethod::EdDsa => "EdDSA",
    }
}

impl Jwt {
    /// Takes the contents of the key files. Tokens made here live for `ttl`.
    ///
    /// # Errors
    /// As [`keys::load`].
    pub fn new(method: JwtMethod, public: Option<&[u8]>, private: Option<&[u8]>, ttl: Duration) -> Result<Self, String> {
        let (checker, signer) = keys::load(method, public, private)?;
        Ok(Self { method: name(method), checker, signer, ttl, known: Mutex::default() })
    }

    /// A token for someone, made at `now`, since 1970.
    ///
    /// # Errors
    /// `VerifyOnly` without a private key.
    pub fn sign_in(&self, who: &Identity, now: Duration) -> Result<String, AuthError> {
        let signer = self.signer.as_ref().ok_or(AuthError::VerifyOnly)?;
        let header = serde_json::json!({ "alg": self.method, "typ": "JWT" });
        let expires = (now + self.ttl).as_secs();
        let claims = serde_json::json!({ "exp": expires, "revision": who.revision, "username": &*who.user });
        let part = |value: serde_json::Value| URL_SAFE_NO_PAD.encode(value.to_string());
        let message = format!("{}.{}", part(header), part(claims));
        let signature = signer.sign(message.as_bytes()).map_err(|_| AuthError::VerifyOnly)?;
        Ok(format!("{message}.{}", URL_SAFE_NO_PAD.encode(signature)))
    }

    /// Who shows a token at `now`, since 1970; `None` when it is not good.
    pub fn identity(&self, token: &str, now: Duration) -> Option<Identity> {
        let known = self.known.lock().get(token).cloned();
        let claims = match known {
            Some(claims) => claims,
            None => {
                let claims = self.claims(token)?;
                let mut known = self.known.lock();
                if known.len() >= KNOWN {
                    known.clear();
                }
                known.insert(token.into(), claims.clone());
                claims
            }
        };
        claims.hold(now).then_some(claims.who)
    }

    fn claims(&self, token: &str) -> Option<Claims> {
        let (message, signature) = token.rsplit_once('.')?;
        let (header, claims) = message.split_once('.')?;
        let json = |part: &str| serde_json::from_slice::<serde_json::Value>(&URL_SAFE_NO_PAD.decode(part).ok()?).ok();
        // A token chooses neither its method nor its key.
        if json(header)?.get("alg")?.as_str()? != self.method {
            return None;
        }
        if !self.checker.holds(message.as_bytes(), &URL_SAFE_NO_PAD.decode(signature).ok()?) {
            return None;
        }
        let claims = json(claims)?;
        let time = |name: &str| match claims.get(name) {
            None | Some(serde_json::Value::Null) => Some(None),
            Some(value) => value.as_f64().map(Some),
        };
        let who = Identity { user: claims.get("username")?.as_str()?.into(), revision: claims.get("revision")?.as_f64()? as u64 };
        Some(Claims { who, expires: time("exp")?, begins: time("nbf")? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TTL: Duration = Duration::from_secs(60);
    const NOW: Duration = Duration::from_secs(1_000_000);

    /// A key pair as OpenSSL would write it: private, public.
    fn pair(algorithm: &'static rcgen::SignatureAlgorithm) -> (String, String) {
        let key = rcgen::KeyPair::generate_for(algorithm).unwrap();
        (key.serialize_pem(), key.public_key_pem())
    }

    fn who() -> Identity {
        Identity { user: "ann".into(), revision: 7 }
    }

    /// Tokens of every kind of key are taken by whoever has the public half, until their time is over.
    #[test]
    fn what_was_signed_is_known_again() {
        for (method, algorithm) in [
            (JwtMethod::Es256, &rcgen::PKCS_ECDSA_P256_SHA256),
            (JwtMethod::Es384, &rcgen::PKCS_ECDSA_P384_SHA384),
            (JwtMethod::Es512, &rcgen::PKCS_ECDSA_P521_SHA512),
            (JwtMethod::EdDsa, &rcgen::PKCS_ED25519),
        ] {
            let (private, public) = pair(algorithm);
            let (private, public) = (private.as_bytes(), public.as_bytes());
            let maker = Jwt::new(method, Some(public), Some(private), TTL).unwrap();
            let reader = Jwt::new(method, Some(public), None, TTL).unwrap();
            let token = maker.sign_in(&who(), NOW).unwrap();
            assert_eq!(reader.identity(&token, NOW), Some(who()), "{method:?}");
            assert_eq!(reader.identity(&token, NOW + TTL), None);
            assert_eq!(reader.sign_in(&who(), NOW), Err(AuthError::VerifyOnly));
            let (stranger, _) = pair(algorithm);
            let other = Jwt::new(method, None, Some(stranger.as_bytes()), TTL).unwrap();
            assert_eq!(other.identity(&token, NOW), None);
            assert!(Jwt::new(method, Some(public), Some(stranger.as_bytes()), TTL).is_err());
        }
    }

    /// A token whose claims were changed, or which names another method, is nobody's.
    #[test]
    fn what_was_changed_is_refused() {
        let jwt = Jwt::new(JwtMethod::Hs256, None, Some(b"secret"), TTL).unwrap();
        let token = jwt.sign_in(&who(), NOW).unwrap();
        assert_eq!(jwt.identity(&token, NOW), Some(who()));
        let parts: Vec<&str> = token.split('.').collect();
        let claims = URL_SAFE_NO_PAD.encode(r#"{"username":"root","revision":7}"#);
        let none = URL_SAFE_NO_PAD.encode(r#"{"alg":"none"}"#);
        for odd in [
            format!("{}.{claims}.{}", parts[0], parts[2]),
            format!("{none}.{}.{}", parts[1], parts[2]),
            format!("{none}.{claims}."),
            format!("{}.{}", parts[0], parts[1]),
            String::new(),
        ] {
            assert_eq!(jwt.identity(&odd, NOW), None, "{odd}");
        }
        let other = Jwt::new(JwtMethod::Hs512, None, Some(b"secret"), TTL).unwrap();
        assert_eq!(other.identity(&token, NOW), None);
    }

    /// Keys that cannot work are named at start.
    #[test]
    fn keys_that_do_not_fit() {
        let (private, _) = pair(&rcgen::PKCS_ECDSA_P256_SHA256);
        let new = |method, public: Option<&str>, private: Option<&str>| {
            Jwt::new(method, public.map(str::as_bytes), private.map(str::as_bytes), TTL).err().unwrap_or_default()
        };
        assert!(new(JwtMethod::Rs256, None, Some(&private)).contains("priv-key: not a key for this method"));
        assert!(new(JwtMethod::Es384, None, Some(&private)).contains("priv-key: not a key for this method"));
        assert!(new(JwtMethod::Es256, Some("nothing"), None).contains("pub-key: no key in PEM form"));
        assert!(new(JwtMethod::Es256, None, None).contains("missing key data"));
        assert!(new(JwtMethod::Hs256, None, None).contains("missing key data"));
    }
}
