//! Reads the agent's output, and removes credentials from it.

use serde_json::{Map, Value};
use tokio::io::{AsyncBufReadExt, AsyncRead, BufReader};

/// The rest of a longer line is dropped.
const MAX_LINE_BYTES: usize = 32 << 10;

/// Passes each line of `pipe` to `consume`, until the pipe closes or fails.
pub(super) async fn for_each_line(pipe: impl AsyncRead + Unpin, mut consume: impl FnMut(&str)) {
    let (mut pipe, mut line) = (BufReader::new(pipe), Vec::new());
    while let Ok(bytes @ [_, ..]) = pipe.fill_buf().await {
        let end = bytes.iter().position(|byte| *byte == b'\n');
        let length = end.unwrap_or(bytes.len());
        line.extend_from_slice(&bytes[..length.min(MAX_LINE_BYTES - line.len())]);
        pipe.consume(length + usize::from(end.is_some()));
        if end.is_some() {
            consume(&String::from_utf8_lossy(&line));
            line.clear();
        }
    }
    if !line.is_empty() {
        consume(&String::from_utf8_lossy(&line));
    }
}

/// Writes one of the agent's log lines to the member's log. Other output, such as a panic, is a warning.
pub(super) fn forward_log(line: &str) {
    let mut fields: Map<String, Value> = serde_json::from_str(line).unwrap_or_default();
    let mut take = |name| fields.remove(name).and_then(|value| value.as_str().map(redact));
    let (level, message, _, _) = (take("level"), take("msg"), take("ts"), take("caller"));
    let message = message.unwrap_or_else(|| redact(line));
    let show = |(name, value): (&String, &Value)| format!("{name}={}", value.as_str().map_or_else(|| value.to_string(), redact));
    let details = (!fields.is_empty()).then(|| fields.iter().map(show).collect::<Vec<_>>().join(" "));
    match level.as_deref() {
        Some("debug") => tracing::debug!(details, "backup agent: {message}"),
        Some("info") => tracing::info!(details, "backup agent: {message}"),
        Some("error") => tracing::error!(details, "backup agent: {message}"),
        _ => tracing::warn!(details, "backup agent: {message}"),
    }
}

/// Hides the user information and the query values of every URL in `text`.
pub fn redact(text: &str) -> String {
    text.split_inclusive(char::is_whitespace).map(redact_word).collect()
}

fn redact_word(word: &str) -> String {
    let Some((scheme, rest)) = word.split_once("://") else { return word.to_owned() };
    let url = rest.trim_end_matches(|c: char| c.is_whitespace() || "\"'`),.:;".contains(c));
    let (location, query) = url.split_once('?').map_or((url, None), |(location, query)| (location, Some(query)));
    // A secret key can contain slashes, so the user information does not end at the first one.
    let location = match location.rsplit_once('@') {
        Some((user, host)) if user.contains(':') || !user.contains('/') => format!("***@{host}"),
        _ => location.to_owned(),
    };
    let hide = |pair: &str| pair.split_once('=').map_or_else(|| "***".to_owned(), |(name, _)| format!("{name}=***"));
    let query = query.map(|query| format!("?{}", query.split('&').map(hide).collect::<Vec<_>>().join("&")));
    format!("{scheme}://{location}{}{}", query.unwrap_or_default(), &rest[url.len()..])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn long_line_is_cut_and_the_next_is_intact() {
        let (output, mut lines) = ([&vec![b'x'; 5 * MAX_LINE_BYTES][..], b"\nnext\n\xffend"].concat(), Vec::new());
        for_each_line(&output[..], |line| lines.push(line.to_owned())).await;
        assert_eq!(lines, ["x".repeat(MAX_LINE_BYTES), "next".into(), "\u{fffd}end".into()]);
    }

    #[test]
    fn redaction_hides_credentials_in_urls_only() {
        for (text, expected) in [
            ("GET (https://a/b?sv=1&sig=c%2F=): 403", "GET (https://a/b?sv=***&sig=***): 403"),
            ("\"s3://id:se/cret@bucket/a\" is bad", "\"s3://***@bucket/a\" is bad"),
            ("az://c?token", "az://c?***"),
            ("why? s3://bucket/a@b, a=b", "why? s3://bucket/a@b, a=b"),
        ] {
            assert_eq!(redact(text), expected);
        }
    }
}
