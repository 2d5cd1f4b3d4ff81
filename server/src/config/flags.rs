//! The catalogue of settings: one row a flag with its group, kind, default and effect. Parsing, the help text and the
//! compatibility table are all driven by it, so a flag is added here and read in `check.rs`, nowhere else.
//! Invariant (tested): names are unique, and each default can be read as its kind.

use super::flag::{Flag, Group, Kind};
use super::flag_list::{FLAGS, REMOVED};

/// Flags that ask for something else than a server; they count on the command line alone.
pub(super) const ASKS: [&str; 2] = ["version", "check-config"];

pub(super) const ROOT_PASSWORD_FLAG: &str = "root-password-file";
/// The variables that name the root password's file, in order of precedence.
pub(super) const ROOT_PASSWORD_FILE_VARIABLES: [&str; 2] = ["QUORATE_ROOT_PASSWORD_FILE", "ETCD_ROOT_PASSWORD_FILE"];
/// The variables that contain the root password, in order of precedence. No child process may inherit
/// them: etcd logs the values of variables that it does not know.
pub const ROOT_PASSWORD_VARIABLES: [&str; 2] = ["QUORATE_ROOT_PASSWORD", "ETCD_ROOT_PASSWORD"];

/// All flags, in the order they are shown.
pub fn flags() -> &'static [Flag] {
    FLAGS
}

/// A flag by its name.
pub(super) fn find(name: &str) -> Option<&'static Flag> {
    FLAGS.iter().find(|flag| flag.name == name)
}

/// Returns true if `name` is a flag that etcd does not have.
pub(super) fn is_own(name: &str) -> bool {
    find(name).is_some_and(|flag| flag.group == Group::Own)
}

/// The flag that a variable of the environment sets.
pub(super) fn of_variable(key: &str) -> Option<&'static Flag> {
    // etcd had this flag until 3.5.
    if key == "ETCD_ENABLE_V2" {
        return find("enable-v2");
    }
    let (_, name) = key.split_once('_')?;
    find(&name.replace('_', "-").to_ascii_lowercase()).filter(|flag| flag.env_name() == key)
}

/// What to say about a flag of an older release; `None` if there never was such a flag.
pub(super) fn removed(name: &str) -> Option<String> {
    if let Some((_, advice)) = REMOVED.iter().find(|(old, _)| *old == name) {
        return Some((*advice).to_owned());
    }
    name.starts_with("experimental-").then(|| "etcd 3.7 has no --experimental-* flags, and this one has no successor".to_owned())
}

/// A hint at the known flag nearest to a mistyped one.
pub(super) fn nearest(name: &str) -> Option<&'static str> {
    nearest_of(name, FLAGS.iter().filter(|flag| flag.kind != Kind::Ignored).map(|flag| flag.name))
}

/// The name among `known` that is nearest, at most two letters away.
pub(super) fn nearest_of<'a>(name: &str, known: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    let name = name.replace('_', "-");
    let length = name.chars().count();
    let known = known.filter(|known| known.len().abs_diff(length) <= 2);
    let (best, distance) = known.map(|known| (known, edits(&name, known))).min_by_key(|(_, distance)| *distance)?;
    (distance <= 2).then_some(best)
}

/// Returns the edit distance, in which swapped neighbors count once. Overlong names are not measured.
pub(super) fn edits(a: &str, b: &str) -> usize {
    if a.len() > 64 { usize::MAX } else { strsim::osa_distance(a, b) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_unique_and_defaults_can_be_read() {
        let mut seen = std::collections::BTreeSet::new();
        for flag in FLAGS {
            assert!(seen.insert(flag.name), "{} appears twice", flag.name);
            if !matches!(flag.kind, Kind::Choices(_)) {
                flag.kind.check(flag.default).unwrap_or_else(|e| panic!("{}: {e}", flag.name));
            }
            assert!(!flag.text.is_empty() && !flag.text.ends_with('.'), "{}", flag.name);
        }
    }

    #[test]
    fn removed_flags_are_not_in_the_catalogue() {
        for (name, _) in REMOVED {
            assert!(find(name).is_none(), "{name}");
        }
    }

    #[test]
    fn a_slip_of_the_pen_is_recognised() {
        assert_eq!(nearest("data-dri"), Some("data-dir"));
        assert_eq!(nearest("listen-client-url"), Some("listen-client-urls"));
        assert_eq!(nearest("initial_advertise_peer_url"), Some("initial-advertise-peer-urls"));
        assert_eq!(nearest("frobnicate"), None);
        assert_eq!(nearest(&"x".repeat(1 << 20)), None);
    }
}
