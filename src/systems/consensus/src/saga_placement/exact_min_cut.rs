//! Finds the minimum-cut partition of the services into sets of given sizes, by branch and bound.

use super::partition::{AffinityLists, ServicePartition};
use crate::ServiceIndex;

/// Search budget, measured as visited search-tree nodes × services × sets.
const EFFORT: usize = 60_000_000;

/// Returns the optimal partition with the same set sizes as `known`, or the best one found within
/// the search budget.
pub(super) fn optimise(known: ServicePartition) -> ServicePartition {
    let services = known.set_of.len();
    let mut search = MinCutSearch {
        affinities: known.affinities,
        order: by_affinity(known.affinities),
        capacity: known.sizes.clone(),
        pulls: vec![vec![0; known.sizes.len()]; services],
        set_of: known.set_of.clone(),
        min_cut: known.cut(),
        best: None,
        steps: EFFORT / (services * known.sizes.len()).max(1),
    };
    search.place(0, 0);
    ServicePartition {
        set_of: search.best.unwrap_or(known.set_of),
        ..known
    }
}

/// Orders services greedily by their affinity with the preceding ones, so that pruning starts
/// early.
fn by_affinity(affinities: &AffinityLists) -> Vec<ServiceIndex> {
    let mut pulls: Vec<(u64, u64)> = affinities
        .iter()
        .map(|links| {
            (
                0,
                links.iter().map(|(_, strength)| u64::from(*strength)).sum(),
            )
        })
        .collect();
    let mut left: Vec<ServiceIndex> = (0..affinities.len()).collect();
    let mut order = Vec::new();
    while let Some(index) = (0..left.len()).max_by_key(|index| pulls[left[*index]]) {
        let next = left.swap_remove(index);
        for (other, strength) in &affinities[next] {
            pulls[*other].0 += u64::from(*strength);
        }
        order.push(next);
    }
    order
}

struct MinCutSearch<'a> {
    affinities: &'a AffinityLists,
    order: Vec<ServiceIndex>,
    /// Remaining capacity of each set.
    capacity: Vec<usize>,
    /// Affinity of each service with the services already placed in each set.
    pulls: Vec<Vec<u64>>,
    set_of: Vec<usize>,
    min_cut: u64,
    best: Option<Vec<usize>>,
    steps: usize,
}

impl MinCutSearch<'_> {
    /// Recursively assigns the remaining services to sets, starting at position `depth`. `cut` is
    /// the cut among the services already assigned.
    fn place(&mut self, depth: usize, cut: u64) {
        let Some(&service) = self.order.get(depth) else {
            self.min_cut = cut;
            self.best = Some(self.set_of.clone());
            return;
        };
        if self.steps == 0 {
            return;
        }
        self.steps -= 1;
        let all: u64 = self.pulls[service].iter().sum();
        for set in self.candidates(service) {
            let cut = cut + all - self.pulls[service][set];
            self.put(service, set, true);
            if cut + self.bound(depth + 1) < self.min_cut {
                self.set_of[service] = set;
                self.place(depth + 1, cut);
            }
            self.put(service, set, false);
        }
    }

    /// Returns the sets with free capacity, highest affinity first. Empty sets of equal size are
    /// symmetric, so only the first is included.
    fn candidates(&self, service: ServiceIndex) -> Vec<usize> {
        let mut sets: Vec<usize> = Vec::new();
        let mut empty: Vec<usize> = Vec::new();
        for set in (0..self.capacity.len()).filter(|set| self.capacity[*set] > 0) {
            let is_empty = self
                .order
                .iter()
                .take_while(|other| **other != service)
                .all(|other| self.set_of[*other] != set);
            if is_empty {
                if empty.contains(&self.capacity[set]) {
                    continue;
                }
                empty.push(self.capacity[set]);
            }
            sets.push(set);
        }
        sets.sort_by_key(|set| std::cmp::Reverse(self.pulls[service][*set]));
        sets
    }

    fn put(&mut self, service: ServiceIndex, set: usize, is_in: bool) {
        if is_in {
            self.capacity[set] -= 1;
        } else {
            self.capacity[set] += 1;
        }
        for (other, strength) in &self.affinities[service] {
            let pull = &mut self.pulls[*other][set];
            let strength = u64::from(*strength);
            *pull = if is_in {
                *pull + strength
            } else {
                *pull - strength
            };
        }
    }

    /// Returns a lower bound on the cut that the unassigned services (from position `depth` on)
    /// will add. It relies on each service joining at most one set with free capacity.
    fn bound(&self, depth: usize) -> u64 {
        self.order[depth..]
            .iter()
            .map(|service| {
                let pulls = &self.pulls[*service];
                let max_pull = pulls
                    .iter()
                    .zip(&self.capacity)
                    .filter(|(_, capacity)| **capacity > 0)
                    .map(|(pull, _)| *pull)
                    .max()
                    .unwrap_or(0);
                pulls.iter().sum::<u64>() - max_pull
            })
            .sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the minimum cut over all assignments to sets with the given capacities.
    fn brute_force(
        affinities: &AffinityLists,
        capacity: &mut Vec<usize>,
        set_of: &mut Vec<usize>,
    ) -> u64 {
        if set_of.len() == affinities.len() {
            let parts = ServicePartition {
                affinities,
                sizes: Vec::new(),
                set_of: set_of.clone(),
            };
            return parts.cut();
        }
        let mut min_cut = u64::MAX;
        for set in 0..capacity.len() {
            if capacity[set] > 0 {
                capacity[set] -= 1;
                set_of.push(set);
                min_cut = min_cut.min(brute_force(affinities, capacity, set_of));
                set_of.pop();
                capacity[set] += 1;
            }
        }
        min_cut
    }

    #[test]
    fn optimise_matches_brute_force() {
        for seed in 1..40u32 {
            let mut links: Vec<Vec<(usize, u32)>> = vec![Vec::new(); 9];
            for a in 0..9u32 {
                for b in a + 1..9 {
                    let drawn = (seed * 7919 + a * 104_729 + b * 1_299_709) % 97;
                    if drawn < 50 {
                        links[a as usize].push((b as usize, drawn + 1));
                        links[b as usize].push((a as usize, drawn + 1));
                    }
                }
            }
            let sets = [vec![0, 1, 2, 3], vec![4, 5, 6], vec![7, 8]];
            let found = optimise(ServicePartition::new(&links, &sets));
            let expected = brute_force(&links, &mut vec![4, 3, 2], &mut Vec::new());
            assert_eq!(found.cut(), expected, "seed {seed}");
            assert_eq!(
                found.sets().iter().map(Vec::len).collect::<Vec<_>>(),
                [4, 3, 2]
            );
        }
    }
}
