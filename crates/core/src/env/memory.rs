//! What the allocator keeps of freed memory, and what only the start needed, goes back to the system.

use std::ffi::CString;
use std::ptr;
use std::time::Duration;

/// Sets how long the allocator keeps freed memory, in case it is asked for more: by itself ten seconds. False when it refuses.
#[expect(unsafe_code, reason = "calls of the allocator's that read a name and a number")]
pub fn keep_freed_for(time: Duration) -> bool {
    let mut ms = libc::ssize_t::try_from(time.as_millis()).unwrap_or(libc::ssize_t::MAX);
    let mut set = |name: String| {
        let Ok(name) = CString::new(name) else { return false };
        // SAFETY: each of these names takes a number of this size.
        0 == unsafe {
            tikv_jemalloc_sys::mallctl(name.as_ptr(), ptr::null_mut(), ptr::null_mut(), (&raw mut ms).cast(), size_of_val(&ms))
        }
    };
    // For arenas to come, and for those that there are: threads have begun. The first is always there.
    let is_set = set("arenas.dirty_decay_ms".into()) && set("arena.0.dirty_decay_ms".into());
    (1..ARENAS).for_each(|arena| {
        set(format!("arena.{arena}.dirty_decay_ms"));
    });
    is_set
}

/// Arenas of the allocator, as `scripts/jemalloc.sh` builds it.
const ARENAS: usize = 4;

/// Gives freed memory back to the system at once. By itself the allocator keeps it for some seconds, in case it is asked for more;
/// what a start needed is not asked for again. False when the allocator refuses.
#[expect(unsafe_code, reason = "one call of the allocator's that reads a name and neither takes nor gives a value")]
pub fn give_back() -> bool {
    // 4096 stands for all arenas.
    let command = c"arena.4096.purge".as_ptr();
    0 == unsafe { tikv_jemalloc_sys::mallctl(command, ptr::null_mut(), ptr::null_mut(), ptr::null_mut(), 0) }
}

/// Turns off the allocator's cache for the calling thread, and returns whether it was on.
///
/// The cache keeps about 1 MiB of freed memory per thread, which [`give_back`] cannot release.
#[expect(unsafe_code, reason = "one mallctl call that exchanges a bool")]
pub fn disable_thread_cache() -> bool {
    let (name, mut old, mut new, mut size) = (c"thread.tcache.enabled".as_ptr(), false, false, size_of::<bool>());
    // SAFETY: this setting is a bool, and all pointers are valid during the call.
    unsafe { tikv_jemalloc_sys::mallctl(name, (&raw mut old).cast(), &raw mut size, (&raw mut new).cast(), size_of::<bool>()) };
    old
}

/// Returns true if the process is above 75% of `limit` bytes even without the freed memory that the
/// allocator keeps. Above 62.5%, that memory is returned to the system: each arena keeps what was freed
/// in it, so a budget that threads use in turn is resident several times over.
pub fn is_nearly_full(limit: u64) -> bool {
    let exceeds = |bytes| resident().is_none_or(|resident| resident > bytes);
    exceeds(limit / 8 * 5) && {
        give_back();
        exceeds(limit / 4 * 3)
    }
}

fn resident() -> Option<u64> {
    let pages: u64 = std::fs::read_to_string("/proc/self/statm").ok()?.split_ascii_whitespace().nth(1)?.parse().ok()?;
    Some(pages * rustix::param::page_size() as u64)
}

/// Lets go of the pages of the program's files. A start runs through most of the code, of which a member at rest needs a fifth; what runs
/// again is mapped again, from the page cache. Returns the bytes that were mapped.
#[expect(unsafe_code, reason = "the kernel is told that pages are not needed, which are all read from files that do not change")]
pub fn release_program() -> usize {
    let maps = std::fs::read_to_string("/proc/self/smaps").unwrap_or_default();
    let mut released = 0;
    for Mapping { start, length, resident } in unchanged(&maps) {
        // SAFETY: the mapping is private, backed by a file and never written to, so its pages are read anew, as they were.
        if 0 == unsafe { libc::madvise(ptr::with_exposed_provenance_mut(start), length, libc::MADV_DONTNEED) } {
            released += resident;
        }
    }
    released
}

/// A range of addresses, and how many of its bytes are in memory.
#[derive(Debug, PartialEq, Eq)]
struct Mapping {
    start: usize,
    length: usize,
    resident: usize,
}

/// The private mappings of files, of `/proc/self/smaps`, that cannot be written to and of which no page was changed: by the loader, which puts
/// addresses into some, or by a debugger.
fn unchanged(smaps: &str) -> Vec<Mapping> {
    let mut found = Vec::new();
    let mut current = None;
    for line in smaps.lines() {
        let mut fields = line.split_ascii_whitespace();
        let (Some(first), Some(second)) = (fields.next(), fields.next()) else { continue };
        let kib = || second.parse::<usize>().map_or(0, |kib| kib << 10);
        match (first, &mut current) {
            ("Rss:", Some(Mapping { resident, .. })) => *resident = kib(),
            ("Anonymous:", mapping) => found.extend(mapping.take().filter(|mapping| kib() == 0 && mapping.resident > 0)),
            _ if !first.ends_with(':') => {
                let is_file = fields.nth(3).is_some_and(|path| path.starts_with('/'));
                let range = first.split_once('-').filter(|_| is_file && matches!(second, "r-xp" | "r--p"));
                current = range.and_then(|(start, end)| {
                    let [start, end] = [start, end].map(|text| usize::from_str_radix(text, 16));
                    let start = start.ok()?;
                    Some(Mapping { start, length: end.ok()?.checked_sub(start)?, resident: 0 })
                });
            }
            _ => {}
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The allocator knows the commands.
    #[test]
    fn freed_memory_can_be_given_back() {
        assert!(keep_freed_for(Duration::from_secs(10)));
        assert!(give_back());
    }

    #[test]
    fn process_is_full_only_near_its_limit() {
        assert!(is_nearly_full(1 << 20) && !is_nearly_full(1 << 40));
    }

    /// A program whose pages were let go runs on, constants and all.
    #[test]
    fn runs_on_without_its_pages() {
        assert!(release_program() > 1 << 20);
        assert_eq!(format!("{:?} {:.2}", Some("text"), 1.5), r#"Some("text") 1.50"#);
    }

    /// Only what no one has written to, nor can, is let go.
    #[test]
    fn mappings_that_may_go() {
        let smaps = "\
            1000-3000 r-xp 00001000 fe:00 17 /usr/bin/quorate\nSize: 8 kB\nRss: 8 kB\nAnonymous: 0 kB\nVmFlags: rd ex mr mw me\n\
            3000-4000 r--p 00003000 fe:00 17 /usr/bin/quorate\nRss: 4 kB\nAnonymous: 4 kB\n\
            4000-5000 rw-p 00004000 fe:00 17 /usr/bin/quorate\nRss: 4 kB\nAnonymous: 0 kB\n\
            5000-6000 r--s 00004000 fe:00 18 /shared\nRss: 4 kB\nAnonymous: 0 kB\n\
            6000-7000 r-xp 00000000 00:00 0 [vdso]\nRss: 4 kB\nAnonymous: 0 kB\n\
            7000-8000 r--p 00000000 fe:00 19 /lib/libc.so.6\nRss: 0 kB\nAnonymous: 0 kB\n";
        assert_eq!(unchanged(smaps), [Mapping { start: 0x1000, length: 0x2000, resident: 0x2000 }]);
        assert_eq!(unchanged("not what it was\n\n-: -\n"), []);
    }
}
