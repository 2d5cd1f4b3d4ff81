//! Enables authentication before a member with a root password serves.
//!
//! The member proposes the ordinary commands for that, and after a crash continues from the
//! replicated users and roles. It never changes an existing password.
//!
//! A cluster is new until its first member has published its client URLs, which every member does
//! before it serves. The leader of a new cluster goes first, and the other members wait for it. No
//! member of a new cluster is therefore open if the leader has a password.
//!
//! This runs only at a start. `ApiContext::identity` rejects anonymous clients at all times.

use std::io::Read;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_proto::entry::{self, Command, auth, command::Op};

use crate::auth::{AuthTable, MAX_PASSWORD_BYTES, ROOT, SignIn};
use crate::config::{Config, PasswordSource};
use crate::data_dir::{StoredState, is_new_cluster};
use crate::exit::ExitError;
use crate::node::{NodeHandle, ProposeError};
use quorate_cli::exit_code;

/// Bounds the read of a file that was named by mistake, such as a device.
const MAX_FILE_BYTES: u64 = 4096;
const NOT_UTF8: &str = "is not valid UTF-8";
const RETRY_PAUSE: Duration = Duration::from_millis(10);

/// A valid password. It has no `Debug`, so that no log can show it.
#[derive(Clone)]
pub(super) struct Password {
    setting: &'static str,
    text: String,
}

/// The configured password, if there is one.
pub(super) type PasswordSetting = Option<Password>;

/// Reads the configured password.
///
/// # Errors
/// Fails if the password is unreadable or invalid. The error never contains it.
pub(super) fn read(config: &Config) -> Result<PasswordSetting, ExitError> {
    load(config).map_err(|problem| ExitError::new(exit_code::FAILED, problem))
}

fn load(config: &Config) -> Result<PasswordSetting, String> {
    let Some(password) = &config.root_password else { return Ok(None) };
    let setting = password.setting;
    let text = match &password.source {
        PasswordSource::Value(Some(secret)) => parse(secret.0.clone().into_bytes()),
        PasswordSource::Value(None) => Err(NOT_UTF8.into()),
        PasswordSource::File(path) => {
            let mut bytes = Vec::new();
            let read = std::fs::File::open(path).and_then(|file| file.take(MAX_FILE_BYTES).read_to_end(&mut bytes));
            read.map_err(|error| format!("{setting}: cannot read {}: {error}", path.display()))?;
            parse(bytes).map_err(|problem| format!("in {} {problem}", path.display()))
        }
    };
    let text = text.map_err(|problem| format!("{setting}: the password {problem}"))?;
    Ok(Some(Password { setting, text }))
}

/// Removes a byte-order mark and trailing blank lines. The error completes a sentence about the password.
fn parse(bytes: Vec<u8>) -> Result<String, String> {
    let text = quorate_cli::text::decode(&bytes).map_err(|_| NOT_UTF8)?;
    let (line, rest) = text.split_once(['\r', '\n']).unwrap_or((&text, ""));
    match line {
        _ if !rest.trim().is_empty() => Err("has more than one line".into()),
        "" => Err("is empty; set one, or remove the setting to start without authentication".into()),
        text if text.ends_with(char::is_whitespace) => {
            Err("ends with a space, which is easily missed at sign-in: remove it".into())
        }
        text if text.len() > MAX_PASSWORD_BYTES => Err(format!("is longer than bcrypt's limit of {MAX_PASSWORD_BYTES} bytes")),
        text => Ok(text.to_owned()),
    }
}

/// Returns the next command that enables authentication, or `None` if it is enabled.
fn next_command(table: &AuthTable, password_hash: &Bytes) -> Option<auth::Op> {
    let name = || ROOT.to_owned();
    Some(match table.user(ROOT) {
        _ if table.is_enabled() => return None,
        None => auth::Op::UserAdd(entry::UserAdd { name: name(), password_hash: password_hash.clone(), no_password: false }),
        Some(_) if table.role(ROOT).is_none() => auth::Op::RoleAdd(entry::RoleAdd { name: name() }),
        Some(user) if !user.roles().contains(&name()) => {
            auth::Op::UserGrantRole(entry::UserGrantRole { user: name(), role: name() })
        }
        Some(_) => auth::Op::Enable(true),
    })
}

/// Fails `--check-config` if the start would change who can use the `stored` data.
pub(super) fn check_stored(config: &Config, stored: &StoredState) -> Result<(), ExitError> {
    let Some(password) = config.root_password.as_ref().filter(|_| stored.is_open) else { return Ok(()) };
    let text = format!(
        "{} is set, but the cluster has authentication disabled. A start would enable it and lock out all anonymous clients, or \
         fail if the user root has another password. If that is not intended, remove the setting",
        password.setting
    );
    Err(ExitError::new(exit_code::FAILED, text))
}

impl Password {
    /// Returns false if `table` has a user root with another password, or with none.
    async fn fits(&self, table: &AuthTable, sign_in: &SignIn) -> bool {
        let Some(root) = table.user(ROOT) else { return true };
        sign_in.matches(self.text.clone(), root.password_hash().cloned().unwrap_or_default()).await
    }

    /// Proposes the next command that enables authentication. Returns false if it was not applied.
    async fn advance(&self, node: &NodeHandle, sign_in: &SignIn, hash: &Bytes) -> Result<bool, ExitError> {
        let (shared, setting) = (node.shared(), self.setting);
        let table = Arc::clone(&shared.auth().table());
        let refusal = |reason: &str| {
            ExitError::new(exit_code::FAILED, format!("{setting} is set, but authentication is disabled and {reason}"))
        };
        let Some(op) = next_command(&table, hash) else { return Ok(true) };
        if shared.is_importing() || shared.is_standby() {
            return Err(refusal(
                "this cluster is a copy that gets its users from another one. Start without the setting, and set it after the \
                 hand-over or after the source has enabled authentication",
            ));
        }
        // In a new cluster, only an earlier leader can have created the user.
        if !is_new_cluster(shared, node.store()) && !self.fits(&table, sign_in).await {
            return Err(refusal(
                "the user root has another password, or none. The setting never changes a password. Set it to root's password, \
                 or start without it and run `quoratectl auth enable`, after `quoratectl user passwd root` if needed",
            ));
        }
        let proposed = node.propose(Command { op: Some(Op::Auth(entry::Auth { op: Some(op) })) }).await;
        let is_applied = proposed.is_ok_and(|response| response.result.is_ok());
        if is_applied && shared.auth().is_on() {
            tracing::info!(setting, "enabled authentication with the user root");
        }
        Ok(is_applied)
    }
}

/// Waits until this member has caught up and may publish itself. With a `password`, authentication
/// is enabled by then.
///
/// # Errors
/// Fails if the password cannot be applied, or the member stops.
pub(super) async fn prepare_cluster(node: &NodeHandle, password: &PasswordSetting, sign_in: &SignIn) -> Result<(), ExitError> {
    let (shared, mut hash) = (node.shared(), None);
    loop {
        let has_caught_up = match node.read_barrier().await {
            Err(ProposeError::Stopped) => return Err(ExitError::new(exit_code::DISK, "the member stopped while it was starting")),
            result => result.is_ok(),
        };
        let is_leader = node.status().is_leader;
        if has_caught_up && (is_leader || !is_new_cluster(shared, node.store())) {
            let Some(password) = password.as_ref().filter(|_| !shared.auth().is_on()) else { return Ok(()) };
            let Some(hash) = &hash else {
                let hashed = sign_in.hash(password.text.clone()).await;
                hash =
                    Some(hashed.map_err(|_| {
                        ExitError::new(exit_code::FAILED, format!("{}: cannot hash the password", password.setting))
                    })?);
                // Hashing is slow, so the cluster may have changed.
                continue;
            };
            if password.advance(node, sign_in, hash).await? {
                continue;
            }
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }
}

/// Warns if `password` is not the one of the user root, and then logs each lockout. Runs until the task is aborted.
pub(super) async fn report(node: NodeHandle, password: Password, sign_in: Arc<SignIn>) {
    let realm = node.shared().auth();
    let (mut changes, table) = (realm.changes(), Arc::clone(&realm.table()));
    if !password.fits(&table, &sign_in).await {
        tracing::warn!(
            "{} does not change a password, and the user root has another password. To change it, run `quoratectl user passwd root`",
            password.setting
        );
    }
    while changes.wait_for(|_| !realm.is_on()).await.is_ok() {
        sign_in.lockout(realm).inspect(|reason| tracing::error!("{reason}"));
        let _ = changes.wait_for(|_| realm.is_on()).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn line_breaks_and_byte_order_marks_are_not_part_of_the_password() {
        let utf16: Vec<u8> = "\u{feff} p\u{e4}ss\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in [" p\u{e4}ss".into(), " p\u{e4}ss\n  \n".into(), "\u{feff} p\u{e4}ss\r\n".into(), utf16] {
            assert_eq!(parse(bytes).as_deref(), Ok(" p\u{e4}ss"));
        }
        assert!(parse([&[b'x'; MAX_PASSWORD_BYTES][..], b"\r\n"].concat()).is_ok());
    }

    #[test]
    fn invalid_password_is_rejected_without_being_shown() {
        let long = "hunter2".repeat(11);
        for (bytes, problem) in [
            (&b""[..], "empty"),
            (b"\r\n", "empty"),
            (b"hunter2\nb", "one line"),
            (b"hunter2 \r\n", "space"),
            (b"hunter2\xff", "UTF-8"),
            (long.as_bytes(), "72"),
        ] {
            let error = parse(bytes.to_vec()).unwrap_err();
            assert!(error.contains(problem) && !error.contains("hunter2"), "{error}");
        }
    }

    #[test]
    fn next_leader_continues_after_any_command_and_keeps_the_first_password() {
        let mut table = AuthTable::default();
        for leader in ["a", "b", "c", "d"] {
            assert!(!table.is_enabled());
            table.change(next_command(&table, &leader.into()).unwrap()).unwrap();
        }
        assert!(table.is_enabled() && table.role(ROOT).is_some() && next_command(&table, &"e".into()).is_none());
        assert_eq!(table.user(ROOT).unwrap().password_hash().unwrap(), "a");
    }
}
