//! Writes copies of stored pods directly to the store, which is much faster than the API.

use std::sync::Arc;

use bytes::Bytes;
use prost::encoding::{self, DecodeContext, WireType};
use quorate_proto::etcdserverpb::{self as pb, kv_client::KvClient, request_op::Request};
use tokio::task::JoinSet;

use super::namespace;
use crate::Failure;
use crate::link::Link;

const CLIENTS: usize = 12;
const PODS_PER_TXN: usize = 16;
/// A stored object is this prefix and a `runtime.Unknown`.
const MAGIC: &[u8] = b"k8s\0";
/// The field numbers of `Unknown.raw`, `Pod.metadata`, and three fields of `ObjectMeta`.
const RAW: u32 = 2;
const METADATA: u32 = 1;
const NAME: u32 = 1;
const NAMESPACE: u32 = 3;
const UID: u32 = 5;

/// Stores `count` pods, in random key order.
pub async fn load(link: &Link, corpus: &[Bytes], count: usize) -> Result<(), Failure> {
    let (corpus, mut clients) = (Arc::<[Bytes]>::from(corpus), JoinSet::new());
    for client in 0..CLIENTS {
        let (mut kv, corpus) = (KvClient::new(link.connect(client).await?), corpus.clone());
        clients.spawn(async move {
            for first in (client * PODS_PER_TXN..count).step_by(CLIENTS * PODS_PER_TXN) {
                let mut txn = pb::TxnRequest::default();
                for n in first..count.min(first + PODS_PER_TXN) {
                    txn.success.push(pb::RequestOp { request: Some(Request::RequestPut(copy(&corpus[n % corpus.len()], n)?)) });
                }
                kv.txn(txn).await?;
            }
            Ok(())
        });
    }
    clients.join_all().await.into_iter().collect()
}

/// Returns the put of pod `n`, which is `template` with its own name, namespace and UID.
fn copy(template: &[u8], n: usize) -> Result<pb::PutRequest, Failure> {
    let id = (n as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let (name, namespace) = (format!("pod-{id:016x}"), namespace(n));
    let uid = format!("{:08x}-0000-4000-8000-{n:012x}", id >> 32);
    let mut object = template.strip_prefix(MAGIC).ok_or("the corpus has a file that is not a stored pod")?.to_vec();
    for (field, text) in [(NAME, &name), (NAMESPACE, &namespace), (UID, &uid)] {
        object = replace_field(&object, &[RAW, METADATA, field], text.as_bytes())?;
    }
    let key = format!("/registry/pods/{namespace}/{name}");
    Ok(pb::PutRequest { key: key.into(), value: [MAGIC, &object].concat().into(), ..Default::default() })
}

/// Returns the protobuf `message` with `value` in the nested field that `path` numbers.
fn replace_field(message: &[u8], path: &[u32], value: &[u8]) -> Result<Vec<u8>, Failure> {
    let Some((&wanted, nested)) = path.split_first() else { return Ok(value.to_vec()) };
    let mut rest = message;
    while !rest.is_empty() {
        let before = &message[..message.len() - rest.len()];
        let (number, wire_type) = encoding::decode_key(&mut rest)?;
        if (number, wire_type) == (wanted, WireType::LengthDelimited) {
            let (mut old, mut result) = (Vec::new(), before.to_vec());
            encoding::bytes::merge(wire_type, &mut old, &mut rest, DecodeContext::default())?;
            encoding::bytes::encode(number, &replace_field(&old, nested, value)?, &mut result);
            result.extend_from_slice(rest);
            return Ok(result);
        }
        encoding::skip_field(wire_type, number, &mut rest, DecodeContext::default())?;
    }
    Err(format!("a pod of the corpus lacks the protobuf field {wanted}").into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copy_changes_only_the_name_namespace_and_uid() {
        let template = b"k8s\0\x0a\x01T\x12\x10\x0a\x0b\x0a\x01a\x1a\x01b\x2a\x01c\x38\x07\x12\x01S\x1a\x00";
        let put = copy(template, 0).unwrap();
        let expected = b"k8s\0\x0a\x01T\x12\x4b\x0a\x46\x0a\x14pod-0000000000000000\x1a\x06team-0\
                         \x2a\x2400000000-0000-4000-8000-000000000000\x38\x07\x12\x01S\x1a\x00";
        assert_eq!(put.value, &expected[..]);
        assert_eq!(put.key, "/registry/pods/team-0/pod-0000000000000000");
        assert!(copy(&template[..12], 0).is_err());
        assert!(copy(b"{}", 0).is_err());
    }
}
