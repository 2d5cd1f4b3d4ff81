//! Parses `--prefix-quota-file`: one key prefix and one limit per line.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::io::Read;
use std::path::Path;

use bytes::Bytes;
use quorate_cli::scalar::parse_bytes;

use crate::config::{explain, is_stray_character};

const MAX_FILE_BYTES: u64 = 1 << 20;

/// Limits in bytes, by key prefix.
pub type Rules = BTreeMap<Bytes, u64>;

/// Returns the rules and the warnings about them. The error names the file and, for a malformed rule, the line.
pub fn read(path: &Path) -> Result<(Rules, Vec<String>), String> {
    let failed = |error: &dyn std::fmt::Display| format!("{}: {error}", path.display());
    let mut bytes = Vec::new();
    let file = std::fs::File::open(path).map_err(|error| failed(&error))?;
    file.take(MAX_FILE_BYTES + 1).read_to_end(&mut bytes).map_err(|error| failed(&error))?;
    if bytes.len() as u64 > MAX_FILE_BYTES {
        return Err(failed(&"the file is larger than 1 MiB"));
    }
    let text = quorate_cli::text::decode(&bytes).map_err(|error| failed(&error))?;
    parse(&text).map_err(|error| failed(&explain(&text, error)))
}

fn parse(text: &str) -> Result<(Rules, Vec<String>), String> {
    let (mut rules, mut warnings) = (Rules::new(), Vec::new());
    for (number, line) in (1..).zip(text.lines().flat_map(|line| line.split('\r'))) {
        // Concatenated files have a byte order mark at each joint.
        let rule = line.trim_matches(|c: char| c.is_whitespace() || c == '\u{feff}');
        if rule.is_empty() || rule.starts_with('#') {
            continue;
        }
        let (prefix, limit) = parse_rule(rule).map_err(|error| format!("line {number}: {error}"))?;
        let Entry::Vacant(entry) = rules.entry(prefix.clone().into()) else {
            return Err(format!("line {number}: an earlier line has the same prefix"));
        };
        entry.insert(limit);
        warnings.extend(find_mistake(&prefix, limit).map(|mistake| format!("line {number}: the rule for {prefix:?} {mistake}")));
    }
    Ok((rules, warnings))
}

fn find_mistake(prefix: &str, limit: u64) -> Option<&'static str> {
    let mistakes = [
        (prefix.contains(['*', '?', '^', '$', '{', '[', '<']), "probably matches no key: a prefix is literal text, not a pattern"),
        (prefix.contains(is_stray_character), "probably matches no key: it contains a quote or an invisible character"),
        (
            prefix.starts_with("registry/") || prefix.contains("//") || prefix.contains('\\'),
            "probably matches no key: check its slashes",
        ),
        (prefix != prefix.trim() || prefix.ends_with(['=', ';']), "probably matches no key: it includes a space or a separator"),
        ((1..1024).contains(&limit), "has an implausibly small limit; a size takes a unit, as in 100MiB"),
    ];
    mistakes.into_iter().find_map(|(applies, mistake)| applies.then_some(mistake))
}

fn parse_rule(line: &str) -> Result<(String, u64), &'static str> {
    const USAGE: &str = "expected a prefix and a size, such as: /registry/events/ 512MiB";
    let (prefix, rest) = if line.starts_with('"') {
        let mut strings = serde_json::Deserializer::from_str(line).into_iter::<String>();
        let prefix = strings.next().and_then(Result::ok).ok_or("the quoted prefix is not a JSON string")?;
        (prefix, &line[strings.byte_offset()..])
    } else {
        let (prefix, rest) = line.split_once(char::is_whitespace).ok_or(USAGE)?;
        // YAML or a glob would otherwise give a rule that matches no key.
        if prefix.ends_with([':', '*', ',', '\'']) {
            return Err("a prefix is literal text; put it in double quotes if its last character is intended");
        }
        (prefix.to_owned(), rest)
    };
    if prefix.is_empty() {
        return Err("the prefix is empty; use --quota-backend-bytes to limit the whole store");
    }
    let limit = rest.split('#').next().unwrap_or_default().trim();
    Ok((prefix, parse_bytes(limit).map_err(|_| USAGE)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn comments_quotes_units_and_crlf_are_accepted() {
        let (rules, _) = parse("# quotas\r\n\r\n/a/ 1Mi # one\r\n\t\"/b #:\"\t2 kib\r\n/c#/ 0").unwrap();
        assert_eq!(rules, Rules::from([("/a/".into(), 1 << 20), ("/b #:".into(), 2048), ("/c#/".into(), 0)]));
    }

    #[test]
    fn joined_files_and_cr_line_ends_load_their_rules() {
        let expected = Rules::from([("/a/".into(), 1536), ("/b/".into(), 2000)]);
        for text in ["/a/ 1.5Ki\n\u{feff}/b/ 2kB", "# quotas\r/a/ 1.5KiB # one\r/b/ 2k\r"] {
            assert_eq!(parse(text), Ok((expected.clone(), vec![])));
        }
    }

    #[test]
    fn doubtful_rule_gets_a_warning_with_its_line() {
        for rule in ["/registry/*/shop/ 1Ki", "“/registry/” 1Ki", "registry/ 1Ki", "\"/b/*\" 1Ki", "/b/ 100"] {
            let (rules, warnings) = parse(&format!("/a/ 1Ki\n{rule}")).unwrap();
            assert!(
                rules[&b"/a/"[..]] == 1024 && warnings.len() == 1 && warnings[0].starts_with("line 2: "),
                "{rule}: {warnings:?}"
            );
        }
    }

    #[test]
    fn code_fence_is_named_with_its_line() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "/a/\t1MiB\n```\n").unwrap();
        let error = read(file.path()).unwrap_err();
        assert!(error.contains("line 2 has a Markdown code fence"), "{error}");
    }

    #[test]
    fn malformed_rule_is_reported_with_its_line() {
        for rule in
            ["/b/", "/b/ ten", "/b/ -1", "/b/ 1Gbit", "/b/: 1Mi", "/b/* 1Mi", "\"/b/ 1", "\"\" 1", "/a/ 2", "/b/ 99999999999Ti"]
        {
            let error = parse(&format!("/a/ 1\n\n{rule}\n")).unwrap_err();
            assert!(error.starts_with("line 3: "), "{rule}: {error}");
        }
    }
}
