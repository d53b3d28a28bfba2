//! Random per-packet decisions, shared by the delay line and the simulator.

use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::{Jitter, LossChain, NetemOptions, NetemProbability, TABLE_SCALE};

/// Random state of a path: its generator, the previous values of correlated draws, and the Markov
/// loss state.
#[derive(Debug, Clone)]
pub struct PathRandomState {
    rng: ChaCha8Rng,
    jitter: CorrelatedRandom,
    loss: PreviousDecision,
    duplicate: PreviousDecision,
    corrupt: PreviousDecision,
    reorder: PreviousDecision,
    state: LossState,
}

/// States of netem's Markov loss models. The Gilbert–Elliott model only uses `Good` and
/// `LostInBurst`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum LossState {
    Good,
    GoodInBurst,
    LostInBurst,
    LostAlone,
}

/// A source of random numbers that repeat their predecessor with the chance `correlation`.
#[derive(Debug, Clone)]
struct CorrelatedRandom {
    correlation: u32,
    last: u32,
}

/// The state of a two-state chain: `true` if the previous packet was affected.
#[derive(Debug, Clone)]
struct PreviousDecision(bool);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Corruption {
    /// Index of the corrupted byte, modulo the packet length.
    pub byte: u32,
    /// Index of the flipped bit in that byte, 0 to 7.
    pub bit: u8,
}

impl PathRandomState {
    /// Creates the random state for `netem` from `seed`.
    pub fn seeded(netem: &NetemOptions, seed: u64) -> Self {
        Self::new(netem, ChaCha8Rng::seed_from_u64(seed))
    }

    /// Creates the random state for `netem` from an existing generator.
    pub fn new(netem: &NetemOptions, mut rng: ChaCha8Rng) -> Self {
        Self {
            jitter: CorrelatedRandom::new(&mut rng, netem.delay_correlation),
            loss: PreviousDecision::new(&mut rng, netem.loss),
            duplicate: PreviousDecision::new(&mut rng, netem.duplicate),
            corrupt: PreviousDecision::new(&mut rng, netem.corrupt),
            reorder: PreviousDecision::new(&mut rng, netem.reorder),
            state: LossState::Good,
            rng,
        }
    }

    /// Switches to new parameters, continuing the same random stream and a burst of losses.
    #[must_use]
    pub fn turned_to(self, netem: &NetemOptions) -> Self {
        let mut turned = Self {
            state: self.state,
            ..Self::new(netem, self.rng)
        };
        turned.update(netem);
        turned
    }

    /// Switches to new parameters, keeping the generator, the correlated draws and a burst of
    /// losses.
    pub fn update(&mut self, netem: &NetemOptions) {
        self.jitter.correlation = netem.delay_correlation;
        if matches!(netem.chain, Some(LossChain::Gilbert(_)))
            && self.state != LossState::LostInBurst
        {
            self.state = LossState::Good;
        }
    }

    /// Returns `true` if the next packet is duplicated.
    pub fn doubles(&mut self, netem: &NetemOptions) -> bool {
        self.duplicate.next(netem.duplicate, &mut self.rng)
    }

    /// Returns `true` if the next packet is lost.
    pub fn loses(&mut self, netem: &NetemOptions) -> bool {
        match netem.chain {
            None => self.loss.next(netem.loss, &mut self.rng),
            Some(LossChain::Gilbert([to_bad, to_good, bad_survival, good_loss])) => {
                let step = self.rng.next_u32();
                let loss_draw = self.rng.next_u32();
                if self.state == LossState::Good {
                    if step < to_bad {
                        self.state = LossState::LostInBurst;
                    }
                    loss_draw < good_loss
                } else {
                    if step < to_good {
                        self.state = LossState::Good;
                    }
                    loss_draw > bad_survival
                }
            }
            Some(LossChain::FourState(chain)) => {
                self.state = next_of_four(self.state, chain, self.rng.next_u32());
                matches!(self.state, LossState::LostInBurst | LossState::LostAlone)
            }
        }
    }

    /// Returns the corruption of the next packet, if any.
    pub fn damages(&mut self, netem: &NetemOptions) -> Option<Corruption> {
        let damaged = self.corrupt.next(netem.corrupt, &mut self.rng);
        damaged.then(|| Corruption {
            byte: self.rng.next_u32(),
            bit: (self.rng.next_u32() % 8).to_le_bytes()[0],
        })
    }

    /// Returns `true` if a candidate for reordering skips the delay.
    pub fn sends_ahead(&mut self, netem: &NetemOptions) -> bool {
        self.reorder.next(netem.reorder, &mut self.rng)
    }

    /// Returns the next packet's random number for [`Jitter::offset`].
    pub fn draw_jitter(&mut self) -> u32 {
        self.jitter.draw(&mut self.rng)
    }
}

impl Jitter {
    /// Returns the deviation from the mean delay, in nanoseconds, for a random number.
    pub fn offset(&self, draw: u32) -> i64 {
        let table = self.distribution.table();
        self.scale(table[draw as usize % table.len()])
    }

    /// Converts an entry of the distribution's table to nanoseconds.
    pub(crate) fn scale(&self, entry: i16) -> i64 {
        let span = i64::try_from(self.span.as_nanos()).unwrap_or(i64::MAX);
        span.saturating_mul(entry.into()) / i64::from(TABLE_SCALE)
    }
}

impl CorrelatedRandom {
    fn new(rng: &mut ChaCha8Rng, correlation: u32) -> Self {
        Self {
            correlation,
            last: rng.next_u32(),
        }
    }

    fn draw(&mut self, rng: &mut ChaCha8Rng) -> u32 {
        if self.correlation == 0 || rng.next_u32() > self.correlation {
            self.last = rng.next_u32();
        }
        self.last
    }
}

/// Advances the four-state loss model. As in netem, a random number exactly on the boundary between
/// two transitions triggers neither.
fn next_of_four(state: LossState, [p13, p31, p32, p14, p23]: [u32; 5], draw: u32) -> LossState {
    match state {
        LossState::Good if draw < p14 => LossState::LostAlone,
        LossState::Good if draw > p14 && draw < p13.saturating_add(p14) => LossState::LostInBurst,
        LossState::Good | LossState::LostAlone => LossState::Good,
        LossState::GoodInBurst if draw < p23 => LossState::LostInBurst,
        LossState::GoodInBurst => LossState::GoodInBurst,
        LossState::LostInBurst if draw < p32 => LossState::GoodInBurst,
        LossState::LostInBurst if draw > p32 && draw < p31.saturating_add(p32) => LossState::Good,
        LossState::LostInBurst => LossState::LostInBurst,
    }
}

impl PreviousDecision {
    fn new(rng: &mut ChaCha8Rng, wanted: NetemProbability) -> Self {
        Self(wanted.share > rng.next_u32())
    }

    /// Returns `true` if the next packet is affected. Probability 0 consumes no random number.
    fn next(&mut self, wanted: NetemProbability, rng: &mut ChaCha8Rng) -> bool {
        self.0 = wanted.share != 0 && wanted.after(self.0) >= rng.next_u32();
        self.0
    }
}
