//! [`Situation`]: the desired state of a testbed's network.

use std::collections::BTreeMap;

use crate::link::ChangedPath;
use crate::plan::Topology;
use crate::time_scale::TimeScale;
use longhaul_core::topology::{Node, NodeIndex};
use longhaul_core::units::Probability;
use longhaul_matrix::{DelayMatrix, MatrixError};
use longhaul_network::intended::Intended;
use longhaul_shaping::{Downlink, Impairment, Loss, PathIntent, Row, Share};

/// The desired state of the network.
#[derive(Debug, Clone, PartialEq)]
pub struct Situation {
    pub matrix: DelayMatrix,
    /// Impairments other than delay, in plan time.
    pub(crate) beyond: Option<Intended>,
    /// Paths that timeline events have changed, in plan time. Their delays are stored in the delay
    /// matrix instead.
    changed: BTreeMap<(NodeIndex, NodeIndex), PathIntent>,
    scale: TimeScale,
    /// Nodes that are cut off from all others.
    pub cut: Vec<NodeIndex>,
}

impl Situation {
    /// Returns the initial state for a topology.
    pub fn new(topology: &Topology, scale: TimeScale) -> Result<Self, MatrixError> {
        Ok(Self {
            matrix: scale.matrix_on_testbed(&topology.matrix)?,
            beyond: topology.impaired.clone(),
            changed: BTreeMap::new(),
            scale,
            cut: Vec::new(),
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

    pub(crate) fn has_changed_links(&self) -> bool {
        !self.changed.is_empty()
    }

    /// Cuts a node off from the network, or reconnects it.
    pub(crate) fn cut(&mut self, node: NodeIndex, apart: bool) {
        self.cut.retain(|other| *other != node);
        self.cut.extend(apart.then_some(node));
    }

    /// Returns the shaping configuration of node `from`.
    pub(crate) fn row(&self, nodes: &[Node], from: NodeIndex) -> Row {
        let downlink = self
            .beyond
            .as_ref()
            .and_then(|beyond| beyond.node_downlink(from));
        let scaled = self
            .scale
            .path_on_testbed(Impairment::default().with_uplink(downlink));
        let row = Row::from_intents(nodes, from, |to| self.path(from, to));
        Row {
            downlink: scaled.uplink.map(|link| Downlink::new(link, nodes, from)),
            ..row
        }
    }

    /// Returns the impairment between two nodes, in testbed time.
    pub fn path(&self, from: NodeIndex, to: NodeIndex) -> PathIntent {
        if self.cut.contains(&from) || self.cut.contains(&to) {
            let all = Share {
                probability: Probability::ONE,
                ..Share::default()
            };
            return PathIntent::all(Impairment::default().with_loss(Loss::Random(all)));
        }
        let mut path = match (self.changed.get(&(from, to)), &self.beyond) {
            (Some(changed), _) => changed.clone(),
            (None, Some(intended)) => intended.path_intent(from, to),
            (None, None) => PathIntent::all(Impairment::default()),
        };
        path.all = self.scale.path_on_testbed(path.all);
        for (_, impairment) in &mut path.services {
            *impairment = self.scale.path_on_testbed(impairment.clone());
        }
        path.all.delay = self.matrix.delay(from, to);
        path
    }
}
