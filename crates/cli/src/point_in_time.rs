//! Parses the points in time that users give to restores.

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::fmt::rfc2822;

const FORMS: &str = "expected a time with its zone, such as 2026-11-21T10:15:00Z, \"2026-11-21 10:15:00 UTC\" or \
    \"2026-11-21 11:15:00 +0100\", or Unix seconds such as @1795256100";

/// Parses RFC 3339, RFC 2822, a date and time followed by `UTC` or an offset, or Unix seconds.
///
/// # Errors
/// Rejects a time without a zone, and zone names such as `CST`, which are ambiguous.
pub fn parse(text: &str) -> Result<Timestamp, String> {
    let text = text.trim();
    let parsed = text.parse().ok().or_else(|| parse_unix(text)).or_else(|| parse_separate_zone(text));
    parsed.ok_or_else(|| FORMS.to_owned())
}

fn parse_unix(text: &str) -> Option<Timestamp> {
    // Other numbers are more likely a date, a revision or milliseconds.
    let is_plausible = text.len() == 10 && !text.starts_with('-') && DateTime::strptime("20%y%m%d%H", text).is_err();
    Timestamp::from_second(text.strip_prefix('@').or(is_plausible.then_some(text))?.parse().ok()?).ok()
}

fn parse_separate_zone(text: &str) -> Option<Timestamp> {
    let words: Vec<&str> = text.split_whitespace().collect();
    let is_utc = |word: &str| ["UTC", "GMT", "Z"].iter().any(|name| word.eq_ignore_ascii_case(name));
    let (time, zone) = words.split_at(words.iter().position(|word| is_utc(word) || word.starts_with(['+', '-']))?);
    let offset = match zone {
        [name] if is_utc(name) => "+0000",
        [offset] => offset,
        // Go prints the zone's name after the offset.
        [offset, name] if !is_utc(offset) && name.len() > 2 => offset,
        _ => return None,
    };
    let time = time.join(" ");
    format!("{time}{offset}").parse().ok().or_else(|| Some(rfc2822::parse(&format!("{time} {offset}")).ok()?.timestamp()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn usual_forms_give_the_same_time() {
        for text in [
            "2026-11-21T10:15:00Z",
            "2026-11-21 10:15z",
            "2026-11-21 10:15:00 UTC\r",
            "2026-11-21 11:15:00 +0100",
            "2026-11-21T05:15:00.000 -05:00",
            "2026-11-21 11:15:00 +0100 CET",
            "Sat, 21 Nov 2026 10:15:00 GMT",
            "1795256100",
            "@1795256100",
        ] {
            assert_eq!(parse(text).map(Timestamp::as_second), Ok(1_795_256_100), "{text}");
        }
    }

    #[test]
    fn ambiguous_times_are_rejected() {
        for text in [
            "",
            "2026-11-21 10:15:00",
            "2026-11-21 10:15 CST",
            "2026-11-21 10:15 UTC +01",
            "2026-11-21 UTC",
            "20261121",
            "2026112110",
            "1795256100000",
        ] {
            assert_eq!(parse(text), Err(FORMS.into()), "{text}");
        }
    }
}
