//! Times TCP handshakes, each of which takes one round trip.

use std::io;
use std::net::SocketAddr;
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, ppoll};
use nix::sys::socket::{
    AddressFamily, SockFlag, SockType, SockaddrStorage, connect, getsockopt, socket, sockopt,
};

use super::Outcome;
use crate::ProbeRequest;

/// Time after which a handshake is lost. TCP retries after a second, which would look like delay.
const TIMEOUT: Duration = Duration::from_millis(950);
/// Maximum number of handshakes at once, which spares the server's backlog.
const MAX_PENDING: usize = 5;

struct Handshake {
    index: usize,
    socket: OwnedFd,
    started: Instant,
}

/// Opens and closes a connection for each probe of `request`. Only a completed one counts.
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

/// Adds a probe to `outcome`. Returns its handshake, unless that has failed at once.
fn start(address: SocketAddr, outcome: &mut Outcome) -> io::Result<Option<Handshake>> {
    let family = match address {
        SocketAddr::V4(_) => AddressFamily::Inet,
        SocketAddr::V6(_) => AddressFamily::Inet6,
    };
    let flags = SockFlag::SOCK_NONBLOCK | SockFlag::SOCK_CLOEXEC;
    let handshake = Handshake {
        index: outcome.round_trips.len(),
        socket: socket(family, SockType::Stream, flags, None)?,
        started: Instant::now(),
    };
    outcome.round_trips.push(None);

    match connect(
        handshake.socket.as_raw_fd(),
        &SockaddrStorage::from(address),
    ) {
        Ok(()) | Err(Errno::EINPROGRESS) => Ok(Some(handshake)),
        Err(error) => {
            outcome.failure = Some(error.desc().to_owned());
            Ok(None)
        }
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
            match getsockopt(&handshake.socket, sockopt::SocketError)? {
                0 => outcome.round_trips[handshake.index] = Some(took),
                code => outcome.failure = Some(Errno::from_raw(code).desc().to_owned()),
            }
        } else if took < TIMEOUT {
            pending.push(handshake);
        }
    }
    Ok(())
}
