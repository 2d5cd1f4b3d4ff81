//! Samples the anonymous memory of processes, because the kernel records no peak of it.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::JoinHandle;
use std::time::Duration;

use crate::{Failure, process};

const INTERVAL: Duration = Duration::from_millis(20);

/// A thread that samples until it is finished or dropped.
pub struct MemorySampler {
    stop: mpsc::Sender<()>,
    thread: JoinHandle<Result<u64, Failure>>,
}

impl MemorySampler {
    pub fn start(pids: Vec<u32>) -> Self {
        let (stop, stopped) = mpsc::channel();
        let thread = std::thread::spawn(move || {
            let mut peak = 0;
            loop {
                for pid in &pids {
                    peak = peak.max(process::memory(*pid)?.anonymous);
                }
                if stopped.recv_timeout(INTERVAL) != Err(RecvTimeoutError::Timeout) {
                    return Ok(peak);
                }
            }
        });
        Self { stop, thread }
    }

    /// Returns the highest sample of any process, in KiB.
    pub fn finish(self) -> Result<u64, Failure> {
        drop(self.stop);
        self.thread.join().map_err(|_| "the memory sampler panicked")?
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn peak_includes_a_written_allocation() {
        let allocation = std::hint::black_box(vec![1_u8; 64 << 20]);
        let peak = MemorySampler::start(vec![std::process::id()]).finish().unwrap();
        assert!(peak >= allocation.len() as u64 / 1024, "{peak} KiB");
    }
}
