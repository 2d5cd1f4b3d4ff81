//! Who writes: calls on keys, counted for those who listen.
//!
//! In: requests with their answers, from [`super::kv`]. Out: sums for each interval. While nobody listens a call costs one look at a number;
//! while somebody does, a copy of the request (its bytes are shared) and an entry in a table of a bounded size.
//!
//! Leases that end delete keys without a call: those are not counted.

use std::{
    future::Future,
    sync::Arc,
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use quorate_insight::{
    activity::{Client, Tally},
    grouping::Grouping,
};
use quorate_proto::{etcdserverpb as pb, insight};
use tonic::Status;

use super::key_answer::KeyAnswer;
use super::{ApiContext, authz::Caller, call_info::CallInfo, context::CountingSender, listeners::LISTENERS};
use crate::{
    net::{ConnInfo, Remote},
    types::{KeyRange, RangeEnd},
};

/// The interval of who names none, and the shortest, in milliseconds.
const INTERVALS: (u32, u32) = (2000, 100);
/// The longest interval, in milliseconds.
const LONGEST: u32 = 3_600_000;
/// Most rows that are told of.
const MOST: usize = 1000;
/// A request that touches keys.
pub trait Touches<R>: Clone {
    /// Gives what was done with each key, as the answer tells it; none when the call failed.
    fn touched<'a>(&'a self, answer: Option<&R>, changes: &mut Vec<(&'a [u8], insight::Calls)>);
}

fn read(key: &[u8]) -> (&[u8], insight::Calls) {
    (key, insight::Calls { reads: 1, ..Default::default() })
}

fn write(key: &[u8], writes: u64, bytes: usize) -> (&[u8], insight::Calls) {
    (key, insight::Calls { writes, written_bytes: bytes as u64, ..Default::default() })
}

impl Touches<pb::RangeResponse> for pb::RangeRequest {
    fn touched<'a>(&'a self, _: Option<&pb::RangeResponse>, changes: &mut Vec<(&'a [u8], insight::Calls)>) {
        changes.push(read(&self.key));
    }
}

impl Touches<pb::PutResponse> for pb::PutRequest {
    fn touched<'a>(&'a self, answer: Option<&pb::PutResponse>, changes: &mut Vec<(&'a [u8], insight::Calls)>) {
        let done = answer.is_some();
        changes.push(write(&self.key, done.into(), if done { self.key.len() + self.value.len() } else { 0 }));
    }
}

impl Touches<pb::DeleteRangeResponse> for pb::DeleteRangeRequest {
    fn touched<'a>(&'a self, answer: Option<&pb::DeleteRangeResponse>, changes: &mut Vec<(&'a [u8], insight::Calls)>) {
        let deleted = answer.map_or(0, |answer| answer.deleted.unsigned_abs());
        changes.push(write(&self.key, deleted, deleted as usize * self.key.len()));
    }
}

impl Touches<pb::TxnResponse> for pb::TxnRequest {
    fn touched<'a>(&'a self, answer: Option<&pb::TxnResponse>, changes: &mut Vec<(&'a [u8], insight::Calls)>) {
        use pb::{request_op::Request as Asked, response_op::Response as Answered};
        let Some(answer) = answer else {
            // A failed transaction counts for its first key.
            let written = self.success.iter().filter_map(|op| match op.request.as_ref()? {
                Asked::RequestPut(put) => Some(&put.key),
                Asked::RequestDeleteRange(delete) => Some(&delete.key),
                _ => None,
            });
            let first = self.compare.iter().map(|compare| &compare.key).chain(written).next();
            changes.extend(first.map(|key| (&key[..], insight::Calls::default())));
            return;
        };
        let branch = if answer.succeeded { &self.success } else { &self.failure };
        for (asked, answered) in branch.iter().zip(&answer.responses) {
            match (&asked.request, &answered.response) {
                (Some(Asked::RequestRange(asked)), _) => changes.push(read(&asked.key)),
                (Some(Asked::RequestPut(asked)), Some(Answered::ResponsePut(done))) => asked.touched(Some(done), changes),
                (Some(Asked::RequestDeleteRange(asked)), Some(Answered::ResponseDeleteRange(done))) => {
                    asked.touched(Some(done), changes);
                }
                (Some(Asked::RequestTxn(asked)), Some(Answered::ResponseTxn(done))) => asked.touched(Some(done), changes),
                _ => {}
            }
        }
    }
}

/// A call that is counted.
struct Followed<M> {
    request: M,
    caller: Caller,
    info: Option<Arc<ConnInfo>>,
    began: Instant,
}

impl ApiContext {
    /// Has `serve` answer a request, and counts it if somebody listens.
    pub async fn counted<M, R, F>(&self, call: CallInfo<'_>, request: M, serve: impl FnOnce(M) -> F) -> Result<KeyAnswer<R>, Status>
    where
        M: Touches<R>,
        F: Future<Output = Result<KeyAnswer<R>, Status>>,
    {
        let followed = (self.listeners.are_there()).then(|| {
            let (request, info) = (request.clone(), call.client.cloned());
            Box::new(Followed { request, caller: Caller::of(call), info, began: Instant::now() })
        });
        let answer = serve(request).await;
        if let Some(followed) = followed {
            self.count(*followed, answer.as_ref().ok().map(|answer| &answer.message)).await;
        }
        answer
    }

    async fn count<M: Touches<R>, R>(&self, followed: Followed<M>, answer: Option<&R>) {
        let slow = followed.began.elapsed() >= self.limits.slow_call;
        let info = followed.info.as_deref();
        let mut user = info.and_then(|info| info.common_name.clone()).unwrap_or_default();
        if self.context.shared.auth().is_on() {
            user = self.identity(&followed.caller).await.map(|who| who.user.to_string()).unwrap_or_default();
        }
        let address = info.map(|info| match info.remote {
            Remote::Tcp(address) => address.ip().to_canonical().to_string(),
            Remote::Unix | Remote::Child => info.remote.to_string(),
        });
        let mut changes = Vec::new();
        followed.request.touched(answer, &mut changes);
        if let Some((_, first)) = changes.first_mut() {
            first.slow += u64::from(slow);
            first.failed += u64::from(answer.is_none());
        }
        self.listeners.count(&Arc::new(Client { user, address: address.unwrap_or_default() }), &changes);
    }

    /// Tells a listener what happened, interval by interval.
    pub async fn tell_activity(
        &self,
        request: insight::ActivityRequest,
        mut out: CountingSender<insight::ActivityResponse>,
    ) -> Result<(), Status> {
        let interval = if request.interval_ms == 0 { INTERVALS.0 } else { request.interval_ms.clamp(INTERVALS.1, LONGEST) };
        let tally = Arc::new(Mutex::new(Tally::new(Grouping::new(&request.grouping.unwrap_or_default()))));
        if !self.listeners.join(&tally) {
            return Err(Status::resource_exhausted(format!("{LISTENERS} others follow this member's activity already")));
        }
        let mut began = Instant::now();
        loop {
            tokio::time::sleep_until((began + Duration::from_millis(interval.into())).into()).await;
            let now = Instant::now();
            let counted = u32::try_from((now - began).as_millis()).unwrap_or(u32::MAX);
            began = now;
            let mut answer = tally.lock().take(counted, (request.limit as usize).min(MOST));
            let watched = self.context.hub.watched();
            answer.watchers = watched.iter().map(|(_, watchers)| *watchers as u64).sum();
            for group in &mut answer.groups {
                let reached = watched.iter().filter(|(range, _)| meets(range, &group.prefix));
                group.watchers = reached.map(|(_, watchers)| *watchers as u64).sum();
            }
            answer.slow_ms = u32::try_from(self.limits.slow_call.as_millis()).unwrap_or(u32::MAX);
            out.send(answer).await;
        }
    }
}

/// Whether any key with a prefix can lie in a range.
fn meets(range: &KeyRange, prefix: &[u8]) -> bool {
    if range.start.starts_with(prefix) {
        return !range.is_empty();
    }
    range.start[..] < *prefix
        && match &range.end {
            RangeEnd::Single => false,
            RangeEnd::Unbounded => true,
            RangeEnd::Before(end) => end[..] > *prefix,
        }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A range reaches a group when a key of the group can lie in it.
    #[test]
    fn ranges_meet_prefixes() {
        let range = |start: &'static str, end: &'static str| KeyRange::from_request(&start.into(), &end.into());
        for (start, end, meets) in [
            ("/pods/", "/pods0", true),
            ("/pods/a/", "/pods/a0", true),
            ("/pods/a/x", "", true),
            ("/pods/b/", "/pods/b0", false),
            ("/pods/a", "", false),
            ("\0", "\0", true),
            ("/", "/pods/a/", false),
            ("/pods/a/x", "/pods/a/w", false),
            ("/q", "\0", false),
        ] {
            assert_eq!(super::meets(&range(start, end), b"/pods/a/"), meets, "{start:?} {end:?}");
        }
    }

    /// A transaction counts for the branch that was taken, and for nothing it did not do.
    #[test]
    fn transactions() {
        use pb::{request_op::Request as Asked, response_op::Response as Answered};
        let put = pb::PutRequest { key: "key".into(), value: "value".into(), ..Default::default() };
        let get = pb::RangeRequest { key: "key".into(), ..Default::default() };
        let request = pb::TxnRequest {
            success: vec![pb::RequestOp { request: Some(Asked::RequestPut(put)) }],
            failure: vec![pb::RequestOp { request: Some(Asked::RequestRange(get)) }],
            ..Default::default()
        };
        for (succeeded, response, counted) in [
            (true, Answered::ResponsePut(Default::default()), (1, 8, 0)),
            (false, Answered::ResponseRange(Default::default()), (0, 0, 1)),
        ] {
            let responses = vec![pb::ResponseOp { response: Some(response) }];
            let answer = pb::TxnResponse { succeeded, responses, ..Default::default() };
            let mut changes = Vec::new();
            request.touched(Some(&answer), &mut changes);
            let [(key, calls)] = changes[..] else { panic!("{changes:?}") };
            assert_eq!((key, (calls.writes, calls.written_bytes, calls.reads)), (&b"key"[..], counted));
        }
    }
}
