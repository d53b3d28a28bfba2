//! Compares measured with intended delays, per path and overall. Performs no I/O.

use longhaul_core::topology::NodeIndex;
use longhaul_core::units::{Delay, Deviation, Rtt, Span};
use longhaul_matrix::DelayMatrix;

use super::clock_offset::{ComparisonBasis, NodeClocks};
use super::delay_check::{DelayCheckResult, DelayErrorBudget, DelayFinding, PathExpectation};
use super::median_interval::{dependent_median_interval, percentile};
use super::missing_nodes::MissingNodes;
use super::results::{
    DelayComparison, DelayErrorSummary, DelayStatistics, PathResult, ProbeSample, Tolerance,
    Verdict, VerdictReason, overall_verdict, sending_time,
};

/// Acceptable probability that a correct path fails, or still cannot be judged with the suggested
/// number of probes.
const CHANCE: f64 = 1e-3;
/// Number of statistical tests per path: median too low, median too high, and packets not delayed.
const TESTS_PER_PATH: f64 = 3.0;

/// Judges `samples` against the constant delays in `intended`.
pub fn compare(
    intended: &DelayMatrix,
    samples: &[ProbeSample],
    tolerance: Tolerance,
) -> DelayComparison {
    compare_by(&NodeClocks::One, intended, samples, tolerance)
}

/// Like [`compare`], but takes the nodes' clocks into account. If they differ, round-trip medians
/// are judged against the sum of the intended delays in both directions.
pub fn compare_by(
    clocks: &NodeClocks,
    intended: &DelayMatrix,
    samples: &[ProbeSample],
    tolerance: Tolerance,
) -> DelayComparison {
    compare_expected(
        clocks,
        intended,
        |from, to| PathExpectation::constant(intended.delay(from, to)),
        samples,
        tolerance,
    )
}

/// Judges `samples` against the `expected` behaviour of each path.
///
/// A path passes if its packets are delayed and its median one-way delay is within `tolerance` plus
/// sampling error of the intended one. It fails if fewer than half of the expected probes arrived
/// and chance does not explain that, since the median is then unknown. Other loss is reported but
/// not judged, and a path that should and does lose everything is not judged.
///
/// A probe is lost if neither it nor its reply arrived. A path is not measured if it has no
/// samples, or has replies whose requests were not recorded. Samples of paths outside the matrix
/// are ignored.
pub fn compare_expected(
    clocks: &NodeClocks,
    intended: &DelayMatrix,
    expected: impl Fn(NodeIndex, NodeIndex) -> PathExpectation,
    samples: &[ProbeSample],
    tolerance: Tolerance,
) -> DelayComparison {
    let n = intended.len();
    let mut by_path: Vec<Vec<&ProbeSample>> = vec![Vec::new(); n * n];
    for sample in samples
        .iter()
        .filter(|sample| sample.from < n && sample.to < n && sample.from != sample.to)
    {
        by_path[sample.from * n + sample.to].push(sample);
    }
    let tests = TESTS_PER_PATH * (n * n.saturating_sub(1)).max(1) as f64;
    let error_budget = DelayErrorBudget {
        tolerance,
        chance: CHANCE / tests,
    };
    let paths: Vec<PathResult> = intended
        .paths()
        .map(|(from, to)| {
            judge(
                clocks,
                intended,
                (from, to),
                &expected,
                &by_path[from * n + to],
                error_budget,
            )
        })
        .collect();
    let basis = clocks.basis();
    DelayComparison {
        basis,
        error: error_summary(basis, n, &paths, by_path.iter().flatten().copied()),
        sent: paths.iter().map(|path| u64::from(path.sent)).sum(),
        lost: paths.iter().map(|path| u64::from(path.lost)).sum(),
        verdict: overall_verdict(&paths),
        tolerance,
        missing: MissingNodes::default(),
        latest: Span::ZERO,
        each_probe: Span::ZERO,
        interrupted: false,
        paths,
    }
}

/// Returns a path's expected and measured delays, either one-way or round-trip.
fn judged_by(
    basis: ComparisonBasis,
    there: &PathExpectation,
    back: impl FnOnce() -> PathExpectation,
    one_way: &[Delay],
    rtt: &[Rtt],
) -> (PathExpectation, Vec<Delay>) {
    match basis {
        ComparisonBasis::OneWay => (there.clone(), one_way.to_vec()),
        ComparisonBasis::RoundTrip => {
            let delays = rtt.iter().map(|rtt| Delay::from_nanos(rtt.as_nanos()));
            (there.and_back(&back()), delays.collect())
        }
    }
}

/// Judges one path, using the return path's expectation for round trips.
fn judge(
    clocks: &NodeClocks,
    matrix: &DelayMatrix,
    (from, to): (NodeIndex, NodeIndex),
    expected: &dyn Fn(NodeIndex, NodeIndex) -> PathExpectation,
    samples: &[&ProbeSample],
    error_budget: DelayErrorBudget,
) -> PathResult {
    let one_way = ascending(samples.iter().filter_map(|sample| sample.one_way));
    let rtt = ascending(samples.iter().filter_map(|sample| sample.rtt));
    let basis = clocks.basis();
    let there = expected(from, to);
    let (expected, arrived) = judged_by(basis, &there, || expected(to, from), &one_way, &rtt);
    let duration = sending_time(samples);
    let result = expected.judge(&arrived, samples.len(), duration, error_budget);
    let lost = samples
        .iter()
        .filter(|sample| sample.one_way.is_none() && sample.rtt.is_none())
        .count();
    let (cause, probes_needed) = if samples.is_empty() {
        (Some(VerdictReason::ProbesLate), None)
    } else if expected.is_cut() && !arrived.is_empty() {
        (Some(VerdictReason::NotHeld), None)
    } else if expected.enough(arrived.len(), samples.len()) {
        cause_of(result)
    } else if basis == ComparisonBasis::OneWay && there.enough(samples.len() - lost, samples.len())
    {
        (Some(VerdictReason::ArrivalsUnrecorded), None)
    } else {
        (Some(VerdictReason::Lost), None)
    };
    let intended = matrix.delay(from, to);
    let intended_rtt = matrix.round_trip(from, to);
    let (intended_median, intended_rtt_median) = match basis {
        ComparisonBasis::OneWay => (result.expected, intended_rtt),
        ComparisonBasis::RoundTrip => (intended, Rtt::from_nanos(result.expected.as_nanos())),
    };
    PathResult {
        from,
        to,
        intended,
        intended_median,
        intended_rtt,
        intended_rtt_median,
        one_way: summary(&one_way),
        one_way_ci: dependent_median_interval(
            &one_way,
            there.memory.inflation(one_way.len(), duration),
        ),
        clock_bound: clocks.bound(from, to),
        rtt: summary(&rtt),
        sent: count(samples.len()),
        lost: count(lost),
        chance: result.chance,
        error: result.error,
        verdict: cause.map_or(Verdict::Pass, VerdictReason::verdict),
        cause,
        probes_needed,
    }
}

/// Returns why a path does not pass and, if it has too few probes, how many it needs.
fn cause_of(result: DelayCheckResult) -> (Option<VerdictReason>, Option<u64>) {
    match result.finding {
        DelayFinding::Right => (None, None),
        DelayFinding::Outside => (Some(VerdictReason::Delay), None),
        DelayFinding::NotHeld => (Some(VerdictReason::NotHeld), None),
        DelayFinding::TooFew { needed } => (Some(VerdictReason::TooFewProbes), Some(needed)),
    }
}

fn error_summary<'a>(
    basis: ComparisonBasis,
    nodes: usize,
    paths: &[PathResult],
    samples: impl Iterator<Item = &'a ProbeSample>,
) -> Option<DelayErrorSummary> {
    let mut medians = vec![(Delay::ZERO, Rtt::ZERO); nodes * nodes];
    for path in paths {
        medians[path.from * nodes + path.to] = (path.intended_median, path.intended_rtt_median);
    }
    let errors = samples.filter_map(|sample| {
        let (one_way, rtt) = medians[sample.from * nodes + sample.to];
        match basis {
            ComparisonBasis::OneWay => Some(sample.one_way?.deviation(one_way)),
            ComparisonBasis::RoundTrip => Some(sample.rtt?.deviation(rtt)),
        }
    });
    let magnitudes = ascending(errors.map(Deviation::magnitude));
    Some(DelayErrorSummary {
        p50: percentile(&magnitudes, 50)?,
        p99: percentile(&magnitudes, 99)?,
        max: *magnitudes.last()?,
    })
}

fn summary<T: Copy>(ascending: &[T]) -> Option<DelayStatistics<T>> {
    Some(DelayStatistics {
        min: *ascending.first()?,
        p50: percentile(ascending, 50)?,
        p90: percentile(ascending, 90)?,
        p99: percentile(ascending, 99)?,
        max: *ascending.last()?,
    })
}

fn ascending<T: Ord>(values: impl Iterator<Item = T>) -> Vec<T> {
    let mut values: Vec<T> = values.collect();
    values.sort_unstable();
    values
}

fn count(length: usize) -> u32 {
    u32::try_from(length).unwrap_or(u32::MAX)
}

/// Baseline delays: the medians of a measurement without impairments.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BaselineMatrix {
    nodes: usize,
    medians: Vec<(Option<Delay>, Option<Rtt>)>,
}

impl BaselineMatrix {
    /// Computes the baseline for `nodes` nodes from unimpaired samples. Paths without samples get
    /// no baseline.
    pub fn from_samples(nodes: usize, samples: &[ProbeSample]) -> Self {
        let mut by_path: Vec<(Vec<Delay>, Vec<Rtt>)> =
            vec![(Vec::new(), Vec::new()); nodes * nodes];
        for sample in samples
            .iter()
            .filter(|sample| sample.from < nodes && sample.to < nodes)
        {
            let (one_way, rtt) = &mut by_path[sample.from * nodes + sample.to];
            one_way.extend(sample.one_way);
            rtt.extend(sample.rtt);
        }
        let medians = by_path.into_iter().map(|(one_way, rtt)| {
            (
                percentile(&ascending(one_way.into_iter()), 50),
                percentile(&ascending(rtt.into_iter()), 50),
            )
        });
        Self {
            nodes,
            medians: medians.collect(),
        }
    }

    /// Returns the median one-way delay of a path, or `None` if it was not measured.
    pub fn one_way(&self, from: NodeIndex, to: NodeIndex) -> Option<Delay> {
        self.entry(from, to).0
    }

    /// Returns the median round trip of a path, or `None` if it was not measured.
    pub fn rtt(&self, from: NodeIndex, to: NodeIndex) -> Option<Rtt> {
        self.entry(from, to).1
    }

    fn entry(&self, from: NodeIndex, to: NodeIndex) -> (Option<Delay>, Option<Rtt>) {
        let known = from < self.nodes && to < self.nodes;
        if known {
            self.medians[from * self.nodes + to]
        } else {
            (None, None)
        }
    }
}

/// Subtracts each path's baseline from its samples, saturating at zero. Paths without a baseline
/// are unchanged.
pub fn subtract_base(samples: &[ProbeSample], base: &BaselineMatrix) -> Vec<ProbeSample> {
    samples
        .iter()
        .map(|sample| {
            let one_way_base = base
                .one_way(sample.from, sample.to)
                .unwrap_or_default()
                .as_nanos();
            let rtt_base = base
                .rtt(sample.from, sample.to)
                .unwrap_or_default()
                .as_nanos();
            ProbeSample {
                one_way: sample
                    .one_way
                    .map(|delay| Delay::from_nanos(delay.as_nanos().saturating_sub(one_way_base))),
                rtt: sample
                    .rtt
                    .map(|rtt| Rtt::from_nanos(rtt.as_nanos().saturating_sub(rtt_base))),
                ..*sample
            }
        })
        .collect()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::fixtures::{TOLERANCE, matrix, sample};
    use proptest::prelude::*;

    fn both_ways(one_way: &[u64]) -> Vec<ProbeSample> {
        [(0, 1), (1, 0)]
            .into_iter()
            .flat_map(|path| {
                (0..)
                    .zip(one_way)
                    .map(move |(seq, ns)| sample(path, seq, Some(*ns), Some(ns * 2)))
            })
            .collect()
    }

    #[test]
    fn single_probe_has_no_confidence_interval() {
        let result = compare(
            &matrix(2, |_, _| 20_000_000),
            &both_ways(&[20_300_000]),
            TOLERANCE,
        );
        let path = &result.paths[0];
        let one_way = path.one_way.unwrap();
        let all = [
            one_way.min,
            one_way.p50,
            one_way.p90,
            one_way.p99,
            one_way.max,
        ];
        assert_eq!(all, [Delay::from_nanos(20_300_000); 5]);
        assert_eq!(path.one_way_ci, None);
        assert_eq!(path.error, Some(Deviation::from_nanos(300_000)));
        assert_eq!(path.intended_rtt, Rtt::from_millis(40));
        assert_eq!(result.verdict, Verdict::Pass);
    }

    #[test]
    fn total_loss_fails_without_statistics() {
        let samples = [sample((0, 1), 0, None, None), sample((0, 1), 1, None, None)];
        let result = compare(&matrix(2, |_, _| 0), &samples, TOLERANCE);
        let path = &result.paths[0];
        let found = (path.sent, path.lost, path.one_way, path.rtt, path.error);
        assert_eq!(found, (2, 2, None, None, None));
        let found = (path.verdict, result.paths[1].verdict);
        assert_eq!(found, (Verdict::Fail, Verdict::NotMeasured));
        assert_eq!((result.sent, result.lost, result.error), (2, 2, None));
        assert_eq!(result.verdict, Verdict::Fail);
    }

    fn verdict_with_arrivals(arrived: usize) -> Verdict {
        let mut samples = both_ways(&[20_000_000; 10]);
        for sample in &mut samples {
            if sample.seq as usize >= arrived {
                sample.one_way = None;
                sample.rtt = None;
            }
        }
        compare(&matrix(2, |_, _| 20_000_000), &samples, TOLERANCE).verdict
    }

    #[test]
    fn path_fails_if_under_half_of_probes_arrive() {
        assert_eq!(
            (verdict_with_arrivals(5), verdict_with_arrivals(4)),
            (Verdict::Pass, Verdict::Fail)
        );
    }

    fn expectation(arriving: f64) -> PathExpectation {
        PathExpectation {
            arriving,
            ..PathExpectation::constant(Delay::from_millis(20))
        }
    }

    #[test]
    fn expected_total_loss_does_not_fail() {
        let lost: Vec<ProbeSample> = (0..20)
            .map(|seq| {
                sample(
                    (seq as usize % 2, 1 - seq as usize % 2),
                    seq / 2,
                    None,
                    None,
                )
            })
            .collect();
        let none = |arriving| {
            let found = compare_expected(
                &NodeClocks::One,
                &matrix(2, |_, _| 0),
                |_, _| expectation(arriving),
                &lost,
                TOLERANCE,
            );
            (found.verdict, found.probes_needed())
        };
        assert_eq!(none(0.0), (Verdict::Pass, None));
        assert_eq!(none(0.5), (Verdict::NotMeasured, Some(67)));
        assert_eq!(none(0.9), (Verdict::Fail, None));
        assert!(
            !expectation(0.5).enough(16, 100) && expectation(0.5).enough(30, 100),
            "half, and four deviations of five"
        );
        let bursts = PathExpectation {
            bursts: 9.0,
            ..expectation(0.5)
        };
        assert!(
            bursts.enough(0, 30) && !expectation(0.5).enough(0, 30),
            "bursts"
        );
    }

    fn allows(intended_ms: u64, error_us: u64) -> bool {
        TOLERANCE.allows(Delay::from_millis(intended_ms), Span::from_micros(error_us))
    }

    #[test]
    fn tolerance_is_larger_of_relative_and_absolute() {
        assert!(allows(0, 1_000) && !allows(0, 1_001));
        assert!(allows(100, 5_000) && !allows(100, 5_001));
    }

    #[test]
    fn one_bad_path_fails_comparison() {
        let mut samples = both_ways(&[10_000_000; 10]);
        for sample in samples.iter_mut().filter(|sample| sample.from == 1) {
            sample.one_way = Some(Delay::from_micros(11_001));
        }
        let result = compare(&matrix(2, |_, _| 10_000_000), &samples, TOLERANCE);
        let found = result
            .paths
            .iter()
            .map(|path| path.verdict)
            .collect::<Vec<_>>();
        assert_eq!(found, [Verdict::Pass, Verdict::Fail]);
        assert_eq!(result.verdict, Verdict::Fail);
        assert_eq!(result.error.unwrap().max, Span::from_micros(1_001));
    }

    #[test]
    fn computes_median_interval_for_ten_probes() {
        let delays: Vec<u64> = (1..=10).rev().map(|ms| ms * 1_000_000).collect();
        let path = &compare(&matrix(2, |_, _| 5_000_000), &both_ways(&delays), TOLERANCE).paths[0];
        let expected = Some((Delay::from_millis(2), Delay::from_millis(9)));
        assert_eq!(path.one_way_ci, expected);
    }

    #[test]
    fn subtracts_baseline_where_known() {
        let base = BaselineMatrix::from_samples(
            2,
            &[
                sample((0, 1), 0, Some(10), Some(30)),
                sample((0, 1), 1, Some(12), None),
            ],
        );
        let samples = [
            sample((0, 1), 0, Some(100), Some(200)),
            sample((0, 1), 1, Some(5), None),
            sample((1, 0), 0, Some(7), Some(9)),
        ];
        let less = subtract_base(&samples, &base);
        let expected = [
            sample((0, 1), 0, Some(90), Some(170)),
            sample((0, 1), 1, Some(0), None),
            sample((1, 0), 0, Some(7), Some(9)),
        ];
        assert_eq!(less, expected);
    }

    proptest! {
        #[test]
        fn results_agree_with_brute_force(
            raw in prop::collection::vec((0usize..3, 0usize..3, prop::option::of(0u64..40_000_000), prop::option::of(0u64..80_000_000)), 0..80)
        ) {
            let matrix = matrix(3, |from, to| (from * 10 + to) as u64 * 1_000_000);
            let samples: Vec<ProbeSample> = raw.iter().map(|(from, to, one_way, rtt)| sample((*from, *to), 0, *one_way, *rtt)).collect();
            let result = compare(&matrix, &samples, TOLERANCE);
            prop_assert_eq!(result.paths.len(), 6);
            for path in &result.paths {
                let own: Vec<_> = raw.iter().filter(|raw| raw.0 == path.from && raw.1 == path.to).collect();
                prop_assert_eq!(path.sent as usize, own.len());
                prop_assert_eq!(path.lost as usize, own.iter().filter(|raw| raw.2.is_none() && raw.3.is_none()).count());
                let mut delays: Vec<u64> = own.iter().filter_map(|raw| raw.2).collect();
                delays.sort_unstable();
                let median = delays.get(delays.len().saturating_sub(1) / 2).copied();
                prop_assert_eq!(path.one_way.map(|one_way| one_way.p50.as_nanos()), median);
                let allowed = (path.intended.as_nanos() / 20).max(1_000_000);
                // At least half of the packets must take half of the delay, or more than machine
                // noise.
                let held_from = (path.intended.as_nanos() / 2).min(10_000_000);
                let held = delays.iter().filter(|delay| **delay >= held_from).count();
                let pass = median.is_some_and(|median| median.abs_diff(path.intended.as_nanos()) <= allowed)
                    && held >= delays.len() - held
                    // A single delayed packet may be machine noise.
                    && (held != 1 || delays.len() == 1)
                    && delays.len() >= own.len() - delays.len();
                prop_assert_eq!(path.verdict == Verdict::Pass, pass);
            }
            let worst = raw.iter().filter(|raw| raw.0 != raw.1).filter_map(|raw| {
                raw.2.map(|one_way| one_way.abs_diff((raw.0 * 10 + raw.1) as u64 * 1_000_000))
            }).max();
            prop_assert_eq!(result.error.map(|error| error.max.as_nanos()), worst);
        }
    }
}
