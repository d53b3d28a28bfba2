//! A session with one host: an ssh process, and the threads that exchange messages with it and send
//! heartbeats.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::unix::process::CommandExt;
use std::process::{ChildStdin, ChildStdout, Command, ExitStatus};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use super::clock::MonotonicClock;
use super::ssh_diagnosis;
use super::ssh_login::{Login, io_thread};
use longhaul_agent::protocol::ALIVE;
use longhaul_core::sync::lock;
use longhaul_core::topology::NodeIndex;
use longhaul_testbed::layout::SshConnection;
use longhaul_testbed::node_loss::NodeLoss;

const MAX_LINE: u64 = 64 * 1024 * 1024;

/// Interval between heartbeats. It is several times shorter than the lease, after which a host
/// without heartbeats clears its delays.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(2);

/// Timeout for an ssh process to exit after its session has ended.
const EXIT_TIMEOUT: Duration = Duration::from_secs(10);

/// Timeout for the process of a dropped session to exit by itself.
const DROP_TIMEOUT: Duration = Duration::from_millis(500);

/// The allowance of a session whose speed is not known yet.
const INITIAL_ALLOWANCE: Duration = Duration::from_secs(4);
const MAX_ALLOWANCE: Duration = Duration::from_secs(15);

type EventSender = Sender<(NodeIndex, SessionEvent)>;
/// The node that the events of a session belong to, and their channel.
type EventRoute = Mutex<Option<(NodeIndex, EventSender)>>;

pub enum SessionEvent {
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
pub struct Session {
    login: Login,
    /// False while the agent may still be starting.
    pub(super) has_answered: bool,
    /// Extra time for which `watch` waits for this session, as it has been slow lately.
    pub(super) allowance: Duration,
    /// Queue of lines to send. Dropping it ends the session.
    outgoing: Option<Sender<String>>,
    /// Emptied on drop, so that late events are not taken for those of the node's next session.
    incoming: Arc<EventRoute>,
}

impl Session {
    /// Runs a command for each of the `nodes`, and returns once all logins have completed or
    /// failed. The output is sent to the channel, where a failed login is a session that has ended.
    pub fn start_all(
        nodes: &[NodeIndex],
        mut commands: Vec<Command>,
        incoming: &Sender<(NodeIndex, SessionEvent)>,
        clock: MonotonicClock,
    ) -> Vec<io::Result<Self>> {
        for command in &mut commands {
            // Only this process handles Ctrl-C, as it still needs the session to clean up.
            command.process_group(0);
        }
        Login::start_all(commands, |index, login| {
            Self::new(login, nodes[index], incoming.clone(), clock)
        })
    }

    fn new(
        mut login: Login,
        node: NodeIndex,
        incoming: EventSender,
        clock: MonotonicClock,
    ) -> io::Result<Self> {
        let pipes = login.child.stdin.take().zip(login.child.stdout.take());
        let (outgoing, queued) = channel();
        let incoming = Arc::new(Mutex::new(Some((node, incoming))));
        let session = Self {
            login,
            has_answered: false,
            allowance: INITIAL_ALLOWANCE,
            outgoing: Some(outgoing),
            incoming: Arc::clone(&incoming),
        };
        if let Some((stdin, stdout)) = pipes {
            io_thread("write", move || write_all(stdin, &queued))?;
            io_thread("read", move || read_all(stdout, &incoming, clock))?;
        }
        Ok(session)
    }

    /// Returns the ends of the ssh connection, if the host has reported them.
    pub(super) fn ssh_connection(&self) -> Option<SshConnection> {
        self.login.connection
    }

    pub(super) fn sudo_refusal(&self) -> Option<String> {
        ssh_diagnosis::sudo_refusal(&self.login.stderr.so_far())
    }

    /// Sends the further events of this session to `incoming`, as those of `node`.
    pub(super) fn redirect(&self, node: NodeIndex, incoming: EventSender) {
        *lock(&self.incoming) = Some((node, incoming));
    }

    /// Raises the allowance so that it covers this silence, even after a round has halved it.
    pub(super) fn allow_for(&mut self, silence: Duration) {
        self.allowance = self.allowance.max(3 * silence).min(MAX_ALLOWANCE);
    }

    /// Queues a line. A write failure shows up as the end of the session.
    pub fn send(&self, line: String) {
        if let Some(outgoing) = &self.outgoing {
            let _ = outgoing.send(line);
        }
    }

    /// Closes the session without waiting for it to end.
    pub fn close(&mut self) {
        self.outgoing = None;
    }

    /// Waits for the process to exit, killing it after a timeout, and describes why it ended.
    pub fn remove(mut self) -> NodeLoss {
        self.close();
        let status = self.wait_until(Instant::now() + EXIT_TIMEOUT);
        ssh_diagnosis::describe(
            status.and_then(|status| status.code()),
            &self.login.stderr.text(),
        )
    }

    /// Waits for the process to exit, and kills it at `deadline`.
    pub fn wait_until(&mut self, deadline: Instant) -> Option<ExitStatus> {
        let left = deadline.saturating_duration_since(Instant::now());
        self.login.child.wait_or_kill(left)
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        *lock(&self.incoming) = None;
        self.close();
        self.login.child.wait_or_kill(DROP_TIMEOUT);
    }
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

fn read_all(stdout: ChildStdout, incoming: &EventRoute, clock: MonotonicClock) {
    let mut reader = BufReader::new(stdout);
    loop {
        let mut line = Vec::new();
        let read = reader.by_ref().take(MAX_LINE).read_until(b'\n', &mut line);
        if line.pop() != Some(b'\n') || read.is_err() {
            break;
        }
        let at_ns = clock.now_ns();
        if !deliver(incoming, SessionEvent::Line { line, at_ns }) {
            return;
        }
    }
    deliver(incoming, SessionEvent::Ended);
}

/// Sends an event. Returns `false` if the session or the receiver is gone.
fn deliver(incoming: &EventRoute, event: SessionEvent) -> bool {
    lock(incoming)
        .as_ref()
        .is_some_and(|(node, sender)| sender.send((*node, event)).is_ok())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn dropped_session_leaves_no_event_and_no_process() {
        let mut command = Command::new("sh");
        command.args(["-c", "cat > /dev/null; echo late; exec sleep 60"]);
        let (sender, events) = channel();
        let mut sessions =
            Session::start_all(&[0], vec![command], &sender, MonotonicClock::start());
        let session = sessions.remove(0).unwrap();
        let process = format!("/proc/{}", session.login.child.id());
        drop(session);
        drop(sender);
        assert!(events.recv().is_err());
        assert!(!std::path::Path::new(&process).exists());
    }
}
