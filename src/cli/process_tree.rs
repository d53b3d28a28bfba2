//! Runs a command so that none of its processes survives if longhaul is interrupted or killed.
//!
//! An intermediate process between longhaul and the command adopts the command's orphans. A
//! separate process group would not work: the command would lose access to the terminal, and
//! processes can leave the group.

use std::ffi::OsString;
use std::os::unix::process::CommandExt;
use std::process::{Command, ExitCode};
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use nix::errno::Errno;
use nix::sys::prctl;
use nix::sys::signal::{Signal, kill};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::{Pid, getpid, getppid, getsid};

use super::signal_queue::{SignalQueue, unblocked};
use longhaul_agent::process_control::set_name;
use longhaul_core::processes::descendants;
use longhaul_core::program::report;

/// Hidden subcommand that runs the intermediate process.
pub(super) const COMMAND: &str = "run-tree";

const TICK: Duration = Duration::from_millis(20);

/// Grace period for processes to exit after a termination signal.
const GRACE: Duration = Duration::from_secs(20);

/// Time after which to stop waiting for processes that cannot be killed, such as those of another
/// user.
const TIMEOUT: Duration = Duration::from_secs(25);

/// Returns a command that runs `args` under the intermediate process. It forwards signals to all
/// descendants, and exits with the exit code of `args` or 128 plus the fatal signal.
pub(super) fn command(args: &[OsString]) -> Command {
    let mut command = Command::new("/proc/self/exe");
    unblocked(&mut command)
        .arg0("longhaul")
        .args([COMMAND, &getpid().to_string()])
        .args(args);
    command
}

/// Entry point of the intermediate process. The arguments are its parent's PID and the command.
pub(super) fn main(arguments: &[OsString]) -> ExitCode {
    set_name("lh-command");
    run(arguments).map_or_else(|error| report(&error), ExitCode::from)
}

fn run(arguments: &[OsString]) -> anyhow::Result<u8> {
    let [parent, program, args @ ..] = arguments else {
        bail!("{COMMAND} needs a process ID and a command");
    };
    let parent = Pid::from_raw(parent.to_string_lossy().parse()?);
    let signals = SignalQueue::take()?;
    prctl::set_child_subreaper(true)
        .context("cannot become the subreaper of the command's processes")?;
    let started = unblocked(Command::new(program).args(args)).spawn();
    let child = started.with_context(|| format!("cannot run {}", program.display()))?;
    let child = Pid::from_raw(i32::try_from(child.id())?);
    let mut code = None;
    let mut interrupted: Option<Instant> = None;
    loop {
        let is_orphan = interrupted.is_none() && getppid() != parent;
        let signal = signals.wait(TICK).map(i32::from).map(Signal::try_from);
        if let Some(signal) = signal.transpose()?.or(is_orphan.then_some(Signal::SIGTERM)) {
            interrupted.get_or_insert_with(Instant::now);
            signal_all(signal);
        }
        let (exit, has_children) = reap(child);
        code = code.or(exit);
        let waited = interrupted.map(|since| since.elapsed());
        match waited {
            None if code.is_none() => {}
            Some(waited) if has_children && waited < TIMEOUT => {
                if waited > GRACE {
                    signal_all(Signal::SIGKILL);
                } else if exit.is_some() {
                    // Background jobs of a shell ignore SIGINT.
                    signal_all(Signal::SIGTERM);
                }
            }
            _ => {
                end_background_jobs();
                return Ok(code.and_then(|code| u8::try_from(code).ok()).unwrap_or(2));
            }
        }
    }
}

/// Reaps exited children. Returns the exit code of `child` if it was reaped, and `true` if any
/// children remain.
fn reap(child: Pid) -> (Option<i32>, bool) {
    let mut code = None;
    loop {
        match waitpid(None, Some(WaitPidFlag::WNOHANG)) {
            Ok(WaitStatus::Exited(pid, exit)) if pid == child => code = Some(exit),
            Ok(WaitStatus::Signaled(pid, signal, _)) if pid == child => {
                code = Some(128 + signal as i32);
            }
            Ok(WaitStatus::StillAlive) => return (code, true),
            Err(Errno::ECHILD) => return (code, false),
            _ => {}
        }
    }
}

/// Terminates the processes that the command left in its session. Daemons, such as container
/// monitors, have their own session and survive.
fn end_background_jobs() {
    for pid in descendants(getpid()) {
        if getsid(Some(pid)) == getsid(None) {
            let _ = kill(pid, Signal::SIGTERM);
        }
    }
}

/// Sends a signal to all descendants of this process.
fn signal_all(signal: Signal) {
    for pid in descendants(getpid()) {
        // The process may have exited in the meantime.
        let _ = kill(pid, signal);
    }
}
