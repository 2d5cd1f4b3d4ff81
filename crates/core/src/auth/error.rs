//! Why a sign-in or a change of users is refused.

/// A refusal. The table is as it was.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AuthError {
    /// Authentication cannot be enabled without the user root.
    #[error("root user does not exist")]
    NoRootUser,
    /// Nor while root lacks its role.
    #[error("root user does not have root role")]
    NoRootRole,
    #[error("user name already exists")]
    UserExists,
    /// Also: nobody has said who asks.
    #[error("user name is empty")]
    UserEmpty,
    #[error("user name not found")]
    UserNotFound,
    #[error("role name already exists")]
    RoleExists,
    #[error("role name not found")]
    RoleNotFound,
    #[error("role name is empty")]
    RoleEmpty,
    #[error("authentication failed, invalid user ID or password")]
    Failed,
    /// A password for a user who has none.
    #[error("authentication failed, password was given for no password user")]
    NoPassword,
    /// bcrypt would not read all of it.
    #[error("password length exceeds 72 bytes")]
    PasswordTooLong,
    #[error("permission not given")]
    PermissionNotGiven,
    #[error("permission denied")]
    Denied,
    #[error("role is not granted to the user")]
    RoleNotGranted,
    #[error("permission is not granted to the role")]
    PermissionNotGranted,
    #[error("authentication is not enabled")]
    NotEnabled,
    /// The token is of nobody, or its time is over.
    #[error("invalid auth token")]
    InvalidToken,
    /// What would lock everybody out, or a range that holds no key.
    #[error("invalid auth management")]
    InvalidManagement,
    /// Signed tokens can be checked here and not made: there is no private key.
    #[error("token signing attempted with verify-only key")]
    VerifyOnly,
    /// Users or roles changed since the caller was looked at.
    #[error("revision of auth store is old")]
    OldRevision,
}
