//! Formats a run's files: raw samples, the JSON result and the measured matrix. Performs no I/O.

use std::collections::BTreeMap;

use serde::Serialize;

use super::heat_map::name_or_empty;
use super::large_packet_results::LargePacketEntry;
use super::path_tables::tolerance_text;
use super::rate_check_results::RateEntry;
use super::verdict_text::cause_text;
use longhaul_core::csv_escape::escape_formula;
use longhaul_core::sanitize::OneLine;
use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_core::units::{Delay, Deviation, Rtt, Span};
use longhaul_formats::csv::{CsvOptions, to_csv};
use longhaul_matrix::{DelayMatrix, MatrixError};
use longhaul_measure::{
    ComparisonBasis, DelayComparison, DelayErrorSummary, DelaySummary, ImpairmentCheck,
    MeasuredFraction, MeasuredJitter, MissingNodes, PathResult, ProbeSample, RttSummary,
    UndersampledImpairment, Verdict, VerdictReason,
};

/// An error from converting measurements into a delay matrix.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum MeasuredMatrixError {
    /// Paths on which no probe arrived.
    #[error("{} of the paths have no measurement; the first is from `{}` to `{}`", .0.len(), .0[0].0, .0[0].1)]
    Unmeasured(Vec<(NodeName, NodeName)>),
    /// The medians do not form a valid matrix.
    #[error("cannot build a matrix from the measured medians: {0}")]
    Matrix(#[from] MatrixError),
}

/// Formats the raw samples as long-form CSV: `from,to,seq,sent_unix_ns,one_way_ms,rtt_ms`.
///
/// A lost probe has empty delay fields. Milliseconds are exact to the nanosecond.
pub fn samples_csv(names: &[NodeName], samples: &[ProbeSample]) -> String {
    let names: Vec<String> = names.iter().map(|name| csv_field(name.as_str())).collect();
    let mut text = String::from("from,to,seq,sent_unix_ns,one_way_ms,rtt_ms\n");
    for sample in samples {
        text += &sample_fields(&names, sample);
        text.push('\n');
    }
    text
}

/// Formats a sample as CSV fields. `names` must already be escaped.
pub(super) fn sample_fields(names: &[String], sample: &ProbeSample) -> String {
    let [from, to] =
        [sample.from, sample.to].map(|node| names.get(node).map_or("", String::as_str));
    [
        from,
        to,
        &sample.seq.to_string(),
        &sample.sent_ns.to_string(),
        &exact_millis(sample.one_way.map(Delay::as_nanos)),
        &exact_millis(sample.rtt.map(Rtt::as_nanos)),
    ]
    .join(",")
}

/// Formats nanoseconds as milliseconds without rounding or exponent, or `None` as an empty field.
fn exact_millis(ns: Option<u64>) -> String {
    ns.map_or(String::new(), |ns| {
        format!("{}.{:06}", ns / 1_000_000, ns % 1_000_000)
    })
}

/// Escapes `text` as a CSV field (RFC 4180), quoting only if necessary.
pub(super) fn csv_field(text: &str) -> String {
    let text = escape_formula(text);
    if text.contains([',', '"', '\n', '\r', '#']) {
        format!("\"{}\"", text.replace('"', "\"\""))
    } else {
        text.into_owned()
    }
}

/// The result of a run as it is written to JSON.
#[derive(Serialize)]
struct ResultFile<'a> {
    format: &'a str,
    backend: &'a str,
    nodes: &'a [NodeName],
    tolerance: ToleranceEntry,
    summary: ResultSummary,
    /// The nodes that were not measured, or only partly, each with the reason.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    missing: BTreeMap<String, String>,
    paths: Vec<PathResultEntry<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    beyond: Option<ImpairmentsEntry<'a>>,
    /// Per-path results of checking whether large packets get through.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    large_packets: Vec<LargePacketEntry<'a>>,
    /// Throughput measured by saturating the rate-limited links.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    rates: Vec<RateEntry<'a>>,
}

/// Measured impairments other than delay, as written to JSON. Packet ratios are fractions from 0 to
/// 1; standard deviations are in nanoseconds.
#[derive(Serialize)]
struct ImpairmentsEntry<'a> {
    lost: Option<MeasuredFraction>,
    doubled: Option<MeasuredFraction>,
    #[serde(skip_serializing_if = "Option::is_none")]
    reordered: Option<MeasuredFraction>,
    paths: Vec<PathImpairmentsEntry<'a>>,
}

#[derive(Serialize)]
struct PathImpairmentsEntry<'a> {
    from: &'a str,
    to: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    lost: Option<MeasuredFraction>,
    #[serde(skip_serializing_if = "Option::is_none")]
    doubled: Option<MeasuredFraction>,
    #[serde(skip_serializing_if = "Option::is_none")]
    reordered: Option<MeasuredFraction>,
    #[serde(skip_serializing_if = "Option::is_none")]
    jitter: Option<MeasuredJitter>,
}

impl<'a> ImpairmentsEntry<'a> {
    fn new(names: &'a [NodeName], check: &ImpairmentCheck) -> Self {
        let paths = check.paths.iter().map(|path| PathImpairmentsEntry {
            from: name_or_empty(names, path.from),
            to: name_or_empty(names, path.to),
            lost: path.lost,
            doubled: path.doubled,
            reordered: path.ahead,
            jitter: path.jitter,
        });
        Self {
            lost: check.lost,
            doubled: check.doubled,
            reordered: check.ahead,
            paths: paths.collect(),
        }
    }
}

#[derive(Serialize)]
struct ToleranceEntry {
    relative: f64,
    absolute_ms: f64,
    text: String,
}

#[derive(Serialize)]
struct ResultSummary {
    /// Whether errors and verdicts refer to one-way delays or round trips.
    basis: ComparisonBasis,
    error_ms: Option<DelayErrorStatistics>,
    sent: u64,
    lost: u64,
    verdict: Verdict,
    /// True if the measurement was interrupted.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    incomplete: bool,
    /// Number of paths that could not be measured.
    #[serde(skip_serializing_if = "is_zero")]
    not_measured: usize,
    /// Impairments that had too few probes for a verdict, each with the number of probes needed.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    not_judged: Vec<UndersampledImpairment>,
}

#[allow(clippy::trivially_copy_pass_by_ref)] // as serde calls it
fn is_zero(count: &usize) -> bool {
    *count == 0
}

/// Statistics of the absolute delay error over all probes that arrived, in milliseconds.
#[derive(Serialize)]
pub(super) struct DelayErrorStatistics {
    p50: f64,
    p99: f64,
    max: f64,
}

impl From<DelayErrorSummary> for DelayErrorStatistics {
    fn from(error: DelayErrorSummary) -> Self {
        Self {
            p50: error.p50.as_millis_f64(),
            p99: error.p99.as_millis_f64(),
            max: error.max.as_millis_f64(),
        }
    }
}

#[derive(Serialize)]
struct PathResultEntry<'a> {
    from: &'a str,
    to: &'a str,
    intended_ms: Option<f64>,
    /// Expected median delay, if it differs from the configured delay.
    #[serde(skip_serializing_if = "Option::is_none")]
    intended_median_ms: Option<f64>,
    one_way_ms: Option<Quantiles>,
    intended_rtt_ms: Option<f64>,
    rtt_ms: Option<Quantiles>,
    sent: u32,
    lost: u32,
    error_ms: Option<f64>,
    /// Upper bound on the error that clock offsets add to the one-way delays.
    clock_bound_ms: Option<f64>,
    verdict: Verdict,
    /// The reason why the path does not pass.
    #[serde(skip_serializing_if = "Option::is_none")]
    cause: Option<VerdictReason>,
    /// Number of probes needed for a verdict, if there were too few.
    #[serde(skip_serializing_if = "Option::is_none")]
    probes_needed: Option<u64>,
    /// A human-readable description of `cause`.
    #[serde(skip_serializing_if = "Option::is_none")]
    why: Option<String>,
    /// True if the sender or receiver was unavailable for all or part of the measurement.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    missing: bool,
}

#[derive(Serialize)]
struct Quantiles {
    p50: f64,
    p90: f64,
    p99: f64,
    max: f64,
}

impl Quantiles {
    fn new([p50, p90, p99, max]: [f64; 4]) -> Self {
        Self { p50, p90, p99, max }
    }

    fn one_way(delay: DelaySummary) -> Self {
        let delays = [delay.p50, delay.p90, delay.p99, delay.max];
        Self::new(delays.map(Delay::as_millis_f64))
    }

    fn rtt(rtt: RttSummary) -> Self {
        Self::new([rtt.p50, rtt.p90, rtt.p99, rtt.max].map(Rtt::as_millis_f64))
    }
}

impl<'a> PathResultEntry<'a> {
    fn new(names: &'a [NodeName], comparison: &DelayComparison, path: &PathResult) -> Self {
        let (there, both) = comparison.intention_known(path);
        Self {
            from: name_or_empty(names, path.from),
            to: name_or_empty(names, path.to),
            intended_ms: there.then(|| path.intended.as_millis_f64()),
            intended_median_ms: (path.intended_median != path.intended)
                .then(|| path.intended_median.as_millis_f64()),
            one_way_ms: path.one_way.map(Quantiles::one_way),
            intended_rtt_ms: both.then(|| path.intended_rtt.as_millis_f64()),
            rtt_ms: path.rtt.map(Quantiles::rtt),
            sent: path.sent,
            lost: path.lost,
            error_ms: path.error.map(Deviation::as_millis_f64),
            clock_bound_ms: path.clock_bound.map(Span::as_millis_f64),
            verdict: path.verdict,
            cause: path.cause,
            probes_needed: path.probes_needed,
            why: path.cause.map(|reason| cause_text(comparison, reason)),
            missing: comparison.lacks(path),
        }
    }
}

/// Formats the result of a run as pretty-printed JSON with a trailing newline.
///
/// Delays are in milliseconds, unmeasured values are `null`, and verdicts are `pass`, `fail` or
/// `not_measured`. Impairments other than delay appear under `check`. `backend` names the delay
/// backend, and `format` is one of [`longhaul_core::formats`].
pub fn result_json(
    format: &str,
    backend: &str,
    names: &[NodeName],
    comparison: &DelayComparison,
    check: &ImpairmentCheck,
) -> String {
    let tolerance = comparison.tolerance;
    let paths = comparison
        .paths
        .iter()
        .map(|path| PathResultEntry::new(names, comparison, path));
    let large = check
        .large
        .iter()
        .map(|path| LargePacketEntry::new(names, path));
    let rates = check.rates.iter().map(|path| RateEntry::new(names, path));
    json(&ResultFile {
        format,
        backend,
        nodes: names,
        tolerance: ToleranceEntry {
            relative: tolerance.relative,
            absolute_ms: tolerance.absolute.as_millis_f64(),
            text: tolerance_text(tolerance),
        },
        summary: ResultSummary {
            basis: comparison.basis,
            error_ms: comparison.error.map(DelayErrorStatistics::from),
            sent: comparison.sent,
            lost: comparison.lost,
            verdict: comparison.verdict,
            incomplete: comparison.interrupted,
            not_measured: comparison.count(Verdict::NotMeasured),
            not_judged: check.not_judged(),
        },
        missing: missing_words(names, &comparison.missing),
        paths: paths.collect(),
        beyond: (!check.paths.is_empty()).then(|| ImpairmentsEntry::new(names, check)),
        large_packets: large.collect(),
        rates: rates.collect(),
    })
}

/// Maps the name of each missing node to the reason why it is missing.
pub fn missing_words(names: &[NodeName], missing: &MissingNodes) -> BTreeMap<String, String> {
    missing
        .nodes
        .iter()
        .filter_map(|(node, missing)| {
            Some((
                names.get(*node)?.to_string(),
                OneLine(&missing.why).to_string(),
            ))
        })
        .collect()
}

/// Formats `value` as pretty-printed JSON with a trailing newline.
pub(super) fn json(value: &impl Serialize) -> String {
    // Serializing fails only for non-string map keys or a failing writer; neither occurs here.
    serde_json::to_string_pretty(value).unwrap_or_default() + "\n"
}

/// Placeholder for an unmeasured path in `measured.csv`. Matrix readers reject it and name the
/// path.
const UNMEASURED: &str = "NA";

/// Formats the measured median one-way delays as CSV, with `NA` for unmeasured paths.
pub fn measured_csv(
    names: &[NodeName],
    comparison: &DelayComparison,
    source: String,
    date: String,
) -> Result<String, MatrixError> {
    medians_csv(
        names,
        &comparison.missing,
        one_way_medians(comparison),
        source,
        date,
    )
}

fn one_way_medians(
    comparison: &DelayComparison,
) -> impl Iterator<Item = ((NodeIndex, NodeIndex), Delay)> {
    let paths = comparison.paths.iter();
    paths.filter_map(|path| Some(((path.from, path.to), path.one_way?.p50)))
}

/// Formats the `medians` of paths as a CSV matrix without the `missing` nodes, with `NA` for the
/// other paths.
pub fn medians_csv(
    names: &[NodeName],
    missing: &MissingNodes,
    medians: impl Iterator<Item = ((NodeIndex, NodeIndex), Delay)>,
    source: String,
    date: String,
) -> Result<String, MatrixError> {
    let (mut matrix, unmeasured) = measured_medians(names, missing, medians)?;
    matrix.metadata.source = Some(source);
    matrix.metadata.date = Some(date);
    if unmeasured.is_empty() {
        return Ok(to_csv(&matrix, CsvOptions::default()));
    }
    matrix.metadata.comments.push(format!(
        "{UNMEASURED} marks the paths without a measurement ({} in total)",
        unmeasured.len()
    ));
    let text = to_csv(&matrix, CsvOptions::default());
    let mut lines: Vec<String> = text.lines().map(str::to_owned).collect();
    let first_row = lines.len() - matrix.len();
    for (from, to) in unmeasured {
        let line = &mut lines[first_row + from];
        // Names may contain commas but values cannot, so count cells from the end.
        let mut cells: Vec<&str> = line.rsplitn(matrix.len() + 1, ',').collect();
        cells[matrix.len() - 1 - to] = UNMEASURED;
        cells.reverse();
        *line = cells.join(",");
    }
    Ok(lines.join("\n") + "\n")
}

/// Returns the measured median one-way delays as a matrix, leaving out missing nodes. Fails if any
/// remaining path is unmeasured.
pub fn measured_matrix(
    names: &[NodeName],
    comparison: &DelayComparison,
) -> Result<DelayMatrix, MeasuredMatrixError> {
    let (matrix, unmeasured) =
        measured_medians(names, &comparison.missing, one_way_medians(comparison))?;
    if unmeasured.is_empty() {
        return Ok(matrix);
    }
    let paths = unmeasured
        .into_iter()
        .map(|(from, to)| (matrix.names()[from].clone(), matrix.names()[to].clone()));
    Err(MeasuredMatrixError::Unmeasured(paths.collect()))
}

/// Returns the matrix of median delays without the missing nodes, and the list of unmeasured paths,
/// which are 0 in the matrix.
fn measured_medians(
    names: &[NodeName],
    missing: &MissingNodes,
    medians: impl Iterator<Item = ((NodeIndex, NodeIndex), Delay)>,
) -> Result<(DelayMatrix, Vec<(NodeIndex, NodeIndex)>), MatrixError> {
    // Maps matrix indices to the comparison's node indices.
    let present: Vec<NodeIndex> = (0..names.len())
        .filter(|node| !missing.nodes.contains_key(node))
        .collect();
    let names: Vec<NodeName> = present.iter().map(|node| names[*node].clone()).collect();
    let n = names.len();
    let mut delays = vec![Delay::ZERO; n * n];
    let mut measured: Vec<bool> = (0..n * n).map(|index| index / n == index % n).collect();
    for ((from, to), median) in medians {
        if let (Ok(from), Ok(to)) = (present.binary_search(&from), present.binary_search(&to)) {
            delays[from * n + to] = median;
            measured[from * n + to] = true;
        }
    }
    let unmeasured = (0..n * n)
        .filter(|index| !measured[*index])
        .map(|index| (index / n, index % n))
        .collect();
    Ok((DelayMatrix::new(names, delays)?, unmeasured))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::test_fixtures::{self, three_nodes};

    #[test]
    fn samples_csv_leaves_lost_fields_empty() {
        let (names, samples, _) = three_nodes();
        insta::assert_snapshot!(samples_csv(&names, &samples), @r#"
        from,to,seq,sent_unix_ns,one_way_ms,rtt_ms
        Paris,Oslo,0,1700000000000000000,10.041000,22.090000
        Paris,Oslo,1,1700000000001000000,10.052000,22.110000
        Paris,"Rome, ""IT""",0,1700000000000000000,20.033000,43.500000
        Paris,"Rome, ""IT""",1,1700000000001000000,,
        Oslo,Paris,0,1700000000000000000,12.020000,22.070000
        Oslo,Paris,1,1700000000001000000,11.990000,22.080000
        Oslo,"Rome, ""IT""",0,1700000000000000000,5.044000,
        Oslo,"Rome, ""IT""",1,1700000000001000000,5.061000,
        "Rome, ""IT""",Paris,0,1700000000000000000,23.500000,43.600000
        "Rome, ""IT""",Paris,1,1700000000001000000,23.510000,43.610000
        "Rome, ""IT""",Oslo,0,1700000000000000000,,
        "Rome, ""IT""",Oslo,1,1700000000001000000,,
        "#);
    }

    #[test]
    fn result_json_matches_snapshot() {
        let (names, _, mut comparison) = three_nodes();
        comparison
            .paths
            .retain(|path| (path.from, path.to) == (0, 2) || (path.from, path.to) == (2, 1));
        insta::assert_snapshot!(result_json(longhaul_core::formats::VERIFY, "userspace", &names, &comparison, &ImpairmentCheck::default()), @r#"
        {
          "format": "longhaul/verify/v1",
          "backend": "userspace",
          "nodes": [
            "Paris",
            "Oslo",
            "Rome, \"IT\""
          ],
          "tolerance": {
            "relative": 0.05,
            "absolute_ms": 1.0,
            "text": "larger of 5 % and 1 ms"
          },
          "summary": {
            "basis": "one_way",
            "error_ms": {
              "p50": 0.044,
              "p99": 3.51,
              "max": 3.51
            },
            "sent": 12,
            "lost": 3,
            "verdict": "fail"
          },
          "paths": [
            {
              "from": "Paris",
              "to": "Rome, \"IT\"",
              "intended_ms": 20.0,
              "one_way_ms": {
                "p50": 20.033,
                "p90": 20.033,
                "p99": 20.033,
                "max": 20.033
              },
              "intended_rtt_ms": 40.0,
              "rtt_ms": {
                "p50": 43.5,
                "p90": 43.5,
                "p99": 43.5,
                "max": 43.5
              },
              "sent": 2,
              "lost": 1,
              "error_ms": 0.033,
              "clock_bound_ms": 0.0,
              "verdict": "pass"
            },
            {
              "from": "Rome, \"IT\"",
              "to": "Oslo",
              "intended_ms": 7.0,
              "one_way_ms": null,
              "intended_rtt_ms": 12.0,
              "rtt_ms": null,
              "sent": 2,
              "lost": 2,
              "error_ms": null,
              "clock_bound_ms": 0.0,
              "verdict": "fail",
              "cause": "lost",
              "why": "too many probes were lost to determine the delay"
            }
          ]
        }
        "#);
    }

    #[test]
    fn measured_medians_form_matrix() {
        let names = test_fixtures::numbered(2);
        let matrix = test_fixtures::matrix(&names, &[0, 10, 12, 0]);
        let samples = [((0, 1), 10_040), ((1, 0), 12_050)]
            .map(|(path, us)| test_fixtures::sample(path, 0, Some(us), None));
        let measured =
            measured_matrix(&names, &test_fixtures::comparison(&matrix, &samples)).unwrap();
        assert_eq!(measured.delay(0, 1), Delay::from_micros(10_040));
        assert_eq!(measured.delay(1, 0), Delay::from_micros(12_050));
    }

    #[test]
    fn unmeasured_paths_are_reported_by_name() {
        let (names, _, comparison) = three_nodes();
        let error = measured_matrix(&names, &comparison).unwrap_err();
        assert_eq!(
            error,
            MeasuredMatrixError::Unmeasured(vec![(names[2].clone(), names[1].clone())])
        );
        let message =
            "1 of the paths have no measurement; the first is from `Rome, \"IT\"` to `Oslo`";
        assert_eq!(error.to_string(), message);
        insta::assert_snapshot!(measured_csv(&names, &comparison, "a test".to_owned(), "today".to_owned()).unwrap(), @r#"
        # source: a test
        # date: today
        # NA marks the paths without a measurement (1 in total)
        # unit: ms
        # kind: one-way
        ,Paris,Oslo,"Rome, ""IT"""
        Paris,0,10.041,20.033
        Oslo,11.99,0,5.044
        "Rome, ""IT""",23.5,NA,0
        "#);
    }
}
