//! Answers to calls on keys, and how the long ones leave: in pieces, encoded as the client takes them. A list of everything that an API server has
//! is in memory once at most, and not at all where there is no room for it.
//!
//! Invariant: fields leave in the order of their numbers, as from an encoder of whole messages.

use std::{collections::VecDeque, sync::Arc};

use bytes::Bytes;
use prost::Message;
use prost::encoding::{WireType, encode_key, encode_varint};
use quorate_http2::{Charge, UnaryAnswer, admission};
use quorate_proto::{RawKv, etcdserverpb as pb};
use tonic::Status;

use super::{
    ApiContext,
    stream::{Yielder, generate},
};
use crate::mvcc::{StoredPairs, repeated_len};

/// An answer that is longer than this leaves in pieces of about this size.
pub(super) const PIECE: usize = 64 << 10;
/// Bytes of pairs read at once for an answer that is not in memory.
const READ: usize = 4 * PIECE;
/// The most that such a read usually loads.
const MAX_READ: usize = 4 * READ;
/// Bytes before a field's payload, at most.
const FIELD_HEAD: usize = 16;

/// For each list of an answer in turn, what follows its pairs; nothing for those beyond.
pub type Stored = VecDeque<Option<Box<StoredPairs>>>;

/// An answer whose pairs may be too many for the memory there is.
pub struct KeyAnswer<R> {
    /// Without the pairs that are `stored`.
    pub message: R,
    pub stored: Stored,
    /// Held as long as the pairs of `message` and the buffered pairs of `stored`.
    pub memory: Option<Charge>,
}

impl<R> From<R> for KeyAnswer<R> {
    fn from(message: R) -> Self {
        Self { message, stored: Stored::new(), memory: None }
    }
}

impl<R: Lists> KeyAnswer<R> {
    fn is_whole(&self) -> bool {
        self.stored.iter().all(Option::is_none)
    }

    /// Returns the message with all its pairs in memory.
    pub async fn whole(mut self, ctx: &ApiContext) -> Result<R, Status> {
        if self.is_whole() {
            return Ok(self.message);
        }
        let mut encoded = Vec::new();
        for part in self.message.into_parts(&mut self.stored).parts {
            let (field, pairs) = match part {
                Part::Encoded(bytes) => {
                    encoded.extend(bytes);
                    continue;
                }
                Part::Held(field, pairs) => (field, pairs),
                Part::Stored(field, mut stored) => (field, ctx.read(false, move |_| stored.read_all()).await?),
            };
            for RawKv(pair) in pairs {
                put_field_head(field, pair.len() as u64, &mut encoded);
                encoded.extend(pair);
            }
        }
        R::decode(Bytes::from(encoded)).map_err(|error| Status::internal(error.to_string()))
    }

    /// The length of the message, if it is all of the answer and leaves at once.
    pub fn short_len(&self) -> Option<usize> {
        Some(self.message.encoded_len()).filter(|length| *length <= PIECE && self.is_whole())
    }

    /// Reads the pairs that an applied write left in the store, and keeps them if the memory account
    /// has room. The other pairs are measured and read again while they are sent.
    pub async fn measured(mut self, ctx: &ApiContext) -> Result<Self, Status> {
        if !self.is_whole() {
            let (mut stored, mut memory) = (self.stored, Charge::current());
            let measure = move |_: &_| {
                for pairs in stored.iter_mut().flatten() {
                    let reserved = memory.bytes();
                    if !pairs.buffer_or_measure(&mut |bytes| memory.try_add(bytes))? {
                        memory.set(reserved);
                    }
                }
                Ok((stored, Some(memory)))
            };
            (self.stored, self.memory) = ctx.read(false, measure).await.map_err(|error| {
                Status::unknown(format!("the request was applied, but its answer cannot be read: {}", error.message()))
            })?;
        }
        Ok(self)
    }

    /// As a frame of gRPC.
    pub fn encode(mut self, ctx: &Arc<ApiContext>) -> Result<UnaryAnswer, Status> {
        if let Some(length) = self.short_len() {
            let mut out = head(length as u64, length)?;
            self.message.encode(&mut out).expect("a vector grows");
            return Ok(Bytes::from(out).into());
        }
        let (ctx, mut memory) = (ctx.clone(), self.memory.unwrap_or_else(Charge::current));
        // Single pairs and previous pairs are not charged yet.
        let selected: usize = self.stored.iter().flatten().map(|pairs| pairs.selected_bytes()).sum();
        memory.set(memory.bytes().max(self.message.encoded_len()) + selected);
        let Parts { parts, length } = self.message.into_parts(&mut self.stored);
        let rest = generate(|mut out| async move { send(&ctx, Vec::new(), parts, memory, &mut out).await });
        Ok(UnaryAnswer { first: head(length, 0)?.into(), rest: Some(rest) })
    }
}

/// What comes before an answer of `length` bytes, with room for so many of them. A vector takes single bytes at a third of what `BytesMut` needs.
fn head(length: u64, room: usize) -> Result<Vec<u8>, Status> {
    let Ok(announced) = u32::try_from(length) else {
        return Err(Status::resource_exhausted(format!(
            "an answer of {length} bytes is more than gRPC can carry; ask for a part of the keys"
        )));
    };
    let mut out = Vec::with_capacity(5 + room);
    out.push(0);
    out.extend_from_slice(&announced.to_be_bytes());
    Ok(out)
}

/// A message whose pairs are not encoded yet.
#[derive(Default)]
pub struct Parts {
    parts: Vec<Part>,
    length: u64,
}

/// Pairs come with the number of their field, which is below 16.
enum Part {
    Encoded(Vec<u8>),
    Held(u32, Vec<RawKv>),
    Stored(u32, Box<StoredPairs>),
}

impl Parts {
    fn of(message: &impl Message) -> Self {
        Self::default().encoded(message.encode_to_vec())
    }

    fn encoded(mut self, bytes: Vec<u8>) -> Self {
        self.length += bytes.len() as u64;
        self.parts.push(Part::Encoded(bytes));
        self
    }

    /// Adds the next list of an answer.
    fn list(mut self, field: u32, held: Vec<RawKv>, stored: &mut Stored) -> Self {
        self.length += repeated_len(&held);
        self.parts.push(Part::Held(field, held));
        if let Some(pairs) = stored.pop_front().flatten() {
            self.length += pairs.encoded_len();
            self.parts.push(Part::Stored(field, pairs));
        }
        self
    }

    fn nested(self, field: u32, inner: Self) -> Self {
        let mut head = Vec::new();
        put_field_head(field, inner.length, &mut head);
        let mut all = self.encoded(head);
        all.length += inner.length;
        all.parts.extend(inner.parts);
        all
    }
}

fn put_field_head(field: u32, length: u64, out: &mut Vec<u8>) {
    encode_key(field, WireType::LengthDelimited, out);
    encode_varint(length, out);
}

/// An answer that may have lists of pairs. The numbers below are those of its fields.
pub trait Lists: Message + Default + 'static {
    fn into_parts(self, stored: &mut Stored) -> Parts;
}

impl Lists for pb::PutResponse {
    fn into_parts(mut self, stored: &mut Stored) -> Parts {
        let held = self.prev_kv.take().into_iter().collect();
        Parts::of(&self).list(2, held, stored)
    }
}

impl Lists for pb::RangeResponse {
    fn into_parts(self, stored: &mut Stored) -> Parts {
        let Self { header, kvs, more, count } = self;
        let end = Self { more, count, ..Self::default() };
        Parts::of(&Self { header, ..Self::default() }).list(2, kvs, stored).encoded(end.encode_to_vec())
    }
}

impl Lists for pb::DeleteRangeResponse {
    fn into_parts(mut self, stored: &mut Stored) -> Parts {
        let held = std::mem::take(&mut self.prev_kvs);
        Parts::of(&self).list(3, held, stored)
    }
}

impl Lists for pb::TxnResponse {
    fn into_parts(mut self, stored: &mut Stored) -> Parts {
        use pb::response_op::Response;
        let responses = std::mem::take(&mut self.responses);
        responses.into_iter().fold(Parts::of(&self), |all, op| {
            let (field, inner) = match op.response {
                Some(Response::ResponseRange(inner)) => (1, inner.into_parts(stored)),
                Some(Response::ResponsePut(inner)) => (2, inner.into_parts(stored)),
                Some(Response::ResponseDeleteRange(inner)) => (3, inner.into_parts(stored)),
                Some(Response::ResponseTxn(inner)) => (4, inner.into_parts(stored)),
                None => return all.nested(3, Parts::default()),
            };
            all.nested(3, Parts::default().nested(field, inner))
        })
    }
}

/// Sends `chunk` as a whole message of a RangeStream call. `memory` covers its pairs.
pub(super) async fn send_chunk(
    ctx: &ApiContext,
    chunk: pb::RangeResponse,
    memory: Charge,
    out: &mut Yielder<Bytes>,
) -> Result<(), Status> {
    let Parts { parts, length } = Parts::default().nested(1, chunk.into_parts(&mut Stored::new()));
    send(ctx, head(length, (length as usize).min(PIECE + PIECE / 8))?, parts, memory, out).await
}

/// Sends `parts` after the bytes in `piece`.
async fn send(
    ctx: &ApiContext,
    piece: Vec<u8>,
    parts: Vec<Part>,
    mut memory: Charge,
    out: &mut Yielder<Bytes>,
) -> Result<(), Status> {
    let mut pieces = Pieces { piece, out };
    for part in parts {
        match part {
            Part::Encoded(bytes) if bytes.is_empty() => {}
            Part::Encoded(bytes) => pieces.put(None, bytes.into(), &mut memory).await,
            Part::Held(field, pairs) => pieces.put_pairs(field, pairs, &mut memory).await,
            Part::Stored(field, mut stored) => {
                let mut remaining = stored.encoded_len();
                while remaining > 0 {
                    let _turn = admission::pace_response().await;
                    let mut buffered = Charge::current();
                    // An estimate, so that the other responses of a burst wait for their turn.
                    buffered.try_add(MAX_READ.min(remaining as usize));
                    let read = move |_: &_| {
                        let pairs = stored.read(READ)?;
                        buffered.set(repeated_len(&pairs) as usize);
                        Ok((pairs, stored, buffered))
                    };
                    let pairs;
                    (pairs, stored, buffered) = ctx.read(false, read).await?;
                    let rest = remaining.checked_sub(buffered.bytes() as u64).filter(|_| !pairs.is_empty());
                    remaining = rest.ok_or_else(|| Status::internal("the response differs from its announced length"))?;
                    pieces.put_pairs(field, pairs, &mut buffered).await;
                }
            }
        }
    }
    if !pieces.piece.is_empty() {
        pieces.out.send(pieces.piece.into()).await;
    }
    Ok(())
}

/// Gathers bytes until they make a piece.
struct Pieces<'a> {
    piece: Vec<u8>,
    out: &'a mut Yielder<Bytes>,
}

impl Pieces<'_> {
    async fn put_pairs(&mut self, field: u32, pairs: Vec<RawKv>, charge: &mut Charge) {
        for RawKv(pair) in pairs {
            self.put(Some(field), pair, charge).await;
        }
    }

    /// Adds bytes, as they are or as a field. `charge` covers them.
    async fn put(&mut self, field: Option<u32>, bytes: Bytes, charge: &mut Charge) {
        let is_large = bytes.len() >= PIECE;
        if !is_large {
            let least = if self.piece.is_empty() { PIECE + PIECE / 8 } else { 0 };
            self.piece.reserve(least.max(FIELD_HEAD + bytes.len()));
        }
        if let Some(field) = field {
            put_field_head(field, bytes.len() as u64, &mut self.piece);
        }
        if !is_large {
            self.piece.extend_from_slice(&bytes);
        }
        if self.piece.len() >= PIECE || (is_large && !self.piece.is_empty()) {
            self.out.send(std::mem::take(&mut self.piece).into()).await;
        }
        // A large pair is a piece by itself, and is not copied.
        if is_large {
            // The connection charges each piece that it is given.
            charge.set(charge.bytes().saturating_sub(bytes.len()));
            self.out.send(bytes).await;
        }
    }
}
