//! The raw settings: what was set, where, and as which text; and the reading of the command line and the environment into
//! it. In: argument and variable lists. Out: [`Settings`], whose getters give typed values with the catalogue's defaults.
//! Invariant: a stored text has passed its kind's check.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use super::error::{ConfigError, Origin, Warning};
use super::experimental::Alias;
use super::flag::{Flag, Kind};
use super::url::Url;
use super::{flags, near_miss};
use crate::env::failpoint;
use quorate_cli::scalar::{parse_bool, parse_signed_duration};
use quorate_client::discovery::NAME_SERVER;

/// The variable that names the etcd to run until `quoratectl switch`.
pub(super) const ETCD_PROGRAM: &str = "QUORATE_ETCD_PROGRAM";

#[derive(Debug, Clone)]
struct Setting {
    text: String,
    origin: Origin,
}

/// Raw values by flag name.
#[derive(Debug, Clone, Default)]
pub(super) struct Settings {
    values: BTreeMap<&'static str, Setting>,
    /// Settings under old names, with the names as written. The command line's come first.
    aliases: Vec<(String, Alias, Setting)>,
    /// Removed settings that were given a value, by flag name.
    removed: BTreeMap<String, String>,
}

/// How the command line ended.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Action {
    Run,
    Help,
}

impl Settings {
    /// Stores one value after checking that it can be read as the flag's kind. `setting` is how the user wrote the name.
    pub(super) fn set(&mut self, flag: &'static Flag, text: String, origin: Origin, setting: &str) -> Result<(), ConfigError> {
        flag.kind.check(&text).map_err(|reason| ConfigError::BadValue {
            setting: setting.to_owned(),
            value: text.clone(),
            origin,
            reason,
        })?;
        let text = match (flag.kind, self.values.get(flag.name)) {
            // Gates named by earlier occurrences stay set, as in etcd.
            (Kind::Gates, Some(earlier)) => format!("{},{text}", earlier.text),
            // An empty URL list leaves what was there before it.
            (Kind::Urls, Some(earlier)) if text.is_empty() => earlier.text.clone(),
            _ => text,
        };
        self.values.insert(flag.name, Setting { text, origin });
        Ok(())
    }

    /// Records a value under an old name, to be applied by [`Settings::apply_aliases`].
    pub(super) fn set_alias(&mut self, alias: Alias, value: &str, origin: Origin, setting: &str) -> Result<(), ConfigError> {
        let text = alias.text(value);
        Self::default().set(alias.flag, text.clone(), origin, setting)?;
        self.aliases.push((setting.to_owned(), alias, Setting { text, origin }));
        Ok(())
    }

    pub(super) fn alias_names(&self) -> impl Iterator<Item = String> {
        self.aliases.iter().map(|(name, ..)| name.clone())
    }

    /// Applies the old names with a warning each. Today's name wins over an old one, the command line
    /// over the environment, and a later flag over an earlier one.
    pub(super) fn apply_aliases(&mut self, warnings: &mut Vec<Warning>) {
        let mut aliases = std::mem::take(&mut self.aliases);
        aliases.reverse();
        aliases.sort_by_key(|(.., old)| old.origin != Origin::Flag);
        for (name, alias, old) in aliases {
            warnings.push(Warning::warn(name, alias.advice()));
            match self.values.get_mut(alias.flag.name) {
                // Of two values for one gate, the later one counts.
                Some(gates) if alias.flag.kind == Kind::Gates => gates.text = format!("{},{}", old.text, gates.text),
                Some(set) if set.origin == Origin::Flag || old.origin != Origin::Flag => {}
                _ => drop(self.values.insert(alias.flag.name, old)),
            }
        }
    }

    pub(super) fn set_removed(&mut self, name: &str, value: &str) {
        self.removed.insert(name.to_owned(), value.to_owned());
    }

    /// Returns a removed setting that would have determined this member's cluster.
    pub(super) fn removed_membership_setting(&self) -> Option<&'static str> {
        let is_given = |name: &str| self.removed.get(name).is_some_and(|value| !["", "off", "false"].contains(&value.as_str()));
        let lists_members = ["initial-cluster", "bootstrap-config"].iter().any(|name| !self.text(name).is_empty());
        ["proxy", "discovery", "peers", "peers-file"]
            .into_iter()
            .find(|name| is_given(name) && (*name == "proxy" || !lists_members))
    }

    /// Reads the command line as Go's flag package does: one or two dashes, `=value` or the next argument, switches alone.
    pub(super) fn read_args(&mut self, args: impl Iterator<Item = OsString>) -> Result<Action, ConfigError> {
        let mut args = args.map(|arg| {
            arg.into_string().map_err(|arg| ConfigError::BadSyntax {
                arg: arg.to_string_lossy().into_owned(),
                reason: "not valid UTF-8".to_owned(),
            })
        });
        while let Some(arg) = args.next() {
            let arg = arg?;
            if arg == "--" {
                return match args.next() {
                    Some(rest) => Err(stray(rest?)),
                    None => Ok(Action::Run),
                };
            }
            let body = match arg.strip_prefix("--").or_else(|| arg.strip_prefix('-')) {
                Some(body) if !body.is_empty() => body,
                _ => return Err(stray(arg)),
            };
            if body.starts_with('-') || body.starts_with('=') {
                return Err(ConfigError::BadSyntax { arg, reason: "expected --name or --name=value".to_owned() });
            }
            let (name, value) = match body.split_once('=') {
                Some((name, value)) => (name, Some(value.to_owned())),
                None => (body, None),
            };
            let read_value = |is_switch: bool| match value {
                Some(value) => Ok(value),
                None if is_switch => Ok("true".to_owned()),
                None => args.next().ok_or_else(|| ConfigError::MissingValue { flag: name.to_owned() })?,
            };
            if let Some(alias) = Alias::find(name) {
                self.set_alias(alias, &read_value(alias.is_switch())?, Origin::Flag, &format!("--{name}"))?;
                continue;
            }
            let Some(flag) = flags::find(name) else {
                if name == "h" || name == "help" {
                    return Ok(Action::Help);
                }
                return Err(unknown(name));
            };
            let value = read_value(flag.kind.is_switch())?;
            self.set(flag, value, Origin::Flag, &format!("--{name}"))?;
        }
        Ok(Action::Run)
    }

    /// Adds the variables of flags that the command line left unset; says which were unknown or shadowed.
    pub(super) fn read_env(&mut self, env: &BTreeMap<String, OsString>, warnings: &mut Vec<Warning>) -> Result<(), ConfigError> {
        for (key, value) in env {
            if (!key.starts_with("ETCD_") && !key.starts_with("QUORATE_")) || is_read_elsewhere(key) {
                continue;
            }
            let Some(flag) = flags::of_variable(key) else {
                let name = key.trim_start_matches("ETCD_").trim_start_matches("QUORATE_").to_ascii_lowercase().replace('_', "-");
                let value = value.to_string_lossy();
                if let Some(alias) = Alias::find(&name).filter(|_| key.starts_with("ETCD_")) {
                    if !value.is_empty() {
                        self.set_alias(alias, &value, Origin::Environment, key)?;
                    }
                    continue;
                }
                self.set_removed(&name, &value);
                let near = flags::nearest(&name).filter(|_| !near_miss::is_service_variable(key)).and_then(flags::find);
                warnings.push(match (flags::removed(&name), near) {
                    (Some(advice), _) => {
                        Warning::warn(key.as_str(), format!("flag --{name} was removed: {advice}; the variable is ignored"))
                    }
                    (None, Some(near)) => {
                        let message = format!("unrecognized environment variable; did you mean {}?", near.env_name());
                        Warning::unknown(key.as_str(), message)
                    }
                    (None, None) => Warning::warn(key.as_str(), "unrecognized environment variable"),
                });
                continue;
            };
            if flags::ASKS.contains(&flag.name) {
                let message = format!("--{} works on the command line only; ignoring the variable", flag.name);
                warnings.push(Warning::warn(key.as_str(), message));
                continue;
            }
            if value.is_empty() {
                continue;
            }
            if self.origin(flag.name) == Some(Origin::Flag) {
                warnings.push(Warning::warn(key.as_str(), format!("shadowed by --{} on the command line, which wins", flag.name)));
                continue;
            }
            if *key != flag.env_name() && env.get(&flag.env_name()).is_some_and(|value| !value.is_empty()) {
                warnings.push(Warning::warn(key.as_str(), format!("shadowed by {}, which wins", flag.env_name())));
                continue;
            }
            let text = value.clone().into_string().map_err(|raw| ConfigError::BadValue {
                setting: key.clone(),
                value: raw.to_string_lossy().into_owned(),
                origin: Origin::Environment,
                reason: "not valid UTF-8".to_owned(),
            })?;
            self.set(flag, text, Origin::Environment, key)?;
        }
        Ok(())
    }

    /// Adds Quorate's own flags and variables from `beside` to these settings of a config file.
    ///
    /// # Errors
    /// Fails if both give a setting different values, because one of them would have no effect.
    pub(super) fn with_own(mut self, beside: Settings) -> Result<Self, ConfigError> {
        for (name, setting) in beside.values {
            // The root password has several sources, and an order of precedence among them.
            let applies = flags::is_own(name) && name != flags::ROOT_PASSWORD_FLAG && !setting.text.is_empty();
            let Some(flag) = flags::find(name).filter(|_| applies) else { continue };
            if self.values.get(name).is_some_and(|file| !file.text.is_empty() && !flag.kind.same(&file.text, &setting.text)) {
                let setting = if setting.origin == Origin::Flag { format!("--{name}") } else { flag.env_name() };
                return Err(ConfigError::Contradiction { setting, key: name });
            }
            self.values.insert(name, setting);
        }
        Ok(self)
    }

    /// Names of all settings made so far.
    pub(super) fn names(&self) -> impl Iterator<Item = &'static str> + '_ {
        self.values.keys().copied()
    }

    pub(super) fn origin(&self, name: &str) -> Option<Origin> {
        self.values.get(name).map(|setting| setting.origin)
    }

    pub(super) fn is_set(&self, name: &str) -> bool {
        self.values.contains_key(name)
    }

    /// Whether a setting was made and means something else than the flag's default. What is read and thrown away never does.
    pub(super) fn differs(&self, name: &str) -> bool {
        match (self.values.get(name), flags::find(name)) {
            (Some(_), Some(flag)) => !flag.kind.same(self.text(name), flag.default),
            _ => false,
        }
    }

    /// The text set, or the default.
    pub(super) fn text(&self, name: &str) -> &str {
        let default = || flags::find(name).map_or("", |flag| flag.default);
        match self.values.get(name) {
            Some(setting) if setting.text.is_empty() && flags::find(name).is_some_and(|flag| flag.kind == Kind::Urls) => default(),
            Some(setting) => &setting.text,
            None => default(),
        }
    }

    fn typed<T>(&self, name: &str, read: impl FnOnce(&str) -> Result<T, String>) -> Result<T, ConfigError> {
        read(self.text(name)).map_err(|reason| ConfigError::refused(name, reason))
    }

    pub(super) fn bool(&self, name: &str) -> Result<bool, ConfigError> {
        self.typed(name, parse_bool)
    }

    pub(super) fn uint(&self, name: &str) -> Result<u64, ConfigError> {
        self.typed(name, |text| flags::find(name).map_or(Kind::Uint, |flag| flag.kind).parse_uint(text))
    }

    pub(super) fn int(&self, name: &str) -> Result<i64, ConfigError> {
        self.typed(name, |text| flags::find(name).map_or(Kind::Int, |flag| flag.kind).parse_int(text))
    }

    /// A negative duration counts as zero.
    pub(super) fn duration(&self, name: &str) -> Result<Duration, ConfigError> {
        self.typed(name, parse_signed_duration).map(|(length, below)| if below { Duration::ZERO } else { length })
    }

    /// Whether a duration below zero was set.
    pub(super) fn is_negative(&self, name: &str) -> bool {
        flags::find(name).is_some_and(|flag| flag.kind == Kind::Duration)
            && parse_signed_duration(self.text(name)).is_ok_and(|(_, below)| below)
    }

    /// `None` when empty.
    pub(super) fn path(&self, name: &str) -> Option<PathBuf> {
        Some(self.text(name)).filter(|text| !text.is_empty()).map(PathBuf::from)
    }

    /// The words between the commas, blanks trimmed and empty ones left out.
    pub(super) fn list(&self, name: &str) -> Vec<String> {
        self.text(name).split(',').map(str::trim).filter(|word| !word.is_empty()).map(str::to_owned).collect()
    }

    pub(super) fn urls(&self, name: &str) -> Result<Vec<Url>, ConfigError> {
        match self.text(name) {
            "" => Ok(Vec::new()),
            _ => self.typed(name, Url::parse_list),
        }
    }
}

/// Returns true for a known variable that sets no flag.
fn is_read_elsewhere(name: &str) -> bool {
    // etcd needs the first one on an unsupported processor. Quorate rejects no processor.
    ["ETCD_UNSUPPORTED_ARCH", failpoint::PLACES, failpoint::SIZES, NAME_SERVER, "QUORATE_STORE_CA", ETCD_PROGRAM].contains(&name)
        || [flags::ROOT_PASSWORD_FILE_VARIABLES, flags::ROOT_PASSWORD_VARIABLES].as_flattened().contains(&name)
}

/// Fails if a variable with a value has a near miss of one of Quorate's own names.
pub(super) fn check_variable_names(env: &BTreeMap<String, OsString>) -> Result<(), ConfigError> {
    let names = env.iter().filter(|(_, value)| !value.is_empty()).map(|(name, _)| name.as_str());
    names.filter(|name| !is_read_elsewhere(name) && flags::of_variable(name).is_none()).try_for_each(near_miss::check_variable)
}

fn unknown(name: &str) -> ConfigError {
    if let Some(advice) = flags::removed(name) {
        return ConfigError::RemovedFlag { flag: name.to_owned(), advice };
    }
    let hint = flags::nearest(name).map(|near| format!(" (did you mean --{near}?)")).unwrap_or_default();
    ConfigError::UnknownFlag { flag: name.to_owned(), hint }
}

fn stray(arg: String) -> ConfigError {
    let reason = match arg.as_str() {
        "gateway" | "grpc-proxy" => "a proxy is started with its name first, as in quorate gateway start",
        _ => "the server takes flags only; set a boolean flag with --name=true or --name=false",
    };
    ConfigError::StrayArgument { arg, reason: reason.to_owned() }
}
