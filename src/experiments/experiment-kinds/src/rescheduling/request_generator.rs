//! [`RequestGenerator`]: generates send times and request kinds, identically in simulation and on
//! testbeds.

use std::collections::BTreeMap;

use rand_chacha::ChaCha8Rng;

use longhaul_core::units::Moment;
use longhaul_sim::{RandomStreams, unit_interval};

use super::{Load, RequestSource, ReschedulingScenario};

/// An iterator over the send time and kind of each request.
#[derive(Debug)]
pub(super) struct RequestGenerator<'a> {
    load: &'a Load,
    /// The kinds of each operation that has variants, and their shares.
    variants: BTreeMap<usize, (Vec<usize>, Vec<f64>)>,
    /// The next send time, or the next index in the trace.
    next: GeneratorState,
    end: Moment,
    arrivals: ChaCha8Rng,
    kinds: ChaCha8Rng,
}

#[derive(Debug)]
enum GeneratorState {
    Drawn(Moment),
    Traced(usize),
}

impl<'a> RequestGenerator<'a> {
    /// Creates the iterator for a trial with these random streams.
    pub(super) fn new(plan: &'a ReschedulingScenario, streams: RandomStreams) -> Self {
        let load = &plan.load;
        let mut arrivals = streams.stream("client", 0);
        let next = match &load.source {
            RequestSource::Drawn(profile) => {
                GeneratorState::Drawn(profile.first(Moment::START, &mut arrivals))
            }
            RequestSource::Traced { .. } => GeneratorState::Traced(0),
        };
        let mut variants = BTreeMap::new();
        for (index, kind) in plan.application.requests.iter().enumerate() {
            if let Some(first) = kind.variant_of {
                let alone = || (vec![first], vec![load.mix[first]]);
                variants
                    .entry(first)
                    .or_insert_with(alone)
                    .extend([(index, load.mix[index])]);
            }
        }
        Self {
            load,
            variants,
            next,
            end: Moment::START + plan.duration,
            arrivals,
            kinds: streams.stream("kind", 0),
        }
    }

    /// Returns the next send time, and the request kind if the trace gives one.
    fn departure(&mut self) -> Option<(Moment, Option<usize>)> {
        match (&mut self.next, &self.load.source) {
            (GeneratorState::Drawn(next), RequestSource::Drawn(profile)) => {
                let at = *next;
                *next = profile.next(at, &mut self.arrivals);
                Some((at, None))
            }
            (GeneratorState::Traced(next), RequestSource::Traced { trace, .. }) => {
                let request = trace.slots().get(*next)?;
                *next += 1;
                Some((request.at, request.request.map(|kind| kind as usize)))
            }
            _ => None,
        }
    }
}

impl Iterator for RequestGenerator<'_> {
    type Item = (Moment, usize);

    fn next(&mut self) -> Option<Self::Item> {
        let (at, kind) = self.departure()?;
        let kind = match kind.map(|kind| (kind, self.variants.get(&kind))) {
            None => drawn(&self.load.mix, unit_interval(&mut self.kinds)),
            Some((kind, None)) => kind,
            Some((_, Some((kinds, shares)))) => {
                let sum: f64 = shares.iter().sum();
                kinds[drawn(shares, sum * unit_interval(&mut self.kinds))]
            }
        };
        (at < self.end).then_some((at, kind))
    }
}

/// Makes a weighted choice: returns the index at which the cumulative sum of `shares` passes `at`,
/// a number from 0 to 1.
pub(super) fn drawn(shares: &[f64], at: f64) -> usize {
    let mut sum = 0.0;
    let found = shares.iter().position(|share| {
        sum += share;
        at < sum
    });
    // If rounding leaves a remainder, use the last non-zero share.
    found.unwrap_or_else(|| shares.iter().rposition(|share| *share > 0.0).unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn weighted_choice_uses_cumulative_weights() {
        let shares = [0.25, 0.0, 0.75, 0.0];
        assert_eq!(
            [0.0, 0.249, 0.25, 0.999, 1.0].map(|at| drawn(&shares, at)),
            [0, 0, 2, 2, 2]
        );
    }
}
