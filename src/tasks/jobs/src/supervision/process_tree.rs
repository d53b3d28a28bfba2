//! Runs a command so that none of its processes survives if longhaul is interrupted or killed.
//!
//! An intermediate process between longhaul and the command adopts the command's orphans. A
//! separate process group would not work: the command would lose access to the terminal, and
//! processes can leave the group.

use std::ffi::OsString;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::sys::prctl;
use nix::sys::signal::{Signal, kill};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::{Pid, getpid, getppid, getsid};

use super::{SignalQueue, SupervisionError};
use longhaul_agent::process_control::set_name;
use longhaul_core::child::{Start, unblocked};
use longhaul_core::processes::descendants;
use longhaul_testbed::enclosing_job::PROCESS_NAME;

/// Hidden subcommand that runs the intermediate process.
pub const COMMAND: &str = "run-tree";

const TICK: Duration = Duration::from_millis(20);

/// Grace period for processes to exit after a termination signal.
const GRACE: Duration = Duration::from_secs(20);

/// Time after which to stop waiting for processes that cannot be killed, such as those of another
/// user.
const TIMEOUT: Duration = Duration::from_secs(25);

/// Returns a command that runs `args` under the intermediate process. It forwards signals to all
/// descendants, and exits with the exit code of `args` or 128 plus the fatal signal.
pub fn command(args: &[OsString]) -> Command {
    let mut command = Command::new("/proc/self/exe");
    unblocked(&mut command)
        .arg0("longhaul")
        .args([COMMAND, &getpid().to_string()])
        .args(args);
    command
}

/// Entry point of the intermediate process. The arguments are its parent's PID and the command.
/// Returns the exit code.
pub fn main(arguments: &[OsString]) -> Result<u8, SupervisionError> {
    set_name(PROCESS_NAME);
    let [parent, program, args @ ..] = arguments else {
        return Err(SupervisionError::MissingArguments);
    };
    let parent = Pid::from_raw(parent.to_string_lossy().parse()?);
    let signals = SignalQueue::take()?;
    prctl::set_child_subreaper(true).map_err(SupervisionError::Subreaper)?;
    let started = unblocked(Command::new(program).args(args)).start_private();
    let child = started.map_err(|source| SupervisionError::Spawn {
        program: program.clone(),
        source,
    })?;
    let child = Pid::from_raw(child.id().cast_signed());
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
        let state = TreeState {
            has_exited: code.is_some(),
            has_just_exited: exit.is_some(),
            has_children,
            waited,
        };
        match state.action() {
            TreeAction::Wait => {}
            TreeAction::Send(signal) => signal_all(signal),
            TreeAction::Exit => {
                end_background_jobs();
                return Ok(code.and_then(|code| u8::try_from(code).ok()).unwrap_or(2));
            }
        }
    }
}

/// The state of the command and its descendants after a tick.
#[derive(Debug, Clone, Copy)]
struct TreeState {
    has_exited: bool,
    /// The command was reaped in this tick.
    has_just_exited: bool,
    has_children: bool,
    /// Time since the first termination signal, if one has arrived.
    waited: Option<Duration>,
}

#[derive(Debug, PartialEq, Eq)]
enum TreeAction {
    Wait,
    /// Send a signal to all descendants.
    Send(Signal),
    Exit,
}

impl TreeState {
    fn action(self) -> TreeAction {
        match self.waited {
            None if !self.has_exited => TreeAction::Wait,
            Some(waited) if self.has_children && waited < TIMEOUT => {
                if waited > GRACE {
                    TreeAction::Send(Signal::SIGKILL)
                } else if self.has_just_exited {
                    // Background jobs of a shell ignore SIGINT.
                    TreeAction::Send(Signal::SIGTERM)
                } else {
                    TreeAction::Wait
                }
            }
            _ => TreeAction::Exit,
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

#[cfg(test)]
mod tests {
    use super::*;

    const RUNNING: TreeState = TreeState {
        has_exited: false,
        has_just_exited: false,
        has_children: true,
        waited: None,
    };

    #[test]
    fn exits_with_an_uninterrupted_command() {
        assert_eq!(RUNNING.action(), TreeAction::Wait);
        let exited = TreeState {
            has_exited: true,
            has_just_exited: true,
            ..RUNNING
        };
        assert_eq!(exited.action(), TreeAction::Exit);
    }

    #[test]
    fn kills_after_the_grace_period_and_then_gives_up() {
        let actions = [GRACE, GRACE + TICK, TIMEOUT].map(|waited| {
            TreeState {
                waited: Some(waited),
                ..RUNNING
            }
            .action()
        });
        assert_eq!(
            actions,
            [
                TreeAction::Wait,
                TreeAction::Send(Signal::SIGKILL),
                TreeAction::Exit
            ]
        );
    }

    #[test]
    fn terminates_the_orphans_of_an_interrupted_command_once() {
        let mut state = TreeState {
            has_exited: true,
            has_just_exited: true,
            waited: Some(TICK),
            ..RUNNING
        };
        assert_eq!(state.action(), TreeAction::Send(Signal::SIGTERM));
        state.has_just_exited = false;
        assert_eq!(state.action(), TreeAction::Wait);
        state.has_children = false;
        assert_eq!(state.action(), TreeAction::Exit);
    }
}
