//! Times the first round trip of TCP handshakes, and resets them before they are complete.
//!
//! The server's kernel answers the SYN, but its program never gets a connection. Servers log empty
//! connections, and some block their sender.

use std::io;
use std::net::SocketAddr;
use std::os::fd::AsFd;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use longhaul_core::outage_cause::OutageCause;
use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, ppoll};
use socket2::{Domain, Socket, Type};

use super::Outcome;
use crate::ProbeRequest;

/// Time after which a handshake is lost. TCP retries after a second, which would look like delay.
const TIMEOUT: Duration = Duration::from_millis(950);
/// Maximum number of handshakes at once, which spares the server's backlog.
const MAX_PENDING: usize = 5;

struct Handshake {
    index: usize,
    socket: Socket,
    started: Instant,
}

/// Starts a handshake for each probe of `request`. Only one that the server accepts counts.
pub(super) fn time(
    address: SocketAddr,
    request: &ProbeRequest,
    is_finished: &AtomicBool,
) -> io::Result<Outcome> {
    let mut outcome = Outcome::default();
    let mut pending: Vec<Handshake> = Vec::new();
    let mut due = Instant::now();

    loop {
        let has_more = outcome.round_trips.len() < request.probes as usize
            && !is_finished.load(Ordering::Relaxed);
        let may_start = has_more && pending.len() < MAX_PENDING;
        if may_start && Instant::now() >= due {
            due = Instant::now() + request.interval.as_duration();
            pending.extend(start(address, &mut outcome)?);
            continue;
        }

        let timeout = pending.first().map(|oldest| oldest.started + TIMEOUT);
        let Some(until) = timeout.into_iter().chain(may_start.then_some(due)).min() else {
            return Ok(outcome);
        };
        wait(&mut pending, until, &mut outcome)?;
    }
}

/// Times handshakes until one takes `enough` time, and returns the longest. Returns `None` if one
/// is not accepted.
///
/// A balancer that sends half of them the long way hides that in one of 16 million calls.
pub fn slowest_handshake(address: SocketAddr, enough: Duration) -> io::Result<Option<Duration>> {
    const ATTEMPTS: usize = 24;

    let mut slowest = Duration::ZERO;
    for _ in 0..ATTEMPTS {
        let mut outcome = Outcome::default();
        let mut pending = Vec::from_iter(start(address, &mut outcome)?);
        while let Some(until) = pending.first().map(|only| only.started + TIMEOUT) {
            wait(&mut pending, until, &mut outcome)?;
        }

        let Some(time) = outcome.round_trips[0] else {
            return Ok(None);
        };
        slowest = slowest.max(time);
        if slowest >= enough {
            break;
        }
    }
    Ok(Some(slowest))
}

/// Adds a probe to `outcome`. Returns its handshake, unless that has failed at once.
fn start(address: SocketAddr, outcome: &mut Outcome) -> io::Result<Option<Handshake>> {
    let socket = Socket::new(
        Domain::for_address(address),
        Type::STREAM.nonblocking(),
        None,
    )?;
    // The kernel then holds back the final ACK for 200 ms, and closing sends a reset in its place.
    socket.set_tcp_quickack(false)?;
    socket.set_linger(Some(Duration::ZERO))?;

    let handshake = Handshake {
        index: outcome.round_trips.len(),
        socket,
        started: Instant::now(),
    };
    outcome.round_trips.push(None);

    match handshake.socket.connect(&address.into()) {
        Err(error) if error.kind() == io::ErrorKind::ConnectionRefused => {
            outcome.failure = Some(OutageCause::Refused);
            Ok(None)
        }
        Err(error) if error.raw_os_error() != Some(libc::EINPROGRESS) => {
            outcome.failure = Some(OutageCause::Unsent);
            outcome.refusal = Some(error.to_string());
            Ok(None)
        }
        _ => Ok(Some(handshake)),
    }
}

/// Waits until a handshake ends, or `until`. Removes those that have ended or timed out.
fn wait(pending: &mut Vec<Handshake>, until: Instant, outcome: &mut Outcome) -> io::Result<()> {
    let mut sockets: Vec<PollFd> = pending
        .iter()
        .map(|handshake| PollFd::new(handshake.socket.as_fd(), PollFlags::POLLOUT))
        .collect();
    let left = until.saturating_duration_since(Instant::now());
    match ppoll(&mut sockets, Some(left.into()), None) {
        Ok(_) | Err(Errno::EINTR) => {}
        Err(error) => return Err(error.into()),
    }
    let now = Instant::now();
    let ended: Vec<bool> = sockets
        .iter()
        .map(|socket| socket.any() != Some(false))
        .collect();

    for (handshake, has_ended) in std::mem::take(pending).into_iter().zip(ended) {
        let took = now - handshake.started;
        if has_ended {
            match handshake.socket.take_error()? {
                None => outcome.round_trips[handshake.index] = Some(took),
                Some(error) if error.kind() == io::ErrorKind::ConnectionRefused => {
                    outcome.failure = Some(OutageCause::Refused);
                }
                // A router has reported that the host does not answer.
                Some(error) => tracing::debug!("a handshake has failed: {error}"),
            }
        } else if took < TIMEOUT {
            pending.push(handshake);
        }
    }
    Ok(())
}
