//! `history`: who changed what in a key, as far back as its versions are kept.
//!
//! The versions come from a watch from the newest compaction on, and the one that the compaction kept from a read at its revision, so any
//! server of etcd's API will do.

use std::time::Duration;

use bytes::Bytes;
use quorate_client::proto::etcdserverpb::{RangeRequest, WatchCreateRequest, WatchResponse};
use quorate_client::proto::mvccpb::KeyValue;
use quorate_client::{Client, EtcdError};
use quorate_insight::kubernetes::changes::{Author, Change, authors, between};
use quorate_insight::kubernetes::{Stored, read};
use quorate_insight::listing::shown;
use serde_json::{Value, json};

use super::decode;
use crate::context::Context;
use crate::failure::{self, CommandResult};
use crate::print;

/// Time between two questions about how far a watch is.
const PATIENCE: Duration = Duration::from_millis(500);
/// Characters of a value that a line has room for.
const WIDTH: usize = 100;

/// A version of the key; `None`: it was deleted.
type Version = (i64, Option<KeyValue>);

/// Runs the command.
pub async fn run(mut cx: Context) -> CommandResult {
    let [key] = cx.args() else { return Err(failure::bad_args("history takes one argument, a key")) };
    let key = key.clone();
    if key.is_empty() {
        return Err(failure::bad_args("the key is empty"));
    }
    let limit = cx.flags.duration("command-timeout");
    let (client, printer) = cx.connect().await?;
    if !["simple", "json"].contains(&printer.name()) {
        return printer.refuse();
    }
    let found = tokio::time::timeout(limit, versions(&client, &key)).await;
    let (compacted, versions) = found.map_err(|_| quorate_client::Error::Timeout)??;
    if versions.is_empty() {
        return Err(failure::error(format!("{}: no version is kept", shown(&key))));
    }
    let mut before = None;
    let mut events = Vec::new();
    for (revision, pair) in versions {
        let event = Event::new(revision, before.as_ref(), pair.as_ref(), revision <= compacted);
        if printer.is_simple() {
            print::write(event.text())?;
        }
        events.push(event.json());
        before = pair.map(|pair| content(&pair));
    }
    if printer.is_simple() {
        return Ok(());
    }
    print::line(json!({ "compactRevision": compacted, "versions": events }).to_string())
}

/// The newest compaction, and the versions kept since, oldest first.
async fn versions(client: &Client, key: &Bytes) -> CommandResult<(i64, Vec<Version>)> {
    let now = client.range(RangeRequest { key: key.clone(), ..Default::default() }).await?;
    let newest = now.header.map_or(0, |header| header.revision);
    let mut compacted = 0;
    loop {
        let (mut found, mut is_overtaken) = (Vec::new(), false);
        if compacted > 0 {
            let kept = client.range(RangeRequest { key: key.clone(), revision: compacted, ..Default::default() }).await;
            match kept {
                Ok(kept) => found.extend(kept.kvs.first().map(|pair| pair.decode()).transpose().map_err(unreadable)?),
                // Another compaction came in between: the watch tells which.
                Err(error) if error.etcd() == Some(EtcdError::Compacted) => is_overtaken = true,
                Err(error) => return Err(error.into()),
            }
        }
        let mut found: Vec<Version> = found.into_iter().map(|pair| (pair.mod_revision, Some(pair))).collect();
        // A watch from a future revision gets no progress response.
        if compacted >= newest && !is_overtaken {
            return Ok((compacted, found));
        }
        let request = WatchCreateRequest { key: key.clone(), start_revision: compacted + 1, ..Default::default() };
        let mut watch = client.watcher(request);
        loop {
            let Ok(answer) = tokio::time::timeout(PATIENCE, watch.next()).await else {
                watch.progress().await?;
                continue;
            };
            let answer = answer?;
            if answer.canceled {
                if answer.compact_revision <= compacted {
                    return Err(failure::error(format!("the watch was refused: {}", answer.cancel_reason)));
                }
                compacted = answer.compact_revision;
                break;
            }
            if answer.created {
                watch.progress().await?;
                continue;
            }
            if take(answer, newest, &mut found)? {
                return Ok((compacted, found));
            }
        }
    }
}

/// Takes the versions up to a revision out of an answer; true when there are no more.
fn take(answer: WatchResponse, newest: i64, found: &mut Vec<Version>) -> CommandResult<bool> {
    let reached = answer.header.map_or(0, |header| header.revision);
    if answer.events.is_empty() {
        return Ok(reached >= newest);
    }
    for event in answer.events {
        let deleted = event.r#type != 0;
        let pair = event.kv.unwrap_or_default().decode().map_err(unreadable)?;
        if pair.mod_revision <= newest {
            found.push((pair.mod_revision, (!deleted).then_some(pair)));
        }
    }
    Ok(false)
}

fn unreadable(error: impl std::fmt::Display) -> failure::CommandError {
    failure::error(format!("unreadable answer: {error}"))
}

/// What a version holds, for comparing: an object, or its text, or what can be said of it.
fn content(pair: &KeyValue) -> Value {
    match read(&pair.value, pair.mod_revision) {
        Stored::Object(object) => object,
        Stored::Other => match std::str::from_utf8(&pair.value) {
            Ok(text) => serde_json::from_str(text).ok().filter(Value::is_object).unwrap_or_else(|| json!(text)),
            Err(_) => json!(format!("{} bytes, version {}", pair.value.len(), pair.version)),
        },
        other => json!(format!("version {}, {}", pair.version, decode::why_not(&other))),
    }
}

/// One step of the history.
struct Event {
    revision: i64,
    what: &'static str,
    authors: Vec<Author>,
    changes: Vec<Change>,
}

impl Event {
    fn new(revision: i64, before: Option<&Value>, after: Option<&KeyValue>, kept: bool) -> Self {
        let Some(after) = after else { return Self { revision, what: "deleted", authors: Vec::new(), changes: Vec::new() } };
        let created = after.version == 1;
        let after = content(after);
        let changes = before.map(|before| between(before, &after)).unwrap_or_default();
        let what = match (created, kept) {
            (true, _) => "created",
            (_, true) => "kept by the compaction",
            _ if changes.is_empty() => "written without a change",
            _ => "changed",
        };
        Self { revision, what, authors: authors(before, &after), changes }
    }

    fn json(&self) -> Value {
        let author = |author: &Author| {
            json!({
                "manager": author.manager, "operation": author.operation, "subresource": author.subresource, "time": author.time,
            })
        };
        let change = |change: &Change| json!({ "path": change.path, "before": change.before, "after": change.after });
        json!({
            "revision": self.revision,
            "event": self.what,
            "managers": self.authors.iter().map(author).collect::<Vec<_>>(),
            "changes": self.changes.iter().map(change).collect::<Vec<_>>(),
        })
    }

    fn text(&self) -> String {
        let mut out = format!("revision {}: {}", self.revision, self.what);
        for (at, author) in self.authors.iter().enumerate() {
            let subresource = if author.subresource.is_empty() { String::new() } else { format!(" {}", author.subresource) };
            let how = format!("{}{subresource}", author.operation);
            let by = if at == 0 { " by" } else { "," };
            out += &format!("{by} {} ({})", shown(author.manager.as_bytes()), shown(how.as_bytes()).trim_matches('"'));
            if !author.time.is_empty() {
                out += &format!(" at {}", shown(author.time.as_bytes()));
            }
        }
        out.push('\n');
        for change in &self.changes {
            let path = if change.path.is_empty() { "value" } else { &change.path };
            out += &match (&change.before, &change.after) {
                (Some(before), Some(after)) => format!("  {path}: {} -> {}\n", short(before), short(after)),
                (None, Some(after)) => format!("  {path}: added {}\n", short(after)),
                (before, None) => format!("  {path}: removed {}\n", short(before.as_ref().unwrap_or(&Value::Null))),
            };
        }
        out
    }
}

/// A value on a part of a line.
fn short(value: &Value) -> String {
    let text = match value {
        Value::String(text) => shown(text.as_bytes()),
        // JSON may hold what a terminal obeys beyond ASCII's own such characters.
        other => {
            let quoted = shown(other.to_string().as_bytes());
            if quoted.contains("\\u") || quoted.contains("\\U") { quoted } else { other.to_string() }
        }
    };
    match text.char_indices().nth(WIDTH) {
        Some((end, _)) => format!("{}... ({} bytes)", &text[..end], text.len()),
        None => text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pair(value: &str, version: i64) -> KeyValue {
        KeyValue { key: "k".into(), value: value.to_string().into(), version, mod_revision: version + 1, ..Default::default() }
    }

    /// Plain values are compared as text or as JSON, and nothing of them reaches a terminal as a command.
    #[test]
    fn plain_values() {
        let step = |before: &str, after: &str| Event::new(3, Some(&content(&pair(before, 1))), Some(&pair(after, 2)), false).text();
        assert_eq!(step("a", "b\u{1b}[2J"), "revision 3: changed\n  value: a -> \"b\\x1b[2J\"\n");
        assert_eq!(step(r#"{"a":1,"b":2}"#, r#"{"a":1,"b":"x"}"#), "revision 3: changed\n  b: 2 -> x\n");
        assert_eq!(step("a", "a"), "revision 3: written without a change\n");
        assert_eq!(Event::new(9, None, None, false).text(), "revision 9: deleted\n");
        assert_eq!(Event::new(2, None, Some(&pair("a", 1)), false).text(), "revision 2: created\n");
        assert!(short(&json!("x".repeat(300))).ends_with("x... (300 bytes)"));
        assert!(!short(&json!(["\u{9b}2J"])).contains('\u{9b}'));
    }
}
