//! Parses `--prefix-quota-file`: one key prefix and one limit per line.

use std::collections::BTreeMap;
use std::io::Read;
use std::path::Path;

use bytes::Bytes;

use crate::config::parse_bytes;
use crate::types::unmarked;

const MAX_FILE_BYTES: u64 = 1 << 20;

/// Limits in bytes, by key prefix.
pub type Rules = BTreeMap<Bytes, u64>;

/// Reads the rules. The error names the file and, for a malformed rule, the line.
pub fn read(path: &Path) -> Result<Rules, String> {
    let failed = |error: &dyn std::fmt::Display| format!("{}: {error}", path.display());
    let mut bytes = Vec::new();
    let file = std::fs::File::open(path).map_err(|error| failed(&error))?;
    file.take(MAX_FILE_BYTES + 1).read_to_end(&mut bytes).map_err(|error| failed(&error))?;
    if bytes.len() as u64 > MAX_FILE_BYTES {
        return Err(failed(&"the file is larger than 1 MiB"));
    }
    parse(&unmarked(bytes).map_err(|error| failed(&error))?).map_err(|error| failed(&error))
}

fn parse(text: &[u8]) -> Result<Rules, String> {
    let mut rules = Rules::new();
    for (number, line) in (1..).zip(text.split(|byte| *byte == b'\n')) {
        let at_line = |error: &str| format!("line {number}: {error}");
        let line = std::str::from_utf8(line).map_err(|_| at_line("the line is not UTF-8"))?.trim();
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let (prefix, limit) = parse_rule(line).map_err(at_line)?;
        if rules.insert(prefix.into(), limit).is_some() {
            return Err(at_line("an earlier line has the same prefix"));
        }
    }
    Ok(rules)
}

fn parse_rule(line: &str) -> Result<(String, u64), &'static str> {
    const USAGE: &str = "expected a prefix and a limit in bytes, KiB, MiB, GiB or TiB, such as: /registry/events/ 512MiB";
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
    // Kubernetes writes MiB as Mi.
    let unit_end = if limit.ends_with(['i', 'I']) { "B" } else { "" };
    Ok((prefix, parse_bytes(&format!("{limit}{unit_end}")).map_err(|_| USAGE)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn comments_quotes_units_and_crlf_are_accepted() {
        let rules = parse(b"# quotas\r\n\r\n/a/ 1Mi # one\r\n\t\"/b #:\"\t2 kib\r\n/c#/ 0").unwrap();
        assert_eq!(rules, Rules::from([("/a/".into(), 1 << 20), ("/b #:".into(), 2048), ("/c#/".into(), 0)]));
    }

    #[test]
    fn malformed_rule_is_reported_with_its_line() {
        for rule in
            ["/b/", "/b/ ten", "/b/ -1", "/b/ 1GB", "/b/: 1Mi", "/b/* 1Mi", "\"/b/ 1", "\"\" 1", "/a/ 2", "/b/ 99999999999Ti"]
        {
            let error = parse(format!("/a/ 1\n\n{rule}\n").as_bytes()).unwrap_err();
            assert!(error.starts_with("line 3: "), "{rule}: {error}");
        }
        assert!(parse(b"\n\xff 1").unwrap_err().starts_with("line 2: "));
    }
}
