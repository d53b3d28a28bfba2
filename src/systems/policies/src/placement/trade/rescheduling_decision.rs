//! Asks a policy for a new placement of running services, for simulations and clusters alike.

use crate::placement::response_time::{Prediction, Predictor};
use crate::placement::{Cost, Evaluator, Placement, Placer, Problem, TimeUp, start};

#[derive(Debug, Clone, PartialEq)]
pub struct ReschedulingDecision {
    /// The placement that the policy proposes.
    pub placement: Placement,
    /// The traffic cost of the current placement.
    pub before: Cost,
    /// The traffic cost of the proposed placement.
    pub after: Cost,
    /// The predictions for both placements, if the policy minimises the response time.
    pub times: Option<[Prediction; 2]>,
}

impl ReschedulingDecision {
    /// Returns `true` if the policy's objective falls by at least the share `least_gain`, or if
    /// that is 0.
    pub fn is_worth(&self, least_gain: f64) -> bool {
        let costs = [self.before, self.after].map(Cost::as_kb_ms);
        let [before, after] = self
            .times
            .map_or(costs, |times| times.map(Prediction::score));
        least_gain <= 0.0 || (after < before && before - after >= least_gain * before)
    }
}

pub fn decide(
    problem: &Problem,
    placer: &mut dyn Placer,
    time_up: TimeUp<'_>,
) -> ReschedulingDecision {
    let placement = placer.place(problem, time_up).placement;
    let current = start(problem);
    let predictor = Predictor::new(problem).filter(|_| placer.minimises_time(problem));
    ReschedulingDecision {
        times: predictor
            .map(|mut predictor| [&current, &placement].map(|it| predictor.predict(it))),
        before: Evaluator::new(problem, current).valuation().traffic,
        after: Evaluator::new(problem, placement.clone())
            .valuation()
            .traffic,
        placement,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gain_must_reach_the_least_share() {
        for (before, after, is_worth) in
            [(100.0, 90.0, true), (100.0, 91.0, false), (0.0, 0.0, false)]
        {
            let decision = ReschedulingDecision {
                placement: Placement::new(Vec::new()),
                before: Cost::from_kb_ms(before),
                after: Cost::from_kb_ms(after),
                times: None,
            };
            assert_eq!(decision.is_worth(0.1), is_worth, "{before} {after}");
            assert!(decision.is_worth(0.0));
        }
    }
}
