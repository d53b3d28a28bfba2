//! Combines simultaneous findings into incidents of pairs, nodes or the network, and ranks them.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::clusters::{Cluster, clusters};
use super::finding::Finding;
use super::sample::{Sample, mean_loss, median, to_delay, to_probability, within};
use super::{History, Incident, IncidentKind, IncidentState, Period, Subject};

pub(super) struct PathFindings {
    pub findings: Vec<Finding>,
    /// Gaps and outages, in order of time.
    pub interruptions: Vec<Period>,
    /// From the first line to the last.
    pub active: Period,
    /// Smallest detectable step, in milliseconds.
    pub resolution: f64,
    /// In order of time. Those of a target are whole round trips.
    pub samples: Vec<Sample>,
}

pub(super) fn combine(history: &History, paths: &[PathFindings]) -> Vec<Incident> {
    let locator = Locator::new(history, paths);
    let interval = history.interval.unwrap_or(Duration::from_secs(30));
    let mut incidents: Vec<Incident> = clusters(paths.iter().map(|path| &path.findings), interval)
        .into_iter()
        .flat_map(|cluster| locator.explain(cluster))
        .filter_map(|(subject, cluster)| incident(history, paths, subject, &cluster))
        .collect();

    let is_wrong = |incident: &Incident| incident.state == IncidentState::Wrong;
    incidents
        .sort_by(|a, b| (is_wrong(b).cmp(&is_wrong(a))).then(b.severity.total_cmp(&a.severity)));
    incidents
}

/// Summarises a cluster by its median path. Returns `None` if all findings are weak.
fn incident(
    history: &History,
    found: &[PathFindings],
    subject: Subject,
    cluster: &Cluster,
) -> Option<Incident> {
    let mut paths: Vec<usize> = cluster.keys().copied().collect();
    paths.sort_by(|a, b| cluster[b].severity().total_cmp(&cluster[a].severity()));
    let mut strong = paths.clone();
    strong.retain(|path| !cluster[path].is_weak);
    let state = strong.iter().map(|path| cluster[path].state).max()?;

    // Round trips and single directions have no common median.
    let is_round_trip = strong.iter().all(|&path| history.paths[path].is_round_trip);
    strong.retain(|&path| history.paths[path].is_round_trip == is_round_trip);
    let measuring = strong;
    let mut strong: Vec<&Finding> = measuring.iter().map(|path| &cluster[path]).collect();
    let middle = (strong.len() - 1) / 2;
    let typical = *strong[middle];

    strong.sort_by(|a, b| b.size().total_cmp(&a.size()));
    let [low, high] = [strong[strong.len() - 1], strong[0]].map(|finding| finding.shift().abs());
    strong.sort_by_key(|finding| finding.period.start);
    let start = strong[middle].period.start;
    strong.sort_by_key(|finding| Reverse(finding.period.end));
    let end = strong[middle].period.end;

    let period = Period { start, end };
    let mut kind = typical.kind;
    let mut steady_loss = None;
    if let IncidentKind::Loss { loss } = &mut kind {
        let samples = measuring.iter().map(|&path| &found[path].samples);
        let mean = median(samples.filter_map(|samples| mean_loss(within(samples, period))))?;
        steady_loss = (typical.is_steady && mean > 1.5 * loss.as_f64()).then_some(*loss);
        *loss = to_probability(mean);
    }

    Some(Incident {
        kind,
        steady_loss,
        cause: typical.cause,
        findings: paths.iter().map(|path| cluster[path]).collect(),
        is_round_trip,
        shift_range: (high > 1.5 * low).then(|| [low, high].map(to_delay)),
        subject,
        period: period.until(history.end),
        state,
        severity: Finding::new(typical.kind, period).severity() * (paths.len() as f64).powf(0.25),
        paths,
    })
}

/// Returns the finding of median size, apart from weak ones.
fn typical(cluster: &Cluster) -> Option<Finding> {
    let mut strong: Vec<&Finding> = cluster
        .values()
        .filter(|finding| !finding.is_weak)
        .collect();
    strong.sort_by(|a, b| a.size().total_cmp(&b.size()));
    Some(*strong[strong.len().checked_sub(1)? / 2])
}

/// Finds the subjects that explain a cluster.
struct Locator<'a> {
    history: &'a History,
    paths: &'a [PathFindings],
    /// Paths of each node, in both directions and in each.
    members: BTreeMap<Subject, Vec<usize>>,
}

impl<'a> Locator<'a> {
    fn new(history: &'a History, paths: &'a [PathFindings]) -> Self {
        let mut members: BTreeMap<_, Vec<usize>> = BTreeMap::new();
        for (index, path) in history.paths.iter().enumerate() {
            for subject in [
                Subject::Network,
                Subject::Node(path.from),
                Subject::Node(path.to),
                Subject::Outgoing(path.from),
                Subject::Incoming(path.to),
            ] {
                members.entry(subject).or_default().push(index);
            }
        }
        Self {
            history,
            paths,
            members,
        }
    }

    fn pair(&self, path: usize) -> [usize; 2] {
        let path = &self.history.paths[path];
        [path.from.min(path.to), path.from.max(path.to)]
    }

    /// Splits a cluster by subject. Paths that are far worse than their subject are also named.
    fn explain(&self, cluster: Cluster) -> Vec<(Subject, Cluster)> {
        let mut parts = self.split(cluster);
        let mut causes: BTreeMap<usize, Vec<f64>> = BTreeMap::new();
        for (subject, part) in &parts {
            let size = typical(part).map(|finding| finding.size());
            for &path in self.members.get(subject).into_iter().flatten() {
                causes.entry(path).or_default().extend(size);
            }
        }
        let mut worse = Cluster::new();
        for (_, part) in &mut parts {
            let Some(typical) = typical(part) else {
                continue;
            };
            for (&path, finding) in part {
                let Some(sizes) = causes.get(&path) else {
                    continue;
                };
                if finding.is_weak || finding.size() <= typical.size() {
                    continue;
                }
                // The path between two affected nodes shows the sum, and measures neither.
                if sizes.len() > 1 && finding.size() < 1.5 * sizes.iter().sum::<f64>() {
                    finding.is_weak = true;
                } else if finding.is_far_worse_than(&typical) {
                    worse.insert(path, *finding);
                    finding.is_weak = true;
                }
            }
        }
        if !worse.is_empty() {
            parts.extend(self.explain(worse));
        }
        parts
    }

    fn split(&self, cluster: Cluster) -> Vec<(Subject, Cluster)> {
        let mut counts: BTreeMap<usize, usize> = BTreeMap::new();
        for node in cluster.keys().flat_map(|&path| self.pair(path)) {
            *counts.entry(node).or_default() += 1;
        }
        let has_common_node = counts.values().any(|&count| count >= cluster.len());
        if !has_common_node && self.is_affected(Subject::Network, &cluster) {
            return vec![(Subject::Network, cluster)];
        }
        let mut nodes: Vec<usize> = counts.keys().copied().collect();
        nodes.sort_by_key(|node| Reverse(counts[node]));
        let mut rest = cluster.clone();
        let mut parts = Vec::new();
        for node in nodes {
            let Some(subject) = self.node_subject(node, &cluster) else {
                continue;
            };
            let part: Cluster = self.members[&subject]
                .iter()
                .filter_map(|&path| Some((path, *rest.get(&path)?)))
                .collect();
            let pairs: BTreeSet<_> = part.keys().map(|&path| self.pair(path)).collect();
            if pairs.len() >= 2 {
                rest.retain(|path, _| !part.contains_key(path));
                // Only other paths can show that the rest of the network was spared.
                let has_others = self.members[&subject].len() < self.paths.len();
                parts.push((
                    if has_others {
                        subject
                    } else {
                        Subject::Network
                    },
                    part,
                ));
            }
        }
        let mut pairs: BTreeMap<_, Vec<usize>> = BTreeMap::new();
        for &path in rest.keys() {
            pairs.entry(self.pair(path)).or_default().push(path);
        }
        for ([a, b], paths) in pairs {
            let path = &self.history.paths[paths[0]];
            let subject = if paths.len() == 1 {
                Subject::Path {
                    from: path.from,
                    to: path.to,
                }
            } else {
                Subject::Pair(a, b)
            };
            parts.push((
                subject,
                paths.into_iter().map(|path| (path, rest[&path])).collect(),
            ));
        }
        parts
    }

    fn node_subject(&self, node: usize, cluster: &Cluster) -> Option<Subject> {
        let directions = [Subject::Outgoing(node), Subject::Incoming(node)];
        let has_both = directions.iter().all(|subject| {
            self.members
                .get(subject)
                .is_some_and(|paths| paths.iter().any(|path| cluster.contains_key(path)))
        });
        has_both
            .then_some(Subject::Node(node))
            .into_iter()
            .chain(directions)
            .find(|&subject| self.is_affected(subject, cluster))
    }

    /// Returns `true` if nearly all paths of `subject` that could show the incident do.
    fn is_affected(&self, subject: Subject, cluster: &Cluster) -> bool {
        let Some(members) = self
            .members
            .get(&subject)
            .filter(|members| members.len() <= 20 * cluster.len())
        else {
            return false;
        };
        let hits: Vec<&Finding> = members
            .iter()
            .filter_map(|path| cluster.get(path))
            .collect();
        let Some(size) = median(hits.iter().map(|finding| finding.shift().abs())) else {
            return false;
        };
        let others = members
            .iter()
            .filter(|&&path| !cluster.contains_key(&path) && self.was_measured(path, hits[0]));
        // A path that is too long or too noisy for a change of this size says little against it.
        let misses: f64 = others
            .map(|&path| {
                if size > 0.0 && size < 1.3 * self.paths[path].resolution {
                    0.15
                } else {
                    1.0
                }
            })
            .sum();
        let needed = match (subject, hits[0].kind) {
            (Subject::Network, IncidentKind::Joined | IncidentKind::Left) => return false,
            (Subject::Network, _) => 0.85,
            _ => 0.75,
        };
        hits.len() as f64 >= needed * (hits.len() as f64 + misses)
    }

    fn was_measured(&self, path: usize, finding: &Finding) -> bool {
        let time = match finding.kind {
            IncidentKind::Joined => finding.period.end,
            _ => finding.period.start,
        };
        let path = &self.paths[path];
        let begun = path
            .interruptions
            .partition_point(|other| other.start <= time);
        let is_interrupted = begun > 0 && time < path.interruptions[begun - 1].end;
        let slack = self.history.interval.unwrap_or(Duration::MAX);
        let active = path.active.start.saturating_sub(slack)..path.active.end.saturating_add(slack);
        active.contains(&time) && !is_interrupted
    }
}
