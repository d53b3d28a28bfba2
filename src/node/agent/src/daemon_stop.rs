//! Stops a keeper (the agent's daemon) from another process: first by asking it to exit, then by
//! killing the processes that hold its interface lock.

use std::fs;
use std::io::Read;
use std::time::{Duration, Instant};

use super::handshake::{HandshakeReply, HandshakeRequest, InterfaceOwner};
use super::interface_lock::{self, HeldLock, SocketPeer};
use super::join::ask;
use super::process_control::ProcessHandle;

/// Timeout for a responsive keeper to clear the node and exit.
const TIMEOUT: Duration = Duration::from_secs(3);

const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// An error from stopping a keeper (the agent's daemon).
#[derive(Debug, thiserror::Error)]
pub(crate) enum DaemonStopError {
    #[error(
        "the agent daemon for {0}: its processes belong to another user; run this command as root"
    )]
    OtherUser(String),
    #[error("the agent daemon for {0}: its processes are still running after SIGKILL")]
    StillRunning(String),
}

/// Asks the daemon that holds an interface lock to describe itself. Returns `None` if it does not
/// answer.
fn holder(held: &HeldLock) -> Option<InterfaceOwner> {
    let stream = interface_lock::connect(&held.interface).ok()??;
    match ask(&stream, &HandshakeRequest::Who, TIMEOUT).ok()? {
        HandshakeReply::Holder(holder) => Some(holder),
        _ => None,
    }
}

/// Stops the daemon that holds an interface lock and waits until the lock is free. With `dry_run`,
/// only queries the daemon. Returns a description of what was or would be done.
pub(crate) fn evict(held: &HeldLock, dry_run: bool) -> Result<String, DaemonStopError> {
    let interface = crate::host_protocol::daemon_scope(&held.interface);
    if !held.listening {
        return Ok(format!(
            "left alone: the agent for {interface}, because this namespace is a node of a lab"
        ));
    }
    let description = holder(held).map(|holder| {
        format!(
            "the agent daemon for {interface} (process {}, testbed `{}` of user {}, since {})",
            holder.keeper, holder.testbed, holder.user, holder.since
        )
    });
    // Ask the keeper to exit even if it gave no description, as it may be of another version.
    let has_ended = !dry_run && end(held);
    match description {
        Some(keeper) if dry_run => return Ok(format!("would stop: {keeper}")),
        None if dry_run => {
            return Ok(format!(
                "would kill: the agent daemon for {interface}, which is not responding"
            ));
        }
        Some(keeper) if has_ended => return Ok(format!("stopped: {keeper}")),
        _ => {}
    }
    let processes = holders_of(held.inode);
    for process in &processes {
        process.kill();
    }
    for process in &processes {
        process.ends_within(TIMEOUT);
    }
    let pids: Vec<String> = processes
        .iter()
        .map(|process| process.pid().to_string())
        .collect();
    match (wait_until_free(held), pids.as_slice()) {
        (true, []) => Ok(format!("already exited: the agent daemon for {interface}")),
        (true, pids) => Ok(format!(
            "killed: the agent daemon for {interface}, which did not respond (processes {})",
            pids.join(", ")
        )),
        (false, []) => Err(DaemonStopError::OtherUser(interface.to_owned())),
        (false, _) => Err(DaemonStopError::StillRunning(interface.to_owned())),
    }
}

/// Asks a keeper to exit, and returns `true` if it has exited. Keepers of other users are not
/// asked.
fn end(held: &HeldLock) -> bool {
    let Ok(Some(stream)) = interface_lock::connect(&held.interface) else {
        return false;
    };
    if !SocketPeer::from_stream(&stream).is_ok_and(|peer| peer.is_trusted()) {
        return false;
    }
    if !matches!(
        ask(&stream, &HandshakeRequest::End, TIMEOUT),
        Ok(HandshakeReply::Ending)
    ) {
        return false;
    }
    // The connection closes when the keeper exits.
    let _ = stream.set_read_timeout(Some(TIMEOUT));
    let _ = (&stream).read(&mut [0]);
    wait_until_free(held)
}

/// Waits for the interface lock to be released. Returns `false` on timeout.
fn wait_until_free(held: &HeldLock) -> bool {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let taken =
            interface_lock::all().is_ok_and(|all| all.iter().any(|lock| lock.inode == held.inode));
        if !taken || Instant::now() > deadline {
            return !taken;
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}

/// Returns the processes that have the lock socket with this inode open: the agent's daemon and its
/// watchdog and worker processes.
fn holders_of(inode: u64) -> Vec<ProcessHandle> {
    let wanted = format!("socket:[{inode}]");
    let found = longhaul_core::processes::all()
        .filter(|pid| has_open(pid.as_raw(), &wanted))
        .filter_map(|pid| ProcessHandle::open(pid).ok());
    // Check again after opening the pidfd, as the PID may have been reused.
    found
        .filter(|process| {
            has_open(process.pid().as_raw(), &wanted) && !process.ends_within(Duration::ZERO)
        })
        .collect()
}

/// Returns `true` if a process has a descriptor whose link in `/proc` is `wanted`.
fn has_open(pid: i32, wanted: &str) -> bool {
    let Ok(files) = fs::read_dir(format!("/proc/{pid}/fd")) else {
        return false;
    };
    files
        .flatten()
        .any(|file| fs::read_link(file.path()).is_ok_and(|target| target.as_os_str() == wanted))
}
