//! The watchdog: a watchdog process that clears the node if the keeper (the agent's daemon) is
//! killed or hangs.

use std::io;
use std::os::fd::{AsFd, AsRawFd, OwnedFd, RawFd};
use std::os::unix::net::UnixListener;
use std::time::{Duration, Instant};

use longhaul_core::log::OrLog;
use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags};
use nix::sys::socket::{AddressFamily, MsgFlags, SockFlag, SockType, socketpair};
use nix::unistd::Pid;

use super::HostKernel;
use crate::heartbeat::{Heartbeat, HeartbeatStatus};
use crate::process_control::{
    ProcessHandle, close_all_but, fork_off, outlast_signals, ready, receive_files, send_files,
    set_name,
};

/// Message type of a keeper's heartbeat. It is followed by the maximum time until the next
/// heartbeat, in milliseconds. The watchdog echoes the byte.
const BEAT: u8 = b'b';
/// Message that registers a worker. It is followed by the worker's PID and has its pidfd attached.
const WORKER: u8 = b'w';
/// Message that makes the watchdog exit, sent when the keeper exits normally.
const SHUT_DOWN: u8 = b'x';

/// Time to wait for a killed worker process to exit. The node is cleared even if it does not exit.
const WORKER_EXIT_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) struct WatchdogProcess {
    pub(super) process: ProcessHandle,
    pub(super) heartbeat: Heartbeat,
    socket: OwnedFd,
}

impl WatchdogProcess {
    /// Forks a watchdog. The watchdog inherits the listener, so that no other keeper can lock the
    /// interface until the node has been cleared.
    pub(super) fn start(
        listener: &UnixListener,
        host: &mut dyn HostKernel,
        limit: Duration,
        now: Duration,
    ) -> io::Result<Self> {
        let (local, remote) = socketpair(
            AddressFamily::Unix,
            SockType::SeqPacket,
            None,
            SockFlag::SOCK_CLOEXEC,
        )?;
        let keeper = ProcessHandle::open(Pid::this())?;
        let kept = [
            remote.as_raw_fd(),
            listener.as_raw_fd(),
            keeper.as_fd().as_raw_fd(),
        ];
        let pid = fork_off(|| {
            close_all_but(&kept);
            set_name("lh-guardian");
            outlast_signals();
            if let Err(error) = crate::privilege::reduce() {
                tracing::error!("the watchdog cannot drop its capabilities: {error:#}");
                return 1;
            }
            guard(&remote, &keeper, limit, host);
            0
        })?;
        Ok(Self {
            process: ProcessHandle::open(pid)?,
            heartbeat: Heartbeat::new(limit, now),
            socket: local,
        })
    }

    /// Returns a descriptor to poll for the watchdog's heartbeats.
    pub(super) fn poll_fd(&self) -> PollFd<'_> {
        PollFd::new(self.socket.as_fd(), PollFlags::POLLIN)
    }

    /// Sends a heartbeat, and tells the watchdog to expect the next one within `limit`.
    pub(super) fn beat(&self, limit: Duration) {
        let milliseconds = u32::try_from(limit.as_millis())
            .unwrap_or(u32::MAX)
            .to_le_bytes();
        send(&self.socket, &[&[BEAT][..], &milliseconds].concat(), &[]);
    }

    /// Registers the worker with the watchdog, which kills the worker if the keeper cannot.
    pub(super) fn watch(&self, worker: &ProcessHandle) {
        let pid = worker.pid().as_raw().to_le_bytes();
        let file = worker.as_fd().as_raw_fd();
        send(&self.socket, &[&[WORKER][..], &pid].concat(), &[file]);
    }

    /// Makes the watchdog exit without clearing the node.
    pub(super) fn shut_down(&self) {
        send(&self.socket, &[SHUT_DOWN], &[]);
        let _ = self.process.end(Duration::from_secs(1));
    }

    /// Reads the watchdog's heartbeats. Returns `false` if the watchdog has exited.
    pub(super) fn read_beats(&mut self, now: Duration) -> bool {
        loop {
            match receive_files(self.socket.as_fd(), MsgFlags::MSG_DONTWAIT) {
                Ok((bytes, _)) if !bytes.is_empty() => self.heartbeat.heard(now),
                outcome => return matches!(outcome, Err(Errno::EWOULDBLOCK)),
            }
        }
    }
}

/// Sends a message, ignoring errors. The peer's death is detected through its pidfd.
fn send(socket: &OwnedFd, bytes: &[u8], files: &[RawFd]) {
    let flags = MsgFlags::MSG_NOSIGNAL | MsgFlags::MSG_DONTWAIT;
    send_files(socket.as_fd(), bytes, files, flags).or_log("cannot reach the watchdog");
}

/// Main loop of the watchdog. Returns when the keeper exits normally, or after clearing the node.
fn guard(socket: &OwnedFd, keeper: &ProcessHandle, limit: Duration, host: &mut dyn HostKernel) {
    let start = Instant::now();
    let mut heartbeat = Heartbeat::new(limit, Duration::ZERO);
    let mut worker = None;
    loop {
        let now = start.elapsed();
        let until = match heartbeat.check(now) {
            HeartbeatStatus::Hangs => break,
            HeartbeatStatus::Ask => {
                // The keeper sends heartbeats without being pinged, so this only starts the
                // timeout.
                heartbeat.asked(now);
                continue;
            }
            HeartbeatStatus::Fine(until) => until,
        };
        let socket_fd = PollFd::new(socket.as_fd(), PollFlags::POLLIN);
        // The tag is `true` for the keeper's pidfd.
        let files = vec![(false, socket_fd), (true, keeper.poll_fd())];
        let Ok(ready) = ready(files, until.saturating_sub(now)) else {
            break;
        };
        let is_dead = ready.contains(&true);
        // Read the socket even if the keeper is dead, as the registration of its last worker may
        // still be queued.
        match receive_messages(socket, &mut worker, &mut heartbeat, start) {
            WatchdogMessage::ShutDown => return,
            WatchdogMessage::Gone => break,
            WatchdogMessage::Nothing if is_dead => break,
            WatchdogMessage::Nothing => {}
        }
    }
    keeper.kill();
    if let Some(worker) = worker {
        // A suspended worker could not clear the node, and the wait would time out.
        worker.resume();
        // The worker also notices the keeper's death and clears the node. Give it time, in case
        // this process is killed too.
        if !worker.ends_within(heartbeat.limit()) {
            worker.kill();
            worker.ends_within(WORKER_EXIT_TIMEOUT);
        }
    }
    host.sweep().or_log("cannot clear the node");
}

enum WatchdogMessage {
    Nothing,
    ShutDown,
    Gone,
}

fn receive_messages(
    socket: &OwnedFd,
    worker: &mut Option<ProcessHandle>,
    heartbeat: &mut Heartbeat,
    start: Instant,
) -> WatchdogMessage {
    loop {
        let (bytes, files) = match receive_files(socket.as_fd(), MsgFlags::MSG_DONTWAIT) {
            Ok(message) if !message.0.is_empty() => message,
            Err(Errno::EWOULDBLOCK) => return WatchdogMessage::Nothing,
            _ => return WatchdogMessage::Gone,
        };
        let number = bytes
            .get(1..5)
            .and_then(|number| number.try_into().ok())
            .unwrap_or_default();
        match (bytes[0], files.into_iter().next()) {
            (BEAT, _) => {
                heartbeat.set_limit(Duration::from_millis(u64::from(u32::from_le_bytes(number))));
                heartbeat.heard(start.elapsed());
                send(socket, &[BEAT], &[]);
            }
            (WORKER, Some(file)) => {
                *worker = Some(ProcessHandle::from_file(
                    Pid::from_raw(i32::from_le_bytes(number)),
                    file,
                ));
            }
            (SHUT_DOWN, _) => return WatchdogMessage::ShutDown,
            _ => {}
        }
    }
}
