//! The store behind the v2 API: calls of the v3 API in this process, in the caller's name.
//!
//! A change reads what it is about, decides, and writes in one transaction that holds only if nothing of that has changed; else it
//! begins anew.

use std::collections::BTreeMap;
use std::time::{SystemTime, UNIX_EPOCH};

use axum::Router;
use axum::body::{Body, Bytes};
use http::Method;
use http_body_util::BodyExt;
use quorate_client::prefix_end;
use quorate_http2::Charge;
use quorate_proto::RawKv;
use quorate_proto::etcdserverpb::{
    self as pb, compare::CompareResult, compare::CompareTarget, compare::TargetUnion, kv_client::KvClient,
    lease_client::LeaseClient, request_op, response_op,
};
use serde::{Deserialize, Serialize};
use tonic::{Code, Request, Status};
use tower::util::MapResponse;

use super::error::{Error, ErrorCode};
use super::node::{CHANGE, Event, Node, NodePath, Stored};
use super::plan::{Action, Found, Lease, MAX_MOVED, Plan, decide};
use super::request::KeyRequest;

/// Times that a change begins anew before it is given up.
const ATTEMPTS: usize = 100;

/// Which node a change was about, and how it is called; stored with each.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ChangeRecord {
    pub action: String,
    pub key: String,
    /// Watches are not told.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub refresh: bool,
}

/// What was done, or read, and the index of then.
pub struct Outcome {
    pub event: Event,
    pub index: i64,
}

/// The v3 API for one caller.
#[derive(Clone)]
pub struct Store {
    pub router: Router,
    pub token: Option<String>,
    pub origin: Option<crate::net::Origin>,
}

pub fn now() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |time| time.as_millis() as i64)
}

/// Charges a v3 response while it is received. Its nodes are decoded, arranged and encoded as JSON.
fn charged(body: Body) -> Body {
    const COPIES: usize = 4;
    let mut charge = Charge::current();
    Body::new(body.map_frame(move |frame| {
        charge.set(charge.bytes() + COPIES * frame.data_ref().map_or(0, Bytes::len));
        frame
    }))
}

impl Store {
    /// A call in the caller's name.
    pub fn call<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        if let Some(token) = self.token.as_ref().and_then(|token| token.parse().ok()) {
            request.metadata_mut().insert("token", token);
        }
        if let Some(origin) = &self.origin {
            request.extensions_mut().insert(origin.clone());
        }
        request
    }

    /// Runs `txn`. Returns `OutOfRange` if the response is larger than `max_bytes`.
    async fn txn(&self, txn: pb::TxnRequest, max_bytes: usize) -> Result<pb::TxnResponse, Status> {
        let router = MapResponse::new(self.router.clone(), |response: axum::response::Response| response.map(charged));
        let mut kv = KvClient::new(router).max_decoding_message_size(max_bytes);
        Ok(kv.txn(self.call(txn)).await?.into_inner())
    }

    /// Reads the way to a node, and a range beside it, all at one revision.
    async fn find(&self, path: &NodePath, prefix: String, limit: i64, serializable: bool) -> Result<Found, Error> {
        let way = path.way();
        let range = |key: String, range_end: Vec<u8>, limit| {
            let range =
                pb::RangeRequest { key: key.into(), range_end: range_end.into(), limit, serializable, ..Default::default() };
            pb::RequestOp { request: Some(request_op::Request::RequestRange(range)) }
        };
        let mut success: Vec<_> = way.iter().map(|node| range(node.key(), Vec::new(), 0)).collect();
        success.push(range(prefix.clone(), prefix_end(prefix.as_bytes()), limit));
        // A listing has no limit on its nodes, and is held in memory as a whole.
        let account_bytes = Charge::current().connection().map(|connection| connection.total().limit());
        let max_bytes = account_bytes.filter(|_| limit == 0).map_or(usize::MAX, |bytes| bytes / 2);
        let answer = match self.txn(pb::TxnRequest { success, ..Default::default() }, max_bytes).await {
            Err(status) if status.code() == Code::OutOfRange => {
                let cause = format!("the listing is larger than {max_bytes} bytes; list a subdirectory, or raise --memory-limit");
                return Err(Error::of_request(ErrorCode::RaftInternal, cause));
            }
            answer => answer?,
        };
        let mut nodes = answer.responses.into_iter().map(|response| match response.response {
            Some(response_op::Response::ResponseRange(range)) => range.kvs.iter().filter_map(stored).collect(),
            _ => Vec::new(),
        });
        let way =
            way.into_iter().map(|node| (node, nodes.next().and_then(|found: Vec<Stored>| found.into_iter().next()))).collect();
        Ok(Found { index: answer.header.unwrap_or_default().revision, way, below: nodes.next().unwrap_or_default() })
    }

    /// Answers a GET.
    pub async fn get(&self, request: &KeyRequest) -> Result<Outcome, Error> {
        let path = &request.path;
        let prefix = if request.recursive { path.below() } else { path.nodes() };
        let found = self.find(path, prefix, 0, !request.quorum).await?;
        let now = now();
        let mut node = match path.is_root() {
            true => Node { key: "/".into(), dir: true, ..Default::default() },
            false => found.node()?.show(now),
        };
        if node.dir {
            node.nodes = tree(path, found.below, now);
        }
        Ok(Outcome { event: Event { action: "get".into(), node: Some(node), prev_node: None }, index: found.index })
    }

    /// Carries out a change. A POST makes a node of its own below the path, whose name is the next index.
    pub async fn change(&self, method: &Method, request: &KeyRequest) -> Result<Outcome, Error> {
        let in_order = method == Method::POST;
        let action = if in_order { Action::Create } else { Action::of(request, method == Method::DELETE) };
        for _ in 0..ATTEMPTS {
            let limit = if action == Action::Update { MAX_MOVED as i64 + 1 } else { 1 };
            let mut found = self.find(&request.path, request.path.below(), limit, false).await?;
            let mut path = request.path.clone();
            if in_order {
                path = path.child(&format!("{:020}", found.index + 1));
                found.way.push((path.clone(), None));
            }
            let now = now();
            let plan = decide(action, request, &path, &found, now)?;
            if let Some(revision) = self.commit(&plan, &found, request, now).await? {
                return Ok(Outcome { event: event(plan, revision, now), index: revision });
            }
        }
        Err(Error::of_request(ErrorCode::RaftInternal, "others keep changing the same nodes"))
    }

    /// Writes a plan; `None` when what it was made from has changed.
    async fn commit(&self, plan: &Plan, found: &Found, request: &KeyRequest, now: i64) -> Result<Option<i64>, Error> {
        let mut granted = Vec::new();
        for ends in &plan.grants {
            // Begun seconds count: a node may stay a little longer than it shows, never less.
            let ttl = ((ends - now + 999) / 1000).max(1);
            let mut leases = LeaseClient::new(self.router.clone());
            granted.push(leases.lease_grant(self.call(pb::LeaseGrantRequest { ttl, id: 0 })).await?.into_inner().id);
        }
        let change = ChangeRecord { action: plan.action.name().into(), key: plan.path.shown().into(), refresh: request.refresh };
        let mut writes = Vec::new();
        for write in &plan.writes {
            let lease = match write.lease {
                Lease::Of(lease) => lease,
                Lease::New(at) => granted[at],
            };
            writes.push(put(write.path.key(), &write.record, lease)?);
        }
        let unchanged = |path: &NodePath, revision| compare(path.key(), Vec::new(), CompareResult::Equal, revision);
        // A node that has gone since it was read is not written again.
        let moves = plan.moved.iter().zip(writes.drain(..plan.moved.len()));
        let moves = moves.map(|(node, write)| nested(vec![unchanged(&node.path, node.revision)], vec![write])).collect();
        let mut success = vec![put(CHANGE.into(), &change, 0)?];
        success.extend(grouped(moves));
        success.extend(writes);
        let below = plan.path.below();
        let below_end = prefix_end(below.as_bytes());
        let is_dir = plan.prev.as_ref().is_some_and(Stored::is_dir);
        if plan.writes.is_empty() {
            success.push(delete(plan.path.key(), Vec::new()));
            success.extend(is_dir.then(|| delete(below.clone(), below_end.clone())));
        }
        let way = found.way.iter().map(|(path, node)| unchanged(path, node.as_ref().map_or(0, |node| node.revision)));
        // No node below was created or changed since.
        let holds_all = is_dir && (!request.recursive || !plan.writes.is_empty());
        let still = holds_all.then(|| compare(below, below_end, CompareResult::Less, found.index + 1));
        let compare = way.chain(still).collect();
        match self.txn(pb::TxnRequest { compare, success, failure: Vec::new() }, usize::MAX).await {
            Ok(answer) => Ok(answer.header.filter(|_| answer.succeeded).map(|header| header.revision)),
            // That of a directory whose time is over.
            Err(status) if status.code() == Code::NotFound => Ok(None),
            Err(status) => Err(status.into()),
        }
    }
}

pub fn stored(pair: &RawKv) -> Option<Stored> {
    Stored::read(&pair.decode().ok()?)
}

fn put(key: String, record: &impl Serialize, lease: i64) -> Result<pb::RequestOp, Error> {
    let value = serde_json::to_vec(record).map_err(|e| Error::of_request(ErrorCode::InvalidForm, e.to_string()))?;
    let put = pb::PutRequest { key: key.into(), value: value.into(), lease, ..Default::default() };
    Ok(pb::RequestOp { request: Some(request_op::Request::RequestPut(put)) })
}

fn nested(compare: Vec<pb::Compare>, success: Vec<pb::RequestOp>) -> pb::RequestOp {
    pb::RequestOp { request: Some(request_op::Request::RequestTxn(pb::TxnRequest { compare, success, failure: Vec::new() })) }
}

/// Nests `ops` so that they count as few against `--max-txn-ops`, which limits the sum of the levels' widths.
fn grouped(mut ops: Vec<pb::RequestOp>) -> Vec<pb::RequestOp> {
    const WIDTH: usize = 10;
    while ops.len() > WIDTH {
        ops = ops.chunks(WIDTH).map(|group| nested(Vec::new(), group.to_vec())).collect();
    }
    ops
}

fn delete(key: String, range_end: Vec<u8>) -> pb::RequestOp {
    let range = pb::DeleteRangeRequest { key: key.into(), range_end: range_end.into(), ..Default::default() };
    pb::RequestOp { request: Some(request_op::Request::RequestDeleteRange(range)) }
}

fn compare(key: String, range_end: Vec<u8>, result: CompareResult, revision: i64) -> pb::Compare {
    pb::Compare {
        result: result.into(),
        target: CompareTarget::Mod.into(),
        key: key.into(),
        range_end: range_end.into(),
        target_union: Some(TargetUnion::ModRevision(revision)),
    }
}

/// What a change that was made at `revision` says to its client.
fn event(mut plan: Plan, revision: i64, now: i64) -> Event {
    let node = match (plan.writes.pop(), &plan.prev) {
        (Some(write), _) => Stored { path: write.path, record: write.record, revision, lease: 0 }.show(now),
        (None, prev) => removed(&plan.path, prev.as_ref(), revision),
    };
    Event { action: plan.action.name().into(), node: Some(node), prev_node: plan.prev.map(|prev| prev.show(now)) }
}

/// A node that went at `revision`.
pub fn removed(path: &NodePath, prev: Option<&Stored>, revision: i64) -> Node {
    Node {
        key: path.shown().into(),
        dir: prev.is_some_and(Stored::is_dir),
        modified_index: revision,
        created_index: prev.map_or(0, Stored::created),
        ..Default::default()
    }
}

/// The nodes of a directory, each with its own, by name; hidden ones are left out.
fn tree(dir: &NodePath, nodes: Vec<Stored>, now: i64) -> Vec<Node> {
    fn of(dir: &NodePath, by_dir: &mut BTreeMap<NodePath, Vec<Stored>>, now: i64) -> Vec<Node> {
        let nodes = by_dir.remove(dir).unwrap_or_default();
        let show = |stored: Stored| Node { nodes: of(&stored.path, by_dir, now), ..stored.show(now) };
        nodes.into_iter().map(show).collect()
    }
    let mut by_dir = BTreeMap::<_, Vec<Stored>>::new();
    for node in nodes.into_iter().filter(|node| !node.path.is_hidden_from(dir)) {
        by_dir.entry(node.path.parent()).or_default().push(node);
    }
    of(dir, &mut by_dir, now)
}
