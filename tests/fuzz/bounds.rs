//! Bounds on the memory and CPU time of a fuzz target, relative to the length of its input.
// Counting allocations needs a custom allocator, whose methods are unsafe.
#![allow(unsafe_code)]

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;
use std::time::Duration;

use nix::time::{ClockId, clock_gettime};

struct Counting;

#[global_allocator]
static COUNTING: Counting = Counting;

thread_local! {
    static NOW: Cell<isize> = const { Cell::new(0) };
    static PEAK: Cell<isize> = const { Cell::new(0) };
}

fn count(change: isize) {
    // The counters may already be destroyed while a thread exits.
    let _ = NOW.try_with(|now| {
        now.set(now.get() + change);
        let _ = PEAK.try_with(|peak| peak.set(peak.get().max(now.get())));
    });
}

fn size(layout: &Layout) -> isize {
    layout.size().cast_signed()
}

// SAFETY: every call is forwarded unchanged to the system allocator. Counting neither allocates nor
// accesses the allocated memory.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        count(size(&layout));
        // SAFETY: the caller upholds the contract of `GlobalAlloc::alloc`.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, memory: *mut u8, layout: Layout) {
        count(-size(&layout));
        // SAFETY: the memory was allocated by the system allocator, through the methods of this
        // impl.
        unsafe { System.dealloc(memory, layout) }
    }

    unsafe fn realloc(&self, memory: *mut u8, layout: Layout, length: usize) -> *mut u8 {
        count(length.cast_signed() - size(&layout));
        // SAFETY: as in `dealloc`; the caller upholds the contract of `GlobalAlloc::realloc`.
        unsafe { System.realloc(memory, layout, length) }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        count(size(&layout));
        // SAFETY: the caller upholds the contract of `GlobalAlloc::alloc_zeroed`.
        unsafe { System.alloc_zeroed(layout) }
    }
}

fn cpu_time() -> Duration {
    clock_gettime(ClockId::CLOCK_THREAD_CPUTIME_ID)
        .map(Duration::from)
        .unwrap()
}

/// Returns the memory limit in bytes for an input of `length` bytes. A list of n nodes may become a
/// matrix of n² cells, up to the maximum size of a matrix.
fn memory_for(length: usize) -> usize {
    let nodes = (length / 8).min(8_192);
    (4 << 20) + 400 * length + 40 * nodes * nodes
}

/// Returns the CPU time limit for an input of `length` bytes: ample for a debug build on a busy
/// machine, but too little for a quadratic algorithm.
fn time_for(length: usize) -> Duration {
    Duration::from_secs(3) + Duration::from_micros(60) * u32::try_from(length).unwrap_or(u32::MAX)
}

/// Runs `work`, and returns its CPU time. Panics if it exceeds the limits for an input of `length`
/// bytes.
pub(crate) fn within(length: usize, work: impl FnOnce()) -> Duration {
    let (before, start) = (NOW.get(), cpu_time());
    PEAK.set(before);
    work();
    let took = cpu_time().saturating_sub(start);
    let memory = usize::try_from(PEAK.get() - before).unwrap_or(0);
    assert!(
        memory <= memory_for(length),
        "{length} bytes took {memory} bytes of memory"
    );
    assert!(
        took <= time_for(length),
        "{length} bytes took {took:?} of processor time"
    );
    took
}
