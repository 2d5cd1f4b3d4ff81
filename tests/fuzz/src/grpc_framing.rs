//! The length-prefixed messages of a gRPC request, with and without gzip.
//!
//! Input: a byte of options, two chunk sizes, then the request body.

use crate::{block_on, input, memory};
use axum::body::Body;
use bytes::Bytes;
use flate2::Compression;
use flate2::read::{GzEncoder, MultiGzDecoder};
use prost::Message;
use quorate::net::grpc::{Encoding, MessageReader};
use quorate::net::{BodyReader, MemoryAccount};
use quorate_proto::etcdserverpb::TxnRequest;
use std::convert::Infallible;
use std::io::Read;
use tonic::Code;

const MAX_MESSAGE_BYTES: usize = 32 << 10;
/// The fields of a message below 1 KiB are not charged.
const UNCHARGED_DECODED_BYTES: usize = 512 << 10;

type Outcome = (Vec<Vec<u8>>, Option<Code>);

pub fn run(mut data: &[u8]) {
    let [options, sizes @ ..] = input::take::<3>(&mut data);
    let encoding = if options & 1 == 1 { Encoding::Gzip } else { Encoding::Identity };
    let expected = expected(data, encoding);
    for sizes in [&[data.len()][..], &sizes.map(usize::from)] {
        assert_eq!(read(data, sizes, encoding), expected, "chunks of {sizes:?}");
    }
}

fn read(data: &[u8], sizes: &[usize], encoding: Encoding) -> Outcome {
    let mut chunks = input::chunks(data, sizes).into_iter();
    let account = MemoryAccount::new(1 << 30, || false);
    let mut messages = Vec::new();
    let read = async {
        let received = chunks.next().unwrap_or_default();
        let body = BodyReader::new(received, Some(Body::from_stream(futures::stream::iter(chunks.map(Ok::<_, Infallible>)))));
        let mut reader = MessageReader { body, encoding, max_bytes: MAX_MESSAGE_BYTES, is_txn: true };
        while let Some(message) = reader.next().await? {
            messages.push(message.to_vec());
            // A vector may have twice the capacity that it needs.
            drop(memory::bounded(UNCHARGED_DECODED_BYTES + 4 * account.used(), || TxnRequest::decode(message)));
        }
        Ok::<_, tonic::Status>(())
    };
    let end = block_on(account.open(None).request(0).scope(read));
    assert_eq!(account.used(), 0);
    (messages, end.err().map(|status| status.code()))
}

/// The reference implementation of [`read`].
fn expected(mut data: &[u8], encoding: Encoding) -> Outcome {
    let mut messages = Vec::new();
    let error = loop {
        let Some((&[flag, length @ ..], rest)) = data.split_first_chunk::<5>() else {
            break (!data.is_empty()).then_some(Code::Internal);
        };
        let length = u32::from_be_bytes(length) as usize;
        if length > MAX_MESSAGE_BYTES {
            break Some(Code::ResourceExhausted);
        }
        let Some((payload, rest)) = rest.split_at_checked(length) else { break Some(Code::Internal) };
        let mut message = Vec::new();
        match (flag, encoding) {
            (0, _) => message.extend(payload),
            (1, Encoding::Gzip)
                if MultiGzDecoder::new(payload).take(MAX_MESSAGE_BYTES as u64 + 1).read_to_end(&mut message).is_ok() => {}
            _ => break Some(Code::Internal),
        }
        if message.len() > MAX_MESSAGE_BYTES {
            break Some(Code::ResourceExhausted);
        }
        messages.push(message);
        data = rest;
    };
    (messages, error)
}

pub fn seeds() -> Vec<Vec<u8>> {
    let frame = |flag: u8, payload: &[u8]| [&[flag], &(payload.len() as u32).to_be_bytes()[..], payload].concat();
    let gzip = |message: &[u8]| {
        let mut compressed = Vec::new();
        GzEncoder::new(message, Compression::fast()).read_to_end(&mut compressed).unwrap();
        frame(1, &compressed)
    };
    let empty_operations = input::bytes_field(2, Bytes::new()).repeat(700);
    let nested = input::message_field(3, &[input::bytes_field(4, &empty_operations)]);
    vec![
        [&[0, 0, 6], &frame(0, b"\x0a\x03\x1a\x01k")[..], &frame(0, &[]), &frame(0, &nested)].concat(),
        [&[1, 2, 90], &gzip(&empty_operations.repeat(20))[..], &frame(0, b"plain"), &gzip(&[0; MAX_MESSAGE_BYTES + 1])].concat(),
    ]
}

#[test]
fn messages_match_the_reference_decoder_however_they_are_split() {
    crate::mutation::check(run, &seeds(), 500);
}
