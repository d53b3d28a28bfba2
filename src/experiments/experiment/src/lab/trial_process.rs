//! A trial's child processes: longhaul itself as service, proxy or load generator on a node.
//!
//! They are killed on drop, and when the thread that started them exits.

use std::fs::File;
use std::io::{Read, Write};
use std::os::fd::AsFd;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{ChildStdin, ChildStdout, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use longhaul_agent_client::{BackgroundLogin, Login, StderrTail};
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
    /// The ssh login of a remote program. The process and its pipes are absent until it is over.
    login: Option<BackgroundLogin>,
    child: Option<Child>,
    input: Option<ChildStdin>,
    output: Option<ChildStdout>,
    /// The error output of ssh, which reaches the file `errors` only after a delay.
    ssh_stderr: Option<Arc<StderrTail>>,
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
        command.current_dir(folder);
        // Use a separate process group, so that Ctrl-C reaches only the parent, which then shuts
        // the program down.
        command.process_group(0);
        let mut process = Self {
            name: name.to_owned(),
            login: None,
            child: None,
            input: None,
            output: None,
            ssh_stderr: None,
            is_ready: false,
            errors,
            is_remote,
            mark,
        };
        if is_remote && Login::is_needed_by(&command) {
            // Waiting for the login here would delay the trial's next events.
            let login = BackgroundLogin::start(command, file)
                .with_context(|| format!("cannot start {name}"))?;
            process.login = Some(login);
        } else {
            let child = command
                .stdin(Stdio::piped())
                .stdout(Stdio::piped())
                .stderr(file)
                .start()
                .with_context(|| format!("cannot start {name}"))?;
            process.attach(child);
        }
        Ok(process)
    }

    fn attach(&mut self, mut child: Child) {
        self.input = child.stdin.take();
        self.output = child.stdout.take();
        self.child = Some(child);
    }

    fn is_logging_in(&self) -> bool {
        self.login
            .as_ref()
            .is_some_and(|login| !login.is_finished())
    }

    /// Returns the process, after waiting for its login if it has one.
    fn wait_for_child(&mut self) -> anyhow::Result<&mut Child> {
        if let Some(pending) = self.login.take() {
            let login = pending
                .wait()
                .with_context(|| format!("cannot start {}", self.name))?;
            self.mark = None;
            self.ssh_stderr = Some(login.stderr);
            self.attach(login.child);
        }
        self.child
            .as_mut()
            .with_context(|| format!("{} did not start", self.name))
    }

    /// Returns the program's output if it can be read without blocking.
    fn readable_output(&mut self) -> anyhow::Result<Option<&mut ChildStdout>> {
        if self.is_logging_in() {
            return Ok(None);
        }
        let output = self.wait_for_stdout()?;
        let readable = poll(
            &mut [PollFd::new(output.as_fd(), PollFlags::POLLIN)],
            PollTimeout::ZERO,
        )?;
        Ok((readable > 0).then_some(output))
    }

    fn wait_for_stdout(&mut self) -> anyhow::Result<&mut ChildStdout> {
        self.wait_for_child()?;
        self.output
            .as_mut()
            .with_context(|| format!("cannot read the output of {}", self.name))
    }

    /// Waits until the program reports that it is ready, unless it already has.
    pub fn ready(&mut self, mut deadline: Instant) -> anyhow::Result<()> {
        if self.is_ready {
            return Ok(());
        }
        if self.login.is_some() {
            self.wait_for_child()?;
            // The time spent in the queue of logins is not the program's.
            deadline = deadline.max(Instant::now() + start_timeout(1));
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
            let output = self.wait_for_stdout()?;
            let mut fds = [PollFd::new(output.as_fd(), PollFlags::POLLIN)];
            if left.is_zero() || poll(&mut fds, timeout) == Ok(0) {
                bail!("{} did not become ready in time", self.name);
            }
            let mut byte = [0];
            match output.read(&mut byte) {
                Ok(1) if line.len() < MAX_LINE_LENGTH => line.push(byte[0]),
                _ => return Err(self.error_with_stderr("did not start")),
            }
        }
        self.is_ready = true;
        Ok(())
    }

    /// Returns `true` if the program has reported readiness, without waiting for it.
    pub fn is_ready(&mut self) -> anyhow::Result<bool> {
        if !self.is_ready && self.readable_output()?.is_some() {
            // The rest of the line follows immediately.
            self.ready(Instant::now() + LINE_TIMEOUT)?;
        }
        Ok(self.is_ready)
    }

    /// Appends the program's pending output to `output`, without waiting for more.
    pub fn read_pending(&mut self, output: &mut Vec<u8>) -> anyhow::Result<()> {
        if let Some(pipe) = self.readable_output()? {
            let mut bytes = [0; MAX_LINE_LENGTH];
            let length = pipe.read(&mut bytes)?;
            output.extend(&bytes[..length]);
        }
        Ok(())
    }

    /// Writes a line to the program. A local program's standard input is then closed.
    pub(super) fn tell(&mut self, line: &str) -> anyhow::Result<()> {
        self.wait_for_child()?;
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
        if self.is_logging_in() {
            return Ok(None);
        }
        match self
            .wait_for_child()?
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
            .filter_map(|program| program.output.as_ref())
            .map(|output| PollFd::new(output.as_fd(), PollFlags::empty()))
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
        let last_line = self
            .last_error_line()
            .map_or_default(|line| format!(": {line}"));
        anyhow::anyhow!("{} {what}{last_line}", self.name)
    }

    /// Returns the beginning of the last line of the program's standard error.
    pub fn last_error_line(&self) -> Option<String> {
        let stderr = match &self.ssh_stderr {
            Some(tail) => tail.text(),
            None => std::fs::read_to_string(&self.errors).unwrap_or_default(),
        };
        Some(short(stderr.lines().last()?, MAX_QUOTED_CHARS))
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
        let Some(Ok(pid)) = self.child.as_ref().map(|child| i32::try_from(child.id())) else {
            return;
        };
        // An exited process needs no signal.
        let _ = kill(Pid::from_raw(pid), signal);
    }

    /// Returns the process ID, unless the program is remote.
    pub(super) fn local_pid(&self) -> Option<u32> {
        self.child
            .as_ref()
            .filter(|_| !self.is_remote)
            .map(Child::id)
    }

    /// Kills the program and waits for its exit. Fails if it was not running.
    pub fn kill_running(mut self) -> anyhow::Result<()> {
        self.wait_for_child()?;
        if self.ended()?.is_some() {
            return Err(self.error_with_stderr("exited before its scheduled kill"));
        }
        if !self.is_remote {
            let child = self.wait_for_child()?;
            child.kill()?;
            child.wait()?;
            return Ok(());
        }
        // The node kills the program at the end of its input, and the relay exits after it.
        self.input = None;
        if self
            .wait_for_child()?
            .wait_timeout(EVENT_TIMEOUT)?
            .is_none()
        {
            bail!(
                "{} is still running {EVENT_TIMEOUT:?} after it was killed",
                self.name
            );
        }
        Ok(())
    }

    /// Kills the program.
    pub fn kill(&mut self) {
        if let Some(login) = self.login.take() {
            login.cancel();
        }
        if let Some(child) = &mut self.child {
            child.kill().or_log("cannot kill a program");
        }
    }
}

impl Drop for TrialProcess {
    fn drop(&mut self) {
        self.kill();
        if let Some(child) = &mut self.child {
            child.reap();
        }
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
