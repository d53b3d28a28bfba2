//! Checks the verdict on the mean over all topologies against the verdicts on each of them.

use super::compare::compare;
use super::judgement::{Verdict, VerdictWithEvidence};
use crate::plan::Claim;
use crate::report::results::RunResults;
use crate::run::MetricDescription;
use longhaul_report::statistics::{DistributionAssumption, IntervalMethod, MIN_TOPOLOGIES};

/// Maximum number of topologies whose findings a verdict quotes.
const MAX_QUOTED: usize = 5;

/// The number that [`IntervalMethod::weight`] multiplies when it predicts a larger run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SampleGrowth {
    Repetitions,
    Topologies,
}

/// A topology's name, and the finding on its trials alone.
type TopologyFinding = (String, VerdictWithEvidence);

/// Judges a claim at one sweep point.
pub(super) fn over_topologies(
    claim: &Claim,
    metric: &MetricDescription,
    results: &RunResults,
    point: usize,
    method: IntervalMethod,
    growth: SampleGrowth,
) -> VerdictWithEvidence {
    let count = results.description.points[point].topologies.len();
    if claim.topology.is_some() || count < 2 {
        return compare(claim, metric, results, point, method);
    }
    let unweighted = IntervalMethod {
        weight: 1.0,
        ..method
    };
    let (for_all, for_each) = match growth {
        SampleGrowth::Topologies => (method, unweighted),
        SampleGrowth::Repetitions if count >= MIN_TOPOLOGIES => (unweighted, method),
        SampleGrowth::Repetitions => (method, method),
    };
    let pooled = compare(claim, metric, results, point, for_all);
    if !pooled.trials.is_complete() || results.description.repetitions < 2 {
        return pooled;
    }
    // A verdict that needs all topologies to agree is wrong only if a particular one is.
    let each = on_each(claim, metric, results, point, for_each);
    if pooled.verdict == Verdict::Unclear
        && let Some(verdict) = unanimous(&each)
    {
        let fixed_draw = results.description.has_fixed_draws();
        let combined = VerdictWithEvidence {
            verdict,
            seen: format!("on each of the {count} topologies, which says nothing about others")
                .into(),
            is_above: each[0].1.is_above,
            interval: envelope(&each),
            ..pooled
        };
        return quoting(combined, &each)
            .assuming(fixed_draw.then_some(DistributionAssumption::TypicalDraw));
    }
    if !is_split(claim, pooled.verdict, &each) {
        return pooled;
    }
    // Any one topology can cause this verdict, so they share the risk.
    let mut each = on_each(claim, metric, results, point, for_each.among(count));
    if !is_split(claim, pooled.verdict, &each) {
        return pooled;
    }
    each.sort_by_key(|(_, finding)| {
        (
            finding.verdict == Verdict::Unclear,
            finding.verdict == pooled.verdict,
        )
    });
    let combined = VerdictWithEvidence {
        verdict: Verdict::Depends,
        seen: pooled.seen.with_prefix("over all topologies: "),
        is_above: None,
        ..pooled
    };
    quoting(combined, &each)
}

fn on_each(
    claim: &Claim,
    metric: &MetricDescription,
    results: &RunResults,
    point: usize,
    method: IntervalMethod,
) -> Vec<TopologyFinding> {
    let mut restricted = claim.clone();
    let mut findings = Vec::new();
    for topology in &results.description.points[point].topologies {
        restricted.topology = Some(topology.name.clone());
        let finding = compare(&restricted, metric, results, point, method);
        findings.push((topology.name.clone(), finding));
    }
    findings
}

/// Returns the verdict on which all topologies agree. Refutations must lie on the same side of the
/// bounds, as the mean could otherwise be within them.
fn unanimous(each: &[TopologyFinding]) -> Option<Verdict> {
    let (_, first) = each.first()?;
    if each
        .iter()
        .all(|(_, other)| other.verdict == first.verdict && other.is_above == first.is_above)
    {
        return (first.verdict != Verdict::Unclear).then_some(first.verdict);
    }
    each.iter()
        .all(|(_, finding)| finding.verdict.confirms())
        .then_some(Verdict::Held)
}

/// Returns `true` if the claim is both confirmed and refuted. A smaller gain on one topology does
/// not contradict a claim of "up to".
fn is_split(claim: &Claim, pooled: Verdict, each: &[TopologyFinding]) -> bool {
    let holds = pooled.confirms() || each.iter().any(|(_, finding)| finding.verdict.confirms());
    let fails = pooled == Verdict::NotHeld
        || each.iter().any(|(_, finding)| {
            finding.verdict == Verdict::NotHeld && (finding.is_reversed || !claim.up_to)
        });
    holds && fails
}

/// Returns the smallest interval that contains those of all topologies.
fn envelope(each: &[TopologyFinding]) -> Option<(f64, f64)> {
    each.iter().try_fold(
        (f64::INFINITY, f64::NEG_INFINITY),
        |(low, high), (_, finding)| {
            finding
                .interval
                .map(|(from, to)| (low.min(from), high.max(to)))
        },
    )
}

/// Adds the findings on the topologies, and their assumptions, to a combined finding.
fn quoting(mut combined: VerdictWithEvidence, each: &[TopologyFinding]) -> VerdictWithEvidence {
    for (index, (name, finding)) in each.iter().enumerate() {
        combined
            .seen
            .push_finding(finding.verdict, format!("on {name}"));
        if index < MAX_QUOTED {
            combined.seen.quote(&finding.seen);
        }
        combined.assumes.extend(&finding.assumes);
    }
    combined
}
