//! Flags of the proxies' command lines, read as etcd reads them.
//!
//! In: a table of flags and the words after the program's name. Out: the values, and the words that are no flags. A flag may stand before
//! the word `start`, too.
//! Invariant: a value that is kept can be read as its kind.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fmt::Write;
use std::time::Duration;

use crate::config::{parse_bool, parse_duration, parse_uint};

/// How a value is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Text,
    /// Comma-separated; what several of the same flag say adds up.
    List,
    /// May stand alone; a value follows an equals sign.
    Bool,
    Duration,
    Count,
}

/// One flag of a command.
#[derive(Clone, Copy, Debug)]
pub struct Flag {
    pub name: &'static str,
    pub kind: Kind,
    pub default: &'static str,
    pub text: &'static str,
}

/// What a command line says.
#[derive(Debug)]
pub struct Flags {
    table: &'static [Flag],
    set: BTreeMap<&'static str, String>,
    /// In their order.
    pub words: Vec<String>,
    pub help: bool,
}

impl Flags {
    /// Reads a command line. The error says what is wrong with it.
    pub fn read(table: &'static [Flag], args: impl IntoIterator<Item = OsString>) -> Result<Self, String> {
        let mut flags = Self { table, set: BTreeMap::new(), words: Vec::new(), help: false };
        let mut args = args.into_iter().map(|arg| arg.into_string().map_err(|arg| format!("{arg:?} is no text")));
        while let Some(arg) = args.next().transpose()? {
            let Some(rest) = arg.strip_prefix("--") else {
                match arg.as_str() {
                    "-h" => flags.help = true,
                    _ if arg.starts_with('-') => return Err(format!("unknown shorthand flag: {arg}")),
                    _ => flags.words.push(arg),
                }
                continue;
            };
            let (name, value) = rest.split_once('=').map_or((rest, None), |(name, value)| (name, Some(value.to_owned())));
            if name == "help" {
                flags.help = true;
                continue;
            }
            let flag = table.iter().find(|flag| flag.name == name).ok_or_else(|| format!("unknown flag: --{name}"))?;
            let value = match value {
                Some(value) => value,
                None if flag.kind == Kind::Bool => "true".to_owned(),
                None => args.next().transpose()?.ok_or_else(|| format!("flag needs an argument: --{name}"))?,
            };
            flags.take(flag, value)?;
        }
        Ok(flags)
    }

    fn take(&mut self, flag: &Flag, value: String) -> Result<(), String> {
        let checked = match flag.kind {
            Kind::Text | Kind::List => Ok(()),
            Kind::Bool => parse_bool(&value).map(drop),
            Kind::Duration => parse_duration(&value).map(drop),
            Kind::Count => parse_uint(&value, u64::from(u32::MAX)).map(drop),
        };
        checked.map_err(|why| format!("invalid argument {value:?} for --{}: {why}", flag.name))?;
        match self.set.get_mut(flag.name).filter(|_| flag.kind == Kind::List) {
            Some(list) => *list = format!("{list},{value}"),
            None => drop(self.set.insert(flag.name, value)),
        }
        Ok(())
    }

    /// The value as it was written, or the default.
    pub fn text(&self, name: &str) -> &str {
        let default = || self.table.iter().find(|flag| flag.name == name).map_or("", |flag| flag.default);
        self.set.get(name).map_or_else(default, String::as_str)
    }

    /// The same when it is not empty.
    pub fn some(&self, name: &str) -> Option<&str> {
        Some(self.text(name)).filter(|text| !text.is_empty())
    }

    pub fn list(&self, name: &str) -> Vec<String> {
        self.text(name).split(',').map(str::trim).filter(|word| !word.is_empty()).map(str::to_owned).collect()
    }

    pub fn bool(&self, name: &str) -> bool {
        parse_bool(self.text(name)).unwrap_or_default()
    }

    pub fn duration(&self, name: &str) -> Duration {
        parse_duration(self.text(name)).unwrap_or_default()
    }

    pub fn count(&self, name: &str) -> u32 {
        parse_uint(self.text(name), u64::from(u32::MAX)).map_or(0, |count| count as u32)
    }

    /// Refuses the first of these flags that is set.
    pub fn refuse(&self, names: &[&str], why: &str) -> Result<(), String> {
        match names.iter().find(|name| self.some(name).is_some_and(|text| text != "false")) {
            Some(name) => Err(format!("--{name} {why}")),
            None => Ok(()),
        }
    }
}

/// The text of `--help`.
pub fn help(usage: &str, about: &str, table: &[Flag]) -> String {
    let mut out = format!("Usage: quorate {usage} [flags]\n\n{about}\n\nFlags:\n");
    for flag in table {
        let value = match flag.kind {
            Kind::Text => " text",
            Kind::List => " list",
            Kind::Bool => "",
            Kind::Duration => " duration",
            Kind::Count => " count",
        };
        let default = if flag.default.is_empty() { String::new() } else { format!(" (default {})", flag.default) };
        let _ = write!(out, "  --{}{value}{default}\n      {}\n", flag.name, flag.text);
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    const TABLE: &[Flag] = &[
        Flag { name: "endpoints", kind: Kind::List, default: "a:1", text: "x" },
        Flag { name: "debug", kind: Kind::Bool, default: "", text: "x" },
        Flag { name: "delay", kind: Kind::Duration, default: "1m", text: "x" },
        Flag { name: "most", kind: Kind::Count, default: "7", text: "x" },
    ];

    fn read(line: &str) -> Result<Flags, String> {
        Flags::read(TABLE, line.split_whitespace().map(OsString::from))
    }

    /// Flags stand before and after words, with an equals sign or without; lists add up; what is not said has its default.
    #[test]
    fn a_line_is_read_as_etcd_reads_it() {
        let flags = read("--endpoints=b:1,c:1 start --debug --endpoints d:1 --delay 90s").unwrap();
        assert_eq!((flags.words.as_slice(), flags.help), (&["start".to_owned()][..], false));
        assert_eq!(flags.list("endpoints"), ["b:1", "c:1", "d:1"]);
        assert_eq!((flags.bool("debug"), flags.duration("delay"), flags.count("most")), (true, Duration::from_secs(90), 7));
        let flags = read("start --debug=false -h").unwrap();
        assert_eq!((flags.list("endpoints"), flags.bool("debug"), flags.help), (vec!["a:1".to_owned()], false, true));
        assert!(flags.refuse(&["debug"], "is not there").is_ok());
        assert_eq!(read("--debug").unwrap().refuse(&["debug"], "is not there").unwrap_err(), "--debug is not there");
    }

    /// What cannot be read is refused by its flag's name.
    #[test]
    fn what_is_wrong_is_named() {
        for (line, words) in [
            ("--nothing", "unknown flag: --nothing"),
            ("-x", "unknown shorthand flag: -x"),
            ("--delay", "flag needs an argument: --delay"),
            ("--delay soon", "--delay"),
            ("--debug=maybe", "--debug"),
            ("--most -1", "--most"),
        ] {
            assert!(read(line).unwrap_err().contains(words), "{line}");
        }
    }
}
