//! Removes the moves that could raise the cost, and describes their risks. Performs no I/O.

use longhaul_policies::placement::problem::ServiceIndex;
use longhaul_policies::placement::{Evaluator, Placement};

use super::RangeEstimate;
use super::forecast::{GainForecast, forecast};
use super::placement_model::PlacementModel;

impl GainForecast {
    fn is_safe(&self, tolerance: f64) -> bool {
        self.unbounded.is_empty() && self.gain.low >= -tolerance
    }

    fn is_safer_than(&self, other: &Self, tolerance: f64) -> bool {
        if self.unbounded.len() == other.unbounded.len() {
            self.gain.low > other.gain.low + tolerance
        } else {
            self.unbounded.len() < other.unbounded.len()
        }
    }
}

impl PlacementModel<'_> {
    pub(super) fn forecast(&self, placement: &Placement) -> GainForecast {
        forecast(&self.problem, &self.traffic, placement)
    }

    /// Reverts each move that makes the worst outcome worse, unless it frees capacity for another,
    /// and further moves until the worst outcome is no loss.
    pub(super) fn without_risky_moves(
        &self,
        wanted: Placement,
        current: &Placement,
        tolerance: f64,
    ) -> Placement {
        let mut evaluator = Evaluator::new(&self.problem, wanted);
        loop {
            let mut outlook = self.forecast(evaluator.placement());
            let mut kept = Vec::new();
            let mut has_reverted = false;
            for (service, home) in current.iter() {
                let target = evaluator.node(service);
                if target == home {
                    continue;
                }
                let fits = evaluator.fits(service, home);
                evaluator.apply(service, home);
                let without = self.forecast(evaluator.placement());
                if fits && without.is_safer_than(&outlook, tolerance) {
                    outlook = without;
                    has_reverted = true;
                } else {
                    evaluator.apply(service, target);
                    kept.push((self.adds_risk(service, &outlook), without.gain.low, service));
                }
            }
            if has_reverted {
                continue;
            }
            match kept
                .into_iter()
                .max_by(|a, b| a.0.cmp(&b.0).then(a.1.total_cmp(&b.1)))
            {
                Some((.., service)) if !outlook.is_safe(tolerance) => {
                    evaluator.apply(service, current.node(service));
                }
                _ => return evaluator.into_placement(),
            }
        }
    }

    /// Returns `true` if a service is an end of a link that makes a forecast unsafe.
    fn adds_risk(&self, service: ServiceIndex, outlook: &GainForecast) -> bool {
        outlook
            .losing
            .iter()
            .map(|index| &self.traffic[*index])
            .filter(|link| link.lacks_calls || outlook.unbounded.is_empty())
            .any(|traffic| traffic.callers.contains(&service) || traffic.targets.contains(&service))
    }

    /// Describes the risk that one more move adds to a plan, given the forecasts for both.
    pub(super) fn added_risk(&self, without: &GainForecast, with: &GainForecast) -> Option<String> {
        if let Some(link) = with.unbounded.first() {
            let edge = self.edge_name(*link);
            return Some(format!(
                "the move could add latency to {edge}, whose call count is unknown"
            ));
        }
        let loss = self
            .scale
            .convert(RangeEstimate::exact(without.gain.low - with.gain.low))
            .high;
        (loss > 0.0).then(|| {
            format!(
                "the move could also raise the cost by {}, because the number of calls or the \
                 replicas that receive them are uncertain",
                self.scale.unit.amount(loss)
            )
        })
    }

    fn edge_name(&self, link: usize) -> String {
        format!("{} → {}", self.traffic[link].from, self.traffic[link].to)
    }
}
