//! Judges a claim about every trial by counting the trials that violate it.

use super::expectation_text::values_in_words;
use super::judgement::{JudgedPoint, Verdict, VerdictWithEvidence};
use crate::kind_traits::TrialRecord;
use crate::metric_validity::{Flaw, OverloadSymptom};
use crate::plan::{Claim, ExpectedResult};
use crate::plural::counted;
use crate::report::results::RunResults;
use crate::report::trial_counts::TrialCounts;
use crate::run::MetricDescription;

/// Maximum number of violating trials that a verdict names.
const MAX_NAMED: usize = 8;

#[derive(Default)]
struct ViolationTally {
    /// The value, difference or ratio of each trial that could be checked.
    values: Vec<f64>,
    violations: Vec<String>,
    trials: TrialCounts,
}

impl ViolationTally {
    /// One violation refutes an invariant, but confirming it takes every planned trial.
    fn verdict(&self) -> Verdict {
        if !self.violations.is_empty() {
            Verdict::NotHeld
        } else if self.trials.is_complete() && !self.values.is_empty() {
            Verdict::Held
        } else {
            Verdict::Unclear
        }
    }

    fn text(&self) -> String {
        let count = self.violations.len();
        let mut text = format!(
            "{} in {}",
            counted(count, "violation"),
            counted(self.values.len(), "trial")
        );
        if count > 0 {
            text = format!(
                "{text}: {}",
                self.violations[..count.min(MAX_NAMED)].join(", ")
            );
        }
        if count > MAX_NAMED {
            text = format!("{text} and {} more", count - MAX_NAMED);
        }
        if !self.trials.is_complete() {
            text = format!("{text}; {}", self.trials);
        }
        self.trials.with_exclusions(text)
    }
}

/// Judges an invariant at the selected sweep points.
pub(super) fn judge(
    claim: &Claim,
    metric: &MetricDescription,
    results: &RunResults,
    selected: &[usize],
) -> VerdictWithEvidence {
    let checker = InvariantChecker {
        claim,
        metric,
        results,
        key: &claim.metric_key(&metric.name),
    };
    // A sweep point that repeats the plan as written has the same trials.
    let twin = results
        .metadata
        .metadata
        .twin()
        .filter(|_| selected.contains(&0));
    let mut total = ViolationTally::default();
    let mut points = Vec::new();
    for point in selected {
        let at = values_in_words(&results.description.points[*point].varied);
        let Some(tally) = checker.tally(*point) else {
            let seen = format!("the claim's strategy or topology is missing at {at}");
            return VerdictWithEvidence::new(Verdict::Unclear, seen);
        };
        let mean = tally.values.iter().sum::<f64>() / tally.values.len() as f64;
        points.push(JudgedPoint {
            at,
            verdict: tally.verdict(),
            value: mean.is_finite().then_some(mean),
            interval: None,
            reversed: !tally.violations.is_empty(),
        });
        if Some(*point) != twin {
            total.values.extend(tally.values);
            total.violations.extend(tally.violations);
            total.trials = total.trials + tally.trials;
        }
    }
    let seen = match checker.observed(&total.values) {
        Some(values) => format!("{values}; {}", total.text()),
        None => total.text(),
    };
    VerdictWithEvidence {
        trials: total.trials,
        points,
        ..VerdictWithEvidence::new(total.verdict(), seen)
    }
}

struct InvariantChecker<'a> {
    claim: &'a Claim,
    metric: &'a MetricDescription,
    results: &'a RunResults<'a>,
    /// The metric's key in trial records.
    key: &'a str,
}

impl<'a> InvariantChecker<'a> {
    /// Returns the strategies, and the bounds of their value, difference or ratio.
    fn condition(&self) -> Option<(Vec<&'a String>, (f64, f64))> {
        let (low, high) = self.claim.margin.unwrap_or((0.0, f64::INFINITY));
        let low = low.max(f64::MIN_POSITIVE);
        match &self.claim.expectation {
            ExpectedResult::Between { of, bounds, .. } => Some((vec![of], *bounds)),
            ExpectedResult::Ratio {
                of, over, bounds, ..
            } => Some((vec![of, over], *bounds)),
            ExpectedResult::Above { of, than, .. } => Some((vec![of, than], (low, high))),
            ExpectedResult::Below { of, than, .. } => Some((vec![of, than], (-high, -low))),
            _ => None,
        }
    }

    fn tally(&self, point: usize) -> Option<ViolationTally> {
        let (names, (low, high)) = self.condition()?;
        let description = &self.results.description.points[point];
        let topology = match &self.claim.topology {
            Some(name) => Some(description.topology(name)?),
            None => None,
        };
        let mut tally = ViolationTally::default();
        let mut sides: Vec<Vec<&TrialRecord>> = Vec::new();
        for name in names {
            let strategy = description.strategy(name)?;
            tally.trials = tally.trials + self.results.counts(point, strategy, self.key, topology);
            let records = self.results.records_for(point, strategy);
            sides.push(
                records
                    .filter(|record| topology.is_none_or(|index| record.topology == index))
                    .collect(),
            );
        }
        let mut invalid = 0;
        for record in &sides[0] {
            let paired: Vec<&TrialRecord> = sides
                .iter()
                .filter_map(|side| {
                    let index = side.binary_search_by_key(&record.place(), |other| other.place());
                    Some(side[index.ok()?])
                })
                .collect();
            let values: Vec<f64> = paired
                .iter()
                .filter_map(|trial| self.value(trial))
                .collect();
            let value = match (&values[..], &self.claim.expectation) {
                ([value], ExpectedResult::Between { .. }) => *value,
                ([first, second], ExpectedResult::Ratio { .. }) => first / second,
                ([first, second], _) => first - second,
                // The counts have the trials that are missing or empty.
                _ => continue,
            };
            let is_kept = (low..=high).contains(&value);
            let flaw = paired
                .iter()
                .find_map(|trial| self.results.flaw_of(trial, self.key))
                .or_else(|| self.stall(&paired, value, (low, high)).filter(|_| !is_kept));
            if value.is_nan() {
                tally.trials.empty += 1;
            } else if let Some(flaw) = flaw.filter(|flaw| !(is_kept && flaw.is_overload())) {
                // A trial that keeps the invariant despite a stall is evidence; this one is not.
                tally.trials.flaw.get_or_insert(flaw);
                invalid += 1;
            } else {
                tally.values.push(value);
                if !is_kept {
                    tally.violations.push(self.violation(record, &values));
                }
            }
        }
        tally.trials.invalid = tally.trials.invalid.max(invalid);
        Some(tally)
    }

    /// Returns a trial's value. One that is absent for a reason, such as saturation, is infinite.
    fn value(&self, record: &TrialRecord) -> Option<f64> {
        let value = *record.metrics.get(self.key)?;
        value.or_else(|| self.absence(record).map(|_| f64::INFINITY))
    }

    fn absence(&self, record: &TrialRecord) -> Option<&'static str> {
        let parameters = &self.results.description.points[record.point].report_parameters;
        parameters.sections().validity(self.key).absence
    }

    /// Returns a flaw if late requests could have moved a single trial's value out of its bounds.
    fn stall(&self, trials: &[&TrialRecord], value: f64, (low, high): (f64, f64)) -> Option<Flaw> {
        let [trial] = trials else {
            return None;
        };
        let biases = self.results.metadata.biases.get(&trial.trial_id())?;
        let corrected = value + biases.stall_correction(self.metric);
        (low <= value.max(corrected) && value.min(corrected) <= high)
            .then(|| Flaw::late_requests(biases.share(OverloadSymptom::LateRequests)))
    }

    /// Formats the range of the values, differences or ratios, if there are any.
    fn observed(&self, values: &[f64]) -> Option<String> {
        let low = self.format(values.iter().copied().reduce(f64::min)?);
        let high = self.format(values.iter().copied().reduce(f64::max)?);
        let range = if low == high {
            format!("always {low}")
        } else {
            format!("from {low} to {high}")
        };
        Some(match self.claim.expectation {
            ExpectedResult::Between { .. } => range,
            ExpectedResult::Ratio { .. } => format!("ratio {range}"),
            _ => format!("difference {range}"),
        })
    }

    fn format(&self, value: f64) -> String {
        match self.claim.expectation {
            _ if value.is_infinite() && value < 0.0 => "−∞".to_owned(),
            _ if value.is_infinite() => "∞".to_owned(),
            ExpectedResult::Between { .. } => self.metric.value(value),
            ExpectedResult::Ratio { .. } => format!("{value:.2}"),
            _ => self.metric.difference_with(value, None),
        }
    }

    fn violation(&self, record: &TrialRecord, values: &[f64]) -> String {
        let texts: Vec<String> = values
            .iter()
            .map(|value| match self.absence(record) {
                Some(reason) if value.is_infinite() => reason.to_owned(),
                _ => self.metric.value(*value),
            })
            .collect();
        format!("{} ({})", record.trial_id(), texts.join(" and "))
    }
}
