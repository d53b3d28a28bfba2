//! Compares a claim with the trials at one sweep point, using the whole 95 % confidence interval.

mod crossing;

use super::words::values_in_words;
use super::{Finding, Verdict};
use crate::outcome::limits;
use crate::plan::{Claim, Expectation};
use crate::report::results::{Absent, Results};
use crate::run::MetricDescription;
use longhaul_report::statistics::{Cells, Estimate};

/// Judges a claim at one sweep point, where 0 is the plan as written. Claims that two curves cross
/// use all points.
pub(super) fn compare(
    claim: &Claim,
    metric: &MetricDescription,
    results: &Results,
    point: usize,
) -> Finding {
    let topology = claim.topology.as_deref();
    let name = claim.metric_key(&metric.name);
    let side_on = |strategy: &str, topology| Side::new(results, point, &name, strategy, topology);
    let side = |strategy: &str| side_on(strategy, topology);
    match &claim.expectation {
        Expectation::NotTestable(why) => Finding::new(Verdict::NotTestable, why.clone()),
        Expectation::Between { of, bounds, .. } => {
            let Side { cells, absent } = side(of);
            match absent {
                Some(absent) => unreached(absent, *bounds),
                None => between(metric, *bounds, &cells),
            }
        }
        Expectation::Growth {
            of, from, bounds, ..
        } => {
            let sides = [side(of), side_on(of, Some(from))];
            incomparable(&sides)
                .unwrap_or_else(|| growth(metric, *bounds, (&sides[0].cells, &sides[1].cells)))
        }
        Expectation::Ratio {
            of, over, bounds, ..
        } => quotient(metric, *bounds, (of, over), &[side(of), side(over)]),
        Expectation::Rise {
            of, from, bounds, ..
        } => {
            let Some(earlier) = counterpart(results, point, from) else {
                return Finding::new(Verdict::Unclear, "this run has no such point of the sweep");
            };
            let baseline = Side::new(results, earlier, &name, of, topology);
            let label = format!("{of} at {}", values_in_words(from));
            quotient(metric, *bounds, (of, &label), &[side(of), baseline])
        }
        Expectation::Crossing {
            of,
            with,
            over,
            bounds,
            ..
        } => {
            let points = crossing::sweep_points(results, topology, &metric.name, (of, with), over);
            crossing::judge(*bounds, (of, with), points)
        }
        Expectation::Above { of, than, .. } => ordered(
            metric,
            (Order::Above, claim.margin),
            (of, than),
            &[side(of), side(than)],
        ),
        Expectation::Below { of, than, .. } => ordered(
            metric,
            (Order::Below, claim.margin),
            (of, than),
            &[side(of), side(than)],
        ),
    }
}

/// Claimed order of two means.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Order {
    Above,
    Below,
}

impl Order {
    /// Returns the verdict given whether the first mean is significantly greater.
    fn verdict(self, first_is_greater: bool) -> Verdict {
        if first_is_greater == (self == Self::Above) {
            Verdict::Held
        } else {
            Verdict::NotHeld
        }
    }
}

fn ordered(
    metric: &MetricDescription,
    (order, margin): (Order, Option<(f64, f64)>),
    (of, than): (&str, &str),
    sides: &[Side; 2],
) -> Finding {
    let [first, second] = sides;
    let mut finding = match (first.absent, second.absent) {
        // A value that is absent, such as the time to a target that was never reached or the
        // latency of a saturated system, counts as greater than any measured value.
        (Some(never), None) if never.is_certain() && second.cells.trials() > 1 => {
            Finding::new(order.verdict(true), format!("{of}: {never}"))
        }
        (None, Some(never)) if never.is_certain() && first.cells.trials() > 1 => {
            Finding::new(order.verdict(false), format!("{than}: {never}"))
        }
        _ => incomparable(sides)
            .unwrap_or_else(|| difference(metric, order, &first.cells, &second.cells)),
    };
    if let Some(bounds) = margin.filter(|_| finding.verdict != Verdict::NotHeld) {
        let (greater, less) = if order == Order::Above {
            (first, second)
        } else {
            (second, first)
        };
        let size = match greater.absent.or(less.absent) {
            Some(absent) => unreached(absent, bounds).verdict,
            None => against(
                greater
                    .cells
                    .minus(&less.cells)
                    .estimate()
                    .and_then(|estimate| estimate.half.map(|_| estimate.bounds())),
                bounds,
            ),
        };
        if size != Verdict::Held {
            finding.verdict = size;
        }
    }
    finding
}

/// One side of a comparison: a metric's values for a strategy at a sweep point, on one topology or
/// on all.
#[derive(Default)]
struct Side {
    cells: Cells,
    /// Trials whose value is absent for a reason such as saturation.
    absent: Option<Absent>,
}

impl Side {
    fn new(
        results: &Results,
        number: usize,
        metric: &str,
        strategy: &str,
        topology: Option<&str>,
    ) -> Self {
        let point = &results.description.points[number];
        let Some(strategy) = point.strategy(strategy) else {
            return Self::default();
        };
        let topology = topology.and_then(|name| point.topology(name));
        let cells = results.cells(number, strategy, metric);
        Self {
            cells: topology.map_or_else(|| cells.clone(), |topology| cells.on(topology)),
            absent: results.absent(number, strategy, metric, topology),
        }
    }
}

/// Returns an unclear finding if either mean would omit trials that have no value.
fn incomparable(sides: &[Side; 2]) -> Option<Finding> {
    let absent = sides.iter().filter_map(|side| side.absent);
    let reasons: Vec<String> = absent.map(|absent| absent.to_string()).collect();
    (!reasons.is_empty()).then(|| Finding::new(Verdict::Unclear, reasons.join("; ")))
}

/// Finds the sweep point that has the values `from` and otherwise matches `point`. If `point` is
/// the plan as written, returns the first point with these values.
fn counterpart(results: &Results, point: usize, from: &[(String, String)]) -> Option<usize> {
    let points = &results.description.points;
    let own = &points[point].varied;
    points.iter().position(|point| {
        let varied = &point.varied;
        let mut others = varied.iter().filter(|value| !from.contains(value));
        from.iter().all(|value| varied.contains(value))
            && (own.is_empty() || others.all(|value| own.contains(value)))
    })
}

/// Judges a claim about the ratio of two means. A value that is absent, for example because of
/// saturation, counts as infinite.
fn quotient(
    metric: &MetricDescription,
    bounds: (f64, f64),
    (of, over): (&str, &str),
    sides: &[Side; 2],
) -> Finding {
    let [first, second] = sides;
    match (first.absent, second.absent) {
        (Some(never), None) if never.is_certain() && second.cells.trials() > 1 => {
            let Finding { verdict, seen, .. } = unreached(never, bounds);
            Finding::new(verdict, format!("{of}: {seen}"))
        }
        (None, Some(never)) if never.is_certain() && first.cells.trials() > 1 => {
            let verdict = if bounds.0 <= 0.0 {
                Verdict::Held
            } else {
                Verdict::NotHeld
            };
            Finding::new(verdict, format!("{over}: {never}"))
        }
        _ => incomparable(sides)
            .unwrap_or_else(|| times(metric, bounds, &first.cells, &second.cells)),
    }
}

/// Judges a claim about a value that is absent, because a target was never reached or the system
/// was saturated. If it is absent in all of several trials, it counts as infinite.
fn unreached(absent: Absent, (_, max): (f64, f64)) -> Finding {
    let verdict = if absent.is_certain() && max.is_infinite() {
        Verdict::Held
    } else if absent.is_certain() {
        Verdict::NotHeld
    } else {
        Verdict::Unclear
    };
    Finding::new(verdict, absent.to_string())
}

fn between(metric: &MetricDescription, bounds: (f64, f64), cells: &Cells) -> Finding {
    let Some(estimate) = cells.estimate() else {
        return Finding::new(Verdict::Unclear, "no trial yet");
    };
    let verdict = within(estimate, limits(&metric.name, metric.unit), bounds);
    let mean = metric.estimate(estimate);
    Finding::new(verdict, format!("{mean} ({})", count(estimate.n, cells)))
        .with_side(estimate.mean, bounds)
}

fn difference(metric: &MetricDescription, order: Order, first: &Cells, second: &Cells) -> Finding {
    let differences = first.minus(second);
    let Some(estimate) = differences.estimate() else {
        return Finding::new(Verdict::Unclear, "no pair of trials yet");
    };
    let (low, high) = estimate.bounds();
    // If the means are equal, neither `above` nor `below` holds.
    let verdict = match (estimate.half, order) {
        (Some(_), _) if low > 0.0 => order.verdict(true),
        (Some(_), _) if high < 0.0 => order.verdict(false),
        (Some(_), Order::Above) if high <= 0.0 => Verdict::NotHeld,
        (Some(_), Order::Below) if low >= 0.0 => Verdict::NotHeld,
        _ => Verdict::Unclear,
    };
    let pairs = count(estimate.n, &differences);
    let first = mean(metric, first);
    let second = mean(metric, second);
    let difference = metric.difference(estimate);
    let seen = format!("difference {difference} ({first} and {second}; paired, {pairs})");
    Finding::new(verdict, seen)
}

/// Judges a claim about the ratio of a metric between two topologies, pairing their trials by
/// repetition.
fn growth(metric: &MetricDescription, bounds: (f64, f64), sides: (&Cells, &Cells)) -> Finding {
    times(
        metric,
        bounds,
        &sides.0.by_repetition(),
        &sides.1.by_repetition(),
    )
}

/// Judges the ratio of the means of `first` and `second`.
fn times(metric: &MetricDescription, bounds: (f64, f64), first: &Cells, second: &Cells) -> Finding {
    let Some(ratio) = first.over(second) else {
        return Finding::new(Verdict::Unclear, "no pair of trials yet");
    };
    let dividends = first.paired_with(second);
    let pairs = count(ratio.n, &dividends);
    let dividend = mean(metric, &dividends);
    let divisor = mean(metric, &second.paired_with(first));
    let seen = format!("{} ({dividend} and {divisor}; {pairs})", ratio.text());
    let interval = ratio.interval.filter(|_| !ratio.value.is_nan());
    Finding::new(against(interval, bounds), seen).with_side(ratio.value, bounds)
}

fn mean(metric: &MetricDescription, cells: &Cells) -> String {
    let estimate = cells.estimate();
    estimate.map_or_else(|| "–".to_owned(), |estimate| metric.value(estimate.mean))
}

/// Compares an estimate's confidence interval with the claimed `bounds`, after clamping it to the
/// metric's possible range.
fn within(estimate: Estimate, (min, max): (f64, f64), bounds: (f64, f64)) -> Verdict {
    let (from, to) = estimate.bounds();
    let interval = estimate.half.map(|_| (from.max(min), to.min(max)));
    against(interval, bounds)
}

fn against(interval: Option<(f64, f64)>, (low, high): (f64, f64)) -> Verdict {
    match interval {
        Some((from, to)) if low <= from && to <= high => Verdict::Held,
        Some((from, to)) if to < low || high < from => Verdict::NotHeld,
        _ => Verdict::Unclear,
    }
}

/// Formats the sample size, with the number of trials if that is larger.
fn count(n: usize, cells: &Cells) -> String {
    let of = if cells.trials() > n {
        format!(" topologies, {} trials", cells.trials())
    } else {
        String::new()
    };
    let alone = if n == 1 {
        "; one value has no interval"
    } else {
        ""
    };
    format!("n = {n}{of}{alone}")
}

#[cfg(test)]
mod tests {
    use super::Verdict::{Held, NotHeld, Unclear};
    use super::*;
    use crate::outcome::{Better, MetricUnit};

    fn metric() -> MetricDescription {
        MetricDescription {
            name: "clientsOk".to_owned(),
            what: "clients that keep their share".to_owned(),
            unit: MetricUnit::Share,
            better: Better::More,
        }
    }

    fn on(topology: usize, values: &[f64]) -> Cells {
        let values = values.iter().zip(0..);
        Cells::new(values.map(|(value, repetition)| ((topology, repetition), *value)))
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
            let found = between(&metric(), bounds, &on(0, values)).verdict;
            assert_eq!(found, verdict, "{bounds:?} {values:?}");
        }
        let seen = between(&metric(), (0.9, 1.0), &on(0, values)).seen;
        assert_eq!(seen, "95.0 ± 2.5 % (n = 3)");
    }

    #[test]
    fn unreached_target_counts_as_infinite_time() {
        for (count, bounds, verdict) in [
            (2, (10_000.0, f64::INFINITY), Held),
            (2, (0.0, 10_000.0), NotHeld),
            (2, (10_000.0, 20_000.0), NotHeld),
            (1, (10_000.0, f64::INFINITY), Unclear),
        ] {
            let absent = Absent {
                label: "not reached",
                count,
                total: 2,
            };
            let found = unreached(absent, bounds).verdict;
            assert_eq!(found, verdict, "{count} {bounds:?}");
        }
    }

    #[test]
    fn ratio_between_topologies_pairs_trials_by_repetition() {
        let small = on(0, &[0.1, 0.12, 0.1]);
        let large = on(1, &[0.2, 0.245, 0.2]);
        let Finding { verdict, seen, .. } = growth(&metric(), (1.5, 2.5), (&large, &small));
        assert_eq!(verdict, Held);
        assert_eq!(seen, "2.02 [1.93–2.07] times (21.5 % and 10.7 %; n = 3)");
        for (bounds, small, verdict) in [
            ((0.0, 1.5), &small, NotHeld),
            ((0.0, 2.02), &small, Unclear),
            ((0.0, 2.0), &Cells::default(), Unclear),
        ] {
            let found = growth(&metric(), bounds, (&large, small)).verdict;
            assert_eq!(found, verdict, "{bounds:?}");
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
            let found = times(&metric(), bounds, &on(0, first), &on(0, second));
            assert_eq!(found.verdict, verdict, "{}", found.seen);
        }
    }

    /// Repetitions vary widely while the strategies differ slightly but consistently. Only a paired
    /// comparison detects the difference.
    #[test]
    fn difference_uses_paired_trials() {
        let first = on(0, &[0.50, 0.71, 0.92]);
        let second = on(0, &[0.48, 0.70, 0.90]);
        let Finding { verdict, seen, .. } = difference(&metric(), Order::Above, &first, &second);
        assert_eq!(verdict, Held);
        let expected = "difference +1.7 ± 1.4 points (71.0 % and 69.3 %; paired, n = 3)";
        assert_eq!(seen, expected);
        for (case, first, second, verdict) in [
            ("less", &second, &first, NotHeld),
            ("equal", &first, &first, NotHeld),
            ("mixed", &first, &on(0, &[0.6, 0.6, 0.9]), Unclear),
            ("alone", &first, &Cells::default(), Unclear),
        ] {
            let found = difference(&metric(), Order::Above, first, second);
            assert_eq!(found.verdict, verdict, "{case}");
        }
    }
}
