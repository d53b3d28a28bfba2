//! Round-trip times to other managers, and the timeouts derived from them.

use std::collections::VecDeque;

use super::{DomainManager, ManagerOutput};
use crate::DomainIndex;
use crate::raft::stretch;
use longhaul_core::units::{Rtt, Span};

/// Weight of a new RTT sample in the exponentially weighted moving average.
const EWMA_WEIGHT: f64 = 0.3;

/// Number of recent samples to keep. Their minimum estimates the RTT without processing delays.
const RECENT: usize = 5;

/// Longest round-trip time between managers at which the group still keeps a stable leader.
pub const MAX_ROUND_TRIP: Rtt = Rtt::from_millis(1_200);

/// Interval between election attempts of the designated first leader, before scaling to the RTT. An
/// election takes two round trips.
const ATTEMPT_INTERVAL: Span = Span::from_millis(600);

/// Round-trip time measurements to another manager.
#[derive(Debug, Clone, Default)]
pub(super) struct RoundTripSamples {
    mean: Option<Rtt>,
    recent: VecDeque<Rtt>,
}

impl RoundTripSamples {
    pub(super) fn add(&mut self, new: Rtt) {
        self.mean = Some(self.mean.map_or(new, |old| ewma(old, new)));
        self.recent.truncate(RECENT - 1);
        self.recent.push_front(new);
    }

    pub(super) fn mean(&self) -> Option<Rtt> {
        self.mean
    }

    pub(super) fn shortest(&self) -> Option<Rtt> {
        self.recent.iter().min().copied()
    }
}

fn ewma(old: Rtt, new: Rtt) -> Rtt {
    Rtt::from_millis_f64(
        old.as_millis_f64() * (1.0 - EWMA_WEIGHT) + new.as_millis_f64() * EWMA_WEIGHT,
    )
    .unwrap_or(new)
}

impl DomainManager {
    /// Scales Raft's timeouts to the measured RTTs, and warns if the RTTs are too long.
    pub(super) fn adapt_to_distances(&mut self, out: &mut Vec<ManagerOutput>) {
        let mut known: Vec<Rtt> = self
            .round_trips
            .iter()
            .filter_map(RoundTripSamples::shortest)
            .collect();
        known.sort_unstable();
        let Some(longest) = known.last().copied() else {
            return;
        };
        self.raft.stretch(stretch(longest));
        if longest > MAX_ROUND_TRIP {
            let message = format!(
                "the round-trip time to another manager exceeds {MAX_ROUND_TRIP}, so managers \
                 will lose contact with each other and with their leader"
            );
            self.warn(message, out);
        }
        let timeout = self.settings.timeout;
        // Half of all domains must answer, in addition to this one.
        let needed = self.settings.domains.names.len() / 2;
        if known.len() + 1 == self.round_trips.len()
            && needed > 0
            && Span::from(known[needed - 1]) >= timeout
        {
            let message = format!(
                "votes take longer than `propose.timeout` ({timeout}), so no proposal can pass; raise the timeout"
            );
            self.warn(message, out);
        }
    }

    /// Returns the interval between election attempts of the designated first leader, scaled to the
    /// longest RTT.
    pub(super) fn attempt_interval(&self) -> Span {
        let longest = self
            .round_trips
            .iter()
            .filter_map(RoundTripSamples::shortest)
            .max()
            .unwrap_or_default();
        Span::from_nanos(ATTEMPT_INTERVAL.as_nanos() * stretch(longest))
    }

    /// Returns the RTT from this domain, `from`, to another. A manager neither knows nor needs the
    /// RTTs between other domains.
    pub(super) fn distance(&self, from: DomainIndex, to: DomainIndex) -> Rtt {
        match (
            from == to,
            self.round_trips.get(to).and_then(RoundTripSamples::mean),
        ) {
            (true, _) => Rtt::ZERO,
            (false, known) => known.unwrap_or(self.settings.rules.longest),
        }
    }
}
