//! Runs the command of `longhaul lab run` beside its lab, within a time limit.

use std::ffi::{OsStr, OsString};
use std::io;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::Path;
use std::process::{Command, ExitStatus};
use std::time::{Duration, Instant};

use nix::sys::signal::{SigHandler, Signal, kill, signal};
use nix::unistd::Pid;

use super::{SignalQueue, SupervisionError};
use longhaul_agent::process_control::ProcessHandle;
use longhaul_core::child::{Start, die_with_parent, unblocked};
use longhaul_core::units::Span;
use longhaul_testbed::enclosing_job::LAB_VARIABLE;

/// Environment variable that tells the command where to write its results.
const RESULTS_VARIABLE: &str = "LONGHAUL_RESULTS";

/// Exit code when the time limit is exceeded, the same as that of `timeout(1)`.
const TIMED_OUT: u8 = 124;

#[derive(Debug)]
pub struct LabCommandOptions<'a> {
    pub program: &'a OsStr,
    pub arguments: &'a [OsString],
    /// Name of the lab that the command's own calls of `longhaul` select.
    pub lab: &'a str,
    /// Absolute path of the folder for the command's results.
    pub results: &'a Path,
    pub timeout: Option<Span>,
    /// This process runs in virtual time.
    pub is_virtual: bool,
}

/// The way in which a command ended.
#[derive(Debug)]
pub enum CommandOutcome {
    Exited(ExitStatus),
    NotStarted(io::Error),
    /// The command was killed after this time.
    TimedOut(Span),
}

impl CommandOutcome {
    /// Returns the exit code that a shell or `timeout(1)` would give.
    pub fn exit_code(&self) -> u8 {
        match self {
            Self::Exited(status) => {
                let code = status
                    .code()
                    .or_else(|| status.signal().map(|signal| 128 + signal));
                code.and_then(|code| u8::try_from(code).ok()).unwrap_or(2)
            }
            Self::NotStarted(error) if error.kind() == io::ErrorKind::NotFound => 127,
            Self::NotStarted(_) => 126,
            Self::TimedOut(_) => TIMED_OUT,
        }
    }
}

/// Runs a command and forwards termination signals to it. The signals stay blocked afterwards, so
/// that they cannot interrupt the removal of the lab.
pub fn run_command(options: &LabCommandOptions<'_>) -> Result<CommandOutcome, SupervisionError> {
    let signals = SignalQueue::take()?;
    let mut command = Command::new(options.program);
    command
        .args(options.arguments)
        .env(LAB_VARIABLE, options.lab)
        .env(RESULTS_VARIABLE, options.results);
    prepare(unblocked(&mut command));
    let mut child = match command.start_private() {
        Ok(child) => child,
        Err(error) => return Ok(CommandOutcome::NotStarted(error)),
    };
    let process = ProcessHandle::open(Pid::from_raw(child.id().cast_signed()))?;
    let start = Instant::now();
    // No signals arrive in virtual time, where frequent polling would only cost real time.
    let tick = if options.is_virtual {
        Duration::from_secs(3_600)
    } else {
        Duration::from_millis(100)
    };
    let limit = options.timeout.map_or(Duration::MAX, Span::as_duration);
    while !process.ends_within(limit.saturating_sub(start.elapsed()).min(tick)) {
        if let Some(timeout) = options.timeout
            && start.elapsed() >= limit
        {
            child.stop();
            return Ok(CommandOutcome::TimedOut(timeout));
        }
        if let Some(signal) = signals.wait(Duration::ZERO) {
            kill(process.pid(), Signal::try_from(i32::from(signal))?)?;
        }
    }
    Ok(CommandOutcome::Exited(child.wait()?))
}

/// Configures the child to handle Ctrl-C as usual. The child gets `SIGTERM` if this process dies,
/// since it would be unreachable afterwards.
#[allow(unsafe_code)] // `pre_exec` runs between fork and exec.
fn prepare(command: &mut Command) {
    die_with_parent(command, Signal::SIGTERM);
    // SAFETY: the closure only makes system calls, which are allowed between fork and exec.
    unsafe {
        command.pre_exec(|| {
            for terminal in [Signal::SIGINT, Signal::SIGQUIT] {
                signal(terminal, SigHandler::SigDfl)?;
            }
            Ok(())
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exit_codes_are_those_of_a_shell() {
        let outcomes = [
            CommandOutcome::Exited(ExitStatus::from_raw(3 << 8)),
            CommandOutcome::Exited(ExitStatus::from_raw(libc::SIGKILL)),
            CommandOutcome::NotStarted(io::ErrorKind::NotFound.into()),
            CommandOutcome::NotStarted(io::ErrorKind::PermissionDenied.into()),
            CommandOutcome::TimedOut(Span::from_secs(1)),
        ];
        assert_eq!(
            outcomes.map(|outcome| outcome.exit_code()),
            [3, 137, 127, 126, 124]
        );
    }
}
