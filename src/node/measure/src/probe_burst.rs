//! Groups overdue probes. Performs no I/O.

use std::time::Instant;

use longhaul_core::topology::NodeIndex;
use longhaul_core::units::Span;

use super::probe_schedule::ScheduledProbe;

/// Maximum number of overdue probes that are sent together.
const MAX_BURST: usize = 4;

/// Probes that are sent together.
///
/// After a stall, overdue probes catch up at twice the planned pace, a few at a time because a
/// wake-up costs more than a probe. Probes to one peer never share a burst, or a single disturbance
/// would be counted many times.
#[derive(Default)]
pub(super) struct ProbeBurst {
    /// Planned and actual send time of the first probe.
    first: Option<(Span, Instant)>,
    pub(super) peers: Vec<NodeIndex>,
}

impl ProbeBurst {
    pub(super) fn new(at: Span, sent: Instant) -> Self {
        Self {
            first: Some((at, sent)),
            peers: Vec::new(),
        }
    }

    pub(super) fn takes(&self, probe: ScheduledProbe, due: Instant, now: Instant) -> bool {
        due <= now
            && (1..MAX_BURST).contains(&self.peers.len())
            && !self.peers.contains(&probe.peer)
    }

    /// Returns `true` if the burst has begun, and has no probe to `peer`.
    pub(super) fn lacks(&self, peer: NodeIndex) -> bool {
        !self.peers.is_empty() && !self.peers.contains(&peer)
    }

    /// Returns the earliest send time of the next burst, which is planned for `at`.
    pub(super) fn next_start(&self, at: Span) -> Option<Instant> {
        let (first_at, sent) = self.first?;
        Some(sent + at.as_duration().saturating_sub(first_at.as_duration()) / 2)
    }
}
