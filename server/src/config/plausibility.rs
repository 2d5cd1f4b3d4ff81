//! Warns about values that are valid, but probably not what the user meant.

use std::net::Ipv6Addr;

use super::error::Warning;
use super::settings::Settings;

/// Sizes, each with the value below which its unit is probably missing.
const MIN_SIZES: [(&str, u64); 4] = [
    ("quota-backend-bytes", 1 << 20),
    ("max-request-bytes", 1 << 10),
    ("audit-log-max-size", 64 << 10),
    ("snapshot-rate", 64 << 10),
];
const NAME_LISTS: [&str; 3] = ["audit-exclude-users", "client-cert-allowed-cn", "peer-cert-allowed-cn"];
const HOST_LISTS: [&str; 3] = ["host-whitelist", "client-cert-allowed-hostname", "peer-cert-allowed-hostname"];

/// Returns true for quotes and invisible characters, which usually come from copying a value.
pub(crate) fn is_stray_character(c: char) -> bool {
    matches!(c, '"' | '\'' | '`' | '«' | '»' | '‘'..='‟' | '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{feff}' | '\u{a0}')
}

pub(super) fn check(s: &Settings, warnings: &mut Vec<Warning>) {
    for (flag, min) in MIN_SIZES {
        if let Some(bytes) = s.uint(flag).ok().filter(|bytes| (1..min).contains(bytes)) {
            warnings.push(Warning::warn(flag, format!("{bytes} bytes is implausibly small; a size takes a unit, as in 100MiB")));
        }
    }
    for flag in NAME_LISTS.into_iter().chain(HOST_LISTS).chain(["cors"]) {
        for entry in s.list(flag) {
            if let Some(reason) = find_mistake(flag, &entry) {
                warnings.push(Warning::warn(flag, format!("{entry:?} probably matches nothing: {reason}")));
            }
        }
    }
}

fn find_mistake(flag: &str, entry: &str) -> Option<&'static str> {
    // A certificate can have a wildcard as its name.
    let allows_star = if flag.contains("-cert-") { entry.starts_with("*.") } else { entry == "*" && flag != "audit-exclude-users" };
    let is_host = !entry.contains([':', '/', ' ', ';']) || entry.trim_matches(['[', ']']).parse::<Ipv6Addr>().is_ok();
    let mistakes = [
        (entry.contains(is_stray_character), "it contains a quote or an invisible character"),
        (entry.contains('*') && !allows_star, "* is not a wildcard here"),
        (NAME_LISTS.contains(&flag) && entry.contains("CN="), "give the name without CN="),
        (HOST_LISTS.contains(&flag) && !is_host, "give hosts without a scheme or port, separated by commas"),
    ];
    mistakes.into_iter().find_map(|(applies, reason)| applies.then_some(reason))
}
