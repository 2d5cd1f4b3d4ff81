//! Writes audit records to a file on a separate thread.
//!
//! Requests append to a bounded buffer and never wait for the disk. Records that do not fit the
//! buffer, or that the disk rejects, are counted, and a marker line takes their place.

use std::collections::BTreeSet;
use std::io::{self, Write};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Condvar, Mutex};

use super::Metrics;
use super::rotate::{Rotated, Rotation};

const MAX_BUFFER_BYTES: usize = 4 << 20;
/// Records gather for this long, so that one system call writes many of them.
const BATCH_TIME: Duration = Duration::from_millis(20);
const MAX_FLUSH_TIME: Duration = Duration::from_secs(1);

#[derive(Default)]
struct Buffer {
    lines: Vec<u8>,
    /// Records that were dropped after `lines`.
    dropped: u64,
    is_writing: bool,
}

/// The audit log of a member.
pub struct AuditLog {
    excluded_users: BTreeSet<String>,
    metrics: Arc<Metrics>,
    buffer: Mutex<Buffer>,
    changed: Condvar,
}

impl AuditLog {
    /// Opens the log at `path`, or on standard output if that is `-`.
    pub fn open(path: &Path, rotation: Rotation, excluded_users: BTreeSet<String>, metrics: Arc<Metrics>) -> io::Result<Arc<Self>> {
        if path == Path::new("-") {
            return Self::start(excluded_users, metrics, |lines| io::stdout().lock().write_all(lines));
        }
        // A rotation would rename a device, a pipe or a link such as /dev/stdout.
        let is_special = std::fs::symlink_metadata(path).is_ok_and(|metadata| !metadata.is_file());
        let mut file =
            Rotated::open(path, Rotation { max_bytes: if is_special { u64::MAX } else { rotation.max_bytes }, ..rotation })?;
        Self::start(excluded_users, metrics, move |lines| file.write_or_revert(lines))
    }

    fn start(
        excluded_users: BTreeSet<String>,
        metrics: Arc<Metrics>,
        write: impl FnMut(&[u8]) -> io::Result<()> + Send + 'static,
    ) -> io::Result<Arc<Self>> {
        let log = Arc::new(Self { excluded_users, metrics, buffer: Mutex::default(), changed: Condvar::new() });
        let writer = log.clone();
        std::thread::Builder::new().name("audit".into()).spawn(move || writer.write_forever(write))?;
        Ok(log)
    }

    pub fn is_excluded(&self, user: &str) -> bool {
        self.excluded_users.contains(user)
    }

    /// Queues `line`, which ends in a newline.
    pub fn append(&self, line: &[u8]) {
        let mut buffer = self.buffer.lock();
        if buffer.dropped > 0 || buffer.lines.len() + line.len() > MAX_BUFFER_BYTES {
            buffer.dropped += 1;
            self.metrics.audit_dropped.inc();
        } else {
            buffer.lines.extend_from_slice(line);
        }
        if !std::mem::replace(&mut buffer.is_writing, true) {
            self.changed.notify_all();
        }
    }

    /// Starts a write without records, which reopens a file that was moved.
    pub fn reopen(&self) {
        self.buffer.lock().is_writing = true;
        self.changed.notify_all();
    }

    /// Waits until the queued records are written, but at most [`MAX_FLUSH_TIME`].
    pub fn flush(&self) {
        self.changed.wait_while_for(&mut self.buffer.lock(), |buffer| buffer.is_writing, MAX_FLUSH_TIME);
    }

    fn write_forever(&self, mut write: impl FnMut(&[u8]) -> io::Result<()>) {
        // The records that were dropped since the last successful write.
        let mut unmarked = 0;
        let mut lines = Vec::new();
        loop {
            self.changed.wait_while(&mut self.buffer.lock(), |buffer| !buffer.is_writing);
            std::thread::sleep(BATCH_TIME);
            let dropped = {
                let mut buffer = self.buffer.lock();
                std::mem::swap(&mut buffer.lines, &mut lines);
                std::mem::take(&mut buffer.dropped)
            };
            let records = || lines.iter().filter(|byte| **byte == b'\n').count() as u64;
            let result = match unmarked + dropped {
                0 => write(&lines),
                _ => write(&[marker(unmarked).as_bytes(), &lines, marker(dropped).as_bytes()].concat()),
            };
            if let Err(error) = result {
                if unmarked == 0 {
                    tracing::error!(%error, "cannot write the audit log; dropping records until a write succeeds");
                }
                self.metrics.audit_dropped.inc_by(records());
                unmarked += records() + dropped;
            } else {
                unmarked = 0;
            }
            lines.clear();
            let mut buffer = self.buffer.lock();
            buffer.is_writing = !buffer.lines.is_empty() || buffer.dropped > 0 || unmarked > 0;
            self.changed.notify_all();
        }
    }
}

fn marker(dropped: u64) -> String {
    if dropped == 0 { String::new() } else { format!("{{\"time\":\"{:.6}\",\"dropped\":{dropped}}}\n", jiff::Timestamp::now()) }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    #[test]
    fn every_record_is_written_in_order_or_counted_in_a_marker() {
        let (results, next_result) = mpsc::channel::<io::Result<()>>();
        let (attempts, attempted) = mpsc::channel();
        let metrics = Metrics::new(false);
        let write = move |lines: &[u8]| {
            attempts.send(lines.to_vec()).unwrap();
            next_result.recv().unwrap_or(Ok(()))
        };
        let log = AuditLog::start(BTreeSet::new(), metrics.clone(), write).unwrap();
        let record = |number: u64| format!("{{\"number\":{number},\"padding\":\"{}\"}}\n", "x".repeat(100_000));
        log.append(record(0).as_bytes());
        attempted.recv().unwrap();
        // The disk stalls during these records, and then rejects the first write.
        (1..100).for_each(|number| log.append(record(number).as_bytes()));
        results.send(Err(io::ErrorKind::StorageFull.into())).unwrap();
        let (mut next, mut dropped) = (0, 0);
        for line in String::from_utf8(attempted.recv().unwrap()).unwrap().lines() {
            let line: serde_json::Value = serde_json::from_str(line).unwrap();
            let gap = line["dropped"].as_u64();
            assert!(gap.is_some() || line["number"] == next, "expected record {next}");
            (next, dropped) = (next + gap.unwrap_or(1), dropped + gap.unwrap_or(0));
        }
        assert_eq!((next, dropped, metrics.audit_dropped.get()), (100, 59, 59));
    }
}
