//! The log as the loop uses it: what goes there, and what is given up of it.

use super::*;

/// As much of the log is kept for followers however small the store is, bytes.
const LEAST_FOR_FOLLOWERS: u64 = 64 << 20;
/// Bytes that the entries kept for followers have on average, at most: a start reads them all.
const AVERAGE_ENTRY: u64 = 128 << 10;

/// Bytes of applied log that are kept for followers at most. Who lacks more than all of the store is helped sooner by a snapshot, and so is who
/// joins a member alone.
fn bytes_for_followers(is_alone: bool, store_bytes: u64, catch_up_entries: u64) -> u64 {
    let useful = if is_alone { 0 } else { store_bytes.min(catch_up_entries.saturating_mul(AVERAGE_ENTRY)) };
    useful.max(LEAST_FOR_FOLLOWERS)
}

/// After a write that took longer the loop leaves the log to its own thread for so many times as long: of a disk that is slow, or hangs, it waits
/// for little.
const SLOW_WRITE: Duration = Duration::from_millis(2);
const WRITES_ELSEWHERE: u32 = 20;

/// The log as the loop sees it: what is submitted is written in order, and answered by [`LoopEvent::Persisted`].
pub(crate) trait Log: Send {
    /// False when nothing is written any more.
    fn submit(&self, task: WalTask<Vec<Message>>) -> bool;
    /// Writes a task at once, on the calling thread, when nothing else is being written: the number it is durable up to, for which no
    /// [`LoopEvent::Persisted`] comes. Otherwise the task comes back.
    #[expect(clippy::result_large_err, reason = "the task goes on to the log's thread; in a box each would cost an allocation")]
    fn write_now(&self, task: WalTask<Vec<Message>>) -> Result<u64, WalTask<Vec<Message>>> {
        Err(task)
    }
    /// Gives up what is only needed up to an index; may be passed over, a later purge makes up for it.
    fn purge(&self, index: u64);
    fn close(self: Box<Self>) -> Result<(), WalError>;
}

impl Log for WalWriter<Vec<Message>> {
    fn submit(&self, task: WalTask<Vec<Message>>) -> bool {
        WalWriter::submit(self, task).is_ok()
    }

    fn write_now(&self, task: WalTask<Vec<Message>>) -> Result<u64, WalTask<Vec<Message>>> {
        WalWriter::write_now(self, task).map(|durable| durable.number)
    }

    fn purge(&self, index: u64) {
        WalWriter::purge(self, index);
    }

    fn close(self: Box<Self>) -> Result<(), WalError> {
        WalWriter::close(*self)
    }
}

impl RaftLoop {
    pub(super) fn log(&mut self, group: Group, after: Vec<Message>) {
        if self.inner.timeline.is_on() {
            self.inner.timeline.given(&group, self.inner.time.now());
        }
        let mut task = WalTask { group, tag: after };
        // Alone there are no heartbeats to send meanwhile, and the next proposals wait for this write whoever does it: two changes of
        // threads are spared.
        if task.tag.is_empty() && self.driver.alone() {
            match self.write_here(task) {
                Ok(number) => {
                    if self.inner.timeline.is_on() {
                        self.inner.timeline.durable(number);
                    }
                    self.written = self.written.max(Some(number));
                    return;
                }
                Err(back) => task = back,
            }
        }
        // The log's queue is longer than the groups it may be behind by; see `RaftDriver::is_behind`.
        if !self.wal.submit(task) {
            tracing::error!("the write-ahead log's thread ended; stopping");
            abort::process();
        }
    }

    /// As [`Log::write_now`], unless the disk was slow lately.
    #[expect(clippy::result_large_err, reason = "as there")]
    fn write_here(&mut self, task: WalTask<Vec<Message>>) -> Result<u64, WalTask<Vec<Message>>> {
        let began = self.inner.time.now();
        if began < self.writes_from {
            return Err(task);
        }
        self.inner.gauges.writing.store(true, Ordering::Relaxed);
        let written = self.wal.write_now(task);
        self.inner.gauges.writing.store(false, Ordering::Relaxed);
        let now = self.inner.time.now();
        let took = now.saturating_sub(began);
        if took > SLOW_WRITE {
            self.writes_from = now + took * WRITES_ELSEWHERE;
        }
        written
    }

    /// The log up to a durable checkpoint is no longer needed, but for what lagging followers may ask for. That is no more than the store
    /// itself would be, and takes no more of the disk than is left free, or the log would run it full.
    pub(super) fn trim_log(&mut self) {
        // Apply may be further than raft was told within this turn, and raft still looks for what it does not know to be applied.
        self.look_at_applied();
        // What follows a view that is being sent is kept, or its receiver would need the next snapshot at once.
        let viewed = self.inner.view.lock().as_ref().map_or(u64::MAX, |v| v.applied.index);
        let store_bytes = self.store_bytes;
        let bytes = bytes_for_followers(self.driver.alone(), store_bytes, self.catch_up_entries);
        let useful = self.driver.store().first_within(bytes);
        let kept = self.durable.saturating_sub(self.catch_up_entries).max(useful.saturating_sub(1).min(self.durable));
        let oldest = self.driver.store().first_within(bytes.max(store_bytes)).saturating_sub(1).max(self.driver.store().before());
        let needed = self.catch_ups.trim_limit(oldest..kept, self.inner.time.now(), |id| Some(self.driver.progress(id)?.0));
        // Old log that cannot be read is of no use to a follower, and keeps this member from starting again.
        let is_spoilt = self.driver.store().unreadable() >= needed.max(1);
        let wanted = if is_spoilt { self.durable } else { needed }.min(viewed);
        let affordable = self.driver.store().first_affordable();
        let index = wanted.max(affordable.saturating_sub(1)).min(self.durable).min(self.driver.applied_index());
        // A full disk asks again and again, and its log takes no second mark.
        let Some(term) = self.driver.term_of(index).filter(|_| index > self.driver.store().before()) else { return };
        if index > viewed {
            self.drop_view();
        }
        let conf = self.driver.conf_state().encode_to_vec().into();
        // The mark comes after every group handed over so far, and so answers for them too: a batch is answered by its last number.
        let number = self.driver.handed();
        let group = Group { number, snapshot: Some(SnapshotMark { index, term, conf }), ..Default::default() };
        self.log(group, Vec::new());
        failpoint::visit(Failpoint::AfterMark);
        self.wal.purge(index);
        self.driver.store().compact(index, term);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The log that a start reads does not grow with the store beyond what the flag asks for.
    #[test]
    fn log_for_followers_is_bounded() {
        let kept =
            |is_alone, entries| [0, 300, 10_000, 100_000].map(|mib: u64| bytes_for_followers(is_alone, mib << 20, entries) >> 20);
        assert_eq!(kept(false, 5_000), [64, 300, 625, 625]);
        assert_eq!(kept(false, u64::MAX), [64, 300, 10_000, 100_000]);
        assert_eq!(kept(true, 5_000), [64; 4]);
    }
}
