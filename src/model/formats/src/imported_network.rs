//! [`ImportedNetwork`]: all quantities of a file, of which a delay matrix holds only the delays.

use std::collections::{BTreeMap, BTreeSet};

use crate::path_value_table::Grid;
use crate::routes::LinkGraph;
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::{Probability, Rate, Span};
use longhaul_matrix::DelayMatrix;

/// The quantities that the caller of a reader can use. The reader refuses or names all others.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ImportScope {
    Delays,
    All,
}

/// The network that a file describes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ImportedNetwork {
    pub matrix: DelayMatrix,
    pub impairments: NonDelayImpairments,
}

/// The quantities of a file other than delays, in the node order of its matrix.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct NonDelayImpairments {
    pub jitter: Option<Grid<Span>>,
    /// True if the jitter values are standard deviations, as under the header `std`.
    pub is_jitter_deviation: bool,
    /// True if the source tool gives the jitter to netem, which draws it for each packet.
    pub is_jitter_independent: bool,
    pub loss: Option<Grid<Probability>>,
    pub corrupt: Option<Grid<Probability>>,
    pub rate: Option<Grid<Rate>>,
    pub uplinks: BTreeMap<NodeIndex, Rate>,
    pub downlinks: BTreeMap<NodeIndex, Rate>,
    /// The paths without a route. Their delay is 0, and their loss 100%.
    pub unreachable: BTreeSet<(NodeIndex, NodeIndex)>,
    /// The links from which the paths were computed.
    pub links: Option<LinkGraph>,
}

impl From<DelayMatrix> for ImportedNetwork {
    fn from(matrix: DelayMatrix) -> Self {
        Self {
            matrix,
            impairments: NonDelayImpairments::default(),
        }
    }
}

#[cfg(test)]
mod tests;
