//! Measures heap use per thread. Without a sanitizer, libFuzzer cannot see allocations.
#![allow(unsafe_code)]

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;

thread_local! {
    // Signed, because a thread may free memory that another thread allocated.
    static LIVE_BYTES: Cell<isize> = const { Cell::new(0) };
    static PEAK_BYTES: Cell<isize> = const { Cell::new(0) };
}

struct CountingAllocator;

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

fn count(bytes: isize) {
    let live = LIVE_BYTES.get().wrapping_add(bytes);
    LIVE_BYTES.set(live);
    PEAK_BYTES.set(PEAK_BYTES.get().max(live));
}

// SAFETY: Every method passes its arguments unchanged to the system allocator, and `count` neither
// allocates nor panics.
unsafe impl GlobalAlloc for CountingAllocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        count(layout.size() as isize);
        unsafe { System.alloc(layout) }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        count(layout.size() as isize);
        unsafe { System.alloc_zeroed(layout) }
    }

    unsafe fn realloc(&self, pointer: *mut u8, layout: Layout, new_size: usize) -> *mut u8 {
        count(new_size as isize - layout.size() as isize);
        unsafe { System.realloc(pointer, layout, new_size) }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        count(-(layout.size() as isize));
        unsafe { System.dealloc(pointer, layout) }
    }
}

/// Returns the bytes that this thread has allocated minus those that it has freed.
pub fn live_bytes() -> isize {
    LIVE_BYTES.get()
}

/// Runs `work` and panics if this thread's heap use grew by more than `max_bytes` at any time.
#[track_caller]
pub fn bounded<T>(max_bytes: usize, work: impl FnOnce() -> T) -> T {
    let before = LIVE_BYTES.get();
    let outer_peak = PEAK_BYTES.replace(before);
    let result = work();
    let peak = PEAK_BYTES.replace(outer_peak.max(PEAK_BYTES.get()));
    let used = peak.abs_diff(before);
    assert!(used <= max_bytes, "the parser allocated {used} bytes; the limit is {max_bytes}");
    result
}

#[test]
#[should_panic(expected = "allocated 2000 bytes")]
fn freed_allocation_counts_towards_the_limit() {
    bounded(1999, || drop(std::hint::black_box(vec![0u8; 2000])));
}
