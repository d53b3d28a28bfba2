//! Judges claims against a run. A claim holds only if the whole confidence interval is within the
//! claimed bounds.

mod combine_sweep_points;
mod compare;
mod expectation_text;

use std::collections::BTreeSet;

use serde::Serialize;

use crate::plan::{Claim, ClaimSource, MAX_REPETITIONS, SweepPointSelection};
use crate::run::MetricDescription;
use crate::trial_outcome::limits;
use longhaul_report::statistics::{DistributionAssumption, IntervalMethod, MIN_TOPOLOGIES};

use self::combine_sweep_points::{at_best_point, over_points};
use self::compare::compare;
use self::expectation_text::{expected, values_in_words};
use super::results::RunResults;
use super::trial_counts::TrialCounts;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Verdict {
    /// The whole 95 % confidence interval is within the claimed bounds.
    Held,
    /// The whole confidence interval is on the better side of the claimed figure.
    Exceeded,
    /// The whole confidence interval is outside the claimed bounds.
    NotHeld,
    /// The claim held at one sweep point but not at another.
    Depends,
    /// The confidence interval straddles a bound, there is none, or trials gave no value.
    #[default]
    Unclear,
    /// The plan marks the claim as not testable here.
    NotTestable,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize)]
#[non_exhaustive]
pub struct JudgedClaim {
    /// Short name of the claim.
    pub id: Option<String>,
    /// The publication and the location in it, as text.
    pub source: Option<String>,
    pub says: String,
    /// How this experiment differs from the published one.
    pub deviation: Option<String>,
    pub expected: String,
    /// The observed value as text, with the sample size.
    pub seen: String,
    pub verdict: Verdict,
    /// The conditions under which the verdict's risk is at most 5 %.
    pub assumes: BTreeSet<DistributionAssumption>,
    /// Advice on how to decide an unclear claim.
    pub needs: Option<String>,
    /// The trials of each side of the claim, summed over the judged sweep points.
    pub trials: TrialCounts,
    /// Formulas and constants that the experimenter chose.
    pub ours: Vec<String>,
}

impl JudgedClaim {
    /// Returns the observed value with the assumptions and advice, for a table cell.
    pub(crate) fn evidence(&self) -> String {
        let mut parts = vec![self.seen.clone()];
        parts.extend(
            self.assumes
                .iter()
                .map(|assumption| format!("assumes {}", assumption.name())),
        );
        parts.extend(self.needs.iter().map(|needs| format!("needs {needs}")));
        parts.join("; ")
    }
}

/// Returns a sentence for each assumption that the verdicts make.
pub(crate) fn explain_assumptions<'a>(
    judged: impl IntoIterator<Item = &'a JudgedClaim>,
) -> Vec<String> {
    let all: BTreeSet<_> = judged
        .into_iter()
        .flat_map(|claim| &claim.assumes)
        .collect();
    all.into_iter()
        .map(|assumption| format!("“Assumes {}”: {}.", assumption.name(), assumption.meaning()))
        .collect()
}

/// A verdict on a claim and what it is based on.
#[derive(Debug, Clone, Default, PartialEq)]
struct VerdictWithEvidence {
    verdict: Verdict,
    seen: String,
    /// `Some(true)` if the value is above its bounds, and `Some(false)` if it is below them.
    is_above: Option<bool>,
    assumes: BTreeSet<DistributionAssumption>,
    trials: TrialCounts,
}

impl VerdictWithEvidence {
    fn new(verdict: Verdict, seen: impl Into<String>) -> Self {
        let seen = seen.into();
        Self {
            verdict,
            seen,
            ..Self::default()
        }
    }

    fn assuming(mut self, assumptions: impl IntoIterator<Item = DistributionAssumption>) -> Self {
        self.assumes.extend(assumptions);
        self
    }

    /// Records whether a value that refutes the claim lies above or below the claimed bounds.
    fn with_side(self, value: f64, (_, high): (f64, f64)) -> Self {
        Self {
            is_above: (self.verdict == Verdict::NotHeld).then_some(value > high),
            ..self
        }
    }
}

impl Verdict {
    fn confirms(self) -> bool {
        matches!(self, Self::Held | Self::Exceeded)
    }

    /// Returns the verdict as a short phrase.
    pub fn word(self) -> &'static str {
        match self {
            Self::Held => "held",
            Self::Exceeded => "exceeded",
            Self::NotHeld => "not held",
            Self::Depends => "depends",
            Self::Unclear => "unclear",
            Self::NotTestable => "not testable here",
        }
    }

    pub fn sign(self) -> &'static str {
        match self {
            Self::Held => "✓",
            Self::Exceeded => "↑",
            Self::NotHeld => "✗",
            Self::Depends => "±",
            Self::Unclear => "?",
            Self::NotTestable => "–",
        }
    }
}

/// Judges all claims of a run's plan.
pub fn verdicts(results: &RunResults) -> Vec<JudgedClaim> {
    results
        .description
        .claims
        .iter()
        .map(|claim| {
            let judged = judge(claim, results);
            JudgedClaim {
                needs: needs(claim, &judged, results),
                ..judged
            }
        })
        .collect()
}

pub(super) fn judge(claim: &Claim, results: &RunResults) -> JudgedClaim {
    let name = claim.expectation.metric();
    let metric = name.and_then(|name| results.metric(name));
    let (expected, finding) = match (name, metric) {
        (None, _) => {
            let reason = claim.expectation.reason().unwrap_or_default();
            let expected = "cannot be tested here".to_owned();
            (
                expected,
                VerdictWithEvidence::new(Verdict::NotTestable, reason),
            )
        }
        (Some(_), Some(metric)) => (
            expected(claim, metric),
            find(claim, metric, results, method(claim, metric, results)),
        ),
        (Some(name), None) => {
            let seen = format!("this run has no metric {name}");
            (
                String::new(),
                VerdictWithEvidence::new(Verdict::Unclear, seen),
            )
        }
    };
    JudgedClaim {
        id: claim.id.clone(),
        source: claim.source.as_ref().map(source_in_words),
        says: claim.says.clone(),
        deviation: claim.deviation.clone(),
        expected,
        seen: finding.seen,
        verdict: finding.verdict,
        assumes: finding.assumes,
        needs: None,
        trials: finding.trials,
        ours: claim.ours.clone(),
    }
}

fn source_in_words(source: &ClaimSource) -> String {
    let place = source.place.iter().map(String::as_str);
    std::iter::once(source.paper.as_str())
        .chain(place)
        .collect::<Vec<_>>()
        .join(", ")
}

pub(super) fn method(
    claim: &Claim,
    metric: &MetricDescription,
    results: &RunResults,
) -> IntervalMethod {
    IntervalMethod::new(
        limits(&metric.name, metric.unit),
        claim.assume,
        results.conditions.outline.look,
    )
}

/// Estimates the sample that would decide an unclear claim, if further trials were like these.
fn needs(claim: &Claim, judged: &JudgedClaim, results: &RunResults) -> Option<String> {
    if judged.verdict != Verdict::Unclear {
        return None;
    }
    if judged.trials.failed + judged.trials.retried > 0 {
        return Some("a run in which no trial fails".to_owned());
    }
    if !judged.trials.is_complete() {
        return Some("a value from every trial".to_owned());
    }
    let metric = results.metric(claim.expectation.metric()?)?;
    let method = method(claim, metric, results);
    let decides = |method| find(claim, metric, results, method).verdict != Verdict::Unclear;
    let topologies = if claim.topology.is_some() {
        1
    } else {
        results.written().topologies.len()
    };
    let (present, unit) = match results.description.repetitions as usize {
        _ if topologies >= MIN_TOPOLOGIES => (topologies, "topologies"),
        1 if topologies == 1 => return Some("more than one repetition".to_owned()),
        repetitions => (repetitions, "repetitions"),
    };
    let sizes: Vec<usize> = (present + 1..=MAX_REPETITIONS as usize).collect();
    let first = sizes.partition_point(|size| {
        !decides(IntervalMethod {
            weight: *size as f64 / present as f64,
            ..method
        })
    });
    let sample = match sizes.get(first) {
        Some(size) => format!("about {size} {unit}"),
        None => format!(
            "different bounds, because even {MAX_REPETITIONS} {unit} would not decide the claim"
        ),
    };
    let stated = [
        (DistributionAssumption::Deterministic, "deterministic"),
        (DistributionAssumption::Normal, "normal"),
    ]
    .into_iter()
    .find(|(assumption, _)| {
        decides(IntervalMethod {
            assume: Some(*assumption),
            ..method
        })
    });
    Some(match stated {
        Some((_, name)) => format!("{sample}, or `assume: {name}` if that is known to hold"),
        None => sample,
    })
}

/// Judges a claim at the sweep points that it applies to.
fn find(
    claim: &Claim,
    metric: &MetricDescription,
    results: &RunResults,
    method: IntervalMethod,
) -> VerdictWithEvidence {
    let points = &results.description.points;
    let selected: Vec<usize> = (0..points.len())
        .filter(|point| match &claim.at {
            _ if claim.expectation.is_crossing() => *point == 0,
            None | Some(SweepPointSelection::Everywhere) => true,
            Some(SweepPointSelection::With(values)) => values
                .iter()
                .all(|value| points[*point].varied.contains(value)),
        })
        .collect();
    let all = claim.at.is_some();
    let combine = |first: IntervalMethod, others: IntervalMethod| {
        let mut judged = Vec::new();
        let mut assumes = BTreeSet::new();
        let mut trials = TrialCounts::default();
        for point in &selected {
            let method = if judged.is_empty() { first } else { others };
            let finding = compare(claim, metric, results, *point, method);
            if finding.verdict != Verdict::Unclear {
                assumes.extend(&finding.assumes);
            }
            trials = trials + finding.trials;
            judged.push((values_in_words(&points[*point].varied), finding));
        }
        let finding = if claim.up_to {
            at_best_point(&judged)
        } else {
            over_points(judged, all)
        };
        if finding.verdict == Verdict::Unclear {
            assumes.clear();
        }
        VerdictWithEvidence {
            assumes,
            trials,
            ..finding
        }
    };
    // A verdict that any one point can cause divides the risk among them. One that needs all points
    // to agree is wrong only if a particular point is.
    let divided = method.among(selected.len());
    if selected.len() == 1 || !all && !claim.up_to {
        return combine(method, divided);
    }
    let finding = combine(method, method);
    let is_unanimous = if claim.up_to {
        finding.verdict == Verdict::NotHeld
    } else {
        finding.verdict.confirms()
    };
    if is_unanimous || finding.verdict == Verdict::Unclear {
        finding
    } else {
        combine(divided, divided)
    }
}
