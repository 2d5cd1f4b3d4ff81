//! Finds the line at which copying from a web page has changed the meaning of a file.
//!
//! A parser reports such a mistake in its own terms, often at another line, or not at all.

/// Returns a sentence that names the first line whose code fence, no-break space or tab changes the
/// result of `parse`. Such characters in a comment, for example, change nothing.
pub(crate) fn find_artifact<T: PartialEq>(text: &str, parse: impl Fn(&str) -> T) -> Option<String> {
    let lines: Vec<&str> = text.split('\n').collect();
    let suspects: Vec<(usize, &str)> = lines.iter().enumerate().filter_map(|(at, line)| Some((at, describe(line)?))).collect();
    if suspects.is_empty() {
        return None;
    }
    let original = parse(text);
    let is_harmless = |&(last, _): &(usize, &str)| {
        let repaired = lines.iter().enumerate().map(|(at, line)| if at <= last { repair(line) } else { (*line).to_owned() });
        parse(&repaired.collect::<Vec<_>>().join("\n")) == original
    };
    let (at, cause) = suspects.get(suspects.partition_point(is_harmless))?;
    Some(format!("line {} has {cause}", at + 1))
}

/// Puts the artifact, if there is one, before `error`.
pub(crate) fn with_artifact(artifact: Option<&str>, error: String) -> String {
    artifact.map_or_else(|| error.clone(), |artifact| format!("{artifact} ({error})"))
}

fn describe(line: &str) -> Option<&'static str> {
    if is_fence(line) {
        Some("a Markdown code fence: delete the fence lines")
    } else if line.contains(is_no_break_space) {
        Some("a no-break space: replace it with an ordinary space")
    } else {
        line.contains('\t').then_some("a tab: replace it with spaces")
    }
}

/// Keeps the columns, because a parser's error contains them.
fn repair(line: &str) -> String {
    if is_fence(line) { String::new() } else { line.replace(|c| c == '\t' || is_no_break_space(c), " ") }
}

fn is_fence(line: &str) -> bool {
    ["```", "~~~"].iter().any(|fence| line.trim_start().starts_with(fence))
}

fn is_no_break_space(c: char) -> bool {
    matches!(c, '\u{a0}' | '\u{2007}' | '\u{202f}')
}
