//! [`PreciseTimers`]: sleeps with the precision of kernel timers. Tokio's timers have a resolution
//! of one millisecond.

use std::collections::BTreeMap;
use std::io;
use std::os::fd::{AsFd, AsRawFd, RawFd};

use nix::sys::time::TimeSpec;
use nix::sys::timerfd::{ClockId, Expiration, TimerFd, TimerFlags, TimerSetTimeFlags};
use parking_lot::Mutex;
use tokio::io::unix::AsyncFd;
use tokio::sync::oneshot;

use super::Clock;
use longhaul_core::log::OrLog;
use longhaul_core::units::{Moment, Span};

/// Multiplexes many sleeping tasks onto one kernel timer.
#[derive(Debug)]
pub struct PreciseTimers {
    clock: Clock,
    timer: AsyncFd<TimerDescriptor>,
    sleepers: Mutex<SleeperQueue>,
}

#[derive(Debug, Default)]
struct SleeperQueue {
    /// Channels that wake the sleeping tasks, ordered by deadline and then by registration order.
    senders: BTreeMap<(Moment, u64), oneshot::Sender<()>>,
    next_id: u64,
}

/// A wrapper that lets tokio register a timer descriptor.
#[derive(Debug)]
struct TimerDescriptor(TimerFd);

impl AsRawFd for TimerDescriptor {
    fn as_raw_fd(&self) -> RawFd {
        self.0.as_fd().as_raw_fd()
    }
}

impl PreciseTimers {
    /// Creates the timer. Must be called inside a runtime, and [`run`](Self::run) must be running
    /// for any alarm to fire.
    #[allow(unsafe_code)] // The runtime cannot see that a descriptor stays what it is.
    pub fn new(clock: Clock) -> io::Result<Self> {
        let timer = TimerFd::new(
            ClockId::CLOCK_MONOTONIC,
            TimerFlags::TFD_NONBLOCK | TimerFlags::TFD_CLOEXEC,
        )?;
        // SAFETY: the timer owns the descriptor, which stays the same until the timer is dropped.
        // That happens only after its registration is dropped.
        let timer = unsafe { AsyncFd::register(TimerDescriptor(timer)) }
            .map_err(|refused| refused.into_parts().1)?;
        Ok(Self {
            clock,
            timer,
            sleepers: Mutex::default(),
        })
    }

    /// Waits until `moment` or slightly later.
    pub async fn wait_until(&self, moment: Moment) {
        let (sender, receiver) = oneshot::channel();
        {
            let mut sleepers = self.sleepers.lock();
            sleepers.next_id += 1;
            let alarm = (moment, sleepers.next_id);
            sleepers.senders.insert(alarm, sender);
            if sleepers.senders.keys().next() == Some(&alarm) {
                self.set(moment);
            }
        }
        // A dropped sender means that the alarms have shut down.
        let _ = receiver.await;
    }

    /// Wakes tasks as their deadlines pass. Returns only on error.
    pub async fn run(&self) -> io::Result<()> {
        loop {
            let mut ready = self.timer.readable().await?;
            ready.clear_ready();
            // The read only acknowledges the expiry, so its result is irrelevant.
            let _ = self.timer.get_ref().0.wait();
            self.wake_due();
        }
    }

    fn wake_due(&self) {
        let mut sleepers = self.sleepers.lock();
        let now = self.clock.now();
        while let Some(first) = sleepers.senders.first_entry() {
            let (moment, _) = *first.key();
            if moment > now {
                self.set(moment);
                break;
            }
            // The waiting task may be gone.
            let _ = first.remove().send(());
        }
    }

    fn set(&self, moment: Moment) {
        // A zero duration would disarm the timer.
        let left = moment.since(self.clock.now()).max(Span::from_nanos(1));
        let expiration = Expiration::OneShot(TimeSpec::from_duration(left.as_duration()));
        // Setting the timer fails only for invalid times, and a span is always valid.
        let timer = &self.timer.get_ref().0;
        timer
            .set(expiration, TimerSetTimeFlags::empty())
            .or_log("cannot set a timer");
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use std::sync::Arc;

    #[test]
    fn alarms_fire_in_order_and_never_early() {
        let clock = Clock::start();
        let runtime = crate::serving::runtime().unwrap();
        let order = Arc::new(Mutex::new(Vec::new()));
        runtime.block_on(async {
            let timers = Arc::new(PreciseTimers::new(clock).unwrap());
            let driver = Arc::clone(&timers);
            tokio::spawn(async move { driver.run().await });
            let waits = [30u64, 10, 20, 10].map(|ms| {
                let timers = Arc::clone(&timers);
                let order = Arc::clone(&order);
                tokio::spawn(async move {
                    timers.wait_until(Moment::from_millis(ms)).await;
                    assert!(clock.now() >= Moment::from_millis(ms));
                    order.lock().push(ms);
                })
            });
            for wait in waits {
                wait.await.unwrap();
            }
            timers.wait_until(Moment::START).await;
        });
        assert_eq!(*order.lock(), [10, 10, 20, 30]);
    }
}
