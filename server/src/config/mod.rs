//! Configuration: turns what the user wrote into one checked [`Config`]. In: arguments, environment, and a way to read
//! the configuration file. Out: a configuration with warnings, a wish for help or version, or an error with an exit code.
//! It opens no file, prints nothing and never ends the process.
//!
//! ```text
//!   args, env ─► settings ─┐                      ┌─► Config ─► first_start (ids, when there is no data yet)
//!                          ├─► check (all rules) ─┤
//!   file ─────► yaml ──────┘                      └─► warnings
//!                    table + rows: one line a flag drives all of them, and the help
//! ```
//!
//! The flags are etcd 3.7's. Those whose subject does not exist here are accepted with a note; etcd 3.5's `--experimental-*` flags are
//! aliases, and other flags of older releases are refused with what to use instead.

mod auth;
mod backup;
mod check;
pub mod cluster;
mod discovery;
mod error;
mod experimental;
mod feature_gates;
mod flag;
mod flag_list;
mod flags;
mod help;
pub mod identity;
mod log;
mod model;
mod near_miss;
mod pasted;
mod plausibility;
mod root_password;
mod settings;
mod source;
mod tls;
mod tracing;
mod url;
mod yaml;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io;
use std::net::IpAddr;
use std::path::Path;

pub use crate::auth::JwtMethod;
pub use backup::BackupSettings;
pub(crate) use check::MIN_MEMORY_BYTES;
pub use cluster::{Bootstrap, BootstrapMember, BootstrapSource, InitialCluster, form};
pub use discovery::{Discovery, DiscoveryService, DiscoveryTls, Secret};
pub use error::{ConfigError, Level, Origin, Warning};
pub use feature_gates::{FeatureGate, FeatureGates, GATES, Stage};
pub use flag::{Effect, Flag, Group, Kind};
pub use flags::{ROOT_PASSWORD_VARIABLES, flags};
pub use help::{ETCD_VERSION, VERSION, help_text, version_text};
pub use identity::member_id;
pub use model::{
    AllowList, AuditSettings, AuthToken, AutoCompaction, ClusterState, Config, Keepalive, LogFormat, LogLevel, LogOutput,
    LogRotation, LogSettings,
};
pub(crate) use pasted::explain;
pub(crate) use plausibility::is_stray_character;
pub use root_password::{PasswordSource, RootPassword};
pub use tls::{CertPair, CipherSuite, SUITES, TlsBounds, TlsSettings, TlsVersion};
pub use tracing::Tracing;
pub use url::{Bind, ListenUrl, Scheme, Url};

use settings::{Action, Settings};

/// What the command line asks for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Parsed {
    /// Run with this configuration; the warnings are for the log.
    Run(Box<Config>, Vec<Warning>),
    /// Say whether a server could run with this configuration. A warning of [`Level::Unknown`] is a reason why not.
    Check(Box<Config>, Vec<Warning>),
    /// Print [`version_text`] and exit with 0.
    ShowVersion,
    /// Print [`help_text`] and exit with 0.
    ShowHelp,
}

impl Config {
    /// Reads the command line (without the program's name), the environment, and through `read_file` the file that
    /// `--config-file` names, which may be UTF-16 when it begins with a byte-order mark. `find_host` says by which address other
    /// machines reach this one; it is asked when a listener has all addresses and nothing says which of them to advertise.
    ///
    /// # Errors
    /// The first thing that is wrong; [`ConfigError::exit_code`] tells how to end.
    pub fn from_env_and_args(
        args: impl Iterator<Item = OsString>,
        env: impl Iterator<Item = (OsString, OsString)>,
        read_file: impl FnOnce(&Path) -> io::Result<Vec<u8>>,
        find_host: fn() -> Option<IpAddr>,
    ) -> Result<Parsed, ConfigError> {
        // Sorted by name, so that warnings come in the same order on every start.
        let env: BTreeMap<String, OsString> = env.map(|(key, value)| (key.to_string_lossy().into_owned(), value)).collect();
        let mut warnings = Vec::new();
        let mut settings = Settings::default();
        if settings.read_args(args)? == Action::Help {
            return Ok(Parsed::ShowHelp);
        }
        if settings.bool("version")? {
            return Ok(Parsed::ShowVersion);
        }
        let checks = settings.bool("check-config")?;
        let from_env = || env.get("ETCD_CONFIG_FILE").map(|path| path.to_string_lossy().into_owned());
        let path = settings.path("config-file").map(|path| path.to_string_lossy().into_owned()).or_else(from_env);
        let path = path.filter(|path| !path.is_empty());
        let password_flag = settings.path(flags::ROOT_PASSWORD_FLAG);
        settings::check_variable_names(&env)?;
        let given_flags: Vec<_> = settings.names().collect();
        let mut file = None;
        let read = match path.clone() {
            Some(path) => {
                warn_ignored(&settings, &env, &path, &mut warnings);
                let text = read_file(Path::new(&path)).and_then(|bytes| quorate_cli::text::decode(&bytes));
                let text = text.map_err(|e| ConfigError::File { path: path.clone(), reason: format!("cannot be read: {e}") })?;
                let (path, text) = file.insert((path, text));
                settings.read_env(&own_variables(&env), &mut warnings)?;
                let beside = std::mem::take(&mut settings);
                yaml::read(path, text, &mut warnings).and_then(|read| read.with_own(beside)).map(|read| settings = read)
            }
            None => settings.read_env(&env, &mut warnings),
        };
        let config = read.and_then(|()| {
            settings.apply_aliases(&mut warnings);
            check::config(&settings, find_host, &mut warnings)
        });
        let config = match file {
            Some((path, text)) => config.map_err(|error| error.explained(path, &text))?,
            None => config?,
        };
        plausibility::check(&settings, &mut warnings);
        let password_key = settings.path(flags::ROOT_PASSWORD_FLAG).filter(|_| path.is_some());
        let root_password = root_password::select(password_key, password_flag, &env, &mut warnings);
        let given = |name| given_flags.contains(&name) || settings.is_set(name);
        if root_password.is_none() {
            reject_empty(flags::ROOT_PASSWORD_FLAG, given, &["QUORATE_ROOT_PASSWORD", "QUORATE_ROOT_PASSWORD_FILE"], &env)?;
        }
        if config.backup.as_ref().is_some_and(|backup| backup.keys.is_none()) {
            reject_empty("backup-keys", given, &["QUORATE_BACKUP_KEYS"], &env)?;
        }
        let config = Box::new(Config { file: path.map(Into::into), root_password, ..config });
        Ok(if checks { Parsed::Check(config, warnings) } else { Parsed::Run(config, warnings) })
    }
}

/// Fails if a protective `flag` that has no value was given, or one of its `variables`. An unset shell or
/// template variable has that effect.
fn reject_empty(
    flag: &'static str,
    is_given: impl Fn(&'static str) -> bool,
    variables: &[&str],
    env: &BTreeMap<String, OsString>,
) -> Result<(), ConfigError> {
    let source = match variables.iter().find(|name| env.contains_key(**name)) {
        _ if is_given(flag) => "is empty".to_owned(),
        Some(name) => format!("has no value, because {name} is empty"),
        None => return Ok(()),
    };
    Err(ConfigError::refused(flag, format!("{source}; give it a value, or remove it to run without this protection")))
}

/// Returns the etcd to run until `quoratectl switch`. Only a variable can name it, because that etcd
/// receives all flags and the configuration file.
pub fn etcd_program() -> Option<std::path::PathBuf> {
    std::env::var_os(settings::ETCD_PROGRAM).filter(|path| !path.is_empty()).map(Into::into)
}

/// Returns the `QUORATE_*` variables, which also apply beside a config file.
fn own_variables(env: &BTreeMap<String, OsString>) -> BTreeMap<String, OsString> {
    env.iter().filter(|(name, _)| name.starts_with("QUORATE_")).map(|(name, value)| (name.clone(), value.clone())).collect()
}

/// Warns about etcd's flags and variables beside a config file. Like etcd, Quorate ignores them.
fn warn_ignored(settings: &Settings, env: &BTreeMap<String, OsString>, path: &str, warnings: &mut Vec<Warning>) {
    let flags_set = settings.names().filter(|name| *name != "config-file" && !flags::is_own(name)).map(|name| format!("--{name}"));
    let is_setting =
        |name: &str| name.starts_with("ETCD_") && flags::of_variable(name).is_some_and(|flag| flag.name != "config-file");
    let variables = env.iter().filter(|(name, value)| is_setting(name) && !value.is_empty()).map(|(name, _)| name.clone());
    let old_variables = env.keys().filter(|name| name.starts_with("ETCD_EXPERIMENTAL_")).cloned();
    for setting in flags_set.chain(settings.alias_names()).chain(variables).chain(old_variables) {
        warnings.push(Warning::warn(setting, format!("ignored, since etcd's settings come from the config file {path:?}")));
    }
}
