//! Gives the threads that carry packets precedence over the programs that send them.
//!
//! A niceness counts only within one scheduling group, that is, a cgroup or a session's autogroup.
//! The real-time class counts across groups, and changes no other thread, so it is tried first.
#![allow(unsafe_code)] // A thread's policy, niceness and timer slack have no safe wrapper.

mod starvation;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, Thread};

use serde::{Deserialize, Serialize};

use self::starvation::{Action, PAUSE, StarvationDetector};
use crate::monotonic_time::MonotonicTime;
use longhaul_core::units::Span;

const BEST_NICENESS: i32 = -20;
/// The shortest time slice that the Linux scheduler grants.
const SLICE: Span = Span::from_micros(100);
/// Longest time that a pause waits for other lines to pause too, and the interval of its checks.
const MAX_PAUSE_DELAY: Span = Span::from_millis(2);
const PAUSE_POLL: Span = Span::from_micros(100);
/// The lowest real-time priority, which leaves the kernel's interrupt threads and audio ahead.
const REAL_TIME_PRIORITY: u32 = 1;
/// `SCHED_FLAG_RESET_ON_FORK`: threads and processes that this thread starts are ordinary ones.
const RESET_ON_FORK: u64 = 1;

/// The precedence that a delay line has over other threads.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CpuPriority {
    /// None, for lack of privileges.
    Normal,
    /// A negative niceness, which counts only within the line's scheduling group.
    Raised,
    /// The real-time class, which runs before all ordinary threads.
    RealTime,
}

impl CpuPriority {
    /// Returns the priority that a line of this process would get.
    pub fn available() -> Self {
        thread::spawn(|| PriorityGuard::acquire().priority)
            .join()
            .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    }
}

/// The raised priority of the current thread, with the means to keep it from starving others.
#[derive(Debug)]
pub struct PriorityGuard {
    pub(crate) priority: CpuPriority,
    pub(crate) niceness: i32,
    detector: StarvationDetector,
    /// Started on first use, as most lines of a large lab stay idle.
    canary: Option<Canary>,
}

impl PriorityGuard {
    /// Raises the calling thread's priority as far as permitted.
    pub fn acquire() -> Self {
        let niceness = raise_priority();
        let priority = if set_policy(Policy::RealTime) {
            CpuPriority::RealTime
        } else if niceness < 0 {
            CpuPriority::Raised
        } else {
            CpuPriority::Normal
        };
        Self {
            priority,
            niceness,
            detector: StarvationDetector::default(),
            canary: None,
        }
    }

    /// Makes short pauses while ordinary threads get no CPU time. A thread that
    /// may stay busy must call this between its batches of work.
    ///
    /// The kernel's own limit for real-time threads can be disabled, and leaves others only 5 %.
    pub(crate) fn prevent_starvation(&mut self, now: MonotonicTime) {
        if self.priority != CpuPriority::RealTime {
            return;
        }
        let is_waiting = self.canary.as_ref().is_some_and(Canary::is_waiting);
        match self.detector.update(now, is_waiting) {
            None => {}
            Some(Action::WakeCanary) => self.canary.get_or_insert_with(Canary::start).wake(),
            Some(Action::Pause) => self.canary.get_or_insert_with(Canary::start).make_room(),
        }
    }

    /// Lets other lines that wait for this CPU run. They would otherwise wait for the end of this
    /// thread's real-time slice, which lasts 100 ms.
    pub(crate) fn yield_to_other_lines(&self) {
        if self.priority == CpuPriority::RealTime {
            thread::yield_now();
        }
    }
}

/// An ordinary thread that only shows whether such threads still run.
#[derive(Debug)]
struct Canary {
    /// `None` if it could not be started. It then never answers, which errs on the safe side.
    thread: Option<Thread>,
    state: Arc<CanaryState>,
}

#[derive(Debug, Default)]
struct CanaryState {
    is_waiting: AtomicBool,
    is_stopped: AtomicBool,
}

impl Canary {
    fn start() -> Self {
        let state = Arc::<CanaryState>::default();
        let shared = Arc::clone(&state);
        let builder = thread::Builder::new().name("lh-canary".to_owned());
        let spawned = builder.spawn(move || {
            // Busy ordinary programs must not look like starvation.
            raise_priority();
            while !shared.is_stopped.load(Ordering::Relaxed) {
                shared.is_waiting.store(false, Ordering::Relaxed);
                thread::park();
            }
        });
        Self {
            thread: spawned.ok().map(|handle| handle.thread().clone()),
            state,
        }
    }

    fn wake(&self) {
        self.state.is_waiting.store(true, Ordering::Relaxed);
        if let Some(thread) = &self.thread {
            thread.unpark();
        }
    }

    /// Sleeps until the canary has run, and then for a pause.
    fn make_room(&self) {
        self.wake();
        for _ in 0..MAX_PAUSE_DELAY.as_nanos() / PAUSE_POLL.as_nanos() {
            thread::sleep(PAUSE_POLL.as_duration());
            if !self.is_waiting() {
                break;
            }
        }
        thread::sleep(PAUSE.as_duration().saturating_sub(PAUSE_POLL.as_duration()));
    }

    /// Returns `true` if the thread has not run since it was last woken.
    fn is_waiting(&self) -> bool {
        self.state.is_waiting.load(Ordering::Relaxed)
    }
}

impl Drop for Canary {
    fn drop(&mut self) {
        self.state.is_stopped.store(true, Ordering::Relaxed);
        self.wake();
    }
}

/// Lowers the calling thread's niceness as far as permitted. Returns the resulting niceness.
pub fn raise_priority() -> i32 {
    // SAFETY: the call takes no pointers. The timer slack of one nanosecond only affects the
    // calling thread.
    unsafe { libc::prctl(libc::PR_SET_TIMERSLACK, 1) };
    // SAFETY: the calls take no pointers. On Linux, process ID 0 refers to the calling thread.
    let niceness = unsafe {
        libc::setpriority(libc::PRIO_PROCESS, 0, BEST_NICENESS);
        libc::getpriority(libc::PRIO_PROCESS, 0)
    };
    // At the default niceness, short slices make late packets even later.
    if niceness < 0 {
        set_policy(Policy::Ordinary(niceness));
    }
    niceness
}

#[derive(Debug, Clone, Copy)]
enum Policy {
    /// The default class with this niceness, and with short time slices, so that the thread runs
    /// soon after waking. Kernels before 6.12 ignore the slice.
    Ordinary(i32),
    RealTime,
}

/// `struct sched_attr` as of Linux 3.14.
#[repr(C)]
#[derive(Default)]
struct SchedAttr {
    size: u32,
    policy: i32,
    flags: u64,
    nice: i32,
    priority: u32,
    runtime: u64,
    deadline: u64,
    period: u64,
}

/// Sets the calling thread's policy. Returns `false` if the kernel refuses it.
fn set_policy(policy: Policy) -> bool {
    let mut attributes = SchedAttr {
        size: u32::try_from(size_of::<SchedAttr>()).unwrap_or(0),
        // Also for the default class, as clearing this flag needs privileges.
        flags: RESET_ON_FORK,
        ..SchedAttr::default()
    };
    match policy {
        Policy::Ordinary(niceness) => {
            attributes.policy = libc::SCHED_OTHER;
            attributes.nice = niceness;
            attributes.runtime = SLICE.as_nanos();
        }
        Policy::RealTime => {
            attributes.policy = libc::SCHED_RR;
            attributes.priority = REAL_TIME_PRIORITY;
        }
    }
    // SAFETY: the structure's size field matches its real size, and the kernel only reads it. On
    // failure the thread is unchanged.
    unsafe { libc::syscall(libc::SYS_sched_setattr, 0, &raw const attributes, 0) == 0 }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use nix::sched::{CpuSet, sched_getcpu, sched_setaffinity};
    use nix::unistd::Pid;

    use super::*;

    fn is_real_time() -> bool {
        let stat = std::fs::read_to_string("/proc/thread-self/stat").unwrap();
        // The policy is the 39th field after the name.
        stat.rsplit_once(") ").unwrap().1.split(' ').nth(38) == Some("2")
    }

    #[test]
    fn thread_that_starves_its_cpu_makes_room_and_stays_real_time() {
        let test = thread::spawn(|| {
            // The canary inherits this CPU.
            let mut cpus = CpuSet::new();
            cpus.set(sched_getcpu().unwrap()).unwrap();
            sched_setaffinity(Pid::from_raw(0), &cpus).unwrap();
            let mut guard = PriorityGuard::acquire();
            let is_permitted = guard.priority == CpuPriority::RealTime;
            assert_eq!(is_real_time(), is_permitted);
            assert!(!thread::spawn(is_real_time).join().unwrap());

            // Only a real-time thread has a canary. It is woken at the second step.
            let mut waits: Vec<bool> = (0..100)
                .map(|step| {
                    guard.prevent_starvation(MonotonicTime::from_nanos(step * 100_000_000));
                    assert_eq!(is_real_time(), is_permitted);
                    guard.canary.as_ref().is_some_and(Canary::is_waiting)
                })
                .collect();
            waits.dedup();
            let expected: &[bool] = if is_permitted {
                &[false, true, false]
            } else {
                &[false]
            };
            assert!(waits.starts_with(expected), "{waits:?}");
        });
        test.join().unwrap();
    }
}
