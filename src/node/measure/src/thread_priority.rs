//! Lowers the scheduling priority of the calling thread.
#![allow(unsafe_code)] // The niceness of a single thread has no safe wrapper.

/// The highest nice value. A thread with this value still gets some CPU time.
const MAX_NICE: libc::c_int = 19;

pub(super) fn give_way() {
    // SAFETY: takes no pointers. On Linux, ID 0 is the calling thread, and lowering a priority
    // needs no privilege.
    unsafe { libc::setpriority(libc::PRIO_PROCESS, 0, MAX_NICE) };
}
