//! A memory cgroup, of version 1 or 2. Creating one needs root.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use crate::text;

const V1_MOUNT: &str = "/sys/fs/cgroup/memory";
const V2_MOUNT: &str = "/sys/fs/cgroup";

/// The names that differ between the versions.
struct Names {
    limit: &'static str,
    swap: &'static str,
    events: &'static str,
    anonymous: &'static str,
}

const V1: Names =
    Names { limit: "memory.limit_in_bytes", swap: "memory.swappiness", events: "memory.oom_control", anonymous: "rss" };
const V2: Names = Names { limit: "memory.max", swap: "memory.swap.max", events: "memory.events", anonymous: "anon" };

/// Dropping it removes the cgroup, once its processes have exited.
pub struct Cgroup {
    dir: PathBuf,
    names: Names,
}

impl Cgroup {
    /// Creates a cgroup with a limit of `bytes` and no swap.
    #[must_use]
    pub fn new(name: &str, bytes: usize) -> Self {
        let own = std::fs::read_to_string("/proc/self/cgroup").expect("this process's cgroups");
        // In version 2, a cgroup that has processes cannot limit its children.
        let (parent, names) = match own.lines().find_map(|line| line.split_once(":memory:/")) {
            Some((_, path)) => (Path::new(V1_MOUNT).join(path), V1),
            None => (V2_MOUNT.into(), V2),
        };
        let dir = parent.join(format!("quorate-test-{}-{name}", std::process::id()));
        std::fs::create_dir(&dir).unwrap_or_else(|error| panic!("cannot create {}: {error}", dir.display()));
        let cgroup = Self { dir, names };
        std::fs::write(cgroup.dir.join(cgroup.names.limit), bytes.to_string()).expect("the memory controller is enabled");
        let swap = cgroup.dir.join(cgroup.names.swap);
        if swap.exists() {
            std::fs::write(swap, "0").expect("swap can be disabled");
        }
        cgroup
    }

    /// Returns a command that executes its further arguments in this cgroup.
    #[must_use]
    pub fn wrapper(&self) -> Vec<String> {
        ["/bin/sh", "-c", r#"echo $$ >"$0" && exec "$@""#, text(&self.dir.join("cgroup.procs"))].map(String::from).into()
    }

    /// Moves every process but `pid` to `other`.
    pub fn move_others(&self, pid: u32, other: &Self) {
        let members = std::fs::read_to_string(self.dir.join("cgroup.procs")).expect("a file of the cgroup");
        for member in members.lines().filter(|member| member.parse() != Ok(pid)) {
            // The process may have exited.
            let _ = std::fs::write(other.dir.join("cgroup.procs"), member);
        }
    }

    /// Returns the number of processes that the kernel has killed for lack of memory.
    #[must_use]
    pub fn oom_kills(&self) -> usize {
        self.read(self.names.events, "oom_kill")
    }

    /// Returns the memory that the kernel cannot reclaim.
    #[must_use]
    pub fn anonymous_bytes(&self) -> usize {
        self.read("memory.stat", self.names.anonymous)
    }

    fn read(&self, file: &str, field: &str) -> usize {
        let content = std::fs::read_to_string(self.dir.join(file)).expect("a file of the cgroup");
        let value = content.lines().find_map(|line| line.strip_prefix(field)?.strip_prefix(' ')?.parse().ok());
        value.unwrap_or_else(|| panic!("{file} has no {field}"))
    }
}

impl Drop for Cgroup {
    fn drop(&mut self) {
        // A backup agent exits shortly after its member.
        let deadline = Instant::now() + harness::TIMEOUT;
        while std::fs::remove_dir(&self.dir).is_err() && Instant::now() < deadline {
            std::thread::sleep(Duration::from_millis(50));
        }
    }
}
