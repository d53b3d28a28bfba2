//! Random service graphs.

use rand_chacha::ChaCha8Rng;

use longhaul_application::{GraphService, KILOBYTE, ServiceGraph};
use longhaul_policies::placement::problem::Edge;
use longhaul_sim::unit_interval;

/// Parameters for random service graphs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RandomGraphSettings {
    pub services: usize,
    /// Number of services per application. Services call only others in the same application.
    pub application: usize,
    /// Number of callers per service, chosen among the earlier services of its application. `None`
    /// means that every service calls every other in its application.
    pub callers: Option<usize>,
    /// Maximum traffic in each direction of a call, in kilobytes. Traffic is drawn uniformly
    /// between 0 and this value.
    pub kilobytes: u32,
    /// Maximum CPU demand in thousandths of a core. Demand is uniform between a quarter of this
    /// value and the full value.
    pub cpu: u32,
}

impl RandomGraphSettings {
    /// Generates a service graph. With a fixed number of callers, it is acyclic, and every service
    /// is reachable from the first service of its application.
    pub fn graph(&self, rng: &mut ChaCha8Rng) -> ServiceGraph {
        let cpu = u64::from(self.cpu);
        let services = (0..self.services)
            .map(|number| GraphService {
                name: format!("s{}", number + 1),
                cpu: cpu / 4 + below(rng, cpu - cpu / 4 + 1),
                memory: 64,
            })
            .collect();
        let mut edges = Vec::new();
        for to in 0..self.services {
            for from in self.callers_of(to, rng) {
                let mut bytes = || below(rng, u64::from(self.kilobytes) + 1) * KILOBYTE;
                edges.push(Edge {
                    from,
                    to,
                    request: bytes(),
                    response: bytes(),
                });
            }
        }
        ServiceGraph {
            services,
            edges,
            ..ServiceGraph::default()
        }
    }

    fn callers_of(&self, service: usize, rng: &mut ChaCha8Rng) -> Vec<usize> {
        let first = service / self.application * self.application;
        let Some(callers) = self.callers else {
            let last = (first + self.application).min(self.services);
            return (first..last).filter(|other| *other != service).collect();
        };
        let mut chosen: Vec<usize> = Vec::new();
        while chosen.len() < callers.min(service - first) {
            #[allow(clippy::cast_possible_truncation)] // below the number of services
            let caller = first + below(rng, (service - first) as u64) as usize;
            if !chosen.contains(&caller) {
                chosen.push(caller);
            }
        }
        chosen
    }
}

/// Returns a random integer less than `bound`.
#[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)] // a share of the bound
pub(super) fn below(rng: &mut ChaCha8Rng, bound: u64) -> u64 {
    ((unit_interval(rng) * bound as f64) as u64).min(bound.saturating_sub(1))
}

#[cfg(test)]
mod tests {
    use super::*;
    use longhaul_sim::RandomStreams;

    #[test]
    fn graphs_follow_parameters_and_seed() {
        let settings = RandomGraphSettings {
            services: 40,
            application: 40,
            callers: Some(3),
            kilobytes: 29,
            cpu: 400,
        };
        let first = graph(settings, 1);
        assert_eq!(first, graph(settings, 1));
        assert_ne!(first, graph(settings, 2));
        assert_eq!((first.services.len(), first.calls()), (40, 1 + 2 + 37 * 3));
        for edge in &first.edges {
            assert!(edge.from < edge.to && edge.request.max(edge.response) <= 29_000);
        }
        assert!(
            first
                .services
                .iter()
                .all(|service| (100..=400).contains(&service.cpu))
        );
        let dense = RandomGraphSettings {
            callers: None,
            services: 7,
            application: 5,
            ..settings
        };
        assert_eq!(graph(dense, 1).calls(), 5 * 4 + 2);
        let application = 10;
        let apart = graph(
            RandomGraphSettings {
                application,
                ..settings
            },
            1,
        );
        assert_eq!(apart.calls(), 4 * (1 + 2 + 7 * 3));
        assert!(
            apart
                .edges
                .iter()
                .all(|edge| edge.from / 10 == edge.to / 10)
        );
    }

    fn graph(settings: RandomGraphSettings, seed: u64) -> ServiceGraph {
        settings.graph(&mut RandomStreams::new(seed).stream("graph", 0))
    }
}
