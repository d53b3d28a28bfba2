//! Stops a measurement early, either immediately or with a report of the probes so far.

use std::os::fd::AsFd;
use std::sync::Arc;
use std::time::Duration;

use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll, ppoll};
use nix::sys::eventfd::{EfdFlags, EventFd};
use nix::sys::time::TimeSpec;

use super::icmp_socket::IcmpSocket;
use super::probe::ProbeError;

/// Ends a running measurement from another thread. Clones stop the same run.
#[derive(Debug, Clone)]
pub struct StopSignal {
    /// Signalled to end the run without a report.
    stop: Arc<EventFd>,
    /// Signalled to stop sending but still produce a report.
    finish: Arc<EventFd>,
}

fn event() -> nix::Result<Arc<EventFd>> {
    EventFd::from_value_and_flags(0, EfdFlags::EFD_CLOEXEC | EfdFlags::EFD_NONBLOCK).map(Arc::new)
}

impl StopSignal {
    pub fn new() -> std::io::Result<Self> {
        Ok(Self {
            stop: event()?,
            finish: event()?,
        })
    }

    /// Makes current and future runs end with [`ProbeError::Stopped`].
    pub fn stop(&self) {
        // This only fails if the counter is full, in which case the signal is already set.
        let _ = self.stop.write(1);
    }

    /// Makes a run stop sending, wait for probes in flight, and report what it has seen.
    pub fn finish(&self) {
        let _ = self.finish.write(1);
    }

    /// Clears both signals, so that later runs proceed.
    pub fn take_back(&self) {
        // Reading fails if the signal was not set.
        let _ = self.stop.read();
        let _ = self.finish.read();
    }

    pub(super) fn wants_report(&self) -> bool {
        let mut finish = [PollFd::new(self.finish.as_fd(), PollFlags::POLLIN)];
        poll(&mut finish, PollTimeout::ZERO).is_ok_and(|ready| ready > 0)
    }

    /// Waits up to `timeout` for data on a socket, or for a stop or finish request that applies in
    /// `phase`. Returns `true` if there is data.
    pub(super) fn poll(
        &self,
        phase: MeasurementPhase,
        sockets: &[IcmpSocket],
        timeout: Duration,
    ) -> Result<bool, ProbeError> {
        let finish = if phase == MeasurementPhase::Finishing {
            PollFlags::empty()
        } else {
            PollFlags::POLLIN
        };
        let mut fds = vec![
            PollFd::new(self.stop.as_fd(), PollFlags::POLLIN),
            PollFd::new(self.finish.as_fd(), finish),
        ];
        let signals = fds.len();
        fds.extend(
            sockets
                .iter()
                .map(|socket| PollFd::new(socket.as_fd(), PollFlags::POLLIN)),
        );
        match ppoll(&mut fds, Some(TimeSpec::from_duration(timeout)), None) {
            Err(Errno::EINTR) => return Ok(false),
            Err(errno) => return Err(ProbeError::Wait(errno.into())),
            Ok(_) => {}
        }
        let (signals, sockets) = fds.split_at(signals);
        if signals.iter().any(is_ready) {
            return Err(ProbeError::Stopped);
        }
        Ok(sockets.iter().any(is_ready))
    }
}

fn is_ready(fd: &PollFd<'_>) -> bool {
    fd.any().unwrap_or(true)
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum MeasurementPhase {
    Planned,
    /// The run was asked to finish, and waits for probes in flight.
    Finishing,
}
