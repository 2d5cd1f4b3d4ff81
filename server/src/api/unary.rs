//! The calls on keys as connections hand them over: bytes in, bytes out.

use std::sync::Arc;

use bytes::Bytes;
use quorate_http2::{Room, UnaryAnswer, UnaryCalls, UnaryFuture};
use quorate_proto::etcdserverpb as pb;
use tonic::{Status, metadata::MetadataMap};

use super::{
    ApiContext,
    call_info::CallInfo,
    kv::{self, KeyCall},
};
use crate::net::ConnInfo;

/// Where they are served.
pub struct KvCalls {
    ctx: Arc<ApiContext>,
    max_message_bytes: usize,
    requests: Room,
}

/// Copies of a long request at a time: as it came, as a proposal, in an entry, on its way to the log, among the newest changes.
const COPIES: u64 = 5;

impl KvCalls {
    /// The calls of a member, with messages of so many bytes at most.
    pub fn new(ctx: Arc<ApiContext>, max_message_bytes: usize) -> KvCalls {
        let memory = ctx.limits.message_memory;
        KvCalls { ctx, max_message_bytes, requests: Room::new(memory / COPIES) }
    }
}

/// The service, and its methods by number.
const SERVICE: &str = "/etcdserverpb.KV/";
const METHODS: [&str; 4] = ["Range", "Put", "Txn", "DeleteRange"];

impl UnaryCalls<ConnInfo> for KvCalls {
    fn method(&self, path: &str) -> Option<u8> {
        let name = path.strip_prefix(SERVICE)?;
        METHODS.iter().position(|method| *method == name)?.try_into().ok()
    }

    fn max_message_bytes(&self) -> usize {
        self.max_message_bytes
    }

    fn room(&self) -> &Room {
        &self.requests
    }

    fn call(&self, method: u8, metadata: Arc<MetadataMap>, client: Arc<ConnInfo>, message: Bytes) -> UnaryFuture {
        let ctx = self.ctx.clone();
        match method {
            0 => Box::pin(serve::<pb::RangeRequest>(ctx, metadata, client, message)),
            1 => Box::pin(serve::<pb::PutRequest>(ctx, metadata, client, message)),
            2 => Box::pin(serve::<pb::TxnRequest>(ctx, metadata, client, message)),
            3 => Box::pin(serve::<pb::DeleteRangeRequest>(ctx, metadata, client, message)),
            _ => Box::pin(std::future::ready(Err(Status::unimplemented("")))),
        }
    }
}

async fn serve<C: KeyCall>(
    ctx: Arc<ApiContext>,
    metadata: Arc<MetadataMap>,
    client: Arc<ConnInfo>,
    message: Bytes,
) -> Result<UnaryAnswer, Status> {
    let request = C::decode(message).map_err(|error| Status::internal(error.to_string()))?;
    kv::answer(&ctx, CallInfo { metadata: &metadata, client: Some(&client) }, request).await?.encode(&ctx)
}
