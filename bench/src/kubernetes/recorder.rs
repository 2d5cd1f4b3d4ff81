//! A gRPC relay in front of one member that counts the requests by kind.
//!
//! Neither side's metrics nor the audit log show a request's revision, limit or options.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

use bytes::{Buf, Bytes, BytesMut};
use http_body_util::{BodyExt, StreamBody};
use prost::Message;
use quorate_proto::etcdserverpb::{self as pb, kv_client::KvClient, request_op::Request, watch_request::RequestUnion};
use tokio_stream::StreamExt;
use tonic::body::Body;
use tonic::transport::{Channel, Server, server::TcpIncoming};
use tower::ServiceExt;

use crate::Failure;
use crate::link::Link;

/// The compressed flag and the length of a gRPC message.
const PREFIX_BYTES: usize = 5;

#[derive(Clone, Default)]
pub struct Recorder(Arc<Mutex<Record>>);

#[derive(Default)]
struct Record {
    /// The name of each phase, and its number of requests by kind.
    phases: Vec<(&'static str, BTreeMap<String, u64>)>,
    first_error: Option<String>,
}

impl Recorder {
    /// Relays plain connections on `port` to the first member of `store`. Returns the relay's link.
    pub async fn start(&self, store: &Link, port: u16) -> Result<Link, Failure> {
        let (recorder, member) = (self.clone(), store.connect(0).await?);
        let relay = tower::service_fn(move |request| member.clone().oneshot(recorder.observe(request, &member)));
        let incoming = TcpIncoming::bind(([127, 0, 0, 1], port).into())?.with_nodelay(Some(true));
        tokio::spawn(Server::builder().serve_with_incoming(relay, incoming));
        Ok(Link { endpoints: vec![format!("http://127.0.0.1:{port}")], cacert: None, cert: None, key: None })
    }

    /// Starts a new column. Requests before the first phase are not counted.
    pub fn begin_phase(&self, name: &'static str) {
        self.lock().phases.push((name, BTreeMap::new()));
    }

    /// Returns the counts as a Markdown table.
    pub fn table(&self) -> Result<String, Failure> {
        let Record { phases, first_error } = &*self.lock();
        if let Some(error) = first_error {
            return Err(format!("cannot classify a request: {error}").into());
        }
        let mut kinds: Vec<&str> = phases.iter().flat_map(|(_, counts)| counts.keys().map(String::as_str)).collect();
        kinds.sort_unstable();
        kinds.dedup();
        let names: Vec<&str> = phases.iter().map(|(name, _)| *name).collect();
        let mut table = format!("| Request | {} |\n|---|{}", names.join(" | "), "---|".repeat(names.len()));
        for kind in kinds {
            let cells: Vec<String> = phases.iter().map(|(_, counts)| counts.get(kind).unwrap_or(&0).to_string()).collect();
            table += &format!("\n| {kind} | {} |", cells.join(" | "));
        }
        Ok(table)
    }

    fn lock(&self) -> MutexGuard<'_, Record> {
        self.0.lock().expect("no thread panics with the lock")
    }

    /// Returns `request` with a body that counts each message before it forwards the last byte.
    fn observe(&self, request: http::Request<Body>, member: &Channel) -> http::Request<Body> {
        let method = request.uri().path().rsplit('/').next().unwrap_or_default().to_owned();
        let (recorder, member, mut buffer) = (self.clone(), member.clone(), BytesMut::new());
        request.map(|body| {
            let chunks = body.into_data_stream().then(move |chunk| {
                buffer.extend_from_slice(chunk.as_deref().unwrap_or_default());
                let messages: Vec<Bytes> = std::iter::from_fn(|| take_message(&mut buffer)).collect();
                let (recorder, member, method) = (recorder.clone(), member.clone(), method.clone());
                async move {
                    for message in messages {
                        recorder.count(classify(&method, message, current_revision(member.clone())).await);
                    }
                    chunk.map(http_body::Frame::data)
                }
            });
            Body::new(StreamBody::new(chunks))
        })
    }

    fn count(&self, kind: Result<String, Failure>) {
        let record = &mut *self.lock();
        match (kind, record.phases.last_mut()) {
            (Ok(kind), Some((_, counts))) => *counts.entry(kind).or_default() += 1,
            (Ok(_), None) => {}
            (Err(error), _) => drop(record.first_error.get_or_insert_with(|| error.to_string())),
        }
    }
}

/// Removes the first gRPC message from `buffer`, if it is complete.
fn take_message(buffer: &mut BytesMut) -> Option<Bytes> {
    let end = PREFIX_BYTES + buffer.get(1..PREFIX_BYTES)?.get_u32() as usize;
    (buffer.len() >= end).then(|| buffer.split_to(end).freeze().slice(PREFIX_BYTES..))
}

async fn current_revision(member: Channel) -> Result<i64, Failure> {
    let response = KvClient::new(member).range(pb::RangeRequest { key: "none".into(), ..Default::default() }).await?;
    Ok(response.into_inner().header.unwrap_or_default().revision)
}

/// Returns the kind of a request of `method`. Awaits `current` only if the request has a revision.
async fn classify(method: &str, message: Bytes, current: impl Future<Output = Result<i64, Failure>>) -> Result<String, Failure> {
    let details = match method {
        "Range" | "RangeStream" => {
            let range = pb::RangeRequest::decode(message)?;
            let filters = [range.min_mod_revision, range.max_mod_revision, range.min_create_revision, range.max_create_revision];
            let limit = format!("limit {}", range.limit);
            join(&[
                (true, if range.range_end.is_empty() { "one key" } else { "list" }),
                (range.count_only, "count only"),
                (range.keys_only, "keys only"),
                (range.limit > 0 && !range.range_end.is_empty(), &limit),
                (range.sort_target != 0 || filters != [0; 4], "sorted or filtered"),
                (range.serializable, "serializable"),
                (range.revision > 0 && range.revision < current.await?, "at an old revision"),
            ])
        }
        "Txn" => {
            let txn = pb::TxnRequest::decode(message)?;
            let is_absent = Some(pb::compare::TargetUnion::ModRevision(0));
            let is_create = txn.compare.iter().any(|compare| compare.target_union == is_absent);
            match txn.success.first().and_then(|operation| operation.request.as_ref()) {
                Some(Request::RequestPut(put)) => {
                    join(&[(true, if is_create { "create" } else { "update" }), (put.lease != 0, "with a lease")])
                }
                Some(Request::RequestDeleteRange(_)) => "delete".to_owned(),
                _ => "other".to_owned(),
            }
        }
        "Watch" => match pb::WatchRequest::decode(message)?.request_union {
            Some(RequestUnion::CreateRequest(watch)) => join(&[
                (true, "create"),
                (watch.prev_kv, "with `prev_kv`"),
                (watch.start_revision > 0 && watch.start_revision <= current.await?, "from an old revision"),
            ]),
            Some(RequestUnion::ProgressRequest(_)) => "progress request".to_owned(),
            _ => "cancel".to_owned(),
        },
        "Compact" if pb::CompactionRequest::decode(message)?.physical => "physical".to_owned(),
        _ => return Ok(format!("`{method}`")),
    };
    Ok(format!("`{method}`: {details}"))
}

/// Joins the texts whose condition is true.
fn join(parts: &[(bool, &str)]) -> String {
    parts.iter().filter(|(applies, _)| *applies).map(|(_, text)| *text).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn kind_at_revision_7(method: &str, request: impl Message) -> String {
        classify(method, request.encode_to_vec().into(), async { Ok(7) }).await.unwrap()
    }

    #[tokio::test]
    async fn revision_is_old_only_if_the_request_reads_history() {
        let keys = |revision| pb::RangeRequest { range_end: "z".into(), keys_only: true, revision, ..Default::default() };
        assert_eq!(kind_at_revision_7("Range", keys(7)).await, "`Range`: list, keys only");
        assert_eq!(kind_at_revision_7("Range", keys(6)).await, "`Range`: list, keys only, at an old revision");
        let watch = |start_revision| pb::WatchRequest {
            request_union: Some(RequestUnion::CreateRequest(pb::WatchCreateRequest { start_revision, ..Default::default() })),
        };
        assert_eq!(kind_at_revision_7("Watch", watch(8)).await, "`Watch`: create");
        assert_eq!(kind_at_revision_7("Watch", watch(7)).await, "`Watch`: create, from an old revision");
    }

    #[test]
    fn incomplete_message_stays_in_the_buffer() {
        let mut buffer = BytesMut::from(&b"\0\0\0\0\x01a\0\0\0\0\x02b"[..]);
        assert_eq!((take_message(&mut buffer), take_message(&mut buffer)), (Some("a".into()), None));
        buffer.extend_from_slice(b"c");
        assert_eq!((take_message(&mut buffer), take_message(&mut buffer)), (Some("bc".into()), None));
    }
}
