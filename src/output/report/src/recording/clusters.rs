//! Groups the findings of different paths that happen at the same time.

use std::collections::BTreeMap;
use std::time::Duration;

use super::finding::Finding;
use super::{IncidentKind, IncidentState, Period};

/// Maximum distance at which the edges of two long changes of delay still coincide.
const MAX_SKEW: Duration = Duration::from_secs(3_600);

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
    // A finding that has ended must not hide one that goes on.
    let class = |finding: &Finding| {
        let has_ended = finding.state == IncidentState::Ended;
        (finding.kind.class(), has_ended, finding.cause)
    };
    all.sort_by_key(|(_, finding)| (class(finding), signature(finding, interval)));

    all.chunk_by(|a, b| class(&a.1) == class(&b.1))
        .flat_map(|findings| merge(findings, interval))
        .collect()
}

/// Returns the period in which the findings that match this one can start.
fn signature(finding: &Finding, interval: Duration) -> Period {
    let Period { start, end } = finding.period;
    let (start, length) = match finding.kind {
        IncidentKind::Delay { .. } => (start, skew(finding.period, interval)),
        IncidentKind::Left => (start, 4 * interval),
        IncidentKind::Joined => (end, 4 * interval),
        _ => (start, finding.period.length() + 2 * interval),
    };
    Period {
        start,
        end: start + length,
    }
}

/// Returns the distance within which the edges of a change of delay coincide with others.
fn skew(period: Period, interval: Duration) -> Duration {
    (period.length() / 5).min(MAX_SKEW).max(interval * 5 / 2)
}

fn is_match(first: &Finding, later: &Finding, interval: Duration) -> bool {
    let needed_overlap = match first.kind {
        IncidentKind::Delay { .. } => {
            return first.period.end.abs_diff(later.period.end) <= skew(first.period, interval);
        }
        // The ends of a loss episode are a matter of chance.
        IncidentKind::Loss { .. } => 0.2,
        _ => 0.5,
    };

    let [a, b] = [first, later].map(|finding| signature(finding, interval));
    a.overlap(b).div_duration_f64(a.length().max(b.length())) >= needed_overlap
}

/// Joins findings of different paths that match in time. They are sorted by their signatures.
fn merge(findings: &[(usize, Finding)], interval: Duration) -> Vec<Cluster> {
    let mut closed = Vec::new();
    let mut open: Vec<(Finding, Cluster)> = Vec::new();
    for &(path, finding) in findings {
        let start = signature(&finding, interval).start;
        closed.extend(open.extract_if(.., |(first, _)| signature(first, interval).end < start));

        let matching = open.iter_mut().find(|(first, cluster)| {
            is_match(first, &finding, interval) && !cluster.contains_key(&path)
        });
        match matching {
            Some((_, cluster)) => cluster.extend([(path, finding)]),
            None => open.push((finding, Cluster::from([(path, finding)]))),
        }
    }

    closed.extend(open);
    closed.into_iter().map(|(_, cluster)| cluster).collect()
}
