//! The calls on keys as connections hand them over: bytes in, bytes out.

use std::sync::Arc;

use axum::body::Body;
use bytes::Bytes;
use quorate_http2::{UnaryCalls, UnaryFuture};
use quorate_proto::etcdserverpb as pb;
use tonic::{Status, metadata::MetadataMap};

use super::{
    ApiContext, Method,
    call_info::CallInfo,
    kv::{self, KeyCall},
};
use crate::net::grpc::{self, Encoding, MessageReader};
use crate::net::{BodyReader, ConnInfo};

/// Where they are served.
pub struct KvCalls {
    ctx: Arc<ApiContext>,
    max_message_bytes: usize,
}

impl KvCalls {
    /// The calls of a member, with messages of so many bytes at most.
    pub fn new(ctx: Arc<ApiContext>, max_message_bytes: usize) -> KvCalls {
        KvCalls { ctx, max_message_bytes }
    }

    fn serve<C: KeyCall + 'static>(
        &self,
        metadata: Arc<MetadataMap>,
        client: Arc<ConnInfo>,
        received: Bytes,
        rest: Option<Body>,
    ) -> UnaryFuture {
        let (ctx, max_bytes) = (self.ctx.clone(), self.max_message_bytes);
        Box::pin(async move {
            let body = BodyReader::new(received, rest);
            let message = MessageReader { body, encoding: Encoding::Identity, max_bytes, is_txn: C::METHOD == Method::Txn }.only();
            let request = C::decode(message.await?).map_err(|error| Status::internal(error.to_string()))?;
            kv::answer(&ctx, CallInfo { metadata: &metadata, client: Some(&client), origin: None }, request).await?.encode(&ctx)
        })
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

    fn accepts(&self, metadata: &MetadataMap) -> bool {
        matches!(grpc::check_metadata(metadata.as_ref()), Ok(Encoding::Identity))
    }

    fn call(
        &self,
        method: u8,
        metadata: Arc<MetadataMap>,
        client: Arc<ConnInfo>,
        received: Bytes,
        rest: Option<Body>,
    ) -> UnaryFuture {
        match method {
            0 => self.serve::<pb::RangeRequest>(metadata, client, received, rest),
            1 => self.serve::<pb::PutRequest>(metadata, client, received, rest),
            2 => self.serve::<pb::TxnRequest>(metadata, client, received, rest),
            3 => self.serve::<pb::DeleteRangeRequest>(metadata, client, received, rest),
            _ => Box::pin(std::future::ready(Err(Status::unimplemented("")))),
        }
    }
}
