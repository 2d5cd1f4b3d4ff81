//! zstd for replication frames and snapshot chunks. A member compresses only if its peer accepts it.

use std::io::{self, Write};

use bytes::Bytes;
use zstd::stream::raw::{CParameter, DParameter, Decoder, InBuffer, Operation, OutBuffer};

use super::decode::invalid;

const LEVEL: i32 = 1;
/// The frames of one connection share a window of 256 KiB.
const WINDOW_LOG: u32 = 18;
/// Smaller frames, such as acknowledgements, do not shrink.
const MIN_FRAME_BYTES: usize = 128;
/// Larger input is sent uncompressed. This bounds the time on the consensus thread and the
/// receiver's memory, so the limit is part of the protocol.
const MAX_CONTENT_BYTES: usize = 4 << 20;

/// Compresses the frames of one connection.
pub(super) struct FrameEncoder(zstd::Encoder<'static, Vec<u8>>);

impl FrameEncoder {
    pub fn new() -> io::Result<Self> {
        let mut encoder = zstd::Encoder::new(Vec::new(), LEVEL)?;
        encoder.set_parameter(CParameter::WindowLog(WINDOW_LOG))?;
        Ok(Self(encoder))
    }

    /// Returns the size of `frame` in four bytes followed by its compressed form, or `None` if it stays uncompressed.
    pub fn encode(&mut self, frame: &[u8]) -> io::Result<Option<Vec<u8>>> {
        if !(MIN_FRAME_BYTES..=MAX_CONTENT_BYTES).contains(&frame.len()) {
            return Ok(None);
        }
        self.0.get_mut().extend((frame.len() as u32).to_le_bytes());
        self.0.write_all(frame)?;
        self.0.flush()?;
        Ok(Some(std::mem::take(self.0.get_mut())))
    }
}

/// Decompresses the frames of one connection, in their order.
pub(super) struct FrameDecoder(Decoder<'static>);

impl FrameDecoder {
    pub fn new() -> io::Result<Self> {
        let mut decoder = Decoder::new()?;
        decoder.set_parameter(DParameter::WindowLogMax(WINDOW_LOG))?;
        Ok(Self(decoder))
    }

    pub fn decode(&mut self, frame: &[u8]) -> io::Result<Bytes> {
        let (size, compressed) = frame.split_first_chunk().ok_or_else(|| invalid("a compressed frame has no size"))?;
        let size = checked_size(u32::from_le_bytes(*size))?;
        // One more byte reveals content beyond the stated size.
        let mut content = Vec::with_capacity(size + 1);
        let (mut input, mut output) = (InBuffer::around(compressed), OutBuffer::around(&mut content));
        while input.pos() < compressed.len() && output.pos() <= size {
            self.0.run(&mut input, &mut output)?;
        }
        if output.pos() != size {
            return Err(invalid("a compressed frame does not have its stated size"));
        }
        Ok(content.into())
    }
}

fn checked_size(size: u32) -> io::Result<usize> {
    let too_large = || invalid(format!("compressed content of {size} bytes exceeds the limit of {MAX_CONTENT_BYTES}"));
    Some(size as usize).filter(|size| *size <= MAX_CONTENT_BYTES).ok_or_else(too_large)
}

/// Returns the rows to send for a snapshot chunk, and the chunk's `decompressed_bytes`.
pub(super) fn compress_chunk(rows: Bytes) -> (Bytes, u32) {
    let compressed = (rows.len() <= MAX_CONTENT_BYTES).then(|| zstd::bulk::compress(&rows, LEVEL).ok()).flatten();
    match compressed.filter(|compressed| compressed.len() < rows.len()) {
        Some(compressed) => (compressed.into(), rows.len() as u32),
        None => (rows, 0),
    }
}

/// Reverses [`compress_chunk`].
pub(super) fn decompress_chunk(rows: Bytes, decompressed_bytes: u32) -> io::Result<Bytes> {
    if decompressed_bytes == 0 { Ok(rows) } else { Ok(zstd::bulk::decompress(&rows, checked_size(decompressed_bytes)?)?.into()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_frames_shrink_through_the_shared_window() {
        let (mut encoder, mut decoder) = (FrameEncoder::new().unwrap(), FrameDecoder::new().unwrap());
        let object: Vec<u8> = (0..5000).map(|_| rand::random()).collect();
        for round in 0..3 {
            let frame = encoder.encode(&object).unwrap().unwrap();
            assert!(round == 0 || frame.len() < 100, "{}", frame.len());
            assert_eq!(decoder.decode(&frame).unwrap(), object);
        }
    }

    #[test]
    fn content_beyond_its_stated_size_or_the_limit_is_rejected() {
        let frame = FrameEncoder::new().unwrap().encode(&[0; 1 << 20]).unwrap().unwrap();
        let (chunk, _) = compress_chunk(vec![0; 1 << 20].into());
        for size in [1, (1 << 20) - 1, u32::MAX] {
            assert!(FrameDecoder::new().unwrap().decode(&[&size.to_le_bytes(), &frame[4..]].concat()).is_err(), "{size}");
            assert!(decompress_chunk(chunk.clone(), size).is_err(), "{size}");
        }
        assert_eq!(decompress_chunk(chunk, 1 << 20).unwrap().len(), 1 << 20);
    }
}
