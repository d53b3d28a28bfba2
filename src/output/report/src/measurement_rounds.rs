//! Formats the rounds of a continuous measurement as text or JSON Lines, with the worst paths
//! first.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use serde::Serialize;

use super::heat_map::node_name;
use super::number_format::{counted, number, thousands};
use super::path_tables::{is_known, missing_lines};
use super::result_files::{DelayErrorStatistics, missing_words};
use super::traffic_counts::{NodeTraffic, traffic_line};
use longhaul_core::sanitize::OneLine;
use longhaul_core::topology::NodeName;
use longhaul_core::units::Deviation;
use longhaul_measure::{ComparisonBasis, DelayComparison, PathResult, Verdict};

/// Maximum number of failing paths listed per round.
const MAX_LISTED: usize = 20;

/// One measurement of every path.
#[derive(Debug, Clone)]
pub struct MeasurementRound {
    /// The 1-based round number.
    pub number: u32,
    /// End of the round, such as `2026-11-21T23:00:00Z`.
    pub at: String,
    pub comparison: DelayComparison,
    /// Number of packets dropped by the delay backends during the round.
    pub dropped: u64,
    /// Warnings that qualify the round's measurements.
    pub notes: Vec<String>,
}

impl MeasurementRound {
    /// Returns the number of paths that are outside the tolerance or lost all probes.
    pub fn outside(&self) -> usize {
        self.comparison.count(Verdict::Fail)
    }
}

/// Returns the `count` worst paths: failing ones first, then by error relative to the tolerance,
/// with unmeasured paths counting as worst unless they are cut as intended.
pub fn worst_paths(comparison: &DelayComparison, count: usize) -> Vec<&PathResult> {
    let mut paths: Vec<&PathResult> = comparison.paths.iter().collect();
    if count == 0 || paths.is_empty() {
        return vec![];
    }
    let index = count.min(paths.len()) - 1;
    paths.select_nth_unstable_by_key(index, |path| sort_key(comparison, path));
    paths.truncate(count);
    paths.sort_by_key(|path| sort_key(comparison, path));
    paths
}

/// Returns a key that sorts the worst paths first.
fn sort_key(comparison: &DelayComparison, path: &PathResult) -> impl Ord + use<> {
    let unmeasured = if path.is_cut() { 0.0 } else { f64::INFINITY };
    let share = comparison.share_of_allowed(path).unwrap_or(unmeasured);
    // Non-negative floats are ordered like their bits.
    let badness = (path.verdict == Verdict::Fail, share.abs().to_bits());
    (Reverse(badness), path.from, path.to)
}

/// Formats a path as `n1→n4`.
pub fn path_name(names: &[NodeName], path: &PathResult) -> String {
    let [from, to] = [path.from, path.to].map(|node| OneLine(node_name(names, node)));
    format!("{from}→{to}")
}

/// Formats a round as a summary line that ends with the `traffic`, the worst failing paths, and its
/// notes. Each line starts with the time and round number and ends with a newline.
pub fn round_lines(
    names: &[NodeName],
    round: &MeasurementRound,
    traffic: &[NodeTraffic],
) -> String {
    let traffic = traffic_line(traffic).map_or_else(String::new, |line| format!("; {line}"));
    let head = format!("{} round {}:", round.at, round.number);
    if let Some(line) = round_trips_line(names, &round.comparison) {
        let missing = missing_lines(names, &round.comparison.missing);
        let lines = std::iter::once(&line).chain(&missing).chain(&round.notes);
        return lines.flat_map(|line| [&head, " ", line, "\n"]).collect();
    }

    let outside = round.outside();
    let mut lines = vec![format!(
        "{}{}{traffic}",
        round_totals(round),
        worst_of(names, round)
    )];
    let worst = worst_paths(&round.comparison, MAX_LISTED.min(outside));
    for path in worst {
        let sentence = path_sentence(names, &round.comparison, path);
        lines.push(format!("out of tolerance: {sentence}"));
    }
    if outside > MAX_LISTED {
        lines.push(format!(
            "out of tolerance: {} more",
            thousands(outside - MAX_LISTED)
        ));
    }
    lines.extend(missing_lines(names, &round.comparison.missing));
    lines.extend(round.notes.iter().cloned());
    lines
        .iter()
        .flat_map(|line| [&head, " ", line, "\n"])
        .collect()
}

/// Formats a round's totals, such as `72 paths, |error| p50 0.07 ms, max 1.4 ms, 0 of 216 lost, 1
/// outside`.
pub fn round_totals(round: &MeasurementRound) -> String {
    let DelayComparison {
        paths,
        error,
        sent,
        lost,
        basis,
        ..
    } = &round.comparison;
    let error = error.map_or("no probe arrived".to_owned(), |error| {
        let what = if *basis == ComparisonBasis::RoundTrip {
            "rtt error"
        } else {
            "error"
        };
        let [p50, max] = [error.p50, error.max].map(|span| millis(span.as_millis_f64(), false));
        format!("|{what}| p50 {p50}, max {max}")
    });
    let outside = match round.outside() {
        0 => "none out of tolerance".to_owned(),
        outside => format!("{} out of tolerance", thousands(outside)),
    };
    let unknown = match round.comparison.count(Verdict::NotMeasured) {
        0 => String::new(),
        unknown => format!(", {} not judged", thousands(unknown)),
    };
    let cut = match paths.iter().filter(|path| path.is_cut()).count() {
        0 => String::new(),
        cut => format!(", {} cut as intended", thousands(cut)),
    };
    format!(
        "{}, {error}, {} of {} lost, {outside}{unknown}{cut}",
        counted(paths.len(), "path"),
        thousands(lost),
        thousands(sent)
    )
}

/// Formats the worst failing path, if any, as `, worst n1→n4 +35 ms`.
fn worst_of(names: &[NodeName], round: &MeasurementRound) -> String {
    let worst = worst_paths(&round.comparison, 1.min(round.outside()));
    worst.first().map_or(String::new(), |path| {
        format!(", worst {} {}", path_name(names, path), error_text(path))
    })
}

fn path_sentence(names: &[NodeName], comparison: &DelayComparison, path: &PathResult) -> String {
    let name = path_name(names, path);
    if comparison.lacks(path) {
        return format!("{name} not measured: one of the nodes is missing");
    }
    let (applied, measured) = comparison.judged_ms(path);
    let measured = measured.map_or("nothing".to_owned(), |measured| millis(measured, false));
    let expected = comparison
        .shifted_ms(path)
        .map_or(String::new(), |expected| {
            format!(", expected {}", millis(expected, false))
        });
    format!(
        "{name} applied {}{expected}, measured {measured}, error {}, {} of {} lost",
        millis(applied, false),
        error_text(path),
        path.lost,
        path.sent
    )
}

/// Formats a path's error as `+35 ms`, or `unknown` if no probe arrived.
fn error_text(path: &PathResult) -> String {
    path.error.map_or("unknown".to_owned(), |error| {
        millis(error.as_millis_f64(), true)
    })
}

fn millis(ms: f64, signed: bool) -> String {
    let text = number(ms, 3, signed);
    format!("{} ms", text.trim_end_matches('0').trim_end_matches('.'))
}

/// Formats a round as one newline-terminated JSON line with totals, paths and traffic. `testbed` is
/// the kind and name, written as `"lab":"trade"`.
pub fn round_json(
    testbed: (&str, &str),
    names: &[NodeName],
    round: &MeasurementRound,
    traffic: &[NodeTraffic],
) -> String {
    let comparison = &round.comparison;
    let all = comparison.paths.iter();
    let bad = worst_paths(comparison, round.outside());
    let line = RoundJsonLine {
        format: longhaul_core::formats::WATCH,
        time: &round.at,
        testbed: BTreeMap::from([testbed]),
        round: round.number,
        verdict: comparison.verdict,
        basis: comparison.basis,
        paths: comparison.paths.len(),
        sent: comparison.sent,
        lost: comparison.lost,
        dropped: round.dropped,
        error_ms: comparison.error.map(DelayErrorStatistics::from),
        missing: missing_words(names, &comparison.missing),
        outside: bad
            .into_iter()
            .map(|path| PathJsonEntry::new(names, comparison, path))
            .collect(),
        notes: &round.notes,
        delays: all
            .map(|path| PathJsonEntry::new(names, comparison, path))
            .collect(),
        traffic,
    };
    // Serializing fails only for non-string map keys or a failing writer; neither occurs here.
    serde_json::to_string(&line).unwrap_or_default() + "\n"
}

#[derive(Serialize)]
struct RoundJsonLine<'a> {
    format: &'static str,
    time: &'a str,
    #[serde(flatten)]
    testbed: BTreeMap<&'a str, &'a str>,
    round: u32,
    verdict: Verdict,
    /// Whether `applied_ms`, `measured_ms` and `error_ms` refer to one-way delays or round trips.
    basis: ComparisonBasis,
    paths: usize,
    sent: u64,
    lost: u64,
    dropped: u64,
    error_ms: Option<DelayErrorStatistics>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    missing: BTreeMap<String, String>,
    outside: Vec<PathJsonEntry>,
    notes: &'a [String],
    delays: Vec<PathJsonEntry>,
    traffic: &'a [NodeTraffic],
}

#[derive(Serialize)]
struct PathJsonEntry {
    from: String,
    to: String,
    applied_ms: Option<f64>,
    /// The expected median, if it differs from the applied delay.
    #[serde(skip_serializing_if = "Option::is_none")]
    expected_ms: Option<f64>,
    measured_ms: Option<f64>,
    error_ms: Option<f64>,
    sent: u32,
    lost: u32,
}

impl PathJsonEntry {
    fn new(names: &[NodeName], comparison: &DelayComparison, path: &PathResult) -> Self {
        let (applied_ms, measured_ms) = comparison.judged_ms(path);
        Self {
            from: node_name(names, path.from),
            to: node_name(names, path.to),
            applied_ms: is_known(comparison, path).then_some(applied_ms),
            expected_ms: comparison.shifted_ms(path),
            measured_ms,
            error_ms: path.error.map(Deviation::as_millis_f64),
            sent: path.sent,
            lost: path.lost,
        }
    }
}

/// Lists the round trips, if all paths have one sender and no intended delay.
fn round_trips_line(names: &[NodeName], comparison: &DelayComparison) -> Option<String> {
    let from = comparison.paths.first()?.from;
    let mut parts = Vec::new();
    for path in &comparison.paths {
        if path.from != from || path.intended_rtt.as_nanos() > 0 {
            return None;
        }

        let name = node_name(names, path.to);
        let lost = format!("{} of {} lost", path.lost, path.sent);
        parts.push(match path.rtt.map(|rtt| rtt.p50.as_millis_f64()) {
            Some(millis) if path.lost == 0 => format!("{name} {millis:.3} ms"),
            Some(millis) => format!("{name} {millis:.3} ms ({lost})"),
            None => format!("{name} no answer ({lost})"),
        });
    }
    (comparison.basis == ComparisonBasis::RoundTrip).then(|| parts.join(", "))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::test_fixtures::{comparison, matrix, numbered, sample, three_nodes};
    use longhaul_core::units::{Delay, Span};
    use proptest::prelude::*;

    fn round(comparison: DelayComparison) -> MeasurementRound {
        let notes = vec!["note: 2 packets were dropped".to_owned()];
        MeasurementRound {
            number: 3,
            at: "2026-11-21T23:00:00Z".to_owned(),
            comparison,
            dropped: 2,
            notes,
        }
    }

    #[test]
    fn round_lists_summary_and_failures() {
        let (names, _, comparison) = three_nodes();
        insta::assert_snapshot!(round_lines(&names, &round(comparison), &[]), @r#"
        2026-11-21T23:00:00Z round 3: 6 paths, |error| p50 0.044 ms, max 3.51 ms, 3 of 12 lost, 2 out of tolerance, worst Rome, "IT"→Oslo unknown
        2026-11-21T23:00:00Z round 3: out of tolerance: Rome, "IT"→Oslo applied 7 ms, measured nothing, error unknown, 2 of 2 lost
        2026-11-21T23:00:00Z round 3: out of tolerance: Rome, "IT"→Paris applied 20 ms, measured 23.5 ms, error +3.5 ms, 0 of 2 lost
        2026-11-21T23:00:00Z round 3: note: 2 packets were dropped
        "#);
    }

    #[test]
    fn shows_expected_median_if_it_differs_from_applied_delay() {
        let (names, _, mut comparison) = three_nodes();
        let path = &mut comparison.paths[4];
        assert_eq!((path.from, path.to), (2, 0));
        path.intended_median = Delay::from_micros(19_500);
        path.error = Some(Deviation::from_nanos(4_000_000));
        path.chance = (Span::from_millis(90), Span::from_millis(1));
        // On this side of the median, the allowed error is 1 ms of tolerance plus 1 ms of sampling
        // error.
        let share = comparison.share_of_allowed(&comparison.paths[4]);
        assert_eq!(share, Some(2.0));
        let lines = round_lines(&names, &round(comparison), &[]);
        assert!(
            lines.contains("applied 20 ms, expected 19.5 ms, measured 23.5 ms, error +4 ms"),
            "{lines}"
        );
    }

    #[test]
    fn passing_round_has_one_line() {
        let names = numbered(2);
        let samples = [
            sample((0, 1), 0, Some(10_070), None),
            sample((1, 0), 0, Some(20_000), None),
        ];
        let comparison = comparison(&matrix(&names, &[0, 10, 20, 0]), &samples);
        let round = MeasurementRound {
            notes: vec![],
            dropped: 0,
            ..round(comparison)
        };
        insta::assert_snapshot!(round_lines(&names, &round, &[]), @r#"
        2026-11-21T23:00:00Z round 3: 2 paths, |error| p50 0 ms, max 0.07 ms, 0 of 2 lost, none out of tolerance
        "#);
    }

    #[test]
    fn json_line_matches_text() {
        let (names, _, comparison) = three_nodes();
        let text = round_json(("lab", "trade"), &names, &round(comparison), &[]);
        assert_eq!((text.lines().count(), text.ends_with('\n')), (1, true));
        let value: serde_json::Value = longhaul_core::json::from_str(&text).unwrap();
        assert_eq!(
            (&value["verdict"], &value["lost"], &value["round"]),
            (&"fail".into(), &3.into(), &3.into())
        );
        assert_eq!(value["outside"][0]["measured_ms"], serde_json::Value::Null);
        assert_eq!(value["outside"][1]["error_ms"], 3.5);
    }

    proptest! {
        #[test]
        fn worst_path_selection_agrees_with_sorting_all_paths(delays in prop::collection::vec(0u64..40_000, 12), count in 0usize..14) {
            let names = numbered(4);
            let paths: Vec<_> = (0..4).flat_map(|from| (0..4).map(move |to| (from, to))).filter(|(a, b)| a != b).collect();
            let samples: Vec<_> = paths.iter().zip(&delays).map(|(path, delay)| sample(*path, 0, Some(*delay), None)).collect();
            let delays_ms: Vec<u64> = (0..16).map(|index| if index / 4 == index % 4 { 0 } else { 20 }).collect();
            let comparison = comparison(&matrix(&names, &delays_ms), &samples);
            let worst: Vec<u64> = worst_paths(&comparison, count)
                .iter()
                .map(|path| path.error.unwrap().magnitude().as_nanos() / 1_000)
                .collect();
            let mut expected: Vec<u64> = delays.iter().map(|delay| delay.abs_diff(20_000)).collect();
            expected.sort_unstable_by_key(|error| Reverse(*error));
            expected.truncate(count);
            prop_assert_eq!(worst, expected);
        }
    }
}
