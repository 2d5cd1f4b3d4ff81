//! Reads flags and environment variables, and validates each value under its name.
//!
//! `object_store` panics on a value that does not fit into a URL or a header, so every value passes
//! through [`Setting`]. Errors never repeat a value, because it may be a secret.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::PathBuf;
use std::str::FromStr;

use reqwest::Url;

use crate::Error;

const MAX_NAME_BYTES: usize = 255;
const MAX_URL_BYTES: usize = 2048;
/// The only variable whose value, a JSON document, may have several lines.
const MULTILINE_VARIABLE: &str = "GOOGLE_SERVICE_ACCOUNT_KEY";

/// A set of environment variables.
#[derive(Default)]
pub(crate) struct Environment(BTreeMap<String, OsString>);

impl<K: Into<OsString>, V: Into<OsString>> FromIterator<(K, V)> for Environment {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(variables: I) -> Self {
        Self(variables.into_iter().filter_map(|(name, value)| Some((name.into().into_string().ok()?, value.into()))).collect())
    }
}

impl Environment {
    /// Returns a variable, or `None` if it is unset or blank.
    pub(super) fn get(&self, name: &str) -> Result<Option<Setting>, Error> {
        let Some(setting) = self.untrimmed(name)? else { return Ok(None) };
        Ok(Some(Setting::new(name, &setting.value)?).filter(|setting| !setting.value.is_empty()))
    }

    /// Returns the path in a variable, or `None` if [`Self::get`] returns no value.
    pub(super) fn path(&self, name: &str) -> Option<PathBuf> {
        Some(self.get(name).ok()??.value.into())
    }

    /// Returns a variable that `object_store` reads by itself, and therefore without trimming.
    pub(super) fn untrimmed(&self, name: &str) -> Result<Option<Setting>, Error> {
        let Some(value) = self.0.get(name) else { return Ok(None) };
        let value = value.to_str().ok_or_else(|| Error::Refused(format!("{name} is not valid UTF-8")))?;
        Ok(Some(Setting { source: name.into(), value: value.into() }))
    }

    /// Returns the first of `variables` that is set.
    pub(super) fn first(&self, variables: &[&str]) -> Result<Option<Setting>, Error> {
        variables.iter().find_map(|name| self.get(name).transpose()).transpose()
    }

    /// Returns the flag's `value`, or else the first of `variables` that is set.
    pub(super) fn resolve(&self, flag: &str, value: Option<&str>, variables: &[&str]) -> Result<Option<Setting>, Error> {
        match value {
            Some(value) => Setting::new(flag, value).map(Some),
            None => self.first(variables),
        }
    }

    /// Returns the variables that start with `prefix` and name a wanted key of `object_store`.
    pub(super) fn keys<K: FromStr>(&self, prefix: &str, is_wanted: impl Fn(&K) -> bool) -> Result<Vec<(K, Setting)>, Error> {
        let mut found = Vec::new();
        for name in self.0.keys().filter(|name| name.starts_with(prefix)) {
            if let Some(key) = name.to_ascii_lowercase().parse().ok().filter(&is_wanted) {
                found.extend(self.get(name)?.map(|setting| (key, setting)));
            }
        }
        Ok(found)
    }
}

/// A value, and the flag or variable that it comes from.
pub(super) struct Setting {
    pub source: String,
    pub value: String,
}

impl Setting {
    /// Trims whitespace and a byte order mark from `value`. Fails if a control character remains.
    pub(super) fn new(source: &str, value: &str) -> Result<Self, Error> {
        let value = value.trim_matches(|c: char| c.is_whitespace() || c == '\u{feff}');
        let setting = Self { source: source.into(), value: value.into() };
        if source != MULTILINE_VARIABLE {
            setting.check_header()?;
        }
        Ok(setting)
    }

    /// Fails with the setting's name and `problem` unless `is_valid`.
    pub(super) fn require(&self, is_valid: bool, problem: &str) -> Result<&str, Error> {
        if is_valid { Ok(&self.value) } else { Err(Error::Refused(format!("{} {problem}", self.source))) }
    }

    /// Returns the value if it fits into a header.
    pub(super) fn check_header(&self) -> Result<&str, Error> {
        self.require(!self.value.contains(char::is_control), "contains a line break or another control character")
    }

    /// Fails if the value is in quotes or has an inline comment. Neither is removed from it.
    pub(super) fn check_bare(&self) -> Result<&str, Error> {
        let is_quoted = ['"', '\''].iter().any(|quote| self.value.starts_with(*quote) && self.value.ends_with(*quote));
        let has_comment = self.value.split_whitespace().skip(1).any(|word| word.starts_with(['#', ';']));
        self.require(!is_quoted && !has_comment, "has quotes or an inline comment; remove them")
    }

    /// Returns the value as a boolean.
    pub(super) fn check_bool(&self) -> Result<bool, Error> {
        let is_any = |words: [&str; 5]| words.iter().any(|word| self.value.eq_ignore_ascii_case(word));
        let is_true = is_any(["true", "1", "yes", "y", "on"]);
        self.require(is_true || is_any(["false", "0", "no", "n", "off"]), "must be true or false")?;
        Ok(is_true)
    }

    /// Returns the value if it is a name of ASCII letters, digits and `punctuation`.
    pub(super) fn check_name(&self, punctuation: &str) -> Result<&str, Error> {
        let name = &self.value;
        let is_valid = name.chars().all(|c| c.is_ascii_alphanumeric() || punctuation.contains(c))
            && name.contains(|c: char| c.is_ascii_alphanumeric())
            && name.len() <= MAX_NAME_BYTES;
        self.require(is_valid, &format!("must be a name of 1 to {MAX_NAME_BYTES} letters, digits and the characters {punctuation}"))
    }

    /// Returns the value if it is an HTTP or HTTPS URL.
    pub(super) fn check_url(&self) -> Result<&str, Error> {
        self.require(is_url(&self.value), "must be a URL such as https://HOST or http://HOST:PORT, without credentials")
    }

    /// Returns the value as a base URL, with a lowercase scheme and no trailing slash.
    pub(super) fn check_endpoint(&self) -> Result<String, Error> {
        let url = self.require(!self.check_url()?.contains(['?', '#']), "must be a URL without a query or a fragment")?;
        let (scheme, rest) = url.split_once(':').unwrap_or_default();
        Ok(format!("{}:{}", scheme.to_ascii_lowercase(), rest.trim_end_matches('/')))
    }

    /// Fails unless `url`, which is built from the value, is valid.
    pub(super) fn check_part_of(&self, url: &str) -> Result<&str, Error> {
        self.require(is_url(url), "does not form a valid URL")
    }
}

/// Returns whether both URL parsers of `object_store` accept `text`.
pub(super) fn is_url(text: &str) -> bool {
    let is_http =
        |uri: http::Uri| matches!(uri.scheme_str(), Some("http" | "https")) && uri.host().is_some_and(|host| !host.is_empty());
    text.len() <= MAX_URL_BYTES
        && text.bytes().all(|byte| byte.is_ascii_graphic())
        && text.parse().is_ok_and(is_http)
        && Url::parse(text).is_ok_and(|url| url.username().is_empty() && url.password().is_none())
}
