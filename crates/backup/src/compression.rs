//! Compresses backup objects with zstd, before encryption.
//!
//! A compressed object is one standard zstd frame. A reader recognizes it by its first bytes, so
//! uncompressed objects of earlier releases stay readable.

use std::io::{self, Write};

use quorate_client::proto::segment::MAX_COMPRESSED_CONTENT_BYTES;
use zstd::stream::raw::{DParameter, Decoder, Operation};

const LEVEL: i32 = 3;
const MAGIC: [u8; 4] = zstd::zstd_safe::MAGICNUMBER.to_le_bytes();
/// Limits a decoder's window to 16 MiB. [`LEVEL`] uses 2 MiB.
const MAX_WINDOW_LOG: u32 = 24;
/// The most content that one call of [`Decompressor::next`] decodes.
const MAX_PIECE_BYTES: usize = 1 << 20;

/// Compresses one object in pieces.
pub struct Compressor(zstd::Encoder<'static, Vec<u8>>);

impl Compressor {
    pub fn new() -> io::Result<Self> {
        let mut encoder = zstd::Encoder::new(Vec::new(), LEVEL)?;
        encoder.include_checksum(true)?;
        Ok(Self(encoder))
    }

    /// Adds `content` and returns the output that is ready.
    pub fn push(&mut self, content: &[u8]) -> io::Result<Vec<u8>> {
        self.0.write_all(content)?;
        Ok(std::mem::take(self.0.get_mut()))
    }

    /// Returns the rest of the output.
    pub fn finish(self) -> io::Result<Vec<u8>> {
        self.0.finish()
    }
}

/// Returns the object for an incremental file. A file that a reader would reject as too large stays uncompressed.
pub fn compress_file(content: Vec<u8>) -> io::Result<Vec<u8>> {
    if content.len() > MAX_COMPRESSED_CONTENT_BYTES {
        return Ok(content);
    }
    let mut compressor = Compressor::new()?;
    Ok([compressor.push(&content)?, compressor.finish()?].concat())
}

/// Returns the content of an incremental file's unencrypted object, compressed or not.
pub fn decompress_file(object: &[u8]) -> io::Result<Vec<u8>> {
    let (mut decompressor, mut content) = (Decompressor::default(), Vec::new());
    decompressor.push(object);
    while let Some(piece) = decompressor.next()? {
        content.extend_from_slice(&piece);
        if decompressor.is_compressed() && content.len() > MAX_COMPRESSED_CONTENT_BYTES {
            return Err(io::Error::other(format!("its content exceeds {MAX_COMPRESSED_CONTENT_BYTES} bytes")));
        }
    }
    content.extend_from_slice(&decompressor.finish()?);
    Ok(content)
}

/// Returns the content of one object, compressed or not, in bounded pieces.
#[derive(Default)]
pub struct Decompressor {
    input: Vec<u8>,
    consumed: usize,
    state: State,
}

#[derive(Default)]
enum State {
    #[default]
    Unknown,
    Plain,
    Zstd {
        decoder: Decoder<'static>,
        is_complete: bool,
    },
}

impl Decompressor {
    /// Adds the next bytes of the object. Call [`Decompressor::next`] until it returns `None` afterwards.
    pub fn push(&mut self, bytes: &[u8]) {
        self.input.drain(..std::mem::take(&mut self.consumed));
        self.input.extend_from_slice(bytes);
    }

    /// Returns the next piece of content, or `None` if that needs more input.
    pub fn next(&mut self) -> io::Result<Option<Vec<u8>>> {
        loop {
            match &mut self.state {
                State::Unknown if self.input.len() < MAGIC.len() => return Ok(None),
                State::Unknown if self.input.starts_with(&MAGIC) => {
                    let mut decoder = Decoder::new()?;
                    decoder.set_parameter(DParameter::WindowLogMax(MAX_WINDOW_LOG))?;
                    self.state = State::Zstd { decoder, is_complete: false };
                }
                State::Unknown => self.state = State::Plain,
                State::Plain => return Ok(Some(std::mem::take(&mut self.input)).filter(|piece| !piece.is_empty())),
                State::Zstd { is_complete: true, .. } if self.consumed == self.input.len() => return Ok(None),
                State::Zstd { decoder, is_complete } => {
                    let mut piece = vec![0; MAX_PIECE_BYTES];
                    let status = decoder.run_on_buffers(&self.input[self.consumed..], &mut piece)?;
                    (self.consumed, *is_complete) = (self.consumed + status.bytes_read, status.remaining == 0);
                    piece.truncate(status.bytes_written);
                    if !piece.is_empty() || self.consumed == self.input.len() {
                        return Ok(Some(piece).filter(|piece| !piece.is_empty()));
                    }
                }
            }
        }
    }

    pub fn is_compressed(&self) -> bool {
        matches!(self.state, State::Zstd { .. })
    }

    /// Returns the rest of the content. Fails if the object is truncated.
    pub fn finish(self) -> io::Result<Vec<u8>> {
        match self.state {
            State::Zstd { is_complete: false, .. } => Err(io::Error::other("it is truncated")),
            State::Zstd { .. } => Ok(Vec::new()),
            State::Unknown | State::Plain => Ok(self.input),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(object: &[u8], step: usize) -> io::Result<Vec<u8>> {
        let (mut decompressor, mut content) = (Decompressor::default(), Vec::new());
        for bytes in object.chunks(step) {
            decompressor.push(bytes);
            while let Some(piece) = decompressor.next()? {
                assert!(piece.len() <= MAX_PIECE_BYTES.max(step));
                content.extend(piece);
            }
        }
        Ok([content, decompressor.finish()?].concat())
    }

    #[test]
    fn compressed_and_plain_objects_are_read_in_any_pieces() {
        for size in [0, 3, 100, MAX_PIECE_BYTES, 3 * MAX_PIECE_BYTES + 1] {
            let content: Vec<u8> = (0..size).map(|at| (at / 1000 % 251) as u8).collect();
            let object = compress_file(content.clone()).unwrap();
            for step in [3, 1000, usize::MAX] {
                assert!(read(&object, step).unwrap() == content && read(&content, step).unwrap() == content, "{size} {step}");
            }
        }
    }

    #[test]
    fn truncated_changed_and_extended_objects_are_rejected() {
        let object = compress_file((0..=255).cycle().take(5000).collect()).unwrap();
        for at in MAGIC.len()..object.len() {
            assert!(read(&object[..at], 50).is_err(), "cut at {at}");
        }
        let mut changed = object.clone();
        changed[100] ^= 1;
        assert!(read(&changed, 50).is_err() && read(&[&object[..], b"garbage"].concat(), 50).is_err());
    }
}
