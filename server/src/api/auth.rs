//! `etcdserverpb.Auth`: switching authentication on and off, signing in, users and roles.
//!
//! In: client messages. Out: commands of the log, and what the table of users and roles says. Passwords end here: the log holds their
//! hashes. Who may do what is decided where it is done: the state machine judges changes, this module what is read.

use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use quorate_proto::{authpb, entry, etcdserverpb as pb};
use rand::RngExt;
use rand::distr::Alphabetic;
use tonic::{Request, Response, Status};

use super::authz::Caller;
use super::context::{LearnerPolicy, mismatched};
use super::status::{ApiError, apply_status};
use super::{ApiContext, Method};
use crate::auth::{AuthError, AuthTable, Identity, ROOT, TokenKind, since_1970};
use crate::state::{ApplyError, ApplyResult, op_name};
use entry::auth::Op;

/// Letters in the secret part of a simple token, as in etcd: some 91 bits.
const SECRET: usize = 16;

/// The service.
pub struct Auth(pub Arc<ApiContext>);

fn refuses<M>(_: &M) -> LearnerPolicy {
    LearnerPolicy::Refuses
}

/// The service; the methods in the table change users and roles by one command, and answer with a header alone.
macro_rules! service {
    ($($method:ident, $name:ident, $request:ident, $response:ident => $op:expr;)*) => {
        #[tonic::async_trait]
        impl pb::auth_server::Auth for Auth {
            $(async fn $method(&self, request: Request<pb::$request>) -> Result<Response<pb::$response>, Status> {
                let work = |request, caller| async move { Ok(pb::$response { header: Some(change(&self.0, caller, ($op)(request)).await?) }) };
                self.0.unary(Method::$name, request, refuses, work).await
            })*

            async fn auth_disable(&self, request: Request<pb::AuthDisableRequest>) -> Result<Response<pb::AuthDisableResponse>, Status> {
                self.0.unary(Method::AuthDisable, request, refuses, |_, caller| disable(&self.0, caller)).await
            }

            async fn role_grant_permission(
                &self,
                request: Request<pb::AuthRoleGrantPermissionRequest>,
            ) -> Result<Response<pb::AuthRoleGrantPermissionResponse>, Status> {
                let work = |request: pb::AuthRoleGrantPermissionRequest, caller| async {
                    let perm = request.perm.map(permission).transpose()?;
                    let op = Op::RoleGrantPermission(entry::RoleGrantPermission { role: request.name, perm });
                    Ok(pb::AuthRoleGrantPermissionResponse { header: Some(change(&self.0, caller, op).await?) })
                };
                self.0.unary(Method::RoleGrantPermission, request, refuses, work).await
            }

            async fn user_add(&self, request: Request<pb::AuthUserAddRequest>) -> Result<Response<pb::AuthUserAddResponse>, Status> {
                let work = |request: pb::AuthUserAddRequest, caller: Caller| async move {
                    let no_password = request.options.is_some_and(|options| options.no_password);
                    let password_hash = match no_password {
                        true => Bytes::new(),
                        false => hashed(&self.0, &caller, request.password).await?,
                    };
                    let op = Op::UserAdd(entry::UserAdd { name: request.name, password_hash, no_password });
                    Ok(pb::AuthUserAddResponse { header: Some(change(&self.0, caller, op).await?) })
                };
                self.0.unary(Method::UserAdd, request, refuses, work).await
            }

            async fn user_change_password(
                &self,
                request: Request<pb::AuthUserChangePasswordRequest>,
            ) -> Result<Response<pb::AuthUserChangePasswordResponse>, Status> {
                let work = |request: pb::AuthUserChangePasswordRequest, caller: Caller| async move {
                    // Whoever has no password to give may give its hash.
                    let password_hash = match request.password.is_empty() {
                        true => STANDARD.decode(request.hashed_password).map_err(|_| ApiError::NoPasswordUser)?.into(),
                        false => hashed(&self.0, &caller, request.password).await?,
                    };
                    let op = Op::UserChangePassword(entry::UserChangePassword { name: request.name, password_hash });
                    Ok(pb::AuthUserChangePasswordResponse { header: Some(change(&self.0, caller, op).await?) })
                };
                self.0.unary(Method::UserChangePassword, request, refuses, work).await
            }

            async fn auth_status(&self, request: Request<pb::AuthStatusRequest>) -> Result<Response<pb::AuthStatusResponse>, Status> {
                self.0.unary(Method::AuthStatus, request, refuses, |_, caller| status(&self.0, caller)).await
            }

            async fn authenticate(&self, request: Request<pb::AuthenticateRequest>) -> Result<Response<pb::AuthenticateResponse>, Status> {
                self.0.unary(Method::Authenticate, request, refuses, |request, _| sign_in(&self.0, request)).await
            }

            async fn user_get(&self, request: Request<pb::AuthUserGetRequest>) -> Result<Response<pb::AuthUserGetResponse>, Status> {
                let work = |request: pb::AuthUserGetRequest, caller| async move {
                    let roles = look(&self.0, caller, |table, who| {
                        table.permits_user(who, &request.name)?;
                        Ok(table.user(&request.name).ok_or(AuthError::UserNotFound)?.roles().to_vec())
                    });
                    Ok(pb::AuthUserGetResponse { roles: roles.await?, header: Some(self.0.header_now()) })
                };
                self.0.unary(Method::UserGet, request, refuses, work).await
            }

            async fn user_list(&self, request: Request<pb::AuthUserListRequest>) -> Result<Response<pb::AuthUserListResponse>, Status> {
                let work = |_, caller| async {
                    let names = |table: &AuthTable| table.users().map(|name| name.to_string()).collect();
                    let users = look(&self.0, caller, |table, who| table.permits_all(who).map(|()| names(table))).await?;
                    Ok(pb::AuthUserListResponse { header: Some(self.0.header_now()), users })
                };
                self.0.unary(Method::UserList, request, refuses, work).await
            }

            async fn role_get(&self, request: Request<pb::AuthRoleGetRequest>) -> Result<Response<pb::AuthRoleGetResponse>, Status> {
                let work = |request: pb::AuthRoleGetRequest, caller| async move {
                    let perm = look(&self.0, caller, |table, who| {
                        table.permits_role(who, &request.role)?;
                        let permissions = table.role(&request.role).ok_or(AuthError::RoleNotFound)?;
                        Ok(if request.role == ROOT { vec![everything()] } else { permissions.iter().map(shown).collect() })
                    });
                    Ok(pb::AuthRoleGetResponse { perm: perm.await?, header: Some(self.0.header_now()) })
                };
                self.0.unary(Method::RoleGet, request, refuses, work).await
            }

            async fn role_list(&self, request: Request<pb::AuthRoleListRequest>) -> Result<Response<pb::AuthRoleListResponse>, Status> {
                let work = |_, caller| async {
                    let names = |table: &AuthTable| table.roles().map(|name| name.to_string()).collect();
                    let roles = look(&self.0, caller, |table, who| table.permits_all(who).map(|()| names(table))).await?;
                    Ok(pb::AuthRoleListResponse { header: Some(self.0.header_now()), roles })
                };
                self.0.unary(Method::RoleList, request, refuses, work).await
            }
        }
    };
}

service! {
    auth_enable, AuthEnable, AuthEnableRequest, AuthEnableResponse => |_| Op::Enable(true);
    user_delete, UserDelete, AuthUserDeleteRequest, AuthUserDeleteResponse =>
        |r: pb::AuthUserDeleteRequest| Op::UserDelete(entry::UserDelete { name: r.name });
    user_grant_role, UserGrantRole, AuthUserGrantRoleRequest, AuthUserGrantRoleResponse =>
        |r: pb::AuthUserGrantRoleRequest| Op::UserGrantRole(entry::UserGrantRole { user: r.user, role: r.role });
    user_revoke_role, UserRevokeRole, AuthUserRevokeRoleRequest, AuthUserRevokeRoleResponse =>
        |r: pb::AuthUserRevokeRoleRequest| Op::UserRevokeRole(entry::UserRevokeRole { user: r.name, role: r.role });
    role_add, RoleAdd, AuthRoleAddRequest, AuthRoleAddResponse =>
        |r: pb::AuthRoleAddRequest| Op::RoleAdd(entry::RoleAdd { name: r.name });
    role_delete, RoleDelete, AuthRoleDeleteRequest, AuthRoleDeleteResponse =>
        |r: pb::AuthRoleDeleteRequest| Op::RoleDelete(entry::RoleDelete { name: r.role });
    role_revoke_permission, RoleRevokePermission, AuthRoleRevokePermissionRequest, AuthRoleRevokePermissionResponse =>
        |r: pb::AuthRoleRevokePermissionRequest| {
            Op::RoleRevokePermission(entry::RoleRevokePermission { role: r.role, key: r.key, range_end: r.range_end })
        };
}

/// Reports whether authentication is enabled. As in etcd, this needs no user.
async fn status(ctx: &ApiContext, caller: Caller) -> Result<pb::AuthStatusResponse, Status> {
    ctx.barrier().await?;
    match ctx.identity(&caller).await {
        Ok(_) | Err(ApiError::UserEmpty) => {}
        Err(error) => return Err(error.into()),
    }
    let table = ctx.context.shared.auth().table();
    Ok(pb::AuthStatusResponse { header: Some(ctx.header_now()), enabled: table.is_enabled(), auth_revision: table.revision() })
}

/// Disables authentication, unless this member has a root password and could then serve no client.
async fn disable(ctx: &ApiContext, caller: Caller) -> Result<pb::AuthDisableResponse, Status> {
    if let Some(setting) = ctx.context.sign_in.root_password_setting {
        ctx.require_root(&caller).await?;
        return Err(Status::failed_precondition(format!(
            "authentication stays enabled, because this member has {setting} and never serves an anonymous client. To disable \
             it, first restart every member without that setting"
        )));
    }
    Ok(pb::AuthDisableResponse { header: Some(change(ctx, caller, Op::Disable(true)).await?) })
}

/// What the role root permits, in etcd's notation.
fn everything() -> authpb::Permission {
    let range_end = Bytes::from_static(b"\0");
    authpb::Permission { perm_type: authpb::permission::Type::Readwrite.into(), key: Bytes::new(), range_end }
}

fn shown(permission: &entry::Permission) -> authpb::Permission {
    let (key, range_end) = (permission.key.clone(), permission.range_end.clone());
    authpb::Permission { perm_type: permission.kind, key, range_end }
}

fn permission(given: authpb::Permission) -> Result<entry::Permission, ApiError> {
    // Unknown kinds are refused, since an entry must mean the same to members of every version.
    let kind = entry::PermissionKind::try_from(given.perm_type).map_err(|_| ApiError::InvalidAuthManagement)?;
    Ok(entry::Permission { kind: kind.into(), key: given.key, range_end: given.range_end })
}

/// Looks at the table as it is in the cluster, in the caller's name.
async fn look<T>(
    ctx: &ApiContext,
    caller: Caller,
    at: impl FnOnce(&AuthTable, &Identity) -> Result<T, AuthError>,
) -> Result<T, Status> {
    ctx.barrier().await?;
    let who = ctx.identity(&caller).await?;
    Ok(at(&ctx.context.shared.auth().table(), &who).map_err(ApiError::from)?)
}

/// What is kept of a new password. It costs time, which only who may change users can ask for.
async fn hashed(ctx: &ApiContext, caller: &Caller, password: String) -> Result<Bytes, Status> {
    if ctx.requires_identity() {
        ctx.barrier().await?;
        ctx.require_root(caller).await?;
    }
    let sign_in = ctx.context.sign_in.clone();
    Ok(in_turn(async move { sign_in.hash(password).await }).await?.map_err(ApiError::from)?)
}

/// Runs password hashing in the connection's queue of logins.
async fn in_turn<T: Send + 'static>(hashing: impl Future<Output = T> + Send + 'static) -> Result<T, ApiError> {
    quorate_http2::admission::run_login(hashing).await.map_err(|_| ApiError::Stopped)
}

/// Has a change carried out.
async fn change(ctx: &ApiContext, caller: Caller, op: Op) -> Result<pb::ResponseHeader, Status> {
    let op = entry::command::Op::Auth(entry::Auth { op: Some(op) });
    let command = op_name(&op);
    match ctx.propose(&caller, op).await? {
        (ApplyResult::Done, header) => {
            tracing::info!(command, "changed users and roles");
            Ok(header)
        }
        _ => Err(Status::internal(format!("{command} was answered with an outcome of another kind"))),
    }
}

/// Gives a token for a password. When users or roles change meanwhile, the password is checked again: it may be another.
async fn sign_in(ctx: &ApiContext, request: pb::AuthenticateRequest) -> Result<pb::AuthenticateResponse, Status> {
    ctx.barrier().await?;
    let sign_in = &ctx.context.sign_in;
    loop {
        let table = ctx.context.shared.auth().table().clone();
        if !table.is_enabled() {
            return Err(ApiError::AuthNotEnabled.into());
        }
        let user = table.user(&request.name).ok_or(ApiError::AuthFailed)?;
        let hash = user.password_hash().ok_or(ApiError::NoPasswordUser)?.clone();
        let (hasher, password) = (sign_in.clone(), request.password.clone());
        if !in_turn(async move { hasher.matches(password, hash).await }).await? {
            tracing::warn!(user = request.name, "a user gave a wrong password");
            return Err(ApiError::AuthFailed.into());
        }
        let revision = table.revision();
        match &sign_in.tokens {
            TokenKind::None => return Err(ApiError::AuthFailed.into()),
            TokenKind::Signed(jwt) => {
                let who = Identity { user: request.name.as_str().into(), revision };
                let token = jwt.sign_in(&who, since_1970()).map_err(ApiError::from)?;
                if ctx.context.shared.auth().table().revision() == revision {
                    return Ok(pb::AuthenticateResponse { header: Some(ctx.header_now()), token });
                }
            }
            TokenKind::Simple { .. } => {
                let token = rand::rng().sample_iter(Alphabetic).take(SECRET).map(char::from).collect();
                let op = Op::Authenticate(entry::Authenticate { name: request.name.clone(), token });
                let op = entry::command::Op::Auth(entry::Auth { op: Some(op) });
                let answer = ctx.ask_for(String::new(), revision, op).await?;
                match answer.result {
                    Ok(ApplyResult::SignedIn(token)) => {
                        return Ok(pb::AuthenticateResponse { header: Some(ctx.header(answer.revision)), token });
                    }
                    Ok(_) => return Err(mismatched(Method::Authenticate)),
                    Err(ApplyError::Auth(AuthError::OldRevision)) => {}
                    Err(error) => return Err(apply_status(error)),
                }
            }
        }
    }
}
