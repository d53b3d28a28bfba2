//! Simulated annealing with precomputed costs per service and node, so that a trial takes constant
//! time however many services communicate.
//!
//! Most trials move a service to or near the node of a service it communicates with. If that node
//! is full, the service swaps with one there. Several trials are drawn and looked up before any is
//! decided, so that the CPU can overlap the memory accesses. Promising ones are then rechecked
//! against the current state.
//!
//! On full nodes nearly all trials are swaps, and most promising ones fail for lack of capacity.
//! Swap partners are therefore chosen among the services that fit.

use std::sync::LazyLock;

use super::cost_table::CostTable;
use super::node_data::CHOICES;
use crate::placement::TimeUp;
use crate::placement::search::anneal::CoolingSchedule;
use crate::placement::search::delay_table::FastRng;

/// Number of trials between temperature updates and deadline checks. `DRAW_CHUNK` is the number of
/// trials drawn at once.
const BATCH: u64 = 512;
const DRAW_CHUNK: usize = 16;

/// Number of services on the target node that are considered as swap partners.
const PARTNERS: usize = 16;
/// Margin above the acceptance threshold, as a multiple of the temperature. If moving a service
/// costs more than that, no swap partner is searched for.
const SWAP_MARGIN: f32 = 4.0;

/// Number of entries in the table of Metropolis acceptance thresholds. It is small to save CPU
/// cache.
const STEPS: u16 = 1024;

/// Number of random bits that select a peer or a node.
const PEER_BITS: u32 = 14;

/// Quantiles of the exponential distribution, at the midpoints of [`STEPS`] equal intervals.
#[allow(clippy::cast_possible_truncation)] // Seven digits are enough.
static LOGARITHMS: LazyLock<Vec<f32>> = LazyLock::new(|| {
    (0..STEPS)
        .map(|step| -libm::log((f64::from(step) + 0.5) / f64::from(STEPS)) as f32)
        .collect()
});

/// Maps the lowest bits of `word` to an exponential variate with mean 1. Used as a Metropolis
/// threshold and as a waiting time.
#[allow(clippy::cast_possible_truncation)] // Few bits.
pub(super) fn tolerance(word: u64) -> f32 {
    LOGARITHMS[word as usize & (STEPS as usize - 1)]
}

/// A candidate move or swap, with the largest cost increase at which it is accepted.
#[derive(Debug, Clone, Copy, Default)]
struct CandidateMove {
    service: u32,
    to: u32,
    partner: Option<u32>,
    threshold: f32,
}

/// The random bits of one trial. Each decision uses separate bits, except the choice of swap
/// partner, which uses all of them.
struct RandomBits(u64);

impl RandomBits {
    fn service(&self, active: &[u32]) -> u32 {
        active[(((self.0 >> 32) * active.len() as u64) >> 32) as usize]
    }

    #[allow(clippy::cast_possible_truncation)] // Few bits.
    fn bits(&self, from: u32, count: u32) -> usize {
        (self.0 >> from) as usize & ((1 << count) - 1)
    }

    fn tolerance(&self) -> f32 {
        tolerance(self.0)
    }

    /// Returns `true` if the target is a uniformly random node, which happens one time in 16.
    fn anywhere(&self) -> bool {
        self.bits(10, 4) == 0
    }

    fn choice(&self) -> usize {
        self.bits(14, CHOICES.ilog2())
    }

    /// Returns a number below 2^[`PEER_BITS`] that selects one of the service's neighbours in the
    /// traffic graph.
    fn peer(&self) -> usize {
        self.bits(18, PEER_BITS)
    }

    /// Returns a number below 2^32 that selects a swap partner.
    fn partner(&self) -> u64 {
        self.0.wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 32
    }
}

impl CostTable<'_> {
    /// Anneals until the cooling schedule ends or time is up. Returns the number of trials and the
    /// best placement seen, and leaves the final placement in `self`.
    pub(super) fn anneal(
        &mut self,
        schedule: CoolingSchedule,
        rng: &mut FastRng,
        time_up: TimeUp<'_>,
    ) -> (u64, Vec<u32>) {
        let factor = libm::pow(
            schedule.to / schedule.from,
            BATCH as f64 / schedule.trials.max(1) as f64,
        );
        let mut temperature = schedule.from;
        let mut done = 0;
        let mut best = (self.total, self.at.clone());
        while done < schedule.trials && !self.graph.active.is_empty() && !time_up() {
            #[allow(clippy::cast_possible_truncation)] // Seven digits are enough.
            let temperature_f32 = temperature as f32;
            for _ in 0..BATCH
                .min(schedule.trials - done)
                .div_ceil(DRAW_CHUNK as u64)
            {
                let mut trials = [CandidateMove::default(); DRAW_CHUNK];
                let mut count = 0;
                for _ in 0..DRAW_CHUNK {
                    if let Some(candidate) =
                        self.draw_trial(&RandomBits(rng.word()), temperature_f32)
                    {
                        trials[count] = candidate;
                        count += 1;
                    }
                }
                trials[..count]
                    .iter()
                    .for_each(|candidate| self.decide(candidate));
            }
            done += BATCH;
            temperature *= factor;
            if self.total < best.0 {
                best.0 = self.total;
                best.1.copy_from_slice(&self.at);
            }
        }
        (done.min(schedule.trials), best.1)
    }

    /// Converts random bits into a candidate move or swap. Returns `None` if it changes nothing or
    /// its cost increase exceeds the acceptance threshold.
    fn draw_trial(&self, draw: &RandomBits, temperature: f32) -> Option<CandidateMove> {
        let graph = self.graph;
        let nodes = self.nodes;
        let threshold = temperature * draw.tolerance();
        let service = draw.service(&graph.active);
        let home = self.at[service as usize];
        let beside = graph
            .peer(service, draw.peer(), PEER_BITS)
            .map_or(home, |peer| self.at[peer as usize]);
        let near = nodes.beside(beside, beside == home, draw.choice());
        #[allow(clippy::cast_possible_truncation)] // Below the number of nodes.
        let any = ((draw.peer() * nodes.count) >> PEER_BITS) as u32;
        let to = if draw.anywhere() { any } else { near };
        let own_delta = self.cost(service, to) - self.cost(service, home);
        if own_delta > threshold + temperature * SWAP_MARGIN || to == home {
            return None;
        }
        if self.has_room(to, service) {
            return (own_delta <= threshold).then_some(CandidateMove {
                service,
                to,
                partner: None,
                threshold,
            });
        }
        let (partner, partner_delta) = self.partner(service, (home, to), draw.partner());
        (own_delta + partner_delta <= threshold).then_some(CandidateMove {
            service,
            to,
            partner: Some(partner),
            threshold,
        })
    }

    /// Returns the best swap partner among up to [`PARTNERS`] services on `to`, starting at a
    /// random one, and its added cost. The cost is infinite if none fits.
    #[inline(never)] // A loop that needs all registers.
    pub(super) fn partner(&self, service: u32, (home, to): (u32, u32), random: u64) -> (u32, f32) {
        let asked = self.graph.demand(service);
        let there = self.left(to);
        let here = self.left(home);
        let choice = (service, (home, to), random);
        if let ([asked], [there], [here]) = (asked, there, here) {
            let fitting = asked.saturating_sub(*there)..=asked.saturating_add(*here);
            let demands = self.graph.demands();
            self.cheapest(choice, |other| fitting.contains(&demands[other as usize]))
        } else {
            self.cheapest(choice, |other| {
                self.has_room_for(to, service, other) && self.has_room_for(home, other, service)
            })
        }
    }

    /// Finds the service on `to` that fits on `home` and costs least there.
    #[inline]
    fn cheapest(
        &self,
        (service, (home, to), random): (u32, (u32, u32), u64),
        fits: impl Fn(u32) -> bool,
    ) -> (u32, f32) {
        let (before, after) = self.members(to, random);
        // Search only half of the members, or the same best one would always be chosen.
        let count = PARTNERS.min((before.len() + after.len()).div_ceil(2));
        let after = &after[..after.len().min(count)];
        let before = &before[..before.len().min(count - after.len())];
        let mut best = (service, f32::INFINITY);
        for others in [after, before] {
            for other in others {
                // Look up the cost even if the service does not fit, which is faster than a
                // mispredicted branch.
                let delta = self.cost(*other, home) - self.cost(*other, to);
                let delta = if fits(*other) { delta } else { f32::INFINITY };
                best = if delta < best.1 {
                    (*other, delta)
                } else {
                    best
                };
            }
        }
        best
    }

    /// Applies a candidate move or swap if it is still feasible and its cost increase is still
    /// within the acceptance threshold.
    fn decide(&mut self, candidate: &CandidateMove) {
        let CandidateMove {
            service,
            to,
            partner,
            threshold,
        } = *candidate;
        let home = self.at[service as usize];
        let mut delta = self.cost(service, to) - self.cost(service, home);
        if home == to {
            return;
        }
        let Some(partner) = partner else {
            if delta <= threshold && self.has_room(to, service) {
                self.shift(service, to);
            }
            return;
        };
        if self.at[partner as usize] != to
            || !self.has_room_for(to, service, partner)
            || !self.has_room_for(home, partner, service)
        {
            return;
        }
        delta += self.cost(partner, home) - self.cost(partner, to);
        if let Some(link) = self
            .graph
            .links(service)
            .iter()
            .find(|link| link.peer == partner)
        {
            // Each row assumed that the other service stays where it is. In a swap, the link
            // between the two is only reversed, so correct for that.
            delta += (link.there + link.back) * self.nodes.round_trip(home, to);
        }
        if delta <= threshold {
            self.shift(service, to);
            self.shift(partner, home);
        }
    }
}
