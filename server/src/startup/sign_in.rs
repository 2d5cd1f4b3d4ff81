//! How users sign in, from flags: key files are read here, once.

use crate::auth::{Jwt, SignIn, TokenKind};
use crate::config::{AuthToken, Config};
use crate::exit::ExitError;
use quorate_cli::exit_code;
use std::path::PathBuf;

/// Reads the settings of signing in.
///
/// # Errors
/// Exit code 1 when a key file cannot be read, or its key does not fit.
pub(super) fn sign_in(config: &Config) -> Result<SignIn, ExitError> {
    let read = |path: &Option<PathBuf>| {
        let file = |path: &PathBuf| {
            std::fs::read(path)
                .map_err(|e| ExitError::new(exit_code::FAILED, format!("--auth-token: cannot read {}: {e}", path.display())))
        };
        path.as_ref().map(file).transpose()
    };
    let tokens = match &config.auth_token {
        AuthToken::None => TokenKind::None,
        AuthToken::Simple { ttl } => TokenKind::Simple { ttl: *ttl },
        AuthToken::Jwt { method, public_key, private_key, ttl } => {
            let (public, private) = (read(public_key)?, read(private_key)?);
            let jwt = Jwt::new(*method, public.as_deref(), private.as_deref(), *ttl);
            TokenKind::Signed(Box::new(jwt.map_err(|e| ExitError::new(exit_code::FAILED, format!("--auth-token: {e}")))?))
        }
    };
    let mut sign_in = SignIn::new(tokens, config.client_tls.cert_auth, config.bcrypt_cost);
    sign_in.unix_clients_are_root = config.unix_clients_are_root;
    sign_in.root_password_setting = config.root_password.as_ref().map(|password| password.setting);
    Ok(sign_in)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Parsed;
    use std::ffi::OsString;

    /// A CA alone demands certificates; their names are users only with --client-cert-auth.
    #[test]
    fn certificates_are_users_when_asked_for() {
        const SERVED: [&str; 4] = [
            "--listen-client-urls=https://127.0.0.1:1",
            "--advertise-client-urls=https://127.0.0.1:1",
            "--cert-file=c",
            "--key-file=k",
        ];
        let env = std::iter::empty::<(OsString, OsString)>;
        for (flags, users) in [
            (&[][..], false),
            (&["--trusted-ca-file=ca"][..], false),
            (&["--client-cert-auth"][..], true),
            (&["--trusted-ca-file=ca", "--client-cert-auth"][..], true),
            (&["--trusted-ca-file=ca", "--client-cert-auth=false"][..], false),
        ] {
            let args = SERVED.iter().chain(flags).map(OsString::from);
            let Ok(Parsed::Run(config, _)) = Config::from_env_and_args(args, env(), |_| unreachable!("no file"), || None) else {
                panic!("{flags:?} start no server")
            };
            assert_eq!(sign_in(&config).map(|sign_in| sign_in.certificates).ok(), Some(users), "{flags:?}");
        }
    }
}
