//! Simple tokens: who signed in, and when each was last here. They live in memory; a member that starts anew knows none.
//!
//! In: sign-ins as the log applies them, so that a token counts on every member. Out: whose a token is. Its time starts anew with each
//! use on this member, and is looked at when somebody asks, by the clock of whoever asks: applying knows no clock.

use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Tokens at one time. A sign-in costs a password's check, so it takes purpose to come near; the oldest go then.
const MOST: usize = 100_000;
/// Expired tokens are looked for no more often than this.
const SWEEP: Duration = Duration::from_secs(1);

struct Token {
    user: Arc<str>,
    /// `None`: not seen by a clock yet.
    used: Option<Instant>,
}

#[derive(Default)]
struct Inner {
    /// By the entry that signed the user in, and the secret part.
    tokens: BTreeMap<(u64, Box<str>), Token>,
    /// Entries up to this one are of before this member served.
    past: u64,
    swept: Option<Instant>,
}

/// Every simple token this member takes.
#[derive(Default)]
pub struct Tokens(Mutex<Inner>);

/// The entry and the secret part of a token. It ends in the index, by which a member knows whether it may have missed it.
fn parts(token: &str) -> Option<(u64, &str)> {
    let (secret, index) = token.split_once('.')?;
    Some((index.parse().ok()?, secret))
}

/// The entry that made a token, as far as it is one.
pub fn entry_of(token: &str) -> Option<u64> {
    parts(token).map(|(index, _)| index)
}

impl Tokens {
    /// Signs a user in by the entry at `index`; gives the token.
    pub fn sign_in(&self, index: u64, secret: &str, user: &str) -> String {
        let mut inner = self.0.lock();
        if index > inner.past {
            if inner.tokens.len() >= MOST {
                inner.tokens.pop_first();
            }
            inner.tokens.insert((index, secret.into()), Token { user: user.into(), used: None });
        }
        format!("{secret}.{index}")
    }

    /// Whose token it is. Using it gives it `ttl` from `now` on.
    pub fn user(&self, token: &str, now: Instant, ttl: Duration) -> Option<Arc<str>> {
        let (index, secret) = parts(token)?;
        let mut inner = self.0.lock();
        if inner.swept.is_none_or(|at| now.saturating_duration_since(at) >= SWEEP) {
            inner.swept = Some(now);
            inner.tokens.retain(|_, token| now.saturating_duration_since(*token.used.get_or_insert(now)) < ttl);
        }
        let token = inner.tokens.get_mut(&(index, Box::from(secret)))?;
        if now.saturating_duration_since(token.used.unwrap_or(now)) >= ttl {
            return None;
        }
        token.used = Some(now);
        Some(token.user.clone())
    }

    /// Takes a user's tokens away.
    pub fn sign_out(&self, user: &str) {
        self.0.lock().tokens.retain(|_, token| *token.user != *user);
    }

    /// Takes all tokens away.
    pub fn clear(&self) {
        self.0.lock().tokens.clear();
    }

    /// Forgets what entries up to `index` gave out: a log that is replayed brings no token back to life.
    pub fn forget(&self, index: u64) {
        let mut inner = self.0.lock();
        inner.past = index;
        inner.tokens.retain(|(made, _), _| *made > index);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TTL: Duration = Duration::from_secs(10);

    /// A token lives from use to use, is nobody's when its time is over, and can be taken away.
    #[test]
    fn a_tokens_life() {
        let tokens = Tokens::default();
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let user = |token: &str, seconds| tokens.user(token, at(seconds), TTL).map(|user| user.to_string());
        let first = tokens.sign_in(7, "secret", "u");
        assert_eq!((first.as_str(), entry_of(&first)), ("secret.7", Some(7)));
        assert_eq!(user(&first, 100).as_deref(), Some("u"), "its time begins when a clock sees it");
        assert_eq!(user(&first, 109).as_deref(), Some("u"));
        assert_eq!(user(&first, 118).as_deref(), Some("u"));
        assert_eq!(user(&first, 128), None);
        let (second, third) = (tokens.sign_in(8, "a", "u"), tokens.sign_in(8, "b", "v"));
        tokens.sign_out("u");
        assert_eq!((user(&second, 130), user(&third, 130).as_deref()), (None, Some("v")));
        for odd in ["", "b", "b.", ".8", "b.x", "b.9", "b.8.8", "c.8"] {
            assert_eq!(user(odd, 130), None, "{odd:?}");
        }
        tokens.clear();
        assert_eq!(user(&third, 130), None);
    }

    /// One that nobody uses goes when others are asked for, and what a replayed log signs in stays out.
    #[test]
    fn old_tokens_go() {
        let tokens = Tokens::default();
        let start = Instant::now();
        tokens.forget(5);
        let (old, new) = (tokens.sign_in(5, "s", "u"), tokens.sign_in(6, "s", "u"));
        assert_eq!(tokens.user(&old, start, TTL), None);
        assert!(tokens.user(&new, start, TTL).is_some());
        assert_eq!(tokens.user("s.1", start + TTL, TTL), None);
        assert!(tokens.0.lock().tokens.is_empty());
        for index in 0..=MOST as u64 {
            tokens.sign_in(10 + index, "s", "u");
        }
        assert_eq!(tokens.0.lock().tokens.len(), MOST);
    }
}
