//! A trial's child processes: longhaul itself as service, proxy or load generator on a node.
//!
//! They are killed on drop, and when the thread that started them exits.

use std::fs::File;
use std::io::{Read, Write};
use std::os::fd::AsFd;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{ChildStdin, ChildStdout, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use longhaul_core::child::{Child, Start};
use longhaul_core::log::OrLog;
use longhaul_core::remedy;
use longhaul_core::sanitize::short;
use longhaul_testbed::port::LaunchCommand;

/// Maximum length of the line with which a program reports that it is ready.
const MAX_LINE_LENGTH: usize = 4_096;

/// Maximum number of characters that an error message quotes from a program's last output line.
pub const MAX_QUOTED_CHARS: usize = 400;

/// Timeout for reading the rest of a partially received line.
const LINE_TIMEOUT: Duration = Duration::from_secs(1);

/// Timeout for a program to start, stop, continue or exit when an event asks it to.
pub const EVENT_TIMEOUT: Duration = Duration::from_secs(30);

/// Polling interval for the effect of an event.
pub const EVENT_TICK: Duration = Duration::from_millis(1);

/// Timeout for `--version`. A program that ignores the flag may start its normal work.
pub const VERSION_TIMEOUT: Duration = Duration::from_secs(3);
/// Maximum length of a recorded version.
const MAX_VERSION_CHARS: usize = 100;

/// A child process of a trial.
///
/// Dropping it kills and reaps the process, also if the trial ends with an error.
pub struct TrialProcess {
    name: String,
    child: Child,
    input: Option<ChildStdin>,
    output: ChildStdout,
    is_ready: bool,
    errors: PathBuf,
    /// True if the program runs on another machine, with its standard input forwarded.
    is_remote: bool,
    /// Marker line that precedes a remote program's own output.
    mark: Option<&'static str>,
}

/// Input line that asks a remote program to shut down gracefully.
const FINISH: &str = "finish";

impl TrialProcess {
    /// Starts a program in `folder`, and redirects its standard error to a file there.
    pub(super) fn start(
        name: &str,
        launch_command: LaunchCommand,
        folder: &Path,
    ) -> anyhow::Result<Self> {
        let _span = tracing::debug_span!("program", name).entered();
        let errors = folder.join(format!("{name}.err"));
        let file = File::create(&errors)
            .map_err(remedy::writing)
            .with_context(|| format!("cannot write {}", errors.display()))?;
        let (mut command, is_remote, mark) = match launch_command {
            LaunchCommand::Local(command) => (command, false, None),
            LaunchCommand::Remote(command, mark) => (command, true, mark),
        };
        command
            .current_dir(folder)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::from(file));
        // Use a separate process group, so that Ctrl-C reaches only the parent, which then shuts
        // the program down.
        command.process_group(0);
        let mut child = command
            .start()
            .with_context(|| format!("cannot start {name}"))?;
        let input = child.stdin.take();
        let output = child
            .stdout
            .take()
            .with_context(|| format!("cannot read the output of {name}"))?;
        Ok(Self {
            name: name.to_owned(),
            child,
            input,
            output,
            is_ready: false,
            errors,
            is_remote,
            mark,
        })
    }

    /// Waits until the program reports that it is ready, unless it already has.
    pub fn ready(&mut self, deadline: Instant) -> anyhow::Result<()> {
        if self.is_ready {
            return Ok(());
        }
        let mut line = Vec::new();
        while self.mark.is_some() || !line.ends_with(b"\n") {
            if line.ends_with(b"\n") {
                self.mark = self
                    .mark
                    .filter(|mark| line.trim_ascii_end() != mark.as_bytes());
                line.clear();
                continue;
            }
            let left = deadline.saturating_duration_since(Instant::now());
            let timeout = PollTimeout::try_from(left).unwrap_or(PollTimeout::MAX);
            let mut fds = [PollFd::new(self.output.as_fd(), PollFlags::POLLIN)];
            if left.is_zero() || poll(&mut fds, timeout) == Ok(0) {
                bail!("{} did not become ready in time", self.name);
            }
            let mut byte = [0];
            match self.output.read(&mut byte) {
                Ok(1) if line.len() < MAX_LINE_LENGTH => line.push(byte[0]),
                _ => return Err(self.error_with_stderr("did not start")),
            }
        }
        self.is_ready = true;
        Ok(())
    }

    /// Returns `true` if the program has reported readiness, without waiting for it.
    pub fn is_ready(&mut self) -> anyhow::Result<bool> {
        let mut fds = [PollFd::new(self.output.as_fd(), PollFlags::POLLIN)];
        if !self.is_ready && poll(&mut fds, PollTimeout::ZERO)? > 0 {
            // The rest of the line follows immediately.
            self.ready(Instant::now() + LINE_TIMEOUT)?;
        }
        Ok(self.is_ready)
    }

    /// Appends the program's pending output to `output`, without waiting for more.
    pub fn read_pending(&mut self, output: &mut Vec<u8>) -> anyhow::Result<()> {
        let mut fds = [PollFd::new(self.output.as_fd(), PollFlags::POLLIN)];
        if poll(&mut fds, PollTimeout::ZERO)? > 0 {
            let mut bytes = [0; MAX_LINE_LENGTH];
            let length = self.output.read(&mut bytes)?;
            output.extend(&bytes[..length]);
        }
        Ok(())
    }

    /// Writes a line to the program. A local program's standard input is then closed.
    pub(super) fn tell(&mut self, line: &str) -> anyhow::Result<()> {
        let written = self.input.as_mut().map(|input| writeln!(input, "{line}"));
        if !self.is_remote {
            self.input = None;
        }
        match written {
            Some(Ok(())) => Ok(()),
            _ => Err(self.error_with_stderr("stopped reading its input")),
        }
    }

    /// Returns the exit code if the program has exited. Fails if a signal killed it.
    pub fn ended(&mut self) -> anyhow::Result<Option<i32>> {
        match self
            .child
            .try_wait()
            .with_context(|| format!("cannot check whether {} is running", self.name))?
        {
            None => Ok(None),
            Some(status) => status
                .code()
                .map(Some)
                .ok_or_else(|| self.error_with_stderr("was killed")),
        }
    }

    /// Blocks until one of the local `programs` exits or `timeout` elapses.
    pub fn wait_for_any<'a>(programs: impl Iterator<Item = &'a Self>, timeout: Duration) {
        // A pipe reports the end of its last writer without being asked to.
        let mut fds: Vec<PollFd> = programs
            .map(|program| PollFd::new(program.output.as_fd(), PollFlags::empty()))
            .collect();
        // `poll` may end a thousandth of its timeout late, so the rest is slept.
        let early = timeout.saturating_sub(timeout / 500 + EVENT_TICK);
        let polled = PollTimeout::try_from(early).map(|early| poll(&mut fds, early));
        if polled != Ok(Ok(0)) || early < EVENT_TICK {
            // The exit code follows shortly after the end of the pipe.
            std::thread::sleep(timeout.min(2 * EVENT_TICK));
        }
    }

    /// Returns an error that says `what` happened and quotes the program's last error line.
    pub fn error_with_stderr(&self, what: &str) -> anyhow::Error {
        let last_line = std::fs::read_to_string(&self.errors)
            .unwrap_or_default()
            .lines()
            .last()
            .map_or_else(String::new, |line| {
                format!(": {}", short(line, MAX_QUOTED_CHARS))
            });
        anyhow::anyhow!("{} {what}{last_line}", self.name)
    }

    /// Asks the program to shut down gracefully.
    pub fn finish(&mut self) {
        if self.is_remote {
            // If this write fails, closing the connection stops the program.
            let _ = self.tell(FINISH);
            return;
        }
        self.signal(Signal::SIGTERM);
    }

    /// Sends a signal to a local program.
    pub fn signal(&self, signal: Signal) {
        let Ok(pid) = i32::try_from(self.child.id()) else {
            return;
        };
        // An exited process needs no signal.
        let _ = kill(Pid::from_raw(pid), signal);
    }

    /// Returns the process ID, unless the program is remote.
    pub(super) fn local_pid(&self) -> Option<u32> {
        (!self.is_remote).then(|| self.child.id())
    }

    /// Kills the program and waits for its exit. Fails if it was not running.
    pub fn kill_running(mut self) -> anyhow::Result<()> {
        if self.ended()?.is_some() {
            return Err(self.error_with_stderr("exited before its scheduled kill"));
        }
        if !self.is_remote {
            self.child.kill()?;
            self.child.wait()?;
            return Ok(());
        }
        // The node kills the program at the end of its input, and the relay exits after it.
        self.input = None;
        if self.child.wait_timeout(EVENT_TIMEOUT)?.is_none() {
            bail!(
                "{} is still running {EVENT_TIMEOUT:?} after it was killed",
                self.name
            );
        }
        Ok(())
    }

    /// Kills the program.
    pub fn kill(&mut self) {
        self.child.kill().or_log("cannot kill a program");
    }
}

impl Drop for TrialProcess {
    fn drop(&mut self) {
        self.kill();
        self.child.reap();
    }
}

/// Returns the startup timeout for this many programs on a busy machine.
pub fn start_timeout(programs: usize) -> Duration {
    Duration::from_secs(20)
        + Duration::from_millis(200) * u32::try_from(programs).unwrap_or(u32::MAX)
}

/// Returns the first line of the output of `--version` that contains a digit.
pub fn version_in(output: &str) -> String {
    let line = output
        .lines()
        .map(str::trim)
        .find(|line| line.contains(|c: char| c.is_ascii_digit()));
    let start: String = line
        .unwrap_or_default()
        .chars()
        .take(MAX_VERSION_CHARS)
        .collect();
    start.trim_end().to_owned()
}
