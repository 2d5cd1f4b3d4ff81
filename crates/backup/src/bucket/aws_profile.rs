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
const CONFIG_VARIABLE: &str = "AWS_CONFIG_FILE";
/// The variable and the default of each file. The later file overrides the earlier one.
const FILES: [(&str, &str); 2] = [(CONFIG_VARIABLE, "~/.aws/config"), ("AWS_SHARED_CREDENTIALS_FILE", "~/.aws/credentials")];
/// The prefixes of the entries that select another identity than the profile's keys.
const UNSUPPORTED: [&str; 6] = ["role_arn", "credential_process", "credential_source", "web_identity_", "sso_", "login_session"];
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

/// Returns the settings of the selected profile, or `None` if no variable selects one.
pub(super) fn read(environment: &Environment) -> Result<Option<Vec<(Key, Setting)>>, Error> {
    let chosen = environment.first(&PROFILE_VARIABLES)?;
    let name = chosen.as_ref().map_or("default", |profile| &profile.value);
    let is_named = FILES.iter().map(|(variable, _)| environment.get(variable)).collect::<Result<Vec<_>, _>>()?;
    let (mut entries, mut places) = (BTreeMap::new(), Vec::new());
    for ((variable, path), named) in files(environment).into_iter().zip(is_named) {
        let place = if named.is_some() { format!("{} ({variable})", path.display()) } else { path.display().to_string() };
        match read_section(&path, name, variable == CONFIG_VARIABLE) {
            Err(error) if named.is_none() && ABSENT.contains(&error.kind()) => {
                places.push(format!("{place} (absent or unreadable)"))
            }
            section => {
                entries.extend(section.map_err(io(format!("cannot read {place}")))?);
                places.push(place);
            }
        }
    }
    if places.is_empty() {
        return Ok(None);
    }
    let source = chosen.as_ref().map(|profile| format!(" ({})", profile.source)).unwrap_or_default();
    let profile = format!("the profile {name}{source} in {}", places.join(" or "));
    if let Some(entry) = entries.keys().find(|entry| UNSUPPORTED.iter().any(|prefix| entry.starts_with(prefix))) {
        return Err(Error::Refused(format!("{profile} has {entry}, which is not supported; use a profile with only access keys")));
    }
    let get = |entry: &str| entries.get(entry).map(|value| Setting::new(&format!("{entry} of {profile}"), value)).transpose();
    let require = |entry| get(entry)?.ok_or_else(|| Error::Refused(format!("cannot find {entry} of {profile}")));
    let mut keys =
        vec![(Key::AccessKeyId, require("aws_access_key_id")?), (Key::SecretAccessKey, require("aws_secret_access_key")?)];
    keys.extend(get("aws_session_token")?.or(get("aws_security_token")?).map(|token| (Key::Token, token)));
    keys.extend(get("region")?.map(|region| (Key::Region, region)));
    keys.extend(get("endpoint_url")?.map(|endpoint| (Key::Endpoint, endpoint)));
    Ok(Some(keys))
}

/// Returns the entries of `profile` that have a value, with lowercase names.
fn read_section(path: &Path, profile: &str, is_config: bool) -> std::io::Result<BTreeMap<String, String>> {
    let text = String::from_utf8(quorate_cli::text::unmarked(std::fs::read(path)?)?).map_err(std::io::Error::other)?;
    let mut parser = Ini::new_cs();
    // A secret may contain `#` or `;`.
    parser.set_inline_comment_symbols(Some(&[]));
    let is_wanted = |section: &str| match section.strip_prefix("profile ") {
        Some(name) if is_config => name.trim() == profile,
        _ => section == profile && (!is_config || profile == "default"),
    };
    let sections = parser.read(text).map_err(std::io::Error::other)?.into_iter().filter(|(section, _)| is_wanted(section));
    let entries = sections.flat_map(|(_, entries)| entries);
    Ok(entries.filter_map(|(name, value)| Some((name.to_ascii_lowercase(), value.filter(|value| !value.is_empty())?))).collect())
}
