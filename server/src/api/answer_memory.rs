//! Memory for the pairs of long lists, of all clients together.
//!
//! In: how many bytes a list wants to keep. Out: whether there is room; who gets none reads its pairs while they are sent. The room is free again
//! once the answer has left.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering},
};

/// Is told the bytes that a list has read.
pub type AllocationHook = Arc<dyn Fn(u64) + Send + Sync>;

/// All of it.
pub struct AnswerMemory {
    free: AtomicU64,
    allocates: AllocationHook,
}

/// What one answer has.
pub struct AnswerShare {
    of: Arc<AnswerMemory>,
    bytes: u64,
}

impl AnswerMemory {
    /// Room for so many bytes.
    pub fn new(bytes: u64, allocates: AllocationHook) -> Arc<AnswerMemory> {
        Arc::new(AnswerMemory { free: AtomicU64::new(bytes), allocates })
    }

    /// A share for an answer, with nothing in it.
    pub fn share(self: &Arc<AnswerMemory>) -> AnswerShare {
        AnswerShare { of: self.clone(), bytes: 0 }
    }
}

impl AnswerShare {
    /// Takes so many bytes more; false when they are not free.
    pub fn take(&mut self, bytes: usize) -> bool {
        let bytes = bytes as u64;
        (self.of.allocates)(bytes);
        let taken = self.of.free.fetch_update(Ordering::Relaxed, Ordering::Relaxed, |free| free.checked_sub(bytes)).is_ok();
        self.bytes += if taken { bytes } else { 0 };
        taken
    }

    /// The same for the only list of an answer, which keeps nothing once it is refused: others may have what it took.
    pub fn take_or_leave(&mut self, bytes: usize) -> bool {
        let taken = self.take(bytes);
        if !taken {
            self.shrink_to(0);
        }
        taken
    }

    /// Returns the reserved bytes.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Releases all but `bytes` of the reservation.
    pub fn shrink_to(&mut self, bytes: u64) {
        let released = self.bytes.saturating_sub(bytes);
        self.bytes -= released;
        self.of.free.fetch_add(released, Ordering::Relaxed);
    }
}

impl Drop for AnswerShare {
    fn drop(&mut self) {
        self.of.free.fetch_add(self.bytes, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What one answer has no other gets, until it is gone.
    #[test]
    fn shares() {
        let memory = AnswerMemory::new(100, Arc::new(drop));
        let (mut first, mut second) = (memory.share(), memory.share());
        assert!(first.take(60) && !first.take(41) && second.take(40) && !second.take(1));
        drop(first);
        assert!(second.take(60) && !second.take(1));
        assert!(!second.take_or_leave(1) && memory.share().take(100));
    }
}
