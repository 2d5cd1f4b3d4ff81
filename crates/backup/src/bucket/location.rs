//! Resolves a location, which is a URL, a path or a name inside a store, to a store and a name.
//!
//! Errors never repeat a URL, because it may contain credentials.

use std::path::{Component, Path, PathBuf};

use clap::ValueEnum;
use reqwest::Url;

use super::StoreFlags;
use crate::{Error, io};

const FORMS: &str = "use s3://BUCKET/PREFIX, gs://BUCKET/PREFIX, az://CONTAINER/PREFIX, file:///PATH or a path";
/// A longer parameter name may be part of a secret, so errors omit it.
const MAX_SHOWN_PARAMETER: usize = 19;

/// Returns the store that `location` is in, and its name there without a leading slash.
///
/// A location without a scheme is a name inside the store that `flags` name. If they name none, it
/// is a path, and the store is the folder `/`. A flag overrides the same parameter of a URL.
///
/// # Errors
/// If the URL is malformed or names another store than `flags`.
pub fn resolve_location(location: &str, flags: &StoreFlags) -> Result<(StoreFlags, String), Error> {
    let Some((scheme, rest)) = split_scheme(location.trim()) else {
        return match location {
            _ if flags.store_count() > 0 => Ok((flags.clone(), location.trim_start_matches('/').into())),
            "" => Err(Error::NoStore),
            path => resolve_path(Path::new(path), flags),
        };
    };
    match (scheme.as_str(), rest.strip_prefix("//")) {
        ("s3" | "gs" | "az", Some(rest)) => resolve_bucket(&scheme, rest, flags),
        ("file", Some(_)) => {
            let url = Url::parse(location).ok().filter(|url| url.query().is_none() && url.fragment().is_none());
            let path = url.and_then(|url| url.to_file_path().ok());
            resolve_path(&path.ok_or_else(|| invalid("must be file:///PATH, with three slashes and no parameters"))?, flags)
        }
        (_, Some(_)) => Err(invalid(&format!("has the unsupported scheme {scheme}://; {FORMS}"))),
        (_, None) => Err(invalid(&format!("needs two slashes after {scheme}:; {FORMS}"))),
    }
}

/// Returns one spelling of the location `directory` in the store of `flags`. It has no credentials.
pub fn canonical_url(flags: &StoreFlags, directory: &str) -> String {
    let services = [
        ("s3", &flags.bucket, &flags.s3_endpoint),
        ("gs", &flags.gcs_bucket, &flags.gcs_endpoint),
        ("az", &flags.azure_container, &flags.azure_endpoint),
    ];
    let directory = directory.trim_end_matches('/');
    let Some((scheme, Some(bucket), endpoint)) = services.into_iter().find(|(_, bucket, _)| bucket.is_some()) else {
        return flags.folder.clone().unwrap_or_default().join(directory).display().to_string();
    };
    let endpoint = endpoint.as_deref().and_then(|endpoint| Url::parse(endpoint).ok());
    let endpoint = endpoint.map(|url| url.origin().ascii_serialization() + url.path().trim_end_matches('/'));
    let addressing = flags.s3_addressing.and_then(|style| style.to_possible_value()).map(|style| style.get_name().to_owned());
    let parameters = [
        ("endpoint", endpoint),
        ("region", flags.region.clone()),
        ("addressing", addressing),
        ("account", flags.azure_account.clone()),
    ];
    let query: Vec<_> = parameters.into_iter().filter_map(|(name, value)| Some(format!("{name}={}", value?))).collect();
    format!("{scheme}://{bucket}/{directory}{}{}", if query.is_empty() { "" } else { "?" }, query.join("&"))
}

fn invalid(reason: &str) -> Error {
    Error::Refused(format!("the backup URL {reason}"))
}

fn other_store() -> Error {
    invalid("and --folder, --bucket, --gcs-bucket or --azure-container name different stores; remove the flag")
}

/// Returns the lowercase scheme and the text after its colon, if `location` is meant as a URL.
fn split_scheme(location: &str) -> Option<(String, &str)> {
    let (scheme, rest) = location.split_once(':')?;
    let scheme = scheme.to_ascii_lowercase();
    let is_scheme = scheme.chars().all(|c| c.is_ascii_alphanumeric() || "+-.".contains(c));
    (is_scheme && (rest.starts_with('/') || ["s3", "gs", "az", "file"].contains(&scheme.as_str()))).then_some((scheme, rest))
}

fn resolve_path(path: &Path, flags: &StoreFlags) -> Result<(StoreFlags, String), Error> {
    let flags = StoreFlags { folder: flags.folder.clone().or_else(|| Some("/".into())), ..flags.clone() };
    let (path, root) = (normalize(path)?, normalize(flags.folder.as_deref().unwrap_or(Path::new("/")))?);
    let name = path.strip_prefix(root).ok().filter(|_| flags.store_count() == 1).ok_or_else(other_store)?;
    let name = name.to_str().ok_or_else(|| Error::Refused(format!("the path {} is not valid UTF-8", path.display())))?;
    Ok((flags, name.into()))
}

/// Returns the absolute form of `path` without `.` and `..`. Does not follow links.
fn normalize(path: &Path) -> Result<PathBuf, Error> {
    let mut normal = PathBuf::new();
    for component in std::path::absolute(path).map_err(io(path.display().to_string()))?.components() {
        match component {
            Component::ParentDir => _ = normal.pop(),
            other => normal.push(other),
        }
    }
    Ok(normal)
}

/// Resolves a URL of a service. `rest` follows the two slashes.
fn resolve_bucket(scheme: &str, rest: &str, flags: &StoreFlags) -> Result<(StoreFlags, String), Error> {
    let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
    let (bucket, name) = rest.split_once('/').unwrap_or((rest, ""));
    if bucket.is_empty() {
        return Err(invalid(&format!("names no bucket; {FORMS}")));
    }
    if bucket.contains([':', '@']) {
        return Err(invalid(
            "must not contain credentials, a host or a port; set credentials in environment variables and the service in ?endpoint=URL",
        ));
    }
    let mut flags = flags.clone();
    let named = match scheme {
        "s3" => &mut flags.bucket,
        "gs" => &mut flags.gcs_bucket,
        _ => &mut flags.azure_container,
    };
    if named.get_or_insert_with(|| bucket.into()) != bucket || flags.store_count() > 1 {
        return Err(other_store());
    }
    let mut seen = Vec::new();
    for (parameter, value) in form_urlencoded::parse(query.as_bytes()) {
        apply_parameter(&mut flags, scheme, &parameter, &value)?;
        if seen.contains(&parameter) {
            return Err(invalid(&format!("repeats the parameter {parameter}")));
        }
        seen.push(parameter);
    }
    if name.split('/').any(|part| part == "..") || name.contains(char::is_control) {
        return Err(invalid("must not contain .. or control characters"));
    }
    Ok((flags, name.trim_start_matches('/').into()))
}

/// Sets the flag that corresponds to `parameter`, unless it is set.
fn apply_parameter(flags: &mut StoreFlags, scheme: &str, parameter: &str, value: &str) -> Result<(), Error> {
    let text = |flag: &mut Option<String>| {
        if value.is_empty() {
            return Err(invalid(&format!("has no value for the parameter {parameter}")));
        }
        flag.get_or_insert_with(|| value.into());
        Ok(())
    };
    match (scheme, parameter) {
        ("s3", "endpoint") => text(&mut flags.s3_endpoint),
        ("s3", "region") => text(&mut flags.region),
        ("s3", "addressing") => choose(&mut flags.s3_addressing, parameter, value),
        ("s3", "checksum") => choose(&mut flags.s3_checksum, parameter, value),
        ("gs", "endpoint") => text(&mut flags.gcs_endpoint),
        ("az", "endpoint") => text(&mut flags.azure_endpoint),
        ("az", "account") => text(&mut flags.azure_account),
        _ => {
            let known = match scheme {
                "s3" => "endpoint, region, addressing and checksum",
                "gs" => "endpoint",
                _ => "endpoint and account",
            };
            let shown = if parameter.len() <= MAX_SHOWN_PARAMETER { format!(" {parameter:?}") } else { String::new() };
            Err(invalid(&format!("has an unknown parameter{shown}; {scheme}:// accepts only {known}")))
        }
    }
}

fn choose<T: ValueEnum>(flag: &mut Option<T>, parameter: &str, value: &str) -> Result<(), Error> {
    let choice = T::from_str(value, true).map_err(|_| {
        let names: Vec<_> = T::value_variants().iter().filter_map(T::to_possible_value).map(|v| v.get_name().to_string()).collect();
        invalid(&format!("has an invalid value for the parameter {parameter}; use {}", names.join(" or ")))
    })?;
    flag.get_or_insert(choice);
    Ok(())
}
