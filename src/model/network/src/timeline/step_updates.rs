//! The complete network at each step of a timeline, and the differences between steps.

use std::sync::Arc;

use super::Timeline;
use longhaul_core::topology::NodeIndex;
use longhaul_shaping::{AccessLink, Hop, Impairment, NetworkImpairments, PathImpairments};

type NodePair = (NodeIndex, NodeIndex);

/// The differences between a step and the previous one.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct StepUpdate {
    pub paths: Vec<PathUpdate>,
    /// The downlinks that change; `None` removes one.
    pub downlinks: Vec<(NodeIndex, Option<AccessLink>)>,
    /// The directions of shared links that are new or have other settings.
    pub links: Vec<Arc<Hop>>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PathUpdate {
    pub from: NodeIndex,
    pub to: NodeIndex,
    pub before: PathImpairments,
    pub after: PathImpairments,
}

impl Timeline {
    /// Returns the network at a step, including services, exceptions, networks and downlinks.
    pub fn intent(&self, step: usize) -> NetworkImpairments {
        let mut network = self.unimpaired();
        for earlier in 0..=step {
            self.advance(earlier, &mut network);
        }
        network
    }

    /// Iterates over the network of each step, with its service rules and downlinks.
    pub fn intents(&self) -> impl Iterator<Item = NetworkImpairments> {
        let mut network = self.unimpaired();
        (0..self.steps().len()).map(move |step| {
            self.advance(step, &mut network);
            network.clone()
        })
    }

    /// Lazily computes the update of each step, starting from unimpaired paths.
    pub fn updates(&self) -> impl Iterator<Item = StepUpdate> {
        let mut network = self.unimpaired();
        (0..self.steps().len()).map(move |step| self.advance(step, &mut network))
    }

    /// Returns the network before the first step.
    fn unimpaired(&self) -> NetworkImpairments {
        NetworkImpairments {
            paths: vec![PathImpairments::default(); self.names().len().pow(2)],
            ..NetworkImpairments::default()
        }
    }

    /// Returns all impairments of a path that `step` changes to `pings`.
    pub(super) fn changed_intent(
        &self,
        step: usize,
        path: NodePair,
        pings: Impairment,
    ) -> PathImpairments {
        let intent = self.traced.intents.get(&(step, path)).cloned();
        intent.unwrap_or_else(|| PathImpairments::all(pings))
    }

    /// Changes `network` from the previous step to `step`.
    fn advance(&self, step: usize, network: &mut NetworkImpairments) -> StepUpdate {
        let n = self.names().len();
        let changed = &self.steps()[step].paths;
        let whole = self.whole.get(&step);
        let replaces_all = whole.is_some() || step > 0 && self.whole.contains_key(&(step - 1));
        let mut update = StepUpdate::default();
        let paths: Vec<NodePair> = if replaces_all {
            update.downlinks.extend((0..n).map(|node| {
                (
                    node,
                    whole.and_then(|whole| whole.downlinks.get(&node).copied()),
                )
            }));
            (0..n * n).map(|index| (index / n, index % n)).collect()
        } else {
            let downlinks = self.traced.downlinks.range((step, 0)..(step + 1, 0));
            update
                .downlinks
                .extend(downlinks.map(|((_, node), link)| (*node, *link)));
            changed.iter().map(|(path, _)| path).collect()
        };
        for (from, to) in paths {
            let current = &mut network.paths[from * n + to];
            let after = match (whole, changed.get((from, to))) {
                (Some(whole), _) => whole.paths[from * n + to].clone(),
                (None, Some(pings)) => self.changed_intent(step, (from, to), pings),
                (None, None) => PathImpairments::all(current.pings()),
            };
            if *current != after {
                let before = std::mem::replace(current, after.clone());
                update.paths.push(PathUpdate {
                    from,
                    to,
                    before,
                    after,
                });
            }
        }
        update.downlinks.retain(|(node, link)| {
            let before = match link {
                Some(link) => network.downlinks.insert(*node, *link),
                None => network.downlinks.remove(node),
            };
            before != *link
        });
        network
            .networks
            .clone_from(whole.map_or(&self.traced.networks, |whole| &whole.networks));
        let previous = network.topology.take();
        let traced = self.traced.topologies.range(..=step).next_back();
        network.topology = whole.map_or(traced.map(|(_, links)| links.clone()), |whole| {
            whole.topology.clone()
        });
        if let Some(topology) = &network.topology {
            update.links = topology.changes_since(previous.as_deref());
        }
        update
    }
}
