//! Collects samples in batches, keeps the summaries within their bounds, and builds the history.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use longhaul_network::timeline::{TraceSample, TraceScan};

use super::buckets::{Buckets, medians};
use super::coverage::{Coverage, sample_ends, steady_intervals};
use super::delay_changes::DelayAnalysis;
use super::finding::Finding;
use super::incidents::{self, PathFindings};
use super::loss::{LossLog, is_edge_of_outage, is_part_of_episode};
use super::sample::{Sample, median, nanos, period, to_delay, to_probability};
use super::segments::DelayLog;
use super::{History, IncidentKind, PathHistory, Period};

/// Samples of all paths that are collected, in any order, before they are reduced.
const BATCH: usize = 400_000;
/// Samples on each side of a path's batch that it is compared with.
const CONTEXT: usize = 32;
/// Fewest samples of a path that are worth reducing.
const MIN_PATH_BATCH: usize = 5 * CONTEXT;
/// Number of intervals without a line that jitter does not explain.
const LATE: f64 = 1.6;

/// Bounds for one path, which shrink as paths are added.
#[derive(Debug, Clone, Copy)]
struct Bounds {
    buckets: usize,
    segments: usize,
    episodes: usize,
}

impl Bounds {
    fn new(paths: usize) -> Self {
        let paths = paths.max(1);
        Self {
            buckets: (1_000_000 / paths).clamp(64, 1000),
            segments: (800_000 / paths).clamp(64, 4000),
            episodes: (320_000 / paths).clamp(16, 1000),
        }
    }
}

/// Builds a [`History`] from samples, in memory that depends only on the number of paths.
#[derive(Debug)]
pub struct HistoryBuilder {
    paths: BTreeMap<(usize, usize), Box<PathLog>>,
    batch: usize,
    pending: usize,
}

impl Default for HistoryBuilder {
    fn default() -> Self {
        Self::with_batch(BATCH)
    }
}

impl HistoryBuilder {
    pub(super) fn with_batch(batch: usize) -> Self {
        Self {
            paths: BTreeMap::new(),
            batch,
            pending: 0,
        }
    }

    pub fn add(&mut self, sample: TraceSample) {
        self.paths
            .entry((sample.from, sample.to))
            .or_default()
            .pending
            .push(sample.into());
        self.pending += 1;
        if self.pending >= self.batch.max(self.paths.len() * MIN_PATH_BATCH) {
            self.pending = 0;
            let bounds = Bounds::new(self.paths.len());
            for path in self.paths.values_mut() {
                if path.pending.len() >= MIN_PATH_BATCH {
                    path.reduce(CONTEXT, bounds);
                }
                path.shrink(bounds);
            }
        }
    }

    pub fn finish(mut self, scan: TraceScan) -> History {
        let bounds = Bounds::new(self.paths.len());
        for (ends, path) in &mut self.paths {
            path.reduce(0, bounds);
            if let Some(outside) = scan.times_outside.get(ends) {
                let complete = path.coverage.revise_edges(outside);
                path.starts_on_time = complete.start < path.first;
                path.end = path.end.max(complete.end);
            }
            path.shrink(bounds);
        }
        let logs = self.paths.values();
        let whole = period(
            logs.clone().map(|path| path.first).min().unwrap_or(0),
            logs.clone().map(|path| path.last).max().unwrap_or(0),
        );
        let samples: u64 = logs.clone().map(|path| path.samples).sum();
        let mut intervals: Vec<u64> = logs
            .map(|path| path.interval)
            .filter(|&time| time > 1)
            .collect();
        intervals.sort_unstable();
        let mut history = History {
            names: scan.names,
            has_dates: scan.has_dates,
            is_measured: scan.is_measured,
            start: whole.start,
            end: whole.end,
            interval: intervals
                .get(intervals.len() / 2)
                .copied()
                .map(Duration::from_nanos),
            interval_range: self.interval_range(),
            samples,
            paths: Vec::new(),
            incidents: Vec::new(),
            notes: if scan.is_measured {
                self.notes()
            } else {
                Vec::new()
            },
        };
        if let Some(window) = &scan.covered {
            self.include_gaps_at_edges(&mut history, window);
        }
        let mut findings = Vec::new();
        for ((from, to), mut log) in self.paths {
            let mut path = log.take_history(from, to);
            if history.is_measured {
                findings.push(log.analyse(&mut path, &history, whole));
            }
            history.paths.push(path);
        }
        history.incidents = incidents::combine(&history, &findings);
        enter_surges(&mut history, &findings);
        let has_fall = history.incidents.iter().any(|incident| matches!(incident.kind, IncidentKind::LastingChange { before, after } if after < before));
        if has_fall && scan.covered.is_some() {
            history.notes.push("delays are compared only within the selected period, so a fall may be the end of an earlier rise".to_owned());
        }
        history
    }

    fn interval_range(&self) -> Option<[Duration; 2]> {
        let ranges = self.paths.values().filter_map(|path| path.interval_range);
        let shortest = Duration::from_nanos(ranges.clone().flatten().min()?);
        let longest = Duration::from_nanos(ranges.flatten().max()?);
        (longest > shortest.mul_f64(LATE)).then_some([shortest, longest])
    }

    /// Extends the history to each edge of the window at which lines are missing.
    fn include_gaps_at_edges(&self, history: &mut History, window: &Range<Duration>) {
        let Some(interval) = history.interval.filter(|_| history.is_measured) else {
            return;
        };
        let last_interval = self
            .paths
            .values()
            .map(|path| path.end - path.last)
            .min()
            .map_or(interval, Duration::from_nanos);
        let starts_on_time = self.paths.values().all(|path| path.starts_on_time);
        if !starts_on_time && history.start.saturating_sub(window.start) > interval.mul_f64(LATE) {
            history.start = window.start;
        }
        if window.end.saturating_sub(history.end) > interval.max(last_interval).mul_f64(LATE) {
            history.end = window.end;
        }
    }

    fn notes(&self) -> Vec<String> {
        let mut notes = Vec::new();
        if self.paths.values().any(|path| path.is_disordered) {
            notes.push("the lines are out of order, so incidents may be missing or wrong; sort the file by time".to_owned());
        }
        let dropped: usize = self
            .paths
            .values()
            .map(|path| path.coverage.dropped + path.delays.dropped + path.losses.dropped)
            .sum();
        if dropped > 0 {
            notes.push(format!(
                "the recording has too many gaps, losses and changes to keep, so the smallest are \
                 left out ({dropped} on all paths together); select less with --since, --until or \
                 --path"
            ));
        }
        notes
    }
}

#[derive(Debug, Default)]
struct PathLog {
    /// In file order, starting with the context from the previous batch.
    pending: Vec<Sample>,
    buckets: Buckets,
    coverage: Coverage,
    delays: DelayLog,
    losses: LossLog,
    samples: u64,
    first: u64,
    last: u64,
    /// End of the period that the last sample stands for.
    end: u64,
    /// Mean of the batches' median intervals.
    interval: u64,
    /// Shortest and longest steady interval.
    interval_range: Option<[u64; 2]>,
    /// No line is missing between the last one before the window and the first sample.
    starts_on_time: bool,
    is_disordered: bool,
}

impl PathLog {
    /// Adds the pending samples to the summaries, except for the last `held_back`.
    fn reduce(&mut self, held_back: usize, bounds: Bounds) {
        let mut batch = std::mem::take(&mut self.pending);
        let split = batch.len() - held_back;
        if held_back > 0 {
            self.pending = context(&batch[..split]);
            self.pending.extend(&batch[split..]);
        }
        for sample in &mut batch[split..] {
            sample.is_context = true;
        }
        batch.sort_by_key(|sample| sample.at);
        self.delays.add(&batch);
        let ends: Vec<u64> = sample_ends(&batch)
            .into_iter()
            .zip(&batch)
            .filter(|(_, sample)| !sample.is_context)
            .map(|(end, _)| end)
            .collect();
        batch.retain(|sample| !sample.is_context);
        self.buckets.add(&batch, bounds.buckets);
        self.coverage.add(&batch, &ends);
        self.losses.add(&batch, &ends);
        self.note_times(&batch, &ends);
    }

    fn note_times(&mut self, batch: &[Sample], ends: &[u64]) {
        let last = batch.len() - 1;
        if self.samples == 0 {
            self.first = batch[0].at;
        }
        self.is_disordered |= batch[0].at < self.last && batch[last].at > self.first;
        self.first = self.first.min(batch[0].at);
        self.last = self.last.max(batch[last].at);
        self.end = self.end.max(ends[last]);

        let mut intervals: Vec<u64> = batch
            .iter()
            .zip(ends)
            .map(|(sample, end)| end - sample.at)
            .collect();
        for steady in steady_intervals(&intervals) {
            let [shortest, longest] = self.interval_range.unwrap_or([steady; 2]);
            self.interval_range = Some([shortest.min(steady), longest.max(steady)]);
        }
        let interval = *intervals.select_nth_unstable(last / 2).1;
        let total = u128::from(self.interval) * u128::from(self.samples)
            + u128::from(interval) * batch.len() as u128;
        self.samples += batch.len() as u64;
        self.interval = u64::try_from(total / u128::from(self.samples)).unwrap_or(u64::MAX);
    }

    fn shrink(&mut self, bounds: Bounds) {
        self.buckets.add(&[], bounds.buckets);
        self.coverage.shrink(bounds.episodes);
        self.delays.shrink(bounds.segments);
        self.losses.shrink(bounds.episodes);
    }

    fn take_history(&mut self, from: usize, to: usize) -> PathHistory {
        let buckets = std::mem::take(&mut self.buckets).finish();
        let usual_delay = median(medians(&buckets)).map(to_delay);
        PathHistory {
            from,
            to,
            buckets,
            gaps: Vec::new(),
            samples: self.samples,
            usual_delay,
            loss: self.losses.mean().map(to_probability),
            worst_loss: None,
            largest_change: None,
        }
    }

    /// Finds the incidents of the path, and enters its gaps and extremes in `path`.
    fn analyse(&self, path: &mut PathHistory, history: &History, sampled: Period) -> PathFindings {
        // Every sample is a chance for a false alarm (Bonferroni's correction).
        let chances = (history.samples as f64).ln();
        let delays = DelayAnalysis {
            log: &self.delays,
            limits: self.delays.limits(self.interval),
            buckets: &path.buckets,
            usual: path.usual_delay.unwrap_or_default().as_millis_f64(),
            end: self.end,
            needed_evidence: chances + 7.0,
        };
        let resolution = delays.resolution();
        let active = period(self.first, self.end);
        let mut findings = self.losses.findings(&path.buckets, active, chances + 4.0);
        let outages: Vec<Finding> = self
            .coverage
            .outages()
            .filter(|&outage| !is_part_of_episode(outage, &findings))
            .map(|outage| Finding::new(IncidentKind::Outage, outage))
            .collect();
        let one_round = Duration::from_nanos(self.interval).mul_f64(LATE);
        findings.retain(|loss| !is_edge_of_outage(loss.period, &outages, one_round));
        findings.extend(outages);
        let absences = self.absences(history, sampled);
        path.gaps = self
            .coverage
            .gaps(self.expected(history, sampled, &absences));
        findings.extend(absences);
        if self.is_disordered {
            // Jitter leaves slivers where the parts of the file meet.
            path.gaps
                .retain(|gap| nanos(gap.length()) > self.interval / 2);
        }
        findings.extend(end_before_gaps(delays.findings(), &path.gaps));
        let surges = end_before_gaps(self.delays.surges.clone(), &path.gaps);
        for gap in &mut path.gaps {
            findings.push(Finding::new(IncidentKind::Gap, *gap));
            *gap = gap.until(history.end);
        }
        let clipped = findings.iter().map(|finding| Finding {
            period: finding.period.until(history.end),
            ..*finding
        });
        path.worst_loss = clipped
            .clone()
            .filter(|finding| finding.loss_episode().is_some())
            .max_by(|a, b| a.severity().total_cmp(&b.severity()))
            .and_then(|finding| finding.loss_episode());
        path.largest_change = clipped
            .max_by(|a, b| a.shift().abs().total_cmp(&b.shift().abs()))
            .and_then(|finding| finding.delay_change());
        PathFindings {
            findings,
            surges,
            active,
            resolution,
        }
    }

    /// Returns the time in which the path should have lines. `sampled` spans those of all paths.
    fn expected(&self, history: &History, sampled: Period, absences: &[Finding]) -> Range<u64> {
        let [has_joined, has_left] = [IncidentKind::Joined, IncidentKind::Left]
            .map(|kind| absences.iter().any(|absence| absence.kind == kind));
        let mut expected = self.first..self.end;
        if history.start < sampled.start && !has_joined {
            expected.start = nanos(history.start);
        }
        if history.end > sampled.end && !has_left {
            // The gap may go on after the window.
            expected.end = nanos(history.end).saturating_add(1);
        }
        expected
    }

    /// Reports a path that starts later or ends earlier than the recording.
    fn absences(&self, history: &History, sampled: Period) -> Vec<Finding> {
        let Some(interval) = history.interval else {
            return Vec::new();
        };
        let tolerance = nanos(interval)
            .max(self.interval)
            .max(self.end - self.last)
            .saturating_mul(2);
        let mut findings = vec![
            Finding::new(
                IncidentKind::Joined,
                period(nanos(sampled.start), self.first),
            ),
            Finding::new(
                IncidentKind::Left,
                period(self.end, nanos(sampled.end + interval)),
            ),
        ];
        findings.retain(|finding| nanos(finding.period.length()) > tolerance);
        findings
    }
}

/// Ends each temporary change where it was last seen, if it is over after a gap.
fn end_before_gaps(mut findings: Vec<Finding>, gaps: &[Period]) -> Vec<Finding> {
    for finding in &mut findings {
        if matches!(finding.kind, IncidentKind::TemporaryChange { .. })
            && let Ok(index) = gaps.binary_search_by_key(&finding.period.end, |gap| gap.end)
        {
            finding.period.end = gaps[index].start;
        }
    }
    findings
}

/// Lets the surges that became incidents compete for the largest change of their paths.
fn enter_surges(history: &mut History, findings: &[PathFindings]) {
    for incident in &history.incidents {
        if !matches!(incident.kind, IncidentKind::TemporaryChange { .. }) {
            continue;
        }
        for &index in &incident.paths {
            let largest = &mut history.paths[index].largest_change;
            let size = largest.map_or(0.0, |change| {
                (change.after.as_millis_f64() - change.before.as_millis_f64()).abs()
            });
            if let Some(surge) = findings[index].surges.iter().find(|surge| {
                surge.size() > size
                    && 2 * surge.period.overlap(incident.period) > incident.period.length()
            }) {
                *largest = surge.delay_change();
            }
        }
    }
}

/// Returns the last lines and the last delays, which differ after an outage or a gap.
fn context(samples: &[Sample]) -> Vec<Sample> {
    let (older, recent) = samples.split_at(samples.len() - CONTEXT);
    let missing = recent.iter().filter(|sample| !sample.has_delay()).count();
    let mut context: Vec<Sample> = older
        .iter()
        .rev()
        .copied()
        .filter(Sample::has_delay)
        .take(missing)
        .collect();
    context.reverse();
    context.extend(recent);
    for sample in &mut context {
        sample.is_context = true;
    }
    context
}
