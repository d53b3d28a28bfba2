//! The baseline policy: running services stay where they are.

use super::kubernetes_scorer::Kubernetes;
use super::sequential_scheduling::{OneByOne, Ties};
use super::{NO_DEADLINE, Placement, Placer, Policy, Problem};

pub(super) const POLICY: Policy = Policy {
    name: "stay",
    what: "leaves running services in place, and places new ones as Kubernetes would",
    parameters: &[],
    build: |_| Box::new(stay()),
};

fn stay() -> OneByOne<Kubernetes> {
    OneByOne {
        scorer: Kubernetes,
        anew: false,
        ties: Ties::Lowest,
    }
}

/// Returns the initial placement (P0 in TraDE): current nodes, and Kubernetes' choice for new
/// services.
pub fn start(problem: &Problem) -> Placement {
    stay().place(problem, NO_DEADLINE).placement
}
