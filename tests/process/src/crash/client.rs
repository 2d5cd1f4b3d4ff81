//! A blocking client for tests that drive members from plain threads.

use crate::crash::server::PATIENCE;
use crate::runtime;
use quorate_proto::etcdserverpb::{self as pb, kv_client::KvClient, maintenance_client::MaintenanceClient};
use tokio::runtime::Runtime;
use tonic::Status;
use tonic::transport::{Channel, Endpoint};

/// Operations in one transaction, below the default `--max-txn-ops`.
const PUTS_PER_TXN: usize = 125;

/// A connection to one member.
pub struct Client {
    pub runtime: Runtime,
    pub channel: Channel,
}

/// Returns the range end that covers all keys with `prefix`, whose last byte must not be 0xff.
#[must_use]
pub fn prefix_end(prefix: &str) -> Vec<u8> {
    let mut end = prefix.as_bytes().to_vec();
    *end.last_mut().expect("the prefix is not empty") += 1;
    end
}

/// Returns the revision of a response header.
#[must_use]
pub fn revision_of(header: Option<pb::ResponseHeader>) -> i64 {
    header.expect("every response has a header").revision
}

impl Client {
    #[must_use]
    pub fn new(url: &str) -> Self {
        let runtime = runtime();
        let endpoint = Endpoint::from_shared(url.to_owned()).expect("a valid URL").timeout(PATIENCE);
        let channel = runtime.block_on(async { endpoint.connect_lazy() });
        Self { runtime, channel }
    }

    pub fn kv(&self) -> KvClient<Channel> {
        KvClient::new(self.channel.clone()).max_decoding_message_size(usize::MAX)
    }

    /// Waits for a request and returns its response message.
    pub fn call<T>(&self, request: impl Future<Output = Result<tonic::Response<T>, Status>>) -> Result<T, Status> {
        self.runtime.block_on(request).map(tonic::Response::into_inner)
    }

    /// Writes `key` and returns the new revision.
    pub fn put(&self, key: &str, lease: i64) -> Result<i64, Status> {
        let request = pb::PutRequest { key: key.to_owned().into(), value: "x".into(), lease, ..Default::default() };
        self.call(self.kv().put(request)).map(|response| revision_of(response.header))
    }

    /// Writes `count` keys that consist of `prefix` and a six-digit number.
    pub fn fill(&self, prefix: &str, count: usize) {
        for first in (0..count).step_by(PUTS_PER_TXN) {
            let put = |n| pb::PutRequest { key: format!("{prefix}{n:06}").into(), value: "x".into(), ..Default::default() };
            let op = |n| pb::RequestOp { request: Some(pb::request_op::Request::RequestPut(put(n))) };
            let success = (first..count.min(first + PUTS_PER_TXN)).map(op).collect();
            self.call(self.kv().txn(pb::TxnRequest { success, ..Default::default() })).expect("a transaction");
        }
    }

    pub fn delete_prefix(&self, prefix: &str) -> Result<pb::DeleteRangeResponse, Status> {
        let request =
            pb::DeleteRangeRequest { key: prefix.to_owned().into(), range_end: prefix_end(prefix).into(), prev_kv: false };
        self.call(self.kv().delete_range(request))
    }

    /// Counts the keys with `prefix` at `revision`, or at the current revision if that is 0.
    pub fn count(&self, prefix: &str, revision: i64) -> Result<pb::RangeResponse, Status> {
        let (key, range_end) = (prefix.to_owned().into(), prefix_end(prefix).into());
        self.call(self.kv().range(pb::RangeRequest { key, range_end, revision, count_only: true, ..Default::default() }))
    }

    pub fn hash(&self, revision: i64) -> Result<pb::HashKvResponse, Status> {
        self.call(MaintenanceClient::new(self.channel.clone()).hash_kv(pb::HashKvRequest { revision }))
    }

    pub fn status(&self) -> Result<pb::StatusResponse, Status> {
        self.call(MaintenanceClient::new(self.channel.clone()).status(pb::StatusRequest::default()))
    }
}
