//! Compares a claim with the trials at one sweep point, using the whole 95 % confidence interval.

mod curve_crossing;
mod operand;

use self::operand::ComparisonOperand;
use super::expectation_text::values_in_words;
use super::judgement::{Verdict, VerdictWithEvidence};
use crate::metric_validity::Flaw;
use crate::plan::{Claim, ExpectedResult, FavourableBoundSide};
use crate::report::results::{MissingValues, RunResults};
use crate::report::trial_counts::TrialCounts;
use crate::run::MetricDescription;
use longhaul_report::statistics::{
    ConfidenceInterval, DistributionAssumption, IntervalMethod, RatioOfMeans, TrialValues,
};

/// Number of tied pairs of trials from which `assume: normal` refutes a claimed difference.
const MIN_TIES: f64 = 10.0;

/// Judges a claim at one sweep point, where 0 is the plan as written. Claims that two curves cross
/// use all points.
pub(super) fn compare(
    claim: &Claim,
    metric: &MetricDescription,
    results: &RunResults,
    point: usize,
    method: IntervalMethod,
) -> VerdictWithEvidence {
    let judge = ClaimEvaluator {
        metric,
        method,
        better: claim.better_side(metric.better),
        up_to: claim.up_to,
    };
    let topology = claim.topology.as_deref();
    let name = claim.metric_key(&metric.name);
    let side_on = |strategy: &str, topology| {
        ComparisonOperand::new(results, point, &name, strategy, topology)
    };
    let side = |strategy: &str| side_on(strategy, topology);
    let quotient = |bounds, operands: [ComparisonOperand; 2]| {
        counted(judge.quotient(bounds, &operands), &operands)
    };
    let ordered = |order, operands: [ComparisonOperand; 2]| {
        counted(judge.ordered(order, claim.margin, &operands), &operands)
    };
    match &claim.expectation {
        ExpectedResult::NotTestable(why) => {
            VerdictWithEvidence::new(Verdict::NotTestable, why.clone())
        }
        ExpectedResult::Between { of, bounds, .. } => {
            let mut side = side(of);
            let verdict = match side.missing_values {
                Some(missing_values) => judge.unreached(missing_values, *bounds),
                None => judge.between(*bounds, &side.values),
            };
            if judge.changes_if_shifted(&verdict, *bounds, side.stall_correction) {
                let flaw = Flaw::late_requests(side.late_requests);
                side.counts.add_overload(flaw, side.values.trials());
            }
            counted(verdict, [&side])
        }
        ExpectedResult::Growth {
            of, from, bounds, ..
        } => {
            let mut operands = [side(of), side_on(of, Some(from))];
            operands[1].name = format!("{of} on {from}");
            let verdict = incomparable(&operands).unwrap_or_else(|| {
                judge.growth(*bounds, (&operands[0].values, &operands[1].values))
            });
            counted(verdict, &operands)
        }
        ExpectedResult::Ratio {
            of, over, bounds, ..
        } => quotient(*bounds, [side(of), side(over)]),
        ExpectedResult::Rise {
            of, from, bounds, ..
        } => {
            let Some(earlier) = counterpart(results, point, from) else {
                return VerdictWithEvidence::new(
                    Verdict::Unclear,
                    "this run does not include the sweep point that the claim names",
                );
            };
            let mut baseline = ComparisonOperand::new(results, earlier, &name, of, topology);
            baseline.name = format!("{of} at {}", values_in_words(from));
            quotient(*bounds, [side(of), baseline])
        }
        ExpectedResult::Crossing {
            of,
            with,
            over,
            bounds,
            ..
        } => {
            let operands = curve_crossing::sides(results, topology, &metric.name, (of, with), over);
            let verdict = curve_crossing::judge(*bounds, (of, with), &operands, method);
            counted(verdict, operands.iter().flat_map(|(_, sides)| sides))
        }
        ExpectedResult::Above { of, than, .. } => {
            ordered(ClaimedOrder::Above, [side(of), side(than)])
        }
        ExpectedResult::Below { of, than, .. } => {
            ordered(ClaimedOrder::Below, [side(of), side(than)])
        }
    }
}

/// Adds the counts of trials to a finding, and withdraws its verdict unless each has a valid
/// result.
fn counted<'a>(
    mut verdict: VerdictWithEvidence,
    operands: impl IntoIterator<Item = &'a ComparisonOperand>,
) -> VerdictWithEvidence {
    let mut trials = TrialCounts::default();
    let mut gaps = Vec::new();
    let mut exclusions = Vec::new();
    for side in operands {
        trials = trials + side.counts;
        if let Some(text) = side.counts.exclusions() {
            exclusions.push(format!("; {}: {text}", side.name));
        }
        if !side.counts.is_complete() {
            gaps.push(format!("{}: {}", side.name, side.counts));
        }
    }
    if exclusions.len() > 2 {
        exclusions = Vec::from_iter(trials.exclusions().map(|text| format!("; {text}")));
    }
    verdict.seen.push_str(&exclusions.concat());
    if !gaps.is_empty() {
        let gaps = if gaps.len() > 2 {
            trials.to_string()
        } else {
            gaps.join("; ")
        };
        verdict.seen.push_str(&format!("; {gaps}"));
        verdict = VerdictWithEvidence::new(Verdict::Unclear, verdict.seen);
    }
    VerdictWithEvidence { trials, ..verdict }
}

/// Claimed order of two means.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ClaimedOrder {
    Above,
    Below,
}

/// Returns an unclear finding if either mean would omit trials that have no value.
fn incomparable(operands: &[ComparisonOperand; 2]) -> Option<VerdictWithEvidence> {
    let absent = operands.iter().filter_map(|side| side.missing_values);
    let reasons: Vec<String> = absent.map(|absent| absent.to_string()).collect();
    (!reasons.is_empty()).then(|| VerdictWithEvidence::new(Verdict::Unclear, reasons.join("; ")))
}

/// Finds the sweep point that has the values `from` and otherwise matches `point`. If `point` is
/// the plan as written, returns the first point with these values.
fn counterpart(results: &RunResults, point: usize, from: &[(String, String)]) -> Option<usize> {
    let points = &results.description.points;
    let own = &points[point].varied;
    points.iter().position(|point| {
        let varied = &point.varied;
        let mut others = varied.iter().filter(|value| !from.contains(value));
        from.iter().all(|value| varied.contains(value))
            && (own.is_empty() || others.all(|value| own.contains(value)))
    })
}

/// Tells whether the first side is the one that is infinite, if exactly one is, and describes it.
///
/// A value that is absent in all trials, such as the time to a target that was never reached or the
/// latency of a saturated system, counts as greater than any measured value.
fn infinite_side([first, second]: &[ComparisonOperand; 2]) -> Option<(bool, String)> {
    [(true, first, second), (false, second, first)]
        .into_iter()
        .find_map(|(is_first, side, other)| {
            let absent = side
                .missing_values
                .filter(|missing_values| missing_values.is_certain())?;
            (other.missing_values.is_none() && other.values.trials() > 1)
                .then(|| (is_first, format!("{}: {absent}", side.name)))
        })
}

/// Returns the interval of a result that follows from a value that is absent in all trials.
fn limit(value: f64) -> ConfidenceInterval {
    ConfidenceInterval {
        ends: (value, value),
        assumption: Some(DistributionAssumption::Deterministic),
    }
}

/// The rules by which one claim is judged.
struct ClaimEvaluator<'a> {
    metric: &'a MetricDescription,
    method: IntervalMethod,
    better: FavourableBoundSide,
    /// Whether an interval may reach beyond the bounds on their better side.
    up_to: bool,
}

impl ClaimEvaluator<'_> {
    fn against(
        &self,
        interval: Option<ConfidenceInterval>,
        (low, high): (f64, f64),
        seen: String,
    ) -> VerdictWithEvidence {
        let Some(ConfidenceInterval {
            ends: (from, to),
            assumption,
        }) = interval
        else {
            return VerdictWithEvidence::new(Verdict::Unclear, seen);
        };
        // The whole interval decides, not the mean, so noise gives "unclear" instead of a wrong
        // verdict. The favourable side comes first, as a better result would otherwise refute the
        // claim.
        let verdict = match self.better {
            FavourableBoundSide::Above if high < from => Verdict::Exceeded,
            FavourableBoundSide::Below if to < low => Verdict::Exceeded,
            FavourableBoundSide::Above if self.up_to && low <= from => Verdict::Held,
            FavourableBoundSide::Below if self.up_to && to <= high => Verdict::Held,
            _ if low <= from && to <= high => Verdict::Held,
            _ if to < low || high < from => Verdict::NotHeld,
            _ => Verdict::Unclear,
        };
        VerdictWithEvidence::new(verdict, seen)
            .with_side(from, (low, high))
            .assuming(assumption)
    }

    /// Returns `true` if moving the interval by `shift` would undo a confirmation or refutation.
    fn changes_if_shifted(
        &self,
        finding: &VerdictWithEvidence,
        bounds: (f64, f64),
        shift: f64,
    ) -> bool {
        let Some((from, to)) = finding.interval.filter(|_| shift.abs() > 0.0) else {
            return false;
        };
        let (min, max) = self.method.range;
        // The shift is an upper bound, so the value may lie anywhere up to it.
        let widened = ConfidenceInterval {
            ends: (
                from.min((from + shift).max(min)),
                to.max((to + shift).min(max)),
            ),
            assumption: None,
        };
        self.against(Some(widened), bounds, String::new()).verdict != finding.verdict
    }

    /// Like [`Self::against`], and records the value that the interval belongs to.
    fn observed(
        &self,
        value: f64,
        interval: Option<ConfidenceInterval>,
        bounds: (f64, f64),
        seen: String,
    ) -> VerdictWithEvidence {
        let alone = self.against(Some(limit(value)), bounds, String::new());
        VerdictWithEvidence {
            value: Some(value),
            interval: interval.map(|interval| interval.ends),
            is_reversed: alone.verdict == Verdict::NotHeld && !self.up_to,
            ..self.against(interval, bounds, seen)
        }
    }

    fn between(&self, bounds: (f64, f64), values: &TrialValues) -> VerdictWithEvidence {
        let Some(estimate) = values.estimate() else {
            return VerdictWithEvidence::new(Verdict::Unclear, "no value");
        };
        let interval = self.method.mean(values);
        let mean = self
            .metric
            .with_ends(estimate.mean, interval.map(|interval| interval.ends));
        self.observed(
            estimate.mean,
            interval,
            bounds,
            format!("{mean} ({})", count(estimate.n, values, interval)),
        )
    }

    /// Judges a value that is absent, which counts as infinite if it is so in all trials.
    fn unreached(&self, missing_values: MissingValues, bounds: (f64, f64)) -> VerdictWithEvidence {
        let interval = missing_values.is_certain().then(|| limit(f64::INFINITY));
        self.against(interval, bounds, missing_values.to_string())
    }

    fn ordered(
        &self,
        order: ClaimedOrder,
        margin: Option<(f64, f64)>,
        operands: &[ComparisonOperand; 2],
    ) -> VerdictWithEvidence {
        let (interval, seen) = match (infinite_side(operands), incomparable(operands)) {
            (Some((true, seen)), _) => (Some(limit(f64::INFINITY)), seen),
            (Some((false, seen)), _) => (Some(limit(f64::NEG_INFINITY)), seen),
            (None, Some(finding)) => return finding,
            (None, None) => self.difference(&operands[0].values, &operands[1].values),
        };
        let as_lead = |interval: ConfidenceInterval| match order {
            ClaimedOrder::Above => interval,
            ClaimedOrder::Below => ConfidenceInterval {
                ends: (-interval.ends.1, -interval.ends.0),
                ..interval
            },
        };
        // If the means are equal, neither `above` nor `below` holds.
        let (low, high) = margin.unwrap_or((0.0, f64::INFINITY));
        let bounds = (low.max(f64::MIN_POSITIVE), high);
        let value = operands[0]
            .values
            .minus(&operands[1].values)
            .estimate()
            .map(|estimate| estimate.mean);
        VerdictWithEvidence {
            value,
            interval: interval.map(|interval| interval.ends),
            is_reversed: value.is_some_and(|value| as_lead(limit(value)).ends.0 < 0.0),
            ..self.against(interval.map(as_lead), bounds, seen)
        }
    }

    /// Returns `true` if a few pairs of trials are all tied. Strategies that differ only in some
    /// draws give such samples, which have no variance for Student's interval.
    fn has_only_few_ties(&self, first: &TrialValues, second: &TrialValues) -> bool {
        let pairs = first.paired_with(second).trials() as f64 * self.method.weight;
        self.method.assume == Some(DistributionAssumption::Normal)
            && pairs.round() < MIN_TIES
            && self
                .method
                .difference(first, second)
                .is_some_and(|interval| interval.ends == (0.0, 0.0))
    }

    fn difference(
        &self,
        first: &TrialValues,
        second: &TrialValues,
    ) -> (Option<ConfidenceInterval>, String) {
        let differences = first.minus(second);
        let Some(estimate) = differences.estimate() else {
            return (
                None,
                "no pair of matching trials has values to compare".to_owned(),
            );
        };
        let interval = self
            .method
            .difference(first, second)
            .filter(|_| !self.has_only_few_ties(first, second));
        let pairs = count(estimate.n, &differences, interval);
        let difference = self.metric.difference_with(estimate.mean, interval);
        let means = self.means(first, second);
        (
            interval,
            format!("difference {difference} ({means}; paired, {pairs})"),
        )
    }

    fn quotient(
        &self,
        bounds: (f64, f64),
        operands: &[ComparisonOperand; 2],
    ) -> VerdictWithEvidence {
        match infinite_side(operands) {
            Some((true, seen)) => self.against(Some(limit(f64::INFINITY)), bounds, seen),
            Some((false, seen)) => self.against(Some(limit(0.0)), bounds, seen),
            None => incomparable(operands)
                .unwrap_or_else(|| self.times(bounds, &operands[0].values, &operands[1].values)),
        }
    }

    /// Judges the ratio of a metric between two topologies, pairing their trials by repetition.
    fn growth(
        &self,
        bounds: (f64, f64),
        sides: (&TrialValues, &TrialValues),
    ) -> VerdictWithEvidence {
        self.times(bounds, &sides.0.by_repetition(), &sides.1.by_repetition())
    }

    /// Judges the ratio of the means of `first` and `second`.
    fn times(
        &self,
        bounds: (f64, f64),
        first: &TrialValues,
        second: &TrialValues,
    ) -> VerdictWithEvidence {
        let Some(ratio) = first.over(second) else {
            return VerdictWithEvidence::new(
                Verdict::Unclear,
                "no pair of matching trials has values to compare",
            );
        };
        let allows_tie = (bounds.0..=bounds.1).contains(&1.0);
        let interval = self
            .method
            .ratio(first, second)
            .filter(|_| allows_tie || !self.has_only_few_ties(first, second));
        let ratio = RatioOfMeans {
            interval: interval.map(|interval| interval.ends),
            ..ratio
        };
        let pairs = count(ratio.n, &first.paired_with(second), interval);
        let seen = format!("{} ({}; {pairs})", ratio.text(), self.means(first, second));
        let mut finding = self.observed(ratio.value, interval, bounds, seen);
        // A gain of another size than the claimed one still points the same way.
        if bounds.0 >= 1.0 {
            finding.is_reversed = ratio.value < 1.0;
        } else if bounds.1 <= 1.0 {
            finding.is_reversed = ratio.value > 1.0;
        }
        finding
    }

    fn means(&self, first: &TrialValues, second: &TrialValues) -> String {
        [first.paired_with(second), second.paired_with(first)]
            .map(|values| {
                values.estimate().map_or_else(
                    || "–".to_owned(),
                    |estimate| self.metric.value(estimate.mean),
                )
            })
            .join(" and ")
    }
}

/// Formats the sample size, with the number of trials if that is larger.
fn count(n: usize, values: &TrialValues, interval: Option<ConfidenceInterval>) -> String {
    let of = if values.trials() > n {
        format!(" topologies, {} trials", values.trials())
    } else {
        String::new()
    };
    let alone = if n == 1 {
        "; a single value gives no interval"
    } else if interval.is_none() {
        ", all equal"
    } else {
        ""
    };
    format!("n = {n}{of}{alone}")
}

#[cfg(test)]
mod tests {
    use super::Verdict::{Held, NotHeld, Unclear};
    use super::*;
    use crate::trial_outcome::{MetricDirection, MetricUnit};

    fn metric() -> MetricDescription {
        MetricDescription {
            name: "clientsOk".to_owned(),
            what: "clients that keep their share".to_owned(),
            unit: MetricUnit::Share,
            better: MetricDirection::More,
        }
    }

    fn student(metric: &MetricDescription) -> ClaimEvaluator<'_> {
        ClaimEvaluator {
            metric,
            method: IntervalMethod::new((0.0, 1.0), Some(DistributionAssumption::Normal), 0),
            better: FavourableBoundSide::Never,
            up_to: false,
        }
    }

    fn above(first: &TrialValues, second: &TrialValues) -> VerdictWithEvidence {
        let operands = [first, second].map(|cells| ComparisonOperand {
            values: cells.clone(),
            ..ComparisonOperand::default()
        });
        student(&metric()).ordered(ClaimedOrder::Above, None, &operands)
    }

    fn on(topology: usize, values: &[f64]) -> TrialValues {
        let values = values.iter().zip(0..);
        TrialValues::new(values.map(|(value, repetition)| ((topology, repetition), *value)))
    }

    #[test]
    fn verdict_uses_whole_confidence_interval() {
        // Mean 0.95 ± 0.025.
        let values = &[0.94, 0.95, 0.96][..];
        for (bounds, values, verdict) in [
            ((0.9, 1.0), values, Held),
            ((0.93, 1.0), values, Unclear),
            ((0.96, 1.0), values, Unclear),
            ((0.98, 1.0), values, NotHeld),
            ((0.5, 0.9), values, NotHeld),
            ((0.9, 1.0), &[0.95], Unclear),
            ((0.9, 1.0), &[], Unclear),
            // A share cannot exceed 1, so the interval is clamped before it is compared.
            ((0.9, 1.0), &[1.0, 0.98, 1.0], Held),
        ] {
            let found = student(&metric()).between(bounds, &on(0, values)).verdict;
            assert_eq!(found, verdict, "{bounds:?} {values:?}");
        }
        let seen = student(&metric()).between((0.9, 1.0), &on(0, values)).seen;
        assert_eq!(seen.to_string(), "95.0 ± 2.5 % (n = 3)");
    }

    #[test]
    fn unreached_target_counts_as_infinite_time() {
        for (count, bounds, verdict) in [
            (2, (10_000.0, f64::INFINITY), Held),
            (2, (0.0, 10_000.0), NotHeld),
            (2, (10_000.0, 20_000.0), NotHeld),
            (1, (10_000.0, f64::INFINITY), Unclear),
        ] {
            let missing_values = MissingValues {
                label: "not reached",
                count,
                total: 2,
            };
            let found = student(&metric()).unreached(missing_values, bounds).verdict;
            assert_eq!(found, verdict, "{count} {bounds:?}");
        }
    }

    #[test]
    fn ratio_between_topologies_pairs_trials_by_repetition() {
        let small = on(0, &[0.1, 0.12, 0.1]);
        let large = on(1, &[0.2, 0.245, 0.2]);
        let VerdictWithEvidence { verdict, seen, .. } =
            student(&metric()).growth((1.5, 2.5), (&large, &small));
        assert_eq!(verdict, Held);
        assert_eq!(
            seen.to_string(),
            "2.02 [1.93–2.07] times (21.5 % and 10.7 %; n = 3)"
        );
        for (bounds, small, verdict) in [
            ((0.0, 1.5), &small, NotHeld),
            ((0.0, 2.02), &small, Unclear),
            ((0.0, 2.0), &TrialValues::default(), Unclear),
        ] {
            let found = student(&metric()).growth(bounds, (&large, small)).verdict;
            assert_eq!(found, verdict, "{bounds:?}");
        }
    }

    #[test]
    fn smaller_gain_does_not_point_the_other_way() {
        for (value, bounds, is_reversed) in [
            (0.33, (0.47, 0.57), false),
            (0.6, (0.47, 0.57), true),
            (0.6, (1.4, 1.6), false),
            (0.33, (1.4, 1.6), true),
        ] {
            let found = student(&metric()).times(bounds, &on(0, &[value]), &on(0, &[0.5]));
            assert_eq!(found.is_reversed, is_reversed, "{value} {bounds:?}");
        }
    }

    #[test]
    fn ratio_is_computed_from_means() {
        let at_least = (1.4, f64::INFINITY);
        for (first, second, bounds, verdict) in [
            // Most trials have a ratio of 5, but the ratio of the means is 0.46.
            (
                &[0.1; 5][..],
                &[0.02, 0.02, 0.02, 0.02, 1.0][..],
                at_least,
                Unclear,
            ),
            (
                &[0.5, 0.5, 0.01, 0.01],
                &[0.0, 0.0, 0.02, 0.02],
                (0.0, 0.6),
                Unclear,
            ),
            (&[0.5, 0.6, 0.5], &[0.0, 0.0, 0.01], at_least, Held),
            (&[0.5, 0.6, 0.5], &[0.0; 3], at_least, Held),
            (&[0.5, 0.6, 0.5], &[0.0; 3], (0.0, 2.0), NotHeld),
            (&[0.0; 3], &[0.0; 3], (0.0, f64::INFINITY), Unclear),
        ] {
            let found = student(&metric()).times(bounds, &on(0, first), &on(0, second));
            assert_eq!(found.verdict, verdict, "{}", found.seen);
        }
    }

    #[test]
    fn few_ties_do_not_refute_a_lead() {
        let metric = metric();
        for (assume, pairs, verdict) in [
            (DistributionAssumption::Normal, 9, Unclear),
            (DistributionAssumption::Normal, 10, NotHeld),
            (DistributionAssumption::Deterministic, 2, NotHeld),
        ] {
            let mut judge = student(&metric);
            judge.method.assume = Some(assume);
            let tied = on(0, &vec![0.5; pairs]);
            assert_eq!(
                judge.difference(&tied, &tied).0.is_none(),
                verdict == Unclear
            );
            assert_eq!(judge.times((0.0, 0.99), &tied, &tied).verdict, verdict);
            assert_eq!(judge.times((0.9, 1.1), &tied, &tied).verdict, Held);
        }
    }

    /// Repetitions vary widely while the strategies differ slightly but consistently. Only a paired
    /// comparison detects the difference.
    #[test]
    fn difference_uses_paired_trials() {
        let first = on(0, &[0.50, 0.71, 0.92]);
        let second = on(0, &[0.48, 0.70, 0.90]);
        let VerdictWithEvidence { verdict, seen, .. } = above(&first, &second);
        assert_eq!(verdict, Held);
        let expected = "difference +1.7 ± 1.4 points (71.0 % and 69.3 %; paired, n = 3)";
        assert_eq!(seen.to_string(), expected);
        for (case, first, second, verdict) in [
            ("less", &second, &first, NotHeld),
            ("equal", &first, &first, Unclear),
            ("mixed", &first, &on(0, &[0.6, 0.6, 0.9]), Unclear),
            ("alone", &first, &TrialValues::default(), Unclear),
        ] {
            let found = above(first, second);
            assert_eq!(found.verdict, verdict, "{case}");
        }
    }
}
