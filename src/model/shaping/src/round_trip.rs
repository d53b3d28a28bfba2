//! Merges both directions of a path into one impairment, for traffic that can only be captured in
//! one direction.

use super::{CorrelatedProbability, Impairment, Jitter, LossModel};
use longhaul_core::units::{Delay, Probability, Span};

impl Impairment {
    /// Merges the delay, jitter and random loss of the `opposite` direction into this one,
    /// preserving the mean, variance and delivery probability of a round trip. Returns the merged
    /// impairment, and the part of `opposite` that could not be merged.
    #[must_use]
    pub fn absorb(self, opposite: Self) -> (Self, Self) {
        let mut both = Self {
            delay: Delay::from_nanos(self.delay.as_nanos() + opposite.delay.as_nanos()),
            jitter: combined_jitter(self.jitter.clone(), opposite.jitter.clone()),
            keep_order: (self.keep_order).or(opposite.keep_order.filter(|keeps| !keeps)),
            ..self
        };
        let mut rest = Self {
            delay: Delay::ZERO,
            jitter: Jitter::default(),
            // Without a delay no packet can overtake another.
            reorder: None,
            keep_order: None,
            ..opposite
        };
        if let Some(loss) = combined_loss(self.loss, opposite.loss) {
            both.loss = loss;
            both.whole_segments |= rest.hits_whole_segments() && !both.per_packet;
            rest.loss = LossModel::None;
        }
        if !rest.has_memory() {
            rest.seed = None;
            rest.stream = 0;
        }
        (both, rest)
    }
}

fn combined_jitter(a: Jitter, b: Jitter) -> Jitter {
    let span = a.span.as_millis_f64().hypot(b.span.as_millis_f64());
    Jitter {
        span: Span::from_millis_f64(span).unwrap_or(a.span),
        ..if a.span >= b.span { a } else { b }
    }
}

/// Combines two losses. Returns `None` if both are set and either is bursty.
fn combined_loss(a: LossModel, b: LossModel) -> Option<LossModel> {
    match (a, b) {
        (loss, LossModel::None) | (LossModel::None, loss) => Some(loss),
        (LossModel::Random(a), LossModel::Random(b)) => {
            let [a, b] = [a, b]
                .map(|probability| u64::from(probability.probability.complement().billionths()));
            let arriving = u32::try_from(a * b / u64::from(Probability::ONE.billionths())).ok()?;
            Some(LossModel::Random(CorrelatedProbability::new(
                Probability::from_billionths(arriving)?.complement(),
            )))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn path(delay_ms: u64, jitter_ms: u64, loss: &str) -> Impairment {
        let mut path = Impairment::delay(Delay::from_millis(delay_ms));
        path.jitter.span = Span::from_millis(jitter_ms);
        path.loss = loss.parse::<Probability>().unwrap().into();
        path
    }

    #[test]
    fn delays_variances_and_losses_add_up() {
        let (both, rest) = path(40, 3, "10%").absorb(path(30, 4, "50%"));
        assert_eq!(both, path(70, 5, "55%"));
        assert!(rest.is_nothing());
    }

    #[test]
    fn rate_is_not_merged_across_directions() {
        let mut opposite = path(30, 0, "0%");
        opposite.rate = Some("1mbit".parse().unwrap());
        let (both, rest) = path(40, 0, "0%").absorb(opposite.clone());
        assert_eq!((both.rate, rest.rate), (None, opposite.rate));
    }
}
