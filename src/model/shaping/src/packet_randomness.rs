//! Random per-packet decisions, shared by the delay line and the simulator.

use std::sync::Arc;

use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::{Jitter, LossChain, NetemOptions, NetemProbability, TABLE_SCALE};
use longhaul_core::units::Span;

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
    /// Jitter table, cached to avoid a lookup per packet. `None` without jitter.
    jitter_table: Option<Arc<[i16]>>,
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

/// A source of random numbers that are correlated with their predecessor.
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
            jitter_table: (netem.jitter > Span::ZERO).then(|| netem.distribution.table()),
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
        self.jitter_table = (netem.jitter > Span::ZERO).then(|| netem.distribution.table());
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

    /// Returns the delay of the next packet in nanoseconds. It can be negative if the jitter is
    /// large.
    pub fn delays(&mut self, netem: &NetemOptions) -> i64 {
        let mean = i64::try_from(netem.delay.as_nanos()).unwrap_or(i64::MAX);
        mean.saturating_add(self.strays(netem))
    }

    /// Returns the deviation of the next packet's delay from the mean, in nanoseconds.
    pub fn strays(&mut self, netem: &NetemOptions) -> i64 {
        match &self.jitter_table {
            Some(table) => offset(table, netem.jitter, self.jitter.draw(&mut self.rng)),
            None => 0,
        }
    }

    /// Returns the next packet's random number for [`Jitter::offset`].
    pub fn draw_jitter(&mut self) -> u32 {
        self.jitter.draw(&mut self.rng)
    }
}

impl Jitter {
    /// Returns the deviation from the mean delay, in nanoseconds, for a random number.
    pub fn offset(&self, draw: u32) -> i64 {
        offset(&self.distribution.table(), self.span, draw)
    }
}

fn offset(table: &[i16], jitter: Span, draw: u32) -> i64 {
    let jitter = i64::try_from(jitter.as_nanos()).unwrap_or(i64::MAX);
    jitter.saturating_mul(table[draw as usize % table.len()].into()) / i64::from(TABLE_SCALE)
}

impl CorrelatedRandom {
    fn new(rng: &mut ChaCha8Rng, correlation: u32) -> Self {
        Self {
            correlation,
            last: rng.next_u32(),
        }
    }

    /// Returns a weighted mean of the previous draw and a fresh random number.
    #[allow(clippy::cast_possible_truncation)] // a weighted mean of two numbers of 32 bits
    fn draw(&mut self, rng: &mut ChaCha8Rng) -> u32 {
        let fresh = u64::from(rng.next_u32());
        if self.correlation == 0 {
            return fresh as u32;
        }
        let weight = u128::from(self.correlation) + 1;
        let mixed = u128::from(fresh) * ((1 << 32) - weight) + u128::from(self.last) * weight;
        self.last = (mixed >> 32) as u32;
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
