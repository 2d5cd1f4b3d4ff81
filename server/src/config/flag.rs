//! What a row of the catalogue of settings says: group, kind, default and effect.

use std::time::Duration;

use quorate_cli::scalar::{self, parse_bool, parse_signed_duration};

/// Which heading a flag stands under.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Group {
    Member,
    Clustering,
    Security,
    Auth,
    Monitoring,
    Logging,
    Tracing,
    Features,
    Unsafe,
    /// Flags that etcd does not have.
    Own,
    /// Flags that etcd itself has long ignored.
    Legacy,
}

impl Group {
    /// All groups in the order they are shown.
    pub const ALL: [Group; 11] = [
        Group::Member,
        Group::Clustering,
        Group::Security,
        Group::Auth,
        Group::Monitoring,
        Group::Logging,
        Group::Tracing,
        Group::Features,
        Group::Unsafe,
        Group::Own,
        Group::Legacy,
    ];

    pub fn title(self) -> &'static str {
        match self {
            Group::Member => "Member",
            Group::Clustering => "Clustering",
            Group::Security => "Security",
            Group::Auth => "Authentication",
            Group::Monitoring => "Monitoring",
            Group::Logging => "Logging",
            Group::Tracing => "Distributed tracing",
            Group::Features => "Checks, compaction and watch",
            Group::Unsafe => "Unsafe",
            Group::Own => "Quorate-specific flags",
            Group::Legacy => "Legacy flags that etcd also ignores",
        }
    }
}

/// How a value is written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// The only kind whose value may be left out on the command line.
    Bool,
    /// Unsigned, up to 64 bits.
    Uint,
    /// Unsigned, up to 32 bits.
    Uint32,
    /// Signed, 64 bits.
    Int,
    /// A count of milliseconds, or a duration.
    Millis,
    /// A count of seconds, or a duration.
    Seconds,
    /// A Go duration; in the file a bare integer counts nanoseconds.
    Duration,
    /// A size, with an optional unit.
    Bytes,
    /// A size, or what [`Kind::Int`] accepts.
    IntBytes,
    /// A size, or what [`Kind::Uint`] accepts.
    UintBytes,
    Text,
    /// Comma-separated words; the last occurrence of the flag wins.
    List,
    /// Comma-separated URLs; an empty value leaves the default, as in etcd.
    Urls,
    /// `*` or comma-separated URLs.
    Origins,
    /// One of the words given.
    Choice(&'static [&'static str]),
    /// Comma-separated, each one of the words given.
    Choices(&'static [&'static str]),
    /// `Name=bool,...`; repeated flags add up.
    Gates,
    /// Read and thrown away; takes no value.
    Ignored,
}

impl Kind {
    /// True when the flag may stand alone on the command line.
    pub fn is_switch(self) -> bool {
        matches!(self, Kind::Bool | Kind::Ignored)
    }

    pub(super) fn parse_uint(self, text: &str) -> Result<u64, String> {
        match self {
            Kind::Millis => scalar::parse_count_of(Duration::from_millis(1), text),
            Kind::Seconds => scalar::parse_count_of(Duration::from_secs(1), text),
            Kind::Bytes => scalar::parse_bytes(text),
            Kind::IntBytes | Kind::UintBytes => scalar::parse_uint_or_bytes(text),
            Kind::Uint32 => scalar::parse_uint(text, u32::MAX.into()),
            _ => scalar::parse_uint(text, u64::MAX),
        }
    }

    pub(super) fn parse_int(self, text: &str) -> Result<i64, String> {
        if self == Kind::IntBytes { scalar::parse_int_or_bytes(text) } else { scalar::parse_int(text) }
    }

    /// Says whether `text` can be read as this kind.
    pub(super) fn check(self, text: &str) -> Result<(), String> {
        match self {
            Kind::Bool => parse_bool(text).map(drop),
            Kind::Uint | Kind::Uint32 | Kind::Millis | Kind::Seconds | Kind::Bytes | Kind::UintBytes => {
                self.parse_uint(text).map(drop)
            }
            Kind::Int | Kind::IntBytes => self.parse_int(text).map(drop),
            Kind::Duration => parse_signed_duration(text).map(drop),
            Kind::Text | Kind::List | Kind::Ignored => Ok(()),
            Kind::Urls if text.is_empty() => Ok(()),
            Kind::Origins if text.is_empty() || text == "*" => Ok(()),
            Kind::Urls | Kind::Origins => super::url::Url::parse_list(text).map(drop),
            Kind::Choice(words) => one_of(text, words),
            Kind::Choices(words) => text.split(',').try_for_each(|word| one_of(word, words)),
            Kind::Gates => super::feature_gates::parse(text).map(drop),
        }
    }

    /// Whether two texts that passed [`Kind::check`] mean the same value.
    pub(super) fn same(self, a: &str, b: &str) -> bool {
        fn by<T: PartialEq>(read: impl Fn(&str) -> Result<T, String>, a: &str, b: &str) -> bool {
            matches!((read(a), read(b)), (Ok(a), Ok(b)) if a == b)
        }
        a == b
            || match self {
                Kind::Bool => by(parse_bool, a, b),
                Kind::Uint | Kind::Uint32 | Kind::Millis | Kind::Seconds | Kind::Bytes | Kind::UintBytes => {
                    by(|text| self.parse_uint(text), a, b)
                }
                Kind::Int | Kind::IntBytes => by(|text| self.parse_int(text), a, b),
                Kind::Duration => by(parse_signed_duration, a, b),
                Kind::Ignored => true,
                Kind::Text | Kind::List | Kind::Urls | Kind::Origins | Kind::Choice(_) | Kind::Choices(_) | Kind::Gates => false,
            }
    }

    /// The word that stands for the value in help and tables.
    pub fn label(self) -> String {
        match self {
            Kind::Bool => "bool".to_owned(),
            Kind::Uint | Kind::Uint32 => "count".to_owned(),
            Kind::Int => "integer".to_owned(),
            Kind::Millis => "milliseconds".to_owned(),
            Kind::Duration => "duration".to_owned(),
            Kind::Seconds => "seconds".to_owned(),
            Kind::Bytes | Kind::IntBytes | Kind::UintBytes => "bytes".to_owned(),
            Kind::Text => "text".to_owned(),
            Kind::List => "list".to_owned(),
            Kind::Urls | Kind::Origins => "urls".to_owned(),
            Kind::Choice(words) | Kind::Choices(words) => words.join("|"),
            Kind::Gates => "Gate=bool,...".to_owned(),
            Kind::Ignored => "anything".to_owned(),
        }
    }
}

fn one_of(text: &str, words: &[&str]) -> Result<(), String> {
    if words.contains(&text) { Ok(()) } else { Err(format!("expected one of {}", words.join(", "))) }
}

/// What setting the flag does to this server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Effect {
    /// It means what it means in etcd.
    Honoured,
    /// It is accepted and changes nothing; the sentence says why.
    None(&'static str),
}

/// One row of the catalogue.
#[derive(Debug, Clone, Copy)]
pub struct Flag {
    pub name: &'static str,
    pub group: Group,
    pub kind: Kind,
    /// As it would be written on the command line.
    pub default: &'static str,
    pub effect: Effect,
    /// One line for the help text.
    pub text: &'static str,
}

impl Flag {
    /// The environment variable that sets this flag: `ETCD_` and the name, or `QUORATE_` for our own flags.
    pub fn env_name(&self) -> String {
        let prefix = if self.group == Group::Own { "QUORATE" } else { "ETCD" };
        format!("{prefix}_{}", self.name.replace('-', "_").to_ascii_uppercase())
    }
}
