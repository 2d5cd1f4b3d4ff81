//! Lines of columns for people, and users' text that stays text in them.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use quorate_cli::go_format;
use serde_json::{Value, json};

/// Draws columns under their headings: the first `words` to the left, numbers to the right.
pub fn columns(headings: &[&str], words: usize, rows: &[Vec<String>]) -> String {
    let headings = headings.iter().map(|heading| (*heading).to_string()).collect();
    let all: Vec<&Vec<String>> = std::iter::once(&headings).chain(rows).collect();
    let width = |at: usize| all.iter().map(|row| row[at].chars().count()).max().unwrap_or(0);
    let widths: Vec<usize> = (0..headings.len()).map(width).collect();
    let mut out = String::new();
    for row in &all {
        let cell = |(at, cell): (usize, &String)| {
            let width = widths[at];
            if at < words { format!("{cell:<width$}") } else { format!("{cell:>width$}") }
        };
        let line: Vec<String> = row.iter().enumerate().map(cell).collect();
        out.push_str(line.join("  ").trim_end());
        out.push('\n');
    }
    out
}

/// A key or a name as it is, or quoted when it holds anything that a terminal or a reader would take for something else.
pub fn shown(name: &[u8]) -> String {
    let quoted = go_format::quote(name);
    let plain = &quoted[1..quoted.len() - 1];
    if plain.as_bytes() == name && !plain.is_empty() && !plain.contains(' ') { plain.to_string() } else { quoted }
}

/// This second, as programs write it.
pub fn now() -> String {
    let now = jiff::Timestamp::now();
    jiff::Timestamp::from_second(now.as_second()).unwrap_or(now).to_string()
}

/// A key for programs: text under its name, or, when it is no UTF-8, in base64 under the name with `Base64` behind it.
pub fn put_key(into: &mut Value, name: &str, key: &[u8]) {
    match std::str::from_utf8(key) {
        Ok(text) => into[name] = json!(text),
        Err(_) => into[format!("{name}Base64")] = json!(STANDARD.encode(key)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Columns line up by characters.
    #[test]
    fn lines_up() {
        let rows = [vec!["ä".into(), "1 kB".into()], vec!["pods".into(), "12 MB".into()]];
        assert_eq!(columns(&["NAME", "SIZE"], 1, &rows), "NAME   SIZE\nä      1 kB\npods  12 MB\n");
    }

    /// What a user put into a key reaches no terminal as a command to it.
    #[test]
    fn names_stay_text() {
        for (name, text) in [
            (&b"/registry/pods/a"[..], "/registry/pods/a"),
            (b"a\x1b[2Jb", r#""a\x1b[2Jb""#),
            (b"two words", r#""two words""#),
            (b"line\nbreak", r#""line\nbreak""#),
            ("\u{202e}x".as_bytes(), r#""\u202ex""#),
            (b"\xff", r#""\xff""#),
            (b"", r#""""#),
        ] {
            assert_eq!(shown(name), text);
        }
        let mut object = json!({});
        put_key(&mut object, "key", b"a\x1b");
        put_key(&mut object, "other", b"\xff");
        assert_eq!(object.to_string(), r#"{"key":"a\u001b","otherBase64":"/w=="}"#);
    }
}
