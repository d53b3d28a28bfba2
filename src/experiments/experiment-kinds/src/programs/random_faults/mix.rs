//! Gives each seed its own mix of faults. Performs no I/O.
//!
//! One kind of fault can hide the bugs of another, so some seeds leave kinds out (Groce et al.,
//! "Swarm testing", 2012). And independent faults rarely meet an election or a recovery, so most
//! seeds follow their faults with bursts of short ones.

use super::{FaultCandidates, FaultLimits, ScheduledFault, log_uniform, millis, span, uniform};
use crate::programs::fault::{Fault, FaultEffect};
use longhaul_core::random::{ChaCha8Rng, below};

/// The largest number of faults in a burst, their length relative to the shortest one, and the
/// longest pause before each.
const MAX_BURST: usize = 3;
const MAX_STRETCH: usize = 4;
const MAX_GAP_MS: usize = 1_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::programs) struct FaultMix {
    /// True if bursts come on top of the count, because the plan sets none.
    pub(in crate::programs) may_add: bool,
}

impl FaultMix {
    pub(super) const fn describe(self) -> &'static str {
        if self.may_add {
            "with further short ones in bursts"
        } else {
            "some in bursts"
        }
    }

    pub(super) fn draw(
        self,
        limits: &FaultLimits,
        candidates: FaultCandidates,
        rng: &mut ChaCha8Rng,
    ) -> Vec<ScheduledFault> {
        let mut limits = limits.clone();
        while limits.kinds.len() > 1 && below(rng, 3) == 0 {
            limits.kinds.remove(below(rng, limits.kinds.len()));
        }
        let mut faults = limits.draw_independent(candidates, rng);
        if below(rng, 4) == 0 {
            return faults;
        }
        // With a given count, bursts replace the shorter half of the faults.
        faults.sort_by_key(|scheduled| std::cmp::Reverse(scheduled.lasts));
        let leaders = if self.may_add {
            faults.len()
        } else {
            faults.len().div_ceil(2)
        };
        let mut next = leaders;
        for leader in 0..leaders {
            let ScheduledFault { at, lasts, fault } = faults[leader].clone();
            let mut time = millis(if limits.may_overlap && below(rng, 3) > 0 {
                at
            } else {
                at + lasts
            });
            for _ in 0..uniform(rng, 1, MAX_BURST) {
                let follower = limits.follower(&fault, time, candidates, rng);
                let end = follower.at + follower.lasts;
                let is_apart = |(index, other): (usize, &ScheduledFault)| {
                    index == next || other.at > end || other.at + other.lasts < follower.at
                };
                if end > *limits.window.end()
                    || !(limits.may_overlap || faults.iter().enumerate().all(is_apart))
                {
                    break;
                }
                match faults.get_mut(next) {
                    Some(replaced) => *replaced = follower,
                    None if self.may_add => faults.push(follower),
                    None => break,
                }
                next += 1;
                time = millis(end);
            }
        }
        faults.sort_by_key(|scheduled| scheduled.at);
        faults
    }
}

impl FaultLimits {
    /// Draws a short fault soon after `time_ms`. It often hits the victims of `leader` again, or
    /// the nodes that have to stand in for them.
    fn follower(
        &self,
        leader: &Fault,
        time_ms: usize,
        candidates: FaultCandidates,
        rng: &mut ChaCha8Rng,
    ) -> ScheduledFault {
        let mut fault = self.fault(candidates, rng);
        // Timeouts absorb most short faults, whereas even the shortest restart loses state.
        if !matches!(fault.effect, FaultEffect::Kill(_) | FaultEffect::PowerLoss) {
            fault = self.fault(candidates, rng);
        }
        let mut related = self.candidates(fault.kind(), candidates);
        match fault.effect {
            FaultEffect::Partition { .. } => related.clear(),
            FaultEffect::Kill(program) | FaultEffect::Pause(program) => {
                related.retain(|node| candidates.runs(node, &[program]));
            }
            FaultEffect::PowerLoss | FaultEffect::Skew(_) => {}
        }
        match below(rng, 4) {
            0 => related.clear(),
            1 => related.retain(|node| leader.victims.contains(node)),
            _ => related.retain(|node| !leader.victims.contains(node)),
        }
        while related.len() > self.max_victims {
            related.remove(below(rng, related.len()));
        }
        if !related.is_empty() {
            fault.victims = related;
        }
        let shortest = millis(*self.lengths.start());
        let longest = millis(*self.lengths.end()).min(MAX_STRETCH * shortest);
        ScheduledFault {
            at: span(time_ms + log_uniform(rng, 10, MAX_GAP_MS)),
            lasts: span(log_uniform(rng, shortest, longest)),
            fault,
        }
    }
}
