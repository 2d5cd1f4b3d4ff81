//! The answers of a gRPC call as JSON. A long one is translated field by field as it comes, and is never in memory as a whole.
//!
//! Invariant: the pieces of a long answer together are the text that it would have had at once. That takes fields in the order of their numbers,
//! as all answers of this server have them.

use axum::body::Body;
use bytes::{Buf, Bytes, BytesMut};
use http_body_util::BodyExt;
use prost::encoding::{WireType, decode_key, decode_varint};
use prost_reflect::{DynamicMessage, FieldDescriptor, MessageDescriptor, SerializeOptions};
use quorate_http2::{Charge, admission};
use tonic::{Code, Status};

/// Bytes of a message up to which it is translated at once; a piece has a quarter of that.
const WHOLE: usize = if cfg!(test) { 4 << 10 } else { 256 << 10 };

/// An answer, or a piece of one.
pub(super) struct Piece {
    pub text: String,
    pub is_first: bool,
    pub is_last: bool,
}

/// The answers of a call; an error is the last.
pub(super) struct Answers {
    body: Body,
    /// `None` while it runs on the blocking pool.
    translator: Option<Translator>,
    /// An answer has begun and not ended.
    is_midway: bool,
}

struct Translator {
    buffer: BytesMut,
    /// Covers the largest size of `buffer`, which keeps its allocation.
    charge: Charge,
    output: MessageDescriptor,
    /// The long answer under way, and the long messages inside it that have begun.
    open: Vec<Open>,
}

struct Open {
    message: MessageDescriptor,
    /// Its bytes that are still to come, without those of a message that has begun.
    left: usize,
    /// The field that was written last.
    last: Option<FieldDescriptor>,
}

impl Answers {
    pub fn new(body: Body, output: MessageDescriptor) -> Self {
        let translator = Translator { buffer: BytesMut::new(), charge: Charge::current(), output, open: Vec::new() };
        Self { body, translator: Some(translator), is_midway: false }
    }

    /// Returns the next piece. Must not be called again after it was cancelled.
    pub async fn next(&mut self) -> Option<Result<Piece, Status>> {
        loop {
            if let Some(piece) = self.translate().await.transpose() {
                return Some(piece.map_err(Status::internal));
            }
            let trailers = match self.body.frame().await.map(|frame| frame.map(http_body::Frame::into_data)) {
                Some(Ok(Ok(data))) => {
                    let Translator { buffer, charge, .. } = self.translator.as_mut()?;
                    buffer.extend_from_slice(&data);
                    charge.set(charge.bytes().max(buffer.capacity()));
                    continue;
                }
                Some(Err(e)) => return Some(Err(Status::internal(e.to_string()))),
                Some(Ok(Err(frame))) => frame.into_trailers().ok(),
                None => None,
            };
            let failure = trailers.as_ref().and_then(Status::from_header_map).filter(|status| status.code() != Code::Ok);
            let is_truncated = self.is_midway || !self.translator.as_ref()?.buffer.is_empty();
            return failure.or_else(|| is_truncated.then(|| Status::internal("the answer is not whole"))).map(Err);
        }
    }

    /// True between two pieces of an answer.
    pub fn is_midway(&self) -> bool {
        self.is_midway
    }

    /// Translates what has come. A large value would delay the thread's other connections.
    async fn translate(&mut self) -> Result<Option<Piece>, String> {
        let mut translator = self.translator.take().ok_or("the translation was cancelled")?;
        let is_large = translator.buffer.len() > WHOLE;
        let work = move || (translator.take(), translator);
        let (piece, translator) = if is_large { admission::run_blocking(work).await.map_err(|e| e.to_string())? } else { work() };
        self.is_midway = !translator.open.is_empty();
        self.translator = Some(translator);
        piece
    }
}

impl Translator {
    fn take(&mut self) -> Result<Option<Piece>, String> {
        let (mut text, is_first) = (String::new(), self.open.is_empty());
        if is_first {
            let Some(length) = self.buffer.get(1..5).map(|mut head| head.get_u32() as usize) else { return Ok(None) };
            if self.buffer.len() - 5 < length.min(WHOLE) {
                return Ok(None);
            }
            self.buffer.advance(5);
            if length <= WHOLE {
                let text = render(self.buffer.split_to(length).freeze(), &self.output)?;
                return Ok(Some(Piece { text, is_first, is_last: true }));
            }
            self.begin(self.output.clone(), length, &mut text);
        }
        while text.len() < WHOLE / 4 && self.step(&mut text)? {}
        Ok((!text.is_empty()).then(|| Piece { text, is_first, is_last: self.open.is_empty() }))
    }

    fn begin(&mut self, message: MessageDescriptor, length: usize, text: &mut String) {
        self.open.push(Open { message, left: length, last: None });
        text.push('{');
    }

    /// Translates a field, or begins or ends a long message; false when there is nothing to go on with.
    fn step(&mut self, text: &mut String) -> Result<bool, String> {
        let Some(open) = self.open.last_mut() else { return Ok(false) };
        if open.left == 0 {
            open.end_field(text);
            text.push('}');
            self.open.pop();
            return Ok(true);
        }
        let there = &self.buffer[..self.buffer.len().min(open.left)];
        let Some((number, head, payload)) = field_at(there).filter(|(_, head, payload)| *payload <= open.left - head) else {
            return if there.len() < open.left { Ok(false) } else { Err(format!("{} cannot be decoded", open.message.name())) };
        };
        let field = open.message.get_field(number);
        if let Some(field) = field.as_ref().filter(|field| payload > WHOLE && !field.is_map())
            && let Some(inner) = field.kind().as_message()
        {
            open.left -= head + payload;
            open.begin_value(field, text);
            self.buffer.advance(head);
            self.begin(inner.clone(), payload, text);
            return Ok(true);
        }
        if there.len() < head + payload {
            return Ok(false);
        }
        open.left -= head + payload;
        // A message of this field alone; one that is zero or unknown is left out.
        let alone = render(self.buffer.split_to(head + payload).freeze(), &open.message)?;
        if let Some((field, (_, value))) = field.zip(alone[..alone.len() - 1].split_once(':')) {
            open.begin_value(&field, text);
            text.push_str(if brackets(&field).is_some() { &value[1..value.len() - 1] } else { value });
        }
        Ok(true)
    }
}

impl Open {
    /// Writes what comes before a value of `field`.
    fn begin_value(&mut self, field: &FieldDescriptor, text: &mut String) {
        if self.last.as_ref().is_some_and(|last| last.number() == field.number()) {
            return text.push(',');
        }
        self.end_field(text);
        text.extend([if self.last.is_some() { ",\"" } else { "\"" }, field.name(), "\":"]);
        text.extend(brackets(field).map(|(begin, _)| begin));
        self.last = Some(field.clone());
    }

    fn end_field(&self, text: &mut String) {
        text.extend(self.last.as_ref().and_then(brackets).map(|(_, end)| end));
    }
}

/// What stands around the values of a field that has many.
fn brackets(field: &FieldDescriptor) -> Option<(char, char)> {
    field.is_list().then_some(('[', ']')).or(field.is_map().then_some(('{', '}')))
}

/// The number of the field that `bytes` begin with, its bytes before the payload, and those of the payload; `None` when they do not tell.
fn field_at(bytes: &[u8]) -> Option<(u32, usize, usize)> {
    let mut rest = bytes;
    let (number, wire_type) = decode_key(&mut rest).ok()?;
    let payload = match wire_type {
        WireType::Varint => decode_varint(&mut rest).map(|_| 0).ok()?,
        WireType::LengthDelimited => decode_varint(&mut rest).ok()?.try_into().ok()?,
        WireType::ThirtyTwoBit => 4,
        WireType::SixtyFourBit => 8,
        WireType::StartGroup | WireType::EndGroup => return None,
    };
    Some((number, bytes.len() - rest.len(), payload))
}

fn render(message: Bytes, descriptor: &MessageDescriptor) -> Result<String, String> {
    let message = DynamicMessage::decode(descriptor.clone(), message).map_err(|e| e.to_string())?;
    let mut out = serde_json::Serializer::new(Vec::new());
    message.serialize_with_options(&mut out, &SerializeOptions::new().use_proto_field_name(true)).map_err(|e| e.to_string())?;
    String::from_utf8(out.into_inner()).map_err(|e| e.to_string())
}

#[cfg(test)]
mod tests {
    use prost::Message;
    use prost_reflect::DescriptorPool;
    use quorate_proto::etcdserverpb::{self as pb, response_op::Response};
    use quorate_proto::{RawKv, mvccpb::KeyValue};

    use super::*;

    /// However its bytes are cut, a long answer has the text that it has at once; one that ends early is an error.
    #[tokio::test]
    async fn pieces_are_the_whole() {
        let pair = |length: usize| RawKv::from(KeyValue { key: "k".into(), value: vec![7; length].into(), ..Default::default() });
        let header = Some(pb::ResponseHeader { revision: 5, ..Default::default() });
        let list = |lengths: &[usize]| {
            let kvs = lengths.iter().copied().map(pair).collect();
            Response::ResponseRange(pb::RangeResponse { header, kvs, more: true, count: 9 })
        };
        let txn = |ops: Vec<Response>| pb::TxnResponse {
            header: Some(pb::ResponseHeader::default()),
            succeeded: true,
            responses: ops.into_iter().map(|op| pb::ResponseOp { response: Some(op) }).collect(),
        };
        let nested = Response::ResponseTxn(txn(vec![list(&[]), list(&[0, 3 * WHOLE, WHOLE, 1])]));
        let answer = txn(vec![list(&[100; 300]), Response::ResponsePut(pb::PutResponse::default()), nested, list(&[1])]);
        let output =
            DescriptorPool::decode(quorate_proto::DESCRIPTORS).unwrap().get_message_by_name("etcdserverpb.TxnResponse").unwrap();
        let expected = render(answer.encode_to_vec().into(), &output).unwrap();
        let framed = [&[0], &(answer.encoded_len() as u32).to_be_bytes()[..], &answer.encode_to_vec()].concat();
        let twice = framed.repeat(2);
        for cut in [1, 7, 1000, twice.len()] {
            let frames: Vec<_> = twice[..twice.len() - 1].chunks(cut).map(|part| Ok::<_, Status>(part.to_vec())).collect();
            let mut answers = Answers::new(Body::from_stream(tokio_stream::iter(frames)), output.clone());
            let mut text = String::new();
            loop {
                let piece = answers.next().await.unwrap().unwrap();
                assert!(piece.is_first == text.is_empty() && piece.text.len() < 6 * WHOLE);
                text += &piece.text;
                if piece.is_last {
                    break;
                }
            }
            assert!(text == expected, "cut every {cut} bytes: {text}");
            while let Ok(piece) = answers.next().await.expect("an error at the end") {
                assert!(!piece.is_last);
            }
        }
    }
}
