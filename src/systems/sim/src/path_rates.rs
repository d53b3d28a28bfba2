//! [`PathRates`]: the time that messages take on paths with a rate limit.
//!
//! Each path sends one message after the other, and its queue has no limit. TCP's windows are not
//! modelled, so a message never waits for an acknowledgement.

use std::collections::BTreeMap;

use longhaul_core::topology::NodeIndex;
use longhaul_core::units::{Moment, Rate, Span};
use longhaul_shaping::Impairment;

/// The Ethernet, IPv4 and TCP headers of a segment, which count towards a rate.
const HEADER_BYTES: u64 = 66;

#[derive(Debug, Clone, Default)]
pub struct PathRates {
    /// The rate of each limited path, and the time at which it will have sent its messages.
    paths: BTreeMap<(NodeIndex, NodeIndex), (Rate, Moment)>,
}

impl PathRates {
    /// Payload of a full TCP segment with timestamps, at an MTU of 1,500 bytes.
    pub const SEGMENT_BYTES: u64 = 1_448;

    /// Returns `true` if an impairment has a rate, and one that can be simulated.
    pub fn supports(impairment: &Impairment) -> bool {
        impairment
            .rate
            .is_some_and(|rate| rate.bits_per_second() > 0)
            && impairment.queue.is_none()
            && impairment.deliveries.is_none()
    }

    /// Sets or removes the rate of a path. Messages that it has accepted keep their times.
    pub fn set(&mut self, path: (NodeIndex, NodeIndex), impairment: &Impairment) {
        match impairment.rate.filter(|_| Self::supports(impairment)) {
            Some(rate) => self.paths.entry(path).or_insert((rate, Moment::START)).0 = rate,
            None => drop(self.paths.remove(&path)),
        }
    }

    /// Queues a message of `bytes` on a TCP connection, and returns the time until all of it has
    /// left.
    pub fn send(&mut self, now: Moment, path: (NodeIndex, NodeIndex), bytes: u64) -> Span {
        let Some((rate, busy_until)) = self.paths.get_mut(&path) else {
            return Span::ZERO;
        };
        let bits = 8 * u128::from(bytes + bytes.div_ceil(Self::SEGMENT_BYTES) * HEADER_BYTES);
        let nanos = bits * 1_000_000_000 / u128::from(rate.bits_per_second());
        // The backlog of an overloaded path is capped, far beyond any timeout, to avoid overflow.
        let backlog = u128::from((*busy_until).max(now).since(now).as_nanos()) + nanos;
        let wait = Span::from_nanos(
            u64::try_from(backlog)
                .unwrap_or(u64::MAX)
                .min(MAX_BACKLOG_NS),
        );
        *busy_until = now + wait;
        wait
    }
}

/// About a year.
const MAX_BACKLOG_NS: u64 = 1 << 55;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_of_a_path_wait_for_each_other() {
        let mut impairment = Impairment::default();
        impairment.rate = Some(Rate::from_bits_per_second(8_000_000));
        let mut rates = PathRates::default();
        rates.set((0, 1), &impairment);
        // Two full frames of 1,514 bytes, at one byte per microsecond.
        let mut send = |ms, path| {
            rates
                .send(Moment::from_millis(ms), path, 2 * 1_448)
                .as_nanos()
        };
        assert_eq!(send(0, (0, 1)), 3_028_000);
        assert_eq!(send(1, (0, 1)), 5_056_000);
        assert_eq!(send(1, (1, 0)), 0);
        assert_eq!(send(10, (0, 1)), 3_028_000);
        rates.set((0, 1), &Impairment::default());
        assert_eq!(
            rates.send(Moment::from_millis(10), (0, 1), 1_000),
            Span::ZERO
        );
    }
}
