//! Connects to an interface's keeper (the agent's daemon), and starts one if there is none.

use std::io::{self, Read, Write};
use std::os::fd::AsRawFd;
use std::os::unix::net::UnixStream;
use std::time::{Duration, Instant};

use nix::sys::wait::waitpid;

use super::handshake::{HandshakeReply, HandshakeRequest, PROTOCOL, UnexpectedReply};
use super::interface_lock::{self, SocketPeer};
use super::keeper::{AgentDaemon, DaemonConfig, HostKernel};
use super::line_io::{read_only_line, write_json};
use super::privilege;
use super::process_control::{close_all_but, fork_off, leave_starter, set_name};
use super::scheduling_group;
use longhaul_core::log::OrLog;

/// Timeout for connecting to the daemon, in addition to the lease duration (the time after which a
/// hung daemon is replaced).
const TIMEOUT: Duration = Duration::from_secs(10);

/// Interval between attempts while a process holds the interface but accepts no connections.
const RETRY_INTERVAL: Duration = Duration::from_millis(10);

/// The status that a new keeper reports once it is running. Any other status but [`TAKEN`] is an
/// error message.
const READY: &str = "ready";

/// The status that a new keeper reports if another process has locked the interface.
const TAKEN: &str = "taken";

#[derive(Debug, thiserror::Error)]
pub(super) enum DaemonConnectError {
    #[error("cannot connect to the agent daemon: {0}")]
    Connect(io::Error),
    #[error("cannot start the agent daemon: {0}")]
    Spawn(io::Error),
    #[error("the agent daemon exited during start-up")]
    Exited,
    #[error(
        "interface {0} is in use by a lab's agent, which accepts no connections; take the lab \
         down to free it"
    )]
    HeldByLab(String),
    #[error("cannot read the credentials of the agent daemon: {0}")]
    Credentials(io::Error),
    #[error(
        "interface {interface} is in use by process {pid} of user {user}, who is neither the \
         current user nor root"
    )]
    Untrusted {
        interface: String,
        pid: i32,
        user: String,
    },
    #[error(
        "the agent daemon for {} (process {pid}) is not responding",
        crate::host_protocol::daemon_scope(interface)
    )]
    Timeout { interface: String, pid: i32 },
    /// The keeper has failed to start or has refused the session, with this message.
    #[error("{0}")]
    Keeper(String),
    #[error(transparent)]
    Unexpected(#[from] UnexpectedReply),
}

/// The reason why the daemon failed to start. Its message is sent to the parent process as the
/// start-up status.
#[derive(Debug, thiserror::Error)]
enum DaemonStartError {
    #[error("cannot detach the agent daemon from its parent process: {0}")]
    Detach(io::Error),
    #[error("cannot lock interface {interface}: {error}")]
    Lock { interface: String, error: io::Error },
    #[error("{TAKEN}")]
    Taken,
    #[error("{0:#}")]
    Other(anyhow::Error),
}

/// Opens a session with the keeper of the interface, starting one if necessary.
pub(super) fn join(
    config: &DaemonConfig,
    host: &mut dyn HostKernel,
) -> Result<UnixStream, DaemonConnectError> {
    let interface = &config.interface;
    let deadline = Instant::now() + config.lease + TIMEOUT;
    loop {
        if let Some(stream) =
            interface_lock::connect(interface).map_err(DaemonConnectError::Connect)?
        {
            if greet(&stream, config, deadline)? {
                return Ok(stream);
            }
        } else {
            let status = spawn_keeper(config, host).map_err(DaemonConnectError::Spawn)?;
            match status.as_str() {
                READY => {}
                // Another front started a keeper first, or a keeper is currently exiting.
                TAKEN => std::thread::sleep(RETRY_INTERVAL),
                "" => return Err(DaemonConnectError::Exited),
                _ => return Err(DaemonConnectError::Keeper(status)),
            }
        }
        if Instant::now() > deadline {
            return Err(DaemonConnectError::HeldByLab(interface.clone()));
        }
    }
}

/// Performs the handshake that opens a session with the daemon. Returns `false` if the daemon is
/// exiting.
fn greet(
    stream: &UnixStream,
    config: &DaemonConfig,
    deadline: Instant,
) -> Result<bool, DaemonConnectError> {
    let peer = SocketPeer::from_stream(stream).map_err(DaemonConnectError::Credentials)?;
    if !peer.is_trusted() {
        return Err(DaemonConnectError::Untrusted {
            interface: config.interface.clone(),
            pid: peer.pid,
            user: peer.user(),
        });
    }
    let handshake = HandshakeRequest::Join {
        protocol: PROTOCOL,
        testbed: config.testbed.clone(),
        lease_ms: u64::try_from(config.lease.as_millis()).unwrap_or(u64::MAX),
    };
    let timeout = deadline.saturating_duration_since(Instant::now());
    match ask(stream, &handshake, timeout.max(RETRY_INTERVAL)) {
        Ok(HandshakeReply::Joined) => Ok(true),
        Ok(HandshakeReply::Refused { message }) => Err(DaemonConnectError::Keeper(message)),
        Ok(other) => Err(UnexpectedReply(Box::new(other)).into()),
        Err(error)
            if matches!(
                error.kind(),
                io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut
            ) =>
        {
            Err(DaemonConnectError::Timeout {
                interface: config.interface.clone(),
                pid: peer.pid,
            })
        }
        Err(_) => Ok(false),
    }
}

/// Sends a handshake line to the daemon and returns its reply.
pub(super) fn ask(
    mut stream: &UnixStream,
    handshake: &HandshakeRequest,
    timeout: Duration,
) -> io::Result<HandshakeReply> {
    stream.set_read_timeout(Some(timeout))?;
    write_json(&mut stream, handshake)?;
    let answer = read_only_line(stream)?;
    stream.set_read_timeout(None)?;
    Ok(longhaul_core::json::from_slice(&answer)?)
}

/// Starts a daemon that outlives this process, and returns its start-up status. It double-forks, so
/// init adopts the daemon.
fn spawn_keeper(config: &DaemonConfig, host: &mut dyn HostKernel) -> io::Result<String> {
    let (mut read, write) = io::pipe()?;
    let intermediate =
        fork_off(move || i32::from(fork_off(move || keeper_main(config, host, write)).is_err()))?;
    let _ = waitpid(intermediate, None);
    let mut status = String::new();
    read.read_to_string(&mut status)?;
    Ok(status)
}

/// Main function of the keeper's process. Returns its exit code.
fn keeper_main(
    config: &DaemonConfig,
    host: &mut dyn HostKernel,
    mut status: io::PipeWriter,
) -> i32 {
    close_all_but(&[status.as_raw_fd()]);
    set_name("lh-keeper");
    let started = start_keeper(config, host);
    // The write fails if the parent has exited. Closing the pipe lets the parent continue.
    let _ = match &started {
        Ok(_) => status.write_all(READY.as_bytes()),
        Err(error) => status.write_all(error.to_string().as_bytes()),
    };
    drop(status);
    match started {
        Ok(mut keeper) => i32::from(keeper.run().is_err()),
        Err(_) => 2,
    }
}

fn start_keeper<'a>(
    config: &DaemonConfig,
    host: &'a mut dyn HostKernel,
) -> Result<AgentDaemon<'a>, DaemonStartError> {
    leave_starter().map_err(DaemonStartError::Detach)?;
    privilege::check().map_err(DaemonStartError::Other)?;
    let listener = interface_lock::listen(&config.interface)
        .map_err(|error| DaemonStartError::Lock {
            interface: config.interface.clone(),
            error,
        })?
        .ok_or(DaemonStartError::Taken)?;

    let needs_weight = scheduling_group::raise_weight();
    // Surveys report a keeper that has stayed.
    crate::login_scope::leave(needs_weight).or_log("cannot create a systemd scope");
    AgentDaemon::start(config.clone(), listener, host).map_err(DaemonStartError::Other)
}
