//! Finds a burst length that meets no loss, and therefore has no effect.

use super::resolved_rule::NodePair;
use super::{IntendedNetwork, PathRule};
use longhaul_shaping::PathImpairments;

impl PathRule {
    pub(crate) fn has_burst_length(&self) -> bool {
        self.0.burst_length.is_some()
    }

    /// Returns `true` if the rule sets a share or a model of loss.
    pub(crate) fn has_loss(&self) -> bool {
        self.0.loss.is_some() || self.0.bursts.is_some() || self.0.states.is_some()
    }
}

/// Returns `true` if a path or one of its services has a loss of its own.
pub(crate) fn is_lossy(path: &PathImpairments) -> bool {
    let services = path.ports.iter().map(|(_, service)| service);
    services
        .chain([&path.all])
        .any(|own| own.expected_loss() > 0.0)
}

impl IntendedNetwork {
    /// Returns `true` if `rule`, which has been applied to its link or to `paths`, sets a burst
    /// length without loss.
    pub fn is_burst_length_unused(&self, rule: &PathRule, paths: &[NodePair]) -> bool {
        if !rule.has_burst_length() || rule.has_loss() {
            return false;
        }
        let is_used = if rule.link().is_some() {
            let mut hops = self.topology.iter().flat_map(|topology| &topology.hops);
            hops.any(|hop| rule.selects(hop) && hop.impairment.expected_loss() > 0.0)
        } else {
            paths
                .iter()
                .filter_map(|path| self.paths.get(path))
                .any(is_lossy)
        };
        !is_used
    }
}
