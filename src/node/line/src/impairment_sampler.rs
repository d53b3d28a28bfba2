//! Decides at random what happens to a packet. Performs no I/O.
//!
//! Each effect has its own random sequence, from which every packet draws when it enters its path.
//! With a seed, a change of one effect therefore leaves the others' decisions as they were.

use crate::monotonic_time::MonotonicTime;
use longhaul_shaping::{Corruption, Impairment, JitterWander, NetemOptions, PathRandomState};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RandomImpairment {
    Loss,
    Jitter,
    Duplicate,
    Corrupt,
    Reorder,
}

impl RandomImpairment {
    pub(crate) const ALL: [Self; 5] = [
        Self::Loss,
        Self::Jitter,
        Self::Duplicate,
        Self::Corrupt,
        Self::Reorder,
    ];

    /// Returns `true` if both impairments have the same settings for this effect.
    pub(crate) fn is_equal(self, a: &Impairment, b: &Impairment) -> bool {
        match self {
            Self::Loss => a.loss == b.loss,
            Self::Jitter => a.jitter == b.jitter && a.wanders() == b.wanders(),
            Self::Duplicate => a.duplicate == b.duplicate,
            Self::Corrupt => a.corrupt == b.corrupt,
            Self::Reorder => a.reorder == b.reorder,
        }
    }
}

/// The random state of a path or service. It outlives changes of the impairment.
#[derive(Debug, Default)]
pub(crate) struct RandomState {
    seed: u64,
    netem: NetemOptions,
    /// The generators of each effect, for original packets and for duplicates. They are created on
    /// first use.
    generators: [[Option<Box<PathRandomState>>; 2]; RandomImpairment::ALL.len()],
    wander: Option<Box<JitterWander>>,
    /// Number of packets since the last reordered one.
    in_order: u32,
}

impl RandomState {
    pub(crate) fn new(seed: u64) -> Self {
        Self {
            seed,
            ..Self::default()
        }
    }

    /// Adopts the parameters of `impairment`. The sequences restart only if it has another seed.
    pub(crate) fn update(&mut self, impairment: &Impairment) {
        if let Some(seed) = impairment.seed.filter(|seed| *seed != self.seed) {
            *self = Self::new(seed);
        }
        self.netem = impairment.netem();
        for generator in self.generators.iter_mut().flatten().flatten() {
            generator.update(&self.netem);
        }
    }

    pub(crate) fn is_used(&self) -> bool {
        self.generators.iter().flatten().any(Option::is_some)
    }

    fn draw<R>(
        &mut self,
        impairment: RandomImpairment,
        of: PacketCopy,
        draw: fn(&mut PathRandomState, &NetemOptions) -> R,
    ) -> R {
        let generator =
            self.generators[impairment as usize][of as usize].get_or_insert_with(|| {
                let sequence = (impairment as u64) << 1 | of as u64;
                Box::new(PathRandomState::seeded(
                    &self.netem,
                    self.seed ^ sequence << 60,
                ))
            });
        draw(generator, &self.netem)
    }

    fn overtakes(&mut self, of: PacketCopy) -> bool {
        self.in_order = self.in_order.saturating_add(1);
        let overtakes = self.in_order >= self.netem.gap
            && self.draw(RandomImpairment::Reorder, of, PathRandomState::sends_ahead);
        if overtakes {
            self.in_order = 0;
        }
        overtakes
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PacketCopy {
    Original,
    Duplicate,
}

/// How a packet's delay differs from that of its path.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct PacketTiming {
    /// The random number that selects the packet's jitter, if its path had any on arrival.
    pub(crate) jitter: Option<u32>,
    /// True if the packet skips the delay.
    pub(crate) overtakes: bool,
}

/// The decisions on the loss, duplication and corruption of a packet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct PacketOutcome {
    /// Number of instances that arrive: 0, 1 or 2.
    pub(crate) survivors: u8,
    pub(crate) corruption: Option<Corruption>,
}

impl PacketOutcome {
    pub(crate) const INTACT: Self = Self {
        survivors: 1,
        corruption: None,
    };
}

/// The random states that decide about the packets of one path or service.
pub(crate) struct ImpairmentSampler<'a> {
    pub(crate) states: &'a mut [RandomState],
    /// For each effect that is in use, the index of its state.
    pub(crate) owners: [Option<usize>; RandomImpairment::ALL.len()],
}

impl ImpairmentSampler<'_> {
    fn draw<R: Default>(
        &mut self,
        impairment: RandomImpairment,
        of: PacketCopy,
        draw: fn(&mut PathRandomState, &NetemOptions) -> R,
    ) -> R {
        self.owners[impairment as usize].map_or_else(R::default, |owner| {
            self.states[owner].draw(impairment, of, draw)
        })
    }

    /// Returns how many instances of the next packet survive: 0, 1 or 2.
    pub(crate) fn survivors(&mut self) -> u8 {
        let is_duplicated = self.draw(
            RandomImpairment::Duplicate,
            PacketCopy::Original,
            PathRandomState::doubles,
        );
        let is_lost = self.draw(
            RandomImpairment::Loss,
            PacketCopy::Original,
            PathRandomState::loses,
        );
        match (is_duplicated, is_lost) {
            (false, true) => 0,
            (true, false)
                if !self.draw(
                    RandomImpairment::Loss,
                    PacketCopy::Duplicate,
                    PathRandomState::loses,
                ) =>
            {
                2
            }
            // As in netem, one instance arrives of a packet that is both duplicated and lost.
            _ => 1,
        }
    }

    /// Decides on up to `limit` packets, and stops at the first that does not stay intact. Returns
    /// the number of packets before it, and its outcome.
    ///
    /// Each packet takes one step of each model, so a seed selects the same packets however the
    /// sender has batched them.
    pub(crate) fn next_hit(&mut self, limit: usize) -> Option<(usize, PacketOutcome)> {
        (0..limit).find_map(|distance| {
            let outcome = PacketOutcome {
                survivors: self.survivors(),
                corruption: self.damage(PacketCopy::Original),
            };
            (outcome != PacketOutcome::INTACT).then_some((distance, outcome))
        })
    }

    pub(crate) fn damage(&mut self, of: PacketCopy) -> Option<Corruption> {
        self.draw(RandomImpairment::Corrupt, of, PathRandomState::damages)
    }

    fn jitter(&mut self, of: PacketCopy) -> Option<u32> {
        self.draw(RandomImpairment::Jitter, of, |dice, _| {
            Some(dice.draw_jitter())
        })
    }

    /// Returns the deviation from the mean delay, in nanoseconds, of a packet whose delay begins at
    /// `now`. `draw` is its random number, unless the path had no jitter when it arrived.
    pub(crate) fn jitter_offset(
        &mut self,
        impairment: &Impairment,
        now: MonotonicTime,
        draw: Option<u32>,
    ) -> i64 {
        let Some(owner) = self.owners[RandomImpairment::Jitter as usize] else {
            return 0;
        };
        let draw = draw.or_else(|| self.jitter(PacketCopy::Original));
        let (jitter, draw) = (&impairment.jitter, draw.unwrap_or_default());
        if !impairment.wanders() {
            return jitter.offset(draw);
        }
        let wander =
            (self.states[owner].wander).get_or_insert_with(|| Box::new(JitterWander::new(jitter)));
        wander.update(jitter);
        wander.offset(impairment.delay, now.as_nanos(), draw)
    }

    pub(crate) fn timing(&mut self, of: PacketCopy) -> PacketTiming {
        PacketTiming {
            jitter: self.jitter(of),
            overtakes: self.owners[RandomImpairment::Reorder as usize]
                .is_some_and(|owner| self.states[owner].overtakes(of)),
        }
    }
}

#[cfg(test)]
mod tests;
