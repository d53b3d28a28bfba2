//! Applies the rules to a whole network, for callers that build or judge rows themselves.

use super::{NameScope, Rules};
use longhaul_shaping::NetworkImpairments;

impl Rules {
    /// Returns `base` with the paths and downlinks that the rules change.
    pub fn on_network(&self, scope: &NameScope, base: NetworkImpairments) -> NetworkImpairments {
        if self.is_empty() {
            return base;
        }
        let nodes = &scope.nodes;
        let mut network = base.clone();
        network.downlinks.clear();
        for from in 0..nodes.len() {
            let before = base.row(nodes, from);
            let row = self.row(scope, from, &before);
            network.topology.clone_from(&row.topology);
            network
                .downlinks
                .extend(row.downlink.as_ref().map(|downlink| (from, downlink.link)));
            for changed in row.set_paths(&before, nodes, from) {
                let path = &mut network.paths[from * nodes.len() + changed.to];
                // Rows derive a stream and a seed for each path, which a network does not have yet.
                let seed = path.all.seed;
                path.all = changed.now.all.with_seed(seed).with_stream(0);
                path.ports = changed.now.ports;
                for (_, impairment) in &mut path.ports {
                    *impairment = impairment.clone().with_seed(seed).with_stream(0);
                }
            }
        }
        for (from, to) in self.cut_paths(scope) {
            let path = &mut network.paths[from * nodes.len() + to];
            path.ports.clear();
            path.except.clear();
        }
        network
    }
}
