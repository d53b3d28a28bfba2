//! Collects the samples of a recording, and builds its history.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use longhaul_core::units::nanos;
use longhaul_network::timeline::{TraceSample, TraceScan};

use super::path_log::{LATE, PathLog};
use super::sample::{Sample, period};
use super::{History, Recency, incidents};

/// Number of intervals without a sample after which a recording has stopped.
const MISSED_ROUNDS: u32 = 3;
/// Shortest such silence, as a round takes longer while hosts time out.
const MIN_SILENCE: Duration = Duration::from_secs(120);
/// Time by which the clock of the recorder may be ahead.
const MAX_CLOCK_ERROR: Duration = Duration::from_mins(15);

/// A history, and the samples of each of its paths.
#[derive(Debug)]
pub struct Analysis {
    pub history: History,
    pub(super) samples: Vec<Vec<Sample>>,
}

/// Builds a [`History`] from samples in any order.
#[derive(Debug, Default)]
pub struct HistoryBuilder {
    paths: BTreeMap<(usize, usize), Vec<Sample>>,
}

impl HistoryBuilder {
    pub fn add(&mut self, sample: TraceSample) {
        let path = self.paths.entry((sample.from, sample.to)).or_default();
        path.push(sample.into());
    }

    pub fn finish(self, scan: TraceScan) -> History {
        self.analyse(scan, false).history
    }

    /// `has_round_trips` is true if all delays are halves of round trips, with their whole loss.
    pub fn analyse(mut self, scan: TraceScan, has_round_trips: bool) -> Analysis {
        let since = scan.since.unwrap_or_default();
        if !scan.is_measured {
            // The scan repeats the values that hold at the start of the window.
            for samples in self.paths.values_mut() {
                samples.retain(|sample| sample.at >= nanos(since));
            }
        }
        let mut round_trips = self.remove_replies();
        if has_round_trips {
            round_trips.extend(self.paths.keys());
            for sample in self.paths.values_mut().flatten() {
                sample.loss = 1.0 - (1.0 - sample.loss).sqrt();
            }
        }
        let logs: Vec<PathLog> = std::mem::take(&mut self.paths)
            .into_iter()
            .map(|(ends, samples)| {
                let outside = scan.times_outside.get(&ends).map_or(&[][..], Vec::as_slice);
                PathLog::new(ends, samples, outside, round_trips.contains(&ends))
            })
            .collect();

        let sampled = period(
            logs.iter().map(PathLog::first).min().unwrap_or(0),
            logs.iter().map(PathLog::last).max().unwrap_or(0),
        );
        let mut intervals: Vec<Duration> = logs.iter().filter_map(|log| log.interval).collect();
        intervals.sort_unstable();
        let mut history = History {
            names: scan.names,
            has_dates: scan.has_dates,
            is_measured: scan.is_measured,
            start: sampled.start,
            end: sampled.end,
            recency: Recency::Past,
            interval: intervals.get(intervals.len() / 2).copied(),
            interval_range: interval_range(&logs),
            samples: logs.iter().map(|log| log.len() as u64).sum(),
            most_samples: logs.iter().map(PathLog::measured).max().unwrap_or(0),
            paths: Vec::new(),
            incidents: Vec::new(),
        };
        if let Some(window) = &scan.covered {
            include_gaps_at_edges(&logs, &mut history, window);
        }
        if let Some(now) = scan.now {
            history.recency = recency(&logs, sampled.end, now);
        }

        let buckets = (1_000_000 / logs.len().max(1)).clamp(64, 1000);
        let mut findings = Vec::new();
        for log in logs {
            let (path, found) = log.analyse(&history, sampled, since, buckets);
            history.paths.push(path);
            findings.push(found);
        }
        history.incidents = incidents::combine(&history, &findings);
        let mut analysis = Analysis {
            history,
            samples: findings.into_iter().map(|found| found.samples).collect(),
        };
        if scan.is_measured && scan.since.is_some() {
            analysis.crop(since, buckets);
        }
        analysis
    }

    /// Removes the paths from targets, which only answer probes. Returns the paths to them, whose
    /// samples are halves of round trips.
    fn remove_replies(&mut self) -> BTreeSet<(usize, usize)> {
        let is_silent = |samples: &[Sample]| {
            samples
                .iter()
                .all(|sample| sample.is_reply || !sample.is_measured())
        };

        let mut round_trips = BTreeSet::new();
        for (&(from, to), samples) in &self.paths {
            if self.paths.contains_key(&(to, from))
                && is_silent(samples)
                && samples.iter().any(|sample| sample.is_reply)
            {
                round_trips.insert((to, from));
            }
        }

        let targets: BTreeSet<usize> = round_trips.iter().map(|(_, target)| *target).collect();
        self.paths.retain(|ends, samples| {
            round_trips.contains(ends) || !targets.contains(&ends.0) || !is_silent(samples)
        });
        round_trips
    }
}

fn interval_range(logs: &[PathLog]) -> Option<[Duration; 2]> {
    let intervals = logs.iter().filter_map(|log| log.interval_range).flatten();
    let shortest = intervals.clone().min()?;
    let longest = intervals.max()?;
    (longest > shortest.mul_f64(LATE)).then_some([shortest, longest])
}

/// Extends the history to each edge of the window at which lines are missing.
fn include_gaps_at_edges(logs: &[PathLog], history: &mut History, window: &Range<Duration>) {
    let Some(interval) = history.interval else {
        return;
    };
    if !history.is_measured {
        return;
    }

    let starts_on_time = logs.iter().all(|log| log.starts_on_time);
    if !starts_on_time && history.start.saturating_sub(window.start) > interval.mul_f64(LATE) {
        history.start = window.start;
    }

    let last_interval = logs.iter().map(PathLog::last_interval).min();
    let allowed = interval.max(last_interval.unwrap_or(interval));
    if window.end.saturating_sub(history.end) > allowed.mul_f64(LATE) {
        history.end = window.end;
    }
}

/// Returns the time after a sample from which a recording at this `interval` has stopped.
pub(super) fn longest_silence(interval: Duration) -> Duration {
    MIN_SILENCE.max(interval.saturating_mul(MISSED_ROUNDS))
}

fn recency(logs: &[PathLog], last_sample: Duration, now: Duration) -> Recency {
    let newest = logs.iter().max_by_key(|log| (log.last(), log.len()));
    let interval = newest.map_or(Duration::ZERO, PathLog::next_interval);

    if now.saturating_sub(last_sample) > longest_silence(interval) {
        Recency::Stopped { last_sample }
    } else if last_sample.saturating_sub(now) > MAX_CLOCK_ERROR {
        Recency::Ahead { last_sample }
    } else {
        Recency::Live
    }
}
