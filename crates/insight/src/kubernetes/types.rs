//! Kubernetes' built-in types: how each is encoded as protobuf and named in JSON.
//!
//! `types.txt.gz` has the facts, one type a line; `scripts/kubernetes-types.sh` reads them off the types of Kubernetes itself and says what
//! its letters mean.

use std::collections::HashMap;
use std::io::Read;
use std::sync::LazyLock;

use flate2::read::GzDecoder;

static FACTS: LazyLock<String> = LazyLock::new(|| {
    let mut text = String::new();
    GzDecoder::new(&include_bytes!("types.txt.gz")[..]).read_to_string(&mut text).expect("a test reads the file that is built in");
    text
});

static TYPES: LazyLock<HashMap<&'static str, Vec<Field>>> = LazyLock::new(|| {
    let lines = FACTS.lines().filter(|line| !line.starts_with(['=', '#']));
    let fields = |fields: &'static str| fields.split(' ').filter(|field| !field.is_empty()).filter_map(Field::read).collect();
    lines.filter_map(|line| line.split_once(' ')).map(|(name, rest)| (name, fields(rest))).collect()
});

/// The `apiVersion` and kind of each top-level type. If a type has several, the first is used.
static KINDS: LazyLock<HashMap<&'static str, (&'static str, &'static str)>> = LazyLock::new(|| {
    let entry = |line: &'static str| {
        let (api_version, rest) = line.strip_prefix('=')?.split_once(' ')?;
        rest.split_once(' ').map(|(kind, name)| (name, (api_version, kind)))
    };
    FACTS.lines().rev().filter_map(entry).collect()
});

/// A field of a type.
#[derive(Debug)]
pub struct Field {
    /// In protobuf.
    pub number: u32,
    /// In JSON; empty when its own fields are among those of its owner.
    pub name: &'static str,
    /// Left out when it is empty.
    pub omit_empty: bool,
    /// Left out when all of it is zero.
    pub omit_zero: bool,
    /// There or not there, whatever it holds.
    pub optional: bool,
    /// What it holds.
    pub kind: Kind,
}

/// What a field holds.
#[derive(Debug)]
#[allow(missing_docs)]
pub enum Kind {
    Text,
    Bool,
    Number,
    Float,
    Bytes,
    Time,
    MicroTime,
    Duration,
    Quantity,
    NumberOrText,
    Json,
    Object(&'static str),
    List(Box<Kind>),
    /// From text.
    Map(Box<Kind>),
    /// A list in a message of its own.
    Wrapped(Box<Kind>),
}

impl Field {
    fn read(text: &'static str) -> Option<Self> {
        let mut parts = text.splitn(4, ':');
        let (number, name, flags) = (parts.next()?.parse().ok()?, parts.next()?, parts.next()?);
        let has = |flag| flags.contains(flag);
        let kind = Kind::read(parts.next()?)?;
        Some(Self { number, name, omit_empty: has('o'), omit_zero: has('z'), optional: has('p'), kind })
    }
}

impl Kind {
    fn read(text: &'static str) -> Option<Self> {
        let inner = || Some(Box::new(Self::read(text.get(1..)?)?));
        Some(match text.as_bytes().first()? {
            b's' => Self::Text,
            b'b' => Self::Bool,
            b'n' => Self::Number,
            b'f' => Self::Float,
            b'y' => Self::Bytes,
            b'T' => Self::Time,
            b'M' => Self::MicroTime,
            b'D' => Self::Duration,
            b'Q' => Self::Quantity,
            b'I' => Self::NumberOrText,
            b'R' => Self::Json,
            b'#' => Self::Object(text.get(1..)?),
            b'[' => Self::List(inner()?),
            b'{' => Self::Map(inner()?),
            b'@' => Self::Wrapped(inner()?),
            _ => return None,
        })
    }
}

/// The fields of a type.
pub fn fields(name: &str) -> &'static [Field] {
    TYPES.get(name).map_or(&[], Vec::as_slice)
}

/// The type of a kind of object, if it is built in.
pub fn of_kind(api_version: &str, kind: &str) -> Option<&'static str> {
    let wanted = format!("={api_version} {kind} ");
    FACTS.lines().find_map(|line| line.strip_prefix(&wanted))
}

/// The `apiVersion` and the kind of objects of a type, if there are any.
pub fn kind_of(name: &str) -> Option<(&'static str, &'static str)> {
    KINDS.get(name).copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The file is whole: every field is understood, and every type that one names is there.
    #[test]
    fn facts_are_whole() {
        fn check(kind: &Kind) {
            match kind {
                Kind::Object(name) => assert!(TYPES.contains_key(name), "{name}"),
                Kind::List(inner) | Kind::Map(inner) | Kind::Wrapped(inner) => check(inner),
                _ => {}
            }
        }
        let mut count = 0;
        for line in FACTS.lines().filter(|line| !line.starts_with(['=', '#'])) {
            let (name, rest) = line.split_once(' ').unwrap_or((line, ""));
            let found = fields(name);
            assert_eq!(found.len(), rest.split(' ').filter(|field| !field.is_empty()).count(), "{name}");
            found.iter().for_each(|field| check(&field.kind));
            count += 1;
        }
        assert!(count > 500, "{count} types");
        assert_eq!(of_kind("v1", "Pod"), Some("core/v1.Pod"));
        assert_eq!(of_kind("apps/v1", "Deployment"), Some("apps/v1.Deployment"));
        assert_eq!(of_kind("apps/v1", "Pod"), None);
        assert_eq!(kind_of("core/v1.Pod"), Some(("v1", "Pod")));
        assert_eq!(kind_of("core/v1.PodSpec"), None);
    }
}
