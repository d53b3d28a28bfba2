//! [`ServicePartition`]: a partition of the services with fixed set sizes, improved by swaps.

use crate::ServiceIndex;

/// Adjacency list: for each service, its neighbours and its affinity with each of them.
pub(super) type AffinityLists = [Vec<(ServiceIndex, u32)>];

#[derive(Debug, Clone)]
pub(super) struct ServicePartition<'a> {
    pub(super) affinities: &'a AffinityLists,
    pub(super) sizes: Vec<usize>,
    /// Index of the set that each service belongs to.
    pub(super) set_of: Vec<usize>,
}

impl<'a> ServicePartition<'a> {
    pub(super) fn new(affinities: &'a AffinityLists, sets: &[Vec<ServiceIndex>]) -> Self {
        let mut set_of = vec![0; affinities.len()];
        for (index, set) in sets.iter().enumerate() {
            for service in set {
                set_of[*service] = index;
            }
        }
        Self {
            affinities,
            sizes: sets.iter().map(Vec::len).collect(),
            set_of,
        }
    }

    /// Returns the services of each set.
    pub(super) fn sets(&self) -> Vec<Vec<ServiceIndex>> {
        (0..self.sizes.len())
            .map(|set| {
                (0..self.set_of.len())
                    .filter(|service| self.set_of[*service] == set)
                    .collect()
            })
            .collect()
    }

    /// Returns the total affinity between services in different sets.
    pub(super) fn cut(&self) -> u64 {
        let mut cut = 0;
        for (service, affinities) in self.affinities.iter().enumerate() {
            let apart = affinities.iter().filter(|(other, _)| {
                service < *other && self.set_of[service] != self.set_of[*other]
            });
            cut += apart.map(|(_, strength)| u64::from(*strength)).sum::<u64>();
        }
        cut
    }

    /// Swaps services between sets, best pair first, until no swap reduces the cut.
    pub(super) fn improve(&mut self) {
        let mut pulls = vec![vec![0i64; self.sizes.len()]; self.set_of.len()];
        for (pulls, links) in pulls.iter_mut().zip(self.affinities) {
            for (other, strength) in links {
                pulls[self.set_of[*other]] += i64::from(*strength);
            }
        }
        while let Some((a, b)) = self.best_swap(&pulls) {
            let from = self.set_of[a];
            let to = self.set_of[b];
            for (service, from, to) in [(a, from, to), (b, to, from)] {
                for (linked, strength) in &self.affinities[service] {
                    pulls[*linked][from] -= i64::from(*strength);
                    pulls[*linked][to] += i64::from(*strength);
                }
                self.set_of[service] = to;
            }
        }
    }

    fn best_swap(&self, pulls: &[Vec<i64>]) -> Option<(ServiceIndex, ServiceIndex)> {
        let mut best = (0, None);
        for a in 0..self.set_of.len() {
            for b in a + 1..self.set_of.len() {
                let here = self.set_of[a];
                let there = self.set_of[b];
                if here == there {
                    continue;
                }
                let upper_bound =
                    pulls[a][there] - pulls[a][here] + pulls[b][here] - pulls[b][there];
                if upper_bound <= best.0 {
                    continue;
                }
                let between = self.affinities[a].iter().find(|(linked, _)| *linked == b);
                let gain =
                    upper_bound - 2 * between.map_or(0, |(_, strength)| i64::from(*strength));
                if gain > best.0 {
                    best = (gain, Some((a, b)));
                }
            }
        }
        best.1
    }
}
