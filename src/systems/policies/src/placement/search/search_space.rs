//! [`SearchSpace`]: a problem with its lookup tables. [`lanes`] runs work on it in parallel.

use std::sync::Arc;

use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rayon::prelude::*;

use super::delay_table::DelayTable;
use super::problem_properties::is_small;
use super::region_clustering::RegionProblem;
use crate::placement::Problem;

/// A problem with its delay table and, if it has enough nodes, its regions.
pub(super) struct SearchSpace<'a> {
    pub(super) problem: &'a Problem,
    pub(super) delay_table: Arc<DelayTable>,
    pub(super) regions: Option<(RegionProblem, Arc<DelayTable>)>,
}

impl<'a> SearchSpace<'a> {
    pub(super) fn new(problem: &'a Problem) -> Self {
        let regions = RegionProblem::new(problem).map(|regions| {
            let delay_table = Arc::new(DelayTable::new(&regions.problem));
            (regions, delay_table)
        });
        Self {
            problem,
            delay_table: Arc::new(DelayTable::new(problem)),
            regions,
        }
    }

    pub(super) fn size(&self) -> u64 {
        (self.problem.services().len() * self.problem.hosts().len()) as u64
    }

    /// Returns the mean number of other services that a service communicates with.
    pub(super) fn mean_links(&self) -> u64 {
        let services = 0..self.problem.services().len();
        let count = services.len().max(1);
        (services
            .map(|service| self.problem.links(service).len())
            .sum::<usize>()
            / count) as u64
    }

    pub(super) fn is_small(&self) -> bool {
        is_small(self.problem)
    }
}

/// Runs `work` `count` times, each time with its index and a separate random generator, in parallel
/// if the problem is large. The results do not depend on the number of CPUs.
pub(super) fn lanes<T: Send>(
    space: &SearchSpace<'_>,
    count: usize,
    rng: &mut ChaCha8Rng,
    work: impl Fn(usize, &mut ChaCha8Rng) -> T + Sync,
) -> Vec<T> {
    let streams: Vec<(usize, ChaCha8Rng)> = (0..count)
        .map(|lane| (lane, ChaCha8Rng::seed_from_u64(rng.next_u64())))
        .collect();
    let work = |(lane, mut rng): (usize, ChaCha8Rng)| work(lane, &mut rng);
    if space.is_small() || count == 1 {
        streams.into_iter().map(work).collect()
    } else {
        streams.into_par_iter().map(work).collect()
    }
}
