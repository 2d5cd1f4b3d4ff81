//! Reads the keys, the region and the endpoint of a profile from the shared files of the AWS tools.
//!
//! Errors never repeat a file's content. See <https://docs.aws.amazon.com/sdkref/latest/guide/file-format.html>.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use configparser::ini::Ini;
use object_store::aws::AmazonS3ConfigKey as Key;

use super::environment::{Environment, Setting};
use crate::{Error, io};

const PROFILE_VARIABLES: [&str; 2] = ["AWS_PROFILE", "AWS_DEFAULT_PROFILE"];
pub(super) const CONFIG_VARIABLE: &str = "AWS_CONFIG_FILE";
pub(super) const CREDENTIALS_VARIABLE: &str = "AWS_SHARED_CREDENTIALS_FILE";
/// The variable and the default of each file. The later file overrides the earlier one.
const FILES: [(&str, &str); 2] = [(CONFIG_VARIABLE, "~/.aws/config"), (CREDENTIALS_VARIABLE, "~/.aws/credentials")];
/// The prefixes of the entries that select another identity than the profile's keys.
const UNSUPPORTED: [&str; 6] = ["role_arn", "credential_process", "credential_source", "web_identity_", "sso_", "login_session"];
const KEY_ENTRIES: [&str; 4] = ["aws_access_key_id", "aws_secret_access_key", "aws_session_token", "aws_security_token"];
/// The errors that a file in the home directory may have. A service often cannot enter that directory.
const ABSENT: [ErrorKind; 3] = [ErrorKind::NotFound, ErrorKind::NotADirectory, ErrorKind::PermissionDenied];

/// Returns each file with its variable. Returns none unless a variable names a profile or a file, so
/// that a file in the home directory alone does not replace the instance's role.
pub(super) fn files(environment: &Environment) -> Vec<(&'static str, PathBuf)> {
    if PROFILE_VARIABLES.into_iter().chain(FILES.map(|(variable, _)| variable)).all(|name| environment.path(name).is_none()) {
        return Vec::new();
    }
    let locate = |(variable, default): (&'static str, &str)| {
        let path = environment.path(variable).unwrap_or_else(|| default.into());
        let in_home = path.strip_prefix("~").ok().zip(environment.path("HOME")).map(|(rest, home)| home.join(rest));
        (variable, in_home.unwrap_or(path))
    };
    FILES.map(locate).into()
}

/// The entries of a section that have a value, by lowercase name. A nested entry is named `PARENT.NAME`.
type Entries = BTreeMap<String, String>;

/// The selected profile. It is empty if no variable selects one.
#[derive(Default)]
pub(super) struct Profile {
    /// Names the profile and its files in errors.
    description: String,
    entries: Entries,
    /// The `[services NAME]` sections of the config file.
    services: BTreeMap<String, Entries>,
}

impl Profile {
    /// Reads the profile. Fails if a variable names a profile that is missing, or a file that is
    /// missing and whose variable is not `optional`.
    pub(super) fn read(environment: &Environment, optional: &[&str]) -> Result<Self, Error> {
        let chosen = environment.first(&PROFILE_VARIABLES)?;
        let name = chosen.as_ref().map_or("default", |profile| &profile.value);
        let is_named = FILES.iter().map(|(variable, _)| environment.get(variable)).collect::<Result<Vec<_>, _>>()?;
        let (mut profile, mut places, mut is_found) = (Self::default(), Vec::new(), false);
        for ((variable, path), named) in files(environment).into_iter().zip(is_named) {
            let place = if named.is_some() { format!("{} ({variable})", path.display()) } else { path.display().to_string() };
            match read_sections(&path) {
                Err(error) if (named.is_none() || optional.contains(&variable)) && ABSENT.contains(&error.kind()) => {
                    places.push(format!("{place} (absent or unreadable)"));
                }
                sections => {
                    let sections = sections.map_err(io(format!("cannot read {place}")))?;
                    is_found |= profile.add(sections, name, variable == CONFIG_VARIABLE);
                    places.push(place);
                }
            }
        }
        let source = chosen.as_ref().map(|profile| format!(" ({})", profile.source)).unwrap_or_default();
        profile.description = format!("the profile {name}{source} in {}", places.join(" or "));
        if chosen.is_some() && !is_found {
            return Err(Error::Refused(format!("cannot find {}", profile.description)));
        }
        Ok(profile)
    }

    /// Adds the sections of one file. Returns true if it has the profile `wanted`.
    fn add(&mut self, sections: BTreeMap<String, Entries>, wanted: &str, is_config: bool) -> bool {
        let mut is_found = false;
        for (section, entries) in sections {
            // The parser ends a name at the last bracket, which may be in a comment.
            let section = section.split(']').next().unwrap_or_default().trim();
            let is_wanted = match section.split_once(char::is_whitespace).filter(|_| is_config) {
                Some(("services", name)) => {
                    self.services.insert(name.trim().into(), entries);
                    continue;
                }
                Some(("profile", name)) => name.trim() == wanted,
                _ => section == wanted && (!is_config || wanted == "default"),
            };
            if is_wanted {
                self.entries.extend(entries);
                is_found = true;
            }
        }
        is_found
    }

    fn setting(&self, entry: &str, value: Option<&String>) -> Result<Option<Setting>, Error> {
        let setting = value.map(|value| Setting::new(&format!("{entry} of {}", self.description), value)).transpose()?;
        setting.as_ref().map(Setting::check_bare).transpose()?;
        Ok(setting)
    }

    /// Returns the value of `entry`.
    pub(super) fn get(&self, entry: &str) -> Result<Option<Setting>, Error> {
        self.setting(entry, self.entries.get(entry))
    }

    /// Returns the endpoint for S3, or else the one for all services.
    pub(super) fn endpoint(&self) -> Result<Option<Setting>, Error> {
        const FOR_S3: &str = "s3.endpoint_url";
        if let Some(name) = self.get("services")? {
            let section = self.services.get(&name.value);
            name.require(section.is_some(), "names a section that the config file lacks")?;
            if let Some(endpoint) = section.and_then(|entries| entries.get(FOR_S3)) {
                return self.setting(&format!("{FOR_S3} in the services"), Some(endpoint));
            }
        }
        self.get(if self.entries.contains_key(FOR_S3) { FOR_S3 } else { "endpoint_url" })
    }

    /// Returns the access keys, or `None` if the profile sets no identity.
    pub(super) fn keys(&self) -> Result<Option<Vec<(Key, Setting)>>, Error> {
        let profile = &self.description;
        if let Some(entry) = self.entries.keys().find(|entry| UNSUPPORTED.iter().any(|prefix| entry.starts_with(prefix))) {
            return Err(Error::Refused(format!(
                "{profile} has {entry}, which is not supported; use a profile with only access keys"
            )));
        }
        if KEY_ENTRIES.iter().all(|entry| !self.entries.contains_key(*entry)) {
            return Ok(None);
        }
        let require = |entry| self.get(entry)?.ok_or_else(|| Error::Refused(format!("cannot find {entry} of {profile}")));
        let [id, secret, token, old_token] = KEY_ENTRIES;
        let id = require(id)?;
        id.require(!id.value.contains(['#', ';', '"', '\'']), "has quotes or an inline comment; remove them")?;
        let mut keys = vec![(Key::AccessKeyId, id), (Key::SecretAccessKey, require(secret)?)];
        keys.extend(self.get(token)?.or(self.get(old_token)?).map(|token| (Key::Token, token)));
        Ok(Some(keys))
    }
}

fn read_sections(path: &Path) -> std::io::Result<BTreeMap<String, Entries>> {
    let text = quorate_cli::text::decode(&std::fs::read(path)?)?;
    let mut parser = Ini::new_cs();
    // A secret may contain `#` or `;`.
    parser.set_inline_comment_symbols(Some(&[]));
    // Nested entries then become the further lines of their parent's value.
    parser.set_multiline(true);
    let sections = parser.read(text).map_err(std::io::Error::other)?.into_iter();
    Ok(sections.map(|(section, entries)| (section, entries.into_iter().flat_map(expand).collect())).collect())
}

/// Returns an entry and those nested in it, if they have values.
fn expand((name, value): (String, Option<String>)) -> Entries {
    let value = value.unwrap_or_default();
    let nested = value.lines().skip(1).filter_map(|line| line.split_once('='));
    let entries = nested.map(|(child, value)| (format!("{name}.{}", child.trim()), value.trim())).chain([(name.clone(), &*value)]);
    entries.filter(|(_, value)| !value.is_empty()).map(|(name, value)| (name.to_ascii_lowercase(), value.into())).collect()
}
