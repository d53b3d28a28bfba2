//! Groups the findings of different paths that happen at the same time.

use std::collections::BTreeMap;
use std::time::Duration;

use super::finding::Finding;
use super::{IncidentKind, Period};

/// Simultaneous findings of one class, by path.
pub(super) type Cluster = BTreeMap<usize, Finding>;

pub(super) fn clusters<'a>(
    paths: impl Iterator<Item = &'a Vec<Finding>>,
    interval: Duration,
) -> Vec<Cluster> {
    let mut all: Vec<(usize, Finding)> = Vec::new();
    for (index, findings) in paths.enumerate() {
        all.extend(findings.iter().map(|&finding| (index, finding)));
    }
    all.sort_by_key(|(path, finding)| (finding.class(), *path, finding.period));
    let tolerance = interval.mul_f64(1.5);
    let mut clusters = Vec::new();
    for class in all.chunk_by_mut(|a, b| a.1.class() == b.1.class()) {
        let kind = class[0].1.kind;
        let is_temporary = matches!(kind, IncidentKind::TemporaryChange { .. });
        if is_temporary {
            correct_ends(class, tolerance);
        }
        class.sort_by_key(|(_, finding)| signature(finding, interval));
        let singles = class
            .iter()
            .map(|&entry| (signature(&entry.1, interval), Cluster::from([entry])));
        let merged = if is_temporary {
            // Exact matches go first, so that overlapping incidents do not take each other's paths.
            let exact = merge(singles, |a, b| coincide(a, b, tolerance));
            merge(exact, |a, b| similarity(a, b) >= 0.5)
        } else {
            // The ends of a loss episode are a matter of chance.
            let is_loss = matches!(kind, IncidentKind::Loss { .. });
            let needed = if is_loss { 0.2 } else { 0.5 };
            merge(singles, |a, b| similarity(a, b) >= needed)
        };
        clusters.extend(merged.into_iter().map(|entry| entry.1));
    }
    clusters
}

/// Returns the period by which findings are matched: that around the moment for lasting ones.
fn signature(finding: &Finding, interval: Duration) -> Period {
    let Period { start, end } = finding.period;
    match finding.kind {
        IncidentKind::LastingChange { .. } => Period {
            start,
            end: start + 24 * interval,
        },
        IncidentKind::Left => Period {
            start,
            end: start + 4 * interval,
        },
        IncidentKind::Joined => Period {
            start: end,
            end: end + 4 * interval,
        },
        _ => Period {
            start,
            end: end + 2 * interval,
        },
    }
}

fn coincide(a: Period, b: Period, tolerance: Duration) -> bool {
    a.start.abs_diff(b.start) <= tolerance && a.end.abs_diff(b.end) <= tolerance
}

/// Returns the share of the longer period that both have in common.
fn similarity(a: Period, b: Period) -> f64 {
    a.overlap(b).div_duration_f64(a.length().max(b.length()))
}

/// Joins clusters that match in time and share no path. Input and result are sorted by period.
fn merge(
    clusters: impl IntoIterator<Item = (Period, Cluster)>,
    is_match: impl Fn(Period, Period) -> bool,
) -> Vec<(Period, Cluster)> {
    let mut closed = Vec::new();
    let mut open: Vec<(Period, Cluster)> = Vec::new();
    for (period, added) in clusters {
        closed.extend(open.extract_if(.., |entry| entry.0.end < period.start));
        let matching = open.iter_mut().find(|(other, cluster)| {
            is_match(period, *other) && !added.keys().any(|path| cluster.contains_key(path))
        });
        match matching {
            Some((_, cluster)) => cluster.extend(added),
            None => open.push((period, added)),
        }
    }
    closed.extend(open);
    closed.sort_by_key(|entry| entry.0);
    closed
}

/// A path cannot tell which of two similar changes ended first, so the paths that have only one of
/// them decide. The findings are sorted by path and time.
fn correct_ends(findings: &mut [(usize, Finding)], tolerance: Duration) {
    let mut lone = Vec::new();
    let mut overlapping = Vec::new();
    for run in findings.chunk_by_mut(|a, b| a.0 == b.0 && b.1.period.start < a.1.period.end) {
        match run {
            [only] => lone.push(only.1.period),
            [first, second] => overlapping.push([&mut first.1.period, &mut second.1.period]),
            _ => {}
        }
    }
    lone.sort_unstable();
    for [first, second] in overlapping {
        let swapped = [
            Period {
                end: second.end,
                ..*first
            },
            Period {
                end: first.end,
                ..*second
            },
        ];
        let [is_confirmed, is_swap_confirmed] = [[*first, *second], swapped].map(|periods| {
            periods
                .iter()
                .any(|&period| includes(&lone, period, tolerance))
        });
        if is_swap_confirmed && !is_confirmed {
            [*first, *second] = swapped;
        }
    }
}

fn includes(sorted: &[Period], period: Period, tolerance: Duration) -> bool {
    let first = sorted.partition_point(|other| other.start + tolerance < period.start);
    sorted[first..]
        .iter()
        .take_while(|other| other.start <= period.start + tolerance)
        .any(|&other| coincide(period, other, tolerance))
}
