//! Frames (RFC 9113, sections 4 and 6): how they begin, and those that are written whole.

use bytes::{Buf, BufMut, BytesMut};

/// How a client of HTTP/2 begins.
pub const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
/// Bytes before a frame's payload.
pub(super) const HEAD: usize = 9;
/// Largest payload that every side takes; we never ask for more.
pub(super) const MAX_PAYLOAD: usize = 16_384;

pub(super) mod kind {
    pub const DATA: u8 = 0;
    pub const HEADERS: u8 = 1;
    pub const PRIORITY: u8 = 2;
    pub const RST_STREAM: u8 = 3;
    pub const SETTINGS: u8 = 4;
    pub const PUSH_PROMISE: u8 = 5;
    pub const PING: u8 = 6;
    pub const GOAWAY: u8 = 7;
    pub const WINDOW_UPDATE: u8 = 8;
    pub const CONTINUATION: u8 = 9;
}

pub(super) mod flag {
    pub const ACK: u8 = 1;
    pub const END_STREAM: u8 = 1;
    pub const END_HEADERS: u8 = 4;
    pub const PADDED: u8 = 8;
    pub const PRIORITY: u8 = 0x20;
}

/// Settings that we say or heed.
pub(super) mod setting {
    pub const HEADER_TABLE_SIZE: u16 = 1;
    pub const ENABLE_PUSH: u16 = 2;
    pub const MAX_CONCURRENT_STREAMS: u16 = 3;
    pub const INITIAL_WINDOW_SIZE: u16 = 4;
    pub const MAX_FRAME_SIZE: u16 = 5;
    pub const MAX_HEADER_LIST_SIZE: u16 = 6;
}

/// Why a stream or a connection ends, as the protocol numbers it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u32)]
pub(super) enum Reason {
    NoError = 0,
    Protocol = 1,
    Internal = 2,
    FlowControl = 3,
    SettingsTimeout = 4,
    StreamClosed = 5,
    FrameSize = 6,
    RefusedStream = 7,
    Compression = 9,
    EnhanceYourCalm = 11,
}

/// How a frame begins.
#[derive(Clone, Copy, Debug)]
pub(super) struct FrameHead {
    pub(super) length: usize,
    pub(super) kind: u8,
    pub(super) flags: u8,
    pub(super) stream: u32,
}

impl FrameHead {
    /// Reads the next one, if it is there whole, and leaves it where it is.
    pub(super) fn peek(mut bytes: &[u8]) -> Option<Self> {
        if bytes.len() < HEAD {
            return None;
        }
        let length = bytes.get_uint(3) as usize;
        Some(Self { length, kind: bytes.get_u8(), flags: bytes.get_u8(), stream: bytes.get_u32() & !RESERVED })
    }

    pub(super) const fn has(&self, flag: u8) -> bool {
        self.flags & flag != 0
    }
}

/// A bit of no meaning in front of stream numbers and window increments.
pub(super) const RESERVED: u32 = 1 << 31;

/// Appends a frame's beginning.
pub(super) fn put_head(out: &mut BytesMut, length: usize, kind: u8, flags: u8, stream: u32) {
    let [_, a, b, c] = (length as u32).to_be_bytes();
    let [d, e, f, g] = stream.to_be_bytes();
    out.put_slice(&[a, b, c, kind, flags, d, e, f, g]);
}

pub(super) fn put_reset(out: &mut BytesMut, stream: u32, reason: Reason) {
    put_head(out, 4, kind::RST_STREAM, 0, stream);
    out.put_u32(reason as u32);
}

pub(super) fn put_window(out: &mut BytesMut, stream: u32, increment: u32) {
    put_head(out, 4, kind::WINDOW_UPDATE, 0, stream);
    out.put_u32(increment);
}

pub(super) fn put_ping(out: &mut BytesMut, flags: u8, payload: &[u8]) {
    put_head(out, payload.len(), kind::PING, flags, 0);
    out.put_slice(payload);
}

pub(super) fn put_goaway(out: &mut BytesMut, last: u32, reason: Reason) {
    put_head(out, 8, kind::GOAWAY, 0, 0);
    out.put_u32(last);
    out.put_u32(reason as u32);
}

pub(super) fn put_settings(out: &mut BytesMut, settings: &[(u16, u32)]) {
    put_head(out, settings.len() * 6, kind::SETTINGS, 0, 0);
    for &(id, value) in settings {
        out.put_u16(id);
        out.put_u32(value);
    }
}

/// Cuts what was written after a frame's head at `from` into frames that the other side takes: the first keeps its kind, the others continue
/// it. The head's length was not known before.
pub(super) fn finish_headers(out: &mut BytesMut, from: usize) {
    let length = out.len() - from - HEAD;
    let first = length.min(MAX_PAYLOAD);
    out[from..from + 3].copy_from_slice(&(first as u32).to_be_bytes()[1..]);
    if length <= MAX_PAYLOAD {
        out[from + 4] |= flag::END_HEADERS;
        return;
    }
    let stream = u32::from_be_bytes(out[from + 5..from + HEAD].try_into().expect("four bytes"));
    let rest = out.split_off(from + HEAD + MAX_PAYLOAD);
    let count = rest.len().div_ceil(MAX_PAYLOAD);
    for (at, part) in rest.chunks(MAX_PAYLOAD).enumerate() {
        let flags = if at + 1 == count { flag::END_HEADERS } else { 0 };
        put_head(out, part.len(), kind::CONTINUATION, flags, stream);
        out.put_slice(part);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A block beyond one frame goes on in others, of which the last says so.
    #[test]
    fn long_headers() {
        for (length, expected) in [(10, vec![(10, 1, 5)]), (40_000, vec![(16_384, 1, 1), (16_384, 9, 0), (7_232, 9, 4)])] {
            let mut out = BytesMut::from(&b"before"[..]);
            let from = out.len();
            put_head(&mut out, 0, kind::HEADERS, flag::END_STREAM, 7);
            out.put_bytes(b'x', length);
            finish_headers(&mut out, from);
            let mut found = Vec::new();
            let mut rest = &out[from..];
            while let Some(head) = FrameHead::peek(rest) {
                assert_eq!(head.stream, 7);
                found.push((head.length, head.kind, head.flags));
                rest = &rest[HEAD + head.length..];
            }
            assert_eq!(found, expected);
        }
    }
}
