//! The machine's part in users and roles: who may have a command carried out, and the commands that change them.
//!
//! A command is checked here again, after every change that was agreed on before it: whoever asked was looked at by a member that may not
//! have known of them yet. Commands that need no key are judged by the member that takes them.

use super::{ApplyFailure, StateMachine, digest};
use crate::auth::{AccessKind, AuthError, AuthTable, Identity};
use crate::lease::LeaseTable;
use crate::state::feature_level::AUTH_LEVEL;
use crate::state::outcome::ApplyResult;
use crate::types::LeaseId;
use quorate_proto::entry::{self, auth, command::Op, op};

impl From<AuthError> for ApplyFailure {
    fn from(e: AuthError) -> Self {
        ApplyFailure::Refused(e.into())
    }
}

impl StateMachine {
    /// Whether someone may have a command carried out.
    pub(super) fn allow(&self, who: &Identity, op: &Op) -> Result<(), ApplyFailure> {
        let table = self.shared.auth.table();
        let rights = PermissionCheck { machine: self, table: &table, who };
        match op {
            Op::Put(put) => rights.put(put),
            Op::DeleteRange(delete) => rights.delete(delete),
            Op::Txn(txn) => rights.txn(txn),
            Op::Range(range) => rights.read(&range.key, &range.range_end),
            Op::LeaseRevoke(revoke) => revoke.ids.iter().try_for_each(|id| rights.lease(*id)),
            // Whoever signs in is nobody yet.
            Op::Auth(entry::Auth { op: Some(auth::Op::Authenticate(_)) }) => Ok(()),
            Op::Auth(_) => Ok(table.permits_all(who)?),
            Op::Compact(_) | Op::LeaseGrant(_) | Op::Alarm(_) | Op::Downgrade(_) => Ok(()),
            // The cluster's own.
            Op::LeaseCheckpoint(_) | Op::MemberAttributes(_) | Op::ClusterVersion(_) => Ok(()),
            Op::Fence(_) | Op::HashCheck(_) | Op::DigestBegin(_) => Ok(()),
            // Judged by the member that was asked; there are no users yet where a state is taken up.
            Op::Import(_) | Op::LeaseHold(_) | Op::Takeover(_) => Ok(()),
        }
    }

    /// Carries out a command about users and roles. `checked` is the revision at which a password was found right.
    pub(super) fn change_users(&mut self, index: u64, command: auth::Op, checked: u64) -> Result<ApplyResult, ApplyFailure> {
        // A stored log of that level must replay with the same result.
        if self.shared.feature_level() < AUTH_LEVEL {
            return Err(AuthError::NotEnabled.into());
        }
        let realm = &self.shared.auth;
        let mut table = AuthTable::clone(&realm.table());
        if let auth::Op::Authenticate(sign_in) = &command {
            if !table.is_enabled() {
                return Err(AuthError::NotEnabled.into());
            }
            if checked != table.revision() {
                return Err(AuthError::OldRevision.into());
            }
            table.user(&sign_in.name).and_then(|user| user.password_hash()).ok_or(AuthError::Failed)?;
            return Ok(ApplyResult::SignedIn(realm.tokens.sign_in(index, &sign_in.token, &sign_in.name)));
        }
        let signed_out = match &command {
            auth::Op::UserDelete(delete) => Some(delete.name.clone()),
            auth::Op::UserChangePassword(change) => Some(change.name.clone()),
            _ => None,
        };
        for (key, row) in table.change(command)? {
            self.position.digest = digest::row(self.position.digest, &key, row.as_deref());
            self.store.put_sys(key, row);
        }
        realm.publish(table);
        if let Some(user) = signed_out {
            realm.tokens.sign_out(&user);
        }
        Ok(ApplyResult::Done)
    }
}

/// One caller's rights at one moment.
struct PermissionCheck<'a> {
    machine: &'a StateMachine,
    table: &'a AuthTable,
    who: &'a Identity,
}

impl PermissionCheck<'_> {
    fn read(&self, key: &[u8], range_end: &[u8]) -> Result<(), ApplyFailure> {
        Ok(self.table.permits(self.who, AccessKind::Read, key, range_end)?)
    }

    fn write(&self, key: &[u8], range_end: &[u8]) -> Result<(), ApplyFailure> {
        Ok(self.table.permits(self.who, AccessKind::Write, key, range_end)?)
    }

    /// What hangs on a lease goes with it: who may end it, or hang a key on it, may write all keys that do already.
    fn lease(&self, id: LeaseId) -> Result<(), ApplyFailure> {
        if id == 0 || self.table.permits_all(self.who).is_ok() {
            return Ok(());
        }
        LeaseTable::for_each_key(&self.machine.store, id, |key| self.write(&key, &[]))
    }

    fn put(&self, put: &entry::Put) -> Result<(), ApplyFailure> {
        self.write(&put.key, &[])?;
        self.lease(put.lease)?;
        if put.prev_kv { self.read(&put.key, &[]) } else { Ok(()) }
    }

    fn delete(&self, delete: &entry::DeleteRange) -> Result<(), ApplyFailure> {
        self.write(&delete.key, &delete.range_end)?;
        if delete.prev_kv { self.read(&delete.key, &delete.range_end) } else { Ok(()) }
    }

    /// Everything on either branch, and in transactions within: which way it goes would tell of keys, too.
    fn txn(&self, txn: &entry::Txn) -> Result<(), ApplyFailure> {
        txn.compare.iter().try_for_each(|compare| self.read(&compare.key, &compare.range_end))?;
        txn.success.iter().chain(&txn.failure).try_for_each(|op| match &op.op {
            Some(op::Op::Range(range)) => self.read(&range.key, &range.range_end),
            Some(op::Op::Put(put)) => self.put(put),
            Some(op::Op::DeleteRange(delete)) => self.delete(delete),
            Some(op::Op::Txn(inner)) => self.txn(inner),
            None => Ok(()),
        })
    }
}
