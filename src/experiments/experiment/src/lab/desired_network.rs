//! [`DesiredNetwork`]: the desired state of a testbed's network.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::link_change_event::ChangedPath;
use crate::plan::Topology;
use crate::time_scale::TimeScale;
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::Probability;
use longhaul_matrix::{DelayMatrix, MatrixError};
use longhaul_network::intended::IntendedNetwork;
use longhaul_shaping::{
    self as shaping, CorrelatedProbability, Impairment, LossModel, PathImpairments,
};

/// The desired state of the network.
///
/// `matrix` is in testbed time, whereas impairments and links stay in plan time until they are
/// read. Cuts and partitions are stored apart from the impairments, so ending one restores its
/// paths.
#[derive(Debug, Clone, PartialEq)]
pub struct DesiredNetwork {
    pub matrix: DelayMatrix,
    /// Impairments other than delay, in plan time.
    pub(crate) beyond: Option<IntendedNetwork>,
    /// Paths that timeline events have changed, in plan time. Their delays are stored in the delay
    /// matrix instead.
    changed: BTreeMap<(NodeIndex, NodeIndex), PathImpairments>,
    /// The links, in plan time.
    links: Option<Arc<shaping::Topology>>,
    scale: TimeScale,
    /// Nodes that are cut off from all others.
    pub cut: Vec<NodeIndex>,
    /// Paths that a partition cuts.
    pub(super) partitioned: BTreeSet<(NodeIndex, NodeIndex)>,
}

impl DesiredNetwork {
    /// Returns the initial state for a topology.
    pub fn new(topology: &Topology, scale: TimeScale) -> Result<Self, MatrixError> {
        Ok(Self {
            matrix: scale.matrix_on_testbed(&topology.matrix)?,
            beyond: topology.impaired.clone(),
            changed: BTreeMap::new(),
            links: topology
                .impaired
                .as_ref()
                .and_then(IntendedNetwork::topology)
                .cloned(),
            scale,
            cut: Vec::new(),
            partitioned: BTreeSet::new(),
        })
    }

    /// Replaces all delays with `matrix`, which is in plan time.
    pub fn set_delays(&mut self, matrix: &DelayMatrix) -> Result<(), MatrixError> {
        self.matrix = self.scale.matrix_on_testbed(matrix)?;
        Ok(())
    }

    /// Replaces the given paths, which are in plan time.
    pub fn set_paths(&mut self, paths: &[ChangedPath]) -> Result<(), MatrixError> {
        let nodes = self.matrix.len();
        let mut delays = self.matrix.delays().to_vec();
        for ((from, to), intent) in paths {
            let delay = self.scale.path_on_testbed(intent.all.clone()).delay;
            delays[from * nodes + to] = delay;
            self.changed.insert((*from, *to), intent.clone());
        }
        self.matrix = DelayMatrix::new(self.matrix.names().to_vec(), delays)?;
        Ok(())
    }

    /// Replaces the links, which are in plan time, if an event has any.
    pub(crate) fn set_links(&mut self, links: Option<&Arc<shaping::Topology>>) {
        self.links = links.cloned().or(self.links.take());
    }

    pub(crate) fn shares_links(&self) -> bool {
        self.links.as_ref().is_some_and(|links| links.is_shared())
    }

    pub(crate) fn has_changed_links(&self) -> bool {
        !self.changed.is_empty()
    }

    /// Cuts a node off from the network, or reconnects it.
    pub(crate) fn cut(&mut self, node: NodeIndex, apart: bool) {
        self.cut.retain(|other| *other != node);
        self.cut.extend(apart.then_some(node));
    }

    /// Returns the whole network, in testbed time.
    pub(crate) fn intended(&self) -> IntendedNetwork {
        self.beyond
            .clone()
            .unwrap_or_else(|| IntendedNetwork::plain(self.matrix.clone()))
            .with_paths(
                self.matrix.clone(),
                |from, to| self.path(from, to),
                |link| self.scale.link_on_testbed(link),
            )
            .with_topology(
                self.links
                    .as_ref()
                    .map(|links| self.scale.links_on_testbed(links)),
            )
    }

    /// Returns the impairment between two nodes, in testbed time.
    pub fn path(&self, from: NodeIndex, to: NodeIndex) -> PathImpairments {
        let mut path = match (self.changed.get(&(from, to)), &self.beyond) {
            (Some(changed), _) => changed.clone(),
            (None, Some(intended)) => intended.path_intent(from, to),
            (None, None) => PathImpairments::all(Impairment::default()),
        };
        path.all = self.scale.path_on_testbed(path.all);
        if self.partitioned.contains(&(from, to))
            || self.cut.contains(&from)
            || self.cut.contains(&to)
        {
            let cut = Impairment::default().with_loss(LossModel::Random(
                CorrelatedProbability::new(Probability::ONE),
            ));
            // All paths of a node must name the same uplink.
            return PathImpairments::all(cut.with_uplink(path.all.uplink));
        }
        for (_, impairment) in &mut path.ports {
            *impairment = self.scale.path_on_testbed(impairment.clone());
        }
        // Scaling rounds the delay of each link by itself.
        path.all.delay = self.matrix.delay(from, to).max(path.all.route_delay());
        path
    }
}
