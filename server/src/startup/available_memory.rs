//! Finds the memory that this process may use.

use std::path::Path;

/// Bytes of memory that the kernel leaves this process, by what `read` gives for a path: the least of the machine's memory and of the
/// limits of its control groups. Those are its own, be it a container's or a service's, and all above it.
fn memory(read: impl Fn(&str) -> Option<String>) -> Option<u64> {
    let text = read("/proc/meminfo").unwrap_or_default();
    let machine = text.lines().find_map(|line| line.strip_prefix("MemTotal:")?.split_whitespace().next()?.parse::<u64>().ok());
    let mut least = machine.map(|kib| kib << 10);
    // A line is `number:controllers:path`; version 2 has one without controllers.
    for line in read("/proc/self/cgroup").unwrap_or_default().lines() {
        let mut fields = line.splitn(3, ':').skip(1);
        let (Some(controllers), Some(path)) = (fields.next(), fields.next()) else { continue };
        let (root, file) = match controllers {
            "" => ("/sys/fs/cgroup", "memory.max"),
            _ if controllers.split(',').any(|name| name == "memory") => ("/sys/fs/cgroup/memory", "memory.limit_in_bytes"),
            _ => continue,
        };
        for group in Path::new(path).ancestors() {
            let file = Path::new(root).join(group.strip_prefix("/").unwrap_or(group)).join(file);
            let limit = read(&file.to_string_lossy()).and_then(|text| text.trim().parse::<u64>().ok());
            least = least.into_iter().chain(limit).min();
        }
    }
    least
}

/// Returns the value of `--memory-limit`, or without it the memory that the kernel allows.
pub(crate) fn limit_or_available(flag: Option<u64>) -> u64 {
    flag.or_else(|| memory(|path| std::fs::read_to_string(path).ok())).unwrap_or(1 << 30)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The least limit counts, wherever it stands.
    #[test]
    fn memory_of_groups() {
        const MACHINE: (&str, &str) = ("/proc/meminfo", "MemTotal:        8388608 kB\nMemFree: 1 kB\n");
        const SERVICE: (&str, &str) = ("/proc/self/cgroup", "0::/system.slice/quorate.service\n");
        type Files = [(&'static str, &'static str)];
        let cases: &[(&str, &Files, Option<u64>)] = &[
            ("nothing can be read", &[], None),
            ("the machine alone", &[MACHINE, ("/proc/self/cgroup", "0::/\n")], Some(8 << 30)),
            (
                "a container, which sees its own group as the root",
                &[MACHINE, ("/proc/self/cgroup", "0::/\n"), ("/sys/fs/cgroup/memory.max", "536870912\n")],
                Some(512 << 20),
            ),
            (
                "a container that is told the host's path",
                &[MACHINE, ("/proc/self/cgroup", "0::/docker/1a2b\n"), ("/sys/fs/cgroup/memory.max", "536870912\n")],
                Some(512 << 20),
            ),
            (
                "a service",
                &[MACHINE, SERVICE, ("/sys/fs/cgroup/system.slice/quorate.service/memory.max", "268435456\n")],
                Some(256 << 20),
            ),
            (
                "a slice with less than its service",
                &[
                    MACHINE,
                    SERVICE,
                    ("/sys/fs/cgroup/system.slice/quorate.service/memory.max", "268435456\n"),
                    ("/sys/fs/cgroup/system.slice/memory.max", "134217728\n"),
                ],
                Some(128 << 20),
            ),
            (
                "a service without a limit in a slice with one",
                &[
                    MACHINE,
                    SERVICE,
                    ("/sys/fs/cgroup/system.slice/quorate.service/memory.max", "max\n"),
                    ("/sys/fs/cgroup/system.slice/memory.max", "1073741824\n"),
                ],
                Some(1 << 30),
            ),
            (
                "a limit above the machine's memory",
                &[MACHINE, SERVICE, ("/sys/fs/cgroup/system.slice/quorate.service/memory.max", "68719476736\n")],
                Some(8 << 30),
            ),
            (
                "version 1, whose root says that there is no limit",
                &[
                    MACHINE,
                    ("/proc/self/cgroup", "5:cpu,cpuacct:/a\n4:memory:/system.slice/quorate.service\n0::/b\n"),
                    ("/sys/fs/cgroup/memory/system.slice/quorate.service/memory.limit_in_bytes", "268435456\n"),
                    ("/sys/fs/cgroup/memory/memory.limit_in_bytes", "9223372036854771712\n"),
                ],
                Some(256 << 20),
            ),
        ];
        for (what, files, expected) in cases {
            let read = |path: &str| files.iter().find(|(name, _)| *name == path).map(|(_, text)| (*text).to_string());
            assert_eq!(memory(read), *expected, "{what}");
        }
    }
}
