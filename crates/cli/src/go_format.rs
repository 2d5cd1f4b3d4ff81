//! Numbers, texts and times in the notation of Go, which etcdctl's users and their scripts know: quoted strings, durations,
//! sizes, and the words of a failed conversion.

use std::fmt::Write;
use std::time::Duration;

use crate::scalar::{self, DurationError};

/// `text` in double quotes, with everything escaped that does not print. Bytes that are no UTF-8 become `\xNN`.
pub fn quote(text: &[u8]) -> String {
    let mut out = String::with_capacity(text.len() + 2);
    out.push('"');
    for chunk in text.utf8_chunks() {
        for c in chunk.valid().chars() {
            quote_char(c, &mut out);
        }
        out.extend(chunk.invalid().iter().flat_map(|byte| escape(*byte)).map(char::from));
    }
    out.push('"');
    out
}

/// Returns `byte` as `\xNN`.
pub fn escape(byte: u8) -> [u8; 4] {
    const DIGITS: &[u8; 16] = b"0123456789abcdef";
    [b'\\', b'x', DIGITS[usize::from(byte >> 4)], DIGITS[usize::from(byte & 15)]]
}

fn quote_char(c: char, out: &mut String) {
    let escape = match c {
        '"' => "\\\"",
        '\\' => "\\\\",
        '\x07' => "\\a",
        '\x08' => "\\b",
        '\x0c' => "\\f",
        '\n' => "\\n",
        '\r' => "\\r",
        '\t' => "\\t",
        '\x0b' => "\\v",
        c if (c as u32) < 0x20 || c as u32 == 0x7f => {
            out.extend(escape(c as u8).map(char::from));
            return;
        }
        ' '..='~' => {
            out.push(c);
            return;
        }
        // The standard library's idea of what prints agrees with Go's but for characters newer than either's tables.
        c if c.escape_debug().len() == 1 => {
            out.push(c);
            return;
        }
        c if (c as u32) < 0x1_0000 => {
            write!(out, "\\u{:04x}", c as u32).expect("writing to a string");
            return;
        }
        c => {
            write!(out, "\\U{:08x}", c as u32).expect("writing to a string");
            return;
        }
    };
    out.push_str(escape);
}

/// What the system said, without the number behind it.
pub fn system_text(error: &std::io::Error) -> String {
    let text = error.to_string();
    let text = text.split(" (os error").next().unwrap_or_default();
    text.chars().take(1).flat_map(char::to_lowercase).chain(text.chars().skip(1)).collect()
}

/// Reads a quoted string at the start of `text`: `"..."` with escapes, or `` `...` `` as it is. Gives the bytes meant, and the
/// rest. `None` when there is no whole quoted string.
pub fn unquote(text: &[u8]) -> Option<(Vec<u8>, &[u8])> {
    if let Some(raw) = text.strip_prefix(b"`") {
        let end = raw.iter().position(|byte| *byte == b'`')?;
        return Some((raw[..end].to_vec(), &raw[end + 1..]));
    }
    let mut rest = text.strip_prefix(b"\"")?;
    let mut out = Vec::new();
    loop {
        let (&first, after) = rest.split_first()?;
        rest = after;
        match first {
            b'"' => return Some((out, rest)),
            b'\n' => return None,
            b'\\' => rest = unescape(rest, &mut out)?,
            byte => out.push(byte),
        }
    }
}

fn unescape<'a>(rest: &'a [u8], out: &mut Vec<u8>) -> Option<&'a [u8]> {
    let (&kind, rest) = rest.split_first()?;
    let plain = match kind {
        b'a' => 7,
        b'b' => 8,
        b'f' => 12,
        b'n' => b'\n',
        b'r' => b'\r',
        b't' => b'\t',
        b'v' => 11,
        b'\\' | b'"' => kind,
        b'x' => {
            let (digits, rest) = rest.split_at_checked(2)?;
            out.push(number(digits, 16)? as u8);
            return Some(rest);
        }
        b'0'..=b'7' => {
            let (more, rest) = rest.split_at_checked(2)?;
            let value = number(&[kind, more[0], more[1]], 8)?;
            out.push(u8::try_from(value).ok()?);
            return Some(rest);
        }
        b'u' | b'U' => {
            let (digits, rest) = rest.split_at_checked(if kind == b'u' { 4 } else { 8 })?;
            let c = char::from_u32(number(digits, 16)?)?;
            out.extend_from_slice(c.encode_utf8(&mut [0; 4]).as_bytes());
            return Some(rest);
        }
        _ => return None,
    };
    out.push(plain);
    Some(rest)
}

fn number(digits: &[u8], radix: u32) -> Option<u32> {
    u32::from_str_radix(std::str::from_utf8(digits).ok().filter(|text| !text.starts_with('+'))?, radix).ok()
}

/// A signed number. The error reads as Go's does.
pub fn parse_int(text: &str, radix: u32) -> Result<i64, String> {
    i64::from_str_radix(text, radix).map_err(|error| not_a_number("ParseInt", text, error.kind()))
}

/// An unsigned number. The error reads as Go's does.
pub fn parse_uint(text: &str, radix: u32) -> Result<u64, String> {
    // Rust takes a plus sign where Go does not.
    match text.strip_prefix('+') {
        Some(_) => Err(not_a_number("ParseUint", text, &std::num::IntErrorKind::InvalidDigit)),
        None => u64::from_str_radix(text, radix).map_err(|error| not_a_number("ParseUint", text, error.kind())),
    }
}

/// Works like [`scalar::parse_bool`], with Go's error text.
pub fn parse_bool(text: &str) -> Result<bool, String> {
    scalar::parse_bool(text).map_err(|_| format!("strconv.ParseBool: parsing {}: invalid syntax", quote(text.as_bytes())))
}

fn not_a_number(function: &str, text: &str, kind: &std::num::IntErrorKind) -> String {
    let why = match kind {
        std::num::IntErrorKind::PosOverflow | std::num::IntErrorKind::NegOverflow => "value out of range",
        _ => "invalid syntax",
    };
    format!("strconv.{function}: parsing {}: {why}", quote(text.as_bytes()))
}

/// Texts between commas, the way Go reads CSV: a text in double quotes may hold commas, and `""` for a quote.
pub fn fields(text: &str) -> Result<Vec<String>, String> {
    const QUOTED: &str = "extraneous or missing \" in quoted-field";
    let mistake = |at: usize, what| Err(format!("parse error on line 1, column {}: {what}", at + 1));
    let (mut fields, mut at) = (Vec::new(), 0);
    loop {
        let mut field = String::new();
        if text[at..].starts_with('"') {
            loop {
                let begin = at + 1;
                let Some(length) = text[begin..].find('"') else { return mistake(text.len(), QUOTED) };
                field.push_str(&text[begin..begin + length]);
                at = begin + length + 1;
                match text[at..].chars().next() {
                    Some('"') => field.push('"'),
                    Some(',') | None => break,
                    Some(_) => return mistake(at - 1, QUOTED),
                }
            }
        } else {
            let end = text[at..].find(',').map_or(text.len(), |length| at + length);
            field.push_str(&text[at..end]);
            if let Some(quote) = field.find('"') {
                return mistake(at + quote, "bare \" in non-quoted-field");
            }
            at = end;
        }
        fields.push(field);
        if at == text.len() {
            return Ok(fields);
        }
        at += 1;
    }
}

/// Works like [`scalar::parse_duration`], with Go's error texts.
pub fn parse_duration(text: &str) -> Result<Duration, String> {
    let quoted = quote(text.as_bytes());
    scalar::read_duration(text).map_err(|error| match error {
        DurationError::Unit("") => format!("time: missing unit in duration {quoted}"),
        DurationError::Unit(unit) if !text.starts_with(unit) => {
            format!("time: unknown unit {} in duration {quoted}", quote(unit.as_bytes()))
        }
        _ => format!("time: invalid duration {quoted}"),
    })
}

/// A time as `1h2m3.5s`, `12.652753ms`, `840ns`.
pub fn duration(time: Duration) -> String {
    let nanoseconds = time.as_nanos();
    let fraction = |value: u128, per: u128, unit: &str| {
        let digits = per.ilog10() as usize;
        let text = format!("{}.{:0digits$}", value / per, value % per);
        format!("{}{unit}", text.trim_end_matches('0').trim_end_matches('.'))
    };
    match nanoseconds {
        0 => "0s".to_string(),
        1..1_000 => format!("{nanoseconds}ns"),
        1_000..1_000_000 => fraction(nanoseconds, 1_000, "µs"),
        1_000_000..1_000_000_000 => fraction(nanoseconds, 1_000_000, "ms"),
        _ => {
            let minutes = nanoseconds / 60_000_000_000;
            let seconds = fraction(nanoseconds % 60_000_000_000, 1_000_000_000, "s");
            match (minutes / 60, minutes % 60) {
                (0, 0) => seconds,
                (0, minutes) => format!("{minutes}m{seconds}"),
                (hours, minutes) => format!("{hours}h{minutes}m{seconds}"),
            }
        }
    }
}

/// A size in powers of 1000, to two digits: `25 kB`, `2.1 GB`.
pub fn size(bytes: u64) -> String {
    const NAMES: &[&str] = &["B", "kB", "MB", "GB", "TB", "PB", "EB"];
    if bytes < 10 {
        return format!("{bytes} B");
    }
    let power = bytes.ilog(1000);
    let value = (bytes as f64 / 1000_f64.powi(power as i32) * 10.0 + 0.5).floor() / 10.0;
    let name = NAMES[power as usize];
    if value < 10.0 { format!("{value:.1} {name}") } else { format!("{value:.0} {name}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Quoting escapes what does not print, byte by byte where the text is no UTF-8, and reading it back gives the same bytes.
    #[test]
    fn quoting() {
        for (text, quoted) in [
            (&b"a b"[..], r#""a b""#),
            (b"\0\x7f\n\"\\", r#""\x00\x7f\n\"\\""#),
            (b"\xff\xc3\xa9", "\"\\xff\u{e9}\""),
            ("\u{a0}\u{200b}".as_bytes(), r#""\u00a0\u200b""#),
        ] {
            assert_eq!(quote(text), quoted);
            assert_eq!(unquote(quoted.as_bytes()), Some((text.to_vec(), &b""[..])));
        }
        assert_eq!(unquote(b"`a\\n`) x"), Some((b"a\\n".to_vec(), &b") x"[..])));
        assert_eq!(unquote(br#""\101\u00e9" >"#), Some(("A\u{e9}".as_bytes().to_vec(), &b" >"[..])));
        assert_eq!(unquote(br#""open"#), None);
    }

    /// Times print and read as Go's do.
    #[test]
    fn durations() {
        for (nanoseconds, text) in [
            (0, "0s"),
            (840, "840ns"),
            (1_500, "1.5µs"),
            (12_652_753, "12.652753ms"),
            (1_000_000_000, "1s"),
            (90_500_000_000, "1m30.5s"),
            (3_600_000_000_000, "1h0m0s"),
        ] {
            assert_eq!(duration(Duration::from_nanos(nanoseconds)), text);
            assert_eq!(parse_duration(text), Ok(Duration::from_nanos(nanoseconds)));
        }
        assert_eq!(parse_duration("5"), Err(r#"time: missing unit in duration "5""#.to_string()));
        assert_eq!(parse_duration("5x"), Err(r#"time: unknown unit "x" in duration "5x""#.to_string()));
    }

    /// Lists with and without quotes, and what is wrong with a quote in the wrong place.
    #[test]
    fn lists() {
        for (text, read) in [
            ("a", &["a"][..]),
            ("a,b, c", &["a", "b", " c"]),
            ("", &[""]),
            ("a,", &["a", ""]),
            (r#""a""#, &["a"]),
            (r#""a,b",c,"d ""e""""#, &["a,b", "c", r#"d "e""#]),
        ] {
            assert_eq!(fields(text).unwrap(), read, "{text}");
        }
        for (text, column) in [(r#"a"b"#, 2), (r#""a"#, 3), (r#""a"b"#, 3), (r#"a,"b"c"#, 5)] {
            let error = fields(text).unwrap_err();
            assert!(error.starts_with(&format!("parse error on line 1, column {column}: ")), "{text}: {error}");
        }
    }

    /// Sizes are rounded to two digits.
    #[test]
    fn sizes() {
        for (bytes, text) in [(0, "0 B"), (999, "999 B"), (20_480, "20 kB"), (1_500, "1.5 kB"), (2_147_483_648, "2.1 GB")] {
            assert_eq!(size(bytes), text);
        }
    }

    /// A failed conversion says so in Go's words.
    #[test]
    fn failed_conversions() {
        assert_eq!(parse_int("zz", 16), Err(r#"strconv.ParseInt: parsing "zz": invalid syntax"#.to_string()));
        assert_eq!(parse_uint("-1", 10), Err(r#"strconv.ParseUint: parsing "-1": invalid syntax"#.to_string()));
        assert!(parse_int("9223372036854775808", 10).is_err_and(|error| error.ends_with("value out of range")));
    }
}
