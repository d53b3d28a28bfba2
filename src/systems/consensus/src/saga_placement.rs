//! Centralized placement with the SAGA algorithm: partitions the services into one set per domain,
//! minimizing the affinity between sets (the cut).
//!
//! Recursive Kernighan–Lin bisection gives an initial partition, pairwise swaps improve it, and
//! branch and bound makes it optimal if the search finishes within its budget.

mod exact_min_cut;
mod partition;

use std::cmp::Reverse;

use self::partition::ServicePartition;
use crate::{DomainIndex, DomainModel, ServiceIndex};

/// Maximum number of services for which partitioning is repeated with several initial service
/// orders.
const MAX_MULTISTART_SERVICES: usize = 200;

/// Number of initial service orders from which partitioning is tried.
const STARTS: usize = 12;

/// Computes a placement and returns the domain of each service. The services are partitioned by
/// repeated halving, and each part goes to the domain that already holds most of its services.
pub fn homes(domains: &DomainModel) -> Vec<DomainIndex> {
    let count = domains.services.len();
    let starts = if count <= MAX_MULTISTART_SERVICES {
        STARTS
    } else {
        1
    };
    let found = (0..starts).map(|start| {
        let mut parts =
            ServicePartition::new(&domains.links, &partition(domains, reordered(count, start)));
        parts.improve();
        parts
    });
    let best = found.min_by_key(ServicePartition::cut);
    let sets = best.map_or_else(Vec::new, |parts| exact_min_cut::optimise(parts).sets());
    assign_domains(domains, sets)
}

/// Returns a different order of the services for each `start`. Start 0 keeps the original order.
fn reordered(count: usize, start: usize) -> Vec<ServiceIndex> {
    let mut services: Vec<ServiceIndex> = (0..count).collect();
    // Interleave with a stride of `start + 1`.
    services.sort_by_key(|service| (service % (start + 1), *service));
    services
}

/// Partitions the services by repeatedly bisecting the largest set.
fn partition(domains: &DomainModel, services: Vec<ServiceIndex>) -> Vec<Vec<ServiceIndex>> {
    let mut sets = vec![services];
    while sets.len() < domains.names.len() {
        // On ties, the first set is split.
        let largest = (0..sets.len())
            .max_by_key(|set| (sets[*set].len(), Reverse(*set)))
            .unwrap_or(0);
        let set = sets.swap_remove(largest);
        let (first, second) = bisect(domains, &set);
        sets.extend([first, second]);
    }
    sets
}

/// Splits a set of services into two halves with little affinity between them.
fn bisect(domains: &DomainModel, set: &[ServiceIndex]) -> (Vec<ServiceIndex>, Vec<ServiceIndex>) {
    let (first, second) = set.split_at(set.len().div_ceil(2));
    let mut first = first.to_vec();
    let mut second = second.to_vec();
    while let Some(swaps) = best_swaps(domains, &first, &second) {
        for (a, b) in swaps {
            first.retain(|service| *service != a);
            second.retain(|service| *service != b);
            first.push(b);
            second.push(a);
        }
    }
    (first, second)
}

/// Runs one Kernighan–Lin pass and returns the prefix of swaps with the highest gain, or `None` if
/// no prefix reduces the cut.
fn best_swaps(
    domains: &DomainModel,
    first: &[ServiceIndex],
    second: &[ServiceIndex],
) -> Option<Vec<(ServiceIndex, ServiceIndex)>> {
    let mut halves = Bisection::new(domains, first, second);
    let mut left = first.to_vec();
    let mut right = second.to_vec();
    let mut swaps = Vec::new();
    let mut sum = 0;
    let mut best = (0, 0);
    while let Some((gain, a, b)) = halves.best_pair(&mut left, &mut right) {
        halves.swap(a, b);
        left.retain(|service| *service != a);
        right.retain(|service| *service != b);
        swaps.push((a, b));
        sum += gain;
        if sum > best.0 {
            best = (sum, swaps.len());
        }
    }
    swaps.truncate(best.1);
    (best.0 > 0).then_some(swaps)
}

/// The state of a bisection during one Kernighan–Lin pass.
struct Bisection<'a> {
    domains: &'a DomainModel,
    /// For each service, 1 or −1 depending on its half, or 0 if it is in neither.
    sides: Vec<i64>,
    /// For each service, the reduction of the cut if it alone changed sides.
    gains: Vec<i64>,
}

impl<'a> Bisection<'a> {
    fn new(domains: &'a DomainModel, first: &[ServiceIndex], second: &[ServiceIndex]) -> Self {
        let mut sides = vec![0; domains.services.len()];
        for (half, side) in [(first, 1), (second, -1)] {
            for service in half {
                sides[*service] = side;
            }
        }
        let gains = domains
            .links
            .iter()
            .zip(&sides)
            .map(|(links, side)| {
                let pull: i64 = links
                    .iter()
                    .map(|(other, strength)| sides[*other] * i64::from(*strength))
                    .sum();
                -side * pull
            })
            .collect();
        Self {
            domains,
            sides,
            gains,
        }
    }

    /// Returns the gain and the services of the best swap. Sorts both halves by gain to prune most
    /// pairs.
    fn best_pair(
        &self,
        left: &mut [ServiceIndex],
        right: &mut [ServiceIndex],
    ) -> Option<(i64, ServiceIndex, ServiceIndex)> {
        left.sort_by_key(|service| -self.gains[*service]);
        right.sort_by_key(|service| -self.gains[*service]);
        let mut best: Option<(i64, ServiceIndex, ServiceIndex)> = None;
        for a in &*left {
            for b in &*right {
                let upper_bound = self.gains[*a] + self.gains[*b];
                if best.is_some_and(|(gain, ..)| upper_bound <= gain) {
                    break;
                }
                let between = self.domains.links[*a].iter().find(|(other, _)| other == b);
                let gain =
                    upper_bound - 2 * between.map_or(0, |(_, strength)| i64::from(*strength));
                if best.is_none_or(|(best, ..)| gain > best) {
                    best = Some((gain, *a, *b));
                }
            }
        }
        best
    }

    fn swap(&mut self, a: ServiceIndex, b: ServiceIndex) {
        for service in [a, b] {
            self.sides[service] = -self.sides[service];
            for (other, strength) in &self.domains.links[service] {
                self.gains[*other] -=
                    2 * self.sides[service] * self.sides[*other] * i64::from(*strength);
            }
        }
    }
}

/// Assigns each set of services to a domain, greedily choosing the largest overlap with the current
/// placement.
fn assign_domains(domains: &DomainModel, mut sets: Vec<Vec<ServiceIndex>>) -> Vec<DomainIndex> {
    let mut homes = domains.homes.real.clone();
    let mut free: Vec<DomainIndex> = (0..domains.names.len()).collect();
    while !sets.is_empty() && !free.is_empty() {
        let pairs = (0..sets.len()).flat_map(|set| (0..free.len()).map(move |index| (set, index)));
        let best = pairs.max_by_key(|(set, index)| {
            let overlap = sets[*set]
                .iter()
                .filter(|service| domains.homes.real[**service] == free[*index])
                .count();
            (overlap, Reverse(*set), Reverse(*index))
        });
        let Some((set, index)) = best else { break };
        let domain = free.remove(index);
        for service in sets.remove(set) {
            homes[service] = domain;
        }
    }
    homes
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::ServiceLocations;

    #[test]
    fn published_example_gets_minimal_cut() {
        let names = ["us-east4", "europe-west3", "asia-southeast1"].map(str::to_owned);
        let text = include_bytes!("../../../../graphs/dreams-10.yaml");
        let domains = DomainModel::parse("ten", text, &names).unwrap();
        let found = homes(&domains);
        let mut sizes: Vec<usize> = (0..3)
            .map(|domain| found.iter().filter(|home| **home == domain).count())
            .collect();
        sizes.sort_unstable();
        assert_eq!(sizes, [2, 3, 5]);
        let cut = domains.cut(&ServiceLocations::accurate(&domains.links, found));
        assert_eq!(cut, 330, "the least of all sets of these sizes");
    }

    #[test]
    fn separates_interleaved_cliques() {
        let links: Vec<Vec<(usize, u32)>> = (0..400)
            .map(|service| {
                (0..400)
                    .filter(|other| *other != service && other % 2 == service % 2)
                    .map(|other| (other, 9))
                    .collect()
            })
            .collect();
        let domains = DomainModel {
            names: ["x", "y"].map(str::to_owned).to_vec(),
            services: (0..400).map(|service: usize| service.to_string()).collect(),
            fixed: vec![false; 400],
            homes: ServiceLocations::accurate(&links, vec![0; 400]),
            links,
        };
        let found = homes(&domains);
        assert_eq!(
            domains.cut(&ServiceLocations::accurate(&domains.links, found)),
            0
        );
    }
}
