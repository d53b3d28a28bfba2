//! Starts, supervises and logs child processes. `tests/tidy` checks that no other module does.

pub mod bounded_command;
mod description;
mod signals;

use std::io;
use std::process::{
    self, ChildStderr, ChildStdin, ChildStdout, Command, ExitStatus, Output, Stdio,
};
use std::thread;
use std::time::{Duration, Instant};

use crate::log::OrLog;

pub use signals::{die_with_parent, queue_signals, set_death_signal, unblocked};

/// The shortest and the longest pause between two checks for an exit.
const POLL_INTERVALS: (Duration, Duration) = (Duration::from_micros(20), Duration::from_millis(2));

/// The ways to start a [`Command`]. Each logs the start and the end.
pub trait Start {
    /// Starts a command that longhaul has composed.
    fn start(&mut self) -> io::Result<Child>;

    /// Starts a user's command. Its arguments are not logged, as any of them may be a secret.
    fn start_private(&mut self) -> io::Result<Child>;

    /// Runs the command, and collects both of its output streams.
    fn collect_output(&mut self) -> io::Result<Output>;

    /// Runs the command with the streams that it has.
    fn run_to_end(&mut self) -> io::Result<ExitStatus> {
        self.start()?.wait()
    }
}

impl Start for Command {
    fn start(&mut self) -> io::Result<Child> {
        let is_detailed = tracing::enabled!(tracing::Level::TRACE);
        let description = description::redacted(self, is_detailed);
        Child::spawn(self, description)
    }

    fn start_private(&mut self) -> io::Result<Child> {
        let description = description::without_arguments(self);
        Child::spawn(self, description)
    }

    fn collect_output(&mut self) -> io::Result<Output> {
        self.stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .start()?
            .wait_with_output()
    }
}

/// A child process. Like [`process::Child`], it keeps running when it is dropped.
#[derive(Debug)]
pub struct Child {
    pub stdin: Option<ChildStdin>,
    pub stdout: Option<ChildStdout>,
    pub stderr: Option<ChildStderr>,
    process: process::Child,
    /// Present until the exit has been logged.
    record: Option<Box<StartRecord>>,
}

#[derive(Debug)]
struct StartRecord {
    description: String,
    pid: u32,
    at: Instant,
}

impl StartRecord {
    fn log_exit(&self, status: ExitStatus) {
        let took = self.at.elapsed();
        tracing::debug!(
            pid = self.pid,
            "ended after {took:.1?} ({status}): {}",
            self.description
        );
    }
}

impl Child {
    fn spawn(command: &mut Command, description: String) -> io::Result<Self> {
        let at = Instant::now();
        let mut process = command
            .spawn()
            .inspect_err(|error| tracing::debug!("cannot start {description}: {error}"))?;
        let pid = process.id();
        tracing::debug!(pid, "started: {description}");
        Ok(Self {
            stdin: process.stdin.take(),
            stdout: process.stdout.take(),
            stderr: process.stderr.take(),
            process,
            record: Some(Box::new(StartRecord {
                description,
                pid,
                at,
            })),
        })
    }

    pub fn id(&self) -> u32 {
        self.process.id()
    }

    /// Sends `SIGKILL`, unless the process has been reaped.
    pub fn kill(&mut self) -> io::Result<()> {
        self.process.kill()
    }

    pub fn try_wait(&mut self) -> io::Result<Option<ExitStatus>> {
        Ok(self
            .process
            .try_wait()?
            .inspect(|status| self.log_exit(*status)))
    }

    /// Closes the standard input, and waits for the exit.
    pub fn wait(&mut self) -> io::Result<ExitStatus> {
        self.stdin = None;
        self.process.wait().inspect(|status| self.log_exit(*status))
    }

    /// Like [`wait`](Self::wait), and reads the piped streams meanwhile.
    pub fn wait_with_output(mut self) -> io::Result<Output> {
        self.stdin = None;
        self.process.stdout = self.stdout;
        self.process.stderr = self.stderr;
        let output = self.process.wait_with_output()?;
        if let Some(record) = self.record {
            record.log_exit(output.status);
        }
        Ok(output)
    }

    /// Waits for the exit. Returns `None` if the process still runs after `timeout`.
    pub fn wait_timeout(&mut self, timeout: Duration) -> io::Result<Option<ExitStatus>> {
        let start = Instant::now();
        loop {
            let status = self.try_wait()?;
            if status.is_some() || start.elapsed() >= timeout {
                return Ok(status);
            }
            thread::sleep((start.elapsed() / 4).clamp(POLL_INTERVALS.0, POLL_INTERVALS.1));
        }
    }

    /// Waits for the exit. Kills the process and returns `None` after `timeout`.
    pub fn wait_or_kill(&mut self, timeout: Duration) -> Option<ExitStatus> {
        let status = self
            .wait_timeout(timeout)
            .or_log("cannot wait for a child process")
            .flatten();
        if status.is_none() {
            tracing::debug!(
                pid = self.id(),
                "killing a process that has not exited in time"
            );
            self.stop();
        }
        status
    }

    /// Kills and reaps the process.
    pub fn stop(&mut self) {
        self.kill().or_log("cannot kill a child process");
        self.reap();
    }

    /// Waits for a process whose exit status matters only to the log.
    pub fn reap(&mut self) {
        self.wait().or_log("cannot wait for a child process");
    }

    fn log_exit(&mut self, status: ExitStatus) {
        if let Some(record) = self.record.take() {
            record.log_exit(status);
        }
    }
}
