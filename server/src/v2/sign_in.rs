//! Who asks: clients of v2 send a name and a password with each request, and v3 wants a token.
//!
//! A token is used again for the same name and password as long as it is good, since to check a password takes long on purpose.

use std::collections::HashMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::{HeaderMap, header};
use parking_lot::Mutex;
use quorate_proto::etcdserverpb::{AuthenticateRequest, auth_client::AuthClient};
use sha2::{Digest, Sha256};
use tonic::Code;

use super::error::{Error, ErrorCode};
use super::store::Store;

/// Tokens that are kept; all go when there are more.
const MAX_TOKENS: usize = 1024;

/// A name and a password.
pub struct Credentials {
    name: String,
    password: String,
}

impl Credentials {
    /// Those of a request by HTTP's basic authentication, if it has any.
    pub fn read(headers: &HeaderMap) -> Result<Option<Self>, Error> {
        let Some(value) = headers.get(header::AUTHORIZATION) else { return Ok(None) };
        let read = || {
            let (scheme, encoded) = value.to_str().ok()?.split_once(' ')?;
            let text = String::from_utf8(STANDARD.decode(encoded.trim()).ok()?).ok()?;
            let (name, password) = text.split_once(':')?;
            scheme.eq_ignore_ascii_case("basic").then(|| Self { name: name.to_owned(), password: password.to_owned() })
        };
        read().map(Some).ok_or_else(|| Error::of_request(ErrorCode::Unauthorized, "Insufficient credentials"))
    }
}

/// Tokens by what they were given for, which is kept as a salted hash alone.
pub struct SignIns {
    salt: [u8; 32],
    tokens: Mutex<HashMap<[u8; 32], String>>,
}

impl Default for SignIns {
    fn default() -> Self {
        Self { salt: rand::random(), tokens: Mutex::default() }
    }
}

impl SignIns {
    fn key(&self, credentials: &Credentials) -> [u8; 32] {
        let length = (credentials.name.len() as u64).to_be_bytes();
        let parts = [&self.salt[..], &length, credentials.name.as_bytes(), credentials.password.as_bytes()];
        parts.into_iter().fold(Sha256::new(), |hash, part| hash.chain_update(part)).finalize().into()
    }

    /// A token for a name and its password; none while nobody has to say who they are.
    pub async fn token(&self, store: &Store, credentials: &Credentials) -> Result<Option<String>, Error> {
        let key = self.key(credentials);
        if let Some(token) = self.tokens.lock().get(&key) {
            return Ok(Some(token.clone()));
        }
        let Credentials { name, password } = credentials;
        let request = AuthenticateRequest { name: name.clone(), password: password.clone() };
        match AuthClient::new(store.router.clone()).authenticate(store.call(request)).await {
            Ok(answer) => {
                let token = answer.into_inner().token;
                let mut tokens = self.tokens.lock();
                if tokens.len() >= MAX_TOKENS {
                    tokens.clear();
                }
                tokens.insert(key, token.clone());
                Ok(Some(token))
            }
            Err(status) if status.code() == Code::FailedPrecondition => Ok(None),
            Err(status) => Err(status.into()),
        }
    }

    pub fn forget(&self, credentials: &Credentials) {
        self.tokens.lock().remove(&self.key(credentials));
    }
}
