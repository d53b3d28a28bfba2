//! Detects a kernel whose clock cannot advance.
//!
//! Nothing interrupts a program in virtual time. A program that waits for a flag in memory never
//! enters the kernel again, and so the thread that would set the flag never runs. From outside, the
//! kernel then sleeps while the host's process for that program runs. A signal to that process
//! makes the kernel put the program to sleep for a moment.

use std::io::Write;
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::UmlError;

use longhaul_core::processes::{self};
use longhaul_core::terminal;

/// CPU time that a program may use between two system calls, in ticks of 10 ms.
const MAX_COMPUTING_TICKS: u64 = 1_000;
/// CPU time that an already interrupted program may use between two system calls, in ticks of 10
/// ms.
const MAX_TICKS_AGAIN: u64 = 2;
const MAX_INTERRUPTIONS: u32 = 1_000;

/// Maximum number of consecutive checks in which neither the kernel nor any of its programs has
/// run.
const MAX_IDLE_CHECKS: u32 = 6_000;

/// How long the kernel must have slept before the watchdog lists its processes.
const SUSPICIOUS: Duration = Duration::from_secs(1);

pub(crate) struct ClockWatchdog {
    kernel: Pid,
    /// The kernel process's context switch counts, and the time at which they last changed.
    switches: (Option<u64>, Instant),
    /// The process that has been running since the last context switch, with its CPU time when it
    /// was first seen.
    suspect: Option<(Pid, u64)>,
    interrupted: Option<Pid>,
    interruptions: u32,
    idle_checks: u32,
}

impl ClockWatchdog {
    pub(crate) fn new(kernel: Pid) -> Self {
        Self {
            kernel,
            switches: (None, Instant::now()),
            suspect: None,
            interrupted: None,
            interruptions: 0,
            idle_checks: 0,
        }
    }

    /// Checks the kernel, and interrupts a spinning program. Call this a few dozen times per
    /// second. `spinner` returns the name of the program that was interrupted last.
    pub(crate) fn check(&mut self, spinner: impl FnOnce() -> String) -> Result<(), UmlError> {
        let status = processes::status(self.kernel);
        let switches = status.as_ref().and_then(|status| {
            Some(status.voluntary_ctxt_switches? + status.nonvoluntary_ctxt_switches?)
        });
        if switches != self.switches.0 || status.is_none_or(|status| status.state.starts_with('R'))
        {
            self.switches = (switches, Instant::now());
            self.suspect = None;
            self.idle_checks = 0;
            return Ok(());
        }
        let Some((process, ticks)) = self.running_program() else {
            self.idle_checks += 1;
            return if self.idle_checks > MAX_IDLE_CHECKS {
                Err(UmlError::Stalled)
            } else {
                Ok(())
            };
        };
        let (_, since) = *self.suspect.insert(
            self.suspect
                .filter(|(known, _)| *known == process)
                .unwrap_or((process, ticks)),
        );
        let allowed = if self.interrupted == Some(process) {
            MAX_TICKS_AGAIN
        } else {
            MAX_COMPUTING_TICKS
        };
        if ticks.saturating_sub(since) >= allowed {
            self.interruptions += 1;
            if self.interruptions > MAX_INTERRUPTIONS {
                return Err(UmlError::Spinning(spinner()));
            }
            // By the second interruption, the kernel has logged the name.
            if self.interruptions == 2 {
                let _ = writeln!(
                    terminal::errors(),
                    "warning: {}",
                    UmlError::Spinning(spinner())
                );
            }
            self.interrupted = Some(process);
            // The process may have just exited.
            let _ = kill(process, Signal::SIGALRM);
        }
        Ok(())
    }

    fn running_program(&self) -> Option<(Pid, u64)> {
        let known = [self.suspect.map(|(process, _)| process), self.interrupted];
        if let Some(found) = known
            .into_iter()
            .flatten()
            .find_map(|process| self.if_running(process))
        {
            return Some(found);
        }
        if self.switches.1.elapsed() < SUSPICIOUS {
            return None;
        }
        processes::all().find_map(|process| self.if_running(process))
    }

    /// Returns `process` with its CPU time in ticks if it is a running program of this kernel.
    fn if_running(&self, process: Pid) -> Option<(Pid, u64)> {
        let stat = processes::stat(process)?;
        let is_running = stat.state == 'R' && stat.ppid == self.kernel.as_raw();
        is_running.then_some((process, stat.utime + stat.stime))
    }
}
