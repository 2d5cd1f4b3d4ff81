//! What the kernel says of a server process.

use crate::Failure;
use std::collections::BTreeMap;
use std::fs;
use std::ops::{AddAssign, Sub};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// Counters that only grow, of one process or summed over several.
#[derive(Clone, Copy, Debug, Default)]
pub struct Usage {
    /// User and system time, in microseconds.
    pub cpu_us: f64,
    /// Bytes read that were not in the page cache.
    pub read_bytes: u64,
    pub switches: u64,
}

/// Memory, in KiB.
#[derive(Clone, Copy, Debug, Default)]
pub struct Memory {
    /// Resident memory without mapped files, which the kernel can reclaim.
    pub anonymous: u64,
    /// The highest resident memory, including mapped files.
    pub peak: u64,
}

impl AddAssign for Usage {
    fn add_assign(&mut self, o: Self) {
        self.cpu_us += o.cpu_us;
        self.read_bytes += o.read_bytes;
        self.switches += o.switches;
    }
}

impl Sub for Usage {
    type Output = Self;
    fn sub(self, o: Self) -> Self {
        Self {
            cpu_us: self.cpu_us - o.cpu_us,
            read_bytes: self.read_bytes.saturating_sub(o.read_bytes),
            switches: self.switches.saturating_sub(o.switches),
        }
    }
}

/// Linux counts in hundredths of a second on every machine we run on.
const TICK_US: f64 = 10_000.0;

/// Returns the name and the CPU time in µs from the `stat` file of a process or thread.
fn parse_stat(stat: &str) -> Result<(String, f64), Failure> {
    // The name in brackets may hold anything, so fields are counted from its end.
    let (name, rest) = stat.split_once('(').and_then(|(_, rest)| rest.rsplit_once(')')).ok_or("stat without a name")?;
    let ticks = |i: usize| rest.split_ascii_whitespace().nth(i).and_then(|f| f.parse::<f64>().ok()).ok_or("stat is short");
    Ok((name.to_owned(), (ticks(11)? + ticks(12)?) * TICK_US))
}

/// The name and the CPU time in µs of each thread, by thread ID.
pub type ThreadTimes = BTreeMap<u32, (String, f64)>;

/// Reads the threads of all `pids`. Omits a thread that ends meanwhile.
pub fn thread_times(pids: &[u32]) -> Result<ThreadTimes, Failure> {
    let mut threads = ThreadTimes::new();
    for pid in pids {
        for task in fs::read_dir(format!("/proc/{pid}/task"))? {
            let task = task?;
            if let Ok(stat) = fs::read_to_string(task.path().join("stat")) {
                threads.insert(task.file_name().to_string_lossy().parse()?, parse_stat(&stat)?);
            }
        }
    }
    Ok(threads)
}

/// Returns the CPU time of `pids` in µs. Unlike `/proc`, their clocks do not round it to 10 ms.
pub fn cpu_us(pids: &[u32]) -> Result<f64, Failure> {
    pids.iter().map(|pid| read_cpu_clock(pid.cast_signed()).ok_or_else(|| format!("process {pid} has ended").into())).sum()
}

#[expect(unsafe_code, reason = "rustix has no clock of another process")]
fn read_cpu_clock(pid: libc::pid_t) -> Option<f64> {
    let (mut clock, mut time) = (0, libc::timespec { tv_sec: 0, tv_nsec: 0 });
    // SAFETY: both calls write only to the values that they are given.
    let is_read = unsafe { libc::clock_getcpuclockid(pid, &raw mut clock) == 0 && libc::clock_gettime(clock, &raw mut time) == 0 };
    is_read.then_some(time.tv_sec as f64 * 1e6 + time.tv_nsec as f64 / 1e3)
}

/// Reads a process's counters.
pub fn usage(pid: u32) -> Result<Usage, Failure> {
    let cpu_us = cpu_us(&[pid])?;
    let io = fs::read_to_string(format!("/proc/{pid}/io"))?;
    let mut switches = 0;
    for task in fs::read_dir(format!("/proc/{pid}/task"))? {
        // A thread may end between listing and reading.
        let status = fs::read_to_string(task?.path().join("status")).unwrap_or_default();
        switches += field(&status, "voluntary_ctxt_switches:");
    }
    Ok(Usage { cpu_us, read_bytes: field(&io, "read_bytes:"), switches })
}

/// The time of all processors since the machine started.
#[derive(Clone, Copy, Debug)]
pub struct MachineTime {
    all: u64,
    stolen: u64,
}

impl MachineTime {
    pub fn now() -> Self {
        Self::parse(&fs::read_to_string("/proc/stat").unwrap_or_default())
    }

    fn parse(stat: &str) -> Self {
        let ticks: Vec<u64> = stat.split_ascii_whitespace().skip(1).take(8).filter_map(|n| n.parse().ok()).collect();
        Self { all: ticks.iter().sum(), stolen: ticks.get(7).copied().unwrap_or(0) }
    }

    /// The percentage that the host of a virtual machine has given to others since `before`: latencies are of little worth where it is high.
    pub fn steal_since(self, before: Self) -> f64 {
        100.0 * self.stolen.saturating_sub(before.stolen) as f64 / self.all.saturating_sub(before.all).max(1) as f64
    }
}

/// Reads a process's memory.
pub fn memory(pid: u32) -> Result<Memory, Failure> {
    let status = fs::read_to_string(format!("/proc/{pid}/status"))?;
    Ok(Memory { anonymous: field(&status, "RssAnon:"), peak: field(&status, "VmHWM:") })
}

fn field(text: &str, name: &str) -> u64 {
    text.lines()
        .find_map(|l| l.strip_prefix(name))
        .and_then(|v| v.split_ascii_whitespace().next())
        .and_then(|v| v.parse().ok())
        .unwrap_or(0)
}

/// Bytes a folder takes on disk, blocks counted, sparse holes not.
pub fn disk_bytes(path: &Path) -> u64 {
    let Ok(meta) = fs::symlink_metadata(path) else { return 0 };
    let below = match fs::read_dir(path) {
        Ok(entries) if meta.is_dir() => entries.flatten().map(|e| disk_bytes(&e.path())).sum(),
        _ => 0,
    };
    meta.blocks() * 512 + below
}

/// Returns the bytes ever written to the device under `directory`, including the file system's journal.
pub fn device_writes(directory: &Path) -> Result<u64, Failure> {
    let file = fs::File::open(directory)?;
    rustix::fs::syncfs(&file)?;
    let device = file.metadata()?.dev();
    let path = format!("/sys/dev/block/{}:{}/stat", rustix::fs::major(device), rustix::fs::minor(device));
    let stat = fs::read_to_string(path).map_err(|error| format!("{} is not on a block device: {error}", directory.display()))?;
    Ok(512 * stat.split_ascii_whitespace().nth(6).unwrap_or_default().parse::<u64>()?)
}

/// Takes the files of a folder out of the page cache, as far as they are on disk.
pub fn evict(path: &Path) {
    match fs::read_dir(path) {
        Ok(entries) => entries.flatten().for_each(|entry| evict(&entry.path())),
        // A file may be gone by now.
        Err(_) => drop(fs::File::open(path).map(|file| rustix::fs::fadvise(file, 0, None, rustix::fs::Advice::DontNeed))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stat_with_brackets_in_the_name_gives_user_plus_system_time() {
        assert_eq!(parse_stat("7 (a) (b) S 1 1 1 0 -1 0 9 9 9 9 3 4 100 100").unwrap(), ("a) (b".to_owned(), 70_000.0));
    }

    /// Steal is the eighth number; those after it are parts of the first two.
    #[test]
    fn steal() {
        let before = MachineTime::parse("cpu  10 0 10 70 0 0 0 10 5 0\ncpu0 1 1 1 1 1 1 1 1 1 1\n");
        let after = MachineTime::parse("cpu  40 0 20 100 5 0 0 35 25 0\ncpu0 2 2 2 2 2 2 2 2 2 2\n");
        assert_eq!((after.steal_since(before), after.steal_since(after)), (25.0, 0.0));
    }
}
