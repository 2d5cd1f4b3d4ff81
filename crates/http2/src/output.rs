//! What is to be written to a client: small things in one buffer, large ones as they are.

use std::collections::VecDeque;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf, Bytes, BytesMut};
use tokio::io::AsyncWrite;

/// Data from this size on are not copied.
const LARGE: usize = 4 << 10;
/// Pieces written by one call.
const PIECES: usize = 32;
/// The buffer of a connection that has nothing to say is no larger than this.
const KEPT: usize = 1 << 10;

#[derive(Default)]
pub(super) struct Output {
    /// Goes first.
    whole: VecDeque<Bytes>,
    whole_len: usize,
    tail: BytesMut,
    /// Something was written and may wait in the stream's own buffer, which TLS has.
    unflushed: bool,
}

impl Output {
    /// Bytes that wait.
    pub(super) fn len(&self) -> usize {
        self.whole_len + self.tail.len()
    }

    /// Where small things are appended.
    pub(super) fn tail(&mut self) -> &mut BytesMut {
        &mut self.tail
    }

    /// Appends data.
    pub(super) fn put(&mut self, data: Bytes) {
        if data.len() < LARGE {
            self.tail.extend_from_slice(&data);
            return;
        }
        if !self.tail.is_empty() {
            let small = self.tail.split().freeze();
            self.whole_len += small.len();
            self.whole.push_back(small);
        }
        self.whole_len += data.len();
        self.whole.push_back(data);
    }

    /// Writes until nothing waits.
    pub(super) fn poll_flush(&mut self, mut io: Pin<&mut impl AsyncWrite>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while self.len() > 0 {
            self.unflushed = true;
            let written = if self.whole.is_empty() {
                ready!(io.as_mut().poll_write(cx, &self.tail))?
            } else {
                let mut pieces = [IoSlice::new(&[]); PIECES];
                let waiting = self.whole.iter().map(|piece| &piece[..]).chain([&self.tail[..]]);
                let count = pieces.iter_mut().zip(waiting).map(|(slot, piece)| *slot = IoSlice::new(piece)).count();
                ready!(io.as_mut().poll_write_vectored(cx, &pieces[..count]))?
            };
            if written == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
            self.advance(written);
        }
        if self.tail.capacity() > KEPT {
            self.tail = BytesMut::new();
        }
        if self.unflushed {
            ready!(io.poll_flush(cx))?;
            self.unflushed = false;
        }
        Poll::Ready(Ok(()))
    }

    fn advance(&mut self, mut written: usize) {
        while let Some(first) = self.whole.front_mut() {
            let part = written.min(first.len());
            first.advance(part);
            (self.whole_len, written) = (self.whole_len - part, written - part);
            if !first.is_empty() {
                return;
            }
            self.whole.pop_front();
        }
        self.tail.advance(written);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::task::Waker;

    /// Takes a few bytes at a time, and now and then none.
    struct Slow(Vec<u8>, usize);

    impl AsyncWrite for Slow {
        fn poll_write(mut self: Pin<&mut Self>, _: &mut Context<'_>, data: &[u8]) -> Poll<io::Result<usize>> {
            self.1 += 1;
            if self.1.is_multiple_of(3) {
                return Poll::Pending;
            }
            let count = data.len().min(1000);
            self.0.extend_from_slice(&data[..count]);
            Poll::Ready(Ok(count))
        }

        fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
            Poll::Ready(Ok(()))
        }

        fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
            Poll::Ready(Ok(()))
        }
    }

    /// Small and large pieces leave in their order, whatever the socket takes at once.
    #[test]
    fn order() {
        let mut output = Output::default();
        let mut expected = Vec::new();
        for (at, length) in [3, 20_000, 5, 9_000, 9_000, 7].into_iter().enumerate() {
            let piece = vec![at as u8; length];
            expected.extend_from_slice(&piece);
            output.put(piece.into());
        }
        assert_eq!(output.len(), expected.len());
        let mut socket = Slow(Vec::new(), 0);
        let mut cx = Context::from_waker(Waker::noop());
        while output.poll_flush(Pin::new(&mut socket), &mut cx).is_pending() {}
        assert!(socket.0 == expected && output.len() == 0);
    }
}
