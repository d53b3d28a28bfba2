//! Decides at random what happens to a packet, in the same order as netem. Performs no I/O.
//!
//! A packet may be duplicated, lost, corrupted or reordered; otherwise it gets its delay with
//! jitter. A duplicate has its own loss, corruption and delay, but is not duplicated again. All
//! random draws happen on arrival, so with a seed they do not depend on queueing times.

use std::sync::Arc;

use longhaul_core::units::Delay;
use longhaul_shaping::{Damage, Impairment, Netem, PathDice};

/// State of the random impairment decisions, shared by all paths with the same impairment.
#[derive(Debug)]
pub(crate) struct Fates {
    impairment: Impairment,
    netem: Netem,
    rng: PathDice,
    /// Number of packets since the last reordered one.
    counter: u32,
    /// Cloned for each held packet, so that the reference count tracks their number.
    held: Arc<()>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Fate {
    Leaves {
        /// The packet's delay, or `None` for a reordered packet, which bypasses the delay and the
        /// rate limit.
        delay: Option<Delay>,
        damage: Option<Damage>,
        permit: Arc<()>,
    },
    Lost,
    /// The packet is dropped because the packet limit is exceeded, not because of configured loss.
    Overflow,
}

impl Fates {
    /// Creates the state for `impairment`, seeding its random numbers with `seed`.
    pub(crate) fn new(impairment: Impairment, seed: u64) -> Self {
        let netem = impairment.netem();
        Self {
            rng: PathDice::seeded(&netem, seed),
            counter: 0,
            held: Arc::new(()),
            impairment,
            netem,
        }
    }

    /// Makes the packets held under the previous impairment count towards this one's limit.
    pub(crate) fn take_over(&mut self, previous: Self) {
        self.held = previous.held;
    }

    pub(crate) fn impairment(&self) -> &Impairment {
        &self.impairment
    }

    /// Decides what happens to the next packet, and to its duplicate if it is duplicated.
    pub(crate) fn decide(&mut self) -> (Fate, Option<Fate>) {
        let duplicated = self.rng.doubles(&self.netem);
        let lost = self.rng.loses(&self.netem);
        match (duplicated, lost) {
            (false, true) => (Fate::Lost, None),
            // As in netem, if a packet is both duplicated and lost, only the duplicate is lost.
            (true, true) | (false, false) => (self.hold(), None),
            (true, false) => {
                let copy = if self.rng.loses(&self.netem) {
                    Fate::Lost
                } else {
                    self.hold()
                };
                (self.hold(), Some(copy))
            }
        }
    }

    fn hold(&mut self) -> Fate {
        let damage = self.rng.damages(&self.netem);
        if self.impairment.queue.is_none()
            && Arc::strong_count(&self.held) > self.netem.limit as usize
        {
            return Fate::Overflow;
        }
        let delay = if self.goes_ahead() {
            self.counter = 0;
            None
        } else {
            self.counter = self.counter.saturating_add(1);
            Some(Delay::from_nanos(
                u64::try_from(self.rng.delays(&self.netem)).unwrap_or(0),
            ))
        };
        Fate::Leaves {
            delay,
            damage,
            permit: Arc::clone(&self.held),
        }
    }

    fn goes_ahead(&mut self) -> bool {
        let gap = self.netem.gap;
        gap != 0 && self.counter >= gap - 1 && self.rng.sends_ahead(&self.netem)
    }
}

#[cfg(test)]
mod tests;
