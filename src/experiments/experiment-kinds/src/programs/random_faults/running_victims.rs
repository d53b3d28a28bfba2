//! Keeps drawn faults away from programs that are down already. Performs no I/O.

use std::cmp::Reverse;

use super::{FaultLimits, ScheduledFault, millis, span, uniform};
use crate::programs::fault::{FaultEffect, FaultTarget};
use longhaul_core::random::ChaCha8Rng;

/// The number of times that are tried for a fault. The later half get the shortest length.
const ATTEMPTS: usize = 40;

impl ScheduledFault {
    /// Returns `true` if both faults would hold the same program down on a node that they share.
    fn competes_with(&self, other: &Self) -> bool {
        use FaultEffect::{Kill, Partition, Pause, PowerLoss, Skew};

        let shares_program = match (&self.fault.effect, &other.fault.effect) {
            (Partition { .. } | Skew(_), _) | (_, Partition { .. } | Skew(_)) => false,
            (PowerLoss, _) | (_, PowerLoss) => true,
            (Kill(first) | Pause(first), Kill(second) | Pause(second)) => first == second,
        };
        shares_program && self.at <= other.at + other.lasts && other.at <= self.at + self.lasts
    }

    /// Returns the victims that `others` leave alone. A role stays, as it may pass to another node.
    fn running_victims(&self, others: &[Option<Self>]) -> Vec<FaultTarget> {
        let mut victims = self.fault.victims.clone();
        for other in others
            .iter()
            .flatten()
            .filter(|other| self.competes_with(other))
        {
            victims.retain(|victim| {
                matches!(victim, FaultTarget::Role(_)) || !other.fault.victims.contains(victim)
            });
        }
        victims
    }
}

impl FaultLimits {
    /// Takes from each fault the victims that a longer one holds down. A fault that loses them all
    /// moves to another time, or is left out if it finds none.
    pub(super) fn separate(
        &self,
        faults: Vec<ScheduledFault>,
        rng: &mut ChaCha8Rng,
    ) -> Vec<ScheduledFault> {
        let mut placed = vec![None; faults.len()];
        let mut waiting: Vec<_> = faults.into_iter().enumerate().collect();
        waiting.sort_by_key(|(_, scheduled)| Reverse(scheduled.lasts));
        for attempt in 0..ATTEMPTS {
            for (index, mut scheduled) in std::mem::take(&mut waiting) {
                let victims = scheduled.running_victims(&placed);
                if victims.is_empty() && !scheduled.fault.victims.is_empty() {
                    if attempt >= ATTEMPTS / 2 {
                        scheduled.lasts = *self.lengths.start();
                    }
                    let latest = self.window.end().saturating_sub(scheduled.lasts);
                    scheduled.at = span(uniform(rng, millis(*self.window.start()), millis(latest)));
                    waiting.push((index, scheduled));
                } else {
                    scheduled.fault.victims = victims;
                    placed[index] = Some(scheduled);
                }
            }
        }
        let mut separated: Vec<_> = placed.into_iter().flatten().collect();
        separated.sort_by_key(|scheduled| scheduled.at);
        separated
    }
}
