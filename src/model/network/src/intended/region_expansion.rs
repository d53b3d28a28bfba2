//! Expands delays between regions into delays between their nodes.

use std::collections::BTreeMap;

use super::{IntendedNetwork, Regions};
use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_core::units::Delay;
use longhaul_matrix::{DelayMatrix, MatrixError};
use longhaul_shaping::{Impairment, PathImpairments};

impl IntendedNetwork {
    /// Sets the delay within each region, for a matrix whose entries are regions.
    #[must_use]
    pub fn with_within(self, within: Vec<Option<Delay>>) -> Self {
        Self { within, ..self }
    }

    /// Returns the delay between nodes of one region, if it is specified.
    pub fn within(&self, region: NodeIndex) -> Option<Delay> {
        self.within.get(region).copied().flatten()
    }

    /// Expands region-to-region impairments into node-to-node ones. Each of `nodes` is given with
    /// its region index.
    pub fn spread(&self, nodes: &[(NodeName, NodeIndex)]) -> Result<Self, MatrixError> {
        let mut delays = Vec::with_capacity(nodes.len() * nodes.len());
        let mut paths = BTreeMap::new();
        let mut provenances = BTreeMap::new();
        let mut downlinks = BTreeMap::new();
        for (from, (_, from_region)) in nodes.iter().enumerate() {
            downlinks.extend(self.node_downlink(*from_region).map(|link| (from, link)));
            // All paths of a node share its uplink, also those within its region.
            let uplink = self
                .impairment(*from_region, usize::from(*from_region == 0))
                .uplink;
            for (to, (_, to_region)) in nodes.iter().enumerate() {
                delays.push(match (from == to, from_region == to_region) {
                    (true, _) => Delay::ZERO,
                    (false, true) => self.within(*from_region).unwrap_or_default(),
                    (false, false) => self.matrix.delay(*from_region, *to_region),
                });
                if let Some(intent) = self.paths.get(&(*from_region, *to_region)) {
                    paths.insert((from, to), intent.clone());
                } else if uplink.is_some() && from != to {
                    let local = Impairment::delay(delays[delays.len() - 1]).with_uplink(uplink);
                    paths.insert((from, to), PathImpairments::all(local));
                }
                if let Some(services) = self.provenances.get(&(*from_region, *to_region)) {
                    provenances.insert((from, to), services.clone());
                }
            }
        }
        let names = nodes.iter().map(|(name, _)| name.clone());
        let mut matrix = DelayMatrix::new(names.collect(), delays)?;
        matrix.keep_origin_of(&self.matrix);
        let homes: Vec<NodeIndex> = nodes.iter().map(|(_, region)| *region).collect();
        let regions = Regions::new(self.matrix.names(), &homes);
        let mut spread = Self {
            paths,
            provenances,
            downlinks,
            node_queues: homes
                .iter()
                .enumerate()
                .filter_map(|(node, home)| Some((node, *self.node_queues.get(home)?)))
                .collect(),
            default_queue: self.default_queue,
            mtu: self.mtu,
            tcp: self.tcp.clone(),
            ..Self::plain(matrix).with_regions(regions)
        };
        spread.inherit_links(self, &homes);
        Ok(spread)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use longhaul_shaping::{CorrelatedProbability, Impairment, LossModel};

    fn names(text: &str) -> Vec<NodeName> {
        text.split(' ').map(|name| name.parse().unwrap()).collect()
    }

    #[test]
    fn nodes_inherit_region_delays() {
        let delays = [0, 20, 30, 0].map(Delay::from_millis).to_vec();
        let matrix = DelayMatrix::new(names("eu us"), delays).unwrap();
        let lossy = Impairment::default().with_loss(LossModel::Random(CorrelatedProbability::new(
            "1%".parse().unwrap(),
        )));
        let between = IntendedNetwork::uniform(matrix, &lossy).unwrap();
        let between = between.with_within(vec![Some(Delay::from_millis(1)), None]);
        let nodes = names("a b c d").into_iter().zip([0, 0, 1, 1]);
        let spread = between.spread(&nodes.collect::<Vec<_>>()).unwrap();
        let from = |from: usize| [0, 1, 2, 3].map(|to| spread.impairment(from, to).to_string());
        assert_eq!(from(0), ["0ms", "1ms", "20ms loss 1%", "20ms loss 1%"]);
        assert_eq!(from(1), ["1ms", "0ms", "20ms loss 1%", "20ms loss 1%"]);
        assert_eq!(from(2), ["30ms loss 1%", "30ms loss 1%", "0ms", "0ms"]);
    }
}
