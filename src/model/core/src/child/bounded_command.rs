//! Runs programs that may hang or never stop writing.

use std::io::{self, Read, Write};
use std::process::{Command, Output, Stdio};
use std::sync::mpsc::{self, Receiver};
use std::thread;
use std::time::{Duration, Instant};

use super::Start;

/// Maximum number of bytes kept of each output stream. `kubectl` lists a large cluster in one
/// response.
const MAX_OUTPUT: u64 = 1 << 30;

/// The standard input of a program.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StdinSource {
    Null,
    /// This process's standard input, so that the program can ask for a password.
    Inherit,
    Text(String),
}

/// Runs a program and collects its output.
///
/// # Errors
///
/// A program that has not exited and closed its output after `timeout` is killed, and the error is
/// [`io::ErrorKind::TimedOut`].
pub fn output(command: &mut Command, input: StdinSource, timeout: Duration) -> io::Result<Output> {
    output_limited(command, input, timeout, MAX_OUTPUT)
}

/// As [`output`], keeping only the first `limit` bytes of each stream.
pub fn output_limited(
    command: &mut Command,
    input: StdinSource,
    timeout: Duration,
    limit: u64,
) -> io::Result<Output> {
    let start = Instant::now();
    let remaining = || timeout.saturating_sub(start.elapsed());
    let mut child = command
        .stdin(match input {
            StdinSource::Null => Stdio::null(),
            StdinSource::Inherit => Stdio::inherit(),
            StdinSource::Text(_) => Stdio::piped(),
        })
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .start()?;
    if let (StdinSource::Text(text), Some(mut stdin)) = (input, child.stdin.take()) {
        // Write on a separate thread, as the program may write before it reads. If it stops reading
        // early, its exit status gives the reason.
        thread::spawn(move || stdin.write_all(text.as_bytes()));
    }
    let stdout = collect(child.stdout.take(), limit);
    let stderr = collect(child.stderr.take(), limit);
    let timed_out = || {
        let message = format!("the program did not exit within {timeout:?}");
        io::Error::new(io::ErrorKind::TimedOut, message)
    };
    // The pipes close when the program exits, so waiting for them first avoids polling.
    let streams = [stdout, stderr].map(|stream| stream.recv_timeout(remaining()));
    let status = child.wait_or_kill(remaining()).ok_or_else(timed_out)?;
    // The program's own children may have kept the pipes open.
    let [Ok(stdout), Ok(stderr)] = streams else {
        return Err(timed_out());
    };
    Ok(Output {
        status,
        stdout: stdout?,
        stderr: stderr?,
    })
}

fn collect(pipe: Option<impl Read + Send + 'static>, limit: u64) -> Receiver<io::Result<Vec<u8>>> {
    let (sender, receiver) = mpsc::channel();
    thread::spawn(move || {
        let mut bytes = Vec::new();
        let read = pipe.map_or(Ok(0), |mut pipe| {
            pipe.by_ref().take(limit).read_to_end(&mut bytes)?;
            // The rest is discarded, so that the program does not block.
            io::copy(&mut pipe, &mut io::sink())
        });
        let _ = sender.send(read.map(|_| bytes));
    });
    receiver
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn shell(script: &str, timeout_ms: u64) -> io::Result<Output> {
        output_limited(
            Command::new("sh").args(["-c", script]),
            StdinSource::Text("text".to_owned()),
            Duration::from_millis(timeout_ms),
            6,
        )
    }

    #[test]
    fn output_is_truncated_at_limit() {
        let output = shell("cat; seq 100000 >&2; exit 3", 60_000).unwrap();
        assert_eq!(output.status.code(), Some(3));
        assert_eq!(output.stdout, b"text");
        assert_eq!(output.stderr, b"1\n2\n3\n");
    }

    #[test]
    fn hung_program_times_out() {
        for script in ["exec sleep 5", "sleep 5", "sleep 5 &"] {
            let error = shell(script, 100).unwrap_err();
            assert_eq!(error.kind(), io::ErrorKind::TimedOut, "{script}");
        }
    }
}
