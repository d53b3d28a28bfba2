//! Generates random services and affinities, different in each repetition.

use longhaul_consensus::{DomainModel, ServiceLocations};
use longhaul_sim::{RandomStreams, unit_interval};

use super::RandomApplication;

const MAX_STRENGTH: f64 = 100.0;

impl RandomApplication {
    /// Generates random services for the domains with the given `names`.
    pub(super) fn domains(self, names: Vec<String>, streams: RandomStreams) -> DomainModel {
        let mut rng = streams.stream("affinities", 0);
        let count = names.len() * self.each;
        #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)] // below the factor
        let mut draw = |max: f64| (unit_interval(&mut rng) * max) as u32;
        let mut links: Vec<Vec<(usize, u32)>> = vec![Vec::new(); count];
        for service in 0..count {
            for _ in 0..self.links {
                let other = draw(count as f64) as usize;
                let strength = 1 + draw(MAX_STRENGTH);
                if other != service && links[service].iter().all(|(known, _)| *known != other) {
                    links[service].push((other, strength));
                    links[other].push((service, strength));
                }
            }
        }
        let locations = ServiceLocations::accurate(
            &links,
            (0..count).map(|service| service / self.each).collect(),
        );
        let services = (1..=count).map(|number| format!("s{number}")).collect();
        DomainModel {
            names,
            services,
            fixed: vec![false; count],
            links,
            homes: locations,
        }
    }
}
