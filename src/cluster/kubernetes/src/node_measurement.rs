//! The paths and the age of a node's latest measurement. Performs no I/O.

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime};

use crate::latency_matrix::measured_at;
use crate::node_latencies::{LatenciesObject, PathLatency};
use longhaul_core::units::Span;

/// Interval between consecutive probes on one path.
pub(crate) const PROBE_INTERVAL: Span = Span::from_millis(20);
/// Allowance for a slow API server, and for clocks that disagree.
const AGE_MARGIN: Duration = Duration::from_secs(60);

impl LatenciesObject {
    pub fn node(&self) -> &str {
        &self.metadata.name
    }

    pub(crate) fn paths(&self) -> &[PathLatency] {
        match &self.status {
            Some(status) => &status.paths,
            None => &[],
        }
    }

    /// Drops the paths that do not lead to one of the `nodes`.
    pub(crate) fn restrict_to(&mut self, nodes: &BTreeSet<String>) {
        self.spec.peers.retain(|peer| nodes.contains(&peer.node));
        if let Some(status) = &mut self.status {
            status.paths.retain(|path| nodes.contains(&path.to));
        }
    }

    /// Returns the start of the measurement, or `None` if there is none or it is stale.
    pub(crate) fn fresh_at(&self, now: SystemTime) -> Option<SystemTime> {
        measured_at(self).filter(|at| now <= *at + self.max_age())
    }

    pub(crate) fn max_age(&self) -> Duration {
        let interval = self.spec.interval.as_duration();
        let counts = self.paths().iter().filter_map(|path| path.probes);
        let probes = counts.fold(0, u32::saturating_add);
        (interval + PROBE_INTERVAL.as_duration() * probes) * 2 + AGE_MARGIN
    }
}
