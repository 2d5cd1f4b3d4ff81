//! JWT verification.
//!
//! The input is used in three ways: as a token, as a header and claims that the harness signs with
//! the right key, and as a user name.

use crate::{input, memory};
use aws_lc_rs::hmac;
use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use quorate_core::auth::{Identity, Jwt, JwtMethod};
use serde_json::Value;
use std::sync::LazyLock;
use std::time::Duration;

const NOW: Duration = Duration::from_secs(1_000_000);
const TTL: Duration = Duration::from_secs(60);
const SECRET: &[u8] = b"secret";

/// Verifiers, each with the only token that its key has signed. Both signatures are deterministic.
static ISSUERS: LazyLock<[(Jwt, String); 2]> = LazyLock::new(|| {
    // An Ed25519 key in PKCS #8 form: RFC 8410, section 7.
    let key = [&b"\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x70\x04\x22\x04\x20"[..], &[7; 32]].concat();
    let pem = format!("-----BEGIN PRIVATE KEY-----\n{}\n-----END PRIVATE KEY-----\n", STANDARD.encode(key));
    [(JwtMethod::Hs256, &b"another secret"[..]), (JwtMethod::EdDsa, pem.as_bytes())].map(|(method, key)| {
        let jwt = Jwt::new(method, None, Some(key), TTL).unwrap();
        let token = jwt.sign_in(&Identity { user: "ann".into(), revision: 7 }, NOW).unwrap();
        (jwt, token)
    })
});

pub fn run(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    for (jwt, issued) in &*ISSUERS {
        let identity = memory::bounded(4096 + 256 * text.len(), || jwt.identity(&text, NOW));
        assert_eq!(identity.is_some(), text == *issued, "only the issued token is valid");
    }

    let jwt = Jwt::new(JwtMethod::Hs256, None, Some(SECRET), TTL).unwrap();
    if let [header, claims] = input::records(data)[..] {
        let message = format!("{}.{}", URL_SAFE_NO_PAD.encode(header), URL_SAFE_NO_PAD.encode(claims));
        let signature = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, SECRET), message.as_bytes());
        let token = format!("{message}.{}", URL_SAFE_NO_PAD.encode(signature));
        let identity = jwt.identity(&token, NOW);
        assert_eq!(identity.as_ref().map(|identity| identity.user.to_string()), expected_user(header, claims));
        assert_eq!(jwt.identity(&token, NOW), identity, "the cache changed the result");
        assert_eq!(ISSUERS[0].0.identity(&token, NOW), None, "a token of another key was accepted");
    }

    let identity = Identity { user: text.as_ref().into(), revision: data.len() as u64 };
    let token = jwt.sign_in(&identity, NOW).unwrap();
    assert_eq!(jwt.identity(&token, NOW), Some(identity));
    assert_eq!(jwt.identity(&token, NOW + TTL), None, "an expired token was accepted");
}

/// Returns the user of a correctly signed token, or `None` if the token must be rejected.
fn expected_user(header: &[u8], claims: &[u8]) -> Option<String> {
    let (header, claims): (Value, Value) = (serde_json::from_slice(header).ok()?, serde_json::from_slice(claims).ok()?);
    let now = NOW.as_secs_f64();
    // RFC 7519, sections 4.1.4 and 4.1.5.
    let is_valid = header["alg"] == "HS256"
        && claims["revision"].is_number()
        && (claims["exp"].is_null() || now < claims["exp"].as_f64()?)
        && (claims["nbf"].is_null() || now >= claims["nbf"].as_f64()?);
    claims["username"].as_str().filter(|_| is_valid).map(str::to_owned)
}

pub fn seeds() -> Vec<Vec<u8>> {
    let claims = [
        r#"{"username":"root","revision":7}"#,
        r#"{"exp":1000001,"nbf":1000000,"revision":7.0,"username":"r\u00f6\n","aud":["a",{"b":null}]}"#,
    ];
    let unsigned = claims.map(|claims| input::join(&[], &[br#"{"alg":"HS256","typ":"JWT"}"#.into(), claims.into()]));
    ISSUERS.iter().map(|(_, token)| token.clone().into_bytes()).chain(unsigned).collect()
}

#[test]
fn only_correctly_signed_current_tokens_are_accepted() {
    crate::mutation::check(run, &seeds(), 2000);
}
