//! Judges a shared link by what the receivers of several streams saw. Performs no I/O.

use std::ops::RangeInclusive;

use super::rate_test::{
    MAX_MISSED, RateTestError, SURPLUS, TOLERANCE, datagram_size, frame_size, rate,
};
use super::{RateTestReport, RateTestRequest};
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::{Rate, Span};

/// The result for one direction of a link that has a rate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LinkVerdict {
    pub link: String,
    pub from: String,
    pub to: String,
    pub intended: Rate,
    /// The paths of the streams that filled the link.
    pub paths: Vec<(NodeIndex, NodeIndex)>,
    /// The rate that all receivers saw in sum, or the reason why it is unknown.
    pub found: Result<Rate, String>,
    /// The wait of probes in the full queue, if it is a FIFO that the streams can fill.
    pub wait: Option<QueueWait>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QueueWait {
    pub intended: Span,
    pub allowed: RangeInclusive<Span>,
    /// The median of the probes.
    pub measured: Span,
}

impl LinkVerdict {
    /// Returns `true` if the measured rate is outside the tolerance.
    pub fn has_wrong_rate(&self) -> bool {
        let intended = self.intended.bits_per_second() as f64;
        self.found
            .as_ref()
            .is_ok_and(|rate| (rate.bits_per_second() as f64 / intended - 1.0).abs() > TOLERANCE)
    }

    pub fn has_wrong_wait(&self) -> bool {
        self.wait
            .as_ref()
            .is_some_and(|wait| !wait.allowed.contains(&wait.measured))
    }

    pub fn is_wrong(&self) -> bool {
        self.has_wrong_rate() || self.has_wrong_wait()
    }

    /// Returns the number of nodes whose streams met in the link.
    pub fn senders(&self) -> usize {
        let senders = self.paths.iter().map(|(from, _)| from);
        senders.collect::<std::collections::BTreeSet<_>>().len()
    }
}

impl RateTestRequest {
    /// Creates a stream that sends at the rate `offered`.
    pub fn offering(offered: Rate, queue: Span) -> Self {
        Self {
            rate: rate(offered.bits_per_second() as f64 / SURPLUS),
            queue,
        }
    }

    /// Returns the size of the stream's frames in bytes.
    pub fn frame_size(self, ipv6: bool) -> usize {
        frame_size(datagram_size(self.rate), ipv6)
    }
}

/// Returns the rate that simultaneous streams carried together through a link of `intended`.
///
/// A stream may be crowded out for a while, and a queue that is not full delivers for longer than
/// the streams last. All datagrams therefore count over the longest time that any stream took.
pub fn rate_in_sum(
    streams: &[(RateTestRequest, RateTestReport)],
    intended: Rate,
    ipv6: bool,
) -> Result<Rate, RateTestError> {
    let mut offered = 0.0;
    let mut bits = 0.0;
    let mut seconds: f64 = 0.0;
    for (order, report) in streams {
        if f64::from(report.missed) > f64::from(report.counted) * MAX_MISSED {
            let missed = report.missed;
            return Err(RateTestError::SlowReceiver { missed });
        }
        let frame = order.frame_size(ipv6) as f64 * 8.0;
        let arrivals = report.received.map_or(0.0, |received| {
            f64::from(report.counted) * frame / received.bits_per_second().max(1) as f64
        });
        seconds = seconds.max(arrivals).max(order.counting().as_secs_f64());
        bits += f64::from(report.counted) * frame;
        offered += report.offered.bits_per_second() as f64;
    }
    if offered < intended.bits_per_second() as f64 * (1.0 + 1.5 * TOLERANCE) {
        let offered = rate(offered);
        return Err(RateTestError::SlowSender { offered });
    }
    Ok(rate(bits / seconds))
}
