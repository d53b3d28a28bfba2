//! Turns the segments of a path's delay into findings, by comparing them with its normal level.
//!
//! A segment that leaves the normal level starts a change. Later ones return to an earlier level,
//! which ends the changes since then, or start a further change. A change that lasts for
//! [`NEW_NORMAL`] becomes the normal level.

use super::finding::{Finding, NEW_NORMAL};
use super::sample::{Sample, median, period, to_delay};
use super::segments::{Segment, Series, representatives, resolution};
use super::{IncidentKind, IncidentState};

/// Rise above the normal level from which a path is wrong.
pub(super) const ALARMING_RISE: f64 = 0.1;
/// A change whose jump is a smaller share of it is a stair of a ramp.
const STAIR_JUMP: f64 = 0.7;
/// Number of samples that give the delay at one moment.
const MOMENT: usize = 5;

#[derive(Debug, Clone, Copy)]
struct Level {
    delay: f64,
    /// Distance within which another level counts as the same.
    tolerance: f64,
}

impl Level {
    fn new(segment: &Segment) -> Self {
        Self {
            delay: segment.level,
            tolerance: resolution(segment.level) + segment.deviation,
        }
    }

    fn distance(self, other: Self) -> f64 {
        (self.delay - other.delay).abs()
    }

    fn matches(self, other: Self) -> bool {
        self.distance(other) <= self.tolerance.min(other.tolerance)
    }
}

#[derive(Debug, Clone, Copy)]
struct Change {
    /// Index of the first sample.
    start: usize,
    before: Level,
    level: Level,
}

impl Change {
    fn rise(&self) -> f64 {
        self.level.delay - self.before.delay
    }
}

/// The findings of a path's delay.
pub(super) struct DelayFindings {
    pub findings: Vec<Finding>,
    pub usual: Option<f64>,
    /// Smallest detectable step, in milliseconds.
    pub resolution: f64,
}

impl DelayFindings {
    /// Converts halves of round trips to round trips.
    pub(super) fn double(&mut self) {
        self.usual = self.usual.map(|usual| 2.0 * usual);
        self.resolution *= 2.0;
        for finding in &mut self.findings {
            if let IncidentKind::Delay { before, during } = &mut finding.kind {
                *before = to_delay(2.0 * before.as_millis_f64());
                *during = to_delay(2.0 * during.as_millis_f64());
            }
        }
    }
}

/// Analyses samples that are sorted by time. `ends` has the end of each one's period.
pub(super) fn analyse(samples: &[Sample], ends: &[u64]) -> DelayFindings {
    let mut times = Vec::new();
    let mut delays = Vec::new();
    let mut delay_ends = Vec::new();
    for (sample, &end) in samples.iter().zip(ends) {
        if sample.has_delay() {
            times.push(sample.at);
            delays.push(f64::from(sample.delay));
            delay_ends.push(end);
        }
    }
    // A lost last sample does not end a change.
    if let Some((last, end)) = delay_ends.last_mut().zip(ends.last()) {
        *last = *end;
    }

    let usual = median(delays.iter().copied());
    let series = Series::new(&times, &delays);
    let segments = series.segments();
    let findings = first_normal(&segments, &times).map_or_else(Vec::new, |normal| {
        let mut tracker = Tracker {
            times: &times,
            ends: &delay_ends,
            delays: &delays,
            normal,
            lasting: None,
            open: Vec::new(),
            findings: Vec::new(),
        };
        for (index, segment) in segments.iter().enumerate() {
            let is_stair = segments[..index].last().is_some_and(|before| {
                series.jump(before, segment) < STAIR_JUMP * (segment.level - before.level).abs()
            });
            tracker.enter(segment, is_stair);
            tracker.settle(times[segment.range.end - 1]);
        }
        tracker.finish(is_climbing(&series, &times, &delays))
    });

    DelayFindings {
        findings,
        usual,
        resolution: series.smallest_step(usual.unwrap_or(0.0)),
    }
}

/// Returns `true` if the delay is alarmingly above that of a day earlier.
fn is_climbing(series: &Series, times: &[u64], delays: &[f64]) -> bool {
    let last = times[times.len() - 1];
    let day = &delays[times.partition_point(|time| last - time > NEW_NORMAL)..];
    let earlier = median(day.iter().copied().take(MOMENT));
    let latest = median(day.iter().rev().copied().take(MOMENT));

    earlier.zip(latest).is_some_and(|(earlier, latest)| {
        latest - earlier >= ALARMING_RISE * earlier + series.smallest_step(earlier)
    })
}

/// Returns the first level, unless the recording starts during a rise.
fn first_normal(segments: &[Segment], times: &[u64]) -> Option<Level> {
    let first = segments.first()?;
    let day = times.partition_point(|time| time - times[0] < NEW_NORMAL);
    let samples_of_day = |segment: &&Segment| segment.range.end.min(day) - segment.range.start;
    let longest = segments
        .iter()
        .take_while(|segment| segment.range.start < day)
        .max_by_key(samples_of_day)?;

    Some(Level::new(if longest.level < first.level {
        longest
    } else {
        first
    }))
}

struct Tracker<'a> {
    times: &'a [u64],
    ends: &'a [u64],
    delays: &'a [f64],
    normal: Level,
    /// The change that led to the normal level.
    lasting: Option<Change>,
    /// The changes since the path left the normal level, the earliest first.
    open: Vec<Change>,
    findings: Vec<Finding>,
}

impl Tracker<'_> {
    /// Returns the level after the first `depth` open changes.
    fn level(&self, depth: usize) -> Level {
        self.open[..depth]
            .last()
            .map_or(self.normal, |change| change.level)
    }

    fn enter(&mut self, segment: &Segment, is_stair: bool) {
        let level = Level::new(segment);
        let start = segment.range.start;
        let distance = |depth: &usize| self.level(*depth).distance(level);
        let nearest = (0..=self.open.len())
            .min_by(|a, b| distance(a).total_cmp(&distance(b)))
            .unwrap_or(0);
        let is_return = nearest < self.open.len() || start == 0;

        for change in self.open.split_off(nearest) {
            self.record(change, start);
        }

        let before = self.level(nearest);
        let continues_ramp = is_stair
            && !is_return
            && (self.open.last())
                .is_some_and(|change| change.rise() * (level.delay - before.delay) > 0.0);
        let is_new = if is_return {
            !before.matches(level)
        } else {
            !continues_ramp
        };
        if is_new {
            self.open.push(Change {
                start,
                before,
                level,
            });
        } else if let Some(change) = self.open.last_mut() {
            change.level = level;
        } else {
            self.normal = level;
        }
    }

    /// Makes the changes normal that have lasted long enough by `now`.
    fn settle(&mut self, now: u64) {
        while let Some(&change) = self.open.first()
            && (now - self.times[change.start] >= NEW_NORMAL || self.prevails(&change))
        {
            self.open.remove(0);
            self.normal = change.level;

            let is_return = self.undoes_lasting_change(&change);
            if let Some(earlier) = self.lasting.take() {
                self.record(earlier, change.start);
            }
            if !is_return {
                self.lasting = Some(change);
            }
        }
    }

    /// Returns `true` if the level of a change is the median of the day after it. A daily pattern
    /// would otherwise keep it from lasting.
    fn prevails(&self, change: &Change) -> bool {
        let end_of_day = self.times[change.start].saturating_add(NEW_NORMAL);
        let end = self.times.partition_point(|time| *time < end_of_day);
        let level = median(representatives(&self.delays[change.start..end]));

        end < self.times.len()
            && level
                .is_some_and(|level| (level - change.level.delay).abs() <= change.level.tolerance)
    }

    fn undoes_lasting_change(&self, change: &Change) -> bool {
        self.lasting
            .is_some_and(|lasting| lasting.before.matches(change.level))
    }

    /// Adds a change that ends before the sample `end`.
    fn record(&mut self, change: Change, end: usize) {
        let before = change.before.delay;
        let during = median(self.delays[change.start..end].iter().copied()).unwrap_or(before);
        if (during - before).abs() < resolution(before.min(during)) {
            return;
        }

        let kind = IncidentKind::Delay {
            before: to_delay(before),
            during: to_delay(during),
        };
        let period = period(self.times[change.start], self.ends[end - 1]);
        self.findings.push(Finding::new(kind, period));
    }

    fn finish(mut self, is_climbing: bool) -> Vec<Finding> {
        let end = self.delays.len();
        let excess = self.level(self.open.len()).delay - self.normal.delay;
        let is_wrong = excess >= ALARMING_RISE * self.normal.delay;
        let mut open = std::mem::take(&mut self.open);

        let mut lasting_end = end;
        if let Some(&change) = open.first()
            && self.undoes_lasting_change(&change)
        {
            lasting_end = change.start;
            // A path that is fast again needs no day to prove it.
            if change.rise() < 0.0 {
                open.remove(0);
            }
        }
        let first_ongoing = self.findings.len() + usize::from(lasting_end < end);
        if let Some(lasting) = self.lasting {
            self.record(lasting, lasting_end);
        }
        let first_open = self.findings.len();
        for change in open {
            self.record(change, end);
        }

        // A ramp that has gone on for a day has not reached a new normal.
        let first_suspect = if is_wrong {
            first_open
        } else {
            first_ongoing.min(first_open)
        };
        if is_wrong || is_climbing {
            let suspects = self.findings[first_suspect..].iter_mut();
            if let Some(largest) = suspects.max_by(|a, b| a.shift().total_cmp(&b.shift()))
                && largest.shift() > 0.0
            {
                largest.state = IncidentState::Wrong;
            }
        }
        self.findings
    }
}
