//! [`PolicyProcess`]: an external program with piped standard input, output and error.
//!
//! Reads and writes are interleaved to avoid deadlock, and all descendants are killed along with
//! the program.

mod kill_descendants;
mod pipelined_reads;
mod transcript;

use std::ffi::OsStr;
use std::io::{ErrorKind, Read, Write};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::Path;
use std::process::{ChildStderr, ChildStdin, ChildStdout, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use longhaul_core::child::{Child, Start, die_with_parent, unblocked};
use longhaul_core::log::OrLog;
use nix::fcntl::{FcntlArg, OFlag, fcntl};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::signal::{SaFlags, SigAction, SigHandler, SigSet, Signal, sigaction};

use self::kill_descendants::ProcessTag;
pub use self::kill_descendants::{end_all, end_started_by};
use self::transcript::Transcript;
pub use self::transcript::{RECEIVED_PREFIX, SENT_PREFIX};
use crate::{PolicyConnection, ProgramError, ReplyError};

/// Wall-clock timeout for a reply. It applies even when the simulation runs in virtual time.
pub const REPLY_TIMEOUT: Duration = Duration::from_secs(10);

/// Maximum length of a line from the program.
const MAX_LINE_BYTES: usize = 1_000_000;

/// Number of trailing bytes of standard error to keep.
const STDERR_TAIL_BYTES: usize = 64_000;

/// Buffered notifications are flushed once they exceed this many bytes.
const FLUSH_THRESHOLD: usize = 32_000;

/// Interval for checking whether the program has exited while a descendant keeps its output open.
const EXIT_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Time that the program gets to exit after its input is closed.
const EXIT_TIMEOUT: Duration = Duration::from_secs(1);

/// Time to wait for the remaining output and exit status of a failed program.
const DRAIN_TIMEOUT: Duration = Duration::from_millis(200);

/// The reason why a program could not be started.
#[derive(Debug, thiserror::Error)]
enum SpawnError {
    #[error("the command is empty")]
    EmptyCommand,
    #[error("not found in PATH; to run a file next to the plan, write ./{program}")]
    NotInPath { program: String },
    #[error("its standard input and output could not be connected")]
    NoPipes,
    #[error(transparent)]
    Io(#[from] std::io::Error),
    #[error(transparent)]
    Fcntl(#[from] nix::Error),
}

/// Error message for a line that the program prints while no question is pending.
pub(crate) const UNSOLICITED_OUTPUT: &str = "it printed a line although no question was pending";

/// A running external policy program.
///
/// Replies are matched to questions by their order alone, so a surplus line is an error.
/// Notifications are buffered until the next question or until the buffer is full. Dropping the
/// value kills the program and its descendants.
pub struct PolicyProcess {
    name: String,
    child: Child,
    tag: ProcessTag,
    /// The program's standard input, or `None` once it is closed.
    input: Option<ChildStdin>,
    output: ChildStdout,
    stderr: Option<ChildStderr>,
    unsent: Vec<u8>,
    /// Output that has not been returned as a line yet.
    received: Vec<u8>,
    stderr_tail: Vec<u8>,
    timeout: Duration,
    /// The time for which the next question may stay unread before its timeout begins.
    startup_time: Duration,
    transcript: Transcript,
}

impl PolicyProcess {
    /// Starts `command` in `folder`. A program name with a slash is relative to `folder`.
    pub fn start(
        command: &[String],
        folder: &Path,
        timeout: Duration,
    ) -> Result<Self, Box<ProgramError>> {
        let name = command.join(" ");
        Self::spawn(command, folder, timeout).map_err(|error| {
            Box::new(ProgramError {
                program: name,
                cause: ReplyError::Start(error.to_string()),
                question: None,
                answer: None,
                errors: String::new(),
            })
        })
    }

    fn spawn(command: &[String], folder: &Path, timeout: Duration) -> Result<Self, SpawnError> {
        let (program, arguments) = command.split_first().ok_or(SpawnError::EmptyCommand)?;
        // For a plan in the current directory, `folder` is the empty path.
        let folder = std::path::absolute(Path::new(".").join(folder))?;
        let path = if program.contains('/') {
            folder.join(program).into_os_string()
        } else {
            program.into()
        };
        let tag = ProcessTag::new();
        let mut child = build_command(&path, &folder, &tag)
            .args(arguments)
            .start_private()
            .map_err(|error| match error.kind() {
                ErrorKind::NotFound if folder.join(program).exists() => SpawnError::NotInPath {
                    program: program.clone(),
                },
                _ => SpawnError::Io(error),
            })?;
        let input = child.stdin.take().ok_or(SpawnError::NoPipes)?;
        let output = child.stdout.take().ok_or(SpawnError::NoPipes)?;
        let errors = child.stderr.take().ok_or(SpawnError::NoPipes)?;
        for pipe in [input.as_fd(), output.as_fd(), errors.as_fd()] {
            set_nonblocking(pipe)?;
        }
        Ok(Self {
            name: command.join(" "),
            child,
            tag,
            input: Some(input),
            output,
            stderr: Some(errors),
            unsent: Vec::new(),
            received: Vec::new(),
            stderr_tail: Vec::new(),
            timeout,
            startup_time: Duration::ZERO,
            transcript: Transcript::default(),
        })
    }

    /// Returns the transcript in the format that `longhaul policy try --replay` reads.
    pub fn conversation(&self) -> &[u8] {
        self.transcript.text()
    }

    /// Stops recording the transcript, except for the last question and answer. Use this for
    /// long-running programs.
    pub fn forget_conversation(&mut self) {
        self.transcript.forget();
    }

    pub(crate) const fn set_timeout(&mut self, timeout: Duration) {
        self.timeout = timeout;
    }

    /// Gives the program up to `time` to read its first question, in addition to the timeout.
    pub(crate) fn with_startup_time(mut self, time: Duration) -> Self {
        self.startup_time = time;
        self
    }

    #[allow(unsafe_code)] // `nix` has no safe form of this request.
    fn has_unread_input(&self) -> bool {
        let Some(input) = &self.input else {
            return false;
        };
        let mut bytes: nix::libc::c_int = 0;
        // SAFETY: the pipe is open, and FIONREAD writes one `c_int`.
        let status =
            unsafe { nix::libc::ioctl(input.as_raw_fd(), nix::libc::FIONREAD, &raw mut bytes) };
        status == 0 && bytes > 0
    }

    /// Returns the standard error since the last call.
    pub(crate) fn take_errors(&mut self) -> Vec<u8> {
        self.read();
        std::mem::take(&mut self.stderr_tail)
    }

    /// Turns an error into a [`ProgramError`] with the last exchange and the tail of standard
    /// error.
    pub fn failure(&mut self, cause: ReplyError) -> ProgramError {
        self.drain(DRAIN_TIMEOUT);
        let (question, answer) = self.transcript.last();
        ProgramError {
            program: self.name.clone(),
            cause,
            question,
            answer,
            errors: String::from_utf8_lossy(&self.stderr_tail).into_owned(),
        }
    }

    /// Closes the program's input and waits for it to exit. Output after the last answer is an
    /// error, because earlier answers may then have been matched to the wrong questions.
    pub fn end(&mut self) -> Result<(), ReplyError> {
        self.write();
        self.input = None;
        let deadline = Instant::now() + EXIT_TIMEOUT;
        let has_output = self.drain(EXIT_TIMEOUT);
        self.child
            .wait_timeout(deadline.saturating_duration_since(Instant::now()))
            .or_log("cannot wait for the policy's program");
        if has_output {
            return Err(ReplyError::Wrong(UNSOLICITED_OUTPUT.to_owned()));
        }
        Ok(())
    }

    /// Writes as much buffered input as the pipe accepts without blocking.
    fn write(&mut self) {
        while let Some(input) = self.input.as_mut().filter(|_| !self.unsent.is_empty()) {
            match input.write(&self.unsent) {
                Ok(written) => drop(self.unsent.drain(..written)),
                Err(error) if error.kind() == ErrorKind::WouldBlock => return,
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                // The program may still answer what it has already read.
                Err(_) => self.input = None,
            }
        }
    }

    /// Reads available output without blocking. Returns `false` once standard output is closed.
    fn read(&mut self) -> bool {
        let mut buffer = [0; 16_384];
        if let Some(errors) = &mut self.stderr {
            match errors.read(&mut buffer) {
                Ok(0) => self.stderr = None,
                Ok(read) => append_tail(&mut self.stderr_tail, &buffer[..read]),
                Err(_) => {}
            }
        }
        match self.output.read(&mut buffer) {
            Ok(0) => return false,
            Ok(read) => self.received.extend_from_slice(&buffer[..read]),
            Err(_) => {}
        }
        true
    }

    /// Waits up to `max_wait` until a pipe is ready or `waker` is readable.
    fn wait(&self, max_wait: Duration, waker: Option<BorrowedFd>) {
        let mut pipes = vec![PollFd::new(self.output.as_fd(), PollFlags::POLLIN)];
        if let Some(errors) = &self.stderr {
            pipes.push(PollFd::new(errors.as_fd(), PollFlags::POLLIN));
        }
        pipes.extend(waker.map(|waker| PollFd::new(waker, PollFlags::POLLIN)));
        if let Some(input) = self.input.as_ref().filter(|_| !self.unsent.is_empty()) {
            pipes.push(PollFd::new(input.as_fd(), PollFlags::POLLOUT));
        }
        // `poll` takes whole milliseconds, so round up to avoid a busy loop.
        let timeout = PollTimeout::try_from(max_wait + Duration::from_millis(1));
        // If a signal interrupts the wait, the caller retries.
        let _ = poll(&mut pipes, timeout.unwrap_or(PollTimeout::MAX));
    }

    /// Blocks until the program prints a complete line, and returns it.
    fn line(&mut self) -> Result<String, ReplyError> {
        let mut deadline = Instant::now() + self.timeout;
        let latest = deadline + std::mem::take(&mut self.startup_time);
        let mut searched = 0;
        loop {
            if let Some(line) = self.take_line(searched)? {
                return Ok(line);
            }
            searched = self.received.len();
            if deadline < latest && self.has_unread_input() {
                // The program may read the question at any time before the next check.
                deadline = latest.min(Instant::now() + EXIT_POLL_INTERVAL + self.timeout);
            }
            let left = deadline.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return Err(ReplyError::silent(self.timeout));
            }
            self.wait(left.min(EXIT_POLL_INTERVAL), None);
            self.write();
            let is_open = self.read();
            if self.received.len() == searched {
                self.check_end(is_open)?;
            }
        }
    }

    /// Takes the next complete line from the received output. The first `searched` bytes are known
    /// to hold no newline.
    fn take_line(&mut self, searched: usize) -> Result<Option<String>, ReplyError> {
        let Some(offset) = self.received[searched..]
            .iter()
            .position(|byte| *byte == b'\n')
        else {
            return if self.received.len() > MAX_LINE_BYTES {
                Err(ReplyError::Endless)
            } else {
                Ok(None)
            };
        };
        let length = searched + offset;
        let line = self.received.drain(..=length).take(length).collect();
        String::from_utf8(line)
            .map(Some)
            .map_err(|_| ReplyError::Wrong("the line is not valid UTF-8".to_owned()))
    }

    /// Fails if the program has exited or closed its output.
    fn check_end(&mut self, is_open: bool) -> Result<(), ReplyError> {
        kill_descendants::wait_if_ending();
        match self.child.try_wait().ok().flatten() {
            Some(status) => Err(ReplyError::Ended(describe_exit(status))),
            None if is_open => Ok(()),
            None => Err(self.closed()),
        }
    }

    /// Builds the error for a program that closed its standard output. It includes the exit status
    /// if the program exits shortly afterwards.
    fn closed(&mut self) -> ReplyError {
        if let Ok(Some(status)) = self.child.wait_timeout(DRAIN_TIMEOUT) {
            return ReplyError::Ended(describe_exit(status));
        }
        ReplyError::Ended("closed its standard output".to_owned())
    }

    /// Reads until the program closes standard output and error, or until `timeout`. Returns `true`
    /// if there was anything left on standard output.
    fn drain(&mut self, timeout: Duration) -> bool {
        let deadline = Instant::now() + timeout;
        let mut is_open = true;
        let mut has_output = !self.received.is_empty();
        while is_open || self.stderr.is_some() {
            let left = deadline.saturating_duration_since(Instant::now());
            if left.is_zero() {
                break;
            }
            if is_open {
                self.wait(left, None);
            } else {
                std::thread::sleep(Duration::from_millis(1));
            }
            is_open = self.read();
            has_output |= !self.received.is_empty();
            self.received.clear();
        }
        has_output
    }
}

impl PolicyConnection for PolicyProcess {
    fn tell(&mut self, line: &str) {
        self.transcript.sent(line);
        self.unsent.extend_from_slice(line.as_bytes());
        self.unsent.push(b'\n');
        if self.unsent.len() > FLUSH_THRESHOLD {
            self.write();
            self.read();
        }
    }

    fn ask(&mut self, line: &str) -> Result<String, ReplyError> {
        self.read();
        // A program may reply to the hello message before reading it.
        if self.transcript.has_begun() && self.received.contains(&b'\n') {
            return Err(ReplyError::Wrong(UNSOLICITED_OUTPUT.to_owned()));
        }
        self.tell(line);
        self.write();
        let answer = self.line()?;
        self.transcript.received(&answer);
        if self.received.is_empty() {
            Ok(answer)
        } else {
            let more = "it printed more than one line; print one line per question, and write log \
                messages to standard error";
            Err(ReplyError::Wrong(more.to_owned()))
        }
    }
}

impl Drop for PolicyProcess {
    fn drop(&mut self) {
        self.tag.end_all(&self.child);
        self.child.reap();
    }
}

/// Builds the command with its pipes and environment.
#[allow(unsafe_code)] // `pre_exec` runs between fork and exec.
fn build_command(path: &OsStr, folder: &Path, tag: &ProcessTag) -> Command {
    let mut command = Command::new(path);
    command
        .current_dir(folder)
        .env("PYTHONUNBUFFERED", "1")
        .env("PYTHONHASHSEED", "0")
        .env(kill_descendants::VARIABLE, tag.text())
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        // Use a separate process group, so that Ctrl-C reaches only longhaul, which then stops the
        // program.
        .process_group(0);
    // SAFETY: only `sigaction`, `sigprocmask` and `prctl` are called, which are allowed between
    // fork and exec. No new handler is installed.
    unsafe {
        command.pre_exec(|| {
            // A signal to longhaul's process group may have arrived before this process left it.
            // Ignoring a pending signal discards it.
            let ignore = SigAction::new(SigHandler::SigIgn, SaFlags::empty(), SigSet::empty());
            for signal in [Signal::SIGINT, Signal::SIGTERM] {
                sigaction(signal, &sigaction(signal, &ignore)?)?;
            }
            Ok(())
        });
    }
    die_with_parent(unblocked(&mut command), Signal::SIGKILL);
    command
}

fn set_nonblocking(pipe: BorrowedFd) -> nix::Result<()> {
    let flags = OFlag::from_bits_retain(fcntl(pipe, FcntlArg::F_GETFL)?);
    fcntl(pipe, FcntlArg::F_SETFL(flags | OFlag::O_NONBLOCK))?;
    Ok(())
}

fn append_tail(kept: &mut Vec<u8>, more: &[u8]) {
    kept.extend_from_slice(more);
    // Trim rarely, because it moves the remaining bytes.
    if kept.len() > 2 * STDERR_TAIL_BYTES {
        kept.drain(..kept.len() - STDERR_TAIL_BYTES);
    }
}

fn describe_exit(status: ExitStatus) -> String {
    match (status.code(), status.signal()) {
        (Some(code), _) => format!("ended with exit code {code}"),
        (None, Some(signal)) => format!("was killed by signal {signal}"),
        (None, None) => "ended".to_owned(),
    }
}

#[cfg(test)]
mod tests;
