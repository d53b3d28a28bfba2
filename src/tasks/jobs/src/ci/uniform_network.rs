//! The network of a Compose job that has no matrix.

use std::collections::BTreeSet;

use longhaul_core::topology::{NameError, NodeName};
use longhaul_core::units::Delay;
use longhaul_matrix::{DelayMatrix, MatrixError};
use longhaul_network::intended::{IntendedNetwork, LookupNode};
use longhaul_testbed::port::node_matching::NO_REGION;

/// The region of the containers without a label.
pub const CONTAINER_REGION: &str = "containers";
/// The region of the machine that runs the test.
pub const MACHINE_REGION: &str = "this-machine";

#[derive(Debug, thiserror::Error)]
pub enum UniformNetworkError {
    #[error("invalid region: {0}")]
    Name(#[from] NameError),
    #[error(transparent)]
    Matrix(#[from] MatrixError),
}

/// Returns a network of the regions of `nodes` that has `delay` between and within all of them.
pub fn uniform_network(
    nodes: &[LookupNode],
    delay: Delay,
) -> Result<IntendedNetwork, UniformNetworkError> {
    let regions: BTreeSet<&str> = nodes
        .iter()
        .filter_map(|node| node.region.as_deref())
        .filter(|region| *region != NO_REGION)
        .chain([CONTAINER_REGION, MACHINE_REGION])
        .collect();
    let names = regions.iter().map(|region| region.parse::<NodeName>());
    let matrix = DelayMatrix::uniform(names.collect::<Result<_, _>>()?, delay)?;
    Ok(IntendedNetwork::plain(matrix).with_within(vec![Some(delay); regions.len()]))
}
