//! Finds and runs programs inside nodes, with timeouts.

use std::io::{BufRead, BufReader, Write};
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use longhaul_core::child::bounded_command::{self, StdinSource};
use longhaul_core::child::{Child, Start};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

/// Searches `PATH` for the program `name`.
pub(crate) fn find_program(name: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path)
        .map(|folder| folder.join(name))
        .find(|file| file.is_file())
}

/// Runs a command with `input` on stdin and returns its stdout. Fails if the command fails or
/// exceeds `timeout`.
pub(crate) fn output(
    mut command: Command,
    input: &str,
    timeout: Duration,
) -> anyhow::Result<String> {
    let what = format!("{command:?}");
    let output =
        bounded_command::output(&mut command, StdinSource::Text(input.to_owned()), timeout)
            .with_context(|| format!("cannot run {what}"))?;
    let text = String::from_utf8_lossy(&output.stdout);
    ensure!(
        output.status.success(),
        "{what}: {}: {} {}",
        output.status,
        String::from_utf8_lossy(&output.stderr).trim(),
        text.trim()
    );
    Ok(text.into_owned())
}

/// A long-running child process with line-based input and output. It is killed on drop.
pub(crate) struct ChildProcess {
    child: Child,
    lines: mpsc::Receiver<String>,
    timeout: Duration,
}

impl ChildProcess {
    /// Spawns `command`. `timeout` applies to each line of its output.
    pub(crate) fn start(mut command: Command, timeout: Duration) -> anyhow::Result<Self> {
        let mut child = command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .start()
            .with_context(|| format!("cannot start {command:?}"))?;
        let stdout = child
            .stdout
            .take()
            .context("cannot read the program's standard output")?;
        let (sender, lines) = mpsc::channel();
        std::thread::spawn(move || {
            let mut lines = BufReader::new(stdout).lines().map_while(Result::ok);
            lines.try_for_each(|line| sender.send(line))
        });
        Ok(Self {
            child,
            lines,
            timeout,
        })
    }

    /// Waits for the next line that satisfies `wanted`.
    pub(crate) fn line(&self, wanted: impl Fn(&str) -> bool) -> anyhow::Result<String> {
        loop {
            let line = self
                .lines
                .recv_timeout(self.timeout)
                .context("a helper program in a lab node exited early or stopped responding")?;
            if wanted(&line) {
                return Ok(line);
            }
        }
    }

    pub(crate) fn send_line(&mut self) -> anyhow::Result<()> {
        let stdin = self
            .child
            .stdin
            .as_mut()
            .context("the program's standard input is closed")?;
        writeln!(stdin).context("cannot write to a helper program in a lab node")
    }

    /// Closes stdin, which asks the process to exit.
    pub(crate) fn close_input(&mut self) {
        drop(self.child.stdin.take());
    }
}

impl ChildProcess {
    /// Sends SIGINT and waits for the process to exit. Fails on timeout.
    pub(crate) fn interrupt(self) -> anyhow::Result<()> {
        kill(
            Pid::from_raw(i32::try_from(self.child.id())?),
            Signal::SIGINT,
        )?;
        self.wait()
    }

    /// Waits for the process to exit. Fails on timeout.
    pub(crate) fn wait(mut self) -> anyhow::Result<()> {
        // Stdout closes when the process exits.
        loop {
            match self.lines.recv_timeout(self.timeout) {
                Ok(_) => {}
                Err(mpsc::RecvTimeoutError::Disconnected) => break,
                Err(mpsc::RecvTimeoutError::Timeout) => bail!("the program did not exit in time"),
            }
        }
        self.child.wait()?;
        Ok(())
    }
}

impl Drop for ChildProcess {
    fn drop(&mut self) {
        self.child.stop();
    }
}
