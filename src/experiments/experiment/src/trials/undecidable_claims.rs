//! Finds the claims that even the most favourable trials of a plan could not confirm.

use super::resolved_plan::Plan;
use crate::plan::{Claim, ExpectedResult, MAX_REPETITIONS};
use crate::plural::counted;
use crate::trial_outcome::limits;
use longhaul_report::statistics::{IntervalMethod, MIN_TOPOLOGIES, TrialValues};

impl Plan {
    /// Returns a note for each claim that needs more repetitions than the plan has.
    pub fn undecidable_claims(&self) -> Vec<String> {
        let repetitions = counted(self.repetitions as usize, "repetition");
        self.claims
            .iter()
            .filter_map(|claim| {
                let problem = self.sample_problem(claim)?;
                let name = claim.id.as_ref().unwrap_or(&claim.says);
                Some(format!("with {repetitions}, the claim “{name}” {problem}"))
            })
            .collect()
    }

    fn sample_problem(&self, claim: &Claim) -> Option<String> {
        let name = claim.expectation.metric().filter(|_| !claim.invariant)?;
        let point = self.points.first()?;
        let metrics = point.scenario.metrics();
        let metric = metrics.iter().find(|metric| metric.name == name)?;
        let topologies = match claim.topology {
            Some(_) => 1,
            None => point.topologies.len(),
        };
        let samples = sample_size(topologies, self.repetitions);
        if samples < 2 {
            return Some(
                "stays unclear, as one trial gives no interval; use at least 3 repetitions"
                    .to_owned(),
            );
        }
        if claim.assume.is_some() {
            return None;
        }
        let range = limits(name, metric.unit);
        if can_hold(claim, range, samples) {
            return (samples == 2 && self.testbed.is_real_time()).then(|| {
                "will probably stay unclear, as two trials give a very wide interval; use at least 3 repetitions"
                    .to_owned()
            });
        }
        let counts: Vec<u32> = (self.repetitions..=MAX_REPETITIONS).collect();
        let first = counts
            .partition_point(|count| !can_hold(claim, range, sample_size(topologies, *count)));
        let more = counts.get(first).map_or_else(
            || "widen its bounds".to_owned(),
            |count| format!("use at least {count} repetitions"),
        );
        Some(format!(
            "cannot be confirmed by any results; {more}, add `invariant: true` if it is about \
             every trial, or add `assume` if the distribution is known"
        ))
    }
}

/// Returns the size of the largest sample on which a verdict can rest.
fn sample_size(topologies: usize, repetitions: u32) -> usize {
    if topologies >= MIN_TOPOLOGIES {
        topologies.max(repetitions as usize)
    } else {
        topologies * repetitions as usize
    }
}

/// Returns `false` if the interval of the most favourable samples reaches beyond the claim's
/// bounds.
fn can_hold(claim: &Claim, (min, max): (f64, f64), samples: usize) -> bool {
    let method = IntervalMethod {
        weight: samples as f64 / 2.0,
        ..IntervalMethod::new((min, max), None, 0)
    };
    let (interval, (low, high)) = match claim.expectation {
        ExpectedResult::Between {
            bounds: (low, high),
            ..
        } if !claim.up_to && (max.is_finite() || high <= low.max(min)) => {
            let best = if high >= max {
                max
            } else if low <= min {
                min
            } else {
                f64::midpoint(low, high)
            };
            (method.mean(&twice(best)), (low, high))
        }
        // Unbounded values can vary so little that their interval fits any range.
        _ if max.is_infinite() => return true,
        ExpectedResult::Above { .. } | ExpectedResult::Below { .. } => {
            let lead = claim.margin.map_or(0.0, |(low, _)| low.max(0.0));
            let interval = method.difference(&twice(max), &twice(min));
            (interval, (lead, f64::INFINITY))
        }
        ExpectedResult::Ratio {
            bounds: (low, high),
            ..
        } if min >= 0.0 => {
            let interval = method.ratio(&twice(max), &twice(min));
            (interval, (low.max(high.recip()), f64::INFINITY))
        }
        _ => return true,
    };
    interval.is_some_and(|interval| low <= interval.ends.0 && interval.ends.1 <= high)
}

fn twice(value: f64) -> TrialValues {
    TrialValues::new([((0, 0), value), ((0, 1), value)])
}
