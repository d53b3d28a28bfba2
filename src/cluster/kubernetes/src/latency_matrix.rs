//! Builds a cluster's delay matrix from the `NodeLatencies` objects of its nodes. Performs no I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::time::SystemTime;

use longhaul_core::topology::NodeName;
use longhaul_core::units::{Delay, Rtt};
use longhaul_matrix::{DelayMatrix, Metadata};

use super::node_latencies::LatenciesObject;
use super::peer_selection::MAX_FULL_MESH_NODES;

/// The latest measured latencies of a cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterLatencies {
    /// One-way delays (half of each round trip) between the completely measured nodes. `None` if
    /// there are fewer than two of them, or more than [`MAX_FULL_MESH_NODES`] nodes.
    pub matrix: Option<DelayMatrix>,
    /// Nodes without a recent or complete measurement, by name.
    pub missing: Vec<String>,
    /// All measured paths, by sender and receiver.
    pub rounds: Vec<PathRtt>,
    /// Time of the oldest measurement used, RFC 3339.
    pub since: Option<String>,
}

/// Round-trip statistics of one path.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PathRtt {
    pub from: String,
    pub to: String,
    /// Median round-trip time.
    pub p50: Option<Rtt>,
    /// 99th percentile of the round-trip time.
    pub p99: Option<Rtt>,
    /// Number of unanswered probes.
    pub lost: u32,
}

/// Combines the measurements of all nodes at time `now`. A path that was measured only in the
/// reverse direction uses that round trip.
pub fn latencies(objects: &[LatenciesObject], now: SystemTime) -> ClusterLatencies {
    let recent: Vec<&LatenciesObject> = objects
        .iter()
        .filter(|object| object.fresh_at(now).is_some())
        .collect();
    let mut fresh = recent.clone();
    fresh.retain(|object| !is_lost(object, &recent));
    let rtts: Vec<PathRtt> = fresh.iter().flat_map(|object| rounds_of(object)).collect();
    let medians = medians(&rtts);
    let median = |from: &str, to: &str| {
        medians
            .get(&(from, to))
            .or_else(|| medians.get(&(to, from)))
            .copied()
    };
    let names: BTreeSet<&str> = fresh.iter().map(|row| row.metadata.name.as_str()).collect();
    // In a larger cluster only some paths are measured at a time.
    let is_full_mesh = objects.len() <= MAX_FULL_MESH_NODES;
    let names = if is_full_mesh {
        without_gaps(&names, median)
    } else {
        names
    };
    let mut missing: Vec<String> = objects
        .iter()
        .map(|row| row.metadata.name.clone())
        .collect();
    missing.retain(|name| !names.contains(name.as_str()));
    let since = fresh
        .iter()
        .filter_map(|row| row.status.as_ref()?.measured_at.clone())
        .min();
    let matrix = if is_full_mesh {
        build_matrix(&names, median, since.clone())
    } else {
        None
    };
    ClusterLatencies {
        matrix,
        missing,
        rounds: rtts,
        since,
    }
}

/// Returns the matrix of those nodes between which every path has its own answered probes.
pub fn measured_matrix(found: &ClusterLatencies) -> Option<DelayMatrix> {
    let medians = medians(&found.rounds);
    let names = found.matrix.as_ref()?.names().iter().map(NodeName::as_str);
    let names = without_gaps(&names.collect(), |from, to| {
        medians
            .get(&(to, from))
            .and(medians.get(&(from, to)))
            .copied()
    });
    build_matrix(
        &names,
        |from, to| medians.get(&(from, to)).copied(),
        found.since.clone(),
    )
}

fn medians(rtts: &[PathRtt]) -> BTreeMap<(&str, &str), Rtt> {
    rtts.iter()
        .filter_map(|round| Some(((round.from.as_str(), round.to.as_str()), round.p50?)))
        .collect()
}

pub(crate) fn measured_at(object: &LatenciesObject) -> Option<SystemTime> {
    humantime::parse_rfc3339(object.status.as_ref()?.measured_at.as_ref()?).ok()
}

/// Returns `true` if a node has become unreachable: no peer gets answers from it, and some peer
/// measured after the node's own last result.
fn is_lost(object: &LatenciesObject, all: &[&LatenciesObject]) -> bool {
    let own = measured_at(object);
    let paths: Vec<_> = all
        .iter()
        .filter_map(|other| {
            let paths = &other.status.as_ref()?.paths;
            let path = paths.iter().find(|path| path.to == object.metadata.name)?;
            Some((measured_at(other), path.p50))
        })
        .collect();
    paths.iter().all(|(_, p50)| p50.is_none()) && paths.iter().any(|(at, _)| *at > own)
}

fn rounds_of(object: &LatenciesObject) -> Vec<PathRtt> {
    let from = &object.metadata.name;
    object
        .paths()
        .iter()
        .map(|path| PathRtt {
            from: from.clone(),
            to: path.to.clone(),
            p50: path.p50,
            p99: path.p99,
            lost: path.lost,
        })
        .collect()
}

/// Repeatedly drops the node with the most unmeasured paths until all remaining paths are measured.
fn without_gaps<'a>(
    names: &BTreeSet<&'a str>,
    median: impl Fn(&str, &str) -> Option<Rtt>,
) -> BTreeSet<&'a str> {
    let mut gaps: BTreeMap<&str, usize> = names
        .iter()
        .map(|name| {
            let count = names
                .iter()
                .filter(|other| *other != name && median(name, other).is_none())
                .count();
            (*name, count)
        })
        .collect();
    while let Some((worst, _)) = gaps
        .iter()
        .filter(|(_, count)| **count > 0)
        .max_by_key(|(name, count)| (**count, **name))
    {
        let worst = *worst;
        gaps.remove(worst);
        for (name, count) in &mut gaps {
            *count -= usize::from(median(name, worst).is_none());
        }
    }
    gaps.into_keys().collect()
}

fn build_matrix(
    names: &BTreeSet<&str>,
    median: impl Fn(&str, &str) -> Option<Rtt>,
    since: Option<String>,
) -> Option<DelayMatrix> {
    let delays = names
        .iter()
        .flat_map(|from| names.iter().map(move |to| (*from, *to)))
        .map(|(from, to)| {
            let rtt = if from == to {
                Rtt::ZERO
            } else {
                median(from, to)?
            };
            Some(Delay::from_nanos(rtt.as_nanos() / 2))
        })
        .collect::<Option<Vec<_>>>()?;
    let names = names.iter().map(|name| name.parse().ok());
    let mut matrix = DelayMatrix::new(names.collect::<Option<_>>()?, delays).ok()?;
    matrix.metadata = Metadata {
        source: Some("measured by longhaul in a Kubernetes cluster".to_owned()),
        date: since,
        comments: vec!["half of the median round trip between the agents of both nodes".to_owned()],
    };
    Some(matrix)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use serde_json::json;

    const NOW: &str = "2026-12-21T10:20:30Z";
    const LATEST: &str = "2026-12-21T10:20:00Z";
    const BEFORE: &str = "2026-12-21T10:00:00Z";
    const OLD: &str = "2026-12-21T08:00:00Z";

    /// Builds a `NodeLatencies` object from round trips in milliseconds, written as `b 4, c -`,
    /// where `-` means no answer.
    fn row((name, measured, paths): &(&str, &str, &str)) -> LatenciesObject {
        let paths: Vec<_> = paths
            .split(", ")
            .filter(|path| !path.is_empty())
            .map(|path| match path.split_once(' ').unwrap() {
                (to, "-") => json!({"to": to, "lost": 10}),
                (to, ms) => json!({"to": to, "p50": format!("{ms}ms"), "p99": "1s", "lost": 0}),
            })
            .collect();
        let row = json!({
            "metadata": {"name": name},
            "spec": {"interval": "10m", "probes": 10, "peers": []},
            "status": {"measuredAt": measured, "paths": paths},
        });
        longhaul_core::json::from_value(row).unwrap()
    }

    #[test]
    fn matrix_covers_fully_measured_nodes() {
        for (what, rows, delays_ms, missing) in [
            (
                "each way has half of the round trip that its sender measured",
                &[("b", LATEST, "a 6"), ("a", LATEST, "b 4")][..],
                Some(&[0, 2, 3, 0][..]),
                &[][..],
            ),
            (
                "a path without answers has the round trip of the other direction",
                &[("a", LATEST, "b -"), ("b", LATEST, "a 8")],
                Some(&[0, 4, 4, 0]),
                &[],
            ),
            (
                "the row of c is old, and d is cut off",
                &[
                    ("a", LATEST, "b 2, c 2, d -"),
                    ("b", LATEST, "a 2, c 2, d -"),
                    ("c", OLD, "a 2, b 2, d -"),
                    ("d", LATEST, "a -, b -, c -"),
                ],
                Some(&[0, 1, 1, 0]),
                &["c", "d"],
            ),
            (
                "nobody reaches c since its last result, which is good",
                &[
                    ("a", LATEST, "b 2, c -"),
                    ("b", LATEST, "a 2, c -"),
                    ("c", BEFORE, "a 2, b 2"),
                ],
                Some(&[0, 1, 1, 0]),
                &["c"],
            ),
            (
                "only a cannot reach c",
                &[
                    ("a", LATEST, "b 2, c -"),
                    ("b", BEFORE, "a 2, c 2"),
                    ("c", BEFORE, "a 2, b 2"),
                ],
                Some(&[0, 1, 1, 1, 0, 1, 1, 1, 0]),
                &[],
            ),
            (
                "a single node has no matrix",
                &[("a", LATEST, "")],
                None,
                &[],
            ),
        ] {
            let objects: Vec<LatenciesObject> = rows.iter().map(row).collect();
            let found = latencies(&objects, humantime::parse_rfc3339(NOW).unwrap());
            let delays = delays_ms.map(|all| all.iter().copied().map(Delay::from_millis).collect());
            let matrix = found.matrix.map(|matrix| matrix.delays().to_vec());
            assert_eq!(matrix, delays, "{what}");
            assert_eq!(found.missing, missing, "{what}");
        }
    }

    #[test]
    fn reports_path_statistics_and_oldest_measurement_time() {
        let rows = [("b", LATEST, "a 6"), ("a", BEFORE, "b 4")];
        let found = latencies(
            &rows.each_ref().map(row),
            humantime::parse_rfc3339(NOW).unwrap(),
        );
        assert_eq!(found.rounds.len(), 2);
        assert_eq!(found.since.as_deref(), Some(BEFORE));
    }
}
