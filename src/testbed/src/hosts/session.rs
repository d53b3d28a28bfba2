//! A session with one host: an ssh process, and the threads that exchange messages with it and send
//! heartbeats.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::unix::process::CommandExt;
use std::process::{ChildStderr, ChildStdin, ChildStdout, Command, ExitStatus, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use nix::sys::signal::SigSet;

use super::clock::MonotonicClock;
use super::ssh_diagnosis;
use crate::node_loss::NodeLoss;
use longhaul_agent::protocol::ALIVE;
use longhaul_core::child::{Child, Start};
use longhaul_core::topology::NodeIndex;

const MAX_LINE: u64 = 64 * 1024 * 1024;

/// Number of trailing bytes of a host's standard error that are kept.
const MAX_STDERR: usize = 8 * 1024;

/// Interval between heartbeats. It is several times shorter than the lease, after which a host
/// without heartbeats clears its delays.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(2);

/// Timeout for an ssh process to exit after its session has ended.
const EXIT_TIMEOUT: Duration = Duration::from_secs(10);

/// Stack size of the I/O threads.
const STACK_SIZE: usize = 128 * 1024;

pub(super) enum SessionEvent {
    Line {
        /// The line without its terminator.
        line: Vec<u8>,
        /// Arrival time on the local [`MonotonicClock`], in nanoseconds.
        at_ns: u64,
    },
    Ended,
}

/// A session with one host. When it ends, the host's delays are cleared unless they were set to
/// outlast the session.
pub(super) struct Session {
    child: Child,
    /// Queue of lines to send. Dropping it ends the session.
    outgoing: Option<Sender<String>>,
    stderr_tail: Arc<Mutex<Vec<u8>>>,
    stderr_closed: Receiver<()>,
}

impl Session {
    /// Spawns the ssh command `call`. Its output is sent to the channel, tagged with `node`.
    pub(super) fn start(
        mut call: Command,
        node: NodeIndex,
        incoming: Sender<(NodeIndex, SessionEvent)>,
        clock: MonotonicClock,
    ) -> io::Result<Self> {
        let mut child = call
            // Only this process handles Ctrl-C, as it still needs the session to clean up.
            .process_group(0)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .start()?;
        let (outgoing, received) = channel();
        let (stderr_open, stderr_closed) = channel();
        let stderr_tail = Arc::new(Mutex::new(Vec::new()));
        if let (Some(stdin), Some(stdout), Some(stderr)) =
            (child.stdin.take(), child.stdout.take(), child.stderr.take())
        {
            let kept = Arc::clone(&stderr_tail);
            thread("write", move || write_all(stdin, &received))?;
            thread("read", move || read_all(stdout, node, &incoming, clock))?;
            thread("said", move || {
                collect_tail(stderr, &kept);
                drop(stderr_open);
            })?;
        }
        Ok(Self {
            child,
            outgoing: Some(outgoing),
            stderr_tail,
            stderr_closed,
        })
    }

    /// Queues a line. A write failure shows up as the end of the session.
    pub(super) fn send(&self, line: String) {
        if let Some(outgoing) = &self.outgoing {
            let _ = outgoing.send(line);
        }
    }

    /// Closes the session without waiting for it to end.
    pub(super) fn close(&mut self) {
        self.outgoing = None;
    }

    /// Waits for the process to exit, killing it after a timeout, and describes why it ended.
    pub(super) fn remove(mut self) -> NodeLoss {
        self.close();
        let status = self.wait_until(Instant::now() + EXIT_TIMEOUT);
        // A lingering ssh master connection may keep the pipe open indefinitely.
        let _ = self.stderr_closed.recv_timeout(Duration::from_secs(1));
        let stderr_tail = self
            .stderr_tail
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        ssh_diagnosis::describe(
            status.and_then(|status| status.code()),
            &String::from_utf8_lossy(&stderr_tail),
        )
    }

    /// Waits for the process to exit, and kills it at `deadline`.
    pub(super) fn wait_until(&mut self, deadline: Instant) -> Option<ExitStatus> {
        let left = deadline.saturating_duration_since(Instant::now());
        self.child.wait_or_kill(left)
    }
}

fn thread(name: &str, work: impl FnOnce() + Send + 'static) -> io::Result<()> {
    thread::Builder::new()
        .name(format!("ssh {name}"))
        .stack_size(STACK_SIZE)
        .spawn(move || {
            // Leave signals to the main thread, which may wait for them.
            let _ = SigSet::all().thread_block();
            work();
        })
        .map(|_| ())
}

/// Writes the queued lines, and heartbeats while idle. Returns when a write fails.
fn write_all(mut stdin: ChildStdin, outgoing: &Receiver<String>) {
    loop {
        let mut line = match outgoing.recv_timeout(HEARTBEAT_INTERVAL) {
            Ok(line) => line,
            Err(RecvTimeoutError::Timeout) => ALIVE.to_owned(),
            Err(RecvTimeoutError::Disconnected) => return,
        };
        line.push('\n');
        if stdin.write_all(line.as_bytes()).is_err() {
            return;
        }
    }
}

fn read_all(
    stdout: ChildStdout,
    node: NodeIndex,
    incoming: &Sender<(NodeIndex, SessionEvent)>,
    clock: MonotonicClock,
) {
    let mut reader = BufReader::new(stdout);
    loop {
        let mut line = Vec::new();
        let read = reader.by_ref().take(MAX_LINE).read_until(b'\n', &mut line);
        if line.pop() != Some(b'\n') || read.is_err() {
            break;
        }
        let at_ns = clock.now_ns();
        if incoming
            .send((node, SessionEvent::Line { line, at_ns }))
            .is_err()
        {
            break;
        }
    }
    // Sending fails only after the receiver is gone.
    let _ = incoming.send((node, SessionEvent::Ended));
}

fn collect_tail(mut stderr: ChildStderr, kept: &Mutex<Vec<u8>>) {
    let mut chunk = [0; 1024];
    while let Ok(length @ 1..) = stderr.read(&mut chunk) {
        let mut stderr_tail = kept.lock().unwrap_or_else(PoisonError::into_inner);
        stderr_tail.extend_from_slice(&chunk[..length]);
        let surplus = stderr_tail.len().saturating_sub(MAX_STDERR);
        stderr_tail.drain(..surplus);
    }
}
