//! Makes the connection from the leader wait while this member has no memory for more entries.
//!
//! The driver drops the entries that do not fit, and the leader must then send them again. Waiting avoids that.

use std::sync::atomic::{AtomicUsize, Ordering};

use raft::eraftpb::Message;
use tokio::sync::Notify;

use super::log_store::weight;

#[derive(Default)]
pub(super) struct EntryRoom {
    /// What the driver would have taken after the last turn of the Raft loop.
    bytes: AtomicUsize,
    /// The entries in the loop's inbox.
    queued_bytes: AtomicUsize,
    grown: Notify,
}

/// Returns the memory of the entries in `messages`.
pub(super) fn entry_bytes(messages: &[Message]) -> usize {
    messages.iter().flat_map(|message| &message.entries).map(weight).sum()
}

impl EntryRoom {
    pub fn enqueue(&self, bytes: usize) {
        self.queued_bytes.fetch_add(bytes, Ordering::AcqRel);
    }

    pub fn dequeue(&self, bytes: usize) {
        self.queued_bytes.fetch_sub(bytes, Ordering::AcqRel);
    }

    /// Ends a turn of the Raft loop, after which the driver takes `bytes`.
    pub fn publish(&self, bytes: usize) {
        self.bytes.store(bytes, Ordering::Release);
        self.grown.notify_waiters();
    }

    /// Returns true if the driver would take all entries of `messages`. It takes a message while it has any room.
    pub fn fits(&self, messages: &[Message]) -> bool {
        messages.iter().rposition(|message| !message.entries.is_empty()).is_none_or(|last| {
            self.queued_bytes.load(Ordering::Acquire) + entry_bytes(&messages[..last]) < self.bytes.load(Ordering::Acquire)
        })
    }

    /// Waits until `messages` fit.
    pub async fn wait_for(&self, messages: &[Message]) {
        loop {
            let grown = self.grown.notified();
            if self.fits(messages) {
                return;
            }
            grown.await;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::task::{Context, Waker};

    use super::*;
    use crate::node::log_store::entry;

    #[test]
    fn entries_wait_for_room_and_other_messages_do_not() {
        let (room, mut append) = (EntryRoom::default(), Message::default());
        assert!(room.fits(&[append.clone()]));
        append.set_entries(vec![entry(1, 1, &[0; 1000])]);
        let (one, two) = ([append.clone()], [append.clone(), append]);
        room.publish(500);
        assert!(room.fits(&one) && !room.fits(&two));
        room.enqueue(entry_bytes(&one));
        let (mut waiting, mut context) = (pin!(room.wait_for(&one)), Context::from_waker(Waker::noop()));
        assert!(waiting.as_mut().poll(&mut context).is_pending());
        room.dequeue(entry_bytes(&one));
        room.publish(500);
        assert!(waiting.poll(&mut context).is_ready());
    }
}
