//! Where connections read into: one buffer a thread while nothing is left in it, so that thousands of idle connections need none.

use std::cell::Cell;

use bytes::BytesMut;

/// Room in a new buffer.
const ROOM: usize = 32 << 10;
/// With less room than this a read is not worth its call.
const LEAST: usize = 4 << 10;

thread_local! {
    static SPARE: Cell<BytesMut> = Cell::default();
}

/// Makes room for a read.
pub(super) fn make_room(buffer: &mut BytesMut) {
    if buffer.capacity() - buffer.len() >= LEAST {
        return;
    }
    if !buffer.is_empty() {
        buffer.reserve(ROOM);
        return;
    }
    let mut spare = SPARE.take();
    // What was cut off it may still be in use.
    if spare.capacity() < LEAST && !spare.try_reclaim(ROOM) {
        spare = BytesMut::with_capacity(ROOM);
    }
    *buffer = spare;
}

/// Gives a buffer back that has nothing in it.
pub(super) fn give_back(buffer: &mut BytesMut) {
    if buffer.is_empty() && buffer.capacity() > 0 {
        SPARE.set(std::mem::take(buffer));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The same memory serves one connection after the other, but for what is still in use.
    #[test]
    fn used_again() {
        let mut first = BytesMut::new();
        make_room(&mut first);
        let address = first.as_ptr();
        first.extend_from_slice(b"frame");
        let kept = first.split().freeze();
        give_back(&mut first);
        assert_eq!(first.capacity(), 0);
        let mut second = BytesMut::new();
        make_room(&mut second);
        assert_eq!((second.as_ptr(), &kept[..]), (address.wrapping_add(5), &b"frame"[..]));
        drop(kept);
        second.extend_from_slice(&vec![0; second.capacity()]);
        drop(second.split());
        give_back(&mut second);
        let mut third = BytesMut::new();
        make_room(&mut third);
        assert!(third.capacity() >= ROOM);
    }
}
