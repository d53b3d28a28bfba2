//! The nodes of a placement problem and the delays between them. Performs no I/O.

use std::collections::BTreeMap;

use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_core::units::Delay;

use super::{CostObjective, RecommendError, RecommendationRequest};

/// The nodes for which delays are known.
pub(super) struct NodeDistances {
    pub(super) nodes: Vec<usize>,
    /// The names of the nodes, followed by those of the hosts that stand for outside servers.
    pub(super) names: Vec<NodeName>,
    pub(super) delays: Vec<Delay>,
}

impl NodeDistances {
    pub(super) fn new(request: RecommendationRequest<'_>) -> Result<Self, RecommendError> {
        let all = &request.snapshot.nodes;
        let candidates = all.iter().enumerate().filter_map(|(index, node)| {
            Some((index, node.metadata.name.parse::<NodeName>().ok()?))
        });
        if request.objective == CostObjective::Zones {
            let (nodes, names): (Vec<usize>, _) = candidates
                .filter(|(index, _)| all[*index].zone().is_some())
                .unzip();
            let delays = pairs(&nodes)
                .map(|(from, to)| Delay::from_millis((all[from].zone() != all[to].zone()).into()))
                .collect();
            return Ok(Self {
                nodes,
                names,
                delays,
            });
        }
        let matrix = request.delays.ok_or(RecommendError::NoDelays)?;
        let rows: BTreeMap<&NodeName, usize> = matrix.names().iter().zip(0..).collect();
        let (nodes, names): (_, Vec<NodeName>) = candidates
            .filter(|(_, name)| rows.contains_key(name))
            .unzip();
        let rows: Vec<usize> = names.iter().map(|name| rows[name]).collect();
        let delays = pairs(&rows)
            .map(|(from, to)| matrix.delay(from, to))
            .collect();
        Ok(Self {
            nodes,
            names,
            delays,
        })
    }

    /// Adds a host for each list of delays from the nodes.
    pub(super) fn add_outside_hosts(&mut self, columns: &[Vec<Delay>]) {
        let nodes = self.nodes.len();
        let hosts: Vec<usize> = (0..nodes + columns.len()).collect();
        self.delays = pairs(&hosts)
            .map(
                |(from, to)| match (from.checked_sub(nodes), to.checked_sub(nodes)) {
                    (None, None) => self.delays[from * nodes + to],
                    (None, Some(server)) => columns[server][from],
                    (Some(server), None) => columns[server][to],
                    (Some(_), Some(_)) => Delay::ZERO,
                },
            )
            .collect();
        let names: Vec<NodeName> = (1..=hosts.len())
            .filter_map(|number| format!("outside-{number}").parse().ok())
            .filter(|name| !self.names.contains(name))
            .take(columns.len())
            .collect();
        self.names.extend(names);
    }

    pub(super) fn host(&self, node: usize) -> Option<NodeIndex> {
        self.nodes.binary_search(&node).ok()
    }

    pub(super) fn delay_ms(&self, from: NodeIndex, to: NodeIndex) -> f64 {
        self.delays[from * self.names.len() + to].as_millis_f64()
    }
}

fn pairs(items: &[usize]) -> impl Iterator<Item = (usize, usize)> {
    items
        .iter()
        .flat_map(|from| items.iter().map(|to| (*from, *to)))
}
