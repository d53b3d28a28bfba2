//! Waits for an absolute deadline or for readable descriptors.
//!
//! This uses a timerfd, because the kernel stretches the timeouts of `poll` and `epoll` by up to a
//! thousandth (200 µs at 200 ms), and millisecond resolution adds half a millisecond on average.

use std::os::fd::{AsFd, BorrowedFd};

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::time::TimeSpec;
use nix::sys::timerfd::{ClockId, Expiration, TimerFd, TimerFlags, TimerSetTimeFlags};
use nix::time::{ClockNanosleepFlags, clock_nanosleep};

use super::monotonic_time::MonotonicTime;
use super::timestamp_conversion;

#[derive(Debug)]
pub(crate) struct DeadlineTimer {
    timer: TimerFd,
    armed: Option<MonotonicTime>,
    /// True if the timer has expired. It then stays readable until it is set again.
    has_expired: bool,
}

impl DeadlineTimer {
    pub(crate) fn new() -> nix::Result<Self> {
        let timer = TimerFd::new(
            ClockId::CLOCK_MONOTONIC,
            TimerFlags::TFD_CLOEXEC | TimerFlags::TFD_NONBLOCK,
        )?;
        Ok(Self {
            timer,
            armed: None,
            has_expired: false,
        })
    }

    /// Waits until `until` or until one of `others` is readable. Returns which of them are
    /// readable.
    pub(crate) fn wait<const N: usize>(
        &mut self,
        until: Option<MonotonicTime>,
        others: [Option<BorrowedFd>; N],
    ) -> nix::Result<[bool; N]> {
        self.arm(until)?;
        let mut fds: Vec<PollFd> = vec![PollFd::new(self.timer.as_fd(), PollFlags::POLLIN)];
        fds.extend(
            others
                .iter()
                .flatten()
                .map(|fd| PollFd::new(*fd, PollFlags::POLLIN)),
        );
        match poll(&mut fds, PollTimeout::NONE) {
            Ok(_) | Err(nix::errno::Errno::EINTR) => {}
            Err(error) => return Err(error),
        }
        self.has_expired = fds[0].any().unwrap_or(false);
        let mut answers = fds.iter().skip(1).map(|fd| fd.any().unwrap_or(false));
        Ok(others.map(|fd| fd.is_some() && answers.next().unwrap_or(false)))
    }

    /// Sets the timer to expire at `until`, or disarms it for `None`. Clears any earlier
    /// expiration.
    fn arm(&mut self, until: Option<MonotonicTime>) -> nix::Result<()> {
        match until {
            _ if until == self.armed && !self.has_expired => {}
            Some(moment) => {
                let time = std::time::Duration::from_nanos(moment.as_nanos().max(1));
                self.timer.set(
                    Expiration::OneShot(TimeSpec::from_duration(time)),
                    TimerSetTimeFlags::TFD_TIMER_ABSTIME,
                )?;
            }
            None => self.timer.unset()?,
        }
        self.armed = until;
        self.has_expired = false;
        Ok(())
    }
}

/// Sleeps until `until`, without a system call if that time has come.
pub(crate) fn sleep_until(until: MonotonicTime) -> nix::Result<()> {
    let time = TimeSpec::from_duration(std::time::Duration::from_nanos(until.as_nanos()));
    while timestamp_conversion::now() < until {
        match clock_nanosleep(
            nix::time::ClockId::CLOCK_MONOTONIC,
            ClockNanosleepFlags::TIMER_ABSTIME,
            &time,
        ) {
            Ok(_) | Err(nix::errno::Errno::EINTR) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}
