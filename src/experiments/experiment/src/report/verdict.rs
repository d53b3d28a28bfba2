//! Judges claims against a run. A claim holds only if the whole confidence interval is within the
//! claimed bounds.

mod combine_sweep_points;
mod combine_topologies;
mod compare;
mod evidence;
mod expectation_text;
mod invariant;
pub(super) mod judgement;
mod occasions;

use std::collections::BTreeSet;

use serde::Serialize;

use crate::plan::{Claim, ClaimSource, ExpectedResult, MAX_REPETITIONS, SweepPointSelection};
use crate::plural::counted;
use crate::run::{MetricDescription, occurrences};
use crate::trial_outcome::{CaveatSubject, limits};
use longhaul_report::statistics::{DistributionAssumption, IntervalMethod, MIN_TOPOLOGIES};

use self::combine_sweep_points::{at_best_point, name_exceptions, over_points};
use self::combine_topologies::{SampleGrowth, over_topologies};
use self::evidence::Evidence;
use self::expectation_text::{expected, values_in_words};
use self::judgement::{JudgedPoint, Verdict, VerdictWithEvidence};
use super::results::RunResults;
use super::trial_counts::TrialCounts;

#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct JudgedClaim {
    /// Short name of the claim.
    pub id: Option<String>,
    /// The publication and the location in it, as text.
    pub source: Option<String>,
    pub says: String,
    /// The result that the source reports.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reported: Option<String>,
    /// How this experiment differs from the published one.
    pub deviation: Option<String>,
    pub expected: String,
    /// The observed value, with the sample size.
    pub seen: Evidence,
    pub verdict: Verdict,
    /// The conditions under which the verdict's risk is at most 5 %.
    pub assumes: BTreeSet<DistributionAssumption>,
    /// The share of all runs in which an outcome can occur that the trials have probably missed, if
    /// that is above 5 %.
    #[serde(rename = "mayMiss")]
    pub may_miss: Option<f64>,
    /// The trials' caveats about the metric.
    #[serde(skip)]
    pub(crate) caution: Option<String>,
    /// The result at each sweep point at which the claim was judged.
    pub points: Vec<JudgedPoint>,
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
        let mut parts = vec![self.seen.to_string()];
        parts.extend(self.conditions());
        parts.join("; ")
    }

    /// Returns the [`evidence`](Self::evidence) with a line for each finding, and one for the
    /// assumptions.
    pub(crate) fn evidence_lines(&self) -> Vec<String> {
        let mut lines = self.seen.lines();
        let mut last = Vec::new();
        if self.assumes.is_empty() {
            last.extend(lines.pop());
        }
        last.extend(self.conditions());
        lines.push(last.join("; "));
        lines
    }

    fn conditions(&self) -> impl Iterator<Item = String> {
        let assumptions = self.assumes.iter();
        assumptions
            .map(|assumption| format!("assumes {}", assumption.name()))
            .chain(self.caution.clone())
            .chain(self.needs.iter().map(|needs| format!("needs {needs}")))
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

/// Judges all claims of a run's plan.
pub fn verdicts(results: &RunResults) -> Vec<JudgedClaim> {
    results
        .description
        .claims
        .iter()
        .map(|claim| {
            let mut judged = judge(claim, results);
            judged.needs = needs(claim, &judged, results);
            occasions::require(claim, results, &mut judged);
            judged
        })
        .collect()
}

pub(super) fn judge(claim: &Claim, results: &RunResults) -> JudgedClaim {
    let name = claim.expectation.metric();
    let metric = name.and_then(|name| results.metric(name));
    let (expected, verdict) = match (name, metric) {
        (None, _) => {
            let reason = claim.expectation.reason().unwrap_or_default();
            let expected = "cannot be tested here".to_owned();
            (
                expected,
                VerdictWithEvidence::new(Verdict::NotTestable, reason),
            )
        }
        (Some(_), Some(metric)) if claim.invariant => (
            expected(claim, metric),
            invariant::judge(claim, metric, results, &selected_points(claim, results)),
        ),
        (Some(_), Some(metric)) => (
            expected(claim, metric),
            find(
                claim,
                metric,
                results,
                method(claim, metric, results),
                SampleGrowth::Repetitions,
            ),
        ),
        (Some(name), None) => {
            let seen = format!("this run has no metric {name}");
            (
                String::new(),
                VerdictWithEvidence::new(Verdict::Unclear, seen),
            )
        }
    };
    let TrialCounts {
        retried, planned, ..
    } = verdict.trials;
    let mut seen = verdict.seen;
    if retried > 0 {
        seen.push_str(&format!(
            "; {retried} of {} succeeded only when run again",
            counted(planned, "trial")
        ));
    }
    let mut assumes = verdict.assumes;
    // A violation of an invariant is a fact, which no further trial can change.
    let is_inferred = match verdict.verdict {
        Verdict::Unclear | Verdict::NotTestable => false,
        Verdict::NotHeld => !claim.invariant,
        _ => true,
    };
    let topologies = topologies(claim, results);
    // From this number on, each topology is one sample, and has its own draw.
    if is_inferred && topologies < MIN_TOPOLOGIES && results.description.has_fixed_draws() {
        assumes.insert(DistributionAssumption::TypicalDraw);
    }
    let may_miss = may_miss(topologies, results.description.repetitions)
        .filter(|_| is_inferred && claim.assume != Some(DistributionAssumption::Deterministic))
        .map(|(share, _)| share);
    let cautions = metric.map_or_else(Vec::new, |metric| metric_caveats(claim, metric, results));
    JudgedClaim {
        may_miss,
        caution: (!cautions.is_empty()).then(|| cautions.join("; ")),
        points: verdict.points,
        id: claim.id.clone(),
        source: claim.source.as_ref().map(source_in_words),
        says: claim.says.clone(),
        reported: claim.reported.clone(),
        deviation: claim.deviation.clone(),
        expected,
        seen,
        verdict: verdict.verdict,
        assumes,
        needs: None,
        trials: verdict.trials,
        ours: claim.ours.clone(),
    }
}

/// Returns the first caveats that the trials of a claim have about its metric.
fn metric_caveats(claim: &Claim, metric: &MetricDescription, results: &RunResults) -> Vec<String> {
    const MAX_CAVEATS: usize = 2;
    let points = selected_points(claim, results);
    let caveats = results
        .records
        .iter()
        .filter(|record| !record.caveats.is_empty() && points.contains(&record.point))
        .filter(|record| {
            let point = &results.description.points[record.point];
            results.is_on(record, claim.topology.as_deref())
                && point
                    .strategies
                    .get(record.strategy)
                    .is_some_and(|strategy| involves(claim, &strategy.name))
        })
        .flat_map(|record| &record.caveat_subjects)
        .filter_map(|(_, subject)| match subject {
            CaveatSubject::Metric { name, finding } if *name == metric.name => {
                Some(finding.as_str())
            }
            _ => None,
        });
    occurrences(caveats)
        .into_iter()
        .take(MAX_CAVEATS)
        .map(|(finding, count)| format!("in {}, the metric {finding}", counted(count, "trial")))
        .collect()
}

fn involves(claim: &Claim, strategy: &str) -> bool {
    match &claim.expectation {
        ExpectedResult::Between { of, .. } => of == strategy,
        ExpectedResult::Ratio { of, over: than, .. }
        | ExpectedResult::Above { of, than, .. }
        | ExpectedResult::Below { of, than, .. } => of == strategy || than == strategy,
        _ => true,
    }
}

/// Returns the number of topologies on which a claim is judged.
fn topologies(claim: &Claim, results: &RunResults) -> usize {
    match claim.topology {
        Some(_) => 1,
        None => results.written().topologies.len(),
    }
}

/// Describes what the smallest sample behind any of the verdicts may have missed.
pub(super) fn sample_caveat(results: &RunResults, judged: &[JudgedClaim]) -> Option<String> {
    let claims = results.description.claims.iter().zip(judged);
    claims
        .filter(|(_, judged)| judged.may_miss.is_some())
        .filter_map(|(claim, _)| {
            may_miss(topologies(claim, results), results.description.repetitions)
        })
        .max_by(|(a, _), (b, _)| a.total_cmp(b))
        .map(|(_, text)| text)
}

/// Returns the frequency of an outcome that the sample misses in 5 % of all runs, as a number and a
/// sentence, unless it is rare.
fn may_miss(topologies: usize, repetitions: u32) -> Option<(f64, String)> {
    const RISK: f64 = 0.05;
    let (count, noun, all) = match topologies {
        MIN_TOPOLOGIES.. => (topologies, "topologies", "on"),
        _ => (topologies * repetitions as usize, "trials", "in"),
    };
    let share = 1.0 - RISK.powf(1.0 / count as f64);
    let sample = if count == 1 { "trial" } else { noun };
    let text = format!(
        "{count} {sample} cannot rule out an outcome that occurs {all} {:.0} % of all {noun}",
        100.0 * share
    );
    (share > RISK).then_some((share, text))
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
        results.metadata.metadata.look,
    )
}

/// Estimates the sample that would decide an unclear claim, if further trials were like these.
fn needs(claim: &Claim, judged: &JudgedClaim, results: &RunResults) -> Option<String> {
    if judged.verdict != Verdict::Unclear {
        return None;
    }
    if judged.trials.failed > 0 {
        return Some("a run in which no trial fails".to_owned());
    }
    if let Some(flaw) = judged.trials.overload.or(judged.trials.flaw) {
        return Some(flaw.remedy());
    }
    if !judged.trials.is_complete() || claim.invariant {
        return Some("a value from every trial".to_owned());
    }
    let metric = results.metric(claim.expectation.metric()?)?;
    let method = method(claim, metric, results);
    let predict = |method, growth| find(claim, metric, results, method, growth).verdict;
    let decides = |method, growth| predict(method, growth) != Verdict::Unclear;
    let topologies = topologies(claim, results);
    let repetitions = results.description.repetitions as usize;
    if topologies * repetitions == 1 {
        return Some("more than one repetition".to_owned());
    }
    let mut ways = vec![(SampleGrowth::Repetitions, repetitions, "repetitions")];
    if topologies >= MIN_TOPOLOGIES {
        ways.push((SampleGrowth::Topologies, topologies, "topologies"));
    }
    let mut samples = Vec::new();
    for (growth, present, unit) in &ways {
        let sizes: Vec<usize> = (present + 1..=MAX_REPETITIONS as usize).collect();
        let grown = |size: usize| IntervalMethod {
            weight: size as f64 / *present as f64,
            ..method
        };
        let first = sizes.partition_point(|size| !decides(grown(*size), *growth));
        if let Some(&size) = sizes.get(first) {
            samples.push(match predict(grown(size), *growth) {
                Verdict::NotHeld => format!("about {size} {unit} (which would probably refute it)"),
                _ => format!("about {size} {unit}"),
            });
        }
    }
    if topologies >= MIN_TOPOLOGIES && repetitions == 1 {
        samples.push("more than one repetition, to judge each topology".to_owned());
    }
    let sample = if samples.is_empty() {
        let (.., unit) = ways.last()?;
        format!(
            "different bounds, because even {MAX_REPETITIONS} {unit} would not decide the claim"
        )
    } else {
        samples.join(" or ")
    };
    let stated = [
        (DistributionAssumption::Deterministic, "deterministic"),
        (DistributionAssumption::Normal, "normal"),
    ]
    .into_iter()
    .find(|(assumption, _)| {
        let assume = Some(*assumption);
        decides(
            IntervalMethod { assume, ..method },
            SampleGrowth::Repetitions,
        )
    });
    Some(match stated {
        Some((_, name)) => format!("{sample}, or `assume: {name}` if that is known to hold"),
        None => sample,
    })
}

/// Returns the indices of the sweep points that a claim applies to.
pub(super) fn selected_points(claim: &Claim, results: &RunResults) -> Vec<usize> {
    let points = &results.description.points;
    (0..points.len())
        .filter(|point| match &claim.at {
            _ if claim.expectation.is_crossing() => *point == 0,
            None | Some(SweepPointSelection::Everywhere) => true,
            Some(SweepPointSelection::With(values)) => values
                .iter()
                .all(|value| points[*point].varied.contains(value)),
        })
        .collect()
}

/// Judges a claim at the sweep points that it applies to.
fn find(
    claim: &Claim,
    metric: &MetricDescription,
    results: &RunResults,
    method: IntervalMethod,
    growth: SampleGrowth,
) -> VerdictWithEvidence {
    let points = &results.description.points;
    let selected = selected_points(claim, results);
    let all = claim.at.is_some();
    // A point that repeats the plan as written is neither counted nor mentioned again.
    let twin = results
        .metadata
        .metadata
        .twin()
        .filter(|_| selected.contains(&0));
    let combine = |first: IntervalMethod, others: IntervalMethod| {
        let mut judged = Vec::new();
        let mut assumes = BTreeSet::new();
        let mut trials = TrialCounts::default();
        for point in &selected {
            let method = if judged.is_empty() { first } else { others };
            let verdict = over_topologies(claim, metric, results, *point, method, growth);
            if verdict.verdict != Verdict::Unclear {
                assumes.extend(&verdict.assumes);
            }
            if Some(*point) != twin {
                trials = trials + verdict.trials;
            }
            judged.push((values_in_words(&points[*point].varied), verdict));
        }
        let judged_points: Vec<JudgedPoint> = judged
            .iter()
            .map(|(at, verdict)| JudgedPoint {
                at: at.clone(),
                verdict: verdict.verdict,
                value: verdict.value,
                interval: verdict.interval,
                reversed: verdict.is_reversed,
            })
            .collect();
        let mut verdict = if claim.up_to {
            at_best_point(&judged)
        } else {
            over_points(judged, all)
        };
        let others = judged_points
            .iter()
            .zip(&selected)
            .skip(usize::from(!claim.up_to));
        let others = others.filter(|(_, point)| Some(**point) != twin);
        name_exceptions(&mut verdict, others.map(|(point, _)| point));
        if verdict.verdict == Verdict::Unclear {
            assumes.clear();
        }
        VerdictWithEvidence {
            assumes,
            trials,
            points: judged_points,
            ..verdict
        }
    };
    // A verdict that any one point can cause divides the risk among them. One that needs all points
    // to agree is wrong only if a particular point is.
    let plain = combine(method, method);
    let is_unanimous = if claim.up_to {
        plain.verdict == Verdict::NotHeld
    } else {
        plain.verdict.confirms()
    };
    let is_symmetric = all || claim.up_to;
    if selected.len() == 1 || is_symmetric && (is_unanimous || plain.verdict == Verdict::Unclear) {
        return plain;
    }
    let divided = method.among(selected.len());
    let mut widened = combine(if is_symmetric { divided } else { method }, divided);
    // The tables show the plain intervals, so the wider ones appear only where they matter.
    let mut pairs = plain.points.iter().zip(&widened.points);
    if plain.verdict == widened.verdict && pairs.all(|(one, other)| one.verdict == other.verdict) {
        return plain;
    }
    widened
        .seen
        .push_str("; the intervals are widened for the number of points");
    widened
}
