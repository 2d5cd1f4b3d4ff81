//! Waits of the v2 API: v3's history of all nodes, a revision at a time, of which a client is told what is about its node.
//!
//! Each change wrote down what it was about. A revision in which nodes only went, and that has no such record, is the end of a lease.

use std::collections::BTreeMap;

use quorate_client::prefix_end;
use quorate_proto::etcdserverpb::{self as pb, kv_client::KvClient, watch_client::WatchClient, watch_request::RequestUnion};
use quorate_proto::mvccpb::{self, event::EventType};
use tokio::sync::mpsc;
use tokio_stream::StreamExt;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Status, Streaming};

use super::error::{Error, ErrorCode};
use super::node::{CHANGE, Event, NodePath, PREFIX, Stored};
use super::request::KeyRequest;
use super::store::{ChangeRecord, Store, now, removed, stored};

/// The deletions of one revision that are kept. A v2 request or an expiry deletes only one node with its contents.
const MAX_DELETION_BYTES: usize = 256 << 10;
/// Events that wait for a client.
const AHEAD: usize = 1;

/// A wait that has begun: the index of then, and what is to be told.
pub struct Wait {
    pub index: i64,
    /// An error is the last item.
    pub events: mpsc::Receiver<Result<Event, Error>>,
}

impl Store {
    /// Begins to wait for changes from an index on, or from now on.
    pub async fn wait(&self, request: KeyRequest) -> Result<Wait, Error> {
        let index = self.check_history(request.wait_index).await?;
        let create = pb::WatchCreateRequest {
            key: PREFIX.into(),
            range_end: prefix_end(PREFIX.as_bytes()).into(),
            start_revision: request.wait_index,
            prev_kv: true,
            fragment: true,
            ..Default::default()
        };
        let (ask, asked) = mpsc::channel(1);
        let wish = pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
        ask.try_send(wish).map_err(|_| Status::internal("a queue of one is full"))?;
        let mut client = WatchClient::new(self.router.clone()).max_decoding_message_size(usize::MAX);
        let mut answers = client.watch(self.call(ReceiverStream::new(asked))).await?.into_inner();
        let created = answers.message().await?.ok_or_else(|| Status::unavailable("the watch ended"))?;
        if created.canceled {
            return Err(Error::of_request(ErrorCode::Unauthorized, "Insufficient credentials"));
        }
        let index = created.header.map_or(index, |header| header.revision);
        let (tell, events) = mpsc::channel(AHEAD);
        tokio::spawn(async move {
            // The stream of requests stays open as long as somebody listens.
            let _ask = ask;
            tokio::select! {
                () = tell.closed() => {}
                () = follow(&mut answers, &request, &tell) => {}
            }
        });
        Ok(Wait { index, events })
    }

    /// Refuses an index of which the history is gone; gives the newest one.
    async fn check_history(&self, index: i64) -> Result<i64, Error> {
        let range = |revision| pb::RangeRequest { key: CHANGE.into(), revision, count_only: true, ..Default::default() };
        let mut kv = KvClient::new(self.router.clone());
        let newest = kv.range(self.call(range(0))).await?.into_inner().header.unwrap_or_default().revision;
        if index == 0 || index > newest {
            return Ok(newest);
        }
        match kv.range(self.call(range(index))).await {
            Err(status) if status.code() == Code::OutOfRange => {
                Err(Error::new(ErrorCode::EventIndexCleared, format!("the requested history has been cleared [{index}]"), newest))
            }
            answer => Ok(answer.map(|_| newest)?),
        }
    }
}

/// Tells a client what is about its node, once or until it leaves.
async fn follow(answers: &mut Streaming<pb::WatchResponse>, request: &KeyRequest, tell: &mpsc::Sender<Result<Event, Error>>) {
    let mut pending = PendingEvents::default();
    while let Some(Ok(answer)) = answers.next().await {
        if answer.canceled {
            return;
        }
        answer.events.into_iter().for_each(|event| pending.push(event));
        if answer.fragment {
            continue;
        }
        for event in std::mem::take(&mut pending).finish(request) {
            let is_last = !request.stream || event.is_err();
            if tell.send(event).await.is_err() || is_last {
                return;
            }
        }
    }
}

/// Collects the fragments of a response. It omits the contents of a deleted directory, which clients do not see.
#[derive(Default)]
struct PendingEvents {
    events: Vec<mvccpb::Event>,
    /// The revision and the path of the last deletion that was kept, and the size of that revision's kept deletions.
    deleted: Option<(i64, NodePath, usize)>,
    /// For each revision with deletions beyond the limit, the innermost directory that contains all of those.
    omitted: BTreeMap<i64, NodePath>,
}

impl PendingEvents {
    fn push(&mut self, event: mvccpb::Event) {
        let pair = event.kv.as_ref().filter(|_| event.r#type() == EventType::Delete).and_then(|pair| pair.decode().ok());
        if let Some((revision, path)) = pair.and_then(|pair| Some((pair.mod_revision, NodePath::of_key(&pair.key)?))) {
            let mut bytes = prost::Message::encoded_len(&event);
            if let Some((_, last, kept_bytes)) = self.deleted.as_ref().filter(|(at, ..)| *at == revision) {
                if path.is_below(last) {
                    return;
                }
                // A directory can also follow its contents. It is then higher up than all of them.
                if *kept_bytes > MAX_DELETION_BYTES && path.way().len() >= last.way().len() {
                    let directory = self.omitted.entry(revision).or_insert_with(|| path.parent());
                    while !directory.is_root() && !path.is_below(directory) {
                        *directory = directory.parent();
                    }
                    return;
                }
                bytes += kept_bytes;
            }
            self.deleted = Some((revision, path, bytes));
        }
        self.events.push(event);
    }

    /// Returns the events for `request`, and an error for each revision whose events are incomplete.
    fn finish(self, request: &KeyRequest) -> Vec<Result<Event, Error>> {
        let mut results = Vec::new();
        for revision in self.events.chunk_by(|a, b| revision_of(a) == revision_of(b)) {
            let (index, events) = (revision_of(&revision[0]), events(revision));
            let is_reported = |directory: &NodePath| {
                let mut paths = events.iter().filter_map(|event| event.node.as_ref()).map(|node| NodePath::new(&node.key));
                paths.any(|path| *directory == path || directory.is_below(&path))
            };
            let is_watched = |directory: &&NodePath| {
                let wanted = &request.path;
                wanted == *directory || wanted.is_below(directory) || (request.recursive && directory.is_below(wanted))
            };
            if self.omitted.get(&index).filter(is_watched).is_some_and(|directory| !is_reported(directory)) {
                let cause = format!("a v3 client deleted too many nodes at index {index}");
                results.push(Err(Error::new(ErrorCode::EventIndexCleared, cause, index)));
            }
            results.extend(events.into_iter().filter(|event| concerns(request, event)).map(Ok));
        }
        results
    }
}

fn revision_of(event: &mvccpb::Event) -> i64 {
    event.kv.as_ref().and_then(|pair| pair.decode().ok()).map_or(0, |pair| pair.mod_revision)
}

/// What happened at one revision, as clients of v2 see it.
fn events(revision: &[mvccpb::Event]) -> Vec<Event> {
    let index = revision.first().map_or(0, revision_of);
    let pairs = revision.iter().filter_map(|event| {
        let prev = event.prev_kv.as_ref().and_then(stored);
        Some((event.r#type(), event.kv.as_ref()?.decode().ok()?, prev))
    });
    let pairs: Vec<_> = pairs.collect();
    let now = now();
    let gone = |action: &str, path: &NodePath, prev: Option<&Stored>| Event {
        action: action.into(),
        node: Some(removed(path, prev, index)),
        prev_node: prev.map(|prev| prev.show(now)),
    };
    let record = pairs.iter().find(|(_, pair, _)| pair.key == CHANGE);
    if let Some((_, record, _)) = record {
        let Ok(change) = serde_json::from_slice::<ChangeRecord>(&record.value) else { return Vec::new() };
        let path = NodePath::new(&change.key);
        let node = pairs.iter().find(|(_, pair, _)| pair.key == path.key()).filter(|_| !change.refresh);
        let event = node.and_then(|(kind, pair, prev)| match kind {
            EventType::Delete => Some(gone(&change.action, &path, prev.as_ref())),
            EventType::Put => Some(Event {
                action: change.action,
                node: Some(Stored::read(pair)?.show(now)),
                prev_node: prev.as_ref().map(|prev| prev.show(now)),
            }),
        });
        return event.into_iter().collect();
    }
    let ended = pairs.iter().filter(|(kind, ..)| *kind == EventType::Delete);
    let ended: Vec<_> = ended.filter_map(|(_, pair, prev)| Some((NodePath::of_key(&pair.key)?, prev.as_ref()))).collect();
    // What went with its directory is not told by itself.
    let on_top = ended.iter().filter(|(path, _)| !ended.iter().any(|(other, _)| path.is_below(other)));
    on_top.map(|(path, prev)| gone("expire", path, *prev)).collect()
}

/// Whether a client that waits is to be told: of its node, with `recursive` of what is below it, and of the end of a directory above.
fn concerns(request: &KeyRequest, event: &Event) -> bool {
    let (Some(node), wanted) = (&event.node, &request.path) else { return false };
    let path = NodePath::new(&node.key);
    let is_gone = node.dir && matches!(event.action.as_str(), "delete" | "expire");
    path == *wanted
        || (request.recursive && path.is_below(wanted) && !path.is_hidden_from(wanted))
        || (is_gone && wanted.is_below(&path))
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_proto::mvccpb::KeyValue;

    fn change(key: &str, value: &str, kind: EventType, prev: Option<&str>) -> mvccpb::Event {
        let pair = |value: &str| KeyValue {
            key: key.to_owned().into(),
            mod_revision: 9,
            value: value.to_owned().into(),
            ..Default::default()
        };
        mvccpb::Event { r#type: kind.into(), kv: Some(pair(value).into()), prev_kv: prev.map(|prev| pair(prev).into()) }
    }

    fn told(revision: &[mvccpb::Event], path: &str, recursive: bool) -> Vec<String> {
        let request = KeyRequest { path: NodePath::new(path), recursive, ..Default::default() };
        let events = events(revision).into_iter().filter(|event| concerns(&request, event));
        events.map(|event| format!("{} {}", event.action, event.node.unwrap().key)).collect()
    }

    #[test]
    fn contents_of_a_deleted_directory_take_no_memory() {
        let mut pending = PendingEvents::default();
        for key in ["/_v2/keys//d", "/_v2/keys/d//e", "/_v2/keys/d/e//f", "/_v2/keys//other"] {
            pending.push(change(key, "", EventType::Delete, Some("{}")));
        }
        assert_eq!((pending.events.len(), told(&pending.events, "", true)), (2, vec!["expire /d".into(), "expire /other".into()]));
    }

    #[test]
    fn contents_before_their_directory_take_bounded_memory() {
        let (mut pending, value) = (PendingEvents::default(), format!(r#"{{"value":"{}"}}"#, "x".repeat(10_000)));
        (0..100).for_each(|number| pending.push(change(&format!("/_v2/keys/.d//{number}"), "", EventType::Delete, Some(&value))));
        pending.push(change("/_v2/keys//.d", "", EventType::Delete, Some("{}")));
        assert!(pending.events.len() < 30);
        assert_eq!(told(&pending.events, "", true), ["expire /.d"]);
        assert!(pending.finish(&KeyRequest::default()).iter().all(Result::is_ok));
    }

    #[test]
    fn omitted_deletions_end_the_wait_with_an_error() {
        let (mut pending, value) = (PendingEvents::default(), format!(r#"{{"value":"{}"}}"#, "x".repeat(10_000)));
        (0..100).for_each(|number| pending.push(change(&format!("/_v2/keys/d//{number}"), "", EventType::Delete, Some(&value))));
        let results = pending.finish(&KeyRequest { path: NodePath::new("d/99"), ..Default::default() });
        assert!(matches!(results[..], [Err(Error { code: ErrorCode::EventIndexCleared, index: 9, .. })]));
    }

    /// Of one revision each client hears what is about its node: the change and not the directories made for it, the top of what expired,
    /// nothing of a refresh.
    #[test]
    fn who_is_told() {
        let set = [
            change(CHANGE, r#"{"action":"set","key":"/a/_b/c"}"#, EventType::Put, None),
            change("/_v2/keys//a", "{}", EventType::Put, None),
            change("/_v2/keys/a/_b//c", r#"{"value":"1"}"#, EventType::Put, None),
        ];
        for (path, recursive, is_told) in
            [("a/_b/c", false, true), ("a/_b", false, false), ("a/_b", true, true), ("a", true, false), ("", true, false)]
        {
            assert_eq!(told(&set, path, recursive), vec!["set /a/_b/c"; usize::from(is_told)], "{path}");
        }
        let expired = [
            change("/_v2/keys//d", "", EventType::Delete, Some("{}")),
            change("/_v2/keys/d//e", "", EventType::Delete, Some(r#"{"value":"1"}"#)),
        ];
        for path in ["d", "d/e", "d/e/f"] {
            assert_eq!(told(&expired, path, false), ["expire /d"], "{path}");
        }
        let refreshed = [
            change(CHANGE, r#"{"action":"update","key":"/a","refresh":true}"#, EventType::Put, None),
            change("/_v2/keys//a", r#"{"value":"1"}"#, EventType::Put, None),
        ];
        assert!(told(&refreshed, "a", false).is_empty());
    }
}
