//! JSON as YAML, as kubectl prints it, with every text safe for terminals and unmistakable for readers.

use quorate_cli::go_format;
use serde_json::{Map, Value};

/// Words that some reader takes for something else than text.
const WORDS: &[&str] = &["true", "false", "yes", "no", "on", "off", "y", "n", "null"];
/// Longest key that may be written as `key: value` (YAML 1.2, section 7.4.2).
const MAX_IMPLICIT_KEY: usize = 1024;

/// A document, its lines ended.
pub fn document(value: &Value) -> String {
    let mut out = String::new();
    match value {
        Value::Object(map) if !map.is_empty() => object(map, 0, &mut out),
        Value::Array(items) if !items.is_empty() => array(items, 0, &mut out),
        other => {
            scalar(other, 0, &mut out);
            out.push('\n');
        }
    }
    out
}

fn object(map: &Map<String, Value>, indent: usize, out: &mut String) {
    let mut fields: Vec<_> = map.iter().collect();
    fields.sort_by_key(|(name, _)| *name);
    for (at, (name, value)) in fields.into_iter().enumerate() {
        if at > 0 {
            out.push_str(&" ".repeat(indent));
        }
        let key = word(name);
        if key.len() > MAX_IMPLICIT_KEY {
            out.push_str(&format!("? {key}\n{}", " ".repeat(indent)));
        } else {
            out.push_str(&key);
        }
        out.push(':');
        match value {
            Value::Object(map) if !map.is_empty() => {
                out.push('\n');
                out.push_str(&" ".repeat(indent + 2));
                object(map, indent + 2, out);
            }
            Value::Array(items) if !items.is_empty() => {
                out.push('\n');
                out.push_str(&" ".repeat(indent));
                array(items, indent, out);
            }
            other => {
                out.push(' ');
                scalar(other, indent + 2, out);
                out.push('\n');
            }
        }
    }
}

fn array(items: &[Value], indent: usize, out: &mut String) {
    for (at, item) in items.iter().enumerate() {
        if at > 0 {
            out.push_str(&" ".repeat(indent));
        }
        out.push_str("- ");
        match item {
            Value::Object(map) if !map.is_empty() => object(map, indent + 2, out),
            Value::Array(items) if !items.is_empty() => array(items, indent + 2, out),
            other => {
                scalar(other, indent + 2, out);
                out.push('\n');
            }
        }
    }
}

fn scalar(value: &Value, indent: usize, out: &mut String) {
    match value {
        Value::String(text) => out.push_str(&block(text, indent).unwrap_or_else(|| word(text))),
        // Empty lists and maps are the same in both.
        other => out.push_str(&other.to_string()),
    }
}

/// Text without quotes where nobody can take it for anything else.
fn word(text: &str) -> String {
    let quoted = go_format::quote(text.as_bytes());
    let plain = text.starts_with(|c: char| c.is_ascii_alphabetic() || c == '/')
        && quoted[1..quoted.len() - 1] == *text
        && !text.ends_with([':', ' '])
        && !text.contains(": ")
        && !text.contains(" #")
        && !WORDS.iter().any(|word| text.eq_ignore_ascii_case(word));
    if plain { text.to_string() } else { quoted }
}

/// Lines of text as lines, where all of them print as they are.
fn block(text: &str, indent: usize) -> Option<String> {
    let body = text.trim_end_matches('\n');
    let prints = |line: &str| {
        let quoted = go_format::quote(line.replace(['"', '\\'], "").as_bytes());
        quoted.len() - 2 == line.replace(['"', '\\'], "").len() && !line.ends_with(' ')
    };
    if !body.contains('\n') && body.len() == text.len()
        || body.starts_with([' ', '\n'])
        || body.is_empty()
        || !body.split('\n').all(prints)
    {
        return None;
    }
    let ends = text.len() - body.len();
    let mark = ["|-", "|"].get(ends).copied().unwrap_or("|+");
    let mut out = mark.to_string();
    for line in body.split('\n') {
        out.push('\n');
        if !line.is_empty() {
            out.push_str(&" ".repeat(indent));
            out.push_str(line);
        }
    }
    out.push_str(&"\n".repeat(ends.saturating_sub(1)));
    Some(out)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    /// The shape is kubectl's; what could be taken for another thing, or for a command to a terminal, is quoted.
    #[test]
    fn shape_and_text() {
        let value = json!({
            "metadata": {"name": "web", "labels": {"on": "yes", "n": "1"}, "empty": {}, "none": []},
            "args": ["--flag", "a: b", "", "\u{1b}[2J", ["x"], {"name": "c", "port": 80}],
            "text": "one\n\n  two\n", "open": "one\ntwo", "ends": "one\n\n", "odd": "a\u{1b}\nb", "number": 1.5, "nothing": null,
        });
        let expected = r#"args:
- "--flag"
- "a: b"
- ""
- "\x1b[2J"
- - x
- name: c
  port: 80
ends: |+
  one

metadata:
  empty: {}
  labels:
    "n": "1"
    "on": "yes"
  name: web
  none: []
nothing: null
number: 1.5
odd: "a\x1b\nb"
open: |-
  one
  two
text: |
  one

    two
"#;
        assert_eq!(document(&value), expected);
    }
}
