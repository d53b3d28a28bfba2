//! Counts wrong verdicts on seeded samples of known distributions, for `verdict_calibration.txt`.
//!
//! Each sample meets a claim that is just true and one that is just false, and counts as wrong if
//! either verdict is. Claims further from the true value can only be wrong less often.

use std::collections::BTreeMap;
use std::f64::consts::TAU;
use std::fmt::Write;

use super::verdict::judgement::Verdict;
use crate::campaign::{UndecidedClaims, next_repetitions};
use crate::kind_traits::{
    FigureInput, KindReportSections, PointDescription, ReportParameters, StrategyDescription,
    TopologyDescription, TrialRecord,
};
use crate::plan::{Claim, ExpectedResult, FavourableBoundSide, SweepPointSelection};
use crate::report::run_comparison::{ChangeVerdict, RegressionTolerance, compare_results};
use crate::report::verdict::judge;
use crate::report::{RunMetadata, RunResults};
use crate::run::{MetricDescription, RunDescription};
use crate::trial_outcome::{MetricDirection, MetricUnit};
use longhaul_core::random::{ChaCha8Rng, RandomStreams, unit_interval};
use longhaul_report::page::Block;

const SAMPLES: u32 = 200;
const HAIR: f64 = 1e-6;

struct Distribution {
    name: &'static str,
    unit: MetricUnit,
    mean: f64,
    /// Makes a value from a uniform and a standard normal number. NaN is an empty trial.
    draw: fn(f64, f64) -> f64,
}

const DISTRIBUTIONS: [Distribution; 7] = [
    Distribution {
        name: "normal",
        unit: MetricUnit::Milliseconds,
        mean: 100.0,
        draw: |_, z| 100.0 + 10.0 * z,
    },
    Distribution {
        name: "skewed",
        unit: MetricUnit::Milliseconds,
        mean: 100.0,
        draw: |_, z| 100.0 * (z - 0.5).exp(),
    },
    Distribution {
        name: "share",
        unit: MetricUnit::Share,
        mean: 0.2,
        draw: |u, _| u.powi(4),
    },
    Distribution {
        name: "rare",
        unit: MetricUnit::Share,
        mean: 0.05,
        draw: |u, _| f64::from(u < 0.05),
    },
    Distribution {
        name: "equal",
        unit: MetricUnit::Milliseconds,
        mean: 30.0,
        draw: |u, _| if u < 0.1 { 120.0 } else { 20.0 },
    },
    Distribution {
        name: "missing",
        unit: MetricUnit::Milliseconds,
        mean: 100.0,
        draw: |_, z| if z > 1.0 { f64::NAN } else { 100.0 + 10.0 * z },
    },
    // Breaks the assumption of moderate skew.
    Distribution {
        name: "outliers",
        unit: MetricUnit::Milliseconds,
        mean: 30.0,
        draw: |u, z| z + if u < 0.1 { 120.0 } else { 20.0 },
    },
];

#[derive(Debug, serde::Serialize)]
struct EmptyKindReport;

impl KindReportSections for EmptyKindReport {
    fn headlines(&self) -> Vec<&str> {
        Vec::new()
    }

    fn figures(&self, _: &FigureInput) -> Vec<Block> {
        Vec::new()
    }

    fn shared(&self) -> &'static str {
        "are independent"
    }
}

/// Describes a run with these numbers of points, topologies and strategies, named by their indices.
fn description(
    unit: MetricUnit,
    [points, topologies, strategies]: [usize; 3],
    repetitions: u32,
) -> RunDescription {
    let points = (0..points).map(|point| PointDescription {
        varied: vec![("x".into(), point.to_string())],
        topologies: (0..topologies)
            .map(|index| TopologyDescription {
                name: index.to_string(),
                nodes: 2,
                file: String::new(),
                beyond: None,
            })
            .collect(),
        later: Vec::new(),
        strategies: (0..strategies)
            .map(|index| StrategyDescription {
                name: index.to_string(),
                policy: String::new(),
                parameters: serde_json::Map::new(),
                program: None,
            })
            .collect(),
        setting: Vec::new(),
        report_parameters: ReportParameters::new("calibration", EmptyKindReport),
    });
    RunDescription {
        repetitions,
        points: points.collect(),
        metrics: vec![MetricDescription {
            name: "m".into(),
            what: String::new(),
            unit,
            better: MetricDirection::Less,
        }],
        ..RunDescription::default()
    }
}

/// Draws the trials of strategy 0. Strategy 1 always has the true mean, so that differences and
/// ratios keep their skew.
fn sample<'a>(
    description: &'a RunDescription,
    distribution: &Distribution,
    stream: &mut ChaCha8Rng,
) -> RunResults<'a> {
    let records = description.trial_ids().into_iter().map(|id| {
        let value = if id.strategy == 0 {
            let radius = (-2.0 * (1.0 - unit_interval(stream)).ln()).sqrt();
            let normal = radius * (TAU * unit_interval(stream)).cos();
            (distribution.draw)(unit_interval(stream), normal)
        } else {
            distribution.mean
        };
        TrialRecord {
            point: id.point,
            topology: id.topology,
            repetition: id.repetition,
            strategy: id.strategy,
            metrics: BTreeMap::from([("m".into(), value.is_finite().then_some(value))]),
            ..TrialRecord::default()
        }
    });
    RunResults {
        description,
        records: records.collect(),
        simulated: Vec::new(),
        metadata: RunMetadata::default(),
    }
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum CalibrationCase {
    Mean,
    Order,
    Ratio,
    Growth,
    Rise,
    Figure,
    Everywhere,
    UpTo,
    Crossing,
    UntilDecided,
    Compare,
    Gate,
    Power,
}

const ROWS: [(&str, CalibrationCase, &[u32]); 13] = [
    ("bounds of a mean", CalibrationCase::Mean, &[2, 3, 10, 80]),
    ("`above`, `below`", CalibrationCase::Order, &[3, 20]),
    ("`over`", CalibrationCase::Ratio, &[3, 20]),
    ("`relativeTo` a topology", CalibrationCase::Growth, &[5]),
    ("`relativeTo` a point", CalibrationCase::Rise, &[5]),
    (
        "a figure that can be exceeded",
        CalibrationCase::Figure,
        &[5],
    ),
    (
        "`at: everywhere`, 4 points",
        CalibrationCase::Everywhere,
        &[5],
    ),
    ("`upTo`, 4 points", CalibrationCase::UpTo, &[5]),
    ("`crossing`, 4 points", CalibrationCase::Crossing, &[5]),
    (
        "`--until-decided`, from 3",
        CalibrationCase::UntilDecided,
        &[24],
    ),
    ("`compare`, one row", CalibrationCase::Compare, &[3, 20]),
    (
        "`compare`, a regression in 8 rows",
        CalibrationCase::Gate,
        &[3],
    ),
    (
        "*right* verdicts on “at most twice the mean”",
        CalibrationCase::Power,
        &[5, 40],
    ),
];

impl CalibrationCase {
    fn shape(self) -> [usize; 3] {
        match self {
            Self::Order | Self::Ratio => [1, 1, 2],
            Self::Growth => [1, 2, 1],
            Self::Rise => [2, 1, 1],
            Self::Everywhere | Self::UpTo => [4, 1, 1],
            Self::Crossing => [4, 1, 2],
            Self::Gate => [8, 1, 1],
            _ => [1, 1, 1],
        }
    }

    /// Returns the claim that the value is at most `factor` times the true one.
    fn claim(self, mean: f64, factor: f64) -> Claim {
        let [metric, of, other] = ["m", "0", "1"].map(str::to_owned);
        let bounds = (f64::NEG_INFINITY, factor);
        let point = |value: &str| vec![("x".to_owned(), value.to_owned())];
        let expectation = match self {
            Self::Order if factor < 1.0 => ExpectedResult::Below {
                metric,
                of,
                than: other,
            },
            Self::Order => ExpectedResult::Above {
                metric,
                of,
                than: other,
            },
            Self::Ratio => ExpectedResult::Ratio {
                metric,
                of,
                over: other,
                bounds,
            },
            Self::Growth => ExpectedResult::Growth {
                metric,
                of,
                from: other,
                bounds,
            },
            Self::Rise => ExpectedResult::Rise {
                metric,
                of,
                from: point("1"),
                bounds,
            },
            Self::Crossing => ExpectedResult::Crossing {
                metric,
                of,
                with: other,
                over: "x".into(),
                bounds: (0.0, 3.0),
            },
            Self::Figure => ExpectedResult::Between {
                metric,
                of,
                bounds: (mean * (1.0 - HAIR), mean * factor),
            },
            _ => ExpectedResult::Between {
                metric,
                of,
                bounds: (f64::NEG_INFINITY, mean * factor),
            },
        };
        Claim {
            expectation,
            topology: Some("0".into()),
            at: match self {
                Self::Everywhere => Some(SweepPointSelection::Everywhere),
                Self::Rise => Some(SweepPointSelection::With(point("0"))),
                _ => None,
            },
            up_to: self == Self::UpTo,
            exceeded: (self == Self::Figure).then_some(FavourableBoundSide::Below),
            ..Claim::default()
        }
    }

    /// Returns `true` if a sample gets a wrong verdict, or for [`Self::Power`] the right one.
    fn counts(
        self,
        description: &RunDescription,
        distribution: &Distribution,
        stream: &mut ChaCha8Rng,
    ) -> bool {
        let results = sample(description, distribution, stream);
        let verdict = |factor| {
            let claim = self.claim(distribution.mean, factor);
            if self == Self::UntilDecided {
                return until_decided(&claim, &results);
            }
            let judged = judge(&claim, &results);
            if judged.verdict != Verdict::Unclear {
                assert!(judged.trials.is_complete(), "{judged:?}");
                assert_eq!(
                    judged.assumes.is_empty(),
                    distribution.unit == MetricUnit::Share
                );
            }
            judged.verdict
        };
        let is_wrong = |factor, truth| ![truth, Verdict::Unclear].contains(&verdict(factor));
        match self {
            Self::Power => verdict(2.0) == Verdict::Held,
            Self::Crossing => is_wrong(1.0, Verdict::NotHeld),
            Self::Figure => is_wrong(1.0, Verdict::Held),
            Self::Order => is_wrong(1.0, Verdict::NotHeld) || is_wrong(0.0, Verdict::NotHeld),
            Self::Compare | Self::Gate => {
                // The change equals the tolerance, so neither side of it is right.
                let runs = [results, sample(description, distribution, stream)];
                let comparison =
                    compare_results(&runs, &[], Some(&RegressionTolerance::Relative(0.0)), None);
                comparison
                    .expect("comparable")
                    .rows
                    .iter()
                    .any(|row| match row.change {
                        ChangeVerdict::Regression => true,
                        ChangeVerdict::Missing | ChangeVerdict::Unclear => false,
                        ChangeVerdict::Better | ChangeVerdict::Same | ChangeVerdict::Worse => {
                            self == Self::Compare
                        }
                    })
            }
            _ => is_wrong(1.0, Verdict::Held) || is_wrong(1.0 - HAIR, Verdict::NotHeld),
        }
    }
}

/// Reveals the trials of `all` as `--until-decided` would run them.
fn until_decided(claim: &Claim, all: &RunResults) -> Verdict {
    let mut description = RunDescription {
        repetitions: 3,
        ..all.description.clone()
    };
    let mut metadata = RunMetadata::default();
    loop {
        metadata.metadata.look += 1;
        let results = RunResults {
            description: &description,
            records: all.records[..description.repetitions as usize].to_vec(),
            simulated: Vec::new(),
            metadata: metadata.clone(),
        };
        let judged = [judge(claim, &results)];
        match next_repetitions(description.repetitions, all.description.repetitions) {
            Some(next) if UndecidedClaims::among(&judged).needs_trials => {
                description.repetitions = next;
            }
            _ => return judged[0].verdict,
        }
    }
}

#[test]
fn judging_each_topology_keeps_wrong_verdicts_within_five_percent() {
    for distribution in &DISTRIBUTIONS[..2] {
        let description = description(distribution.unit, [1, 3, 1], 4);
        let mut stream = RandomStreams::new(0).stream(distribution.name, 3);
        let claim = Claim {
            topology: None,
            ..CalibrationCase::Mean.claim(distribution.mean, 1.0)
        };
        // The true mean lies at the bound, so any decision is wrong for a claim a hair away.
        let wrong = (0..1_000)
            .map(|_| judge(&claim, &sample(&description, distribution, &mut stream)))
            .filter(|judged| judged.verdict != Verdict::Unclear)
            .count();
        assert!(wrong <= 50, "{}: {wrong}", distribution.name);
    }
}

#[test]
fn wrong_verdicts_on_means_stay_within_five_percent() {
    check_rows(&ROWS[..6]);
}

#[test]
fn wrong_verdicts_on_sweeps_stay_within_five_percent() {
    check_rows(&ROWS[6..9]);
}

#[test]
fn wrong_verdicts_of_gates_stay_within_five_percent() {
    check_rows(&ROWS[9..]);
}

/// Checks these rows of the recorded table. `LONGHAUL_CALIBRATION_SAMPLES` prints more precise
/// rows, which are not recorded.
fn check_rows(rows: &[(&str, CalibrationCase, &[u32])]) {
    let samples = std::env::var("LONGHAUL_CALIBRATION_SAMPLES")
        .map_or(SAMPLES, |text| text.parse().expect("a number"));
    let recorded = include_str!("verdict_calibration.txt");
    let names = DISTRIBUTIONS.map(|distribution| distribution.name);
    assert!(recorded.contains(&names.join(" | ")), "{names:?}");

    let mut table = String::new();
    let mut worst = 0.0_f64;
    for &(label, case, sizes) in rows {
        for size in sizes {
            let _ = write!(table, "| {label} | {size} |");
            for distribution in &DISTRIBUTIONS {
                let description = description(distribution.unit, case.shape(), *size);
                let mut stream =
                    RandomStreams::new(case as u64).stream(distribution.name, u64::from(*size));
                let count = (0..samples)
                    .filter(|_| case.counts(&description, distribution, &mut stream))
                    .count();
                let percent = 100.0 * count as f64 / f64::from(samples);
                let _ = write!(table, " {percent:.1} |");
                if case != CalibrationCase::Power && distribution.name != "outliers" {
                    worst = worst.max(percent);
                }
            }
            table.push('\n');
        }
    }
    println!("{table}");
    assert!(worst <= 5.0, "{worst} % of the verdicts are wrong");
    assert!(
        samples != SAMPLES || recorded.contains(&table),
        "copy the rows to verdict_calibration.txt"
    );
}
