//! The configuration file: etcd's YAML keys into raw settings. In: the file's text. Out: settings with origin `File`.
//! A key is a flag's name, or one of the sections etcd groups TLS, socket and discovery settings under. Keys that etcd does
//! not know it drops in silence; here each gives a warning, or an error if it resembles one of Quorate's own.
//! Durations may be integers (nanoseconds, as etcd wants them) or Go durations. Booleans may be YAML 1.1's words, whole
//! numbers may have an exponent, and only the first document is read. A key that comes twice is refused.

use serde::Deserialize;
use serde_yaml_ng::{Deserializer, Number, Value};

use super::error::{ConfigError, Origin, Warning};
use super::experimental::Alias;
use super::flag::{Flag, Kind};
use super::settings::Settings;
use super::{flags, near_miss};

/// Section keys of etcd and the flags they set; the key inside a section stands left.
const CLIENT_TLS: &[(&str, &str)] = &[
    ("cert-file", "cert-file"),
    ("key-file", "key-file"),
    ("client-cert-file", "client-cert-file"),
    ("client-key-file", "client-key-file"),
    ("client-cert-auth", "client-cert-auth"),
    ("trusted-ca-file", "trusted-ca-file"),
    ("auto-tls", "auto-tls"),
    ("allowed-cn", "client-cert-allowed-cn"),
    ("allowed-hostname", "client-cert-allowed-hostname"),
    ("skip-client-san-verification", "client-skip-client-san-verification"),
    ("crl-file", "client-crl-file"),
];
const PEER_TLS: &[(&str, &str)] = &[
    ("cert-file", "peer-cert-file"),
    ("key-file", "peer-key-file"),
    ("client-cert-file", "peer-client-cert-file"),
    ("client-key-file", "peer-client-key-file"),
    ("client-cert-auth", "peer-client-cert-auth"),
    ("trusted-ca-file", "peer-trusted-ca-file"),
    ("auto-tls", "peer-auto-tls"),
    ("allowed-cn", "peer-cert-allowed-cn"),
    ("allowed-hostname", "peer-cert-allowed-hostname"),
    ("skip-client-san-verification", "peer-skip-client-san-verification"),
    ("crl-file", "peer-crl-file"),
];
const DISCOVERY: &[(&str, &str)] = &[
    ("token", "discovery-token"),
    ("client.endpoints", "discovery-endpoints"),
    ("client.dial-timeout", "discovery-dial-timeout"),
    ("client.request-timeout", "discovery-request-timeout"),
    ("client.keepalive-time", "discovery-keepalive-time"),
    ("client.keepalive-timeout", "discovery-keepalive-timeout"),
    ("client.secure.cert", "discovery-cert"),
    ("client.secure.key", "discovery-key"),
    ("client.secure.cacert", "discovery-cacert"),
    ("client.secure.server-name", "discovery-server-name"),
    ("client.secure.insecure-transport", "discovery-insecure-transport"),
    ("client.secure.insecure-skip-tls-verify", "discovery-insecure-skip-tls-verify"),
    ("client.auth.username", "discovery-user"),
    ("client.auth.password", "discovery-password"),
    ("client.auth.token", "discovery-auth-token"),
];
const SECTIONS: [&str; 4] = ["client-transport-security", "peer-transport-security", "socket-options", "discovery-config"];
const SOCKET: &[(&str, &str)] = &[("reuse-port", "socket-reuse-port"), ("reuse-address", "socket-reuse-address")];

/// Returns the dotted path of the key that sets `flag`, if that key is in a section of the file.
pub(super) fn section_key(flag: &str) -> Option<String> {
    SECTIONS
        .into_iter()
        .zip([CLIENT_TLS, PEER_TLS, SOCKET, DISCOVERY])
        .find_map(|(section, keys)| keys.iter().find(|(_, name)| *name == flag).map(|(key, _)| format!("{section}.{key}")))
}

/// Parses the first document, which is the only one that etcd reads.
fn first_document(text: &str) -> Result<Value, String> {
    Deserializer::from_str(text).next().map_or(Ok(Value::Null), Value::deserialize).map_err(|error| {
        // The parser leaves this position out of its message.
        let position = if error.location().is_some_and(|at| at.index() == 0) { " at line 1 column 1" } else { "" };
        format!("{error}{position}")
    })
}

/// Reads the file's text.
///
/// # Errors
/// When it is no YAML map, or a value has the wrong shape.
pub(super) fn read(path: &str, text: &str, warnings: &mut Vec<Warning>) -> Result<Settings, ConfigError> {
    let fail = |reason: String| ConfigError::File { path: path.to_owned(), reason };
    let mut settings = Settings::default();
    let is_assignment = |line: &str| line.trim_start().trim_start_matches("export ").starts_with("ETCD_") && line.contains('=');
    // The parser repeats an error forever.
    for ignored in Deserializer::from_str(text).skip(1).map_while(|document| Value::deserialize(document).ok()) {
        check_ignored("", &ignored).map_err(|error| fail(format!("only the first YAML document is read: {error}")))?;
    }
    let map = match first_document(text) {
        Ok(Value::Mapping(map)) => map,
        Ok(Value::Null) => return Ok(settings),
        _ if text.lines().any(is_assignment) => {
            let advice = "load it into the environment instead, for example with systemd's EnvironmentFile";
            return Err(fail(format!("expected a YAML map of settings, but the file looks like environment variables: {advice}")));
        }
        Ok(_) => return Err(fail("expected a map of settings in YAML".to_owned())),
        Err(e) => {
            let tab = text.lines().position(|line| line.trim_start_matches(' ').starts_with('\t'));
            let cause = tab.map(|at| format!("line {} has a tab: replace it with spaces; ", at + 1)).unwrap_or_default();
            return Err(fail(format!("{cause}not valid YAML: {e}")));
        }
    };
    for (key, value) in &map {
        let key = key_text(key).ok_or_else(|| fail("expected setting names as keys".to_owned()))?;
        if value.is_null() {
            // An unset template variable renders as null, which must not turn a protection off.
            if [flags::ROOT_PASSWORD_FLAG, "backup-keys"].contains(&key.as_str()) {
                put(&mut settings, &key, &key, &Value::String(String::new()), warnings)?;
            }
            continue;
        }
        let keys = match key.as_str() {
            "client-transport-security" => CLIENT_TLS,
            "peer-transport-security" => PEER_TLS,
            "socket-options" => SOCKET,
            "discovery-config" => DISCOVERY,
            _ => {
                put(&mut settings, &key, &key, value, warnings)?;
                continue;
            }
        };
        section(&mut settings, &key, keys, value, &fail, warnings)?;
    }
    Ok(settings)
}

/// Reads a section; `keys` says what may stand in it, with points where a section stands in a section.
fn section(
    settings: &mut Settings,
    label: &str,
    keys: &[(&'static str, &'static str)],
    value: &Value,
    fail: &impl Fn(String) -> ConfigError,
    warnings: &mut Vec<Warning>,
) -> Result<(), ConfigError> {
    let Value::Mapping(inner) = value else {
        return Err(fail(format!("{label} must be a map")));
    };
    for (key, value) in inner {
        let key = key_text(key).ok_or_else(|| fail(format!("expected setting names as keys of {label}")))?;
        let below = |name: &'static str| name.strip_prefix(&*key)?.strip_prefix('.');
        let deeper: Vec<_> = keys.iter().filter_map(|(name, flag)| Some((below(name)?, *flag))).collect();
        let place = format!("{label}.{key}");
        match keys.iter().find(|(name, _)| *name == key) {
            Some((_, flag)) => put(settings, &place, flag, value, warnings)?,
            None if value.is_null() && !deeper.is_empty() => {}
            None if !deeper.is_empty() => section(settings, &place, &deeper, value, fail, warnings)?,
            None => {
                check_ignored(&place, value)?;
                let known = keys.iter().filter_map(|(name, _)| name.split('.').next());
                warnings.push(unknown_key(&format!("{label}."), &key, known));
            }
        }
    }
    Ok(())
}

/// Fails if the ignored key at `path`, or a key within its `value`, resembles one of Quorate's own.
fn check_ignored(path: &str, value: &Value) -> Result<(), ConfigError> {
    match value {
        Value::Null => Ok(()),
        Value::Mapping(map) => map.iter().try_for_each(|(key, value)| {
            check_ignored(format!("{path}.{}", key.as_str().unwrap_or_default()).trim_start_matches('.'), value)
        }),
        Value::Sequence(items) => items.iter().try_for_each(|item| check_ignored(path, item)),
        _ => near_miss::check_key(path),
    }
}

fn key_text(key: &Value) -> Option<String> {
    key.as_str().map(str::to_ascii_lowercase)
}

/// `place` is the section that the key stands in, with a point behind it.
fn unknown_key(place: &str, key: &str, known: impl Iterator<Item = &'static str>) -> Warning {
    let hint = flags::nearest_of(key, known).map(|near| format!("; did you mean {place}{near}?")).unwrap_or_default();
    Warning::unknown(format!("{place}{key}"), format!("unknown key in the config file, ignored{hint}"))
}

/// Whether a file may set the flag.
pub(super) fn is_setting(flag: &Flag) -> bool {
    flag.kind != Kind::Ignored && flag.name != "config-file" && !flags::ASKS.contains(&flag.name)
}

fn put(settings: &mut Settings, label: &str, name: &str, value: &Value, warnings: &mut Vec<Warning>) -> Result<(), ConfigError> {
    if value.is_null() {
        return Ok(());
    }
    let text = |kind: Kind| {
        text_of(value, kind).ok_or_else(|| ConfigError::BadValue {
            setting: label.to_owned(),
            value: serde_yaml_ng::to_string(value).unwrap_or_default().trim_end().to_owned(),
            origin: Origin::File,
            reason: format!("expected {}", kind.label()),
        })
    };
    if let Some(alias) = Alias::find(name) {
        let kind = if alias.is_switch() { Kind::Bool } else { alias.flag.kind };
        return settings.set_alias(alias, &text(kind)?, Origin::File, label);
    }
    let Some(flag) = flags::find(name).filter(|flag| is_setting(flag)) else {
        settings.set_removed(name, &text(Kind::List).unwrap_or_default());
        let known = flags::flags().iter().filter(|flag| is_setting(flag)).map(|flag| flag.name).chain(SECTIONS);
        warnings.push(match flags::removed(name) {
            Some(advice) => Warning::warn(label, format!("this setting was removed: {advice}; ignored")),
            None => check_ignored(label, value).map(|()| unknown_key("", name, known))?,
        });
        return Ok(());
    };
    // etcd overlooks this one in its file, whatever it says.
    if flag.name == "v2-deprecation" {
        warnings.push(Warning::note(label, "has no effect: there is no v2 store to deprecate"));
        return Ok(());
    }
    if matches!(flag.kind, Kind::Duration) && value.as_u64().is_some_and(|nanos| (1..1_000_000).contains(&nanos)) {
        warnings.push(Warning::warn(label, "a number without a unit means nanoseconds; write a duration such as 20s"));
    }
    settings.set(flag, text(flag.kind)?, Origin::File, label)
}

/// The value as it would stand on the command line; `None` when its shape does not fit the kind.
fn text_of(value: &Value, kind: Kind) -> Option<String> {
    match (value, kind) {
        (Value::String(text), Kind::Bool) => Some(old_bool(text).to_owned()),
        (Value::String(text), _) => Some(text.clone()),
        (Value::Bool(on), _) => Some(on.to_string()),
        (Value::Number(n), Kind::Duration) => whole(n).map(|nanos| format!("{nanos}ns")),
        (Value::Number(n), _) => Some(whole(n).unwrap_or_else(|| n.to_string())),
        (Value::Sequence(items), Kind::List | Kind::Urls | Kind::Origins | Kind::Choices(_)) => {
            let words: Option<Vec<String>> = items.iter().map(|item| text_of(item, Kind::Text)).collect();
            words.map(|words| words.join(","))
        }
        _ => None,
    }
}

/// The words that YAML 1.1, and so etcd, takes for true and false besides these two.
fn old_bool(text: &str) -> &str {
    match text {
        "yes" | "Yes" | "YES" | "on" | "On" | "ON" | "y" | "Y" => "true",
        "no" | "No" | "NO" | "off" | "Off" | "OFF" | "n" | "N" => "false",
        other => other,
    }
}

/// A whole number without a point or an exponent, however it was written: `1e9` is one.
fn whole(n: &Number) -> Option<String> {
    match n.as_f64() {
        _ if n.is_i64() || n.is_u64() => Some(n.to_string()),
        // Above this Go writes an exponent, which its integers do not take.
        Some(float) if float.fract() == 0.0 && float.abs() < 1e21 => Some(format!("{float:.0}")),
        _ => None,
    }
}
