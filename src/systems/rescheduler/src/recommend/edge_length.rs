//! Decides whether moves lengthen an edge, from the locations of its replicas. Performs no I/O.
//!
//! Moves lengthen an edge if a replica of the caller gets further from a replica that it may reach.
//! Otherwise they slow down no call of a request, whichever replicas it uses.
//!
//! If the callee's replicas are interchangeable and call nothing themselves, they may also swap
//! their distances from a caller. No other swap is safe: a caller whose slow calls go to different
//! replicas than before can take longer if it makes them in parallel.

use std::collections::BTreeMap;

use longhaul_core::topology::NodeIndex;
use longhaul_policies::placement::problem::ServiceIndex;
use longhaul_policies::placement::{Placement, Problem};

use super::forecast::WorkloadTraffic;

/// The resolution of measured round trips.
const MIN_NOISE_MS: f64 = 0.1;

/// Beyond either limit, a path's directions differ by asymmetry or a change, and not by noise.
const MAX_NOISE_SHARE: f64 = 0.05;
const MAX_NOISE_MS: f64 = 1.0;

pub(super) fn round_trip_ms(problem: &Problem, from: NodeIndex, to: NodeIndex) -> f64 {
    problem.delay_ms(from, to) + problem.delay_ms(to, from)
}

/// Returns the noise of a round trip. Both ends measure it, and each delay is half of one result.
pub(super) fn noise_ms(forward_ms: f64, back_ms: f64) -> f64 {
    (2.0 * (forward_ms - back_ms).abs())
        .min(MAX_NOISE_SHARE * (forward_ms + back_ms))
        .clamp(MIN_NOISE_MS, MAX_NOISE_MS)
}

impl WorkloadTraffic<'_> {
    pub(super) fn is_lengthened(
        &self,
        problem: &Problem,
        before: &Placement,
        after: &Placement,
    ) -> bool {
        if !self.is_moved(before, after) {
            return false;
        }

        self.callers.iter().any(|caller| {
            let mut limits = self.limits_ms(problem, before, *caller);
            let mut round_trips: Vec<f64> = self
                .targets
                .iter()
                .map(|target| round_trip_ms(problem, after.node(*caller), after.node(*target)))
                .collect();
            if self.may_swap_targets {
                limits.sort_by(f64::total_cmp);
                round_trips.sort_by(f64::total_cmp);
            }
            round_trips
                .iter()
                .zip(limits)
                .any(|(ms, limit)| *ms > limit)
        })
    }

    /// Returns each pair of a caller and a target, with a round trip that it cannot exceed unless
    /// the edge gets longer.
    pub(super) fn pair_limits_ms(
        &self,
        problem: &Problem,
        before: &Placement,
    ) -> BTreeMap<[ServiceIndex; 2], f64> {
        let mut pairs = BTreeMap::new();
        for caller in &self.callers {
            let mut limits = self.limits_ms(problem, before, *caller);
            if self.may_swap_targets {
                let longest = limits.iter().copied().fold(0.0, f64::max);
                limits.fill(longest);
            }
            pairs.extend(
                self.targets
                    .iter()
                    .map(|target| [*caller, *target])
                    .zip(limits),
            );
        }
        pairs
    }

    /// Returns, for each target, the longest round trip that does not count as longer than now.
    fn limits_ms(&self, problem: &Problem, before: &Placement, caller: ServiceIndex) -> Vec<f64> {
        let from = before.node(caller);
        self.targets
            .iter()
            .map(|target| {
                let to = before.node(*target);
                round_trip_ms(problem, from, to)
                    + noise_ms(problem.delay_ms(from, to), problem.delay_ms(to, from))
            })
            .collect()
    }
}
