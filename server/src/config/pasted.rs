//! Names a character that copying from a web page has left in a file, because a parser's error does not show it.

/// Puts the first code fence or invisible character of `text` before `error`. Comments are skipped.
pub(crate) fn explain(text: &str, error: String) -> String {
    let found = (1..).zip(text.lines()).find_map(|(number, line)| Some((number, describe(line)?)));
    found.map_or_else(|| error.clone(), |(number, cause)| format!("line {number} has {cause} ({error})"))
}

pub(super) fn is_no_break_space(c: char) -> bool {
    matches!(c, '\u{a0}' | '\u{2007}' | '\u{202f}')
}

fn describe(line: &str) -> Option<&'static str> {
    let line = line.split('#').next().unwrap_or_default();
    if ["```", "~~~"].iter().any(|fence| line.trim_start().starts_with(fence)) {
        Some("a Markdown code fence: delete the fence lines")
    } else if line.contains(is_no_break_space) {
        Some("a no-break space: replace it with an ordinary space")
    } else {
        line.contains(['\u{200b}', '\u{2060}']).then_some("a zero-width space: delete it")
    }
}
