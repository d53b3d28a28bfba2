//! Computes when a bottleneck transmits packets, from a rate or from the delivery times of a trace.
//! Performs no I/O.

use longhaul_core::units::{Rate, Span};
use longhaul_shaping::DeliveryTimes;

use super::frame_parser::LinkLayer;
use super::monotonic_time::MonotonicTime;

const NS_PER_SECOND: u128 = 1_000_000_000;

/// Size of the TUN header that Mahimahi counts with each packet. It delivers 1,504 bytes at a time.
const TUN_HEADER: usize = 4;
const DELIVERY: usize = 1_500 + TUN_HEADER;

/// The transmission of one packet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Transmission {
    pub(crate) start: MonotonicTime,
    /// `None` during an outage.
    pub(crate) end: Option<MonotonicTime>,
    /// The data left to send at `start`, in billionths of a byte.
    work: u128,
}

/// The timing of one link. With a `trace`, `rate` serves only to estimate waiting times, and each
/// transmission uses up delivery opportunities, so packets must begin in the order of their
/// departure.
#[derive(Debug)]
pub(crate) struct Transmitter {
    /// The link rate, or the mean rate if the link follows a trace.
    rate: Rate,
    /// The last rate above 0, or 0 if there was none.
    working_rate: Rate,
    trace: Option<DeliveryCursor>,
    link_layer: LinkLayer,
}

/// Position of the next delivery opportunity in a trace that is not yet used up.
#[derive(Debug)]
struct DeliveryCursor {
    times: DeliveryTimes,
    origin: MonotonicTime,
    index: u64,
    /// The bytes already taken from the opportunity at `index`; always less than `DELIVERY`.
    used: usize,
}

impl DeliveryCursor {
    /// Returns the time of the delivery opportunity that completes a packet. Unused opportunities
    /// up to `arrival` are wasted.
    fn deliver(&mut self, arrival: MonotonicTime, bytes: usize) -> MonotonicTime {
        if self.origin.plus(self.times.time(self.index)) <= arrival {
            self.index = self.times.first_after(arrival.since(self.origin));
            self.used = 0;
        }
        let total = self.used + bytes;
        let last = self.index + ((total - 1) / DELIVERY) as u64;
        self.index += (total / DELIVERY) as u64;
        self.used = total % DELIVERY;
        self.origin.plus(self.times.time(last))
    }
}

impl Transmitter {
    pub(crate) fn new(rate: Rate, link_layer: LinkLayer) -> Self {
        Self {
            rate,
            working_rate: rate,
            trace: None,
            link_layer,
        }
    }

    /// Returns the time needed to send `bytes` at the last rate above 0.
    pub(crate) fn duration(&self, bytes: usize) -> Option<Span> {
        time_for(bytes as u128 * NS_PER_SECOND, self.working_rate)
    }

    fn work_left(&self, transmission: Transmission, now: MonotonicTime) -> u128 {
        if self.trace.is_some() {
            return transmission.work;
        }
        let elapsed = u128::from(now.since(transmission.start).as_nanos());
        transmission
            .work
            .saturating_sub(elapsed * u128::from(self.rate.bytes_per_second()))
    }

    pub(crate) fn bytes_left(&self, transmission: Transmission, now: MonotonicTime) -> usize {
        usize::try_from(self.work_left(transmission, now) / NS_PER_SECOND).unwrap_or(usize::MAX)
    }

    /// Begins to send a packet that has been waiting since `arrival`.
    pub(crate) fn begin(
        &mut self,
        arrival: MonotonicTime,
        start: MonotonicTime,
        length: usize,
    ) -> Transmission {
        self.send(arrival, start, length as u128 * NS_PER_SECOND)
    }

    fn send(&mut self, arrival: MonotonicTime, start: MonotonicTime, work: u128) -> Transmission {
        let end = match &mut self.trace {
            Some(cursor) => {
                let length = usize::try_from(work / NS_PER_SECOND).unwrap_or(0);
                let bytes = length.saturating_sub(self.link_layer.header_length()) + TUN_HEADER;
                Some(cursor.deliver(arrival, bytes).max(start))
            }
            None => time_for(work, self.rate).map(|time| start.plus(time)),
        };
        Transmission { start, end, work }
    }

    /// Changes the rate or trace at `now`, including for the remainder of the current packet. A new
    /// trace starts at `now`.
    pub(crate) fn set(
        &mut self,
        now: MonotonicTime,
        rate: Rate,
        times: Option<DeliveryTimes>,
        current: Option<&mut Transmission>,
    ) {
        if rate == self.rate && times.as_ref() == self.trace.as_ref().map(|cursor| &cursor.times) {
            return;
        }
        let current =
            current.map(|transmission| (self.work_left(*transmission, now), transmission));
        self.rate = rate;
        if rate.bytes_per_second() > 0 {
            self.working_rate = rate;
        }
        self.trace = times.map(|times| DeliveryCursor {
            times,
            origin: now,
            index: 0,
            used: 0,
        });
        if let Some((work, transmission)) = current {
            let start = transmission.start.max(now);
            *transmission = self.send(start, start, work);
        }
    }
}

/// Returns the time needed to send `work` billionths of a byte, or `None` at a rate of 0. The rate
/// is rounded to whole bytes per second, as in the kernel.
fn time_for(work: u128, rate: Rate) -> Option<Span> {
    let nanos = work.checked_div(rate.bytes_per_second().into())?;
    Some(Span::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX)))
}
