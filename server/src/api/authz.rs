//! Who asks: from what a call shows to a user, and what each method demands of one.
//!
//! In: a token among the metadata (`token`, or `authorization` as HTTP has it), or the name in the connection's certificate. Out: an
//! [`Identity`] that the table of users and roles judges, here for reads and for what is no key, by the machine for what changes keys.
//! Whoever shows a token that is not good is refused, certificate or not.

use std::sync::Arc;

use tonic::Status;

use super::{ApiContext, Method, call_info::CallInfo, status::ApiError};
use crate::auth::{AccessKind, Identity, entry_of};
use crate::lease::LeaseTable;
use crate::mvcc::ReadError;
use crate::net::Remote;

/// What a caller shows to prove who they are; nothing when they show nothing, or nobody asked. Cheap to clone.
#[derive(Clone, Default)]
pub struct Caller {
    credentials: Option<Arc<Credentials>>,
    /// The call is a read that its client retries after a rejection.
    pub(super) retries_read: bool,
    /// The call is marked as one of `quoratectl migrate`.
    pub(super) is_migration: bool,
}

enum Credentials {
    Token(String),
    CommonName(String),
    UnixSocket,
    /// The member's own backup agent, which is always root.
    Child,
}

impl Caller {
    /// Takes a call's token, or else its certificate's name, or else the kind of its socket.
    pub fn of(call: CallInfo<'_>) -> Caller {
        let metadata = call.metadata;
        let token = metadata.get("token").or_else(|| metadata.get("authorization"));
        if let Some(token) = token {
            let token = String::from_utf8_lossy(token.as_encoded_bytes());
            let token = token.strip_prefix("Bearer ").unwrap_or(&token).to_owned();
            return Caller { credentials: Some(Arc::new(Credentials::Token(token))), ..Caller::default() };
        }
        let name = call.client.and_then(|client| client.common_name.clone());
        let by_socket = call.client.and_then(|client| match client.remote {
            Remote::Tcp(_) => None,
            Remote::Unix => Some(Credentials::UnixSocket),
            Remote::Child => Some(Credentials::Child),
        });
        let credentials = name.map(Credentials::CommonName).or(by_socket).map(Arc::new);
        Caller { credentials, ..Caller::default() }
    }
}

/// What a method demands while authentication is on.
enum RequiredRole {
    /// Nothing here: whoever carries the request out knows what it asks for.
    Later,
    /// To say who asks.
    User,
    /// The role root.
    Root,
}

fn demand(method: Method) -> RequiredRole {
    use Method as M;
    match method {
        M::Range | M::RangeStream | M::Put | M::DeleteRange | M::Txn | M::Watch => RequiredRole::Later,
        M::LeaseKeepAlive | M::LeaseLeases | M::Alarm => RequiredRole::Later,
        M::LeaseGrant | M::LeaseRevoke | M::LeaseTimeToLive | M::MemberList | M::MaintenanceStatus => RequiredRole::User,
        M::Compact | M::MemberAdd | M::MemberRemove | M::MemberUpdate | M::MemberPromote => RequiredRole::Root,
        M::Defragment | M::Hash | M::HashKv | M::Snapshot | M::MoveLeader | M::Downgrade => RequiredRole::Root,
        M::Deltas | M::Stored | M::Ancestry | M::Hold | M::Import | M::Replay | M::Takeover | M::Usage | M::Activity => {
            RequiredRole::Root
        }
        // Judged when they are applied, or by whom they are about.
        M::AuthEnable | M::AuthDisable | M::AuthStatus | M::Authenticate => RequiredRole::Later,
        M::UserAdd | M::UserGet | M::UserList | M::UserDelete | M::UserChangePassword => RequiredRole::Later,
        M::UserGrantRole | M::UserRevokeRole | M::RoleAdd | M::RoleGet | M::RoleList => RequiredRole::Later,
        M::RoleDelete | M::RoleGrantPermission | M::RoleRevokePermission => RequiredRole::Later,
        // Made of reads, puts and deletions in the caller's name.
        M::Lock | M::Unlock | M::Campaign | M::Proclaim | M::Leader | M::Observe | M::Resign => RequiredRole::Later,
        M::HealthCheck | M::HealthList | M::HealthWatch => RequiredRole::Later,
    }
}

/// A read that was allowed: the revision of users and roles by which it was, or 0 when nobody asked.
pub struct AuthRevision(u64);

impl ApiContext {
    /// Returns true if requests must be authorized. Every shortcut around [`ApiContext::identity`] checks this.
    pub fn requires_identity(&self) -> bool {
        self.context.sign_in.is_required(self.context.shared.auth())
    }

    /// Returns true if this member requires an identity, and no client can have one.
    pub fn is_locked_out(&self) -> bool {
        self.context.sign_in.lockout(self.context.shared.auth()).is_some()
    }

    /// Returns the identity of an anonymous caller, or an error if this member has a root password.
    ///
    /// The table of users cannot decide that: authentication may be disabled when it checks the request.
    fn anonymous(&self) -> Result<Identity, ApiError> {
        self.context.sign_in.root_password_setting.map_or_else(|| Ok(Identity::default()), |_| Err(ApiError::UserEmpty))
    }

    /// Returns the caller's identity. A caller is anonymous without credentials, or while authentication is disabled.
    pub async fn identity(&self, caller: &Caller) -> Result<Identity, ApiError> {
        let (realm, sign_in) = (self.context.shared.auth(), &self.context.sign_in);
        if !realm.is_on() {
            // Backups continue during a lockout.
            let is_agent = matches!(caller.credentials.as_deref(), Some(Credentials::Child));
            return if is_agent { Ok(Identity::default()) } else { self.anonymous() };
        }
        let token = match caller.credentials.as_deref() {
            Some(Credentials::Token(token)) => token,
            Some(Credentials::CommonName(name)) if sign_in.certificates => {
                return Ok(Identity { user: name.as_str().into(), revision: realm.table().revision() });
            }
            Some(Credentials::UnixSocket) if sign_in.unix_clients_are_root => {
                return Ok(Identity { user: "root".into(), revision: realm.table().revision() });
            }
            Some(Credentials::Child) => return Ok(Identity { user: "root".into(), revision: realm.table().revision() }),
            _ => return self.anonymous(),
        };
        if let Some(who) = sign_in.identity(realm, token) {
            return Ok(who);
        }
        // Another member may have applied the sign-in, and answered, before this one.
        if entry_of(token).is_some_and(|entry| entry > self.context.shared.applied_index()) {
            Box::pin(self.barrier()).await?;
            if let Some(who) = sign_in.identity(realm, token) {
                return Ok(who);
            }
        }
        Err(ApiError::InvalidAuthToken)
    }

    /// Refuses whoever does not meet a method's demand.
    pub async fn judge(&self, method: Method, caller: &Caller) -> Result<(), Status> {
        match demand(method) {
            RequiredRole::Later => Ok(()),
            RequiredRole::User => Ok(self.require_user(caller).await.map(drop)?),
            RequiredRole::Root => self.require_root(caller).await,
        }
    }

    /// Who asks; refuses whoever does not say it.
    pub async fn require_user(&self, caller: &Caller) -> Result<Identity, ApiError> {
        let who = self.identity(caller).await?;
        if who == Identity::default() && self.context.shared.auth().is_on() { Err(ApiError::UserEmpty) } else { Ok(who) }
    }

    /// Refuses whoever lacks the role root.
    pub async fn require_root(&self, caller: &Caller) -> Result<(), Status> {
        let who = self.identity(caller).await?;
        Ok(self.context.shared.auth().table().permits_all(&who).map_err(ApiError::from)?)
    }

    /// Returns an error unless `caller` has the permission `right` on every key attached to
    /// `leases`. Always succeeds if no identity is required.
    pub async fn authorize_lease_keys(&self, caller: &Caller, right: AccessKind, leases: &[i64]) -> Result<(), Status> {
        let realm = self.context.shared.auth();
        if !self.requires_identity() {
            return Ok(());
        }
        let who = self.require_user(caller).await?;
        let table = realm.table();
        if table.permits_all(&who).is_ok() {
            return Ok(());
        }
        for id in leases {
            let mut permitted = Ok(());
            let read = LeaseTable::for_each_key(&self.context.store, *id, |key| {
                permitted = permitted.clone().and_then(|()| table.permits(&who, right, &key, &[]));
                Ok(())
            });
            read.map_err(|error: ReadError| Status::unknown(error.to_string()))?;
            permitted.map_err(ApiError::from)?;
        }
        Ok(())
    }

    /// Refuses whoever may not read all of the ranges, each a key and a range end. To be asked before a read; what it gives is for
    /// [`ApiContext::still_allowed`] after it.
    pub async fn allow_reads<'a>(
        &self,
        caller: &Caller,
        ranges: impl IntoIterator<Item = (&'a [u8], &'a [u8])>,
    ) -> Result<AuthRevision, Status> {
        let realm = self.context.shared.auth();
        if !self.requires_identity() {
            return Ok(AuthRevision(0));
        }
        let who = self.identity(caller).await?;
        let table = realm.table();
        for (key, range_end) in ranges {
            table.permits(&who, AccessKind::Read, key, range_end).map_err(ApiError::from)?;
        }
        Ok(AuthRevision(who.revision))
    }

    /// Refuses to show what was read when users or roles changed meanwhile: it may be of after the change.
    pub fn still_allowed(&self, allowed: &AuthRevision) -> Result<(), ApiError> {
        let changed = allowed.0 != 0 && allowed.0 != self.context.shared.auth().table().revision();
        if changed { Err(ApiError::AuthOldRevision) } else { Ok(()) }
    }
}
