//! Threads that keep CPUs from idling, and yield to any other work.
//!
//! `SCHED_IDLE` lowers a thread's priority only within its scheduling group. Against other sessions
//! and cgroups, the thread would still get a full CPU share. So the process also lowers its
//! autogroup's weight, and each thread sleeps when it finds that others need its CPU.
#![allow(unsafe_code)] // `sched_setscheduler` has no safe wrapper.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::thread::{self, Thread};
use std::time::{Duration, Instant};

use longhaul_core::log::OrLog;
use nix::sched::{CpuSet, sched_getaffinity, sched_setaffinity};
use nix::sys::resource::{UsageWho, getrusage};
use nix::unistd::Pid;

use super::keep_awake_decision::has_quota;
use crate::scheduling_group::set_session_niceness;

const WORST_NICENESS: i32 = 19;

/// Interval between checks for a CPU quota. One above the cgroup namespace shows only once it has
/// throttled this process.
const QUOTA_INTERVAL: Duration = Duration::from_millis(100);

/// A preemption of at least this length means that another thread needs the CPU.
const CONTENDED: Duration = Duration::from_millis(1);
/// The time per [`STEAL_WINDOW`] that the hypervisor may take from a CPU in long gaps. More would
/// show in the 99th percentile of the delays.
const MAX_STOLEN: Duration = Duration::from_millis(10);
const STEAL_WINDOW: Duration = Duration::from_secs(1);
/// Time for which all threads rest after that, since spinning provokes some hypervisors to pause
/// the machine.
const STEAL_PAUSE: Duration = Duration::from_secs(30);
const MAX_PAUSE: Duration = Duration::from_millis(64);

/// The PID that refers to the calling thread in scheduler system calls.
const THIS_THREAD: Pid = Pid::from_raw(0);

/// One spinning thread per CPU that this process may use. The threads run until the process exits
/// or meets a CPU quota.
pub(super) struct SpinnerThreads {
    is_active: Arc<AtomicBool>,
    threads: Vec<Thread>,
}

impl SpinnerThreads {
    /// Starts the threads, which do not spin until activated. The process must run in its own
    /// session (see `setsid(2)`).
    pub(super) fn start() -> io::Result<Self> {
        set_session_niceness(WORST_NICENESS).or_log("cannot lower the weight of the autogroup");
        let is_active = Arc::new(AtomicBool::new(false));
        let thefts = Arc::new(AtomicU32::new(0));
        let allowed = sched_getaffinity(THIS_THREAD)?;
        let mut threads = Vec::new();
        for cpu in (0..CpuSet::count()).filter(|cpu| allowed.is_set(*cpu) == Ok(true)) {
            let is_active = Arc::clone(&is_active);
            let thefts = Arc::clone(&thefts);
            let builder = thread::Builder::new().name("longhaul-awake".to_owned());
            threads.push(
                builder
                    .spawn(move || spin(cpu, &is_active, &thefts))?
                    .thread()
                    .clone(),
            );
        }
        Ok(Self { is_active, threads })
    }

    pub(super) fn is_active(&self) -> bool {
        self.is_active.load(Ordering::Relaxed)
    }

    pub(super) fn set_active(&self, is_active: bool) {
        self.is_active.store(is_active, Ordering::Relaxed);
        if is_active {
            self.threads.iter().for_each(Thread::unpark);
        }
    }
}

/// Spins on `cpu` while active. Returns under a CPU quota, and fails if the thread cannot be pinned
/// or given idle priority, or cannot read its statistics. `thefts` counts how often any thread has
/// found too much time stolen.
fn spin(cpu: usize, is_active: &AtomicBool, thefts: &AtomicU32) -> nix::Result<()> {
    let mut only = CpuSet::new();
    only.set(cpu)?;
    sched_setaffinity(THIS_THREAD, &only)?;
    let priority: libc::c_int = 0;
    // SAFETY: the kernel's `sched_param` is one integer, which is only read. The call is made
    // directly because musl's wrapper always fails.
    nix::errno::Errno::result(unsafe {
        libc::syscall(
            libc::SYS_sched_setscheduler,
            0,
            libc::SCHED_IDLE,
            &raw const priority,
        )
    })?;
    let mut backoff = SpinnerBackoff::default();
    let mut checked = Instant::now();
    let mut steal = StealMeter::default();
    let mut known_thefts = 0;
    loop {
        if thefts.load(Ordering::Relaxed) != known_thefts {
            thread::sleep(STEAL_PAUSE);
            known_thefts = thefts.load(Ordering::Relaxed);
        }
        while !is_active.load(Ordering::Relaxed) {
            thread::park();
        }
        if checked.elapsed() >= QUOTA_INTERVAL {
            if has_quota() {
                return Ok(());
            }
            checked = Instant::now();
        }
        let start = Instant::now();
        let switches = preemptions()?;
        // Yield the core to a sibling hardware thread for a few microseconds.
        for _ in 0..64 {
            std::hint::spin_loop();
        }
        thread::yield_now();
        let elapsed = start.elapsed();
        // Time stolen by the hypervisor does not indicate other work on this machine.
        let was_preempted = elapsed >= CONTENDED && preemptions()? != switches;
        if !was_preempted && steal.is_excessive_after(elapsed) {
            thefts.fetch_add(1, Ordering::Relaxed);
        }
        if let Some(pause) = backoff.next(elapsed, was_preempted) {
            thread::sleep(pause);
        }
    }
}

fn preemptions() -> nix::Result<i64> {
    Ok(getrusage(UsageWho::RUSAGE_THREAD)?.involuntary_context_switches())
}

/// Adds up the gaps in which a spinner did not run although nothing preempted it. Unlike the steal
/// time of `/proc/stat`, they need no help from the hypervisor.
#[derive(Debug, Default)]
struct StealMeter {
    observed: Duration,
    stolen: Duration,
}

impl StealMeter {
    /// Records one iteration, and returns `true` if too much time has been stolen.
    fn is_excessive_after(&mut self, elapsed: Duration) -> bool {
        self.observed += elapsed;
        if elapsed >= CONTENDED {
            self.stolen += elapsed;
        }
        let is_excessive = self.stolen > MAX_STOLEN;
        if is_excessive || self.observed >= STEAL_WINDOW {
            *self = Self::default();
        }
        is_excessive
    }
}

/// Computes how long a spinner sleeps when other threads need its CPU.
#[derive(Debug, Default)]
struct SpinnerBackoff {
    pause: Duration,
    /// How long the spinner has run since it was last preempted.
    alone: Duration,
}

impl SpinnerBackoff {
    /// Records one iteration and returns the time to sleep, if any. The sleep time doubles while
    /// other threads keep the CPU busy.
    fn next(&mut self, elapsed: Duration, was_preempted: bool) -> Option<Duration> {
        if !was_preempted {
            self.alone += elapsed;
            return None;
        }
        if std::mem::take(&mut self.alone) > MAX_PAUSE / 8 {
            self.pause = Duration::ZERO;
            return None;
        }
        self.pause = (self.pause * 2).clamp(CONTENDED, MAX_PAUSE);
        Some(self.pause)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steal_is_excessive_above_one_percent() {
        for (gap_every_ms, expected) in [(1_000, false), (400, false), (200, true)] {
            let mut meter = StealMeter::default();
            let is_excessive = (1..=100_000).any(|step| {
                let is_gap = step % (gap_every_ms * 10) == 0;
                meter.is_excessive_after(Duration::from_micros(if is_gap { 3_000 } else { 100 }))
            });
            assert_eq!(is_excessive, expected, "3 ms every {gap_every_ms} ms");
        }
        assert!(StealMeter::default().is_excessive_after(Duration::from_millis(50)));
    }

    #[test]
    fn pause_doubles_only_under_contention() {
        let millis = Duration::from_millis;
        let mut backoff = SpinnerBackoff::default();
        let pauses: Vec<_> = (0..8).map(|_| backoff.next(millis(3), true)).collect();
        assert_eq!(
            pauses,
            [1, 2, 4, 8, 16, 32, 64, 64].map(|pause| Some(millis(pause)))
        );
        assert_eq!(backoff.next(millis(20), false), None);
        assert_eq!(backoff.next(millis(3), true), None);
        assert_eq!(backoff.next(millis(3), true), Some(millis(1)));
    }
}
