//! Rejects a variable or file key that was probably meant as one of Quorate's own settings.
//!
//! etcd ignores unknown names. Ignoring these could leave a store open, or without backups.

use super::error::{ConfigError, Origin};
use super::flag::{Flag, Group};
use super::flags::{self, ASKS};

/// The settings that only a variable can make, without its prefix.
const VARIABLES: [&str; 3] = ["root-password", "etcd-program", "store-ca"];
/// A name that starts with the letters on the left stands for the setting on the right, however it ends.
const STEMS: [(&str, &str); 7] = [
    ("rootpas", "root-password-file"),
    ("rootpw", "root-password-file"),
    ("backupencr", "backup-keys"),
    ("backupkey", "backup-keys"),
    ("backupurl", "backup-url"),
    ("auditlog", "audit-log-path"),
    ("prefixquota", "prefix-quota-file"),
];
/// An unknown `QUORATE_*` variable that contains the letters on the left stands for the variable on the right.
const WORDS: [(&str, &str); 6] = [
    ("BOOT", "QUORATE_BOOTSTRAP_CONFIG"),
    ("PASS", "QUORATE_ROOT_PASSWORD"),
    ("PWD", "QUORATE_ROOT_PASSWORD"),
    ("ENCRYPT", "QUORATE_BACKUP_KEYS"),
    ("AUDIT", "QUORATE_AUDIT_LOG_PATH"),
    ("CONFIG_FILE", "ETCD_CONFIG_FILE"),
];
/// etcd's wrappers have `ETCD_*` variables of their own, such as `ETCD_SNAPSHOT_PATH`. Under that
/// prefix, only a near miss of a setting that starts with one of these words is an error.
const PROTECTIVE: [&str; 6] = ["root-", "backup-", "audit-", "prefix-", "quota-", "cert-"];

/// Returns true for the variables by which Kubernetes and Docker announce a service to a container.
pub(super) fn is_service_variable(name: &str) -> bool {
    name.ends_with("_SERVICE_HOST") || name.split('_').any(|word| word == "PORT")
}

/// Drops case, separators and invisible characters.
fn letters(name: &str) -> String {
    name.chars().filter(char::is_ascii_alphanumeric).map(|c| c.to_ascii_lowercase()).collect()
}

fn settings() -> impl Iterator<Item = &'static str> {
    let own = flags::flags().iter().filter(|flag| flag.group == Group::Own && !ASKS.contains(&flag.name));
    own.map(|flag| flag.name).chain(VARIABLES)
}

/// Returns the setting among `known` that `name` resembles after `prefix`. Both are [`letters`].
fn resembled(name: &str, prefix: &str, known: impl Iterator<Item = &'static str>) -> Option<&'static str> {
    let spellings: Vec<_> = known.map(|setting| (format!("{prefix}{}", letters(setting)), setting)).collect();
    let nearest = flags::nearest_of(name, spellings.iter().map(|(spelling, _)| spelling.as_str()));
    // Two edits turn another program's `ETCD_BACKUP_KEEP` into a setting.
    let nearest = nearest.filter(|nearest| prefix != "etcd" || nearest.starts_with("etcdroot") || flags::edits(name, nearest) <= 1);
    let by_distance = spellings.iter().find(|(spelling, _)| Some(spelling.as_str()) == nearest).map(|(_, setting)| *setting);
    let by_stem = || STEMS.iter().find(|(stem, _)| name.starts_with(&format!("{prefix}{stem}"))).map(|(_, setting)| *setting);
    by_distance.or_else(by_stem)
}

/// Works like [`resembled`] for a name that no other program uses. There, `backup` is a stem too.
fn resembled_own(name: &str, prefix: &str) -> Option<&'static str> {
    let of_backups = name.strip_prefix(prefix).and_then(|name| name.strip_prefix("backup"));
    resembled(name, prefix, settings()).or(of_backups.map(|rest| if rest.contains("key") { "backup-keys" } else { "backup-url" }))
}

fn resembled_variable(name: &str) -> Option<&'static str> {
    let protective = settings().filter(|setting| PROTECTIVE.iter().any(|word| setting.starts_with(word)));
    resembled_own(name, "quorate").or_else(|| resembled(name, "etcd", protective))
}

fn variable_of(setting: &str) -> String {
    format!("QUORATE_{}", setting.replace('-', "_").to_ascii_uppercase())
}

/// Checks the `name` of a variable that is no setting.
pub(super) fn check_variable(name: &str) -> Result<(), ConfigError> {
    let spelling = letters(name);
    let is_meant = |flag: &&Flag| {
        [Group::Security, Group::Auth].contains(&flag.group) && spelling.strip_prefix("quorate") == Some(&letters(flag.name))
    };
    let meant = resembled_variable(&spelling).map(variable_of).or_else(|| flags::flags().iter().find(is_meant).map(Flag::env_name));
    let by_word = WORDS.iter().find(|(word, _)| name.starts_with("QUORATE_") && name.contains(word));
    let meant = meant.or(by_word.map(|(_, variable)| (*variable).to_owned())).filter(|_| !is_service_variable(name));
    meant.map_or(Ok(()), |meant| Err(ConfigError::NearMiss { name: name.to_owned(), origin: Origin::Environment, meant }))
}

/// Checks a key that the config file ignores. `path` has the keys that lead to it, joined by dots.
pub(super) fn check_key(path: &str) -> Result<(), ConfigError> {
    // YAML takes such an indentation for a part of the key, so a whole section would be ignored.
    if path.contains(super::pasted::is_no_break_space) {
        return Err(ConfigError::NearMiss {
            name: path.to_owned(),
            origin: Origin::File,
            meant: path.replace(super::pasted::is_no_break_space, ""),
        });
    }
    let mut tails = std::iter::successors(Some(path), |path| path.split_once('.').map(|(_, tail)| tail)).map(letters);
    let Some(setting) = tails.find_map(|name| resembled_own(&name, "").or_else(|| resembled_variable(&name))) else {
        return Ok(());
    };
    let meant = match setting {
        "root-password" => "the top-level key root-password-file".to_owned(),
        _ if VARIABLES.contains(&setting) => format!("the variable {}", variable_of(setting)),
        _ => format!("the top-level key {setting}"),
    };
    Err(ConfigError::NearMiss { name: path.to_owned(), origin: Origin::File, meant })
}
