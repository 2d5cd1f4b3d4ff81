//! Users and roles: the table that every member keeps alike, and this member's own knowledge of who asks.
//!
//! [`table`] is the replicated half: commands in, changed rows and rights out; [`ranges`] are the keys that rights are about. [`tokens`]
//! remembers who signed in, [`jwt`] reads tokens that say it by themselves, [`sign_in`] checks passwords. [`AuthStore`] is where the machine
//! and the API layer meet: one writes, the others read at any time. While authentication is off, a request costs one look at a flag.

mod error;
mod jwt;
mod keys;
mod ranges;
mod sign_in;
mod table;
mod tokens;

pub use error::AuthError;
pub use jwt::Jwt;
pub use keys::JwtMethod;
pub use ranges::KeyIntervalSet;
pub use sign_in::{MAX_PASSWORD_BYTES, SignIn, TokenKind, since_1970};
pub use table::{AccessKind, AuthTable, Change, Identity, ROOT, User};
pub use tokens::{Tokens, entry_of};

use arc_swap::{ArcSwap, Guard};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::sync::watch;

/// Users and roles as applied, and who is signed in.
///
/// Only the state machine publishes a table. It stores `table`, then `on`, then `changes`, so a
/// reader that sees the flag or a notification also sees the table that caused it.
pub struct AuthStore {
    on: AtomicBool,
    table: ArcSwap<AuthTable>,
    /// Who signed in, where tokens are simple ones.
    pub tokens: Tokens,
    changes: watch::Sender<u64>,
}

impl Default for AuthStore {
    fn default() -> Self {
        Self { on: AtomicBool::new(false), table: ArcSwap::default(), tokens: Tokens::default(), changes: watch::Sender::new(0) }
    }
}

impl AuthStore {
    /// Whether authentication is on; everybody may do everything while it is not.
    pub fn is_on(&self) -> bool {
        self.on.load(Ordering::Acquire)
    }

    /// The newest table.
    pub fn table(&self) -> Guard<Arc<AuthTable>> {
        self.table.load()
    }

    /// The table's revision, each time it changes.
    pub fn changes(&self) -> watch::Receiver<u64> {
        self.changes.subscribe()
    }

    /// Puts a newer table in place. Only who applies the log may call this.
    pub fn publish(&self, table: AuthTable) {
        let (on, revision) = (table.is_enabled(), table.revision());
        self.table.store(Arc::new(table));
        self.on.store(on, Ordering::Release);
        if !on {
            self.tokens.clear();
        }
        self.changes.send_replace(revision);
    }
}
