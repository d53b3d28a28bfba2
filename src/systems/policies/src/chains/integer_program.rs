//! Finds the same path as [`labels`](super::label_setting) with the integer program of the mesh
//! scheduling study: a flow through the replicas of all hops.
//!
//! Using only the cheapest replica of each region would give the same optimum with far fewer
//! variables. However, plans measure how long the study's program takes and how it scales with the
//! replicas.

use good_lp::{Expression, ProblemVariables, Solution, SolverModel, Variable, microlp, variable};

use super::{Chain, Path};

/// Maximum number of edges between replicas of successive services. Each edge is a variable, and
/// the solver needs 4 GB of memory at this limit.
pub const MAX_EDGES: usize = 10_000_000;

/// Returns `true` if the program for `services` services with `replicas` replicas each fits into
/// memory.
pub const fn fits(services: usize, replicas: usize) -> bool {
    services.saturating_sub(1) * replicas.saturating_mul(replicas) <= MAX_EDGES
}

/// Returns the best path, or `None` if no path meets the latency bound or the solver fails.
pub fn solve(chain: &Chain) -> Option<Path> {
    if chain.hops.iter().any(Vec::is_empty) {
        return None;
    }
    let mut variables = ProblemVariables::new();
    let mut chosen: Vec<Vec<Variable>> = Vec::new();
    for replicas in &chain.hops {
        chosen.push(variables.add_vector(variable().binary(), replicas.len()));
    }
    let mut emission = Expression::default();
    let mut latency = Expression::default();
    let mut constraints = Vec::new();
    for (replicas, chosen) in chain.hops.iter().zip(&chosen) {
        constraints.push(chosen.iter().copied().sum::<Expression>().eq(1.0));
        for (replica, chosen) in replicas.iter().zip(chosen) {
            emission.add_mul(replica.emission, *chosen);
        }
    }
    for (replica, chosen) in chain.hops.first()?.iter().zip(chosen.first()?) {
        latency.add_mul(chain.latencies[chain.client][replica.region], *chosen);
    }
    for (hops, chosen) in chain.hops.windows(2).zip(chosen.windows(2)) {
        let [from, to] = hops else { continue };
        let mut edges: Vec<Vec<Variable>> = Vec::new();
        for _ in from {
            edges.push(variables.add_vector(variable().min(0.0), to.len()));
        }
        for ((source, edges), chosen) in from.iter().zip(&edges).zip(&chosen[0]) {
            constraints.push((edges.iter().copied().sum::<Expression>() - *chosen).eq(0.0));
            for (target, edge) in to.iter().zip(edges) {
                latency.add_mul(chain.latencies[source.region][target.region], *edge);
            }
        }
        for (index, chosen) in chosen[1].iter().enumerate() {
            let arriving: Expression = edges.iter().map(|edges| edges[index]).sum();
            constraints.push((arriving - *chosen).eq(0.0));
        }
    }
    constraints.push(latency.leq(chain.longest));
    let mut model = variables.minimise(emission).using(microlp);
    for constraint in constraints {
        model.add_constraint(constraint);
    }
    let solution = model.solve().ok()?;
    let places: Vec<usize> = chosen
        .iter()
        .map(|hop| {
            hop.iter()
                .position(|replica| solution.value(*replica) > 0.5)
        })
        .collect::<Option<_>>()?;
    Some(Path {
        emission: chain.value(&places).0,
        places,
    })
}
