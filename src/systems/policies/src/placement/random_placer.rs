//! Places each service on a random node with enough free capacity.

use super::Policy;
use super::anew::{self, ANEW};
use super::problem::ServiceIndex;
use super::sequential_scheduling::{Cluster, OneByOne, Scorer, Ties};
use longhaul_core::topology::NodeIndex;

pub(super) const POLICY: Policy = Policy {
    name: "random",
    what: "places each service on a random node with enough free capacity",
    parameters: &[ANEW],
    build: |setting| {
        anew::following(&setting.parameters, |anew| OneByOne {
            scorer: UniformScorer,
            anew,
            ties: Ties::Random(Box::new(setting.stream)),
        })
    },
};

/// A scorer that rates all nodes equally.
#[derive(Debug)]
struct UniformScorer;

impl Scorer for UniformScorer {
    fn scores(&mut self, _: &Cluster<'_>, _: ServiceIndex, nodes: &[NodeIndex]) -> Vec<f64> {
        vec![0.0; nodes.len()]
    }
}
