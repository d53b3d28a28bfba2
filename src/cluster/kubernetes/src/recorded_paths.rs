//! Decides which measurements and gaps of a cluster a recording still lacks. Performs no I/O.
//!
//! A value is recorded with the time of its measurement, so the recording itself shows whether it
//! has that value.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, SystemTime};

use crate::node_latencies::{LatenciesObject, PathLatency};
use crate::peer_selection::MAX_FULL_MESH_NODES;
use longhaul_core::units::Rtt;
use longhaul_verify::recording::{PathSample, ProbeTimes};

/// Resolution of `measuredAt`. A recorder may add milliseconds to it.
const RESOLUTION: Duration = Duration::from_secs(1);

/// The names of a sender and a receiver.
type PathKey = (String, String);

/// A line to add to a recording.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PendingSample {
    pub at: SystemTime,
    pub from: String,
    pub to: String,
    /// The number of probes and their result; `None` for a gap.
    pub result: Option<(u32, PathLatency)>,
}

impl PathLatency {
    /// Returns the line of a recording for this result of `probes` probes.
    pub(crate) fn sample(&self, from: &str, probes: u32) -> PathSample {
        let times = self.p50.map(|median| ProbeTimes {
            median: median.as_duration(),
            min: self.min.map(Rtt::as_duration),
            max: self.max.map(Rtt::as_duration),
            is_round_trip: true,
        });
        PathSample::measured(from, &self.to, probes, self.lost, times)
    }
}

impl PendingSample {
    pub fn sample(&self) -> PathSample {
        match &self.result {
            Some((probes, path)) => path.sample(&self.from, *probes),
            None => PathSample::gap(&self.from, &self.to),
        }
    }

    fn gap(path: &PathKey, at: SystemTime) -> Self {
        Self {
            at,
            from: path.0.clone(),
            to: path.1.clone(),
            result: None,
        }
    }
}

/// The times of a path's last lines.
#[derive(Debug, Clone, Copy, Default)]
struct LastLines {
    value: Option<SystemTime>,
    /// `None` unless the last line is a gap.
    gap: Option<SystemTime>,
}

impl LastLines {
    fn latest(self) -> Option<SystemTime> {
        self.value.max(self.gap)
    }
}

/// The end of a recording, by path.
#[derive(Debug, Default)]
pub struct RecordedPaths {
    last: BTreeMap<PathKey, LastLines>,
    /// The cluster's paths when it was last read; `None` before that.
    paths: Option<Vec<PathKey>>,
    /// The agents' interval when the cluster was last read.
    interval: Duration,
}

impl RecordedPaths {
    /// Returns the age of the oldest line that may follow one of these measurements in a file.
    pub fn look_back(measurements: &[LatenciesObject]) -> Duration {
        measurements
            .iter()
            .map(LatenciesObject::max_age)
            .max()
            .unwrap_or_else(|| longest_pause(Duration::ZERO))
            * 2
    }

    pub const fn interval(&self) -> Duration {
        self.interval
    }

    /// Takes note of the next line of the recording.
    pub fn add(&mut self, at: SystemTime, from: &str, to: &str, is_gap: bool) {
        let last = self
            .last
            .entry((from.to_owned(), to.to_owned()))
            .or_default();
        last.gap = is_gap.then_some(at);
        if !is_gap {
            last.value = Some(at);
        }
    }

    /// Returns the lines that the recording lacks, by time. The `starting` nodes have no object
    /// yet. Without any `measurements`, all known paths get a gap.
    pub fn pending(
        &mut self,
        measurements: &[LatenciesObject],
        starting: &[String],
        now: SystemTime,
    ) -> Vec<PendingSample> {
        let Some(interval) = measurements
            .iter()
            .map(|row| row.spec.interval.as_duration())
            .min()
        else {
            return self.pending_gaps(now);
        };
        self.interval = interval;
        let look_back = Self::look_back(measurements);
        self.last
            .retain(|_, last| last.latest().is_some_and(|at| now <= at + look_back));
        let fresh: BTreeMap<&str, _> = measurements
            .iter()
            .filter_map(|row| Some((row.node(), (row, row.fresh_at(now)?))))
            .collect();
        let paths = expected_paths(measurements, starting, now);
        let mut samples: Vec<_> = paths
            .iter()
            .filter_map(|path| match fresh.get(path.0.as_str()) {
                Some((row, at)) => self.new_sample(path, row, *at, now),
                None => self.due_gap(path, now),
            })
            .collect();
        samples.sort_by_key(|sample| sample.at);
        self.paths = Some(paths);
        samples
    }

    /// Returns the gaps that are due while the cluster cannot be read.
    pub(crate) fn pending_gaps(&self, now: SystemTime) -> Vec<PendingSample> {
        if let Some(paths) = &self.paths {
            return paths
                .iter()
                .filter_map(|path| self.due_gap(path, now))
                .collect();
        }
        // Paths that ended long before the recording did are those of removed nodes.
        let end = self.last.values().filter_map(|last| last.latest()).max();
        self.last
            .iter()
            .filter(|(_, last)| last.latest().map(|at| at + longest_pause(self.interval)) >= end)
            .filter_map(|(path, _)| self.due_gap(path, now))
            .collect()
    }

    fn new_sample(
        &self,
        path: &PathKey,
        row: &LatenciesObject,
        at: SystemTime,
        now: SystemTime,
    ) -> Option<PendingSample> {
        let result = row.paths().iter().find(|result| result.to == path.1);
        let last = self.last.get(path).copied().unwrap_or_default();
        let recorded = if result.is_some() {
            last.value
        } else {
            last.latest()
        };
        // A line from a clock that was far ahead must not block later measurements.
        if recorded.is_some_and(|recorded| (at..now.max(at) + RESOLUTION).contains(&recorded)) {
            return None;
        }
        Some(PendingSample {
            result: result.map(|result| {
                (
                    result.probes.unwrap_or(row.spec.probes).max(result.lost),
                    result.clone(),
                )
            }),
            ..PendingSample::gap(path, at)
        })
    }

    /// Returns a gap, unless the path has had one for less than an interval.
    fn due_gap(&self, path: &PathKey, now: SystemTime) -> Option<PendingSample> {
        let last = self.last.get(path).and_then(|last| last.gap);
        last.is_none_or(|at| now + RESOLUTION >= at + self.interval)
            .then(|| PendingSample::gap(path, now))
    }
}

fn expected_paths(
    measurements: &[LatenciesObject],
    starting: &[String],
    now: SystemTime,
) -> Vec<PathKey> {
    let nodes: BTreeSet<&str> = measurements
        .iter()
        .map(LatenciesObject::node)
        .chain(starting.iter().map(String::as_str))
        .collect();
    let mut paths = BTreeSet::new();
    for row in measurements {
        let is_fresh = row.fresh_at(now).is_some();
        paths.extend(
            row.paths()
                .iter()
                .map(|path| (row.node(), path.to.as_str()))
                .filter(|(_, to)| is_fresh || nodes.contains(to)),
        );
    }
    // A larger cluster measures only some of its paths at a time.
    if nodes.len() <= MAX_FULL_MESH_NODES {
        for from in &nodes {
            paths.extend(nodes.iter().map(|to| (*from, *to)));
        }
    }
    paths
        .into_iter()
        .filter(|(from, to)| from != to)
        .map(|(from, to)| (from.to_owned(), to.to_owned()))
        .collect()
}

/// Returns the time after which a path without a new line counts as ended, while the cluster cannot
/// tell. A recording may have a longer interval than the agents have now.
fn longest_pause(interval: Duration) -> Duration {
    (interval * 3).max(Duration::from_mins(45))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use serde_json::json;

    fn measurement(node: &str, at: SystemTime) -> LatenciesObject {
        let object = json!({
            "metadata": {"name": node},
            "spec": {"interval": "10m", "probes": 10},
            "status": {
                "measuredAt": humantime::format_rfc3339_seconds(at).to_string(),
                "paths": [{"to": "hub", "p50": "1ms", "lost": 0, "probes": 10}],
            },
        });
        crate::read_row(&object).0.unwrap()
    }

    #[test]
    fn removed_nodes_are_forgotten() {
        let mut recorded = RecordedPaths::default();
        for round in 0..100 {
            let now = SystemTime::UNIX_EPOCH + Duration::from_secs(600 * round);
            let node = format!("n{round}");
            assert_eq!(
                recorded.pending(&[measurement(&node, now)], &[], now).len(),
                1
            );
            recorded.add(now, &node, "hub", false);
            assert!(recorded.last.len() < 10);
        }
    }

    #[test]
    fn line_from_the_future_blocks_only_its_own_measurement() {
        let now = SystemTime::UNIX_EPOCH;
        let future = now + Duration::from_secs(100_000);
        let mut recorded = RecordedPaths::default();
        recorded.add(future, "a", "hub", false);
        for (at, lines) in [(future, 0), (now, 1)] {
            assert_eq!(
                recorded.pending(&[measurement("a", at)], &[], now).len(),
                lines
            );
        }
    }
}
