//! Kubernetes' default scoring: `NodeResourcesFit` (`LeastAllocated`) and
//! `NodeResourcesBalancedAllocation`, weight 1 each. The other default plug-ins give all nodes the
//! same score where services have one instance and no affinity, taint or image.

use crate::parameters::{Definition, Kind, Value};
use longhaul_core::topology::NodeIndex;

use super::anew::{self, ANEW};
use super::problem::ServiceIndex;
use super::sequential_scheduling::{Cluster, OneByOne, Scorer, Ties};
use super::{Policy, Problem, Setting};

pub(super) const TIES: Definition = Definition {
    name: "ties",
    what: "how to break ties between the nodes with the highest score",
    kind: Kind::Choice(&["lowest", "random"]),
    default: Value::Choice("lowest"),
};

pub(super) const POLICY: Policy = Policy {
    name: "kubernetes",
    what: "places each service on the least allocated, most balanced node, ignoring traffic, as \
        Kubernetes does by default",
    parameters: &[ANEW, TIES],
    build: |setting| {
        anew::following(&setting.parameters.clone(), |anew| OneByOne {
            scorer: Kubernetes,
            anew,
            ties: ties(setting),
        })
    },
};

/// Reads the tie-breaking rule from the parameters.
pub(super) fn ties(setting: Setting) -> Ties {
    match setting.parameters.choice(TIES.name) {
        "random" => Ties::Random(Box::new(setting.stream)),
        _ => Ties::Lowest,
    }
}

/// Kubernetes' default scorer: the mean of the `LeastAllocated` and `BalancedAllocation` scores,
/// from 0 to 100.
#[derive(Debug)]
pub struct Kubernetes;

impl Scorer for Kubernetes {
    fn scores(
        &mut self,
        cluster: &Cluster<'_>,
        service: ServiceIndex,
        nodes: &[NodeIndex],
    ) -> Vec<f64> {
        let problem = cluster.problem();
        let hosts = problem.hosts();
        let mut requested: Vec<Vec<u64>> = hosts.iter().map(|host| host.used.clone()).collect();
        for (placed, node) in cluster.placed() {
            for (requested, demand) in requested[node]
                .iter_mut()
                .zip(scoring_demand(problem, placed))
            {
                *requested += demand;
            }
        }
        nodes
            .iter()
            .map(|node| {
                let shares: Vec<(u64, u64)> = requested[*node]
                    .iter()
                    .zip(scoring_demand(problem, service))
                    .zip(&hosts[*node].capacity)
                    .map(|((requested, demand), capacity)| (requested + demand, *capacity))
                    .collect();
                f64::midpoint(least_allocated(&shares) as f64, balanced(&shares).floor())
            })
            .collect()
    }
}

/// Returns the demand of a service for scoring. A missing request counts as 0.1 cores or 200 MiB.
fn scoring_demand(problem: &Problem, service: ServiceIndex) -> impl Iterator<Item = u64> + '_ {
    problem
        .resources()
        .iter()
        .zip(problem.demand(service))
        .map(|(resource, demand)| match (&*resource.name, *demand) {
            ("cpu", 0) => resource.unit / 10,
            ("memory", 0) => resource.unit / 1024 * 200,
            (_, demand) => demand,
        })
}

/// Returns the mean free fraction of the resources as a whole percentage, given `(requested,
/// capacity)` pairs.
fn least_allocated(shares: &[(u64, u64)]) -> u64 {
    let total: u64 = shares
        .iter()
        .map(|(requested, capacity)| {
            let left = u128::from(capacity.saturating_sub(*requested)) * 100;
            u64::try_from(left.checked_div(u128::from(*capacity)).unwrap_or(0)).unwrap_or(100)
        })
        .sum();
    total / (shares.len() as u64).max(1)
}

/// Returns 100 minus the standard deviation of the resources' utilisation percentages.
fn balanced(shares: &[(u64, u64)]) -> f64 {
    let used: Vec<f64> = shares
        .iter()
        .map(|(requested, capacity)| {
            if *capacity == 0 {
                1.0
            } else {
                (*requested as f64 / *capacity as f64).min(1.0)
            }
        })
        .collect();
    let count = (used.len() as f64).max(1.0);
    let mean = used.iter().sum::<f64>() / count;
    let squares = used.iter().map(|share| (share - mean) * (share - mean));
    let variance = squares.sum::<f64>() / count;
    (1.0 - variance.sqrt()) * 100.0
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Golden values for a node on which 1150 of 4000 mCPU and 2048 of 16384 MiB are requested.
    #[test]
    fn scores_match_kube_scheduler() {
        let shares = [(1150, 4000), (2048, 16_384)];
        assert_eq!(least_allocated(&shares), 79);
        let balanced = balanced(&shares);
        assert!((balanced - 91.875).abs() < 1e-9, "{balanced}");
        assert_eq!(least_allocated(&[(5000, 4000), (0, 0)]), 0);
    }
}
