//! Messages of every program, as the sources have them.

use crate::files;
use proc_macro2::{TokenStream, TokenTree};

/// The crates whose messages users read.
const CRATES: &[&str] =
    &["backup", "bench", "cli", "client", "core", "ctl", "http2", "insight", "kubectl", "offline", "operator", "proto", "server"];

/// Help texts, tables and a shell's script, where blanks make columns.
const COLUMNS: &[&str] = &[
    "crates/cli/src/help.rs",
    "crates/cli/src/completion.rs",
    "crates/ctl/src/commands/top.rs",
    "crates/kubectl/src/rollouts.rs",
    "crates/kubectl/src/status.rs",
    "crates/backup/src/catalog/summary.rs",
    "server/src/config/help.rs",
];

/// The string literals of some code, as they are written, without doc comments.
fn literals(code: TokenStream, found: &mut Vec<String>) {
    for token in code {
        match token {
            TokenTree::Group(group) if !group.stream().to_string().starts_with("doc =") => literals(group.stream(), found),
            TokenTree::Literal(literal) => found.extend(Some(literal.to_string()).filter(|text| text.starts_with('"'))),
            _ => {}
        }
    }
}

/// Several blanks in a row within a line. A backslash at a line's end takes the next one's indentation away, a bare line break keeps it.
fn has_gap(literal: &str) -> bool {
    let mut parts = literal.split("\\\n");
    let first = parts.next().unwrap_or_default().to_string();
    let joined = parts.fold(first, |text, part| text + part.trim_start());
    let gap =
        |line: &str| line.trim_start_matches(['"', ' ']).as_bytes().windows(2).any(|two| two.iter().all(u8::is_ascii_whitespace));
    joined.split("\\n").any(gap)
}

/// A message whose lines were joined in the source shows no trace of their indentation.
#[test]
fn messages_have_no_gaps() {
    assert!(has_gap("\"from    before\"") && has_gap("\"a\n  b\"") && !has_gap("\"a \\\n   b\\n  c\""));
    let root = files::root();
    let mut gaps = Vec::new();
    for path in CRATES.iter().flat_map(|name| files::below(&files::source_directory(name))) {
        let name = path.strip_prefix(&root).expect("below the root").display().to_string();
        if name.contains("tests") || COLUMNS.contains(&name.as_str()) {
            continue;
        }
        let mut found = Vec::new();
        literals(files::shipped(&path).parse().unwrap_or_else(|e| panic!("{name}: {e}")), &mut found);
        gaps.extend(found.into_iter().filter(|text| has_gap(text)).map(|text| format!("{name}: {text}")));
    }
    assert!(gaps.is_empty(), "{}", gaps.join("\n"));
}
