//! Gives structure to a fuzzer's input.

use bytes::Bytes;
use prost::encoding::{WireType, encode_key, encode_varint};

/// Separates records. Unlike a length prefix, a separator stays valid when a record changes size.
const SEPARATOR: [u8; 2] = [0xfe, 0x7c];

/// Removes the first `N` bytes of `data` and returns them, padded with zeros.
pub fn take<const N: usize>(data: &mut &[u8]) -> [u8; N] {
    let (head, rest) = data.split_at(N.min(data.len()));
    *data = rest;
    std::array::from_fn(|at| head.get(at).copied().unwrap_or(0))
}

/// Splits `data` into records. This is the inverse of [`join`].
pub fn records(mut data: &[u8]) -> Vec<&[u8]> {
    let mut records = Vec::new();
    while let Some(end) = data.windows(SEPARATOR.len()).position(|bytes| bytes == SEPARATOR) {
        records.push(&data[..end]);
        data = &data[end + SEPARATOR.len()..];
    }
    records.push(data);
    records
}

/// Returns `prefix` followed by `records`.
pub fn join(prefix: &[u8], records: &[Vec<u8>]) -> Vec<u8> {
    [prefix, &records.join(&SEPARATOR[..])].concat()
}

/// Splits `data` into non-empty chunks whose sizes cycle through `sizes`, each increased by one.
pub fn chunks(data: &[u8], sizes: &[usize]) -> Vec<Bytes> {
    let mut rest = Bytes::copy_from_slice(data);
    sizes.iter().cycle().map_while(|size| (!rest.is_empty()).then(|| rest.split_to(rest.len().min(size + 1)))).collect()
}

/// Encodes a protobuf varint field.
pub fn number_field(tag: u32, value: u64) -> Vec<u8> {
    let mut out = Vec::new();
    encode_key(tag, WireType::Varint, &mut out);
    encode_varint(value, &mut out);
    out
}

/// Encodes a length-delimited protobuf field.
pub fn bytes_field(tag: u32, value: impl AsRef<[u8]>) -> Vec<u8> {
    let mut out = Vec::new();
    encode_key(tag, WireType::LengthDelimited, &mut out);
    encode_varint(value.as_ref().len() as u64, &mut out);
    out.extend_from_slice(value.as_ref());
    out
}

/// Encodes a protobuf message field from its encoded `fields`.
pub fn message_field(tag: u32, fields: &[Vec<u8>]) -> Vec<u8> {
    bytes_field(tag, fields.concat())
}
