//! Keys that someone may read, or write: the permissions of all roles, merged.
//!
//! Invariant: the ranges are in order and apart from each other, so a request is allowed when one of them holds it whole.

use bytes::Bytes;
use quorate_proto::entry::Permission;

/// The range end that stands for no end.
const OPEN: &[u8] = &[0];

/// From `start` up to `end`, which is not part of it; without an end to the last key there is.
#[derive(Clone, PartialEq, Eq, Debug)]
struct KeyInterval {
    start: Bytes,
    end: Option<Bytes>,
}

impl KeyInterval {
    fn of(permission: &Permission) -> Self {
        let end = match &permission.range_end[..] {
            // The first key after a key is that key and a zero byte.
            [] => Some([&permission.key[..], OPEN].concat().into()),
            OPEN => None,
            _ => Some(permission.range_end.clone()),
        };
        Self { start: permission.key.clone(), end }
    }

    fn reaches(&self, key: &[u8]) -> bool {
        self.end.as_ref().is_none_or(|end| end[..] >= *key)
    }
}

/// A set of keys.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct KeyIntervalSet(Vec<KeyInterval>);

impl KeyIntervalSet {
    /// All keys that at least one of the permissions covers.
    pub fn merged<'a>(permissions: impl IntoIterator<Item = &'a Permission>) -> Self {
        let mut spans: Vec<KeyInterval> = permissions.into_iter().map(KeyInterval::of).collect();
        spans.sort_by(|a, b| a.start.cmp(&b.start));
        let mut merged: Vec<KeyInterval> = Vec::with_capacity(spans.len());
        for span in spans {
            match merged.last_mut().filter(|last| last.reaches(&span.start)) {
                Some(last) if span.end.as_ref().is_none_or(|end| !last.reaches(end)) => last.end = span.end,
                Some(_) => {}
                None => merged.push(span),
            }
        }
        Self(merged)
    }

    /// Whether a request's key, or its whole range, is in the set. A request for an empty range is when both its ends are.
    pub fn hold(&self, key: &[u8], range_end: &[u8]) -> bool {
        let after = self.0.partition_point(|span| span.start[..] <= *key);
        let Some(span) = after.checked_sub(1).map(|at| &self.0[at]) else { return false };
        match (&span.end, range_end) {
            (None, [] | OPEN) => true,
            (None, end) => span.start[..] < *end,
            (Some(_), OPEN) => false,
            (Some(last), []) => *key < last[..],
            (Some(last), end) => *key < last[..] && span.start[..] < *end && *end <= last[..],
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ranges(permissions: &[(&'static str, &'static str)]) -> KeyIntervalSet {
        let all: Vec<_> = permissions
            .iter()
            .map(|(key, end)| Permission { key: (*key).into(), range_end: (*end).into(), ..Default::default() })
            .collect();
        KeyIntervalSet::merged(&all)
    }

    /// A range is held when several permissions together leave no gap in it; one key more, and it is not.
    #[test]
    fn a_request_must_lie_in_the_union() {
        let keys = ranges(&[("c", "e"), ("a", "c"), ("k", ""), ("k\0", "m"), ("x", "\0"), ("b", "")]);
        for (key, end, held) in [
            ("a", "", true),
            ("a", "e", true),
            ("b", "d", true),
            ("a", "e\0", false),
            ("e", "", false),
            ("Z", "", false),
            ("Z", "b", false),
            ("k", "m", true),
            ("k", "", true),
            ("j", "l", false),
            ("a", "\0", false),
            ("x", "\0", true),
            ("w", "\0", false),
            ("y", "z", true),
            ("zz", "", true),
            // Nothing is between them, and one end is not in the set.
            ("d", "a", false),
            ("d", "b", true),
            ("k", "j", false),
        ] {
            assert_eq!(keys.hold(key.as_bytes(), end.as_bytes()), held, "{key:?} {end:?}");
        }
    }

    /// One key is not the beginning of a range, and without permissions there is nothing.
    #[test]
    fn one_key_is_one_key() {
        let one = ranges(&[("k", "")]);
        assert!(one.hold(b"k", b"") && one.hold(b"k", b"k\0"));
        for (key, end) in [("k", "l"), ("k", "\0"), ("k\0", ""), ("ka", "")] {
            assert!(!one.hold(key.as_bytes(), end.as_bytes()), "{key:?} {end:?}");
        }
        assert!(!KeyIntervalSet::default().hold(b"k", b""));
        assert!(ranges(&[("\0", "\0")]).hold(b"\0", b"\0"));
    }
}
