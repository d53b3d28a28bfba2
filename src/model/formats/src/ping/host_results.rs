//! The pinged hosts in a log, and the results measured for each.

use std::net::IpAddr;

use super::mtr_last_hop::MtrLastHop;
use longhaul_core::percentiles::median_ns;
use longhaul_core::units::Rtt;

/// A host as it appears in a log.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct PingedHost {
    pub(super) address: Option<IpAddr>,
    /// The name or address passed to the program; empty if the log does not include it.
    pub(super) text: String,
}

impl PingedHost {
    pub(super) fn new(text: &str, address: Option<IpAddr>) -> Self {
        Self {
            address,
            text: text.to_owned(),
        }
    }

    /// Returns `true` if both hosts are known, and have neither a name nor an address in common.
    pub(super) fn differs_from(&self, other: &Self) -> bool {
        let same_address = self.address.is_some() && self.address == other.address;
        let is_unknown = self.text.is_empty() || other.text.is_empty();
        !same_address && !is_unknown && self.text != other.text
    }
}

#[derive(Debug, Default)]
pub(super) struct PingTarget {
    pub(super) host: PingedHost,
    pub(super) line: u64,
    pub(super) results: CombinedPingResults,
    /// The route's last hop, if the results come from an mtr report.
    pub(super) last_hop: Option<MtrLastHop>,
}

impl PingTarget {
    /// Returns `true` if the log identifies the probed host.
    pub(super) fn is_identified(&self) -> bool {
        !self.host.text.is_empty()
            && self.last_hop.as_ref().is_none_or(|last_hop| {
                last_hop.destination.is_some() || last_hop.check_end(None).is_ok()
            })
    }
}

/// One invocation of ping, fping or mtr against one target host.
#[derive(Debug, Default)]
pub(super) struct HostPingResult {
    pub(super) replies: Vec<Rtt>,
    pub(super) timeouts: u64,
    /// The run's average RTT, used only if the log has no individual replies.
    pub(super) average: Option<Rtt>,
    /// The number of probes sent, according to the run's closing statistics.
    pub(super) sent: Option<u64>,
    pub(super) answered: Option<u64>,
}

impl HostPingResult {
    /// Records a round trip, or a lost probe for `None`.
    pub(super) fn probe(&mut self, time: Option<Rtt>) {
        match time {
            Some(time) => self.replies.push(time),
            None => self.timeouts += 1,
        }
    }
}

/// The combined results of any number of ping runs, independent of their order.
#[derive(Debug, Default)]
pub(super) struct CombinedPingResults {
    replies: Vec<Rtt>,
    /// Averages of the runs that have no individual replies.
    averages: Vec<Rtt>,
    pub(super) sent: u64,
    pub(super) answered: u64,
}

impl From<HostPingResult> for CombinedPingResults {
    fn from(result: HostPingResult) -> Self {
        let average = result.average.filter(|_| result.replies.is_empty());
        let shown = (result.replies.len() + usize::from(average.is_some())) as u64;
        Self {
            replies: result.replies,
            averages: average.into_iter().collect(),
            sent: result.sent.unwrap_or(0).max(shown + result.timeouts),
            answered: result.answered.unwrap_or(0).max(shown),
        }
    }
}

impl CombinedPingResults {
    pub(super) fn merge(&mut self, other: &Self) {
        self.replies.extend(&other.replies);
        self.averages.extend(&other.averages);
        self.sent = self.sent.saturating_add(other.sent);
        self.answered = self.answered.saturating_add(other.answered);
    }

    /// Returns the median of the replies, or of the averages if there are no replies.
    pub(super) fn median(&self) -> Option<Rtt> {
        let mut sorted = if self.replies.is_empty() {
            self.averages.clone()
        } else {
            self.replies.clone()
        };
        sorted.sort_unstable();
        (!sorted.is_empty()).then(|| Rtt::from_nanos(median_ns(&sorted, |rtt| rtt.as_nanos())))
    }

    /// Returns `true` if only averages are known, as with mtr, routers and `ping -q`.
    pub(super) fn is_average(&self) -> bool {
        self.replies.is_empty() && !self.averages.is_empty()
    }

    /// Returns the number of replies that the median is based on, if that is fewer than the run's
    /// statistics report.
    pub(super) fn partial(&self) -> Option<u64> {
        let shown = self.replies.len() as u64;
        (shown > 0 && shown < self.answered).then_some(shown)
    }

    /// Returns `true` if the round trips differ, or are hidden in an average.
    pub(super) fn may_vary(&self) -> bool {
        !self.averages.is_empty()
            || self
                .replies
                .array_windows()
                .any(|[first, second]| first != second)
    }

    pub(super) fn lost(&self) -> u64 {
        self.sent.saturating_sub(self.answered)
    }
}
