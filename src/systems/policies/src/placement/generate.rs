//! Random problems for benchmarks and tests: large call graphs on nodes grouped into regions.

use rand_chacha::ChaCha8Rng;

use longhaul_core::topology::NodeName;
use longhaul_core::units::Delay;

use super::problem::{Draft, Edge, Host, Resource, Service, ServiceIndex};
use longhaul_core::random::{below, unit_interval};

/// Size and density parameters of a random placement problem.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Shape {
    pub services: usize,
    pub nodes: usize,
    /// Services per application; traffic between applications is rare.
    pub application: usize,
    /// Approximate number of edges per service.
    pub edges: f64,
    /// Fraction of the total capacity that the services request, from 0 to 1.
    pub fill: f64,
}

/// Generates a random problem of the given shape.
///
/// Every service but the first of its application has an earlier caller, and some have more.
/// Traffic spans three orders of magnitude. Regions lie on a plane, so delays roughly obey the
/// triangle inequality, but they differ by direction.
pub fn generate(shape: Shape, rng: &mut ChaCha8Rng) -> Draft {
    let demands: Vec<u64> = (0..shape.services)
        .map(|_| truncate(50.0 + (500.0 - 50.0) * unit_interval(rng)))
        .collect();
    let total_demand: u64 = demands.iter().sum();
    let capacity = truncate(total_demand as f64 / shape.fill / shape.nodes as f64) + 1;
    Draft {
        resources: vec![Resource {
            name: "cpu".to_owned(),
            unit: 1000,
        }],
        hosts: (1..=shape.nodes)
            .map(|number| Host {
                name: NodeName::numbered(number),
                capacity: vec![capacity],
                used: vec![0],
            })
            .collect(),
        services: demands
            .iter()
            .enumerate()
            .map(|(index, demand)| Service {
                name: format!("s{}", index + 1),
                demand: vec![*demand],
                allowed: None,
                current: Some(index % shape.nodes),
                group: 0,
            })
            .collect(),
        edges: edges(shape, rng),
        delays: delays(shape.nodes, rng),
        ..Draft::default()
    }
}

/// Draws a byte count between 1 KB and 1 MB, uniformly on a log scale.
fn random_bytes(rng: &mut ChaCha8Rng) -> u64 {
    truncate(1000.0 * libm::pow(10.0, 3.0 * unit_interval(rng)))
}

fn edge(from: ServiceIndex, to: ServiceIndex, rng: &mut ChaCha8Rng) -> Edge {
    Edge {
        from,
        to,
        request: random_bytes(rng),
        response: random_bytes(rng),
    }
}

fn edges(shape: Shape, rng: &mut ChaCha8Rng) -> Vec<Edge> {
    let size = shape.application.max(1);
    let callees = (0..shape.services).filter(|to| to % size > 0);
    let mut edges: Vec<Edge> = Vec::with_capacity(shape.services);
    for to in callees {
        let caller = to / size * size + below(rng, to % size);
        edges.push(edge(caller, to, rng));
    }
    let more = truncate((shape.edges - 1.0).max(0.0) * shape.services as f64);
    for _ in 0..more {
        let from = below(rng, shape.services);
        let first = from / size * size;
        // One edge in ten may lead to any application.
        let near = below(rng, 10) > 0;
        let to = if near {
            first + below(rng, size.min(shape.services - first))
        } else {
            below(rng, shape.services)
        };
        if from != to {
            edges.push(edge(from, to, rng));
        }
    }
    edges
}

/// Draws delays: 0.5 ms plus 1 ms per unit of distance between the regions, increased by up to 20%
/// per path.
fn delays(nodes: usize, rng: &mut ChaCha8Rng) -> Vec<Delay> {
    let regions = nodes.div_ceil(8);
    let at: Vec<(f64, f64)> = (0..regions)
        .map(|_| (40.0 * unit_interval(rng), 40.0 * unit_interval(rng)))
        .collect();
    let mut delays = Vec::with_capacity(nodes * nodes);
    for (from, to) in (0..nodes * nodes).map(|index| (index / nodes, index % nodes)) {
        let ((x, y), (to_x, to_y)) = (at[from % regions], at[to % regions]);
        let ms = 0.5 + libm::hypot(x - to_x, y - to_y);
        let ms = ms * (1.0 + 0.2 * unit_interval(rng));
        let delay = Delay::from_millis_f64(ms).unwrap_or(Delay::ZERO);
        delays.push(if from == to { Delay::ZERO } else { delay });
    }
    delays
}

#[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)]
fn truncate(number: f64) -> u64 {
    number as u64
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::placement::Problem;
    use rand::SeedableRng;

    #[test]
    fn problems_are_valid_and_reproducible() {
        let shape = Shape {
            services: 50,
            nodes: 9,
            application: 50,
            edges: 2.0,
            fill: 0.7,
        };
        let problem = |seed| generate(shape, &mut ChaCha8Rng::seed_from_u64(seed));
        assert_eq!(problem(1), problem(1));
        assert_ne!(problem(1), problem(2));
        let problem = Problem::new(problem(1)).expect("a problem");
        let total_demand: u64 = (0..50).map(|service| problem.demand(service)[0]).sum();
        let free: u64 = (0..9).map(|node| problem.free(node)[0]).sum();
        assert!((total_demand as f64 / free as f64 - 0.7).abs() < 0.01);
        let edges = problem.edges().len();
        assert!((90..=99).contains(&edges), "{edges}");
    }
}
