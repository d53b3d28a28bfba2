//! Judges the rows of a comparison.
//!
//! "Better" and "same" need the same evidence as a claim. A change for the worse is also reported
//! by Student's interval, since a short run must be able to raise an alarm.

use super::outcome::{
    ChangeVerdict, ComparisonError, ComparisonKey, MetricComparison, NoVerdict, RegressionTolerance,
};
use crate::report::TrialCounts;
use crate::run::MetricDescription;
use crate::trial_outcome::{MetricDirection, limits};
use longhaul_core::sanitize::excerpt;
use longhaul_report::statistics::{
    ConfidenceInterval, DistributionAssumption, IntervalMethod, TrialValues, cumulative,
};

/// The risk that an unchanged system has a regression in any row.
const FALSE_ALARM: f64 = 0.025;

pub(super) fn row(
    metric: &MetricDescription,
    (varied, strategy): &ComparisonKey,
    [all, after]: &[TrialValues; 2],
    trials: [TrialCounts; 2],
    tolerance: Option<&RegressionTolerance>,
    assume: Option<DistributionAssumption>,
) -> Result<MetricComparison, ComparisonError> {
    let before = if after.trials() == 0 {
        all.clone()
    } else {
        all.paired_with(after)
    };
    let difference = after.minus(&before).estimate();
    let [old, new] = [&before, after].map(|values| values.estimate().map(|estimate| estimate.mean));
    let size = tolerance
        .map(|tolerance| tolerance.size(metric, old.unwrap_or(0.0)))
        .transpose()?;
    let (interval, change) = judge(metric, &before, after, size, assume);
    let flaws = trials[1].flaw.zip(trials[0].flaw);
    let has_grown_flaw = flaws.is_some_and(|(later, earlier)| later.exceeds(earlier));
    let change = match change {
        _ if after.trials() < all.trials() || has_grown_flaw => ChangeVerdict::Missing,
        _ if trials[0].invalid > 0 => ChangeVerdict::Unclear,
        ChangeVerdict::Regression => change,
        _ if trials[1].invalid > 0 => ChangeVerdict::Missing,
        ChangeVerdict::Better | ChangeVerdict::Same if !(trials[0] + trials[1]).is_complete() => {
            ChangeVerdict::Unclear
        }
        change => change,
    };
    let texts = [
        old.map(|mean| metric.value(mean)),
        new.map(|mean| metric.value(mean)),
        difference.map(|estimate| metric.difference_with(estimate.mean, interval)),
    ];
    let sign = if metric.better == MetricDirection::Less {
        1.0
    } else {
        -1.0
    };
    // A relative tolerance is as uncertain as the earlier mean, so it is taken from each trial.
    let mut excess = Vec::new();
    for ((place, before), (_, after)) in before.iter().zip(after.iter()) {
        let allowed = tolerance.map_or(Ok(0.0), |tolerance| tolerance.size(metric, before))?;
        excess.push((place, sign * (after - before) - allowed));
    }
    Ok(MetricComparison {
        metric: metric.name.clone(),
        unit: metric.unit.name(),
        strategy: strategy.clone(),
        varied: varied.clone(),
        pairs: after.trials(),
        before: old,
        after: new,
        interval: interval.map(|interval| interval.ends),
        change,
        tolerance: size.map(|size| sign * size),
        assumes: interval
            .and_then(|interval| interval.assumption)
            .filter(|_| !matches!(change, ChangeVerdict::Unclear | ChangeVerdict::Missing)),
        trials,
        is_comparable: true,
        p_value: p_value(&TrialValues::new(excess)),
        texts: texts.map(|text| text.unwrap_or_else(|| "–".to_owned())),
    })
}

fn judge(
    metric: &MetricDescription,
    before: &TrialValues,
    after: &TrialValues,
    tolerance: Option<f64>,
    assume: Option<DistributionAssumption>,
) -> (Option<ConfidenceInterval>, ChangeVerdict) {
    let assuming = |assume| {
        let interval = IntervalMethod::new(limits(&metric.name, metric.unit), assume, 0)
            .difference(after, before);
        let change = match (interval.map(|interval| interval.ends), metric.better) {
            (Some(ends), MetricDirection::Less) => ChangeVerdict::judge(ends, tolerance),
            (Some((low, high)), MetricDirection::More) => {
                ChangeVerdict::judge((-high, -low), tolerance)
            }
            (None, _) => ChangeVerdict::Unclear,
        };
        (interval, change)
    };
    let strict = assuming(assume);
    // A few equal differences have no interval unless the result is deterministic.
    let student = assuming(Some(if strict.0.is_some() {
        DistributionAssumption::Normal
    } else {
        DistributionAssumption::Deterministic
    }));
    match (strict.1, student.1) {
        (ChangeVerdict::Unclear | ChangeVerdict::Worse, ChangeVerdict::Regression)
        | (ChangeVerdict::Unclear, ChangeVerdict::Worse) => student,
        _ => strict,
    }
}

impl super::outcome::RunComparison {
    /// Fails unless some row is known to pass or to fail the tolerance, and likewise some row of
    /// each of the `named` metrics.
    pub fn require_verdicts(&self, named: &[String]) -> Result<(), NoVerdict> {
        for name in named {
            let rows = self.rows.iter().filter(|row| row.metric == *name);
            require_verdict(format!("change of `{}`", excerpt(name)), rows)?;
        }
        require_verdict("change".to_owned(), self.rows.iter())
    }

    /// Counts the rows that more repetitions could decide.
    pub fn undecided(&self) -> usize {
        self.rows
            .iter()
            .filter(|row| row.needs_repetitions())
            .count()
    }

    /// Counts the rows that no number of repetitions could decide.
    pub fn incomparable(&self) -> usize {
        self.rows.iter().filter(|row| !row.has_verdict()).count() - self.undecided()
    }
}

impl MetricComparison {
    /// Returns `true` if the row has no verdict, although its mean is beyond the tolerance.
    pub fn is_suspect(&self) -> bool {
        let (Some(before), Some(after), Some(tolerance)) =
            (self.before, self.after, self.tolerance)
        else {
            return false;
        };
        // The sign of the tolerance is the direction in which the metric gets worse.
        !self.has_verdict() && (after - before - tolerance) * tolerance.signum() > 0.0
    }

    fn has_verdict(&self) -> bool {
        !matches!(self.change, ChangeVerdict::Worse | ChangeVerdict::Unclear)
    }

    fn needs_repetitions(&self) -> bool {
        !self.has_verdict() && self.is_comparable && self.pairs > 0 && self.trials[0].invalid == 0
    }
}

fn require_verdict<'a>(
    subject: String,
    mut rows: impl Iterator<Item = &'a MetricComparison> + Clone,
) -> Result<(), NoVerdict> {
    if rows.clone().any(MetricComparison::has_verdict) {
        Ok(())
    } else if rows.any(MetricComparison::needs_repetitions) {
        Err(NoVerdict::TooFewRepetitions(subject))
    } else {
        Err(NoVerdict::Incomparable(subject))
    }
}

/// Returns `true` if values differ between repetitions but not between the runs, as in a replay.
pub(super) fn is_replay([before, after]: &[TrialValues; 2]) -> bool {
    let before = before.paired_with(after);
    before == *after
        && before
            .iter()
            .any(|((topology, _), value)| before.get((topology, 0)) != Some(value))
}

/// Returns the one-sided p-value of Student's test that the mean is at most 0.
fn p_value(values: &TrialValues) -> f64 {
    match values.estimate() {
        Some(estimate) if estimate.n > 1 && estimate.mean > 0.0 => {
            let t = estimate.mean * (estimate.n as f64).sqrt() / estimate.sd;
            cumulative(-t, estimate.n - 1)
        }
        _ => 1.0,
    }
}

/// Turns the regressions that chance explains among this many rows into "worse", by the procedure
/// of Benjamini and Hochberg. Returns their number.
pub(super) fn discount_chance(rows: &mut [MetricComparison]) -> usize {
    // An unchanged row cannot raise a false alarm, so counting it would only hide regressions.
    let changed = rows.iter().filter(|row| row.before != row.after).count();
    let step = FALSE_ALARM / changed as f64;
    let mut regressions: Vec<&mut MetricComparison> = rows
        .iter_mut()
        .filter(|row| row.change == ChangeVerdict::Regression)
        .collect();
    regressions.sort_by(|a, b| a.p_value.total_cmp(&b.p_value));
    // Search from the end: the highest rank that passes also keeps all lower ranks, even those that
    // miss their own threshold.
    let kept = (1..=regressions.len())
        .rfind(|rank| regressions[rank - 1].p_value <= step * *rank as f64)
        .unwrap_or(0);
    for row in &mut regressions[kept..] {
        row.change = ChangeVerdict::Worse;
    }
    regressions.len() - kept
}
